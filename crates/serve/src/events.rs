//! `/api/v1/events`: alert state changes as server-sent events.
//!
//! The rule evaluation thread serializes each change once (`api::rules`) and appends it to a ring
//! buffer. Each stream has a cursor into the ring. A stream reads events in batches, and reads the
//! next batch only once the previous batch has been sent. The lock is held only to append and copy
//! text, never during I/O.
//!
//! A `generation` event reports that the rules were evaluated for a snapshot. Only the latest
//! `generation` event is kept, because it supersedes the earlier ones.
//!
//! A stream's cursor can fall out of the ring. If a single evaluation produced more changes than
//! the ring holds, the client receives a `missed` event. If the client was too slow, its connection
//! is closed, and it receives a `missed` event when it reconnects with `Last-Event-ID`.

use crate::limits::{HTTP_EVENT_BATCH_BYTES, MAX_HTTP_EVENT_STREAMS};
use std::collections::VecDeque;
use std::sync::{Arc, Weak};
use tachometer_support::sync::Mutex;
#[cfg(all(feature = "history", feature = "rules"))]
use {
    crate::limits::{MAX_RULE_EVENT_BYTES, MAX_RULE_EVENTS},
    tachometer_engine::runtime::unix_now,
};

/// The first bytes of each stream, which make browsers reconnect after one second.
pub(super) const PREAMBLE: &[u8] = b"retry: 1000\n\n";
/// A comment, which keeps an idle stream open and which clients ignore.
pub(super) const HEARTBEAT: &[u8] = b":\n\n";

/// A thread or task that is woken when there are new events, and then reads from its event streams.
pub(super) trait Subscriber: Send + Sync {
    #[cfg(all(feature = "history", feature = "rules"))]
    fn wake(&self);
}

/// A closure that serializes an event. The work is deferred because the event may never be read.
pub(super) type LazyEvent = Box<dyn Fn() -> String + Send>;

/// The event log of one listener.
pub(super) struct EventLog {
    /// The prefix of each event ID. It differs between runs of the process, so that an ID from an
    /// earlier run is not mistaken for a current one.
    run_id: String,
    /// Each open dashboard holds a clone, so a reference count of 1 means that none is open.
    dashboard_guard: Arc<()>,
    inner: Mutex<Inner>,
}

tachometer_engine::debug! { EventLog {} }

#[derive(Default)]
struct Inner {
    ring: VecDeque<Arc<str>>,
    #[cfg(all(feature = "history", feature = "rules"))]
    ring_bytes: usize,
    /// The sequence number of the next event.
    next_sequence: u64,
    /// The sequence number at which the events of the latest rule evaluation start.
    evaluation_start: u64,
    /// The number of `generation` events so far.
    generation_count: u64,
    latest_generation: Option<LazyEvent>,
    subscribers: Vec<Weak<dyn Subscriber>>,
    open_streams: usize,
}

impl Inner {
    /// Returns the sequence number of the oldest event in the ring.
    fn oldest_sequence(&self) -> u64 {
        self.next_sequence - self.ring.len() as u64
    }

    /// Appends an event, and drops the oldest events while the ring exceeds its limits. The newest
    /// event is always kept.
    #[cfg(all(feature = "history", feature = "rules"))]
    fn push(&mut self, text: String) {
        self.ring_bytes += text.len();
        self.ring.push_back(text.into());
        self.next_sequence += 1;
        while self.ring.len() > MAX_RULE_EVENTS
            || (self.ring_bytes > MAX_RULE_EVENT_BYTES && self.ring.len() > 1)
        {
            self.ring_bytes -= self.ring.pop_front().map_or(0, |text| text.len());
        }
    }
}

impl EventLog {
    #[cfg(all(feature = "history", feature = "rules"))]
    pub(super) fn new() -> EventLog {
        let run_id = format!("{:x}", unix_now().as_millis());
        EventLog { run_id, dashboard_guard: Arc::default(), inner: Mutex::default() }
    }

    /// Appends the events of one rule evaluation. Wakes the subscribers if an event stream or a
    /// dashboard is open.
    #[cfg(all(feature = "history", feature = "rules"))]
    pub(super) fn publish<T>(
        &self,
        changes: &[T],
        format: fn(&T) -> String,
        generation: Option<LazyEvent>,
    ) {
        // The others would leave the ring before any stream could read them.
        let skipped = changes.len().saturating_sub(MAX_RULE_EVENTS);
        let changes = Vec::from_iter(changes[skipped..].iter().map(format));
        let mut inner = self.inner.lock();
        inner.evaluation_start = inner.next_sequence;
        inner.next_sequence += skipped as u64;
        for text in changes {
            let sequence_number = inner.next_sequence;
            inner.push(format!("id: {}-{sequence_number}\n{text}", self.run_id));
        }

        if generation.is_some() {
            inner.generation_count += 1;
            inner.latest_generation = generation;
        }

        inner.subscribers.retain(|subscriber| subscriber.strong_count() > 0);
        if inner.open_streams == 0 && Arc::strong_count(&self.dashboard_guard) == 1 {
            return;
        }

        let subscribers: Vec<_> = inner.subscribers.iter().filter_map(Weak::upgrade).collect();
        drop(inner);
        for subscriber in &subscribers {
            subscriber.wake();
        }
    }

    /// Registers `subscriber` to be woken after each rule evaluation while any stream is open. The
    /// subscription ends when the subscriber is dropped.
    pub(super) fn subscribe<S: Subscriber + 'static>(&self, subscriber: &Arc<S>) {
        let subscriber: Weak<S> = Arc::downgrade(subscriber);
        self.inner.lock().subscribers.push(subscriber);
    }

    /// Returns a guard that makes each rule evaluation wake the subscribers, even if no event
    /// stream is open. An open dashboard holds such a guard: it reads no events, but must be
    /// updated after each new snapshot.
    pub(super) fn dashboard_guard(&self) -> Arc<()> {
        self.dashboard_guard.clone()
    }

    /// Opens a stream of the events after `last_id`, or of new events if there is no ID.
    /// Returns `None` if too many streams are open.
    pub(super) fn open_stream(self: &Arc<Self>, last_id: Option<&str>) -> Option<EventStream> {
        let mut inner = self.inner.lock();
        if inner.open_streams >= MAX_HTTP_EVENT_STREAMS {
            return None;
        }
        inner.open_streams += 1;
        let oldest_sequence = inner.oldest_sequence();
        let (next_sequence, missed) = match last_id.map(|id| self.sequence_number(id)) {
            None => (inner.next_sequence, None),
            Some(Some(last_sequence)) if last_sequence < inner.next_sequence => {
                let missed = oldest_sequence.saturating_sub(last_sequence + 1);
                (oldest_sequence.max(last_sequence + 1), (missed > 0).then(|| missed.to_string()))
            }
            // The ID is invalid or from another run. Replay the ring, and report an unknown number
            // of missed events.
            Some(_) => (oldest_sequence, Some("null".to_owned())),
        };
        Some(EventStream { events: self.clone(), next_sequence, generation_count: 0, missed })
    }

    /// Returns the sequence number in an event ID of this run.
    fn sequence_number(&self, id: &str) -> Option<u64> {
        id.strip_prefix(&*self.run_id)?.strip_prefix('-')?.parse().ok()
    }
}

/// The result of [`EventStream::read_batch`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReadOutcome {
    Events,
    Empty,
    /// The client was too slow and has missed events.
    Lagged,
}

/// One client's position in the event log.
pub(super) struct EventStream {
    pub(super) events: Arc<EventLog>,
    /// The sequence number of the next event to read.
    next_sequence: u64,
    /// The value of `Inner::generation_count` when this stream last read a `generation` event.
    generation_count: u64,
    /// If a `missed` event has yet to be sent, the number of missed events as JSON, which is `null`
    /// if the number is unknown.
    missed: Option<String>,
}

impl EventStream {
    /// Whether the next event has left the ring because the client was too slow. Events that the
    /// latest rule evaluation both added and evicted do not count, because no client could have
    /// read them.
    pub(super) fn is_lagging(&self) -> bool {
        let inner = self.events.inner.lock();
        self.next_sequence < inner.oldest_sequence() && self.next_sequence < inner.evaluation_start
    }

    /// Appends up to one batch of pending events to `out`.
    pub(super) fn read_batch(&mut self, out: &mut Vec<u8>) -> ReadOutcome {
        let inner = self.events.inner.lock();
        let oldest_sequence = inner.oldest_sequence();
        if self.next_sequence < oldest_sequence {
            if self.next_sequence < inner.evaluation_start {
                return ReadOutcome::Lagged;
            }
            self.missed = Some((oldest_sequence - self.next_sequence).to_string());
            self.next_sequence = oldest_sequence;
        }

        if let Some(missed) = self.missed.take() {
            let event = format!("event: missed\ndata: {{\"missed\":{missed}}}\n\n");
            out.extend_from_slice(event.as_bytes());
        }

        while self.next_sequence < inner.next_sequence && out.len() < HTTP_EVENT_BATCH_BYTES {
            let text = &inner.ring[(self.next_sequence - oldest_sequence) as usize];
            out.extend_from_slice(text.as_bytes());
            self.next_sequence += 1;
        }

        // Send a `generation` event only after all changes up to that snapshot.
        if self.next_sequence == inner.next_sequence
            && self.generation_count < inner.generation_count
        {
            self.generation_count = inner.generation_count;
            let text = inner.latest_generation.as_ref().map(|serialize| serialize());
            out.extend_from_slice(text.unwrap_or_default().as_bytes());
        }
        if out.is_empty() { ReadOutcome::Empty } else { ReadOutcome::Events }
    }
}

impl Drop for EventStream {
    fn drop(&mut self) {
        self.events.inner.lock().open_streams -= 1;
    }
}
