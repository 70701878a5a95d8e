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
/// finish.
///
/// The log's thread adds the backlog's rows (up to one per snapshot and tier) to its write queue
/// before it starts to write. Meanwhile the backlog can fill up a second time. A backlog is limited
/// to a quarter of the queue, so that both together take at most half of it.
const MAX_MANUAL_BACKLOG: usize = MAX_HISTORY_QUEUE_ROWS / (4 * MAX_HISTORY_TIERS);

#[derive(Debug, Default)]
pub(crate) struct StoreOwner {
    store: Mutex<Store>,
    /// Lock order: `store` first, then `series_cache`.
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
    /// Whether this is the first engine to take snapshots of the registry. Meaningful only if
    /// `latest` is `None`.
    pub(crate) is_first_engine: bool,
    /// The time at which the series started from zero, if `is_first_engine` is set.
    pub(crate) start_time: StartTime,
    /// Whether the last rows on disk were written for this engine's registry, and therefore by this
    /// process.
    pub(crate) is_same_registry: bool,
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

    /// Locks the store once loading has finished, or after `timeout` if that is sooner.
    pub(crate) fn lock_loaded(&self, timeout: Duration) -> MutexGuard<'_, Store> {
        let is_loading = |store: &mut Store| store.backlog.is_some();
        self.loading_done.wait_timeout_while(self.lock(), timeout, is_loading)
    }

    /// Locks the store to append a newly published snapshot, and adds that snapshot to the backlog
    /// if loading is in progress. Also returns the number of snapshots dropped from a full backlog.
    pub(crate) fn lock_for_append(&self) -> (MutexGuard<'_, Store>, u64) {
        let mut store = self.lock();
        let capacity_bytes = store.max_bytes / BACKLOG_DIVISOR;
        let is_full = |backlog: &Backlog| {
            let latest = backlog.engine.latest();
            // An estimate: a word for each scalar, and 1 KiB for each histogram.
            let snapshot_bytes =
                8 * latest.columns().scalars.len() + 1_024 * latest.columns().histograms.len();
            backlog.snapshot_count() > (capacity_bytes / snapshot_bytes.max(1)).max(2)
        };
        let must_wait = |backlog: &Backlog| {
            backlog.engine.is_manual()
                && (backlog.snapshot_count() == MAX_MANUAL_BACKLOG || is_full(backlog))
        };

        if store.backlog.as_ref().is_some_and(must_wait) {
            // An engine with a manual clock can take snapshots arbitrarily fast, so make it wait
            // for loading instead of dropping its snapshots.
            drop(store);
            store = self.lock_loaded(HISTORY_PATIENCE);
        }

        let Some(backlog) = &mut store.backlog else { return (store, 0) };
        backlog.items.push(BacklogItem::Snapshot(backlog.engine.latest()));
        let count_before = backlog.snapshot_count();
        if is_full(backlog) {
            let mut keep = false;
            // Snapshots are cumulative, so dropping every other one only lowers the resolution.
            // The output of recording rules is kept or dropped with the snapshot before it.
            backlog.items.retain(|item| {
                keep ^= matches!(item, BacklogItem::Snapshot(_));
                keep
            });
        }
        let dropped = (count_before - backlog.snapshot_count()) as u64;
        (store, dropped)
    }

    /// Appends the backlog to the store `loaded`, and makes `loaded` the current store.
    ///
    /// There is no backlog if the history's directory could not be opened at startup. The current
    /// store is then kept, and only takes over the log of `loaded`.
    pub(crate) fn adopt(&self, mut loaded: Store, load_report: LoadReport) {
        let _ = self.load_report.set(load_report);
        let start = self.lock().backlog.as_ref().map(|backlog| backlog.start.clone());
        let Some(start) = start else {
            self.lock().log = loaded.log.take().map(Log::for_another_store);
            return;
        };
        #[cfg(feature = "promql")]
        (loaded.admission.rule_inputs = self.lock().admission.rule_inputs.for_another_store());
        loaded.attach_to_engine(&start);
        loaded.enforce_memory_limit();

        loop {
            let mut store = self.lock();
            let backlog = store.backlog.as_mut();
            let items = backlog.map_or(Vec::new(), |backlog| std::mem::take(&mut backlog.items));
            // If at most two items remain (one snapshot and its recording rule output), this is the
            // last round, and the store stays locked until it is replaced. Longer backlogs are
            // appended without the lock, which bounds how long the application is blocked.
            let final_guard = (items.len() <= 2).then_some(store);
            for item in items {
                match item {
                    BacklogItem::Snapshot(snapshot) => loaded.append(&snapshot),
                    #[cfg(feature = "promql")]
                    BacklogItem::Recorded(samples) => loaded.record_all(&samples),
                }
            }

            let Some(mut store) = final_guard else { continue };
            #[cfg(feature = "promql")]
            {
                *self.series_cache() = Default::default();
                loaded.admission.rule_inputs = store.admission.rule_inputs.for_another_store();
            }
            let temporary_store = std::mem::replace(&mut *store, loaded);
            drop(store);
            self.loading_done.notify_all();
            drop(temporary_store);
            return;
        }
    }

    /// Whether no snapshot is waiting to be appended to the loaded store.
    pub(crate) fn is_backlog_empty(&self) -> bool {
        let is_empty =
            |backlog: &Backlog| backlog.items.is_empty() && backlog.start.latest.is_none();
        self.lock().backlog.as_ref().is_none_or(is_empty)
    }
}

impl Store {
    /// Attaches the store to an engine, whose snapshots are appended next.
    pub(crate) fn attach_to_engine(&mut self, start: &StartState) {
        let StartState { now, latest, is_first_engine, start_time, is_same_registry } = start;
        if let Some(last) = self.last_replayed_ms {
            self.timeline.resume(*now, last);
            for pair in self.tiers.windows(2) {
                // A coarser tier (`pair[1]`) has no row for its last step yet. Each tier was loaded
                // on its own, so a gap between that tier's newest row and the next row of the finer
                // tier is not recorded yet.
                if let Some(from) = pair[1].newest_time()
                    && let Some(to) = pair[0].first_time_from(from + 1)
                {
                    self.timeline.record_gap(from, to);
                }
            }
        }

        let follows_other_process = self.last_replayed_ms.is_some() && !is_same_registry;
        // If another process wrote the loaded rows, its series have ended, so a loaded series that
        // reappears starts from zero.
        self.resumed_origin = if *is_same_registry { Origin::Unknown } else { Origin::New };

        // The first snapshot that is appended includes updates made at unknown times, unless it is
        // the registry's very first snapshot. Such updates count as an increase from zero only if
        // they are known to be later than all loaded rows, because another process wrote the rows.
        let is_first_snapshot = *is_first_engine && latest.is_none();
        self.new_series_origin =
            if is_first_snapshot || follows_other_process { Origin::New } else { Origin::Unknown };
        if is_first_snapshot && self.last_replayed_ms.is_none() {
            self.start_time = Some(*start_time);
        }
        if let Some(latest) = latest {
            self.append(latest);
        }
    }
}
