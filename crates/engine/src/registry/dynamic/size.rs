//! What the default limit adds to a limit on the number of series: a warning long before it is
//! reached, and a limit on the bytes of label values. Families and adapters share these rules.

use crate::limits::{DEFAULT_FAMILY_LABEL_BYTES, DEFAULT_FAMILY_LIMIT, LARGE_FAMILY_SERIES};
use crate::logging::{Level, log_message};
use std::collections::BTreeSet;

/// The size of a metric whose label values are only known at run time.
#[derive(Debug, Default)]
pub struct FamilySize {
    series: usize,
    label_bytes: usize,
    has_warned: bool,
}

fn bytes_of(labels: &[(String, String)]) -> usize {
    labels.iter().map(|(_, value)| value.len()).sum()
}

impl FamilySize {
    /// Counts a new series with `labels`.
    pub fn add(&mut self, labels: &[(String, String)]) {
        self.series += 1;
        self.label_bytes += bytes_of(labels);
    }

    /// Undoes [`FamilySize::add`].
    pub fn remove(&mut self, labels: &[(String, String)]) {
        self.series -= 1;
        self.label_bytes -= bytes_of(labels);
    }

    /// Whether there is no room for another series under the chosen `limit`, or else the default.
    pub fn is_full(&self, limit: Option<usize>) -> bool {
        self.series >= limit.unwrap_or(DEFAULT_FAMILY_LIMIT)
            || limit.is_none() && self.label_bytes >= DEFAULT_FAMILY_LABEL_BYTES
    }

    /// Logs once that the metric `name` is large, unless someone has chosen its `limit`. `series`
    /// yields the labels of each series, whole or in parts.
    pub fn warn_if_large(
        &mut self,
        name: &str,
        limit: Option<usize>,
        series: &mut dyn Iterator<Item = &[(String, String)]>,
    ) {
        if self.series < LARGE_FAMILY_SERIES || limit.is_some() || self.has_warned {
            return;
        }
        self.has_warned = true;
        let distinct = Vec::from_iter(BTreeSet::from_iter(series.flatten()));
        let by_label = distinct.chunk_by(|first, second| first.0 == second.0);
        let Some(values) = by_label.max_by_key(|values| values.len()) else { return };
        let message = format!(
            "{name:?} has {LARGE_FAMILY_SERIES} series, and its label {:?} has the most values ({}); \
             it can grow to {DEFAULT_FAMILY_LIMIT} series; if that label has no bounds, remove it \
             or let idle series expire, and otherwise set a `limit`",
            values[0].0,
            values.len()
        );
        log_message(Level::Warn, message);
    }
}
