//! Preemption can delay a snapshot, but never makes it inconsistent. Only a stuck thread makes a
//! snapshot incomplete.
//!
//! To take a snapshot, the engine waits for updates in progress and then reads the values of all
//! threads. This step is called a *cut*. A thread is *stuck* if that wait times out.

mod stress;

use crate::support::{OpenGroup, Step, check_while_busy, histogram_period, many_threads};
use std::thread;
use std::time::Duration;
use tachometer::{
    Counter, Engine, FamilyOf, Gauge, Histogram, ManualClock, Registry, UpDownCounter,
};
use test_support::loopback::NEVER;
use test_support::run_isolated;

static STARTED: Counter = Counter::new("started_total", "Started.");
static FINISHED: Counter = Counter::new("finished_total", "Finished.");
static IN_FLIGHT: UpDownCounter = UpDownCounter::new("in_flight", "In flight.");
static SIZES: Histogram = Histogram::new("sizes", "Sizes.");
static LEVEL: Gauge = Gauge::new("level", "Level.");

/// An engine with the default cut timeout, which takes snapshots only on request.
fn engine() -> Engine {
    [STARTED.register(), FINISHED.register(), IN_FLIGHT.register(), SIZES.register()]
        .into_iter()
        .for_each(Result::unwrap);
    LEVEL.register().unwrap();
    Engine::builder().interval(NEVER).start().unwrap()
}

#[test]
#[ignore = "slow"]
fn snapshots_are_complete_with_more_busy_threads_than_cores() {
    run_isolated(|| {
        let engine = engine();
        let threads = many_threads();
        let period = histogram_period();
        let step: Step = &|number| {
            STARTED.inc();
            IN_FLIGHT.inc();
            if number % period == 0 {
                SIZES.record(7);
            }
            IN_FLIGHT.dec();
            FINISHED.inc();
        };
        let steps = check_while_busy(&engine, &vec![step; threads], 12, |now| {
            let started = now.counter("started_total").unwrap();
            let finished = now.counter("finished_total").unwrap();
            let sizes = now.histogram("sizes").unwrap();
            assert_eq!(sizes.sum(), 7 * u128::from(sizes.count()));
            // Each thread records one size per `period` steps, and may be in the middle of a step
            // and of a period.
            assert!(sizes.count() * period <= started);
            assert!((sizes.count() + threads as u64) * period > finished);
            assert!(started - finished <= threads as u64);
            let in_flight = now.up_down_counter("in_flight").unwrap();
            assert!((0..=(started - finished) as i64).contains(&in_flight));
            true
        });
        let last = engine.stop();
        assert_eq!(last.counter("finished_total").unwrap(), steps.iter().sum::<u64>());
        let sizes: u64 = steps.iter().map(|steps| steps / period).sum();
        assert_eq!(last.histogram("sizes").unwrap().count(), sizes);
    });
}

#[test]
fn snapshots_with_a_stuck_thread_are_incomplete_but_have_all_finished_updates() {
    run_isolated(|| {
        let engine = engine();
        let stuck = OpenGroup::new(|group| group.add(&STARTED, 1), |group| group.add(&STARTED, 1));
        let update = |round| {
            FINISHED.inc();
            SIZES.record(7);
            LEVEL.set(round as f64);
        };
        for round in 1..=5_u64 {
            update(0);
            thread::spawn(move || update(round)).join().unwrap();
            let now = engine.refresh();
            assert!(!now.is_complete());
            assert_eq!((now.moving_shards(), now.stragglers().len()), (1, 1));
            assert_eq!(now.counter("finished_total").unwrap(), 2 * round);
            let sizes = now.histogram("sizes").unwrap();
            assert_eq!((sizes.count(), sizes.sum()), (2 * round, u128::from(14 * round)));
            assert_eq!(now.gauge("level").unwrap(), round as f64);
        }
        stuck.close();
        let now = engine.refresh();
        assert!(now.is_complete());
        assert_eq!(now.counter("started_total").unwrap(), 2);
        assert_eq!(now.counter("finished_total").unwrap(), 10);
        assert_eq!(now.histogram("sizes").unwrap().count(), 10);
    });
}

#[test]
fn series_expire_while_a_thread_is_stuck() {
    run_isolated(|| {
        const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
        let (registry, clock) = (Registry::new(), ManualClock::at(IDLE_TIMEOUT));
        let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
        let metric = registry.metric("requests_total", "Requests.").expire_after(IDLE_TIMEOUT);
        let family: FamilyOf<Counter, [String; 1]> = metric.keys(["client"]).family_of().unwrap();
        family.at(["before"]).inc();
        let stuck = OpenGroup::empty();
        family.at(["during"]).inc();
        for _ in 0..6 {
            family.at(["busy"]).inc();
            clock.advance(2 * IDLE_TIMEOUT);
            assert!(!engine.refresh().is_complete());
        }
        let now = engine.refresh();
        let clients: Vec<_> =
            now.series().map(|series| series.label("client").unwrap().to_owned()).collect();
        assert_eq!(clients, ["busy"]);
        assert_eq!(now.counter("requests_total").unwrap(), 6);
        stuck.close();
    });
}

/// Lets one thread delay `cuts` snapshots and exit. Then stops the engine while a second thread is
/// stuck, and checks that the last snapshot has all updates of the first thread.
fn stop_after_incomplete_cuts(cuts: usize) {
    let engine = engine();
    let exited = OpenGroup::new(
        |group| group.add(&FINISHED, 1),
        |group| {
            group.add(&FINISHED, 1_000);
            group.record(&SIZES, 7);
            LEVEL.set(3.0);
        },
    );
    for _ in 0..cuts {
        assert!(!engine.refresh().is_complete());
    }
    exited.close();
    let stuck = OpenGroup::empty();
    let last = engine.stop();
    stuck.close();
    assert!(!last.is_complete());
    assert_eq!(last.counter("finished_total").unwrap(), 1_001);
    let sizes = last.histogram("sizes").unwrap();
    assert_eq!((sizes.count(), sizes.sum()), (1, 7));
    assert_eq!(last.gauge("level").unwrap(), 3.0);
}

#[test]
fn stop_includes_the_updates_of_a_thread_that_delayed_one_snapshot() {
    run_isolated(|| stop_after_incomplete_cuts(1));
}

#[test]
fn stop_includes_the_updates_of_a_thread_that_delayed_two_snapshots() {
    run_isolated(|| stop_after_incomplete_cuts(2));
}
