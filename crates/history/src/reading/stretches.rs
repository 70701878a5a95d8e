//! Divides the rows (stored snapshots) of a series into *stretches*: consecutive rows without a
//! reset of the series. Unlike a [`Run`], a stretch can span several blocks of rows.

use crate::column::Origin;
use crate::store::tier::Part;
use crate::store::view::View;
use std::ops::Range;

/// Consecutive rows in which a series is present, without a restart or reset.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stretch<'a> {
    /// How the first row relates to the series' earlier values.
    pub(crate) origin: Origin,
    /// The last earlier row in which the series is present.
    pub(crate) before: Option<Cell<'a>>,
    pub(crate) first: Cell<'a>,
    pub(crate) last: Cell<'a>,
    /// The number of rows from `first` to `last`, inclusive.
    pub(crate) rows: usize,
}

impl<'a> Stretch<'a> {
    /// The row from which a cumulative value increases, or `None` if it starts from zero.
    pub(super) fn baseline(&self) -> Option<Cell<'a>> {
        match self.origin {
            Origin::New => None,
            Origin::Continues => Some(self.before.unwrap_or(self.first)),
            Origin::Unknown => Some(self.first),
        }
    }
}

/// A series in one row. Its value is decoded on demand.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cell<'a> {
    pub(crate) time: i64,
    column: View<'a>,
    /// The index of the value in the column.
    index: usize,
}

impl Cell<'_> {
    pub(crate) fn value(self) -> u64 {
        self.column.value(self.index)
    }
}

/// Appends the stretches of a series to `found`. There is usually only one. A counter reset starts
/// a new stretch, so increases and rates need only the first and last row of each stretch.
///
/// `parts` yields, for each block, its rows, the range of those rows to examine, and the series'
/// column.
pub(crate) fn stretches<'a>(
    parts: impl Iterator<Item = (&'a Part, Range<usize>, View<'a>)>,
    found: &mut Vec<Stretch<'a>>,
) {
    // The latest row so far that contains the series, even if it precedes the examined range.
    let mut last = None;
    for (part, within, column) in parts {
        let mut values_before = 0;
        column.for_each_run(part.block, part.times.len(), |run| {
            let cell = |row: usize| Cell {
                time: part.times[row],
                column,
                index: values_before + row - usize::from(run.start),
            };
            let rows = usize::from(run.start).max(part.lo)..run.end().min(within.end);
            let first = rows.start.max(within.start);
            if first < rows.end {
                let starts_run = first == usize::from(run.start);
                let origin = if starts_run { run.origin } else { Origin::Continues };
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
            values_before += usize::from(run.len);
        });
    }
}
