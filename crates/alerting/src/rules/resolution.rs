//! Distinguishes an alert whose condition has cleared from an alert whose input is missing. In both
//! cases the expression returns nothing, but only in the first may the alert resolve. Input is
//! missing if a recording rule has failed, or if a restarted process or a new recording rule still
//! has too few samples.

use super::alert::Alert;
use super::evaluate::{RuleContext, duration_to_ms};
use super::max_age::max_age_ms;
use std::collections::{BTreeSet, HashMap, HashSet};
use tachometer_query::syntax::Inspect;
use tachometer_query::{Labels, Matcher, Query, Series, is_stale};
use tachometer_support::limits::RULE_OUTAGE_TOLERANCE;

/// Whether the query may select one of the `candidates`. Only some labels of each candidate series
/// are known, so a matcher on any other label is assumed to match.
pub(crate) fn reads_any(query: &Query, candidates: &HashSet<Labels>) -> bool {
    let selects = |matchers: &[Matcher], series: &Labels| {
        matchers.iter().all(|m| series.get(m.name()).is_none_or(|value| m.matches_value(value)))
    };
    !candidates.is_empty()
        && query
            .any_selector(|matchers, _| candidates.iter().any(|series| selects(matchers, series)))
}

/// The label sets of one selector's series, without the labels whose names occur in no alert. The
/// sets are grouped by the label names that remain.
type ByLabelNames = HashMap<Vec<String>, HashSet<Labels>>;

/// For each selector of a query, the series that have enough data for an alert to resolve. Such a
/// series exists now, and has existed for at least half of the time range that the selector reads.
pub(crate) struct PresentSeries(Vec<ByLabelNames>);

impl RuleContext<'_> {
    /// Whether the grace period after a restart is still running. During that period, a restored
    /// alert may resolve only if its series are present.
    ///
    /// Just after a restart, `query` may return nothing merely because samples are still missing.
    /// The grace period lasts until new samples can fill the query's ranges, but no longer than
    /// [`RULE_OUTAGE_TOLERANCE`].
    pub(crate) fn is_in_restart_grace(&self, query: &Query, restored_ms: Option<i64>) -> bool {
        let Some(restored_ms) = restored_ms else { return false };
        // A source that evaluates queries is a remote server, which lost no data in the restart.
        if self.source.evaluates() {
            return false;
        }
        let refill_ms =
            max_age_ms(query).saturating_add(duration_to_ms(self.settings.query.lookback));
        let elapsed_ms = self.query_time_ms.saturating_sub(restored_ms).max(0);
        elapsed_ms < refill_ms.min(duration_to_ms(RULE_OUTAGE_TOLERANCE))
    }

    /// Finds the series that `query` selects, reduced to the labels that occur in `alerts`.
    pub(crate) fn present_series<'a>(
        &self,
        query: &Query,
        alerts: impl Iterator<Item = &'a Alert>,
    ) -> PresentSeries {
        let now_ms = self.query_time_ms;
        let lookback_ms = duration_to_ms(self.settings.query.lookback);
        let names: BTreeSet<&str> =
            alerts.flat_map(|alert| alert.labels.iter().map(|(name, _)| name)).collect();
        let mut per_selector = Vec::new();
        for (matchers, max_age_ms) in query.selectors() {
            let mut by_label_names = ByLabelNames::new();
            let from_ms = now_ms.saturating_sub(max_age_ms).saturating_sub(lookback_ms);
            let midpoint_ms = now_ms.saturating_sub(max_age_ms / 2);
            // If the source cannot be read, no series counts as present.
            for series in self.source.select(matchers, from_ms, now_ms).unwrap_or_default() {
                if is_present(&*series, now_ms.saturating_sub(lookback_ms), now_ms)
                    && is_present(&*series, from_ms, midpoint_ms)
                {
                    let labels = series.labels().iter().filter(|(name, _)| names.contains(name));
                    let labels = Labels::new(labels);
                    let label_names = labels.iter().map(|(name, _)| name.to_owned()).collect();
                    by_label_names.entry(label_names).or_default().insert(labels);
                }
            }
            per_selector.push(by_label_names);
        }
        PresentSeries(per_selector)
    }
}

impl PresentSeries {
    /// Whether each selector has a series that could produce an alert with these labels.
    pub(crate) fn could_produce(&self, alert: &Labels) -> bool {
        let has_matching_series = |(label_names, series): (&Vec<String>, &HashSet<Labels>)| {
            let projected =
                label_names.iter().map(|name| (name, alert.get(name).unwrap_or_default()));
            series.contains(&Labels::new(projected))
        };
        self.0.iter().all(|by_label_names| by_label_names.iter().any(has_matching_series))
    }
}

/// Whether the time range has a sample, and the last one is not a staleness marker.
pub(crate) fn is_present(series: &dyn Series, from_ms: i64, to_ms: i64) -> bool {
    latest_sample_ms(series, from_ms, to_ms).is_some()
}

/// Returns the time of the last sample in the time range, unless that is a staleness marker.
pub(crate) fn latest_sample_ms(series: &dyn Series, from_ms: i64, to_ms: i64) -> Option<i64> {
    let mut floats = Vec::new();
    series.floats(from_ms, to_ms, &mut floats);
    let last = floats.last().map(|(time, value)| (*time, !is_stale(*value)));
    let histogram = series.latest_histogram(from_ms, to_ms).map(|(time, _)| (time, true));
    // The pairs compare by time first, so `max` picks the later sample.
    last.max(histogram).and_then(|(time, is_present)| is_present.then_some(time))
}
