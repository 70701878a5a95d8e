//! Computes the difference of two histograms, cell by cell.

use std::ops::Range;
use tachometer_engine::columns::Cells;
use tachometer_engine::columns::HistogramExt as _;
use tachometer_engine::columns::shape_of;
use tachometer_engine::{HistogramSnapshot, Precision};

/// The counts that were recorded between two states of a histogram. Keep one: its memory is used again.
#[derive(Debug, Default)]
pub(super) struct Difference {
    octaves: Vec<(usize, Range<usize>)>,
    cells: Vec<u64>,
}

impl Difference {
    /// Sets the difference to nothing. Returns `true`, as [`Difference::fill`] does for a valid difference.
    pub(super) fn clear(&mut self) -> bool {
        self.octaves.clear();
        self.cells.clear();
        true
    }

    /// Sets the difference of `now` and `before`. Returns `false` if a count fell: the histogram was reset.
    pub(super) fn fill(&mut self, now: &HistogramSnapshot, before: &HistogramSnapshot) -> bool {
        self.clear();
        if now.sum() < before.sum() || now.precision() != before.precision() {
            return false;
        }
        let mut was = before.cells().octaves().peekable();
        for (octave, cells) in now.cells().octaves() {
            let from = self.cells.len();
            cells.append_to(&mut self.cells);
            self.octaves.push((octave, from..self.cells.len()));
            let cells = &mut self.cells[from..];
            let rose = match was.next_if(|was| was.0 == octave) {
                Some((_, Cells::U8(was))) => subtract(cells, was),
                Some((_, Cells::U16(was))) => subtract(cells, was),
                Some((_, Cells::U32(was))) => subtract(cells, was),
                Some((_, Cells::U64(was))) => subtract(cells, was),
                None => true,
            };
            if !rose {
                return false;
            }
        }
        // One more octave before than now means a reset.
        was.next().is_none()
    }

    /// Sets the difference to all counts of `now`.
    pub(super) fn fill_whole(&mut self, now: &HistogramSnapshot) {
        self.clear();
        for (octave, cells) in now.cells().octaves() {
            let from = self.cells.len();
            cells.append_to(&mut self.cells);
            self.octaves.push((octave, from..self.cells.len()));
        }
    }

    /// The octaves in ascending order, each with the counts of all its buckets.
    pub(super) fn octaves(&self) -> impl DoubleEndedIterator<Item = (usize, &[u64])> + Clone {
        self.octaves.iter().map(|(octave, cells)| (*octave, &self.cells[cells.clone()]))
    }
}

/// Subtracts `was` from `cells`. Returns `false` if a cell would be negative.
fn subtract<C: Copy + Into<u64>>(cells: &mut [u64], was: &[C]) -> bool {
    let was = was.iter().map(|&count| count.into());
    // A cell that wrapped around has the highest bit set, or the subtracted one has: so one test at the end covers all cells,
    // and the loop is vectorized.
    let mut highest = 0;
    for (cell, was) in cells.iter_mut().zip(was.clone()) {
        *cell = cell.wrapping_sub(was);
        highest |= *cell | was;
    }
    // A count can really be as large: adding `was` again tells.
    highest >> 63 == 0 || cells.iter().zip(was).all(|(cell, was)| cell.checked_add(was).is_some())
}

/// The index of an octave's first cell among those of all octaves.
pub(super) fn first_ordinal(precision: Precision, octave: usize) -> usize {
    shape_of(precision).first_ordinal(octave)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn differences_tell_whether_a_count_fell() {
        let large = 1 << 63;
        for (is, was, rose) in [
            (&[5, 7, 0, 9][..], &[5, 6, 0, 0][..], true),
            (&[5, 7, 0, 9], &[5, 8, 0, 0], false),
            (&[5, 7, large + 3, 9], &[5, 0, 2, 9], true),
            (&[u64::MAX, 7], &[1, 7], true),
            (&[u64::MAX, 7], &[1, 8], false),
            (&[0], &[u64::MAX], false),
        ] {
            let mut cells = is.to_vec();
            assert_eq!(subtract(&mut cells, was), rose, "{is:?} after {was:?}");
            let wanted = is.iter().zip(was).map(|(is, was)| is.wrapping_sub(*was));
            assert!(!rose || cells.iter().copied().eq(wanted), "{cells:?}");
        }
    }
}
