//! The histograms of the adapters count every finite value, in every reader, while they change from
//! histograms of integers to float histograms.

use opentelemetry::metrics::MeterProvider as _;
use std::time::Duration;
use tachometer::facade::{metrics::Recorder, opentelemetry::MeterProvider};
use tachometer::{
    Encoder as _, Kind, ManualClock, OtlpEncoder, Registry, Snapshot, StatsdEncoder, Temporality,
    TextEncoder,
};
use tachometer_engine::columns::{Filter, LabelSums, SumOver};
use tachometer_engine::runtime::EngineExt as _;
use test_support::random::Random;
use test_support::text_format::{parse, value};
use test_support::{manual_engine, manual_engine_with_clock, render_text};

/// Values that are not a `u64` of one unit or another. The sums of those in one list are exact.
const UNUSUAL: [&[f64]; 3] = [&[-0.5, -1e6, -3.0], &[25e9, 1e11, 2e12], &[0.25, 1_000.5, 5.125]];

/// Returns the name of an exported histogram, and a function that records in it.
fn histogram(registry: &Registry, number: u64) -> (&'static str, Box<dyn Fn(f64)>) {
    let meter = MeterProvider::new(registry).unwrap().meter("test");
    let recorder = Recorder::new(registry).unwrap();
    let of_metrics = |name: &'static str, unit: Option<metrics::Unit>| -> Box<dyn Fn(f64)> {
        let handle = metrics::with_local_recorder(&recorder, || {
            if let Some(unit) = unit {
                metrics::describe_histogram!(name, unit, "Values.");
            }
            metrics::histogram!(name, "part" => "a")
        });
        Box::new(move |value| handle.record(value))
    };
    let part = [opentelemetry::KeyValue::new("part", "a")];
    match number % 6 {
        0 => ("plain", of_metrics("plain", None)),
        1 => ("offset_seconds", of_metrics("offset_seconds", None)),
        2 => ("cores", of_metrics("cores", Some(metrics::Unit::Count))),
        3 => ("size_bytes", of_metrics("size_bytes", None)),
        4 => {
            let instrument = meter.f64_histogram("price").build();
            ("price", Box::new(move |value| instrument.record(value, &part)))
        }
        _ => {
            let instrument = meter.f64_histogram("wait").with_unit("ms").build();
            ("wait_seconds", Box::new(move |value| instrument.record(value * 1e3, &part)))
        }
    }
}

/// Compares the count, the sum and each bucket of the text format with `values`.
fn check_page(snapshot: &Snapshot, name: &str, values: &[f64], case: &str) {
    let page = String::from_utf8(TextEncoder::new().to_vec(snapshot)).unwrap();
    let mut checked = 0;
    for ((sample, labels), text) in parse(&page) {
        let expected = match sample.strip_prefix(name) {
            Some("_count") => values.len() as f64,
            Some("_sum") => values.iter().sum(),
            Some("_bucket") => {
                let (_, bound) = labels.iter().find(|(name, _)| name == "le").unwrap();
                let bound: f64 = bound.parse().unwrap();
                values.iter().filter(|value| **value <= bound).count() as f64
            }
            _ => continue,
        };
        let error = (text.parse::<f64>().unwrap() - expected).abs();
        assert!(
            error <= 1e-15 * expected.abs(),
            "{sample}{labels:?} is {text}, not {expected}: {case}"
        );
        checked += 1;
    }
    assert!(checked > 10, "{case}");
}

#[test]
fn every_finite_value_is_counted_once_by_every_reader() {
    for seed in 0..72 {
        let (registry, mut random) = (Registry::new(), Random::new(seed));
        let (name, record) = histogram(&registry, seed);
        let engine = manual_engine(&registry);
        let mut filter = Filter::new();
        filter.drop_label("part", ["*"], None).unwrap();
        let mut sums = LabelSums::with_filter(&engine.handle(), &SumOver::new(), filter);
        let mut otlp = OtlpEncoder::json().temporality(Temporality::Delta);
        let mut statsd = StatsdEncoder::new();
        let (mut values, mut last) = (Vec::new(), engine.refresh());
        for step in 0..8 {
            let before = values.len();
            for _ in 0..random.below(4) + u64::from(step == 0) {
                let unusual = UNUSUAL[seed as usize / 6 % UNUSUAL.len()];
                let value = match step >= seed % 5 && random.below(2) == 0 {
                    true => unusual[random.below(3) as usize],
                    false => random.below(12) as f64,
                };
                record(value);
                values.push(value);
            }
            let case = format!("seed {seed}, {values:?}");
            let (now, added) = (engine.refresh(), (values.len() - before) as u64);
            check_page(&now, name, &values, &case);
            check_page(&sums.combine(&now), name, &values, &case);
            assert_eq!(now.since(&last).histogram(name).unwrap().count(), added, "{case}");

            let json = String::from_utf8(otlp.to_vec(&now)).unwrap();
            let counts = json.split("\"count\":").skip(1).map(|rest| {
                let digits = rest.trim_start_matches('"').split(['"', ',']).next();
                digits.unwrap().parse::<u64>().unwrap()
            });
            assert_eq!(counts.sum::<u64>(), added, "{json}: {case}");
            otlp.commit();

            let lines = String::from_utf8(statsd.to_vec(&now)).unwrap();
            if let Some(count) = lines.lines().find(|it| it.starts_with(&format!("{name}_count"))) {
                assert!(count.contains(&format!(":{added}|")), "{count}: {case}");
            }
            statsd.acknowledge(&now);
            last = now;
        }
    }
}

#[test]
fn a_histogram_keeps_its_kind_and_its_quantiles_until_a_value_does_not_fit() {
    let registry = Registry::new();
    let (name, record) = histogram(&registry, 1);
    let engine = manual_engine(&registry);
    let kind = |now: &Snapshot| now.select(name, &[]).next().unwrap().definition.kind;
    record(0.123);
    assert_eq!(kind(&engine.refresh()), Kind::Histogram);
    record(-1.0);
    let widened = engine.refresh();
    assert_eq!(kind(&widened), Kind::FloatHistogram);
    assert_eq!(widened.histogram(name).unwrap().min(), None);
    record(0.123);
    let recent = engine.refresh().since(&widened).histogram(name).unwrap();
    assert!((123_000_000..124_000_000).contains(&recent.quantile(0.5).unwrap()));
}

#[test]
fn negative_values_keep_a_series_alive_and_survive_its_removal() {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
    let recorder = Recorder::new(&registry).unwrap().idle_timeout(Duration::from_secs(5));
    let engine = manual_engine_with_clock(&registry, &clock);
    let offset = metrics::with_local_recorder(&recorder, || metrics::histogram!("offset"));
    let totals = || {
        let samples = parse(&render_text(&engine));
        ["offset_count", "offset_sum"].map(|name| value(&samples, name, &[]).map(str::to_owned))
    };
    for count in 1..=10 {
        offset.record(-1.0);
        clock.advance(Duration::from_secs(3));
        assert_eq!(totals(), [count, -count].map(|total| Some(total.to_string())));
    }
    // One snapshot has the sum of the series that have ended since the last.
    for _ in 0..2 {
        registry.unregister_series("offset", &[]);
        offset.record(-2.0);
    }
    registry.unregister_series("offset", &[]);
    assert_eq!(totals(), ["12", "-14"].map(|total| Some(total.to_owned())));
    assert_eq!(totals(), [None, None]);
    offset.record(3.0);
    assert_eq!(totals(), ["1", "3"].map(|total| Some(total.to_owned())));
}

#[test]
fn a_window_of_the_history_has_the_snapshot_in_which_the_kind_changes() {
    for seed in 0..36 {
        let (registry, mut random) = (Registry::new(), Random::new(seed));
        let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
        let engine = manual_engine_with_clock(&registry, &clock);
        let history = tachometer::History::builder().start(&engine).unwrap();
        let (name, record) = histogram(&registry, seed);
        engine.refresh();
        let mut steps = Vec::new();
        for step in 0..6 {
            // Most of these share an HDR bucket with a bound.
            let near_bound =
                |_| [1.0, 1_000.0, 1_001.0, 1_801.0, 4_097.0][random.below(5) as usize];
            let mut values = Vec::from_iter((0..3).map(near_bound));
            values.extend((step == 1 + seed % 5).then_some(-3.0));
            values.iter().for_each(|value| record(*value));
            steps.push(values);
            clock.advance(Duration::from_secs(1));
            engine.refresh();
        }
        for seconds in 1..=steps.len() {
            let values = steps[steps.len() - seconds..].concat();
            let window = history.window(name, &[], Duration::from_secs(seconds as u64)).unwrap();
            let (all, case) = (window.histogram().unwrap(), format!("seed {seed}, {seconds} s"));
            assert_eq!(all.count(), values.len() as u64, "{case}");
            assert_eq!(all.sum_exported(), values.iter().sum::<f64>(), "{case}");
            let by_series = window.series().map(|series| series.histogram().unwrap().count());
            assert_eq!(by_series.sum::<u64>(), all.count(), "{case}");
            let explicit = all.explicit().unwrap();
            for (bound, count) in explicit.bounds().iter().zip(explicit.cumulative()) {
                let expected = values.iter().filter(|value| *value <= bound).count();
                assert_eq!(*count, expected as u64, "{bound}, {case}");
            }
        }
    }
}

#[test]
fn a_window_of_the_history_has_the_snapshot_in_which_the_unit_changes() {
    for integer in [0, 3, 255, 300, 301, 600, 601, 603, 1_000, 1_801, 3_600, 3_601, 5_000, 100_001]
    {
        let registry = Registry::new();
        let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
        let engine = manual_engine_with_clock(&registry, &clock);
        let history = tachometer::History::builder().start(&engine).unwrap();
        let wait = registry.histogram("wait_seconds", "Wait.").unwrap();
        engine.refresh();
        for step in 0..4 {
            wait.record(integer);
            if step == 2 {
                wait.record_duration(Duration::from_millis(250));
            }
            clock.advance(Duration::from_secs(1));
            engine.refresh();
        }
        let window = history.window("wait_seconds", &[], Duration::from_secs(60)).unwrap();
        let all = window.histogram().unwrap();
        assert_eq!((all.count(), all.sum_exported()), (5, f64::from(4 * integer) + 0.25));
    }
}

#[test]
fn rounding_distorts_neither_sums_nor_quantiles() {
    for (number, value) in [(0, 1.4e-9), (1, 1.4e-9), (1, 20.5e-9), (2, 300.25), (3, 5_466.3)] {
        let registry = Registry::new();
        let (name, record) = histogram(&registry, number);
        (0..1_000).for_each(|_| record(value));
        let all = manual_engine(&registry).refresh().histogram(name).unwrap();
        assert!((all.sum_exported() / (1_000.0 * value) - 1.0).abs() < 1e-9, "{name}: {all:?}");
        match all.quantile_exported(0.99) {
            Some(p99) => assert!((p99 / value - 1.0).abs() < 0.01, "{name}: {p99}"),
            None => assert!(value < 1.0, "{name} has no p99"),
        }
    }
}
