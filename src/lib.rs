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
//! # Recording
//!
//! Declare a [`Counter`], [`UpDownCounter`], [`Gauge`] or [`Histogram`] as a `static`, which
//! registers itself in [`Registry::global`] on first use, or create one from a [`Registry`].
//! Handles can be cloned and sent to other threads. A [`Timer`] measures a duration, [`group`] puts
//! several updates into the same snapshot, [`EnumFamily`] and [`Family`] provide labelled series,
//! and [`bundle!`] declares a struct of handles. [`catalogue`] contains ready-made bundles.
//!
//! Recording returns no errors and does not panic. It can allocate, make a system call or block in
//! these cases:
//!
//! - The first use of a `static` handle registers it. The first update on a thread acquires a
//!   shard, so it must not happen in a signal handler. The first timer calibrates the clock.
//! - The first write to a page of a shard causes a page fault, and a histogram value in a new
//!   power-of-two range can grow the shard with `mprotect`.
//! - [`Family::at`] takes a lock for label values that are new to the thread, and again after any
//!   series of the family has expired. A handle from [`Family::handle`] avoids the lookup.
//!
//! # Consistency
//!
//! A snapshot that [is complete](Snapshot::is_complete) is a consistent cut of all counters,
//! up-down counters and histograms:
//!
//! 1. It contains each thread's updates up to some point in that thread's execution, and none
//!    after it.
//! 2. If one update happens before another, even on a different thread, it does not contain the
//!    later update without the earlier one. For example, `finished` does not exceed `started`.
//! 3. It contains all updates of a [`group`] or none, and a histogram's count, sum and buckets
//!    describe the same observations.
//! 4. It contains every update that happened before the call that took it.
//!
//! In every snapshot, no update is counted twice, and counts do not decrease while their series
//! exists. A snapshot does not correspond to one instant of wall-clock time: of two concurrent
//! updates, it may contain either one without the other.
//!
//! The guarantee has these exceptions:
//!
//! - **Incomplete snapshots.** A cut waits for a thread that is inside an update or a group for at
//!   most the [cut timeout](EngineBuilder::cut_timeout). The engine then publishes the snapshot,
//!   marks it incomplete and [names the threads](Snapshot::stragglers). Preemption is enough to
//!   cause this, so it is common when busy threads outnumber CPUs. Points 1 to 4 do not hold for
//!   such a snapshot. The next complete snapshot contains the missing updates, but none follows
//!   [`Engine::stop`], so stop recording threads first.
//! - **Messages received inside a group.** A group's place in the order is fixed when it opens.
//!   Point 2 does not cover an update that the thread learns of while the group is open. Receive
//!   first, then open the group.
//! - **Gauges and state sets** are read after the cut and are not part of a group. They can be
//!   newer than the counters, and two of them can come from different moments.
//! - **Signal handlers.** The guarantee does not cover an update that interrupts another update on
//!   the same thread.
//! - **Exhausted limits.** An observation is lost, and counted as lost, if the system has no memory
//!   for its bucket. In a full [`Family`], an increment can go to the overflow series and the
//!   matching decrement to a new series.
//!
//! In the repository, `docs/concepts.md` explains the guarantee and `docs/verification.md`
//! describes how it is tested. The `shard` module of `tachometer-kernel` documents the protocol.
//!
//! # Cost
//!
//! On x86-64, the fast path of `Counter::inc` is a few loads and stores around one add to memory,
//! with no function call and no `lock` prefix. The time it takes depends mostly on whether that
//! memory is in the CPU's cache. `docs/performance.md` has the measurements.
//!
//! Each recording thread uses 16 bytes per counter and 640 bytes per histogram. At the default
//! precision, a histogram adds about 2 KiB per thread for each power-of-two range in which it has
//! seen values, and exemplars add more. The shard of a thread that exits passes to the next new
//! thread. Memory therefore grows with the peak number of recording threads and is not returned
//! when they exit.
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
//! The crate targets 64-bit Linux and uses the `membarrier` system call (Linux 4.14 or later). If
//! that call is unavailable at startup, every update executes a memory fence instead, which is
//! slower. [`barrier_mode`] and the `tachometer_info` series report which mode is in use.
//!
//! If a sandbox forbids `membarrier` after the process has started to use it, all later snapshots
//! are incomplete and idle series stop expiring. In such a process, select [`Mode::Fence`] with
//! [`ProcessSettings`] before the first update.

#![forbid(unsafe_code)]
#![warn(missing_docs)]

pub mod limits;

#[doc(inline)]
pub use tachometer_catalogue as catalogue;
#[cfg(feature = "config")]
#[doc(inline)]
pub use tachometer_config as config;
#[doc(inline)]
pub use tachometer_engine::declare;
#[doc(inline)]
pub use tachometer_facade as facade;
#[cfg(feature = "generate")]
#[doc(inline)]
pub use tachometer_generate as generate;
#[cfg(feature = "health")]
#[doc(inline)]
pub use tachometer_health as health;
#[cfg(feature = "history")]
#[doc(inline)]
pub use tachometer_history as history;
#[cfg(feature = "notify")]
#[doc(inline)]
pub use tachometer_notify as notify;
#[cfg(feature = "push")]
#[doc(inline)]
pub use tachometer_push as push;
#[cfg(feature = "promql")]
#[doc(inline)]
pub use tachometer_query as query;
#[cfg(feature = "rules")]
#[doc(inline)]
pub use tachometer_rules as rules;
#[cfg(feature = "http")]
#[doc(inline)]
pub use tachometer_serve as serve;
#[cfg(feature = "backend")]
#[doc(inline)]
pub use tachometer_serve::backend;
#[cfg(feature = "source")]
#[doc(inline)]
pub use tachometer_source as source;
#[cfg(feature = "testing")]
#[doc(inline)]
pub use tachometer_testing as testing;

#[doc(inline)]
pub use tachometer_engine::{
    Buckets, Budget, BundleField, Clock, Counter, CounterRef, Definition, Delta, Engine,
    EngineBuilder, EnumFamily, EnumLabels, Error, Exemplar, Family, Gauge, GaugeRef, Group,
    Histogram, HistogramRef, HistogramSnapshot, Kind, LabelEnum, Lookup, ManualClock, Metric,
    MetricBuilder, Mode, Moment, Precision, ProcessSettings, Registry, RegistrySettings, Rejected,
    SampledTimer, Sampler, SeriesView, Snapshot, Stamp, StateSet, Straggler, Timer, Unit,
    UpDownCounter, UpDownCounterRef, Value, WeakRegistry, barrier_mode, bundle, group, labels,
    prepare_thread,
};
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
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
