//! OTLP metrics as JSON: proto3's mapping with OTLP's exceptions
//! (<https://opentelemetry.io/docs/specs/otlp/#json-protobuf-encoding>).
//!
//! Names are in lowerCamelCase. 64-bit integers are strings, enums are numbers, and trace and span
//! IDs are hexadecimal. Non-finite floats are `"NaN"`, `"Infinity"` and `"-Infinity"`.

use super::buckets::Buckets;
use super::extra::{ExtraMetric, NO_RECORDED_VALUE};
use super::plan::{
    Format, Metric, SummaryMetric, is_monotonic, start_ns, temporality_number, ucum_unit,
};
use super::writer::{ExplicitBuckets, HistogramPoint, Number, NumberPoint, PointBuckets};
use super::{SCOPE_NAME, Settings, Temporality};
use crate::escape::comma_separated;
use crate::exemplars::hex_ids;
use crate::summaries::Scalar;
use crate::{escape, number};
use std::io::Write as _;
use std::ops::Range;
use tachometer_engine::columns::{Layout, SeriesLayout, is_gauge};
use tachometer_engine::naming::Labels;
use tachometer_engine::{Definition, Exemplar, Kind, Snapshot};

/// Writes requests as JSON. Holds the text that stays the same until the set of series changes.
#[derive(Debug, Default)]
pub(super) struct Json {
    /// The prefix of a `ResourceMetrics`, up to its first metric.
    resource_prefix: Vec<u8>,
    /// The constant start of each metric (before its first point) and of each point (up to and
    /// including its attributes).
    metrics: Vec<u8>,
}

impl Format for Json {
    const OPEN: &'static [u8] = b"{\"resourceMetrics\":[";
    const CLOSE: &'static [u8] = b"]}";

    #[inline]
    fn begin_layout(&mut self, settings: &Settings, _: &Layout) {
        self.metrics.clear();
        let out = &mut self.resource_prefix;
        out.clear();
        out.extend_from_slice(b"{\"resource\":{");
        write_attributes(out, &settings.resource);
        out.extend_from_slice(b"},\"scopeMetrics\":[{\"scope\":{");
        write_string_field(out, b"name", SCOPE_NAME);
        out.push(b',');
        write_string_field(out, b"version", env!("CARGO_PKG_VERSION"));
        if !settings.scope.is_empty() {
            out.push(b',');
            write_attributes(out, &settings.scope);
        }
        out.extend_from_slice(b"},\"metrics\":[");
    }

    #[inline]
    fn render_metric(
        &mut self,
        definition: &Definition,
        temporality: Temporality,
        series: &[&SeriesLayout],
        points: &mut Vec<Range<usize>>,
    ) -> Range<usize> {
        let start = self.metrics.len();
        let is_monotonic = is_monotonic(definition, series);
        write_metric_prefix(&mut self.metrics, definition, temporality, is_monotonic);
        let prefix = start..self.metrics.len();
        for series in series {
            let start = self.metrics.len();
            open_point(&mut self.metrics, &series.labels);
            points.push(start..self.metrics.len());
        }
        prefix
    }

    #[inline]
    fn open_resource(&self, out: &mut Vec<u8>) {
        write_separator(out);
        out.extend_from_slice(&self.resource_prefix);
    }

    #[inline]
    fn close_resource(&self, out: &mut Vec<u8>, _: usize) {
        out.extend_from_slice(b"]}]}");
    }

    #[inline]
    fn open_metric(&self, out: &mut Vec<u8>, metric: &Metric) {
        write_separator(out);
        out.extend_from_slice(&self.metrics[metric.rendered_range.clone()]);
    }

    #[inline]
    fn close_metric(&self, out: &mut Vec<u8>, _: &Metric, _: usize) {
        out.extend_from_slice(b"]}}");
    }

    #[inline]
    fn write_number(&self, out: &mut Vec<u8>, _: usize, point: NumberPoint<'_>) {
        write_separator(out);
        out.extend_from_slice(&self.metrics[point.rendered_range.clone()]);
        end_point(out, point.start_ns, point.time_ns, Some(point.number));
    }

    #[inline]
    fn write_histogram(&mut self, out: &mut Vec<u8>, point: &HistogramPoint<'_>) {
        write_separator(out);
        out.extend_from_slice(&self.metrics[point.rendered_range.clone()]);
        write_times(out, Some(point.start_ns), point.time_ns);
        write_quoted_integer(out, b",\"count\":\"", point.count);
        write_float(out, b",\"sum\":", point.sum);
        match point.buckets {
            PointBuckets::Exponential(buckets) => write_exponential(out, buckets),
            PointBuckets::Explicit(buckets) => write_explicit(out, buckets),
        }
        if let Some(exemplars) = point.exemplars() {
            out.extend_from_slice(b",\"exemplars\":[");
            comma_separated(out, exemplars, |out, (time_ns, value, exemplar)| {
                write_exemplar(out, time_ns, value, exemplar);
            });
            out.push(b']');
        }
        if let Some((min, max)) = point.extremes {
            write_float(out, b",\"min\":", min);
            write_float(out, b",\"max\":", max);
        }
        out.push(b'}');
    }

    #[inline]
    fn write_summary(
        &self,
        out: &mut Vec<u8>,
        time_ns: u64,
        metric: &SummaryMetric,
        snapshot: Option<&Snapshot>,
    ) {
        let value = |series: &Scalar| snapshot.map_or(0.0, |snapshot| series.value(snapshot));
        write_separator(out);
        write_metadata(out, &metric.definition);
        out.extend_from_slice(b",\"summary\":{\"dataPoints\":[");
        comma_separated(out, &metric.points, |out, point| {
            open_point(out, point.labels());
            let start_ns = start_ns(&point.count.series, Temporality::Cumulative);
            write_times(out, Some(start_ns.min(time_ns)), time_ns);
            let count = snapshot.map_or(0, |snapshot| point.count(snapshot));
            write_quoted_integer(out, b",\"count\":\"", count);
            write_float(out, b",\"sum\":", value(&point.sum));
            out.extend_from_slice(b",\"quantileValues\":[");
            comma_separated(out, &point.quantiles, |out, (quantile, series)| {
                write_float(out, b"{\"quantile\":", *quantile);
                write_float(out, b",\"value\":", value(series));
                out.push(b'}');
            });
            out.push(b']');
            if snapshot.is_none() {
                write_int32(out, b",\"flags\":", NO_RECORDED_VALUE as i32);
            }
            out.push(b'}');
        });
        out.extend_from_slice(b"]}}");
    }

    #[inline]
    fn write_extra(&self, out: &mut Vec<u8>, time_ns: u64, metric: &ExtraMetric) {
        write_separator(out);
        write_metric_prefix(out, &metric.definition, metric.temporality, metric.is_monotonic);
        comma_separated(out, &metric.points, |out, point| {
            open_point(out, &point.labels);
            // List the buckets of an ended histogram, so that Prometheus marks each one as stale.
            if metric.definition.kind == Kind::FloatHistogram {
                out.extend_from_slice(b"\"count\":\"0\",\"sum\":0.0");
                write_explicit(out, ExplicitBuckets::for_end_marker(&metric.definition));
                out.push(b',');
            }
            let start_ns = point.created_ns.map(|created| created.min(time_ns));
            end_point(out, start_ns, time_ns, point.count.map(Number::from));
        });
        out.extend_from_slice(b"]}}");
    }
}

#[inline]
fn write_exponential(out: &mut Vec<u8>, buckets: &Buckets) {
    write_int32(out, b",\"scale\":", buckets.scale);
    write_quoted_integer(out, b",\"zeroCount\":\"", buckets.zero_count);
    write_int32(out, b",\"positive\":{\"offset\":", buckets.offset);
    out.extend_from_slice(b",\"bucketCounts\":[");
    comma_separated(out, &buckets.counts, |out, &count| write_quoted_integer(out, b"\"", count));
    out.extend_from_slice(b"]}");
}

#[inline]
fn write_explicit(out: &mut Vec<u8>, buckets: ExplicitBuckets<'_>) {
    out.extend_from_slice(b",\"bucketCounts\":[");
    comma_separated(out, buckets.counts(), |out, count| write_quoted_integer(out, b"\"", count));
    out.extend_from_slice(b"],\"explicitBounds\":[");
    comma_separated(out, buckets.bounds, |out, &bound| write_float(out, b"", bound));
    out.push(b']');
}

/// Opens a metric and writes its name, description and unit.
#[inline]
fn write_metadata(out: &mut Vec<u8>, definition: &Definition) {
    out.push(b'{');
    write_string_field(out, b"name", &definition.name);
    for (key, text) in [(&b"description"[..], &*definition.help), (b"unit", ucum_unit(definition))]
    {
        if !text.is_empty() {
            out.push(b',');
            write_string_field(out, key, text);
        }
    }
}

/// Writes a metric up to its first point.
#[inline]
fn write_metric_prefix(
    out: &mut Vec<u8>,
    definition: &Definition,
    temporality: Temporality,
    is_monotonic: bool,
) {
    write_metadata(out, definition);
    let is_gauge = is_gauge(definition.kind);
    out.extend_from_slice(match definition.kind {
        _ if is_gauge => b",\"gauge\":{",
        Kind::Histogram => b",\"exponentialHistogram\":{",
        Kind::FloatHistogram => b",\"histogram\":{",
        _ => b",\"sum\":{",
    });
    if !is_gauge {
        write_int32(out, b"\"aggregationTemporality\":", temporality_number(temporality) as i32);
        out.push(b',');
    }
    if is_monotonic {
        out.extend_from_slice(b"\"isMonotonic\":true,");
    }
    out.extend_from_slice(b"\"dataPoints\":[");
}

/// Opens a point and writes its attributes.
#[inline]
fn open_point(out: &mut Vec<u8>, labels: &Labels) {
    out.push(b'{');
    if !labels.is_empty() {
        write_attributes(out, labels);
        out.push(b',');
    }
}

#[inline]
fn write_times(out: &mut Vec<u8>, start_ns: Option<u64>, time_ns: u64) {
    if let Some(start_ns) = start_ns {
        write_quoted_integer(out, b"\"startTimeUnixNano\":\"", start_ns);
        out.push(b',');
    }
    write_quoted_integer(out, b"\"timeUnixNano\":\"", time_ns);
}

/// Writes a point's timestamps and its value, and closes the point. If `number` is `None`, the
/// point is flagged as having no value, which marks its series as ended.
#[inline]
fn end_point(out: &mut Vec<u8>, start_ns: Option<u64>, time_ns: u64, number: Option<Number>) {
    write_times(out, start_ns, time_ns);
    match number {
        Some(number) => write_value(out, number),
        None => write_int32(out, b",\"flags\":", NO_RECORDED_VALUE as i32),
    }
    out.push(b'}');
}

#[inline]
fn write_exemplar(out: &mut Vec<u8>, time_ns: u64, number: Number, exemplar: &Exemplar) {
    write_quoted_integer(out, b"{\"timeUnixNano\":\"", time_ns);
    write_value(out, number);
    let (trace, span) = hex_ids(exemplar);
    // A span ID of all zeros means that there is no span.
    if exemplar.span_id != [0; 8] {
        out.extend_from_slice(b",\"spanId\":\"");
        out.extend_from_slice(&span);
        out.push(b'"');
    }
    out.extend_from_slice(b",\"traceId\":\"");
    out.extend_from_slice(&trace);
    out.extend_from_slice(b"\"}");
}

/// Writes a comma, unless a list has just been opened. The buffer is flushed only after a list
/// element, so an empty buffer needs a comma too.
#[inline]
fn write_separator(out: &mut Vec<u8>) {
    if out.last() != Some(&b'[') {
        out.push(b',');
    }
}

/// Writes `"attributes":[…]`.
#[inline]
fn write_attributes(out: &mut Vec<u8>, attributes: &[(String, String)]) {
    out.extend_from_slice(b"\"attributes\":[");
    comma_separated(out, attributes, |out, (key, value)| {
        out.push(b'{');
        write_string_field(out, b"key", key);
        out.extend_from_slice(b",\"value\":{");
        write_string_field(out, b"stringValue", value);
        out.extend_from_slice(b"}}");
    });
    out.push(b']');
}

/// Writes `"key":"text"`.
#[inline]
fn write_string_field(out: &mut Vec<u8>, key: &[u8], text: &str) {
    out.push(b'"');
    out.extend_from_slice(key);
    out.extend_from_slice(b"\":");
    escape::json(out, text);
}

/// Writes `prefix` and a 64-bit integer as a string. `prefix` must end with the opening quote.
#[inline]
fn write_quoted_integer(out: &mut Vec<u8>, prefix: &[u8], value: impl itoa::Integer) {
    out.extend_from_slice(prefix);
    number::write_integer(out, value);
    out.push(b'"');
}

/// Writes `prefix` and a 32-bit integer.
#[inline]
fn write_int32(out: &mut Vec<u8>, prefix: &[u8], value: i32) {
    out.extend_from_slice(prefix);
    number::write_integer(out, value);
}

#[inline]
fn write_value(out: &mut Vec<u8>, number: Number) {
    match number {
        Number::Int(value) => write_quoted_integer(out, b",\"asInt\":\"", value),
        Number::Double(value) => write_float(out, b",\"asDouble\":", value),
    }
}

/// Writes `prefix` and the shortest representation of `value` that round-trips.
#[inline]
fn write_float(out: &mut Vec<u8>, prefix: &[u8], value: f64) {
    out.extend_from_slice(prefix);
    // Writing to a `Vec` cannot fail.
    let _ = match value {
        _ if value.is_nan() => out.write_all(b"\"NaN\""),
        f64::INFINITY => out.write_all(b"\"Infinity\""),
        f64::NEG_INFINITY => out.write_all(b"\"-Infinity\""),
        // Unlike `Display`, `Debug` uses an exponent for long numbers. Both are valid JSON.
        _ => write!(out, "{value:?}"),
    };
}
