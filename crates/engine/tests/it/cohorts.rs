//! The collectors of one snapshot count open requests with one pass over the threads' references.

use std::sync::{Arc, Mutex};
use std::time::Duration;
use tachometer::{Engine, Registry};
use tachometer_engine::adapter::Cohorts;
use test_support::{manual_engine, run_isolated};

fn open(requests: &Cohorts<(), ()>) -> usize {
    let mut open = 0;
    requests.review(|| (), |(), (), count| open += count);
    open
}

/// A request that begins after the pass shows that there was only one, because the snapshot misses
/// it.
#[test]
fn each_snapshot_makes_one_pass_with_or_without_a_thread_for_callbacks() {
    run_isolated(|| {
        for has_threads in [false, true] {
            let registry = Registry::new();
            let groups = Arc::new(Vec::from_iter((0..100).map(|_| Cohorts::new(()))));
            let (gauge, hung) = (registry.gauge("open", "Open.").unwrap(), Mutex::new(Vec::new()));
            let engine = if has_threads {
                let a_day = Duration::from_secs(86_400);
                Engine::builder().registry(&registry).interval(a_day).start().unwrap()
            } else {
                manual_engine(&registry)
            };
            let reviewed = groups.clone();
            registry.before_snapshots(move || reviewed.iter().for_each(|group| _ = open(group)));
            registry.before_snapshots(move || {
                let mut hung = hung.lock().unwrap();
                let group = &groups[hung.len()];
                hung.push(group.join());
                gauge.set(groups.iter().map(open).sum::<usize>() as f64);
            });
            let counts = [(); 3].map(|()| engine.refresh().gauge("open").unwrap());
            assert_eq!(counts, [0.0, 1.0, 2.0], "with threads: {has_threads}");
        }
    });
}
