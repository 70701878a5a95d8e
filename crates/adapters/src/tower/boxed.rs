//! Tracks the boxed bodies of axum and tonic, without changing the type of a request or a response.
//!
//! [`HttpService`](super::HttpService) accepts any body type and returns the same one, so it cannot
//! wrap bodies in general. The body types of axum and tonic are an exception, because a wrapped
//! body can be boxed into the original type again. So is tonic's body inside tonic's interceptor.

use super::body::FollowedBody;
use super::nesting::is_in_service;
use super::request::InFlightRequest;
use super::upload::UploadState;
use http::Response;
use http_body::{Body, Frame, SizeHint};
use std::any::TypeId;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

/// Ends `in_flight`, or arranges for it to be recorded when the body of `response` ends. Returns `false`
/// instead if that body has neither axum's nor tonic's type.
#[inline]
#[cfg_attr(not(feature = "axum"), allow(unused_variables))]
pub(super) fn track_body<R>(
    response: &mut Response<R>,
    in_flight: &mut Option<InFlightRequest>,
    context: &mut Context<'_>,
) -> bool {
    #[cfg(feature = "axum")]
    if let Some(response) = cast(response) {
        axum_body::track_body(response, in_flight, context);
        return true;
    }
    #[cfg(feature = "tonic")]
    if let Some(response) = cast::<_, Response<tonic::body::Body>>(response) {
        if let streaming @ Some(_) = super::request::start_streaming(in_flight, response) {
            let inner = std::mem::take(response.body_mut());
            *response.body_mut() = tonic::body::Body::new(FollowedBody { inner, streaming });
        }
        return true;
    }
    #[cfg(feature = "tonic")]
    if let Some(response) = cast(response) {
        intercepted::track_body(response, in_flight);
        return true;
    }
    false
}

/// If a request has a `body` of axum's or tonic's type, returns a state that follows that body.
#[inline]
pub(super) fn watch_upload<B>(body: &mut B, is_grpc: bool) -> Option<Arc<UploadState>> {
    #[cfg(feature = "axum")]
    if let Some(body) = cast(body) {
        // `Body::new` wraps an error again.
        return Upload::watch(body, is_grpc, axum::Error::into_inner, axum::body::Body::new);
    }
    #[cfg(feature = "tonic")]
    if let Some(body) = cast(body) {
        return Upload::watch(
            body,
            is_grpc,
            |status: tonic::Status| status,
            tonic::body::Body::new,
        );
    }
    None
}

/// The body of a request. It fails if the client leaves before it has sent all of it.
struct Upload<B: Body + Unpin, E> {
    body: B,
    state: Arc<UploadState>,
    unwrap_error: fn(B::Error) -> E,
    /// `None` unless it is the input of a gRPC call.
    messages: Option<Messages>,
}

/// The position in a sequence of gRPC messages. Each begins with a flag and four bytes of length.
#[derive(Default)]
struct Messages {
    prefix_len: u8,
    remaining: u32,
}

impl Messages {
    const PREFIX_LEN: u8 = 5;

    /// Moves past `data`, and returns whether a message ends with it.
    fn advance(&mut self, mut data: &[u8]) -> bool {
        while let [byte, rest @ ..] = data {
            if self.prefix_len < Self::PREFIX_LEN {
                // The length's four bytes shift the flag out.
                self.remaining = self.remaining << 8 | u32::from(*byte);
                self.prefix_len += 1;
                data = rest;
            } else {
                let len = data.len().min(self.remaining as usize);
                self.remaining -= len as u32;
                data = &data[len..];
            }
            if self.prefix_len == Self::PREFIX_LEN && self.remaining == 0 {
                self.prefix_len = 0;
            }
        }
        self.prefix_len == 0
    }
}

impl<B: Body + Default + Unpin, E> Upload<B, E> {
    #[inline]
    fn watch(
        body: &mut B,
        is_grpc: bool,
        unwrap_error: fn(B::Error) -> E,
        boxed: fn(Self) -> B,
    ) -> Option<Arc<UploadState>> {
        if body.is_end_stream() {
            return None;
        }
        let state = Arc::new(UploadState::default());
        let (inner, messages) = (std::mem::take(body), is_grpc.then(Messages::default));
        *body = boxed(Upload { body: inner, state: state.clone(), unwrap_error, messages });
        Some(state)
    }
}

impl<B: Body<Data = bytes::Bytes> + Unpin, E> Body for Upload<B, E> {
    type Data = B::Data;
    type Error = E;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<B::Data>, E>>> {
        let polled = Pin::new(&mut self.body).poll_frame(context);
        self.state.note_poll(&polled);
        if let Some(messages) = &mut self.messages
            && let Poll::Ready(Some(Ok(frame))) = &polled
            && let Some(data) = frame.data_ref().filter(|data| !data.is_empty())
        {
            let are_whole = messages.advance(data);
            self.state.note_messages(are_whole);
        }
        polled.map_err(self.unwrap_error)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl<B: Body + Unpin, E> Drop for Upload<B, E> {
    /// If the service gives up its wait, finds out whether the client's data was there.
    fn drop(&mut self) {
        if self.state.is_starved() && is_in_service() && !std::thread::panicking() {
            let context = &mut Context::from_waker(Waker::noop());
            if let found @ Poll::Ready(Some(Ok(_))) = Pin::new(&mut self.body).poll_frame(context) {
                self.state.note_poll(&found);
            }
        }
    }
}

/// Returns the code that tonic's server sends for `error`, if that is a `Status` or is caused by one.
#[cfg(feature = "tonic")]
#[allow(unsafe_code)]
pub(super) fn code_of_error<E>(error: &mut E) -> Option<super::grpc::Code> {
    use super::grpc::Code;
    use std::error::Error;
    type BoxError = Box<dyn Error + Send + Sync>;

    if let Some(status) = cast::<_, tonic::Status>(error) {
        return Some(Code::of_status(status));
    }
    if typeid::of::<E>() != TypeId::of::<BoxError>() {
        return None;
    }
    // SAFETY: equal ids mean that `E` is this box, except that its contents may not be `'static`. They
    // are only read during this borrow, and only downcast to `Status`, which has no lifetime.
    let boxed = unsafe { &*std::ptr::from_mut(error).cast::<BoxError>() };
    let mut cause: &(dyn Error + 'static) = &**boxed;
    loop {
        match cause.downcast_ref() {
            Some(status) => return Some(Code::of_status(status)),
            None => cause = cause.source()?,
        }
    }
}

/// Marks a type that contains no lifetime, not even `'static`. [`cast`] is only sound for such
/// types.
trait WithoutLifetimes: 'static {}
#[cfg(feature = "axum")]
impl WithoutLifetimes for axum::body::Body {}
#[cfg(feature = "tonic")]
impl WithoutLifetimes for tonic::body::Body {}
#[cfg(feature = "tonic")]
impl WithoutLifetimes for tonic::Status {}
#[cfg(feature = "tonic")]
impl WithoutLifetimes for tonic::service::interceptor::ResponseBody<tonic::body::Body> {}
impl<B: WithoutLifetimes> WithoutLifetimes for Response<B> {}

/// Returns `value` as a `U` if `T` is `U`. Unlike `Any::downcast_mut`, this does not require
/// `T: 'static`.
#[inline]
#[allow(unsafe_code)]
fn cast<T, U: WithoutLifetimes>(value: &mut T) -> Option<&mut U> {
    (typeid::of::<T>() == TypeId::of::<U>()).then(|| {
        // SAFETY: equal ids mean that `T` and `U` differ at most in lifetimes. `U` has none, so
        // they are the same type.
        unsafe { &mut *std::ptr::from_mut(value).cast::<U>() }
    })
}

#[cfg(feature = "tonic")]
mod intercepted {
    use super::{Context, FollowedBody, InFlightRequest, Poll, Response};
    use crate::tower::request::start_streaming;
    use http::Request;
    use std::convert::Infallible;
    use std::future::{Ready, ready};
    use std::pin::pin;
    use std::task::Waker;
    use tonic::body::Body;
    use tonic::service::interceptor::{InterceptedService, ResponseBody};
    use tower_service::Service;

    pub(super) fn track_body(
        response: &mut Response<ResponseBody<Body>>,
        in_flight: &mut Option<InFlightRequest>,
    ) {
        if let streaming @ Some(_) = start_streaming(in_flight, response) {
            let inner = std::mem::replace(response.body_mut(), wrap(Body::empty()));
            *response.body_mut() = wrap(Body::new(FollowedBody { inner, streaming }));
        }
    }

    /// Passes `body` through an interceptor, because `ResponseBody` has no public constructor.
    fn wrap(body: Body) -> ResponseBody<Body> {
        let response = InterceptedService::new(Respond(body), Ok).call(Request::new(()));
        match pin!(response).poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(Ok(response)) => response.into_body(),
            _ => unreachable!("an interceptor is synchronous, and `Respond` is ready"),
        }
    }

    /// A service that responds with this body.
    struct Respond(Body);

    impl Service<Request<()>> for Respond {
        type Response = Response<Body>;
        type Error = Infallible;
        type Future = Ready<Result<Response<Body>, Infallible>>;

        fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
            Poll::Ready(Ok(()))
        }

        fn call(&mut self, _: Request<()>) -> Self::Future {
            ready(Ok(Response::new(std::mem::take(&mut self.0))))
        }
    }
}

#[cfg(feature = "axum")]
mod axum_body {
    use super::{Context, FollowedBody, InFlightRequest, Response};
    use crate::tower::request::Phase;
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
        in_flight: &mut Option<InFlightRequest>,
        context: &mut Context<'_>,
    ) {
        let Some(request) = in_flight else { return };
        let Some(mut progress) = request.expect_body(response) else { return };
        let body = response.body_mut();
        let size = body.size_hint();
        request.phase = Phase::InService;
        let first_poll = if size.exact().is_some() {
            Pin::new(&mut *body).poll_frame(context)
        } else {
            Poll::Pending
        };
        *body = match first_poll {
            Poll::Ready(Some(Ok(frame))) if frame.is_data() && body.is_end_stream() => {
                let data = frame.into_data().unwrap_or_default();
                progress.ends_with(request, &data, true);
                Body::from(data)
            }
            first_poll => {
                let first_poll = Some(first_poll).filter(Poll::is_ready);
                let inner = ReadAhead { first_poll, size, rest: std::mem::take(body) };
                let streaming = in_flight.take().map(|request| request.into_streaming(progress));
                Body::new(FollowedBody { inner, streaming })
            }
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
