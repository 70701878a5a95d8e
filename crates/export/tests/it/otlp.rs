//! OTLP requests, protobuf and JSON, decoded by `opentelemetry-proto` and compared with the
//! snapshot, field by field. `Receiver::receive` makes that comparison, and panics on a mismatch.

use opentelemetry_proto::tonic::collector::metrics::v1::ExportMetricsServiceRequest;
use opentelemetry_proto::tonic::metrics::v1::{metric::Data, number_data_point::Value as Number};
use std::time::Duration;
use tachometer::{
    Counter, Encoder, Engine, Error, FamilyOf, Gauge, Histogram, ManualClock, OtlpEncoder,
    Precision, Registry, Sink, Snapshot, Temporality, Unit, UpDownCounter, limits,
};
use test_support::manual_engine_with_clock;
use test_support::otlp::oracle::{Receiver, decode};
use test_support::random::Random;
use test_support::run_isolated;

const START: Duration = Duration::from_secs(1_700_000_000);
const SECOND: Duration = Duration::from_secs(1);
/// Characters that JSON must escape, and similar ones that it need not.
const SPECIAL_CHARS: &str =
    "a \"quoted\" back\\slash, a\nline, \u{1}\u{7f}\t and ünïcödé \u{10FFFF}";
const SERVICE_NAME: (&str, &str) = ("service.name", "orders");

fn encoders() -> [OtlpEncoder; 2] {
    [OtlpEncoder::protobuf(), OtlpEncoder::json()]
        .map(|encoder| encoder.resource(SERVICE_NAME.0, SERVICE_NAME.1).unwrap())
}

fn request(encoder: &mut OtlpEncoder, snapshot: &Snapshot) -> ExportMetricsServiceRequest {
    let body = encoder.to_vec(snapshot);
    decode(encoder.content_type(), &body)
}

/// Returns a new cumulative encoder with the same format as `encoder`.
fn new_encoder_like(encoder: &OtlpEncoder, max_buckets: usize) -> OtlpEncoder {
    let [protobuf, json] = encoders();
    let is_json = encoder.content_type() == OtlpEncoder::JSON;
    if is_json { json } else { protobuf }.max_buckets(max_buckets).unwrap()
}

/// A metric of each kind and unit, with and without labels.
struct AllKinds {
    counters: Vec<Counter>,
    up_downs: Vec<UpDownCounter>,
    gauges: Vec<Gauge>,
    histograms: Vec<Histogram>,
    family: FamilyOf<Counter, [String; 2]>,
}

const UNITS: [(Unit, &str); 5] = [
    (Unit::None, "things"),
    (Unit::Nanoseconds, "fine_seconds"),
    (Unit::Seconds, "coarse_seconds"),
    (Unit::Bytes, "bytes"),
    (Unit::Ratio, "ratio"),
];

impl AllKinds {
    fn new(registry: &Registry) -> AllKinds {
        let metric = |name: String, unit| {
            registry.metric(name, SPECIAL_CHARS).unit(unit).label("odd", SPECIAL_CHARS)
        };
        let names_and_units =
            |kind: &str| UNITS.map(|(unit, name)| (format!("{kind}_{name}"), unit));
        let precisions = [Precision::One, Precision::Two, Precision::Three];
        AllKinds {
            counters: names_and_units("counter")
                .map(|(n, u)| metric(n, u).counter().unwrap())
                .into(),
            up_downs: names_and_units("updown")
                .map(|(n, u)| metric(n, u).up_down_counter().unwrap())
                .into(),
            gauges: names_and_units("gauge").map(|(n, u)| metric(n, u).gauge().unwrap()).into(),
            histograms: precisions
                .iter()
                .flat_map(|precision| {
                    let kind = format!("histogram{}", precision.figures());
                    names_and_units(&kind)
                        .map(|(n, u)| metric(n, u).precision(*precision).histogram().unwrap())
                })
                .collect(),
            family: registry
                .metric("by_peer_total", "")
                .keys(["peer", "empty"])
                .family_of()
                .unwrap(),
        }
    }

    fn record(&self, random: &mut Random) {
        let pick_index =
            |random: &mut Random, choices: usize| random.below(choices as u64) as usize;
        for _ in 0..random.below(40) {
            let value = random.magnitude(63);
            match random.below(7) {
                0 => self.counters[pick_index(random, 5)].add(value >> random.below(20)),
                1 => self.up_downs[pick_index(random, 5)].add(value as i64 - (1 << 62)),
                2 => self.gauges[pick_index(random, 5)].set(f64::from_bits(random.next())),
                3 => {
                    let peer = format!("{SPECIAL_CHARS}{}", random.below(30));
                    self.family.at([&peer, ""]).inc();
                }
                4 => {
                    let histogram = &self.histograms[pick_index(random, 15)];
                    let trace = u128::from(random.next()) << 64 | u128::from(random.next());
                    // Some exemplars have no span ID, and some have an invalid trace ID.
                    let span = random.next() * random.below(4).min(1);
                    let trace = if random.below(10) == 0 { 0 } else { trace };
                    let (trace, span) = (trace.to_be_bytes(), span.to_be_bytes());
                    let bits = random.below(64) as u32;
                    histogram.record_with_exemplar(random.magnitude(bits), trace, span);
                }
                _ => {
                    let histogram = &self.histograms[pick_index(random, 15)];
                    let (times, bits) = (random.below(50), random.below(63) as u32);
                    for _ in 0..times {
                        histogram.record(random.magnitude(bits));
                    }
                }
            }
        }
    }
}

#[test]
fn a_counter_in_billionths_is_exported_in_its_own_unit() {
    let registry = Registry::new();
    let cost = registry.metric("cost_total", "Cost.").unit(Unit::Billionths).counter().unwrap();
    cost.add(3_500_000_000_u64);
    let engine = Engine::builder().registry(&registry).own_metrics(false).start().unwrap();
    for mut encoder in encoders() {
        let request = request(&mut encoder, &engine.refresh());
        let metric = &request.resource_metrics[0].scope_metrics[0].metrics[0];
        let Some(Data::Sum(sum)) = &metric.data else { panic!("{metric:?}") };
        assert_eq!(sum.data_points[0].value, Some(Number::AsDouble(3.5)));
    }
}

#[test]
fn an_up_down_counter_in_billionths_is_exported_in_its_own_unit() {
    let registry = Registry::new();
    let metric = registry.metric("balance", "Balance.").unit(Unit::Billionths);
    let balance = metric.up_down_counter().unwrap();
    balance.add(-3_500_000_000_i64);
    let engine = Engine::builder().registry(&registry).own_metrics(false).start().unwrap();
    for mut encoder in encoders() {
        let request = request(&mut encoder, &engine.refresh());
        let metric = &request.resource_metrics[0].scope_metrics[0].metrics[0];
        let Some(Data::Sum(sum)) = &metric.data else { panic!("{metric:?}") };
        assert_eq!(sum.data_points[0].value, Some(Number::AsDouble(-3.5)));
    }
}

#[test]
#[ignore = "slow"]
fn random_snapshots_decode_to_the_recorded_values() {
    let temporalities = [Temporality::Cumulative, Temporality::Delta];
    for seed in 0..10 {
        let random = &mut Random::new(seed);
        let (registry, clock) = (Registry::new(), ManualClock::at(START));
        let all_kinds = AllKinds::new(&registry);
        let engine = manual_engine_with_clock(&registry, &clock);
        let temporality = temporalities[seed as usize % 2];
        let buckets = [2, 3, 7, 160, 161, 3_000][random.below(6) as usize];
        for encoder in encoders() {
            let mut encoder = encoder.temporality(temporality).max_buckets(buckets).unwrap();
            let mut receiver = Receiver::new(temporality, buckets, &[SERVICE_NAME]);
            for round in 0..8 {
                clock.advance(Duration::from_nanos(random.magnitude(36)));
                all_kinds.record(random);
                if random.below(4) == 0 {
                    // The length of the content type makes the name differ between the encoders.
                    let name = format!("late_{seed}_{round}_{}", encoder.content_type().len());
                    registry.counter(&name, "").unwrap().inc();
                }
                let snapshot = engine.refresh();
                let mut receiver_if_delivered = receiver.clone();
                let body = encoder.to_vec(&snapshot);
                receiver_if_delivered.receive(&decode(encoder.content_type(), &body), &snapshot);
                // The encoder's caches do not affect the output.
                if temporality == Temporality::Cumulative {
                    assert_eq!(body, new_encoder_like(&encoder, buckets).to_vec(&snapshot));
                }
                // One request in three is lost. The next request covers the same time span again,
                // with or without a rollback. A commit after a rollback has no effect.
                match random.below(6) {
                    0 => {}
                    1 => {
                        encoder.rollback();
                        encoder.commit();
                    }
                    _ => {
                        encoder.commit();
                        receiver = receiver_if_delivered;
                    }
                }
            }
        }
    }
}

#[test]
fn values_are_integers_where_that_is_exact() {
    let (registry, clock) = (Registry::new(), ManualClock::at(START));
    let exact = registry.counter("exact_total", "").unwrap();
    exact.add(i64::MAX as u64);
    registry.counter("large_total", "").unwrap().add(i64::MAX as u64 + 1);
    let time = registry.metric("time_seconds_total", "").unit(Unit::Nanoseconds);
    time.counter().unwrap().add(2_000_000_000_u64);
    registry.up_down_counter("balance", "").unwrap().add(i64::MIN);
    registry.gauge("level", "").unwrap().set(3.0);
    let snapshot = manual_engine_with_clock(&registry, &clock).refresh();
    for mut encoder in encoders() {
        let request = request(&mut encoder, &snapshot);
        let metrics = &request.resource_metrics[0].scope_metrics[0].metrics;
        let values: Vec<_> = metrics
            .iter()
            .map(|metric| match metric.data.as_ref().unwrap() {
                Data::Sum(sum) => (&*metric.name, sum.data_points[0].value.unwrap()),
                Data::Gauge(gauge) => (&*metric.name, gauge.data_points[0].value.unwrap()),
                other => panic!("{other:?}"),
            })
            .collect();
        let expected = [
            ("balance", Number::AsInt(i64::MIN)),
            ("exact_total", Number::AsInt(i64::MAX)),
            ("large_total", Number::AsDouble(9_223_372_036_854_775_808.0)),
            ("level", Number::AsDouble(3.0)),
            // Whole seconds are still doubles, so that the stream's type never changes.
            ("time_seconds_total", Number::AsDouble(2.0)),
        ];
        assert_eq!(values, expected);
    }
}

#[test]
fn non_finite_values_are_strings_in_json() {
    let (registry, clock) = (Registry::new(), ManualClock::at(START));
    for (name, value) in [("a", f64::NAN), ("b", f64::INFINITY), ("c", f64::NEG_INFINITY)] {
        registry.gauge(name, "").unwrap().set(value);
    }
    let snapshot = manual_engine_with_clock(&registry, &clock).refresh();
    let json: serde_json::Value =
        serde_json::from_slice(&OtlpEncoder::json().to_vec(&snapshot)).unwrap();
    let metrics = &json["resourceMetrics"][0]["scopeMetrics"][0]["metrics"];
    let value = |at: usize| metrics[at]["gauge"]["dataPoints"][0]["asDouble"].as_str();
    assert_eq!([0, 1, 2].map(value), [Some("NaN"), Some("Infinity"), Some("-Infinity")]);
    // 64-bit integers are strings, and enums are numbers.
    let time = &metrics[0]["gauge"]["dataPoints"][0]["timeUnixNano"];
    assert_eq!(time.as_str(), Some("1700000000000000000"));
}

/// Returns an engine with `series` counters and a hundredth as many histograms, all with long
/// labels. Also returns the total number of series.
fn large_engine(series: usize) -> (Engine, usize) {
    let (registry, clock) = (Registry::new(), ManualClock::at(START));
    let metric = registry.metric("wide_total", "Many series.").limit(series);
    let family: FamilyOf<Counter, [String; 1]> = metric.keys(["key"]).family_of().unwrap();
    let spread = registry.metric("spread", "Many histograms.").limit(series / 100);
    let spread: FamilyOf<Histogram, [String; 1]> = spread.keys(["key"]).family_of().unwrap();
    for at in 0..series {
        family.at([&format!("{at:0>200}")]).add(at as u64);
    }
    for at in 0..series / 100 {
        let key = format!("{at:0>200}");
        for value in 0..=at as u64 {
            spread.at([&key]).record(value << 10);
        }
    }
    (manual_engine_with_clock(&registry, &clock), series + series / 100)
}

/// A writer that collects its input and tracks the largest write.
#[derive(Default)]
struct RecordingWriter {
    bytes: Vec<u8>,
    largest_write: usize,
    write_count: usize,
}

impl std::io::Write for RecordingWriter {
    fn write(&mut self, chunk: &[u8]) -> std::io::Result<usize> {
        self.bytes.extend_from_slice(chunk);
        self.largest_write = self.largest_write.max(chunk.len());
        self.write_count += 1;
        Ok(chunk.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

#[test]
fn a_large_request_is_written_in_parts() {
    let (engine, series) = large_engine(5_000);
    let snapshot = engine.refresh();
    assert_eq!(snapshot.len(), series);
    for mut encoder in encoders() {
        let body = encoder.to_vec(&snapshot);
        let (mut writer, mut buffer) = (RecordingWriter::default(), Vec::new());
        encoder.write(&snapshot, &mut buffer, &mut writer).unwrap();
        assert!(writer.bytes == body, "streaming must not change the output");
        assert!(body.len() > 1_000_000 && writer.write_count > 10, "{} writes", writer.write_count);
        // Each write is one part (a `ResourceMetrics`). A part has at most `Sink::FULL` bytes plus
        // one metric, which is at most about half of `Sink::FULL`.
        assert!(writer.largest_write < 2 * Sink::FULL, "{} bytes at once", writer.largest_write);
        let request = decode(encoder.content_type(), &body);
        assert_eq!(request.resource_metrics.len(), writer.write_count);
        Receiver::new(Temporality::Cumulative, limits::DEFAULT_OTLP_BUCKETS, &[SERVICE_NAME])
            .receive(&request, &snapshot);
    }
}

#[test]
fn a_failed_write_is_never_committed() {
    struct FailingWriter;
    impl std::io::Write for FailingWriter {
        fn write(&mut self, _: &[u8]) -> std::io::Result<usize> {
            Err(std::io::ErrorKind::BrokenPipe.into())
        }
        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }
    let (engine, _) = large_engine(1_000);
    let snapshot = engine.refresh();
    for mut encoder in encoders() {
        // A failed write does not corrupt a cumulative encoder's cache.
        let body = encoder.to_vec(&snapshot);
        assert!(encoder.write(&snapshot, &mut Vec::new(), &mut FailingWriter).is_err());
        assert_eq!(encoder.to_vec(&snapshot), body);
        assert_eq!(encoder.to_vec(&snapshot), body);
        let mut encoder = encoder.temporality(Temporality::Delta);
        assert!(encoder.write(&snapshot, &mut Vec::new(), &mut FailingWriter).is_err());
        encoder.commit();
        Receiver::new(Temporality::Delta, limits::DEFAULT_OTLP_BUCKETS, &[SERVICE_NAME])
            .receive(&request(&mut encoder, &snapshot), &snapshot);
    }
}

#[test]
fn extremes_are_exact_between_consecutive_snapshots() {
    let (registry, clock) = (Registry::new(), ManualClock::at(START));
    let histogram = registry.histogram("values", "").unwrap();
    let engine = manual_engine_with_clock(&registry, &clock);
    let mut encoder = OtlpEncoder::protobuf().temporality(Temporality::Delta);
    let mut extremes = |snapshot: &Snapshot| {
        let request = request(&mut encoder, snapshot);
        encoder.commit();
        let data = &request.resource_metrics[0].scope_metrics[0].metrics[0].data;
        let Some(Data::ExponentialHistogram(histogram)) = data else { panic!("{data:?}") };
        histogram.data_points[0].min.zip(histogram.data_points[0].max)
    };
    let record = |values: &[u64]| {
        for &value in values.iter() {
            histogram.record(value);
        }
        engine.refresh()
    };
    assert_eq!(extremes(&record(&[1, 1_000_000])), Some((1.0, 1_000_000.0)));
    assert_eq!(extremes(&record(&[12_345, 54_321])), Some((12_345.0, 54_321.0)));
    assert_eq!(extremes(&record(&[])), None);
    // After a skipped snapshot, extremes are accurate only to the histogram's precision, 0.8%.
    record(&[12_345]);
    let (min, max) = extremes(&record(&[54_321])).unwrap();
    assert!((12_345.0 * 0.992..=12_345.0).contains(&min), "{min}");
    assert!((54_321.0..=54_321.0 * 1.008).contains(&max), "{max}");
}

#[test]
fn start_times_never_exceed_timestamps() {
    let (registry, clock) = (Registry::new(), ManualClock::at(START));
    registry.counter("count_total", "").unwrap().inc();
    registry.histogram("values", "").unwrap().record(1);
    registry.up_down_counter("balance", "").unwrap().inc();
    clock.advance(10 * SECOND);
    let engine = manual_engine_with_clock(&registry, &clock);
    // Advancing by 2⁶⁴ ns minus five seconds wraps the clock around, which moves it back by five
    // seconds. The engine's timestamps must not move back with it.
    clock.advance(Duration::from_nanos(0u64.wrapping_sub(5_000_000_000)));
    assert_eq!(engine.refresh().unix_time(), START + 10 * SECOND);
    assert_eq!(engine.snapshot().series().next().unwrap().created, START + 10 * SECOND);
    for mut encoder in encoders() {
        let snapshot = engine.refresh();
        Receiver::new(Temporality::Cumulative, limits::DEFAULT_OTLP_BUCKETS, &[SERVICE_NAME])
            .receive(&request(&mut encoder, &snapshot), &snapshot);
    }
}

#[test]
fn the_default_service_name_includes_the_executable() {
    let (registry, clock) = (Registry::new(), ManualClock::at(START));
    registry.counter("count_total", "").unwrap();
    let snapshot = manual_engine_with_clock(&registry, &clock).refresh();
    let exe = std::env::current_exe().unwrap();
    let name = format!("unknown_service:{}", exe.file_name().unwrap().to_str().unwrap());
    for encoder in [OtlpEncoder::protobuf(), OtlpEncoder::json()] {
        let configured =
            encoder.resource("host.name", SPECIAL_CHARS).unwrap().scope("shard", "7").unwrap();
        let attributes = [("service.name", &*name), ("host.name", SPECIAL_CHARS)];
        let mut receiver =
            Receiver::new(Temporality::Cumulative, limits::DEFAULT_OTLP_BUCKETS, &attributes);
        receiver.scope = vec![("shard".to_owned(), "7".to_owned())];
        let mut encoder = configured;
        receiver.receive(&request(&mut encoder, &snapshot), &snapshot);
        // Setting an attribute again, even after a request, replaces its value.
        let mut encoder = encoder.resource("host.name", "n1").unwrap();
        receiver.resource[1].1 = "n1".to_owned();
        receiver.receive(&request(&mut encoder, &snapshot), &snapshot);
    }
}

#[test]
fn an_engine_without_series_makes_an_empty_request() {
    let registry = Registry::new();
    let snapshot = manual_engine_with_clock(&registry, &ManualClock::at(START)).refresh();
    assert_eq!(OtlpEncoder::protobuf().to_vec(&snapshot), b"");
    assert_eq!(OtlpEncoder::json().to_vec(&snapshot), b"{\"resourceMetrics\":[]}");
}

#[test]
fn updates_of_rejected_handles_are_a_separate_sum() {
    run_isolated(|| {
        // Static handles use the global registry, hence the separate process.
        static INVALID: Counter = Counter::new("wrong_kind", "Rejected.");
        test_support::occupy_name("wrong_kind");
        INVALID.add(3);
        let engine = Engine::builder().own_metrics(false).start().unwrap();
        let snapshot = engine.refresh();
        assert_eq!(snapshot.rejected_records(), [("wrong_kind".to_owned(), 3)]);
        for mut encoder in encoders() {
            let request = request(&mut encoder, &snapshot);
            let scope = &request.resource_metrics.last().unwrap().scope_metrics[0];
            let metric = scope.metrics.last().unwrap();
            assert_eq!(metric.name, "tachometer_rejected_records_total");
            let Some(Data::Sum(sum)) = &metric.data else { panic!("{metric:?}") };
            // Temporality 2 is cumulative.
            assert!(sum.is_monotonic && sum.aggregation_temporality == 2);
            assert_eq!(sum.data_points[0].value, Some(Number::AsInt(3)));
            let keys: Vec<_> = sum.data_points[0].attributes.iter().map(|a| &*a.key).collect();
            assert_eq!(keys, ["index", "metric"]);
        }
    });
}

#[test]
fn invalid_settings_report_the_limit() {
    let long = "v".repeat(limits::MAX_LABEL_VALUE_BYTES + 1);
    let error = OtlpEncoder::json().resource("", "x").unwrap_err();
    assert!(matches!(error, Error::InvalidName { .. }), "{error}");
    let error = OtlpEncoder::json().scope("key", &long).unwrap_err();
    assert!(matches!(error, Error::TooMany { limit: limits::MAX_LABEL_VALUE_BYTES, .. }));
    let error = OtlpEncoder::json().max_buckets(1).unwrap_err();
    assert!(error.to_string().contains("minimum of 2"), "{error}");
    let mut encoder = OtlpEncoder::json();
    for at in 1..limits::MAX_OTLP_ATTRIBUTES {
        encoder = encoder.resource(&format!("key{at}"), "value").unwrap();
    }
    encoder = encoder.resource("key1", "another value").unwrap();
    let error = encoder.resource("one_more", "value").unwrap_err();
    assert!(error.to_string().contains("one_more"), "{error}");
}

#[test]
fn start_times_are_stable_across_a_clock_jump() {
    let (registry, clock) = (Registry::new(), ManualClock::at(START + 86_400 * SECOND));
    let counter = registry.counter("work_total", "Work.").unwrap();
    let engine = manual_engine_with_clock(&registry, &clock);
    let mut encoder = OtlpEncoder::protobuf();
    // Returns the start time and the timestamp of the point in the next request.
    let mut request_times = |elapsed: Duration| {
        counter.inc();
        clock.advance(elapsed);
        let request = request(&mut encoder, &engine.refresh());
        encoder.commit();
        let metric = &request.resource_metrics[0].scope_metrics[0].metrics[0];
        let Some(Data::Sum(sum)) = &metric.data else { panic!("{metric:?}") };
        let point = &sum.data_points[0];
        (point.start_time_unix_nano, point.time_unix_nano)
    };
    let first = request_times(10 * SECOND);
    // The clock was a day ahead and is corrected. The engine follows such a jump only after it has
    // lasted for `CLOCK_PATIENCE`.
    clock.set_wall(START + 20 * SECOND);
    for _ in 0..3 {
        let (start, time) = request_times(10 * SECOND);
        assert!(start == first.0 && time > first.1);
    }
    let corrected = request_times(limits::CLOCK_PATIENCE);
    assert!(corrected.1 < first.0, "timestamps follow the corrected clock");
    for _ in 0..3 {
        let (start, time) = request_times(10 * SECOND);
        assert!(start == corrected.0 && time > corrected.1);
    }
}
