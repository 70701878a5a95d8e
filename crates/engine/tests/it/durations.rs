//! Durations are exported in the unit that their histogram's name implies.
//!
//! A histogram that counts whole seconds, milliseconds or similar units switches to billionths of
//! that unit when it records its first duration.

use std::num::NonZeroU32;
use std::time::Duration;
use tachometer::{
    Buckets, Encoder, EnumFamily, FamilyOf, Histogram, ManualClock, OtlpEncoder, Precision,
    Registry, Snapshot, StatsdEncoder, Temporality, Unit, group,
};
use tachometer::{JsonEncoder, JsonSnapshot, JsonValue};
use tachometer_engine::columns::{LabelSums, RemovedSeries, SnapshotPreparer, SumOver};
use tachometer_engine::runtime::EngineExt as _;
use test_support::process::isolated_stderr;
use test_support::{
    manual_engine, manual_engine_with_clock, render_text, run_isolated, text_format,
};

tachometer::labels! { enum Side("side") { Left = "left", Right = "right" } }

const QUARTER_SECOND: Duration = Duration::from_millis(250);

/// Returns the count of a histogram, and its sum in the exported unit.
fn totals(now: &Snapshot, name: &str, labels: &[(&str, &str)]) -> (u64, f64) {
    let histogram = now.histogram_with(name, labels).unwrap();
    (histogram.count(), histogram.sum_exported())
}

#[test]
fn every_handle_converts_to_the_unit_of_the_name() {
    for (name, unit, expected) in [
        ("wait_seconds", Unit::Nanoseconds, 0.25),
        ("wait_seconds", Unit::Seconds, 0.25),
        ("wait_seconds", Unit::None, 0.25),
        ("wait_seconds", Unit::Billionths, 0.25),
        ("wait_milliseconds", Unit::None, 250.0),
        ("wait_milliseconds", Unit::Billionths, 250.0),
        ("wait_ms", Unit::None, 250.0),
        ("wait_microseconds", Unit::None, 250e3),
        ("wait_nanoseconds", Unit::None, 250e6),
        ("wait_minutes", Unit::None, 0.004_166_666),
        ("wait", Unit::None, 250e6),
    ] {
        for precision in [Precision::Two, Precision::Three] {
            let registry = Registry::new();
            let metric =
                |by| registry.metric(name, "Wait.").unit(unit).precision(precision).label("by", by);
            metric("single").histogram().unwrap().record_duration(QUARTER_SECOND);
            let by_enum = metric("enum").enum_family::<Histogram, Side>().unwrap();
            by_enum.at(Side::Left).record_duration(QUARTER_SECOND);
            by_enum.handle(Side::Right).record_duration(QUARTER_SECOND);
            let by_text = metric("text")
                .limit(2)
                .keys(["side"])
                .family_of::<Histogram, [String; 1]>()
                .unwrap();
            by_text.at(["left"]).record_duration(QUARTER_SECOND);
            by_text.handle(["right"]).record_duration(QUARTER_SECOND);
            by_text.at(["over the limit"]).record_duration(QUARTER_SECOND);

            let now = manual_engine(&registry).refresh();
            assert_eq!(now.select(name, &[]).count(), 6);
            for series in now.select(name, &[]) {
                let tachometer::Value::Histogram(recorded) = series.value else { unreachable!() };
                let recorded = (recorded.count(), recorded.sum_exported());
                assert_eq!(recorded, (1, expected), "{name} in {unit:?}: {:?}", series.labels);
            }
        }
    }
}

#[test]
fn a_quantile_is_read_back_as_the_same_duration() {
    for name in ["wait", "wait_seconds", "wait_milliseconds", "wait_us"] {
        for unit in [Unit::None, Unit::Billionths] {
            let registry = Registry::new();
            let wait = registry.metric(name, "Wait.").unit(unit).histogram().unwrap();
            let engine = manual_engine(&registry);
            let before = engine.refresh();
            wait.record_duration(QUARTER_SECOND);
            let now = engine.refresh();
            let (cumulative, added) = (now.histogram(name), now.since(&before).histogram(name));
            assert_eq!(cumulative.unwrap().quantile_duration(0.5), Some(QUARTER_SECOND), "{name}");
            assert_eq!(added.unwrap().quantile_duration(0.5), Some(QUARTER_SECOND), "{name}");
        }
    }
}

#[test]
fn statics_and_bundles_convert_to_the_unit_of_the_name() {
    static SINGLE: Histogram = Histogram::new("a_seconds", "A.").unit(Unit::Seconds);
    static BY_ENUM: EnumFamily<Histogram, Side> = EnumFamily::new("b_seconds", "B.");
    static BY_TEXT: FamilyOf<Histogram, [String; 1]> =
        FamilyOf::new("c_seconds", "C.").keys(&["side"]);
    tachometer::bundle! {
        struct DurationBundle("d_") {
            /// D.
            wait: Histogram = "seconds", unit(Unit::Seconds);
        }
    }
    run_isolated(|| {
        SINGLE.record_duration(QUARTER_SECOND);
        BY_ENUM.at(Side::Right).record_duration(QUARTER_SECOND);
        BY_TEXT.at(["left"]).record_duration(QUARTER_SECOND);
        DurationBundle::register(Registry::global()).unwrap().wait.record_duration(QUARTER_SECOND);
        let now = manual_engine(Registry::global()).refresh();
        for name in ["a_seconds", "b_seconds", "c_seconds", "d_seconds"] {
            assert_eq!(totals(&now, name, &[]), (1, 0.25), "{name}");
        }
    });
}

#[test]
fn buckets_and_sums_have_fractional_seconds() {
    let registry = Registry::new();
    let fixed = registry.metric("fixed_seconds", "F.").buckets(Buckets::Fixed(&[0.1, 0.5]));
    fixed.unit(Unit::Seconds).histogram().unwrap().record_duration(QUARTER_SECOND);
    registry.histogram("auto_seconds", "A.").unwrap().record_duration(QUARTER_SECOND);
    let samples = text_format::parse(&render_text(&manual_engine(&registry)));
    for name in ["fixed_seconds", "auto_seconds"] {
        let sample_value =
            |part, labels| text_format::value(&samples, &format!("{name}_{part}"), labels);
        assert_eq!(sample_value("sum", &[]), Some("0.25"));
        assert_eq!(sample_value("bucket", &[("le", "0.1")]), Some("0"));
        assert_eq!(sample_value("bucket", &[("le", "0.5")]), Some("1"));
    }
}

#[test]
fn timers_convert_to_the_unit_of_the_name() {
    // The stored units are billionths of a second, and billionths of a millisecond.
    for (name, units_per_nanosecond) in [("wait_seconds", 1), ("wait_milliseconds", 1_000)] {
        let registry = Registry::new();
        let wait = registry.histogram(name, "Wait.").unwrap();
        let engine = manual_engine(&registry);
        let measured = wait.start().stop() + wait.start().stop_with_exemplar([1; 16], [1; 8]);
        let now = engine.refresh();
        assert_eq!(now.histogram(name).unwrap().sum(), measured.as_nanos() * units_per_nanosecond);
        assert_eq!(now.select(name, &[]).next().unwrap().exemplars().len(), 1);

        // The outer timer gives an upper bound for the sum of the inner ones.
        let outer = wait.start();
        wait.time(|| ());
        drop(wait.start().lap(&wait));
        wait.start_sampled(NonZeroU32::MIN).stop();
        drop(wait.start_sampled(NonZeroU32::MIN));
        let bound = outer.elapsed();
        outer.discard();
        let inner = engine.refresh().since(&now).histogram(name).unwrap();
        assert_eq!(inner.count(), 5);
        assert!(
            inner.sum() <= bound.as_nanos() * units_per_nanosecond,
            "{} in {bound:?}",
            inner.sum()
        );
    }
}

#[test]
fn a_histogram_that_records_only_integers_keeps_its_declared_unit() {
    for (name, unit) in
        [("a_seconds", Unit::Seconds), ("a_seconds", Unit::None), ("a_ms", Unit::None)]
    {
        let registry = Registry::new();
        let ages = registry.metric(name, "Ages.").unit(unit).histogram().unwrap();
        ages.record(3);
        group().record(&ages, u64::MAX);
        let recorded = manual_engine(&registry).refresh().histogram(name).unwrap();
        assert_eq!(
            (recorded.unit(), recorded.min(), recorded.max()),
            (unit, Some(3), Some(u64::MAX))
        );
        assert_eq!((recorded.quantile(0.5), recorded.sum()), (Some(3), u128::from(u64::MAX) + 3));
    }
}

#[test]
fn integers_and_durations_add_up_in_either_order() {
    for unit in [Unit::Seconds, Unit::None] {
        for integer_first in [true, false] {
            let registry = Registry::new();
            let wait = registry.metric("wait_seconds", "Wait.").unit(unit).histogram().unwrap();
            let engine = manual_engine(&registry);
            let mut before = engine.refresh();
            let (mut count, mut sum) = (0, 0.0);
            for is_integer in [integer_first, !integer_first, true, false] {
                let value = if is_integer { 3.0 } else { 0.25 };
                if is_integer {
                    wait.record_with_exemplar(3, [1; 16], [1; 8])
                } else {
                    wait.record_duration(QUARTER_SECOND)
                }
                count += 1;
                sum += value;
                let now = engine.refresh();
                assert_eq!(totals(&now, "wait_seconds", &[]), (count, sum));
                let delta = now.since(&before).histogram("wait_seconds").unwrap();
                assert_eq!((delta.count(), delta.sum_exported()), (1, value));
                before = now;
            }
            for _ in 0..4 {
                before = engine.refresh();
            }
            let cumulative = before.histogram("wait_seconds").unwrap();
            assert_eq!((cumulative.unit(), cumulative.count()), (Unit::Nanoseconds, 4));
            assert_eq!(
                (cumulative.min(), cumulative.max()),
                (Some(250_000_000), Some(3_000_000_000))
            );
            let series = before.select("wait_seconds", &[]).next().unwrap();
            assert_eq!(series.exemplars()[0].value, 3_000_000_000);
        }
    }
}

#[test]
fn large_integers_keep_their_exact_sum_beside_durations() {
    let registry = Registry::new();
    let wait = registry.histogram("wait_seconds", "Wait.").unwrap();
    let integers: Vec<u64> = (0..2_000).map(|at| at * at + 1).collect();
    wait.record_all(&integers);
    wait.record_duration(QUARTER_SECOND);
    let cumulative = manual_engine(&registry).refresh().histogram("wait_seconds").unwrap();
    assert_eq!(
        cumulative.sum(),
        u128::from(integers.iter().sum::<u64>()) * 1_000_000_000 + 250_000_000
    );
    let median = cumulative.quantile_duration(0.5).unwrap().as_secs_f64();
    // The median is 999² + 1. It is rounded to a bucket twice: when it is recorded, and when the
    // unit changes.
    assert!((median / 998_002.0 - 1.0).abs() < 0.012, "{median}");
}

#[test]
fn delta_exporters_send_nothing_twice_when_the_unit_changes() {
    let registry = Registry::new();
    let wait = registry.histogram("wait_seconds", "Wait.").unwrap();
    let engine = manual_engine(&registry);
    let mut statsd = StatsdEncoder::new();
    let mut otlp = OtlpEncoder::json().temporality(Temporality::Delta);
    wait.record(3);
    let first = engine.refresh();
    statsd.to_vec(&first);
    statsd.acknowledge(&first);
    otlp.to_vec(&first);
    otlp.commit();

    wait.record_duration(QUARTER_SECOND);
    let second = engine.refresh();
    let lines = String::from_utf8(statsd.to_vec(&second)).unwrap();
    assert!(lines.lines().count() == 1 && lines.starts_with("wait_seconds:0.25"), "{lines}");
    let body = String::from_utf8(otlp.to_vec(&second)).unwrap();
    assert!(body.contains(r#""count":"1""#) && body.contains(r#""sum":0.25"#), "{body}");
}

#[test]
fn durations_keep_a_series_from_expiring() {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
    let engine = manual_engine_with_clock(&registry, &clock);
    let wait = registry.metric("wait_seconds", "Wait.").expire_after(Duration::from_secs(2));
    let wait = wait.keys(["side"]).family_of::<Histogram, [String; 1]>().unwrap();
    let next_snapshot = || {
        clock.advance(Duration::from_secs(1));
        engine.refresh()
    };
    for count in 1..=10 {
        wait.at(["left"]).record_duration(QUARTER_SECOND);
        assert_eq!(totals(&next_snapshot(), "wait_seconds", &[]), (count, count as f64 / 4.0));
    }
    for _ in 0..10 {
        drop(next_snapshot());
    }
    assert!(next_snapshot().is_empty());
    // A later series starts from zero, and in the same unit.
    wait.at(["right"]).record(3);
    let recorded = next_snapshot().histogram("wait_seconds").unwrap();
    assert_eq!(
        (recorded.unit(), recorded.count(), recorded.sum_exported()),
        (Unit::Nanoseconds, 1, 3.0)
    );
}

/// A push target still receives the final values of a series that was removed before the unit
/// changed.
#[test]
fn a_removed_series_is_sent_in_the_new_unit() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let wait = registry
        .metric("wait_seconds", "Wait.")
        .keys(["side"])
        .family_of::<Histogram, [String; 1]>()
        .unwrap();
    // The series is removed because its `member` handle is dropped.
    wait.member(["left"]).record(3);
    let mut removed = RemovedSeries::default();
    let mut last = engine.refresh();
    let max_series = 10;
    for _ in 0..5 {
        let now = engine.refresh();
        removed.add(&last, &now, max_series);
        last = now;
    }
    assert!(last.is_empty());
    wait.at(["right"]).record_duration(QUARTER_SECOND);
    let is_final = false;
    let (sent, _) = SnapshotPreparer::default().prepare(&engine.refresh(), &removed, is_final);
    let text = String::from_utf8(tachometer::TextEncoder::new().to_vec(&sent)).unwrap();
    let samples = text_format::parse(&text);
    let left =
        |name, le: &[_]| text_format::value(&samples, name, &[le, &[("side", "left")]].concat());
    assert_eq!(left("wait_seconds_sum", &[]), Some("3"));
    assert_eq!(left("wait_seconds_bucket", &[("le", "2.5")]), Some("0"));
    assert_eq!(left("wait_seconds_bucket", &[("le", "5.0")]), Some("1"));
}

#[test]
fn a_sum_over_labels_keeps_the_integers_of_a_series_that_ended_before_the_first_duration() {
    for (name, sum) in [("wait_seconds", 3.25), ("wait_ms", 253.0), ("wait_us", 250_003.0)] {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let wait = registry
            .metric(name, "Wait.")
            .keys(["side"])
            .family_of::<Histogram, [String; 1]>()
            .unwrap();
        let mut over = SumOver::new();
        over.add("side", name);
        let mut sums = LabelSums::new(&engine.handle(), &over);
        wait.member(["left"]).record(3);
        for _ in 0..5 {
            sums.combine(&engine.refresh());
        }
        wait.at(["right"]).record_duration(QUARTER_SECOND);
        assert_eq!(totals(&sums.combine(&engine.refresh()), name, &[]), (2, sum), "{name}");
    }
}

#[test]
fn conversion_problems_are_logged_once() {
    let log = isolated_stderr(|| {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let sizes = registry.metric("size_bytes", "Sizes.").unit(Unit::Bytes).histogram().unwrap();
        let [long, mixed, plain] = ["long_microseconds", "mixed_seconds", "plain_seconds"]
            .map(|name| registry.histogram(name, "Wait.").unwrap());
        for _ in 0..2 {
            sizes.record_duration(QUARTER_SECOND);
            // In billionths of a microsecond, 64 bits hold only about 5.1 hours.
            long.record_duration(Duration::from_secs(6 * 3_600));
            mixed.record(3);
            mixed.record_duration(QUARTER_SECOND);
            plain.record_duration(QUARTER_SECOND);
            engine.refresh();
        }
    });
    let Some(log) = log else { return };
    let expected = ["`Unit::Bytes`", "was clamped", "\"mixed_seconds\" has both"];
    assert_eq!(log.lines().count(), expected.len(), "{log}");
    assert!(log.lines().zip(expected).all(|(line, part)| line.contains(part)), "{log}");
}

#[test]
fn otlp_does_not_end_a_series_at_its_first_duration() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let wait = registry.histogram("wait_seconds", "Wait.").unwrap();
    let mut encoder = OtlpEncoder::json();
    encoder.to_vec(&engine.refresh());
    encoder.commit();
    wait.record_duration(QUARTER_SECOND);
    let request = String::from_utf8(encoder.to_vec(&engine.refresh())).unwrap();
    // Ending the series would add a second data point.
    assert_eq!(request.matches("\"timeUnixNano\"").count(), 1, "{request}");
    assert!(request.contains("\"sum\":0.25"), "{request}");
}

#[test]
fn statsd_and_json_preserve_the_durations_of_a_millisecond_histogram() {
    let registry = Registry::new();
    registry.histogram("wait_ms", "Wait.").unwrap().record_duration(QUARTER_SECOND);
    let now = manual_engine(&registry).refresh();
    assert_eq!(StatsdEncoder::plain().to_vec(&now), b"wait_ms:250|ms\n");
    let read = JsonSnapshot::parse(&JsonEncoder::new().to_vec(&now)).unwrap();
    let JsonValue::Histogram(wait) = &read.families[0].series[0].value else { panic!("{read:?}") };
    assert_eq!(wait.quantile_duration(0.5), Some(QUARTER_SECOND));
}

#[test]
fn different_units_of_time_are_not_merged() {
    let registry = Registry::new();
    let names = ["wait_ms", "wait_us"];
    for name in names {
        registry.histogram(name, "Wait.").unwrap().record_duration(QUARTER_SECOND);
    }
    let now = manual_engine(&registry).refresh();
    let [millis, micros] = names.map(|name| now.histogram(name).unwrap());
    let error = (*millis).clone().merge(&micros).unwrap_err();
    assert!(error.to_string().contains("different units of time"), "{error}");
    assert!(millis.since(&micros).is_err());
}

#[test]
fn the_sum_of_durations_stays_exact_beyond_64_bits() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let wait = registry.histogram("wait_us", "Wait.").unwrap();
    // 20 s is 2e16 billionths of a microsecond, so the sum of 1,000 values exceeds 64 bits. By the
    // last round, so does the sum of their distances from the lower bound of their bucket.
    for round in 1..=2_600 {
        for _ in 0..500 {
            wait.record_duration(Duration::from_secs(20));
        }
        let sum = engine.refresh().histogram("wait_us").unwrap().sum();
        assert_eq!(sum, round * 500 * 20_000_000_000_000_000, "round {round}");
    }
}
