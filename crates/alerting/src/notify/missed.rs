//! The reports that one endpoint has missed, because it refused them or its queue was full. They
//! are sent again, to that endpoint alone, until it accepts them.
//!
//! Of a firing alert, only the labels are kept. Each repeat is built from the alerts as they are
//! then, so it never reports an alert that has resolved or was silenced in the meantime.
//!
//! A resolution is kept for [`RULE_OUTAGE_TOLERANCE`], if a webhook has its incident open. Any
//! later report of the same alert that the webhook accepts takes its place.

use super::limits::MAX_MISSED_RESOLUTIONS;
use super::notification::{Notification, ReportedAlert};
use crate::rules::limits::RULE_OUTAGE_TOLERANCE;
use crate::rules::{AlertState, duration_to_ms};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tachometer_query::Labels;

/// The reports to send again.
#[derive(Debug)]
pub(super) struct Repeat {
    pub(super) firing: BTreeSet<Labels>,
    pub(super) resolved: Vec<ReportedAlert>,
    /// The maximum number of alerts in a message.
    pub(super) max_len: usize,
}

/// The labels of an alert and of its sender, by which a receiver identifies it.
fn fingerprint(reported: &ReportedAlert) -> (Labels, Labels) {
    (reported.alert.labels.clone(), reported.incident.identity.sender.clone())
}

#[derive(Debug)]
pub(super) struct MissedAlerts {
    alerts: BTreeSet<Labels>,
    /// The resolutions, by their [`fingerprint`] and the start of their incident.
    resolutions: BTreeMap<((Labels, Labels), i64), ReportedAlert>,
    /// How long after a refusal the alerts are sent again.
    delay_ms: u64,
    /// The time of the latest evaluation.
    now_ms: i64,
    /// The time of the first refusal since the alerts were last sent again.
    refused_at_ms: Option<i64>,
    /// The maximum number of alerts in a repeated message.
    max_len: usize,
}

impl MissedAlerts {
    pub(super) fn new(delay: Duration) -> MissedAlerts {
        MissedAlerts {
            alerts: BTreeSet::new(),
            resolutions: BTreeMap::new(),
            delay_ms: duration_to_ms(delay).unsigned_abs(),
            now_ms: 0,
            refused_at_ms: None,
            max_len: usize::MAX,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.alerts.is_empty() && self.resolutions.is_empty()
    }

    /// Remembers the changes that only `dropped` reported.
    pub(super) fn add(&mut self, dropped: &Notification) {
        let firing = dropped.alerts_sent_once().into_iter().filter(|(_, is_firing)| *is_firing);
        self.alerts.extend(firing.map(|(labels, _)| labels.clone()));
        let Notification::Group(message) = dropped else { return };
        let room = MAX_MISSED_RESOLUTIONS - self.resolutions.len();
        for reported in message.alerts().filter(|one| !one.is_firing()).take(room) {
            let key = (fingerprint(reported), reported.incident.identity.starts_ms);
            self.resolutions.insert(key, reported.clone());
        }
    }

    /// Like [`add`](Self::add), but delays the repeat. If the endpoint found the message invalid
    /// or too large, repeats are half as long, so that one alert cannot keep the others out.
    pub(super) fn add_refused(&mut self, refused: &Notification, is_invalid: bool) {
        self.add(refused);
        self.refused_at_ms.get_or_insert(self.now_ms);
        if is_invalid {
            self.max_len = self.max_len.min(refused.alert_count().div_ceil(2));
        }
    }

    /// Forgets what `accepted` has reported or superseded.
    pub(super) fn remove(&mut self, accepted: &Notification) {
        match accepted {
            Notification::Group(message) => {
                for reported in message.alerts().filter(|one| one.is_firing()) {
                    self.alerts.remove(&reported.alert.labels);
                }
                if !self.resolutions.is_empty() {
                    let superseded = BTreeSet::from_iter(message.alerts().map(fingerprint));
                    self.resolutions.retain(|(alert, _), _| !superseded.contains(alert));
                }
            }
            Notification::Notice(notice) if notice.to == AlertState::Firing => {
                self.alerts.remove(&notice.alert.labels);
            }
            Notification::Notice(_) | Notification::Alert(_) => {}
        }
    }

    /// Moves to the evaluation at `now_ms`. Forgets the alerts that no longer fire, and the
    /// resolutions that are too old or whose incident cannot be open.
    pub(super) fn advance(
        &mut self,
        now_ms: i64,
        is_firing: impl Fn(&Labels) -> bool,
        may_be_open: impl Fn(&ReportedAlert) -> bool,
    ) {
        self.now_ms = now_ms;
        self.alerts.retain(is_firing);
        let max_age_ms = duration_to_ms(RULE_OUTAGE_TOLERANCE).unsigned_abs();
        self.resolutions.retain(|_, reported| {
            reported.alert.resolved_at_ms.is_some_and(|at_ms| now_ms.abs_diff(at_ms) < max_age_ms)
                && may_be_open(reported)
        });
        if self.is_empty() {
            (self.refused_at_ms, self.max_len) = (None, usize::MAX);
        }
    }

    /// Makes the alerts due, and returns the time of the latest evaluation.
    pub(super) fn end_delay(&mut self) -> i64 {
        self.refused_at_ms = None;
        self.now_ms
    }

    /// Returns the reports, if it is time to send them again.
    pub(super) fn take_due(&mut self) -> Option<Repeat> {
        // The difference is absolute, because the clock may have been set back.
        let is_early = |refused_ms| self.now_ms.abs_diff(refused_ms) < self.delay_ms;
        if self.is_empty() || self.refused_at_ms.is_some_and(is_early) {
            return None;
        }
        self.refused_at_ms = None;
        let resolved = self.resolutions.values().cloned().collect();
        Some(Repeat { firing: self.alerts.clone(), resolved, max_len: self.max_len })
    }
}
