//! Decides which series are combined, and which labels their sum has.
//!
//! [`Worst`] treats each value of one label as a group, and combines the groups that it does not
//! export separately into a remainder series. Two labels identify the remainder, for example
//! `queue="(other)"` and `remainder="true"`.

use super::filter::Filter;
use super::members::{has_any_label, is_sample_of_distribution, is_summary_sum, metric_name};
use crate::aggregate::handle::EngineHandle;
use crate::declaration::REMAINDER_VALUE;
use crate::registry::combinations::SharedCombinations;
use crate::registry::settings::matches_pattern;
use crate::worst::{REMAINDER_LABEL, Worst};
use crate::{Definition, Kind};
use std::sync::Arc;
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

/// The settings that combine series for one kind of export.
#[derive(Debug)]
pub(super) struct Rules {
    sum_over: SumOver,
    pub(super) filter: Filter,
    pub(super) worst: Option<Arc<Worst>>,
    pub(super) declared: SharedCombinations,
    /// The labels that mark the remainder, if `worst` is set.
    remainder_labels: Option<[Label; 2]>,
}

impl Rules {
    /// Returns `None` if no series would be combined or omitted.
    pub(super) fn new(sum_over: &SumOver, filter: Filter, engine: &EngineHandle) -> Option<Rules> {
        let worst = engine.worst();
        if sum_over.0.is_empty() && filter.is_empty() && worst.is_none() {
            return None;
        }
        let remainder_labels = worst.as_ref().map(|worst| {
            [(worst.label.clone(), REMAINDER_VALUE.into()), (REMAINDER_LABEL.into(), "true".into())]
        });
        let declared = engine.registry().map(|registry| registry.inner.combinations.clone());
        let declared = declared.unwrap_or_default();
        Some(Rules { sum_over: sum_over.clone(), filter, worst, declared, remainder_labels })
    }

    /// Returns the rule for `family` of `layout`.
    pub(super) fn for_family(&self, layout: &Layout, family: &FamilyLayout) -> Rule<'_> {
        let Definition { name, kind, .. } = &*family.definition;
        let mut summed_labels = self.filter.dropped_labels(layout, family);
        let mut remainder_labels = None;
        // Only a filter combines the metrics of a summary, or of a histogram with separate series.
        if *kind != Kind::Summary
            && !is_summary_sum(family)
            && !is_sample_of_distribution(layout, family)
        {
            let sum_over = self.sum_over.0.iter();
            let sum_over = sum_over
                .filter(|(_, pattern)| is_cumulative(*kind) && matches_pattern(pattern, name));
            summed_labels.extend(sum_over.map(|(label, _)| label.as_str()));
            if let Some(worst) = &self.worst
                && (worst.covers(name) || worst.covers(metric_name(layout, family)))
                && !summed_labels.contains(&&*worst.label)
            {
                remainder_labels = self.remainder_labels.as_ref();
            }
        }
        Rule { summed_labels, remainder_labels }
    }
}

/// How the series of one metric are combined.
#[derive(Debug)]
pub(super) struct Rule<'a> {
    /// The names of the labels that the metric is summed over, which its sums do not have.
    summed_labels: Vec<&'a str>,
    /// The labels that mark the remainder, if [`Worst`] applies to the metric. The first is the
    /// label whose values are the groups, such as `queue="(other)"`.
    remainder_labels: Option<&'a [Label; 2]>,
}

impl<'a> Rule<'a> {
    /// Returns the group of a series, which is its value for the label that [`Worst`] names.
    pub(super) fn group<'l>(&self, labels: &'l Labels) -> Option<&'l str> {
        labels.get(self.worst_label()?)
    }

    fn worst_label(&self) -> Option<&'a str> {
        self.remainder_labels.map(|[(name, _), _]| name.as_str())
    }

    /// Whether `labels`, from [`Rule::sum_labels`], are those of a sum over groups.
    pub(super) fn is_remainder(&self, labels: &Labels) -> bool {
        self.remainder_labels
            .is_some_and(|required| required.iter().all(|label| labels.contains(label)))
    }

    /// Whether the metric is summed over a label other than that of [`Worst`].
    pub(super) fn has_summed_labels(&self) -> bool {
        !self.summed_labels.is_empty()
    }

    /// Whether the rule changes any series of `family`.
    pub(super) fn affects(&self, family: &FamilyLayout) -> bool {
        has_any_label(family, &self.summed_labels)
            || self.worst_label().is_some_and(|label| has_any_label(family, &[label]))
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
        if let Some(remainder_labels) = self.remainder_labels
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
