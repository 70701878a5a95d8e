//! Reads the values and increases of counters and gauges.

use super::{SampleRef, SeriesData};
use crate::column::Origin;
use tachometer_engine::Kind;

impl SeriesData {
    /// Calls `each` with the time of every row and the bits of the series' value, or `None` where
    /// the series is absent. The value of a histogram is 0.
    pub(crate) fn for_each_scalar(&self, mut each: impl FnMut(i64, Option<u64>)) {
        for (slice, chunk) in self.slices() {
            let mut next_row = slice.start;
            if let Some(chunk) = chunk {
                // `values` omits the rows in which the series is absent. `index` is the position in
                // `values` of the current run, a range of consecutive rows that contain the series.
                let values = chunk.values();
                let mut index = 0;
                for run in chunk.runs(slice.block, slice.times.len()) {
                    for row in usize::from(run.start).max(slice.start)..run.end().min(slice.end) {
                        for &time in &slice.times[next_row..row] {
                            each(time, None);
                        }
                        each(slice.times[row], Some(values[index + row - usize::from(run.start)]));
                        next_row = row + 1;
                    }
                    index += usize::from(run.len);
                }
            }
            for &time in &slice.times[next_row..slice.end] {
                each(time, None);
            }
        }
    }

    /// Returns the increase of a counter over the rows later than `after`. This is the sum of its
    /// increases in each [range](super::ContinuousRange), and in the interruptions when it was not
    /// observed.
    pub(crate) fn increase(&self, after: i64) -> u64 {
        let mut increase = 0_u64;
        for (before, resumed) in self.interruptions(after) {
            increase = increase.wrapping_add(resumed.value().saturating_sub(before.value()));
        }
        for range in self.continuous_ranges(after, i64::MAX) {
            let baseline = range.baseline().map_or(0, SampleRef::value);
            increase = increase.wrapping_add(range.last.value()).wrapping_sub(baseline);
        }
        increase
    }

    /// Returns the increase of a float counter over the rows later than `after`. A value below the
    /// previous one is a reset, and counts as an increase from zero. NaN is not a reading.
    pub(crate) fn float_increase(&self, after: i64) -> f64 {
        let exported = |bits| self.key.exported(bits);
        let mut increase =
            self.cumulative_increase(after, i64::MAX, |sample| exported(sample.value()));
        for (before, resumed) in self.interruptions(after) {
            increase += (exported(resumed.value()) - exported(before.value())).max(0.0);
        }
        // The ends of the ranges are not enough if one of them is NaN. Nor are they for a gauge,
        // whose resets do not end a range. Version 1 of the log stored some counters as gauges.
        if increase.is_nan() || self.key.definition.kind == Kind::Gauge {
            return self.float_increase_by_row(after);
        }
        increase
    }

    /// Computes [`SeriesData::float_increase`] from every row.
    fn float_increase_by_row(&self, after: i64) -> f64 {
        let mut ranges = self.continuous_ranges(after, i64::MAX).into_iter().peekable();
        let (mut increase, mut previous, mut was_interrupted) = (0.0, None, false);
        self.for_each_scalar(|time, bits| {
            match ranges.next_if(|range| range.first.time == time).map(|range| range.origin) {
                Some(Origin::New) => previous = Some(0.0),
                Some(Origin::Unknown) if self.has_resumed => was_interrupted = true,
                Some(Origin::Unknown) => previous = None,
                _ => {}
            }
            let value = bits.map(|bits| self.key.exported(bits));
            let Some(value) = value.filter(|value| !value.is_nan()) else { return };
            let is_reset_known = !std::mem::take(&mut was_interrupted);
            match previous.replace(value).filter(|_| time > after) {
                Some(previous) if value > previous => increase += value - previous,
                Some(previous) if value < previous && is_reset_known => increase += value,
                _ => {}
            }
        });
        increase
    }
}
