//! A snapshot shows no zero for a gauge that is created and set while the snapshot is taken.

use std::sync::atomic::{AtomicBool, Ordering};
use tachometer::{Engine, FamilyOf, Gauge, Registry, Snapshot, Value};
use tachometer_kernel::record::{Access, apply_shared};
use test_support::causality::SetOnDrop;
use test_support::loopback::{NEVER, wait_until};
use test_support::run_isolated;

fn start() -> (Engine, FamilyOf<Gauge, [String; 1]>) {
    let registry = Registry::new();
    let lag = registry.metric("lag", "Lag.").limit(10_000).keys(["peer"]).family_of().unwrap();
    let builder = Engine::builder().registry(&registry).interval(NEVER).cut_timeout(NEVER);
    (builder.start().unwrap(), lag)
}

fn gauges(snapshot: &Snapshot) -> Vec<f64> {
    let value = |value| if let Value::Gauge(value) = value { value } else { f64::NAN };
    snapshot.select("lag", &[]).map(|series| value(series.value)).collect()
}

/// Takes a snapshot, and calls `change` on another thread once the cut has begun a new epoch.
fn gauges_despite(engine: &Engine, change: impl FnOnce() + Send) -> Vec<f64> {
    let epoch = || std::thread::spawn(|| apply_shared([])).join().unwrap();
    std::thread::scope(|scope| {
        // The cut waits for this update.
        let update = Access::enter();
        let first_epoch = epoch();
        let snapshot = scope.spawn(|| engine.refresh());
        wait_until("the cut has begun", || epoch() != first_epoch);
        scope.spawn(change).join().unwrap();
        drop(update);
        gauges(&snapshot.join().unwrap())
    })
}

#[test]
fn a_gauge_that_is_created_during_the_cut_appears_in_the_next_snapshot() {
    // The list of series is derived from the last, or built anew after this many changes.
    run_isolated(|| [0, 2_000].into_iter().for_each(create_during_cut));
}

fn create_during_cut(other_changes: u32) {
    let (engine, lag) = start();
    lag.at(["a"]).set(1.0);
    lag.at(["b"]).set(2.0);
    engine.refresh();
    let change = || {
        for value in [5.0, 6.0] {
            lag.remove(["b"]);
            lag.handle(["b"]).set(value);
        }
        lag.at(["c"]).set(3.0);
        for other in 0..other_changes {
            engine.registry().counter(&format!("other_{other}_total"), "Other.").unwrap();
        }
    };
    assert_eq!(gauges_despite(&engine, change), [1.0, 2.0]);
    for _ in 0..2 {
        assert_eq!(gauges(&engine.refresh()), [1.0, 6.0, 3.0]);
    }
}

#[test]
fn a_refilled_family_never_shows_zero() {
    run_isolated(|| {
        let ((engine, lag), is_done) = (start(), AtomicBool::new(false));
        std::thread::scope(|scope| {
            let _stop = SetOnDrop(&is_done);
            scope.spawn(|| {
                while !is_done.load(Ordering::Relaxed) {
                    lag.clear();
                    ["a", "b", "c", "d"].into_iter().for_each(|peer| lag.at([peer]).set(7.0));
                }
            });
            let snapshots = std::iter::repeat_with(|| gauges(&engine.refresh()));
            for gauges in snapshots.filter(|gauges| !gauges.is_empty()).take(100) {
                assert!(gauges.iter().all(|value| *value == 7.0), "{gauges:?}");
            }
        });
    });
}
