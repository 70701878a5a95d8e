//! Selects the exemplar for a Prometheus bucket and formats its labels.

use crate::escape::hex;
use tachometer_engine::Exemplar;

/// The name of an exemplar's trace ID label. This label and [`SPAN_ID`], including their values,
/// take 63 of the 128 characters that OpenMetrics allows for the labels of an exemplar.
pub(crate) const TRACE_ID: &str = "trace_id";
/// The name of an exemplar's span ID label.
pub(crate) const SPAN_ID: &str = "span_id";

/// Returns the latest exemplar whose value is in `(bounds[index - 1], bounds[index]]`. An `index`
/// past the last bound selects the `+Inf` bucket.
pub(crate) fn latest_in_bucket<'a>(
    exemplars: &'a [Exemplar],
    bounds: &[u64],
    index: usize,
) -> Option<&'a Exemplar> {
    // Exemplars are sorted by value.
    let count_up_to = |bound: u64| exemplars.partition_point(|exemplar| exemplar.value <= bound);
    let start = if index == 0 { 0 } else { count_up_to(bounds[index - 1]) };
    let end = bounds.get(index).map_or(exemplars.len(), |&bound| count_up_to(bound));
    exemplars[start..end].iter().max_by_key(|exemplar| (exemplar.unix_time, exemplar.value))
}

/// Returns the trace ID and the span ID in hexadecimal.
pub(crate) fn hex_ids(exemplar: &Exemplar) -> ([u8; 32], [u8; 16]) {
    let (mut trace, mut span) = ([0; 32], [0; 16]);
    hex(&mut trace, &exemplar.trace_id);
    hex(&mut span, &exemplar.span_id);
    (trace, span)
}
