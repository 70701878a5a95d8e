//! Handles that wrap the engine's own, and accept only integers or only durations.

use crate::declaration::Label;
use crate::options::Options;
use crate::record::owned_timer::{FutureSeries, KeptSeries, TimedFuture};
use crate::{
    Buckets, BundleField, Counter, Error, FloatHistogram, Gauge, Histogram, Kind, MetricBuilder,
    Stamp, Unit,
};
use std::time::Duration;
use tachometer_kernel::sync::fork_lock::ForkLock;
use tachometer_model::durations::DurationScale;

/// A primitive integer of up to 64 bits.
#[diagnostic::on_unimplemented(
    message = "this metric takes an integer, not `{Self}`",
    note = "declare a `Gauge` or a `FloatHistogram` for values with a fraction"
)]
pub trait Integer {
    fn to_f64(self) -> f64;
}

macro_rules! integers {
    ($($type:ty),+) => {$(
        impl Integer for $type {
            #[inline(always)]
            fn to_f64(self) -> f64 {
                self as f64
            }
        }
    )+};
}
integers!(u8, u16, u32, u64, usize, i8, i16, i32, i64, isize);

/// A [`Gauge`] that takes any primitive integer of up to 64 bits, without a cast.
///
/// Like every value in Prometheus, it is exact up to 2⁵³. All threads update the same word, so if
/// many add and subtract in hot loops, use an [`UpDownCounter`](crate::UpDownCounter).
///
/// ```
/// use tachometer::IntGauge;
/// static QUEUED: IntGauge = IntGauge::new("jobs_queued", "Jobs in the queue.");
/// QUEUED.set(["a", "b"].len());
/// QUEUED.dec();
/// assert_eq!(QUEUED.value(), 1);
/// ```
#[derive(Clone, Debug)]
pub struct IntGauge(pub(super) Gauge);

impl IntGauge {
    /// Creates a handle for use in a `static`; see [`Gauge::new`].
    pub const fn new(name: &'static str, help: &'static str) -> Self {
        IntGauge(Gauge::new(name, help))
    }

    /// Sets the value.
    #[inline(always)]
    pub fn set(&self, value: impl Integer) {
        self.0.set(value.to_f64());
    }

    /// Adds one.
    #[inline]
    pub fn inc(&self) {
        self.add(1);
    }

    /// Subtracts one.
    #[inline]
    pub fn dec(&self) {
        self.sub(1);
    }

    /// Adds `n`.
    #[inline]
    pub fn add(&self, n: impl Integer) {
        self.0.add(n.to_f64());
    }

    /// Subtracts `n`.
    #[inline]
    pub fn sub(&self, n: impl Integer) {
        self.0.add(-n.to_f64());
    }

    /// Adds `n`, and returns a guard that subtracts it when it is dropped.
    pub fn track(&self, n: impl Integer) -> GaugeGuard {
        GaugeGuard::new(self.0.clone(), n.to_f64())
    }

    /// Returns the current value, limited to the range of an `i64`.
    pub fn value(&self) -> i64 {
        self.0.value() as i64
    }
}

/// Subtracts from an [`IntGauge`] when it is dropped. It borrows nothing, so it can be stored with
/// the thing that it counts.
///
/// ```
/// use tachometer::IntGauge;
/// static OPEN: IntGauge = IntGauge::new("connections_open", "Connections now open.");
/// let connection = OPEN.track(1);
/// assert_eq!(OPEN.value(), 1);
/// drop(connection);
/// assert_eq!(OPEN.value(), 0);
/// ```
#[derive(Debug)]
#[must_use = "the gauge decreases when the guard is dropped"]
pub struct GaugeGuard {
    gauge: Gauge,
    amount: f64,
}

impl GaugeGuard {
    pub(super) fn new(gauge: Gauge, amount: f64) -> GaugeGuard {
        gauge.add(amount);
        GaugeGuard { gauge, amount }
    }
}

impl Drop for GaugeGuard {
    fn drop(&mut self) {
        self.gauge.add(-self.amount);
    }
}

impl Counter {
    /// Raises the count to `total`, to follow a total that something else keeps. A lower `total`
    /// changes nothing.
    ///
    /// This takes a lock and [reads](Counter::value) the counter, so it is not for hot loops. If
    /// several threads call it, they must do so outside any [group](crate::group).
    ///
    /// ```
    /// use tachometer::Counter;
    /// static READS: Counter = Counter::new("disk_reads_total", "Reads, as the disk counts them.");
    /// READS.advance_to(40);
    /// READS.advance_to(42);
    /// assert_eq!(READS.value(), 42);
    /// ```
    pub fn advance_to(&self, total: u64) {
        // Without the lock, two threads could both add the same difference.
        static ADVANCING: ForkLock<()> = ForkLock::new(());
        // A `static` cannot register itself under the lock.
        let counter = self.as_ref();
        let _advancing = ADVANCING.lock();
        counter.add(total.saturating_sub(counter.value()));
    }
}

/// A [`FloatHistogram`] that takes any primitive integer of up to 64 bits, without a cast.
///
/// The count at each bound is exact. A [`Histogram`] records faster, but can count a value that is
/// just above a bound as below it.
///
/// ```
/// use tachometer::{IntHistogram, Metrics, Registry};
///
/// #[derive(Metrics)]
/// struct LogMetrics {
///     /// Entries per batch.
///     #[metrics(buckets = [1.0, 10.0, 100.0])]
///     batch_entries: IntHistogram,
/// }
///
/// LogMetrics::register(Registry::global())?.batch_entries.record(["a", "b"].len());
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Clone, Debug)]
pub struct IntHistogram(pub(super) FloatHistogram);

impl IntHistogram {
    /// Records `value`.
    #[inline]
    pub fn record(&self, value: impl Integer) {
        self.0.record(value.to_f64());
    }
}

/// A histogram that takes only durations, and is exported in seconds.
///
/// Without `buckets`, it is a [`Histogram`] of nanoseconds. With `buckets`, which are in seconds, it
/// is a [`FloatHistogram`]: the count at each bound is exact, and recording costs more.
///
/// ```
/// use std::time::Duration;
/// use tachometer::{Metrics, Registry, Timing};
///
/// #[derive(Metrics)]
/// struct LogMetrics {
///     /// Time to apply a batch.
///     apply: Timing,
/// }
///
/// let log = LogMetrics::register(Registry::global())?;
/// log.apply.record(Duration::from_millis(5));
/// let sum: u64 = log.apply.time(|| (0..100).sum());
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Clone, Debug)]
pub struct Timing(pub(super) TimingStorage);

/// The explicit tag takes one instruction to test.
#[derive(Clone, Debug)]
#[repr(u8)]
pub(super) enum TimingStorage {
    Nanoseconds(Histogram),
    Exact(FloatHistogram),
}

/// Returns the kind of a [`Timing`] with these `options`, and sets the unit that it records in.
pub(super) fn timing_kind(options: &mut Options) -> Kind {
    if options.buckets == Buckets::Auto {
        options.unit = Unit::Nanoseconds;
        return Kind::Histogram;
    }
    // `Unit::Seconds` would require the name to end in `_seconds`.
    options.unit = Unit::None;
    Kind::FloatHistogram
}

impl Timing {
    /// Records a duration.
    #[inline(always)]
    pub fn record(&self, duration: Duration) {
        match &self.0 {
            TimingStorage::Nanoseconds(histogram) => {
                histogram.record(DurationScale::NANOSECONDS.value(duration));
            }
            TimingStorage::Exact(histogram) => histogram.record_duration(duration),
        }
    }

    /// Starts a stopwatch, which records its time when it is stopped or dropped.
    #[inline(always)]
    pub fn start(&self) -> Stopwatch<&Timing> {
        Stopwatch::start(self)
    }

    /// Runs `f` and records its duration, even if it panics.
    #[inline(always)]
    pub fn time<T>(&self, f: impl FnOnce() -> T) -> T {
        let stopwatch = self.start();
        let result = f();
        stopwatch.stop();
        result
    }

    /// Returns a future that runs `future` and records the time from the first poll until
    /// completion or cancellation.
    ///
    /// A future that is never polled records nothing. The returned future does not borrow this
    /// handle, so it can be spawned. With `buckets`, it holds a clone of the handle.
    ///
    /// ```
    /// # async fn example(fetch: tachometer::Timing) {
    /// let body = fetch.time_future(async { "the response" }).await;
    /// # }
    /// ```
    #[inline]
    pub fn time_future<F: Future>(&self, future: F) -> impl Future<Output = F::Output> + use<F> {
        let series = match &self.0 {
            TimingStorage::Nanoseconds(handle) => KeptTiming::Nanoseconds(KeptSeries::of(handle)),
            TimingStorage::Exact(handle) => KeptTiming::Exact(handle.clone()),
        };
        TimedFuture::new(future, series)
    }
}

/// The series of a [`Timing`], as a timed future keeps it.
enum KeptTiming {
    Nanoseconds(KeptSeries),
    Exact(FloatHistogram),
}

impl FutureSeries for KeptTiming {
    #[inline(always)]
    fn record_elapsed(&self, nanos: u64) {
        match self {
            KeptTiming::Nanoseconds(series) => series.record_elapsed(nanos),
            KeptTiming::Exact(histogram) => record_exactly(histogram, nanos),
        }
    }
}

/// Out of line, so that it takes no registers from the other case.
#[inline(never)]
fn record_exactly(histogram: &FloatHistogram, nanos: u64) {
    histogram.record_duration(Duration::from_nanos(nanos));
}

/// A series that a [`Stopwatch`] records in.
pub trait Timed {
    fn record_nanos(self, nanos: u64);
}

impl Timed for &Timing {
    #[inline(always)]
    fn record_nanos(self, nanos: u64) {
        match &self.0 {
            TimingStorage::Nanoseconds(histogram) => histogram.record(nanos),
            TimingStorage::Exact(histogram) => {
                record_exactly(histogram, nanos);
            }
        }
    }
}

/// A running timer, which records its time when it is stopped or dropped. `T` is a reference to a
/// [`Timing`], or a [`LookupOf`](crate::LookupOf) one.
///
/// ```
/// # fn example(apply: &tachometer::Timing) {
/// let stopwatch = apply.start();
/// // … the work …
/// let took = stopwatch.stop();
/// # }
/// ```
#[derive(Debug)]
#[must_use = "a stopwatch that is dropped immediately measures nothing"]
pub struct Stopwatch<T: Timed> {
    /// `None` once it has stopped.
    series: Option<T>,
    start: Stamp,
}

impl<T: Timed> Stopwatch<T> {
    #[inline(always)]
    pub(super) fn start(series: T) -> Self {
        Stopwatch { series: Some(series), start: Stamp::now() }
    }

    /// Returns the time since the start, without recording it.
    #[inline(always)]
    pub fn elapsed(&self) -> Duration {
        Duration::from_nanos(self.start.elapsed_ns())
    }

    /// Records the time since the start, and returns it.
    #[inline(always)]
    pub fn stop(mut self) -> Duration {
        let (series, start) = (self.series.take(), self.start);
        // It owns nothing any more, and the compiler does not remove the call of its destructor.
        std::mem::forget(self);
        let nanos = start.elapsed_ns();
        if let Some(series) = series {
            series.record_nanos(nanos);
        }
        Duration::from_nanos(nanos)
    }

    /// Stops without recording, for example because the operation failed.
    pub fn discard(mut self) {
        self.series = None;
    }
}

impl<T: Timed> Drop for Stopwatch<T> {
    #[inline(always)]
    fn drop(&mut self) {
        if let Some(series) = self.series.take() {
            series.record_nanos(self.start.elapsed_ns());
        }
    }
}

impl BundleField for IntGauge {
    const KIND: Kind = Kind::Gauge;
    fn labels(_: &[String]) -> Vec<Label> {
        Vec::new()
    }
    fn register(metric: MetricBuilder<'_>) -> Result<Self, Error> {
        metric.gauge().map(IntGauge)
    }
    fn unregister_field(&self) {
        self.0.unregister();
    }
}

impl BundleField for IntHistogram {
    const KIND: Kind = Kind::FloatHistogram;
    fn labels(_: &[String]) -> Vec<Label> {
        Vec::new()
    }
    fn register(metric: MetricBuilder<'_>) -> Result<Self, Error> {
        metric.declared_float_histogram().map(IntHistogram)
    }
    fn unregister_field(&self) {
        self.0.unregister();
    }
}

impl BundleField for Timing {
    const KIND: Kind = Kind::Histogram;
    fn labels(_: &[String]) -> Vec<Label> {
        Vec::new()
    }
    fn register(mut metric: MetricBuilder<'_>) -> Result<Self, Error> {
        Ok(Timing(match timing_kind(&mut metric.options) {
            Kind::Histogram => TimingStorage::Nanoseconds(metric.histogram()?),
            _ => TimingStorage::Exact(metric.declared_float_histogram()?),
        }))
    }
    fn unregister_field(&self) {
        match &self.0 {
            TimingStorage::Nanoseconds(histogram) => histogram.unregister(),
            TimingStorage::Exact(histogram) => histogram.unregister(),
        }
    }
}
