//! Rows that wait to be given to their series' columns.
//!
//! Giving a number to its series costs three cache misses, whether it is one number or 32; for 10,000 series that takes
//! longer than everything else. So up to [`HISTORY_STAGED_ROWS`] rows wait here as they came, side by side, and each
//! generation gives a part of the series all that waits for them: as many numbers as a piece has.
//!
//! Only rows in which every series goes on from the row before wait; in others something begins anew and each series is
//! looked at anyway. A coarser tier's histograms, which are compared with those of many generations ago, wait alike, one row
//! at a time. Readers and the byte count include what waits.

use crate::column::{ALLOCATION, weight};
#[cfg(feature = "promql")]
use crate::column::{Origin, Run};
use crate::limits::HISTORY_STAGED_ROWS;
use crate::store::series::Current;
use std::collections::VecDeque;
use std::sync::Arc;
use tachometer_engine::HistogramSnapshot;

#[derive(Clone, Copy, Debug)]
pub(crate) struct RowPlace {
    /// How many rows of its tier came before it.
    pub(crate) number: u64,
    pub(crate) block: u32,
    pub(crate) index: u16,
    /// The number of rows in the previous block.
    pub(crate) previous_rows: u16,
}

#[derive(Debug)]
struct Row {
    place: RowPlace,
    /// By column: the place among the generation's numbers.
    values: Box<[u64]>,
    /// When so many columns were passed, all have it.
    due: u64,
}

/// Numbers of one series in neighbouring rows that wait.
#[cfg(feature = "promql")]
#[derive(Clone, Copy, Debug)]
pub(crate) struct Waiting<'a> {
    staged: &'a Staged,
    column: usize,
    first: usize,
    pub(crate) many: usize,
}

#[cfg(feature = "promql")]
impl Waiting<'_> {
    /// The rows; `None` if there is none.
    pub(crate) fn run(self) -> Option<Run> {
        let first = self.staged.rows.get(self.first).filter(|_| self.many > 0)?;
        let (start, len) = (first.place.index, self.many as u16);
        Some(Run { start, len, origin: Origin::Continues })
    }

    pub(crate) fn value(self, index: usize) -> u64 {
        let row = self.staged.rows.get(self.first + index);
        row.and_then(|row| row.values.get(self.column)).copied().unwrap_or_default()
    }
}

/// A row of histograms that waits.
#[derive(Debug)]
struct Held {
    place: RowPlace,
    /// By column: the place among the generation's histograms.
    shown: Box<[Current]>,
    /// Columns that were given theirs.
    given: usize,
    /// Bytes of what is still to be given, counted as if the history alone held it.
    bytes: usize,
}

/// The rows of one tier that wait.
#[derive(Debug, Default)]
pub(crate) struct Staged {
    rows: VecDeque<Row>,
    /// The memory of a row that waits no more.
    spare: Option<Box<[u64]>>,
    /// How many columns were passed.
    passed: u64,
    held: Option<Held>,
}

impl Staged {
    /// Adds a row. All rows have as many columns.
    pub(crate) fn push(&mut self, place: RowPlace, values: &[u64]) {
        let due = self.passed + values.len() as u64;
        let values = match self.spare.take().filter(|spare| spare.len() == values.len()) {
            Some(mut spare) => {
                spare.copy_from_slice(values);
                spare
            }
            None => values.into(),
        };
        if self.rows.capacity() == 0 {
            self.rows.reserve_exact(HISTORY_STAGED_ROWS);
        }
        self.rows.push_back(Row { place, values, due });
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Calls `each` with what waits for a column whose series has so many rows: neighbours in one block, and where they begin.
    pub(crate) fn runs(&self, column: usize, rows: u64, mut each: impl FnMut(RowPlace, &[u64])) {
        let (mut run, mut many) = ([0; HISTORY_STAGED_ROWS], 0);
        let mut first: Option<RowPlace> = None;
        for row in self.rows.iter().filter(|row| row.place.number >= rows) {
            let Some(&value) = row.values.get(column) else { continue };
            match first {
                Some(place) if place.block == row.place.block => {}
                before => {
                    if let Some(place) = before {
                        each(place, &run[..many]);
                    }
                    (first, many) = (Some(row.place), 0);
                }
            }
            run[many] = value;
            many += 1;
        }
        if let Some(place) = first {
            each(place, &run[..many]);
        }
    }

    /// What waits for a column whose series has so many rows, in one block.
    #[cfg(feature = "promql")]
    pub(crate) fn waiting(&self, column: usize, rows: u64, block: u32) -> Waiting<'_> {
        // Rows are consecutive, have the same columns, and span two blocks at most.
        let (first, many) = match self.rows.front().zip(self.rows.back()) {
            Some((front, back)) if column < front.values.len() => {
                let all = self.rows.len();
                let in_last = all.min(usize::from(back.place.index) + 1);
                let of_block = match block {
                    _ if block == back.place.block => all - in_last..all,
                    _ if block == front.place.block => 0..all - in_last,
                    _ => 0..0,
                };
                let given = rows.saturating_sub(front.place.number) as usize;
                let first = given.max(of_block.start);
                (first, of_block.end.saturating_sub(first))
            }
            _ => (0, 0),
        };
        Waiting { staged: self, column, first, many }
    }

    /// How many columns are to be passed so that there is room for another row, if at most `most` rows may wait.
    pub(crate) fn excess(&self, most: usize) -> usize {
        let oldest = self.rows.len().checked_sub(most).and_then(|at| self.rows.get(at));
        oldest.map_or(0, |row| (row.due - self.passed) as usize)
    }

    /// The next columns whose turn it is, at most `most`.
    pub(crate) fn turns(&self, most: usize) -> impl Iterator<Item = usize> + use<> {
        let columns = self.rows.front().map_or(0, |row| row.values.len());
        let first = self.passed;
        (0..most.min(columns) as u64).map(move |at| ((first + at) % columns as u64) as usize)
    }

    /// The columns of so many turns have been given what waited for them.
    pub(crate) fn pass(&mut self, turns: usize) {
        self.passed += turns as u64;
        while self.rows.front().is_some_and(|row| row.due <= self.passed) {
            self.spare = self.rows.pop_front().map(|row| row.values);
        }
    }

    /// Holds a row of histograms. There is no other.
    pub(crate) fn hold(&mut self, place: RowPlace, shown: &[Current]) {
        debug_assert!(self.held.is_none());
        let bytes = shown.iter().map(held_weight).sum();
        self.held = Some(Held { place, shown: shown.into(), given: 0, bytes });
    }

    /// The next histogram that is held for its column: the column, the row, and what it showed.
    pub(crate) fn give(&mut self) -> Option<(usize, RowPlace, Current)> {
        let held = self.held.as_mut()?;
        let (at, place) = (held.given, held.place);
        let Some(shown) = held.shown.get(at).cloned() else {
            self.held = None;
            return None;
        };
        held.given += 1;
        held.bytes -= held_weight(&shown);
        Some((at, place, shown))
    }

    /// What is held for a column.
    pub(crate) fn held(&self, column: usize) -> Option<(RowPlace, &Arc<HistogramSnapshot>)> {
        let held = self.held.as_ref().filter(|held| held.given <= column)?;
        match held.shown.get(column)? {
            Current::Histogram(shown) => Some((held.place, shown)),
            Current::Scalar(_) => None,
        }
    }

    pub(crate) fn clear(&mut self) {
        *self = Staged::default();
    }

    pub(crate) fn heap(&self) -> usize {
        let values = self.rows.iter().map(|row| &row.values).chain(&self.spare);
        let values: usize = values.map(|values| size_of_val(&**values) + ALLOCATION).sum();
        let held = |held: &Held| held.bytes + size_of_val(&*held.shown) + ALLOCATION;
        values + self.rows.capacity() * size_of::<Row>() + self.held.as_ref().map_or(0, held)
    }
}

fn held_weight(shown: &Current) -> usize {
    match shown {
        Current::Histogram(shown) => weight(shown),
        Current::Scalar(_) => 0,
    }
}
