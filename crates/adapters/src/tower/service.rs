//! The service that `HttpLayer` creates. It records each request, from the wait for the service
//! to the end of the response's body.

use super::HttpLayer;
use super::body::FollowedBody;
use super::readiness::{Readiness, Wait};
use super::request::{InFlightRequest, Phase, start_streaming};
use http::{Request, Response};
use http_body::Body;
use pin_project_lite::pin_project;
use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};

impl<S> tower_layer::Layer<S> for HttpLayer {
    type Service = HttpService<S>;

    fn layer(&self, inner: S) -> HttpService<S> {
        self.routes.settings.series.identity.placement.note_service::<S>();
        HttpService { inner, readiness: Readiness::new(self) }
    }
}

/// A service wrapped by [`HttpLayer`].
#[derive(Clone, Debug)]
pub struct HttpService<S> {
    inner: S,
    readiness: Readiness,
}

impl<S, B, R> tower_service::Service<Request<B>> for HttpService<S>
where
    S: tower_service::Service<Request<B>, Response = Response<R>>,
    R: Body,
{
    type Response = Response<FollowedBody<R>>;
    type Error = S::Error;
    type Future = HttpFuture<S::Future>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        let polled = self.inner.poll_ready(context);
        self.readiness.note(&polled);
        polled
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        let wait = self.readiness.end_wait();
        HttpFuture::start(&self.readiness.layer, wait, &mut self.inner, request)
    }
}

pin_project! {
    /// The response future of an [`HttpService`].
    pub struct HttpFuture<F> {
        // `None` after a result that has ended a wait for the upload.
        #[pin]
        inner: Option<F>,
        in_flight: Option<InFlightRequest>,
    }
}

impl<F> HttpFuture<F> {
    /// Begins to record `request`, and passes it to `service`.
    #[inline(always)]
    fn start<B>(
        layer: &HttpLayer,
        wait: Wait,
        service: &mut impl tower_service::Service<Request<B>, Future = F>,
        #[allow(unused_mut, reason = "only some features watch uploads")] mut request: Request<B>,
    ) -> Self {
        let mut in_flight = InFlightRequest::begin(layer, &request, wait);
        #[cfg(any(feature = "axum", feature = "tonic"))]
        if let Some(in_flight) = &mut in_flight {
            in_flight.upload = super::boxed::watch_upload(request.body_mut(), in_flight.is_grpc);
        }
        let entered = in_flight.as_mut().map(InFlightRequest::enter_service);
        let inner = service.call(request);
        if let (Some(in_flight), Some(entered)) = (&mut in_flight, entered) {
            in_flight.leave_service(entered);
        }
        HttpFuture { inner: Some(inner), in_flight }
    }
}

impl<F> fmt::Debug for HttpFuture<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = self.in_flight.as_ref().map_or(Phase::Ended, |in_flight| in_flight.phase);
        f.debug_struct("HttpFuture").field("state", &state).finish_non_exhaustive()
    }
}

impl<F, R, E> Future for HttpFuture<F>
where
    F: Future<Output = Result<Response<R>, E>>,
    R: Body,
{
    type Output = Result<Response<FollowedBody<R>>, E>;

    /// Polls the inner service for the head (the status and headers) of the response.
    #[inline]
    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let follow = |response: Response<R>, streaming| {
            response.map(|inner| FollowedBody { inner, streaming })
        };
        let mut this = self.project();
        let Some(inner) = this.inner.as_mut().as_pin_mut() else { return Poll::Pending };
        let Some(in_flight) = this.in_flight else {
            return inner.poll(context).map_ok(|response| follow(response, None));
        };
        if in_flight.upload.is_some() {
            in_flight.end_wait_for_upload();
        }
        let entered = in_flight.enter_service();
        let mut polled = inner.poll(context);
        if polled.is_ready() && in_flight.upload.as_ref().is_some_and(|upload| upload.is_starved())
        {
            // A timeout can answer without polling the handler. Dropping the handler gives its body a
            // last poll.
            this.inner.set(None);
        }
        in_flight.leave_service(entered);
        let streaming = match &mut polled {
            Poll::Pending => {
                in_flight.begin_wait_for_upload();
                return Poll::Pending;
            }
            Poll::Ready(Ok(response)) => start_streaming(this.in_flight, response),
            Poll::Ready(Err(error)) => {
                in_flight.end_with_error(error);
                None
            }
        };
        *this.in_flight = None;
        polled.map_ok(|response| follow(response, streaming))
    }
}
