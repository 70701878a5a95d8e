//! Times operations stage by stage, and keeps the slowest operations. The lock-free table that
//! keeps them is in [`tachometer_kernel::slowest`].

use super::outlet::HistogramOutlet;
use super::target::{IfMissing, Target};
use crate::limits::MAX_STAGES;
use crate::registry::SlotGuard;
use crate::registry::slowest::SlowestTable;
use crate::{
    Counter, EnumFamily, Error, Histogram, LabelEnum, Metric, Registry, Stamp, Timing, Unit, group,
};
use std::any::Any;
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

/// Records operations that pass through the stages `S`, and keeps the slowest of them.
///
/// A histogram shows that some operations were slow. This type also shows which ones, and where
/// their time went.
///
/// ```
/// use tachometer::{Engine, EnumFamily, Histogram, Registry, StageTimer, Stages, Unit, labels};
/// labels! { enum Stage("stage") { Queue = "queue", Disk = "disk" } }
///
/// let registry = Registry::new();
/// let metric = |name| registry.metric(name, "Writes.").unit(Unit::Nanoseconds);
/// let by_stage: EnumFamily<Histogram, Stage> = metric("write_stage_seconds").enum_family()?;
/// let writes = Stages::with_timing(&metric("write_seconds").timing()?, &by_stage)?;
///
/// let mut timer = StageTimer::start();
/// // … wait in a queue, perhaps until another thread takes the timer …
/// timer.end_stage(Stage::Queue);
/// // … write …
/// timer.end_stage(Stage::Disk);
/// writes.finish(timer, 42);
///
/// let engine = Engine::builder().registry(&registry).start()?;
/// for write in engine.refresh().slowest() {
///     println!("write {}: {:?}", write.id(), write.stages().collect::<Vec<_>>());
/// }
/// # Ok::<(), tachometer::Error>(())
/// ```
///
/// Each snapshot contains the [`SLOWEST_OPERATIONS`](crate::limits::SLOWEST_OPERATIONS) slowest
/// operations of each metric since the previous snapshot, over all of the metric's series. See
/// [`Snapshot::slowest`](crate::Snapshot::slowest). If history is enabled, it stores these
/// operations too.
///
/// Recording takes no lock and does not allocate. A metric takes 6 KiB, however many series it has.
#[derive(Clone)]
pub struct Stages<S: LabelEnum> {
    total: Timing,
    /// The slot of `total`, by which snapshots find the labels of a slow operation.
    slot: u32,
    /// The registration of `total`, used to check whether it was unregistered. `None` for a
    /// `static`.
    guard: Option<SlotGuard>,
    stages: StageSeries<S>,
    slowest: Arc<SlowestTable>,
}

#[derive(Clone)]
enum StageSeries<S: LabelEnum> {
    Histograms(EnumFamily<Histogram, S>),
    Counters(EnumFamily<Counter, S>),
}

impl<S: LabelEnum> Stages<S> {
    /// Creates a recorder that records the duration of each operation in `total`, and the duration
    /// of each stage in `stages`. The slowest operations are reported under the name and the labels
    /// of `total`.
    ///
    /// `stages` is a family of histograms or of counters. Counters only add up the time in each
    /// stage, and take far less memory if there are thousands of label sets.
    ///
    /// # Errors
    /// Returns an error if `stages` is not registered with [`Unit::Nanoseconds`], or holds
    /// neither histograms nor counters, if there are more than [`MAX_STAGES`] stages, or if another
    /// series of the same metric as `total` has different stages.
    pub fn with_timing<M: Metric>(
        total: &Timing,
        stages: &EnumFamily<M, S>,
    ) -> Result<Self, Error> {
        let invalid = |reason| Err(Error::InvalidSetting { setting: "stages", reason });
        // Cloning a `static` handle also registers it.
        let (total, stages) = (total.clone(), stages.clone());
        let series = total
            .target()
            .with_series(IfMissing::Skip, |place, guard| (place.slot, guard.cloned()));
        let Some((slot, guard)) = series else {
            return invalid("the total was rejected; call its `register` to see why".to_owned());
        };
        // Only the `static` handle of a histogram has no guard.
        let (name, registry) = match &guard {
            Some(guard) => (guard.definition().name.clone(), guard.registry().unwrap_or_default()),
            None => (total.0.raw().name(), Registry::global().inner.clone()),
        };
        let count = S::VALUES.len();
        if stages.raw().unit() != Unit::Nanoseconds {
            let name = stages.raw().name();
            return invalid(format!("{name:?} must be registered with Unit::Nanoseconds"));
        }
        if count > MAX_STAGES {
            return invalid(format!("{name} has {count} stages, but the limit is {MAX_STAGES}"));
        }

        let any: &dyn Any = &stages;
        let histograms = any.downcast_ref().cloned().map(StageSeries::Histograms);
        let counters = || any.downcast_ref().cloned().map(StageSeries::Counters);
        let Some(stages) = histograms.or_else(counters) else {
            return invalid(format!("the stages of {name} must be histograms or counters"));
        };

        let slowest =
            registry.with_tables(|tables| tables.slowest.get_or_create(&name, S::VALUES))?;
        Ok(Stages { total, slot, guard, stages, slowest })
    }

    /// Records an operation and returns its duration, which is the sum of its stages. `id`
    /// identifies it among the slowest operations; use a log index or request number, for example.
    ///
    /// The total and all stages are recorded in one [`group`], so their sums agree in every
    /// complete snapshot. A stage that the operation skipped counts as zero. This method does not
    /// read the clock, so the time since the last stage ended is not included.
    #[inline]
    pub fn finish(&self, timer: StageTimer<S>, id: u64) -> Duration {
        let nanos = &timer.nanos[..S::VALUES.len()];
        let sum = nanos.iter().fold(0u64, |sum, nanos| sum.wrapping_add(*nanos));
        let durations = S::ALL.iter().zip(nanos);
        let group = group();
        match &self.stages {
            StageSeries::Histograms(family) => {
                durations.for_each(|(stage, nanos)| group.record(family.at(*stage), *nanos));
            }
            StageSeries::Counters(family) => {
                durations.for_each(|(stage, nanos)| group.add(family.at(*stage), *nanos));
            }
        }
        group.record(&self.total.0, sum);
        drop(group);
        self.offer(id, timer.start, sum, nanos);
        Duration::from_nanos(sum)
    }

    #[inline]
    fn offer(&self, id: u64, start: Stamp, sum: u64, nanos: &[u64]) {
        if self.slowest.admits(sum) && self.is_registered() {
            self.slowest.offer(self.slot, id, start, sum, nanos);
        }
    }

    /// Snapshots cannot report an operation whose series was unregistered, and it could displace another
    /// from the list of the slowest.
    #[inline]
    fn is_registered(&self) -> bool {
        !self.guard.as_ref().is_some_and(SlotGuard::is_unregistered)
    }
}

/// Offers an operation to the list of the slowest, without recording it. It belongs to `series`, which must lead
/// to the same metric as `stages`. `nanos` returns the time of each stage, and `sum` is their sum.
#[inline(always)]
pub fn list_if_slow<S: LabelEnum, const N: usize>(
    stages: &Stages<S>,
    series: &HistogramOutlet,
    id: u64,
    start: Stamp,
    sum: u64,
    nanos: impl FnOnce() -> [u64; N],
) {
    if stages.slowest.admits(sum)
        && stages.is_registered()
        && let Some(slot) = series.0.claim()
    {
        stages.slowest.offer(slot, id, start, sum, &nanos());
    }
}

impl<S: LabelEnum> fmt::Debug for Stages<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Stages").field("total", &self.total).finish_non_exhaustive()
    }
}

/// Times the stages of one operation, until it is passed to [`Stages::finish`].
///
/// It borrows nothing, so it can travel with the operation between threads and tasks. Dropping it
/// records nothing.
#[derive(Debug)]
#[must_use = "nothing is recorded until the timer is passed to `Stages::finish`"]
pub struct StageTimer<S> {
    start: Stamp,
    /// The end of the latest stage.
    last: Stamp,
    /// The time spent in each stage so far, indexed by stage.
    nanos: [u64; MAX_STAGES],
    stages: PhantomData<fn(S)>,
}

impl<S: LabelEnum> StageTimer<S> {
    /// Starts an operation now.
    #[inline(always)]
    pub fn start() -> Self {
        Self::start_at(Stamp::now())
    }

    /// Starts an operation at a time that was read earlier.
    #[inline(always)]
    pub fn start_at(start: Stamp) -> Self {
        StageTimer { start, last: start, nanos: [0; MAX_STAGES], stages: PhantomData }
    }

    /// Adds the time since the previous stage ended, or since the start, to `stage`. Stages can end
    /// in any order, and more than once. This reads the clock once.
    #[inline(always)]
    pub fn end_stage(&mut self, stage: S) {
        self.end_stage_at(stage, Stamp::now());
    }

    /// Like [`end_stage`](Self::end_stage) with a time that was read earlier, such as a single
    /// clock reading for a whole batch. Does nothing if `end` is before the end of the previous
    /// stage.
    #[inline(always)]
    pub fn end_stage_at(&mut self, stage: S, end: Stamp) {
        if let Some(nanos) = self.nanos.get_mut(stage.index()) {
            *nanos = nanos.wrapping_add(end.ns_since(self.last));
        }
        self.last = self.last.max(end);
    }
}
