//! Merges stored series that have the same labels because an upgrade changed their type, unit or
//! precision.
//!
//! Prometheus identifies a series by its labels alone, so readers see the samples of each stored
//! series in sequence. A counter or histogram that continues at a lower value appears to have been
//! reset.

use std::sync::Arc;
use tachometer_query::{Distribution, Labels, Series, is_stale};

/// Series with the same labels.
pub(super) struct MergedSeries(pub(super) Vec<Arc<dyn Series>>);

impl MergedSeries {
    /// Merges the series in `found` that have equal labels. `found` must be sorted by labels.
    pub(super) fn all(found: Vec<Arc<dyn Series>>) -> Vec<Arc<dyn Series>> {
        if found.is_sorted_by(|a, b| a.labels() < b.labels()) {
            return found;
        }
        let join = |same: &[Arc<dyn Series>]| -> Arc<dyn Series> {
            match same {
                [one] => one.clone(),
                all => Arc::new(MergedSeries(all.to_vec())),
            }
        };
        found.chunk_by(|a, b| a.labels() == b.labels()).map(join).collect()
    }
}

impl Series for MergedSeries {
    fn labels(&self) -> &Labels {
        self.0[0].labels()
    }

    fn floats(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, f64)>) {
        let mut all = Vec::new();
        for one in &self.0 {
            one.floats(from_ms, to_ms, &mut all);
        }
        // If one series ends as the next starts, keep the sample and drop the staleness marker.
        all.sort_by_key(|(time, value)| (*time, is_stale(*value)));
        all.dedup_by_key(|(time, _)| *time);
        let begins = |time| self.0.iter().any(|one| one.latest_histogram(time, time).is_some());
        out.extend(all.into_iter().filter(|(time, value)| !is_stale(*value) || !begins(*time)));
    }

    fn histograms(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, Arc<Distribution>)>) {
        let mut all = Vec::new();
        for one in &self.0 {
            one.histograms(from_ms, to_ms, &mut all);
        }
        all.sort_by_key(|(time, _)| *time);
        all.dedup_by_key(|(time, _)| *time);
        out.append(&mut all);
    }
}
