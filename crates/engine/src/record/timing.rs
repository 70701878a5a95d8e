//! `Timing`: a histogram of durations, with or without exact bounds.

use super::methods::prelude::*;
use super::target::Change;
use super::timer::TimerTarget;
use crate::options::Options;
use crate::registry::SlotGuard;
use crate::registry::allocation::Place;
use crate::{Buckets, Error, FloatHistogram, Histogram, Kind, MetricBuilder, Unit};
use tachometer_model::durations::DurationScale;

/// A histogram that takes only durations, and is exported in seconds.
///
/// Without buckets, it is a [`Histogram`] of nanoseconds, and its name must end in `_seconds`. With
/// buckets, which are in seconds, it is a [`FloatHistogram`]: the count at each bound is exact, and
/// recording costs more.
///
/// ```
/// use std::time::Duration;
/// use tachometer::Timing;
/// static APPLY: Timing = Timing::new("apply_seconds", "Time to apply a batch.");
/// static FETCH: Timing = Timing::with_buckets("fetch_seconds", "Time to fetch.", &[0.01, 0.1, 1.0]);
///
/// APPLY.record(Duration::from_millis(5));
/// let sum: u64 = APPLY.time(|| (0..100).sum());
/// assert_eq!(APPLY.count(), 2);
/// # async fn example() {
/// let body = FETCH.time_future(async { "the response" }).await;
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Timing(pub(crate) TimingStorage);

/// The explicit tag takes one instruction to test.
#[derive(Clone, Debug)]
#[repr(u8)]
pub(crate) enum TimingStorage {
    Nanoseconds(Histogram),
    Exact(FloatHistogram),
}

/// Returns the kind of a [`Timing`] with these `options`, and sets the unit that it records in.
pub(crate) fn timing_kind(options: &mut Options) -> Kind {
    if options.buckets == Buckets::Auto {
        options.unit = Unit::Nanoseconds;
        return Kind::Histogram;
    }
    // `Unit::Seconds` would require the name to end in `_seconds`.
    options.unit = Unit::None;
    Kind::FloatHistogram
}

impl MetricBuilder<'_> {
    /// Registers a histogram of durations. Its [buckets](Self::buckets), if any, are in seconds.
    ///
    /// # Errors
    /// Returns the errors of [`MetricBuilder::histogram`], or an error if the metric has no buckets
    /// and its name does not end in `_seconds`.
    #[inline]
    pub fn timing(mut self) -> Result<Timing, Error> {
        Ok(Timing(match timing_kind(&mut self.options) {
            Kind::Histogram => TimingStorage::Nanoseconds(self.histogram()?),
            _ => TimingStorage::Exact(self.declared_float_histogram()?),
        }))
    }
}

impl Timing {
    /// Creates a handle for use in a `static`; see [`Histogram::new`].
    pub const fn new(name: &'static str, help: &'static str) -> Self {
        Timing(TimingStorage::Nanoseconds(Histogram::new(name, help).unit(Unit::Nanoseconds)))
    }

    /// Like [`Timing::new`], with exact counts at the upper `bounds`, which are in seconds.
    pub const fn with_buckets(
        name: &'static str,
        help: &'static str,
        bounds: &'static [f64],
    ) -> Self {
        Timing(TimingStorage::Exact(FloatHistogram::new(name, help, bounds)))
    }

    /// Registers a `static` handle immediately.
    ///
    /// # Errors
    /// See [`MetricBuilder::timing`].
    #[inline]
    pub fn register(&self) -> Result<(), Error> {
        match &self.0 {
            TimingStorage::Nanoseconds(histogram) => histogram.register(),
            TimingStorage::Exact(histogram) => histogram.register(),
        }
    }

    #[inline(always)]
    pub(super) fn target(&self) -> TimingRef<'_> {
        match &self.0 {
            TimingStorage::Nanoseconds(histogram) => TimingRef::Nanoseconds(histogram),
            TimingStorage::Exact(histogram) => TimingRef::Exact(histogram),
        }
    }

    #[inline(always)]
    fn shared_target(&self) -> TimingRef<'_> {
        self.target()
    }

    timing_methods!([&] &Self, use<>);
}

/// Returns the histogram of nanoseconds that `timing` records in, or `None` if it has buckets.
#[inline]
pub fn nanoseconds_of(timing: &Timing) -> Option<&Histogram> {
    match &timing.0 {
        TimingStorage::Nanoseconds(histogram) => Some(histogram),
        TimingStorage::Exact(_) => None,
    }
}

/// The series of a [`Timing`].
#[derive(Clone, Copy)]
pub(super) enum TimingRef<'a> {
    Nanoseconds(&'a Histogram),
    Exact(&'a FloatHistogram),
}

impl Record for TimingRef<'_> {
    #[inline(always)]
    fn update(self, change: impl Change) {
        match self {
            TimingRef::Nanoseconds(histogram) => histogram.update(change),
            TimingRef::Exact(histogram) => histogram.target().update(change),
        }
    }

    #[inline(always)]
    fn storage(&self) -> Storage {
        match self {
            TimingRef::Nanoseconds(_) => Storage::Hdr(DurationScale::NANOSECONDS),
            TimingRef::Exact(histogram) => histogram.target().storage(),
        }
    }

    #[inline(always)]
    fn record_duration(self, duration: Duration, n: u64) {
        /// Not always inlined, so that it need not take registers from the other case.
        #[inline]
        fn record_exactly(histogram: &FloatHistogram, duration: Duration, n: u64) {
            histogram.target().record_duration(duration, n);
        }
        match self {
            TimingRef::Nanoseconds(histogram) => {
                histogram.record_n(DurationScale::NANOSECONDS.value(duration), n);
            }
            TimingRef::Exact(histogram) => record_exactly(histogram, duration, n),
        }
    }

    #[inline(always)]
    fn record_nanos(self, nanos: u64, n: u64) {
        /// Out of line, so that it takes no registers from the other case.
        #[inline(never)]
        fn record_exactly(histogram: &FloatHistogram, nanos: u64, n: u64) {
            histogram.target().record_nanos(nanos, n);
        }
        match self {
            TimingRef::Nanoseconds(histogram) => histogram.record_n(nanos, n),
            TimingRef::Exact(histogram) => record_exactly(histogram, nanos, n),
        }
    }
}

impl Target for TimingRef<'_> {
    #[inline(always)]
    fn with_series<T>(
        self,
        if_missing: IfMissing,
        f: impl FnOnce(Place, Option<&SlotGuard>) -> T,
    ) -> Option<T> {
        match self {
            TimingRef::Nanoseconds(histogram) => histogram.with_series(if_missing, f),
            TimingRef::Exact(histogram) => histogram.target().with_series(if_missing, f),
        }
    }

    fn unregister(self) {
        match self {
            TimingRef::Nanoseconds(histogram) => histogram.unregister(),
            TimingRef::Exact(histogram) => histogram.unregister(),
        }
    }
}

impl TimerTarget for &Timing {
    #[inline(always)]
    fn recorder(&self) -> impl Record {
        self.target()
    }

    #[inline(always)]
    fn sampling_slot(&self) -> u32 {
        self.target().sampling_slot()
    }
}
