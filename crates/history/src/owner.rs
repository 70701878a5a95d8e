//! Owns a history's store, and swaps in the persisted history once it has been loaded.
//!
//! The application keeps running during loading. Its snapshots are appended to a temporary store
//! and also kept in a backlog. When loading finishes, the backlog is appended to the loaded store,
//! which then replaces the temporary one. [`waiting`](crate::waiting) decides who may read
//! the temporary store.
//!
//! If the log is large, the temporary store is [replaced](crate::log) by stores that write the new
//! rows to disk meanwhile. Each store writes a tier only after its predecessor has stopped, so no
//! row is stored twice.

use crate::limits::{HISTORY_PATIENCE, MAX_HISTORY_QUEUE_ROWS, MAX_HISTORY_TIERS};
use crate::log::LoadReport;
#[cfg(feature = "promql")]
use crate::promql::recorded::{Record, Recorder};
use crate::store::Store;
use crate::store::feed::StartState;
use std::ops::Deref;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use tachometer_engine::Snapshot;
use tachometer_engine::columns::SnapshotExt as _;
use tachometer_engine::runtime::EngineHandle;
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
    store: Mutex<OwnedStore>,
    /// Lock order: `store` first, then `series_cache`.
    #[cfg(feature = "promql")]
    series_cache: Mutex<crate::promql::series_cache::SeriesCache>,
    /// Notified when the store is replaced.
    loading_done: Condvar,
    pub(crate) load_report: OnceLock<LoadReport>,
}

/// A store, with the state of its writers.
#[derive(Debug, Default)]
pub(crate) struct OwnedStore {
    store: Store,
    /// The snapshots and rule results that arrive while the history is loading from disk.
    pub(crate) backlog: Option<Backlog>,
    #[cfg(feature = "promql")]
    recorder: Recorder,
}

impl Deref for OwnedStore {
    type Target = Store;

    fn deref(&self) -> &Store {
        &self.store
    }
}

impl OwnedStore {
    fn new(store: Store) -> OwnedStore {
        OwnedStore { store, ..OwnedStore::default() }
    }

    /// Returns the store for changes other than snapshots and the output of rules.
    pub(crate) fn store_mut(&mut self) -> &mut Store {
        &mut self.store
    }

    /// Whether the store has every row that is later than the engine's time `after_ms`, and the row
    /// before them. Only the finest tier of the temporary store counts, because the loaded store
    /// reads that tier if it reaches back far enough.
    pub(crate) fn is_whole_after(&self, after_ms: i64) -> bool {
        if self.backlog.is_none() {
            return true;
        }
        let after = self.timeline().to_stored_time(after_ms);
        self.tiers()[0].oldest_time().is_some_and(|oldest| oldest <= after)
    }

    /// Whether new snapshots wait in the backlog before all tiers can be written to disk.
    fn is_holding_back(&self) -> bool {
        self.backlog.is_some() && self.kept_tiers() < self.tiers().len()
    }

    pub(crate) fn append(&mut self, snapshot: &Snapshot) {
        #[cfg(feature = "promql")]
        self.recorder.end_stale(&mut self.store, snapshot.moment());
        self.store.append(snapshot);
    }

    fn append_item(&mut self, item: &BacklogItem) {
        match item {
            BacklogItem::Snapshot(snapshot) => self.append(snapshot),
            #[cfg(feature = "promql")]
            BacklogItem::Recorded(samples) => self.record(samples),
        }
    }

    /// Stores the output of recording rules. While the history is loading from disk, also keeps it
    /// for the loaded store.
    #[cfg(feature = "promql")]
    pub(crate) fn record(&mut self, samples: &[Record]) {
        self.recorder.record_all(&mut self.store, samples);
        if let Some(backlog) = &mut self.backlog {
            backlog.items.push(BacklogItem::Recorded(samples.to_vec()));
        }
    }
}

/// The backlog that accumulates while the persisted history loads.
#[derive(Debug)]
pub(crate) struct Backlog {
    pub(crate) engine: EngineHandle,
    pub(crate) start: StartState,
    /// Until this time, every read waits for loading to finish.
    pub(crate) grace_end: Instant,
    /// In order of arrival.
    pub(crate) items: Vec<BacklogItem>,
}

#[derive(Debug)]
pub(crate) enum BacklogItem {
    Snapshot(Arc<Snapshot>),
    /// The output of recording rules for the preceding snapshot.
    #[cfg(feature = "promql")]
    Recorded(Vec<Record>),
}

impl Backlog {
    fn snapshot_count(&self) -> usize {
        self.items.iter().filter(|item| matches!(item, BacklogItem::Snapshot(_))).count()
    }
}

impl StoreOwner {
    pub(crate) fn new(store: Store) -> StoreOwner {
        StoreOwner { store: Mutex::new(OwnedStore::new(store)), ..StoreOwner::default() }
    }

    /// Locks the store without waiting for loading to finish.
    pub(crate) fn lock(&self) -> MutexGuard<'_, OwnedStore> {
        self.store.lock()
    }

    #[cfg(feature = "promql")]
    pub(crate) fn series_cache(&self) -> MutexGuard<'_, crate::promql::series_cache::SeriesCache> {
        self.series_cache.lock()
    }

    /// Locks the store once loading has finished, or after `timeout` if that is sooner.
    pub(crate) fn lock_loaded(&self, timeout: Duration) -> MutexGuard<'_, OwnedStore> {
        let is_loading = |store: &mut OwnedStore| store.backlog.is_some();
        self.loading_done.wait_timeout_while(self.lock(), timeout, is_loading)
    }

    /// Locks the store once it passes all rows to the log, or after `timeout` if that is sooner.
    /// Also returns whether it does.
    pub(crate) fn lock_writing(&self, timeout: Duration) -> (MutexGuard<'_, OwnedStore>, bool) {
        let must_wait = |store: &mut OwnedStore| store.is_holding_back();
        let store = self.loading_done.wait_timeout_while(self.lock(), timeout, must_wait);
        let is_writing = !store.is_holding_back();
        (store, is_writing)
    }

    /// Locks the store to append a newly published snapshot, and adds that snapshot to the backlog
    /// if loading is in progress. Also returns the number of snapshots that a full backlog has
    /// dropped before they were written.
    pub(crate) fn lock_for_append(&self) -> (MutexGuard<'_, OwnedStore>, u64) {
        let mut store = self.lock();
        let capacity_bytes = store.max_bytes() / BACKLOG_DIVISOR;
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
            let mut number = 0;
            // Snapshots are cumulative, so dropping every other one only lowers the resolution.
            // The newest stays, because the loaded store must end where this one does. The output
            // of recording rules is kept or dropped with the snapshot before it.
            backlog.items.retain(|item| {
                number += usize::from(matches!(item, BacklogItem::Snapshot(_)));
                number % 2 == 1 || number == 0 || number == count_before
            });
        }
        let dropped = (count_before - backlog.snapshot_count()) as u64;
        let unwritten = if store.has_sink() { 0 } else { dropped };
        (store, unwritten)
    }

    /// Makes `recent`, which has at most the newest rows of the log, the temporary store. The backlog is
    /// appended to it, and is also kept for [`StoreOwner::adopt`].
    pub(crate) fn adopt_recent(&self, mut recent: Store) {
        // The store stays locked, because the backlog is still short.
        let mut store = self.lock();
        let Some(backlog) = &store.backlog else { return };
        recent.priorities_mut().copy_from(store.priorities());
        recent.attach_to_engine(&backlog.start);
        recent.enforce_memory_limit();
        let mut recent = OwnedStore::new(recent);
        for item in &backlog.items {
            recent.append_item(item);
        }
        recent.store.take_over_from(&mut store.store);
        recent.backlog = store.backlog.take();
        #[cfg(feature = "promql")]
        {
            *self.series_cache() = Default::default();
        }
        let previous = std::mem::replace(&mut *store, recent);
        drop(store);
        self.loading_done.notify_all();
        drop(previous);
    }

    /// Appends the backlog to the store `loaded`, and makes `loaded` the current store.
    ///
    /// There is no backlog if the history's directory could not be opened at startup. The current
    /// store is then kept, and only takes over the log of `loaded`.
    pub(crate) fn adopt(&self, mut loaded: Store, load_report: LoadReport) {
        let _ = self.load_report.set(load_report);
        let start = self.lock().backlog.as_ref().map(|backlog| backlog.start.clone());
        let Some(start) = start else {
            self.lock().store.take_sink_from(&mut loaded);
            return;
        };
        loaded.priorities_mut().copy_from(self.lock().priorities());
        loaded.attach_to_engine(&start);
        loaded.enforce_memory_limit();
        let mut loaded = OwnedStore::new(loaded);

        loop {
            let mut store = self.lock();
            let backlog = store.backlog.as_mut();
            let items = backlog.map_or(Vec::new(), |backlog| std::mem::take(&mut backlog.items));
            // If at most two items remain (one snapshot and its recording rule output), this is the
            // last round, and the store stays locked until it is replaced. Longer backlogs are
            // appended without the lock, which bounds how long the application is blocked.
            let final_guard = (items.len() <= 2).then_some(store);
            for item in items {
                loaded.append_item(&item);
            }

            let Some(mut store) = final_guard else { continue };
            #[cfg(feature = "promql")]
            {
                *self.series_cache() = Default::default();
            }
            loaded.store.priorities_mut().copy_from(store.priorities());
            if store.has_sink() {
                loaded.store.take_over_from(&mut store.store);
            }
            let temporary_store = std::mem::replace(&mut *store, loaded);
            drop(store);
            self.loading_done.notify_all();
            drop(temporary_store);
            return;
        }
    }

    /// Whether any snapshot will reach all tiers on disk only if loading continues.
    pub(crate) fn has_unwritten_snapshots(&self) -> bool {
        let has_any =
            |backlog: &Backlog| !backlog.items.is_empty() || backlog.start.latest.is_some();
        let store = self.lock();
        store.is_holding_back() && store.backlog.as_ref().is_some_and(has_any)
    }
}
