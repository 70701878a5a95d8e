//! Reads the increases and cumulative values of histograms.
//!
//! For each block of rows, a histogram has a column (a [`Chunk`]). The column holds a *base*, which
//! is the cumulative value before the block, and a *gain* for each row, which is the increase since
//! the previous row. A [`Run`] is a range of consecutive rows that contain the series, and a
//! [`Part`] is the range of a block's rows that is being read.
//!
//! [`Chunk::for_each_gain`] takes a range of rows and a flag. If the flag is `true`, the gains of
//! several rows may be merged into one.

use super::{Cell, SeriesData};
use crate::column::chunk::Chunk;
use crate::column::{Origin, Run};
use crate::explicit;
use crate::store::tier::Part;
use crate::total::Total;
use tachometer_engine::columns::Gain;
use tachometer_engine::{Definition, HistogramSnapshot, Kind};

impl SeriesData {
    /// Returns a histogram's increase during each interruption that ends later than `after`,
    /// converted to the definition `target`. An interruption is a time during which the history did
    /// not observe the series.
    pub(crate) fn gained_in_interruptions(
        &self,
        after: i64,
        target: &Definition,
    ) -> Vec<HistogramSnapshot> {
        let definition = &self.key.definition;
        let cumulative_at = |cell: Cell<'_>| {
            let (part, chunk, run, row) = self.locate(cell.time)?;
            let (start, mut total) = (usize::from(run.start), Total::default());
            if let Some(base) = chunk.base_at(start, run.origin, definition.precision) {
                total.add(&base);
            }
            let add = |_, gain: &Gain| total.add(gain);
            chunk.for_each_gain(part.block, definition.precision, start..row + 1, add);
            Some(total.converted(definition, target))
        };
        let mut increases = Vec::new();
        for (last, first) in self.interruptions(after) {
            if let (Some(last), Some(first)) = (cumulative_at(last), cumulative_at(first))
                && let Ok(increase) = first.since(&last)
                // After a reset, `since` returns all of `first`, so the counts do not add up. Such
                // an interruption is skipped.
                && increase.count().saturating_add(last.count()) == first.count()
            {
                increases.push(increase);
            }
        }
        increases
    }

    /// The increase of a float histogram's sum over the rows later than `after`, up to
    /// and including `to`.
    pub(crate) fn float_sum(&self, after: i64, to: i64) -> f64 {
        self.cumulative_increase(after, to, |cell| {
            if let Some(latest) = self.latest_at(cell.time) {
                return latest.sum_exported();
            }
            let Some((part, chunk, run, row)) = self.locate(cell.time) else { return 0.0 };
            let (start, precision) = (usize::from(run.start), self.key.definition.precision);
            let base = chunk.base_at(start, run.origin, precision).map_or(0, |base| base.sum);
            let gained = chunk.gained_sum(part.block, precision, start..row + 1);
            explicit::float(base.wrapping_add(gained))
        })
    }

    /// Finds the row at `time`, and returns its part, column and run, and its index in the block.
    /// The series must be present at that time.
    fn locate(&self, time: i64) -> Option<(&Part, &Chunk, Run, usize)> {
        let index = self.rows.parts.partition_point(|part| part.last_time() < time);
        let (part, chunk) = (self.rows.parts.get(index)?, self.columns[index].as_ref()?);
        let row = part.times.partition_point(|&row_time| row_time < time);
        let runs = chunk.runs(part.block, part.times.len());
        Some((part, chunk, runs.filter(|run| usize::from(run.start) <= row).last()?, row))
    }

    /// Returns a histogram's cumulative value at `time`, if the row at that time is the newest of
    /// its tier and contains the series.
    pub(crate) fn latest_at(&self, time: i64) -> Option<&HistogramSnapshot> {
        let last = self.rows.parts.last().and_then(|part| part.times.last())?;
        if *last == time { self.latest.as_deref() } else { None }
    }

    /// Returns a histogram's cumulative count at `time`. The series must be present at that time.
    /// May stop early and return a partial count once that is nonzero and at least `enough`.
    pub(crate) fn count_at(&self, time: i64, enough: u64) -> u64 {
        let Some((part, chunk, run, row)) = self.locate(time) else { return 0 };
        let count = |gain: &Gain| explicit::count(gain, &self.key.definition);
        let (mut next, precision) = (usize::from(run.start), self.key.definition.precision);
        let mut total = chunk.base_at(next, run.origin, precision).map_or(0, |base| count(&base));
        // The first few rows usually reach `enough`, so start with a small batch and let it grow.
        let mut batch_rows = 4;
        while next <= row && (total == 0 || total < enough) {
            let rows = next..row.min(next + batch_rows) + 1;
            next = rows.end;
            batch_rows *= 4;
            let add = |_, gain: &Gain| total = total.wrapping_add(count(gain));
            chunk.for_each_gain(part.block, precision, rows, add);
        }
        total
    }

    /// Returns the time and the cumulative count of each row that contains the histogram.
    pub(crate) fn counts(&self) -> Vec<(i64, u64)> {
        let mut counts = Vec::new();
        let count = |gain: &Gain| explicit::count(gain, &self.key.definition);
        let add = |total: &mut u64, gain: &Gain| *total = total.wrapping_add(count(gain));
        self.for_each_cumulative(0, add, |time, count| counts.push((time, *count)));
        counts
    }

    /// Returns a histogram's increase over the rows later than `after`, up to and including `to`.
    pub(crate) fn gained(&self, after: i64, to: i64) -> Total {
        let precision = self.key.definition.precision;
        let mut total = Total::default();
        let base = |chunk: &Chunk| chunk.base(precision).unwrap_or_default();
        // The index of the part whose base must still be added to `total`. The addition is deferred
        // because that part may subtract its base again. The two operations then cancel, and the
        // base need not be decoded.
        let mut pending_base = None;
        for (index, (part, chunk)) in self.parts().enumerate() {
            let Some(chunk) = chunk else { continue };
            let rows = part.times.len();
            let lo = self.first_counted_row(index, after);
            let hi = part.end_at(to);
            let has_pending_base = pending_base == Some(index);
            let continues = hi == rows && self.continues_in_next_block(index);
            // For the last part, the tier's latest value takes the place of the next block's base.
            let is_last = index + 1 == self.columns.len() && hi == rows && self.is_unbroken(index);
            let latest = if is_last { self.latest.as_ref() } else { None };
            // Decode whichever rows are fewer: the block's rows before the window, or those within
            // it.
            if (continues || latest.is_some()) && (has_pending_base || lo < rows / 2) {
                // The increase up to the end of a block is the next block's base (or the latest
                // value), minus this block's base and the increases in its rows before the window.
                if !has_pending_base {
                    total.sub(&base(chunk));
                }
                if lo > 0 {
                    chunk.for_each_gain(part.block, precision, 0..lo, |_, gain| total.sub(gain));
                }
                match latest {
                    Some(latest) => total.add(&explicit::cumulative_gain(latest)),
                    None => pending_base = Some(index + 1),
                }
            } else {
                if has_pending_base {
                    total.add(&base(chunk));
                }
                if lo < hi {
                    chunk.for_each_gain(part.block, precision, lo..hi, |_, gain| total.add(gain));
                }
            }
        }
        if self.key.definition.kind == Kind::FloatHistogram {
            total.sum = explicit::bits(self.float_sum(after, to));
        }
        total
    }

    /// Returns the first row of part `index` whose increase belongs to a window that starts after
    /// `after`.
    pub(crate) fn first_counted_row(&self, index: usize, after: i64) -> usize {
        let (part, chunk) = (&self.rows.parts[index], &self.columns[index]);
        let lo = part.lo.max(part.times.partition_point(|&time| time <= after));
        if index > 0 || part.times[part.lo] <= after {
            return lo;
        }
        // No row before the window is retained. If the series already existed before row `lo`, that
        // row is the baseline, and is skipped because its own increase lies outside the window.
        let continues = |run: Run| run.origin == Origin::Continues || usize::from(run.start) < lo;
        let runs = chunk.iter().flat_map(|chunk| chunk.runs(part.block, part.times.len()));
        let mut containing = runs.filter(|run| run.end() > lo && usize::from(run.start) <= lo);
        lo + usize::from(containing.next().is_some_and(continues))
    }

    /// Returns `true` if the series is continuous to the end of the part's block and continues in
    /// the next block. The block's total increase is then the difference between the two bases.
    fn continues_in_next_block(&self, index: usize) -> bool {
        let (part, next) = (&self.rows.parts[index], self.rows.parts.get(index + 1));
        let next_chunk = self.columns.get(index + 1).and_then(Option::as_ref);
        let Some((next, next_chunk)) = next.zip(next_chunk) else { return false };
        self.is_unbroken(index)
            && (next.tier, next.block) == (part.tier, part.block + 1)
            && next_chunk.continues(next.block)
    }

    /// Returns `true` if the series has a single run in the part's block, which lasts to the end of
    /// the block.
    fn is_unbroken(&self, index: usize) -> bool {
        let (part, chunk) = (&self.rows.parts[index], &self.columns[index]);
        let rows = part.times.len();
        let mut runs = chunk.iter().flat_map(|chunk| chunk.runs(part.block, rows));
        runs.next().is_some_and(|run| run.end() == rows) && runs.next().is_none()
    }

    /// Calls `each` with the time and the cumulative value of every row that contains the
    /// histogram, starting at the part with index `first_part`. `add` must add a gain to a
    /// cumulative value.
    pub(crate) fn for_each_cumulative<T: Default>(
        &self,
        first_part: usize,
        add: impl Fn(&mut T, &Gain),
        mut each: impl FnMut(i64, &T),
    ) {
        let precision = self.key.definition.precision;
        for (part, chunk) in self.parts().skip(first_part) {
            let Some(chunk) = chunk else { continue };
            let mut total = T::default();
            let rows = |run: Run| {
                let rows = usize::from(run.start)..run.end().min(part.hi);
                rows.map(move |row| (row, run))
            };
            let mut rows = chunk.runs(part.block, part.times.len()).flat_map(rows).peekable();
            // Calls `each` for the remaining rows up to and including row `to`, whose increase is
            // `gain`. The rows before `to` have no increase.
            let mut advance_to = |to: usize, gain: Option<&Gain>| {
                while let Some((row, run)) = rows.next_if(|(row, _)| *row <= to) {
                    if row == usize::from(run.start) {
                        total = T::default();
                        if let Some(base) = chunk.base_at(row, run.origin, precision) {
                            add(&mut total, &base);
                        }
                    }
                    if let Some(gain) = gain
                        && row == to
                    {
                        add(&mut total, gain);
                    }
                    if row >= part.lo {
                        each(part.times[row], &total);
                    }
                }
            };
            chunk.for_each_unmerged_gain(part.block, precision, 0..part.hi, |row, gain| {
                advance_to(row as usize, Some(gain));
            });
            advance_to(part.hi, None);
        }
    }
}
