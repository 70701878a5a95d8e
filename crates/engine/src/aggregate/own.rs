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
    /// What the engine and the crates around it record of themselves.
    pub(crate) struct OwnMetrics("tachometer_") {
        "Engine":
        /// How the engine runs here; always 1.
        info: Info = "info",
            label("barrier", barrier::mode().name()),
            label("clock", clock::name()),
            label("version", env!("CARGO_PKG_VERSION"));
        /// Records that went to shared cells: a full arena, or a thread without a shard.
        overflow_records: Statistic<OVERFLOW_RECORDS> = "overflow_records_total";
        /// Records of full families, or with a label value that is too long.
        overflow_series: Statistic<OVERFLOW_SERIES> = "overflow_series_records_total";
        /// Exemplars without a place: a full arena, or a thread without a shard. Their values were recorded.
        dropped_exemplars: Statistic<DROPPED_EXEMPLARS> = "dropped_exemplars_total";
        /// Records of histograms for which the system had no memory.
        lost_records: Statistic<LOST_RECORDS> = "lost_records_total";
        /// Snapshots published.
        generations: Counter = "generations_total";
        /// Snapshots for which a thread stopped inside a record was not waited for any longer.
        incomplete: Counter = "incomplete_cuts_total";
        /// Shards read while a thread was inside a record.
        moving: Counter = "moving_shards_total";
        /// For how long a thread has held snapshots up, inside a record or with a group open, by its name; 0 since it went on.
        stragglers: Family<Gauge, 1> = "straggler_seconds",
            unit(Unit::Seconds), keys(["thread"]), limit(STRAGGLER_SERIES), expire_after(STRAGGLER_SERIES_IDLE);
        /// Intervals in which the aggregator was too late to make a snapshot.
        dropped_ticks: Counter = "dropped_ticks_total";
        /// How often the system's clock was set to another time. The engine's goes on, and follows what lasts.
        clock_jumps: Counter = "clock_jumps_total";
        /// What the system's clock shows more than the engine's time.
        clock_off: Gauge = "clock_off_seconds", unit(Unit::Seconds);
        /// Processor time of the engine's own threads, of all engines of the process.
        spent: EnumFamily<Counter, Work> = "processor_seconds_total", unit(Unit::Nanoseconds);
        /// Bytes that histories, queues and requests keep, of all engines of the process.
        kept: EnumFamily<Gauge, Kept> = "kept_bytes", unit(Unit::Bytes);
        /// Panics in callbacks: of gauges, which then show NaN, and of what is called before snapshots.
        callback_panics: Counter = "callback_panics_total";
        /// Problems that degrade monitoring: data is dropped, or rules cannot be evaluated. `/health` describes them.
        degradations: EnumFamily<Gauge, Part> = "degradations";
        /// From the flip of a cut until all shards stood still.
        wait: Histogram = "cut_wait_seconds", unit(Unit::Nanoseconds);
        /// Making one snapshot: cut, merge, publish.
        generation: Histogram = "generation_seconds", unit(Unit::Nanoseconds);
        /// Shards: the largest number of recording threads alive at once.
        shards: Gauge = "shards";
        /// Shards that a thread owns now.
        shards_in_use: Gauge = "shards_in_use";
        /// Shards that the last cut had to read; the others were idle.
        shards_read: Gauge = "shards_read";
        /// Address space reserved for shards.
        arena_bytes: Gauge = "arena_bytes";
        /// Series of this registry.
        series: Gauge = "series";
        /// Static handles that could not be registered as they stand; see tachometer_rejected_records_total.
        rejected: Gauge = "rejected_registrations";
    }
}

/// What the engine declares of its own metrics.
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

impl Registry {
    /// Registers own metrics of a part of the program, if an engine records its own here.
    ///
    /// # Errors
    /// Those of `register`.
    #[doc(hidden)]
    pub fn own_metrics<B>(
        &self,
        register: impl FnOnce(&Registry) -> Result<B, Error>,
    ) -> Result<Option<B>, Error> {
        let is_on = {
            let _setup = tachometer_kernel::locks::setup();
            self.inner.lock().families.contains_key(GENERATIONS)
        };
        is_on.then(|| register(self)).transpose()
    }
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
