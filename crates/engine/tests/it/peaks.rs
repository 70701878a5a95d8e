//! Recent extremes of gauges and histograms.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tachometer::{Engine, FamilyOf, Histogram, ManualClock, Peaks, Registry, Snapshot, Unit};
use tachometer_engine::external::{CollectedFamily, CollectedValue, Publisher};
use tachometer_engine::runtime::EngineExt as _;
use test_support::loopback::WAIT_TIMEOUT;
use test_support::random::Random;

/// How long a peak is reported. It may remain for another sixteenth of this time, or one second.
const WINDOW_SECONDS: u64 = 16;

/// Starts an engine that exports a recent maximum for each histogram whose name matches the pattern
/// `histograms`.
fn start(registry: &Registry, histograms: &str) -> (Engine, ManualClock) {
    let clock = ManualClock::at(Duration::ZERO);
    let peaks = Peaks::new().window(Duration::from_secs(WINDOW_SECONDS)).histograms([histograms]);
    let engine = Engine::builder().registry(registry).manual(&clock).cut_timeout(WAIT_TIMEOUT);
    (engine.label("node", "1").peaks(peaks).start().unwrap(), clock)
}

fn queue_min_value_max(snapshot: &Snapshot) -> [f64; 3] {
    ["queue_min", "queue", "queue_max"].map(|name| snapshot.gauge(name).unwrap())
}

#[test]
fn extremes_cover_the_whole_window_regardless_of_snapshot_frequency() {
    let registry = Registry::new();
    let gauge = registry.metric("queue", "Jobs.").peak_gauge().unwrap();
    let sizes = registry.histogram("size", "Sizes.").unwrap();
    let (engine, clock) = start(&registry, "size");
    engine.refresh();
    // For each second, the values that the gauge had and those that the histogram recorded.
    let (mut random, mut value) = (Random::new(3), 0.0);
    let mut seconds: Vec<(Vec<f64>, Vec<u64>)> = Vec::new();
    for second in 0..600 {
        let (mut gauge_values, mut recorded) = (vec![value], Vec::new());
        // The last 30 of every 100 seconds have no updates, so that the window empties.
        for _ in 0..if second % 100 < 70 { random.below(4) } else { 0 } {
            let change = random.magnitude(50) as f64 / 7.0 * [-1.0, 1.0][random.below(2) as usize];
            if random.below(2) == 0 {
                gauge.set(change);
                value = change;
            } else {
                gauge.add(change);
                value += change;
            }
            gauge_values.push(value);
            recorded.push(random.magnitude(50));
            sizes.record(recorded[recorded.len() - 1]);
        }
        seconds.push((gauge_values, recorded));
        clock.advance(Duration::from_secs(1));
        let window = || seconds.iter().rev().take(WINDOW_SECONDS as usize + 1);
        let gauge_values = || window().flat_map(|interval| interval.0.iter().copied());
        let expected =
            [gauge_values().fold(value, f64::min), value, gauge_values().fold(value, f64::max)];
        let largest = window().flat_map(|interval| interval.1.iter().copied()).max().unwrap_or(0);
        for _ in 0..=random.below(3) {
            let now = engine.refresh();
            assert_eq!(queue_min_value_max(&now), expected, "second {second}");
            assert_eq!(now.gauge("size_max"), Ok(largest as f64), "second {second}");
        }
    }
    assert!(engine.handle().degradations().is_empty());
}

#[test]
fn a_peak_gauge_has_labels_a_unit_and_the_lifetime_of_its_scope() {
    let registry = Registry::new();
    let (engine, _) = start(&registry, "none");
    let scope = registry.scope([("group", "a")]).unwrap();
    let metric = || scope.metric("age_seconds", "Age.").unit(Unit::Nanoseconds).label("of", "log");
    let age = metric().peak_gauge().unwrap();
    assert!(metric().peak_gauge().is_err());
    for value in [2.5e9, f64::NAN, f64::NEG_INFINITY, 1e9] {
        age.set(value);
    }
    drop(age);
    let text = test_support::render_text(&engine);
    for (suffix, value) in [("", "1"), ("_min", "-Inf"), ("_max", "2.5")] {
        let line = format!("age_seconds{suffix}{{group=\"a\",node=\"1\",of=\"log\"}} {value}\n");
        assert!(text.contains(&line), "{text}");
    }
    scope.unregister();
    engine.refresh();
    assert!(engine.refresh().is_empty());
}

#[test]
fn a_peak_gauge_that_cannot_be_registered_leaves_no_series() {
    let registry = Registry::new();
    let (engine, _) = start(&registry, "none");
    registry.gauge("pool_max", "The limit.").unwrap();
    assert!(registry.metric("pool", "Connections.").peak_gauge().is_err());
    engine.refresh();
    assert_eq!(engine.refresh().len(), 1);
}

#[test]
fn no_peak_is_lost_while_threads_update_and_snapshots_are_taken() {
    const STEPS: u32 = 20_000;
    let registry = Registry::new();
    let gauge = registry.metric("queue", "Jobs.").peak_gauge().unwrap();
    let (engine, _) = start(&registry, "none");
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                gauge.add(0.5);
                gauge.add(-0.5);
            }
        });
        let spikes = scope.spawn(|| {
            for height in (1..=STEPS).map(f64::from) {
                gauge.add(height);
                gauge.add(-height);
                if height % 100.0 == 0.0 {
                    assert_eq!(queue_min_value_max(&engine.refresh())[2].floor(), height);
                }
            }
        });
        let mut is_ordered = true;
        while !spikes.is_finished() {
            is_ordered &= queue_min_value_max(&engine.refresh()).is_sorted();
        }
        is_done.store(true, Ordering::Relaxed);
        assert!(is_ordered);
    });
    assert_eq!(queue_min_value_max(&engine.refresh())[..2], [0.0, 0.0]);
}

#[test]
fn each_series_of_a_selected_histogram_has_a_maximum_for_as_long_as_it_exists() {
    let registry = Registry::new();
    let metric = registry.metric("wait_seconds", "Waits.").expire_after(Duration::from_secs(100));
    let waits: FamilyOf<Histogram, [String; 1]> = metric.keys(["route"]).family_of().unwrap();
    registry.histogram("size", "Not selected.").unwrap().record(1);
    let (engine, _) = start(&registry, "wait*");
    for (route, millis) in [("a", 250), ("a", 3), ("b", 1_500)] {
        waits.at([route]).record_duration(Duration::from_millis(millis));
    }
    engine.refresh();
    let now = engine.refresh();
    let max = |route| now.gauge_with("wait_seconds_max", &[("route", route), ("node", "1")]);
    // The five series are `size`, the two routes, and a maximum for each route.
    assert_eq!(([max("a"), max("b")], now.len()), ([Ok(0.25), Ok(1.5)], 5));

    engine.stop();
    let (engine, clock) = start(&registry, "wait*");
    for _ in 0..2 {
        waits.at(["a"]).record_duration(Duration::from_secs(2));
        engine.refresh();
    }
    assert_eq!(engine.refresh().gauge_with("wait_seconds_max", &[("route", "a")]), Ok(2.0));
    assert!(engine.handle().degradations().is_empty());
    for _ in 0..8 {
        clock.advance(Duration::from_secs(200));
        engine.refresh();
    }
    // The routes and their maxima have expired, so only `size` remains.
    assert_eq!(engine.snapshot().len(), 1);
}

#[test]
fn the_maximum_of_an_external_histogram_is_the_bound_of_its_highest_new_value() {
    let registry = Registry::new();
    let ((engine, _), publisher) = (start(&registry, "size"), Publisher::new(&registry));
    for small in [0, 1] {
        let buckets = vec![(1.0, 0), (4.0, small), (16.0, small + 5)];
        let series =
            vec![(vec![], CollectedValue::Histogram { buckets, sum: 50.0, count: small + 5 })];
        publisher.publish(&[CollectedFamily {
            name: "size".into(),
            help: "Sizes.".into(),
            series,
        }]);
        engine.refresh();
    }
    assert_eq!(engine.refresh().gauge("size_max"), Ok(4.0));
}

#[test]
fn a_metric_that_conflicts_with_a_max_series_is_kept_and_reported() {
    let registry = Registry::new();
    registry.histogram("size", "Sizes.").unwrap().record(9);
    registry.gauge("size_max", "The limit.").unwrap().set(100.0);
    let (engine, _) = start(&registry, "size");
    engine.refresh();
    assert_eq!(engine.refresh().gauge("size_max"), Ok(100.0));
    assert!(engine.handle().degradations()[0].what.contains("size_max"));
}

#[test]
fn a_maximum_is_in_exactly_the_snapshots_that_have_its_histogram() {
    let registry = Registry::new();
    let jobs: FamilyOf<Histogram, [String; 1]> =
        registry.metric("job", "Jobs.").keys(["result"]).family_of().unwrap();
    let (engine, _) = start(&registry, "job");
    jobs.at(["failed"]).record(4);
    jobs.remove(["failed"]);
    assert_eq!(engine.refresh().gauge_with("job_max", &[("result", "failed")]), Ok(4.0));
    assert!(engine.refresh().is_empty());
    jobs.at(["ok"]).record(9);
    assert_eq!(engine.stop().gauge_with("job_max", &[("result", "ok")]), Ok(9.0));
    // An engine without peaks exports only the histogram.
    assert_eq!(test_support::manual_engine(&registry).refresh().len(), 1);
}

#[test]
fn the_first_maximum_of_a_float_histogram_is_right_at_the_edges_of_its_range() {
    let cases: [(&[f64], f64); 6] = [
        (&[-12.0], -10.0),
        (&[-12.0, -3.0], -0.5),
        (&[-3.0, 0.0], 0.0),
        (&[3.0], 3.0),
        (&[5e12], 5e12),
        (&[f64::INFINITY], 1e13),
    ];
    for (values, expected) in cases {
        let registry = Registry::new();
        let (engine, _) = start(&registry, "score");
        let bounds = [-10.0, -0.5, 0.0, 10.0, 1e13];
        let scores = registry.metric("score", "Scores.").float_histogram(&bounds).unwrap();
        values.iter().for_each(|value| scores.record(*value));
        assert_eq!(engine.refresh().gauge("score_max"), Ok(expected), "{values:?}");
    }
}

#[test]
fn a_negative_value_does_not_hide_a_maximum_above_all_bounds() {
    let registry = Registry::new();
    let (engine, _) = start(&registry, "score");
    let scores = registry.metric("score", "Scores.").float_histogram(&[0.0, 10.0]).unwrap();
    scores.record(-1.0);
    scores.record(500.0);
    assert_eq!(engine.refresh().gauge("score_max"), Ok(500.0));
}

#[test]
fn the_values_of_an_earlier_engine_are_not_recent() {
    let registry = Registry::new();
    registry.histogram("size", "Sizes.").unwrap().record(9);
    assert_eq!(start(&registry, "size").0.stop().gauge("size_max"), Ok(9.0));
    assert_eq!(start(&registry, "size").0.stop().gauge("size_max"), Ok(0.0));
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "slow"]
fn unregistered_peak_gauges_leave_no_memory_without_an_engine() {
    test_support::run_isolated(|| {
        let scope = Registry::new().scope([("group", "a")]).unwrap();
        let cycle = |times| {
            for _ in 0..times {
                scope.metric("queue", "Jobs.").peak_gauge().unwrap();
                scope.unregister();
            }
            test_support::process::resident_bytes()
        };
        let (before, after) = (cycle(3_000), cycle(10_000));
        assert!(after < before + 800_000, "from {before} to {after} bytes");
    });
}
