//! Tests the conveniences of handles: reading their values, owned timers, timed futures, label
//! values in a slice, and histograms of durations whose names have no unit.

use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tachometer::{FamilyOf, Histogram, Registry, Unit};
use test_support::manual_engine;

#[test]
fn handles_return_their_totals_before_and_after_a_snapshot() {
    let registry = Registry::new();
    let sent = registry.counter("sent", "S.").unwrap();
    let open = registry.up_down_counter("open", "O.").unwrap();
    let wait = registry.histogram("wait_seconds", "W.").unwrap();
    let record = || {
        sent.add(3);
        open.dec();
        wait.record(2);
        wait.record_duration(Duration::from_millis(250));
    };
    let read = || (sent.value(), open.value(), wait.count(), wait.sum());
    record();
    assert_eq!(read(), (3, -1, 2, 2.25));
    let engine = manual_engine(&registry);
    assert_eq!(engine.refresh().counter("sent").unwrap(), 3);
    std::thread::scope(|scope| drop(scope.spawn(record)));
    assert_eq!(read(), (6, -2, 4, 4.5));
    // The next snapshot still includes the updates that were read.
    let snapshot = engine.refresh();
    assert_eq!(snapshot.counter("sent").unwrap(), 6);
    assert_eq!(snapshot.histogram("wait_seconds").unwrap().sum_exported(), 4.5);
}

#[test]
fn each_timer_records_once_unless_it_is_discarded() {
    let registry = Registry::new();
    let family =
        registry.metric("latency", "L.").unit(Unit::Nanoseconds).keys(["route"]).family_of();
    let family: FamilyOf<Histogram, [String; 1]> = family.unwrap();
    let series = family.handle(["/pay"]);
    let stopped = family.at(["/pay"]).start().stop() + series.start_owned().stop();
    assert_eq!((series.count(), series.sum()), (2, stopped.as_nanos() as f64));
    family.at(["/pay"]).start().discard();
    series.start_owned().discard();
    assert_eq!(series.count(), 2);
    drop(family.at(["/pay"]).start());
    family.at(["/pay"]).time(|| ());
    let timer = family.handle(["/pay"]).start_owned();
    std::thread::spawn(move || drop(timer)).join().unwrap();
    assert_eq!(series.count(), 5);
}

#[test]
fn a_future_is_timed_from_its_first_poll_until_it_ends() {
    let wait = Registry::new().histogram("wait_seconds", "W.").unwrap();
    let context = &mut Context::from_waker(Waker::noop());
    // A cancelled future records its duration only if it has been polled.
    drop(wait.time_future(async {}));
    let mut cancelled = Box::pin(wait.time_future(std::future::pending::<()>()));
    assert!(cancelled.as_mut().poll(context).is_pending());
    assert_eq!(wait.count(), 0);
    drop(cancelled);
    let mut finished = Box::pin(wait.time_future(async { 7 }));
    assert_eq!(finished.as_mut().poll(context), Poll::Ready(7));
    assert_eq!(wait.count(), 2);
}

#[test]
fn timing_a_future_adds_only_a_constant_to_its_size() {
    async fn work() {
        let buffer = [0_u8; 10_000];
        std::future::pending::<()>().await;
        std::hint::black_box(buffer);
    }
    let wait = Registry::new().histogram("wait_seconds", "W.").unwrap();
    let timed = wait.time_future(wait.time_future(wait.time_future(work())));
    let (plain, timed) = (size_of_val(&work()), size_of_val(&timed));
    // Allow 128 bytes for each of the three wrappers, which is far less than a copy of the future.
    assert!(timed <= plain + 3 * 128, "{plain} bytes became {timed}");
}

#[test]
fn add_takes_any_integer_and_ignores_one_out_of_range() {
    let registry = Registry::new();
    let total = registry.counter("total", "A total.").unwrap();
    let balance = registry.up_down_counter("balance", "A balance.").unwrap();
    total.add("four".len());
    total.add(1u8);
    total.add(-1);
    total.add(u128::MAX);
    balance.add("four".len());
    balance.add(-6i8);
    balance.add(u64::MAX);
    let group = tachometer::group();
    group.add(&total, 2usize);
    group.add(&total, -2);
    group.add_signed(&balance, -1i16);
    group.add_signed(&balance, u64::MAX);
    drop(group);
    assert_eq!((total.value(), balance.value()), (7, -3));
}

#[test]
fn a_duration_needs_no_suffix_but_must_not_name_another_unit() {
    let registry = Registry::new();
    let register = |name| registry.metric(name, "D.").unit(Unit::Nanoseconds).histogram();
    register("apply_duration").unwrap().record_duration(Duration::from_millis(250));
    let snapshot = manual_engine(&registry).refresh();
    assert_eq!(snapshot.histogram("apply_duration").unwrap().sum_exported(), 0.25);
    for name in ["wait_ms", "wait_ns", "wait_minutes", "size_bytes"] {
        assert!(register(name).unwrap_err().to_string().contains("must end in _seconds"), "{name}");
    }
}
