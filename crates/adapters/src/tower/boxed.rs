//! Tracks the boxed bodies of axum and tonic to their end, without changing the type of the
//! response.
//!
//! [`HttpService`](super::HttpService) accepts any body type and returns the same one, so it cannot
//! wrap bodies in general. The body types of axum and tonic are an exception, because a wrapped
//! body can be boxed into the original type again.

use super::body::FollowedBody;
use super::request::InFlightRequest;
use http::Response;
use std::any::TypeId;
use std::task::Context;

/// If the body of `response` has axum's or tonic's type, arranges for `in_flight` to be recorded
/// when that body ends. Otherwise returns `in_flight`, which the caller must then end.
#[cfg_attr(not(feature = "axum"), allow(unused_variables))]
pub(super) fn track_body<R>(
    mut response: Response<R>,
    mut in_flight: Option<InFlightRequest>,
    context: &mut Context<'_>,
) -> (Response<R>, Option<InFlightRequest>) {
    #[cfg(feature = "axum")]
    if let Some(response) = cast(&mut response)
        && let Some(in_flight) = in_flight.take()
    {
        axum_body::track_body(response, in_flight, context);
    }
    #[cfg(feature = "tonic")]
    if let Some(response) = cast::<R, tonic::body::Body>(&mut response)
        && let Some(streaming) =
            in_flight.take().and_then(|in_flight| in_flight.start_streaming(response))
    {
        let inner = std::mem::take(response.body_mut());
        let body = FollowedBody { inner, streaming: Some(streaming) };
        *response.body_mut() = tonic::body::Body::new(body);
    }
    (response, in_flight)
}

/// Marks a type that contains no lifetime, not even `'static`. [`cast`] is only sound for such
/// types.
trait WithoutLifetimes: 'static {}
#[cfg(feature = "axum")]
impl WithoutLifetimes for axum::body::Body {}
#[cfg(feature = "tonic")]
impl WithoutLifetimes for tonic::body::Body {}

/// Returns `response` as a `Response<B>` if `R` is `B`. Unlike `Any::downcast_mut`, this does not
/// require `R: 'static`.
#[allow(unsafe_code)]
fn cast<R, B: WithoutLifetimes>(response: &mut Response<R>) -> Option<&mut Response<B>> {
    (typeid::of::<R>() == TypeId::of::<B>()).then(|| {
        // SAFETY: equal ids mean that `R` and `B` differ at most in lifetimes. `B` has none, so
        // they are the same type.
        unsafe { &mut *std::ptr::from_mut(response).cast::<Response<B>>() }
    })
}

#[cfg(feature = "axum")]
mod axum_body {
    use super::{Context, FollowedBody, InFlightRequest, Response};
    use axum::BoxError;
    use axum::body::{Body, Bytes};
    use http_body::{Body as _, Frame, SizeHint};
    use std::pin::Pin;
    use std::task::Poll;

    /// Wraps the body of `response`, so that `in_flight` is recorded when the body ends.
    ///
    /// A body that is already in memory cannot fail, so its request is recorded at once instead. To
    /// recognize such a body, the first frame is read ahead if the size of the body is known.
    pub(super) fn track_body(
        response: &mut Response<Body>,
        in_flight: InFlightRequest,
        context: &mut Context<'_>,
    ) {
        let Some(mut streaming) = in_flight.start_streaming(response) else { return };
        let rest = std::mem::take(response.body_mut());
        let mut body = ReadAhead { first_poll: None, size: rest.size_hint(), rest };
        if body.size.exact().is_some() {
            body.first_poll =
                Some(Pin::new(&mut body.rest).poll_frame(context)).filter(Poll::is_ready);
        }
        *response.body_mut() = match body.first_data() {
            Some(data) if body.rest.is_end_stream() => {
                streaming.count_bytes(data.len());
                streaming.end(None);
                Body::from(data.clone())
            }
            _ => Body::new(FollowedBody { inner: body, streaming: Some(streaming) }),
        };
    }

    type FramePoll<E> = Poll<Option<Result<Frame<Bytes>, E>>>;

    /// A body whose first frame may already have been polled.
    struct ReadAhead {
        first_poll: Option<FramePoll<axum::Error>>,
        /// The size of the whole body, including the frame in `first_poll`.
        size: SizeHint,
        rest: Body,
    }

    impl ReadAhead {
        fn first_data(&self) -> Option<&Bytes> {
            match &self.first_poll {
                Some(Poll::Ready(Some(Ok(frame)))) => frame.data_ref(),
                _ => None,
            }
        }
    }

    impl http_body::Body for ReadAhead {
        type Data = Bytes;
        // `poll_frame` unwraps each `axum::Error`, because `Body::new` wraps errors again. Readers
        // therefore get the same error as without the layer.
        type Error = BoxError;

        fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> FramePoll<BoxError> {
            let first_poll = self.first_poll.take();
            let polled = first_poll.unwrap_or_else(|| Pin::new(&mut self.rest).poll_frame(context));
            polled.map_err(axum::Error::into_inner)
        }

        fn is_end_stream(&self) -> bool {
            self.first_poll.is_none() && self.rest.is_end_stream()
        }

        #[allow(
            clippy::clone_on_copy,
            reason = "`SizeHint` is not `Copy` in older versions of http-body"
        )]
        fn size_hint(&self) -> SizeHint {
            if self.first_poll.is_some() { self.size.clone() } else { self.rest.size_hint() }
        }
    }
}
