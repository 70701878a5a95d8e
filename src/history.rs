//! An embedded time series database that stores every snapshot of every series, in memory and
//! optionally on disk, within a size limit.
//!
//! Requires the `history` feature. The listener, rules and the dashboard read from it.
//!
//! [`History`] receives every snapshot right after it is published, on the thread that took it. It
//! stores numbers as (time, value) pairs, and histograms as the change in their high dynamic range
//! (HDR) buckets since the previous snapshot. A [`Window`], which is a metric's data over a time
//! range, therefore has exact counts and sums whatever its length, and quantiles within the
//! histogram's precision. Nothing is computed as an average of averages.
//!
//! # Float metrics
//!
//! A float counter keeps its exact `f64` values, and a value below the previous one is a reset.
//! [`Window::float_increase`] returns its increase.
//!
//! A float histogram keeps its exact counts at its explicit bounds, its exact `f64` sum, and its
//! HDR buckets. Quantiles over a time range come from the HDR buckets if those contain every value
//! in the range. The HDR buckets lack values that are negative or NaN, or that arrived only as
//! bucket counts, such as those of a custom collector. Quantiles then come from the explicit
//! buckets, and PromQL interpolates them as it does for `x_bucket`. The same rule applies when
//! several series are summed.
//!
//! # Tiers
//!
//! The history stores data at several resolutions, called tiers. By default, one tier has a step of
//! one second and covers 15 minutes, and another has a step of 15 seconds and covers 24 hours.
//!
//! The finest tier stores every snapshot as a row. A coarser tier stores one row per step, with the
//! numbers from the step's last snapshot and all histogram observations made during the step. A
//! window reads the finest tier as far back as that tier has rows, and reads coarser tiers for
//! earlier times, without counting anything twice.
//!
//! # Time
//!
//! Timestamps are in milliseconds and come from the engine's clock, which follows the wall clock
//! but not its jumps. Snapshots are at least a millisecond apart. A suspended process or machine
//! leaves a gap, which is not filled (see [`Window::longest_gap`]). Data does not age during a gap
//! longer than [`HISTORY_GAP`](crate::limits::HISTORY_GAP), so Friday's data is still there
//! after a machine has slept through the weekend.
//!
//! A process can start with a clock that is behind the last rows written by the previous process.
//! This is counted in `tachometer_history_clock_steps_total`. The last row is then shifted back to
//! the present, and earlier rows are shifted by the same amount. A gap between rows absorbs some or
//! all of the shift, so rows before a long enough gap are not shifted. Once the clock is corrected,
//! all rows have their original times again.
//!
//! # Series lifetime
//!
//! A series ends with a staleness marker at the first snapshot that lacks it. A new series counts
//! from zero. So does a series that expired and was recreated, even if both happened between two
//! snapshots. Updates made before the history started are not part of any window, and neither is
//! the total with which a series that is counted elsewhere first appears.
//!
//! If an upgrade changes a metric's type, unit or precision, queries still see a single series, as
//! in Prometheus. A window uses the metric's current definition, and converts histograms to the new
//! precision and unit. If a float histogram's bounds changed, the window has only the bounds that
//! stayed the same.
//!
//! # Performance and visibility
//!
//! Each row is appended by the thread that took the snapshot, after publishing it. Apart from one
//! comparison per series, the time taken is proportional to the number of series that changed; see
//! `tachometer_history_append_seconds`. A window includes every snapshot that was published before
//! it was requested. A panic while appending is caught and counted in
//! `tachometer_callback_panics_total`.
//!
//! # On disk
//!
//! With [`HistoryBuilder::directory`], each row is also appended to a log, which the next process
//! loads at startup. Rows that have been written survive the end of the process, including a
//! SIGKILL at any moment. A power failure loses at most the last 5 seconds
//! ([`HISTORY_LOG_SYNC`](crate::limits::HISTORY_LOG_SYNC)). [`History::sync`] waits until
//! everything is synced.
//!
//! A panic hook writes a snapshot, which delays the panic by at most a quarter of a second. A
//! process that exits or dies of a panic writes a final one, so it loses no updates. A killed
//! process loses those of its last interval. Use [`HistoryBuilder::open`] or `tacho open DIRECTORY`
//! to inspect the data.
//!
//! [`HistoryBuilder::start`] returns immediately, and the log thread loads the directory in the
//! background. New snapshots are added to the in-memory history in the meantime, and are written
//! to disk. A window or a query gets its whole range or an error. It waits up to
//! [`HISTORY_PATIENCE`](crate::limits::HISTORY_PATIENCE) for the missing rows. Rules and query API
//! requests wait only during the first half second.
//! [`History::loaded`] waits with a timeout of your choice.
//!
//! New snapshots wait for loading only if the directory has at most 1 MiB, if its disk limit has no
//! room for a new file in each tier, or if this process wrote its last rows. A
//! [flush](History::flush) waits until the coarser tiers are written too. For that, the log thread
//! loads the newest 32 MiB of the finest tier and the newest file of each coarser tier, or the whole
//! directory if the rest is under 32 MiB.
//!
//! An engine with a [manual clock](crate::ManualClock) can take snapshots faster than any disk
//! stores them. Instead of dropping rows, its `refresh` therefore waits up to `HISTORY_PATIENCE`
//! for the log thread.
//!
//! The log is written in version 4 of its file format. A directory in an older format can still be
//! read, but new rows are written in format 4. After that, releases of tachometer that support only
//! the older formats refuse to open the directory.
//!
//! A restart appears as a gap. All series of the new process are new series, so the increases
//! before and after the restart add up. If a process starts a history again on the same registry,
//! nothing is counted twice, and updates made in between are not part of any window.
//!
//! Corruption loses at most the rest of one file; [`History::damage`] reports its location. After
//! the corrupt part, each series resumes from the cumulative value that is stored in the next file,
//! so no incorrect difference is computed.
//!
//! A dedicated thread writes the log. If the disk is too slow or rejects writes, rows are dropped
//! from the log and counted, and the in-memory history keeps working. This includes a disk that is
//! full or read-only from the start. [`History::persistence`] reports the reason. Writing is
//! retried every [`HISTORY_LOG_RETRY`](crate::limits::HISTORY_LOG_RETRY). Dropping the last clone
//! of the history writes and syncs any pending rows.
//!
//! # Queries
//!
//! With the `promql` feature, the history is a query source. A histogram `x` can be selected by its
//! name, as a native histogram. It can also be selected as the classic series `x_bucket`, `x_sum`
//! and `x_count`, with the same bucket bounds as in a scrape response, so rules and dashboards for
//! classic histograms work unchanged. As in Prometheus, one query sees a histogram in only one of
//! the two forms: the native form if the query selects it.
//!
//! Each counter, histogram and summary `_sum` of this process starts at zero. `rate`, `increase`
//! and `irate` also see that initial zero, so the first increments are counted. Scraped series, and
//! series that were counting before the history stored them, have no such zero.
//!
//! Float series recorded by a `RuleManager`, including `ALERTS`, are stored like the engine's own
//! series, starting with the next snapshot.
//!
//! # Limits
//!
//! [`HistoryBuilder::max_bytes`] limits memory use. At the limit, retention is shortened, beginning
//! with the oldest block of the coarsest tier (`tachometer_history_dropped_chunks_total`).
//! Metrics with more than 1,000 series lose their old rows first, until together they take a quarter
//! of the limit or have only their recent rows left. Unless a rule reads them, their series also give
//! way to those of other metrics. At the disk limit, they are removed from the oldest files first.
//!
//! The bookkeeping for series, not counting their rows, may take two thirds of the limit. It needs
//! about 150 bytes for a series that has not changed, and 450 bytes for one that has. When the two
//! thirds are used up, series that have ended are removed and further series are refused
//! (`tachometer_history_refused_series_total`). A series has priority if the rules of a
//! `RuleManager` select it. Such a series is admitted by evicting other series, and the time range
//! that the rules read is the last to be dropped. A refused series is accepted once there is space.
//!
//! Shortened retention, refused series and failed writes are logged when they start and end, and
//! appear in health reports.
//!
//! With rules, a full history gives up its data in this order:
//!
//! 1. The oldest samples, beginning with the coarsest tier. Samples that a rule still reads are
//!    kept only in the finest tier.
//! 2. Series that have ended. Even before the history is full, ended series that no rule reads may
//!    use only a quarter of the memory. Dropping those is only counted, not logged.
//! 3. Series that no rule reads.
//! 4. Samples that are over a minute old, unless a critical alert reads them.
//! 5. Series that only the diagnosis reads, then those that only non-critical rules read, and then
//!    ended ones.
//! 6. What critical alerts read, directly or through recording rules. This fires `HistoryTooSmall`.
//!
//! Without critical alerts, all samples are dropped before any series that a rule reads. A new
//! series that a rule or the diagnosis reads replaces one that comes earlier in this list. Metrics
//! with more than 1,000 series give way before all others, unless a critical alert reads them.
//!
//! The slowest operations use at most an eighth of the limit, and beyond that the oldest are
//! dropped. For each metric and step, the finest tier keeps 8 of them, and a coarser tier 4.
//!
//! Queries (feature `promql`) cache labels and histogram windows in additional memory: up to 1/32
//! of the limit, or up to half of the limit while there are rules. The caches count towards the
//! memory budget.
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

#[doc(inline)]
pub use tachometer_history::{Damage, History, HistoryBuilder, Persistence, Window, WindowSeries};
