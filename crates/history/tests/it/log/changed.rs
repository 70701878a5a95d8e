//! Queries and windows across an upgrade that changes a metric's type, unit or precision.

use crate::log::fixture::{START, TempDir, seconds};
use tachometer::query::{Answer, Query, Sample, Settings};
use tachometer::{Engine, History, ManualClock, Precision, Registry, Unit};
use test_support::manual_engine_with_clock;

/// Runs one version of a program for twenty snapshots from `second`, updating every metric once per
/// snapshot. The upgrade changes the metrics as follows:
///
/// - `kind` changes from a gauge to a counter, and `turned` from a gauge to a histogram.
/// - `help_total` gets another help text, `precise` another precision, and `united_seconds` another
///   unit.
/// - `same` does not change.
fn run_version(dir: &TempDir, second: u64, is_upgraded: bool) -> (History, Engine) {
    let (registry, clock) = (Registry::new(), ManualClock::at(seconds(START + second)));
    let engine = manual_engine_with_clock(&registry, &clock);
    let history = History::builder().directory(dir.log()).start(&engine).unwrap();
    let (precision, unit, value) = if is_upgraded {
        (Precision::Three, Unit::Nanoseconds, 2_000_000_000)
    } else {
        (Precision::Two, Unit::Seconds, 2)
    };
    let gauge = (!is_upgraded).then(|| registry.gauge("kind", "K.").unwrap());
    let counter = is_upgraded.then(|| registry.counter("kind", "K.").unwrap());
    let text = if is_upgraded { "Another text." } else { "A text." };
    let with_help = registry.counter("help_total", text).unwrap();
    let precise = registry.metric("precise", "P.").precision(precision).histogram().unwrap();
    let with_unit = registry.metric("united_seconds", "U.").unit(unit).histogram().unwrap();
    let same = registry.histogram("same", "S.").unwrap();
    let retyped = is_upgraded.then(|| registry.histogram("turned", "T.").unwrap());
    let gauge_to_retype = (!is_upgraded).then(|| registry.gauge("turned", "T.").unwrap());
    for step in 1..=20 {
        for handle in gauge.iter().chain(&gauge_to_retype) {
            handle.set(f64::from(step));
        }
        if let Some(handle) = &counter {
            handle.inc();
        }
        if let Some(handle) = &retyped {
            handle.record(7);
        }
        with_help.inc();
        precise.record(1_000);
        same.record(1_000);
        with_unit.record(value);
        clock.advance(seconds(1));
        engine.refresh();
    }
    (history, engine)
}

#[test]
fn queries_span_a_change_of_metric_definition() {
    let dir = TempDir::new();
    // Run the old version from second 0, and the upgraded version from second 60.
    drop(run_version(&dir, 0, false));
    let (history, _engine) = run_version(&dir, 60, true);
    let evaluate = |query: &str, second: u64| {
        let time_ms = (START + second) as i64 * 1_000;
        let result = Query::parse(query).unwrap().instant(&history, time_ms, &Settings::default());
        match result.unwrap_or_else(|error| panic!("{query}: {error}")) {
            Answer::Vector(found) if found.len() == 1 => match &found[0].value {
                Sample::Float(value) => *value,
                Sample::Histogram(_) => panic!("{query} is a histogram"),
            },
            other => panic!("{query}: {other:?}"),
        }
    };
    // The first version has samples in seconds 1 to 20, and the upgraded one in seconds 61 to 80.
    // The sample in second 61 is a reset.
    for (query, second, expected) in [
        ("kind", 80, 20.0),
        ("kind", 30, 20.0),
        ("count_over_time(kind[2m])", 80, 40.0),
        ("max_over_time(kind[2m])", 80, 20.0),
        ("resets(kind[2m])", 80, 1.0),
        ("count_over_time(turned[2m])", 80, 40.0),
        ("histogram_count(turned)", 80, 20.0),
        ("count_over_time(precise[2m])", 80, 40.0),
        ("histogram_count(precise)", 80, 20.0),
        ("histogram_sum(united_seconds)", 30, 40.0),
        ("histogram_sum(united_seconds)", 80, 40.0),
    ] {
        assert_eq!(evaluate(query, second), expected, "{query} at {second}");
    }
    assert_eq!(evaluate("increase(help_total[2m])", 80), 40.0);
    // `kind` starts as a gauge, so its first value is not an increase from zero. It rises by 39
    // over 40 intervals, which is extrapolated by half an interval, as in Prometheus.
    let increase = evaluate("increase(kind[2m])", 80);
    assert!((increase - 39.0 * 40.5 / 40.0).abs() < 1e-9, "{increase}");
    let increase = evaluate("histogram_count(increase(same[2m]))", 80);
    assert!((39.0..41.0).contains(&increase), "{increase}");
    for changed in ["precise", "united_seconds"] {
        assert_eq!(
            evaluate(&format!("histogram_count(increase({changed}[2m]))"), 80),
            increase,
            "{changed}"
        );
    }
    let p90 = evaluate("histogram_quantile(0.9, rate(precise[2m]))", 80);
    assert!((990.0..=1_010.0).contains(&p90), "{p90}");

    let window = |name: &str| history.window(name, &[], seconds(120)).unwrap();
    assert_eq!(window("kind").increase(), Ok(20), "only since it became a counter");
    assert_eq!(window("help_total").increase(), Ok(40));
    assert_eq!(window("precise").count(), Ok(40));
    assert_eq!(window("precise").sum(), Ok(40_000));
    assert_eq!(window("united_seconds").sum(), Ok(40 * 2_000_000_000));
    let median = window("united_seconds").quantile(0.2).unwrap().unwrap();
    assert!(median.abs_diff(2_000_000_000) < 20_000_000, "{median} ns");
}
