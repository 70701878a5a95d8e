//! Reads the values and increases of counters and gauges.

use super::{ContinuousRange, SampleRef, SeriesData};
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
    /// increases in each [`ContinuousRange`], and in the interruptions when it was not observed.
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
    /// previous one is a reset, and counts as an increase from zero.
    pub(crate) fn float_increase(&self, after: i64) -> f64 {
        let exported = |bits| self.key.exported(bits);
        let mut increase =
            self.cumulative_increase(after, i64::MAX, |sample| exported(sample.value()));
        for (before, resumed) in self.interruptions(after) {
            increase += (exported(resumed.value()) - exported(before.value())).max(0.0);
        }

        if self.key.definition.kind == Kind::Gauge {
            // Version 1 of the log format stored some counters as gauges. A gauge's decrease is not
            // marked as a reset, so the sum above counts a drop from 10 to 3 as -7 instead of +3.
            // Adding the value before each decrease corrects that.
            let mut previous = None;
            self.for_each_scalar(|time, value| {
                let value = value.map(exported);
                let continues = |range: &ContinuousRange<'_>| range.origin == Origin::Continues;
                if let (Some(baseline), Some(current)) = (previous, value)
                    && time > after
                    && current < baseline
                    && self.continuous_ranges(time - 1, time).iter().all(continues)
                {
                    increase += baseline;
                }
                previous = value;
            });
        }
        increase
    }
}
