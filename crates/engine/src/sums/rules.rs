//! Decides which series are combined, and which labels their sum has.
//!
//! [`Worst`] treats each value of one label as a group, and combines the groups that it does not
//! export separately into a remainder series. Two labels identify the remainder, for example
//! `queue="(other)"` and `remainder="true"`.
//!
//! A program can also [record a remainder](crate::adapter::declare_remainder) itself. Its counters
//! and histograms are exported in the same way, but with every group that has series selected.

use super::filter::Filter;
use super::members::{has_any_label, is_sample_of_distribution, is_summary_sum, metric_name};
use crate::aggregate::handle::EngineHandle;
use crate::declaration::REMAINDER_VALUE;
use crate::registry::combinations::SharedCombinations;
use crate::registry::remainder::SharedRemainder;
use crate::registry::settings::matches_pattern;
use crate::worst::{REMAINDER_LABEL, Worst};
use crate::{Definition, Kind};
use std::collections::HashSet;
use std::sync::{Arc, OnceLock};
use tachometer_model::definition::is_cumulative;
use tachometer_model::layout::{FamilyLayout, Labels, Layout};

/// A label's name and value.
type Label = (String, String);

/// The metrics to sum and the labels to sum them over, as pairs of a label and a name pattern.
#[derive(Clone, Debug, Default)]
pub struct SumOver(Vec<(String, String)>);

impl SumOver {
    /// Creates an empty selection.
    pub const fn new() -> SumOver {
        SumOver(Vec::new())
    }

    /// Adds the metrics and labels of `other`.
    pub fn extend(&mut self, other: &SumOver) {
        self.0.extend_from_slice(&other.0);
    }

    /// Sums the metrics that match `pattern` over `label`. A pattern is a name, or a prefix
    /// followed by `*`.
    pub fn add(&mut self, label: &str, pattern: &str) {
        self.0.push((label.to_owned(), pattern.to_owned()));
    }
}

/// The groups of one label, and the remainder that stands for most of them.
#[derive(Debug)]
struct Grouping {
    /// The labels that mark the remainder. The first is the label whose values are the groups, such
    /// as `queue="(other)"`.
    remainder_labels: [Label; 2],
    /// The values of that label whose series are exported unchanged.
    exempt: HashSet<String>,
}

impl Grouping {
    fn new(label: &str, exempt: HashSet<String>) -> Grouping {
        let remainder_labels =
            [(label.into(), REMAINDER_VALUE.into()), (REMAINDER_LABEL.into(), "true".into())];
        Grouping { remainder_labels, exempt }
    }

    fn label(&self) -> &str {
        &self.remainder_labels[0].0
    }
}

/// The settings that combine series for one kind of export.
#[derive(Debug)]
pub(super) struct Rules {
    sum_over: SumOver,
    pub(super) filter: Filter,
    pub(super) worst: Option<Arc<Worst>>,
    pub(super) declared: SharedCombinations,
    /// The groups that `worst` ranks, if it is set.
    ranked: Option<Grouping>,
    declared_remainder: SharedRemainder,
    /// The groups of `declared_remainder`, once these rules follow it.
    recorded: OnceLock<Grouping>,
}

impl Rules {
    pub(super) fn new(sum_over: &SumOver, filter: Filter, engine: &EngineHandle) -> Rules {
        let worst = engine.worst();
        let ranked = worst.as_ref().map(|worst| Grouping::new(&worst.label, HashSet::new()));
        let (declared, declared_remainder) = engine
            .registry()
            .map(|registry| (registry.inner.combinations.clone(), registry.inner.remainder.clone()))
            .unwrap_or_default();
        let (sum_over, recorded) = (sum_over.clone(), OnceLock::new());
        Rules { sum_over, filter, worst, declared, ranked, declared_remainder, recorded }
    }

    /// Whether the rules change no series so far.
    pub(super) fn is_empty(&self) -> bool {
        self.sum_over.0.is_empty() && self.filter.is_empty() && !self.has_remainders()
    }

    pub(super) fn has_remainders(&self) -> bool {
        self.ranked.is_some() || self.recorded.get().is_some()
    }

    /// Begins to follow the remainder that the program records, if it has declared one by now.
    ///
    /// The groups in the layout that was `exported` until then are exempt. They do not share that
    /// remainder, and a reader of deltas would count their totals again if they moved into it.
    pub(super) fn follow_declaration(&self, exported: &Layout) {
        let Some(declared) = self.declared_remainder.get() else { return };
        self.recorded.get_or_init(|| {
            let families = declared.metrics.iter().filter_map(|name| exported.family(name));
            let series = families.flat_map(|family| &family.series);
            let groups = series.filter_map(|series| series.labels.get(&declared.label));
            Grouping::new(&declared.label, groups.map(str::to_owned).collect())
        });
    }

    /// Returns the rule for `family` of `layout`.
    pub(super) fn for_family(&self, layout: &Layout, family: &FamilyLayout) -> Rule<'_> {
        let Definition { name, kind, .. } = &*family.definition;
        let mut summed_labels = self.filter.dropped_labels(layout, family);
        let (mut grouping, mut worst) = (None, None);
        // Only a filter combines the metrics of a summary, or of a histogram with separate series.
        if *kind != Kind::Summary
            && !is_summary_sum(family)
            && !is_sample_of_distribution(layout, family)
        {
            let sum_over = self.sum_over.0.iter();
            let sum_over = sum_over
                .filter(|(_, pattern)| is_cumulative(*kind) && matches_pattern(pattern, name));
            summed_labels.extend(sum_over.map(|(label, _)| label.as_str()));
            let recorded = self.recorded.get().filter(|recorded| {
                is_cumulative(*kind)
                    && self.declared_remainder.get().is_some_and(|it| it.metrics.contains(name))
                    && !summed_labels.contains(&recorded.label())
            });
            // A metric has only one remainder. That of `Worst` comes first, if it affects the metric.
            worst = self.worst.as_deref().filter(|worst| {
                let label = worst.label.as_str();
                (worst.covers(name) || worst.covers(metric_name(layout, family)))
                    && !summed_labels.contains(&label)
                    && recorded
                        .is_none_or(|it| it.label() == label || has_any_label(family, &[label]))
            });
            grouping = if worst.is_some() { self.ranked.as_ref() } else { recorded };
        }
        Rule { summed_labels, grouping, worst }
    }
}

/// How the series of one metric are combined.
#[derive(Debug)]
pub(super) struct Rule<'a> {
    /// The names of the labels that the metric is summed over, which its sums do not have.
    summed_labels: Vec<&'a str>,
    /// `None` if the metric has no remainder.
    grouping: Option<&'a Grouping>,
    /// The setting that selects the groups. Without one, all groups are selected.
    pub(super) worst: Option<&'a Worst>,
}

impl<'a> Rule<'a> {
    /// Returns the group of a series, which is its value for the label of the groups.
    pub(super) fn group<'l>(&self, labels: &'l Labels) -> Option<&'l str> {
        let grouping = self.grouping?;
        labels.get(grouping.label()).filter(|group| !grouping.exempt.contains(*group))
    }

    /// Whether `labels`, from [`Rule::sum_labels`], are those of a sum over groups.
    pub(super) fn is_remainder(&self, labels: &Labels) -> bool {
        self.grouping
            .is_some_and(|it| it.remainder_labels.iter().all(|label| labels.contains(label)))
    }

    /// Whether the metric is summed over a label other than that of the groups.
    pub(super) fn has_summed_labels(&self) -> bool {
        !self.summed_labels.is_empty()
    }

    /// Whether the rule changes any series of `family`.
    pub(super) fn affects(&self, family: &FamilyLayout) -> bool {
        has_any_label(family, &self.summed_labels)
            || self.grouping.is_some_and(|it| has_any_label(family, &[it.label()]))
    }

    /// Whether a series with `labels` is part of a sum, so that the series' final value still
    /// counts after the series ends.
    pub(super) fn keeps_final_value(&self, labels: &Labels) -> bool {
        self.has_summed_labels() || self.group(labels).is_some()
    }

    /// Returns the labels that a series has if its group is exported separately.
    pub(super) fn labels_if_selected(&self, labels: &'a Labels) -> Vec<&'a Label> {
        labels.iter().filter(|(name, _)| !self.summed_labels.contains(&name.as_str())).collect()
    }

    /// Returns the labels of the sum that a series is part of.
    pub(super) fn sum_labels(&self, labels: &'a Labels) -> Vec<&'a Label> {
        let mut remaining = self.labels_if_selected(labels);
        if let Some(Grouping { remainder_labels, .. }) = self.grouping
            && self.group(labels).is_some()
        {
            remaining.retain(|(name, _)| remainder_labels.iter().all(|label| label.0 != *name));
            remaining.extend(remainder_labels);
            remaining.sort_unstable();
        }
        remaining
    }
}

/// Whether the sums of `family` remain after their parts have ended. They do if its values are
/// totals of all updates so far. The quantiles of a summary remain with its totals, so that it
/// keeps its type.
pub(super) fn accumulates(family: &FamilyLayout) -> bool {
    let kind = family.definition.kind;
    is_cumulative(kind) || kind == Kind::Summary || is_summary_sum(family)
}
