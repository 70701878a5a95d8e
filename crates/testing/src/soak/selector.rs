//! Names the series that a soak test reads.

use crate::Labels;
use tachometer_engine::columns::SnapshotExt as _;
use tachometer_engine::{SeriesView, Snapshot, Value};

/// A metric name, and labels that select some of its series.
#[derive(Clone, Debug)]
pub(super) struct Selector {
    pub(super) name: String,
    labels: Vec<(String, String)>,
}

impl Selector {
    pub(super) fn new(name: &str, labels: Labels<'_>) -> Selector {
        let labels = labels.iter().map(|&(key, value)| (key.to_owned(), value.to_owned()));
        Selector { name: name.to_owned(), labels: labels.collect() }
    }

    pub(super) fn labels(&self) -> Vec<(&str, &str)> {
        self.labels.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect()
    }

    /// Returns whether a selected series of `earlier` is missing from `later`, or was replaced.
    pub(super) fn has_ended_series(&self, earlier: &Snapshot, later: &Snapshot) -> bool {
        let labels = self.labels();
        let mut selected = earlier.select(&self.name, &labels);
        selected.any(|series| later.value_of_same_series(&series).is_none())
    }

    /// Returns whether updates that might have been selected went to an overflow series that is not.
    pub(super) fn has_overflowed(&self, earlier: &Snapshot, later: &Snapshot) -> bool {
        later.select(&self.name, &[("overflow", "true")]).any(|series| {
            let before = earlier.value_before(&series).map_or(0.0, total);
            self.differs_only_by_missing_labels(&series) && total(series.value) != before
        })
    }

    fn differs_only_by_missing_labels(&self, series: &SeriesView<'_>) -> bool {
        let mut lacks_label = false;
        for (key, value) in &self.labels {
            match series.label(key) {
                Some(other) if other != value => return false,
                Some(_) => {}
                None => lacks_label |= !value.is_empty(),
            }
        }
        lacks_label
    }
}

/// Returns the value of a counter, or the count of a histogram.
fn total(value: Value<'_>) -> f64 {
    match value {
        Value::Counter(count) => count as f64,
        Value::FloatCounter(total) => total,
        Value::Histogram(histogram) => histogram.count() as f64,
        _ => 0.0,
    }
}
