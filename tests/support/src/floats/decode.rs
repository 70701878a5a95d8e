//! Decodes each export format into the samples that Prometheus would store. Label values are not
//! unescaped, because the tests use none that need escaping.

use super::{SampleId, sample_id};
use crate::protobuf;
use serde_json::Value as Json;
use tachometer::{JsonSnapshot, JsonValue, OtlpEncoder, RemoteWriteVersion};

/// What a format sends for one sample.
#[derive(Clone, Copy, Debug)]
pub(super) enum Point {
    Value(f64),
    /// A marker that the series has ended.
    Ended,
}

type Points = Vec<(SampleId, Point)>;

fn lines(encoded: &[u8]) -> std::str::Lines<'_> {
    std::str::from_utf8(encoded).unwrap().lines()
}

/// Parses a number, ignoring the `i` suffix of an InfluxDB integer.
fn parse_point(text: &str) -> Point {
    Point::Value(text.trim_end_matches('i').parse().unwrap())
}

/// Builds the [`SampleId`] of a sample of `metric` from its `labels`.
fn id_from_labels<'a>(
    metric: &str,
    labels: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> SampleId {
    let (mut key, mut bound) = ("", None);
    for (label, value) in labels {
        match (label, value.trim_matches('"')) {
            ("key", value) => key = value,
            ("le" | "quantile", value) => bound = Some(value.parse().unwrap()),
            ("__name__", _) => {}
            other => panic!("{other:?}"),
        }
    }
    sample_id(metric, key, bound)
}

/// Splits text such as `a=1,b=2` into pairs. In that example, `separator` is `,` and `assignment`
/// is `=`.
fn pairs(text: &str, separator: char, assignment: char) -> impl Iterator<Item = (&str, &str)> {
    text.split(separator).map(move |pair| pair.split_once(assignment).unwrap())
}

fn borrowed(labels: &[(String, String)]) -> impl Iterator<Item = (&str, &str)> {
    labels.iter().map(|(label, value)| (label.as_str(), value.as_str()))
}

/// Converts one statistic of a series, such as `count` or `le_0.5`, to Prometheus samples. The
/// quantiles `p50` to `p999` have no equivalent, and are dropped.
fn statistic_points((metric, key, bound): SampleId, statistic: &str, point: Point) -> Points {
    let part = |suffix: &str, bound| (sample_id(&format!("{metric}_{suffix}"), &key, bound), point);
    match (statistic, statistic.strip_prefix("le_")) {
        (_, Some(bound)) => vec![part("bucket", Some(bound.parse().unwrap()))],
        ("value", _) => vec![((metric, key, bound), point)],
        ("count", _) => vec![part("count", None), part("bucket", Some(f64::INFINITY))],
        ("sum" | "min" | "max", _) => vec![part(statistic, None)],
        ("p50" | "p90" | "p99" | "p999", _) => Vec::new(),
        _ => panic!("{statistic}"),
    }
}

/// The samples of a histogram. `buckets` has each upper bound with its cumulative count.
fn histogram(series: &SampleId, buckets: &[(f64, u64)], count: u64, sum: f64) -> Points {
    let buckets = buckets.iter().map(|(bound, count)| (format!("le_{bound}"), *count as f64));
    let all = buckets.chain([("count".to_owned(), count as f64), ("sum".to_owned(), sum)]);
    all.flat_map(|(part, value)| statistic_points(series.clone(), &part, Point::Value(value)))
        .collect()
}

/// The samples of a summary. `quantiles` has each quantile with its value.
fn summary((metric, key, _): &SampleId, quantiles: &[(f64, f64)], count: u64, sum: f64) -> Points {
    let totals = [("count", count as f64), ("sum", sum)];
    let totals =
        totals.map(|(part, value)| (sample_id(&format!("{metric}_{part}"), key, None), value));
    let quantiles = quantiles.iter().map(|(q, value)| (sample_id(metric, key, Some(*q)), *value));
    quantiles.chain(totals).map(|(name, value)| (name, Point::Value(value))).collect()
}

pub(super) fn text(encoded: &[u8]) -> Points {
    let samples =
        lines(encoded).filter(|line| !line.starts_with('#') && !line.contains("_created"));
    let sample = |line: &str| {
        let (metric, rest) = line.split_once('{').unwrap();
        let (labels, number) = rest.split_once("} ").unwrap();
        (id_from_labels(metric, pairs(labels, ',', '=')), parse_point(number))
    };
    samples.map(sample).collect()
}

pub(super) fn protobuf(encoded: &[u8]) -> Points {
    let mut points = Points::new();
    for family in protobuf::families(encoded).unwrap() {
        for metric in family.metrics {
            let series = id_from_labels(&family.name, borrowed(&metric.labels));
            // The metric types are 0 for a counter, 2 for a summary and 4 for a histogram.
            points.extend(match (family.kind, metric.histogram, metric.summary) {
                (0, None, None) => vec![(series, Point::Value(metric.counter.unwrap()))],
                (2, None, Some(item)) => summary(&series, &item.quantiles, item.count, item.sum),
                (4, Some(item), None) => {
                    assert_eq!((item.schema, item.zero_threshold, item.native.len()), (0, 0.0, 0));
                    histogram(&series, &item.classic, item.count, item.sum)
                }
                other => panic!("{other:?}"),
            });
        }
    }
    points
}

pub(super) fn remote_write(version: RemoteWriteVersion, message: &[u8]) -> Points {
    // The NaN with which Prometheus marks the end of a series.
    const STALE: u64 = 0x7ff0_0000_0000_0002;
    let request = match version {
        RemoteWriteVersion::V1 => protobuf::request_v1(message).unwrap(),
        RemoteWriteVersion::V2 => protobuf::request_v2(message).unwrap(),
    };
    // The metadata types are 1 for a counter, 3 for a histogram and 5 for a summary.
    let types = [("spent_total", 1), ("size", 3), ("wait", 5)];
    for (metric, kind, ..) in &request.metadata {
        assert!(types.contains(&(metric.as_str(), *kind)), "{metric} has the type {kind}");
    }
    let sample = |series: &protobuf::Series| {
        let ([(value, ..)], []) = (&series.samples[..], &series.histograms[..]) else {
            panic!("{series:?}")
        };
        let expected = types.iter().find(|item| series.name().starts_with(item.0)).unwrap().1;
        assert!(series.metadata.as_ref().is_none_or(|item| item.0 == expected), "{series:?}");
        let point = if value.to_bits() == STALE { Point::Ended } else { Point::Value(*value) };
        (id_from_labels(series.name(), borrowed(&series.labels)), point)
    };
    request.series.iter().map(sample).collect()
}

pub(super) fn otlp(content_type: &str, body: &[u8]) -> Points {
    let request: Json = match content_type {
        OtlpEncoder::JSON => serde_json::from_slice(body).unwrap(),
        _ => serde_json::to_value(crate::otlp::oracle::decode(content_type, body)).unwrap(),
    };
    fn list<'a>(object: &'a Json, key: &str) -> impl Iterator<Item = &'a Json> + use<'a> {
        object[key].as_array().into_iter().flatten()
    }
    let number =
        |json: &Json| json.as_f64().unwrap_or_else(|| json.as_str().unwrap().parse().unwrap());
    let scopes = list(&request, "resourceMetrics").flat_map(|item| list(item, "scopeMetrics"));
    let mut all = Points::new();
    for metric in scopes.flat_map(|scope| list(scope, "metrics")) {
        assert_eq!(metric["unit"].as_str().unwrap_or(""), "");
        let metric_name = metric["name"].as_str().unwrap();
        let data_field = match metric_name {
            "spent_total" => "sum",
            "size" => "histogram",
            "wait" => "summary",
            other => panic!("{other}"),
        };
        assert_eq!(metric[data_field]["isMonotonic"] == true, data_field == "sum");
        for point in list(&metric[data_field], "dataPoints") {
            let key = point["attributes"][0]["value"]["stringValue"].as_str().unwrap();
            let series = sample_id(metric_name, key, None);
            // Flag 1 means that the point has no recorded value, which marks the end of the series.
            let has_ended = point["flags"] == 1;
            // Returns the count and the sum.
            let totals = || (number(&point["count"]) as u64, number(&point["sum"]));
            let mut points = match data_field {
                "sum" if has_ended => vec![(series.clone(), Point::Ended)],
                "sum" => vec![(series.clone(), Point::Value(number(&point["asDouble"])))],
                "summary" => {
                    let pair = |item: &Json| (number(&item["quantile"]), number(&item["value"]));
                    let quantiles = Vec::from_iter(list(point, "quantileValues").map(pair));
                    summary(&series, &quantiles, totals().0, totals().1)
                }
                _ => {
                    let mut cumulative = 0;
                    let counts = Vec::from_iter(list(point, "bucketCounts").map(|count| {
                        cumulative += number(count) as u64;
                        cumulative
                    }));
                    let bounds = Vec::from_iter(list(point, "explicitBounds").map(number));
                    assert_eq!((counts.len(), cumulative), (bounds.len() + 1, totals().0));
                    let buckets = Vec::from_iter(bounds.into_iter().zip(counts));
                    histogram(&series, &buckets, totals().0, totals().1)
                }
            };
            for extreme in ["min", "max"].into_iter().filter(|item| !point[item].is_null()) {
                let value = Point::Value(number(&point[extreme]));
                points.extend(statistic_points(series.clone(), extreme, value));
            }
            let mark = |(name, point)| (name, if has_ended { Point::Ended } else { point });
            all.extend(points.into_iter().map(mark));
        }
    }
    all
}

/// Decodes the counters and ignores all other types.
pub(super) fn statsd(encoded: &[u8]) -> Points {
    let counter = |line: &str| {
        let (path, rest) = line.split_once(':').unwrap();
        let (number, tags) = rest.split_once("|c")?;
        let series = match tags.strip_prefix("|#") {
            Some(tags) => id_from_labels(path, pairs(tags, ',', ':')),
            None => {
                // Plain StatsD has no tags, so the labels are in the path, as in
                // `size_bucket.key.k0.le.0_5`.
                let parts = Vec::from_iter(path.split('.'));
                let bound = parts.get(4).map(|item| item.replace("_Inf", "Inf").replace('_', "."));
                sample_id(parts[0], parts[2], bound.map(|bound| bound.parse().unwrap()))
            }
        };
        Some((series, parse_point(number)))
    };
    lines(encoded).filter_map(counter).collect()
}

pub(super) fn graphite(encoded: &[u8]) -> Points {
    let line = |line: &str| {
        let [path, number, _] = Vec::from_iter(line.split(' '))[..] else { panic!("{line}") };
        let (metric, tags) = path.split_once(';').unwrap();
        let (metric, part) = metric.split_once('.').unwrap_or((metric, "value"));
        let (metric, key, bound) = id_from_labels(metric, pairs(tags, ';', '='));
        match part {
            "bucket" | "count" => {
                vec![((format!("{metric}_{part}"), key, bound), parse_point(number))]
            }
            _ => statistic_points((metric, key, bound), part, parse_point(number)),
        }
    };
    lines(encoded).flat_map(line).collect()
}

pub(super) fn influx(encoded: &[u8]) -> Points {
    let line = |line: &str| {
        let [series, fields, _] = Vec::from_iter(line.split(' '))[..] else { panic!("{line}") };
        let (metric, tags) = series.split_once(',').unwrap();
        // InfluxDB rejects a field whose type changes.
        assert!(metric != "spent_total" || !fields.ends_with('i'), "{line}");
        let series = id_from_labels(metric, pairs(tags, ',', '='));
        let field = |(field, number)| statistic_points(series.clone(), field, parse_point(number));
        Vec::from_iter(pairs(fields, ',', '=').flat_map(field))
    };
    lines(encoded).flat_map(line).collect()
}

pub(super) fn csv(encoded: &[u8]) -> Points {
    let row = |row: &str| {
        let (head, rest) = row.split_once(",\"").unwrap();
        let (labels, rest) = rest.rsplit_once("\",").unwrap();
        let (part, number) = rest.split_once(',').unwrap();
        let series = id_from_labels(head.split(',').nth(1).unwrap(), pairs(labels, ',', '='));
        statistic_points(series, part, parse_point(number))
    };
    lines(encoded).skip(1).flat_map(row).collect()
}

pub(super) fn json(encoded: &[u8]) -> Points {
    let mut points = Points::new();
    for family in JsonSnapshot::parse(encoded).unwrap().families {
        for entry in family.series {
            let series = id_from_labels(&family.name, borrowed(&entry.labels));
            match entry.value {
                JsonValue::Counter(count) => points.push((series, Point::Value(count as f64))),
                JsonValue::FloatCounter(value) | JsonValue::Gauge(value) => {
                    points.push((series, Point::Value(value)));
                }
                JsonValue::Histogram(values) => {
                    let item = values.explicit().unwrap();
                    let counts = item.cumulative().iter().copied();
                    let buckets = Vec::from_iter(item.bounds().iter().copied().zip(counts));
                    points.extend(histogram(&series, &buckets, item.count(), item.sum()));
                    let exported = |value: u64| value as f64 / values.unit().divisor() as f64;
                    for (part, value) in [("min", values.min()), ("max", values.max())] {
                        let point = value.map(|value| Point::Value(exported(value)));
                        points.extend(
                            point
                                .into_iter()
                                .flat_map(|item| statistic_points(series.clone(), part, item)),
                        );
                    }
                }
                other => panic!("{other:?}"),
            }
        }
    }
    points
}
