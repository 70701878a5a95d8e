//! The series of a metric whose labels are still taken by an ended series.
//!
//! Labels that are removed and used again in a loop can have many thousands of waiting series, so
//! no operation on one series visits the others.

use super::registration::Registration;
use super::series::Series;
use super::series_labels::{Labelled as _, SeriesLabels};
use std::collections::BTreeMap;
use tachometer_model::layout::Labels;

/// The series that have the same labels, by their [serial number](Registration::serial_number).
type Queue = BTreeMap<u64, Series>;

/// The waiting series of one metric. No queue is empty.
#[derive(Debug, Default)]
pub(super) struct Waiting(BTreeMap<Labels, Queue>);

impl Waiting {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Series> {
        self.0.values().flat_map(Queue::values)
    }

    /// The series that have `labels` and a serial number of at least `first`, oldest first.
    pub(super) fn starting_at<'a>(
        &'a self,
        labels: SeriesLabels<'_>,
        first: u64,
    ) -> impl DoubleEndedIterator<Item = &'a Series> + use<'a> {
        let queue = if self.is_empty() { None } else { self.0.get(&labels.to_labels()) };
        queue.into_iter().flat_map(move |queue| queue.range(first..)).map(|(_, series)| series)
    }

    /// The newest series that has `labels`.
    pub(super) fn newest(&self, labels: SeriesLabels<'_>) -> Option<&Series> {
        self.starting_at(labels, 0).next_back()
    }

    pub(super) fn push(&mut self, series: Series) {
        let queue = self.0.entry(series.labels().to_labels()).or_default();
        queue.insert(series.registration.serial_number(), series);
    }

    /// Removes the oldest series that has `labels`.
    pub(super) fn take_oldest(&mut self, labels: SeriesLabels<'_>) -> Option<Series> {
        self.change(labels, |queue| Some(queue.pop_first()?.1))
    }

    /// Removes the series that `registration` has under `labels`.
    pub(super) fn remove(&mut self, labels: SeriesLabels<'_>, registration: &Registration) {
        self.change(labels, |queue| queue.remove(&registration.serial_number()));
    }

    fn change(
        &mut self,
        labels: SeriesLabels<'_>,
        change: impl FnOnce(&mut Queue) -> Option<Series>,
    ) -> Option<Series> {
        if self.is_empty() {
            return None;
        }
        let labels = labels.to_labels();
        let queue = self.0.get_mut(&labels)?;
        let series = change(queue);
        if queue.is_empty() {
            self.0.remove(&labels);
        }
        series
    }
}
