//! Scopes, bundles, handles and callbacks can be unregistered and registered again.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tachometer::Unregister as _;
use tachometer::catalogue::hotstuff2::HotStuffMetrics;
use tachometer::catalogue::raft::{NodeState, RaftMetrics, Rpc};
use tachometer::{Counter, Error, FamilyOf, Registry, Snapshot, Unit};
use tachometer_engine::columns::SnapshotExt as _;
use tachometer_engine::naming::registered_names;
use tachometer_kernel::locks;
use tachometer_kernel::slots::Class;
use test_support::{manual_engine, run_isolated};

/// Returns the scope of the consensus group `name`.
fn group(registry: &Registry, name: &str) -> Registry {
    registry.scope([("group", name)]).unwrap()
}

/// Returns the number of series of the consensus group `group`.
fn series_of(snapshot: &Snapshot, group: &str) -> usize {
    snapshot.series().filter(|series| series.label("group") == Some(group)).count()
}

#[test]
fn an_unregistered_group_publishes_its_final_values_once_and_is_then_removed() {
    let by_scope = |scope: &Registry, _: &RaftMetrics| scope.unregister();
    let by_bundle = |_: &Registry, raft: &RaftMetrics| raft.unregister();
    for unregister in [by_scope, by_bundle] {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let remaining = RaftMetrics::register(&group(&registry, "a")).unwrap();
        remaining.commit_latency.record(5);
        let series_per_group = engine.refresh().len();
        let raft = RaftMetrics::register(&group(&registry, "b")).unwrap();
        let peer = raft.peer("2");
        raft.node_state.at(["1"]).set(NodeState::Leader.value());
        raft.commit_index.set(10.0);
        raft.commit_latency.record(7);
        peer.append_entries_sent.add(3);
        unregister(&group(&registry, "b"), &raft);

        let (last, b) = (engine.refresh(), &[("group", "b")]);
        // A peer has 26 series, and the node state adds one.
        assert_eq!(series_of(&last, "b"), series_per_group + 26 + 1);
        assert_eq!(last.gauge_with("raft_commit_index", b).unwrap(), 10.0);
        assert_eq!(last.gauge_with("raft_node_state", b).unwrap(), 1.0);
        assert_eq!(last.counter_with("raft_append_entries_sent_total", b).unwrap(), 3);
        assert_eq!(last.histogram_with("raft_commit_latency_seconds", b).unwrap().sum(), 7);
        let after = engine.refresh();
        assert_eq!((series_of(&after, "b"), after.len()), (0, series_per_group));
        assert_eq!(after.histogram("raft_commit_latency_seconds").unwrap().sum(), 5);
    }
}

#[test]
fn dropping_handles_and_scopes_removes_nothing() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    RaftMetrics::register(&group(&registry, "a")).unwrap().commit_index.set(10.0);
    // A scope without labels unregisters nothing. A label with an empty value counts as absent.
    registry.unregister();
    group(&registry, "").unregister();
    let exported = [(); 5].map(|()| engine.refresh().gauge("raft_commit_index").ok());
    assert_eq!(exported, [Some(10.0); 5]);
}

#[test]
fn unregistering_a_scope_also_unregisters_every_scope_that_has_its_labels() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    for (node, name) in [("1", "a"), ("2", "a"), ("1", "b"), ("1", "ab")] {
        let node = registry.scope([("node", node)]).unwrap();
        HotStuffMetrics::register(&group(&node, name)).unwrap();
    }
    let series_per_bundle = engine.refresh().len() / 4;
    let bundles_left_after = |unregistered: Registry| {
        unregistered.unregister();
        engine.refresh();
        let now = engine.refresh();
        ["a", "b", "ab"].map(|name| series_of(&now, name) as f64 / series_per_bundle as f64)
    };
    assert_eq!(
        bundles_left_after(registry.scope([("node", "2"), ("group", "b")]).unwrap()),
        [2.0, 1.0, 1.0]
    );
    assert_eq!(bundles_left_after(group(&registry, "a")), [0.0, 1.0, 1.0]);
    assert_eq!(bundles_left_after(registry.scope([("node", "1")]).unwrap()), [0.0; 3]);
    assert_eq!(registered_names(&registry), [""; 0]);
}

#[test]
fn stale_handles_do_not_affect_later_registrations() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let old = RaftMetrics::register(&group(&registry, "a")).unwrap();
    let peer = old.peer("2");
    old.entries_committed.add(5);
    old.unregister();
    for _ in 0..3 {
        drop(engine.refresh());
    }
    let new = ["a", "b"].map(|name| RaftMetrics::register(&group(&registry, name)).unwrap());
    let _peers = new.each_ref().map(|raft| raft.peer("2"));
    let series = engine.refresh().len();

    old.entries_committed.inc();
    old.commit_index.set(9.0);
    old.rpc_duration.at(Rpc::Vote).record(9);
    old.node_state.at(["7"]).set(1.0);
    old.peer("3").append_entries_sent.inc();
    peer.append_entries_sent.inc();
    old.unregister();
    engine.refresh();
    let now = engine.refresh();
    assert_eq!(now.len(), series);
    let columns = now.columns();
    assert!(columns.scalars.iter().all(|value| *value == 0));
    assert!(columns.histograms.iter().all(|histogram| histogram.is_empty()));
}

#[test]
fn registering_again_before_the_next_snapshot_loses_nothing() {
    let registry = Registry::new();
    let (engine, scope) = (manual_engine(&registry), group(&registry, "a"));
    for value in [1, 20, 300, 4_000] {
        scope.unregister();
        scope.counter("sent_total", "Sent.").unwrap().add(value);
        scope.gauge("level", "Level.").unwrap().set(value as f64);
        let wait = scope.metric("wait_seconds", "Wait.").unit(Unit::Seconds).histogram().unwrap();
        wait.record_duration(Duration::from_nanos(value));
    }
    let exported = [(); 3].map(|()| {
        let now = engine.refresh();
        let wait = now.histogram("wait_seconds").unwrap().sum();
        (now.len(), now.counter("sent_total").unwrap(), wait, now.gauge("level").unwrap())
    });
    // The first snapshot has the sum of the three unregistered series (1 + 20 + 300), but the
    // gauge's latest value. Later snapshots have the series that are still registered.
    let live = (3, 4_000, 4_000, 4_000.0);
    assert_eq!(exported, [(3, 321, 321, 4_000.0), live, live]);
}

#[test]
fn a_name_is_free_once_its_last_series_is_removed() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    registry.counter("jobs", "Jobs.").unwrap().unregister();
    assert!(matches!(registry.gauge("jobs", "Jobs."), Err(Error::Conflict { .. })));
    engine.refresh();
    registry.gauge("jobs", "Jobs.").unwrap().set(2.0);
    assert_eq!(engine.refresh().gauge("jobs").unwrap(), 2.0);
}

#[test]
fn an_unregistered_callback_is_called_once_more_and_dropped() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let start = |queue: &Arc<Vec<u8>>| {
        let queue = queue.clone();
        registry.metric("queue_depth", "Depth.").gauge_from(move || queue.len() as f64)
    };
    let depth = || engine.refresh().gauge("queue_depth").ok();
    let (first, second) = (Arc::new(vec![0; 900]), Arc::new(vec![0; 3]));
    start(&first).unwrap();
    assert_eq!(depth(), Some(900.0));
    assert!(registry.unregister_series("queue_depth", &[]));
    assert!(!registry.unregister_series("queue_depth", &[]));
    start(&second).unwrap();
    assert_eq!((depth(), Arc::strong_count(&first)), (Some(3.0), 1));
    assert!(registry.unregister_series("queue_depth", &[]));
    assert_eq!((depth(), depth(), Arc::strong_count(&second)), (Some(3.0), None, 1));
}

#[test]
fn the_destructor_of_a_callback_may_use_the_registry() {
    struct RegistersOnDrop(Registry);
    impl Drop for RegistersOnDrop {
        fn drop(&mut self) {
            self.0.counter("dropped_total", "Dropped.").unwrap().inc();
        }
    }
    let registry = Registry::new();
    let add_and_remove = || {
        let scope = group(&registry, "a");
        let (gauge, collector) =
            (RegistersOnDrop(registry.clone()), RegistersOnDrop(registry.clone()));
        let read = move || std::hint::black_box(&gauge).0.constant_labels().len() as f64;
        scope.metric("level", "Level.").gauge_from(read).unwrap();
        scope.before_snapshots(move || _ = std::hint::black_box(&collector));
        scope.unregister();
    };
    add_and_remove();
    let engine = manual_engine(&registry);
    add_and_remove();
    for _ in 0..2 {
        drop(engine.refresh());
    }
    assert_eq!(engine.refresh().counter("dropped_total").unwrap(), 4);
}

#[test]
fn a_collector_stops_with_its_handle_or_its_scope() {
    let registry = Registry::new();
    let (engine, calls) = (manual_engine(&registry), Arc::new(AtomicU64::new(0)));
    let adder = |n| {
        let calls = calls.clone();
        move || _ = calls.fetch_add(n, Ordering::Relaxed)
    };
    let refresh_and_sum_calls = || (engine.refresh(), calls.swap(0, Ordering::Relaxed)).1;
    // A collector is a callback that runs before each snapshot.
    let collector = registry.add_collector(adder(1));
    group(&registry, "a").before_snapshots(adder(10));
    assert_eq!(refresh_and_sum_calls(), 11);
    collector.unregister();
    assert_eq!(refresh_and_sum_calls(), 10);
    group(&registry, "a").unregister();
    assert_eq!((refresh_and_sum_calls(), Arc::strong_count(&calls)), (0, 1));
}

#[test]
fn static_handles_still_record_after_unregister() {
    static JOBS: Counter = Counter::new("jobs_total", "Jobs.");
    static SENT: FamilyOf<Counter, [String; 1]> =
        FamilyOf::new("sent_total", "Sent.").keys(&["peer"]);
    run_isolated(|| {
        let engine = manual_engine(Registry::global());
        JOBS.inc();
        SENT.at(["a"]).inc();
        JOBS.unregister();
        Registry::global().counter("jobs_total", "Jobs.").unwrap().unregister();
        SENT.unregister();
        engine.refresh();
        JOBS.inc();
        SENT.at(["b"]).add(7);
        let now = engine.refresh();
        assert_eq!(["jobs_total", "sent_total"].map(|name| now.counter(name).unwrap()), [2, 7]);
    });
}

#[test]
fn every_update_before_an_unregistration_is_in_some_snapshot() {
    const ROUNDS: u64 = 500;
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let (mut latest, mut total) = (None, 0);
    // Adds the increase since the previous snapshot to `total`. A series that was registered again
    // has a new identity, so its whole value is an increase.
    let mut count_increase = || {
        let now = engine.refresh();
        let identity = now.columns().layout.series().next().map(|(_, series)| series.identity());
        let value = now.counter("sent_total").unwrap_or(0);
        let earlier =
            latest.replace((identity, value)).filter(|(previous, _)| *previous == identity);
        total += value - earlier.map_or(0, |(_, value)| value);
    };
    std::thread::scope(|threads| {
        let worker = threads.spawn(|| {
            for _ in 0..ROUNDS {
                let scope = group(&registry, "a");
                scope.counter("sent_total", "Sent.").unwrap().add(3);
                scope.unregister();
            }
        });
        while !worker.is_finished() {
            count_increase();
        }
    });
    for _ in 0..3 {
        count_increase();
    }
    assert_eq!(total, 3 * ROUNDS);
}

#[test]
fn unregistered_groups_leak_no_slots_or_names() {
    run_isolated(|| {
        let registry = Registry::new();
        let next_slots = || {
            // A slot is the storage position of a series. Allocate 9 neighbouring slots of each
            // class. No range of that length is ever freed, so the new range begins after all slots
            // that have been used.
            [Class::Scalar, Class::Histogram(2)]
                .map(|class| locks::setup().allocate(class, 9).unwrap().slot)
        };
        let engine = manual_engine(&registry);
        let add_and_remove_groups = |ids: std::ops::Range<usize>| {
            for id in ids {
                let scope = group(&registry, &id.to_string());
                let raft = RaftMetrics::register(&scope).unwrap();
                raft.peer("2").append_entries_sent.inc();
                if id.is_multiple_of(2) {
                    raft.unregister()
                } else {
                    scope.unregister()
                }
                engine.refresh();
            }
        };
        add_and_remove_groups(0..10);
        let before = next_slots();
        add_and_remove_groups(10..60);
        // Only the previous call to `next_slots` has used up slots.
        assert_eq!(next_slots(), before.map(|slot| slot + 9));
        assert_eq!((engine.refresh().len(), registered_names(&registry).len()), (0, 0));
    });
}

#[test]
fn the_slots_of_dropped_registries_are_reused_without_an_engine() {
    run_isolated(|| {
        // No range of nine slots is ever freed, so each begins after all slots that have been used.
        let next_slot = || locks::setup().allocate(Class::Scalar, 9).unwrap().slot;
        let before = next_slot();
        for _ in 0..10_000 {
            Registry::new().counter("jobs_total", "Jobs.").unwrap().inc();
        }
        let used = next_slot() - before;
        assert!(used < 5_000, "{used} slots");
    });
}

#[test]
#[cfg_attr(tachometer_portable, ignore = "fewer histograms fit")]
fn the_twenty_thousandth_group_fits_with_default_settings() {
    run_isolated(|| {
        // Use up the storage of 19,999 groups of five replicas. Each group has 170 counters and
        // gauges, and 11 histograms with two significant figures.
        locks::setup().allocate(Class::Scalar, 19_999 * 170).unwrap();
        locks::setup().allocate(Class::Histogram(2), 19_999 * 11).unwrap();
        let registry = Registry::new();
        let raft = RaftMetrics::register(&group(&registry, "last")).unwrap();
        raft.entries_committed.add(3);
        raft.node_state.at(["1"]).set(2.0);
        raft.rpc_duration.at(Rpc::Vote).record(9);
        let now = manual_engine(&registry).refresh();
        assert_eq!(now.counter("raft_entries_committed_total").unwrap(), 3);
        assert_eq!(now.gauge_with("raft_node_state", &[("node", "1")]).unwrap(), 2.0);
        assert_eq!(now.histogram("raft_rpc_duration_seconds").unwrap().sum(), 9);
    });
}

#[test]
fn unregistered_prefixes_do_not_accumulate() {
    tachometer::bundle! {
        /// A table.
        struct Table("table_") {
            /// Rows read.
            reads: tachometer::Counter = "reads_total";
        }
    }
    let registry = Registry::new();
    let register = |prefix: &str| Table::register_as(&registry, prefix, |metric| metric).unwrap();
    let _kept = [register("b_"), register("a_")];
    for round in 0..1_000 {
        register(&format!("table_{round}_")).unregister();
        assert!(registry.bundles().len() <= 64);
    }
    let _again = register("table_0_");
    let bundles = registry.bundles();
    let prefixes = [0, 1, bundles.len() - 1].map(|index| bundles[index].prefix());
    assert_eq!(prefixes, ["b_", "a_", "table_0_"]);
}

#[test]
fn a_bundle_can_have_its_own_unregister_method() {
    tachometer::bundle! {
        /// Jobs.
        struct Jobs("jobs_") {
            /// Finished jobs.
            done: tachometer::Counter = "done_total";
        }
    }
    impl Jobs {
        fn unregister(&self) {
            self.done.inc();
        }
    }
    let registry = Registry::new();
    let (jobs, engine) =
        (Jobs::register(&registry).unwrap(), test_support::manual_engine(&registry));
    jobs.unregister();
    engine.refresh();
    assert_eq!(engine.refresh().counter("jobs_done_total"), Ok(1));
}

#[test]
fn a_series_ends_with_its_last_owner() {
    for is_old_first in [true, false] {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let open = |own_name: &str| {
            let scope = group(&registry, "a");
            scope.counter("commits_total", "Commits.").unwrap().inc();
            scope.counter(own_name, "Of one owner.").unwrap().inc();
            scope.scope([("disk", "1")]).unwrap().counter("syncs_total", "Syncs.").unwrap().inc();
            let sent = scope.metric("sent_total", "Sent.").keys(["peer"]);
            sent.family_of::<Counter, [String; 1]>().unwrap().at(["2"]).inc();
            scope
        };
        let values = || {
            engine.refresh();
            let now = engine.refresh();
            ["commits_total", "syncs_total", "sent_total", "old_total", "new_total"]
                .map(|name| now.counter(name).ok())
        };
        let (old, new) = (open("old_total"), open("new_total"));
        let (first, last, [of_old, of_new]) =
            if is_old_first { (old, new, [None, Some(1)]) } else { (new, old, [Some(1), None]) };
        // A component may unregister both when it is closed and when it is dropped.
        for _ in 0..2 {
            first.unregister();
            assert_eq!(values(), [Some(2), Some(2), Some(2), of_old, of_new]);
        }
        last.unregister();
        assert_eq!(values(), [None; 5]);
        assert_eq!(registered_names(&registry), [""; 0]);
    }
}

#[test]
fn a_replaced_component_takes_only_its_own_collectors_with_it() {
    let registry = Registry::new();
    let (engine, calls) = (manual_engine(&registry), Arc::new(AtomicU64::new(0)));
    let [old, new] = [1, 10].map(|n| {
        let (scope, calls) = (group(&registry, "a"), calls.clone());
        scope.before_snapshots(move || _ = calls.fetch_add(n, Ordering::Relaxed));
        scope
    });
    let refresh_and_sum_calls = || (engine.refresh(), calls.swap(0, Ordering::Relaxed)).1;
    assert_eq!(refresh_and_sum_calls(), 11);
    old.unregister();
    assert_eq!(refresh_and_sum_calls(), 10);
    new.unregister();
    assert_eq!((refresh_and_sum_calls(), Arc::strong_count(&calls)), (0, 1));
}

#[test]
fn a_dropped_scope_owns_nothing_and_an_unused_scope_spares_nothing() {
    let registry = Registry::new();
    let open = || {
        let scope = group(&registry, "a");
        scope.counter("commits_total", "Commits.").unwrap().inc();
        scope
    };
    drop(open());
    open().unregister();
    assert_eq!(registered_names(&registry), [""; 0]);
    let _owners = [open(), open()];
    group(&registry, "a").unregister();
    assert_eq!(registered_names(&registry), [""; 0]);
}

#[test]
fn a_replacement_keeps_what_an_adapter_registered_only_once() {
    let registry = Registry::new();
    let [old, new] = [(); 2].map(|()| {
        let scope = group(&registry, "a");
        tachometer_engine::adapter::shared(&scope, "", |view| {
            view.gauge("level", "Level.").is_ok()
        });
        scope
    });
    old.unregister();
    assert!(registered_names(&registry).contains(&"level".to_owned()));
    new.unregister();
    assert_eq!(registered_names(&registry), [""; 0]);
}

#[test]
fn a_bundle_that_is_refused_leaves_only_the_series_that_existed_before() {
    tachometer::bundle! {
        struct Store("store_") {
            /// Reads.
            reads: tachometer::Counter = "reads_total";
            /// Writes.
            writes: tachometer::Counter = "writes_total";
            /// Bytes by table.
            bytes: tachometer::FamilyOf<tachometer::Counter, String> = "bytes_total", keys(["table"]);
            /// Files.
            files: tachometer::Gauge = "files";
        }
    }
    let registry = Registry::new();
    let shard = |id| registry.scope([("shard", id)]).unwrap();
    registry.counter("store_files", "Taken.").unwrap();
    shard("1").counter("store_reads_total", "Reads.").unwrap();
    shard("2").counter("store_writes_total", "Writes.").unwrap();
    assert!(Store::register(&shard("1")).is_err());
    registry.gauge("store_bytes_total", "The name is free again.").unwrap();
    let now = test_support::manual_engine(&registry).refresh();
    let series = Vec::from_iter(now.series());
    let series = series.iter().map(|it| (it.definition.name.as_str(), it.label("shard")));
    let expected = [
        ("store_bytes_total", None),
        ("store_files", None),
        ("store_reads_total", Some("1")),
        ("store_writes_total", Some("2")),
    ];
    assert_eq!(Vec::from_iter(series), expected);
}
