//! The engine's own metrics: what it costs, what it waited for, and how often it met a limit.
//!
//! Recorded through the same handles as everything else, into the engine's registry. What the aggregator learns while it
//! makes a generation is therefore in the next one.

use crate::budget::memory::{Kept, Memory};
use crate::budget::processor::{KINDS, Processor, Work};
use crate::declare::{Bundle, Label};
use crate::degraded::{Degradation, Part};
use crate::limits::{STRAGGLER_SERIES, STRAGGLER_SERIES_IDLE};
use crate::record::clock;
use crate::registry::{Registry, Unit};
use crate::{
    BundleField, Counter, EnumFamily, Error, Family, Gauge, Histogram, Kind, LabelEnum as _,
    MetricBuilder,
};
use std::time::Duration;
use tachometer_kernel::Usage;
use tachometer_kernel::cut::Cut;
use tachometer_kernel::sync::barrier;

/// What every engine that records its own metrics has.
const GENERATIONS: &str = "tachometer_generations_total";

crate::bundle! {
    /// Metrics that the engine records about itself.
    pub(crate) struct OwnMetrics("tachometer_") {
        "Engine":
        /// Information about how the engine is running; always 1.
        info: Info = "info",
            label("barrier", barrier::mode().name()),
            label("clock", clock::name()),
            label("version", env!("CARGO_PKG_VERSION"));
        /// Updates that used shared storage because a shard was full or the thread had no shard.
        overflow_records: Statistic<OVERFLOW_RECORDS> = "overflow_records_total";
        /// Updates sent to an overflow series because the family was full or a label value was too
        /// long.
        overflow_series: Statistic<OVERFLOW_SERIES> = "overflow_series_records_total";
        /// Exemplars dropped because a shard was full or the thread had no shard. Their values were
        /// still recorded.
        dropped_exemplars: Statistic<DROPPED_EXEMPLARS> = "dropped_exemplars_total";
        /// Histogram observations lost because the system was out of memory.
        lost_records: Statistic<LOST_RECORDS> = "lost_records_total";
        /// Snapshots published.
        generations: Counter = "generations_total";
        /// Snapshots published after the wait for a thread to finish an update timed out.
        incomplete: Counter = "incomplete_cuts_total";
        /// Shards read while a thread was in the middle of an update.
        moving: Counter = "moving_shards_total";
        /// How long a thread has delayed snapshots with an unfinished update or an open group, by
        /// thread name; 0 once it continues.
        stragglers: Family<Gauge, 1> = "straggler_seconds",
            unit(Unit::Seconds), keys(["thread"]), limit(STRAGGLER_SERIES), expire_after(STRAGGLER_SERIES_IDLE);
        /// Intervals skipped because the aggregator was too late to take a snapshot.
        dropped_ticks: Counter = "dropped_ticks_total";
        /// Jumps of the system clock. The engine's clock follows a jump only if it lasts.
        clock_jumps: Counter = "clock_jumps_total";
        /// How far the system clock is ahead of the engine's clock.
        clock_off: Gauge = "clock_off_seconds", unit(Unit::Seconds);
        /// CPU time used by the threads of all engines in the process.
        spent: EnumFamily<Counter, Work> = "processor_seconds_total", unit(Unit::Nanoseconds);
        /// Memory used by the histories, queues and requests of all engines in the process.
        kept: EnumFamily<Gauge, Kept> = "kept_bytes", unit(Unit::Bytes);
        /// Panics in gauge callbacks, whose gauges then show NaN, and in callbacks that run before
        /// snapshots.
        callback_panics: Counter = "callback_panics_total";
        /// Problems that degrade monitoring: data is dropped, or rules cannot be evaluated. `/health` describes them.
        degradations: EnumFamily<Gauge, Part> = "degradations";
        /// Time that a snapshot waited for threads to finish their updates.
        wait: Histogram = "cut_wait_seconds", unit(Unit::Nanoseconds);
        /// Time to take, merge and publish one snapshot.
        generation: Histogram = "generation_seconds", unit(Unit::Nanoseconds);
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
        rejected: Gauge = "rejected_registrations";
    }
}

/// Returns the declarations of the engine's own metrics.
pub fn declarations() -> Vec<Bundle> {
    vec![OwnMetrics::declaration()]
}

/// The field of an info metric: nothing is recorded through it.
#[derive(Clone, Debug)]
pub(crate) struct Info;

impl BundleField for Info {
    const KIND: Kind = Kind::Info;
    fn labels(_: &[String]) -> Vec<Label> {
        Vec::new()
    }
    fn register(metric: MetricBuilder<'_>) -> Result<Self, Error> {
        metric.info().map(|()| Info)
    }
}

/// The statistics of the process. A type cannot be generic over an enum, so [`Statistic`] takes an index.
const STATISTICS: [tachometer_kernel::Statistic; 4] = {
    use tachometer_kernel::Statistic::{
        DroppedExemplars, LostRecords, OverflowRecords, OverflowSeries,
    };
    [OverflowRecords, OverflowSeries, DroppedExemplars, LostRecords]
};
const OVERFLOW_RECORDS: usize = 0;
const OVERFLOW_SERIES: usize = 1;
const DROPPED_EXEMPLARS: usize = 2;
const LOST_RECORDS: usize = 3;

/// The field of a counter that shows one of the [`STATISTICS`].
#[derive(Clone, Debug)]
pub(crate) struct Statistic<const INDEX: usize>;

impl<const INDEX: usize> BundleField for Statistic<INDEX> {
    const KIND: Kind = Kind::Counter;
    fn labels(_: &[String]) -> Vec<Label> {
        Vec::new()
    }
    fn register(metric: MetricBuilder<'_>) -> Result<Self, Error> {
        metric.statistic(STATISTICS[INDEX]).map(|()| Statistic)
    }
}

/// Calls `register` if an engine records its own metrics in `registry`, so that a component can add its own.
///
/// # Errors
/// Returns the error of `register`.
pub fn register_own_metrics<B>(
    registry: &Registry,
    register: impl FnOnce(&Registry) -> Result<B, Error>,
) -> Result<Option<B>, Error> {
    let is_on = {
        let _setup = tachometer_kernel::locks::setup();
        registry.inner.lock().families.contains_key(GENERATIONS)
    };
    is_on.then(|| register(registry)).transpose()
}

impl OwnMetrics {
    /// After a generation.
    pub(crate) fn record(&self, cut: &Cut, took: Duration, series: usize, rejected: usize) {
        self.generations.inc();
        self.incomplete.add(u64::from(!cut.is_complete()));
        self.moving.add(cut.moving as u64);
        self.wait.record_duration(cut.waited);
        self.generation.record_duration(took);
        let usage = Usage::now();
        self.shards.set(usage.shards as f64);
        self.shards_in_use.set(usage.owned as f64);
        self.shards_read.set(cut.read as f64);
        self.arena_bytes.set(usage.reserved_bytes as f64);
        self.series.set(series as f64);
        self.rejected.set(rejected as f64);
    }

    /// For how long threads of this name have held snapshots up.
    pub(crate) fn straggler(&self, name: &str) -> Gauge {
        self.stragglers.handle([name])
    }

    pub(crate) fn drop_ticks(&self, ticks: u64) {
        self.dropped_ticks.add(ticks);
    }

    /// After jumps of the wall's clock, of which `known` were counted; and how many seconds it is off.
    pub(crate) fn clock(&self, (jumps, off): (u64, f64), known: u64) {
        self.clock_jumps.add(jumps - known);
        self.clock_off.set(off);
    }

    /// What all engines of the process take of it; `known` of the processor time was counted before.
    pub(crate) fn budget(&self, known: &mut [Duration; KINDS]) {
        for (known, (work, spent, _)) in known.iter_mut().zip(Processor::now().work) {
            let more = spent.saturating_sub(std::mem::replace(known, spent));
            self.spent.at(work).add(more.as_nanos() as u64);
        }
        for (part, bytes, _) in Memory::now().parts {
            self.kept.at(part).set(bytes as f64);
        }
    }

    pub(crate) fn degraded(&self, all: &[Degradation]) {
        for &part in Part::ALL {
            self.degradations
                .at(part)
                .set(all.iter().filter(|one| one.part == part).count() as f64);
        }
    }

    pub(crate) fn panicked(&self, callbacks: u64) {
        self.callback_panics.add(callbacks);
    }
}

/// Adds the `labels` of the scope that a component registers `bundle` in to every series of the declaration.
pub fn in_scope(mut bundle: Bundle, labels: &[&str]) -> Bundle {
    bundle.series.iter_mut().for_each(|series| series.scoped(labels));
    bundle
}
