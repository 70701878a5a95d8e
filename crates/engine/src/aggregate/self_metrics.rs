//! The engine's self-monitoring metrics: its cost, its waits, and how often it reached a limit.
//!
//! They are recorded through ordinary handles in the engine's registry, so values measured while a
//! snapshot is built appear in the next snapshot.
//!
//! A snapshot begins with a cut, which reads the storage (the shard) of each recording thread.

use crate::budget::cpu::{CpuUsage, WORK_KINDS, Work};
use crate::budget::memory::{MemoryPart, MemoryUsage};
use crate::declaration::{Bundle, Label};
use crate::degraded::{Degradation, Part};
use crate::limits::{STRAGGLER_SERIES, STRAGGLER_SERIES_IDLE};
use crate::record::bundle::BundleField;
use crate::registry::{Registry, is_registered};
use crate::time::clock;
use crate::{
    Buckets, Counter, EnumFamily, Error, FamilyOf, Gauge, Histogram, Kind, LabelEnum as _,
    MetricBuilder, Snapshot, Straggler, Unit,
};
use std::time::Duration;
use tachometer_kernel::Statistic::{
    DroppedExemplars, LostRecords, OverflowRecords, OverflowSeries,
};
use tachometer_kernel::cut::Cut;
use tachometer_kernel::sync::barrier;
use tachometer_kernel::{Statistic, Usage};
use tachometer_support::map::Map;

/// A metric whose presence shows that self-monitoring is enabled.
const SNAPSHOTS_METRIC: &str = "tachometer_generations_total";

/// The exported bounds of tachometer's own histograms of work within the process.
///
/// Each bound is a series in the scrapes of every program, so there are few. The histograms keep
/// their full precision in the process, in a fleet and as native histograms.
pub const WORK_BUCKETS: Buckets = Buckets::Fixed(&[0.001, 0.01, 0.1]);
/// Like [`WORK_BUCKETS`], for exchanges with other programs.
pub const EXCHANGE_BUCKETS: Buckets = Buckets::Fixed(&[0.05, 0.5, 5.0]);

crate::bundle! {
    /// Metrics that the engine records about itself.
    pub(crate) struct SelfMetrics("tachometer_") {
        "Engine":
        /// Information about how the engine is running; always 1.
        info: Info = "info",
            label("barrier", barrier::mode().name()),
            label("clock", clock::name()),
            label("version", env!("CARGO_PKG_VERSION"));
        /// Updates that used shared storage because a shard was full or the thread had no shard.
        overflow_records: StatisticCounter<OVERFLOW_RECORDS> = "overflow_records_total";
        /// Updates sent to an overflow series, or dropped, because the family was full or a label value was too
        /// long.
        overflow_series: StatisticCounter<OVERFLOW_SERIES> = "overflow_series_records_total";
        /// Exemplars dropped because a shard was full or the thread had no shard. Their values were
        /// still recorded.
        dropped_exemplars: StatisticCounter<DROPPED_EXEMPLARS> = "dropped_exemplars_total";
        /// Histogram observations lost because the system was out of memory.
        lost_records: StatisticCounter<LOST_RECORDS> = "lost_records_total";
        /// Snapshots published.
        snapshots: Counter = "generations_total";
        /// Snapshots published after the wait for a thread to finish an update timed out.
        incomplete_cuts: Counter = "incomplete_cuts_total";
        /// Shards read while a thread was in the middle of an update.
        straggling_shards: Counter = "moving_shards_total";
        /// How long a thread has delayed snapshots with an unfinished update or an open group, by
        /// thread name; 0 once it continues.
        stragglers: FamilyOf<Gauge, [String; 1]> = "straggler_seconds",
            unit(Unit::Seconds), keys(["thread"]), limit(STRAGGLER_SERIES), expire_after(STRAGGLER_SERIES_IDLE);
        /// Intervals skipped because the aggregator was too late to take a snapshot.
        pub(super) missed_intervals: Counter = "dropped_ticks_total";
        /// Jumps of the system clock. The engine's clock follows a jump only if it lasts.
        pub(super) clock_jumps: Counter = "clock_jumps_total";
        /// How far the system clock is ahead of the engine's clock.
        pub(super) clock_offset: Gauge = "clock_off_seconds", unit(Unit::Seconds);
        /// CPU time used by the threads of all engines in the process.
        cpu_time: EnumFamily<Counter, Work> = "processor_seconds_total", unit(Unit::Nanoseconds);
        /// Memory used by the histories, queues and requests of all engines in the process.
        memory_bytes: EnumFamily<Gauge, MemoryPart> = "kept_bytes", unit(Unit::Bytes);
        /// Panics in gauge callbacks, whose gauges then show NaN, and in callbacks that run before
        /// snapshots.
        pub(super) callback_panics: Counter = "callback_panics_total";
        /// Problems that degrade monitoring: data is dropped, or rules cannot be evaluated. `/health` describes them.
        degradations: EnumFamily<Gauge, Part> = "degradations";
        /// Time that a snapshot waited for threads to finish their updates.
        cut_wait: Histogram = "cut_wait_seconds", unit(Unit::Nanoseconds), buckets(WORK_BUCKETS);
        /// Time to take, merge and publish one snapshot.
        snapshot_duration: Histogram = "generation_seconds", unit(Unit::Nanoseconds), buckets(WORK_BUCKETS);
        /// Allocated shards, which is the peak number of concurrent recording threads.
        shards: Gauge = "shards";
        /// Shards currently owned by a thread.
        shards_in_use: Gauge = "shards_in_use";
        /// Shards that the last snapshot had to read; the others were idle.
        shards_read: Gauge = "shards_read";
        /// Address space reserved for shards.
        arena_bytes: Gauge = "arena_bytes", unit(Unit::Bytes);
        /// Series in this registry.
        series: Gauge = "series";
        /// Static handles that could not be registered; see tachometer_rejected_records_total.
        rejected_registrations: Gauge = "rejected_registrations";
    }
}

/// Returns the declarations of the engine's own metrics.
pub fn declarations() -> Vec<Bundle> {
    vec![SelfMetrics::declaration()]
}

/// The bundle field of an info metric. Its value is constant, so there is no handle to store.
#[derive(Clone, Debug)]
pub(crate) struct Info;

impl BundleField for Info {
    const KIND: Kind = Kind::Info;
    fn labels(_: &[String]) -> Vec<Label> {
        Vec::new()
    }
    fn from_builder(metric: MetricBuilder<'_>) -> Result<Self, Error> {
        metric.info().map(|()| Info)
    }
}

impl SelfMetrics {
    /// If `registry` has a `tachometer_info` that names the CPU's counter, replaces it with one that
    /// names the clock in use.
    pub(crate) fn replace_clock_in_info(registry: &Registry) {
        const NAME: &str = "tachometer_info";
        for mode in [barrier::Mode::Membarrier, barrier::Mode::Fence] {
            let version = env!("CARGO_PKG_VERSION");
            let labels = |clock| [("barrier", mode.name()), ("clock", clock), ("version", version)];
            if registry.unregister_series(NAME, &labels(clock::COUNTER_NAME))
                && let Some(info) = Self::declaration().series.iter().find(|it| it.name() == "info")
            {
                // This fails only at the limit on series, which is reported where it is reached.
                let _ = registry.info(NAME, info.help(), labels(clock::name()));
            }
        }
    }
}

/// The process-wide statistics. A type cannot be generic over an enum value, so
/// [`StatisticCounter`] takes an index.
const STATISTICS: [Statistic; 4] = [OverflowRecords, OverflowSeries, DroppedExemplars, LostRecords];
const OVERFLOW_RECORDS: usize = 0;
const OVERFLOW_SERIES: usize = 1;
const DROPPED_EXEMPLARS: usize = 2;
const LOST_RECORDS: usize = 3;

/// The bundle field of a counter that exports one of the [`STATISTICS`].
#[derive(Clone, Debug)]
pub(crate) struct StatisticCounter<const INDEX: usize>;

impl<const INDEX: usize> BundleField for StatisticCounter<INDEX> {
    const KIND: Kind = Kind::Counter;
    fn labels(_: &[String]) -> Vec<Label> {
        Vec::new()
    }
    fn from_builder(metric: MetricBuilder<'_>) -> Result<Self, Error> {
        metric.statistic(STATISTICS[INDEX]).map(|()| StatisticCounter)
    }
}

/// Registers a component's self-monitoring metrics by calling `register`. Returns `None` without
/// calling it if no engine records its own metrics in `registry`.
///
/// # Errors
/// Returns the error of `register`.
pub fn register_self_metrics<B>(
    registry: &Registry,
    register: impl FnOnce(&Registry) -> Result<B, Error>,
) -> Result<Option<B>, Error> {
    is_registered(registry, SNAPSHOTS_METRIC).then(|| register(registry)).transpose()
}

impl SelfMetrics {
    /// Records the cost and size of a snapshot.
    pub(crate) fn record_snapshot(&self, snapshot: &Snapshot, cut: &Cut, elapsed: Duration) {
        self.snapshots.inc();
        self.incomplete_cuts.add(u64::from(!cut.is_complete()));
        self.straggling_shards.add(cut.stragglers as u64);
        self.cut_wait.record_duration(cut.waited);
        self.snapshot_duration.record_duration(elapsed);
        let usage = Usage::now();
        self.shards.set(usage.shards as f64);
        self.shards_in_use.set(usage.owned as f64);
        self.shards_read.set(cut.buffers_read as f64);
        self.arena_bytes.set(usage.reserved_bytes as f64);
        self.series.set(snapshot.len() as f64);
        self.rejected_registrations.set(snapshot.rejected_records().len() as f64);
    }

    /// Records the stragglers, which are the threads that made the cut time out.
    ///
    /// A straggler's gauge shows its total delay, including the time that this cut has `waited`.
    /// The gauge is reset once the thread has resumed. `gauges` keeps the non-zero gauges between
    /// calls, by thread name.
    pub(crate) fn record_stragglers(
        &self,
        snapshot: &Snapshot,
        waited: Duration,
        gauges: &mut Map<String, Gauge>,
    ) {
        let last_gauges = std::mem::take(gauges);
        for gauge in last_gauges.values() {
            gauge.set(0.0);
        }
        // Threads with the same name share a gauge. Visit the oldest straggler last, so that the
        // gauge shows the longest delay.
        for Straggler { name, since, .. } in snapshot.stragglers().iter().rev() {
            let gauge =
                last_gauges.get(name).cloned().unwrap_or_else(|| self.stragglers.handle([name]));
            gauge.set((snapshot.elapsed().saturating_sub(*since) + waited).as_secs_f64());
            gauges.insert(name.clone(), gauge);
        }
    }

    /// Records the CPU time and memory of all engines in the process. `recorded` is the CPU time
    /// that has already been recorded for each kind of work, and is updated to the new totals.
    pub(crate) fn record_usage(&self, recorded: &mut [Duration; WORK_KINDS]) {
        for (recorded, (work, spent, _)) in recorded.iter_mut().zip(CpuUsage::now().work) {
            let increase = spent.saturating_sub(std::mem::replace(recorded, spent));
            self.cpu_time.at(work).add(increase.as_nanos() as u64);
        }
        for (part, bytes, _) in MemoryUsage::now().parts {
            self.memory_bytes.at(part).set(bytes as f64);
        }
    }

    pub(crate) fn record_degradations(&self, degradations: &[Degradation]) {
        for &part in Part::ALL {
            let count = degradations.iter().filter(|problem| problem.part == part).count();
            self.degradations.at(part).set(count as f64);
        }
    }
}

/// Adds the label names `labels` to every series of `bundle`. Use this for a bundle that is
/// registered in a scoped registry, so that its declaration lists the scope's labels too.
pub fn in_scope(mut bundle: Bundle, labels: &[&str]) -> Bundle {
    for series in bundle.series.iter_mut() {
        series.add_scope_labels(labels);
    }
    bundle
}
