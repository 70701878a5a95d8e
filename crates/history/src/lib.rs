//! Stores the series of each snapshot in memory and on disk.
//!
//! Applications use this crate through `tachometer::history`, whose documentation gives an
//! overview. Four public items are not re-exported there. `rules` is for `tachometer-alerting`,
//! [`check`] is for `tachometer-config`, [`self_monitoring_declarations`] is for generating the
//! documentation of the built-in metrics, and [`formats`] is for tests and fuzz targets.
//!
//! # Data model
//!
//! The history has one tier for each resolution. A tier is a table with a row for each stored
//! snapshot and a column for each series, and is divided into blocks of up to 240 rows. A scalar's
//! column holds its value in each row. A histogram's column holds its cumulative value before the
//! block (the base), and a delta for each row.
//!
//! Rows are also appended to a log on disk, which is replayed at startup. The log consists of
//! segment files.
//!
//! # Modules
//!
//! | Modules | Responsibility |
//! |---|---|
//! | `encoding`, `column` | Compress the values of one series in one block. |
//! | `store` | Keeps the series and their rows within the memory limit. It imports nothing from the rows below. |
//! | `reading`, `window`, `promql` | Read the store. `promql` gives series priority through the store's trait `Demand`, and follows its list of changes. |
//! | `log` | Writes rows to disk as the store's `RowSink`, and reads them back through its `Loader`. |
//! | `owner`, `waiting` | Lock the store, and replace it once the log is loaded. Until then, a read of a missing range waits or fails. |
//!
//! # Data flow
//!
//! ```text
//! snapshot ─▶ store         adds a row to the finest tier, and to each tier whose step has ended
//!               ├─▶ staged  buffers the values that changed
//!               │     ▼
//!               │   head    the growing column of one series in the open block
//!               │     ▼
//!               │   chunk   the immutable, compressed column of a closed block
//!               └─▶ sink    passes the row to the log, which writes it to disk
//! ```
//!
//! A series that has not changed has neither a head nor chunks. It stores only its value and the
//! ranges of rows in which the series exists.
//!
//! A window or a query collects the columns for its time range from all three in-memory stages
//! (staged, head and chunk), and then reads the columns without holding a lock.

#![warn(missing_docs)]
#![cfg_attr(not(feature = "promql"), allow(dead_code, reason = "only queries use some readers"))]

mod builder;
mod column;
mod conditions;
mod encoding;
mod ending;
mod float_histogram;
pub mod formats;
pub mod limits;
mod log;
mod metrics;
mod owner;
mod panic_hook;
mod pieces;
#[cfg(feature = "promql")]
mod promql;
mod reading;
#[cfg(feature = "promql")]
pub mod rules;
mod store;
#[cfg(test)]
mod tests;
mod total;
mod waiting;
mod window;

pub use builder::{HistoryBuilder, check};
pub use log::{Damage, Persistence};
pub use metrics::self_monitoring_declarations;
pub use window::{Window, WindowSeries};

use crate::limits::HISTORY_PATIENCE;
use conditions::{Conditions, Status};
use ending::Ending;
use log::LogThread;
use metrics::SelfMetrics;
use owner::StoreOwner;
use reading::{Rows, SeriesData};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use store::Store;
use store::series::Series;
use store::timeline::{duration_from_millis, millis};
use tachometer_engine::columns::SnapshotExt as _;
use tachometer_engine::naming::has_labels;
use tachometer_engine::resources::{Claim, Throttle, Work};
use tachometer_engine::runtime::Subscriber;
use tachometer_engine::{Error, SlowOperation, Snapshot};

/// The stored snapshots of an engine. See the documentation of `tachometer::history`.
///
/// Clones share the same history, which stops when the last clone is dropped.
#[derive(Clone, Debug)]
#[must_use = "the history stops when its last clone is dropped"]
pub struct History {
    shared: Arc<SharedStore>,
    /// Whether reads through this handle wait for a long load; see [`waiting`].
    is_patient: bool,
}

/// The state that all clones of a [`History`] share. It receives the engine's snapshots.
#[derive(Debug)]
struct SharedStore {
    owner: Arc<StoreOwner>,
    metrics: SelfMetrics,
    /// `None` without a directory or without self-monitoring.
    _ending: Option<Arc<Ending>>,
    /// `None` if the history is not attached to an engine.
    conditions: Option<Conditions>,
    log: OnceLock<LogThread>,
    /// Whether the engine has a manual clock, and can therefore take snapshots faster than the log
    /// can write them.
    is_manual: bool,
    /// The history's share of the memory budget.
    claim: Claim,
    /// Limits how often the history stores a snapshot.
    throttle: Throttle,
}

impl Subscriber for SharedStore {
    fn published(&self, snapshot: &Snapshot) {
        self.throttle.record_due();
        // Values are cumulative, so skipping a snapshot loses nothing unless a series ends with it.
        // While the history is throttled, a snapshot is therefore skipped if the set of series is
        // unchanged. Only that snapshot's slowest operations are kept, for the next row.
        if !self.throttle.time_until_next_run().is_zero() {
            let mut store = self.owner.lock();
            if store.layout_id() == snapshot.columns().layout.id {
                return store.store_mut().add_slowest(snapshot.slowest());
            }
        }

        if self.is_manual
            && let Some(log) = self.log.get()
        {
            log.queue.wait_for_capacity(HISTORY_PATIENCE);
        }
        let start = Instant::now();
        let _cpu_guard = self.throttle.begin();
        let (mut store, dropped_snapshots) = self.owner.lock_for_append();
        store.store_mut().set_max_bytes(self.claim.limit());
        let stats_before = store.stats();
        store.append(snapshot);

        let log_stats = self.log.get().map(|log| {
            // The row reaches the disk either through the open log or, during loading, through the
            // backlog. If the store has neither, count the row as dropped.
            let is_unwritten = !store.has_sink() && store.backlog.is_none();
            log.queue.count_dropped(dropped_snapshots, is_unwritten.into());
            log.queue.stats()
        });

        self.claim.set_used(store.bytes());
        self.metrics.record_append(&store, stats_before, start.elapsed());
        if let Some(stats) = &log_stats {
            self.metrics.record_log_stats(stats, self.owner.load_report.get());
        }

        let status = Status::of(&store);
        drop(store);
        if let Some(conditions) = &self.conditions {
            conditions.report(status, log_stats.as_ref());
        }
    }

    fn finish(&self, limit: Duration) -> bool {
        let start = Instant::now();
        let Some(log) = self.log.get() else { return true };
        // Wait until all rows are queued, and then until they are written and synced.
        let (store, is_writing) = self.owner.lock_writing(limit);
        let has_refused = store.refused_count() > 0;
        drop(store);
        let has_refused =
            has_refused || self.conditions.as_ref().is_some_and(Conditions::has_refused_series);
        let is_idle = log.queue.wait_until_written(true, limit.saturating_sub(start.elapsed()));
        let stats = log.queue.stats();
        is_writing
            && is_idle
            && !has_refused
            && stats.failing.is_none()
            && stats.dropped_queue_full + stats.dropped_failed == 0
    }
}

impl History {
    /// Creates a history that is not attached to an engine.
    fn detached(store: Store, claim: Claim) -> History {
        let owner = Arc::new(StoreOwner::new(store));
        let metrics = SelfMetrics::default();
        let log = OnceLock::new();
        let throttle = Throttle::new(Work::History);
        let shared = SharedStore {
            owner,
            metrics,
            _ending: None,
            conditions: None,
            log,
            is_manual: false,
            claim,
            throttle,
        };
        History { shared: Arc::new(shared), is_patient: true }
    }

    /// Returns a builder for a new history.
    pub fn builder() -> HistoryBuilder {
        HistoryBuilder::new()
    }

    /// Returns the series of the metric `name` that have all of `labels`, over the `span` that ends
    /// at the latest snapshot.
    ///
    /// # Errors
    ///
    /// Returns an error if the history has no matching series in that time range, or if part of
    /// the range is still not [loaded](History::loaded).
    pub fn window(
        &self,
        name: &str,
        labels: &[(&str, &str)],
        span: Duration,
    ) -> Result<Window, Error> {
        let now = self.shared.owner.lock().timeline().now().unwrap_or_default();
        self.read(name, labels, now.saturating_sub(millis(span)), now)
    }

    /// Returns the series of the metric `name` that have all of `labels`, from `from` (exclusive)
    /// to `to` (inclusive). Both are durations since the Unix epoch.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`History::window`].
    pub fn between(
        &self,
        name: &str,
        labels: &[(&str, &str)],
        from: Duration,
        to: Duration,
    ) -> Result<Window, Error> {
        self.read(name, labels, millis(from), millis(to))
    }

    /// Returns the stored [slowest operations](Snapshot::slowest) that were in progress at any time
    /// from `from` to `to`, slowest first. Both are durations since the Unix epoch.
    ///
    /// For each metric and step, the finest tier keeps the eight slowest operations, and a coarser
    /// tier keeps the four slowest.
    pub fn slowest(&self, from: Duration, to: Duration) -> Vec<SlowOperation> {
        self.store().slowest(from, to)
    }

    /// Waits until the history in the [directory](HistoryBuilder::directory) has been loaded.
    ///
    /// Reads wait for this automatically, for up to [`HISTORY_PATIENCE`]. After that, a window or a
    /// query fails if part of its range is missing. Methods that cannot fail, such as
    /// [`History::kept`], then describe only the part that is there. Recording never waits.
    ///
    /// # Errors
    ///
    /// Returns an error if loading does not finish within `limit`.
    pub fn loaded(&self, limit: Duration) -> Result<(), Error> {
        let is_loading = self.shared.owner.lock_loaded(limit).backlog.is_some();
        if is_loading { Err(Error::TimedOut(limit)) } else { Ok(()) }
    }

    /// Implements [`History::between`]. `after` (exclusive) and `to` (inclusive) are in
    /// milliseconds since the Unix epoch.
    fn read(
        &self,
        name: &str,
        labels: &[(&str, &str)],
        after: i64,
        to: i64,
    ) -> Result<Window, Error> {
        let store = self.store();
        if !store.is_whole_after(after) {
            return Err(Error::Io {
                attempt: format!("read {name} from the history"),
                kind: std::io::ErrorKind::TimedOut,
                reason: waiting::STILL_LOADING.to_owned(),
            });
        }
        let rows = Rows::of_all_tiers(&store, name, after, to);
        let same_name = || store.series().named(|other| other == name);
        let has_wanted_labels = |series: &&Series| has_labels(&series.key.labels, labels);
        let read = |series| Some((series, SeriesData::read(&store, series, &rows)?));
        let found: Vec<_> = same_name().filter(has_wanted_labels).filter_map(read).collect();

        // An upgrade may have changed the metric's definition. Use the most recent one.
        let recency =
            |(series, _): &&(&Series, _)| (series.is_live, series.in_layout, series.last_seen);
        if let Some((latest, _)) = found.iter().max_by_key(recency) {
            let definition = latest.key.definition.clone();
            let series = found.into_iter().map(|(_, data)| data).collect();
            return Ok(Window::new(definition, rows, series));
        }

        let label_pairs: Vec<String> = labels.iter().map(|(k, v)| format!("{k}={v:?}")).collect();
        let advice = match (same_name().next(), same_name().find(has_wanted_labels)) {
            (_, Some(_)) => "the series has no samples in this window; use a longer window",
            (Some(_), None) => "the metric exists, but none of its series has these labels",
            _ => {
                "the history has no metric with that name; check the name, and that a snapshot was \
                 taken after the metric was registered"
            }
        };
        Err(Error::NoSuchSeries {
            asked: format!("{name}{{{}}} in the history", label_pairs.join(",")),
            advice: advice.to_owned(),
        })
    }

    /// Returns the times of the oldest retained row and of the latest snapshot, as durations since
    /// the Unix epoch. Returns `None` before the first snapshot.
    ///
    /// At a size limit, a metric with more than 1,000 series may have fewer rows. The
    /// [bounds](Window::bounds) of its window show how many.
    pub fn kept(&self) -> Option<(Duration, Duration)> {
        let store = self.store();
        let engine_time = |time| duration_from_millis(store.timeline().to_engine_time(time));
        let (from, to) = store.retained_times()?;
        // If some series have lost their oldest rows, report only the time range in which no series
        // has lost any.
        Some((engine_time(from.max(store.trimmed_before_ms().unwrap_or(from))), engine_time(to)))
    }

    /// Waits until all snapshots taken so far are written and synced to disk, so that they survive
    /// a power failure.
    ///
    /// Returns immediately if the history has no [directory](HistoryBuilder::directory).
    ///
    /// # Errors
    ///
    /// Returns an error if writing fails or does not finish within `limit`.
    pub fn sync(&self, limit: Duration) -> Result<(), Error> {
        self.wait_until_written(true, limit)
    }

    /// Like [`History::sync`], but only waits until the data has been handed to the operating
    /// system. The data then survives the end of the process, however it ends, but not necessarily
    /// a power failure.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`History::sync`].
    pub fn flush(&self, limit: Duration) -> Result<(), Error> {
        self.wait_until_written(false, limit)
    }

    /// Implements [`History::sync`] if `sync` is set, and otherwise [`History::flush`].
    fn wait_until_written(&self, sync: bool, limit: Duration) -> Result<(), Error> {
        let Some(log) = self.shared.log.get() else { return Ok(()) };
        let start = Instant::now();
        let is_writing = self.shared.owner.lock_writing(limit).1;
        if !is_writing || !log.queue.wait_until_written(sync, limit.saturating_sub(start.elapsed()))
        {
            return Err(Error::TimedOut(limit));
        }
        let Some(reason) = log.queue.stats().failing else { return Ok(()) };
        let attempt = "write the history to disk".to_owned();
        Err(Error::Io { attempt, kind: std::io::ErrorKind::Other, reason })
    }

    /// Returns the status of the on-disk log, or `None` if the history has no
    /// [directory](HistoryBuilder::directory).
    pub fn persistence(&self) -> Option<Persistence> {
        let log = self.shared.log.get()?;
        // Wait until loading has finished.
        drop(self.store());
        let stats = log.queue.stats();
        let load_report = self.shared.owner.load_report.get();
        Some(Persistence {
            bytes: stats.bytes,
            segments: stats.segments,
            written_bytes: stats.written_bytes,
            written_rows: stats.rows,
            dropped_rows: stats.dropped_queue_full + stats.dropped_failed,
            deleted_segments: stats.expired_segments + stats.evicted_segments,
            errors: stats.errors,
            failing: stats.failing,
            replayed_rows: load_report.map_or(0, |load_report| load_report.rows),
            replay_time: load_report.map_or(Duration::ZERO, |load_report| load_report.time),
        })
    }

    /// Returns the parts of the directory that could not be read at startup and were skipped, each
    /// with its file, offset and reason. The list has at most
    /// [`MAX_HISTORY_DAMAGE`](crate::limits::MAX_HISTORY_DAMAGE) entries.
    pub fn damage(&self) -> &[Damage] {
        // Wait until loading has finished.
        drop(self.store());
        self.shared.owner.load_report.get().map_or(&[], |load_report| &load_report.damage)
    }

    /// Returns the memory used by columns, timestamps, series names and labels, in bytes.
    pub fn bytes(&self) -> usize {
        self.shared.owner.lock().bytes()
    }

    /// Returns the number of series, including those that have ended but are still retained.
    pub fn series(&self) -> usize {
        self.store().series().len()
    }
}
