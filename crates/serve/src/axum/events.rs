//! Streams events as the body of an axum response.

use super::to_response;
use crate::Responder;
use crate::events::{EventStream, PREAMBLE, ReadOutcome, Subscriber};
use axum::body::{Body, Bytes};
use axum::extract::{Request, State};
use axum::response::Response;
use futures_core::Stream;
use std::convert::Infallible;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Waker};
use tachometer_support::sync::Mutex;

/// The waker of the task that is waiting for events, if any.
#[derive(Default)]
struct TaskWaker(Mutex<Option<Waker>>);

impl TaskWaker {
    fn register(&self, waker: &Waker) {
        *self.0.lock() = Some(waker.clone());
    }
}

impl Subscriber for TaskWaker {
    fn wake(&self) {
        let waker = self.0.lock().take();
        if let Some(waker) = waker {
            waker.wake();
        }
    }
}

struct EventBody {
    events: EventStream,
    task: Arc<TaskWaker>,
    responder: Responder,
    has_sent_preamble: bool,
}

impl Stream for EventBody {
    type Item = Result<Bytes, Infallible>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        // Register before reading, so that an event published after the read wakes the task.
        self.task.register(context.waker());
        let has_sent_preamble = std::mem::replace(&mut self.has_sent_preamble, true);
        let mut out = if has_sent_preamble { Vec::new() } else { PREAMBLE.to_vec() };
        match self.events.read_batch(&mut out) {
            ReadOutcome::Empty if out.is_empty() => Poll::Pending,
            ReadOutcome::Empty | ReadOutcome::Events => Poll::Ready(Some(Ok(out.into()))),
            ReadOutcome::Lagged => {
                self.responder.record_slow_client();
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
    let target = request.uri().path_and_query().map_or("/", |target| target.as_str());
    let headers = request.headers().iter();
    let headers: Vec<_> = headers.map(|(name, value)| (name.as_str(), value.as_bytes())).collect();
    match responder.stream(request.method().as_str(), target, &headers) {
        Err(answer) => to_response(answer),
        Ok((events, head)) => {
            let task = Arc::<TaskWaker>::default();
            let subscriber: Arc<dyn Subscriber> = task.clone();
            let weak: Weak<dyn Subscriber> = Arc::downgrade(&subscriber);
            events.subscribe(weak);
            let mut response = to_response(head);
            *response.body_mut() =
                Body::from_stream(EventBody { events, task, responder, has_sent_preamble: false });
            response
        }
    }
}
