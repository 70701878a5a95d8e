//! The bounded queue of notifications for one endpoint, such as a webhook's URL. The thread that
//! evaluates rules fills the queue, and the endpoint's thread drains it.
//!
//! Notifications stay queued while they are in flight, so that they keep their position after a
//! failure. The notifications in flight are always at the front, up to `last_in_flight`. Alerts for
//! Alertmanager are resent periodically, and a resent alert replaces its queued copy.
//!
//! A full queue drops the oldest notification that reports only resolved alerts. If there is none,
//! it drops the oldest notification. A notification in flight is never dropped.
//!
//! If a dropped notification was the only report that an alert is firing, the queue remembers the
//! alert so that it can be reported later. See [`Queue::take_dropped_alerts`].

use super::metrics::{DropReason, Reporter};
use super::notification::{AlertKey, Notification};
use super::status::HandlerStatus;
use crate::notify::limits::MAX_NOTIFY_BATCH;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use tachometer_net::delivery::{self, Outcome, Reason, Status};
use tachometer_query::Labels;

#[derive(Debug)]
pub(super) struct Queue {
    handler: String,
    endpoint: String,
    /// The maximum number of alerts in `entries`.
    capacity: usize,
    entries: Entries,
    /// The labels of firing alerts whose notifications were dropped. An alert is removed when a
    /// newer notification about it is queued.
    dropped_alerts: HashSet<Labels>,
    /// Entries up to this position are sent one at a time, because their batch was rejected.
    unbatched_until: Option<u64>,
    /// Whether new entries are dropped.
    is_closed: bool,
    reporter: Reporter,
}

/// The queued notifications and their indexes.
#[derive(Debug, Default)]
struct Entries {
    /// The entries by position, which is their delivery order.
    by_position: BTreeMap<u64, Notification>,
    /// The positions of the entries that report no firing alert.
    resolved_positions: BTreeSet<u64>,
    /// The position of the latest copy of each Alertmanager alert.
    by_key: HashMap<AlertKey, u64>,
    /// The total number of alerts in the entries.
    alert_count: usize,
    /// The position that was assigned last. Positions start at 1.
    last_position: u64,
    /// The position of the last entry in flight.
    last_in_flight: Option<u64>,
}

impl Queue {
    pub(super) fn new(handler: &str, endpoint: &str, capacity: usize, reporter: Reporter) -> Queue {
        Queue {
            handler: handler.to_owned(),
            endpoint: endpoint.to_owned(),
            capacity,
            entries: Entries::default(),
            dropped_alerts: HashSet::new(),
            unbatched_until: None,
            is_closed: false,
            reporter,
        }
    }

    /// Appends `entries` in order, and drops notifications whenever the capacity is exceeded.
    pub(super) fn push_all(&mut self, entries: Vec<Notification>) {
        if self.is_closed {
            return self.drop_at_shutdown(entries.len());
        }
        for entry in entries {
            for (labels, _) in entry.alerts_sent_once() {
                self.dropped_alerts.remove(labels);
            }
            self.entries.insert(entry);
            while self.entries.alert_count > self.capacity
                && let Some(dropped) = self.entries.evict()
            {
                for (labels, is_firing) in dropped.alerts_sent_once() {
                    if is_firing {
                        self.dropped_alerts.insert(labels.clone());
                    }
                }
                self.reporter.count_dropped(DropReason::Full, 1);
                self.reporter.log_data_loss(
                    "its queue is full; restore the receiver or raise the queue's size",
                );
            }
        }
        self.reporter.set_queue_length(self.entries.by_position.len());
    }

    /// Takes the firing alerts whose notifications were dropped, so that they can be queued again.
    /// Does nothing until the queue is empty, because the alerts might otherwise be dropped again.
    pub(super) fn take_dropped_alerts(&mut self, dropped_alerts: &mut HashSet<Labels>) {
        if self.entries.by_position.is_empty() {
            dropped_alerts.extend(std::mem::take(&mut self.dropped_alerts));
        }
    }

    /// Applies the outcome of an attempt to the entries in flight.
    pub(super) fn finish_attempt(&mut self, outcome: &Outcome) {
        if let Outcome::Resend { .. } = outcome {
            self.unbatched_until = self.entries.last_in_flight;
        }
        let is_retried = matches!(outcome, Outcome::Failed { .. } | Outcome::Resend { .. });
        let removed_count = self.entries.remove_in_flight(is_retried);
        self.reporter.report(outcome, removed_count);
        if let Outcome::Dropped { reason, .. } = outcome {
            let reason =
                if *reason == Reason::Panic { DropReason::Panic } else { DropReason::Refused };
            self.reporter.count_dropped(reason, removed_count);
        }
        if !self.is_closed {
            self.reporter.set_queue_length(self.entries.by_position.len());
        }
    }

    /// Drops the queued entries, and any that are pushed later.
    pub(super) fn close(&mut self) {
        if std::mem::replace(&mut self.is_closed, true) {
            return;
        }
        let undelivered_count = std::mem::take(&mut self.entries).by_position.len();
        self.dropped_alerts = HashSet::new();
        self.drop_at_shutdown(undelivered_count);
        // The queue length metric goes to zero, but the final status must still show how many
        // entries were not delivered.
        self.reporter.set_queue_length(0);
        self.reporter.status.waiting = undelivered_count;
    }

    fn drop_at_shutdown(&mut self, count: usize) {
        if count > 0 {
            self.reporter.count_dropped(DropReason::Shutdown, count as u64);
            self.reporter.log_data_loss("the notifier stopped before everything was delivered");
        }
    }

    pub(super) fn status(&self) -> HandlerStatus {
        let Status { waiting, sent, dropped, last_success, last_error } =
            self.reporter.status.clone();
        let handler = self.handler.clone();
        let endpoint = self.endpoint.clone();
        HandlerStatus { handler, endpoint, waiting, sent, dropped, last_success, last_error }
    }
}

impl delivery::Queue for Queue {
    type Batch = Vec<Notification>;

    fn is_empty(&self) -> bool {
        self.entries.by_position.is_empty()
    }

    /// Marks the first entries as in flight and returns them. Only Alertmanager alerts are batched.
    /// A batch ends before a second entry for the same alert, so that the alert's updates arrive in
    /// order.
    fn next_batch(&mut self) -> Option<Vec<Notification>> {
        let (first_position, first) = self.entries.by_position.first_key_value()?;
        let is_batched = matches!(first, Notification::Alert(_))
            && self.unbatched_until.is_none_or(|last| *first_position > last);
        let max_len = if is_batched { MAX_NOTIFY_BATCH } else { 1 };

        let mut labels_in_batch = HashSet::new();
        let mut batch = Vec::new();
        for (position, entry) in self.entries.by_position.iter().take(max_len) {
            if let Notification::Alert(alert) = entry
                && !labels_in_batch.insert(&alert.labels)
            {
                break;
            }
            batch.push(entry.clone());
            self.entries.last_in_flight = Some(*position);
        }
        Some(batch)
    }
}

impl Entries {
    /// Appends `entry`, or replaces a queued copy of the same Alertmanager alert with it.
    fn insert(&mut self, entry: Notification) {
        let key = entry.key();
        let previous = key.as_ref().and_then(|key| self.by_key.get(key)).copied();
        let position = match previous {
            // A copy in flight is not replaced, because it may still be delivered.
            Some(previous) if self.last_in_flight.is_none_or(|last| previous > last) => {
                self.remove(previous);
                previous
            }
            _ => {
                self.last_position += 1;
                self.last_position
            }
        };
        if let Some(key) = key {
            self.by_key.insert(key, position);
        }
        if entry.reports_nothing_firing() {
            self.resolved_positions.insert(position);
        }
        self.alert_count += entry.alert_count();
        self.by_position.insert(position, entry);
    }

    fn remove(&mut self, position: u64) -> Option<Notification> {
        let entry = self.by_position.remove(&position)?;
        self.alert_count -= entry.alert_count();
        self.resolved_positions.remove(&position);
        if let Some(key) = entry.key()
            && self.by_key.get(&key) == Some(&position)
        {
            self.by_key.remove(&key);
        }
        Some(entry)
    }

    /// Removes the oldest entry that reports no firing alert, or else the oldest entry. Entries in
    /// flight are never removed.
    fn evict(&mut self) -> Option<Notification> {
        let first_evictable = self.last_in_flight.map_or(0, |last| last + 1);
        let oldest =
            || self.by_position.range(first_evictable..).next().map(|(position, _)| *position);
        let position =
            self.resolved_positions.range(first_evictable..).next().copied().or_else(oldest)?;
        self.remove(position)
    }

    /// Removes the entries in flight, and returns the number removed. If `is_retried`, an entry
    /// stays queued for the next attempt, unless a newer copy of it is queued.
    fn remove_in_flight(&mut self, is_retried: bool) -> u64 {
        let Some(last_in_flight) = self.last_in_flight.take() else { return 0 };
        let mut finished_positions = Vec::new();
        for (position, entry) in self.by_position.range(..=last_in_flight) {
            let is_latest = entry.key().is_none_or(|key| self.by_key.get(&key) == Some(position));
            if !(is_retried && is_latest) {
                finished_positions.push(*position);
            }
        }
        for position in &finished_positions {
            self.remove(*position);
        }
        finished_positions.len() as u64
    }
}
