//! Operations in progress, and timers on a manual clock.

use std::sync::Barrier;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Waker};
use std::thread;
use std::time::Duration;
use tachometer::{ManualClock, Operations, Registry, Stamp};
use test_support::counting::allocations;
use test_support::random::Random;
use test_support::{manual_engine_with_clock, run_isolated};

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn a_snapshot_has_the_count_and_the_oldest_age() {
    run_isolated(|| {
        let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
        let engine = manual_engine_with_clock(&registry, &clock);
        let count_and_age = || {
            let now = engine.refresh();
            ["in_progress", "oldest_age_seconds"]
                .map(|suffix| now.gauge(&format!("writes_{suffix}")).unwrap())
        };
        let register = || Operations::register(&registry, "writes", "Writes.", 4).unwrap();
        let (writes, same) = (register(), register());
        clock.drive_timers(|| {
            assert_eq!(count_and_age(), [0.0, 0.0]);
            let first = writes.start();
            clock.advance(2 * SECOND);
            let second = same.start().into_owned();
            clock.advance(3 * SECOND);
            assert_eq!(count_and_age(), [2.0, 5.0]);
            assert_eq!(first.stop(), 5 * SECOND);
            assert_eq!(count_and_age(), [1.0, 3.0]);
            thread::spawn(move || drop(second)).join().unwrap();
            assert_eq!(count_and_age(), [0.0, 0.0]);
        });
    });
}

#[test]
fn the_count_and_the_oldest_age_are_right_beyond_the_capacity() {
    let (writes, clock) = (Operations::with_capacity(2), ManualClock::at(Duration::ZERO));
    let (mut open, mut random) = (Vec::new(), Random::new(1));
    clock.drive_timers(|| {
        for step in 0..3_000 {
            // The number of operations rises to several hundred, and then falls.
            if random.below(100) < if step < 1_000 { 70 } else { 35 } {
                open.push((step, writes.start().into_owned()));
            } else if !open.is_empty() {
                drop(open.remove(random.below(open.len() as u64) as usize));
            }
            let age = open.first().map_or(Duration::ZERO, |(start, _)| (step - start) * SECOND);
            assert_eq!((writes.count(), writes.oldest_age()), (open.len(), age), "step {step}");
            clock.advance(SECOND);
        }
    });
}

#[test]
fn a_cancelled_future_ends_its_operation() {
    let writes = Operations::with_capacity(0);
    let mut future = Box::pin(async {
        let _write = writes.start();
        std::future::pending::<()>().await;
    });
    assert!(future.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
    assert_eq!(writes.count(), 1);
    thread::scope(|scope| drop(scope.spawn(move || drop(future))));
    assert_eq!(writes.count(), 0);
}

#[test]
fn an_operation_does_not_allocate_once_there_is_room() {
    let writes = Operations::with_capacity(2);
    drop([(); 3].map(|()| writes.start()));
    assert_eq!(allocations(|| drop([(); 3].map(|()| writes.start().into_owned()))), 0);
}

/// One operation hangs, while three threads start more operations than the first table holds.
#[test]
fn a_hung_operation_is_in_every_reading_under_contention() {
    let (writes, is_done, begin) =
        (Operations::with_capacity(4), AtomicBool::new(false), Barrier::new(4));
    let (hung, hung_since) = (writes.start(), Stamp::now());
    let is_always_seen = thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| {
                begin.wait();
                while !is_done.load(Ordering::Relaxed) {
                    drop([writes.start(), writes.start()]);
                }
            });
        }
        begin.wait();
        let is_always_seen = (0..200_000).all(|_| {
            // Allow 10% of slack, because the clock may be recalibrated slightly during the test.
            let minimum_age = Duration::from_nanos(hung_since.elapsed_ns() * 9 / 10);
            writes.oldest_age() >= minimum_age && writes.count() >= 1
        });
        is_done.store(true, Ordering::Relaxed);
        is_always_seen
    });
    assert!(is_always_seen);
    assert_eq!(writes.count(), 1);
    drop(hung);
    assert_eq!((writes.count(), writes.oldest_age()), (0, Duration::ZERO));
}

/// Two threads keep finding the tracker empty, after which readings skip its table.
#[test]
fn an_operation_that_wakes_an_idle_tracker_is_in_the_next_reading() {
    let (writes, is_done, begin) =
        (Operations::with_capacity(1), AtomicBool::new(false), Barrier::new(3));
    let missed = thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                begin.wait();
                while !is_done.load(Ordering::Relaxed) {
                    writes.count();
                }
            });
        }
        begin.wait();
        let is_missed = |_: &u32| {
            let _write = writes.start();
            (0..3).any(|_| writes.count() != 1)
        };
        let missed = (0..300_000).filter(is_missed).count();
        is_done.store(true, Ordering::Relaxed);
        missed
    });
    assert_eq!((missed, writes.count()), (0, 0));
}

#[test]
fn a_manual_clock_drives_only_its_thread_within_the_call() {
    run_isolated(|| {
        let (outer, inner) = (ManualClock::at(Duration::ZERO), ManualClock::at(Duration::ZERO));
        let clock_advances = || {
            let start = Stamp::now();
            thread::sleep(Duration::from_millis(1));
            start.elapsed_ns() > 0
        };
        outer.drive_timers(|| {
            let start = Stamp::now();
            inner.drive_timers(|| inner.advance(9 * SECOND));
            outer.advance(SECOND);
            assert_eq!(start.elapsed_ns(), 1_000_000_000);
            assert!(!clock_advances() && thread::spawn(clock_advances).join().unwrap());
        });
        assert!(clock_advances());
    });
}
