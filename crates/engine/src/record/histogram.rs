//! `Histogram`: a distribution, in HDR buckets.

use super::handle::{HandleSlot, single};
use super::ignored::Setter;
use super::timer::{SampledTimer, Timer};
use crate::registry::durations::DurationScale;
use crate::registry::{Buckets, Kind, Precision};
use crate::{Error, Unit};
use std::marker::PhantomData;
use std::num::NonZeroU32;
use std::time::Duration;
use tachometer_kernel::binding::Route;
use tachometer_kernel::record::{Traced, Update, apply, record_all, try_record};

/// A distribution of values: latencies, sizes, counts.
///
/// Records integers of a base unit over the whole 64-bit range, without clamping, in the bucket layout of the
/// `hdrhistogram` crate at 1 to 3 significant figures ([`Precision`]; by default buckets at most 0.8 % wide). Count, sum,
/// minimum and maximum are exact, and belong together in every complete snapshot.
///
/// A thread appends values to a journal, and counts those of frequently used histograms in buckets of its own.
/// A value is in every complete snapshot taken after it.
///
/// ```
/// use tachometer::{Histogram, Unit};
/// static LATENCY: Histogram =
///     Histogram::new("commit_latency_seconds", "From proposal to commit.").unit(Unit::Nanoseconds);
/// LATENCY.record(48_211);
/// let sum: u64 = LATENCY.time(|| (0..100).sum());
/// # assert_eq!(sum, 4950);
/// ```
#[repr(C)]
pub struct Histogram {
    place: HandleSlot,
    buckets: Buckets,
}

/// A histogram's place: what a family's look-up gives, and what a [`Group`](crate::Group) takes.
#[derive(Clone, Copy, Debug)]
pub struct HistogramRef<'a> {
    pub(crate) slot: u32,
    pub(crate) scale: DurationScale,
    pub(crate) handle: PhantomData<&'a ()>,
}

impl Histogram {
    /// A handle for a `static`: registered in [`Registry::global`](crate::Registry::global) on its first use.
    ///
    /// A name or definition that the registry refuses is reported by [`Registry::rejected`](crate::Registry::rejected); call
    /// [`Histogram::register`] early to get the error itself.
    pub const fn new(name: &'static str, help: &'static str) -> Self {
        Histogram::from_slot(HandleSlot::unbound(name, help))
    }

    /// Sets the unit; see [`Unit`] for the suffix that the name must have.
    ///
    /// Has no effect on a registered handle, whose next use then logs a warning.
    #[track_caller]
    pub const fn unit(mut self, unit: Unit) -> Self {
        self.place.set_unit(unit);
        self
    }

    /// Sets how finely values are told apart; else the [registry's default](crate::RegistrySettings) holds.
    ///
    /// Has no effect on a registered handle, whose next use then logs a warning.
    #[track_caller]
    pub const fn precision(mut self, precision: Precision) -> Self {
        self.place.set_precision(precision);
        self
    }

    /// Sets the bounds that a page shows.
    ///
    /// Has no effect on a registered handle, whose next use then logs a warning.
    #[track_caller]
    pub const fn buckets(mut self, buckets: Buckets) -> Self {
        if self.place.accepts(Setter::Buckets) {
            self.buckets = buckets;
        }
        self
    }

    /// Registers a `static` handle now, so that its series is on the page before its first use.
    ///
    /// # Errors
    /// The name is invalid, or registered with another definition.
    pub fn register(&self) -> Result<(), Error> {
        self.place.register(Kind::Histogram, &self.buckets, single)
    }

    pub(crate) const fn from_slot(place: HandleSlot) -> Self {
        Histogram { place, buckets: Buckets::Auto }
    }

    #[inline(always)]
    pub(crate) fn as_ref(&self) -> HistogramRef<'_> {
        match self.place.route() {
            route if route.is_ready() => HistogramRef::new(route, 0),
            _ => HistogramRef::new(self.place.resolve(Kind::Histogram, &self.buckets, single), 0),
        }
    }

    /// Records `value`, in the histogram's recorded unit.
    #[inline(always)]
    pub fn record(&self, value: u64) {
        self.record_n(value, 1);
    }

    /// Records `value` `n` times.
    #[inline(always)]
    pub fn record_n(&self, value: u64, n: u64) {
        if !try_record(self.place.route().histogram(), value, n) {
            self.record_slowly(value, n);
        }
    }

    #[cold]
    #[inline(never)]
    fn record_slowly(&self, value: u64, n: u64) {
        record_slowly(self.as_ref().slot, value, n);
    }

    /// Records each of `values` once. This is faster than a call of [`Histogram::record`] for each.
    ///
    /// Each run of [`BATCH_VALUES`](crate::limits::BATCH_VALUES) values is in the same snapshot.
    ///
    /// ```
    /// # let registry = tachometer::Registry::new();
    /// let sizes = registry.histogram("entry_size", "Size of entries.")?;
    /// sizes.record_all(&[1_500, 320, 64]);
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    pub fn record_all(&self, values: &[u64]) {
        self.as_ref().record_all(values);
    }

    /// Records `value` once, and keeps the trace and span it came from as an [exemplar](crate::Exemplar).
    ///
    /// Of each thread's values the last one in each factor of two is kept for the next snapshot. A trace of all zeros is
    /// none: only the value is recorded. It takes no lock and does not allocate on the heap;
    /// a thread's first exemplar of a histogram takes 2 KiB in each bank of memory that its shard already reserved. Where
    /// there is no room, or the thread has no shard of its own, the value is recorded and the exemplar dropped, which
    /// `tachometer_dropped_exemplars_total` counts.
    ///
    /// ```
    /// # let registry = tachometer::Registry::new();
    /// let latency = registry.histogram("request_size", "Size of requests.")?;
    /// latency.record_with_exemplar(1_500, *b"a trace, 16 byte", *b"8 a span");
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    pub fn record_with_exemplar(&self, value: u64, trace_id: [u8; 16], span_id: [u8; 8]) {
        self.as_ref().record_with_exemplar(value, trace_id, span_id);
    }

    /// Records a duration, converted to the histogram's unit. Timers record in the same way.
    ///
    /// | Histogram | 250 ms is exported as | Snapshots are in |
    /// |---|---|---|
    /// | [`Unit::Nanoseconds`] | 0.25 | nanoseconds |
    /// | [`Unit::Seconds`], or no unit and a name that ends in `_seconds` | 0.25 | nanoseconds, from the first duration on |
    /// | no unit and a name that ends in `_milliseconds`, `_microseconds`, `_minutes`, `_hours`, `_days`, `_secs`, `_millis`, `_ms`, `_micros` or `_us` | that unit: 250 for milliseconds | [billionths](Unit::Billionths) of that unit, from the first duration on |
    /// | no unit and any other name | 250000000 | nanoseconds, without a unit |
    /// | [`Unit::Bytes`], [`Unit::Ratio`] | 250000000, and a warning is logged | the declared unit |
    ///
    /// In the second and third case [`Histogram::record`] still takes whole units, and snapshots are in whole units as long as the
    /// metric has no duration. With its first duration, their [unit](crate::HistogramSnapshot::unit) and the
    /// [default buckets](Buckets::Auto) change, once. Prefer `Unit::Nanoseconds`, where they never change.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # let registry = tachometer::Registry::new();
    /// # let engine = tachometer::Engine::builder().registry(&registry).start()?;
    /// let wait = registry.histogram("wait_seconds", "Time in the queue.")?;
    /// wait.record_duration(Duration::from_millis(250));
    /// assert_eq!(engine.refresh().histogram("wait_seconds")?.sum_exported(), 0.25);
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    #[inline(always)]
    pub fn record_duration(&self, duration: Duration) {
        self.as_ref().record_duration(duration);
    }

    /// Starts a timer that records its [duration](Histogram::record_duration) when it is stopped or dropped.
    #[inline(always)]
    pub fn start(&self) -> Timer<'_> {
        self.as_ref().start()
    }

    /// Runs `f` and records its [duration](Histogram::record_duration).
    #[inline(always)]
    pub fn time<T>(&self, f: impl FnOnce() -> T) -> T {
        self.as_ref().time(f)
    }

    /// Starts a timer on one call in `one_in` on average, which then records with that weight; see [`SampledTimer`].
    #[inline(always)]
    pub fn start_sampled(&self, one_in: NonZeroU32) -> SampledTimer<'_> {
        self.as_ref().start_sampled(one_in)
    }
}

impl<'a> HistogramRef<'a> {
    /// The series that is `offset` slots after that of `route`, which must be a histogram's bound route.
    #[inline(always)]
    pub(crate) fn new(route: Route, offset: u32) -> Self {
        let (slot, scale) = (route.slot() + offset, DurationScale(route.tag()));
        HistogramRef { slot, scale, handle: PhantomData }
    }

    /// The slot that holds the series' durations, and the value to record there for `duration`.
    #[inline(always)]
    pub(crate) fn convert(self, duration: Duration) -> (Self, u64) {
        (HistogramRef { slot: self.scale.slot(self.slot), ..self }, self.scale.value(duration))
    }

    /// Records a duration of `nanos` nanoseconds `n` times.
    #[inline(always)]
    pub(crate) fn record_nanos(self, nanos: u64, n: u64) {
        match self.scale {
            DurationScale::NANOSECONDS => self.record_n(nanos, n),
            scale => record_converted(self.slot, scale, Duration::from_nanos(nanos), n),
        }
    }

    /// Records `value`, in the histogram's recorded unit.
    #[inline(always)]
    pub fn record(self, value: u64) {
        self.record_n(value, 1);
    }

    /// Records `value` `n` times.
    #[inline(always)]
    pub fn record_n(self, value: u64, n: u64) {
        record(self.slot, value, n);
    }

    /// Records each of `values` once; see [`Histogram::record_all`].
    pub fn record_all(self, values: &[u64]) {
        record_all(self.slot, values);
    }

    /// Records `value` once, with where it came from; see [`Histogram::record_with_exemplar`].
    pub fn record_with_exemplar(self, value: u64, trace_id: [u8; 16], span_id: [u8; 8]) {
        apply(Update::Traced { slot: self.slot, traced: Traced::new(value, trace_id, span_id) });
    }

    /// Records a duration; see [`Histogram::record_duration`].
    #[inline(always)]
    pub fn record_duration(self, duration: Duration) {
        match self.scale {
            DurationScale::NANOSECONDS => self.record(self.scale.value(duration)),
            scale => record_converted(self.slot, scale, duration, 1),
        }
    }

    /// Starts a timer that records its [duration](Histogram::record_duration) when it is stopped or dropped.
    #[inline(always)]
    pub fn start(self) -> Timer<'a> {
        Timer::start(self)
    }

    /// Runs `f` and records its [duration](Histogram::record_duration).
    #[inline(always)]
    pub fn time<T>(self, f: impl FnOnce() -> T) -> T {
        let timer = self.start();
        let result = f();
        timer.stop();
        result
    }

    /// Starts a timer on one call in `one_in` on average; see [`SampledTimer`].
    #[inline(always)]
    pub fn start_sampled(self, one_in: NonZeroU32) -> SampledTimer<'a> {
        SampledTimer::start(self, one_in)
    }
}

#[inline(always)]
fn record(slot: u32, value: u64, n: u64) {
    if !try_record(slot, value, n) {
        record_slowly(slot, value, n);
    }
}

/// Records a duration that is not stored as nanoseconds in `slot`. Takes no [`HistogramRef`], which callers would have to keep in memory.
#[cold]
#[inline]
fn record_converted(slot: u32, scale: DurationScale, duration: Duration, n: u64) {
    record(scale.slot(slot), scale.value(duration), n);
}

/// `extern "C"` tells the compiler that it does not unwind, so a caller need not keep its group in memory.
#[cold]
#[inline(never)]
pub(crate) extern "C" fn record_slowly(slot: u32, value: u64, n: u64) {
    apply(Update::Record { slot, value, n });
}

impl Clone for Histogram {
    /// The same series; a `static` is registered if it was not.
    fn clone(&self) -> Self {
        self.as_ref();
        Histogram { place: self.place.duplicate(), buckets: self.buckets }
    }
}

crate::debug! { Histogram { place } }

impl<'a> From<&'a Histogram> for HistogramRef<'a> {
    #[inline(always)]
    fn from(handle: &'a Histogram) -> Self {
        handle.as_ref()
    }
}
