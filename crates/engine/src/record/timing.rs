//! `Timing`: a histogram of durations.

use super::methods::prelude::*;
use super::mistakes::check_timing;
use super::target::Change;
use super::timer::TimerTarget;
use crate::options::Options;
use crate::registry::SlotGuard;
use crate::registry::allocation::Place;
use crate::{Buckets, Error, Histogram, MetricBuilder, Unit};
use tachometer_model::durations::DurationScale;

/// A histogram that takes only durations, and is exported in seconds.
///
/// It is a [`Histogram`] of nanoseconds. Its buckets, if it has any, are in seconds and are
/// [explicit](Buckets::Explicit), so every format exports them. They add nothing to the cost of
/// recording. Without buckets, its name must not end in a unit other than `_seconds`.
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
pub struct Timing(pub(crate) Histogram);

impl Options {
    /// Makes these the options of a [`Timing`].
    pub(crate) fn set_timing(&mut self) {
        self.unit = Unit::Nanoseconds;
        if let Buckets::Fixed(bounds) = self.buckets {
            self.buckets = Buckets::Explicit(bounds);
        }
    }
}

impl MetricBuilder<'_> {
    /// Registers a histogram of durations. Its [buckets](Self::buckets), if any, are in seconds.
    ///
    /// # Errors
    /// Returns the errors of [`MetricBuilder::histogram`], or an error if the metric has no buckets
    /// and its name ends in a unit other than `_seconds`.
    #[inline]
    pub fn timing(mut self) -> Result<Timing, Error> {
        self.options.set_timing();
        self.histogram().map(Timing)
    }
}

impl Timing {
    /// Creates a handle for use in a `static`; see [`Histogram::new`].
    ///
    /// # Panics
    /// Also panics if the name ends in another unit than seconds:
    ///
    /// ```compile_fail,E0080
    /// static JOB: tachometer::Timing = tachometer::Timing::new("job_duration_ms", "Time of a job.");
    /// ```
    #[track_caller]
    pub const fn new(name: &'static str, help: &'static str) -> Self {
        check_timing(name);
        Timing(Histogram::new(name, help).unit(Unit::Nanoseconds))
    }

    /// Like [`Timing::new`], with the upper `bounds`, which are in seconds.
    #[track_caller]
    pub const fn with_buckets(
        name: &'static str,
        help: &'static str,
        bounds: &'static [f64],
    ) -> Self {
        Timing(
            Histogram::new(name, help).unit(Unit::Nanoseconds).buckets(Buckets::Explicit(bounds)),
        )
    }

    /// Registers a `static` handle immediately.
    ///
    /// # Errors
    /// See [`MetricBuilder::timing`].
    #[inline]
    pub fn register(&self) -> Result<(), Error> {
        self.0.register()
    }

    #[inline(always)]
    pub(super) fn target(&self) -> &Timing {
        self
    }

    #[inline(always)]
    fn shared_target(&self) -> &Timing {
        self
    }

    timing_methods!([&] &Self, use<>);
}

/// Returns the histogram of nanoseconds that `timing` records in.
#[inline]
pub fn nanoseconds_of(timing: &Timing) -> &Histogram {
    &timing.0
}

impl Record for &Timing {
    #[inline(always)]
    fn update(self, change: impl Change) {
        self.0.update(change);
    }

    #[inline(always)]
    fn storage(&self) -> Storage {
        Storage::Hdr(DurationScale::NANOSECONDS)
    }

    #[inline(always)]
    fn record_nanos(self, nanos: u64, n: u64) {
        self.0.record_n(nanos, n);
    }
}

impl Target for &Timing {
    #[inline(always)]
    fn with_series<T>(
        self,
        if_missing: IfMissing,
        f: impl FnOnce(Place, Option<&SlotGuard>) -> T,
    ) -> Option<T> {
        self.0.with_series(if_missing, f)
    }

    fn unregister(self) {
        self.0.unregister();
    }
}

impl TimerTarget for &Timing {
    #[inline(always)]
    fn recorder(&self) -> impl Record {
        *self
    }

    #[inline(always)]
    fn sampling_slot(&self) -> u32 {
        self.0.as_ref().slot
    }
}
