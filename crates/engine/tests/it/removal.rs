//! Removing series from a family with dynamic labels, and reusing their label values.

use std::time::Duration;
use tachometer::{
    Buckets, Counter, Engine, FamilyOf, FloatCounter, FloatHistogram, Gauge, Histogram, Kind,
    ManualClock, Metric, Registry, UpDownCounter,
};
use tachometer_engine::adapter::register_slot;
use tachometer_engine::naming::registered_names;
use test_support::{manual_engine, manual_engine_with_clock, render_text};

/// Registers the family `m` with the label `k`. Its series expire after 60 idle seconds.
fn family<M: Metric>(registry: &Registry, limit: usize) -> FamilyOf<M, [String; 1]> {
    let metric = registry.metric("m", "Help.").limit(limit).expire_after(Duration::from_secs(60));
    metric.keys(["k"]).family_of().unwrap()
}

/// Takes a snapshot, and returns its sample lines in the text format.
fn lines(engine: &Engine) -> Vec<String> {
    render_text(engine).lines().filter(|line| !line.starts_with('#')).map(str::to_owned).collect()
}

#[test]
fn a_removed_series_shows_its_final_value_and_frees_capacity_at_once() {
    let registry = Registry::new();
    let (engine, sent) = (manual_engine(&registry), family::<Counter>(&registry, 1));
    let handle = sent.handle(["a"]);
    handle.add(5);
    assert_eq!([["a"], ["a"], ["b"]].map(|values| sent.remove(values)), [true, false, false]);
    sent.at(["b"]).inc();
    assert_eq!(lines(&engine), [r#"m{k="a"} 5"#, r#"m{k="b"} 1"#]);
    handle.inc();
    assert_eq!(lines(&engine), [r#"m{k="b"} 1"#]);

    sent.at(["b"]).inc();
    sent.clear();
    sent.at(["b"]).add(40);
    // The first snapshot has the final value of the cleared series, and the second has the new one.
    assert_eq!([lines(&engine), lines(&engine)], [[r#"m{k="b"} 2"#], [r#"m{k="b"} 40"#]]);
}

#[test]
fn gauges_that_are_set_after_clear_have_no_gap() {
    let registry = Registry::new();
    let (engine, up) = (manual_engine(&registry), family::<Gauge>(&registry, 9));
    for peer in ["a", "b"] {
        up.at([peer]).set(1.0);
    }
    engine.refresh();
    up.clear();
    up.at(["b"]).set(2.0);
    assert_eq!(lines(&engine), [r#"m{k="a"} 1"#, r#"m{k="b"} 2"#]);
    assert_eq!(lines(&engine), [r#"m{k="b"} 2"#]);
}

#[test]
fn a_family_series_that_is_unregistered_through_a_handle_can_be_recreated() {
    let registry = Registry::new();
    let (engine, sent) = (manual_engine(&registry), family::<Counter>(&registry, 9));
    let single = registry.metric("m", "Help.").label("k", "a").counter().unwrap();
    for peer in ["a", "b"] {
        sent.at([peer]).add(5);
    }
    single.unregister();
    sent.handle(["b"]).unregister();
    engine.refresh();
    assert_eq!(lines(&engine), [""; 0]);
    for peer in ["a", "b"] {
        sent.at([peer]).inc();
    }
    assert_eq!(lines(&engine), [r#"m{k="a"} 1"#, r#"m{k="b"} 1"#]);
}

#[test]
fn an_unregistered_family_ends_its_overflow_series_and_discards_updates() {
    let registry = Registry::new();
    let (engine, sent) = (manual_engine(&registry), family::<Counter>(&registry, 1));
    for peer in ["a", "b"] {
        sent.at([peer]).inc();
    }
    sent.unregister();
    for peer in ["a", "b"] {
        sent.at([peer]).inc();
    }
    sent.handle(["c"]).inc();
    assert_eq!(lines(&engine), [r#"m{k="a"} 1"#, r#"m{overflow="true"} 1"#]);
    assert_eq!((lines(&engine).len(), registered_names(&registry).len()), (0, 0));
}

#[test]
fn setting_a_gauge_after_forget_cancels_its_removal() {
    // `snapshots` is the number of snapshots between `forget` and `set`.
    for (same_thread, snapshots) in [(true, 0), (false, 0), (true, 1), (false, 1), (true, 3)] {
        let registry = Registry::new();
        let (engine, up) = (manual_engine(&registry), family::<Gauge>(&registry, 9));
        for peer in ["stays", "goes"] {
            up.at([peer]).set(0.0);
        }
        engine.refresh();
        up.at(["goes"]).set(5.0);
        for peer in ["stays", "goes"] {
            up.forget("k", peer);
        }
        for _ in 0..snapshots {
            drop(engine.refresh());
        }
        let set = || up.at(["stays"]).set(0.0);
        if same_thread {
            set()
        } else {
            std::thread::scope(|scope| drop(scope.spawn(set)))
        }
        let exported = [(); 8].map(|()| engine.refresh().gauge_with("m", &[("k", "stays")]).ok());
        assert_eq!(exported, [Some(0.0); 8], "{same_thread} {snapshots}");
        assert_eq!(lines(&engine), [r#"m{k="stays"} 0"#]);
    }
}

#[test]
fn a_decrement_goes_to_the_overflow_series_if_its_increment_did() {
    let by_lookup =
        |open: &FamilyOf<UpDownCounter, [String; 1]>, client: &str, n| open.at([client]).add(n);
    let by_handle =
        |open: &FamilyOf<UpDownCounter, [String; 1]>, client: &str, n| open.handle([client]).add(n);
    for add in [by_lookup, by_handle] {
        let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
        let (engine, open) = (manual_engine_with_clock(&registry, &clock), family(&registry, 1));
        let expire = || {
            for _ in 0..5 {
                clock.advance(Duration::from_secs(60));
                engine.refresh();
            }
        };
        // `a` fills the family, so `b` and `c` overflow. `a` then returns to zero and expires.
        for (k, n) in [("a", 1), ("b", 2), ("c", 1), ("a", -1)] {
            add(&open, k, n);
        }
        expire();
        // `b` now gets its own series, but its increments are in the overflow series. Whenever `b`
        // would be negative, the difference is taken from the overflow series instead.
        add(&open, "b", -1);
        assert_eq!(lines(&engine), [r#"m{k="b"} 0"#, r#"m{overflow="true"} 2"#]);
        add(&open, "b", 1);
        assert_eq!(lines(&engine), [r#"m{k="b"} 1"#, r#"m{overflow="true"} 2"#]);
        add(&open, "b", -2);
        assert_eq!(lines(&engine), [r#"m{k="b"} 0"#, r#"m{overflow="true"} 1"#]);
        expire();
        // A series that never overflowed may be negative.
        add(&open, "d", -1);
        assert_eq!(lines(&engine), [r#"m{k="d"} -1"#, r#"m{overflow="true"} 1"#]);
    }
}

/// A slot is the position of a series in each thread's storage.
#[test]
#[ignore = "slow"]
fn removed_series_free_their_slots_without_an_engine() {
    test_support::run_isolated(|| {
        let registry = Registry::new();
        // Registers a series, unregisters it, and returns the slot that it had.
        let use_one_slot = |peer: usize| {
            let metric = registry.metric("size", "Sizes.").label("peer", peer.to_string());
            let registered = register_slot(metric, Kind::Histogram).unwrap();
            let slot = registered.slot();
            registered.into_handle::<Histogram>().unwrap().unregister();
            slot
        };
        let sizes = family::<Histogram>(&registry, 10);
        for peer in (0..10_000).map(|peer| peer.to_string()) {
            sizes.at([&peer]).record(1_500);
            assert!(sizes.remove([&peer]));
        }
        let highest = (0..10_000).map(use_one_slot).max().unwrap();
        assert!(highest < 3_000, "20,000 series, one at a time, took {highest} slots");
    });
}

#[test]
fn a_running_timer_does_not_revive_a_removed_series() {
    let registry = Registry::new();
    let (engine, latency) = (manual_engine(&registry), family::<Histogram>(&registry, 10));
    let timers = ["removed", "forgotten", "kept"].map(|route| latency.at([route]).start());
    assert!(latency.remove(["removed"]));
    latency.forget("k", "forgotten");
    for _ in 0..4 {
        engine.refresh();
    }
    drop(timers);
    let now = engine.refresh();
    assert_eq!(
        Vec::from_iter(now.series().map(|series| series.label("k").unwrap().to_owned())),
        ["kept"]
    );
    assert_eq!(now.histogram("m").unwrap().count(), 1);
}

#[test]
fn a_running_timer_does_not_revive_a_removed_series_when_another_expires() {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(1)));
    let (engine, latency) =
        (manual_engine_with_clock(&registry, &clock), family::<Histogram>(&registry, 10));
    latency.at(["idle"]).record(1);
    let timer = latency.at(["removed"]).start();
    assert!(latency.remove(["removed"]));
    for _ in 0..5 {
        engine.refresh();
        clock.advance(Duration::from_secs(60));
    }
    timer.stop();
    assert!(engine.refresh().is_empty());
}

#[test]
fn a_timer_recreates_its_expired_series_even_if_another_series_was_removed() {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(1)));
    let (engine, latency) =
        (manual_engine_with_clock(&registry, &clock), family::<Histogram>(&registry, 10));
    let timer = latency.at(["slow"]).start();
    for _ in 0..5 {
        engine.refresh();
        clock.advance(Duration::from_secs(60));
    }
    latency.at(["other"]).record(1);
    assert!(latency.remove(["other"]));
    engine.refresh();
    assert!(engine.refresh().is_empty());
    timer.stop();
    assert_eq!(engine.refresh().histogram("m").unwrap().count(), 1);
}

#[test]
fn a_new_histogram_does_not_inherit_the_sampling_of_a_removed_one() {
    use std::num::NonZeroU32;
    test_support::run_isolated(|| {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let removed = registry.histogram("old_seconds", "Latency.").unwrap();
        removed.start_sampled(NonZeroU32::new(100_000).unwrap()).stop();
        removed.unregister();
        drop(removed);
        (0..3).for_each(|_| drop(engine.refresh()));
        let new = registry.histogram("new_seconds", "Latency.").unwrap();
        (0..1_000).for_each(|_| new.start_sampled(NonZeroU32::MIN).stop());
        assert_eq!(engine.refresh().histogram("new_seconds").unwrap().count(), 1_000);
    });
}

/// Each removal leaves one more series that waits for the first one's final snapshot.
#[test]
#[ignore = "slow"]
fn many_removals_of_one_series_between_two_snapshots_add_up() {
    let registry = Registry::new();
    let (engine, sent) = (manual_engine(&registry), family::<Counter>(&registry, 1));
    for _ in 0..20_000 {
        sent.at(["a"]).inc();
        assert!(sent.remove(["a"]));
    }
    sent.at(["a"]).add(7);
    assert_eq!([lines(&engine), lines(&engine)], [[r#"m{k="a"} 20000"#], [r#"m{k="a"} 7"#]]);
}

/// Calls `remove` on another thread, and takes the snapshot that has the final values.
fn remove_elsewhere(engine: &Engine, remove: impl FnOnce() + Send) {
    std::thread::scope(|scope| _ = scope.spawn(remove));
    engine.refresh();
}

#[test]
fn the_update_after_a_lookup_of_a_float_survives_a_removal_by_another_thread() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let scope = registry.scope([("group", "g")]).unwrap();
    let spent = scope
        .metric("spent", "Cost.")
        .keys(["k", "empty"])
        .family_of::<FloatCounter, Vec<String>>()
        .unwrap();
    let scores = scope
        .metric("scores", "Scores.")
        .buckets(Buckets::computed(&[1.0]))
        .keys(["k"])
        .family_of::<FloatHistogram, Vec<String>>()
        .unwrap();

    let counter = spent.at(&["a", ""]);
    counter.add(8.0);
    remove_elsewhere(&engine, || assert!(spent.remove(&["a", ""])));
    counter.add(0.5);
    counter.add(1.0);
    let histogram = scores.at(&["a"]);
    histogram.record(8.0);
    remove_elsewhere(&engine, || scores.clear());
    histogram.record(0.25);
    histogram.record(0.125);

    let now = engine.refresh();
    assert_eq!(now.float_counter("spent"), Ok(1.5));
    assert_eq!(now.histogram("scores").unwrap().max(), Some(250_000_000));
    assert_eq!((spent.at(&["a", ""]).value(), scores.at(&["a"]).sum()), (1.5, 0.375));
}

#[test]
fn a_float_handle_that_was_kept_does_not_bring_its_series_back() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let spent = registry
        .metric("spent", "Cost.")
        .keys(["k"])
        .family_of::<FloatCounter, Vec<String>>()
        .unwrap();
    let add_in_vain = |handle: tachometer::FloatCounter| {
        handle.add(1.0);
        engine.refresh();
        assert_eq!(lines(&engine), [""; 0]);
    };

    let removed_here = spent.handle(&["a"]);
    spent.clear();
    add_in_vain(removed_here);

    let [used, unused] = ["a", "b"].map(|value| spent.handle(&[value]));
    used.add(1.0);
    remove_elsewhere(&engine, || spent.clear());
    add_in_vain(used);
    add_in_vain(unused);

    let unregistered = spent.handle(&["a"]);
    remove_elsewhere(&engine, || spent.unregister());
    add_in_vain(unregistered);
}

#[test]
fn a_float_update_survives_a_removal_despite_other_lookups_and_removals_before_it() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let [spent, other] = ["spent", "other"].map(|name| {
        registry.metric(name, "Cost.").keys(["k"]).family_of::<FloatCounter, Vec<String>>().unwrap()
    });
    let cost = || {
        other.at(&["x"]).add(1.0);
        spent.at(&["b"]).add(1.0);
        assert!(spent.remove(&["b"]));
        remove_elsewhere(&engine, || assert!(spent.remove(&["a"])));
        engine.refresh();
        5.0
    };
    spent.at(&["a"]).add(1.0);
    spent.at(&["a"]).add(cost());
    assert_eq!(lines(&engine), [r#"other{k="x"} 1"#, r#"spent{k="a"} 5"#]);
}

#[test]
fn stop_publishes_a_removed_series_and_then_its_successor() {
    use std::sync::{Arc, Mutex};
    use tachometer_engine::runtime::{EngineExt as _, Subscriber};
    struct Totals(Mutex<Vec<u64>>);
    impl Subscriber for Totals {
        fn published(&self, snapshot: &tachometer::Snapshot) {
            self.0.lock().unwrap().push(snapshot.counter("m").unwrap());
        }
    }
    for (is_removed_again, expected) in [(false, &[5, 7][..]), (true, &[12])] {
        let registry = Registry::new();
        let (engine, sent) = (manual_engine(&registry), family::<Counter>(&registry, 9));
        let totals = Arc::new(Totals(Mutex::default()));
        let subscriber: Arc<dyn Subscriber> = totals.clone();
        engine.handle().subscribe(Arc::downgrade(&subscriber), |_, _| ());
        sent.at(["a"]).add(5);
        assert!(sent.remove(["a"]));
        sent.at(["a"]).add(7);
        assert!(!is_removed_again || sent.remove(["a"]));
        assert!(engine.shutdown(Duration::from_secs(600)));
        assert_eq!(*totals.0.lock().unwrap(), expected);
    }
}

#[test]
fn late_guards_timers_and_totals_only_delay_forget() {
    for snapshots_before_late_use in 0..3 {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let metric = |name| registry.metric(name, "Help.").keys(["k"]);
        let calls: FamilyOf<Histogram, u8> = metric("calls").family_of().unwrap();
        let open: FamilyOf<UpDownCounter, u8> = metric("open").family_of().unwrap();
        let bytes: FamilyOf<Counter, u8> = metric("bytes").family_of().unwrap();
        let serve = |total| {
            calls.at(1).start_owned().stop();
            drop(open.at(1).track(1));
            bytes.at(1).advance_to(total);
        };
        serve(100);
        engine.refresh();
        calls.forget("k", "1");
        open.forget("k", "1");
        bytes.forget("k", "1");
        for total in 0..=snapshots_before_late_use {
            serve(200 + total);
            assert_eq!(engine.refresh().counter("bytes"), Ok(200 + total));
        }
        (0..5).for_each(|_| drop(engine.refresh()));
        assert_eq!(lines(&engine), [""; 0]);
    }
}

#[test]
fn a_forgotten_up_down_counter_waits_for_its_decrement() {
    let registry = Registry::new();
    let (engine, open) = (manual_engine(&registry), family::<UpDownCounter>(&registry, 9));
    open.at(["a"]).inc();
    open.forget("k", "a");
    (0..5).for_each(|_| assert_eq!(lines(&engine), [r#"m{k="a"} 1"#]));
    open.at(["a"]).dec();
    assert_eq!(lines(&engine), [r#"m{k="a"} 0"#]);
    (0..5).for_each(|_| drop(engine.refresh()));
    assert_eq!(lines(&engine), [""; 0]);
}

#[test]
fn an_up_down_counter_that_is_zero_in_every_snapshot_expires_only_when_it_is_idle() {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
    let engine = manual_engine_with_clock(&registry, &clock);
    let open = family::<UpDownCounter>(&registry, 9);
    for second in 0..400 {
        if second % 10 == 0 && second <= 300 {
            open.at(["a"]).inc();
            open.at(["a"]).dec();
        }
        clock.advance(Duration::from_secs(1));
        let count = engine.refresh().len();
        assert!(count == usize::from(second <= 360) || (361..370).contains(&second), "{second}");
    }
}

/// A search of all members for each peer would take minutes.
#[test]
fn forget_finds_the_series_of_each_of_many_peers() {
    const PEERS: u32 = 20_000;
    test_support::run_isolated(|| {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let metric = registry.metric("sent_total", "Help.").keys(["peer", "ok"]).limit(1 << 16);
        let sent: FamilyOf<Counter, (u32, bool)> = metric.family_of().unwrap();
        for peer in 0..PEERS {
            sent.at((peer, true)).inc();
            sent.at((peer, false)).inc();
            if peer % 7 == 0 {
                sent.remove((peer, true));
            }
            if peer >= 10 {
                sent.forget("peer", &peer.to_string());
            }
        }
        sent.forget("ok", "false");
        (0..5).for_each(|_| drop(engine.refresh()));
        let now = engine.refresh();
        let mut peers =
            Vec::from_iter(now.series().map(|series| series.label("peer").unwrap().to_owned()));
        peers.sort_unstable();
        assert_eq!(peers, ["1", "2", "3", "4", "5", "6", "8", "9"]);
    });
}
