//! tachometer's time series database: every generation of every series, in memory and on disk, within a bound of bytes.
//!
//! Programs use it as `tachometer::history`; the listener, rules and the live page read it.
//!
//! [`History`] receives each generation right after its publication, on the thread that made it, and misses none. It keeps
//! numbers as (time, value) and histograms as what each generation added to their HDR buckets. So windows of any length
//! have exact counts and sums, and quantiles within the histograms' precision: nothing is an average of averages.
//!
//! # The way of a row
//!
//! ```text
//! snapshot ─▶ store         a row of the finest tier; at the end of a step also one of a coarser tier
//!               ├─▶ staged  the row waits as a whole; each generation gives it to a part of the series
//!               │     ▼
//!               │   head    one series in the open block of 240 rows; its column grows
//!               │     ▼     (packing: pieces for numbers, plain for histograms)
//!               │   chunk   the column of a closed block, in coarser tiers in the fewest bytes
//!               │           (packing: numbers, dense)
//!               └─▶ log     the row as a record of a segment on disk
//! ```
//!
//! A window or a query takes the columns of its time out of all three places, and reads them without a lock.
//!
//! # Tiers
//!
//! By default a second for 15 minutes and 15 seconds for 24 hours. The finest tier has every generation as a row. A row
//! of a coarser tier is the last generation of a step: numbers as they were then, histograms with all that the step
//! added. A window reads the finest tier as far as it reaches and coarser ones before that, and counts nothing twice.
//!
//! # Time
//!
//! Times are the engine's, in milliseconds, which follow the wall clock but not its jumps. Two generations are at least a
//! millisecond apart. A process that was stopped, or a machine that slept, leaves a gap, which is not filled
//! ([`Window::longest_gap`]). In a gap of more than [`HISTORY_GAP`](tachometer_limits::HISTORY_GAP) nothing ages: after
//! a weekend asleep Friday is still there.
//!
//! A process may begin with a clock that shows less than the last rows of the one before
//! (`tachometer_history_clock_steps_total`). The last row is then now, and what came before it moves along, up to a gap with
//! room for the difference. Once the clock was mended, all is where it was.
//!
//! # Series that come and go
//!
//! A series ends with a mark at the first generation without it. A new one counts from zero, as does one that expired and
//! came back, even between two generations. What was recorded before the history began is in no window. A metric whose
//! type, unit or precision changed with an upgrade is one series to queries, as in Prometheus; a window has it as what it is
//! now, with histograms of the new precision and unit.
//!
//! # Cost and visibility
//!
//! Appending takes time on the aggregator's thread, after publication, in proportion to the series (for histograms, to
//! those that changed): `tachometer_history_append_seconds`, `benches/history.rs`. A window has every generation that was
//! published before it was asked for. A panic in here is caught and counted in `tachometer_callback_panics_total`.
//!
//! # On disk
//!
//! With [`HistoryBuilder::directory`] each row is also appended to a log, and the next process begins with what the log
//! has. Written rows survive the end of the process, SIGKILL at any moment included. A loss of power costs at most the
//! last 5 seconds ([`HISTORY_LOG_SYNC`](tachometer_limits::HISTORY_LOG_SYNC)); [`History::sync`] waits until all is synced.
//! A panic makes a generation, and is held up for it by a quarter of a second at most. So a process that was killed left all but
//! what it recorded in its last interval, and one that panicked all. [`HistoryBuilder::open`], or `tacho open DIRECTORY`, shows it.
//!
//! [`HistoryBuilder::start`] returns at once, and the log's thread reads what the directory has. New generations are in the
//! history meanwhile. Readers wait for the past, up to [`HISTORY_PATIENCE`]; calls of the query API do not, and say so.
//! [`History::loaded`] waits as long as it is told to. What came meanwhile is written once the past was read.
//!
//! A restart is a gap in time. The new process counts from zero and all series begin anew, so what they counted before
//! and after adds up. A history that the same process starts again on the same registry counts nothing twice; what was
//! counted in between is in no window. Damage
//! costs the rest of one file at most; [`History::damage`] says where. Behind it a series goes on with what it has then,
//! so that no difference is wrong.
//!
//! A thread of the log's own writes. If the disk is too slow or refuses, be it full or read-only from the start, rows are dropped and counted,
//! [`History::persistence`] says why, and the history in memory goes on. Writing is tried again every
//! [`HISTORY_LOG_RETRY`](tachometer_limits::HISTORY_LOG_RETRY). Dropping the last clone writes and syncs what waits.
//!
//! # Queries
//!
//! With feature `promql` it is a source of queries. A histogram `x` is found by its name, as a native one, or by the names that a
//! page has for its parts, with the bounds of that page: `x_bucket`, `x_sum` and `x_count`. So rules and dashboards for classic
//! histograms work as they are. One query finds a histogram in one of both forms, as in a Prometheus: natively, if it asks for that.
//!
//! The numbers that a `RuleManager` records, `ALERTS` among them, are kept as the engine's own series are, from the next generation on.
//!
//! # Limits
//!
//! [`HistoryBuilder::max_bytes`] bounds the memory. At the bound the oldest block of the coarsest tier goes
//! (`tachometer_history_dropped_chunks_total`), and new series without room are refused
//! (`tachometer_history_refused_series_total`). Queries (feature `promql`) take up to a 64th more, to remember the series of
//! the names that they ask for.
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

mod column;
mod held;
mod last;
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
mod window;

/// What others take of this crate's inside.
#[doc(hidden)]
pub mod inside {
    pub use crate::own::declarations as own_declarations;
}

pub use log::{Damage, Persistence};
pub use settings::HistoryBuilder;
pub use window::{Window, WindowSeries};

use held::Held;
use log::OnDisk;
use own::OwnMetrics;
use std::sync::{Arc, MutexGuard, OnceLock};
use std::time::{Duration, Instant};
use store::Store;
use store::axis::{millis, since_1970};
use tachometer_engine::inside::{Claim, Pace, Subscriber, Work, has_labels};
use tachometer_engine::{Definition, Error, Snapshot};
use tachometer_limits::HISTORY_PATIENCE;

/// An engine's history. Clones are the same one; it ends when the last is dropped. See [the module](self).
#[derive(Clone, Debug)]
pub struct History {
    shared: Arc<SharedStore>,
}

#[derive(Debug)]
struct SharedStore {
    held: Arc<Held>,
    own: OwnMetrics,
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
        self.own.appended(&store, before, (log, self.held.opened.get()), began.elapsed());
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
        History { shared: Arc::new(SharedStore { held, own, log, claim, pace }) }
    }

    /// Settings for a new history.
    pub fn builder() -> HistoryBuilder {
        HistoryBuilder::new()
    }

    /// What the series of `name` that carry all of `labels` did within `span` before the last generation.
    ///
    /// # Errors
    /// History has no such series in that time.
    pub fn window(
        &self,
        name: &str,
        labels: &[(&str, &str)],
        span: Duration,
    ) -> Result<Window, Error> {
        let now = self.now_ms().unwrap_or_default();
        self.read(name, labels, now.saturating_sub(millis(span)), now)
    }

    /// What the series of `name` that carry all of `labels` did between two times, both since 1970-01-01 UTC: after
    /// `from`, and up to `to`.
    ///
    /// # Errors
    /// As [`History::window`].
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
    pub fn is_of(&self, engine: &tachometer_engine::inside::EngineHandle) -> bool {
        engine.shows(Arc::as_ptr(&self.shared).cast())
    }

    /// The store with its past, if the reader waits for it.
    fn store(&self) -> MutexGuard<'_, Store> {
        #[cfg(feature = "promql")]
        if self.loaded(Duration::ZERO).is_err() && tachometer_query::inside::is_hurried() {
            return self.shared.held.lock();
        }
        self.shared.held.whole(HISTORY_PATIENCE)
    }

    /// Waits until all that [a directory](HistoryBuilder::directory) has is there. Reading the history waits for it by itself, for
    /// [`HISTORY_PATIENCE`]; recording never does.
    ///
    /// # Errors
    /// It took longer than `limit`.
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
        if let Some((last, _)) = found.iter().max_by_key(|(one, _)| (one.live, one.seen)) {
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
            (_, Some(_)) => "it is not there in this time; ask for a longer one",
            (Some(_), None) => "the metric exists, but none of its series carries these labels",
            _ => {
                "history has no metric of that name; check the name, and that a generation was made since"
            }
        };
        Err(Error::NoSuchSeries {
            asked: format!("{name}{{{}}} in the history", shown.join(",")),
            advice: advice.to_owned(),
        })
    }

    /// From the oldest row that is kept to the last generation, since 1970-01-01 UTC; `None` before the first.
    pub fn kept(&self) -> Option<(Duration, Duration)> {
        let store = self.store();
        let shown = |time| since_1970(store.axis.shown(time));
        store.kept().map(|(from, to)| (shown(from), shown(to)))
    }

    /// Waits until all generations that were made so far are on the disk and synced, so that they survive a loss of power.
    /// Without [a directory](HistoryBuilder::directory) there is nothing to wait for.
    ///
    /// # Errors
    /// The system did not take all of them, or not within `limit`.
    pub fn sync(&self, limit: Duration) -> Result<(), Error> {
        self.wait(true, limit)
    }

    /// As [`History::sync`], without the sync: what the system has survives the end of the process, however it ends.
    ///
    /// # Errors
    /// As [`History::sync`].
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
            let attempt = "write the history to the disk".to_owned();
            Err(Error::Io { attempt, kind: std::io::ErrorKind::Other, reason })
        })
    }

    /// How it does on disk; `None` without [a directory](HistoryBuilder::directory).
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

    /// What of the directory could not be read at the start, and was skipped: file, place and reason. At most
    /// [`MAX_HISTORY_DAMAGE`](tachometer_limits::MAX_HISTORY_DAMAGE).
    pub fn damage(&self) -> &[Damage] {
        drop(self.store());
        self.shared.held.opened.get().map_or(&[], |opened| &opened.damage)
    }

    /// Bytes of memory that it takes: columns, times, and the series' names and labels.
    pub fn bytes(&self) -> usize {
        self.shared.held.lock().bytes()
    }

    /// How many series it has, those that ended and are still kept among them.
    pub fn series(&self) -> usize {
        self.store().by_key.len()
    }
}
