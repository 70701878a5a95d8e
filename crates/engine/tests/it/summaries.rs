//! Summaries: their quantiles, their window, and their lines in the text format.

use std::collections::BTreeMap;
use std::time::Duration;
use tachometer::{FamilyOf, ManualClock, Registry, Summary, SummarySettings};
use tachometer_engine::adapter::{like_exporter, summary_buckets};
use test_support::random::Random;
use test_support::{manual_engine, manual_engine_with_clock, render_text};

#[test]
fn a_summary_is_one_family_in_the_text_format() {
    let registry = Registry::new();
    let settings = SummarySettings::new().quantiles(&[0.0, 0.5, 1.0]);
    let scope = registry.scope([("peer", "a")]).unwrap();
    let summary = scope.summary("skew", "Skew.", settings.clone()).unwrap();
    assert!([-2.5, 0.0, 25e9].into_iter().all(|value| summary.record(value)));
    assert!(!summary.record(f64::NAN) && !summary.record(f64::INFINITY));
    registry.gauge("skew_limit", "Limit.").unwrap().set(1.0);
    let expected = "# HELP skew Skew.\n# TYPE skew summary\n\
        skew{peer=\"a\",quantile=\"0\"} -2.5\nskew{peer=\"a\",quantile=\"0.5\"} 0\n\
        skew{peer=\"a\",quantile=\"1\"} 25000000000\n\
        skew_sum{peer=\"a\"} 24999999997.5\nskew_count{peer=\"a\"} 3\n\
        # HELP skew_limit Limit.\n# TYPE skew_limit gauge\nskew_limit 1\n";
    assert_eq!(render_text(&manual_engine(&registry)), expected);
    assert!(scope.summary("skew", "Skew.", settings).is_ok());
    assert!(scope.summary("skew", "Skew.", SummarySettings::new()).is_err());
    assert!(registry.summary("a b", "", SummarySettings::new()).is_err());
}

#[test]
fn no_value_is_lost_to_snapshots_and_the_window_empties() {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
    let summary = registry.summary("size", "Size.", SummarySettings::new()).unwrap();
    let engine = manual_engine_with_clock(&registry, &clock);
    std::thread::scope(|scope| {
        let record = || (1..=10_000).for_each(|n| assert!(summary.record(n.into())));
        let threads = [scope.spawn(record), scope.spawn(record)];
        while !threads.iter().all(|thread| thread.is_finished()) {
            engine.refresh();
        }
    });
    let now = engine.refresh();
    assert_eq!((now.counter("size_count"), now.gauge("size_sum")), (Ok(20_000), Ok(100_010_000.0)));
    let p90 = || engine.refresh().gauge_with("size", &[("quantile", "0.9")]).unwrap();
    // Allow an error of 0.4%, because quantiles are read from buckets.
    assert!((p90() - 9_000.0).abs() < 36.0, "{}", p90());
    // The default window is 60 seconds, and moves in steps of 20.
    clock.advance(Duration::from_secs(80));
    engine.refresh();
    assert!(p90().is_nan());
    assert_eq!(engine.refresh().counter("size_count"), Ok(20_000));
}

#[test]
fn scrapes_that_are_a_window_apart_miss_no_value() {
    for slow_at in [0, 1, 19, 20, 39, 59] {
        let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
        let calls = registry.summary("call_seconds", "Calls.", SummarySettings::new()).unwrap();
        let engine = manual_engine_with_clock(&registry, &clock);
        let mut is_seen_in_phase = [false; 60];
        for second in 0..180 {
            calls.record(if second == slow_at { 9.0 } else { 0.01 });
            clock.advance(Duration::from_secs(1));
            let max = engine.refresh().gauge_with("call_seconds", &[("quantile", "1")]).unwrap();
            is_seen_in_phase[second % 60] |= max == 9.0;
        }
        assert_eq!(is_seen_in_phase, [true; 60], "a slow call at {slow_at} s");
    }
}

#[test]
fn summaries_that_end_before_one_snapshot_are_merged() {
    let registry = Registry::new();
    let (engine, scope) = (manual_engine(&registry), registry.scope([("peer", "a")]).unwrap());
    for values in [&[5.0][..], &[], &[-1.0, 900.0], &[7.0, 6.0]] {
        let summary = scope.summary("wait", "Wait.", SummarySettings::new()).unwrap();
        assert!(values.iter().all(|value| summary.record(*value)));
        scope.unregister();
    }
    let now = engine.refresh();
    let [min, median, max] =
        ["0", "0.5", "1"].map(|q| now.gauge_with("wait", &[("quantile", q)]).unwrap());
    assert_eq!((min, max, now.counter("wait_count")), (-1.0, 900.0, Ok(5)));
    assert!((median - 6.0).abs() <= 0.06, "{median}");
    assert!(engine.refresh().is_empty());
}

#[test]
fn a_value_recorded_zero_times_is_neither_the_minimum_nor_the_maximum() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let summary = registry.summary("wait", "Wait.", SummarySettings::new()).unwrap();
    assert!(summary.record_n(-100.0, 0) && summary.record(5.0) && summary.record_n(100.0, 0));
    let now = engine.refresh();
    let extremes = ["0", "1"].map(|q| now.gauge_with("wait", &[("quantile", q)]));
    assert_eq!(extremes, [Ok(5.0), Ok(5.0)]);
    assert_eq!(now.counter("wait_count"), Ok(1));
}

#[test]
fn quantiles_use_the_nearest_rank_unless_they_follow_the_exporter() {
    let registry = Registry::new();
    let settings = SummarySettings::new().quantiles(&[0.0, 0.5, 0.51, 0.999]);
    for (name, settings) in [("native", settings.clone()), ("ported", like_exporter(settings))] {
        let summary = registry.summary(name, "", settings).unwrap();
        assert!(summary.record(1.0) && summary.record(100.0));
    }
    let now = manual_engine(&registry).refresh();
    let quantiles = |name| {
        ["0", "0.5", "0.51", "0.999"].map(|q| now.gauge_with(name, &[("quantile", q)]).unwrap())
    };
    assert_eq!(quantiles("native"), [1.0, 1.0, 100.0, 100.0]);
    assert_eq!(quantiles("ported"), [1.0; 4]);
}

#[test]
fn the_series_of_a_family_agree_with_plain_lists_while_they_come_and_go() {
    const QUANTILES: [f64; 5] = [0.0, 0.1, 0.5, 0.99, 1.0];
    for seed in 0..40 {
        let (registry, mut random) = (Registry::new(), Random::new(seed));
        let engine = manual_engine(&registry);
        let metric = registry.metric("skew", "Skew.").keys(["peer"]);
        let metric = metric.quantiles(SummarySettings::new().quantiles(&QUANTILES));
        let family: FamilyOf<Summary, u64> = metric.family_of().unwrap();
        let mut lists = BTreeMap::<u64, Vec<f64>>::new();
        for _ in 0..12 {
            for _ in 0..random.below(40) {
                let scale =
                    [1e-15, 1e-3, 1.0, 1e12, -1.0, 0.0][random.below(1 + seed % 6) as usize];
                let (peer, value) = (random.below(4), scale * (1 + random.magnitude(20)) as f64);
                match random.below(2) {
                    0 => assert!(family.at(peer).record(value)),
                    _ => assert!(family.handle(peer).record(value)),
                }
                lists.entry(peer).or_default().push(value);
            }
            // A removed series has its final values in one more snapshot.
            let removed = random.below(8);
            family.remove(removed);
            let now = engine.refresh();
            assert_eq!(now.len(), lists.len() * (QUANTILES.len() + 2), "seed {seed}");
            for (peer, list) in &mut lists {
                list.sort_by(f64::total_cmp);
                let peer = ("peer", &*peer.to_string());
                assert_eq!(now.counter_with("skew_count", &[peer]), Ok(list.len() as u64));
                for q in QUANTILES {
                    let expected = list[((q * list.len() as f64).ceil() as usize).max(1) - 1];
                    let actual = now.gauge_with("skew", &[peer, ("quantile", &q.to_string())]);
                    let error = (actual.unwrap() - expected).abs();
                    assert!(error <= 0.006 * expected.abs(), "{q} of {list:?}, seed {seed}");
                }
            }
            lists.remove(&removed);
        }
    }
}

#[test]
fn a_summary_is_part_of_the_consistent_cut() {
    let registry = Registry::new();
    let summary = registry.summary("size", "Size.", SummarySettings::new()).unwrap();
    let batches = registry.counter("batches_total", "Batches.").unwrap();
    let engine = manual_engine(&registry);
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            for n in 1..=50_000 {
                let _group = tachometer::group();
                summary.record(n.into());
                batches.inc();
            }
        });
        while !writer.is_finished() {
            let now = engine.refresh();
            let count = now.counter("batches_total").unwrap();
            if now.is_complete() && count > 0 {
                assert_eq!(now.counter("size_count"), Ok(count));
                assert_eq!(now.gauge("size_sum"), Ok((count * (count + 1) / 2) as f64));
                assert_eq!(now.gauge_with("size", &[("quantile", "1")]), Ok(count as f64));
            }
        }
    });
}

#[test]
fn no_other_metric_can_have_the_name_of_a_part() {
    let registry = Registry::new();
    let summary = |name| registry.summary(name, "", SummarySettings::new());
    summary("wait").unwrap();
    summary("size_sum").unwrap();
    assert!(summary("wait_count").is_err() && summary("size").is_err());
    assert!(registry.gauge("wait_sum", "").is_err() && registry.histogram("size", "").is_err());
    assert!(registry.metric("lag", "").label("quantile", "a").summary().is_err());
    assert!(registry.metric("lag", "").label("le", "a").summary().is_ok());
}

#[test]
fn quantiles_of_subnormal_values_are_as_precise_as_others() {
    for value in [5e-324, 1.5e-323, 1e-320, 3e-312, 2e-308, -1e-320, -5e-324, -2e-308] {
        let registry = Registry::new();
        let summary = registry.summary("tiny", "", SummarySettings::new()).unwrap();
        assert!(summary.record(-1e-300) && summary.record_n(value, 3) && summary.record(1e-300));
        let now = manual_engine(&registry).refresh();
        let [min, median, max] =
            ["0", "0.5", "1"].map(|q| now.gauge_with("tiny", &[("quantile", q)]).unwrap());
        assert_eq!((min, max), (-1e-300, 1e-300));
        assert!((median / value - 1.0).abs() <= 0.008, "{median:e} for {value:e}");
    }
}

#[test]
fn invalid_settings_are_refused_and_stored_only_once() {
    let address =
        |quantile: f64| match summary_buckets(SummarySettings::new().quantiles(&[quantile])) {
            tachometer::Buckets::Summary(settings) => std::ptr::from_ref(settings),
            other => panic!("{other:?}"),
        };
    for quantile in [f64::NAN, 2.0, -1.0] {
        let settings = SummarySettings::new().quantiles(&[quantile]);
        let error = Registry::new().summary("wait", "", settings).unwrap_err().to_string();
        assert!(error.contains("from 0 to 1"), "{error}");
        assert_eq!(address(quantile), address(quantile));
    }
}
