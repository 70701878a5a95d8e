//! The series of one metric in a registry.

use super::held::Flag;
use super::members::Members;
use super::series::Series;
use super::series_labels::{Labelled, SeriesLabels};
use super::sorted_list::{Keyed, SortedList};
use std::collections::BTreeMap;
use std::sync::Arc;
use tachometer_model::Definition;
use tachometer_model::layout::Labels;

/// One metric: its definition and all of its series, whether or not it has labels.
#[derive(Debug)]
pub(crate) struct Family {
    pub(crate) definition: Arc<Definition>,
    /// The series that snapshots include. A series that has *ended* (was unregistered) stays here
    /// until its final value has been published.
    pub(super) series: SortedList<Series>,
    /// The series that wait for an ended series with the same labels to be removed, oldest first.
    pub(super) waiting: BTreeMap<Labels, Vec<Series>>,
    /// If this metric has labels whose values are only known at run time, the tables that find its
    /// series by those values. There is one table for each set of constant labels that the metric
    /// was registered with.
    pub(super) dynamic_families: SortedList<DynamicFamily>,
    /// Whether the metric was registered only for *imported* series, which are
    /// [external](super::external) or [standalone](crate::standalone).
    pub(crate) is_imported: bool,
}

impl Family {
    pub(super) fn new(definition: Arc<Definition>) -> Family {
        let (series, waiting, dynamic_families) = Default::default();
        Family { definition, series, waiting, dynamic_families, is_imported: false }
    }

    /// All series, including the waiting series.
    pub(super) fn all_series(&self) -> impl Iterator<Item = &Series> {
        self.series.iter().chain(self.waiting.values().flatten())
    }

    /// The waiting series that have `labels`, oldest first.
    pub(super) fn waiting_with(&self, labels: SeriesLabels<'_>) -> &[Series] {
        if self.waiting.is_empty() {
            return &[];
        }
        self.waiting.get(&labels.to_labels()).map_or(&[], Vec::as_slice)
    }

    /// The series that have `labels`, oldest first. Snapshots show only the oldest.
    pub(super) fn series_with<'a>(
        &'a self,
        labels: SeriesLabels<'_>,
    ) -> impl Iterator<Item = &'a Series> + use<'a> {
        self.series.get(labels).into_iter().chain(self.waiting_with(labels))
    }

    /// The series that has `labels` and has not ended.
    pub(super) fn live_series(&self, labels: SeriesLabels<'_>) -> Option<&Series> {
        let newest = self.waiting_with(labels).last().or_else(|| self.series.get(labels));
        newest.filter(|series| !series.registration.is(Flag::Ended))
    }
}

/// An entry of [`Family::dynamic_families`].
#[derive(Debug)]
pub(super) struct DynamicFamily {
    /// The [key](SeriesLabels::key) of the constant labels of `members`.
    key: u32,
    pub(super) members: Arc<Members>,
}

impl DynamicFamily {
    pub(super) fn new(members: Arc<Members>) -> DynamicFamily {
        DynamicFamily { key: members.constant_labels().key(), members }
    }
}

impl Keyed for DynamicFamily {
    fn key(&self) -> usize {
        self.key as usize
    }
}

impl Labelled for DynamicFamily {
    fn labels(&self) -> SeriesLabels<'_> {
        self.members.constant_labels()
    }
}
