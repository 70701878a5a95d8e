//! Splits the samples of a series at its resets. Unlike a [`Run`](crate::column::Run), the
//! resulting ranges can span several blocks.

use crate::column::Origin;
use crate::store::tier::BlockSlice;
use crate::store::view::View;
use std::ops::Range;

/// Consecutive rows in which a series is present, without a restart or reset.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ContinuousRange<'a> {
    /// How the first row relates to the series' earlier values.
    pub(crate) origin: Origin,
    /// The last row before `first` in which the series is present.
    pub(crate) before: Option<SampleRef<'a>>,
    pub(crate) first: SampleRef<'a>,
    pub(crate) last: SampleRef<'a>,
    /// The number of rows from `first` to `last`, inclusive.
    pub(crate) rows: usize,
}

impl<'a> ContinuousRange<'a> {
    /// The row from which a cumulative value increases, or `None` if it starts from zero.
    pub(super) fn baseline(&self) -> Option<SampleRef<'a>> {
        match self.origin {
            Origin::New => None,
            Origin::Continues => Some(self.before.unwrap_or(self.first)),
            Origin::Unknown => Some(self.first),
        }
    }
}

/// The sample of a series in one row. Its value is decoded on demand.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SampleRef<'a> {
    pub(crate) time: i64,
    column: View<'a>,
    /// The index of the value in the column.
    index: usize,
}

impl SampleRef<'_> {
    pub(crate) fn value(self) -> u64 {
        self.column.value(self.index)
    }
}

/// Appends the ranges of a series to `found`. There is usually only one. A counter reset starts a
/// new range, so increases and rates need only the first and last row of each range.
///
/// `slices` yields, for each block, its rows, the range of those rows to examine, and the series'
/// column.
pub(crate) fn continuous_ranges<'a>(
    slices: impl Iterator<Item = (&'a BlockSlice, Range<usize>, View<'a>)>,
    found: &mut Vec<ContinuousRange<'a>>,
) {
    // The latest row so far that contains the series, even if it precedes the examined range.
    let mut last = None;
    for (slice, within, column) in slices {
        let mut values_before = 0;
        column.for_each_run(slice.block, slice.times.len(), |run| {
            let sample = |row: usize| SampleRef {
                time: slice.times[row],
                column,
                index: values_before + row - usize::from(run.start),
            };
            let rows = usize::from(run.start).max(slice.start)..run.end().min(within.end);
            let first = rows.start.max(within.start);

            if first < rows.end {
                let starts_run = first == usize::from(run.start);
                let origin = if starts_run { run.origin } else { Origin::Continues };
                if found.is_empty() || origin != Origin::Continues {
                    let before = if first > rows.start { Some(sample(first - 1)) } else { last };
                    let first = sample(first);
                    found.push(ContinuousRange { origin, before, first, last: first, rows: 0 });
                }
                if let Some(range) = found.last_mut() {
                    range.last = sample(rows.end - 1);
                    range.rows += rows.end - first;
                }
            }

            if !rows.is_empty() {
                last = Some(sample(rows.end - 1));
            }
            values_before += usize::from(run.len);
        });
    }
}
