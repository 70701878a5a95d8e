//! A future that records how long another future takes.

use super::owned::OwnedSeries;
use super::target::Record;
use crate::Stamp;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

pin_project_lite::pin_project! {
    /// The future of [`time_future`](crate::Timing::time_future). It is written by hand because an `async` block
    /// would store `future` twice, and so be larger.
    pub(crate) struct TimedFuture<F> {
        #[pin]
        future: F,
        // `None` once the time has been recorded.
        histogram: Option<OwnedSeries>,
        // `None` until the first poll.
        start: Option<Stamp>,
    }

    impl<F> PinnedDrop for TimedFuture<F> {
        fn drop(this: Pin<&mut Self>) {
            // A future that has completed has nothing left to record.
            if this.histogram.is_some() {
                this.cancel();
            }
        }
    }
}

impl<F> TimedFuture<F> {
    #[inline(always)]
    pub(crate) fn new(future: F, series: OwnedSeries) -> Self {
        TimedFuture { future, histogram: Some(series), start: None }
    }

    /// Out of line, so that dropping a completed future needs no call.
    #[cold]
    fn cancel(self: Pin<&mut Self>) {
        self.finish();
    }

    /// Records the time since the first poll, unless the future was never polled or its time has
    /// already been recorded.
    #[inline(always)]
    fn finish(self: Pin<&mut Self>) {
        let this = self.project();
        if let (Some(start), Some(series)) = (*this.start, this.histogram.as_ref()) {
            series.borrow().record_nanos(start.elapsed_ns(), 1);
            *this.histogram = None;
        }
    }
}

impl<F: Future> Future for TimedFuture<F> {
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
