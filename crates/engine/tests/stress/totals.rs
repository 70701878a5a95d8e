//! Tests that totals stay exact while threads record and snapshots are taken: the totals that are
//! read through handles, including those of float metrics, and the totals of series that are
//! registered again.

use super::while_running;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tachometer::{Engine, Registry, group};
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
