//! The bounded queue of one endpoint. The thread that evaluates rules fills it, and the endpoint's
//! worker drains it.
//!
//! Notifications stay queued while they are in flight, so that they keep their position after a
//! failure. Those in flight are always at the front, up to `last_in_flight`. A resent alert
//! replaces its queued copy.
//!
//! A full queue drops the oldest notification that reports only resolved alerts, or else the oldest
//! of all, but never one in flight. A dropped firing alert is remembered until it is queued again
//! or resolves. Otherwise the receiver would never learn that it is firing.

use super::metrics::{DropReason, Endpoint as EndpointMetrics, Failure};
use super::notice::{GroupChange, Notice, PostableAlert, ReportedAlert};
use super::status::HandlerStatus;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tachometer_engine::diagnostics::{Condition, Level, Part};
use tachometer_engine::runtime::{EngineHandle, unix_now};
use tachometer_net::retry::Backoff;
use tachometer_query::Labels;
use tachometer_support::worker::Mailbox;

/// An entry in an endpoint's queue.
#[derive(Clone, Debug)]
pub(super) enum Notification {
    Alert(Arc<PostableAlert>),
    Group(Arc<Message>),
    Notice(Arc<Notice>),
}

/// The part of a group's change that fits in one webhook message.
#[derive(Debug)]
pub(super) struct Message {
    pub(super) change: Arc<GroupChange>,
    /// The range of `change.changed` that this message includes.
    pub(super) changed: std::ops::Range<usize>,
    /// The number of alerts from `change.others` that this message includes.
    pub(super) others: usize,
}

impl Message {
    /// Returns the number of alerts in the message.
    pub(super) fn len(&self) -> usize {
        self.changed.len() + self.others
    }

    /// Returns `true` if any alert in the group is firing, even one outside this message.
    pub(super) fn is_firing(&self) -> bool {
        let is_firing = |reported: &ReportedAlert| reported.alert.resolved_at_ms.is_none();
        !self.change.others.is_empty() || self.change.changed.iter().any(is_firing)
    }
}

/// Identifies an Alertmanager alert by its labels, its start time and whether it has resolved.
/// Notifications with the same key are copies of each other.
type Key = (Labels, i64, bool);

impl Notification {
    fn key(&self) -> Option<Key> {
        match self {
            Notification::Alert(alert) => {
                Some((alert.labels.clone(), alert.starts_ms, alert.is_resolved))
            }
            _ => None,
        }
    }

    /// Returns the number of alerts that count against the queue's capacity.
    fn alert_count(&self) -> usize {
        match self {
            Notification::Group(message) => message.len(),
            _ => 1,
        }
    }

    /// Returns the alerts that would never be reported if this notification were dropped, and
    /// whether each is firing. Alerts for Alertmanager are excluded, because they are resent
    /// periodically.
    fn alerts_sent_once(&self) -> Vec<(&Labels, bool)> {
        match self {
            Notification::Alert(_) => Vec::new(),
            Notification::Group(message) => {
                let changed = message.change.changed.get(message.changed.clone());
                let alerts = changed.into_iter().flatten().map(|reported| &reported.alert);
                alerts.map(|alert| (&alert.labels, alert.resolved_at_ms.is_none())).collect()
            }
            Notification::Notice(notice) => {
                vec![(&notice.alert.labels, notice.to == tachometer_rules::AlertState::Firing)]
            }
        }
    }

    /// Returns `true` if the notification reports no firing alert.
    fn is_resolved(&self) -> bool {
        match self {
            Notification::Alert(alert) => alert.is_resolved,
            Notification::Group(message) => !message.is_firing(),
            Notification::Notice(notice) => notice.to != tachometer_rules::AlertState::Firing,
        }
    }
}

#[derive(Debug)]
pub(super) struct Queue {
    /// The worker waits on this mailbox. It is woken when entries are added, the final flush begins
    /// or the queue closes.
    pub(super) state: Mailbox<State>,
    /// `None` if the engine does not record its own metrics.
    metrics: Option<EndpointMetrics>,
    pub(super) capacity: usize,
    /// The prefix of each log message.
    log_prefix: String,
    /// Raised while delivery attempts fail.
    delivery_failure: Condition,
    /// Reported when notifications are dropped.
    data_loss: Condition,
}

#[derive(Debug, Default)]
pub(super) struct State {
    /// The entries by position, which is their delivery order.
    entries: BTreeMap<u64, Notification>,
    /// The positions of the entries that report no firing alert.
    resolved: BTreeSet<u64>,
    /// The position of the latest copy of each Alertmanager alert.
    by_key: HashMap<Key, u64>,
    /// The total number of alerts in `entries`.
    alert_count: usize,
    /// Firing alerts whose notifications were dropped.
    missed: HashSet<Labels>,
    /// The position that was assigned last. Positions start at 1.
    last_position: u64,
    /// The position of the last entry in flight.
    last_in_flight: Option<u64>,
    /// Entries up to this position are sent one at a time, because their batch was rejected.
    unbatched_until: Option<u64>,
    /// The deadline of the final flush, once it has begun.
    flush_deadline: Option<Instant>,
    /// Whether the latest attempt started during the final flush.
    attempted_during_flush: bool,
    /// Whether new entries are dropped.
    is_closed: bool,
    status: HandlerStatus,
}

impl Queue {
    pub(super) fn new(
        handler: &str,
        endpoint: &str,
        capacity: usize,
        metrics: Option<EndpointMetrics>,
        engine: &EngineHandle,
    ) -> Queue {
        let log_prefix = format!("handler {handler:?}: {endpoint}");
        let delivery_failure =
            engine.condition(Part::Notify, format!("{log_prefix} receives alerts again"));
        let data_loss = engine
            .condition(Part::Notify, format!("{log_prefix}: notifications are no longer dropped"));
        let (handler, endpoint) = (handler.to_owned(), endpoint.to_owned());
        let status = HandlerStatus { handler, endpoint, ..HandlerStatus::default() };
        let state = Mailbox::new(State { status, ..State::default() });
        Queue { state, metrics, capacity, log_prefix, delivery_failure, data_loss }
    }

    /// Updates the endpoint's metrics, if they are enabled.
    fn update_metrics(&self, record: impl FnOnce(&EndpointMetrics)) {
        if let Some(metrics) = &self.metrics {
            record(metrics);
        }
    }

    fn update_length_gauge(&self, state: &State) {
        self.update_metrics(|metrics| metrics.queue.set(state.entries.len() as f64));
    }

    /// Appends entries in order. Does not take the lock if there are none.
    pub(super) fn push_all(&self, entries: impl Iterator<Item = Notification>) {
        let mut entries = entries.peekable();
        if entries.peek().is_none() {
            return;
        }
        let mut state = self.state.lock();
        for entry in entries {
            if state.is_closed {
                self.record_drops(&mut state, DropReason::Shutdown, 1);
                continue;
            }
            for (labels, _) in entry.alerts_sent_once() {
                state.missed.remove(labels);
            }
            state.insert(entry);
            while state.alert_count > self.capacity
                && let Some(dropped) = state.evict()
            {
                for (labels, is_firing) in dropped.alerts_sent_once() {
                    if is_firing {
                        state.missed.insert(labels.clone());
                    }
                }
                self.record_drops(&mut state, DropReason::Full, 1);
            }
        }
        self.update_length_gauge(&state);
        drop(state);
        self.state.wake();
    }

    /// Takes the firing alerts whose notifications were dropped, so that they can be queued again.
    /// Returns an empty set until the queue has drained.
    pub(super) fn take_missed(&self) -> HashSet<Labels> {
        let mut state = self.state.lock();
        if state.entries.is_empty() { std::mem::take(&mut state.missed) } else { HashSet::new() }
    }

    /// Waits for entries and marks up to `max_len` of them as in flight. Returns them with the
    /// attempt's timeout, which is capped by the flush deadline, or `None` if the worker should
    /// exit.
    pub(super) fn next_batch(
        &self,
        max_len: usize,
        timeout: Duration,
    ) -> Option<(Vec<Notification>, Duration)> {
        let mut state = self.state.lock();
        while state.entries.is_empty() && state.flush_deadline.is_none() && !state.is_closed {
            state = self.state.wait(state, None);
        }
        let remaining = match state.flush_deadline {
            None => timeout,
            Some(deadline) => timeout.min(deadline.saturating_duration_since(Instant::now())),
        };
        if state.is_closed || state.entries.is_empty() || remaining.is_zero() {
            return None;
        }
        state.attempted_during_flush = state.flush_deadline.is_some();
        Some((state.start_attempt(max_len), remaining))
    }

    /// Records that the entries in flight were delivered.
    pub(super) fn record_delivery(&self) {
        let now = unix_now();
        let mut state = self.state.lock();
        let count = state.finish_attempt(false);
        state.status.sent += count;
        state.status.last_success = Some(now);
        state.status.last_error = None;
        self.delivery_failure.clear();
        self.update_metrics(|metrics| {
            metrics.sent.add(count);
            metrics.last_success.set(now.as_secs_f64());
        });
        self.update_length_gauge(&state);
    }

    /// Records a retryable failure. The entries in flight stay queued, unless newer copies replace
    /// them.
    pub(super) fn record_failure(&self, reason: Failure, message: String) {
        let mut state = self.state.lock();
        state.finish_attempt(true);
        let warning = format!(
            "{} does not receive alerts: {message}; they stay queued and are retried",
            self.log_prefix
        );
        self.delivery_failure.raise(Level::Warn, warning);
        state.status.last_error = Some(message);
        self.update_metrics(|metrics| metrics.failures.at(reason).inc());
        self.update_length_gauge(&state);
    }

    /// Records a rejection. The entries in flight are dropped, unless there are several and `split`
    /// is set, in which case they are retried one at a time.
    pub(super) fn record_refusal(&self, reason: Failure, message: String, split: bool) {
        let mut state = self.state.lock();
        self.update_metrics(|metrics| metrics.failures.at(reason).inc());

        state.status.last_error = Some(message);
        let last_in_flight = state.last_in_flight;
        let is_single =
            last_in_flight.is_none_or(|last| state.entries.range(..=last).nth(1).is_none());
        if split && !is_single {
            state.finish_attempt(true);
            state.unbatched_until = last_in_flight;
            return;
        }
        let drop_reason =
            if reason == Failure::Panic { DropReason::Panic } else { DropReason::Refused };
        let count = state.finish_attempt(false);
        self.record_drops(&mut state, drop_reason, count);
        self.update_length_gauge(&state);
    }

    /// Waits until the next attempt is due, the flush deadline passes or the queue closes. Cancels
    /// the backoff if the final flush has begun and no attempt has started since.
    pub(super) fn wait_to_retry(&self, backoff: &mut Backoff) {
        let mut state = self.state.lock();
        while !state.is_closed {
            if state.flush_deadline.is_some() && !state.attempted_during_flush {
                backoff.reset();
            }
            let Some(retry_at) = backoff.retry_at() else { return };
            let until = state.flush_deadline.map_or(retry_at, |deadline| retry_at.min(deadline));
            if Instant::now() >= until {
                return;
            }
            state = self.state.wait(state, Some(until));
        }
    }

    /// Begins the final flush, which lasts until `deadline`.
    pub(super) fn begin_flush(&self, deadline: Instant) {
        let mut state = self.state.lock();
        state.flush_deadline =
            Some(state.flush_deadline.map_or(deadline, |previous| previous.min(deadline)));
        drop(state);
        self.state.wake();
    }

    /// Drops the queued entries, and any that are pushed later.
    pub(super) fn close(&self) {
        let mut state = self.state.lock();
        if state.is_closed {
            return;
        }
        let remaining = state.entries.len();
        self.record_drops(&mut state, DropReason::Shutdown, remaining as u64);
        let status = HandlerStatus { waiting: remaining, ..std::mem::take(&mut state.status) };
        *state = State { status, is_closed: true, ..State::default() };
        self.update_length_gauge(&state);
        drop(state);
        self.state.wake();
    }

    pub(super) fn status(&self) -> HandlerStatus {
        let state = self.state.lock();
        let mut status = state.status.clone();
        if !state.is_closed {
            status.waiting = state.entries.len();
        }
        status
    }

    fn record_drops(&self, state: &mut State, reason: DropReason, count: u64) {
        state.status.dropped += count;
        self.update_metrics(|metrics| metrics.dropped.at(reason).add(count));
        let cause = match reason {
            _ if count == 0 => return,
            DropReason::Full => "its queue is full; restore the receiver or raise the queue's size",
            DropReason::Refused | DropReason::Panic => {
                state.status.last_error.as_deref().unwrap_or_default()
            }
            DropReason::Shutdown => "the notifier stopped before everything was delivered",
        };
        let message = format!("{}: notifications are dropped: {cause}", self.log_prefix);
        self.data_loss.occurred(Level::Error, message);
    }
}

impl State {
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
        if entry.is_resolved() {
            self.resolved.insert(position);
        }
        self.alert_count += entry.alert_count();
        self.entries.insert(position, entry);
    }

    fn remove(&mut self, position: u64) -> Option<Notification> {
        let entry = self.entries.remove(&position)?;
        self.alert_count -= entry.alert_count();
        self.resolved.remove(&position);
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
        let oldest = || self.entries.range(first_evictable..).next().map(|(position, _)| *position);
        let position = self.resolved.range(first_evictable..).next().copied().or_else(oldest)?;
        self.remove(position)
    }

    /// Marks the first entries as in flight and returns them. A batch never contains the same alert
    /// twice, so that its updates arrive in order.
    fn start_attempt(&mut self, max_len: usize) -> Vec<Notification> {
        let mut alerts = HashSet::new();
        let mut batch = Vec::new();
        let first = self.entries.keys().next().copied();
        let is_unbatched = first.is_some() && first <= self.unbatched_until;
        for (position, entry) in self.entries.iter().take(if is_unbatched { 1 } else { max_len }) {
            if let Notification::Alert(alert) = entry
                && !alerts.insert(&alert.labels)
            {
                break;
            }
            batch.push(entry.clone());
            self.last_in_flight = Some(*position);
        }
        batch
    }

    /// Ends an attempt, removes the entries that were in flight, and returns how many it removed.
    /// With `retry`, it removes only those for which a newer copy is queued.
    fn finish_attempt(&mut self, retry: bool) -> u64 {
        let Some(last_in_flight) = self.last_in_flight.take() else { return 0 };
        let positions: Vec<u64> =
            self.entries.range(..=last_in_flight).map(|(position, _)| *position).collect();
        let mut removed = 0;
        for position in positions {
            let key = self.entries.get(&position).and_then(Notification::key);
            let is_latest = key.is_none_or(|key| self.by_key.get(&key) == Some(&position));
            if !(retry && is_latest) {
                self.remove(position);
                removed += 1;
            }
        }
        removed
    }
}
