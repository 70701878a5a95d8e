//! `Histogram`: a distribution, in HDR buckets.

use super::handle::{RawHandle, histogram_setters, single_series};
use super::timer::{SampledTimer, Timer};
use crate::{Buckets, Error, Kind};
use std::marker::PhantomData;
use std::num::NonZeroU32;
use std::time::Duration;
use tachometer_kernel::binding::Route;
use tachometer_kernel::record::{FastAccess, TracedValue, Update, apply, record_all, try_record};
use tachometer_model::durations::DurationScale;

/// A distribution of values, such as latencies or sizes.
///
/// A histogram records integers over the whole 64-bit range, without clamping. It uses the bucket
/// layout of the `hdrhistogram` crate, with a [`Precision`](crate::Precision) of 1 to 3 significant
/// figures. By default, buckets are at most 0.8 % wide. The count, sum, minimum and maximum are
/// exact, and describe the same observations in every complete snapshot.
///
/// Each thread appends values to a buffer of its own, or counts them in buckets of its own if the
/// histogram is updated frequently. Every complete snapshot taken after an observation includes it.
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
    raw: RawHandle,
    buckets: Buckets,
}

/// A borrowed reference to a histogram. Family lookups return it, and [`Group`](crate::Group)
/// methods accept it.
#[derive(Clone, Copy, Debug)]
pub struct HistogramRef<'a> {
    /// The index of the series' storage.
    pub(crate) slot: u32,
    /// How durations are converted, and whether they are stored in a second slot.
    pub(crate) scale: DurationScale,
    pub(crate) handle: PhantomData<&'a ()>,
}

impl Histogram {
    /// Creates a handle for use in a `static`. It registers itself in
    /// [`Registry::global`](crate::Registry::global) on first use.
    ///
    /// If the registry rejects the name or definition,
    /// [`Registry::rejected`](crate::Registry::rejected) reports it. Call [`Histogram::register`]
    /// at startup to receive the error directly.
    pub const fn new(name: &'static str, help: &'static str) -> Self {
        Histogram::from_raw(RawHandle::unbound(name, help))
    }

    histogram_setters!();

    /// Registers a `static` handle immediately, so that its series is exported before its first
    /// use.
    ///
    /// # Errors
    /// Returns an error if the name is invalid or is already registered with a different
    /// definition.
    pub fn register(&self) -> Result<(), Error> {
        self.raw.register(Kind::Histogram, &self.buckets, single_series)
    }

    /// Unregisters the series, and the rest of its enum family if it has one, as described for
    /// [`Registry::unregister`](crate::Registry::unregister).
    ///
    /// This affects every handle to the same series. It does nothing if one of those handles is a
    /// `static`.
    pub fn unregister(&self) {
        self.raw.unregister();
    }

    #[inline(always)]
    pub(crate) fn raw(&self) -> &RawHandle {
        &self.raw
    }

    pub(crate) const fn from_raw(raw: RawHandle) -> Self {
        Histogram { raw, buckets: Buckets::Auto }
    }

    #[inline(always)]
    pub(crate) fn as_ref(&self) -> HistogramRef<'_> {
        match self.raw.route() {
            route if route.is_ready() => HistogramRef::new(route, 0),
            _ => HistogramRef::new(
                self.raw.resolve(Kind::Histogram, &self.buckets, single_series),
                0,
            ),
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
        if !try_record(self.raw.route().histogram(), value, n) {
            self.record_slowly(value, n);
        }
    }

    #[cold]
    #[inline(never)]
    fn record_slowly(&self, value: u64, n: u64) {
        record_slowly(self.as_ref().slot, value, n);
    }

    /// Records each of `values` once. This is faster than calling [`Histogram::record`] for each
    /// value.
    ///
    /// Values are recorded in chunks of [`BATCH_VALUES`](crate::limits::BATCH_VALUES). A chunk is
    /// not split across snapshots.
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

    /// Records `value` and attaches its trace and span IDs as an [exemplar](crate::Exemplar).
    ///
    /// For each power-of-two range of values, each thread keeps its latest exemplar for the next
    /// snapshot. If the trace ID is all zeros, only the value is recorded.
    ///
    /// This method takes no lock and does not allocate on the heap. Each exemplar takes 40 bytes in
    /// the thread's private storage. If that storage is full or the thread has none, the value is
    /// still recorded, but the exemplar is dropped and counted in
    /// `tachometer_dropped_exemplars_total`.
    ///
    /// ```
    /// # let registry = tachometer::Registry::new();
    /// let sizes = registry.histogram("request_size", "Size of requests.")?;
    /// sizes.record_with_exemplar(1_500, *b"a trace, 16 byte", *b"8 a span");
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    pub fn record_with_exemplar(&self, value: u64, trace_id: [u8; 16], span_id: [u8; 8]) {
        self.as_ref().record_with_exemplar(value, trace_id, span_id);
    }

    /// Records a duration, converted to the histogram's unit. Timers record in the same way.
    ///
    /// | Histogram | 250 ms is exported as | Snapshots are in |
    /// |---|---|---|
    /// | [`Unit::Nanoseconds`](crate::Unit::Nanoseconds) | 0.25 | nanoseconds |
    /// | [`Unit::Seconds`](crate::Unit::Seconds), or no unit and a name that ends in `_seconds` | 0.25 | nanoseconds, from the first duration on |
    /// | no unit and a name that ends in `_milliseconds`, `_microseconds`, `_minutes`, `_hours`, `_days`, `_secs`, `_millis`, `_ms`, `_micros` or `_us` | that unit: 250 for milliseconds | [billionths](crate::Unit::Billionths) of that unit, from the first duration on |
    /// | no unit and any other name | 250000000 | nanoseconds, without a unit |
    /// | [`Unit::Bytes`](crate::Unit::Bytes), [`Unit::Ratio`](crate::Unit::Ratio) | 250000000, and a warning is logged | the declared unit |
    ///
    /// In the second and third rows of the table, [`Histogram::record`] still takes whole units,
    /// and snapshots use whole units until the first duration is recorded. At that point, the
    /// snapshot's [unit](crate::HistogramSnapshot::unit) and the [default buckets](Buckets::Auto)
    /// change once. Prefer `Unit::Nanoseconds`, for which they never change.
    ///
    /// Each series of such a histogram also counts as two histograms towards the process's limit,
    /// and `histogram_quantile` over its classic buckets is inaccurate while the range includes the
    /// first duration.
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

    /// Starts a timer that records its [duration](Histogram::record_duration) when it is stopped or
    /// dropped.
    #[inline(always)]
    pub fn start(&self) -> Timer<'_> {
        self.as_ref().start()
    }

    /// Returns the number of values recorded so far; see [`Histogram::sum`] for the cost.
    pub fn count(&self) -> u64 {
        self.as_ref().count_and_sum().0
    }

    /// Returns the sum of the values recorded so far, in the unit that [`Histogram::record`] takes.
    ///
    /// This needs no engine. It collects the pending updates of all threads, as a snapshot does, so
    /// it takes microseconds and waits for open [groups](crate::group). Do not call it while this
    /// thread has an open group.
    pub fn sum(&self) -> f64 {
        self.as_ref().count_and_sum().1
    }

    /// Runs `f` and records its [duration](Histogram::record_duration).
    #[inline(always)]
    pub fn time<T>(&self, f: impl FnOnce() -> T) -> T {
        self.as_ref().time(f)
    }

    /// Starts a timer that samples one in `one_in` calls on average, and records each sample
    /// `one_in` times; see [`SampledTimer`].
    #[inline(always)]
    pub fn start_sampled(&self, one_in: NonZeroU32) -> SampledTimer<'_> {
        self.as_ref().start_sampled(one_in)
    }
}

impl<'a> HistogramRef<'a> {
    /// Creates a reference to the series that is `offset` slots after the slot of `route`. `route`
    /// must be the bound route of a histogram.
    #[inline(always)]
    pub(crate) fn new(route: Route, offset: u32) -> Self {
        let (slot, scale) = (route.slot() + offset, DurationScale(route.tag()));
        HistogramRef { slot, scale, handle: PhantomData }
    }

    /// Returns a reference to the slot that holds the series' durations, and the value to record
    /// there for `duration`.
    #[inline(always)]
    pub(crate) fn slot_and_value_for(self, duration: Duration) -> (Self, u64) {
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

    /// Records `value` with an exemplar; see [`Histogram::record_with_exemplar`].
    pub fn record_with_exemplar(self, value: u64, trace_id: [u8; 16], span_id: [u8; 8]) {
        let traced = TracedValue::new(value, trace_id, span_id);
        let update = Update::Traced { slot: self.slot, traced };
        if !FastAccess::try_enter().is_some_and(|access| access.try_apply(update)) {
            apply(update);
        }
    }

    /// Records a duration; see [`Histogram::record_duration`].
    #[inline(always)]
    pub fn record_duration(self, duration: Duration) {
        match self.scale {
            DurationScale::NANOSECONDS => self.record(self.scale.value(duration)),
            scale => record_converted(self.slot, scale, duration, 1),
        }
    }

    /// Starts a timer that records its [duration](Histogram::record_duration) when it is stopped or
    /// dropped.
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

    /// Starts a timer that samples one in `one_in` calls on average; see [`SampledTimer`].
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

/// Records a duration that must be converted to another unit, or stored in the series' second slot.
///
/// `slot` and `scale` are separate arguments, because passing a whole [`HistogramRef`] would force
/// callers to spill it to the stack.
#[cold]
#[inline]
fn record_converted(slot: u32, scale: DurationScale, duration: Duration, n: u64) {
    record(scale.slot(slot), scale.value(duration), n);
}

/// The slow path of [`record`].
///
/// `extern "C"` guarantees that this function does not unwind. A caller with an open
/// [`Group`](crate::Group) then needs no cleanup code to drop the group, so the compiler can keep
/// the group in registers.
#[cold]
#[inline(never)]
pub(crate) extern "C" fn record_slowly(slot: u32, value: u64, n: u64) {
    apply(Update::Record { slot, value, n });
}

impl Clone for Histogram {
    /// Returns another handle to the same series. Registers a `static` first if necessary.
    fn clone(&self) -> Self {
        self.as_ref();
        Histogram { raw: self.raw.duplicate(), buckets: self.buckets }
    }
}

crate::debug! { Histogram { raw } }

impl<'a> From<&'a Histogram> for HistogramRef<'a> {
    #[inline(always)]
    fn from(handle: &'a Histogram) -> Self {
        handle.as_ref()
    }
}
