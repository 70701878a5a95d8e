//! Silences, which suppress notifications for matching alerts for a period of time.

use super::alert::Alert;
use crate::rules::limits::MAX_SILENCES;
use tachometer_query::{Labels, Matcher, QueryError};

/// Silences the alerts whose labels satisfy all matchers, for a period of time.
///
/// A silence does not change an alert's state. It only affects
/// [`Transition::is_silenced`](super::Transition::is_silenced) and
/// [`Rules::is_silenced`](super::Rules::is_silenced).
#[derive(Clone, Debug)]
pub struct Silence {
    /// The matchers that an alert's labels must satisfy.
    pub matchers: Vec<Matcher>,
    /// The start time, in milliseconds since the Unix epoch.
    pub starts_ms: i64,
    /// The end time (exclusive), in milliseconds since the Unix epoch.
    pub ends_ms: i64,
    /// The author of the silence.
    pub created_by: String,
    /// The reason for the silence.
    pub comment: String,
}

impl Silence {
    /// Returns `true` if the silence covers an alert with these labels at `now_ms`.
    pub fn covers(&self, labels: &Labels, now_ms: i64) -> bool {
        (self.starts_ms..self.ends_ms).contains(&now_ms)
            && self.matchers.iter().all(|matcher| matcher.matches(labels))
    }
}

/// The silences with their IDs.
#[derive(Debug, Default)]
pub(crate) struct Silences {
    pub(crate) entries: Vec<(u64, Silence)>,
    /// The last ID that was assigned.
    pub(crate) last_id: u64,
}

impl Silences {
    pub(crate) fn add(&mut self, silence: Silence, now_ms: i64) -> Result<u64, QueryError> {
        self.entries.retain(|(_, silence)| silence.ends_ms > now_ms);
        if silence.ends_ms <= silence.starts_ms {
            return Err(QueryError::invalid("a silence must end after it starts"));
        }

        // As in Alertmanager: a silence that matches every alert is a mistake.
        if silence.matchers.iter().all(|matcher| matcher.matches_value("")) {
            return Err(QueryError::invalid(
                "a silence needs a matcher that does not match the empty string, or it would cover every alert",
            ));
        }
        if self.entries.len() >= MAX_SILENCES {
            return Err(QueryError::TooMany {
                what: "silences",
                limit: MAX_SILENCES as u64,
                advice: "remove some silences, or combine them with regular expressions",
            });
        }
        self.last_id += 1;
        self.entries.push((self.last_id, silence));
        Ok(self.last_id)
    }

    pub(crate) fn any_covers(&self, alert: &Alert, now_ms: i64) -> bool {
        self.entries.iter().any(|(_, silence)| silence.covers(&alert.labels, now_ms))
    }
}
