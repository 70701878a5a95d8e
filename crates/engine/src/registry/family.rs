//! The series of one metric in a registry.

use super::dynamic::DynamicFamily;
use super::registration::{Flag, Registration, SlotGuard};
use super::series::Series;
use super::series_labels::{Labelled, SeriesLabels};
use super::sorted_list::{Keyed, SortedList};
use super::waiting::Waiting;
use std::sync::Arc;
use tachometer_model::layout::Labels;
use tachometer_model::{Definition, Kind};

/// One metric: its definition and all of its series, whether or not it has labels.
#[derive(Debug)]
pub(crate) struct MetricFamily {
    pub(crate) definition: Arc<Definition>,
    /// The series that snapshots include. A series that was unregistered stays here until its final
    /// value has been published.
    pub(super) series: SortedList<Series>,
    /// New series whose labels are still taken by an ended series. They wait here
    /// until the ended series is removed.
    pub(super) waiting: Waiting,
    /// The lookup tables for labels whose values are only known at run time. There is one for each
    /// set of constant labels that the metric was registered with.
    pub(super) dynamic_families: SortedList<DynamicFamilyEntry>,
    /// Whether the metric was registered only for [external](super::external) or
    /// [standalone](crate::standalone) series, and not by the application itself.
    pub(crate) is_imported: bool,
    /// How its series were registered, if it is a gauge.
    origins: Origins,
    /// The names of the constant labels of each family that has refused a gauge, without duplicates.
    refusing: Vec<Box<[String]>>,
}

/// The ways in which the series of a metric have been registered.
#[derive(Debug, Default, PartialEq)]
enum Origins {
    #[default]
    None,
    /// Outside any family.
    Plain,
    /// Through families whose constant labels have these names. They differ in some value, so no two
    /// of them have the same series.
    Families(Box<[String]>),
    /// In several ways, so that a family may be asked for a series that something else has created.
    Mixed,
}

impl MetricFamily {
    pub(super) fn new(definition: Arc<Definition>) -> MetricFamily {
        let (series, waiting, dynamic_families, origins, refusing) = Default::default();
        let is_imported = false;
        MetricFamily {
            definition,
            series,
            waiting,
            dynamic_families,
            is_imported,
            origins,
            refusing,
        }
    }

    /// Notes that `family` is about to refuse its first gauge.
    pub(super) fn add_refusing(&mut self, family: &DynamicFamily) {
        let names = family.constant_names();
        if !self.refusing.contains(&names) {
            self.refusing.push(names);
        }
    }

    /// Gives the new series of `registration` what any family but their `creator`
    /// [has refused](DynamicFamily::pass_refusals_to_shared) for their labels.
    pub(super) fn pass_refusals_to(
        &self,
        registration: &Arc<Registration>,
        creator: Option<&DynamicFamily>,
    ) {
        for names in &self.refusing {
            for (index, labels) in registration.labels().enumerate() {
                let labels = labels.to_labels();
                let constant = labels.iter().filter(|(name, _)| names.contains(name)).cloned();
                let constant = Labels::from(Vec::from_iter(constant));
                if constant.len() == names.len()
                    && let Some(entry) = self.dynamic_families.get((&constant).into())
                    && creator.is_none_or(|creator| !std::ptr::eq(creator, &*entry.family))
                    && let Some(slot) = registration.source(index).slot()
                {
                    entry
                        .family
                        .pass_refusals_to_shared(&SlotGuard::sharing(slot, &[registration]));
                }
            }
        }
    }

    /// Notes that `family` was added, or else a series outside any family. Tells the families of a
    /// gauge when they [may share series](DynamicFamily::expect_shared_series).
    pub(super) fn add_origin(&mut self, family: Option<&DynamicFamily>) {
        if self.definition.kind != Kind::Gauge {
            return;
        }
        let origin = family.map_or(Origins::Plain, |it| Origins::Families(it.constant_names()));
        if self.origins == Origins::None {
            self.origins = origin;
        } else if self.origins == Origins::Mixed {
            family.inspect(|family| family.expect_shared_series());
        } else if self.origins != origin {
            self.origins = Origins::Mixed;
            self.dynamic_families.iter().for_each(|entry| entry.family.expect_shared_series());
        }
    }

    /// All series, including the waiting series.
    pub(super) fn all_series(&self) -> impl Iterator<Item = &Series> {
        self.series.iter().chain(self.waiting.iter())
    }

    /// The series that has `labels` and has not ended.
    pub(super) fn live_series(&self, labels: SeriesLabels<'_>) -> Option<&Series> {
        let newest = self.waiting.newest(labels).or_else(|| self.series.get(labels));
        newest.filter(|series| !series.registration.has(Flag::Ended))
    }
}

/// An entry of [`MetricFamily::dynamic_families`].
#[derive(Debug)]
pub(super) struct DynamicFamilyEntry {
    /// The [key](SeriesLabels::key) of the constant labels of `family`.
    key: u32,
    pub(super) family: Arc<DynamicFamily>,
}

impl DynamicFamilyEntry {
    pub(super) fn new(family: Arc<DynamicFamily>) -> DynamicFamilyEntry {
        DynamicFamilyEntry { key: family.constant_labels().key(), family }
    }
}

impl Keyed for DynamicFamilyEntry {
    fn key(&self) -> usize {
        self.key as usize
    }
}

impl Labelled for DynamicFamilyEntry {
    fn labels(&self) -> SeriesLabels<'_> {
        self.family.constant_labels()
    }
}
