//! Wraps a response body of any type, to record the request when the body ends.

use super::request::{Phase, Streaming};
use http_body::{Body, Frame, SizeHint};
use pin_project_lite::pin_project;
use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};

pin_project! {
    /// A response body that records its request when it ends, fails or is dropped.
    #[derive(Default)]
    pub struct FollowedBody<B> {
        #[pin]
        pub(super) inner: B,
        // `None` once the request has been recorded.
        pub(super) streaming: Option<Streaming>,
    }
}

impl<B> fmt::Debug for FollowedBody<B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FollowedBody").finish_non_exhaustive()
    }
}

impl<B: Body> Body for FollowedBody<B> {
    type Data = B::Data;
    type Error = B::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<B::Data>, B::Error>>> {
        let mut this = self.project();
        let Some(Streaming { in_flight, progress }) = this.streaming else {
            return this.inner.poll_frame(context);
        };
        // The phase determines how the request is counted if it is dropped: as panicked while the
        // inner body is being polled, and as cancelled afterwards.
        in_flight.phase = Phase::InService;
        let polled = this.inner.as_mut().poll_frame(context);
        in_flight.phase = Phase::Waiting;
        match &polled {
            Poll::Pending => {
                in_flight.open_stream();
                return polled;
            }
            Poll::Ready(None) => progress.end(in_flight, None),
            Poll::Ready(Some(Err(_))) => in_flight.end("error"),
            Poll::Ready(Some(Ok(frame))) => match frame.data_ref() {
                Some(data) if progress.ends_with(in_flight, data, this.inner.is_end_stream()) => {}
                Some(_) => return polled,
                None => progress.end(in_flight, frame.trailers_ref()),
            },
        }
        *this.streaming = None;
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.inner.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.inner.size_hint()
    }
}
