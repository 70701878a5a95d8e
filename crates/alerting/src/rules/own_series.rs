//! Finds the series of an alert. A series belongs to an alert if they agree on the labels that both have.

use std::collections::{BTreeSet, HashMap};
use tachometer_query::{Labels, SharedLabel};

/// The greatest value for each label set. The sets have only the labels that occur in alerts, and are
/// grouped by their label names, under the first set that has them.
#[derive(Default)]
pub(crate) struct OwnSeries<T>(Vec<(Labels, HashMap<Labels, T, foldhash::fast::RandomState>)>);

impl OwnSeries<()> {
    pub(crate) fn new(series: impl IntoIterator<Item = Labels>, names: &BTreeSet<&str>) -> Self {
        let mut all = OwnSeries::default();
        series.into_iter().for_each(|labels| all.add(&labels, names, ()));
        all
    }
}

impl<T: Copy + Ord> OwnSeries<T> {
    /// Adds a series. `names` are those of the alerts' labels.
    pub(super) fn add(&mut self, series: &Labels, names: &BTreeSet<&str>, value: T) {
        let labels = with_names(series, names);
        let has_names =
            |first: &Labels| first.iter().map(|it| it.0).eq(labels.iter().map(|it| it.0));
        let position = self.0.iter().position(|(first, _)| has_names(first)).unwrap_or_else(|| {
            self.0.push((labels.clone(), HashMap::default()));
            self.0.len() - 1
        });
        let entry = self.0[position].1.entry(labels).or_insert(value);
        *entry = value.max(*entry);
    }

    /// Returns the greatest value among the series of `alert`.
    pub(super) fn of(&self, alert: &Labels) -> Option<T> {
        let values =
            self.0.iter().filter_map(|(first, values)| values.get(&with_names_of(alert, first)));
        values.max().copied()
    }

    pub(crate) fn has(&self, alert: &Labels) -> bool {
        self.of(alert).is_some()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

// These are outside the generic type, so that they are compiled once.
fn with_names(labels: &Labels, names: &BTreeSet<&str>) -> Labels {
    SharedLabel::subset(labels, |name| names.contains(name))
}

fn with_names_of(labels: &Labels, other: &Labels) -> Labels {
    SharedLabel::subset(labels, |name| other.get(name).is_some())
}
