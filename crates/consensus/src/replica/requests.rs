//! Reports how an application answers its clients. This needs nothing from the consensus loop.

use super::registration::Registration;
use crate::series::summary::Clients;
use crate::series::{Kind, OPERATIONS};
use crate::time::{Instant, STALL_LIMIT, STALL_NS, now};
use crate::timeline::Timeline;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use tachometer_adapters::probes::Open;
use tachometer_engine::adapter::refs::Ref;

/// What a response means for the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Reply {
    /// The client has its result.
    Served,
    /// The client gets an error that is not its own fault, such as a timeout or a full disk.
    Failed,
    /// The client is told to try another node. If it has waited for 50 ms or more, that duration is
    /// recorded.
    Redirected,
    /// The request says nothing about the group: the client has made a mistake, or the node that
    /// forwarded the request reports it.
    Ignored,
    /// The client has stopped waiting. That is no failure, but the request is late if the client
    /// has waited for longer than the expected latency. The group is unserved if nearly all
    /// requests end like this.
    Cancelled,
}

/// A request that is cancelled sooner than this gets no duration. It has hardly waited, and would
/// only lower the latencies.
const SHORTEST_WAIT_NS: u64 = 1_000_000;

impl Reply {
    /// Takes `Ok` for [`Served`](Self::Served) and each `Err` for [`Failed`](Self::Failed). This
    /// suits a handler whose errors include neither redirects nor the mistakes of clients.
    pub fn of<T, E>(result: &Result<T, E>) -> Reply {
        if result.is_ok() { Reply::Served } else { Reply::Failed }
    }
}

/// The writes or the reads of one node.
#[derive(Clone, Debug)]
struct Operation {
    timeline: Arc<Timeline>,
    is_read: bool,
}

#[derive(Debug)]
struct State {
    open: [Open<Operation>; 2],
    timeline: Arc<Timeline>,
}

impl State {
    fn publish_overdue(&self) {
        let mut clients = Clients::default();
        for (open, series) in self.open.iter().zip(self.timeline.series().requests()) {
            let overdue = open.overdue(STALL_LIMIT);
            series.overdue.set(overdue.count as f64);
            series.overdue_age.set(overdue.oldest.as_secs_f64());
            clients.overdue += overdue.count;
            clients.are_waiting |= open.had_any();
        }
        self.timeline.summarize(|summary| summary.requests = clients);
    }
}

impl Drop for State {
    /// Clears the counts of overdue requests. The collector ends when this state is dropped, which
    /// can be long after the probe is, and its last values would otherwise stay exported.
    fn drop(&mut self) {
        self.timeline.summarize(|summary| {
            summary.requests = Clients::default();
            for series in self.timeline.series().requests() {
                series.overdue.set(0.0);
                series.overdue_age.set(0.0);
            }
        });
        self.timeline.on_changed();
    }
}

/// Reports the requests that clients send to a node. Created by a probe's method `requests`.
///
/// Wrap the whole handler, on whichever node a request arrives, and say what its response means. A
/// handler that panics has failed, and a future that is dropped before it is ready is
/// [cancelled](Reply::Cancelled). The group pages if too many of its requests fail, are late or
/// hang.
///
/// ```
/// use tachometer::facade::consensus::{Probe, Reply};
/// # fn put(_: &str) -> Result<u64, std::io::Error> { Ok(1) }
/// let requests = Probe::register(&tachometer::Registry::new())?.requests();
/// let response = requests.write(|| put("key"), Reply::of);
/// # assert!(response.is_ok());
/// # Ok::<(), tachometer::Error>(())
/// ```
///
/// Requests have their own series, so this adds nothing to the proposals and the reads that a probe
/// counts. Any thread can use it, and threads do not slow each other down. It takes no lock, and
/// allocates only in a thread's first call.
#[derive(Clone, Debug)]
pub struct Requests(Option<Arc<State>>);

const WRITE: usize = 0;
const READ: usize = 1;

impl Requests {
    pub(crate) const OFF: Requests = Requests(None);

    /// Creates the handle. It has a collector of its own, because clients still send requests after
    /// the node has stopped.
    pub(crate) fn new(registration: &Registration, timeline: &Arc<Timeline>) -> Requests {
        timeline.connect(|parts| parts.has_requests = true);
        let open = |is_read| Open::new(Operation { timeline: timeline.clone(), is_read });
        let state = Arc::new(State { open: [false, true].map(open), timeline: timeline.clone() });
        registration.add_collector(&state, State::publish_overdue);
        Requests(Some(state))
    }

    /// Runs the `handler` of a write, and reports the `reply` that its response stands for.
    #[inline]
    pub fn write<T>(&self, handler: impl FnOnce() -> T, reply: impl FnOnce(&T) -> Reply) -> T {
        self.start(WRITE).end(handler(), reply)
    }

    /// Like [`write`](Self::write), for a read.
    #[inline]
    pub fn read<T>(&self, handler: impl FnOnce() -> T, reply: impl FnOnce(&T) -> Reply) -> T {
        self.start(READ).end(handler(), reply)
    }

    /// Like [`write`](Self::write), for an asynchronous handler. The write begins with this call.
    /// The future does not borrow `self`, so it can be spawned.
    pub fn write_async<T, H, R>(
        &self,
        handler: H,
        reply: R,
    ) -> impl Future<Output = T> + use<T, H, R>
    where
        H: Future<Output = T>,
        R: FnOnce(&T) -> Reply,
    {
        Reported::new(self.start(WRITE), handler, reply)
    }

    /// Like [`write_async`](Self::write_async), for a read.
    pub fn read_async<T, H, R>(
        &self,
        handler: H,
        reply: R,
    ) -> impl Future<Output = T> + use<T, H, R>
    where
        H: Future<Output = T>,
        R: FnOnce(&T) -> Reply,
    {
        Reported::new(self.start(READ), handler, reply)
    }

    /// Reports that a write has arrived, in an event loop that has no handler to wrap.
    #[inline]
    pub fn start_write(&self) -> PendingRequest {
        self.start(WRITE)
    }

    /// Like [`start_write`](Self::start_write), for a read.
    #[inline]
    pub fn start_read(&self) -> PendingRequest {
        self.start(READ)
    }

    #[inline]
    fn start(&self, operation: usize) -> PendingRequest {
        let open = self.0.as_ref().map(|state| {
            let open = state.open[operation].start();
            state.timeline.sampling.note_arrival(OPERATIONS[operation].1);
            (open, now())
        });
        PendingRequest { open, reply: Reply::Failed }
    }
}

/// A request that a client waits for. It has failed if it is dropped without a reply.
#[derive(Debug)]
#[must_use = "a request that is dropped has failed"]
pub struct PendingRequest {
    /// Its operation and its arrival, unless the probe is off.
    open: Option<(Ref<Operation>, Instant)>,
    reply: Reply,
}

impl PendingRequest {
    /// Ends the request.
    #[inline]
    pub fn reply(mut self, reply: Reply) {
        self.reply = reply;
    }

    #[inline]
    fn end<T>(self, response: T, reply: impl FnOnce(&T) -> Reply) -> T {
        self.reply(reply(&response));
        response
    }
}

impl Drop for PendingRequest {
    #[inline]
    fn drop(&mut self) {
        let Some((operation, arrived)) = &self.open else { return };
        let Timeline { sampling, binding, .. } = &*operation.timeline;
        let position = usize::from(operation.is_read);
        let kind = if operation.is_read { Kind::ReadRequest } else { Kind::WriteRequest };
        let now = now();
        let duration_ns = (now - *arrived).ns();
        let group = tachometer_engine::group();
        binding.request_results[position][self.reply as usize].add_in(&group, 1);
        match self.reply {
            Reply::Served | Reply::Ignored => sampling.note_answer(kind),
            Reply::Cancelled => sampling.note_cancellation(kind),
            Reply::Failed | Reply::Redirected => {}
        }
        match self.reply {
            Reply::Served if sampling.is_plain(duration_ns) => {
                sampling.histogram(kind).record_in(&group, duration_ns, 1);
            }
            Reply::Served => sampling.record_or_skip(kind, duration_ns, 1, now),
            Reply::Failed => {
                sampling.note_failure(kind, 1);
                sampling.on_trouble();
            }
            Reply::Redirected | Reply::Cancelled if duration_ns >= STALL_NS => {
                sampling.histogram(kind).record_in(&group, duration_ns, 1);
                sampling.note(kind, duration_ns, 1);
                sampling.on_trouble();
            }
            Reply::Cancelled if duration_ns >= SHORTEST_WAIT_NS => {
                sampling.histogram(kind).record_in(&group, duration_ns, 1);
                sampling.note(kind, duration_ns, 1);
            }
            Reply::Redirected | Reply::Ignored | Reply::Cancelled => {}
        }
    }
}

pin_project_lite::pin_project! {
    /// The future of a reported request. It is written by hand, because an `async fn` would reserve
    /// room for the handler twice, and a handler can be large.
    struct Reported<F, R> {
        #[pin]
        handler: F,
        open: Option<(PendingRequest, R)>,
    }
}

impl<F, R> Reported<F, R> {
    #[inline]
    fn new(mut request: PendingRequest, handler: F, reply: R) -> Self {
        request.reply = Reply::Cancelled;
        Reported { handler, open: Some((request, reply)) }
    }
}

impl<F: Future, R: FnOnce(&F::Output) -> Reply> Future for Reported<F, R> {
    type Output = F::Output;

    #[inline]
    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let this = self.project();
        // Move the request to the stack while polling, so that a panic drops it as failed.
        let Some((mut request, reply)) = this.open.take() else {
            return this.handler.poll(context);
        };
        request.reply = Reply::Failed;
        match this.handler.poll(context) {
            Poll::Ready(response) => Poll::Ready(request.end(response, reply)),
            Poll::Pending => {
                request.reply = Reply::Cancelled;
                *this.open = Some((request, reply));
                Poll::Pending
            }
        }
    }
}
