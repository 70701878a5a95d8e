//! Float counters and histograms.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tachometer::{
    Buckets, Engine, Error, FamilyOf, FloatCounter, FloatHistogram, ManualClock, Registry,
    SummarySettings, TextEncoder, Unit, Unregister as _,
};
use tachometer_engine::columns::SnapshotExt as _;
use test_support::{manual_engine, manual_engine_with_clock, render_text};

/// Takes a snapshot, and asserts that its text format contains each of `lines`.
#[track_caller]
fn assert_exports(engine: &Engine, lines: &[&str]) {
    let mut body = Vec::new();
    TextEncoder::new().encode(&engine.refresh(), &mut body);
    let body = String::from_utf8(body).unwrap();
    for line in lines {
        assert!(body.lines().any(|other| other == *line), "no {line:?} in:\n{body}");
    }
}

#[test]
fn a_float_counter_adds_up_across_threads_and_snapshots() {
    let registry = Registry::new().scope([("node", "n1")]).unwrap();
    let register = || registry.metric("spent_total", "Spent.").label("shop", "a").float_counter();
    let (spent, engine) = (register().unwrap(), manual_engine(&registry));
    spent.add(0.25);
    assert_exports(
        &engine,
        &["# TYPE spent_total counter", r#"spent_total{node="n1",shop="a"} 0.25"#],
    );
    std::thread::scope(|scope| drop(scope.spawn(|| register().unwrap().add(1.5))));
    for ignored in [-1.0, f64::NAN, f64::INFINITY] {
        spent.add(ignored);
    }
    assert_eq!(spent.value(), 1.75);
    assert_exports(&engine, &[r#"spent_total{node="n1",shop="a"} 1.75"#]);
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
    assert_exports(&manual_engine(&registry), &lines);
}

#[test]
fn a_duration_that_equals_a_bound_is_counted_at_that_bound() {
    let clock = ManualClock::at(Duration::ZERO);
    for millis in (1..10_000).step_by(67) {
        let registry = Registry::new();
        let bound: f64 = format!("{millis}e-3").parse().unwrap();
        let bounds = [bound.next_down(), bound];
        let duration = Duration::from_millis(millis);
        let timing = registry.metric("timing_seconds", "Time.");
        let timing = timing.buckets(Buckets::Fixed(Vec::leak(bounds.into()))).timing().unwrap();
        timing.record(duration);
        timing.record_n(duration, 2);
        timing.record_all(&[duration]);
        timing.record_with_exemplar(duration, [1; 16], [1; 8]);
        clock.drive_timers(|| timing.time(|| clock.advance(duration)));
        let floats = registry.metric("floats_seconds", "Time.").float_histogram(&bounds).unwrap();
        floats.record_duration(duration);
        floats.record_n(bound, 5);

        let text = render_text(&manual_engine(&registry));
        let buckets = text.lines().filter(|line| line.contains("_bucket{"));
        let counts = Vec::from_iter(buckets.map(|line| line.rsplit_once(' ').unwrap().1));
        assert_eq!(counts, ["0", "6", "6"].repeat(2), "{text}");
    }
}

#[test]
fn a_float_histogram_takes_negative_values() {
    let registry = Registry::new();
    let scores = registry.metric("score", "Scores.").float_histogram(&[-16e3, 0.0]).unwrap();
    for score in [-20e3, -0.5, 3.0] {
        scores.record(score);
    }
    assert_eq!(scores.buckets(), [(-16e3, 1), (0.0, 2), (f64::INFINITY, 3)]);
    let lines = [r#"score_bucket{le="-16000.0"} 1"#, "score_sum -19997.5", "score_count 3"];
    assert_exports(&manual_engine(&registry), &lines);
}

#[test]
fn rejected_float_labels_go_to_the_overflow_series() {
    let registry = Registry::new();
    let spent = registry
        .metric("spent", "Spent.")
        .limit(1)
        .keys(["shop"])
        .family_of::<FloatCounter, Vec<String>>()
        .unwrap();
    // Three updates overflow: one has too many label values, one has a value that is too long, and
    // `b` exceeds the limit of one series.
    spent.at(&["a", "b"]).add(0.5);
    spent.at(&[&"x".repeat(5_000)]).add(1.0);
    spent.at(&["a"]).add(2.0);
    spent.at(&["b"]).add(4.0);
    let engine = manual_engine(&registry);
    assert_exports(&engine, &[r#"spent{shop="a"} 2"#, r#"spent{overflow="true"} 5.5"#]);
    assert_eq!([spent.remove(&["a"]), spent.remove(&["a"])], [true, false]);
    spent.at(&["b"]).add(8.0);
    assert_exports(&engine, &[r#"spent{shop="b"} 8"#]);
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
        metric("a")
            .buckets(Buckets::computed(&[]))
            .keys(["le"])
            .family_of::<FloatHistogram, Vec<String>>()
            .unwrap_err(),
        metric("a")
            .label("k", "v")
            .keys(["k"])
            .family_of::<FloatCounter, Vec<String>>()
            .unwrap_err(),
    ] {
        assert!(matches!(error, Error::InvalidName { .. }), "{error}");
    }
}

#[test]
fn float_metrics_and_summaries_show_their_final_values_once() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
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
        assert_exports(&engine, &lines.iter().map(String::as_str).collect::<Vec<_>>());
    };
    record(0.25);
    assert_totals(0.25, 1);
    record(0.5);
    scope.unregister();
    assert_totals(0.75, 2);
    assert!(engine.refresh().is_empty());

    // Two series with the same labels end between two snapshots, so the next snapshot has their
    // sum. A third series with those labels appears one snapshot later.
    for value in [2.0, 0.5] {
        record(value);
        scope.unregister();
    }
    record(4.0);
    assert_totals(2.5, 2);
    assert_totals(4.0, 1);
}

#[test]
fn whole_and_fractional_series_of_one_float_counter_keep_their_values() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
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
    for _ in 0..2 {
        assert_exports(&engine, &lines.each_ref().map(String::as_str));
    }
}

#[test]
fn a_removed_float_series_shows_its_final_value_once() {
    let registry = Registry::new();
    let scope = registry.scope([("group", "a")]).unwrap();
    let spent = scope
        .metric("spent_total", "Spent.")
        .keys(["shop"])
        .family_of::<FloatCounter, Vec<String>>()
        .unwrap();
    let scores = scope
        .metric("score", "Scores.")
        .buckets(Buckets::computed(&[1.0]))
        .keys(["shop"])
        .family_of::<FloatHistogram, Vec<String>>()
        .unwrap();
    let record = |value: f64| {
        spent.at(&["x"]).add(value);
        scores.at(&["x"]).record(value);
    };
    let remove = || assert!(spent.remove(&["x"]) && scores.remove(&["x"]));

    // Without an engine, the final value of a removed series is discarded.
    record(0.5);
    remove();
    let engine = manual_engine(&registry);
    assert!(engine.refresh().is_empty());

    let assert_totals = |sum: f64, count: u64| {
        let totals = [("spent_total", sum), ("score_sum", sum), ("score_count", count as f64)];
        let lines = totals.map(|(name, value)| format!("{name}{{group=\"a\",shop=\"x\"}} {value}"));
        assert_exports(&engine, &lines.each_ref().map(String::as_str));
    };
    record(0.25);
    assert_totals(0.25, 1);
    record(0.5);
    remove();
    assert_totals(0.75, 2);
    assert!(engine.refresh().is_empty());

    // Two series with the same labels are removed between two snapshots, so the next snapshot has
    // their sum. The third series must count as a new one, although its higher values could be a
    // continuation of that sum.
    for value in [0.25, 0.5] {
        record(value);
        remove();
    }
    [0.25, 0.5, 4.0].into_iter().for_each(record);
    assert_totals(0.75, 2);
    let last = engine.snapshot();
    assert_totals(4.75, 3);
    assert!(engine.snapshot().series().all(|series| last.value_of_same_series(&series).is_none()));

    remove();
    record(0.5);
    scope.unregister();
    assert_totals(5.25, 4);
    assert!(engine.refresh().is_empty());
}

#[test]
fn a_float_series_removed_before_its_first_snapshot_shows_its_final_value() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let scope = registry.scope([("group", "a")]).unwrap();
    let record = |value: f64, is_removed: bool| {
        let spent = scope
            .metric("spent_total", "Spent.")
            .keys(["shop"])
            .family_of::<FloatCounter, Vec<String>>()
            .unwrap();
        let scores = scope
            .metric("score", "Scores.")
            .buckets(Buckets::computed(&[1.0]))
            .keys(["shop"])
            .family_of::<FloatHistogram, Vec<String>>()
            .unwrap();
        spent.at(&["x"]).add(value);
        scores.at(&["x"]).record(value);
        assert!(!is_removed || spent.remove(&["x"]) && scores.remove(&["x"]));
    };
    let assert_totals = |sum: f64, count: f64| {
        let totals = [("spent_total", sum), ("score_sum", sum), ("score_count", count)];
        let lines = totals.map(|(name, value)| format!("{name}{{group=\"a\",shop=\"x\"}} {value}"));
        assert_exports(&engine, &lines.each_ref().map(String::as_str));
    };
    record(0.25, false);
    scope.unregister();
    record(0.5, true);
    assert_totals(0.75, 2.0);
    assert!(engine.refresh().is_empty());

    // Later series reuse the storage of earlier ones, and start from zero.
    for value in [2.25, 3.25, 4.25] {
        record(value, true);
        assert_totals(value, 1.0);
    }
    assert!(engine.refresh().is_empty());
}

#[test]
fn a_removed_float_series_survives_unregistration_just_before_its_last_snapshot() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let scope = registry.scope([("group", "a")]).unwrap();
    let spent = scope
        .metric("spent_total", "Spent.")
        .keys(["shop"])
        .family_of::<FloatCounter, Vec<String>>()
        .unwrap();
    spent.at(&["x"]).add(0.25);
    engine.refresh();
    spent.at(&["x"]).add(0.5);
    spent.remove(&["x"]);
    // This runs at the start of the next snapshot, before the updates are collected.
    registry.before_snapshots(move || scope.unregister());
    assert_exports(&engine, &[r#"spent_total{group="a",shop="x"} 0.75"#]);
    assert!(engine.refresh().is_empty());
}

#[test]
fn the_unit_of_a_float_counter_does_not_depend_on_its_values() {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
    let engine = manual_engine_with_clock(&registry, &clock);
    let spent = registry
        .metric("spent_total", "Spent.")
        .keys(["shop"])
        .family_of::<FloatCounter, Vec<String>>()
        .unwrap();
    spent.at(&["idle"]).add(2e10);
    spent.at(&["busy"]).add(5.0);
    let earlier = engine.refresh();
    clock.advance(Duration::from_secs(1));
    spent.at(&["busy"]).add(0.5);
    let later = engine.refresh();
    assert_eq!(later.float_counter("spent_total").unwrap(), 2e10 + 5.5);
    assert_eq!(later.counter("spent_total").unwrap(), 20_000_000_005);
    let delta = later.since(&earlier);
    assert_eq!(delta.rate("spent_total").unwrap(), 0.5);
    assert_eq!(delta.float_counter_with("spent_total", &[("shop", "idle")]).unwrap(), 0.0);
}

#[test]
fn a_float_histogram_has_precise_quantiles_for_the_values_that_it_can_hold() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let wait = registry.metric("wait", "Waits.").float_histogram(&[0.25, 0.5]).unwrap();
    // Precise quantiles come from HDR buckets, which count billionths and cannot hold a negative
    // value.
    wait.record(-1.0);
    let after_negative = engine.refresh();
    wait.record_n(0.26, 95);
    for _ in 0..5 {
        wait.record(0.49);
    }
    let now = engine.refresh();

    let added = now.since(&after_negative).histogram("wait").unwrap();
    assert_eq!(added.explicit().unwrap().cumulative(), [0, 100]);
    assert_eq!((added.min(), added.max()), (Some(260_000_000), Some(490_000_000)));
    assert_eq!(added.quantile(0.99), Some(490_000_000));
    assert!(added.quantile(0.5).unwrap().abs_diff(260_000_000) <= 2_600_000);

    // The total includes the negative value, so its extremes and HDR buckets are unknown.
    let cumulative = now.histogram("wait").unwrap();
    assert_eq!((cumulative.count(), cumulative.min(), cumulative.max()), (101, None, None));
    assert_eq!(cumulative.quantile(0.5), added.quantile(0.5));
    assert_eq!(cumulative.quantile(0.0), None);
    assert!(cumulative.buckets().eq([(0, 250_000_000, 1), (250_000_001, 500_000_000, 100)]));
}

#[test]
fn a_float_series_expires_only_without_handles_and_restarts_from_zero() {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(1)));
    let engine = manual_engine_with_clock(&registry, &clock);
    let metric = registry.metric("wait", "Waits.").expire_after(Duration::from_secs(5));
    let waits = metric
        .buckets(Buckets::computed(&[1.0]))
        .keys(["route"])
        .family_of::<FloatHistogram, Vec<String>>()
        .unwrap();
    let held = waits.handle(&["held"]);
    held.record(0.5);
    waits.at(&["idle"]).record(0.5);
    for _ in 0..10 {
        // Recording zero changes the count but not the sum.
        waits.at(&["busy"]).record(0.0);
        clock.advance(Duration::from_secs(1));
        engine.refresh();
    }
    let count = |route| {
        let lookup = engine.refresh().histogram_with("wait", &[("route", route)]);
        lookup.ok().map(|histogram| histogram.count())
    };
    assert_eq!(["held", "idle", "busy"].map(count), [Some(1), None, Some(10)]);
    waits.at(&["idle"]).record(0.5);
    assert_eq!(count("idle"), Some(1));
}

tachometer::bundle! {
    /// Costs.
    struct Costs("shop_") {
        /// Money spent.
        spent: FloatCounter = "spent_total";
        /// Margins.
        margin: FloatHistogram = "margin", buckets(Buckets::Fixed(&[-1.0, 1.0]));
        /// Money spent by supplier.
        paid: FamilyOf<FloatCounter, Vec<String>> = "paid_total", keys(["supplier"]);
    }
}

#[test]
fn float_metrics_can_be_fields_of_a_bundle() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let costs = Costs::register(&registry).unwrap();
    costs.spent.add(0.5);
    costs.margin.record(-2.0);
    costs.paid.at(&["a"]).add(1.5);
    costs.unregister();
    let lines = [
        "shop_spent_total 0.5",
        r#"shop_margin_bucket{le="-1.0"} 1"#,
        r#"shop_paid_total{supplier="a"} 1.5"#,
    ];
    assert_exports(&engine, &lines);
    assert!(engine.refresh().is_empty());
}

#[test]
fn snapshots_keep_the_order_of_float_and_integer_updates() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let metric = |name| registry.metric(name, "Help.");
    let (first, last) = (metric("first").counter().unwrap(), metric("last").counter().unwrap());
    let spent = metric("spent").float_counter().unwrap();
    let sizes = metric("size").float_histogram(&[1.0]).unwrap();
    let is_done = AtomicBool::new(false);
    let snapshots: Vec<_> = std::thread::scope(|scope| {
        scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                first.inc();
                spent.add(0.5);
                sizes.record(0.25);
                last.inc();
            }
        });
        let busy = std::iter::repeat_with(|| engine.refresh())
            .filter(|now| now.is_complete() && now.counter("last").unwrap() > 0);
        let snapshots = busy.take(500).collect();
        is_done.store(true, Ordering::Relaxed);
        snapshots
    });
    for now in snapshots {
        let (sizes, count) = (now.histogram("size").unwrap(), |name| now.counter(name).unwrap());
        let spent = (now.float_counter("spent").unwrap() * 2.0) as u64;
        // The number of updates of each metric, in the reverse of the order in which the thread
        // updates them. A snapshot can fall inside at most one round of updates.
        let steps = [count("last"), sizes.count(), spent, count("first")];
        assert!(steps.is_sorted() && steps[3] - steps[0] <= 1, "{steps:?}");
        assert_eq!(sizes.sum_exported(), sizes.count() as f64 / 4.0);
        assert_eq!(sizes.max(), Some(250_000_000));
    }
}

#[test]
fn time_records_the_duration_of_a_closure_that_panics() {
    let registry = Registry::new();
    let integers = registry.histogram("integer_seconds", "Durations.").unwrap();
    let floats = registry.metric("float_seconds", "Durations.").float_histogram(&[1.0]).unwrap();
    let fail = || panic!("the operation fails");
    assert!(catch_unwind(AssertUnwindSafe(|| integers.time(fail))).is_err());
    assert!(catch_unwind(AssertUnwindSafe(|| floats.time(fail))).is_err());
    assert_eq!(integers.count(), 1);
    assert_eq!(floats.count(), 1);
}

#[test]
fn a_fraction_that_an_integer_counter_cannot_hold_is_logged_once() {
    use tachometer_engine::external::{CollectedFamily, CollectedValue, Publisher};
    let Some(log) = test_support::process::isolated_stderr(|| {
        let registry = Registry::new();
        registry.counter("work_total", "Work.").unwrap();
        let (engine, publisher) = (manual_engine(&registry), Publisher::new(&registry));
        let series = vec![(vec![("of".into(), "a".into())], CollectedValue::Counter(2.5))];
        let (name, help) = ("work_total".into(), "Work.".into());
        publisher.publish(&[CollectedFamily { name, help, series }]);
        engine.refresh();
        assert_eq!(engine.refresh().counter("work_total"), Ok(2));
    }) else {
        return;
    };
    assert_eq!(
        log.matches("work_total is registered as a counter of integers").count(),
        1,
        "{log}"
    );
}

#[test]
fn a_few_values_beyond_the_hdr_buckets_leave_quantiles_precise() {
    for seed in 0..12_u64 {
        let registry = Registry::new();
        let clock = ManualClock::at(Duration::ZERO);
        let peaks = tachometer::Peaks::new().quantiles(["size"]);
        let engine =
            Engine::builder().registry(&registry).manual(&clock).peaks(peaks).start().unwrap();
        let size =
            registry.metric("size", "Sizes.").float_histogram(&[0.0, 1.0, 300.0, 1e4]).unwrap();

        let usual = (0..2_000).map(|n| 100.0 + (n * (2 * seed + 7) * 613 % 900) as f64);
        let odd = [-1.0, 1e-12, 9.5e12][seed as usize % 3];
        let odd_count = [1, 5, 300, 5_000][seed as usize % 4];
        let mut values = Vec::from_iter(usual.chain(std::iter::repeat_n(odd, odd_count)));
        values.iter().for_each(|value| size.record(*value));
        values.sort_by(f64::total_cmp);

        let snapshot = engine.refresh();
        for (name, q) in [("size_p50", 0.5), ("size_p90", 0.9), ("size_p99", 0.99)] {
            let truth = values[(q * values.len() as f64).ceil() as usize - 1];
            let recent = snapshot.gauge(name).unwrap();
            if truth == odd {
                assert!(recent.is_nan(), "seed {seed}: {name} is {recent}");
                assert_eq!(snapshot.histogram("size").unwrap().quantile(q), None, "seed {seed}");
                continue;
            }
            let total = snapshot.histogram("size").unwrap().quantile_exported(q).unwrap();
            for value in [recent, total] {
                assert!((value / truth - 1.0).abs() < 0.01, "seed {seed}: {value}, not {truth}");
            }
        }
    }
}
