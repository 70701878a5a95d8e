//! A history's store, and its past while that is still being read from the disk.
//!
//! The host goes on: its generations are in the store at once, and wait here. Once the past was read they are appended to it, as
//! they would have been, and it takes the store's place. Whoever reads the history waits for that.

use crate::column::Origin;
use crate::log::{Log, Opened};
use crate::store::{Store, Zero};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;
use tachometer_engine::columns::SnapshotExt as _;
use tachometer_engine::runtime::EngineHandle;
use tachometer_engine::{Moment, Snapshot};
use tachometer_limits::{HISTORY_PATIENCE, MAX_HISTORY_QUEUE_ROWS, MAX_HISTORY_TIERS};

/// The part of a history's bytes (one in so many) that generations may take that wait for the past.
const WAITING_PART: usize = 8;

/// The number of waiting snapshots at which an engine with a manual clock waits for loading to finish. The log's thread queues their
/// rows before it starts to write, so two such backlogs must fit into half of the queue.
const MANUAL_BACKLOG: usize = MAX_HISTORY_QUEUE_ROWS / (4 * MAX_HISTORY_TIERS);

#[derive(Debug, Default)]
pub(crate) struct Held {
    store: Mutex<Store>,
    /// Locked after the store.
    #[cfg(feature = "promql")]
    known: Mutex<crate::promql::known::Known>,
    /// The past was read.
    read: Condvar,
    pub(crate) opened: OnceLock<Opened>,
}

/// How a history begins with an engine.
#[derive(Clone, Debug)]
pub(crate) struct Beginning {
    pub(crate) now: Moment,
    /// The latest generation, which comes first.
    pub(crate) latest: Option<Arc<Snapshot>>,
    /// Whether what the first generation has began with this engine.
    pub(crate) fresh: bool,
    /// When they were zero, in that case.
    pub(crate) zero: Zero,
    /// Whether the rows on the disk are of the same registry.
    pub(crate) same_run: bool,
}

/// What waits while the past is read.
#[derive(Debug)]
pub(crate) struct Waiting {
    pub(crate) engine: EngineHandle,
    pub(crate) beginning: Beginning,
    /// In the order in which it came.
    pub(crate) later: Vec<Later>,
}

#[derive(Debug)]
pub(crate) enum Later {
    Generation(Arc<Snapshot>),
    /// What rules recorded of the generation before.
    #[cfg(feature = "promql")]
    Recorded(Vec<crate::promql::recorded::Record>),
}

impl Waiting {
    fn generations(&self) -> usize {
        self.later.iter().filter(|one| matches!(one, Later::Generation(_))).count()
    }
}

impl Held {
    pub(crate) fn new(store: Store) -> Held {
        Held { store: Mutex::new(store), ..Held::default() }
    }

    /// The store as it is now.
    pub(crate) fn lock(&self) -> MutexGuard<'_, Store> {
        self.store.lock().unwrap_or_else(PoisonError::into_inner)
    }

    #[cfg(feature = "promql")]
    pub(crate) fn known(&self) -> MutexGuard<'_, crate::promql::known::Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The store with its past; without, if reading takes longer than `limit`.
    pub(crate) fn whole(&self, limit: Duration) -> MutexGuard<'_, Store> {
        let is_waiting = |store: &mut Store| store.waiting.is_some();
        let waited = self.read.wait_timeout_while(self.lock(), limit, is_waiting);
        waited.unwrap_or_else(PoisonError::into_inner).0
    }

    /// The store, to append a generation that was just published. If the past is still being read it waits, too; how many others no
    /// longer do, as there is no room for them.
    pub(crate) fn published(&self) -> (MutexGuard<'_, Store>, u64) {
        let mut store = self.lock();
        let room = store.max_bytes / WAITING_PART;
        let is_full = |waiting: &Waiting| {
            let latest = waiting.engine.latest();
            let weight =
                8 * latest.columns().scalars.len() + 1_024 * latest.columns().histograms.len();
            waiting.generations() > (room / weight.max(1)).max(2)
        };
        let must_wait = |waiting: &Waiting| {
            waiting.engine.is_by_hand()
                && (waiting.generations() == MANUAL_BACKLOG || is_full(waiting))
        };
        if store.waiting.as_ref().is_some_and(must_wait) {
            // Its generations come as fast as they can.
            drop(store);
            store = self.whole(HISTORY_PATIENCE);
        }
        let Some(waiting) = &mut store.waiting else { return (store, 0) };
        waiting.later.push(Later::Generation(waiting.engine.latest()));
        let (before, mut keeps) = (waiting.generations(), false);
        if is_full(waiting) {
            // Each has all that was counted: the others tell it less finely.
            waiting.later.retain(|one| {
                keeps ^= matches!(one, Later::Generation(_));
                keeps
            });
        }
        let dropped = (before - waiting.generations()) as u64;
        (store, dropped)
    }

    /// The past was read: appends what waited, and takes the store's place. A store that does not wait for it gets its log alone.
    pub(crate) fn adopt(&self, mut past: Store, opened: Opened) {
        let _ = self.opened.set(opened);
        let beginning = self.lock().waiting.as_ref().map(|waiting| waiting.beginning.clone());
        let Some(beginning) = beginning else {
            self.lock().log = past.log.take().map(Log::for_another_store);
            return;
        };
        #[cfg(feature = "promql")]
        (past.admission.interests = self.lock().admission.interests.for_another_store());
        past.begin(&beginning);
        past.fit();
        loop {
            let mut store = self.lock();
            let waiting = store.waiting.as_mut();
            let some = waiting.map_or(Vec::new(), |all| std::mem::take(&mut all.later));
            // The host waits for one generation at most, with what was recorded of it.
            let last = (some.len() <= 2).then_some(store);
            for one in some {
                match one {
                    Later::Generation(generation) => past.append(&generation, past.first),
                    #[cfg(feature = "promql")]
                    Later::Recorded(samples) => past.record_all(&samples),
                }
            }
            let Some(mut store) = last else { continue };
            #[cfg(feature = "promql")]
            {
                *self.known() = Default::default();
                past.admission.interests = store.admission.interests.for_another_store();
            }
            let before = std::mem::replace(&mut *store, past);
            drop(store);
            self.read.notify_all();
            return drop(before);
        }
    }

    /// Whether nothing waits to be appended to the past.
    pub(crate) fn is_idle(&self) -> bool {
        let nothing = |all: &Waiting| all.later.is_empty() && all.beginning.latest.is_none();
        self.lock().waiting.as_ref().is_none_or(nothing)
    }
}

impl Store {
    /// Begins with an engine, whose generations follow.
    pub(crate) fn begin(&mut self, beginning: &Beginning) {
        let Beginning { now, latest, fresh, zero, same_run } = beginning;
        if let Some(last) = self.replayed {
            self.axis.resume(*now, last);
            for pair in self.tiers.windows(2) {
                // Of a coarser tier the last step is missing.
                let from = pair[1].newest();
                let to = from.and_then(|from| pair[0].row_from(from + 1));
                from.zip(to).into_iter().for_each(|(from, to)| self.axis.note(from, to));
            }
        }
        let goes_on = self.replayed.is_some() && !same_run;
        // What another process left ends before anything that this one counted.
        self.anew = if *same_run { Origin::Unknown } else { Origin::New };
        let first = if goes_on { Origin::New } else { Origin::Unknown };
        self.zero = Some(*zero).filter(|_| *fresh && latest.is_none() && self.replayed.is_none());
        match latest {
            Some(latest) => self.append(latest, first),
            // What the engine before this one recorded has no time.
            None => self.first = if *fresh { Origin::New } else { first },
        }
    }
}
