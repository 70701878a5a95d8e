//! Timers that do not borrow a histogram's handle.

use crate::registry::SlotGuard;
use crate::registry::dynamic::SeriesReservation;
use crate::{Histogram, HistogramRef, Lookup, Stamp};
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tachometer_kernel::refs::SlotRef;

/// A running timer that keeps its histogram alive, so that it can be returned, stored or sent to
/// another thread.
///
/// It records its [duration](Histogram::record_duration) when it is stopped or dropped.
#[derive(Debug)]
#[must_use = "a timer that is dropped immediately measures nothing"]
pub struct OwnedTimer {
    /// `None` once the timer has stopped.
    histogram: Option<KeptSeries>,
    start: Stamp,
}

/// A series that a timer can record in after all of its handles have been dropped.
///
/// One of the two references keeps the series from expiring, and its slot from being reused. A
/// `static` needs neither.
#[derive(Debug)]
pub(crate) struct KeptSeries {
    histogram: HistogramRef<'static>,
    /// A reference that only the thread counts.
    _local: Option<SlotRef>,
    /// A reference that all threads count together, if the thread cannot count its own.
    _shared: Option<SlotGuard>,
}

impl KeptSeries {
    #[inline(always)]
    pub(crate) fn of(handle: &Histogram) -> KeptSeries {
        let HistogramRef { slot, scale, .. } = handle.as_ref();
        let (mut local, mut shared) = (None, None);
        if handle.raw().has_guard() {
            local = SlotRef::new(slot);
            if local.is_none() {
                shared = handle.raw().guard();
            }
        }
        let histogram = HistogramRef { slot, scale, handle: PhantomData };
        KeptSeries { histogram, _local: local, _shared: shared }
    }

    #[inline(always)]
    fn record_nanos(self, nanos: u64) {
        self.histogram.record_nanos(nanos, 1);
    }
}

/// A running timer of a series in a [`Family`](crate::Family). It records its
/// [duration](Histogram::record_duration) when it is stopped or dropped.
///
/// The series is created when the timer starts. If the application removes the series before the
/// timer stops, the series stays removed and nothing is recorded. If the series expires instead,
/// the timer creates it again.
///
/// A family keeps a record of only its latest removals. If 1,024 or more of its series are removed
/// while the timer runs, an expired series is therefore treated as removed.
#[derive(Debug)]
#[must_use = "a timer that is dropped immediately measures nothing"]
pub struct LookupTimer<'a, const N: usize> {
    /// `None` once the timer has stopped.
    histogram: Option<ReservedSeries<'a, N>>,
    start: Stamp,
}

/// A series that a timer has created or found.
#[derive(Debug)]
struct ReservedSeries<'a, const N: usize> {
    lookup: Lookup<'a, Histogram, N>,
    /// Used to detect whether the series was removed after the timer started.
    reservation: SeriesReservation,
}

impl<const N: usize> ReservedSeries<'_, N> {
    #[inline]
    fn record_nanos(self, nanos: u64) {
        self.lookup.record_reserved(Duration::from_nanos(nanos), self.reservation);
    }
}

/// Implements the methods and `Drop` of a timer type that has the fields `histogram` and `start`.
macro_rules! timer {
    ([$($generics:tt)*] $timer:ty) => {
        impl<$($generics)*> $timer {
            /// Returns the time since the timer started, without recording it.
            #[inline]
            pub fn elapsed(&self) -> Duration {
                Duration::from_nanos(self.start.elapsed_ns())
            }

            /// Stops the timer, records the elapsed time and returns it.
            #[inline]
            pub fn stop(mut self) -> Duration {
                let nanos = self.start.elapsed_ns();
                if let Some(histogram) = self.histogram.take() {
                    histogram.record_nanos(nanos);
                }
                Duration::from_nanos(nanos)
            }

            /// Stops the timer without recording, for example because the operation failed.
            pub fn discard(mut self) {
                self.histogram = None;
            }
        }

        impl<$($generics)*> Drop for $timer {
            #[inline]
            fn drop(&mut self) {
                if let Some(histogram) = self.histogram.take() {
                    histogram.record_nanos(self.start.elapsed_ns());
                }
            }
        }
    };
}
timer!([] OwnedTimer);
timer!([const N: usize] LookupTimer<'_, N>);

impl Histogram {
    /// Starts a timer that does not borrow this handle.
    ///
    /// The timer keeps the series as a handle does. It is cheaper than a clone of the handle,
    /// because each thread counts its own timers. If another thread ends the timer, that takes one
    /// atomic operation.
    ///
    /// ```
    /// use tachometer::{Histogram, OwnedTimer};
    /// struct Job {
    ///     queued: OwnedTimer,
    /// }
    /// fn enqueue(wait: &Histogram) -> Job {
    ///     Job { queued: wait.start_owned() }
    /// }
    /// ```
    #[inline]
    pub fn start_owned(&self) -> OwnedTimer {
        OwnedTimer { histogram: Some(KeptSeries::of(self)), start: Stamp::now() }
    }

    /// Returns a future that runs `future` and records the time from the first poll until
    /// completion or cancellation.
    ///
    /// A future that is never polled records nothing. The returned future does not borrow this
    /// handle, so it can be spawned.
    ///
    /// ```
    /// # async fn example(fetch: tachometer::Histogram) {
    /// let body = fetch.time_future(async { "the response" }).await;
    /// # }
    /// ```
    #[inline]
    pub fn time_future<F: Future>(&self, future: F) -> impl Future<Output = F::Output> + use<F> {
        TimedFuture::new(future, KeptSeries::of(self))
    }
}

/// A series that a [`TimedFuture`] keeps, and records in.
pub(crate) trait FutureSeries {
    fn record_elapsed(&self, nanos: u64);
}

impl FutureSeries for KeptSeries {
    #[inline(always)]
    fn record_elapsed(&self, nanos: u64) {
        self.histogram.record_nanos(nanos, 1);
    }
}

pin_project_lite::pin_project! {
    /// The future of [`Histogram::time_future`]. It is written by hand because an `async` block
    /// would store `future` twice, and so be larger.
    pub(crate) struct TimedFuture<F, S: FutureSeries> {
        #[pin]
        future: F,
        // `None` once the time has been recorded.
        histogram: Option<S>,
        // `None` until the first poll.
        start: Option<Stamp>,
    }

    impl<F, S: FutureSeries> PinnedDrop for TimedFuture<F, S> {
        fn drop(this: Pin<&mut Self>) {
            this.finish();
        }
    }
}

impl<F, S: FutureSeries> TimedFuture<F, S> {
    #[inline(always)]
    pub(crate) fn new(future: F, series: S) -> Self {
        TimedFuture { future, histogram: Some(series), start: None }
    }

    /// Records the time since the first poll, unless the future was never polled or its time has
    /// already been recorded.
    #[inline]
    fn finish(self: Pin<&mut Self>) {
        let this = self.project();
        if let (Some(start), Some(kept)) = (*this.start, this.histogram.as_ref()) {
            kept.record_elapsed(start.elapsed_ns());
            *this.histogram = None;
        }
    }
}

impl<F: Future, S: FutureSeries> Future for TimedFuture<F, S> {
    type Output = F::Output;

    #[inline]
    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let this = self.as_mut().project();
        this.start.get_or_insert_with(Stamp::now);
        let output = ready!(this.future.poll(context));
        self.finish();
        Poll::Ready(output)
    }
}

impl<'a, const N: usize> Lookup<'a, Histogram, N> {
    /// Starts a timer that records its [duration](Histogram::record_duration) when stopped or
    /// dropped.
    ///
    /// ```
    /// use tachometer::{Family, Histogram, Unit};
    /// static LATENCY: Family<Histogram, 1> =
    ///     Family::new("latency_seconds", "Latency.", ["route"]).unit(Unit::Nanoseconds);
    /// let _timer = LATENCY.at(["/pay"]).start();
    /// ```
    #[inline]
    pub fn start(self) -> LookupTimer<'a, N> {
        let reservation = self.reserve();
        LookupTimer {
            histogram: Some(ReservedSeries { lookup: self, reservation }),
            start: Stamp::now(),
        }
    }

    /// Runs `f` and records its [duration](Histogram::record_duration).
    #[inline]
    pub fn time<T>(self, f: impl FnOnce() -> T) -> T {
        let _timer = self.start();
        f()
    }
}
