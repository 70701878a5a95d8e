//! An in-process metrics engine for programs that record in their hottest loops.
//!
//! Each thread updates its own shard of the counters and histograms, normally without a lock, an
//! atomic read-modify-write or an allocation. A background thread merges the shards into immutable
//! [`Snapshot`]s, and exporters, queries and your own code read only those.
//!
//! ```
//! use tachometer::{Counter, Engine, Histogram, Unit};
//!
//! static COMMITS: Counter = Counter::new("raft_commits_total", "Log entries committed.");
//! static LATENCY: Histogram =
//!     Histogram::new("raft_commit_latency_seconds", "From proposal to commit.").unit(Unit::Nanoseconds);
//!
//! let engine = Engine::builder().start()?; // one background thread, a snapshot every second
//! let timer = LATENCY.start();
//! // … the hot loop …
//! timer.stop();
//! COMMITS.inc();
//! let now = engine.refresh(); // takes a new snapshot
//! assert_eq!(now.counter("raft_commits_total")?, 1);
//! println!("p99 {:?}", now.histogram("raft_commit_latency_seconds")?.quantile_duration(0.99));
//! # Ok::<(), tachometer::Error>(())
//! ```
//!
//! With the `full` feature, `tachometer::start("127.0.0.1:9464")` replaces the line that starts the
//! engine. It also serves `/metrics`, queries, alerts and a dashboard.
//!
//! # Recording
//!
//! Declare a [`Counter`], [`UpDownCounter`], [`Gauge`] or [`Histogram`] as a `static`, which
//! registers itself in [`Registry::global`] on first use, or create one from a [`Registry`].
//! Handles can be cloned and sent to other threads. A [`Timer`] measures a duration, [`group`] puts
//! several updates into the same snapshot, [`EnumFamily`], [`Family`] and [`TypedFamily`] provide
//! labelled series, and [`bundle!`] declares a struct of handles. [`catalogue`] contains ready-made
//! bundles.
//!
//! Recording returns no errors and does not panic. After [`prepare_thread`], updating an existing
//! series takes no lock, does not allocate and makes no system call. These cases take a slow path:
//!
//! - The first use of a `static` handle registers it, which locks and allocates. Call its
//!   `register` method at startup to avoid that.
//! - [`Family::at`] locks and allocates to create the series for a new set of label values. It
//!   finds existing series in a lock-free table that all threads share.
//! - The first update of an unprepared thread acquires a shard, with a few system calls.
//! - A thread's first update after each snapshot executes a memory fence, and the first write to a
//!   page of memory causes a page fault.
//!
//! `docs/recording.md` in the repository has the complete list.
//!
//! # Consistency
//!
//! A snapshot that [is complete](Snapshot::is_complete) is a consistent cut of all counters,
//! up-down counters, histograms, gauges and state sets:
//!
//! 1. It contains each thread's updates up to some point in that thread's execution, and none
//!    after it.
//! 2. If one update happens before another, even on a different thread, it does not contain the
//!    later update without the earlier one. For example, `finished` does not exceed `started`.
//! 3. It contains all updates of a [`group`] or none, and a histogram's count, sum and buckets
//!    describe the same observations. A group counts as one update at the moment when it closes.
//! 4. It contains every update that finished before the snapshot was requested.
//!
//! Point 4 also holds for an incomplete snapshot, and for the one from [`Engine::stop`]. In every
//! snapshot, no update is counted twice, and counts do not decrease while their series exists. A
//! snapshot does not correspond to one instant of wall-clock time: of two concurrent updates, it
//! may contain either one without the other.
//!
//! A snapshot waits for updates and groups that are in progress. A preempted thread can delay it by
//! up to [`MAX_PREEMPTION`](limits::MAX_PREEMPTION) without making it inconsistent.
//!
//! The guarantee has these exceptions:
//!
//! - **Incomplete snapshots.** If a thread blocks or spins inside an update or a group for the
//!   [cut timeout](EngineBuilder::cut_timeout), the engine publishes the snapshot, marks it
//!   incomplete and [names the threads](Snapshot::stragglers). Points 1 to 3 do not hold for it.
//!   Groups of more than [`MAX_STAGED_UPDATES`](limits::MAX_STAGED_UPDATES) updates can have the
//!   same effect if they follow each other without a pause.
//! - **Messages sent inside a group.** If [`Snapshot::deferred_groups`] is not zero, the snapshot
//!   may contain the receiver's updates without the sender's group. Close the group first, then
//!   send. Messages *received* inside a group are always covered.
//! - **Values that are read, not recorded.** Callback gauges and the engine's own overflow and loss
//!   counters are read after the cut, and can be newer than the other series. Summaries, custom
//!   collectors and included registries are read before it, and can be older.
//! - **Exhausted limits.** If there is no memory for an observation's bucket, the observation is
//!   dropped and counted as lost. In a full [`Family`] of up-down counters, an increment can be
//!   recorded in the overflow series and the matching decrement in a new series.
//!
//! In the repository, `docs/concepts.md` explains the guarantee and `docs/verification.md`
//! describes how it is tested. The crate documentation of `tachometer-kernel` has the protocol.
//!
//! # Cost
//!
//! On x86-64, the fast path of `Counter::inc` is a few loads and stores around one add to memory,
//! with no function call and no `lock` prefix. The time it takes depends mostly on whether that
//! memory is in the CPU's cache. `docs/performance.md` has the measurements.
//!
//! A handle takes 24 bytes, or 40 for a histogram. A shard holds only the changes since the last
//! snapshot, in two buffers. Each buffer has 8 bytes per counter and a journal of up to 512 KiB for
//! histogram values. If the journal fills up, the thread counts values in buckets instead, which
//! take 512 bytes per histogram and power-of-two range at the default precision. Only the pages
//! that a thread has used take memory. Within a few snapshots, the engine releases the memory of
//! exited threads and the histogram storage of idle threads.
//!
//! # Limits
//!
//! [`limits`] lists the engine's limits, what happens when each is reached, and where that is
//! reported.
//!
//! # Fork
//!
//! In a forked child, all metrics start from zero, including gauges. The child's updates do not
//! reach the parent. Engines inherited from the parent do nothing in the child, which can start
//! its own.
//!
//! # Platforms
//!
//! The crate needs a 64-bit Unix or Windows system; `docs/platforms.md` says which have been tested.
//! It uses the `membarrier` system call (Linux 4.14 or later) or the system's equivalent. If
//! that call is unavailable at startup, every update executes a memory fence instead, which is
//! slower. [`barrier_mode`] and the `tachometer_info` series report which mode is in use.
//!
//! If a sandbox forbids `membarrier` later, the process switches to fences and logs a warning.
//! Snapshots stay consistent. [`barrier_mode`] reports the change, but `tachometer_info` keeps the
//! mode that was in use when the engine started.

#![forbid(unsafe_code)]
#![warn(missing_docs)]

#[cfg(feature = "generate")]
pub mod generate;
#[cfg(feature = "health")]
pub mod health;
#[cfg(feature = "history")]
pub mod history;
pub mod limits;
#[cfg(feature = "notify")]
pub mod notify;
#[cfg(feature = "push")]
pub mod push;
#[cfg(feature = "http")]
pub mod serve;
#[cfg(feature = "source")]
pub mod source;

#[doc(inline)]
pub use tachometer_catalogue as catalogue;
#[cfg(feature = "config")]
#[doc(inline)]
pub use tachometer_config as config;
#[doc(inline)]
pub use tachometer_engine::declare;
#[doc(inline)]
pub use tachometer_facade as facade;
#[cfg(feature = "promql")]
pub mod query;
#[cfg(feature = "rules")]
pub mod rules;
#[cfg(feature = "backend")]
#[doc(inline)]
pub use tachometer_serve::backend;
#[cfg(feature = "testing")]
#[doc(inline)]
pub use tachometer_testing as testing;

#[cfg(feature = "json")]
#[doc(inline)]
pub use tachometer_engine::HdrInterval;
#[doc(inline)]
pub use tachometer_engine::{
    Buckets, Budget, BundleField, Clock, Collector, Counter, CounterRef, Definition, Delta, Engine,
    EngineBuilder, EnumFamily, EnumLabels, Error, Exemplar, Family, Gauge, GaugeRef, Group,
    Histogram, HistogramRef, HistogramSnapshot, Kind, LabelEnum, LabelSet, LabelValue, Lookup,
    ManualClock, Metric, MetricBuilder, Mode, Moment, Precision, ProcessSettings, Registry,
    RegistrySettings, Rejected, SampledTimer, Sampler, SeriesView, Snapshot, Stamp, StateSet,
    Straggler, Summary, SummarySettings, Timer, TypedFamily, TypedLabels, Unit, Unregister,
    UpDownCounter, UpDownCounterRef, Value, WeakRegistry, barrier_mode, bundle, group, labels,
    prepare_thread,
};
#[doc(inline)]
pub use tachometer_engine::{
    ExplicitBuckets, FloatCounter, FloatFamily, FloatHistogram, FloatMetric, LookupTimer,
    OwnedTimer,
};
#[doc(inline)]
pub use tachometer_engine::{Operation, Operations};
#[doc(inline)]
pub use tachometer_export::{
    CsvEncoder, Datagrams, Encoder, GraphiteEncoder, InfluxEncoder, OpenMetricsEncoder,
    OtlpEncoder, ProtobufEncoder, Sink, StatsdEncoder, Temporality, TextEncoder,
};
#[cfg(feature = "json")]
#[doc(inline)]
pub use tachometer_export::{JsonEncoder, JsonFamily, JsonSeries, JsonSnapshot, JsonValue};
#[cfg(feature = "remote-write")]
#[doc(inline)]
pub use tachometer_export::{
    RemoteWriteAnswer, RemoteWriteEncoder, RemoteWriteRequests, RemoteWriteVersion,
};
#[cfg(feature = "health")]
#[doc(inline)]
pub use tachometer_health::Health;
#[cfg(feature = "history")]
#[doc(inline)]
pub use tachometer_history::History;
#[cfg(feature = "start")]
#[doc(inline)]
pub use tachometer_monitor::{Monitor, MonitorBuilder, StartError, start, start_from_file};
#[cfg(feature = "push")]
#[doc(inline)]
pub use tachometer_push::{Pusher, Target};
#[cfg(feature = "backend")]
#[doc(inline)]
pub use tachometer_serve::backend::Backend;
#[cfg(feature = "http")]
#[doc(inline)]
pub use tachometer_serve::{Listener, ListenerBuilder};

/// The README's example, compiled and run.
#[cfg(all(doctest, feature = "start"))]
#[doc = include_str!("../README.md")]
struct Readme;

/// The examples of the tutorial.
#[cfg(all(doctest, feature = "start", feature = "testing"))]
#[doc = include_str!("../docs/tutorial.md")]
struct Tutorial;

/// The example of the guide to bundles.
#[cfg(all(doctest, feature = "start", feature = "generate"))]
#[doc = include_str!("../docs/bundles.md")]
struct Bundles;

#[cfg(doctest)]
#[doc = include_str!("../docs/recording.md")]
struct Recording;
