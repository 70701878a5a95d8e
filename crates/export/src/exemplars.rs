//! Selects the exemplar for a Prometheus bucket and formats its labels.

use crate::escape::hex;
use crate::number::{write_decimal, write_seconds};
use tachometer_engine::columns::FamilyLayout;
use tachometer_engine::{Exemplar, Unit};

/// The name of an exemplar's trace ID label. This label and [`SPAN_ID`], including their values,
/// take 63 of the 128 characters that OpenMetrics allows for the labels of an exemplar.
pub(crate) const TRACE_ID: &str = "trace_id";
/// The name of an exemplar's span ID label.
pub(crate) const SPAN_ID: &str = "span_id";

/// Returns the latest exemplar in the bucket of `family` at `index`. An `index` past the last bound
/// selects the `+Inf` bucket.
#[inline]
pub(crate) fn latest_in_bucket(
    exemplars: &[Exemplar],
    family: &FamilyLayout,
    index: usize,
) -> Option<Exemplar> {
    // Exemplars are sorted by value.
    let count_up_to = |bucket| {
        exemplars.partition_point(|exemplar| !family.is_above_bucket(exemplar.value, bucket))
    };
    let start = index.checked_sub(1).map_or(0, count_up_to);
    exemplars[start..count_up_to(index)]
        .iter()
        .max_by_key(|exemplar| (exemplar.unix_time.as_millis(), exemplar.value))
        .copied()
}

/// Returns the trace ID and the span ID in hexadecimal.
#[inline]
pub(crate) fn hex_ids(exemplar: &Exemplar) -> ([u8; 32], [u8; 16]) {
    let (mut trace, mut span) = ([0; 32], [0; 16]);
    hex(&mut trace, &exemplar.trace_id);
    hex(&mut span, &exemplar.span_id);
    (trace, span)
}

/// Writes `exemplar` as the end of a line of OpenMetrics.
#[inline]
pub(crate) fn write_exemplar(out: &mut Vec<u8>, exemplar: &Exemplar, unit: Unit) {
    // Append the labels in one call, because a scrape can contain thousands of exemplars. The IDs
    // overwrite the dots.
    let mut text =
        *b" # {trace_id=\"................................\",span_id=\"................\"} ";
    hex(&mut text[14..46], &exemplar.trace_id);
    hex(&mut text[57..73], &exemplar.span_id);
    out.extend_from_slice(&text);
    write_decimal(out, exemplar.value.into(), unit.divisor());
    out.push(b' ');
    write_seconds(out, exemplar.unix_time);
}
