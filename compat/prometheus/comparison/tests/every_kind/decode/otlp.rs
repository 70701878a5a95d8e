//! Decodes OTLP, as protobuf and as JSON.

use crate::catalogue::{Kind, Series};
use crate::samples::{Part, Samples, identify};
use serde_json::Value as Json;
use tachometer::OtlpEncoder;

/// The flag `DATA_POINT_FLAGS_NO_RECORDED_VALUE`, which marks a series as ended.
const ENDED: u64 = 1;

pub fn otlp(content_type: &str, body: &[u8]) -> Samples {
    let request: Json = match content_type {
        OtlpEncoder::JSON => serde_json::from_slice(body).unwrap(),
        _ => serde_json::to_value(test_support::otlp::oracle::decode(content_type, body)).unwrap(),
    };
    let mut samples = Samples::default();
    let scopes =
        list(&request["resourceMetrics"]).flat_map(|resource| list(&resource["scopeMetrics"]));
    for metric in scopes.flat_map(|scope| list(&scope["metrics"])) {
        let name = metric["name"].as_str().unwrap();
        let Some((catalogue_entry, "")) = crate::catalogue::split_name(name) else {
            assert!(name.starts_with("tachometer_"), "{name} is not a whole metric");
            continue;
        };
        let data = &metric[match catalogue_entry.kind {
            Kind::Counter | Kind::FloatCounter | Kind::UpDownCounter => "sum",
            Kind::Gauge | Kind::IntGauge => "gauge",
            Kind::Hdr => "exponentialHistogram",
            Kind::Explicit => "histogram",
            Kind::Summary => "summary",
        }];
        assert!(data.is_object(), "{name} has another type: {metric}");
        assert_eq!(
            data["isMonotonic"] == true,
            catalogue_entry.kind.prometheus_type() == "counter"
        );
        for point in list(&data["dataPoints"]) {
            let labels = list(&point["attributes"]).map(|attribute| {
                (
                    attribute["key"].as_str().unwrap(),
                    attribute["value"]["stringValue"].as_str().unwrap(),
                )
            });
            let (series, _) = identify(name, labels).unwrap();
            if point["flags"] == ENDED {
                samples.ended.insert(series);
            } else {
                add_point(&mut samples, series, point);
            }
        }
    }
    samples
}

fn add_point(samples: &mut Samples, series: Series, point: &Json) {
    let kind = series.0.kind;
    let fields: &[_] = match kind {
        Kind::Counter | Kind::UpDownCounter => &[("asInt", Part::Value)],
        Kind::FloatCounter | Kind::Gauge | Kind::IntGauge => &[("asDouble", Part::Value)],
        Kind::Hdr | Kind::Explicit | Kind::Summary => &[("count", Part::Count), ("sum", Part::Sum)],
    };
    for (field, part) in fields {
        samples.add(series, *part, number(&point[field]));
    }
    for (field, part) in [("min", Part::Min), ("max", Part::Max)] {
        if !point[field].is_null() {
            samples.add(series, part, number(&point[field]));
        }
    }
    for entry in list(&point["quantileValues"]) {
        samples.add(series, Part::quantile(number(&entry["quantile"])), number(&entry["value"]));
    }
    let bounds = list(&point["explicitBounds"]).map(number).chain([f64::INFINITY]);
    let mut cumulative = 0.0;
    for (bound, count) in bounds.zip(list(&point["bucketCounts"])) {
        cumulative += number(count);
        samples.add(series, Part::bucket(bound), cumulative);
    }
    if kind == Kind::Hdr {
        let counts = list(&point["positive"]["bucketCounts"]).chain(point.get("zeroCount"));
        let total: f64 = counts.map(number).sum();
        assert_eq!(total, number(&point["count"]), "the values in the buckets of {series:?}");
    }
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
