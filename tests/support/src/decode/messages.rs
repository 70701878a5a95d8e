//! Decodes Prometheus protobuf, remote write and JSON.

use super::{Field, Point, QUANTILES, Type, totals};
use crate::protobuf::{self, Histogram};
use tachometer::{HistogramSnapshot, JsonSnapshot, JsonValue, RemoteWriteVersion};

/// The NaN with which Prometheus marks the end of a series.
const STALE_BITS: u64 = 0x7ff0_0000_0000_0002;

pub fn protobuf(body: &[u8]) -> Vec<Point> {
    let mut points = Vec::new();
    for family in protobuf::families(body).unwrap() {
        for metric in family.metrics {
            let scalar = |value| vec![(Field::Value, value)];
            // The numbers are those of the protobuf enum `MetricType`.
            let (kind, fields) =
                match (family.kind, metric.counter, metric.gauge, metric.summary, metric.histogram)
                {
                    (0, Some(value), None, None, None) => (Type::Counter, scalar(value)),
                    (1, None, Some(value), None, None) => (Type::Gauge, scalar(value)),
                    (2, None, None, Some(summary), None) => {
                        let mut fields = totals(summary.count, summary.sum);
                        let quantiles = summary.quantiles.iter();
                        fields.extend(quantiles.map(|&(q, value)| (Field::Quantile(q), value)));
                        (Type::Summary, fields)
                    }
                    (4, None, None, None, Some(histogram)) => histogram_message(&histogram),
                    other => panic!("{} is {other:?}", family.name),
                };
            let series = Point::new(&family.name, metric.labels, kind);
            points.extend(fields.into_iter().map(|field| series.with(field)));
        }
    }
    points
}

pub fn remote_write(version: RemoteWriteVersion, message: &[u8]) -> Vec<Point> {
    let request = match version {
        RemoteWriteVersion::V1 => protobuf::request_v1(message).unwrap(),
        RemoteWriteVersion::V2 => protobuf::request_v2(message).unwrap(),
    };
    let declared_type = |number| match number {
        1 => Type::Counter,
        2 => Type::Gauge,
        3 => Type::Histogram,
        5 => Type::Summary,
        _ => panic!("the type {number}"),
    };
    let mut points = Vec::from_iter(request.metadata.iter().map(|(name, number, ..)| Point {
        field: Field::Metadata,
        ..Point::new(name, Vec::new(), declared_type(*number))
    }));
    for sent in request.series {
        let ((kind, fields), marker) = match (&sent.samples[..], &sent.histograms[..]) {
            ([(value, ..)], []) => {
                let kind = sent.metadata.as_ref().map_or(Type::Unknown, |it| declared_type(it.0));
                ((kind, vec![(Field::Value, *value)]), *value)
            }
            ([], [histogram]) => (histogram_message(histogram), histogram.sum),
            _ => panic!("{sent:?}"),
        };
        let labels = sent.labels.iter().filter(|label| label.0 != "__name__").cloned().collect();
        let is_ended = marker.to_bits() == STALE_BITS;
        let series = Point { is_ended, ..Point::new(sent.name(), labels, kind) };
        points.extend(fields.into_iter().map(|field| series.with(field)));
    }
    points
}

fn histogram_message(histogram: &Histogram) -> (Type, Vec<(Field, f64)>) {
    let Histogram { count, sum, schema, zero_threshold, zero_count, native, classic, .. } =
        histogram;
    let mut fields = totals(*count, *sum);
    fields.extend(classic.iter().map(|&(bound, count)| (Field::Bucket(bound), count as f64)));
    if (*schema, *zero_threshold, *zero_count, native.len()) == (0, 0.0, 0, 0) {
        return (Type::Histogram, fields);
    }
    let in_buckets = zero_count + native.iter().map(|bucket| bucket.1).sum::<u64>();
    assert_eq!(in_buckets, *count, "the values in the native buckets of {histogram:?}");
    (Type::Exponential, fields)
}

pub fn json(body: &[u8]) -> Vec<Point> {
    let mut points = Vec::new();
    for family in JsonSnapshot::parse(body).unwrap().families {
        for parsed in family.series {
            let scalar = |value| vec![(Field::Value, value)];
            let (kind, is_integer, fields) = match parsed.value {
                JsonValue::Counter(value) => (Type::Counter, true, scalar(value as f64)),
                JsonValue::FloatCounter(value) => (Type::Counter, false, scalar(value)),
                JsonValue::UpDownCounter(value) => {
                    (Type::UpDownCounter, true, scalar(value as f64))
                }
                JsonValue::Gauge(value) => (Type::Gauge, false, scalar(value)),
                JsonValue::Histogram(values) => {
                    let kind = values.explicit().map_or(Type::Exponential, |_| Type::Histogram);
                    (kind, false, histogram_fields(&values))
                }
                other => panic!("{other:?}"),
            };
            let series = Point { is_integer, ..Point::new(&family.name, parsed.labels, kind) };
            points.extend(fields.into_iter().map(|field| series.with(field)));
        }
    }
    points
}

/// Returns the totals, explicit buckets, extremes and quantiles of a histogram, in its exported
/// unit. Without extremes the quantiles are only estimates, and are left out.
pub fn histogram_fields(histogram: &HistogramSnapshot) -> Vec<(Field, f64)> {
    let mut fields = totals(histogram.count(), histogram.sum_exported());
    if let Some(explicit) = histogram.explicit() {
        let buckets = explicit.bounds().iter().zip(explicit.cumulative());
        fields.extend(buckets.map(|(&bound, &count)| (Field::Bucket(bound), count as f64)));
    }
    let mut values = vec![(Field::Min, histogram.min()), (Field::Max, histogram.max())];
    if values.iter().all(|(_, value)| value.is_some()) {
        values.extend(QUANTILES.map(|(_, q)| (Field::Quantile(q), histogram.quantile(q))));
    }
    let divisor = histogram.unit().divisor() as f64;
    let exported = |(field, value): (_, Option<u64>)| Some((field, value? as f64 / divisor));
    fields.extend(values.into_iter().filter_map(exported));
    fields
}
