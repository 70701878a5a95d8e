//! Timers. Each public type wraps a [`Running`], and they differ only in how they hold the series.

use super::current_trace::TraceIds;
use super::owned::OwnedSeries;
use super::target::Record;
use crate::Stamp;
use crate::registry::allocation::NO_HDR_SLOT;
use std::mem::ManuallyDrop;
use std::time::Duration;

/// A series that a timer can record in.
#[diagnostic::on_unimplemented(
    message = "a timer cannot record in `{Self}`",
    note = "pass a reference to a `Timing` or a histogram, or a lookup of one"
)]
#[allow(private_bounds, reason = "the private trait seals this one")]
pub trait Timed: TimerTarget {}

#[diagnostic::do_not_recommend]
impl<T: TimerTarget> Timed for T {}

/// What a timer needs of its series.
pub(crate) trait TimerTarget {
    fn recorder(&self) -> impl Record;

    /// Called when a timer starts. From then on, a series that is removed is not created again.
    #[inline(always)]
    fn reserve(&mut self) {}

    /// Returns the histogram slot that has the series' sampling state. Without one, each call is
    /// sampled.
    fn sampling_slot(&self) -> u32 {
        NO_HDR_SLOT
    }
}

impl TimerTarget for OwnedSeries {
    #[inline(always)]
    fn recorder(&self) -> impl Record {
        self.borrow()
    }
}

/// The state of a timer. Each method that ends it takes the series, so it records at most once.
#[derive(Debug)]
pub(crate) struct Running<T: Timed> {
    /// `None` if there is nothing to record any more.
    series: Option<T>,
    start: Stamp,
    /// The number of times that the duration is recorded.
    weight: u32,
}

impl<T: Timed> Running<T> {
    #[inline(always)]
    pub(crate) fn start(series: T) -> Self {
        Running::with_weight(series, 1)
    }

    /// With a weight of zero, this does not read the clock.
    #[inline(always)]
    pub(super) fn with_weight(mut series: T, weight: u32) -> Self {
        if weight == 0 {
            return Running { series: None, start: Stamp::from_bits(0), weight };
        }
        series.reserve();
        Running { series: Some(series), start: Stamp::now(), weight }
    }

    /// Records the time until `end`, and returns it.
    #[inline(always)]
    fn stop_at(&mut self, end: Stamp) -> Duration {
        let nanos = end.ns_since(self.start);
        if let Some(series) = self.series.take() {
            series.recorder().record_nanos(nanos, self.weight.into());
        }
        Duration::from_nanos(nanos)
    }

    /// Stops now, but reads the clock only if there is something to record.
    #[inline(always)]
    pub(super) fn finish(&mut self) {
        if self.series.is_some() {
            self.stop_at(Stamp::now());
        }
    }

    #[inline]
    fn stop_with_exemplar(&mut self, ids: TraceIds) -> Duration {
        let elapsed = Duration::from_nanos(self.start.elapsed_ns());
        if let Some(series) = self.series.take() {
            series.recorder().record_traced_duration(elapsed, ids);
        }
        elapsed
    }

    #[inline(always)]
    fn lap<U: Timed>(&mut self, mut next: U) -> Running<U> {
        next.reserve();
        let now = Stamp::now();
        self.stop_at(now);
        Running { series: Some(next), start: now, weight: 1 }
    }

    #[inline(always)]
    pub(super) fn discard(&mut self) {
        self.series = None;
    }
}

/// Makes each public timer record its time when it is dropped.
macro_rules! record_on_drop {
    ($([$($generics:tt)*] $timer:ty;)+) => {$(
        impl<$($generics)*> Drop for $timer {
            #[inline(always)]
            fn drop(&mut self) {
                self.0.finish();
            }
        }
    )+};
}
pub(super) use record_on_drop;

record_on_drop! {
    [T: Timed] Stopwatch<T>;
    [] OwnedTimer;
}

/// Defines the methods of a public timer, which wraps a `Running<$series>`.
///
/// A timer that has ended owns nothing, but the compiler would still call its destructor. These
/// methods therefore put it in a `ManuallyDrop`.
macro_rules! timer_methods {
    ($series:ty) => {
        #[inline(always)]
        pub(crate) fn new(running: Running<$series>) -> Self {
            Self(running)
        }

        /// Returns the time since the timer started, without recording it.
        #[inline(always)]
        pub fn elapsed(&self) -> Duration {
            Duration::from_nanos(self.0.start.elapsed_ns())
        }

        /// Stops the timer, records the elapsed time and returns it.
        #[inline(always)]
        #[doc(alias = "observe_duration", alias = "stop_and_record")]
        pub fn stop(self) -> Duration {
            ManuallyDrop::new(self).0.stop_at(Stamp::now())
        }

        /// Like [`stop`](Self::stop), but also attaches the trace and span IDs as an
        /// [exemplar](crate::Exemplar). See
        /// [`Histogram::record_with_exemplar`](crate::Histogram::record_with_exemplar).
        #[inline]
        pub fn stop_with_exemplar(self, trace_id: [u8; 16], span_id: [u8; 8]) -> Duration {
            ManuallyDrop::new(self).0.stop_with_exemplar((trace_id, span_id))
        }

        /// Stops the timer without recording, for example because the operation failed.
        #[inline]
        #[doc(alias = "stop_and_discard")]
        pub fn discard(self) {
            ManuallyDrop::new(self).0.discard();
        }

        /// Stops this timer, records its duration and starts one for `next` at the same instant.
        /// `next` is a reference to a [`Timing`](crate::Timing) or a histogram, or a lookup of one.
        ///
        /// Consecutive phases then need one clock read each instead of two, and have no gap between
        /// them.
        #[inline(always)]
        pub fn lap<U: Timed>(self, next: U) -> Stopwatch<U> {
            Stopwatch(ManuallyDrop::new(self).0.lap(next))
        }
    };
}

/// A running timer, which records its time when it is stopped or dropped. `T` is a reference to a
/// [`Timing`](crate::Timing) or a histogram, or a [lookup](crate::LookupOf) of one.
///
/// A timer costs two reads of the time-stamp counter and one histogram update.
///
/// The series of a lookup is created when the timer starts. If the application removes the series
/// before the timer stops, the series stays removed and nothing is recorded. If the series expires
/// instead, the timer creates it again. A family keeps a record of only its latest removals, so after
/// 1,024 later ones the timer also creates a removed series again. That series can then expire.
///
/// ```
/// use tachometer::Timing;
/// static APPEND: Timing = Timing::new("append_seconds", "Appending a batch.");
/// static APPLY: Timing = Timing::new("apply_seconds", "Applying a batch.");
/// let stopwatch = APPEND.start();
/// // … append …
/// let stopwatch = stopwatch.lap(&APPLY);
/// // … apply …
/// let took = stopwatch.stop();
/// ```
#[derive(Debug)]
#[must_use = "a stopwatch that is dropped immediately measures nothing"]
#[doc(alias = "HistogramTimer")]
pub struct Stopwatch<T: Timed>(Running<T>);

impl<T: Timed> Stopwatch<T> {
    timer_methods!(T);
}

/// A running timer that keeps its histogram alive, so that it can be returned, stored or sent to
/// another thread. It records its duration when it is stopped or dropped.
///
/// ```
/// use tachometer::{OwnedTimer, Timing};
/// struct Job {
///     queued: OwnedTimer,
/// }
/// fn enqueue(wait: &Timing) -> Job {
///     Job { queued: wait.start_owned() }
/// }
/// ```
#[derive(Debug)]
#[must_use = "a timer that is dropped immediately measures nothing"]
pub struct OwnedTimer(Running<OwnedSeries>);

impl OwnedTimer {
    timer_methods!(OwnedSeries);
}
