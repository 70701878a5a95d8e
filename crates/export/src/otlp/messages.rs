//! Shared writers for OTLP protobuf messages: metrics, attributes and exemplars.

use super::Temporality;
use super::buckets::Buckets;
use super::plan::{temporality_number, ucum_unit};
use super::writer::{ExplicitBuckets, Number};
use crate::wire::Wire;
use tachometer_engine::columns::is_gauge;
use tachometer_engine::{Definition, Exemplar, Kind};

/// Field numbers. Where a field name would be ambiguous, the constant starts with the name of the
/// message. `HISTOGRAM_` stands for an exponential histogram's point, and `EXPLICIT_` for the point
/// of a histogram with explicit bounds.
pub(super) mod field {
    pub const REQUEST_RESOURCE_METRICS: u32 = 1;
    pub const RESOURCE: u32 = 1;
    pub const SCOPE_METRICS: u32 = 2;
    pub const RESOURCE_ATTRIBUTES: u32 = 1;
    pub const SCOPE: u32 = 1;
    pub const METRICS: u32 = 2;
    pub const SCOPE_NAME: u32 = 1;
    pub const SCOPE_VERSION: u32 = 2;
    pub const SCOPE_ATTRIBUTES: u32 = 3;
    pub const KEY: u32 = 1;
    pub const VALUE: u32 = 2;
    pub const STRING_VALUE: u32 = 1;
    pub const NAME: u32 = 1;
    pub const DESCRIPTION: u32 = 2;
    pub const UNIT: u32 = 3;
    pub const GAUGE: u32 = 5;
    pub const SUM: u32 = 7;
    pub const EXPLICIT_HISTOGRAM: u32 = 9;
    pub const EXPONENTIAL_HISTOGRAM: u32 = 10;
    pub const SUMMARY: u32 = 11;
    pub const POINTS: u32 = 1;
    pub const TEMPORALITY: u32 = 2;
    pub const IS_MONOTONIC: u32 = 3;
    pub const START: u32 = 2;
    pub const TIME: u32 = 3;
    pub const NUMBER_AS_DOUBLE: u32 = 4;
    pub const NUMBER_AS_INT: u32 = 6;
    pub const NUMBER_ATTRIBUTES: u32 = 7;
    pub const HISTOGRAM_ATTRIBUTES: u32 = 1;
    pub const COUNT: u32 = 4;
    pub const HISTOGRAM_SUM: u32 = 5;
    pub const SCALE: u32 = 6;
    pub const ZERO_COUNT: u32 = 7;
    pub const POSITIVE: u32 = 8;
    pub const EXEMPLARS: u32 = 11;
    pub const MIN: u32 = 12;
    pub const MAX: u32 = 13;
    pub const EXPLICIT_COUNTS: u32 = 6;
    pub const EXPLICIT_BOUNDS: u32 = 7;
    pub const EXPLICIT_EXEMPLARS: u32 = 8;
    pub const EXPLICIT_ATTRIBUTES: u32 = 9;
    pub const EXPLICIT_MIN: u32 = 11;
    pub const EXPLICIT_MAX: u32 = 12;
    pub const SUMMARY_QUANTILES: u32 = 6;
    pub const SUMMARY_ATTRIBUTES: u32 = 7;
    pub const SUMMARY_FLAGS: u32 = 8;
    pub const QUANTILE: u32 = 1;
    pub const QUANTILE_VALUE: u32 = 2;
    pub const OFFSET: u32 = 1;
    pub const BUCKET_COUNTS: u32 = 2;
    pub const NUMBER_FLAGS: u32 = 8;
    pub const HISTOGRAM_FLAGS: u32 = 10;
    pub const EXEMPLAR_TIME: u32 = 2;
    pub const EXEMPLAR_AS_DOUBLE: u32 = 3;
    pub const EXEMPLAR_SPAN: u32 = 4;
    pub const EXEMPLAR_TRACE: u32 = 5;
    pub const EXEMPLAR_AS_INT: u32 = 6;
}

/// The length of a 64-bit field, including its tag.
pub(super) const FIXED64_LEN: usize = 9;

/// Writes the name, description and unit of a metric.
#[inline]
pub(super) fn write_metadata(out: &mut Vec<u8>, definition: &Definition) {
    out.bytes(field::NAME, definition.name.as_bytes());
    out.bytes(field::DESCRIPTION, definition.help.as_bytes());
    out.bytes(field::UNIT, ucum_unit(definition).as_bytes());
}

/// Returns the field of `Metric` that holds points of `kind`.
#[inline]
pub(super) fn data_field(kind: Kind) -> u32 {
    match kind {
        _ if is_gauge(kind) => field::GAUGE,
        Kind::Histogram => field::EXPONENTIAL_HISTOGRAM,
        Kind::FloatHistogram => field::EXPLICIT_HISTOGRAM,
        _ => field::SUM,
    }
}

/// Returns the field that holds the attributes of a point of `kind`.
#[inline]
pub(super) fn attributes_field(kind: Kind) -> u32 {
    match kind {
        Kind::Histogram => field::HISTOGRAM_ATTRIBUTES,
        Kind::FloatHistogram => field::EXPLICIT_ATTRIBUTES,
        _ => field::NUMBER_ATTRIBUTES,
    }
}

/// Writes the bucket counts and bounds of a `HistogramDataPoint`.
#[inline]
pub(super) fn write_explicit_buckets(out: &mut Vec<u8>, buckets: ExplicitBuckets<'_>) {
    // There is an eight-byte count for each bound, and one more for values above the last bound.
    out.length(field::EXPLICIT_COUNTS, size_of::<u64>() + size_of_val(buckets.bounds));
    out.extend(buckets.counts().flat_map(u64::to_le_bytes));
    if !buckets.bounds.is_empty() {
        out.length(field::EXPLICIT_BOUNDS, size_of_val(buckets.bounds));
        out.extend(buckets.bounds.iter().flat_map(|bound| bound.to_le_bytes()));
    }
}

/// Writes a complete metric. The encoded `points` come last.
#[inline]
pub(super) fn write_metric(
    out: &mut Vec<u8>,
    definition: &Definition,
    temporality: Temporality,
    is_monotonic: bool,
    points: &[u8],
) {
    let kind = definition.kind;
    out.message(field::METRICS, |out| {
        write_metadata(out, definition);
        out.message(data_field(kind), |out| {
            if !is_gauge(kind) {
                out.uint(field::TEMPORALITY, temporality_number(temporality));
            }
            out.uint(field::IS_MONOTONIC, is_monotonic.into());
            out.extend_from_slice(points);
        });
    });
}

/// Writes a `KeyValue` for each label. An empty string is written explicitly, because omitting it
/// would leave the value unset.
#[inline]
pub(super) fn write_attributes<'a>(
    out: &mut Vec<u8>,
    field: u32,
    labels: impl IntoIterator<Item = &'a (String, String)>,
) {
    for (key, value) in labels {
        out.message(field, |out| {
            out.bytes(field::KEY, key.as_bytes());
            out.message(field::VALUE, |out| {
                out.message(field::STRING_VALUE, |out| out.extend_from_slice(value.as_bytes()));
            });
        });
    }
}

/// Writes the scale, the zero bucket and the other buckets of an `ExponentialHistogramDataPoint`.
/// `packed_counts` holds `buckets.counts` as varints.
#[inline]
pub(super) fn write_exponential_buckets(
    out: &mut Vec<u8>,
    buckets: &Buckets,
    packed_counts: &[u8],
) {
    out.sint(field::SCALE, buckets.scale.into());
    if buckets.zero_count > 0 {
        out.fixed64(field::ZERO_COUNT, buckets.zero_count);
    }
    if !packed_counts.is_empty() {
        out.message_with_hint(field::POSITIVE, packed_counts.len(), |out| {
            out.sint(field::OFFSET, buckets.offset.into());
            out.bytes(field::BUCKET_COUNTS, packed_counts);
        });
    }
}

/// Writes an `Exemplar` as field `number` of a point.
#[inline]
pub(super) fn write_exemplar(
    out: &mut Vec<u8>,
    number: u32,
    time_ns: u64,
    value: Number,
    exemplar: &Exemplar,
) {
    out.message(number, |out| {
        out.fixed64(field::EXEMPLAR_TIME, time_ns);
        match value {
            Number::Int(value) => out.fixed64(field::EXEMPLAR_AS_INT, value as u64),
            Number::Double(value) => out.double(field::EXEMPLAR_AS_DOUBLE, value),
        }
        // A span ID of all zeros means that there is no span.
        if exemplar.span_id != [0; 8] {
            out.bytes(field::EXEMPLAR_SPAN, &exemplar.span_id);
        }
        out.bytes(field::EXEMPLAR_TRACE, &exemplar.trace_id);
    });
}
