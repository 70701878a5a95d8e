//! An in-process metrics engine for programs that record in their hottest loops.
//!
//! Each thread updates its own copy of the counters and histograms, called a *shard*, normally
//! without a lock, an atomic read-modify-write or an allocation. A background thread merges the
//! shards into immutable [`Snapshot`]s. Exporters, queries and your own code read only snapshots.
//!
//! To serve `/metrics`, enable the `http` feature and bind a `Listener`. With the `start` feature,
//! `tachometer::start("127.0.0.1:9464")` also serves queries, alerts and a dashboard. The
//! example below needs no feature, so it starts an [`Engine`] and reads a snapshot itself:
//!
//! ```
//! use tachometer::{Counter, Engine, Timing};
//!
//! static JOBS: Counter = Counter::new("jobs_total", "Jobs done.");
//! static DURATION: Timing = Timing::new("job_duration_seconds", "Time per job.");
//!
//! let engine = Engine::builder().start()?; // one background thread, a snapshot every second
//! let timer = DURATION.start();
//! // … the hot loop …
//! timer.stop();
//! JOBS.inc();
//! let now = engine.refresh(); // takes a new snapshot
//! assert_eq!(now.counter("jobs_total")?, 1);
//! println!("p99 {:?}", now.histogram("job_duration_seconds")?.quantile_duration(0.99));
//! # Ok::<(), tachometer::Error>(())
//! ```
//!
//! # What most programs need
//!
//! | To | Use |
//! |---|---|
//! | Count events | [`Counter`] |
//! | Count work in progress | [`UpDownCounter`] |
//! | Report a current value | [`IntGauge`], or [`Gauge`] for fractions |
//! | Measure durations | [`Timing`] |
//! | Measure sizes | [`Histogram`] |
//! | Add labels to any of these | [`FamilyOf`] |
//!
//! Each of these can be a `static`, a field of a struct with `#[derive(Metrics)]`, or a value from
//! [`Registry::metric`]. Then:
//!
//! | Next | Use |
//! |---|---|
//! | Serve metrics, alerts and a dashboard | [`start`], which returns a [`Monitor`] |
//! | Keep a thread's updates off the slow paths | [`prepare_thread`] |
//! | Read metrics in the program | [`Engine`] and [`Snapshot`] |
//!
//! For a Raft cluster, add an adapter from [`facade`].
//!
//! # Everything else, by purpose
//!
//! | Purpose | Items |
//! |---|---|
//! | More types of metric | [`PeakGauge`], [`StateSet`], [`Summary`], [`FloatCounter`], [`FloatHistogram`] |
//! | Options of a metric | [`MetricBuilder`], [`Unit`], [`Buckets`], [`exponential_buckets`], [`linear_buckets`], [`powf_buckets`], [`Precision`], [`Combine`], [`SummarySettings`] |
//! | Labels | [`Labels`](trait@Labels), [`Displayed`], [`LookupOf`] |
//! | Labels that need no hashing | [`labels!`], [`EnumFamily`], [`LabelEnum`], [`EnumLabels`] |
//! | Borrowed handles | [`CounterRef`], [`UpDownCounterRef`], [`GaugeRef`], [`HistogramRef`] |
//! | Timers, guards and sampling | [`Stopwatch`], [`OwnedTimer`], [`GaugeGuard`], [`Stamp`], [`SampledTimer`], [`Sampler`] |
//! | Slow and stuck operations | [`Stages`], [`StageTimer`], [`SlowOperation`], [`Operations`], [`Operation`] |
//! | Updates that belong together | [`group`], [`Group`], [`Straggler`] |
//! | Bundles of metrics, panels and alerts | [`bundle!`], [`Unregister`], [`declare`], [`catalogue`] |
//! | Registries | [`RegistrySettings`], [`WeakRegistry`], [`Collector`], [`Collection`], [`Rejected`], [`Error`] |
//! | Settings and limits | [`EngineBuilder`], [`Peaks`], [`Budget`], [`ProcessSettings`], [`barrier_mode`], [`Mode`], [`limits`] |
//! | Contents of a snapshot | [`SeriesView`], [`Value`], [`Definition`], [`Kind`], [`HistogramSnapshot`], [`ExplicitBuckets`], [`Exemplar`], [`Delta`] |
//! | Formats for scraping | [`TextEncoder`], [`OpenMetricsEncoder`], [`ProtobufEncoder`], [`ClientLibrary`] |
//! | Other formats | [`OtlpEncoder`], [`Temporality`], [`StatsdEncoder`], [`GraphiteEncoder`], [`InfluxEncoder`], [`CsvEncoder`], [`Encoder`], [`Sink`], [`Datagrams`] |
//! | Time in tests and simulations | [`ManualClock`], [`Clock`], [`Moment`], [`TimerClock`] |
//!
//! The remaining items need a feature, and most are in a module of their own:
//!
//! | Purpose | Feature | Items |
//! |---|---|---|
//! | Structs of metrics | `derive` | `Metrics`, `global!`, `Global`, `#[derive(Labels)]` |
//! | Starting with options | `start`, `config` | `MonitorBuilder`, `start_from_file`, `StartError`, `config` |
//! | Serving HTTP | `http` | `Listener`, `ListenerBuilder`, `serve` |
//! | Exporting fewer series | `sums` | `Worst`, and the filters and sums of `ListenerBuilder` |
//! | History and PromQL | `history`, `promql` | `History`, `history`, `query` |
//! | Alerts and health | `rules`, `notify`, `health` | `rules`, `notify`, `Health`, `health` |
//! | Pushing | `push`, `remote-write` | `Pusher`, `Target`, `push`, `RemoteWrite…` |
//! | Reading other processes and servers | `source`, `backend` | `source`, `Backend`, `backend` |
//! | JSON and HDR logs | `json` | `Json…`, `HdrInterval` |
//! | Files for Prometheus and Grafana | `generate` | `generate` |
//! | Testing | `testing` | `testing` |
//!
//! The feature `json` enables the items that are marked `hdr-v2`, and `config` or `rules` those
//! marked `thresholds`. Paths under `docs/` name pages of the [manual].
//!
//! # Recording
//!
//! A `static` metric registers itself in [`Registry::global`] on first use. If each instance of a
//! component needs its own series, call [`Registry::metric`] on a [scope](Registry::scope) instead,
//! and [unregister](Registry::unregister) the scope when the component goes away.
//!
//! Handles can be cloned and sent to other threads. Recording returns no errors and does not panic.
//! After [`prepare_thread`], updating an existing series takes no lock, does not allocate and makes
//! no system call. Other cases, such as the first use of a `static` handle or of a set of label
//! values, can lock and allocate. [`docs/engine/recording.md`] lists these slow paths.
//!
//! # Consistency
//!
//! A snapshot that [is complete](Snapshot::is_complete) is a *consistent cut* of the counters,
//! gauges and histograms that the program records. If one update happens before another, even on a
//! different thread, the snapshot does not contain the later one without the earlier one. It also
//! contains all updates of a [`group`] or none.
//!
//! The guarantee does not cover peak gauges, or values that come from callbacks, other
//! libraries' registries or other processes. It has further exceptions, such as messages that are
//! sent inside a group. A thread that blocks inside a group makes snapshots incomplete.
//! [`docs/start/concepts.md`] states the guarantee and all of its exceptions.
//!
//! # Cost
//!
//! On x86-64, the fast path of `Counter::inc` is a few loads and stores around one add to memory,
//! with no function call and no `lock` prefix. The time it takes depends mostly on whether that
//! memory is in the CPU's cache. [`docs/project/performance.md`] has the measurements, and [`docs/operating/resources.md`]
//! describes the memory that handles and shards use.
//!
//! # Limits
//!
//! [`limits`] lists the engine's limits, what happens when each is reached, and where that is
//! reported.
//!
//! # Fork
//!
//! In a forked child, all metrics start from zero, including gauges, and no operations are in
//! progress. Inherited guards subtract nothing. The child's updates do not reach the parent. Engines inherited from the parent do
//! nothing in the child. It can record, register metrics and start its own engine, which calls the
//! inherited collectors. It must not use inherited snapshots, exporters or Raft adapters, or a lock
//! of your own that a callback may have held.
//!
//! `fork` waits while another thread registers a metric or reads the totals. It also waits while
//! one of tachometer's threads starts or ends, for about a second at most, and logs a timeout. It
//! never waits for a callback of yours. Do not fork while a thread of your own starts or ends: the
//! standard library then holds a lock without which the child cannot start threads.
//!
//! # Special contexts
//!
//! | Context | Behaviour |
//! |---|---|
//! | Global allocator | Every kind of handle works. If the engine allocates while it holds one of its locks, the allocator's updates may be dropped or counted in a family's overflow series. Create handles from a [`Registry`] outside the allocator. An allocator that has fork handlers must install them by its first allocation, as jemalloc does. |
//! | Panic hook or thread-local destructor | Updates are counted. |
//! | Signal handler | Updates of existing series are counted, even if the handler interrupts another update. Do not register a metric, use new label values or exceed the capacity of an [`Operations`] in a handler. Call [`prepare_thread`] first: in a process with more than 32 `pthread` keys, a thread's first update can allocate. |
//! | Locked memory (`mlockall`) or strict overcommit | Only the writable part of each reservation is locked or committed. That part grows with the number of series. [`prepare_thread`] makes enough shared storage writable for every possible histogram bucket. |
//!
//! # Platforms
//!
//! The crate needs a target with 64-bit atomics; [`docs/start/features.md`] says which have been tested.
//! It uses the `membarrier` system call (Linux 4.14 or later) or the system's equivalent. If
//! that call is unavailable at startup, every update executes a memory fence instead, which is
//! slower. [`barrier_mode`] and the `tachometer_info` series report which mode is in use.
//!
//! If a sandbox forbids `membarrier` later, the process switches to fences and logs a warning.
//! Snapshots stay consistent. [`barrier_mode`] reports the change, but `tachometer_info` keeps the
//! mode that was in use when the engine started.
//!
//! wasm32 and 32-bit targets use a portable back end. It gives the same consistency guarantee, but
//! it is slower, and an update can allocate even on a prepared thread.
//!
//! # Reading the source
//!
//! Apart from `Monitor`, this crate contains only documentation and re-exports. The hot path, from
//! [`Counter::inc`] to the addition in memory, is in three files of the repository:
//!
//! 1. `crates/engine/src/record/methods.rs` has the method, whose handle passes the counter's
//!    position in the shards to the `kernel` crate.
//! 2. `crates/kernel/src/record/fast.rs` marks the thread as updating, and checks that the
//!    shard's current buffer accepts updates.
//! 3. `crates/kernel/src/buffer/scalars.rs` adds to the counter in that buffer.
//!
//! `crates/kernel/src/lib.rs` describes how a consistent cut is taken. [`docs/project/architecture.md`]
//! describes the other crates, and [`docs/project/verification.md`] explains how they are tested.
//!
#![cfg_attr(feature = "start", doc = "[`start`]: start()")]
#![cfg_attr(not(feature = "start"), doc = manual_link!("`start`", "operating/configuration"))]
#![cfg_attr(not(feature = "start"), doc = manual_link!("`Monitor`", "operating/configuration"))]
#![doc = manual_link!("manual", "README")]
#![doc = manual_link!("`docs/project/architecture.md`", "project/architecture")]
#![doc = manual_link!("`docs/start/concepts.md`", "start/concepts")]
#![doc = manual_link!("`docs/operating/resources.md`", "operating/resources")]
#![doc = manual_link!("`docs/project/performance.md`", "project/performance")]
#![doc = manual_link!("`docs/start/features.md`", "start/features")]
#![doc = manual_link!("`docs/engine/recording.md`", "engine/recording")]
#![doc = manual_link!("`docs/project/verification.md`", "project/verification")]
#![cfg_attr(docsrs, feature(doc_cfg))]
#![forbid(unsafe_code)]
#![warn(missing_docs)]

/// Defines the target of a link to a page of the manual, at this release's tag.
#[cfg(docsrs)]
macro_rules! manual_link {
    ($label:literal, $page:literal) => {
        concat!(
            "[",
            $label,
            "]: ",
            env!("CARGO_PKG_REPOSITORY"),
            "/blob/v",
            env!("CARGO_PKG_VERSION"),
            "/docs/",
            $page,
            ".md"
        )
    };
}
/// Defines the target of a link to a page of the manual, in the checkout.
#[cfg(not(docsrs))]
macro_rules! manual_link {
    ($label:literal, $page:literal) => {
        concat!("[", $label, "]: <", env!("CARGO_MANIFEST_DIR"), "/docs/", $page, ".md>")
    };
}
use manual_link;

pub mod facade;
#[cfg(feature = "generate")]
pub mod generate;
#[cfg(feature = "health")]
pub mod health;
#[cfg(feature = "history")]
pub mod history;
pub mod limits;
#[cfg(feature = "start")]
mod monitor;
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

#[cfg(feature = "start")]
pub use monitor::{Monitor, MonitorBuilder, StartError, start, start_from_file};
#[cfg(feature = "health")]
#[doc(inline)]
pub use tachometer_alerting::health::Health;
#[cfg(feature = "derive")]
#[doc(hidden)]
pub use tachometer_derive::__discard;
#[cfg(feature = "derive")]
#[doc(inline)]
pub use tachometer_derive::{Labels, Metrics};
#[cfg(feature = "derive")]
#[doc(hidden)]
pub use tachometer_engine::__derive;
#[cfg(feature = "json")]
#[doc(inline)]
pub use tachometer_engine::HdrInterval;
#[cfg(feature = "sums")]
#[doc(inline)]
pub use tachometer_engine::Worst;
#[doc(inline)]
pub use tachometer_engine::{
    Buckets, Budget, Clock, Collection, Collector, Combine, Counter, CounterRef, Definition, Delta,
    Displayed, Engine, EngineBuilder, EnumFamily, EnumLabels, Error, Exemplar, ExplicitBuckets,
    FamilyOf, FloatCounter, FloatHistogram, Gauge, GaugeGuard, GaugeRef, Group, Histogram,
    HistogramRef, HistogramSnapshot, IntGauge, IntHistogram, Kind, LabelEnum, Labels, LookupOf,
    ManualClock, Metric, MetricBuilder, Mode, Moment, Operation, Operations, OwnedTimer, PeakGauge,
    Peaks, Precision, ProcessSettings, Registry, RegistrySettings, Rejected, SampledTimer, Sampler,
    SeriesView, SlowOperation, Snapshot, StageTimer, Stages, Stamp, StateSet, Stopwatch, Straggler,
    Summary, SummarySettings, TimerClock, Timing, Unit, Unregister, UpDownCounter,
    UpDownCounterRef, Value, WeakRegistry, barrier_mode, bundle, exponential_buckets, group,
    labels, linear_buckets, powf_buckets, prepare_thread,
};
#[cfg(feature = "derive")]
#[doc(inline)]
pub use tachometer_engine::{Global, Metrics, global};
#[doc(inline)]
pub use tachometer_export::{
    ClientLibrary, CsvEncoder, Datagrams, Encoder, GraphiteEncoder, InfluxEncoder,
    OpenMetricsEncoder, OtlpEncoder, ProtobufEncoder, Sink, StatsdEncoder, Temporality,
    TextEncoder,
};
#[cfg(feature = "json")]
#[doc(inline)]
pub use tachometer_export::{JsonEncoder, JsonFamily, JsonSeries, JsonSnapshot, JsonValue};
#[cfg(feature = "remote-write")]
#[doc(inline)]
pub use tachometer_export::{
    RemoteWriteAnswer, RemoteWriteEncoder, RemoteWriteRequests, RemoteWriteVersion,
};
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
#[cfg(all(doctest, feature = "start"))]
#[doc = include_str!("../README.md")]
struct Readme;

#[cfg(all(doctest, feature = "start"))]
#[doc = include_str!("../docs/operating/configuration.md")]
struct Starting;

#[cfg(all(doctest, feature = "start", feature = "generate"))]
#[doc = include_str!("../docs/monitoring/alerts.md")]
struct Alerts;

#[cfg(doctest)]
#[doc = include_str!("../docs/engine/recording.md")]
struct Recording;

#[cfg(all(doctest, feature = "derive"))]
#[doc = include_str!("../docs/engine/labels.md")]
struct Families;

#[cfg(all(doctest, feature = "derive", feature = "http", feature = "metrics"))]
#[doc = include_str!("../docs/start/migrating.md")]
struct Migration;

#[cfg(all(
    doctest,
    feature = "metrics",
    feature = "opentelemetry",
    feature = "process",
    feature = "source",
    feature = "tokio",
    feature = "tracing"
))]
#[doc = include_str!("../docs/engine/other-libraries.md")]
struct Adapters;

#[cfg(all(doctest, feature = "http"))]
#[doc = include_str!("../docs/engine/exporting.md")]
struct Serving;

#[cfg(all(doctest, feature = "push", feature = "remote-write", feature = "tls"))]
#[doc = include_str!("../docs/engine/pushing.md")]
struct Pushing;

#[cfg(doctest)]
#[doc = include_str!("../docs/consensus/paging.md")]
struct Canaries;

#[cfg(all(doctest, feature = "json", feature = "testing"))]
#[doc = include_str!("../docs/engine/testing.md")]
struct Testing;

#[cfg(all(doctest, feature = "start", feature = "consensus"))]
#[doc = include_str!("../docs/consensus/raft.md")]
struct Raft;

#[cfg(all(doctest, feature = "start", feature = "consensus"))]
#[doc = include_str!("../docs/consensus/bft.md")]
struct Bft;

#[cfg(all(doctest, feature = "consensus"))]
#[doc = include_str!("../docs/consensus/groups.md")]
struct ManyGroups;
