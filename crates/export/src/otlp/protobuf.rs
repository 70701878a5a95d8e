//! OTLP metrics as protobuf
//! (<https://github.com/open-telemetry/opentelemetry-proto/blob/main/opentelemetry/proto/metrics/v1/metrics.proto>).
//!
//! The point of a scalar has the same length whatever its value: times and values have a fixed width. So a whole metric is
//! rendered with its lengths, copied, and patched with each number. The point of a histogram is written behind its computed
//! length. Metrics of histograms, and parts, get their length when they end, in four bytes that are left for it: decoders
//! accept variable-length integers with leading zeros.

use super::buckets::Buckets;
use super::extra::{ExtraMetric, NO_RECORDED_VALUE};
use super::messages::{
    FIXED, attributes, attributes_field, data_field, exemplar, exemplar_len, explicit_buckets,
    field, metric, texts,
};
use super::plan::{Format, Metric, Point, SummaryMetric, nanoseconds, number};
use super::walk::{Explicit, HistogramPoint, Number, NumberPoint, PointBuckets};
use super::{SCOPE_NAME, Settings, Temporality};
use crate::kept::Kept;
use crate::summaries::{Scalar, SummaryPoint};
use crate::wire::{Wire, varint_len, varints, zigzag};
use std::ops::Range;
use tachometer_engine::columns::{Layout, SeriesLayout};
use tachometer_engine::columns::{is_gauge, is_histogram};
use tachometer_engine::{Definition, Kind, Snapshot};

/// Rendered bytes, and kept histograms.
#[derive(Debug, Default)]
pub(super) struct Protobuf {
    /// The resource of a `ResourceMetrics`, and the scope of its `ScopeMetrics`.
    resource: Vec<u8>,
    scope: Vec<u8>,
    /// Whole metrics of scalars. Of histograms, what stands in front of a metric's points, and the points' attributes.
    metrics: Vec<u8>,
    /// The bucket counts of the current point.
    packed: Vec<u8>,
    kept: Kept,
}

/// The tag of a field of eight bytes, which is one byte.
const fn tag64(field: u32) -> u8 {
    (field << 3 | 1) as u8
}

/// Bytes that are left for a length that is not known yet.
const LENGTH: usize = 4;

impl Format for Protobuf {
    fn begin_layout(&mut self, settings: &Settings, layout: &Layout) {
        self.metrics.clear();
        self.kept.begin(layout.histograms);
        self.resource.clear();
        self.resource.message(field::RESOURCE, |out| {
            attributes(out, field::RESOURCE_ATTRIBUTES, &settings.resource);
        });
        self.scope.clear();
        self.scope.message(field::SCOPE, |out| {
            out.bytes(field::SCOPE_NAME, SCOPE_NAME.as_bytes());
            out.bytes(field::SCOPE_VERSION, env!("CARGO_PKG_VERSION").as_bytes());
            attributes(out, field::SCOPE_ATTRIBUTES, &settings.scope);
        });
    }

    fn render_metric(
        &mut self,
        definition: &Definition,
        temporality: Temporality,
        series: &[&SeriesLayout],
        points: &mut Vec<Range<usize>>,
    ) -> Range<usize> {
        let from = self.metrics.len();
        if is_histogram(definition.kind) {
            texts(&mut self.metrics, definition);
            self.metrics.varint((data_field(definition.kind) << 3 | 2).into());
            self.metrics.extend_from_slice(&[0; LENGTH]);
            self.metrics.uint(field::TEMPORALITY, number(temporality));
            let head = from..self.metrics.len();
            for one in series {
                let from = self.metrics.len();
                attributes(&mut self.metrics, attributes_field(definition.kind), &one.labels);
                points.push(from..self.metrics.len());
            }
            return head;
        }
        let (mut rendered, starts) = (Vec::new(), !is_gauge(definition.kind));
        for one in series {
            rendered.message(field::POINTS, |out| {
                attributes(out, field::NUMBER_ATTRIBUTES, &one.labels);
                if starts {
                    out.fixed64(field::START, 0);
                }
                out.fixed64(field::TIME, 0);
                out.fixed64(field::NUMBER_AS_INT, 0);
            });
            points.push(0..rendered.len());
        }
        metric(&mut self.metrics, definition, temporality, &rendered);
        // A metric ends with its points.
        let before = self.metrics.len() - rendered.len() - from;
        points.iter_mut().for_each(|point| point.end += before);
        from..self.metrics.len()
    }

    fn open_part(&self, out: &mut Vec<u8>, _: bool) {
        out.varint((field::REQUEST_RESOURCE_METRICS << 3 | 2).into());
        out.extend_from_slice(&[0; LENGTH]);
        out.extend_from_slice(&self.resource);
        out.varint((field::SCOPE_METRICS << 3 | 2).into());
        out.extend_from_slice(&[0; LENGTH]);
        out.extend_from_slice(&self.scope);
    }

    fn close_part(&self, out: &mut Vec<u8>, at: usize) {
        set_length(out, at + 1);
        set_length(out, at + 1 + LENGTH + self.resource.len() + 1);
    }

    #[inline]
    fn open_metric(&self, out: &mut Vec<u8>, metric: &Metric, _: bool) {
        if is_histogram(metric.kind) {
            out.varint((field::METRICS << 3 | 2).into());
            out.extend_from_slice(&[0; LENGTH]);
        }
        out.extend_from_slice(&self.metrics[metric.text.clone()]);
    }

    #[inline]
    fn close_metric(&self, out: &mut Vec<u8>, metric: &Metric, at: usize) {
        if is_histogram(metric.kind) {
            set_length(out, at + 1);
            // The histogram's length is followed by its temporality, two bytes, which ends the text.
            set_length(out, at + 1 + LENGTH + metric.text.len() - 2 - LENGTH);
        }
    }

    #[inline]
    fn number(&self, out: &mut Vec<u8>, (at, _): (usize, bool), point: NumberPoint<'_>) {
        let end = at + point.text.end;
        let fields = &mut out[end - 3 * FIXED..end];
        if let Some(start) = point.start {
            fields[1..FIXED].copy_from_slice(&start.to_le_bytes());
        }
        fields[FIXED + 1..2 * FIXED].copy_from_slice(&point.time.to_le_bytes());
        let (tag, bits) = match point.number {
            Number::Int(value) => (tag64(field::NUMBER_AS_INT), value as u64),
            Number::Double(value) => (tag64(field::NUMBER_AS_DOUBLE), value.to_bits()),
        };
        fields[2 * FIXED] = tag;
        fields[2 * FIXED + 1..].copy_from_slice(&bits.to_le_bytes());
    }

    fn repeat(
        &self,
        out: &mut Vec<u8>,
        snapshot: &Snapshot,
        point: &Point,
        times: [u64; 2],
    ) -> bool {
        let begin = out.len();
        if !self.kept.repeat(snapshot, point.value, out) {
            return false;
        }
        // Tag, length and attributes stand before the two times.
        let is_continued = |byte: &&u8| **byte >= 0x80;
        let length = 1 + out[begin + 1..].iter().take_while(is_continued).count();
        let at = begin + 1 + length + point.text.len();
        for (field, time) in out[at..].chunks_exact_mut(FIXED).zip(times) {
            field[1..].copy_from_slice(&time.to_le_bytes());
        }
        true
    }

    fn histogram(&mut self, out: &mut Vec<u8>, _: bool, point: &HistogramPoint<'_>) {
        let begin = out.len();
        match point.buckets {
            PointBuckets::Exponential(buckets) => self.exponential(out, point, buckets),
            PointBuckets::Explicit(buckets) => self.explicit(out, point, buckets),
        }
        if point.is_cumulative {
            self.kept.keep(point.snapshot, point.at, &out[begin..]);
        }
    }

    fn summary(
        &self,
        out: &mut Vec<u8>,
        _: bool,
        time: u64,
        metric: &SummaryMetric,
        snapshot: Option<&Snapshot>,
    ) {
        let point = |out: &mut Vec<u8>, point: &SummaryPoint| {
            let value = |series: &Scalar| snapshot.map_or(0.0, |snapshot| series.value(snapshot));
            attributes(out, field::SUMMARY_ATTRIBUTES, point.labels());
            out.fixed64(field::START, nanoseconds(point.count.series.created()).min(time));
            out.fixed64(field::TIME, time);
            out.fixed64(field::COUNT, snapshot.map_or(0, |snapshot| point.count(snapshot)));
            out.double(field::HISTOGRAM_SUM, value(&point.sum));
            for (quantile, series) in &point.quantiles {
                out.message(field::SUMMARY_QUANTILES, |out| {
                    out.double(field::QUANTILE, *quantile);
                    out.double(field::QUANTILE_VALUE, value(series));
                });
            }
            out.uint(field::SUMMARY_FLAGS, snapshot.map_or(NO_RECORDED_VALUE, |_| 0));
        };
        out.message(field::METRICS, |out| {
            texts(out, &metric.definition);
            out.message(field::SUMMARY, |out| {
                for one in &metric.points {
                    out.message(field::POINTS, |out| point(out, one));
                }
            });
        });
    }

    fn extra(&self, out: &mut Vec<u8>, _: bool, time: u64, extra: &ExtraMetric) {
        let kind = extra.definition.kind;
        let flags = if is_histogram(kind) { field::HISTOGRAM_FLAGS } else { field::NUMBER_FLAGS };
        let mut points = Vec::new();
        for point in &extra.points {
            points.message(field::POINTS, |out| {
                attributes(out, attributes_field(kind), &point.labels);
                if let Some(created) = point.created {
                    out.fixed64(field::START, created.min(time));
                }
                out.fixed64(field::TIME, time);
                if kind == Kind::FloatHistogram {
                    explicit_buckets(out, Explicit::ended(&extra.definition), 0.0);
                }
                match point.count.map(Number::from) {
                    Some(Number::Int(count)) => out.fixed64(field::NUMBER_AS_INT, count as u64),
                    Some(Number::Double(count)) => out.double(field::NUMBER_AS_DOUBLE, count),
                    None => out.uint(flags, NO_RECORDED_VALUE),
                }
            });
        }
        metric(out, &extra.definition, extra.temporality, &points);
    }
}

impl Protobuf {
    fn exponential(&mut self, out: &mut Vec<u8>, point: &HistogramPoint<'_>, buckets: &Buckets) {
        let attributes = &self.metrics[point.text.clone()];
        self.packed.clear();
        varints(&mut self.packed, &buckets.counts);
        let packed = self.packed.len();
        let offset = uint_len(zigzag(buckets.offset.into()));
        let positive = match packed {
            0 => 0,
            packed => offset + 1 + varint_len(packed as u64) + packed,
        };
        // Start, time, count and sum always; the rest where it says something.
        let extremes = point.extremes.map_or(0, |_| 2 * FIXED);
        let zeros = if buckets.zero_count == 0 { 0 } else { FIXED };
        let scale = uint_len(zigzag(buckets.scale.into()));
        let around = if packed == 0 { 0 } else { 1 + varint_len(positive as u64) + positive };
        let exemplars = point.exemplars().into_iter().flatten();
        let exemplar_bytes: usize =
            exemplars.clone().map(|(_, _, one)| 2 + exemplar_len(one)).sum();
        let len = attributes.len() + 4 * FIXED + scale + zeros + around + exemplar_bytes + extremes;

        out.length(field::POINTS, len);
        let from = out.len();
        out.extend_from_slice(attributes);
        out.fixed64(field::START, point.start);
        out.fixed64(field::TIME, point.time);
        out.fixed64(field::COUNT, point.count);
        out.double(field::HISTOGRAM_SUM, point.sum);
        out.sint(field::SCALE, buckets.scale.into());
        if zeros > 0 {
            out.fixed64(field::ZERO_COUNT, buckets.zero_count);
        }
        if packed > 0 {
            out.length(field::POSITIVE, positive);
            out.sint(field::OFFSET, buckets.offset.into());
            out.bytes(field::BUCKET_COUNTS, &self.packed);
        }
        exemplars.for_each(|(time, value, one)| exemplar(out, time, value, one));
        if let Some((min, max)) = point.extremes {
            out.double(field::MIN, min);
            out.double(field::MAX, max);
        }
        debug_assert_eq!(out.len() - from, len, "the length in front is that of what follows");
    }

    fn explicit(&self, out: &mut Vec<u8>, point: &HistogramPoint<'_>, buckets: Explicit<'_>) {
        let likely = point.text.len() + 2 * size_of_val(buckets.bounds) + 6 * FIXED;
        out.message_like(field::POINTS, likely, |out| {
            out.extend_from_slice(&self.metrics[point.text.clone()]);
            out.fixed64(field::START, point.start);
            out.fixed64(field::TIME, point.time);
            explicit_buckets(out, buckets, point.sum);
            if let Some((min, max)) = point.extremes {
                out.double(field::EXPLICIT_MIN, min);
                out.double(field::EXPLICIT_MAX, max);
            }
        });
    }
}

/// The length of an integer field whose number is below 16; nothing is written for zero.
fn uint_len(value: u64) -> usize {
    if value == 0 { 0 } else { 1 + varint_len(value) }
}

/// Writes the number of bytes behind the four at `at` into them.
///
/// Four bytes hold up to 256 MiB. A part has at most [`super::Sink::FULL`] bytes and one metric, a metric half of that or one
/// point, and a point a megabyte of buckets for the finest and widest histogram, and attributes within [`crate::limits`].
#[inline]
fn set_length(out: &mut [u8], at: usize) {
    let len = out.len() - at - LENGTH;
    debug_assert!(len < 1 << (7 * LENGTH), "{len} bytes of one part");
    for byte in 0..LENGTH {
        let more = if byte + 1 < LENGTH { 0x80 } else { 0 };
        out[at + byte] = (len >> (7 * byte)) as u8 & 0x7F | more;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn padded_lengths() {
        let mut out = vec![0; LENGTH + 300];
        set_length(&mut out, 0);
        assert_eq!(out[..LENGTH], [0xAC, 0x82, 0x80, 0x00]);
    }
}
