//! `/api/v1/events`: what alerts do, as server-sent events, while they do it.
//!
//! Evaluations of rules write, on their own thread (`api::rules`): each change of an alert becomes a text once, and is kept in a ring. Streams read: each
//! has a place in the ring, and takes what comes after it whenever its client has taken all that it was given. Of
//! generations only the latest is kept, since each says all that the one before did. The lock is held for pushing and copying texts;
//! nobody waits for a client under it.
//!
//! A stream whose place has left the ring is behind. If that is so because one evaluation alone had more changes than the ring
//! has places, the client is told how many it missed. If it is so because the client did not read, its connection is closed, and
//! when it comes back with `Last-Event-ID` it is told the same.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use tachometer_engine::runtime::unix_now;
use tachometer_limits::{
    HTTP_EVENT_BATCH_BYTES, MAX_HTTP_EVENT_STREAMS, MAX_RULE_EVENT_BYTES, MAX_RULE_EVENTS,
};

/// How a stream begins: browsers come back after a second.
pub(super) const OPENING: &[u8] = b"retry: 1000\n\n";
/// A comment, which clients ignore.
pub(super) const HEARTBEAT: &[u8] = b":\n\n";

/// Woken when there are new events; looks by itself which of its clients want them.
pub(super) trait Sleeper: Send + Sync {
    fn wake(&self);
}

/// Writes an event for whoever reads it: there may be nobody.
pub(super) type Written = Box<dyn Fn() -> String + Send>;

/// The events of one listener. See the module.
pub(super) struct Events {
    /// Begins each id, so that ids of another run are not taken for these.
    run: String,
    inner: Mutex<Inner>,
}

#[derive(Default)]
struct Inner {
    ring: VecDeque<Arc<str>>,
    /// Bytes of all texts in the ring.
    bytes: usize,
    /// The number of the next event; those in the ring are right before it.
    next: u64,
    /// `next` before the last evaluation.
    round: u64,
    /// The number of generations, and the event of the last.
    generation: (u64, Option<Written>),
    sleepers: Vec<Weak<dyn Sleeper>>,
    streams: usize,
}

impl Inner {
    fn first(&self) -> u64 {
        self.next - self.ring.len() as u64
    }

    fn push(&mut self, text: String) {
        self.bytes += text.len();
        self.ring.push_back(text.into());
        self.next += 1;
        while self.ring.len() > MAX_RULE_EVENTS
            || (self.bytes > MAX_RULE_EVENT_BYTES && self.ring.len() > 1)
        {
            self.bytes -= self.ring.pop_front().map_or(0, |text| text.len());
        }
    }
}

impl Events {
    pub(super) fn new() -> Events {
        Events { run: format!("{:x}", unix_now().as_millis()), inner: Mutex::default() }
    }

    /// Adds the events of an evaluation, and that of its generation, and wakes those that wait for them.
    pub(super) fn publish(&self, changes: Vec<String>, generation: Option<Written>) {
        let mut inner = self.lock();
        inner.round = inner.next;
        for text in changes {
            let number = inner.next;
            inner.push(format!("id: {}-{number}\n{text}", self.run));
        }
        if generation.is_some() {
            inner.generation = (inner.generation.0 + 1, generation);
        }
        inner.sleepers.retain(|sleeper| sleeper.strong_count() > 0);
        // A listener none of whose clients waits for events sleeps on.
        let sleepers = inner.sleepers.iter().filter(|_| inner.streams > 0);
        let sleepers: Vec<_> = sleepers.filter_map(Weak::upgrade).collect();
        drop(inner);
        sleepers.iter().for_each(|sleeper| sleeper.wake());
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Wakes `sleeper` after each evaluation, until it is dropped.
    pub(super) fn wake(&self, sleeper: Weak<dyn Sleeper>) {
        self.lock().sleepers.push(sleeper);
    }

    /// A stream of what comes after the event with the id `last`, or from now on; `None` if there are as many as there can be.
    pub(super) fn stream(self: &Arc<Self>, last: Option<&str>) -> Option<EventStream> {
        let mut inner = self.lock();
        if inner.streams >= MAX_HTTP_EVENT_STREAMS {
            return None;
        }
        inner.streams += 1;
        let mut stream = EventStream { events: self.clone(), next: 0, generation: 0, missed: None };
        let number = |id: &str| id.strip_prefix(&*self.run)?.strip_prefix('-')?.parse::<u64>().ok();
        stream.next = match last {
            None => inner.next,
            Some(id) => match number(id).and_then(|last| last.checked_add(1)) {
                Some(next) if next <= inner.next => {
                    let missed = inner.first().saturating_sub(next);
                    stream.missed = (missed > 0).then(|| missed.to_string());
                    next.max(inner.first())
                }
                // Of another run, or of nobody: all that there is, and nobody knows what there was.
                _ => {
                    stream.missed = Some("null".to_owned());
                    inner.first()
                }
            },
        };
        drop(inner);
        Some(stream)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Taken {
    Events,
    Nothing,
    /// The client was too slow: events are missing.
    Behind,
}

pub(super) struct EventStream {
    events: Arc<Events>,
    /// The number of the event that it takes next.
    next: u64,
    /// How many generations there were when it last took one.
    generation: u64,
    /// How many events it will not get, in JSON; not told yet.
    missed: Option<String>,
}

impl EventStream {
    #[cfg(feature = "axum")]
    pub(super) fn wake(&self, sleeper: Weak<dyn Sleeper>) {
        self.events.wake(sleeper);
    }

    /// Whether its next event is gone because its client was too slow.
    pub(super) fn is_behind(&self) -> bool {
        let inner = self.events.lock();
        self.next < inner.first() && self.next < inner.round
    }

    /// Takes what came, up to a batch.
    pub(super) fn take(&mut self, out: &mut Vec<u8>) -> Taken {
        let inner = self.events.lock();
        let first = inner.first();
        if self.next < first {
            if self.next < inner.round {
                return Taken::Behind;
            }
            self.missed = Some((first - self.next).to_string());
            self.next = first;
        }
        if let Some(missed) = self.missed.take() {
            out.extend_from_slice(
                format!("event: missed\ndata: {{\"missed\":{missed}}}\n\n").as_bytes(),
            );
        }
        while self.next < inner.next && out.len() < HTTP_EVENT_BATCH_BYTES {
            let text = &inner.ring[(self.next - first) as usize];
            out.extend_from_slice(text.as_bytes());
            self.next += 1;
        }
        // After all changes that belong to it, or came before.
        if self.next == inner.next && self.generation < inner.generation.0 {
            self.generation = inner.generation.0;
            let text = inner.generation.1.as_ref().map(|written| written());
            out.extend_from_slice(text.unwrap_or_default().as_bytes());
        }
        if out.is_empty() { Taken::Nothing } else { Taken::Events }
    }
}

impl Drop for EventStream {
    fn drop(&mut self) {
        self.events.lock().streams -= 1;
    }
}
