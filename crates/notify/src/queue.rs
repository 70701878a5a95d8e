//! The bounded queue of one endpoint, filled by the thread that evaluates rules and emptied by the endpoint's own.
//!
//! Notifications stay in the queue while they are being sent, so that they keep their place after a failure. Being sent are
//! always the first ones, up to `flying`. At the bound, the oldest that says only that alerts resolved is dropped, or else the
//! oldest; never one that is being sent. An alert that is told again replaces the one that waits. What fires and was dropped is
//! remembered, until it is told again or resolved: nobody else would say that it burns.

use super::notice::{Change, Notice, Posting};
use super::own::{Endpoint, Failure, Loss};
use super::status::HandlerStatus;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tachometer_engine::diagnostics::{Condition, Level, Part};
use tachometer_engine::runtime::{EngineHandle, unix_now};
use tachometer_query::Labels;

/// What an endpoint is told.
#[derive(Clone, Debug)]
pub(super) enum Notification {
    Alert(Arc<Posting>),
    Group(Arc<Message>),
    Notice(Arc<Notice>),
}

/// A part of a change that fits one message.
#[derive(Debug)]
pub(super) struct Message {
    pub(super) change: Arc<Change>,
    /// Which of the changed ones.
    pub(super) changed: std::ops::Range<usize>,
    /// How many of the others.
    pub(super) others: usize,
}

impl Message {
    /// How many alerts it has.
    pub(super) fn len(&self) -> usize {
        self.changed.len() + self.others
    }

    /// Whether an alert of the group fires, in this message or not.
    pub(super) fn fires(&self) -> bool {
        let fires = |told: &super::notice::Told| told.alert.resolved_at_ms.is_none();
        !self.change.others.is_empty() || self.change.changed.iter().any(fires)
    }
}

/// Two postings with the same key say the same: labels, start, and whether it resolved.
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

    /// How many alerts it counts for.
    fn weight(&self) -> usize {
        match self {
            Notification::Group(message) => message.len(),
            _ => 1,
        }
    }

    /// The alerts that it is the only word about, and whether they fire. An Alertmanager is told again anyway.
    fn only_word(&self) -> Vec<(&Labels, bool)> {
        match self {
            Notification::Alert(_) => Vec::new(),
            Notification::Group(message) => {
                let changed = message.change.changed.get(message.changed.clone());
                let told = changed.into_iter().flatten();
                told.map(|one| (&one.alert.labels, one.alert.resolved_at_ms.is_none())).collect()
            }
            Notification::Notice(notice) => {
                vec![(&notice.alert.labels, notice.to == tachometer_rules::AlertState::Firing)]
            }
        }
    }

    /// Whether it only says that alerts no longer fire.
    fn is_resolved(&self) -> bool {
        match self {
            Notification::Alert(alert) => alert.is_resolved,
            Notification::Group(message) => !message.fires(),
            Notification::Notice(notice) => notice.to != tachometer_rules::AlertState::Firing,
        }
    }
}

#[derive(Debug)]
pub(super) struct Queue {
    state: Mutex<Waiting>,
    /// Something was added, taken away, or the end is near.
    changed: Condvar,
    /// None if the engine does not record its own metrics.
    own: Option<Endpoint>,
    pub(super) bound: usize,
    /// The start of each log message.
    name: String,
    delivery: Condition,
    loss: Condition,
}

#[derive(Debug, Default)]
struct Waiting {
    entries: BTreeMap<u64, Notification>,
    resolved: BTreeSet<u64>,
    by_key: HashMap<Key, u64>,
    weight: usize,
    /// Alerts that fire, and of which it was dropped that they do.
    missed: HashSet<Labels>,
    next: u64,
    /// The last one that is being sent.
    flying: Option<u64>,
    /// Up to here each is sent alone, because together they were refused.
    alone_until: Option<u64>,
    /// When the last flush ends.
    ending: Option<Instant>,
    /// Whether the last attempt began after that flush had.
    is_flushed: bool,
    /// Nothing is taken any more.
    is_closed: bool,
    has_ended: bool,
    status: HandlerStatus,
}

impl Queue {
    pub(super) fn new(
        handler: &str,
        endpoint: &str,
        bound: usize,
        own: Option<Endpoint>,
        engine: &EngineHandle,
    ) -> Queue {
        let name = format!("handler {handler:?}: {endpoint}");
        let delivery = engine.condition(Part::Notify, format!("{name} receives alerts again"));
        let loss =
            engine.condition(Part::Notify, format!("{name}: notifications are no longer dropped"));
        let (handler, endpoint) = (handler.to_owned(), endpoint.to_owned());
        let status = HandlerStatus { handler, endpoint, ..HandlerStatus::default() };
        let state = Mutex::new(Waiting { status, ..Waiting::default() });
        Queue { state, changed: Condvar::new(), own, bound, name, delivery, loss }
    }

    /// Records in the endpoint's own metrics.
    fn own(&self, record: impl FnOnce(&Endpoint)) {
        if let Some(own) = &self.own {
            record(own);
        }
    }

    fn show_length(&self, state: &Waiting) {
        self.own(|own| own.queue.set(state.entries.len() as f64));
    }

    fn lock(&self) -> MutexGuard<'_, Waiting> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn wait<'a>(
        &self,
        state: MutexGuard<'a, Waiting>,
        until: Option<Instant>,
    ) -> MutexGuard<'a, Waiting> {
        // Who waits without an end looks again each day.
        let day = Duration::from_secs(86_400);
        let pause = until.map_or(day, |until| until.saturating_duration_since(Instant::now()));
        self.changed.wait_timeout(state, pause).unwrap_or_else(PoisonError::into_inner).0
    }

    /// Adds entries, in order, if there are some.
    pub(super) fn push_some(&self, entries: impl Iterator<Item = Notification>) {
        let mut entries = entries.peekable();
        if entries.peek().is_none() {
            return;
        }
        let mut state = self.lock();
        for entry in entries {
            if state.is_closed {
                self.lost(&mut state, Loss::Shutdown, 1);
                continue;
            }
            for (labels, _) in entry.only_word() {
                state.missed.remove(labels);
            }
            state.insert(entry);
            while state.weight > self.bound
                && let Some(dropped) = state.drop_one()
            {
                let fires = dropped.only_word().into_iter().filter(|(_, fires)| *fires);
                state.missed.extend(fires.map(|(labels, _)| labels.clone()));
                self.lost(&mut state, Loss::Full, 1);
            }
        }
        self.show_length(&state);
        drop(state);
        self.changed.notify_all();
    }

    /// The alerts of which it is to be told again that they fire, now that there is room.
    pub(super) fn missed(&self) -> HashSet<Labels> {
        let mut state = self.lock();
        match state.entries.is_empty() {
            true => std::mem::take(&mut state.missed),
            false => HashSet::new(),
        }
    }

    /// The first entries, at most `most`, and how long an attempt at them may take: `limit`, or what is left of the
    /// last flush. Waits until there are some; `None` at the end.
    pub(super) fn next(
        &self,
        most: usize,
        limit: Duration,
    ) -> Option<(Vec<Notification>, Duration)> {
        let mut state = self.lock();
        while state.entries.is_empty() && state.ending.is_none() && !state.is_closed {
            state = self.wait(state, None);
        }
        let left = match state.ending {
            None => limit,
            Some(end) => limit.min(end.saturating_duration_since(Instant::now())),
        };
        if state.is_closed || state.entries.is_empty() || left.is_zero() {
            return None;
        }
        state.is_flushed = state.ending.is_some();
        Some((state.take(most), left))
    }

    /// What was being sent arrived.
    pub(super) fn arrived(&self) {
        let now = unix_now();
        let mut state = self.lock();
        let count = state.land(false);
        state.status.sent += count;
        state.status.last_success = Some(now);
        state.status.last_error = None;
        self.delivery.clear();
        self.own(|own| {
            own.sent.add(count);
            own.last_success.set(now.as_secs_f64());
        });
        self.show_length(&state);
    }

    /// What was being sent did not arrive. It waits for the next attempt, unless a newer notification replaces it.
    pub(super) fn failed(&self, why: Failure, said: String) {
        let mut state = self.lock();
        state.land(true);
        let what = format!(
            "{} does not receive alerts: {said}; they stay queued and are retried",
            self.name
        );
        self.delivery.raise(Level::Warn, what);
        state.status.last_error = Some(said);
        self.own(|own| own.failures.at(why).inc());
        self.show_length(&state);
    }

    /// What was being sent was refused: it is given up, or, if it was several and `apart`, sent one by one.
    pub(super) fn refused(&self, why: Failure, said: String, apart: bool) {
        let mut state = self.lock();
        self.own(|own| own.failures.at(why).inc());

        state.status.last_error = Some(said);
        let flying = state.flying;
        let is_alone = flying.is_none_or(|last| state.entries.range(..=last).nth(1).is_none());
        if apart && !is_alone {
            state.land(true);
            state.alone_until = flying;
            return;
        }
        let loss = if why == Failure::Panic { Loss::Panic } else { Loss::Refused };
        let count = state.land(false);
        self.lost(&mut state, loss, count);
        self.show_length(&state);
    }

    /// Waits before the next attempt. When the last flush begins, or has begun since the last attempt did, the pause is over, unless the
    /// server `asked` for it.
    pub(super) fn pause(&self, pause: Duration, asked: bool) {
        let mut state = self.lock();
        let end = Instant::now() + pause;
        loop {
            let until = state.ending.map_or(end, |ending| end.min(ending));
            let is_cut_short = !asked && !state.is_flushed && state.ending.is_some();
            if is_cut_short || state.is_closed || Instant::now() >= until {
                return;
            }
            state = self.wait(state, Some(until));
        }
    }

    /// The last flush begins, and ends at `end`.
    pub(super) fn end(&self, end: Instant) {
        let mut state = self.lock();
        state.ending = Some(state.ending.map_or(end, |before| before.min(end)));
        drop(state);
        self.changed.notify_all();
    }

    /// Waits until the endpoint's thread has ended, or the time is over.
    pub(super) fn wait_for_end(&self, end: Instant) {
        let mut state = self.lock();
        while !state.has_ended && Instant::now() < end {
            state = self.wait(state, Some(end));
        }
    }

    /// Gives up what waits, and all that comes.
    pub(super) fn close(&self) {
        let mut state = self.lock();
        if state.is_closed {
            return;
        }
        let left = state.entries.len();
        self.lost(&mut state, Loss::Shutdown, left as u64);
        let status = HandlerStatus { waiting: left, ..std::mem::take(&mut state.status) };
        *state = Waiting { status, is_closed: true, ..Waiting::default() };
        self.show_length(&state);
        drop(state);
        self.changed.notify_all();
    }

    /// The endpoint's thread ends.
    pub(super) fn ended(&self) {
        self.close();
        self.lock().has_ended = true;
        self.changed.notify_all();
    }

    pub(super) fn status(&self) -> HandlerStatus {
        let state = self.lock();
        let mut status = state.status.clone();
        if !state.is_closed {
            status.waiting = state.entries.len();
        }
        status
    }

    fn lost(&self, state: &mut Waiting, why: Loss, count: u64) {
        state.status.dropped += count;
        self.own(|own| own.dropped.at(why).add(count));
        let why = match why {
            _ if count == 0 => return,
            Loss::Full => "its queue is full; restore the receiver or raise the queue's size",
            Loss::Refused | Loss::Panic => state.status.last_error.as_deref().unwrap_or_default(),
            Loss::Shutdown => "the notifier stopped before everything was delivered",
        };
        let what = format!("{}: notifications are dropped: {why}", self.name);
        self.loss.occurred(Level::Error, what);
    }
}

impl Waiting {
    fn insert(&mut self, entry: Notification) {
        let key = entry.key();
        let before = key.as_ref().and_then(|key| self.by_key.get(key)).copied();
        let place = match before {
            // One that is being sent stays: it may arrive.
            Some(before) if self.flying.is_none_or(|flying| before > flying) => {
                self.remove(before);
                before
            }
            _ => {
                self.next += 1;
                self.next
            }
        };
        if let Some(key) = key {
            self.by_key.insert(key, place);
        }
        if entry.is_resolved() {
            self.resolved.insert(place);
        }
        self.weight += entry.weight();
        self.entries.insert(place, entry);
    }

    fn remove(&mut self, place: u64) -> Option<Notification> {
        let entry = self.entries.remove(&place)?;
        self.weight -= entry.weight();
        self.resolved.remove(&place);
        if let Some(key) = entry.key()
            && self.by_key.get(&key) == Some(&place)
        {
            self.by_key.remove(&key);
        }
        Some(entry)
    }

    /// Drops the least important entry, if there is one.
    fn drop_one(&mut self) -> Option<Notification> {
        let from = self.flying.map_or(0, |flying| flying + 1);
        let oldest = || self.entries.range(from..).next().map(|(place, _)| *place);
        let place = self.resolved.range(from..).next().copied().or_else(oldest)?;
        self.remove(place)
    }

    /// The first notifications, which are being sent from now on. No alert is among them twice, to keep their order.
    fn take(&mut self, most: usize) -> Vec<Notification> {
        let mut alerts = HashSet::new();
        let mut taken = Vec::new();
        let first = self.entries.keys().next().copied();
        let goes_alone = first.is_some() && first <= self.alone_until;
        for (place, entry) in self.entries.iter().take(if goes_alone { 1 } else { most }) {
            if let Notification::Alert(alert) = entry
                && !alerts.insert(&alert.labels)
            {
                break;
            }
            taken.push(entry.clone());
            self.flying = Some(*place);
        }
        taken
    }

    /// Ends sending. What was sent goes, unless it is to be `kept` and nothing newer says the same. Returns how many went.
    fn land(&mut self, kept: bool) -> u64 {
        let Some(flying) = self.flying.take() else { return 0 };
        let places: Vec<u64> = self.entries.range(..=flying).map(|(place, _)| *place).collect();
        let mut gone = 0;
        for place in places {
            let key = self.entries.get(&place).and_then(Notification::key);
            let is_last_word = key.is_none_or(|key| self.by_key.get(&key) == Some(&place));
            if !(kept && is_last_word) {
                self.remove(place);
                gone += 1;
            }
        }
        gone
    }
}
