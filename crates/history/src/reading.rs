//! Reads windows. Rows and columns are collected under the store's lock, and decoded after it is
//! released.

use crate::column::chunk::Chunk;
use crate::column::{Origin, Run};
use crate::explicit;
use crate::store::series::{Key, Series};
use crate::store::tier::Part;
use crate::store::{Store, Zero};
use crate::total::Total;
use std::ops::Range;
use std::sync::Arc;
#[cfg(feature = "promql")]
use tachometer_engine::columns::Gain;
use tachometer_engine::{Definition, HistogramSnapshot, Kind};
#[cfg(feature = "promql")]
use tachometer_query::current::skipped_ms;

/// Rows of one reading, shared by all of its series.
#[derive(Clone, Debug)]
pub(crate) struct Rows {
    pub(crate) parts: Arc<[Part]>,
    /// The exclusive start of the window. Rows at or before this time only serve as a baseline.
    pub(crate) after: i64,
    /// The time at which all series were zero, if these rows start with the store's very first row.
    #[cfg_attr(not(feature = "promql"), allow(dead_code, reason = "only queries need it"))]
    pub(crate) start: Option<i64>,
}

/// The columns of one series in a set of rows.
#[derive(Clone, Debug)]
pub(crate) struct SeriesData {
    pub(crate) key: Key,
    /// See [`Series::serial`].
    #[cfg(feature = "promql")]
    pub(crate) serial: u64,
    pub(crate) rows: Rows,
    /// One for each part of the rows.
    columns: Box<[Option<Chunk>]>,
    /// A histogram's cumulative value in the last row, if that is the newest row of its tier.
    latest: Option<Arc<HistogramSnapshot>>,
    /// See [`Series::has_resumed`].
    has_resumed: bool,
}

impl Store {
    /// Returns the rows later than `after`, up to and including `to`. Both are times as readers see
    /// them.
    pub(crate) fn rows(&self, after: i64, to: i64) -> Rows {
        let after =
            self.trimmed.map_or(after, |trimmed| after.max(self.axis.to_reader_time(trimmed)));
        self.reader_rows(
            self.parts(self.axis.to_axis_time(after), self.axis.to_axis_time(to)),
            after,
        )
    }

    /// Builds [`Rows`] from `parts`, converting stored times to the times that readers see.
    fn reader_rows(&self, mut parts: Vec<Part>, after: i64) -> Rows {
        for part in parts.iter_mut().filter(|_| self.axis.is_shifted()) {
            part.times = part.times.iter().map(|&time| self.axis.to_reader_time(time)).collect();
        }
        let start = match (self.zero, parts.first()) {
            (Some(Zero::At(start)), Some(Part { block: 0, .. })) => Some(start),
            _ => None,
        };
        Rows { parts: parts.into(), after, start }
    }

    /// Like [`Store::rows`], but only from the finest tier that reaches back to the start of the
    /// query. Extrapolation needs evenly spaced rows.
    #[cfg(feature = "promql")]
    pub(crate) fn even_rows(&self, reader_after: i64, to: i64) -> Rows {
        let (after, to) = (self.axis.to_axis_time(reader_after), self.axis.to_axis_time(to));
        let oldest = |at: &usize| self.tiers[*at].oldest();
        let tiers = || 0..self.tiers.len();
        let start = self.axis.to_axis_time(reader_after.saturating_sub(skipped_ms()));
        let reaching = tiers().find(|at| oldest(at).is_some_and(|oldest| oldest <= start));
        let furthest = || tiers().min_by_key(|at| oldest(at).unwrap_or(i64::MAX));
        let mut parts = Vec::new();
        if let Some(at) = reaching.or_else(furthest) {
            self.tiers[at].parts(at, after, to, true, &mut parts);
        }
        parts.reverse();
        self.reader_rows(parts, reader_after)
    }

    /// Returns the columns of `series`, or `None` if it has no data in `rows`.
    pub(crate) fn read(&self, series: &Series, rows: &Rows) -> Option<SeriesData> {
        let column = |part: &Part| series.column(part.tier, part.block, &self.tiers[part.tier]);
        let columns: Box<[_]> = rows.parts.iter().map(column).collect();
        columns.iter().any(Option::is_some).then(|| {
            let latest = self.latest(series, rows);
            SeriesData {
                key: series.key.clone(),
                #[cfg(feature = "promql")]
                serial: series.serial,
                rows: rows.clone(),
                columns,
                latest,
                has_resumed: series.has_resumed,
            }
        })
    }

    /// Returns a histogram's cumulative value in the last of `rows`, if that is the newest row of
    /// its tier.
    fn latest(&self, series: &Series, rows: &Rows) -> Option<Arc<HistogramSnapshot>> {
        let part = rows.parts.last().filter(|part| part.hi == part.times.len())?;
        let tier = &self.tiers[part.tier];
        let newest = tier.newest().map(|time| self.axis.to_reader_time(time));
        let is_last = newest == part.times.last().copied();
        is_last.then(|| series.latest(part.tier, tier)).flatten()
    }
}

impl SeriesData {
    /// Returns the memory use in bytes, counting shared data in full.
    #[cfg(feature = "promql")]
    pub(crate) fn heap(&self) -> usize {
        let columns: usize = self.columns.iter().flatten().map(Chunk::heap).sum();
        size_of::<SeriesData>() + self.columns.len() * size_of::<Option<Chunk>>() + columns
    }

    pub(crate) fn parts(&self) -> impl Iterator<Item = (&Part, Option<&Chunk>)> {
        self.rows.parts.iter().zip(self.columns.iter().map(Option::as_ref))
    }

    /// Calls `each` with the time of every row and the series' value, or `None` where the series is
    /// absent. The value of a histogram is 0.
    pub(crate) fn scalars(&self, mut each: impl FnMut(i64, Option<u64>)) {
        for (part, chunk) in self.parts() {
            let mut next = part.lo;
            if let Some(chunk) = chunk {
                let (values, mut index) = (chunk.values(), 0);
                for run in chunk.runs(part.block, part.times.len()) {
                    for row in usize::from(run.start).max(part.lo)..run.end().min(part.hi) {
                        for &time in &part.times[next..row] {
                            each(time, None);
                        }
                        each(part.times[row], Some(values[index + row - usize::from(run.start)]));
                        next = row + 1;
                    }
                    index += usize::from(run.len);
                }
            }
            for &time in &part.times[next..part.hi] {
                each(time, None);
            }
        }
    }

    /// See [`stretches`].
    pub(crate) fn stretches(&self, after: i64, to: i64) -> Vec<Stretch<&Chunk>> {
        let mut found = Vec::new();
        let parts =
            self.parts().filter_map(|(part, chunk)| Some((part, part.within(after, to), chunk?)));
        stretches(parts, &mut found);
        found
    }

    /// How much a counter rose in the rows after `after`.
    pub(crate) fn increase(&self, after: i64) -> u64 {
        let gaps = self.gaps(after).map(|(last, first)| first.value().saturating_sub(last.value()));
        let in_gaps = gaps.fold(0, u64::wrapping_add);
        self.stretches(after, i64::MAX).iter().fold(in_gaps, |increase: u64, stretch| {
            let baseline = match (stretch.origin, stretch.before) {
                (Origin::New, _) => 0,
                (Origin::Continues, Some(before)) => before.value(),
                _ => stretch.first.value(),
            };
            increase.wrapping_add(stretch.last.value()).wrapping_sub(baseline)
        })
    }

    /// How much a float counter rose in the rows after `after`. A value below the previous one
    /// counts from zero.
    pub(crate) fn float_increase(&self, after: i64) -> f64 {
        let exported = |bits| self.key.exported(bits);
        let mut increase = self.rise(after, i64::MAX, |cell| exported(cell.value()));
        for (last, first) in self.gaps(after) {
            increase += (exported(first.value()) - exported(last.value())).max(0.0);
        }
        if self.key.definition.kind == Kind::Gauge {
            // Format 1 stored some counters as gauges, for which a decrease does not start a new
            // run.
            let mut before = None;
            self.scalars(|time, value| {
                let value = value.map(exported);
                let pair = std::mem::replace(&mut before, value).zip(value);
                let fall = pair.filter(|(baseline, has)| time > after && has < baseline);
                let continues = |one: &Stretch<_>| one.origin == Origin::Continues;
                let fall = fall.filter(|_| self.stretches(time - 1, time).iter().all(continues));
                increase += fall.map_or(0.0, |(baseline, _)| baseline);
            });
        }
        increase
    }

    /// Returns the rows just before and after each interruption that ends later than `after`.
    fn gaps(&self, after: i64) -> impl Iterator<Item = (Cell<&Chunk>, Cell<&Chunk>)> {
        let stretches = if self.has_resumed { self.stretches(after, i64::MAX) } else { Vec::new() };
        let resumed = stretches.into_iter().filter(|stretch| stretch.origin == Origin::Unknown);
        resumed.filter_map(|stretch| Some((stretch.before?, stretch.first)))
    }

    /// Returns a histogram's increase during each interruption that ends later than `after`,
    /// converted to the definition `of`.
    pub(crate) fn gained_in_gaps(&self, after: i64, of: &Definition) -> Vec<HistogramSnapshot> {
        let definition = &self.key.definition;
        let contents = |cell: Cell<&Chunk>| {
            let (part, chunk, run, row) = self.locate(cell.time)?;
            let (start, mut total) = (usize::from(run.start), Total::default());
            if let Some(base) = chunk.base_at(start, run.origin, definition.precision) {
                total.add(&base);
            }
            chunk.gained(part.block, definition.precision, (start..row + 1, true), |_, gain| {
                total.add(gain)
            });
            Some(total.converted(definition, of))
        };
        let gained = self.gaps(after).filter_map(|(last, first)| {
            let (last, first) = (contents(last)?, contents(first)?);
            // If a count fell, the difference is the whole histogram.
            first
                .since(&last)
                .ok()
                .filter(|it| it.count().saturating_add(last.count()) == first.count())
        });
        gained.collect()
    }

    /// The sum of the values that a float histogram gained in the rows after `after` up to `to`.
    pub(crate) fn float_sum(&self, after: i64, to: i64) -> f64 {
        self.rise(after, to, |cell| {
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

    /// How much a cumulative `value` rose in the rows after `after` up to `to`.
    fn rise(&self, after: i64, to: i64, value: impl Fn(Cell<&Chunk>) -> f64) -> f64 {
        self.stretches(after, to).iter().fold(0.0, |increase, stretch| {
            let baseline = match (stretch.origin, stretch.before) {
                (Origin::New, _) => 0.0,
                (Origin::Continues, Some(before)) => value(before),
                _ => value(stretch.first),
            };
            increase + (value(stretch.last) - baseline)
        })
    }

    /// Returns the part, column, run and row at `time`. The series must be present at that time.
    fn locate(&self, time: i64) -> Option<(&Part, &Chunk, Run, usize)> {
        let at = self.rows.parts.partition_point(|part| part.times[part.hi - 1] < time);
        let (part, chunk) = (self.rows.parts.get(at)?, self.columns[at].as_ref()?);
        let row = part.times.partition_point(|&one| one < time);
        let runs = chunk.runs(part.block, part.times.len());
        Some((part, chunk, runs.filter(|run| usize::from(run.start) <= row).last()?, row))
    }

    /// Returns a histogram's cumulative value at `time`, if that is the newest row of the tier and
    /// contains the series.
    pub(crate) fn latest_at(&self, time: i64) -> Option<&HistogramSnapshot> {
        let last = self.rows.parts.last().and_then(|part| part.times.last())?;
        self.latest.as_deref().filter(|_| *last == time)
    }

    /// Returns a histogram's cumulative count at `time`, when the series must be present. May stop
    /// early and return a partial count once that is nonzero and at least `enough`.
    #[cfg(feature = "promql")]
    pub(crate) fn count_at(&self, time: i64, enough: u64) -> u64 {
        let Some((part, chunk, run, row)) = self.locate(time) else { return 0 };
        let count = |gain: &Gain| explicit::count(gain, &self.key.definition);
        let (mut next, precision) = (usize::from(run.start), self.key.definition.precision);
        let mut total = chunk.base_at(next, run.origin, precision).map_or(0, |base| count(&base));
        // The first few rows usually reach `enough`.
        let mut batch_rows = 4;
        while next <= row && (total == 0 || total < enough) {
            let rows = next..row.min(next + batch_rows) + 1;
            (next, batch_rows) = (rows.end, 4 * batch_rows);
            let add = |_, gain: &Gain| total = total.wrapping_add(count(gain));
            chunk.gained(part.block, precision, (rows, true), add);
        }
        total
    }

    /// Returns a histogram's cumulative count in each row in which it is present.
    #[cfg(feature = "promql")]
    pub(crate) fn counts(&self) -> Vec<(i64, u64)> {
        let mut counts = Vec::new();
        let count = |gain: &Gain| explicit::count(gain, &self.key.definition);
        let add = |total: &mut u64, gain: &Gain| *total = total.wrapping_add(count(gain));
        self.cumulative(0, add, |time, count| counts.push((time, *count)));
        counts
    }

    /// Returns a histogram's increase over the rows later than `after`, up to and including `to`.
    pub(crate) fn gained(&self, after: i64, to: i64) -> Total {
        let precision = self.key.definition.precision;
        let mut total = Total::default();
        let base = |chunk: &Chunk| chunk.base(precision).unwrap_or_default();
        // The index of the part whose base (its cumulative value at the start of the block) must
        // still be added. If that part would also subtract its base, the two cancel and the base is
        // not decoded.
        let mut pending_base = None;
        for (index, (part, chunk)) in self.parts().enumerate() {
            let Some(chunk) = chunk else { continue };
            let rows = part.times.len();
            let lo = self.first_counted(index, after);
            let hi = part.hi.min(part.times.partition_point(|&time| time <= to));
            let has_pending_base = pending_base == Some(index);
            let continues = hi == rows && self.continues_in_next_block(index);
            // For the last part, the tier's latest value takes the place of the next block's base.
            let is_last = index + 1 == self.columns.len() && hi == rows && self.is_unbroken(index);
            let latest = self.latest.as_ref().filter(|_| is_last);
            // Decode whichever is fewer: the block's rows before the window, or those within it.
            if (continues || latest.is_some()) && (has_pending_base || lo < rows / 2) {
                // The increase up to the end of a block is the next block's base (or the latest
                // value), minus this block's base and the increases in its rows before the window.
                if !has_pending_base {
                    total.sub(&base(chunk));
                }
                if lo > 0 {
                    chunk.gained(part.block, precision, (0..lo, true), |_, gain| total.sub(gain));
                }
                match latest {
                    Some(latest) => total.add(&explicit::whole(latest)),
                    None => pending_base = Some(index + 1),
                }
            } else {
                if has_pending_base {
                    total.add(&base(chunk));
                }
                if lo < hi {
                    chunk.gained(part.block, precision, (lo..hi, true), |_, gain| total.add(gain));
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
    pub(crate) fn first_counted(&self, index: usize, after: i64) -> usize {
        let (part, chunk) = (&self.rows.parts[index], &self.columns[index]);
        let lo = part.lo.max(part.times.partition_point(|&time| time <= after));
        // If no earlier row is retained, the first row is the baseline, and its own increase lies
        // outside the window.
        if index > 0 || part.times[part.lo] <= after {
            return lo;
        }
        let continues = |run: Run| run.origin == Origin::Continues || usize::from(run.start) < lo;
        let runs = chunk.iter().flat_map(|chunk| chunk.runs(part.block, part.times.len()));
        let mut at = runs.filter(|run| run.end() > lo && usize::from(run.start) <= lo);
        lo + usize::from(at.next().is_some_and(continues))
    }

    /// Returns `true` if the series is continuous to the end of the part's block and continues in
    /// the next block. The block's total increase is then the difference between the two bases.
    fn continues_in_next_block(&self, index: usize) -> bool {
        let (part, next) = (&self.rows.parts[index], self.rows.parts.get(index + 1));
        let then = self.columns.get(index + 1).and_then(Option::as_ref);
        let Some((next, then)) = next.zip(then) else { return false };
        self.is_unbroken(index)
            && (next.tier, next.block) == (part.tier, part.block + 1)
            && then.continues(next.block)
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
    /// histogram, starting at part `first`. `add` accumulates the value.
    #[cfg(feature = "promql")]
    pub(crate) fn cumulative<T: Default>(
        &self,
        first: usize,
        add: impl Fn(&mut T, &Gain),
        mut each: impl FnMut(i64, &T),
    ) {
        let precision = self.key.definition.precision;
        for (part, chunk) in self.parts().skip(first) {
            let Some(chunk) = chunk else { continue };
            let mut total = T::default();
            let rows = |run: Run| {
                let rows = usize::from(run.start)..run.end().min(part.hi);
                rows.map(move |row| (row, run))
            };
            let mut rows = chunk.runs(part.block, part.times.len()).flat_map(rows).peekable();
            // Advances to row `to`, whose increase is `gain`.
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
            let gained = |row: u32, gain: &Gain| advance_to(row as usize, Some(gain));
            chunk.gained(part.block, precision, (0..part.hi, false), gained);
            advance_to(part.hi, None);
        }
    }
}

/// The values of one series in one block.
pub(crate) trait Column: Copy {
    /// Calls `each` with every run in which the series is present. `rows` is the number of rows in
    /// `block`.
    fn runs(self, block: u32, rows: usize, each: impl FnMut(Run));
    /// See [`Chunk::value`].
    fn value(self, index: usize) -> u64;
}

impl Column for &Chunk {
    fn runs(self, block: u32, rows: usize, each: impl FnMut(Run)) {
        Chunk::runs(self, block, rows).for_each(each);
    }

    fn value(self, index: usize) -> u64 {
        Chunk::value(self, index)
    }
}

/// Consecutive rows in which a series is present, without a restart or reset.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stretch<C> {
    /// How the first row relates to the series' earlier values.
    pub(crate) origin: Origin,
    /// The last earlier row in which the series is present.
    pub(crate) before: Option<Cell<C>>,
    pub(crate) first: Cell<C>,
    pub(crate) last: Cell<C>,
    pub(crate) rows: usize,
}

/// A series in one row. Its value is decoded on demand.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cell<C> {
    pub(crate) time: i64,
    column: C,
    /// The index of the value in the column.
    index: usize,
}

impl<C: Column> Cell<C> {
    pub(crate) fn value(self) -> u64 {
        self.column.value(self.index)
    }
}

/// Appends the stretches of a series to `found`. There is usually only one. A counter reset starts
/// a new stretch, so increases and rates need only the ends of each. Only the given range of rows
/// is examined in each part.
pub(crate) fn stretches<'a, C: Column>(
    parts: impl Iterator<Item = (&'a Part, Range<usize>, C)>,
    found: &mut Vec<Stretch<C>>,
) {
    let mut last = None;
    for (part, within, column) in parts {
        let mut before = 0;
        column.runs(part.block, part.times.len(), |run| {
            let cell = |row: usize| Cell {
                time: part.times[row],
                column,
                index: before + row - usize::from(run.start),
            };
            let rows = usize::from(run.start).max(part.lo)..run.end().min(within.end);
            let first = rows.start.max(within.start);
            if first < rows.end {
                let origin = origin(run, first);
                if found.is_empty() || origin != Origin::Continues {
                    let before = if first > rows.start { Some(cell(first - 1)) } else { last };
                    let first = cell(first);
                    found.push(Stretch { origin, before, first, last: first, rows: 0 });
                }
                if let Some(stretch) = found.last_mut() {
                    stretch.last = cell(rows.end - 1);
                    stretch.rows += rows.end - first;
                }
            }
            if !rows.is_empty() {
                last = Some(cell(rows.end - 1));
            }
            before += usize::from(run.len);
        });
    }
}

/// Returns how `row` of `run` relates to the series' earlier values.
pub(crate) fn origin(run: Run, row: usize) -> Origin {
    if row == usize::from(run.start) { run.origin } else { Origin::Continues }
}
