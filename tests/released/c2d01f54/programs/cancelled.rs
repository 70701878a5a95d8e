//! A Raft request whose future is dropped is cancelled, and its wait is recorded if it was late.

use std::future::pending;
use std::task::{Context, Waker};
use std::time::Duration;
use tachometer::facade::consensus::{Groups, Probe, Reply, Requests};
use tachometer::testing::Collector;

const SECOND: Duration = Duration::from_secs(1);
const WRITE: (&str, &str) = ("operation", "write");
const READ: (&str, &str) = ("operation", "read");

fn assert_results(test: &Collector, operation: (&str, &str), cancelled: u64) {
    let now = test.total();
    for (result, count) in [("cancelled", cancelled), ("ok", 0), ("error", 0)] {
        now.assert_counter("raft_requests_total", &[operation, ("result", result)], count);
    }
}

fn cancel(test: &Collector, requests: &Requests) {
    // The future outlives the handle that made it, and is dropped on another thread.
    let mut write = Box::pin(requests.clone().write_async(pending::<()>(), |_| Reply::Served));
    assert!(write.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
    test.advance(2 * SECOND);
    assert_results(test, WRITE, 0);
    let clock = test.clock().clone();
    std::thread::spawn(move || clock.drive_timers(|| drop(write))).join().unwrap();
    assert_results(test, WRITE, 1);

    let write = requests.start_write();
    test.advance(SECOND);
    write.reply(Reply::Cancelled);
    assert_results(test, WRITE, 2);
    let durations = test.total().assert_histogram("raft_request_duration_seconds", &[WRITE]);
    durations.count(2).sum(3_000_000_000);

    // A request begins with the call, and not with the first poll.
    let read = requests.read_async(pending::<()>(), |_| Reply::Served);
    test.advance(SECOND);
    drop(read);
    assert_results(test, READ, 1);
    test.total().assert_histogram("raft_request_duration_seconds", &[READ]).sum(1_000_000_000);
}

fn hang(test: &Collector, requests: &Requests) {
    let write = requests.write_async(pending::<()>(), |_| Reply::Served);
    for _ in 0..20 {
        test.advance(SECOND);
        test.cut();
    }
    let now = test.total();
    now.assert_gauge("raft_requests_overdue", &[WRITE], 1.0);
    let age = now.snapshot().gauge_with("raft_requests_overdue_age_seconds", &[WRITE]);
    assert!(age.as_ref().is_ok_and(|age| (15.0..=20.0).contains(age)), "{age:?}");
    drop(write);
    test.total().assert_gauge("raft_requests_overdue", &[WRITE], 0.0);
    assert_results(test, WRITE, 1);
}

fn run(is_shared: bool, scenario: fn(&Collector, &Requests)) -> Result<(), tachometer::Error> {
    let test = Collector::new();
    test.advance(SECOND);
    test.clock().drive_timers(|| {
        let groups = is_shared.then(|| Groups::register(test.registry())).transpose()?;
        let scope = groups.as_ref().map(|groups| groups.group("orders/7"));
        let probe = Probe::register(scope.as_ref().unwrap_or(test.registry()))?;
        Ok(scenario(&test, &probe.requests()))
    })
}

fn main() -> Result<(), tachometer::Error> {
    run(false, cancel)?;
    run(false, hang)?;
    run(true, cancel)
}
