//! Merges stored series that have the same labels. Such series arise when an upgrade of the
//! application changes a metric's type, unit or precision.
//!
//! Prometheus identifies a series by its labels alone, so readers see the samples of each stored
//! series in sequence. A counter or histogram that continues at a lower value appears to have been
//! reset, unless that value is a [first reading](super::first_readings).

use super::first_readings::FirstReadings;
use std::sync::Arc;
use tachometer_query::{Distribution, Labels, Series, is_stale};

/// A series that can give its samples before its first readings have raised them.
pub(super) trait Mergeable: Series {
    fn first_readings(&self) -> &FirstReadings;
    fn stored_floats(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, f64)>);
    fn stored_histograms(&self, _: i64, _: i64, _: &mut Vec<(i64, Arc<Distribution>)>) {}
}

/// Series with the same labels.
pub(super) struct MergedSeries {
    parts: Vec<Arc<dyn Mergeable>>,
    first_readings: FirstReadings,
}

impl MergedSeries {
    /// Merges the series in `selected` that have equal labels. `selected` must be sorted by labels.
    pub(super) fn all(selected: Vec<Arc<dyn Mergeable>>) -> Vec<Arc<dyn Series>> {
        let upcast = |series: Arc<dyn Mergeable>| -> Arc<dyn Series> { series };
        if selected.is_sorted_by(|a, b| a.labels() < b.labels()) {
            return selected.into_iter().map(upcast).collect();
        }
        let join = |parts: &[Arc<dyn Mergeable>]| -> Arc<dyn Series> {
            if let [series] = parts {
                return upcast(series.clone());
            }
            let first_readings =
                FirstReadings::merged(parts.iter().map(|series| series.first_readings()));
            Arc::new(MergedSeries { parts: parts.to_vec(), first_readings })
        };
        selected.chunk_by(|a, b| a.labels() == b.labels()).map(join).collect()
    }
}

impl Series for MergedSeries {
    fn labels(&self) -> &Labels {
        self.parts[0].labels()
    }

    fn floats(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, f64)>) {
        let mut all = Vec::new();
        for series in &self.parts {
            series.stored_floats(from_ms, to_ms, &mut all);
        }
        // If one series ends as the next starts, keep the sample and drop the staleness marker.
        all.sort_by_key(|(time, value)| (*time, is_stale(*value)));
        all.dedup_by_key(|(time, _)| *time);
        // Also drop a staleness marker if the series continues as a histogram at that time.
        let has_histogram_at =
            |time| self.parts.iter().any(|series| series.latest_histogram(time, time).is_some());
        all.retain(|(time, value)| !is_stale(*value) || !has_histogram_at(*time));
        self.first_readings.raise(&mut all);
        out.append(&mut all);
    }

    fn histograms(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, Arc<Distribution>)>) {
        let mut all = Vec::new();
        for series in &self.parts {
            series.stored_histograms(from_ms, to_ms, &mut all);
        }
        all.sort_by_key(|(time, _)| *time);
        all.dedup_by_key(|(time, _)| *time);
        self.first_readings.raise(&mut all);
        out.append(&mut all);
    }
}
