//! Tests that totals stay exact while threads record and snapshots are taken: the totals that are
//! read through handles, including those of float metrics, and the totals of series that are
//! registered again.

use super::while_running;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tachometer::{
    Buckets, Counter, Engine, FamilyOf, FloatCounter, FloatHistogram, Registry, group,
};
use test_support::loopback::NEVER;
use test_support::run_isolated;

#[test]
fn handles_read_every_finished_update_once() {
    run_isolated(|| {
        let registry = Registry::new();
        let engine = Engine::builder().registry(&registry).interval(Duration::from_millis(1));
        let _engine = engine.cut_timeout(NEVER).start().unwrap();
        let jobs = registry.counter("jobs_total", "Jobs.").unwrap();
        let spent = registry.metric("spent_total", "Cost of jobs.").float_counter().unwrap();
        let scores = registry.metric("scores", "Scores.").float_histogram(&[0.0, 1.0]).unwrap();
        // Returns five measures of the number of steps. Each step adds a quarter to the float sums,
        // and quarters add up exactly in any order.
        let read = || {
            let floats = [spent.value(), scores.sum()].map(|sum| (4.0 * sum) as u64);
            [jobs.value(), floats[0], floats[1], scores.count(), scores.buckets()[1].1]
        };
        let started = AtomicU64::new(0);
        let step = || {
            // Every 64th step runs inside a group.
            let _group = started.fetch_add(1, Ordering::SeqCst).is_multiple_of(64).then(group);
            jobs.inc();
            spent.add(0.25);
            scores.record(0.25);
        };
        let mut before = [0; 5];
        let steps = while_running(100, &step, |finished| {
            let now = read();
            let started = started.load(Ordering::SeqCst);
            for (now, before) in now.into_iter().zip(before) {
                let expected = finished.max(before)..=started;
                assert!(expected.contains(&now), "{now} is not in {expected:?}");
            }
            before = now;
        });
        assert_eq!(read(), [steps; 5]);
    });
}

/// If a series is registered and unregistered several times between two snapshots, the second
/// snapshot has the sum of all its registrations. Other threads keep recording meanwhile.
#[test]
fn series_that_are_registered_again_lose_nothing() {
    run_isolated(|| {
        let registry = Registry::new();
        let engine = Engine::builder().registry(&registry).interval(NEVER).cut_timeout(NEVER);
        let engine = engine.start().unwrap();
        let scope = registry.scope([("peer", "a")]).unwrap();
        let background = registry.histogram("others", "Values of other threads.").unwrap();
        let step = || group().record(&background, 1);
        while_running(30, &step, |_| {
            for value in [1, 20, 300] {
                let jobs = scope.counter("jobs_total", "Jobs.").unwrap();
                let sizes = scope.histogram("sizes", "Sizes of jobs.").unwrap();
                let record = || {
                    jobs.add(value);
                    sizes.record(value);
                };
                std::thread::scope(|threads| {
                    threads.spawn(record);
                    record();
                });
                scope.unregister();
            }
            let now = engine.refresh();
            // Two threads each recorded 1, 20 and 300.
            assert_eq!(now.counter("jobs_total").unwrap(), 642);
            let sizes = now.histogram("sizes").unwrap();
            assert_eq!((sizes.count(), sizes.sum()), (6, 642));
        });
    });
}

/// An update counts either in the final value of the removed series, or in a new series.
#[test]
#[ignore = "slow"]
fn updates_that_race_with_a_removal_are_not_lost() {
    run_isolated(|| {
        let registry = Registry::new();
        let engine = Engine::builder().registry(&registry).interval(NEVER).cut_timeout(NEVER);
        let engine = engine.start().unwrap();
        let sent: FamilyOf<Counter, [String; 1]> =
            registry.metric("sent_total", "Messages.").keys(["peer"]).family_of().unwrap();
        let spent = registry
            .metric("spent_total", "Cost.")
            .keys(["peer"])
            .family_of::<FloatCounter, Vec<String>>()
            .unwrap();
        let sizes = registry
            .metric("size", "Sizes.")
            .buckets(Buckets::computed(&[1.0]))
            .keys(["peer"])
            .family_of::<FloatHistogram, Vec<String>>();
        let sizes = sizes.unwrap();
        let (mut last, mut seen) = (engine.refresh(), [0; 3]);
        let mut take_snapshot = || {
            let now = engine.refresh();
            let delta = now.since(&last);
            seen[0] += delta.counter("sent_total").unwrap_or(0);
            seen[1] += delta.counter("spent_total").unwrap_or(0);
            seen[2] += delta.histogram("size").map_or(0, |sizes| sizes.count());
            last = now;
        };
        let step = || {
            sent.at(["n2"]).inc();
            spent.at(&["n2"]).add(1.0);
            sizes.at(&["n2"]).record(1.0);
        };
        let remove = || (sent.remove(["n2"]), spent.remove(&["n2"]), sizes.remove(&["n2"]));
        let steps = while_running(200, &step, |_| {
            remove();
            std::thread::yield_now();
            remove();
            take_snapshot();
        });
        (0..3).for_each(|_| take_snapshot());
        assert_eq!(seen, [steps; 3]);
    });
}

/// Cuts give up at once, so many snapshots are incomplete.
#[test]
fn every_snapshot_has_the_finished_additions_to_floats() {
    run_isolated(|| {
        let registry = Registry::new();
        let engine = Engine::builder().registry(&registry).interval(NEVER);
        let engine = engine.cut_timeout(Duration::from_micros(1)).start().unwrap();
        let spent = registry.metric("spent_total", "Cost of jobs.").float_counter().unwrap();
        let step = || {
            spent.add(0.25);
            let _group = group();
            std::thread::sleep(Duration::from_millis(1));
        };
        let total = || (4.0 * engine.refresh().float_counter("spent_total").unwrap()) as u64;
        let mut before = 0;
        let steps = while_running(100, &step, |finished| {
            let now = total();
            assert!(now >= finished.max(before), "{now} after {before}, with {finished} finished");
            before = now;
        });
        assert_eq!(total(), steps);
    });
}

/// Many of the groups open during a cut, and so hold their updates back until they close.
#[test]
#[ignore = "slow"]
fn a_handle_reads_the_updates_of_its_own_open_group() {
    run_isolated(|| {
        let registry = Registry::new();
        let engine = Engine::builder().registry(&registry).interval(NEVER).start().unwrap();
        let misses = AtomicU64::new(0);
        let jobs = registry.counter("jobs_total", "Jobs.").unwrap();
        let work = registry.metric("work_total", "Work.").float_counter().unwrap();
        let read = || [jobs.value(), work.value() as u64];
        let steps = std::sync::Mutex::new(0);
        let step = || {
            let mut steps = steps.lock().unwrap();
            let _group = group();
            jobs.inc();
            work.add(1.0);
            *steps += 1;
            misses.fetch_add(u64::from(read() != [*steps; 2]), Ordering::Relaxed);
        };
        while_running(200, &step, |_| drop(engine.refresh()));
        assert_eq!(misses.into_inner(), 0);
    });
}
