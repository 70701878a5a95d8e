//! A real OTLP collector, rotel, receives requests over HTTP and gRPC. The points that it prints
//! are compared with the snapshot.

mod send;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tachometer::{
    Encoder, Engine, FamilyOf, Histogram, HistogramSnapshot, Kind, ManualClock, OtlpEncoder,
    Registry, SeriesView, Sink, Snapshot, Temporality, Unit, Value,
};
use test_support::otlp::rotel::Rotel;

const SPECIAL_CHARS: &str = "a \"quoted\" back\\slash and ünïcödé";
/// The headings that start a point in the collector's output.
const POINT_HEADINGS: [&str; 2] = ["NumberDataPoints #", "ExponentialHistogramDataPoints #"];

/// The fields that belong to a point rather than to its metric.
const POINT_FIELDS: [&str; 7] =
    ["StartTimestamp", "Timestamp", "Value", "Count", "Sum", "Min", "Max"];

/// A metric of each kind, with enough series that a request has several `ResourceMetrics`.
struct Node {
    registry: Registry,
    clock: ManualClock,
    engine: Engine,
    latency: Option<Histogram>,
}

impl Node {
    fn with_histogram() -> Node {
        Node::new(true)
    }

    fn without_histogram() -> Node {
        Node::new(false)
    }

    fn new(with_histogram: bool) -> Node {
        let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(1 << 30)));
        let peers = registry.metric("peers_total", "By peer.").limit(700);
        let peers: FamilyOf<tachometer::Counter, [String; 1]> =
            peers.keys(["peer"]).family_of().unwrap();
        for peer in 0..700 {
            peers.at([&format!("{SPECIAL_CHARS} {peer:0>50}")]).add(peer);
        }
        let balance = registry.metric("balance_bytes", "Up and down.").unit(Unit::Bytes);
        balance.up_down_counter().unwrap().add(-17);
        let load = registry
            .metric("load_ratio", SPECIAL_CHARS)
            .unit(Unit::Ratio)
            .label("odd", SPECIAL_CHARS);
        load.gauge().unwrap().set(0.625);
        let latency = with_histogram.then(|| {
            let latency = registry.metric("latency_seconds", "From proposal to commit.");
            latency.unit(Unit::Nanoseconds).histogram().unwrap()
        });
        let busy = registry.metric("busy_seconds_total", "Busy.").unit(Unit::Nanoseconds);
        busy.counter().unwrap().add(1_234_567_890);
        let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
        Node { registry, clock, engine, latency }
    }

    /// Increments `work_total`, records `values` latencies, and takes a snapshot.
    fn record_and_snapshot(&self, values: u64) -> Arc<Snapshot> {
        self.clock.advance(Duration::from_secs(10));
        self.registry.counter("work_total", "Rounds.").unwrap().inc();
        for index in 0..values {
            // A multiplicative hash gives a pseudo-random number below 1,024.
            let spread = index.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 54;
            if let Some(latency) = &self.latency {
                latency.record(spread * spread * spread);
            }
        }
        self.engine.refresh()
    }
}

/// A point as the collector prints it. Buckets are `(low, high, count)`.
#[derive(Clone, Debug, Default)]
struct PrintedPoint {
    fields: BTreeMap<String, String>,
    attributes: BTreeMap<String, String>,
    buckets: Vec<(f64, f64, u64)>,
}

/// Parses the points of `service` from the collector's output, in order.
fn points(text: &str, service: &str) -> Vec<PrintedPoint> {
    let resource = format!("     -> service.name: Str({service})");
    let parts = text.split("ResourceMetrics #").filter(|part| part.contains(&resource));
    let mut points = Vec::new();
    for part in parts {
        assert!(part.contains("\nInstrumentationScope tachometer "), "{part}");
        for metric in part.split("\nMetric #").skip(1) {
            // The metric's fields precede those of its points.
            let mut point = PrintedPoint::default();
            let (mut point_count, mut in_exemplars) = (0, false);
            for line in metric.lines() {
                // Exemplars come last in a point, and their fields must not overwrite the point's.
                in_exemplars |= line == "Exemplars:";
                if POINT_HEADINGS.iter().any(|heading| line.starts_with(heading)) {
                    if point_count > 0 {
                        points.push(point.clone());
                    }
                    point_count += 1;
                    point.attributes.clear();
                    for key in POINT_FIELDS.iter() {
                        point.fields.remove(*key);
                    }
                    point.buckets.clear();
                    in_exemplars = false;
                }
                if !in_exemplars {
                    point.parse_line(line, point_count > 0);
                }
            }
            assert!(point_count > 0, "a metric without points: {metric}");
            points.push(point);
        }
    }
    points
}

impl PrintedPoint {
    fn parse_line(&mut self, line: &str, in_point: bool) {
        if let Some(bucket) = line.strip_prefix("Bucket ") {
            // `(low, high], Count: n`, or `[0, 0]` for zeros.
            let (bounds, count) = bucket.split_once(", Count: ").unwrap();
            let (low, high) = bounds[1..bounds.len() - 1].split_once(", ").unwrap();
            let number = |text: &str| text.parse::<f64>().unwrap();
            self.buckets.push((number(low), number(high), count.parse().unwrap()));
        } else if let Some((key, value)) =
            line.trim_start_matches("     -> ").split_once(": ").filter(|pair| !pair.1.is_empty())
        {
            let target = if in_point && line.starts_with("     -> ") {
                &mut self.attributes
            } else {
                &mut self.fields
            };
            target.insert(key.to_owned(), value.to_owned());
        }
    }

    fn number(&self, key: &str) -> f64 {
        self.fields
            .get(key)
            .and_then(|v| v.parse().ok())
            .unwrap_or_else(|| panic!("{key}: {self:?}"))
    }

    fn text(&self, key: &str) -> &str {
        self.fields.get(key).map_or("", String::as_str)
    }
}

/// The expected properties of a request.
#[derive(Clone, Copy)]
struct Expectation<'a> {
    temporality: Temporality,
    /// For deltas, the last acknowledged snapshot.
    acknowledged: Option<&'a Snapshot>,
    /// Whether the collector can read integers in this encoding.
    reads_integers: bool,
}

impl Expectation<'_> {
    const CUMULATIVE: Self = Expectation {
        temporality: Temporality::Cumulative,
        acknowledged: None,
        reads_integers: true,
    };
}

/// Asserts that the collector's output for `service` matches `now`.
fn assert_printed(text: &str, service: &str, now: &Snapshot, expectation: &Expectation<'_>) {
    let points = points(text, service);
    assert_eq!(points.len(), now.len());
    let nanoseconds = |time: Duration| time.as_nanos().to_string();
    for (series, point) in now.series().zip(&points) {
        let definition = series.definition;
        assert_eq!(point.text("Name"), definition.name);
        assert_eq!(point.text("Description"), definition.help);
        let unit = match definition.unit {
            Unit::Nanoseconds => "s",
            Unit::Bytes => "By",
            Unit::Ratio => "1",
            _ => "",
        };
        assert_eq!(point.text("Unit"), unit);
        let labels = series.labels.iter();
        let labels = labels.map(|(key, value)| (key.clone(), format!("Str({value})")));
        assert_eq!(point.attributes, labels.collect());
        assert_eq!(point.text("Timestamp"), nanoseconds(now.unix_time()));
        let earlier = expectation.acknowledged.filter(|_| definition.kind != Kind::UpDownCounter);
        let start = match (definition.kind, earlier) {
            (Kind::Gauge, _) => "0".to_owned(),
            (_, Some(earlier)) => nanoseconds(earlier.unix_time().max(series.created)),
            _ => nanoseconds(series.created),
        };
        assert_eq!(point.text("StartTimestamp"), start, "{}", definition.name);
        if definition.kind != Kind::Gauge {
            let is_delta = point.text("AggregationTemporality") == "AGGREGATION_TEMPORALITY_DELTA";
            let is_monotonic = definition.kind != Kind::UpDownCounter;
            assert_eq!(
                is_delta,
                is_monotonic && expectation.temporality == Temporality::Delta,
                "{point:?}"
            );
        }
        check_value(&series, point, expectation);
    }
}

fn check_value(series: &SeriesView<'_>, point: &PrintedPoint, expectation: &Expectation<'_>) {
    let labels = series.labels.iter().map(|(key, value)| (key.as_str(), value.as_str()));
    let labels = labels.collect::<Vec<_>>();
    let name = series.definition.name.as_str();
    let assert_integer = |value: String| {
        assert_eq!(
            point.text("Value"),
            if expectation.reads_integers { value } else { String::new() }
        );
    };
    let acknowledged = expectation.acknowledged;
    let data = (point.text("DataType"), point.text("IsMonotonic"));
    match series.value {
        Value::Counter(count) => {
            assert_eq!(data, ("Sum", "true"));
            let earlier = acknowledged.and_then(|old| old.counter_with(name, &labels).ok());
            let count = count - earlier.unwrap_or(0);
            if series.definition.unit == Unit::Nanoseconds {
                assert_eq!(point.number("Value"), count as f64 / 1e9)
            } else {
                assert_integer(count.to_string())
            }
        }
        Value::UpDownCounter(count) => {
            assert_eq!(data, ("Sum", "false"));
            assert_integer(count.to_string());
        }
        Value::Gauge(value) => {
            assert_eq!(data.0, "Gauge");
            assert_eq!(point.number("Value"), value);
        }
        Value::Histogram(histogram) => {
            assert_eq!(data.0, "ExponentialHistogram");
            let earlier = acknowledged.and_then(|old| old.histogram_with(name, &labels).ok());
            match earlier {
                Some(earlier) => check_histogram(&histogram.since(&earlier).unwrap(), point),
                None => check_histogram(histogram, point),
            }
        }
        other => panic!("{other:?}"),
    }
}

fn check_histogram(histogram: &HistogramSnapshot, point: &PrintedPoint) {
    assert_eq!(point.text("Count"), histogram.count().to_string());
    assert_eq!(point.number("Sum"), histogram.sum_exported());
    // The extremes are accurate to the histogram's precision, 0.8%.
    let is_close = |a: f64, b: Option<u64>| (a - b.unwrap() as f64 / 1e9).abs() <= 0.008 * a;
    assert!(is_close(point.number("Min"), histogram.min()), "{point:?}");
    assert!(is_close(point.number("Max"), histogram.max()), "{point:?}");
    let mut counts = vec![0; point.buckets.len()];
    for (lowest, count) in test_support::exponential::representatives(histogram) {
        let contains_lowest = |bucket: &(f64, f64, u64)| match lowest {
            0.0 => bucket.1 == 0.0,
            // The collector computes bounds by multiplication, so allow for rounding.
            _ => bucket.0 * (1.0 - 1e-9) < lowest && lowest <= bucket.1 * (1.0 + 1e-9),
        };
        counts
            [point.buckets.iter().position(contains_lowest).expect("a bucket for every value")] +=
            count;
    }
    assert!(counts.iter().eq(point.buckets.iter().map(|bucket| &bucket.2)), "{point:?}");
}

/// Returns a predicate for whether all points of `now` were printed completely for `service`.
fn is_fully_printed<'a>(service: &'a str, now: &'a Snapshot) -> impl Fn(&str) -> bool + 'a {
    move |text| {
        let resource = format!("     -> service.name: Str({service})");
        let parts = text.split("ResourceMetrics #").filter(|part| part.contains(&resource));
        let points: usize = parts
            .clone()
            .map(|part| POINT_HEADINGS.map(|p| part.matches(p).count()).iter().sum::<usize>())
            .sum();
        // `work_total` sorts last, so the output is complete once it has been printed.
        points == now.len() && text.ends_with('\n') && parts.last().unwrap().contains("work_total")
    }
}

fn body(encoder: OtlpEncoder, service: &str, snapshot: &Snapshot) -> Vec<u8> {
    let body = encoder.resource("service.name", service).unwrap().to_vec(snapshot);
    assert!(body.len() > Sink::FULL, "several parts: {} bytes", body.len());
    body
}

#[test]
#[ignore = "needs rotel"]
fn a_collector_decodes_protobuf() {
    let rotel = Rotel::start();
    let snapshot = Node::with_histogram().record_and_snapshot(10_000);
    let http = body(OtlpEncoder::protobuf(), "by-http", &snapshot);
    assert_eq!(send::http(rotel.http, OtlpEncoder::PROTOBUF, &http), 200);
    let grpc = body(OtlpEncoder::protobuf(), "by-grpc", &snapshot);
    assert_eq!(send::grpc(rotel.grpc, &grpc), 0);
    for service in ["by-http", "by-grpc"] {
        let text = rotel.wait_for_output(is_fully_printed(service, &snapshot));
        assert_printed(&text, service, &snapshot, &Expectation::CUMULATIVE);
    }
    // Confirm that the collector rejects invalid input, so that the successes above are meaningful.
    assert_eq!(send::http(rotel.http, OtlpEncoder::PROTOBUF, b"\x0a\xff"), 400);
}

#[test]
#[ignore = "needs rotel"]
fn a_collector_decodes_json() {
    let rotel = Rotel::start();
    // No histograms: this collector accepts some 64-bit integers only as JSON numbers, although the
    // mapping specifies strings, and drops what it cannot read. Newer versions of its decoding
    // library accept strings, and `otlp.rs` tests with such a version.
    let snapshot = Node::without_histogram().record_and_snapshot(0);
    let json = body(OtlpEncoder::json(), "json", &snapshot);
    assert_eq!(send::http(rotel.http, OtlpEncoder::JSON, &json), 200);
    let text = rotel.wait_for_output(is_fully_printed("json", &snapshot));
    assert_printed(
        &text,
        "json",
        &snapshot,
        &Expectation { reads_integers: false, ..Expectation::CUMULATIVE },
    );
}

#[test]
#[ignore = "needs rotel"]
fn a_collector_decodes_deltas() {
    let rotel = Rotel::start();
    let node = Node::with_histogram();
    let mut encoder = OtlpEncoder::protobuf().temporality(Temporality::Delta);
    let mut committed: Option<Arc<Snapshot>> = None;
    for (round, is_delivered) in [true, false, true].into_iter().enumerate() {
        let service = format!("round-{round}");
        encoder = encoder.resource("service.name", &service).unwrap();
        let snapshot = node.record_and_snapshot(1_000 * (round as u64 + 1));
        let body = encoder.to_vec(&snapshot);
        if is_delivered {
            assert_eq!(send::grpc(rotel.grpc, &body), 0);
            let text = rotel.wait_for_output(is_fully_printed(&service, &snapshot));
            let expectation = Expectation {
                temporality: Temporality::Delta,
                acknowledged: committed.as_deref(),
                ..Expectation::CUMULATIVE
            };
            assert_printed(&text, &service, &snapshot, &expectation);
            encoder.commit();
            committed = Some(snapshot);
        }
    }
}

/// Returns the trace, span, time and value of each exemplar in `text`.
fn exemplars(text: &str) -> Vec<[String; 4]> {
    let field = |lines: &str, key: &str| {
        let found = lines.lines().find_map(|line| line.trim_start().strip_prefix(key));
        found.unwrap_or_else(|| panic!("no {key}: {lines}")).to_owned()
    };
    let keys = ["-> Trace ID: ", "-> Span ID: ", "-> Timestamp: ", "-> Value: "];
    text.split("\nExemplar #").skip(1).map(|lines| keys.map(|key| field(lines, key))).collect()
}

#[test]
#[ignore = "needs rotel"]
fn a_collector_decodes_exemplars_and_end_markers() {
    let rotel = Rotel::start();
    let node = Node::with_histogram();
    let latency = node.latency.as_ref().unwrap();
    latency.record_with_exemplar(1_500_000, *b"a trace, 16 byte", *b"8 a span");
    latency.record_with_exemplar(30_000_000, [0xAB; 16], [0xCD; 8]);
    let before = node.record_and_snapshot(10);
    let after = node.record_and_snapshot(10).filtered(|name, _| name == "work_total");
    let mut encoder = OtlpEncoder::protobuf().resource("service.name", "before").unwrap();
    assert_eq!(send::grpc(rotel.grpc, &encoder.to_vec(&before)), 0);
    let mut encoder = encoder.resource("service.name", "after").unwrap();
    assert_eq!(send::http(rotel.http, OtlpEncoder::PROTOBUF, &encoder.to_vec(&after)), 200);

    let text = rotel.wait_for_output(is_fully_printed("before", &before));
    assert_printed(&text, "before", &before, &Expectation::CUMULATIVE);
    let time = before.unix_time().as_nanos().to_string();
    let expected = [
        ["612074726163652c2031362062797465", "382061207370616e", &time, "0.0015"],
        ["abababababababababababababababab", "cdcdcdcdcdcdcdcd", &time, "0.03"],
    ];
    assert_eq!(exemplars(&text), expected);

    // Only `work_total` remains. Every other series gets a final point without a value.
    let is_printed = |text: &str| {
        let (_, after) = text.split_once("service.name: Str(after)").unwrap_or_default();
        POINT_HEADINGS.map(|point| after.matches(point).count()).iter().sum::<usize>()
            == before.len()
            && text.ends_with('\n')
    };
    let points = points(&rotel.wait_for_output(is_printed), "after");
    let time = after.unix_time().as_nanos().to_string();
    assert!(points.iter().all(|point| point.text("Timestamp") == time), "{points:?}");
    let (live, ended): (Vec<_>, Vec<_>) =
        points.iter().partition(|point| point.text("Name") == "work_total");
    assert_eq!((live.len(), live[0].text("Value")), (1, "2"));
    for (point, series) in ended.iter().zip(before.series()) {
        assert_eq!(point.text("Name"), series.definition.name);
        let labels =
            series.labels.iter().map(|(key, value)| (key.clone(), format!("Str({value})")));
        assert_eq!(point.attributes, labels.collect::<BTreeMap<_, _>>());
        assert_eq!((point.text("Value"), point.text("Sum")), ("", ""), "{point:?}");
        assert!(matches!(point.text("Count"), "" | "0"), "{point:?}");
    }
    assert_eq!(ended.len() + 1, before.len());
}
