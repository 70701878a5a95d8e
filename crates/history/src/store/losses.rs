//! Tells rules which samples a size limit has dropped, so that they do not take those for inactivity.

use crate::store::Store;
use std::collections::BTreeSet;
use tachometer_query::{METRIC_NAME, Matcher};

/// The times from which a history that has dropped samples early is complete, as readers see them.
#[derive(Debug)]
pub struct Losses {
    all_from_ms: Option<i64>,
    /// The metrics that have lost more than the others. A histogram is also listed under its
    /// classic names.
    metrics: Vec<(String, i64)>,
}

impl Losses {
    /// Returns `true` if no samples were dropped early.
    pub fn is_empty(&self) -> bool {
        self.all_from_ms.is_none() && self.metrics.is_empty()
    }

    /// Returns the time before which the metrics that `matchers` select have lost samples, if they have.
    pub fn complete_from_ms(&self, matchers: &[Matcher]) -> Option<i64> {
        let of_name = || matchers.iter().filter(|matcher| matcher.name() == METRIC_NAME);
        let is_selected = |name: &str| of_name().all(|matcher| matcher.matches_value(name));
        let selected = self.metrics.iter().filter(|(name, _)| is_selected(name));
        selected.map(|(_, time)| *time).max().max(self.all_from_ms)
    }
}

impl Store {
    pub(crate) fn losses(&self) -> Losses {
        // The last dropped row is a step before the first one that is kept.
        let last_lost_ms =
            |kept_ms: i64| self.timeline.to_engine_time(kept_ms) - self.tiers[0].step_ms;
        let oldest_ms = self.retained_times().map(|(oldest, _)| oldest).or(self.timeline.last());
        let all_from_ms =
            oldest_ms.filter(|oldest| self.memory.full_from_ms.is_some_and(|from| from < *oldest));

        let tiers = self.tiers.iter();
        let names = tiers.flat_map(|tier| tier.shortened.keys().chain(tier.loaded_from_ms.keys()));
        let shortened = BTreeSet::from_iter(names).into_iter();
        let shortened = shortened.filter_map(|name| Some((name, self.shortened_before_ms(name)?)));
        let trimmed = self.memory.trimmed_for_pages.iter().map(|(name, time)| (name, *time));
        let metrics = shortened.chain(trimmed).flat_map(|(name, kept_ms)| {
            let time = last_lost_ms(kept_ms);
            ["", "_bucket", "_sum", "_count"].map(|suffix| (format!("{name}{suffix}"), time))
        });
        Losses { all_from_ms: all_from_ms.map(last_lost_ms), metrics: metrics.collect() }
    }
}
