//! Synthesizes the initial zero sample of this process's counters, histograms and summary sums.
//!
//! The first row of a series already contains its first increments, so `increase` would not see
//! them. For `rate`, `increase` and `irate`, the history therefore adds a sample of zero just after
//! the last row that did not have the series. This corresponds to a Prometheus server that ingests
//! "created timestamps". The zero is not stored, and other functions do not see it.

use crate::column::Origin;
use crate::reading::{ContinuousRange, Rows, SeriesData};
use crate::store::series::{Key, Series};
use tachometer_engine::columns::is_cumulative;

impl Series {
    /// Whether the series gets a synthetic zero sample each time that it starts from zero.
    pub(crate) fn has_zero_samples(&self) -> bool {
        !self.is_scraped && (is_cumulative(self.key.definition.kind) || self.key.is_summary_sum)
    }
}

impl Key {
    /// Whether a series whose first value is `bits` needs a zero sample. It needs none if that
    /// value is already zero.
    pub(crate) fn needs_zero(&self, bits: u64) -> bool {
        let first = self.number(bits);
        first > 0.0 || self.is_summary_sum && first < 0.0
    }
}

impl Rows {
    /// Returns the time of the zero sample before `range`. Returns `None` unless the series started
    /// from zero at the first row of `range`, and the zero falls within the time range of `self`.
    pub(crate) fn zero_before(&self, range: &ContinuousRange<'_>) -> Option<i64> {
        if range.origin != Origin::New {
            return None;
        }
        let first = range.first.time;
        let previous = self.slices.iter().rev().find_map(|slice| {
            slice.times[..slice.times.partition_point(|&time| time < first)].last()
        });
        // Place the zero a millisecond after the previous row or, if there is no such row, at the
        // time at which all series started. The zero must precede the first sample.
        let zero = previous.map(|time| time + 1).or(self.start)?.min(first - 1);
        // If two rows are a millisecond apart, the zero could coincide with the series' last sample
        // before its restart. Omit the zero in that case.
        let is_after_previous_sample =
            range.before.as_ref().is_none_or(|before| before.time < zero);
        (is_after_previous_sample && zero > self.after).then_some(zero)
    }
}

impl SeriesData {
    /// The times of the zero samples within the rows. A series whose first value is zero needs
    /// none.
    pub(crate) fn zeros(&self) -> Vec<i64> {
        let ranges = self.continuous_ranges(self.rows.after, i64::MAX);
        let zeros = ranges.iter().filter_map(|range| {
            let zero = self.rows.zero_before(range)?;
            let is_first_nonzero = if self.key.is_histogram() {
                self.count_at(range.first.time, 1) > 0
            } else {
                self.key.needs_zero(range.first.value())
            };
            is_first_nonzero.then_some(zero)
        });
        zeros.collect()
    }
}
