//! The two ways in which a histogram's precision reaches a server: recent quantiles, and native
//! histograms beside chosen bounds.

use opentelemetry_proto::tonic::metrics::v1::metric::Data;
use std::time::Duration;
use tachometer::{
    Buckets, Encoder as _, Engine, ManualClock, OtlpEncoder, Peaks, ProtobufEncoder, Registry,
    Snapshot, Temporality, TextEncoder, Timing,
};
use test_support::otlp::oracle::decode;
use test_support::prometheus::scrape_target::ScrapeTarget;
use test_support::prometheus::server::Prometheus;
use test_support::protobuf::Histogram;
use test_support::random::Random;

const SECOND: Duration = Duration::from_secs(1);
const QUANTILES: [(&str, f64); 4] = [("p50", 0.5), ("p90", 0.9), ("p99", 0.99), ("p999", 0.999)];

fn engine(registry: &Registry, clock: &ManualClock) -> Engine {
    let peaks = Peaks::new().quantiles(["call_*"]);
    Engine::builder().registry(registry).manual(clock).peaks(peaks).start().unwrap()
}

fn true_quantile(values: impl Iterator<Item = f64>, q: f64) -> f64 {
    let mut values = Vec::from_iter(values);
    values.sort_by(f64::total_cmp);
    let rank = (q * values.len() as f64).ceil() as usize;
    values.get(rank.wrapping_sub(1)).copied().unwrap_or(f64::NAN)
}

#[test]
fn recent_quantiles_are_within_one_percent_of_a_plain_list() {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
    let plain = registry.metric("call_plain_seconds", "Calls.").timing().unwrap();
    let float = registry.metric("call_float_seconds", "Calls.").float_histogram(&[1.0]).unwrap();
    let (engine, mut random) = (engine(&registry, &clock), Random::new(1));
    let mut all = Vec::new();
    for second in 1..400_u64 {
        // The latency changes every 50 s, and there is a pause that is longer than the window.
        for _ in 0..if (200..300).contains(&second) { 0 } else { random.below(20) } {
            let nanos = (1_000_000 << (second / 50 % 3 * 4)) + random.below(900_000);
            plain.record(Duration::from_nanos(nanos));
            float.record(nanos as f64 / 1e9);
            all.push((second, nanos as f64 / 1e9));
        }
        clock.advance(SECOND);
        let snapshot = engine.refresh();
        for name in ["call_plain_seconds", "call_float_seconds"] {
            let found =
                QUANTILES.map(|(suffix, _)| snapshot.gauge(&format!("{name}_{suffix}")).unwrap());
            // A value stays for 60 to 80 s.
            let matches_window = |seconds: u64| {
                let recent = all.iter().filter(|(at, _)| second - at <= seconds).map(|it| it.1);
                QUANTILES.iter().zip(found).all(|((_, q), found)| {
                    let truth = true_quantile(recent.clone(), *q);
                    (found / truth - 1.0).abs() <= 0.01 || found.is_nan() && truth.is_nan()
                })
            };
            assert!((60..=80).any(matches_window), "{name} at {second} s: {found:?}");
        }
    }
}

#[test]
fn a_value_that_only_a_wide_bucket_counts_gives_no_quantile() {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
    let skew = registry.metric("call_skew", "Skews.").float_histogram(&[0.0, 100.0]).unwrap();
    let engine = engine(&registry, &clock);
    let median_after = |seconds: u32, value: f64| {
        clock.advance(seconds * SECOND);
        skew.record(value);
        engine.refresh().gauge("call_skew_p50").unwrap()
    };
    assert_eq!(median_after(1, 2.0), 2.0);
    assert!(median_after(1, -1.0).is_nan());
    assert_eq!(median_after(61, 3.0), 3.0);
}

#[test]
fn a_huge_bound_does_not_take_the_precision_from_fractions() {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
    let share = registry.metric("call_share", "Shares.").float_histogram(&[0.1, 1.0, f64::MAX]);
    let engine = engine(&registry, &clock);
    share.unwrap().record(0.398);
    assert_eq!(engine.refresh().gauge("call_share_p99"), Ok(0.398));
}

/// Records calls of 101 to 110 ms, which all lie in one bucket, and returns their p99.
fn record_narrow_calls(registry: &Registry) -> f64 {
    let metric = registry.metric("call_seconds", "Calls.").buckets(Buckets::Fixed(&[0.1, 0.25]));
    let calls: Timing = metric.timing().unwrap();
    let durations = Vec::from_iter((0..1_000).map(|n| Duration::from_micros(101_000 + 9 * n)));
    calls.record_all(&durations);
    true_quantile(durations.iter().map(Duration::as_secs_f64), 0.99)
}

#[test]
fn chosen_bounds_get_a_native_histogram_only_on_request() {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
    record_narrow_calls(&registry);
    registry.metric("skew", "Skews.").float_histogram(&[-0.5]).unwrap().record(-1.0);
    let snapshot = test_support::manual_engine_with_clock(&registry, &clock).refresh();
    for enabled in [false, true] {
        let body = ProtobufEncoder::new().native_beside_buckets(enabled).to_vec(&snapshot);
        let families = test_support::protobuf::families(&body).unwrap();
        let [calls, skew] =
            [0, 1].map(|index| families[index].metrics[0].histogram.clone().unwrap());
        assert_eq!((calls.classic.len(), skew.classic.len()), (2, 1));
        assert_eq!((calls.schema > 0, skew.schema > 0), (enabled, false));
    }
}

/// Returns the native histograms of the first family.
fn native_histograms(encoder: &mut ProtobufEncoder, snapshot: &Snapshot) -> Vec<Histogram> {
    let family = test_support::protobuf::families(&encoder.to_vec(snapshot)).unwrap().remove(0);
    family.metrics.into_iter().map(|metric| metric.histogram.unwrap()).collect()
}

#[test]
fn no_value_takes_the_native_form_from_a_series() {
    let registry = Registry::new();
    // Each value, and the index of the native bucket that has the bound of its classic bucket.
    let cases = [(-3.0, None), (1e-7 / 3.0, Some(-64)), (1e10, Some(193)), (f64::NAN, Some(193))];
    for (position, (value, _)) in cases.iter().enumerate() {
        let metric = registry.metric("wait", "Waits.").label("case", position.to_string());
        let waits = metric.float_histogram(&[0.0, 0.5, 8.0]).unwrap();
        waits.record_n(4.0, 99);
        waits.record(*value);
    }
    let snapshot = test_support::manual_engine(&registry).refresh();
    let mut encoder = ProtobufEncoder::new().native_beside_buckets(true);
    for (histogram, (_, index)) in native_histograms(&mut encoder, &snapshot).iter().zip(cases) {
        let mut expected =
            Vec::from_iter(index.map(|index| (index, 1)).into_iter().chain([(128, 99)]));
        expected.sort_unstable();
        assert_eq!((histogram.schema, &histogram.native), (6, &expected));
        assert_eq!((histogram.count, histogram.zero_count), (100, u64::from(index.is_none())));
    }
}

#[test]
fn exponential_buckets_are_exact_at_each_bound_that_is_a_power_of_two() {
    let (mut random, registry) = (Random::new(2), Registry::new());
    let calls = registry.metric("call_seconds", "Calls.").timing().unwrap();
    let engine = test_support::manual_engine(&registry);
    let mut native = ProtobufEncoder::new();
    let mut otlp = [Temporality::Cumulative, Temporality::Delta]
        .map(|temporality| OtlpEncoder::protobuf().temporality(temporality));
    let (mut all, mut sent) = (Vec::new(), 0);
    // A histogram keeps a few new values in a log, and merges more into its buckets.
    for count in [1, 1, 2, 1, 500, 1, 3, 500] {
        for _ in 0..count {
            let bound = 250_000_000_u64 << random.below(3);
            all.push(bound + [0, 1, bound / 2_500][random.below(3) as usize]);
            calls.record(Duration::from_nanos(all[all.len() - 1]));
        }
        let snapshot = engine.refresh();
        let histogram = native_histograms(&mut native, &snapshot).remove(0);
        let mut exports = vec![(histogram.schema as i32, histogram.native, &all[..])];
        for (encoder, values) in otlp.iter_mut().zip([&all[..], &all[sent..]]) {
            let request = decode(OtlpEncoder::PROTOBUF, &encoder.to_vec(&snapshot));
            encoder.acknowledge(&snapshot);
            let metric = &request.resource_metrics[0].scope_metrics[0].metrics[0];
            let Some(Data::ExponentialHistogram(data)) = &metric.data else { panic!("{metric:?}") };
            let point = &data.data_points[0];
            let positive = point.positive.clone().unwrap();
            // OTLP numbers each bucket one lower than Prometheus does.
            let buckets = (i64::from(positive.offset) + 1..).zip(positive.bucket_counts);
            exports.push((point.scale, buckets.collect(), values));
        }
        for (schema, buckets, values) in exports {
            for (power, bound) in [(-2, 250_000_000), (-1, 500_000_000), (0, 1_000_000_000)] {
                let included = buckets.iter().filter(|(index, _)| *index <= power << schema);
                let truth = values.iter().filter(|value| **value <= bound).count() as u64;
                assert_eq!(included.map(|bucket| bucket.1).sum::<u64>(), truth, "{bound}");
            }
        }
        sent = all.len();
    }
}

/// Returns the scrape settings and the arguments that the manual gives for the installed Prometheus.
fn native_scraping() -> (&'static str, &'static [&'static str]) {
    let feature = &["--enable-feature=native-histograms"];
    match Prometheus::version() {
        version if version < (2, 45) => ("", feature),
        (2, _) => (", scrape_classic_histograms: true", feature),
        (3, ..8) => (", always_scrape_classic_histograms: true", feature),
        _ => (", always_scrape_classic_histograms: true, scrape_native_histograms: true", &[]),
    }
}

/// `./check servers` also runs this with Prometheus 3.
#[test]
#[ignore = "needs Prometheus"]
fn prometheus_has_the_true_p99_of_a_histogram_with_buckets() {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
    let truth = record_narrow_calls(&registry);
    let snapshot = engine(&registry, &clock).refresh();
    let error = |prometheus: &Prometheus, query: &str| {
        (prometheus.query(query).unwrap() / truth - 1.0).abs()
    };

    let scraped = snapshot.clone();
    let target = ScrapeTarget::start(TextEncoder::new(), move || scraped.clone());
    let prometheus = Prometheus::with_arguments(Some(target.address), &[]);
    prometheus.wait_for("call_seconds_count", 1_000.0);
    assert!(error(&prometheus, "histogram_quantile(0.99, call_seconds_bucket)") > 1.0);
    assert!(error(&prometheus, "call_seconds_p99") < 0.01);

    let encoder = ProtobufEncoder::new().native_beside_buckets(true);
    let target = ScrapeTarget::start(encoder, move || snapshot.clone());
    let (settings, arguments) = native_scraping();
    let prometheus = Prometheus::scraping_with_arguments(target.address, settings, arguments);
    prometheus.wait_for("histogram_count(call_seconds)", 1_000.0);
    assert!(error(&prometheus, "histogram_quantile(0.99, call_seconds)") < 0.01);
    let classic = prometheus.query("call_seconds_bucket{le='0.25'}");
    assert_eq!(classic, (!settings.is_empty()).then_some(1_000.0));
}
