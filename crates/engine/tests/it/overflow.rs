//! Beyond the limit of a family, no exported number is wrong.

use tachometer::limits::{
    DEFAULT_FAMILY_LABEL_BYTES, DEFAULT_FAMILY_LIMIT, MAX_LABEL_VALUE_BYTES, MAX_OVERFLOW_SERIES,
};
use tachometer::{
    Counter, Displayed, Engine, FamilyOf, FloatCounter, IntGauge, MetricBuilder, Registry,
    RegistrySettings, Timing, UpDownCounter,
};
use tachometer_engine::adapter::keep_in_overflow;
use test_support::counting::allocations;
use test_support::process::isolated_stderr;
use test_support::{manual_engine, render_text, run_isolated};

fn by_tenant<'a>(registry: &'a Registry, name: &str, limit: usize) -> MetricBuilder<'a> {
    registry.metric(name, "Help.").keys(["tenant", "failed"]).limit(limit)
}

fn lines(engine: &Engine) -> Vec<String> {
    render_text(engine).lines().filter(|line| !line.starts_with('#')).map(str::to_owned).collect()
}

#[test]
fn overflow_series_keep_their_boolean_labels_in_every_way_of_recording() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let calls: FamilyOf<Counter, (u32, bool)> = by_tenant(&registry, "c", 2).family_of().unwrap();
    let spent: FamilyOf<FloatCounter, (u32, bool)> =
        by_tenant(&registry, "f", 2).family_of().unwrap();
    let times: FamilyOf<Timing, (u32, bool)> = by_tenant(&registry, "t", 2).family_of().unwrap();
    for failed in [false, true] {
        for tenant in 0..10 {
            calls.at((tenant, failed)).inc();
            calls.handle((tenant, failed)).add(2);
            spent.at((tenant, failed)).add(0.5);
            times.at((tenant, failed)).time(|| ());
            times.at((tenant, failed)).start_owned().stop();
        }
    }
    assert_eq!(allocations(|| calls.at((99, true)).add(0)), 0);
    let now = engine.refresh();
    for failed in ["false", "true"] {
        let labels = [("failed", failed)];
        assert_eq!(now.counter_with("c", &labels), Ok(30));
        assert_eq!(now.histogram_with("t", &labels).unwrap().count(), 20);
    }
    assert_eq!(now.select("c", &[]).count(), 4);
    assert!(lines(&engine).contains(&r#"f{failed="true",overflow="true"} 5"#.to_owned()));

    calls.unregister();
    engine.refresh();
    assert_eq!(engine.refresh().select("c", &[]).count(), 0);
}

#[test]
fn the_overflow_series_of_a_family_are_bounded() {
    let registry = Registry::new();
    let calls: FamilyOf<Counter, [String; 2]> = by_tenant(&registry, "c", 0).family_of().unwrap();
    keep_in_overflow(&calls, &[1]);
    calls.at(["a", ""]).inc();
    for kind in 0..MAX_OVERFLOW_SERIES + 9 {
        calls.at(["a", &kind.to_string()]).inc();
    }
    let now = manual_engine(&registry).refresh();
    assert_eq!(now.len(), MAX_OVERFLOW_SERIES);
    assert_eq!(now.counter("c"), Ok(MAX_OVERFLOW_SERIES as u64 + 10));
    assert_eq!(now.counter_with("c", &[("failed", "")]), Ok(11));
}

#[test]
fn a_decrement_is_taken_from_the_overflow_series_that_has_its_increment() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let open: FamilyOf<UpDownCounter, (u32, bool)> =
        by_tenant(&registry, "m", 1).family_of().unwrap();
    for labels in [(0, false), (1, false), (2, true)] {
        open.at(labels).inc();
    }
    open.remove((0, false));
    engine.refresh();
    open.at((2, true)).dec();
    let mut lines = lines(&engine);
    lines.sort();
    let expected = [
        r#"m{failed="false",overflow="true"} 1"#,
        r#"m{failed="true",overflow="true"} 0"#,
        r#"m{failed="true",tenant="2"} 0"#,
    ];
    assert_eq!(lines, expected);
}

#[test]
fn gauges_and_totals_without_a_series_are_dropped_and_reported() {
    run_isolated(|| {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let metric = |name| registry.metric(name, "Help.").keys(["id"]).limit(1);
        let lag: FamilyOf<IntGauge, u32> = metric("lag").family_of().unwrap();
        let read: FamilyOf<Counter, u32> = metric("read_total").family_of().unwrap();
        for id in 0..3 {
            lag.at(id).set(7 + id);
            read.at(id).advance_to(100 + u64::from(id));
        }
        let _guard = lag.at(3).track(1);
        let refused = lag.handle(4);
        refused.set(5);
        assert_eq!((refused.value(), lag.at(1).value()), (0, 0));
        assert_eq!(lines(&engine), [r#"lag{id="0"} 7"#, r#"read_total{id="0"} 100"#]);
        let problems = crate::degraded::problems(&engine).join("\n");
        assert!(problems.contains("are dropped from lag, read_total:"), "{problems}");

        read.handle(5).advance_to(500);
        assert_eq!(engine.refresh().counter("read_total"), Ok(100));
    });
}

#[test]
fn gauges_get_their_series_again_after_a_flood_has_settled() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let metric = registry.metric("open", "Help.").keys(["id"]).limit(1);
    let open: FamilyOf<IntGauge, u32> = metric.family_of().unwrap();
    open.at(0).inc();
    (1..30_000).for_each(|id| open.at(id).add(2));
    (1..30_000).chain(1..30_000).for_each(|id| open.at(id).dec());
    for id in 1..20 {
        open.remove(id - 1);
        engine.refresh();
        open.at(id).inc();
        assert_eq!(lines(&engine), [format!(r#"open{{id="{id}"}} 1"#)]);
    }

    open.at(20).set(100);
    open.remove(19);
    engine.refresh();
    open.at(20).inc();
    assert_eq!(lines(&engine), [""; 0]);

    let handle = open.handle(20);
    handle.dec();
    assert_eq!(lines(&engine), [r#"open{id="20"} NaN"#]);
    handle.set(2);
    assert_eq!(lines(&engine), [r#"open{id="20"} 2"#]);
}

#[test]
fn a_gauge_whose_increment_was_dropped_gets_no_series_until_it_is_set() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let metric = registry.metric("open", "Help.").keys(["id"]).limit(1);
    let open: FamilyOf<IntGauge, u32> = metric.family_of().unwrap();
    open.at(0).inc();
    open.at(1).inc();
    open.remove(0);
    engine.refresh();
    open.at(1).dec();
    assert_eq!(lines(&engine), [""; 0]);
    open.at(1).set(4);
    open.at(1).dec();
    assert_eq!(lines(&engine), [r#"open{id="1"} 3"#]);

    open.at(2).inc();
    open.clear();
    engine.refresh();
    open.at(2).add(5);
    assert_eq!(lines(&engine), [r#"open{id="2"} 5"#]);
}

#[test]
fn overflow_series_keep_an_optional_boolean_and_return_its_increments() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let open: FamilyOf<UpDownCounter, (u32, Option<bool>)> =
        by_tenant(&registry, "open", 1).family_of().unwrap();
    for (tenant, failed) in
        [None, Some(true), Some(true), Some(false), None].into_iter().enumerate()
    {
        open.at((tenant as u32, failed)).inc();
    }
    open.remove((0, None));
    engine.refresh();
    open.at((1, Some(true))).dec();
    let mut lines = lines(&engine);
    lines.sort();
    let expected = [
        r#"open{failed="false",overflow="true"} 1"#,
        r#"open{failed="true",overflow="true"} 1"#,
        r#"open{failed="true",tenant="1"} 0"#,
        r#"open{overflow="true"} 1"#,
    ];
    assert_eq!(lines, expected);
}

#[test]
fn the_default_limit_warns_once_and_names_the_label_with_the_most_values() {
    let stderr = isolated_stderr(|| {
        let registry = Registry::new();
        let metric = |name| registry.metric(name, "Help.").keys(["kind", "user"]);
        let logins: FamilyOf<Counter, (u8, usize)> = metric("logins_total").family_of().unwrap();
        let chosen: FamilyOf<Counter, (u8, usize)> =
            metric("chosen_total").limit(DEFAULT_FAMILY_LIMIT).family_of().unwrap();
        for user in 0..=DEFAULT_FAMILY_LIMIT {
            logins.at((user as u8, user)).inc();
            chosen.at((user as u8, user % 1_024)).inc();
        }
        let now = manual_engine(&registry).refresh();
        assert_eq!(now.select("logins_total", &[]).count(), 50_001);
        assert_eq!(now.counter_with("logins_total", &[("overflow", "true")]), Ok(1));
    });
    let Some(stderr) = stderr else { return };
    let warning = r#""logins_total" has 1000 series, and its label "user" has the most values"#;
    assert!(stderr.contains(warning), "{stderr}");
    assert_eq!(stderr.matches("has the most values").count(), 1, "{stderr}");
}

#[test]
fn the_default_limit_bounds_the_bytes_of_label_values() {
    run_isolated(|| {
        let registry = Registry::new();
        let hits: FamilyOf<Counter, String> =
            registry.metric("hits_total", "Hits.").keys(["url"]).family_of().unwrap();
        let url = |number: usize| format!("{number:0MAX_LABEL_VALUE_BYTES$}");
        let fitting = DEFAULT_FAMILY_LABEL_BYTES / MAX_LABEL_VALUE_BYTES;
        (0..fitting + 5).for_each(|number| hits.at(&url(number)).inc());
        assert!(hits.remove(&url(0)));
        hits.at("short").inc();
        let now = manual_engine(&registry).refresh();
        assert_eq!(now.counter_with("hits_total", &[("overflow", "true")]), Ok(5));
        assert_eq!(now.counter_with("hits_total", &[("url", "short")]), Ok(1));
    });
}

#[test]
fn a_chosen_limit_does_not_bound_the_bytes_even_if_it_equals_the_default() {
    run_isolated(|| {
        let (plain, configured) = (Registry::new(), Registry::new());
        configured.configure(RegistrySettings::new().family_limit(DEFAULT_FAMILY_LIMIT)).unwrap();
        let metric = |registry| Registry::metric(registry, "hits_total", "Hits.").keys(["url"]);
        for metric in [metric(&plain).limit(DEFAULT_FAMILY_LIMIT), metric(&configured)] {
            let hits: FamilyOf<Counter, String> = metric.family_of().unwrap();
            for number in 0..DEFAULT_FAMILY_LABEL_BYTES / MAX_LABEL_VALUE_BYTES + 5 {
                hits.at(&format!("{number:0MAX_LABEL_VALUE_BYTES$}")).inc();
            }
            hits.at("last").inc();
            assert!(hits.remove("last"));
        }
    });
}

#[test]
fn a_family_with_a_huge_limit_overflows_in_little_memory() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let open: FamilyOf<UpDownCounter, [String; 2]> =
        by_tenant(&registry, "m", usize::MAX).family_of().unwrap();
    let too_long = "x".repeat(MAX_LABEL_VALUE_BYTES + 1);
    open.at([too_long.as_str(), "no"]).inc();
    assert_eq!(lines(&engine), [r#"m{overflow="true"} 1"#]);
}

#[test]
fn a_gauge_gets_no_series_while_it_has_a_refused_guard() {
    run_isolated(|| {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let metric = registry.metric("open", "Help.").keys(["id"]).limit(1);
        let open: FamilyOf<IntGauge, u32> = metric.family_of().unwrap();
        open.at(0).set(7);
        let first = open.at(1).track(1);
        open.remove(0);
        engine.refresh();
        let second = open.at(1).track(1);
        assert_eq!(lines(&engine), [""; 0]);
        drop(first);
        open.at(1).inc();
        assert_eq!(lines(&engine), [""; 0]);
        open.at(1).dec();
        drop(second);
        let _third = open.at(1).track(1);
        assert_eq!(lines(&engine), [r#"open{id="1"} 1"#]);
    });
}

#[test]
fn refused_guards_affect_only_their_own_family() {
    run_isolated(|| {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let family = |name, limit| -> FamilyOf<IntGauge, u32> {
            registry.metric(name, "Help.").keys(["id"]).limit(limit).family_of().unwrap()
        };
        let (flooded, open) = (family("flooded", 1), family("open", 500));
        let _refused = Vec::from_iter((0..10_000).map(|id| flooded.at(id).track(1)));
        (0..=500).for_each(|id| open.at(id).set(0));
        open.clear();
        engine.refresh();
        let _guards = Vec::from_iter((1_000..1_400).map(|id| open.at(id).track(1)));
        let lines = lines(&engine);
        let counted = lines.iter().filter(|line| line.starts_with("open") && line.ends_with(" 1"));
        // The one refused value shares its cell with at most a few others.
        assert!(counted.count() >= 398, "{lines:?}");
    });
}

#[test]
fn a_refused_guard_subtracts_from_a_value_that_was_set_during_its_life() {
    let ways: [fn(&FamilyOf<IntGauge, u32>); 2] =
        [|open| open.at(1).set(5), |open| open.handle(1).set(5)];
    for set in ways {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let metric = registry.metric("open", "Help.").keys(["id"]).limit(1);
        let open: FamilyOf<IntGauge, u32> = metric.family_of().unwrap();
        open.at(0).set(7);
        let [refused, of_another] = [1, 2].map(|id| open.at(id).track(1));
        open.remove(0);
        engine.refresh();
        set(&open);
        let _counted = open.at(1).track(10);
        assert_eq!(lines(&engine), [r#"open{id="1"} 15"#]);
        drop((refused, of_another));
        assert_eq!(lines(&engine), [r#"open{id="1"} 14"#]);
    }
}

#[test]
fn a_full_family_updates_a_gauge_that_something_else_has_created() {
    let creators: [fn(&Registry); 2] = [
        |shard| shard.metric("lag", "Help.").label("id", "1").int_gauge().unwrap().set(3),
        |shard| {
            let lag = shard.metric("lag", "Help.").keys(["id"]).family_of::<IntGauge, u32>();
            lag.unwrap().at(1).set(3);
        },
    ];
    for (create, is_created_first) in creators.into_iter().flat_map(|it| [(it, true), (it, false)])
    {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let shard = registry.scope([("shard", "7")]).unwrap();
        if is_created_first {
            create(&shard);
        }
        let metric = registry.metric("lag", "Help.").keys(["shard", "id"]).limit(1);
        let lag: FamilyOf<IntGauge, (u32, u32)> = metric.family_of().unwrap();
        lag.at((0, 0)).set(1);
        lag.at((0, 1)).set(2);
        if !is_created_first {
            lag.at((7, 1)).set(9);
            create(&shard);
        }
        let value = || engine.refresh().gauge_with("lag", &[("shard", "7")]);
        lag.at((7, 1)).inc();
        assert_eq!(value(), Ok(4.0));
        lag.at((7, 1)).set(8);
        assert_eq!(value(), Ok(8.0));
        lag.at((0, 2)).set(2);
        assert_eq!(lines(&engine).len(), 2);
    }
}

#[test]
fn clearing_a_family_gives_a_series_to_a_gauge_whose_guards_always_overlap() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let metric = registry.metric("open", "Help.").keys(["id"]).limit(1);
    let open: FamilyOf<IntGauge, u32> = metric.family_of().unwrap();
    open.at(0).set(7);
    let [first, second] = [(); 2].map(|()| open.at(1).track(1));
    open.clear();
    engine.refresh();
    let _later = open.at(1).track(1);
    drop(first);
    assert_eq!(lines(&engine), [r#"open{id="1"} 1"#]);

    // A guard from before `clear` neither stands for a later one nor subtracts from its series.
    open.remove(1);
    open.at(0).set(7);
    let refused = open.at(1).track(2);
    open.remove(0);
    engine.refresh();
    open.at(1).set(5);
    drop((second, refused));
    assert_eq!(lines(&engine), [r#"open{id="1"} 3"#]);
}

/// Returns a family that is full with the series `id="0"`.
fn full_family(registry: &Registry) -> FamilyOf<IntGauge, u32> {
    let open = registry.metric("open", "Help.").keys(["id"]).limit(1);
    let open: FamilyOf<IntGauge, u32> = open.family_of().unwrap();
    open.at(0).set(7);
    open
}

#[test]
fn a_refused_guard_changes_only_the_first_series_of_its_life() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let open = full_family(&registry);
    let earlier = open.at(1).track(1);
    open.remove(0);
    open.at(1).set(1);
    open.remove(1);
    engine.refresh();
    let later = open.at(1).track(2);
    open.at(1).set(2);
    drop(earlier);
    assert_eq!(lines(&engine), [r#"open{id="1"} 2"#]);
    drop(later);
    assert_eq!(lines(&engine), [r#"open{id="1"} 0"#]);
}

#[test]
fn a_refused_guard_leaves_no_number_if_its_first_series_may_have_been_forgotten() {
    let registry = Registry::new();
    let open = full_family(&registry);
    let mut guards = Vec::from_iter((1..3_000).map(|id| open.at(id).track(1)));
    for id in 1..3_000 {
        open.remove(id - 1);
        open.at(id).set(1);
    }
    open.remove(2_999);
    open.at(1).set(0);
    drop(guards.swap_remove(0));
    assert_eq!(lines(&manual_engine(&registry)), [r#"open{id="1"} NaN"#]);
}

#[test]
fn a_refused_gauge_is_unknown_whatever_creates_its_series() {
    let creators: [fn(&Registry) -> IntGauge; 2] = [
        |scope| scope.metric("open", "Help.").label("id", "1").int_gauge().unwrap(),
        |scope| {
            let open = scope.metric("open", "Help.").keys(["id"]).family_of::<IntGauge, u32>();
            open.unwrap().handle(1)
        },
    ];
    for (create, has_guard) in creators.into_iter().flat_map(|it| [(it, true), (it, false)]) {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let open = registry.metric("open", "Help.").keys(["shard", "id"]).limit(1);
        let open: FamilyOf<IntGauge, (u32, u32)> = open.family_of().unwrap();
        open.at((0, 0)).set(7);
        let guard = has_guard.then(|| open.at((7, 1)).track(1));
        if !has_guard {
            open.at((7, 1)).inc();
        }
        let [handle, _never_refused] =
            ["7", "8"].map(|shard| create(&registry.scope([("shard", shard)]).unwrap()));
        let value = |shard| engine.refresh().gauge_with("open", &[("shard", shard)]).unwrap();
        assert!(value("7").is_nan());
        assert_eq!(value("8"), 0.0);
        handle.set(5);
        match guard {
            Some(guard) => drop(guard),
            None => open.at((7, 1)).dec(),
        }
        assert_eq!(value("7"), 4.0);
    }
}

#[test]
fn a_refused_zero_does_not_settle_a_gauge_with_a_refused_guard() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let open = full_family(&registry);
    let guard = open.at(1).track(1);
    open.at(1).set(0);
    drop(guard);
    open.remove(0);
    engine.refresh();
    open.at(1).inc();
    assert_eq!(lines(&engine), [""; 0]);
}

#[test]
fn a_change_that_was_refused_before_a_removal_cancels_no_later_one() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let open = full_family(&registry);
    open.at(1).dec();
    open.remove(0);
    open.at(1).set(5);
    open.remove(1);
    engine.refresh();
    (0..2).for_each(|_| open.at(1).inc());
    assert_eq!(lines(&engine), [""; 0]);
}

#[test]
fn a_refused_guard_with_a_hashed_label_subtracts_from_its_series_whatever_creates_that() {
    let registry = Registry::new();
    let elsewhere = |id| registry.metric("open", "Help.").label("id", id).int_gauge().unwrap();
    let family = registry.metric("open", "Help.").keys(["id"]).limit(1);
    let family: FamilyOf<IntGauge, Displayed<str>> = family.family_of().unwrap();
    elsewhere("early");
    family.at("first").set(1);
    let guards = ["scoped", "own", "waiting"].map(|id| family.at(id).track(2));

    let (scoped, unrelated) = (elsewhere("scoped"), elsewhere("unrelated"));
    scoped.set(10);
    unrelated.set(10);
    assert!(family.remove("first"));
    // A series would lack the earlier guard.
    let later = family.at("waiting").track(1);
    assert!(!family.remove("waiting"));
    family.at("own").set(10);

    drop((guards, later));
    assert_eq!([scoped.value(), unrelated.value(), family.at("own").value()], [8, 10, 8]);
}
