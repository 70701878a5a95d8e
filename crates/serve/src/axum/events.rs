//! Streams alert events (server-sent events) as the body of an axum response.

use super::{route, to_response};
use crate::events::{EventStream, PREAMBLE, ReadOutcome, Subscriber};
use crate::metrics::CloseReason;
use crate::reply::Reply;
use crate::request::Route;
use crate::{Answer, Responder};
use axum::body::{Body, Bytes};
use axum::extract::{Request, State};
use axum::response::Response;
use futures_core::Stream;
use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use tachometer_support::sync::Mutex;

/// The waker of the task that is waiting for events, if any.
#[derive(Default)]
struct TaskWaker(Mutex<Option<Waker>>);

impl Subscriber for TaskWaker {
    #[cfg(all(feature = "history", feature = "rules"))]
    fn wake(&self) {
        let waker = self.0.lock().take();
        if let Some(waker) = waker {
            waker.wake();
        }
    }
}

/// A response body that yields each batch of new events. It ends if the client falls so far behind
/// that it misses events.
struct EventBody {
    events: EventStream,
    task: Arc<TaskWaker>,
    responder: Responder,
    /// The first bytes of the stream, which set the reconnection delay. Empty once they are sent.
    preamble: Vec<u8>,
}

impl Stream for EventBody {
    type Item = Result<Bytes, Infallible>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        // Register before reading, so that an event published after the read wakes the task.
        *self.task.0.lock() = Some(context.waker().clone());
        let mut out = std::mem::take(&mut self.preamble);
        match self.events.read_batch(&mut out) {
            ReadOutcome::Empty => Poll::Pending,
            ReadOutcome::Events => Poll::Ready(Some(Ok(out.into()))),
            ReadOutcome::Lagged => {
                self.responder.service.metrics.record_closed(CloseReason::Slow);
                Poll::Ready(None)
            }
        }
    }
}

/// Handles a request for the event stream. This never blocks, because events are in memory.
pub(super) async fn handle_request(
    State(responder): State<Responder>,
    request: Request,
) -> Response {
    let (request_info, route) = route(&responder, &request.into_parts().0);
    let respond = |route| to_response(responder.handle(request_info.path_label, route, None));
    let Route::Events(last_id) = route else { return respond(route) };
    let stream = match responder.service.open_events(last_id.as_deref()) {
        Ok(stream) => stream,
        Err(reply) => return respond(Route::Immediate(reply)),
    };

    let task = Arc::<TaskWaker>::default();
    stream.events.subscribe(&task);
    let body = EventBody { events: stream, task, responder, preamble: PREAMBLE.to_vec() };
    to_response(Answer::new(Reply::event_stream())).map(|_| Body::from_stream(body))
}
