//! Float counters and histograms.

use std::time::Duration;
use tachometer::{Engine, Error, Registry, SummarySettings, TextEncoder, Unit};
use tachometer_engine::columns::SnapshotExt as _;
use test_support::by_hand;

#[track_caller]
fn assert_shows(engine: &Engine, lines: &[&str]) {
    let mut page = Vec::new();
    TextEncoder::new().encode(&engine.refresh(), &mut page);
    let page = String::from_utf8(page).unwrap();
    for line in lines {
        assert!(page.lines().any(|other| other == *line), "no {line:?} in:\n{page}");
    }
}

#[test]
fn a_float_counter_adds_up_across_threads_and_snapshots() {
    let registry = Registry::new().scope([("node", "n1")]).unwrap();
    let register = || registry.metric("spent_total", "Spent.").label("shop", "a").float_counter();
    let (spent, engine) = (register().unwrap(), by_hand(&registry));
    spent.add(0.25);
    assert_shows(
        &engine,
        &["# TYPE spent_total counter", r#"spent_total{node="n1",shop="a"} 0.25"#],
    );
    std::thread::scope(|scope| drop(scope.spawn(|| register().unwrap().add(1.5))));
    for ignored in [-1.0, f64::NAN, f64::INFINITY] {
        spent.add(ignored);
    }
    assert_eq!(spent.value(), 1.75);
    assert_shows(&engine, &[r#"spent_total{node="n1",shop="a"} 1.75"#]);
}

#[test]
fn a_float_histogram_counts_exactly_at_its_bounds() {
    let registry = Registry::new();
    let bounds: Vec<_> = (1..=2).map(|step| f64::from(step) / 2.0).collect();
    let wait = registry.metric("wait", "Waits.").float_histogram(&bounds).unwrap();
    wait.record(1.0);
    wait.record_duration(Duration::from_millis(1_002));
    assert_eq!((wait.count(), wait.sum()), (2, 1.0 + 1.002));
    let lines = ["# TYPE wait histogram", r#"wait_bucket{le="1.0"} 1"#, "wait_sum 2.002"];
    assert_shows(&by_hand(&registry), &lines);
}

#[test]
fn a_float_histogram_takes_negative_values() {
    let registry = Registry::new();
    let scores = registry.metric("score", "Scores.").float_histogram(&[-16e3, 0.0]).unwrap();
    [-20e3, -0.5, 3.0].into_iter().for_each(|score| scores.record(score));
    assert_eq!(scores.buckets(), [(-16e3, 1), (0.0, 2), (f64::INFINITY, 3)]);
    let lines = [r#"score_bucket{le="-16000.0"} 1"#, "score_sum -19997.5", "score_count 3"];
    assert_shows(&by_hand(&registry), &lines);
}

#[test]
fn what_a_float_family_refuses_goes_to_its_overflow_series() {
    let registry = Registry::new();
    let spent =
        registry.metric("spent", "Spent.").limit(1).float_counter_family(&["shop"]).unwrap();
    spent.at(&["a", "b"]).add(0.5);
    spent.at(&["x".repeat(5_000)]).add(1.0);
    spent.at(&["a"]).add(2.0);
    spent.at(&["b"]).add(4.0);
    let engine = by_hand(&registry);
    assert_shows(&engine, &[r#"spent{shop="a"} 2"#, r#"spent{overflow="true"} 5.5"#]);
    assert_eq!([spent.remove(&["a"]), spent.remove(&["a"])], [true, false]);
    spent.at(&["b"]).add(8.0);
    assert_shows(&engine, &[r#"spent{shop="b"} 8"#]);
}

#[test]
fn invalid_float_metrics_are_refused() {
    let registry = Registry::new();
    let metric = |name| registry.metric(name, "Help.");
    registry.gauge("native", "Help.").unwrap();
    metric("known").float_histogram(&[1.0]).unwrap();
    for error in [
        metric("native").float_counter().unwrap_err(),
        metric("known").float_counter().unwrap_err(),
        metric("known").float_histogram(&[2.0]).unwrap_err(),
    ] {
        assert!(matches!(error, Error::Conflict { .. }), "{error}");
    }
    for error in [
        metric("a").float_histogram(&[1.0, 1.0]).unwrap_err(),
        metric("a").float_histogram(&[f64::NAN]).unwrap_err(),
        metric("a").unit(Unit::Billionths).float_counter().unwrap_err(),
    ] {
        assert!(matches!(error, Error::InvalidSetting { .. }), "{error}");
    }
    for error in [
        metric("a-b").float_counter().unwrap_err(),
        metric("a").float_histogram_family(&["le"], &[]).unwrap_err(),
        metric("a").label("k", "v").float_counter_family(&["k"]).unwrap_err(),
    ] {
        assert!(matches!(error, Error::InvalidName { .. }), "{error}");
    }
}

#[test]
fn float_metrics_and_summaries_show_their_final_values_once() {
    let registry = Registry::new();
    let engine = by_hand(&registry);
    let scope = registry.scope([("group", "a")]).unwrap();
    let record = |value: f64| {
        scope.metric("spent_total", "Spent.").float_counter().unwrap().add(value);
        scope.metric("score", "Scores.").float_histogram(&[1.0]).unwrap().record(value);
        scope.summary("wait", "Waits.", SummarySettings::new()).unwrap().record(value);
    };
    let assert_totals = |sum: f64, count: u64| {
        let sums = ["spent_total", "score_sum", "wait_sum"].map(|name| (name, sum.to_string()));
        let counts = ["score_count", "wait_count"].map(|name| (name, count.to_string()));
        let lines = sums.iter().chain(&counts);
        let lines: Vec<_> =
            lines.map(|(name, value)| format!("{name}{{group=\"a\"}} {value}")).collect();
        assert_shows(&engine, &lines.iter().map(String::as_str).collect::<Vec<_>>());
    };
    record(0.25);
    assert_totals(0.25, 1);
    record(0.5);
    scope.unregister();
    assert_totals(0.75, 2);
    assert!(engine.refresh().is_empty());

    // Those that end between two snapshots are added up, and their successor appears after them.
    for value in [2.0, 0.5] {
        record(value);
        scope.unregister();
    }
    record(4.0);
    assert_totals(2.5, 2);
    assert_totals(4.0, 1);
}

#[test]
fn a_float_counter_can_have_a_fraction_in_only_some_scopes() {
    let registry = Registry::new();
    let engine = by_hand(&registry);
    let [whole, fractional, later] = ["a", "b", "c"].map(|group| {
        let scope = registry.scope([("group", group)]).unwrap();
        scope.metric("spent_total", "Spent.").float_counter().unwrap()
    });
    engine.refresh();
    whole.add(3.0);
    fractional.add(0.25);
    later.add(1.0);
    let lines = [("a", "3"), ("b", "0.25"), ("c", "1")];
    let lines = lines.map(|(group, value)| format!("spent_total{{group=\"{group}\"}} {value}"));
    (0..2).for_each(|_| assert_shows(&engine, &lines.each_ref().map(String::as_str)));
}

#[test]
fn a_removed_float_series_shows_its_final_value_once() {
    let registry = Registry::new();
    let scope = registry.scope([("group", "a")]).unwrap();
    let spent = scope.metric("spent_total", "Spent.").float_counter_family(&["shop"]).unwrap();
    let scores =
        scope.metric("score", "Scores.").float_histogram_family(&["shop"], &[1.0]).unwrap();
    let record = |value: f64| {
        spent.at(&["x"]).add(value);
        scores.at(&["x"]).record(value);
    };
    let remove = || assert!(spent.remove(&["x"]) && scores.remove(&["x"]));

    // Without an engine, nothing is kept.
    record(0.5);
    remove();
    let engine = by_hand(&registry);
    assert!(engine.refresh().is_empty());

    let assert_totals = |sum: f64, count: u64| {
        let totals = [("spent_total", sum), ("score_sum", sum), ("score_count", count as f64)];
        let lines = totals.map(|(name, value)| format!("{name}{{group=\"a\",shop=\"x\"}} {value}"));
        assert_shows(&engine, &lines.each_ref().map(String::as_str));
    };
    record(0.25);
    assert_totals(0.25, 1);
    record(0.5);
    remove();
    assert_totals(0.75, 2);
    assert!(engine.refresh().is_empty());

    // Those that are removed between two snapshots are added up. Their successor is a new series, although its values are higher.
    for value in [0.25, 0.5] {
        record(value);
        remove();
    }
    [0.25, 0.5, 4.0].into_iter().for_each(record);
    assert_totals(0.75, 2);
    let last = engine.snapshot();
    assert_totals(4.75, 3);
    assert!(engine.snapshot().series().all(|series| last.same(&series).is_none()));

    remove();
    record(0.5);
    scope.unregister();
    assert_totals(5.25, 4);
    assert!(engine.refresh().is_empty());
}

#[test]
fn a_float_series_that_is_removed_while_it_waits_shows_its_final_value() {
    let registry = Registry::new();
    let engine = by_hand(&registry);
    let scope = registry.scope([("group", "a")]).unwrap();
    let record = |value: f64, is_removed: bool| {
        let spent = scope.metric("spent_total", "Spent.").float_counter_family(&["shop"]).unwrap();
        let scores =
            scope.metric("score", "Scores.").float_histogram_family(&["shop"], &[1.0]).unwrap();
        spent.at(&["x"]).add(value);
        scores.at(&["x"]).record(value);
        assert!(!is_removed || spent.remove(&["x"]) && scores.remove(&["x"]));
    };
    let assert_totals = |sum: f64| {
        let totals = [("spent_total", sum), ("score_sum", sum), ("score_count", 1.0)];
        let lines = totals.map(|(name, value)| format!("{name}{{group=\"a\",shop=\"x\"}} {value}"));
        assert_shows(&engine, &lines.each_ref().map(String::as_str));
    };
    record(0.25, false);
    scope.unregister();
    record(0.5, true);
    assert_totals(0.25);
    assert_totals(0.5);
    assert!(engine.refresh().is_empty());

    // Each successor waits for its turn, and reuses the storage of the one before.
    record(0.25, false);
    scope.unregister();
    record(1.25, true);
    assert_totals(0.25);
    for value in [2.25, 3.25, 4.25] {
        record(value, true);
        assert_totals(value - 1.0);
    }
    assert_totals(4.25);
    assert!(engine.refresh().is_empty());
}

#[test]
fn a_removed_float_series_survives_unregistration_just_before_its_last_snapshot() {
    let registry = Registry::new();
    let engine = by_hand(&registry);
    let scope = registry.scope([("group", "a")]).unwrap();
    let spent = scope.metric("spent_total", "Spent.").float_counter_family(&["shop"]).unwrap();
    spent.at(&["x"]).add(0.25);
    engine.refresh();
    spent.at(&["x"]).add(0.5);
    spent.remove(&["x"]);
    // This runs after the collector of the family.
    registry.before_snapshots(move || scope.unregister());
    assert_shows(&engine, &[r#"spent_total{group="a",shop="x"} 0.75"#]);
    assert!(engine.refresh().is_empty());
}
