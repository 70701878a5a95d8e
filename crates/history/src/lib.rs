//! An embedded time series database that stores every snapshot of every series, in memory and
//! optionally on disk, within a size limit.
//!
//! It is available as `tachometer::history`. The listener, rules and the dashboard read from it.
//!
//! [`History`] receives every snapshot right after it is published, on the thread that took it. It
//! stores numbers as (time, value) pairs, and histograms as the change in their HDR buckets since
//! the previous snapshot. Windows of any length therefore have exact counts and sums, and quantiles
//! within the histogram's precision. Nothing is computed as an average of averages.
//!
//! # Data flow
//!
//! ```text
//! snapshot ─▶ store         a row of the finest tier; at the end of a step also one of a coarser tier
//!               ├─▶ staged  the values that changed; each snapshot moves a part of them to their series
//!               │     ▼
//!               │   head    one series in the open block of 240 rows; its column grows
//!               │     ▼     (packing: pieces for numbers, plain for histograms)
//!               │   chunk   the column of a closed block, in coarser tiers in the fewest bytes
//!               │           (packing: numbers, dense)
//!               └─▶ log     the row as a record of a segment on disk
//! ```
//!
//! A window or a query collects the columns for its time range from all three in-memory stages, and
//! then reads them without holding a lock.
//!
//! # Tiers
//!
//! By default, the history keeps a resolution of one second for 15 minutes, and of 15 seconds for
//! 24 hours. The finest tier stores every snapshot as a row. A coarser tier stores one row per
//! step, with the numbers from the step's last snapshot and all histogram observations made during
//! the step. A window reads the finest tier as far back as it reaches and coarser tiers before
//! that, without counting anything twice.
//!
//! # Time
//!
//! Timestamps are in milliseconds and come from the engine's clock, which follows the wall clock
//! but not its jumps. Snapshots are at least a millisecond apart. A suspended process or machine
//! leaves a gap, which is not filled (see [`Window::longest_gap`]). Data does not age during a gap
//! longer than [`HISTORY_GAP`](tachometer_limits::HISTORY_GAP), so Friday's data is still there
//! after a machine has slept through the weekend.
//!
//! A process can start with a clock that is behind the last rows written by the previous process.
//! This is counted in `tachometer_history_clock_steps_total`. The last row is then treated as the
//! present, and earlier rows are shifted by the same amount, back to a gap that is large enough to
//! absorb the difference. Once the clock is corrected, all rows have their original times again.
//!
//! # Series lifetime
//!
//! A series ends with a staleness marker at the first snapshot that lacks it. A new series counts
//! from zero, as does one that expired and was recreated, even between two snapshots. Updates made
//! before the history started are not part of any window.
//!
//! If an upgrade changes a metric's type, unit or precision, queries still see a single series, as
//! in Prometheus. A window uses the metric's current definition, and converts histograms to the new
//! precision and unit.
//!
//! # Performance and visibility
//!
//! Rows are appended on the aggregator thread, after the snapshot is published. Apart from one
//! comparison per series, the time taken is proportional to the number of series that changed; see
//! `tachometer_history_append_seconds` and `benches/history.rs`. A window includes every snapshot
//! that was published before it was requested. A panic while appending is caught and counted in
//! `tachometer_callback_panics_total`.
//!
//! # On disk
//!
//! With [`HistoryBuilder::directory`], each row is also appended to a log, which the next process
//! loads at startup. Rows that have been written survive the end of the process, including a
//! SIGKILL at any moment. A power failure loses at most the last 5 seconds
//! ([`HISTORY_LOG_SYNC`](tachometer_limits::HISTORY_LOG_SYNC)). [`History::sync`] waits until
//! everything is synced.
//!
//! A panic hook takes a final snapshot and writes it, which delays the panic by at most a quarter
//! of a second. A killed process therefore loses only the updates from its last interval, and a
//! process that panics normally loses none. Use [`HistoryBuilder::open`] or `tacho open DIRECTORY`
//! to inspect the data.
//!
//! [`HistoryBuilder::start`] returns immediately, and the log thread loads the directory in the
//! background. New snapshots are added to the in-memory history in the meantime, and are written
//! once loading has finished. Readers wait up to [`HISTORY_PATIENCE`] for loading to finish, except
//! for query API requests, which do not wait and report that the history is still loading.
//! [`History::loaded`] waits with a timeout of your choice.
//!
//! A restart appears as a gap. All series of the new process start from zero, so the increases
//! before and after the restart add up. If a process starts a history again on the same registry,
//! nothing is counted twice, and updates made in between are not part of any window.
//!
//! Corruption loses at most the rest of one file; [`History::damage`] reports its location. After
//! the corrupt part, each series resumes from the value that it has there, so no incorrect
//! difference is computed.
//!
//! A dedicated thread writes the log. If the disk is too slow or rejects writes, even if it is full
//! or read-only from the start, rows are dropped from the log and counted, and the in-memory
//! history keeps working. [`History::persistence`] reports the reason. Writing is retried every
//! [`HISTORY_LOG_RETRY`](tachometer_limits::HISTORY_LOG_RETRY). Dropping the last clone of the
//! history writes and syncs any pending rows.
//!
//! # Queries
//!
//! With the `promql` feature, the history is a query source. A histogram `x` can be selected by its
//! name, as a native histogram. It can also be selected as the classic series `x_bucket`, `x_sum`
//! and `x_count`, with the same bucket bounds as in a scrape response, so rules and dashboards for
//! classic histograms work unchanged. As in Prometheus, one query sees a histogram in only one of
//! the two forms: the native form if the query selects it.
//!
//! `rate`, `increase` and `irate` also see the zero from which a counter or histogram of this
//! process started, so its first increments count. Scraped series, and series that were counting
//! before the history stored them, have no such zero.
//!
//! Float series recorded by a `RuleManager`, including `ALERTS`, are stored like the engine's own
//! series, starting with the next snapshot.
//!
//! # Limits
//!
//! [`HistoryBuilder::max_bytes`] limits memory use. At the limit, retention is shortened, beginning
//! with the oldest block of the coarsest tier (`tachometer_history_dropped_chunks_total`).
//!
//! Series may take two thirds of the limit, at about 500 bytes each apart from their rows. Beyond
//! that, series that have ended are removed and further series are refused
//! (`tachometer_history_refused_series_total`). The series that a `RuleManager`'s rules select have
//! priority: they replace other series, and keep the range that the rules read for as long as
//! anything else can be dropped. Refused series are admitted when there is room again.
//!
//! Shortened retention, refused series and failed writes are logged when they start and end, and
//! appear in health reports.
//!
//! Queries (feature `promql`) cache labels and histogram windows in up to an additional 1/32 of the
//! limit, or half of it while there are rules. The caches count towards the memory budget.
//!
//! # Examples
//!
//! ```
//! use std::time::Duration;
//! use tachometer::{Engine, History, ManualClock, Registry, Unit};
//! let registry = Registry::new();
//! let latency = registry.metric("commit_latency_seconds", "Latency.").unit(Unit::Nanoseconds).histogram()?;
//! let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
//! let engine = Engine::builder().registry(&registry).manual(&clock).start()?;
//! let history = History::builder().start(&engine)?;
//! for second in 0..600 {
//!     latency.record(1_000_000 * (1 + second / 300)); // 1 ms for five minutes, then 2 ms
//!     clock.advance(Duration::from_secs(1));
//!     engine.refresh();
//! }
//! let window = history.window("commit_latency_seconds", &[], Duration::from_secs(300))?;
//! assert_eq!((window.count()?, window.sum()?), (300, 600_000_000));
//! assert!(window.quantile(0.01)?.is_some_and(|p1| p1 >= 2_000_000));
//! # Ok::<(), tachometer::Error>(())
//! ```

#![warn(missing_docs)]

mod column;
mod conditions;
mod held;
mod last;
mod limits;
mod log;
#[doc(hidden)]
pub mod outside;
mod own;
mod packing;
#[cfg(feature = "promql")]
mod promql;
mod reading;
mod settings;
mod store;
#[cfg(test)]
mod tests;
mod total;
mod window;

/// What others take of this crate's inside.
#[doc(hidden)]
pub mod inside {
    pub use crate::own::declarations as own_declarations;
    #[cfg(feature = "promql")]
    pub use crate::promql::interest::{Interest, Priority};
}

pub use log::{Damage, Persistence};
pub use settings::HistoryBuilder;
pub use window::{Window, WindowSeries};

use conditions::{Conditions, Status};
use held::Held;
use log::OnDisk;
use own::OwnMetrics;
use std::sync::{Arc, MutexGuard, OnceLock};
use std::time::{Duration, Instant};
use store::Store;
use store::axis::{millis, since_1970};
use tachometer_engine::naming::has_labels;
use tachometer_engine::resources::{Claim, Pace, Work};
use tachometer_engine::runtime::Subscriber;
use tachometer_engine::{Definition, Error, Snapshot};
use tachometer_limits::HISTORY_PATIENCE;

/// The stored snapshots of an engine. See the [module documentation](self).
///
/// Clones share the same history, which stops when the last clone is dropped.
#[derive(Clone, Debug)]
#[must_use = "the history stops when its last clone is dropped"]
pub struct History {
    shared: Arc<SharedStore>,
}

#[derive(Debug)]
struct SharedStore {
    held: Arc<Held>,
    own: OwnMetrics,
    /// `None` if no engine adds to it.
    conditions: Option<Conditions>,
    log: OnceLock<OnDisk>,
    /// What it may keep, and how often it takes a generation.
    claim: Claim,
    pace: Pace,
}

impl Subscriber for SharedStore {
    fn published(&self, snapshot: &Snapshot) {
        self.pace.want();
        // A generation that is left out is in the next one; but series that end with it would not be.
        let is_left_out = || self.held.lock().layout.id == snapshot.columns().layout.id;
        if !self.pace.wait().is_zero() && is_left_out() {
            return;
        }
        let (began, _working) = (Instant::now(), self.pace.begin());
        let (mut store, dropped) = self.held.published();
        store.max_bytes = self.claim.limit();
        let before = (store.counts, store.axis.steps_back);
        let first = store.first;
        store.append(snapshot, first);
        let log = self.log.get().map(|log| {
            log.queue.lose(dropped, (store.log.is_none() && store.waiting.is_none()).into());
            log.queue.counts()
        });
        self.claim.hold(store.bytes());
        self.own.appended(&store, before, (log.clone(), self.held.opened.get()), began.elapsed());
        let status = Status::of(&store);
        drop(store);
        self.conditions.iter().for_each(|conditions| conditions.report(status, log.as_ref()));
    }

    fn finish(&self, limit: Duration) {
        let began = Instant::now();
        if let Some(log) = self.log.get() {
            drop(self.held.whole(limit));
            log.queue.wait(true, limit.saturating_sub(began.elapsed()));
        }
    }
}

impl History {
    /// One that no engine adds to.
    fn at_rest(store: Store, claim: Claim) -> History {
        let (held, own) = (Arc::new(Held::new(store)), OwnMetrics::default());
        let (log, pace) = (OnceLock::new(), Pace::new(Work::History));
        History { shared: Arc::new(SharedStore { held, own, conditions: None, log, claim, pace }) }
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
    /// Returns an error if the history has no matching series in that time range.
    pub fn window(
        &self,
        name: &str,
        labels: &[(&str, &str)],
        span: Duration,
    ) -> Result<Window, Error> {
        let now = self.now_ms().unwrap_or_default();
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

    #[doc(hidden)]
    /// The time of the last generation; `None` before the first.
    pub fn now_ms(&self) -> Option<i64> {
        self.shared.held.lock().axis.now()
    }

    #[doc(hidden)]
    /// Whether it keeps this engine's generations.
    pub fn is_of(&self, engine: &tachometer_engine::runtime::EngineHandle) -> bool {
        engine.shows(Arc::as_ptr(&self.shared).cast())
    }

    /// The store with its past, if the reader waits for it.
    fn store(&self) -> MutexGuard<'_, Store> {
        #[cfg(feature = "promql")]
        if self.loaded(Duration::ZERO).is_err() && tachometer_query::current::skips_waiting() {
            return self.shared.held.lock();
        }
        self.shared.held.whole(HISTORY_PATIENCE)
    }

    /// Waits until the history in the [directory](HistoryBuilder::directory) has been loaded.
    ///
    /// Reads wait for this automatically, for up to [`HISTORY_PATIENCE`]. Recording never waits.
    ///
    /// # Errors
    ///
    /// Returns an error if loading does not finish within `limit`.
    pub fn loaded(&self, limit: Duration) -> Result<(), Error> {
        let is_waiting = self.shared.held.whole(limit).waiting.is_some();
        if is_waiting { Err(Error::TimedOut(limit)) } else { Ok(()) }
    }

    fn read(
        &self,
        name: &str,
        labels: &[(&str, &str)],
        after: i64,
        to: i64,
    ) -> Result<Window, Error> {
        let store = self.store();
        let rows = store.rows(after, to);
        let named = || {
            // Series of one metric share its definition, and most stand side by side.
            let mut last: Option<(*const Definition, bool)> = None;
            store.series.iter().flatten().filter(move |series| {
                let definition = &series.key.definition;
                let known = last.filter(|(at, _)| *at == Arc::as_ptr(definition));
                let is = known.map_or_else(|| definition.name == name, |(_, is)| is);
                last = Some((Arc::as_ptr(definition), is));
                is
            })
        };
        let carries = |series: &&store::series::Series| has_labels(&series.key.labels, labels);
        let read = |series| Some((series, store.read(series, &rows)?));
        let mut found: Vec<_> = named().filter(carries).filter_map(read).collect();
        // With an upgrade a metric may have become another: then it is what it was last.
        if let Some((last, _)) =
            found.iter().max_by_key(|(one, _)| (one.live, one.in_layout, one.seen))
        {
            let mut of = last.key.definition.clone();
            found.retain(|(series, _)| series.key.definition.kind == of.kind);
            // After a restart a histogram is in whole units until its first duration. Earlier durations must keep their fractions.
            if of.kind == tachometer_engine::Kind::Histogram {
                let mut all = found.iter().map(|(series, _)| &series.key.definition);
                if let Some(finer) = all.find(|other| other.unit.divisor() > of.unit.divisor()) {
                    Arc::make_mut(&mut of).unit = finer.unit;
                }
            }
            let series = found.into_iter().map(|(_, reading)| reading).collect();
            return Ok(Window { of, rows, series });
        }
        let shown: Vec<String> = labels.iter().map(|(k, v)| format!("{k}={v:?}")).collect();
        let advice = match (named().next(), named().find(carries)) {
            (_, Some(_)) => "the series has no samples in this window; use a longer window",
            (Some(_), None) => "the metric exists, but none of its series has these labels",
            _ => {
                "the history has no metric with that name; check the name, and that a snapshot was \
                 taken after the metric was registered"
            }
        };
        Err(Error::NoSuchSeries {
            asked: format!("{name}{{{}}} in the history", shown.join(",")),
            advice: advice.to_owned(),
        })
    }

    /// Returns the times of the oldest retained row and of the latest snapshot, as durations since
    /// the Unix epoch. Returns `None` before the first snapshot.
    pub fn kept(&self) -> Option<(Duration, Duration)> {
        let store = self.store();
        let shown = |time| since_1970(store.axis.shown(time));
        store.kept().map(|(from, to)| (shown(from.max(store.trimmed.unwrap_or(from))), shown(to)))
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
        self.wait(true, limit)
    }

    /// Like [`History::sync`], but only waits until the data has been handed to the operating
    /// system. The data then survives the end of the process, however it ends, but not necessarily
    /// a power failure.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`History::sync`].
    pub fn flush(&self, limit: Duration) -> Result<(), Error> {
        self.wait(false, limit)
    }

    fn wait(&self, sync: bool, limit: Duration) -> Result<(), Error> {
        let Some(log) = self.shared.log.get() else { return Ok(()) };
        let began = Instant::now();
        self.loaded(limit)?;
        if !log.queue.wait(sync, limit.saturating_sub(began.elapsed())) {
            return Err(Error::TimedOut(limit));
        }
        log.queue.counts().failing.map_or(Ok(()), |reason| {
            let attempt = "write the history to disk".to_owned();
            Err(Error::Io { attempt, kind: std::io::ErrorKind::Other, reason })
        })
    }

    /// Returns the status of the on-disk log, or `None` if the history has no
    /// [directory](HistoryBuilder::directory).
    pub fn persistence(&self) -> Option<Persistence> {
        let log = self.shared.log.get()?;
        drop(self.store());
        let (counts, opened) = (log.queue.counts(), self.shared.held.opened.get());
        Some(Persistence {
            bytes: counts.bytes,
            segments: counts.segments,
            written_bytes: counts.written_bytes,
            written_rows: counts.rows,
            dropped_rows: counts.dropped_waiting + counts.dropped_failed,
            deleted_segments: counts.aged_segments + counts.displaced_segments,
            errors: counts.errors,
            failing: counts.failing,
            replayed_rows: opened.map_or(0, |opened| opened.rows),
            replay_time: opened.map_or(Duration::ZERO, |opened| opened.time),
        })
    }

    /// Returns the parts of the directory that could not be read at startup and were skipped, each
    /// with its file, offset and reason. The list has at most
    /// [`MAX_HISTORY_DAMAGE`](tachometer_limits::MAX_HISTORY_DAMAGE) entries.
    pub fn damage(&self) -> &[Damage] {
        drop(self.store());
        self.shared.held.opened.get().map_or(&[], |opened| &opened.damage)
    }

    /// Returns the memory used by columns, timestamps, series names and labels, in bytes.
    pub fn bytes(&self) -> usize {
        self.shared.held.lock().bytes()
    }

    /// Returns the number of series, including those that have ended but are still retained.
    pub fn series(&self) -> usize {
        self.store().by_key.len()
    }
}
