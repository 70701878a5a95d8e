//! OTLP's protobuf messages that are written in several places: metrics, attributes, exemplars.

use super::Temporality;
use super::plan::{number, ucum};
use super::walk::Number;
use crate::wire::Wire;
use tachometer_engine::columns::is_gauge;
use tachometer_engine::{Definition, Exemplar, Kind};

/// Field numbers. A name begins with its message, unless the field is the same in all messages that have it.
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
    pub const EXPONENTIAL_HISTOGRAM: u32 = 10;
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

/// Bytes of a field of eight bytes with its tag.
pub(super) const FIXED: usize = 9;

pub(super) fn texts(out: &mut Vec<u8>, definition: &Definition) {
    out.bytes(field::NAME, definition.name.as_bytes());
    out.bytes(field::DESCRIPTION, definition.help.as_bytes());
    out.bytes(field::UNIT, ucum(definition.unit).as_bytes());
}

/// A whole metric, which ends with its points.
pub(super) fn metric(
    out: &mut Vec<u8>,
    definition: &Definition,
    temporality: Temporality,
    points: &[u8],
) {
    let kind = definition.kind;
    let data = match kind {
        _ if is_gauge(kind) => field::GAUGE,
        Kind::Histogram => field::EXPONENTIAL_HISTOGRAM,
        _ => field::SUM,
    };
    out.message(field::METRICS, |out| {
        texts(out, definition);
        out.message(data, |out| {
            if !is_gauge(kind) {
                out.uint(field::TEMPORALITY, number(temporality));
            }
            out.uint(field::IS_MONOTONIC, (kind == Kind::Counter).into());
            out.extend_from_slice(points);
        });
    });
}

/// A `KeyValue` of each label. An empty value is written as an empty string: without it there would be no value.
pub(super) fn attributes<'a>(
    out: &mut Vec<u8>,
    field: u32,
    labels: impl IntoIterator<Item = &'a (String, String)>,
) {
    labels.into_iter().for_each(|(key, value)| {
        out.message(field, |out| {
            out.bytes(field::KEY, key.as_bytes());
            out.message(field::VALUE, |out| {
                out.message(field::STRING_VALUE, |out| out.extend_from_slice(value.as_bytes()));
            });
        });
    });
}

/// The length of an exemplar: time and value, the trace, and the span if there is one.
pub(super) fn exemplar_len(exemplar: &Exemplar) -> usize {
    let span = if exemplar.span_id == [0; 8] { 0 } else { 2 + exemplar.span_id.len() };
    2 * FIXED + 2 + exemplar.trace_id.len() + span
}

pub(super) fn exemplar(out: &mut Vec<u8>, time: u64, value: Number, exemplar: &Exemplar) {
    out.varint((field::EXEMPLARS << 3 | 2).into());
    out.varint(exemplar_len(exemplar) as u64);
    out.fixed64(field::EXEMPLAR_TIME, time);
    match value {
        Number::Int(value) => out.fixed64(field::EXEMPLAR_AS_INT, value as u64),
        Number::Double(value) => out.double(field::EXEMPLAR_AS_DOUBLE, value),
    }
    if exemplar.span_id != [0; 8] {
        out.bytes(field::EXEMPLAR_SPAN, &exemplar.span_id);
    }
    out.bytes(field::EXEMPLAR_TRACE, &exemplar.trace_id);
}
