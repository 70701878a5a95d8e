//! The ways to report a request, and the series that they feed, with and without sampled timing.

use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tachometer::facade::consensus::{PendingRequest, Probe, Reply, Requests, Validator};
use tachometer::testing::Collector;

const MS: Duration = Duration::from_millis(1);

fn poll<T>(future: impl Future<Output = T>) -> Poll<T> {
    pin!(future).poll(&mut Context::from_waker(Waker::noop()))
}

fn serve(test: &Collector, requests: Requests) {
    let handle = |response: Result<u64, ()>| {
        test.advance(2 * MS);
        response
    };
    for response in [Ok(7), Err(())] {
        assert_eq!(requests.write(|| handle(response), Reply::of), response);
        assert_eq!(requests.read(|| handle(response), Reply::of), response);
        let write = requests.write_async(async { handle(response) }, Reply::of);
        assert_eq!(poll(write), Poll::Ready(response));
        let read = requests.read_async(async { handle(response) }, Reply::of);
        assert_eq!(poll(read), Poll::Ready(response));
    }
    for reply in [Reply::Served, Reply::Failed, Reply::Redirected, Reply::Ignored] {
        let (write, read) = (requests.start_write(), requests.clone().start_read());
        test.advance(2 * MS);
        write.reply(reply);
        read.reply(reply);
    }
    let now = test.total();
    for operation in [("operation", "write"), ("operation", "read")] {
        for (result, count) in [("ok", 3), ("error", 3), ("redirected", 1), ("ignored", 1)] {
            now.assert_counter("raft_requests_total", &[operation, ("result", result)], count);
        }
        now.assert_histogram("raft_request_duration_seconds", &[operation]).count(3).sum(6_000_000);
    }

    let hanging: PendingRequest = requests.start_write();
    for _ in 0..20 {
        test.advance(1_000 * MS);
        test.cut();
    }
    test.total().assert_gauge("raft_requests_overdue", &[("operation", "write")], 1.0);
    test.total().assert_gauge("raft_requests_overdue", &[("operation", "read")], 0.0);
    hanging.reply(Reply::Served);
    test.total().assert_gauge("raft_requests_overdue", &[("operation", "write")], 0.0);
}

fn run(scenario: fn(&Collector) -> Result<(), tachometer::Error>) -> Result<(), tachometer::Error> {
    let test = Collector::new();
    test.advance(1_000 * MS);
    test.clock().drive_timers(|| scenario(&test))
}

fn main() -> Result<(), tachometer::Error> {
    run(|test| Ok(serve(test, Probe::register(test.registry())?.requests())))?;
    run(|test| Ok(serve(test, Probe::register(test.registry())?.sampled_timing().requests())))?;
    run(|test| Ok(serve(test, Validator::register(test.registry(), "a")?.requests())))?;
    run(|test| {
        let probe = tachometer::facade::raft::Probe::register(test.registry())?.sampled_timing();
        Ok(serve(test, probe.requests()))
    })
}
