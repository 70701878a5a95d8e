//! Normalizes and compares the results of one query from the evaluator and from Prometheus.

use serde_json::Value;
use std::collections::BTreeMap;
use tachometer::query::{Answer, Distribution, Query, Sample, Settings};
use test_support::promql::memory::MemorySource;
use test_support::promql::remote::Connection;

/// The time or time range of a query, in milliseconds.
#[derive(Clone, Copy, Debug)]
pub enum QueryTime {
    At(i64),
    /// Start, end and step.
    Range(i64, i64, i64),
}

#[derive(Clone, Debug)]
enum Point {
    Float(f64),
    /// The count, the sum, and each bucket as `[lower, upper, count]`.
    Histogram(f64, f64, Vec<[f64; 3]>),
}

/// The points of each series by time, keyed by the series' labels as JSON.
type SeriesMap = BTreeMap<String, BTreeMap<i64, Point>>;

/// A result in a form that is the same for the evaluator and for Prometheus.
struct NormalizedResult {
    /// The result type: `scalar`, `string`, `vector` or `matrix`.
    kind: &'static str,
    /// A scalar is stored under an empty key. A string is stored as a key without points.
    by_labels: SeriesMap,
    /// The float values of an instant vector, in their original order.
    order: Vec<f64>,
}

fn number(value: &Value) -> f64 {
    match value.as_str().unwrap() {
        "NaN" => f64::NAN,
        "+Inf" => f64::INFINITY,
        "-Inf" => f64::NEG_INFINITY,
        text => text.parse().unwrap(),
    }
}

/// Converts a timestamp of the Prometheus API from seconds to milliseconds.
fn time(value: &Value) -> i64 {
    (value.as_f64().unwrap() * 1000.0).round() as i64
}

fn histogram(value: &Value) -> Point {
    let buckets = value["buckets"].as_array().map(Vec::as_slice).unwrap_or_default();
    // The API encodes a bucket as `[boundary rule, lower, upper, count]`.
    let bucket = |bucket: &Value| [1, 2, 3].map(|index| number(&bucket[index]));
    let buckets = buckets.iter().map(bucket).collect();
    Point::Histogram(number(&value["count"]), number(&value["sum"]), buckets)
}

fn from_prometheus(data: &Value) -> NormalizedResult {
    let mut by_labels = SeriesMap::new();
    let mut order = Vec::new();
    let kind = match data["resultType"].as_str().unwrap() {
        "scalar" => "scalar",
        "string" => "string",
        "vector" => "vector",
        _ => "matrix",
    };
    if kind == "scalar" {
        let result = &data["result"];
        let point = (time(&result[0]), Point::Float(number(&result[1])));
        by_labels.entry(String::new()).or_default().extend([point]);
        return NormalizedResult { kind, by_labels, order };
    }
    if kind == "string" {
        by_labels.insert(data["result"][1].as_str().unwrap().to_owned(), BTreeMap::new());
        return NormalizedResult { kind, by_labels, order };
    }
    for series in data["result"].as_array().unwrap() {
        let labels: BTreeMap<_, _> = series["metric"].as_object().unwrap().iter().collect();
        let points = by_labels.entry(serde_json::to_string(&labels).unwrap()).or_default();
        let list = |name: &str| series[name].as_array().cloned().unwrap_or_default();
        let mut floats = list("values");
        if let Some(value) = series.get("value") {
            order.push(number(&value[1]));
            floats.push(value.clone());
        }
        let mut histograms = list("histograms");
        histograms.extend(series.get("histogram").cloned());
        points.extend(floats.iter().map(|at| (time(&at[0]), Point::Float(number(&at[1])))));
        points.extend(histograms.iter().map(|at| (time(&at[0]), histogram(&at[1]))));
    }
    NormalizedResult { kind, by_labels, order }
}

fn from_distribution(distribution: &Distribution) -> Point {
    let buckets = distribution.buckets().iter();
    let buckets = buckets.map(|bucket| [bucket.lower, bucket.upper, bucket.count]).collect();
    Point::Histogram(distribution.count(), distribution.sum(), buckets)
}

fn from_evaluator(result: Answer) -> NormalizedResult {
    let mut by_labels = SeriesMap::new();
    let mut order = Vec::new();
    let key = |labels: &tachometer::query::Labels| {
        serde_json::to_string(&labels.iter().collect::<BTreeMap<_, _>>()).unwrap()
    };
    let kind = match result {
        Answer::Scalar { time_ms, value } => {
            by_labels.entry(String::new()).or_default().insert(time_ms, Point::Float(value));
            "scalar"
        }
        Answer::Text { value, .. } => {
            by_labels.insert(value, BTreeMap::new());
            "string"
        }
        Answer::Vector(samples) => {
            for sample in samples {
                order.extend(sample.value.as_float());
                let point = match &sample.value {
                    Sample::Float(value) => Point::Float(*value),
                    Sample::Histogram(histogram) => from_distribution(histogram),
                };
                let before =
                    by_labels.entry(key(&sample.labels)).or_default().insert(sample.time_ms, point);
                assert!(before.is_none(), "{} occurs twice", sample.labels);
            }
            "vector"
        }
        Answer::Matrix(ranges) => {
            assert!(ranges.is_sorted_by(|a, b| a.labels < b.labels));
            for range in ranges {
                let points = by_labels.entry(key(&range.labels)).or_default();
                points
                    .extend(range.floats.iter().map(|(time, value)| (*time, Point::Float(*value))));
                points
                    .extend(range.histograms.iter().map(|(time, h)| (*time, from_distribution(h))));
            }
            "matrix"
        }
    };
    NormalizedResult { kind, by_labels, order }
}

/// Returns `true` if two numbers are equal up to a relative error of 1e-9. An absolute error of
/// 1e-12 covers sums that cancel out and leave only rounding error.
pub fn is_near(a: f64, b: f64) -> bool {
    let allowed = (1e-9 * a.abs().max(b.abs())).max(1e-12);
    (a.is_nan() && b.is_nan()) || a == b || (a - b).abs() <= allowed
}

fn is_same_point(a: &Point, b: &Point) -> bool {
    match (a, b) {
        (Point::Float(a), Point::Float(b)) => is_near(*a, *b),
        (Point::Histogram(count, sum, buckets), Point::Histogram(c, s, others)) => {
            let pairs = || buckets.iter().zip(others);
            is_near(*count, *c)
                && is_near(*sum, *s)
                && buckets.len() == others.len()
                && pairs().all(|(a, b)| (0..3).all(|index| is_near(a[index], b[index])))
        }
        _ => false,
    }
}

/// Describes the first difference between the evaluator's result (`ours`) and that of Prometheus
/// (`theirs`). The order of the values only matters if `is_ordered` is set.
fn difference(
    ours: &NormalizedResult,
    theirs: &NormalizedResult,
    is_ordered: bool,
) -> Option<String> {
    if ours.kind != theirs.kind {
        return Some(format!("a {}, not a {}", ours.kind, theirs.kind));
    }
    for (labels, points) in &theirs.by_labels {
        let Some(evaluated) = ours.by_labels.get(labels) else {
            return Some(format!("{labels} is missing"));
        };
        for (time, point) in points {
            match evaluated.get(time) {
                Some(other) if is_same_point(other, point) => {}
                other => return Some(format!("{labels} at {time}: {other:?}, not {point:?}")),
            }
        }
        if let Some((time, point)) = evaluated.iter().find(|(time, _)| !points.contains_key(time)) {
            return Some(format!("{labels} at {time}: {point:?} is unexpected"));
        }
    }
    if let Some(labels) =
        ours.by_labels.keys().find(|labels| !theirs.by_labels.contains_key(*labels))
    {
        return Some(format!("{labels} is unexpected"));
    }
    let is_same_order = ours.order.iter().zip(&theirs.order).all(|(a, b)| is_near(*a, *b));
    (is_ordered && !is_same_order)
        .then(|| format!("order {:?}, not {:?}", ours.order, theirs.order))
}

/// The outcome of a comparison in which both sides agree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Agreement {
    /// Both returned the same points.
    Points,
    /// Both returned an empty result.
    Empty,
    /// Both returned an error.
    Error,
}

/// Runs a query on the evaluator and on Prometheus, and compares the results.
pub fn compare(
    connection: &mut Connection,
    memory: &MemorySource,
    text: &str,
    when: QueryTime,
) -> Result<Agreement, String> {
    let seconds = |ms: i64| format!("{}.{:03}", ms.div_euclid(1000), ms.rem_euclid(1000));
    // The server is Prometheus 2, so turn `left_open` off to select that dialect.
    let settings = Settings { left_open: false, ..Settings::default() };
    let evaluated = Query::parse(text).and_then(|query| match when {
        QueryTime::At(time) => query.instant(memory, time, &settings),
        QueryTime::Range(from, to, step) => query.range(memory, (from, to), step, &settings),
    });
    let query_param = ("query", text.to_owned());
    let reference = match when {
        QueryTime::At(time) => {
            connection.query("/api/v1/query", &[query_param, ("time", seconds(time))])
        }
        QueryTime::Range(from, to, step) => {
            let times = [("start", seconds(from)), ("end", seconds(to)), ("step", seconds(step))];
            let [start, end, step] = times;
            connection.query("/api/v1/query_range", &[query_param, start, end, step])
        }
    };
    match (evaluated, reference) {
        (Ok(evaluated), Ok(reference)) => {
            let (evaluated, reference) = (from_evaluator(evaluated), from_prometheus(&reference));
            let is_ordered = ["sort", "topk", "bottomk"].iter().any(|name| text.starts_with(name));
            match difference(&evaluated, &reference, is_ordered) {
                None if reference.by_labels.is_empty() => Ok(Agreement::Empty),
                None => Ok(Agreement::Points),
                Some(difference) => Err(difference),
            }
        }
        (Err(_), Err(_)) => Ok(Agreement::Error),
        (Ok(_), Err(error)) => Err(format!("an answer, not the error {error}")),
        (Err(error), Ok(reference)) => Err(format!("the error {error}, not {reference}")),
    }
}
