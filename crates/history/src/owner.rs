//! Owns a history's store, and swaps in the persisted history once it has been loaded.
//!
//! The application keeps running during loading. Its snapshots are appended to a temporary store
//! and also kept in a backlog. When loading finishes, the backlog is appended to the loaded store,
//! which then replaces the temporary one. Readers wait for that.

use crate::column::Origin;
use crate::log::{LoadReport, Log};
use crate::store::{Store, Zero};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tachometer_engine::columns::SnapshotExt as _;
use tachometer_engine::runtime::EngineHandle;
use tachometer_engine::{Moment, Snapshot};
use tachometer_support::limits::{HISTORY_PATIENCE, MAX_HISTORY_QUEUE_ROWS, MAX_HISTORY_TIERS};
use tachometer_support::sync::{Condvar, Mutex, MutexGuard};

/// The backlog takes at most the history's memory limit divided by this number.
const BACKLOG_DIVISOR: usize = 8;

/// The number of waiting snapshots at which an engine with a manual clock waits for loading to
/// finish. The log's thread queues their rows before it starts to write, so two such backlogs must
/// fit into half of the queue.
const MANUAL_BACKLOG: usize = MAX_HISTORY_QUEUE_ROWS / (4 * MAX_HISTORY_TIERS);

#[derive(Debug, Default)]
pub(crate) struct Held {
    store: Mutex<Store>,
    /// Locked after the store.
    #[cfg(feature = "promql")]
    known: Mutex<crate::promql::known::Known>,
    /// Notified when loading has finished.
    read: Condvar,
    pub(crate) opened: OnceLock<LoadReport>,
}

/// The state of the engine at the time the history attaches to it.
#[derive(Clone, Debug)]
pub(crate) struct StartState {
    pub(crate) now: Moment,
    /// The latest snapshot, which becomes the first row.
    pub(crate) latest: Option<Arc<Snapshot>>,
    /// Whether everything in the first snapshot was recorded while this engine ran.
    pub(crate) fresh: bool,
    /// When the series were zero, if `fresh` is set.
    pub(crate) zero: Zero,
    /// Whether the rows on disk come from the same registry.
    pub(crate) same_run: bool,
}

/// The backlog that accumulates while the persisted history loads.
#[derive(Debug)]
pub(crate) struct Waiting {
    pub(crate) engine: EngineHandle,
    pub(crate) start: StartState,
    /// In order of arrival.
    pub(crate) later: Vec<BacklogItem>,
}

#[derive(Debug)]
pub(crate) enum BacklogItem {
    Generation(Arc<Snapshot>),
    /// The output of recording rules for the preceding snapshot.
    #[cfg(feature = "promql")]
    Recorded(Vec<crate::promql::recorded::Record>),
}

impl Waiting {
    fn generations(&self) -> usize {
        self.later.iter().filter(|one| matches!(one, BacklogItem::Generation(_))).count()
    }
}

impl Held {
    pub(crate) fn new(store: Store) -> Held {
        Held { store: Mutex::new(store), ..Held::default() }
    }

    /// Locks the store without waiting for loading to finish.
    pub(crate) fn lock(&self) -> MutexGuard<'_, Store> {
        self.store.lock()
    }

    #[cfg(feature = "promql")]
    pub(crate) fn known(&self) -> MutexGuard<'_, crate::promql::known::Known> {
        self.known.lock()
    }

    /// Locks the store once loading has finished, or after `limit` if that is sooner.
    pub(crate) fn whole(&self, limit: Duration) -> MutexGuard<'_, Store> {
        let is_loading = |store: &mut Store| store.waiting.is_some();
        self.read.wait_timeout_while(self.lock(), limit, is_loading)
    }

    /// Locks the store to append a newly published snapshot, and adds that snapshot to the backlog
    /// if loading is in progress. Also returns the number of snapshots dropped from a full backlog.
    pub(crate) fn published(&self) -> (MutexGuard<'_, Store>, u64) {
        let mut store = self.lock();
        let capacity = store.max_bytes / BACKLOG_DIVISOR;
        let is_full = |waiting: &Waiting| {
            let latest = waiting.engine.latest();
            let weight =
                8 * latest.columns().scalars.len() + 1_024 * latest.columns().histograms.len();
            waiting.generations() > (capacity / weight.max(1)).max(2)
        };
        let must_wait = |waiting: &Waiting| {
            waiting.engine.is_by_hand()
                && (waiting.generations() == MANUAL_BACKLOG || is_full(waiting))
        };
        if store.waiting.as_ref().is_some_and(must_wait) {
            // An engine with a manual clock can take snapshots arbitrarily fast.
            drop(store);
            store = self.whole(HISTORY_PATIENCE);
        }
        let Some(waiting) = &mut store.waiting else { return (store, 0) };
        waiting.later.push(BacklogItem::Generation(waiting.engine.latest()));
        let (before, mut keep) = (waiting.generations(), false);
        if is_full(waiting) {
            // Snapshots are cumulative, so dropping every other one only lowers the resolution.
            waiting.later.retain(|one| {
                keep ^= matches!(one, BacklogItem::Generation(_));
                keep
            });
        }
        let dropped = (before - waiting.generations()) as u64;
        (store, dropped)
    }

    /// Appends the backlog to the loaded store `loaded`, and makes that the current store. If the
    /// current store has no backlog, it only takes over the log.
    pub(crate) fn adopt(&self, mut loaded: Store, opened: LoadReport) {
        let _ = self.opened.set(opened);
        let start = self.lock().waiting.as_ref().map(|waiting| waiting.start.clone());
        let Some(start) = start else {
            self.lock().log = loaded.log.take().map(Log::for_another_store);
            return;
        };
        #[cfg(feature = "promql")]
        (loaded.admission.interests = self.lock().admission.interests.for_another_store());
        loaded.begin(&start);
        loaded.fit();
        loop {
            let mut store = self.lock();
            let waiting = store.waiting.as_mut();
            let backlog = waiting.map_or(Vec::new(), |all| std::mem::take(&mut all.later));
            // Block the application for at most one snapshot and its recording rule output.
            let last = (backlog.len() <= 2).then_some(store);
            for one in backlog {
                match one {
                    BacklogItem::Generation(generation) => loaded.append(&generation, loaded.first),
                    #[cfg(feature = "promql")]
                    BacklogItem::Recorded(samples) => loaded.record_all(&samples),
                }
            }
            let Some(mut store) = last else { continue };
            #[cfg(feature = "promql")]
            {
                *self.known() = Default::default();
                loaded.admission.interests = store.admission.interests.for_another_store();
            }
            let before = std::mem::replace(&mut *store, loaded);
            drop(store);
            self.read.notify_all();
            return drop(before);
        }
    }

    /// Whether the backlog is empty.
    pub(crate) fn is_idle(&self) -> bool {
        let is_empty = |all: &Waiting| all.later.is_empty() && all.start.latest.is_none();
        self.lock().waiting.as_ref().is_none_or(is_empty)
    }
}

impl Store {
    /// Attaches the store to an engine, whose snapshots are appended next.
    pub(crate) fn begin(&mut self, start: &StartState) {
        let StartState { now, latest, fresh, zero, same_run } = start;
        if let Some(last) = self.replayed {
            self.axis.resume(*now, last);
            for pair in self.tiers.windows(2) {
                // A coarser tier lacks the row for its last step.
                let from = pair[1].newest();
                let to = from.and_then(|from| pair[0].row_from(from + 1));
                if let Some((from, to)) = from.zip(to) {
                    self.axis.note(from, to);
                }
            }
        }
        let follows_other_process = self.replayed.is_some() && !same_run;
        // The series of an earlier process end before those of this process start.
        self.anew = if *same_run { Origin::Unknown } else { Origin::New };
        let first = if follows_other_process { Origin::New } else { Origin::Unknown };
        self.zero = Some(*zero).filter(|_| *fresh && latest.is_none() && self.replayed.is_none());
        match latest {
            Some(latest) => self.append(latest, first),
            // The time of updates made under an earlier engine is unknown.
            None => self.first = if *fresh { Origin::New } else { first },
        }
    }
}
