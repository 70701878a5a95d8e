//! An independent OTLP metrics receiver. After each request, its state must match the snapshot.
//!
//! It decodes with `opentelemetry-proto`, replaces cumulative values, adds deltas and forgets ended
//! series. It recomputes the expected buckets from the snapshot's HDR buckets.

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

use histogram::{Histogram, check_exemplars, expected};

const DELTA: i32 = 1;
const CUMULATIVE: i32 = 2;
/// `DATA_POINT_FLAGS_NO_RECORDED_VALUE_MASK`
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
    last: Option<u64>,
    series: BTreeMap<(String, Attributes), SeriesState>,
    /// How many series the last request ended.
    pub ended: usize,
}

/// The receiver's state of one series.
#[derive(Clone, Debug)]
struct SeriesState {
    value: Series,
    is_delta: bool,
    created: Duration,
}

#[derive(Clone, Debug)]
enum Series {
    Int(i128),
    Double(f64),
    Histogram(Histogram),
}

/// One data point, with its metric's temporality and monotonicity where they apply.
enum Point<'a> {
    Number(&'a NumberDataPoint, Option<(i32, bool)>),
    Histogram(&'a ExponentialHistogramDataPoint, i32),
}

impl Point<'_> {
    fn attributes(&self) -> Attributes {
        match self {
            Point::Number(point, _) => pairs(&point.attributes),
            Point::Histogram(point, _) => pairs(&point.attributes),
        }
    }

    fn is_end(&self) -> bool {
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
/// they are removed first and restored afterwards.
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

/// Replaces non-finite point values with zero. `non_finite` gets one entry per float value in
/// document order, which is `Some` for those replaced.
fn take_non_finite(json: &mut serde_json::Value, non_finite: &mut Vec<Option<f64>>) {
    match json {
        serde_json::Value::Array(items) => {
            for item in items {
                take_non_finite(item, non_finite);
            }
        }
        serde_json::Value::Object(fields) => {
            if let Some(value) = fields.get_mut("asDouble") {
                let named = value.as_str().map(|text| match text {
                    "NaN" => f64::NAN,
                    "Infinity" => f64::INFINITY,
                    "-Infinity" => f64::NEG_INFINITY,
                    other => panic!("{other} is not a float"),
                });
                if named.is_some() {
                    *value = 0.into();
                }
                non_finite.push(named);
            }
            // Only sums and gauges have such points, and a metric is never both, so field order is
            // irrelevant.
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
            last: None,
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
            self.points(request).into_iter().partition(|(_, point)| point.is_end());
        assert_eq!(points.len(), snapshot.len(), "points");
        for (series, (metric, point)) in snapshot.series().zip(points) {
            self.apply_point(&series, metric, &point, time);
        }
        for (metric, point) in &end_markers {
            self.end(metric, point, time);
        }
        self.check_ends(snapshot);
        self.ended = end_markers.len();
        self.last = Some(time);
    }

    /// Applies the end marker of a series, which has no value.
    fn end(&mut self, metric: &Metric, point: &Point<'_>, time: u64) {
        let key = (metric.name.clone(), point.attributes());
        let previous =
            self.series.remove(&key).unwrap_or_else(|| panic!("{key:?} was never there"));
        let previous = previous.value;
        match point {
            Point::Number(point, sum) => {
                assert_eq!((point.time_unix_nano, point.value), (time, None), "{key:?}");
                let is_delta = sum.is_some_and(|(temporality, _)| temporality == DELTA);
                assert!(!is_delta && !matches!(previous, Series::Histogram(_)), "{key:?} ended");
                let has_start_time = point.start_time_unix_nano > 0;
                assert_eq!(has_start_time, sum.is_some(), "{key:?} began");
                assert!(point.start_time_unix_nano <= time && point.exemplars.is_empty());
            }
            Point::Histogram(point, temporality) => {
                assert_eq!((point.time_unix_nano, *temporality), (time, CUMULATIVE), "{key:?}");
                assert!(matches!(previous, Series::Histogram(_)), "{key:?} was {previous:?}");
                assert_eq!((point.count, point.sum, point.zero_count), (0, None, 0));
                assert!((1..=time).contains(&point.start_time_unix_nano));
            }
        }
    }

    /// Checks that every series missing from the snapshot was ended. Delta streams just stop.
    fn check_ends(&mut self, snapshot: &Snapshot) {
        let live: BTreeSet<(&str, &[(String, String)])> =
            snapshot.series().map(|one| (one.definition.name.as_str(), one.labels)).collect();
        let is_delta = self.temporality == Temporality::Delta;
        self.series.retain(|(name, labels), series| {
            let is_live = live.contains(&(name.as_str(), &labels[..]));
            assert!(is_live || is_delta && series.is_delta, "{name} {labels:?} has no end");
            is_live
        });
    }

    /// All points, with their metrics.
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
                let before = points.len();
                match metric.data.as_ref().expect("data") {
                    Data::Gauge(gauge) => {
                        let all = gauge.data_points.iter();
                        points.extend(all.map(|point| (metric, Point::Number(point, None))));
                    }
                    Data::Sum(sum) => {
                        let temporality_info =
                            Some((sum.aggregation_temporality, sum.is_monotonic));
                        let all = sum.data_points.iter();
                        points.extend(
                            all.map(|point| (metric, Point::Number(point, temporality_info))),
                        );
                    }
                    Data::ExponentialHistogram(histogram) => {
                        let temporality_info = histogram.aggregation_temporality;
                        let all = histogram.data_points.iter();
                        points.extend(
                            all.map(|point| (metric, Point::Histogram(point, temporality_info))),
                        );
                    }
                    other => panic!("{other:?}"),
                }
                assert!(points.len() > before, "{} has no points", metric.name);
            }
        }
        points
    }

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
        let temporality_wanted = match self.temporality {
            Temporality::Delta if matches!(definition.kind, Kind::Counter | Kind::Histogram) => {
                DELTA
            }
            _ => CUMULATIVE,
        };
        // A series that was removed and added again has the same key, but restarts from zero.
        let known = self.series.get(&key).filter(|known| known.created == series.created);
        let before = known.filter(|_| temporality_wanted == DELTA).map(|known| known.value.clone());
        let created = nanoseconds(series.created).min(time);
        let start = match (&before, self.last) {
            (Some(_), Some(last)) => last.min(time),
            _ => created,
        };
        let now = match point {
            Point::Number(point, sum) => {
                assert_eq!((point.time_unix_nano, point.flags), (time, 0));
                let sum_wanted = match definition.kind {
                    Kind::Counter => Some((temporality_wanted, true)),
                    Kind::UpDownCounter => Some((temporality_wanted, false)),
                    _ => None,
                };
                assert_eq!(*sum, sum_wanted, "{}", metric.name);
                let start = if sum_wanted.is_some() { start } else { 0 };
                assert_eq!(point.start_time_unix_nano, start, "{}", metric.name);
                Series::of_number(point).added_to(before)
            }
            Point::Histogram(point, temporality) => {
                assert_eq!(*temporality, temporality_wanted, "{}", metric.name);
                assert_eq!((point.time_unix_nano, point.start_time_unix_nano), (time, start));
                let precision = definition.precision;
                let one = Histogram::of_point(point, precision, self.max_buckets);
                let after = before.is_some().then_some(start);
                check_exemplars(&point.exemplars, series, after);
                Series::Histogram(one).added_to(before)
            }
        };
        now.check(series);
        let (is_delta, created) = (temporality_wanted == DELTA, series.created);
        self.series.insert(key, SeriesState { value: now, is_delta, created });
    }
}

impl Series {
    fn of_number(point: &NumberDataPoint) -> Series {
        match point.value.expect("a value") {
            Number::AsInt(value) => Series::Int(value.into()),
            Number::AsDouble(value) => Series::Double(value),
        }
    }

    /// Adds this value to the previous one, if any.
    fn added_to(self, before: Option<Series>) -> Series {
        match (before, self) {
            (None, now) => now,
            (Some(Series::Int(a)), Series::Int(b)) => Series::Int(a + b),
            (Some(Series::Double(a)), Series::Double(b)) => Series::Double(a + b),
            // Counts beyond `i64::MAX` are sent as doubles.
            (Some(Series::Int(a)), Series::Double(b)) => Series::Double(a as f64 + b),
            (Some(Series::Double(a)), Series::Int(b)) => Series::Double(a + b as f64),
            (Some(Series::Histogram(a)), Series::Histogram(b)) => Series::Histogram(a.plus(b)),
            (before, now) => panic!("{now:?} after {before:?}"),
        }
    }

    fn check(&self, series: &SeriesView<'_>) {
        let (name, unit) = (&series.definition.name, series.definition.unit);
        let divisor = unit.divisor() as f64;
        let assert_near = |a: f64, b: f64| {
            let same = a == b || a.is_nan() && b.is_nan();
            assert!(same || (a - b).abs() <= 1e-9 * b.abs(), "{name} is {a}, not {b}");
        };
        match (self, series.value) {
            (Series::Int(now), Value::Counter(wanted)) => assert_eq!(*now, i128::from(wanted)),
            (Series::Int(now), Value::UpDownCounter(wanted)) => {
                assert_eq!(*now, i128::from(wanted));
            }
            (Series::Double(now), Value::Counter(wanted)) => {
                assert!(unit == Unit::Nanoseconds || wanted > i64::MAX as u64, "{name}");
                assert_near(*now, wanted as f64 / divisor);
            }
            (Series::Double(now), Value::UpDownCounter(wanted)) => {
                assert_eq!(unit, Unit::Nanoseconds, "{name}");
                assert_near(*now, wanted as f64 / divisor);
            }
            (Series::Double(now), Value::Gauge(wanted)) => assert_near(*now, wanted / divisor),
            (Series::Histogram(now), Value::Histogram(wanted)) => {
                assert_eq!(now.count, wanted.count(), "{name}");
                assert_near(now.sum, wanted.sum() as f64 / divisor);
                let extremes = wanted.min().zip(wanted.max());
                let extremes =
                    extremes.map(|(min, max)| (min as f64 / divisor, max as f64 / divisor));
                assert_eq!(now.extremes, extremes, "{name}");
                let zeros = wanted.buckets().find(|bucket| bucket.0 == 0).map_or(0, |b| b.2);
                assert_eq!(now.zeros, zeros, "{name}");
                assert_eq!(now.buckets, expected(wanted, now.scale), "{name}");
            }
            (now, wanted) => panic!("{name} is {now:?}, not {wanted:?}"),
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
