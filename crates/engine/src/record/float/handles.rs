//! The handles of float metrics.

use super::bounds::Bounds;
use super::cells::{BucketCells, accumulate};
use super::route::Route;
use crate::logging::warn_once;
use crate::record::read::{current_total, with_cut};
use crate::registry::SlotGuard;
use crate::{Kind, Stamp};
use std::sync::atomic::AtomicBool;
use std::time::Duration;
use tachometer_kernel::cut::{self, Buffers};
use tachometer_kernel::record::{Update, try_add_float};

/// A total that only increases and can have a fraction, such as an amount of money or of CPU time.
///
/// Like a [`Counter`](crate::Counter), it is consistent with the other metrics in a snapshot, and
/// its updates join the thread's open [group](crate::group). Each thread adds up its own part of
/// the total, so floating-point rounding happens separately for each thread.
///
/// ```
/// let registry = tachometer::Registry::new();
/// let spent = registry.metric("spent_euros_total", "Money spent.").float_counter()?;
/// spent.add(0.25);
/// assert_eq!(spent.value(), 0.25);
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Clone, Debug)]
pub struct FloatCounter {
    route: Route,
    /// Keeps the series' storage allocated.
    guard: SlotGuard,
}

impl FloatCounter {
    #[inline]
    pub(crate) fn new(guard: SlotGuard) -> Self {
        FloatCounter::with_route(Route::to(&guard), guard)
    }

    #[inline]
    pub(super) fn with_route(route: Route, guard: SlotGuard) -> Self {
        FloatCounter { route, guard }
    }

    /// Adds `value`. A value that is negative, infinite or NaN is ignored. The first such value
    /// in the process logs a warning.
    #[inline]
    pub fn add(&self, value: f64) {
        if !(0.0..f64::INFINITY).contains(&value) {
            return warn_invalid(value);
        }
        if !try_add_float(self.route.slot(), value) {
            self.add_slowly(value);
        }
    }

    #[cold]
    #[inline(never)]
    fn add_slowly(&self, value: f64) {
        self.route
            .apply(&self.guard, |guard| [Update::AddFloat { slot: guard.slot() as u32, value }]);
    }

    /// Returns the current total; see [`Counter::value`](crate::Counter::value).
    pub fn value(&self) -> f64 {
        f64::from_bits(current_total(self.guard.slot() as u32))
    }

    /// Unregisters the series, as described for
    /// [`Registry::unregister`](crate::Registry::unregister).
    pub fn unregister(&self) {
        self.guard.unregister();
    }
}

#[cold]
pub(crate) fn warn_invalid(value: f64) {
    static WARNED: AtomicBool = AtomicBool::new(false);
    let advice = "use a gauge for a value that can decrease";
    warn_once(&WARNED, format_args!("a float counter ignored {value}; {advice}"));
}

/// A distribution of `f64` values, which may be negative, with exact counts at the bounds that it
/// was registered with.
///
/// It is consistent with the other metrics in a snapshot, and its updates join the thread's open
/// [group](crate::group).
///
/// The histogram also counts its values in fine-grained HDR buckets. Snapshots and queries
/// therefore report quantiles with a relative error of at most 1 %, and the minimum and maximum to
/// nine decimal places. The HDR buckets [cannot hold](crate::HistogramSnapshot) some values, such
/// as negative numbers. For a time range that contains such a value, quantiles are estimated from
/// the registered bounds instead.
///
/// The HDR buckets store billionths, or whole units if one of the bounds is above 10¹⁰. They cannot
/// hold a value that is negative or NaN, that is above 9.2 × 10⁹ (9.2 × 10¹⁸ with whole units), or
/// that would change by more than 0.2 % when rounded.
///
/// ```
/// let registry = tachometer::Registry::new();
/// let scores = registry.metric("peer_score", "Scores of peers.").float_histogram(&[-10.0, 0.0, 1.0])?;
/// scores.record(-12.5);
/// scores.record(1.002);
/// assert_eq!(scores.buckets(), [(-10.0, 1), (0.0, 1), (1.0, 1), (f64::INFINITY, 2)]);
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Clone, Debug)]
pub struct FloatHistogram {
    route: Route,
    /// See [`BucketCells`] for these two.
    hdr_slot: u32,
    scale: f64,
    bounds: &'static Bounds,
    /// Keeps the series' storage allocated.
    guard: SlotGuard,
}

impl FloatHistogram {
    #[inline]
    pub(crate) fn new(guard: SlotGuard, bounds: &'static Bounds) -> Self {
        FloatHistogram::with_route(Route::to(&guard), guard, bounds)
    }

    #[inline]
    pub(super) fn with_route(route: Route, guard: SlotGuard, bounds: &'static Bounds) -> Self {
        let scale = guard.definition().unit.divisor() as f64;
        FloatHistogram { route, hdr_slot: guard.hdr_slot(), scale, bounds, guard }
    }

    /// Records `value`. A NaN is counted in the `+Inf` bucket, and makes the sum NaN.
    #[inline]
    pub fn record(&self, value: f64) {
        let cells =
            BucketCells { slot: self.route.slot(), hdr_slot: self.hdr_slot, scale: self.scale };
        if !cells.try_observe(self.bounds, value) {
            self.record_n(value, 1);
        }
    }

    /// Records `value` `n` times.
    #[inline(never)]
    pub fn record_n(&self, value: f64, n: u64) {
        if n > 0 {
            self.route.apply(&self.guard, |guard| self.cells(guard).updates(self.bounds, value, n));
        }
    }

    /// Records `value` and attaches its trace and span IDs as an [exemplar](crate::Exemplar); see
    /// [`Histogram::record_with_exemplar`](crate::Histogram::record_with_exemplar).
    ///
    /// The exemplar is stored with the HDR buckets, and its value is rounded to their unit, within
    /// its exported bucket. A value that they [cannot hold](crate::HistogramSnapshot), such as a
    /// negative one, is recorded without an exemplar.
    ///
    /// ```
    /// # let registry = tachometer::Registry::new();
    /// let wait = registry.metric("wait_seconds", "Time in the queue.").float_histogram(&[0.1, 1.0])?;
    /// wait.record_with_exemplar(0.25, *b"a trace, 16 byte", *b"8 a span");
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    pub fn record_with_exemplar(&self, value: f64, trace_id: [u8; 16], span_id: [u8; 8]) {
        self.route.apply(&self.guard, |guard| {
            self.cells(guard).traced_updates(self.bounds, value, 1, (trace_id, span_id))
        });
    }

    #[inline(always)]
    fn cells(&self, guard: &SlotGuard) -> BucketCells {
        BucketCells { slot: guard.slot() as u32, hdr_slot: guard.hdr_slot(), scale: self.scale }
    }

    /// Records a duration in seconds.
    #[inline]
    pub fn record_duration(&self, duration: Duration) {
        self.record(duration.as_secs_f64());
    }

    /// Runs `f` and records its duration in seconds, even if it panics.
    #[inline]
    pub fn time<T>(&self, f: impl FnOnce() -> T) -> T {
        // Like other timers, this one does not bring back a series that is removed while it runs.
        self.route.settle(&self.guard);
        let _timer = Timer { histogram: self, start: Stamp::now() };
        f()
    }

    /// Returns the slots of the buckets, including the `+Inf` bucket. They follow the sum's slot.
    fn bucket_slots(&self) -> std::ops::Range<usize> {
        let first = self.guard.slot() + 1;
        first..first + self.bounds.as_slice().len() + 1
    }

    /// Returns the number of values; see [`Counter::value`](crate::Counter::value) for the cost.
    pub fn count(&self) -> u64 {
        cut::latest(self.bucket_slots(), Buffers::All)
    }

    /// Returns the sum of all values; see [`Counter::value`](crate::Counter::value) for the cost.
    pub fn sum(&self) -> f64 {
        f64::from_bits(current_total(self.guard.slot() as u32))
    }

    /// Returns each bound with its cumulative count. The last bound is infinity.
    ///
    /// See [`Histogram::sum`](crate::Histogram::sum) for the cost.
    pub fn buckets(&self) -> Vec<(f64, u64)> {
        let mut counts: Vec<u64> =
            with_cut(|cutter, _| self.bucket_slots().map(|slot| cutter.scalar(slot)).collect());
        accumulate(&mut counts);
        self.bounds.as_slice().iter().copied().chain([f64::INFINITY]).zip(counts).collect()
    }

    /// Unregisters the series, as described for
    /// [`Registry::unregister`](crate::Registry::unregister).
    pub fn unregister(&self) {
        self.guard.unregister();
    }
}

/// Records the time since `start` when it is dropped.
struct Timer<'a> {
    histogram: &'a FloatHistogram,
    start: Stamp,
}

impl Drop for Timer<'_> {
    #[inline]
    fn drop(&mut self) {
        self.histogram.record_duration(Duration::from_nanos(self.start.elapsed_ns()));
    }
}

impl SlotGuard {
    /// Converts this slot to a handle, or returns `None` if it is not a float counter.
    pub fn into_float_counter(self) -> Option<FloatCounter> {
        (self.definition().kind == Kind::FloatCounter).then(|| FloatCounter::new(self))
    }

    /// Converts this slot to a handle, or returns `None` if it is not a float histogram.
    pub fn into_float_histogram(self) -> Option<FloatHistogram> {
        let definition = self.definition();
        if definition.kind != Kind::FloatHistogram {
            return None;
        }
        let bounds = Bounds::for_definition(definition);
        Some(FloatHistogram::new(self, bounds))
    }
}
