//! Merges stored series that have the same labels. Such series arise when an upgrade of the
//! application changes a metric's type, unit or precision.
//!
//! Prometheus identifies a series by its labels alone, so readers see the samples of each stored
//! series in sequence. A counter or histogram that continues at a lower value appears to have been
//! reset, unless that value is a [first reading](super::first_readings).

use super::first_readings::{FirstReadings, Reading, Total};
use super::query_series::QuerySeries;
use crate::column::Origin;
use std::sync::Arc;
use tachometer_query::current::counts_from_zero;
use tachometer_query::{Distribution, Labels, Series, is_stale};

/// A series that can give its samples before its first readings have raised them.
pub(super) trait Mergeable: Series {
    /// The stored series from which the samples come.
    fn stored(&self) -> &QuerySeries;
    fn stored_readings(&self, from_ms: i64, to_ms: i64) -> Vec<(i64, Reading)>;
    fn stored_histograms(&self, _: i64, _: i64, _: &mut Vec<(i64, Arc<Distribution>)>) {}
}

/// Series with the same labels.
pub(super) struct MergedSeries {
    parts: Vec<Arc<dyn Mergeable>>,
    /// Whether the query counts the increases of the series.
    counts_increases: bool,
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
            Arc::new(MergedSeries { parts: parts.to_vec(), counts_increases: counts_from_zero() })
        };
        selected.chunk_by(|a, b| a.labels() == b.labels()).map(join).collect()
    }

    /// Merges the samples that `read` returns for each part, and raises them.
    fn merge<T: Total>(&self, read: impl Fn(&dyn Mergeable) -> Vec<(i64, T)>) -> Vec<(i64, T)> {
        let mut all = Vec::new();
        for (index, part) in self.parts.iter().enumerate() {
            all.extend(read(&**part).into_iter().map(|(time, value)| (time, value, index)));
        }
        let range_at = |index: usize, time| self.parts[index].stored().range_at(time);

        // The row in which a series starts can have the staleness marker of its predecessor or, in a
        // coarser tier, its final value. Keep the sample of the newer series.
        let rank = |(time, value, index): &(i64, T, usize)| {
            let range = range_at(*index, *time);
            (value.is_reading(), range.map(|range| (range.first.time, range.last.time)))
        };
        all.sort_by(|a, b| a.0.cmp(&b.0).then_with(|| rank(b).cmp(&rank(a))));
        all.dedup_by_key(|(time, ..)| *time);

        // A series that takes over from another is no reset unless it is known to start at zero.
        let mut takeovers = Vec::new();
        let mut previous = None;
        for &(time, _, index) in all.iter().filter(|(_, value, _)| value.is_reading()) {
            if previous.replace(index) != Some(index)
                && self.counts_increases
                && range_at(index, time).is_some_and(|range| range.origin == Origin::Unknown)
            {
                takeovers.push(time);
            }
        }
        let mut all: Vec<_> = all.into_iter().map(|(time, value, _)| (time, value)).collect();
        let first_readings = self.parts.iter().map(|part| &part.stored().first_readings);
        FirstReadings::merged(first_readings, takeovers).raise(&mut all);
        all
    }
}

impl Series for MergedSeries {
    fn labels(&self) -> &Labels {
        self.parts[0].labels()
    }

    fn floats(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, f64)>) {
        let readings = self.merge(|part| part.stored_readings(from_ms, to_ms));
        let floats = readings.into_iter().map(|(time, reading)| (time, reading.value));
        // Drop a staleness marker if the series continues as a histogram at that time.
        let has_histogram_at =
            |time| self.parts.iter().any(|series| series.latest_histogram(time, time).is_some());
        out.extend(floats.filter(|(time, value)| !is_stale(*value) || !has_histogram_at(*time)));
    }

    fn histograms(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, Arc<Distribution>)>) {
        out.extend(self.merge(|part| {
            let mut histograms = Vec::new();
            part.stored_histograms(from_ms, to_ms, &mut histograms);
            histograms
        }));
    }
}
