//! Wraps a response body of any type, to record the request when the body ends.

use super::HttpLayer;
use super::request::{Phase, Streaming, note_readiness, start_streaming};
use super::service::HttpFuture;
use http::{Request, Response};
use http_body::{Body, Frame, SizeHint};
use pin_project_lite::pin_project;
use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

/// An [`HttpLayer`] that wraps each response body in a [`FollowedBody`]. Created by
/// [`HttpLayer::follow_bodies`].
#[derive(Clone, Debug)]
pub struct BodyLayer(pub(super) HttpLayer);

impl<S> tower_layer::Layer<S> for BodyLayer {
    type Service = BodyService<S>;

    fn layer(&self, inner: S) -> BodyService<S> {
        self.0.routes.settings.series.identity.placement.note_service::<S>();
        BodyService { inner, layer: self.0.clone() }
    }
}

/// A service wrapped by [`BodyLayer`].
#[derive(Clone, Debug)]
pub struct BodyService<S> {
    inner: S,
    layer: HttpLayer,
}

impl<S, B, R> tower_service::Service<Request<B>> for BodyService<S>
where
    S: tower_service::Service<Request<B>, Response = Response<R>>,
    R: Body,
{
    type Response = Response<FollowedBody<R>>;
    type Error = S::Error;
    type Future = BodyFuture<S::Future>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        let polled = self.inner.poll_ready(context);
        note_readiness(&self.layer, &polled);
        polled
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        BodyFuture { head: HttpFuture::start(&self.layer, &mut self.inner, request) }
    }
}

pin_project! {
    /// The response future of a [`BodyService`].
    pub struct BodyFuture<F> {
        #[pin]
        head: HttpFuture<F>,
    }
}

impl<F> fmt::Debug for BodyFuture<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("BodyFuture").field(&self.head).finish()
    }
}

impl<F, R, E> Future for BodyFuture<F>
where
    F: Future<Output = Result<Response<R>, E>>,
    R: Body,
{
    type Output = Result<Response<FollowedBody<R>>, E>;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let mut streaming = None;
        let polled = self.project().head.poll_head(context, |response, in_flight, _| {
            streaming = start_streaming(in_flight, response);
        });
        let response = ready!(polled)?;
        Poll::Ready(Ok(response.map(|inner| FollowedBody { inner, streaming })))
    }
}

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
            Poll::Pending => return polled,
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
