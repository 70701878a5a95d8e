//! An independent OTLP metrics receiver. After each request, its state must match the snapshot.
//!
//! The receiver decodes requests with `opentelemetry-proto`. A cumulative value replaces the stored
//! value, a delta is added to it, and an end marker removes the series. The expected buckets of a
//! histogram are recomputed from the snapshot's HDR (high dynamic range) buckets.

use opentelemetry_proto::tonic::collector::metrics::v1::ExportMetricsServiceRequest;
use opentelemetry_proto::tonic::common::v1::{KeyValue, any_value};
use opentelemetry_proto::tonic::metrics::v1::number_data_point::Value as Number;
use opentelemetry_proto::tonic::metrics::v1::{
    ExponentialHistogramDataPoint, Metric, NumberDataPoint, metric::Data,
};
use prost::Message as _;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tachometer::{Kind, OtlpEncoder, SeriesView, Snapshot, Temporality, Unit, Value};

mod histogram;

use histogram::{Histogram, check_exemplars, expected_buckets};

// The values of OTLP's `AggregationTemporality`.
const DELTA: i32 = 1;
const CUMULATIVE: i32 = 2;
/// OTLP's `DATA_POINT_FLAGS_NO_RECORDED_VALUE_MASK`, which marks the end of a series.
const NO_RECORDED_VALUE: u32 = 1;

type Attributes = Vec<(String, String)>;

/// The settings that a receiver expects, and the series that it has accumulated.
#[derive(Clone, Debug)]
pub struct Receiver {
    pub temporality: Temporality,
    pub max_buckets: usize,
    pub resource: Attributes,
    pub scope: Attributes,
    /// The time of the last request, in Unix nanoseconds.
    last_time: Option<u64>,
    /// By metric name and attributes.
    series: BTreeMap<(String, Attributes), SeriesState>,
    /// How many series the last request ended.
    pub ended: usize,
}

/// The receiver's state of one series.
#[derive(Clone, Debug)]
struct SeriesState {
    value: StoredValue,
    is_delta: bool,
    created: Duration,
}

/// The accumulated value of a series.
#[derive(Clone, Debug)]
enum StoredValue {
    Int(i128),
    Double(f64),
    Histogram(Histogram),
}

/// One data point, with properties of its metric.
enum Point<'a> {
    /// For a sum, the second field is its temporality and whether it is monotonic. For a gauge, it
    /// is `None`.
    Number(&'a NumberDataPoint, Option<(i32, bool)>),
    /// The second field is the temporality.
    Histogram(&'a ExponentialHistogramDataPoint, i32),
}

impl Point<'_> {
    fn attributes(&self) -> Attributes {
        match self {
            Point::Number(point, _) => pairs(&point.attributes),
            Point::Histogram(point, _) => pairs(&point.attributes),
        }
    }

    fn is_end_marker(&self) -> bool {
        match self {
            Point::Number(point, _) => point.flags == NO_RECORDED_VALUE,
            Point::Histogram(point, _) => point.flags == NO_RECORDED_VALUE,
        }
    }
}

/// Decodes a request body of either content type.
pub fn decode(content_type: &str, body: &[u8]) -> ExportMetricsServiceRequest {
    match content_type {
        OtlpEncoder::PROTOBUF => ExportMetricsServiceRequest::decode(body).expect("protobuf"),
        OtlpEncoder::JSON => from_json(body),
        other => panic!("no OTLP body is {other}"),
    }
}

/// Decodes OTLP JSON. `opentelemetry-proto` cannot parse `"NaN"` or infinities as point values, so
/// such values are replaced before parsing and restored afterwards.
fn from_json(body: &[u8]) -> ExportMetricsServiceRequest {
    let mut json: serde_json::Value = serde_json::from_slice(body).expect("JSON");
    let mut non_finite = Vec::new();
    take_non_finite(&mut json, &mut non_finite);
    let mut request: ExportMetricsServiceRequest = serde_json::from_value(json).expect("OTLP");
    let mut non_finite = non_finite.into_iter();
    for part in &mut request.resource_metrics {
        for metric in part.scope_metrics.iter_mut().flat_map(|scope| &mut scope.metrics) {
            let points = match &mut metric.data {
                Some(Data::Sum(sum)) => &mut sum.data_points,
                Some(Data::Gauge(gauge)) => &mut gauge.data_points,
                _ => continue,
            };
            for point in points {
                if let Some(Number::AsDouble(value)) = &mut point.value {
                    *value = non_finite.next().expect("as many as were read").unwrap_or(*value);
                }
            }
        }
    }
    request
}

/// Replaces non-finite point values with zero. Appends one entry to `non_finite` for each float
/// value, in document order: the original value if it was replaced, and otherwise `None`.
fn take_non_finite(json: &mut serde_json::Value, non_finite: &mut Vec<Option<f64>>) {
    match json {
        serde_json::Value::Array(items) => {
            for item in items {
                take_non_finite(item, non_finite);
            }
        }
        serde_json::Value::Object(fields) => {
            if let Some(value) = fields.get_mut("asDouble") {
                let original = value.as_str().map(|text| match text {
                    "NaN" => f64::NAN,
                    "Infinity" => f64::INFINITY,
                    "-Infinity" => f64::NEG_INFINITY,
                    other => panic!("{other} is not a float"),
                });
                if original.is_some() {
                    *value = 0.into();
                }
                non_finite.push(original);
            }
            // The order in which the fields are visited does not matter, because a metric has its
            // float points in only one field: either `sum` or `gauge`.
            for field in fields.values_mut() {
                take_non_finite(field, non_finite);
            }
        }
        _ => {}
    }
}

impl Receiver {
    pub fn new(temporality: Temporality, max_buckets: usize, resource: &[(&str, &str)]) -> Self {
        let owned = |(key, value): &(&str, &str)| (key.to_string(), value.to_string());
        Receiver {
            temporality,
            max_buckets,
            resource: resource.iter().map(owned).collect(),
            scope: Vec::new(),
            last_time: None,
            series: BTreeMap::new(),
            ended: 0,
        }
    }

    /// Applies a request that was encoded from `snapshot`.
    ///
    /// # Panics
    ///
    /// Panics if the request is invalid or does not match the snapshot.
    pub fn receive(&mut self, request: &ExportMetricsServiceRequest, snapshot: &Snapshot) {
        let time = nanoseconds(snapshot.unix_time());
        let (end_markers, points): (Vec<_>, Vec<_>) =
            self.points(request).into_iter().partition(|(_, point)| point.is_end_marker());
        assert_eq!(points.len(), snapshot.len(), "points");
        for (series, (metric, point)) in snapshot.series().zip(points) {
            self.apply_point(&series, metric, &point, time);
        }
        for (metric, point) in &end_markers {
            self.apply_end_marker(metric, point, time);
        }
        self.check_end_markers(snapshot);
        self.ended = end_markers.len();
        self.last_time = Some(time);
    }

    /// Checks an end marker, which is a point without a value, and removes its series.
    fn apply_end_marker(&mut self, metric: &Metric, point: &Point<'_>, time: u64) {
        let key = (metric.name.clone(), point.attributes());
        let previous =
            self.series.remove(&key).unwrap_or_else(|| panic!("{key:?} was never there"));
        let previous = previous.value;
        match point {
            Point::Number(point, sum) => {
                assert_eq!((point.time_unix_nano, point.value), (time, None), "{key:?}");
                let is_delta = sum.is_some_and(|(temporality, _)| temporality == DELTA);
                assert!(
                    !is_delta && !matches!(previous, StoredValue::Histogram(_)),
                    "{key:?} ended"
                );
                let has_start_time = point.start_time_unix_nano > 0;
                assert_eq!(has_start_time, sum.is_some(), "{key:?} began");
                assert!(point.start_time_unix_nano <= time && point.exemplars.is_empty());
            }
            Point::Histogram(point, temporality) => {
                assert_eq!((point.time_unix_nano, *temporality), (time, CUMULATIVE), "{key:?}");
                assert!(matches!(previous, StoredValue::Histogram(_)), "{key:?} was {previous:?}");
                assert_eq!((point.count, point.sum, point.zero_count), (0, None, 0));
                assert!((1..=time).contains(&point.start_time_unix_nano));
            }
        }
    }

    /// Checks that every series missing from the snapshot has received an end marker. A series of
    /// deltas needs no marker, so it is removed here instead.
    fn check_end_markers(&mut self, snapshot: &Snapshot) {
        let live: BTreeSet<(&str, &[(String, String)])> =
            snapshot.series().map(|view| (view.definition.name.as_str(), view.labels)).collect();
        let is_delta = self.temporality == Temporality::Delta;
        self.series.retain(|(name, labels), series| {
            let is_live = live.contains(&(name.as_str(), &labels[..]));
            assert!(is_live || is_delta && series.is_delta, "{name} {labels:?} has no end");
            is_live
        });
    }

    /// Checks the resource and scope of `request`, and returns all points with their metrics.
    fn points<'a>(&self, request: &'a ExportMetricsServiceRequest) -> Vec<(&'a Metric, Point<'a>)> {
        let mut points = Vec::new();
        for part in &request.resource_metrics {
            let resource = part.resource.as_ref().expect("a resource");
            assert_eq!(pairs(&resource.attributes), self.resource);
            let [scope_metrics] = &part.scope_metrics[..] else { panic!("one scope") };
            let scope = scope_metrics.scope.as_ref().expect("a scope");
            assert_eq!(scope.name, "tachometer");
            assert!(scope.version.starts_with(|c: char| c.is_ascii_digit()), "{}", scope.version);
            assert_eq!(pairs(&scope.attributes), self.scope);
            assert!(!scope_metrics.metrics.is_empty(), "a part without metrics");
            for metric in &scope_metrics.metrics {
                let count_before = points.len();
                match metric.data.as_ref().expect("data") {
                    Data::Gauge(gauge) => {
                        let all = gauge.data_points.iter();
                        points.extend(all.map(|point| (metric, Point::Number(point, None))));
                    }
                    Data::Sum(sum) => {
                        let aggregation = Some((sum.aggregation_temporality, sum.is_monotonic));
                        let all = sum.data_points.iter();
                        points.extend(all.map(|point| (metric, Point::Number(point, aggregation))));
                    }
                    Data::ExponentialHistogram(histogram) => {
                        let aggregation = histogram.aggregation_temporality;
                        let all = histogram.data_points.iter();
                        points.extend(
                            all.map(|point| (metric, Point::Histogram(point, aggregation))),
                        );
                    }
                    other => panic!("{other:?}"),
                }
                assert!(points.len() > count_before, "{} has no points", metric.name);
            }
        }
        points
    }

    /// Checks a point's metadata and times, applies the point to the receiver's state, and compares
    /// the result with `series`. `time` is the time of the snapshot, in Unix nanoseconds.
    fn apply_point(
        &mut self,
        series: &SeriesView<'_>,
        metric: &Metric,
        point: &Point<'_>,
        time: u64,
    ) {
        let definition = series.definition;
        assert_eq!(metric.name, definition.name);
        assert_eq!(metric.description, definition.help);
        let unit = match definition.unit {
            Unit::None => "",
            Unit::Nanoseconds | Unit::Seconds => "s",
            Unit::Bytes => "By",
            _ => "1",
        };
        assert_eq!(metric.unit, unit, "{}", metric.name);
        let attributes = point.attributes();
        assert_eq!(attributes, series.labels, "{}", metric.name);

        let key = (metric.name.clone(), attributes);
        let expected_temporality = match self.temporality {
            Temporality::Delta if matches!(definition.kind, Kind::Counter | Kind::Histogram) => {
                DELTA
            }
            _ => CUMULATIVE,
        };
        // A series that was removed and added again has the same key, but restarts from zero.
        let state = self.series.get(&key).filter(|state| state.created == series.created);
        // `base` is the value to which a delta is added. A delta with a base starts at the previous
        // request, and any other point starts when its series was created.
        let is_delta = expected_temporality == DELTA;
        let base = if is_delta { state.map(|state| state.value.clone()) } else { None };
        let created = nanoseconds(series.created).min(time);
        let start = match (&base, self.last_time) {
            (Some(_), Some(last)) => last.min(time),
            _ => created,
        };
        let value = match point {
            Point::Number(point, sum) => {
                assert_eq!((point.time_unix_nano, point.flags), (time, 0));
                let expected_sum = match definition.kind {
                    Kind::Counter => Some((expected_temporality, true)),
                    Kind::UpDownCounter => Some((expected_temporality, false)),
                    _ => None,
                };
                assert_eq!(*sum, expected_sum, "{}", metric.name);
                let start = if expected_sum.is_some() { start } else { 0 };
                assert_eq!(point.start_time_unix_nano, start, "{}", metric.name);
                StoredValue::from_point(point).added_to(base)
            }
            Point::Histogram(point, temporality) => {
                assert_eq!(*temporality, expected_temporality, "{}", metric.name);
                assert_eq!((point.time_unix_nano, point.start_time_unix_nano), (time, start));
                let precision = definition.precision;
                let histogram = Histogram::from_point(point, precision, self.max_buckets);
                let after = base.is_some().then_some(start);
                check_exemplars(&point.exemplars, series, after);
                StoredValue::Histogram(histogram).added_to(base)
            }
        };
        value.check(series);
        self.series.insert(key, SeriesState { value, is_delta, created: series.created });
    }
}

impl StoredValue {
    fn from_point(point: &NumberDataPoint) -> StoredValue {
        match point.value.expect("a value") {
            Number::AsInt(value) => StoredValue::Int(value.into()),
            Number::AsDouble(value) => StoredValue::Double(value),
        }
    }

    /// Returns `base + self`, or `self` if there is no `base`.
    fn added_to(self, base: Option<StoredValue>) -> StoredValue {
        match (base, self) {
            (None, value) => value,
            (Some(StoredValue::Int(a)), StoredValue::Int(b)) => StoredValue::Int(a + b),
            (Some(StoredValue::Double(a)), StoredValue::Double(b)) => StoredValue::Double(a + b),
            // Counts beyond `i64::MAX` are sent as doubles.
            (Some(StoredValue::Int(a)), StoredValue::Double(b)) => {
                StoredValue::Double(a as f64 + b)
            }
            (Some(StoredValue::Double(a)), StoredValue::Int(b)) => {
                StoredValue::Double(a + b as f64)
            }
            (Some(StoredValue::Histogram(a)), StoredValue::Histogram(b)) => {
                StoredValue::Histogram(a.merge(b))
            }
            (base, value) => panic!("{value:?} after {base:?}"),
        }
    }

    /// Asserts that this value equals the value of `series` in the snapshot.
    fn check(&self, series: &SeriesView<'_>) {
        let (name, unit) = (&series.definition.name, series.definition.unit);
        let divisor = unit.divisor() as f64;
        let assert_near = |a: f64, b: f64| {
            let same = a == b || a.is_nan() && b.is_nan();
            assert!(same || (a - b).abs() <= 1e-9 * b.abs(), "{name} is {a}, not {b}");
        };
        match (self, series.value) {
            (StoredValue::Int(actual), Value::Counter(expected)) => {
                assert_eq!(*actual, i128::from(expected));
            }
            (StoredValue::Int(actual), Value::UpDownCounter(expected)) => {
                assert_eq!(*actual, i128::from(expected));
            }
            (StoredValue::Double(actual), Value::Counter(expected)) => {
                assert!(unit == Unit::Nanoseconds || expected > i64::MAX as u64, "{name}");
                assert_near(*actual, expected as f64 / divisor);
            }
            (StoredValue::Double(actual), Value::UpDownCounter(expected)) => {
                assert_eq!(unit, Unit::Nanoseconds, "{name}");
                assert_near(*actual, expected as f64 / divisor);
            }
            (StoredValue::Double(actual), Value::Gauge(expected)) => {
                assert_near(*actual, expected / divisor);
            }
            (StoredValue::Histogram(actual), Value::Histogram(expected)) => {
                assert_eq!(actual.count, expected.count(), "{name}");
                assert_near(actual.sum, expected.sum() as f64 / divisor);
                let extremes = expected.min().zip(expected.max());
                let extremes =
                    extremes.map(|(min, max)| (min as f64 / divisor, max as f64 / divisor));
                assert_eq!(actual.extremes, extremes, "{name}");
                let zeros = expected.buckets().find(|bucket| bucket.0 == 0).map_or(0, |b| b.2);
                assert_eq!(actual.zeros, zeros, "{name}");
                assert_eq!(actual.buckets, expected_buckets(expected, actual.scale), "{name}");
            }
            (actual, expected) => panic!("{name} is {actual:?}, not {expected:?}"),
        }
    }
}

fn pairs(attributes: &[KeyValue]) -> Attributes {
    let pair = |attribute: &KeyValue| {
        let value = attribute.value.as_ref().and_then(|value| value.value.as_ref());
        let Some(any_value::Value::StringValue(text)) = value else { panic!("{attribute:?}") };
        (attribute.key.clone(), text.clone())
    };
    attributes.iter().map(pair).collect()
}

fn nanoseconds(time: Duration) -> u64 {
    time.as_nanos().try_into().expect("the time fits in 64 bits")
}
