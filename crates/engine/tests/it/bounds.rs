//! The default bounds, and the bounds of the types that are exported as float histograms.

use std::time::Duration;
use tachometer::{Buckets, FamilyOf, IntHistogram, Kind, Registry, Timing, Unit};
use test_support::process::isolated_stderr;
use test_support::{manual_engine, render_text};

#[test]
fn a_timeout_is_not_counted_as_faster_than_itself() {
    let registry = Registry::new();
    let calls = registry.metric("call_seconds", "Calls.").timing().unwrap();
    for millis in [5_000, 5_002, 10_050, 120_000] {
        calls.record(Duration::from_millis(millis));
    }
    let page = render_text(&manual_engine(&registry));
    for (bound, count) in [("5.0", 1), ("10.0", 2), ("60.0", 3), ("120.0", 4), ("3600.0", 4)] {
        let line = format!("call_seconds_bucket{{le=\"{bound}\"}} {count}\n");
        assert!(page.contains(&line), "{line} is not in {page}");
    }
}

#[test]
fn values_beyond_the_default_bounds_are_reported_once() {
    let stderr = isolated_stderr(|| {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let timing =
            |name, buckets| registry.metric(name, "Jobs.").buckets(buckets).timing().unwrap();
        for _ in 0..3 {
            timing("long_seconds", Buckets::Auto).record(Duration::from_secs(3_601));
            timing("short_seconds", Buckets::Auto).record(Duration::from_secs(3_600));
            timing("chosen_seconds", Buckets::Fixed(&[1.0])).record(Duration::from_secs(3_601));
            engine.refresh();
        }
    });
    let Some(stderr) = stderr else { return };
    let lines = Vec::from_iter(stderr.lines().filter(|line| line.contains("above its last bound")));
    assert!(matches!(lines[..], [line] if line.contains("\"long_seconds\"")), "{stderr}");
}

#[test]
fn a_timing_with_buckets_is_a_float_histogram_in_snapshots() {
    let registry = Registry::new();
    let bounds = Buckets::Fixed(&[-1.0, 0.0, 1.14, 1.141]);
    let calls = registry.metric("call_ms", "Calls.").buckets(bounds).timing().unwrap();
    let engine = manual_engine(&registry);
    let empty = engine.refresh();
    for nanos in [0, 1_140_000_000, 1_140_000_001, 2_000_000_000] {
        calls.record(Duration::from_nanos(nanos));
    }
    let snapshot = engine.refresh();
    assert_eq!(snapshot.series().next().unwrap().definition.kind, Kind::FloatHistogram);
    let all = snapshot.histogram("call_ms").unwrap();
    let added = all.since(&empty.histogram("call_ms").unwrap()).unwrap();
    for histogram in [&*all, &added] {
        let explicit = histogram.explicit().unwrap();
        assert_eq!((explicit.cumulative(), explicit.sum()), (&[0, 1, 2, 3][..], 4.280_000_001));
    }
}

#[test]
fn an_int_histogram_is_read_in_whole_units() {
    let registry = Registry::new();
    let metric = |name| registry.metric(name, "Entries.");
    metric("single").int_histogram(&[1.0, 10.0]).unwrap().record(7);
    let family: FamilyOf<IntHistogram, &str> = metric("labelled").keys(["a"]).family_of().unwrap();
    family.at("b").record(7_usize);
    let snapshot = manual_engine(&registry).refresh();
    for name in ["single", "labelled"] {
        let histogram = snapshot.histogram(name).unwrap();
        assert_eq!((histogram.quantile(0.99), histogram.sum()), (Some(7), 7), "{name}");
        assert_eq!(histogram.unit(), Unit::None);
    }
}

/// Threads keep their buckets for a slot when its series ends, so a slot must not pass to a series
/// with other bounds.
#[test]
fn counts_stay_exact_while_series_with_different_bounds_replace_each_other() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    for round in 0..6_u64 {
        let bound = 5_000_000 + 100 * (round % 2);
        let metric = registry.metric(format!("call_{round}_seconds"), "Calls.");
        let calls: Timing =
            metric.buckets(Buckets::computed(&[bound as f64 / 1e9])).timing().unwrap();
        // These are more values than a journal holds.
        let durations = [bound - 100, bound, bound + 1, bound + 100].map(Duration::from_nanos);
        std::thread::scope(|scope| {
            for _ in 0..2 {
                scope.spawn(|| (0..30_000).for_each(|_| calls.record_all(&durations)));
            }
            engine.refresh();
        });
        let snapshot = engine.refresh();
        let histogram = snapshot.histogram(&format!("call_{round}_seconds")).unwrap();
        assert_eq!(histogram.explicit().unwrap().cumulative(), [120_000]);
        assert_eq!(histogram.count(), 240_000);
        calls.unregister();
        drop(calls);
        for _ in 0..3 {
            engine.refresh();
        }
    }
}
