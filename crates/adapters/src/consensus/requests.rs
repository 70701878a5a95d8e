//! Reports how an application answers its clients. This needs nothing from the consensus loop.

use super::condition::STALL_LIMIT;
use super::sampling::Kind;
use super::timeline::Timeline;
use super::{Instant, STALL_NS, now};
use crate::overdue::Open;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use tachometer_catalogue::raft::RaftConditionMetrics;
use tachometer_engine::adapter::add_weak_collector;
use tachometer_engine::{Counter, Gauge, Histogram, Registry};
use tachometer_support::owned_future;

/// What a response means for the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Reply {
    /// The client has its result.
    Served,
    /// The client gets an error that is not its own fault, such as a timeout or a full disk.
    Failed,
    /// The client is told to try another node. If it has waited for 50 ms or more, that duration is recorded.
    Redirected,
    /// The request says nothing about the group: the client has made a mistake, or the node that
    /// forwarded the request reports it.
    Ignored,
    /// The client has stopped waiting. That is no failure, but the request is late if the client has waited
    /// for longer than the expected latency.
    Cancelled,
}

/// The label `result` of each [`Reply`].
const RESULTS: [&str; 5] = ["ok", "error", "redirected", "ignored", "cancelled"];

/// A request that is cancelled sooner has not waited, and would only lower the latencies.
const SHORTEST_WAIT_NS: u64 = 1_000_000;

impl Reply {
    /// Takes `Ok` for [`Served`](Self::Served) and each `Err` for [`Failed`](Self::Failed). This suits a
    /// handler whose errors include neither redirects nor the mistakes of clients.
    pub fn of<T, E>(result: &Result<T, E>) -> Reply {
        if result.is_ok() { Reply::Served } else { Reply::Failed }
    }
}

/// The series of the writes or the reads of one node.
#[derive(Clone, Debug)]
#[repr(C)]
struct Series {
    timeline: Arc<Timeline>,
    kind: Kind,
    results: [Counter; RESULTS.len()],
    durations: Histogram,
}

#[derive(Debug)]
struct Operation {
    open: Open<Series>,
    overdue: Gauge,
    overdue_age: Gauge,
}

impl Operation {
    fn new(
        metrics: &RaftConditionMetrics,
        timeline: &Arc<Timeline>,
        (name, kind): (&str, Kind),
    ) -> Operation {
        let results = RESULTS.map(|result| metrics.requests.member([name, result]));
        let series = Series {
            timeline: timeline.clone(),
            kind,
            results,
            durations: metrics.request_duration.member([name]),
        };
        Operation {
            open: Open::new(series),
            overdue: metrics.requests_overdue.member([name]),
            overdue_age: metrics.requests_overdue_age.member([name]),
        }
    }

    fn publish_overdue(&self) {
        let overdue = self.open.overdue(STALL_LIMIT);
        self.overdue.set(overdue.count as f64);
        self.overdue_age.set(overdue.oldest.as_secs_f64());
    }
}

/// Reports the requests that clients send to a node. Created by a probe's method `requests`.
///
/// Wrap the whole handler, on whichever node a request arrives, and say what its response means. A
/// handler that panics has failed, and a future that is dropped before it is ready is
/// [cancelled](Reply::Cancelled). The group pages if too many of its requests fail, are late or hang.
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
/// counts. Any thread can use it. It takes no lock, and allocates only in a thread's first call.
#[derive(Clone, Debug)]
pub struct Requests(Option<Arc<[Operation; 2]>>);

const WRITE: usize = 0;
const READ: usize = 1;

impl Requests {
    pub(crate) const OFF: Requests = Requests(None);

    /// Clients still come after the node has stopped, so the requests have their own collector.
    pub(crate) fn new(
        registry: &Registry,
        metrics: &RaftConditionMetrics,
        timeline: &Arc<Timeline>,
    ) -> Requests {
        let kinds = [("write", Kind::WriteRequest), ("read", Kind::ReadRequest)];
        let operations = Arc::new(kinds.map(|kind| Operation::new(metrics, timeline, kind)));
        let _ = add_weak_collector(registry, &operations, |operations| {
            operations.iter().for_each(Operation::publish_overdue);
        });
        let requests = Requests(Some(operations));
        requests.attach();
        requests
    }

    /// Lets the durations be sampled, if sampled timing is enabled.
    pub(crate) fn attach(&self) {
        for operation in self.0.as_deref().into_iter().flatten() {
            let series = operation.open.start();
            series.timeline.sampling.attach(series.kind, &series.durations, &[]);
        }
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

    /// Like [`write`](Self::write), for an asynchronous handler. The write begins with this call. The
    /// future does not borrow `self`, so it can be spawned.
    pub fn write_async<T>(
        &self,
        handler: impl Future<Output = T>,
        reply: impl FnOnce(&T) -> Reply,
    ) -> owned_future!(T) {
        Reported::new(self.start(WRITE), handler, reply)
    }

    /// Like [`write_async`](Self::write_async), for a read.
    pub fn read_async<T>(
        &self,
        handler: impl Future<Output = T>,
        reply: impl FnOnce(&T) -> Reply,
    ) -> owned_future!(T) {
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
        let open = self.0.as_ref().map(|all| (all[operation].open.start(), now()));
        PendingRequest { open, reply: Reply::Failed }
    }
}

/// A request that a client waits for. It has failed if it is dropped without a reply.
#[derive(Debug)]
#[must_use = "a request that is dropped has failed"]
pub struct PendingRequest {
    /// Its series and its arrival, unless the probe is off.
    open: Option<(Arc<Series>, Instant)>,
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
        let Some((series, arrived)) = &self.open else { return };
        let (now, sampling, group) = (now(), &series.timeline.sampling, tachometer_engine::group());
        group.add(&series.results[self.reply as usize], 1);
        match self.reply {
            Reply::Served if sampling.is_enabled() => sampling.record_or_skip(
                series.kind,
                &series.durations,
                (now - *arrived).ns(),
                1,
                now,
            ),
            Reply::Served => group.record(&series.durations, (now - *arrived).ns()),
            Reply::Failed => sampling.on_trouble(),
            Reply::Redirected | Reply::Cancelled if (now - *arrived).ns() >= STALL_NS => {
                group.record(&series.durations, (now - *arrived).ns());
                sampling.on_trouble();
            }
            Reply::Cancelled if (now - *arrived).ns() >= SHORTEST_WAIT_NS => {
                group.record(&series.durations, (now - *arrived).ns());
            }
            Reply::Redirected | Reply::Ignored | Reply::Cancelled => {}
        }
    }
}

pin_project_lite::pin_project! {
    /// An `async fn` would have room for the handler twice, and a handler can be large.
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
        // Hold the request on the stack meanwhile, so that a panic drops it as failed.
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
