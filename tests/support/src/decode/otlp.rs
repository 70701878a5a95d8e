//! Decodes OTLP, as protobuf and as JSON.

use super::{Field, Point, Type};
use serde_json::Value as Json;
use tachometer::OtlpEncoder;

/// The flag `DATA_POINT_FLAGS_NO_RECORDED_VALUE`, which marks a series as ended.
const ENDED: u64 = 1;

/// The field that holds the data of each type.
const TYPES: [(&str, Type); 5] = [
    ("sum", Type::UpDownCounter),
    ("gauge", Type::Gauge),
    ("histogram", Type::Histogram),
    ("exponentialHistogram", Type::Exponential),
    ("summary", Type::Summary),
];

pub fn otlp(content_type: &str, body: &[u8]) -> Vec<Point> {
    let request: Json = match content_type {
        OtlpEncoder::JSON => serde_json::from_slice(body).unwrap(),
        _ => serde_json::to_value(crate::otlp::oracle::decode(content_type, body)).unwrap(),
    };
    let text = |json: &Json| json.as_str().unwrap().to_owned();
    let mut points = Vec::new();
    let scopes =
        list(&request["resourceMetrics"]).flat_map(|resource| list(&resource["scopeMetrics"]));
    for metric in scopes.flat_map(|scope| list(&scope["metrics"])) {
        let (key, kind) = TYPES.into_iter().find(|(key, _)| metric[key].is_object()).unwrap();
        let is_monotonic = metric[key]["isMonotonic"] == true;
        assert!(!is_monotonic || key == "sum", "{metric}");
        let kind = if is_monotonic { Type::Counter } else { kind };
        for point in list(&metric[key]["dataPoints"]) {
            let labels = list(&point["attributes"])
                .map(|label| (text(&label["key"]), text(&label["value"]["stringValue"])));
            let series = Point {
                is_ended: point["flags"] == ENDED,
                is_integer: point.get("asInt").is_some(),
                unit: metric.get("unit").map(text).unwrap_or_default(),
                ..Point::new(&text(&metric["name"]), labels.collect(), kind)
            };
            points.extend(fields(&series, point).into_iter().map(|field| series.with(field)));
        }
    }
    points
}

fn fields(series: &Point, point: &Json) -> Vec<(Field, f64)> {
    if matches!(series.kind, Type::Counter | Type::UpDownCounter | Type::Gauge) {
        return vec![(Field::Value, number(point.get("asInt").unwrap_or(&point["asDouble"])))];
    }
    let count = number(&point["count"]);
    let mut fields = vec![(Field::Count, count), (Field::Sum, number(&point["sum"]))];
    for (key, field) in [("min", Field::Min), ("max", Field::Max)] {
        if !point[key].is_null() {
            fields.push((field, number(&point[key])));
        }
    }
    for entry in list(&point["quantileValues"]) {
        fields.push((Field::Quantile(number(&entry["quantile"])), number(&entry["value"])));
    }
    if series.kind == Type::Histogram {
        let bounds = list(&point["explicitBounds"]).map(number).chain([f64::INFINITY]);
        let (bounds, mut cumulative) = (Vec::from_iter(bounds), 0.0);
        assert_eq!(list(&point["bucketCounts"]).count(), bounds.len(), "{point}");
        for (bound, in_bucket) in bounds.into_iter().zip(list(&point["bucketCounts"])) {
            cumulative += number(in_bucket);
            fields.push((Field::Bucket(bound), cumulative));
        }
        assert_eq!(cumulative, count, "the values in the buckets of {point}");
    } else if series.kind == Type::Exponential && !series.is_ended {
        let counts = list(&point["positive"]["bucketCounts"]).chain(point.get("zeroCount"));
        assert_eq!(counts.map(number).sum::<f64>(), count, "the values in the buckets of {point}");
    }
    fields
}

/// Returns the elements of an array, or nothing if the field is missing.
fn list(json: &Json) -> impl Iterator<Item = &Json> {
    json.as_array().into_iter().flatten()
}

/// Parses a number. Null means NaN, because `serde_json` serializes a decoded NaN as null.
fn number(json: &Json) -> f64 {
    match json {
        Json::Null => f64::NAN,
        Json::String(text) => text.parse().unwrap(),
        _ => json.as_f64().unwrap(),
    }
}
