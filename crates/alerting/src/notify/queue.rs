//! The bounded queue of notifications for one endpoint, such as a webhook's URL. The thread that
//! evaluates rules fills the queue, and the endpoint's thread drains it.
//!
//! Notifications stay queued while they are in flight, so that they keep their position after a
//! failure. The notifications in flight are at the front, up to `last_in_flight`, except for
//! any that they have overtaken. Alerts for Alertmanager are resent periodically, and a resent
//! alert replaces its queued copy.
//!
//! A full queue drops the oldest notification that reports only resolved alerts. If there is none,
//! it drops the oldest notification. A notification in flight is never dropped.
//!
//! If a dropped notification was the only report of an alert's change, the queue remembers the
//! change so that it can be reported later. See [`MissedAlerts`].

use super::metrics::{DropReason, Reporter};
use super::missed::{MissedAlerts, Repeat};
use super::notification::{AlertKey, Notification, ReportedAlert};
use super::settings::DeliverySettings;
use super::status::HandlerStatus;
use crate::notify::limits::MAX_NOTIFY_BATCH;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use tachometer_net::delivery::{self, Outcome, Patience, Reason, Status};
use tachometer_query::Labels;

#[derive(Debug)]
pub(super) struct Queue {
    handler: String,
    endpoint: String,
    /// The maximum number of alerts in `entries`.
    capacity: usize,
    entries: Entries,
    missed: MissedAlerts,
    patience: Patience,
    /// The next attempt, or the one in progress, skips the entries up to this position.
    overtaken: Option<u64>,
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
    pub(super) fn new(
        handler: &str,
        endpoint: &str,
        settings: &DeliverySettings,
        reporter: Reporter,
    ) -> Queue {
        Queue {
            handler: handler.to_owned(),
            endpoint: endpoint.to_owned(),
            capacity: settings.queue_capacity,
            entries: Entries::default(),
            missed: MissedAlerts::new(settings.max_backoff),
            patience: Patience::default(),
            overtaken: None,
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
            self.entries.insert(entry);
            while self.entries.alert_count > self.capacity
                && let Some(dropped) = self.entries.evict()
            {
                self.missed.add(&dropped);
                self.reporter.count_dropped(DropReason::Full, 1);
                self.reporter.log_data_loss(
                    "its queue is full; restore the receiver or raise the queue's size",
                );
            }
        }
        self.reporter.set_queue_length(self.entries.by_position.len());
    }

    /// Returns the missed reports that are to be queued again at the evaluation at `now_ms`. Unless
    /// `is_urgent`, waits until the queue is empty, because they might otherwise be dropped again.
    /// `is_open` tells whether the endpoint has accepted an incident, but not its resolution.
    pub(super) fn missed(
        &mut self,
        now_ms: i64,
        is_urgent: bool,
        is_firing: impl Fn(&Labels) -> bool,
        is_open: impl Fn(&ReportedAlert) -> bool,
    ) -> Option<Repeat> {
        let is_idle = self.entries.by_position.is_empty();
        // A queued message may yet open an incident.
        self.missed.advance(now_ms, is_firing, |reported| !is_idle || is_open(reported));
        self.reporter.set_behind(!self.missed.is_empty());
        if self.is_closed || !(is_idle || is_urgent) {
            return None;
        }
        let mut repeat = self.missed.take_due()?;
        // The latest queued report of an alert says what the endpoint is about to know.
        let queued = self.entries.by_position.values().flat_map(Notification::alerts_sent_once);
        let queued: HashMap<_, _> = queued.collect();
        repeat.firing.retain(|labels| queued.get(labels) != Some(&true));
        repeat.resolved.retain(|one| {
            queued.get(&one.alert.labels).map_or_else(|| is_open(one), |is_firing| *is_firing)
        });
        Some(repeat)
    }

    /// Makes the missed alerts due, and returns the time of the latest evaluation.
    pub(super) fn end_delay_of_missed(&mut self) -> i64 {
        self.missed.end_delay()
    }

    /// Applies the result of an attempt to the entries in flight, and returns its outcome.
    pub(super) fn finish_attempt(&mut self, outcome: Outcome) -> Outcome {
        let waiting = self.entries.by_position.len().saturating_sub(1);
        let outcome = self.patience.review(outcome, waiting);
        let overtaken = self.overtaken.take();
        let first = self.entries.by_position.first_key_value().map(|(position, _)| *position);
        match outcome {
            Outcome::Overtaken { count, .. } if first == self.entries.last_in_flight => {
                self.overtaken = self.entries.by_position.keys().nth(count - 1).copied();
            }
            // A batch is taken apart before any of its alerts is passed over.
            Outcome::Overtaken { .. } | Outcome::Resend { .. } => {
                self.unbatched_until = self.entries.last_in_flight;
                self.patience.restart_trials();
            }
            _ => {}
        }

        let is_retried = !matches!(outcome, Outcome::Delivered | Outcome::Dropped { .. });
        let removed = self.entries.remove_in_flight(overtaken, is_retried);
        match outcome {
            Outcome::Delivered => self.finish_delivery(&removed, overtaken),
            Outcome::Dropped { reason: Reason::Panic, .. } => {
                // A callback has seen these, and would only panic again.
                for entry in &removed {
                    self.missed.remove(entry);
                }
                self.reporter.count_dropped(DropReason::Panic, removed.len() as u64);
            }
            Outcome::Dropped { reason, .. } => {
                for entry in &removed {
                    self.missed.add_refused(entry, reason == Reason::Invalid);
                }
                self.reporter.count_dropped(DropReason::Refused, removed.len() as u64);
            }
            _ => {}
        }
        self.reporter.report(&outcome, removed.len() as u64);
        self.reporter.set_behind(!self.missed.is_empty());
        if !self.is_closed {
            self.reporter.set_queue_length(self.entries.by_position.len());
        }
        outcome
    }

    /// Drops the entries that the `accepted` ones have overtaken, and updates the missed alerts.
    fn finish_delivery(&mut self, accepted: &[Notification], overtaken: Option<u64>) {
        while let Some(&first) = self.entries.by_position.keys().next()
            && Some(first) <= overtaken
            && let Some(entry) = self.entries.remove(first)
        {
            self.missed.add_refused(&entry, false);
            self.reporter.set_behind(!self.missed.is_empty());
            self.reporter.report_overtaken();
            self.reporter.count_dropped(DropReason::Refused, 1);
        }
        for entry in accepted {
            self.missed.remove(entry);
        }
    }

    /// Drops the queued entries, and any that are pushed later.
    pub(super) fn close(&mut self) {
        if std::mem::replace(&mut self.is_closed, true) {
            return;
        }
        let undelivered_count = std::mem::take(&mut self.entries).by_position.len();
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
        // The entries behind an overtaken one may have been evicted since.
        let by_position = &self.entries.by_position;
        self.overtaken.take_if(|position| by_position.range(*position + 1..).next().is_none());
        let start = self.overtaken.map_or(0, |position| position + 1);
        let (first_position, first) = by_position.range(start..).next()?;
        let is_batched = matches!(first, Notification::Alert(_))
            && self.unbatched_until.is_none_or(|last| *first_position > last);
        let max_len = if is_batched { MAX_NOTIFY_BATCH } else { 1 };

        let mut labels_in_batch = HashSet::new();
        let mut batch = Vec::new();
        for (position, entry) in self.entries.by_position.range(start..).take(max_len) {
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

    /// Removes and returns the entries in flight, which follow those up to `overtaken`. If
    /// `is_retried`, an entry stays queued for the next attempt, unless a newer copy is queued.
    fn remove_in_flight(&mut self, overtaken: Option<u64>, is_retried: bool) -> Vec<Notification> {
        let Some(last_in_flight) = self.last_in_flight.take() else { return Vec::new() };
        let mut finished_positions = Vec::new();
        for (position, entry) in self.by_position.range(..=last_in_flight) {
            let is_latest = entry.key().is_none_or(|key| self.by_key.get(&key) == Some(position));
            if Some(*position) > overtaken && !(is_retried && is_latest) {
                finished_positions.push(*position);
            }
        }
        finished_positions.into_iter().filter_map(|position| self.remove(position)).collect()
    }
}
