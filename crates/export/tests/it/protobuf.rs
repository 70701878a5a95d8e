//! The protobuf exposition, checked with the test decoder and with a real Prometheus that has
//! native histograms enabled.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;
use tachometer::{
    Buckets, Encoder as _, Engine, FamilyOf, Histogram, HistogramSnapshot, ManualClock, Precision,
    ProtobufEncoder, Registry, Snapshot, Unit, Value,
};
use test_support::prometheus::scrape_target::ScrapeTarget;
use test_support::prometheus::server::Prometheus;
use test_support::protobuf;
use test_support::protobuf::{Family, families};
use test_support::{manual_engine, manual_engine_with_clock, render_text};

const SPECIAL_CHARS: &str = "a \"quoted\" back\\slash, a\nline and ünïcödé";
const NANOS_PER_SECOND: u64 = 1_000_000_000;

/// One metric of each kind and unit, and histograms of each precision with values from 0 to an
/// hour.
fn registry() -> Registry {
    let registry = Registry::new();
    let counter = registry.metric("busy_seconds_total", "Time, with a \\ and a\nline.");
    counter.unit(Unit::Nanoseconds).counter().unwrap().add(1_500_000_000);
    for kind in ["a", SPECIAL_CHARS, ""] {
        let counter = registry.metric("odd_total", "Odd.").label("kind", kind).label("A", "b");
        counter.counter().unwrap().add(u64::MAX >> 12);
    }
    registry.up_down_counter("lag_entries", "").unwrap().add(-17);
    registry.metric("load_ratio", "Load.").unit(Unit::Ratio).gauge().unwrap().set(0.625);
    registry.gauge("nothing", "No number.").unwrap().set(f64::NAN);
    registry.gauge("everything", "No limit.").unwrap().set(f64::INFINITY);
    for (precision, name) in precisions() {
        let metric = registry.metric(name, "Waited.").unit(Unit::Nanoseconds).precision(precision);
        let histogram = metric.label("peer", SPECIAL_CHARS).histogram().unwrap();
        for value in log_spaced_values() {
            histogram.record(value);
        }
    }
    let sizes = registry.metric("sizes", "Sizes.").buckets(Buckets::Fixed(&[0.0, 2.5, 1e30]));
    let sizes = sizes.histogram().unwrap();
    for &size in [0, 0, 0, 1, 2, 3, u64::MAX].iter() {
        sizes.record(size);
    }
    // Counts beyond 32 bits, in both adjacent and distant buckets.
    let many = registry.histogram("many", "Many.").unwrap();
    for (at, n) in
        [1 << 40, 3, u64::from(u32::MAX), 1 << 31, (1 << 33) + 1, 0, 1].into_iter().enumerate()
    {
        many.record_n(1_000 + 9 * at as u64, n);
        many.record_n(5 + at as u64, n >> 3);
        many.record_n(1_u64 << 40 << at, n >> 5);
    }
    registry.metric("unused", "Nothing in it.").buckets(Buckets::Fixed(&[])).histogram().unwrap();
    registry
}

fn precisions() -> [(Precision, &'static str); 3] {
    [
        (Precision::One, "coarse_wait_seconds"),
        (Precision::Two, "wait_seconds"),
        (Precision::Three, "fine_wait_seconds"),
    ]
}

/// Returns values from 1 ns to an hour, evenly spaced on a logarithmic scale.
fn log_spaced_values() -> impl Iterator<Item = u64> {
    let steps = 4_000;
    let max_exponent = (3600.0 * NANOS_PER_SECOND as f64).log2();
    (0..=steps)
        .map(move |at| (max_exponent * f64::from(at) / f64::from(steps)).exp2().round() as u64)
}

fn decoded(snapshot: &Snapshot) -> Vec<Family> {
    families(&ProtobufEncoder::new().to_vec(snapshot)).unwrap()
}

/// Returns the samples of the text format, keyed by rendered name and labels.
fn text_samples(engine: &Engine) -> HashMap<String, f64> {
    let body = render_text(engine);
    let samples = body.lines().filter(|line| !line.starts_with('#'));
    let sample = |line: &str| {
        let (series, value) = line.rsplit_once(' ').unwrap();
        (series.to_owned(), value.parse().unwrap())
    };
    samples.map(sample).collect()
}

fn text_series_key(name: &str, labels: &[(String, String)], le: Option<f64>) -> String {
    let escape = |text: &str| text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
    let rendered = labels.iter().map(|(key, value)| format!("{key}=\"{}\"", escape(value)));
    let pairs: Vec<_> =
        rendered.chain(le.map(|le| format!("le=\"{}\"", protobuf::format_bound(le)))).collect();
    if pairs.is_empty() { name.to_owned() } else { format!("{name}{{{}}}", pairs.join(",")) }
}

#[test]
fn protobuf_matches_the_snapshot_and_the_text_format() {
    let registry = registry();
    let engine = manual_engine(&registry);
    let snapshot = engine.refresh();
    let families = decoded(&snapshot);
    let mut text = text_samples(&engine);
    let mut metrics = families
        .iter()
        .flat_map(|family| family.metrics.iter().map(move |metric| (family, metric)));
    let mut assert_matches_text = |key: String, value: f64| {
        let text_value = text
            .remove(&key)
            .unwrap_or_else(|| panic!("{key} is duplicated or missing from the text format"));
        let is_close = (value - text_value).abs() <= 1e-15 * text_value.abs();
        assert!(
            value == text_value || is_close || value.is_nan() && text_value.is_nan(),
            "{key}: {value}"
        );
    };
    for series in snapshot.series() {
        let (family, metric) = metrics.next().unwrap();
        let definition = series.definition;
        assert_eq!((&family.name, &family.help), (&definition.name, &definition.help));
        assert_eq!(family.unit, definition.unit.suffix().unwrap_or_default());
        assert_eq!(metric.labels, series.labels);
        let name = |suffix| format!("{}{suffix}", family.name);
        let has_start_time = matches!(series.value, Value::Counter(_) | Value::Histogram(_));
        assert_eq!(metric.created, has_start_time.then_some(series.created.as_nanos() as u64));
        let value = metric.counter.or(metric.gauge);
        // The type numbers are 0 for a counter, 1 for a gauge and 4 for a histogram.
        match series.value {
            Value::Histogram(values) => {
                let histogram = metric.histogram.as_ref().unwrap();
                assert_eq!((family.kind, value), (4, None));
                let bounds = definition.buckets.bounds(definition.unit);
                assert!(histogram.classic.iter().map(|bucket| bucket.0).eq(bounds.iter().copied()));
                for &(bound, count) in &histogram.classic {
                    assert_matches_text(
                        text_series_key(&name("_bucket"), &metric.labels, Some(bound)),
                        count as f64,
                    );
                }
                let infinite =
                    text_series_key(&name("_bucket"), &metric.labels, Some(f64::INFINITY));
                assert_matches_text(infinite, histogram.count as f64);
                assert_matches_text(
                    text_series_key(&name("_count"), &metric.labels, None),
                    histogram.count as f64,
                );
                assert_matches_text(
                    text_series_key(&name("_sum"), &metric.labels, None),
                    histogram.sum,
                );
                check_native(histogram, values);
            }
            Value::Counter(_) => assert!(family.kind == 0 && metric.counter.is_some()),
            _ => assert!(family.kind == 1 && metric.gauge.is_some()),
        }
        if let Some(value) = value {
            assert!(metric.histogram.is_none());
            assert_matches_text(text_series_key(&family.name, &metric.labels, None), value);
        }
    }
    assert_eq!(metrics.next(), None);
    assert!(text.is_empty(), "{text:?}");
}

/// Asserts that each native bucket has the counts of the representative values that it includes.
fn check_native(decoded_histogram: &protobuf::Histogram, values: &HistogramSnapshot) {
    assert_eq!(decoded_histogram.count, values.count());
    // One, two and three significant figures give the schemas 3, 6 and 8.
    assert_eq!(decoded_histogram.schema, [3, 6, 8][usize::from(values.precision().figures()) - 1]);
    assert!(decoded_histogram.zero_threshold > 0.0 && decoded_histogram.zero_threshold < 1e-9);
    let (mut zeros, mut expected) = (0, BTreeMap::new());
    for (lowest, count) in test_support::exponential::representatives(values) {
        if lowest == 0.0 {
            zeros += count;
            continue;
        }
        let buckets_per_doubling = f64::powi(2.0, decoded_histogram.schema as i32);
        let mut index = (lowest.ln() / std::f64::consts::LN_2 * buckets_per_doubling).ceil();
        // Correct for rounding in the logarithm. Bounds at powers of two are exact.
        while ((index - 1.0) / buckets_per_doubling).exp2() >= lowest {
            index -= 1.0;
        }
        while (index / buckets_per_doubling).exp2() < lowest {
            index += 1.0;
        }
        *expected.entry(index as i64).or_insert(0) += count;
    }
    assert_eq!(decoded_histogram.zero_count, zeros);
    assert_eq!(decoded_histogram.native, Vec::from_iter(expected));
}

#[test]
#[ignore = "slow"]
fn output_is_streamed_in_bounded_chunks() {
    let registry = Registry::new();
    for peer in 0..20_000 {
        let metric = registry.metric("sent_total", "Sent.").label("peer", format!("peer-{peer}"));
        metric.counter().unwrap().add(peer);
    }
    let snapshot = manual_engine(&registry).refresh();
    let mut encoder = ProtobufEncoder::new();
    let body = encoder.to_vec(&snapshot);
    let (mut buffer, mut streamed) = (Vec::new(), Vec::new());
    encoder.write(&snapshot, &mut buffer, &mut streamed).unwrap();
    assert!(streamed == body, "streaming must not change the output");
    assert!(body.len() > 800_000 && buffer.capacity() < 200_000, "{}", buffer.capacity());
    let families = families(&body).unwrap();
    assert_eq!(families.len(), 1);
    let sum: f64 = families[0].metrics.iter().map(|metric| metric.counter.unwrap()).sum();
    assert_eq!(sum, (0..20_000).sum::<u64>() as f64);
}

#[test]
fn a_series_added_later_is_encoded_with_its_own_start_time() {
    let clock = ManualClock::at(Duration::from_millis(1_700_000_000_250));
    let registry = Registry::new();
    registry.counter("first_total", "First.").unwrap().inc();
    let engine = manual_engine_with_clock(&registry, &clock);
    let mut encoder = ProtobufEncoder::new();
    let first = engine.refresh();
    assert_eq!(families(&encoder.to_vec(&first)).unwrap().len(), 1);
    clock.advance(Duration::from_secs(5));
    engine.refresh();
    clock.advance(Duration::from_secs(5));
    registry.counter("second_total", "Second.").unwrap().inc();
    let second = engine.refresh();
    let both = families(&encoder.to_vec(&second)).unwrap();
    let created: Vec<_> = both.iter().map(|family| family.metrics[0].created.unwrap()).collect();
    assert_eq!(created[0], 1_700_000_000_250_000_000);
    assert!(created[1] > created[0] && created[1] <= second.unix_time().as_nanos() as u64);
    assert_eq!(families(&encoder.to_vec(&first)).unwrap()[..], both[..1]);
}

#[test]
fn a_single_value_lands_in_the_right_bucket_at_any_magnitude() {
    let registry = Registry::new();
    let by_value: FamilyOf<Histogram, [String; 1]> =
        registry.metric("lone", "Alone.").keys(["value"]).family_of().unwrap();
    for bit in [0, 6, 20, 61, 63] {
        for part in 0..70u64 {
            let value = (1u64 << bit) + ((1u128 << bit) * u128::from(part) / 70) as u64;
            by_value.handle([&value.to_string()]).record(value);
        }
    }
    let snapshot = manual_engine(&registry).refresh();
    let family = &decoded(&snapshot)[0];
    for (metric, series) in family.metrics.iter().zip(snapshot.series()) {
        let Value::Histogram(values) = series.value else { panic!("expected a histogram") };
        let histogram = metric.histogram.as_ref().unwrap();
        check_native(histogram, values);
    }
    assert!(family.metrics.len() > 200);
}

#[test]
#[ignore = "needs Prometheus"]
fn prometheus_stores_native_histograms_at_full_precision() {
    let snapshot = manual_engine(&registry()).refresh();
    let scraped = snapshot.clone();
    let scrape_target = ScrapeTarget::start(ProtobufEncoder::new(), move || scraped.clone());
    let feature = "--enable-feature=native-histograms,exemplar-storage";
    let prometheus = Prometheus::with_arguments(Some(scrape_target.address), &[feature]);
    prometheus.wait_for("up", 1.0);
    prometheus.wait_for("busy_seconds_total", 1.5);
    prometheus.wait_for("lag_entries", -17.0);
    prometheus.wait_for("load_ratio", 0.625);
    prometheus.wait_for("everything", f64::INFINITY);
    let escaped = SPECIAL_CHARS.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
    prometheus
        .wait_for(&format!("odd_total{{kind=\"{escaped}\",A=\"b\"}}"), (u64::MAX >> 12) as f64);
    prometheus.wait_for("histogram_count(unused)", 0.0);
    prometheus.wait_for("histogram_count(sizes)", 7.0);
    // The zero bucket contains only zeros.
    prometheus.wait_for("histogram_fraction(-1, 0.5, sizes)", 3.0 / 7.0);
    for (precision, name) in precisions() {
        let values: Arc<HistogramSnapshot> = snapshot.histogram(name).unwrap();
        prometheus.wait_for(&format!("histogram_count({name})"), values.count() as f64);
        let sum = prometheus.query(&format!("histogram_sum({name})")).unwrap();
        assert_eq!(sum, values.sum_exported());
        // The error is at most the width of one native bucket, plus that of one HDR bucket, which
        // may extend beyond the native bucket that counts it.
        let (schema, hdr_width) = match precision {
            Precision::One => (3, 0.0625),
            Precision::Two => (6, 0.008),
            Precision::Three => (8, 0.001),
        };
        let max_ratio = f64::exp2(f64::exp2(-f64::from(schema))) * (1.0 + hdr_width);
        for q in [0.0005, 0.01, 0.1, 0.25, 0.5, 0.75, 0.9, 0.99, 0.999, 1.0] {
            let query = format!("histogram_quantile({q}, {name})");
            let queried = prometheus.query(&query).unwrap();
            let precise = values.quantile(q).unwrap() as f64 / NANOS_PER_SECOND as f64;
            let ratio = queried / precise;
            let allowed = 1.0 / max_ratio..=max_ratio;
            assert!(allowed.contains(&ratio), "{query}: {queried}, not {precise}");
        }
    }
}
