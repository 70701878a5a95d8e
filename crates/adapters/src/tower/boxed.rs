//! Follows the uploads and reads the errors of axum and tonic, without changing their types.
//!
//! [`HttpService`](super::HttpService) passes on the type of request that it gets, so it cannot wrap
//! the bodies of requests in general. The body types of axum and tonic are an exception, because a
//! wrapped body can be boxed into the original type again.

use super::nesting::is_in_service;
use super::upload::UploadState;
use http_body::{Body, Frame, SizeHint};
use std::any::TypeId;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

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
