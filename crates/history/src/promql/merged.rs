//! Merges stored series that have the same labels. Such series arise when an upgrade of the
//! application changes a metric's type, unit or precision.
//!
//! Prometheus identifies a series by its labels alone, so readers see the samples of each stored
//! series in sequence. A counter or histogram that continues at a lower value appears to have been
//! reset.

use std::sync::Arc;
use tachometer_query::{Distribution, Labels, Series, is_stale};

/// Series with the same labels.
pub(super) struct MergedSeries(pub(super) Vec<Arc<dyn Series>>);

impl MergedSeries {
    /// Merges the series in `selected` that have equal labels. `selected` must be sorted by labels.
    pub(super) fn all(selected: Vec<Arc<dyn Series>>) -> Vec<Arc<dyn Series>> {
        if selected.is_sorted_by(|a, b| a.labels() < b.labels()) {
            return selected;
        }
        let join = |same: &[Arc<dyn Series>]| -> Arc<dyn Series> {
            match same {
                [series] => series.clone(),
                all => Arc::new(MergedSeries(all.to_vec())),
            }
        };
        selected.chunk_by(|a, b| a.labels() == b.labels()).map(join).collect()
    }
}

impl Series for MergedSeries {
    fn labels(&self) -> &Labels {
        self.0[0].labels()
    }

    fn floats(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, f64)>) {
        let mut all = Vec::new();
        for series in &self.0 {
            series.floats(from_ms, to_ms, &mut all);
        }
        // If one series ends as the next starts, keep the sample and drop the staleness marker.
        all.sort_by_key(|(time, value)| (*time, is_stale(*value)));
        all.dedup_by_key(|(time, _)| *time);
        // Also drop a staleness marker if the series continues as a histogram at that time.
        let has_histogram_at =
            |time| self.0.iter().any(|series| series.latest_histogram(time, time).is_some());
        all.retain(|(time, value)| !is_stale(*value) || !has_histogram_at(*time));
        out.append(&mut all);
    }

    fn histograms(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, Arc<Distribution>)>) {
        let mut all = Vec::new();
        for series in &self.0 {
            series.histograms(from_ms, to_ms, &mut all);
        }
        all.sort_by_key(|(time, _)| *time);
        all.dedup_by_key(|(time, _)| *time);
        out.append(&mut all);
    }
}
