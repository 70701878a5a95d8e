//! Limits a sum of histograms that have separate `_bucket` series to the bounds that all of them
//! have. The count at any other bound would lack the values of some histograms.

use super::rules::Rule;
use super::tracker::EndedMetric;
use crate::logging::{Level, log_message};
use std::collections::{BTreeSet, HashMap, HashSet};
use tachometer_model::layout::{FamilyLayout, Labels, SeriesLayout};

const BOUND: &str = "le";

/// The values of the label `le`.
pub(super) type Bounds = BTreeSet<String>;

/// The bounds of each histogram in one `_bucket` metric.
#[derive(Default)]
pub(super) struct BoundsByHistogram(HashMap<Labels, Bounds>);

impl BoundsByHistogram {
    /// The result is empty unless `family` holds buckets that `rule` sums over a label.
    pub(super) fn new(family: &FamilyLayout, rule: &Rule<'_>) -> BoundsByHistogram {
        let mut all = BoundsByHistogram::default();
        if is_buckets(family) && rule.has_summed_labels() {
            for series in &family.series {
                if let Some((histogram, bound)) = split_bound(&series.labels) {
                    all.0.entry(histogram).or_default().insert(bound.to_owned());
                }
            }
        }
        all
    }

    /// Removes from `shared` the bounds that the histogram of `bucket` lacks. `None` stands for all
    /// bounds.
    pub(super) fn restrict(&self, shared: &mut Option<Bounds>, bucket: &Labels) {
        if !self.0.is_empty()
            && let Some(bounds) = split_bound(bucket).and_then(|(labels, _)| self.0.get(&labels))
        {
            intersect(shared, bounds);
        }
    }
}

/// Omits the buckets at bounds that are not shared, for one reader.
#[derive(Debug, Default)]
pub(super) struct SharedBounds {
    /// For each metric that has had different bounds, the omitted buckets that were exported
    /// earlier. They never return, because a reader of deltas would count them again.
    withdrawn: HashMap<String, HashSet<Labels>>,
}

impl SharedBounds {
    /// Removes the incomplete buckets from the `sums` of `family`, each of which has the indices of
    /// its live parts. `exported` is the metric in the reader's last result.
    pub(super) fn retain(
        &mut self,
        sums: &mut Vec<(SeriesLayout, Vec<usize>)>,
        family: &FamilyLayout,
        rule: &Rule<'_>,
        ended: Option<&EndedMetric>,
        exported: Option<&FamilyLayout>,
    ) {
        if !is_buckets(family) {
            return;
        }
        let live = BoundsByHistogram::new(family, rule);
        let labels: HashMap<_, _> =
            family.series.iter().map(|series| (series.value_index, &series.labels)).collect();
        let mut shared = HashMap::<Labels, Option<Bounds>>::new();
        let mut restricted = HashSet::new();
        for (sum, parts) in &*sums {
            let Some((histogram, _)) = split_bound(&sum.labels) else { continue };
            let shared = shared.entry(histogram).or_default();
            for part in parts.iter().map(|part| labels[part]) {
                if restricted.insert(split_bound(part).map(|(histogram, _)| histogram)) {
                    live.restrict(shared, part);
                }
            }
            if let Some(bounds) = ended.and_then(|all| all.sums.get(&sum.labels)?.bounds.as_ref()) {
                intersect(shared, bounds);
            }
        }

        let name = &family.definition.name;
        let earlier = self.withdrawn.remove(name);
        let (mut withdrawn, count_before) = (HashSet::new(), sums.len());
        sums.retain(|(SeriesLayout { labels, .. }, _)| {
            let Some((histogram, bound)) = split_bound(labels) else { return true };
            let is_shared = shared[&histogram].as_ref().is_none_or(|all| all.contains(bound));
            let is_withdrawn = earlier.as_ref().is_some_and(|earlier| earlier.contains(labels))
                || !is_shared && exported.is_some_and(|family| family.find(labels).is_some());
            if is_withdrawn {
                withdrawn.insert(labels.clone());
            }
            is_shared && !is_withdrawn
        });
        if earlier.is_none() {
            if sums.len() == count_before {
                return;
            }
            let message = format!(
                "`drop_labels` sums histograms with different bounds, so `{name}` has only the \
                 bounds that they share; give them the same bounds, or keep the label"
            );
            log_message(Level::Warn, message);
        }
        self.withdrawn.insert(name.clone(), withdrawn);
    }
}

fn is_buckets(family: &FamilyLayout) -> bool {
    family.definition.name.ends_with("_bucket")
}

/// Splits the labels of a bucket into those of its histogram, and its bound.
fn split_bound(labels: &Labels) -> Option<(Labels, &str)> {
    let bound = labels.get(BOUND)?;
    Some((labels.iter().filter(|(name, _)| name != BOUND).cloned().collect(), bound))
}

fn intersect(shared: &mut Option<Bounds>, bounds: &Bounds) {
    shared.get_or_insert_with(|| bounds.clone()).retain(|bound| bounds.contains(bound));
}
