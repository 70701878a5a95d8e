//! Float metrics, reads through handles, and totals that pass from one series to another, while
//! threads record and cuts run.

use super::while_running;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tachometer::{Engine, Registry, group};
use test_support::loopback::NEVER;
use test_support::own_process;

#[test]
fn handles_read_every_finished_update_once() {
    own_process(|| {
        let registry = Registry::new();
        let engine = Engine::builder().registry(&registry).interval(Duration::from_millis(1));
        let _engine = engine.cut_timeout(NEVER).start().unwrap();
        let jobs = registry.counter("jobs_total", "Jobs.").unwrap();
        let spent = registry.metric("spent_total", "Cost of jobs.").float_counter().unwrap();
        let scores = registry.metric("scores", "Scores.").float_histogram(&[0.0, 1.0]).unwrap();
        // Multiples of a quarter add up exactly in any order.
        let read = || {
            let floats = [spent.value(), scores.sum()].map(|sum| (4.0 * sum) as u64);
            [jobs.value(), floats[0], floats[1], scores.count(), scores.buckets()[1].1]
        };
        let started = AtomicU64::new(0);
        let step = || {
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

/// While threads record, series that are registered and unregistered between two snapshots are
/// added to the series that the next snapshot exports.
#[test]
fn series_that_are_registered_again_lose_nothing() {
    own_process(|| {
        let registry = Registry::new();
        let engine = Engine::builder().registry(&registry).interval(NEVER).cut_timeout(NEVER);
        let (engine, scope) = (engine.start().unwrap(), registry.scope([("peer", "a")]).unwrap());
        let others = registry.histogram("others", "Values of other threads.").unwrap();
        let step = || group().record(&others, 1);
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
            assert_eq!(now.counter("jobs_total").unwrap(), 642);
            let sizes = now.histogram("sizes").unwrap();
            assert_eq!((sizes.count(), sizes.sum()), (6, 642));
        });
    });
}
