//! OTLP metrics as protobuf
//! (<https://github.com/open-telemetry/opentelemetry-proto/blob/main/opentelemetry/proto/metrics/v1/metrics.proto>).
//!
//! The data points of a scalar metric (a counter, up-down counter or gauge) never change in length,
//! because timestamps and values have a fixed width. Such a metric is therefore rendered once,
//! including its length prefixes, and then copied and patched for each snapshot.
//!
//! Histogram metrics and `ResourceMetrics` reserve four bytes for their length and fill
//! them in when they are closed, which works because decoders accept zero-padded varints.

use super::extra::{ExtraMetric, NO_RECORDED_VALUE};
use super::messages::{
    FIXED64_LEN, attributes_field, data_field, field, write_attributes, write_exemplar,
    write_explicit_buckets, write_exponential_buckets, write_metadata, write_metric,
};
use super::plan::{
    Format, Metric, Point, SummaryMetric, is_monotonic, start_ns, temporality_number,
};
use super::writer::{ExplicitBuckets, HistogramPoint, Number, NumberPoint, PointBuckets};
use super::{SCOPE_NAME, Settings, Temporality};
use crate::cache::HistogramCache;
use crate::summaries::{Scalar, SummaryPoint};
use crate::wire::{I64, LEN, Wire, fill_with_varint, write_varints};
use std::ops::Range;
use tachometer_engine::columns::{Layout, SeriesLayout, is_gauge, is_histogram};
use tachometer_engine::{Definition, Kind, Snapshot};

/// Pre-rendered bytes and cached histograms.
#[derive(Debug, Default)]
pub(super) struct Protobuf {
    /// The `resource` field of a `ResourceMetrics`.
    resource: Vec<u8>,
    /// The `scope` field of a `ScopeMetrics`.
    scope: Vec<u8>,
    /// The pre-rendered metrics. A scalar metric is complete. A histogram metric has only its
    /// prefix (the bytes before its first point) and the attributes of each point.
    metrics: Vec<u8>,
    /// The bucket counts of the current point, encoded as varints.
    packed_counts: Vec<u8>,
    cache: HistogramCache,
}

/// Returns the one-byte tag of a 64-bit field.
#[inline]
const fn tag64(field: u32) -> u8 {
    (field << 3 | I64) as u8
}

/// The number of bytes reserved for a length that is not known yet.
const PADDED_LEN: usize = 4;

impl Format for Protobuf {
    #[inline]
    fn begin_layout(&mut self, settings: &Settings, layout: &Layout) {
        self.metrics.clear();
        self.cache.reset(layout.histograms);
        self.resource.clear();
        self.resource.message(field::RESOURCE, |out| {
            write_attributes(out, field::RESOURCE_ATTRIBUTES, &settings.resource);
        });
        self.scope.clear();
        self.scope.message(field::SCOPE, |out| {
            out.bytes(field::SCOPE_NAME, SCOPE_NAME.as_bytes());
            out.bytes(field::SCOPE_VERSION, env!("CARGO_PKG_VERSION").as_bytes());
            write_attributes(out, field::SCOPE_ATTRIBUTES, &settings.scope);
        });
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
        if is_histogram(definition.kind) {
            write_metadata(&mut self.metrics, definition);
            open_padded(&mut self.metrics, data_field(definition.kind));
            self.metrics.uint(field::TEMPORALITY, temporality_number(temporality));
            let prefix = start..self.metrics.len();
            let field_number = attributes_field(definition.kind);
            for series in series {
                let start = self.metrics.len();
                write_attributes(&mut self.metrics, field_number, &series.labels);
                points.push(start..self.metrics.len());
            }
            return prefix;
        }

        let mut rendered = Vec::new();
        for series in series {
            rendered.message(field::POINTS, |out| {
                write_attributes(out, field::NUMBER_ATTRIBUTES, &series.labels);
                if !is_gauge(definition.kind) {
                    out.fixed64(field::START, 0);
                }
                out.fixed64(field::TIME, 0);
                out.fixed64(field::NUMBER_AS_INT, 0);
            });
            points.push(0..rendered.len());
        }
        let is_monotonic = is_monotonic(definition, series);
        write_metric(&mut self.metrics, definition, temporality, is_monotonic, &rendered);
        // The end of each point is an offset in `rendered`, which now forms the last bytes of the
        // metric. Make these offsets relative to the start of the metric.
        let points_offset = self.metrics.len() - rendered.len() - start;
        for point in points.iter_mut() {
            point.end += points_offset;
        }
        start..self.metrics.len()
    }

    #[inline]
    fn open_resource(&self, out: &mut Vec<u8>) {
        open_padded(out, field::REQUEST_RESOURCE_METRICS);
        out.extend_from_slice(&self.resource);
        open_padded(out, field::SCOPE_METRICS);
        out.extend_from_slice(&self.scope);
    }

    #[inline]
    fn close_resource(&self, out: &mut Vec<u8>, offset: usize) {
        // Each length follows a one-byte tag.
        set_length(out, offset + 1);
        // The second length is that of the `ScopeMetrics`, which follows the resource.
        set_length(out, offset + 1 + PADDED_LEN + self.resource.len() + 1);
    }

    #[inline]
    fn open_metric(&self, out: &mut Vec<u8>, metric: &Metric) {
        if is_histogram(metric.kind) {
            open_padded(out, field::METRICS);
        }
        out.extend_from_slice(&self.metrics[metric.rendered_range.clone()]);
    }

    #[inline]
    fn close_metric(&self, out: &mut Vec<u8>, metric: &Metric, offset: usize) {
        if is_histogram(metric.kind) {
            // The metric's length follows a one-byte tag.
            set_length(out, offset + 1);
            // The pre-rendered prefix follows that length. The prefix ends with the length of the
            // histogram message and a two-byte temporality field.
            set_length(out, offset + 1 + PADDED_LEN + metric.rendered_range.len() - 2 - PADDED_LEN);
        }
    }

    #[inline]
    fn write_number(&self, out: &mut Vec<u8>, offset: usize, point: NumberPoint<'_>) {
        // `open_metric` has copied the whole metric. Overwrite the placeholders at the end of this
        // point: the start time (if any), the time and the value.
        let end = offset + point.rendered_range.end;
        let fields = &mut out[end - 3 * FIXED64_LEN..end];
        if let Some(start_ns) = point.start_ns {
            fields[1..FIXED64_LEN].copy_from_slice(&start_ns.to_le_bytes());
        }
        fields[FIXED64_LEN + 1..2 * FIXED64_LEN].copy_from_slice(&point.time_ns.to_le_bytes());
        let (tag, bits) = match point.number {
            Number::Int(value) => (tag64(field::NUMBER_AS_INT), value as u64),
            Number::Double(value) => (tag64(field::NUMBER_AS_DOUBLE), value.to_bits()),
        };
        fields[2 * FIXED64_LEN] = tag;
        fields[2 * FIXED64_LEN + 1..].copy_from_slice(&bits.to_le_bytes());
    }

    #[inline]
    fn copy_unchanged(
        &self,
        out: &mut Vec<u8>,
        snapshot: &Snapshot,
        point: &Point,
        time_ns: u64,
    ) -> bool {
        let start = out.len();
        if !self.cache.try_append(snapshot, point.value_index, out) {
            return false;
        }
        // The two timestamps follow the tag, the length and the attributes.
        let has_continuation_bit = |byte: &&u8| **byte >= 0x80;
        let length_bytes = 1 + out[start + 1..].iter().take_while(has_continuation_bit).count();
        let offset = start + 1 + length_bytes + point.rendered_range.len();
        let times = [point.created_ns.min(time_ns), time_ns];
        for (field, time_ns) in out[offset..].chunks_exact_mut(FIXED64_LEN).zip(times) {
            field[1..].copy_from_slice(&time_ns.to_le_bytes());
        }
        true
    }

    #[inline]
    fn write_histogram(&mut self, out: &mut Vec<u8>, point: &HistogramPoint<'_>) {
        let start = out.len();
        let bucket_bytes = match point.buckets {
            PointBuckets::Exponential(buckets) => {
                self.packed_counts.clear();
                write_varints(&mut self.packed_counts, &buckets.counts);
                self.packed_counts.len()
            }
            PointBuckets::Explicit(buckets) => 2 * size_of_val(buckets.bounds),
        };
        // The seven 64-bit fields are two times, the count, sum, zero count, minimum and maximum.
        let estimated_len = point.rendered_range.len() + bucket_bytes + 7 * FIXED64_LEN;
        out.message_with_hint(field::POINTS, estimated_len, |out| {
            out.extend_from_slice(&self.metrics[point.rendered_range.clone()]);
            out.fixed64(field::START, point.start_ns);
            out.fixed64(field::TIME, point.time_ns);
            out.fixed64(field::COUNT, point.count);
            out.double(field::HISTOGRAM_SUM, point.sum);
            let (exemplar_field, min_field, max_field) = match point.buckets {
                PointBuckets::Exponential(buckets) => {
                    write_exponential_buckets(out, buckets, &self.packed_counts);
                    (field::EXEMPLARS, field::MIN, field::MAX)
                }
                PointBuckets::Explicit(buckets) => {
                    write_explicit_buckets(out, buckets);
                    (field::EXPLICIT_EXEMPLARS, field::EXPLICIT_MIN, field::EXPLICIT_MAX)
                }
            };
            for (time_ns, value, exemplar) in point.exemplars().into_iter().flatten() {
                write_exemplar(out, exemplar_field, time_ns, value, exemplar);
            }
            if let Some((min, max)) = point.extremes {
                out.double(min_field, min);
                out.double(max_field, max);
            }
        });
        if point.is_cumulative {
            self.cache.insert(point.snapshot, point.value_index, &out[start..]);
        }
    }

    #[inline]
    fn write_summary(
        &self,
        out: &mut Vec<u8>,
        time_ns: u64,
        metric: &SummaryMetric,
        snapshot: Option<&Snapshot>,
    ) {
        let write_point = |out: &mut Vec<u8>, point: &SummaryPoint| {
            let value = |series: &Scalar| snapshot.map_or(0.0, |snapshot| series.value(snapshot));
            write_attributes(out, field::SUMMARY_ATTRIBUTES, point.labels());
            let start_ns = start_ns(&point.count.series, Temporality::Cumulative);
            out.fixed64(field::START, start_ns.min(time_ns));
            out.fixed64(field::TIME, time_ns);
            out.fixed64(field::COUNT, snapshot.map_or(0, |snapshot| point.count(snapshot)));
            out.double(field::HISTOGRAM_SUM, value(&point.sum));
            for (quantile, series) in &point.quantiles {
                out.message(field::SUMMARY_QUANTILES, |out| {
                    out.double(field::QUANTILE, *quantile);
                    out.double(field::QUANTILE_VALUE, value(series));
                });
            }
            out.uint(field::SUMMARY_FLAGS, if snapshot.is_none() { NO_RECORDED_VALUE } else { 0 });
        };
        out.message(field::METRICS, |out| {
            write_metadata(out, &metric.definition);
            out.message(field::SUMMARY, |out| {
                for point in &metric.points {
                    out.message(field::POINTS, |out| write_point(out, point));
                }
            });
        });
    }

    #[inline]
    fn write_extra(&self, out: &mut Vec<u8>, time_ns: u64, extra: &ExtraMetric) {
        let kind = extra.definition.kind;
        let flags_field =
            if is_histogram(kind) { field::HISTOGRAM_FLAGS } else { field::NUMBER_FLAGS };
        let mut points = Vec::new();
        for point in &extra.points {
            points.message(field::POINTS, |out| {
                write_attributes(out, attributes_field(kind), &point.labels);
                if let Some(created) = point.created_ns {
                    out.fixed64(field::START, created.min(time_ns));
                }
                out.fixed64(field::TIME, time_ns);
                if kind == Kind::FloatHistogram {
                    out.fixed64(field::COUNT, 0);
                    out.double(field::HISTOGRAM_SUM, 0.0);
                    write_explicit_buckets(out, ExplicitBuckets::for_end_marker(&extra.definition));
                }
                match point.count.map(Number::from) {
                    Some(Number::Int(count)) => out.fixed64(field::NUMBER_AS_INT, count as u64),
                    Some(Number::Double(count)) => out.double(field::NUMBER_AS_DOUBLE, count),
                    None => out.uint(flags_field, NO_RECORDED_VALUE),
                }
            });
        }
        write_metric(out, &extra.definition, extra.temporality, extra.is_monotonic, &points);
    }
}

/// Writes the tag of a message, and reserves space for [`set_length`].
#[inline]
fn open_padded(out: &mut Vec<u8>, field: u32) {
    out.varint((field << 3 | LEN).into());
    out.extend_from_slice(&[0; PADDED_LEN]);
}

/// Fills in the four-byte length at `offset` with the number of bytes that follow it.
///
/// Four bytes can express 256 MiB, which is enough. A `ResourceMetrics` holds at most
/// [`super::Sink::FULL`] bytes plus one metric, and a metric holds either at most half of `FULL`
/// bytes or a single point. The largest point has a megabyte of buckets, plus attributes within
/// [`crate::limits`].
#[inline]
fn set_length(out: &mut [u8], offset: usize) {
    let len = out.len() - offset - PADDED_LEN;
    fill_with_varint(&mut out[offset..offset + PADDED_LEN], len);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_length_is_padded_to_four_bytes() {
        let mut out = vec![0; PADDED_LEN + 300];
        set_length(&mut out, 0);
        // The varint of 300 is `AC 02`. Padding sets a continuation bit and appends zero groups.
        assert_eq!(out[..PADDED_LEN], [0xAC, 0x82, 0x80, 0x00]);
    }
}
