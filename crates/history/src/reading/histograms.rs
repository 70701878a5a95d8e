//! Reads the increases and cumulative values of histograms.
//!
//! A histogram's [`Chunk`] holds its cumulative value before the block (the base), and a delta for
//! each row. A slice is the part of one block that a reader has selected, and a run is a range of
//! consecutive rows that contain the series.

use super::{ContinuousRange, SeriesData};
use crate::column::chunk::Chunk;
use crate::column::{Origin, Run};
use crate::float_histogram;
use crate::store::tier::BlockSlice;
use crate::total::{HistogramTotal, Sum};
use tachometer_engine::columns::BucketDelta;
use tachometer_engine::{Definition, HistogramSnapshot, Kind};

impl SeriesData {
    /// Returns the increases of a histogram that none of its rows has, converted to the definition
    /// `target`. Such an increase precedes a row, later than `after`, whose origin is unknown:
    ///
    /// - The series has taken over from one of `versions`, which has another definition.
    /// - The series has resumed after a time during which the history did not observe it.
    pub(crate) fn increases_between_runs(
        &self,
        versions: &[SeriesData],
        after: i64,
        target: &Definition,
    ) -> Vec<HistogramSnapshot> {
        if !self.has_resumed && versions.len() < 2 {
            return Vec::new();
        }
        let definition = &*self.key.definition;
        let increase = |range: &ContinuousRange<'_>| {
            let time = range.first.time;
            let others = versions.iter().filter(|other| other.serial != self.serial);
            let ends = others.filter_map(|other| Some((other, other.last_row_before(time)?)));
            let taken_over = ends.max_by_key(|(_, end)| *end);
            let resumed = range.before.filter(|_| self.has_resumed).map(|row| (self, row.time));
            let (earlier, earlier_time) = taken_over.or(resumed)?;
            let before = earlier.total_at(earlier_time)?;
            self.total_at(time)?.since(definition, (&before, &earlier.key.definition), target)
        };
        let ranges = self.continuous_ranges(after, i64::MAX);
        ranges.iter().filter(|range| range.origin == Origin::Unknown).filter_map(increase).collect()
    }

    /// Returns the time of the row before `time`, if that contains the series. In a coarser tier,
    /// a series can instead have its last value in the row at `time`.
    fn last_row_before(&self, time: i64) -> Option<i64> {
        let last = self.continuous_ranges(i64::MIN, time).last()?.last.time;
        let is_between = |slice: &BlockSlice| {
            let rows = slice.within(last, time - 1);
            rows.start.max(slice.start) < rows.end
        };
        (!self.rows.slices.iter().any(is_between)).then_some(last)
    }

    /// Returns a histogram's cumulative value at `time`. The series must be present at that time.
    fn total_at(&self, time: i64) -> Option<HistogramTotal> {
        let precision = self.key.definition.precision;
        let (chunk, run, row) = self.locate(time)?;
        let start = usize::from(run.start);
        let mut total = HistogramTotal::default();
        total.add(&chunk.base_at(start, run.origin, precision).unwrap_or_default());
        chunk.for_each_delta(precision, start..row + 1, |_, delta| total.add(delta));
        Some(total)
    }

    /// Returns the increase of a histogram's sum over the rows later than `after`, up to and including
    /// `to`. `encoded` is the total of the `sum` fields of those rows. It is of no use for a float
    /// histogram, whose rows hold the changes in the bits of its sum.
    pub(crate) fn sum_increase(&self, encoded: u128, after: i64, to: i64) -> Sum {
        match self.key.definition.kind {
            Kind::FloatHistogram => Sum::Float(self.float_sum(after, to)),
            _ => Sum::Integer(encoded),
        }
    }

    /// The increase of a float histogram's sum over the rows later than `after`, up to and
    /// including `to`.
    pub(crate) fn float_sum(&self, after: i64, to: i64) -> f64 {
        self.cumulative_increase(after, to, |sample| {
            if let Some(latest) = self.latest_at(sample.time) {
                return latest.sum_exported();
            }
            let Some((chunk, run, row)) = self.locate(sample.time) else { return 0.0 };
            let start = usize::from(run.start);
            let precision = self.key.definition.precision;
            let base = chunk.base_at(start, run.origin, precision).map_or(0, |base| base.sum);
            let increase = chunk.sum_increase(precision, start..row + 1);
            float_histogram::decode_sum(base.wrapping_add(increase))
        })
    }

    /// Finds the row at `time`, and returns its chunk and run, and its index in the block. The
    /// series must be present at that time.
    fn locate(&self, time: i64) -> Option<(&Chunk, Run, usize)> {
        let index = self.rows.slices.partition_point(|slice| slice.last_time() < time);
        let (slice, chunk) = (self.rows.slices.get(index)?, self.columns[index].as_ref()?);
        let row = slice.times.partition_point(|&row_time| row_time < time);
        let runs = chunk.runs(slice.block, slice.times.len());
        Some((chunk, runs.filter(|run| usize::from(run.start) <= row).last()?, row))
    }

    /// Returns a histogram's cumulative value at `time` if the row at that time is the newest of
    /// its tier and contains the series.
    pub(crate) fn latest_at(&self, time: i64) -> Option<&HistogramSnapshot> {
        let last = self.rows.slices.last().and_then(|slice| slice.times.last())?;
        if *last == time { self.latest.as_deref() } else { None }
    }

    /// Returns a histogram's cumulative count at `time`. The series must be present at that time.
    /// May return a partial count as soon as the running total is nonzero and at least `enough`.
    pub(crate) fn count_at(&self, time: i64, enough: u64) -> u64 {
        let Some((chunk, run, row)) = self.locate(time) else { return 0 };
        let count = |delta: &BucketDelta| float_histogram::count(delta, &self.key.definition);
        let mut next = usize::from(run.start);
        let precision = self.key.definition.precision;
        let mut total = chunk.base_at(next, run.origin, precision).map_or(0, |base| count(&base));

        // The first few rows usually reach `enough`, so start with a small batch and let it grow.
        let mut batch_rows = 4;
        while next <= row && (total == 0 || total < enough) {
            let rows = next..row.min(next + batch_rows) + 1;
            next = rows.end;
            batch_rows *= 4;
            let add = |_, delta: &BucketDelta| total = total.wrapping_add(count(delta));
            chunk.for_each_delta(precision, rows, add);
        }
        total
    }

    /// Returns the time and the cumulative count of each row that contains the histogram.
    pub(crate) fn counts(&self) -> Vec<(i64, u64)> {
        let mut counts = Vec::new();
        let count = |delta: &BucketDelta| float_histogram::count(delta, &self.key.definition);
        let add = |total: &mut u64, delta: &BucketDelta| *total = total.wrapping_add(count(delta));
        self.for_each_cumulative(0, add, |time, count| counts.push((time, *count)));
        counts
    }

    /// Returns the total of a histogram's deltas in the rows later than `after`, up to and including
    /// `to`. [`SeriesData::sum_increase`] decodes its sum.
    pub(crate) fn histogram_increase(&self, after: i64, to: i64) -> HistogramTotal {
        let precision = self.key.definition.precision;
        let mut total = HistogramTotal::default();
        let base = |chunk: &Chunk| chunk.base(precision).unwrap_or_default();

        // The index of the slice whose base must still be added to `total`. The addition is
        // deferred because that slice may subtract its base again. The two operations then cancel,
        // and the base need not be decoded.
        let mut pending_base = None;
        for (index, (slice, chunk)) in self.slices().enumerate() {
            let Some(chunk) = chunk else { continue };
            let rows = slice.times.len();
            let start = self.first_counted_row(index, after);
            let end = slice.end_at(to);
            let has_pending_base = pending_base == Some(index);
            let continues = end == rows && self.continues_in_next_block(index);
            // For the last slice, the tier's latest value takes the place of the next block's base.
            let is_last = index + 1 == self.columns.len() && end == rows && self.is_unbroken(index);
            let latest = if is_last { self.latest.as_ref() } else { None };

            // Decode whichever rows are fewer: the block's rows before the window, or those within
            // it.
            if (continues || latest.is_some()) && (has_pending_base || start < rows / 2) {
                // The increase up to the end of a block is the next block's base (or the latest
                // value), minus this block's base and the increases in its rows before the window.
                if !has_pending_base {
                    total.sub(&base(chunk));
                }
                if start > 0 {
                    chunk.for_each_delta(precision, 0..start, |_, delta| total.sub(delta));
                }
                match latest {
                    Some(latest) => total.add(&float_histogram::cumulative_delta(latest)),
                    None => pending_base = Some(index + 1),
                }
            } else {
                if has_pending_base {
                    total.add(&base(chunk));
                }
                if start < end {
                    chunk.for_each_delta(precision, start..end, |_, delta| total.add(delta));
                }
            }
        }
        total
    }

    /// Returns the first row of slice `index` whose increase counts toward a window. `after` is the
    /// window's exclusive start time.
    pub(crate) fn first_counted_row(&self, index: usize, after: i64) -> usize {
        let (slice, chunk) = (&self.rows.slices[index], &self.columns[index]);
        let start = slice.start.max(slice.times.partition_point(|&time| time <= after));
        if index > 0 || slice.times[slice.start] <= after {
            return start;
        }

        // No row before the window is retained. If the series already existed before row `start`,
        // that row is the baseline, and is skipped because its own increase lies outside the
        // window.
        let continues =
            |run: Run| run.origin == Origin::Continues || usize::from(run.start) < start;
        let runs = chunk.iter().flat_map(|chunk| chunk.runs(slice.block, slice.times.len()));
        let mut containing =
            runs.filter(|run| run.end() > start && usize::from(run.start) <= start);
        start + usize::from(containing.next().is_some_and(continues))
    }

    /// Returns `true` if the series is continuous to the end of the slice's block and continues in
    /// the next block. The block's total increase is then the difference between the two bases.
    fn continues_in_next_block(&self, index: usize) -> bool {
        let (slice, next) = (&self.rows.slices[index], self.rows.slices.get(index + 1));
        let next_chunk = self.columns.get(index + 1).and_then(Option::as_ref);
        let Some((next, next_chunk)) = next.zip(next_chunk) else { return false };
        self.is_unbroken(index)
            && (next.tier, next.block) == (slice.tier, slice.block + 1)
            && next_chunk.continues(next.block)
    }

    /// Returns `true` if the series has a single run in the slice's block, which lasts to the end
    /// of the block.
    fn is_unbroken(&self, index: usize) -> bool {
        let (slice, chunk) = (&self.rows.slices[index], &self.columns[index]);
        let rows = slice.times.len();
        let mut runs = chunk.iter().flat_map(|chunk| chunk.runs(slice.block, rows));
        runs.next().is_some_and(|run| run.end() == rows) && runs.next().is_none()
    }

    /// Calls `each` with the time and the cumulative value of every row that contains the
    /// histogram, starting at the slice with index `first_slice`. `add` must add a delta to a
    /// cumulative value.
    pub(crate) fn for_each_cumulative<T: Default>(
        &self,
        first_slice: usize,
        add: impl Fn(&mut T, &BucketDelta),
        mut each: impl FnMut(i64, &T),
    ) {
        let precision = self.key.definition.precision;
        for (slice, chunk) in self.slices().skip(first_slice) {
            let Some(chunk) = chunk else { continue };
            let mut total = T::default();
            let rows = |run: Run| {
                let rows = usize::from(run.start)..run.end().min(slice.end);
                rows.map(move |row| (row, run))
            };
            let mut rows = chunk.runs(slice.block, slice.times.len()).flat_map(rows).peekable();

            // Calls `each` for the remaining rows up to and including row `to`, whose increase is
            // `delta`. The rows before `to` have no increase.
            let mut advance_to = |to: usize, delta: Option<&BucketDelta>| {
                while let Some((row, run)) = rows.next_if(|(row, _)| *row <= to) {
                    if row == usize::from(run.start) {
                        total = T::default();
                        if let Some(base) = chunk.base_at(row, run.origin, precision) {
                            add(&mut total, &base);
                        }
                    }
                    if let Some(delta) = delta
                        && row == to
                    {
                        add(&mut total, delta);
                    }
                    if row >= slice.start {
                        each(slice.times[row], &total);
                    }
                }
            };
            chunk.for_each_unmerged_delta(precision, 0..slice.end, |row, delta| {
                advance_to(row as usize, Some(delta));
            });
            advance_to(slice.end, None);
        }
    }
}
