//! Owns a history's store, and swaps in the persisted history once it has been loaded.
//!
//! The application keeps running during loading. Its snapshots are appended to a temporary store
//! and also kept in a backlog. When loading finishes, the backlog is appended to the loaded store,
//! which then replaces the temporary one. Readers wait for this replacement.

use crate::column::Origin;
use crate::log::{LoadReport, Log};
use crate::store::{StartTime, Store};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tachometer_engine::columns::SnapshotExt as _;
use tachometer_engine::runtime::EngineHandle;
use tachometer_engine::{Moment, Snapshot};
use tachometer_support::limits::{HISTORY_PATIENCE, MAX_HISTORY_QUEUE_ROWS, MAX_HISTORY_TIERS};
use tachometer_support::sync::{Condvar, Mutex, MutexGuard};

/// The backlog takes at most the history's memory limit divided by this number.
const BACKLOG_DIVISOR: usize = 8;

/// When the backlog has this many snapshots, an engine with a manual clock waits for loading to
/// finish. The log's thread queues the backlog's rows before it starts to write, so two such
/// backlogs must fit into half of the queue.
const MANUAL_BACKLOG: usize = MAX_HISTORY_QUEUE_ROWS / (4 * MAX_HISTORY_TIERS);

#[derive(Debug, Default)]
pub(crate) struct StoreOwner {
    store: Mutex<Store>,
    /// Lock order: `store` first, then this.
    #[cfg(feature = "promql")]
    series_cache: Mutex<crate::promql::series_cache::SeriesCache>,
    /// Notified when loading has finished.
    loading_done: Condvar,
    pub(crate) load_report: OnceLock<LoadReport>,
}

/// The state of the engine at the time the history attaches to it.
#[derive(Clone, Debug)]
pub(crate) struct StartState {
    pub(crate) now: Moment,
    /// The latest snapshot, which becomes the first row.
    pub(crate) latest: Option<Arc<Snapshot>>,
    /// Whether everything in the first snapshot was recorded while this engine ran.
    pub(crate) fresh: bool,
    /// The time at which the series started from zero, if `fresh` is set.
    pub(crate) start_time: StartTime,
    /// Whether the rows on disk come from the same registry.
    pub(crate) same_run: bool,
}

/// The backlog that accumulates while the persisted history loads.
#[derive(Debug)]
pub(crate) struct Backlog {
    pub(crate) engine: EngineHandle,
    pub(crate) start: StartState,
    /// In order of arrival.
    pub(crate) items: Vec<BacklogItem>,
}

#[derive(Debug)]
pub(crate) enum BacklogItem {
    Snapshot(Arc<Snapshot>),
    /// The output of recording rules for the preceding snapshot.
    #[cfg(feature = "promql")]
    Recorded(Vec<crate::promql::recorded::Record>),
}

impl Backlog {
    fn snapshot_count(&self) -> usize {
        self.items.iter().filter(|item| matches!(item, BacklogItem::Snapshot(_))).count()
    }
}

impl StoreOwner {
    pub(crate) fn new(store: Store) -> StoreOwner {
        StoreOwner { store: Mutex::new(store), ..StoreOwner::default() }
    }

    /// Locks the store without waiting for loading to finish.
    pub(crate) fn lock(&self) -> MutexGuard<'_, Store> {
        self.store.lock()
    }

    #[cfg(feature = "promql")]
    pub(crate) fn series_cache(&self) -> MutexGuard<'_, crate::promql::series_cache::SeriesCache> {
        self.series_cache.lock()
    }

    /// Locks the store once loading has finished, or after `limit` if that is sooner.
    pub(crate) fn lock_loaded(&self, limit: Duration) -> MutexGuard<'_, Store> {
        let is_loading = |store: &mut Store| store.backlog.is_some();
        self.loading_done.wait_timeout_while(self.lock(), limit, is_loading)
    }

    /// Locks the store to append a newly published snapshot, and adds that snapshot to the backlog
    /// if loading is in progress. Also returns the number of snapshots dropped from a full backlog.
    pub(crate) fn lock_for_append(&self) -> (MutexGuard<'_, Store>, u64) {
        let mut store = self.lock();
        let capacity = store.max_bytes / BACKLOG_DIVISOR;
        let is_full = |backlog: &Backlog| {
            let latest = backlog.engine.latest();
            // An estimate: a word for each scalar, and 1 KiB for each histogram.
            let snapshot_bytes =
                8 * latest.columns().scalars.len() + 1_024 * latest.columns().histograms.len();
            backlog.snapshot_count() > (capacity / snapshot_bytes.max(1)).max(2)
        };
        let must_wait = |backlog: &Backlog| {
            backlog.engine.is_manual()
                && (backlog.snapshot_count() == MANUAL_BACKLOG || is_full(backlog))
        };
        if store.backlog.as_ref().is_some_and(must_wait) {
            // An engine with a manual clock can take snapshots arbitrarily fast.
            drop(store);
            store = self.lock_loaded(HISTORY_PATIENCE);
        }
        let Some(backlog) = &mut store.backlog else { return (store, 0) };
        backlog.items.push(BacklogItem::Snapshot(backlog.engine.latest()));
        let (before, mut keep) = (backlog.snapshot_count(), false);
        if is_full(backlog) {
            // Snapshots are cumulative, so dropping every other one only lowers the resolution.
            backlog.items.retain(|item| {
                keep ^= matches!(item, BacklogItem::Snapshot(_));
                keep
            });
        }
        let dropped = (before - backlog.snapshot_count()) as u64;
        (store, dropped)
    }

    /// Appends the backlog to the loaded store `loaded`, and makes that the current store. If the
    /// current store has no backlog, it stays current and only takes over the log of `loaded`.
    pub(crate) fn adopt(&self, mut loaded: Store, load_report: LoadReport) {
        let _ = self.load_report.set(load_report);
        let start = self.lock().backlog.as_ref().map(|backlog| backlog.start.clone());
        let Some(start) = start else {
            self.lock().log = loaded.log.take().map(Log::for_another_store);
            return;
        };
        #[cfg(feature = "promql")]
        (loaded.admission.interests = self.lock().admission.interests.for_another_store());
        loaded.begin(&start);
        loaded.enforce_memory_limit();
        loop {
            let mut store = self.lock();
            let backlog = store.backlog.as_mut();
            let items = backlog.map_or(Vec::new(), |backlog| std::mem::take(&mut backlog.items));
            // Keep the store locked, and finish, only if at most one snapshot and its recording
            // rule output remain. That bounds how long the application is blocked.
            let final_guard = (items.len() <= 2).then_some(store);
            for item in items {
                match item {
                    BacklogItem::Snapshot(snapshot) => {
                        loaded.append(&snapshot, loaded.first_origin)
                    }
                    #[cfg(feature = "promql")]
                    BacklogItem::Recorded(samples) => loaded.record_all(&samples),
                }
            }
            let Some(mut store) = final_guard else { continue };
            #[cfg(feature = "promql")]
            {
                *self.series_cache() = Default::default();
                loaded.admission.interests = store.admission.interests.for_another_store();
            }
            let before = std::mem::replace(&mut *store, loaded);
            drop(store);
            self.loading_done.notify_all();
            return drop(before);
        }
    }

    /// Whether the backlog is empty.
    pub(crate) fn is_idle(&self) -> bool {
        let is_empty =
            |backlog: &Backlog| backlog.items.is_empty() && backlog.start.latest.is_none();
        self.lock().backlog.as_ref().is_none_or(is_empty)
    }
}

impl Store {
    /// Attaches the store to an engine, whose snapshots are appended next.
    pub(crate) fn begin(&mut self, start: &StartState) {
        let StartState { now, latest, fresh, start_time, same_run } = start;
        if let Some(last) = self.replayed {
            self.axis.resume(*now, last);
            for pair in self.tiers.windows(2) {
                // A coarser tier lacks the row for its last step.
                if let Some(from) = pair[1].newest()
                    && let Some(to) = pair[0].row_from(from + 1)
                {
                    self.axis.record_gap(from, to);
                }
            }
        }
        let follows_other_process = self.replayed.is_some() && !same_run;
        // The series of an earlier process end before those of this process start.
        self.resumed_origin = if *same_run { Origin::Unknown } else { Origin::New };
        let origin = if follows_other_process { Origin::New } else { Origin::Unknown };
        self.start_time =
            Some(*start_time).filter(|_| *fresh && latest.is_none() && self.replayed.is_none());
        match latest {
            Some(latest) => self.append(latest, origin),
            // The time of updates made under an earlier engine is unknown.
            None => self.first_origin = if *fresh { Origin::New } else { origin },
        }
    }
}
