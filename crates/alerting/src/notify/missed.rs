//! The firing alerts that one endpoint has missed, because it refused them or its queue was full.
//! They are sent again, to that endpoint alone, until it accepts them or they stop firing.
//!
//! Only their labels are kept. Each repeat is built from the alerts as they are then, so it never
//! reports an alert that has resolved or was silenced in the meantime.

use super::notification::Notification;
use crate::rules::{AlertState, duration_to_ms};
use std::collections::BTreeSet;
use std::time::Duration;
use tachometer_query::Labels;

#[derive(Debug)]
pub(super) struct MissedAlerts {
    alerts: BTreeSet<Labels>,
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
            delay_ms: duration_to_ms(delay).unsigned_abs(),
            now_ms: 0,
            refused_at_ms: None,
            max_len: usize::MAX,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.alerts.is_empty()
    }

    /// Remembers the alerts that only `dropped` reported as firing.
    pub(super) fn add(&mut self, dropped: &Notification) {
        let firing = dropped.alerts_sent_once().into_iter().filter(|(_, is_firing)| *is_firing);
        self.alerts.extend(firing.map(|(labels, _)| labels.clone()));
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

    /// Forgets the alerts that `accepted` reported as firing.
    pub(super) fn remove(&mut self, accepted: &Notification) {
        match accepted {
            Notification::Group(message) => {
                for reported in message.alerts().filter(|one| one.is_firing()) {
                    self.alerts.remove(&reported.alert.labels);
                }
            }
            Notification::Notice(notice) if notice.to == AlertState::Firing => {
                self.alerts.remove(&notice.alert.labels);
            }
            Notification::Notice(_) | Notification::Alert(_) => {}
        }
    }

    /// Moves to the evaluation at `now_ms`, and forgets the alerts that no longer fire.
    pub(super) fn advance(&mut self, now_ms: i64, is_firing: impl Fn(&Labels) -> bool) {
        self.now_ms = now_ms;
        self.alerts.retain(is_firing);
        if self.alerts.is_empty() {
            (self.refused_at_ms, self.max_len) = (None, usize::MAX);
        }
    }

    /// Makes the alerts due, and returns the time of the latest evaluation.
    pub(super) fn end_delay(&mut self) -> i64 {
        self.refused_at_ms = None;
        self.now_ms
    }

    /// Returns the alerts, and the maximum number in a message, if it is time to send them again.
    pub(super) fn take_due(&mut self) -> Option<(Vec<Labels>, usize)> {
        // The difference is absolute, because the clock may have been set back.
        let is_early = |refused_ms| self.now_ms.abs_diff(refused_ms) < self.delay_ms;
        if self.alerts.is_empty() || self.refused_at_ms.is_some_and(is_early) {
            return None;
        }
        self.refused_at_ms = None;
        Some((self.alerts.iter().cloned().collect(), self.max_len))
    }
}
