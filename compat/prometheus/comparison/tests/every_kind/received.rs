//! Converts the decoded points of each format to samples, and checks the types that it declares.

use crate::catalogue::{Kind, Metric};
use crate::samples::{Part, Samples, identify};
use test_support::decode::{Field, Point, Type};

/// Converts points to samples, and asserts that `is_well_typed` accepts each of them.
fn collect(points: &[Point], is_well_typed: impl Fn(Metric, Part, &Point) -> bool) -> Samples {
    let mut samples = Samples::default();
    for point in points.iter().filter(|point| point.field != Field::Metadata) {
        let Some((series, part)) = identify(&point.name, &point.labels) else { continue };
        let part = Part::of_field(point.field).unwrap_or(part);
        assert!(is_well_typed(series.0, part, point), "{:?} has {point:?}", series.0);
        if point.is_ended {
            samples.ended.insert(series);
        } else {
            samples.add(series, part, point.value);
        }
    }
    samples
}

/// The type of a metric in a format that has one for each kind.
fn exact_type(kind: Kind) -> Type {
    match kind {
        Kind::Counter | Kind::FloatCounter => Type::Counter,
        Kind::UpDownCounter => Type::UpDownCounter,
        Kind::Gauge | Kind::IntGauge => Type::Gauge,
        Kind::Hdr => Type::Exponential,
        Kind::Explicit => Type::Histogram,
        Kind::Summary => Type::Summary,
    }
}

fn text_type(kind: Kind) -> Type {
    match kind {
        Kind::UpDownCounter => Type::Gauge,
        Kind::Hdr => Type::Histogram,
        _ => exact_type(kind),
    }
}

fn is_integer(kind: Kind) -> bool {
    matches!(kind, Kind::Counter | Kind::UpDownCounter)
}

pub fn untyped(points: &[Point]) -> Samples {
    collect(points, |_, _, _| true)
}

pub fn text(points: &[Point]) -> Samples {
    collect(points, |metric, _, point| point.kind == text_type(metric.kind))
}

/// OpenMetrics forbids negative numbers and NaN in a histogram or summary. A metric that has such a
/// number must be declared with another type.
pub fn openmetrics(points: &[Point]) -> Samples {
    let is_forbidden = |part, value: f64| match part {
        Part::Bucket(bound) => bound < 0,
        Part::Quantile(_) => value < 0.0,
        Part::Sum => value.is_nan() || value < 0.0,
        _ => false,
    };
    let values = untyped(points).values.into_iter();
    let forbidden = values.filter(|((_, part), value)| is_forbidden(*part, *value));
    let retyped = Vec::from_iter(forbidden.map(|(((metric, _), _), _)| metric));
    collect(points, |metric, _, point| {
        (point.kind == text_type(metric.kind)) != retyped.contains(&metric)
    })
}

pub fn protobuf(points: &[Point]) -> Samples {
    collect(points, |metric, _, point| match metric.kind {
        Kind::Hdr => point.kind == Type::Exponential,
        kind => point.kind == text_type(kind),
    })
}

/// Only an HDR histogram has native buckets, and only they need a message with several fields.
pub fn remote_write(points: &[Point]) -> Samples {
    collect(points, |metric, _, point| {
        point.is_ended
            || point.field == Field::Value
            || (metric.kind, point.kind) == (Kind::Hdr, Type::Exponential)
    })
}

pub fn otlp(points: &[Point]) -> Samples {
    collect(points, |metric, _, point| {
        (point.name.as_str(), point.kind) == (metric.name, exact_type(metric.kind))
            && (point.is_ended || point.is_integer == is_integer(metric.kind))
    })
}

/// JSON has no type for a summary, whose parts are integer counters and gauges.
pub fn json(points: &[Point]) -> Samples {
    collect(points, |metric, _, point| match (metric.kind, (point.kind, point.is_integer)) {
        (Kind::Summary, sent) => matches!(sent, (Type::Counter, true) | (Type::Gauge, _)),
        (kind, sent) => sent == (exact_type(kind), is_integer(kind)),
    })
}

/// InfluxDB rejects a field whose type changes, so exactly the integer fields must be marked.
pub fn influx(points: &[Point]) -> Samples {
    collect(points, |metric, part, point| {
        point.is_integer
            == (is_integer(metric.kind) || matches!(part, Part::Count | Part::Bucket(_)))
    })
}

/// From the histogram lines of DogStatsD, this reads only the count of each HDR histogram.
pub fn statsd(points: &[Point]) -> Samples {
    let mut samples = Samples::default();
    for point in points {
        let Some((series, part)) = identify(&point.name, &point.labels) else { continue };
        match (point.kind, series.0.kind) {
            // In StatsD, a gauge value with a sign is added to the previous value.
            (Type::Gauge, _) if point.value.is_sign_negative() => {
                *samples.values.get_mut(&(series, part)).unwrap() += point.value
            }
            (Type::Counter | Type::Gauge, _) => samples.add(series, part, point.value),
            // A line with the sample rate `@0.25` stands for four values.
            (Type::Histogram, Kind::Hdr) => {
                *samples.values.entry((series, Part::Count)).or_default() +=
                    point.rate.recip().round();
            }
            (Type::Histogram, Kind::Explicit) => {}
            _ => panic!("{point:?}"),
        }
    }
    samples
}
