//! External series, whose values were counted elsewhere, such as in a scraped process. Each update
//! replaces all series of its source. A series never changes its kind, and is evicted if it
//! conflicts with one of the application's own series.

use tachometer_engine::columns::{SeriesLayout, SnapshotExt as _};
use tachometer_engine::external::{
    Cause, Collected, CollectedFamily, CollectedValue, ExternalValue, Origin, Publisher, SeriesKey,
    Table,
};
use tachometer_engine::runtime::EngineExt as _;
use tachometer_engine::{
    Buckets, Counter, Definition, Engine, Kind, Precision, Registry, Snapshot, Unit,
};
use test_support::manual_engine;

fn registry_and_engine() -> (Registry, Engine) {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    (registry, engine)
}

fn peer(name: &str) -> Vec<(String, String)> {
    vec![("peer".to_owned(), name.to_owned())]
}

/// Replaces the series of `table`, each given by its name, kind, `peer` label and value. Returns
/// the cause of each rejection.
fn set(table: &mut Table, series: &[(&str, Kind, &str, f64)]) -> Vec<Cause> {
    let refusals = table.update(|update| {
        for &(name, kind, label, value) in series {
            let (labels, help) = (peer(label), "From elsewhere.");
            update.set(SeriesKey::new(name, &labels), kind, ExternalValue::Number(value), || {
                let (name, help) = (name.to_owned(), help.to_owned());
                let (unit, precision, buckets) = (Unit::None, Precision::Two, Buckets::Auto);
                (Definition { name, help, kind, unit, precision, buckets }, labels.clone())
            });
        }
    });
    refusals.into_iter().map(|refusal| refusal.cause).collect()
}

/// Returns a family with the given series, each a `peer` label and a value.
fn family(
    name: &str,
    series: impl IntoIterator<Item = (&'static str, CollectedValue)>,
) -> CollectedFamily {
    let series = series.into_iter().map(|(label, value)| (peer(label), value)).collect();
    CollectedFamily { name: name.to_owned(), help: "Help.".to_owned(), series }
}

/// Returns a histogram with one bound, and `count` values of -1.
fn histogram(bound: f64, count: u64) -> CollectedValue {
    CollectedValue::Histogram { buckets: vec![(bound, count)], sum: -(count as f64), count }
}

/// Returns a summary named `wait` that has one series.
fn summary(sum: f64, count: u64) -> [CollectedFamily; 1] {
    [family("wait", [("a", CollectedValue::Summary { quantiles: vec![(0.5, 1.0)], sum, count })])]
}

/// Returns the kind of the metric `name`, and the description of its first series.
fn layout_of(snapshot: &Snapshot, name: &str) -> (Kind, SeriesLayout) {
    let mut all_series = snapshot.columns().layout.series();
    let (definition, series) = all_series.find(|(definition, _)| definition.name == name).unwrap();
    (definition.kind, series.clone())
}

#[test]
fn an_update_replaces_all_series() {
    let (registry, engine) = registry_and_engine();
    let mut table = Table::new(&registry, Origin::Scraped);
    set(&mut table, &[("sent_total", Kind::Counter, "a", 5.0), ("level", Kind::Gauge, "a", 2.5)]);
    let now = engine.refresh();
    assert_eq!((now.counter("sent_total"), now.gauge("level")), (Ok(5), Ok(2.5)));
    set(&mut table, &[("sent_total", Kind::Counter, "a", 9.0)]);
    let now = engine.refresh();
    assert_eq!((now.counter("sent_total"), now.len()), (Ok(9), 1));
    drop(table);
    assert!(engine.refresh().is_empty());
    registry.gauge("sent_total", "The name is free again.").unwrap();
}

#[test]
fn the_applications_metrics_evict_external_series() {
    let (registry, engine) = registry_and_engine();
    let mut table = Table::new(&registry, Origin::Scraped);
    let series = [
        ("a_total", "x"),
        ("b_total", "x"),
        ("b_total", "y"),
        ("c_count", "x"),
        ("d", "x"),
        ("e_total", "x"),
    ];
    let series = series.map(|(name, label)| (name, Kind::Counter, label, 5.0));
    assert_eq!(set(&mut table, &series), []);
    // Each registration below evicts an external series. The first has the same name as the series
    // that it evicts, but a different definition.
    registry.gauge("a_total", "Mine.").unwrap().set(1.0);
    // This counter has the name and labels of peer `x`'s series. The series of peer `y` stays.
    registry.metric("b_total", "From elsewhere.").label("peer", "x").counter().unwrap().add(1);
    // A histogram that exports `c_count`, and a callback gauge that takes the name `d`.
    registry.histogram("c", "Mine.").unwrap();
    registry.metric("d", "Mine.").label("peer", "x").gauge_from(|| 3.0).unwrap();
    // This family creates a series with the name and labels of an external one.
    let family = registry.metric("e_total", "From elsewhere.");
    let family = family.keys(["peer"]).family_of::<Counter, [String; 1]>().unwrap();
    family.at(["x"]).add(2);
    for _ in 0..2 {
        let now = engine.refresh();
        assert_eq!((now.gauge("a_total"), now.gauge("d")), (Ok(1.0), Ok(3.0)));
        assert_eq!((now.counter("b_total"), now.counter("e_total")), (Ok(1 + 5), Ok(2)));
        assert_eq!(set(&mut table, &series), [Cause::Conflict; 5]);
    }
}

#[test]
fn duplicate_conflicting_and_invalid_series_are_refused_with_their_cause() {
    let (registry, engine) = registry_and_engine();
    registry.metric("a_total", "Mine.").label("peer", "x").counter().unwrap().add(1);
    let series = [
        ("a_total", Kind::FloatCounter, "y", 5.0),
        ("a_total", Kind::FloatCounter, "y", 6.0),
        ("a_total", Kind::FloatCounter, "x", 5.0),
        ("a_total", Kind::Gauge, "z", 5.0),
        ("a b", Kind::Gauge, "x", 5.0),
    ];
    let mut table = Table::new(&registry, Origin::Scraped);
    // The first series is accepted. These are the causes for the other four, in order.
    let expected = [Cause::Duplicate, Cause::Conflict, Cause::Conflict, Cause::Invalid];
    assert_eq!(set(&mut table, &series), expected);
    assert_eq!(engine.refresh().counter("a_total"), Ok(6));
}

#[test]
fn a_float_counter_that_joins_an_integer_counter_is_truncated() {
    let (registry, engine) = registry_and_engine();
    registry.counter("a_total", "Mine.").unwrap().add(1);
    let (mut table, mut last) = (Table::new(&registry, Origin::Scraped), engine.refresh());
    // NaN leaves the counter unchanged, and a decrease counts as a reset.
    for (value, truncated, increase) in
        [(0.5, 0, 0), (3.5, 3, 3), (f64::NAN, 3, 0), (4.0, 4, 1), (2.0, 2, 2)]
    {
        assert_eq!(set(&mut table, &[("a_total", Kind::FloatCounter, "y", value)]), []);
        let now = engine.refresh();
        assert_eq!(now.counter_with("a_total", &[("peer", "y")]), Ok(truncated));
        assert_eq!(now.since(&last).counter("a_total"), Ok(increase));
        last = now;
    }
}

#[test]
fn an_external_histogram_joins_that_of_the_application_only_with_exact_counts() {
    let collected = |rounds: u64| {
        // Each round adds the values 0.25, 0.75 and 3.
        let (buckets, sum) = (vec![(0.5, rounds), (1.0, 2 * rounds)], 4.0 * rounds as f64);
        [family(
            "wait_seconds",
            [("a", CollectedValue::Histogram { buckets, sum, count: 3 * rounds })],
        )]
    };
    // The application has HDR buckets or these bounds, which are followed by their counts per round.
    let cases: [(Option<&[f64]>, Option<u64>); 4] =
        [(None, None), (Some(&[0.5, 2.0]), None), (Some(&[0.3]), None), (Some(&[1.0]), Some(2))];
    // `is_app_first` means that the application's histogram is registered first.
    for ((bounds, known), is_app_first) in
        cases.into_iter().flat_map(|it| [(it, false), (it, true)])
    {
        let (registry, engine) = registry_and_engine();
        let mut external = Collected::new(&registry);
        if !is_app_first {
            assert!(external.update(&collected(1)).is_empty());
        }
        let mut previous = engine.refresh();
        let metric_builder = registry.metric("wait_seconds", "Mine.");
        if let Some(bounds) = bounds {
            metric_builder.float_histogram(bounds).unwrap();
        } else {
            metric_builder.unit(Unit::Nanoseconds).histogram().unwrap();
        }
        for rounds in 2..5 {
            let refusals = external.update(&collected(rounds));
            let now = engine.refresh();
            let cumulative = now.histogram_with("wait_seconds", &[("peer", "a")]);
            let Some(known) = known else {
                assert!(cumulative.is_err(), "{bounds:?}");
                assert!(refusals[0].error.to_string().contains("rename one of them"));
                continue;
            };
            assert!(refusals.is_empty());
            let cumulative = cumulative.unwrap();
            assert_eq!(
                (cumulative.count(), cumulative.sum_exported()),
                (3 * rounds, 4.0 * rounds as f64)
            );
            assert_eq!(cumulative.explicit().unwrap().cumulative(), [known * rounds]);
            let added = now.since(&previous).histogram("wait_seconds").unwrap();
            let new_rounds = if is_app_first && rounds == 2 { 2 } else { 1 };
            assert_eq!(added.count(), 3 * new_rounds);
            assert!(rounds == 2 || added.sum_exported() == 4.0, "{}", added.sum_exported());
            previous = now;
        }
    }
}

#[test]
fn merging_histograms_with_different_bounds_keeps_only_known_counts() {
    let (registry, engine) = registry_and_engine();
    let histogram_family = |name, buckets: &[(f64, u64)], sum| {
        family(name, [("a", CollectedValue::Histogram { buckets: buckets.into(), sum, count: 3 })])
    };
    let mut collected = Collected::new(&registry);
    collected.update(&[
        histogram_family("a", &[(1.0, 0), (10.0, 1), (100.0, 2)], 5_013.0),
        histogram_family("b", &[(1.0, 1), (50.0, 2), (100.0, 3)], 72.5),
        histogram_family("c", &[(7.0, 3)], 3.0),
    ]);
    let precise = registry.metric("d", "Mine.").float_histogram(&[3.0]).unwrap();
    precise.record(2.0);
    precise.record(20.0);
    let now = engine.refresh();
    // Merging `a` with `other` keeps only the bounds at which both have a known count. The
    // application's histogram `d` also has HDR buckets, which give its count at any bound.
    for (other, bounds, cumulative, count, sum) in [
        ("b", &[1.0, 100.0][..], &[1, 5][..], 6, 5_085.5),
        ("c", &[], &[], 6, 5_016.0),
        ("d", &[1.0, 10.0, 100.0], &[0, 2, 4], 5, 5_035.0),
    ] {
        for [left, right] in [["a", other], [other, "a"]] {
            let mut merged = (*now.histogram(left).unwrap()).clone();
            merged.merge(&now.histogram(right).unwrap()).unwrap();
            let explicit = merged.explicit().unwrap();
            assert_eq!((explicit.bounds(), explicit.cumulative()), (bounds, cumulative));
            assert_eq!(
                (merged.count(), merged.sum_exported(), merged.min(), merged.max()),
                (count, sum, None, None)
            );
            assert_eq!(explicit.quantile(0.5).is_none(), bounds.is_empty());
        }
    }
}

#[test]
fn label_sums_skip_histogram_and_summary_counts_and_count_a_resumed_series_once() {
    use tachometer_engine::columns::{LabelSums, SumOver};
    let (registry, engine) = registry_and_engine();
    let mut sum_over = SumOver::new();
    sum_over.add("peer", "*");
    let mut sums = LabelSums::new(&engine.handle(), &sum_over);
    for (name, peer) in
        [("own_count", "a"), ("own_count", "b"), ("token_bucket", "a"), ("token_bucket", "b")]
    {
        registry.metric(name, "Mine.").label("peer", peer).counter().unwrap().add(2);
    }
    let publisher = Publisher::new(&registry);
    for total in [10.0, 12.0] {
        let [wait] = summary(9.0, 2);
        // These series have different bounds, so they are split into `_bucket`, `_sum` and `_count`
        // series.
        let split = family("size", [("a", histogram(1.0, 2)), ("b", histogram(5.0, 3))]);
        publisher.publish(&[
            wait,
            split,
            family("their_count", [("a", CollectedValue::Counter(total))]),
        ]);
        let now = sums.combine(&engine.refresh());
        let is_summed = |name| now.select(name, &[]).next().unwrap().label("peer").is_none();
        assert_eq!(["own_count", "token_bucket", "their_count"].map(is_summed), [true; 3]);
        assert_eq!(["wait_count", "size_count", "size_bucket"].map(is_summed), [false; 3]);
        assert_eq!(
            (now.counter("own_count"), now.float_counter("their_count")),
            (Ok(4), Ok(total))
        );
        // The series disappear for one snapshot, and resume in the next round.
        publisher.interrupt();
        engine.refresh();
    }
}

/// A series gets a new *identity* when it is reset, which is how readers detect the reset.
#[test]
fn a_counter_keeps_its_identity_until_it_decreases() {
    let (registry, engine) = registry_and_engine();
    let mut collected = Collected::new(&registry);
    let identities = [3.0, 3.5, 2e10 + 0.5, f64::NAN, 1e30, f64::NAN, 1.0].map(|value| {
        collected.update(&[family("n_total", [("a", CollectedValue::Counter(value))])]);
        let now = engine.refresh();
        let (kind, series) = layout_of(&now, "n_total");
        assert_eq!(kind, Kind::FloatCounter);
        assert_eq!(now.float_counter("n_total").unwrap().to_string(), value.to_string());
        series.identity()
    });
    assert_eq!(
        identities.map(|identity| identity == identities[0]),
        [true, true, true, true, true, true, false]
    );
}

#[test]
fn a_histogram_keeps_its_buckets_and_has_no_maximum() {
    let (registry, engine) = registry_and_engine();
    let mut collected = Collected::new(&registry);
    let identities = [(-0.5, 2), (-0.5, 3), (-0.5, 1), (0.5, 1)].map(|(bound, count)| {
        assert!(collected.update(&[family("score", [("a", histogram(bound, count))])]).is_empty());
        let now = engine.refresh();
        let scores = now.histogram("score").unwrap();
        let explicit = scores.explicit().unwrap();
        assert_eq!((explicit.bounds(), explicit.cumulative()), (&[bound][..], &[count][..]));
        assert_eq!((explicit.sum(), scores.max()), (-(count as f64), None));
        layout_of(&now, "score").1.identity()
    });
    // A lower count and a changed bound each reset the series, which gives it a new identity.
    assert_eq!([1, 2, 3].map(|at| identities[at] == identities[at - 1]), [true, false, false]);
}

#[test]
fn series_of_one_histogram_keep_their_different_bounds() {
    for is_one_table in [true, false] {
        let (registry, engine) = registry_and_engine();
        let (mut first, mut second) = (Collected::new(&registry), Collected::new(&registry));
        first.update(&[family("size", [("a", histogram(1.0, 2))])]);
        engine.refresh();
        for _ in 0..2 {
            let (a, b) = (("a", histogram(1.0, 2)), ("b", histogram(5.0, 3)));
            if is_one_table {
                assert!(first.update(&[family("size", [a, b])]).is_empty());
            } else {
                assert!(second.update(&[family("size", [b])]).is_empty());
                assert!(first.update(&[family("size", [a])]).is_empty());
            }
            let now = engine.refresh();
            let buckets = now.select("size_bucket", &[]).map(|series| {
                series.labels.iter().map(|label| label.1.clone()).collect::<Vec<_>>().join(" ")
            });
            let mut buckets: Vec<_> = buckets.collect();
            buckets.sort();
            assert_eq!(buckets, ["+Inf a", "+Inf b", "1.0 a", "5.0 b"]);
            assert_eq!((now.counter("size_count"), now.gauge("size_sum")), (Ok(5), Ok(-5.0)));
            assert!(
                !layout_of(&now, "size_count").1.start().is_zero(),
                "the series had a value before it was split"
            );
        }
    }
}

#[test]
fn the_sum_of_a_summary_starts_and_resumes_with_its_count() {
    let (registry, engine) = registry_and_engine();
    let publisher = Publisher::new(&registry);
    let publish = |sum, count| {
        publisher.publish(&summary(sum, count));
        layout_of(&engine.refresh(), "wait_sum").1
    };
    let first = publish(9.0, 2);
    assert!(first.is_summary_sum() && first.start().is_zero());
    let now = engine.refresh();
    let kinds = ["wait", "wait_sum", "wait_count"].map(|name| layout_of(&now, name).0);
    assert_eq!(kinds, [Kind::Summary, Kind::Gauge, Kind::Counter]);
    assert!(!layout_of(&now, "wait").1.is_summary_sum());
    assert_eq!(publish(4.0, 3).identity(), first.identity(), "a negative value");
    assert_ne!(publish(20.0, 1).identity(), first.identity(), "a reset");
    publisher.interrupt();
    let resumed = publish(21.0, 2);
    let definition = now.select("wait_sum", &[]).next().unwrap().definition;
    assert_eq!(resumed.start().baseline().unwrap().bits(definition), Some(20f64.to_bits()));
    assert!(!resumed.start().is_zero());
}

#[test]
fn a_conflict_degrades_monitoring_unless_it_is_with_a_process_metric() {
    for (name, help, is_degraded) in
        [("process_open_fds", "Files.", false), ("jobs", "As in \"process_jobs\".", true)]
    {
        let (registry, engine) = registry_and_engine();
        registry.counter(name, "Mine.").unwrap();
        let publisher = Publisher::new(&registry);
        let family = family(name, [("a", CollectedValue::Gauge(1.0))]);
        publisher.publish(&[CollectedFamily { help: help.to_owned(), ..family }]);
        assert_eq!(engine.handle().degradations().len(), usize::from(is_degraded), "{name}");
    }
}

#[cfg(unix)]
#[test]
fn a_child_can_publish_after_a_fork_that_raced_with_a_publisher() {
    use std::sync::atomic::{AtomicBool, Ordering};
    use test_support::forked::{ChildExit, run_forked};
    test_support::run_isolated(|| {
        let registry = Registry::new();
        let (publisher, is_done) = (Publisher::new(&registry), AtomicBool::new(false));
        let gauges = |value| {
            let gauge = |n| family(&format!("level_{n}"), [("a", CollectedValue::Gauge(value))]);
            (0..200).map(gauge).collect::<Vec<_>>()
        };
        let child_exits: Vec<_> = std::thread::scope(|scope| {
            scope.spawn(|| {
                let gauges = gauges(1.0);
                while !is_done.load(Ordering::Relaxed) {
                    publisher.publish(&gauges);
                    // Sleep so that the forking thread can take the lock.
                    std::thread::sleep(std::time::Duration::from_micros(50));
                }
            });
            let child = || {
                publisher.publish(&gauges(2.0));
                assert_eq!(manual_engine(&registry).refresh().gauge("level_7"), Ok(2.0));
            };
            let child_exits = (0..10).map(|_| run_forked(child)).collect();
            is_done.store(true, Ordering::Relaxed);
            child_exits
        });
        assert!(child_exits.iter().all(|exit| *exit == ChildExit::Returned), "{child_exits:?}");
    });
}

#[test]
fn a_delta_across_interruptions_has_the_whole_increase() {
    let (registry, engine) = registry_and_engine();
    let publisher = Publisher::new(&registry);
    let publish = |total: u64| {
        let jobs = family("jobs_total", [("a", CollectedValue::Counter(total as f64))]);
        publisher.publish(&[jobs, family("sizes", [("a", histogram(1.0, total))])]);
        engine.refresh()
    };
    let interrupt = || {
        publisher.interrupt();
        engine.refresh();
        engine.refresh()
    };
    let increase = |later: &Snapshot, earlier: &Snapshot| {
        let delta = later.since(earlier);
        let count = delta.histogram("sizes").unwrap().count();
        assert_eq!(delta.float_counter("jobs_total"), Ok(count as f64));
        count
    };
    let before = engine.refresh();
    let [at_7, at_10, gap, at_15, at_16, last_gap, at_20] =
        [publish(7), publish(10), interrupt(), publish(15), publish(16), interrupt(), publish(20)];
    // The series appear after the first snapshot, so their first reading is a baseline.
    assert_eq!([&before, &at_7, &at_10, &gap].map(|then| increase(&at_15, then)), [8, 8, 5, 5]);
    let earlier = [&before, &at_7, &at_15, &at_16, &last_gap];
    assert_eq!(earlier.map(|then| increase(&at_20, then)), [13, 13, 5, 4, 4]);

    // After a reset, the values of the old series are not subtracted.
    let [_, _, at_9] = [publish(2), interrupt(), publish(9)];
    assert_eq!([&at_7, &at_20].map(|then| increase(&at_9, then)), [9, 9]);
}

#[test]
fn a_series_resumes_from_its_last_value_in_a_snapshot_if_that_is_a_number() {
    for (shown, unseen, baseline) in [(5.0, f64::NAN, 5.0), (f64::NAN, 7.0, 9.0)] {
        let (registry, engine) = registry_and_engine();
        let mut table = Table::new(&registry, Origin::Scraped);
        let poll = |table: &mut Table, value| {
            set(table, &[("jobs_total", Kind::FloatCounter, "a", value)]);
        };
        poll(&mut table, 1.0);
        poll(&mut table, shown);
        engine.refresh();
        poll(&mut table, unseen);
        table.interrupt(|_| ());
        poll(&mut table, 9.0);
        let now = engine.refresh();
        let (definition, series) = now.columns().layout.series().next().unwrap();
        let bits = series.start().baseline().unwrap().bits(definition);
        assert_eq!(bits.map(f64::from_bits), Some(baseline));
    }
}
