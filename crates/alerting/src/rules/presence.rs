//! Finds the series that a query reads, and whether they have a current sample.

use std::collections::HashSet;
use tachometer_query::syntax::Inspect;
use tachometer_query::{Labels, Matcher, Query, Series, Source, is_stale};

/// Whether `matchers` may select a series of which only some `labels` are known. A matcher on any
/// other label is assumed to match.
pub(crate) fn may_match(matchers: &[Matcher], labels: &Labels) -> bool {
    matchers.iter().all(|m| labels.get(m.name()).is_none_or(|value| m.matches_value(value)))
}

/// Whether the query [may select](may_match) one of the `candidates`.
pub(crate) fn reads_any(query: &Query, candidates: &HashSet<Labels>) -> bool {
    !candidates.is_empty()
        && query
            .any_selector(|matchers, _| candidates.iter().any(|series| may_match(matchers, series)))
}

/// Whether the time range has a sample, and the last one is not a staleness marker.
pub(crate) fn is_present(series: &dyn Series, from_ms: i64, to_ms: i64) -> bool {
    latest_sample_ms(series, from_ms, to_ms).is_some()
}

/// Returns the selected series that are present at the end of the time range, each with the time of
/// its last sample. A selector that cannot be read has none.
pub(crate) fn latest_times(
    source: &dyn Source,
    matchers: &[Matcher],
    from_ms: i64,
    to_ms: i64,
) -> Vec<(Labels, i64)> {
    if let Ok(Some(samples)) = source.latest(matchers, from_ms, to_ms) {
        return samples.into_iter().map(|sample| (sample.labels, sample.time_ms)).collect();
    }
    let selected = source.select(matchers, from_ms, to_ms).unwrap_or_default();
    let latest = selected.iter().filter_map(|series| {
        Some((series.labels().clone(), latest_sample_ms(&**series, from_ms, to_ms)?))
    });
    latest.collect()
}

/// Returns the time of the last sample in the time range, unless that is a staleness marker.
fn latest_sample_ms(series: &dyn Series, from_ms: i64, to_ms: i64) -> Option<i64> {
    let mut floats = Vec::new();
    series.floats(from_ms, to_ms, &mut floats);
    let last = floats.last().map(|(time, value)| (*time, !is_stale(*value)));
    let histogram = series.latest_histogram(from_ms, to_ms).map(|(time, _)| (time, true));
    // The pairs compare by time first, so `max` picks the later sample.
    last.max(histogram).and_then(|(time, is_present)| is_present.then_some(time))
}
