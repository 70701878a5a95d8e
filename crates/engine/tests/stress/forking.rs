//! Tests that `fork` and the engine's locks never block each other for good.

use super::while_running;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, mpsc};
use std::time::Duration;
use tachometer::{Counter, Engine, FamilyOf, Registry, SummarySettings, group};
use tachometer_engine::standalone::{SeriesMap, Type};
use test_support::forked::{ChildExit, run_forked};
use test_support::loopback::NEVER;
use test_support::{manual_engine, run_isolated};

/// The threads register inside groups, so a cut that `fork` waits for is itself waiting for threads
/// that want to take a lock. They also fork now and then.
#[test]
#[ignore = "slow"]
fn children_find_no_lock_held() {
    run_isolated(|| {
        let registry = Registry::new();
        let engine = Engine::builder().registry(&registry).interval(Duration::from_millis(1));
        let _engine = engine.start().unwrap();
        let sent: FamilyOf<Counter, [String; 1]> =
            registry.metric("sent_total", "Messages.").keys(["peer"]).family_of().unwrap();
        let map = SeriesMap::new(Type::Counter, ());
        let sizes = registry.summary("size", "Sizes.", SummarySettings::new()).unwrap();
        let use_locks = |peer: &str| {
            let _group = group();
            sent.at([peer]).inc();
            sent.remove([peer]);
            map.get_or_create(&[peer]);
            map.remove(&[peer]);
            sizes.record(1.0);
        };
        let fork = || {
            run_forked(|| {
                use_locks("child");
                assert_eq!(manual_engine(&registry).refresh().counter("size_count"), Ok(1));
            })
        };
        let (steps, failures) = (AtomicU64::new(0), Mutex::new(Vec::new()));
        let check = || {
            let exit = fork();
            failures.lock().unwrap().extend((exit != ChildExit::Returned).then_some(exit));
        };
        let step = || match steps.fetch_add(1, Ordering::Relaxed) % 256 {
            0 => check(),
            peer => use_locks(&peer.to_string()),
        };
        while_running(20, &step, |_| check());
        assert_eq!(failures.into_inner().unwrap(), []);
    });
}

#[test]
fn a_fork_does_not_wait_for_a_callback() {
    run_isolated(|| {
        let registry = Registry::new();
        let (entered, has_entered) = mpsc::channel();
        let (release, released) = mpsc::channel::<()>();
        let released = Mutex::new(released);
        let block = std::sync::Arc::new(move || {
            assert_eq!(run_forked(|| drop(Registry::new())), ChildExit::Returned);
            entered.send(()).unwrap();
            released.lock().unwrap().recv().unwrap();
            1.0
        });
        let collect = block.clone();
        registry.before_snapshots(move || _ = collect());
        registry.metric("depth", "Depth.").gauge_from(move || block()).unwrap();
        let engine = manual_engine(&registry);
        std::thread::scope(|scope| {
            let snapshot = scope.spawn(|| engine.refresh());
            for _ in 0..2 {
                has_entered.recv_timeout(NEVER).unwrap();
                let exit = run_forked(|| registry.counter("jobs_total", "Jobs.").unwrap().inc());
                release.send(()).unwrap();
                assert_eq!(exit, ChildExit::Returned);
            }
            assert_eq!(snapshot.join().unwrap().gauge("depth"), Ok(1.0));
        });
        // The final snapshot must not block.
        (0..2).for_each(|_| release.send(()).unwrap());
    });
}
