//! Snapshots stay complete and groups stay atomic, even if threads are always inside large groups.

use super::while_running;
use tachometer::{Engine, Group, Registry, Snapshot, group};
use test_support::loopback::NEVER;
use test_support::run_isolated;

/// Calls `record` repeatedly on two threads, each time in a new group, and takes snapshots
/// meanwhile. `check_and_count` must assert that a snapshot has only whole groups, and return their
/// number.
fn check_groups_are_atomic(
    registry: &Registry,
    record: impl Fn(&Group) + Sync,
    check_and_count: impl Fn(&Snapshot) -> u64,
) {
    let engine = Engine::builder().registry(registry).interval(NEVER).cut_timeout(NEVER);
    let engine = engine.start().unwrap();
    let groups_recorded = while_running(3, &|| record(&group()), |_| {
        let now = engine.refresh();
        assert!(now.is_complete(), "{:?}", now.stragglers());
        check_and_count(&now);
    });
    assert_eq!(check_and_count(&engine.refresh()), groups_recorded);
}

#[test]
fn groups_with_large_batches_are_atomic() {
    run_isolated(|| {
        for len in [1_000, 10_000] {
            let registry = Registry::new();
            let batches = registry.counter("batches_total", "Batches.").unwrap();
            let sizes = registry.histogram("sizes", "Sizes of entries.").unwrap();
            let values = vec![1_500; len];
            let record = |group: &Group| {
                group.add(&batches, 1);
                group.record_all(&sizes, &values);
            };
            check_groups_are_atomic(&registry, record, |now| {
                let batches = now.counter("batches_total").unwrap();
                assert_eq!(now.histogram("sizes").unwrap().count(), batches * len as u64);
                batches
            });
        }
    });
}

#[test]
fn groups_with_many_updates_of_every_kind_are_atomic() {
    const COUNTERS: u64 = 1_000;
    run_isolated(|| {
        let registry = Registry::new();
        let counter = |n: u64| registry.metric("jobs_total", "Jobs.").label("n", n.to_string());
        let counters: Vec<_> = (0..COUNTERS).map(|n| counter(n).counter().unwrap()).collect();
        let sizes = registry.histogram("sizes", "Sizes of jobs.").unwrap();
        let level = registry.gauge("level", "The number of the last job.").unwrap();
        let spent = registry.metric("spent_total", "Cost of jobs.").float_counter().unwrap();
        let record = |group: &Group| {
            for (counter, n) in counters.iter().zip(1..) {
                group.add(counter, 1);
                group.record(&sizes, 7);
                group.record_n(&sizes, 8, 2);
                level.set(f64::from(n));
                spent.add(0.5);
            }
        };
        check_groups_are_atomic(&registry, record, |now| {
            let jobs = now.counter("jobs_total").unwrap();
            let sizes = now.histogram("sizes").unwrap();
            // Each job records the sizes 7, 8 and 8.
            assert_eq!((sizes.count(), sizes.sum()), (3 * jobs, u128::from(23 * jobs)));
            assert_eq!(jobs % COUNTERS, 0);
            jobs / COUNTERS
        });
        assert_eq!(spent.value(), (counters[0].value() * COUNTERS / 2) as f64);
    });
}
