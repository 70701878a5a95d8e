//! A series that families and a registration outside any family share ends with the last of them.

use std::time::Duration;
use tachometer::{Counter, Engine, EnumFamily, FamilyOf, Gauge, ManualClock, Registry};
use tachometer_engine::naming::registered_names;
use test_support::{manual_engine, manual_engine_with_clock};

type Family<M> = FamilyOf<M, [String; 1]>;

/// Takes snapshots until every unused series that can end has gone.
fn settle(engine: &Engine) -> std::sync::Arc<tachometer::Snapshot> {
    (0..6).for_each(|_| drop(engine.refresh()));
    engine.refresh()
}

#[test]
fn a_series_of_a_family_and_a_scope_ends_with_the_last_of_them() {
    let ends_of_plain: [fn(&Registry, &Counter); 3] = [
        |scope, _| scope.unregister(),
        |_, handle| (0..2).for_each(|_| handle.unregister()),
        |scope, _| assert!(scope.unregister_series("calls_total", &[("node", "1")])),
    ];
    let ends_of_member: [fn(&Registry, &Family<Counter>); 4] = [
        |scope, _| scope.unregister(),
        |_, family| family.unregister(),
        |_, family| assert!(family.remove(["7"])),
        |_, family| family.clear(),
    ];
    for case in 0..48 {
        let (is_plain_first, does_plain_end_first) = (case % 2 == 0, case / 2 % 2 == 0);
        let (end_plain, end_member) = (ends_of_plain[case / 4 % 3], ends_of_member[case / 12]);
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let node = registry.scope([("node", "1")]).unwrap();
        let shard = registry.scope([("shard", "7")]).unwrap();
        let family: Family<Counter> =
            node.metric("calls_total", "Calls.").keys(["shard"]).family_of().unwrap();
        let earlier = (!is_plain_first).then(|| family.handle(["7"]));
        let plain = shard.metric("calls_total", "Calls.").label("node", "1").counter().unwrap();
        let member = earlier.unwrap_or_else(|| family.handle(["7"]));
        let total = || settle(&engine).counter("calls_total").ok();

        plain.inc();
        member.inc();
        if does_plain_end_first {
            end_plain(&shard, &plain);
            member.inc();
            assert_eq!(total(), Some(3), "{case}");
            end_member(&node, &family);
        } else {
            end_member(&node, &family);
            plain.inc();
            assert_eq!(total(), Some(3), "{case}");
            end_plain(&shard, &plain);
        }
        assert_eq!(total(), None, "{case}");
        family.unregister();
        assert_eq!(registered_names(&registry), [""; 0], "{case}");
    }
}

#[test]
fn a_shared_gauge_expires_only_when_its_scope_is_unregistered() {
    for is_plain_first in [true, false] {
        for does_plain_end_first in [true, false] {
            let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
            let engine = manual_engine_with_clock(&registry, &clock);
            let metric = registry.metric("lag", "Lag.").expire_after(Duration::from_secs(1));
            let family: Family<Gauge> = metric.keys(["shard"]).family_of().unwrap();
            let shard = registry.scope([("shard", "7")]).unwrap();
            let earlier = (!is_plain_first).then(|| family.handle(["7"]));
            shard.gauge("lag", "Lag.").unwrap().set(5.0);
            let member = earlier.unwrap_or_else(|| family.handle(["7"]));
            let after_a_long_time = || {
                engine.refresh();
                clock.advance(Duration::from_secs(60));
                settle(&engine).gauge("lag").ok()
            };
            if does_plain_end_first {
                shard.unregister();
                assert_eq!(after_a_long_time(), Some(5.0));
                drop(member);
            } else {
                drop(member);
                assert_eq!(after_a_long_time(), Some(5.0));
                shard.unregister();
            }
            assert_eq!(after_a_long_time(), None);
        }
    }
}

#[test]
fn a_scope_that_registers_a_shared_series_again_keeps_it() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let family: Family<Counter> =
        registry.metric("calls_total", "Calls.").keys(["shard"]).family_of().unwrap();
    let shard = registry.scope([("shard", "7")]).unwrap();
    shard.counter("calls_total", "Calls.").unwrap().inc();
    family.at(["7"]).inc();
    shard.unregister();
    shard.counter("calls_total", "Calls.").unwrap().inc();
    family.clear();
    assert_eq!(settle(&engine).counter("calls_total"), Ok(3));
    shard.unregister();
    assert!(settle(&engine).is_empty());
}

#[test]
fn the_series_of_an_enum_family_end_when_the_last_leaves_another_family() {
    tachometer::labels! { enum Outcome("outcome") { Ok = "ok", Failed = "failed" } }
    type ByOutcome = FamilyOf<Counter, [String; 2]>;
    let ends: [fn(&ByOutcome); 2] = [|family| family.clear(), |family| family.forget("shard", "7")];
    for (end, outcomes) in ends.into_iter().flat_map(|end| [(end, 1), (end, 2)]) {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let shard = registry.scope([("shard", "7")]).unwrap();
        let calls: EnumFamily<Counter, Outcome> =
            shard.metric("calls_total", "Calls.").enum_family().unwrap();
        let family = registry.metric("calls_total", "Calls.").keys(["shard", "outcome"]);
        let family: ByOutcome = family.family_of().unwrap();
        ["failed", "ok"][..outcomes].iter().for_each(|outcome| family.at(["7", outcome]).inc());
        drop(calls);
        shard.unregister();
        assert_eq!(settle(&engine).counter("calls_total"), Ok(outcomes as u64));
        end(&family);
        assert!(settle(&engine).is_empty());
    }
}

/// A visit to the family of every shard for each series would take minutes.
#[test]
fn a_handle_ends_its_series_in_both_families_among_many() {
    const SHARDS: u32 = 10_000;
    test_support::run_isolated(|| {
        let registry = Registry::new();
        let of_all: FamilyOf<Counter, (u32, u32)> =
            registry.metric("calls_total", "Calls.").keys(["shard", "id"]).family_of().unwrap();
        let of_shards = Vec::from_iter((0..SHARDS).map(|shard| {
            let scope = registry.scope([("shard", shard.to_string())]).unwrap();
            scope.metric("calls_total", "Calls.").keys(["id"]).family_of::<Counter, u32>().unwrap()
        }));
        for (shard, of_shard) in (0..).zip(&of_shards) {
            of_shard.at(1).inc();
            of_all.handle((shard, 1)).unregister();
            of_all.at((shard, 2)).inc();
            of_shard.handle(2).unregister();
            assert!([1, 2].iter().all(|&id| !of_shard.remove(id) && !of_all.remove((shard, id))));
        }
        assert!(manual_engine(&registry).refresh().is_empty());
    });
}

#[test]
fn the_warning_about_a_large_family_can_name_a_label_of_the_scopes_that_created_its_series() {
    let stderr = test_support::process::isolated_stderr(|| {
        let registry = Registry::new();
        let of_all: FamilyOf<Counter, (u32, u32)> =
            registry.metric("calls_total", "Calls.").keys(["shard", "id"]).family_of().unwrap();
        for shard in 0..1_000 {
            let scope = registry.scope([("shard", shard.to_string())]).unwrap();
            scope.metric("calls_total", "Calls.").label("id", "1").counter().unwrap();
            of_all.at((shard, 1)).inc();
        }
    });
    let warning = r#"its label "shard" has the most values (1000)"#;
    assert!(stderr.as_ref().is_none_or(|stderr| stderr.contains(warning)), "{stderr:?}");
}

#[test]
fn a_series_of_scopes_with_different_labels_ends_with_the_last_of_them() {
    const LABELS: [(&str, &str); 2] = [("peer", "2"), ("shard", "7")];
    let register = |scope: &Registry, own: &[(&str, &str)]| {
        let metric = scope.metric("calls_total", "Calls.");
        own.iter().fold(metric, |it, &(name, value)| it.label(name, value)).counter().unwrap()
    };
    for case in 0..12 {
        let (is_leaver_first, leaves_by_handle) = (case % 2 == 0, case / 2 % 2 == 0);
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let peer = registry.scope([LABELS[0]]).unwrap();
        let shard = registry.scope([LABELS[1]]).unwrap();
        let nested = peer.scope([LABELS[1]]).unwrap();
        let ((leaver, leaver_labels), (keeper, keeper_labels)) = [
            ((&shard, &LABELS[..1]), (&peer, &LABELS[1..])),
            ((&shard, &LABELS[..1]), (&registry, &LABELS[..])),
            ((&nested, &LABELS[..0]), (&peer, &LABELS[1..])),
        ][case / 4];
        let earlier = is_leaver_first.then(|| register(leaver, leaver_labels));
        let kept = register(keeper, keeper_labels);
        let left = earlier.unwrap_or_else(|| register(leaver, leaver_labels));
        left.inc();
        if leaves_by_handle {
            (0..2).for_each(|_| left.unregister());
        } else {
            leaver.unregister();
        }
        kept.inc();
        assert_eq!(settle(&engine).counter("calls_total"), Ok(2), "{case}");
        if case / 4 == 1 {
            kept.unregister();
        } else {
            keeper.unregister();
        }
        assert!(settle(&engine).is_empty(), "{case}");
    }
}

#[test]
fn forget_leaves_a_series_that_the_scope_of_the_family_has_registered_by_itself() {
    for is_plain_first in [true, false] {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let shard = registry.scope([("shard", "7")]).unwrap();
        let metric = || shard.metric("calls_total", "Calls.");
        let family: Family<Counter> = metric().keys(["id"]).family_of().unwrap();
        if !is_plain_first {
            family.at(["1"]).add(0);
        }
        metric().label("id", "1").counter().unwrap().inc();
        family.at(["1"]).inc();
        family.forget("id", "1");
        assert_eq!(settle(&engine).counter("calls_total"), Ok(2));
        shard.unregister();
        assert!(settle(&engine).is_empty());
    }
}
