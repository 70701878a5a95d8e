//! Timers and operations that borrow nothing: what they record on another thread, and after their
//! handle, series or scope has gone.

use std::future::{Ready, pending, ready};
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tachometer::testing::Collector;
use tachometer::{Error, Family, Histogram, Operation, Operations, OwnedTimer, Registry, Unit};

const NAME: &str = "work_seconds";
const MS: Duration = Duration::from_millis(1);

/// Compiles only if `value` borrows nothing and has all auto traits.
fn owned<T: Send + Sync + Unpin + UnwindSafe + RefUnwindSafe + 'static>(value: T) -> T {
    value
}

fn poll<F: Future + Unpin>(future: &mut F) -> Poll<F::Output> {
    std::pin::Pin::new(future).poll(&mut Context::from_waker(Waker::noop()))
}

fn on_another_thread(test: &Collector, body: Box<dyn FnOnce() + Send>) {
    let clock = test.clock().clone();
    std::thread::spawn(move || clock.drive_timers(body)).join().unwrap();
}

/// Takes enough snapshots for everything that has ended to be removed.
fn settle(test: &Collector) {
    (0..8).for_each(|_| drop(test.engine().refresh()));
}

fn histogram(registry: &Registry) -> Result<Histogram, Error> {
    registry.metric(NAME, "Work.").unit(Unit::Nanoseconds).histogram()
}

/// Starts a timer and a future, and returns a function that ends both.
fn start_both(histogram: Histogram) -> Box<dyn FnOnce() + Send> {
    let timer: OwnedTimer = owned(histogram.start_owned());
    let mut future = owned(histogram.time_future(pending::<()>()));
    assert!(poll(&mut future).is_pending());
    Box::new(move || drop((timer, future)))
}

fn a_timer_records_once(test: &Collector) -> Result<(), Error> {
    let work = histogram(test.registry())?;
    let [stopped, dropped, discarded] = [(); 3].map(|()| work.start_owned());
    test.advance(2 * MS);
    assert_eq!(stopped.elapsed(), 2 * MS);
    test.cut().assert_histogram(NAME, &[]).count(0);
    assert_eq!(stopped.stop(), 2 * MS);
    test.advance(MS);
    drop(dropped);
    discarded.discard();
    test.cut().assert_histogram(NAME, &[]).count(2).sum(5_000_000);
    Ok(())
}

fn a_future_is_timed_from_its_first_poll(test: &Collector) -> Result<(), Error> {
    let work = histogram(test.registry())?;
    let never_polled = owned(work.time_future::<Ready<u8>>(ready(1)));
    let mut steps = [Poll::Pending, Poll::Ready(7)].into_iter();
    let mut completed = work.time_future(std::future::poll_fn(move |_| steps.next().unwrap()));
    test.advance(100 * MS);
    drop(never_polled);
    assert_eq!(poll(&mut completed), Poll::Pending);
    test.advance(2 * MS);
    assert_eq!(poll(&mut completed), Poll::Ready(7));
    test.cut().assert_histogram(NAME, &[]).count(1).sum(2_000_000);
    drop(completed);
    test.cut().assert_histogram(NAME, &[]).count(0);
    Ok(())
}

fn timers_outlive_their_handle_and_their_thread(test: &Collector) -> Result<(), Error> {
    let work = histogram(&test.registry().scope([("group", "7")])?)?;
    let clock = test.clock().clone();
    let end = std::thread::spawn(move || clock.drive_timers(|| start_both(work))).join().unwrap();
    test.advance(2 * MS);
    settle(test);
    on_another_thread(test, end);
    test.total().assert_histogram(NAME, &[("group", "7")]).count(2).sum(4_000_000);
    Ok(())
}

fn timers_keep_a_series_of_a_family(test: &Collector) -> Result<(), Error> {
    let metric = test.registry().metric(NAME, "Work.").unit(Unit::Nanoseconds);
    let family: Family<Histogram, 1> = metric.expire_after(1_000 * MS).family(["peer"])?;
    let ends = [start_both(family.handle(["a"])), start_both(family.member(["b"]))];
    for _ in 0..10 {
        test.advance(1_000 * MS);
        settle(test);
    }
    ends.into_iter().for_each(|end| on_another_thread(test, end));
    let now = test.total();
    for peer in ["a", "b"] {
        now.assert_histogram(NAME, &[("peer", peer)]).count(2).sum(20_000_000_000);
    }
    // Nothing holds the series now.
    for _ in 0..10 {
        test.advance(1_000 * MS);
        settle(test);
    }
    assert_eq!(test.engine().refresh().select(NAME, &[]).count(), 0);
    Ok(())
}

fn timers_of_an_unregistered_scope_reach_no_later_series(test: &Collector) -> Result<(), Error> {
    let scope = test.registry().scope([("group", "7")])?;
    let end = start_both(histogram(&scope)?);
    scope.unregister();
    settle(test);
    assert_eq!(test.engine().refresh().select(NAME, &[]).count(), 0);
    let _successor = histogram(&scope)?;
    test.advance(2 * MS);
    on_another_thread(test, end);
    test.total().assert_histogram(NAME, &[]).count(0);
    Ok(())
}

fn timers_outlive_their_registry(test: &Collector) -> Result<(), Error> {
    let timer = histogram(&Registry::new())?.start_owned();
    test.advance(2 * MS);
    on_another_thread(test, Box::new(move || assert_eq!(timer.stop(), 2 * MS)));
    Ok(())
}

fn an_owned_operation_is_the_same_operation(test: &Collector) -> Result<(), Error> {
    let writes = Operations::register(test.registry(), "writes", "Writes.", 4)?;
    let borrowed = writes.start();
    test.advance(1_000 * MS);
    let write: Operation<'static> = owned(borrowed.into_owned());
    let unexported = Operations::with_capacity(4).start().into_owned();
    drop(writes);
    test.advance(2_000 * MS);
    test.total().assert_gauge("writes_in_progress", &[], 1.0);
    test.total().assert_gauge("writes_oldest_age_seconds", &[], 3.0);
    let stop = move || assert_eq!([write.stop(), unexported.stop()], [3_000 * MS, 2_000 * MS]);
    on_another_thread(test, Box::new(stop));
    test.total().assert_gauge("writes_in_progress", &[], 0.0);
    test.total().assert_gauge("writes_oldest_age_seconds", &[], 0.0);
    Ok(())
}

fn main() -> Result<(), Error> {
    for scenario in [
        a_timer_records_once,
        a_future_is_timed_from_its_first_poll,
        timers_outlive_their_handle_and_their_thread,
        timers_keep_a_series_of_a_family,
        timers_of_an_unregistered_scope_reach_no_later_series,
        timers_outlive_their_registry,
        an_owned_operation_is_the_same_operation,
    ] {
        let test = Collector::new();
        test.advance(1_000 * MS);
        test.clock().drive_timers(|| scenario(&test))?;
    }
    Ok(())
}
