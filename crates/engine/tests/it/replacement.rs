//! A component is registered before the one that it replaces is unregistered.

use crate::degraded::problems;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use tachometer::{
    Counter, Engine, EnumFamily, FamilyOf, Metrics, Operations, PeakGauge, Registry, Snapshot,
    Summary, Unregister as _,
};
use tachometer_engine::naming::registered_names;
use test_support::manual_engine;

tachometer::labels! { enum Outcome("outcome") { Ok = "ok" } }
tachometer::bundle! {
    /// A store.
    struct Store("store_") {
        /// Commits.
        commits: Counter = "commits_total";
        /// Reads.
        reads: EnumFamily<Counter, Outcome> = "reads_total";
        /// Sizes.
        sizes: Summary = "size";
        /// Bytes.
        sent: FamilyOf<Counter, String> = "sent_total", keys(["peer"]);
    }
}

fn scope(registry: &Registry) -> Registry {
    registry.scope([("group", "a")]).unwrap()
}

/// Returns a snapshot without the series that have ended so far.
fn settled(engine: &Engine) -> Arc<Snapshot> {
    engine.refresh();
    engine.refresh()
}

#[test]
fn a_bundle_leaves_the_series_of_its_successor() {
    let registry = Registry::new();
    let (engine, kept) = (manual_engine(&registry), scope(&registry));
    let views: [&dyn Fn() -> Registry; 3] =
        [&|| registry.clone(), &|| kept.clone(), &|| scope(&registry)];
    for view in views {
        let [old, new] = [(); 2].map(|()| Store::register(&view()).unwrap());
        old.commits.inc();
        old.clone().unregister();
        old.unregister();
        new.commits.inc();
        new.reads.at(Outcome::Ok).add(2);
        new.sizes.record(2.0);
        new.sent.at("b").add(2);
        let now = settled(&engine);
        for name in ["store_commits_total", "store_reads_total", "store_sent_total"] {
            assert_eq!(now.counter(name), Ok(2), "{name}");
        }
        assert!(registered_names(&registry).contains(&"store_size".to_owned()));
        new.unregister();
        assert!(settled(&engine).is_empty());
    }
}

#[test]
fn a_struct_leaves_the_peak_gauge_of_its_successor() {
    #[derive(Metrics)]
    struct Queue {
        /// Jobs.
        depth: PeakGauge,
    }
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let [old, new] = [(); 2].map(|()| Queue::register(&scope(&registry)).unwrap());
    old.unregister();
    assert_eq!(settled(&engine).len(), 3);
    new.unregister();
    assert!(settled(&engine).is_empty());
}

#[test]
fn the_latest_gauge_callback_that_is_still_registered_is_called() {
    let ways: [fn(&Registry); 2] =
        [Registry::unregister, |scope| _ = scope.unregister_series("depth", &[])];
    for (order, values) in
        [([0, 1, 2], [2.0, 2.0]), ([2, 1, 0], [1.0, 0.0]), ([1, 2, 0], [2.0, 0.0])]
    {
        for unregister in ways {
            let (registry, captured) = (Registry::new(), Arc::new(()));
            let engine = manual_engine(&registry);
            let scopes = [0.0, 1.0, 2.0].map(|value| {
                let (scope, captured) = (scope(&registry), captured.clone());
                let read = move || (&captured, value).1;
                scope.metric("depth", "Depth.").gauge_from(read).unwrap();
                assert!(scope.metric("depth", "Depth.").gauge_from(|| 9.0).is_err());
                assert_eq!(engine.refresh().gauge("depth"), Ok(value));
                scope
            });
            for (index, value) in order.into_iter().zip(values) {
                unregister(&scopes[index]);
                assert_eq!(engine.refresh().gauge("depth"), Ok(value));
            }
            unregister(&scopes[order[2]]);
            assert!(settled(&engine).is_empty());
            assert_eq!(registered_names(&registry), [""; 0]);
            drop((engine, scopes, registry));
            assert_eq!(Arc::strong_count(&captured), 1);
        }
    }
}

#[test]
fn shared_state_keeps_only_its_own_series_and_collectors() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let [(old, _), (new, calls)] = [1.0, 2.0].map(|value| {
        let scope = scope(&registry);
        scope.collect("lag", move |series| series.gauge("lag", "Lag.", &[], value));
        let calls = Operations::register(&scope, "calls", "Calls.", 4).unwrap();
        (scope, calls)
    });
    old.counter("old_total", "Of the old component.").unwrap();
    engine.refresh();
    old.unregister();
    let _call = calls.start();
    let now = settled(&engine);
    assert_eq!(["lag", "calls_in_progress"].map(|name| now.gauge(name)), [Ok(2.0), Ok(1.0)]);
    assert!(now.counter("old_total").is_err());
    new.unregister();
    assert!(settled(&engine).is_empty());
}

#[test]
fn replacing_a_collector_loses_no_increase() {
    // The source of the new collector is that of the old one, or starts from zero.
    for (snapshots_of_both, restarts) in [(0, false), (2, false), (0, true), (2, true)] {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let open = |total: &Arc<AtomicU64>| {
            let (scope, total) = (scope(&registry), total.clone());
            scope.collect("disk", move |series| {
                series.counter("written_total", "Bytes.", &[], total.load(Relaxed) as f64);
            });
            scope
        };
        let total = Arc::new(AtomicU64::new(1_000));
        let old = open(&total);
        let earlier = engine.refresh();
        let total = if restarts { Arc::default() } else { total };
        let _new = open(&total);
        (0..snapshots_of_both).for_each(|_| drop(engine.refresh()));
        old.unregister();
        total.fetch_add(10, Relaxed);
        let later = engine.refresh();
        assert_eq!(later.counter("written_total"), Ok(total.load(Relaxed)));
        assert_eq!(later.since(&earlier).counter("written_total"), Ok(10));
        if snapshots_of_both == 0 {
            assert_eq!(problems(&engine), [""; 0]);
        }
    }
}
