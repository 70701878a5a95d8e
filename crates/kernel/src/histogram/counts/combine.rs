//! Adds and subtracts histograms of the same shape.

use super::{Counts, Octave};
use crate::histogram::{Extremes, Piece};

impl Counts {
    /// Adds the values of `other`, which has the same shape.
    pub fn merge(&mut self, other: &Counts) {
        debug_assert_eq!(self.shape, other.shape);
        let room @ 1.. = self.room() else { return };
        for octave in other.octaves() {
            self.add(octave.index, octave.cells.non_empty(), octave.sum);
        }
        for &piece in &other.pieces {
            self.add_piece(Piece { count: piece.count.min(room), ..piece });
        }
        self.extremes.widen(other.extremes);
        self.fit_if_full();
    }

    /// The values that were added since `earlier`, which has the same shape. `None` if a bucket has
    /// fewer values than in `earlier`.
    ///
    /// The exact extremes of the added values are unknown. The result uses the bounds of its lowest
    /// and highest non-empty buckets instead, narrowed to the extremes of `self`.
    pub fn since(&self, earlier: &Counts) -> Option<Counts> {
        debug_assert_eq!(self.shape, earlier.shape);
        if earlier.octaves().any(|octave| self.octave(octave.index).is_none()) {
            return None;
        }
        let pieces = self.pieces_since(earlier).collect();
        let mut added = Counts { splits: self.splits, pieces, ..Counts::new(self.shape) };
        // The index and the increase of each bucket that grew in the current octave.
        let mut increases = Vec::new();
        for now in self.octaves() {
            let Some(before) = earlier.octave(now.index) else {
                added.add(now.index, now.cells.non_empty(), now.sum);
                continue;
            };
            let mut has_decreased = false;
            now.cells.for_each_change(before.cells, |index, now, before| {
                match now.checked_sub(before) {
                    Some(increase) => increases.push((index, increase)),
                    None => has_decreased = true,
                }
            });
            if has_decreased {
                return None;
            }
            if !increases.is_empty() {
                added.add(now.index, increases.drain(..), now.sum.saturating_sub(before.sum));
            }
        }
        let lowest_bound = added.buckets().next().map(|(low, _, _)| low);
        let highest_bound = added.bound_at_rank(added.count);
        if let Some((low, high)) = lowest_bound.zip(highest_bound) {
            added.extremes =
                Extremes::new(low.max(!self.extremes.not_min), high.min(self.extremes.max));
        }
        Some(added)
    }

    /// Returns the octave (power-of-two range) with this index, or `None` if it has no values.
    fn octave(&self, octave: usize) -> Option<Octave<'_>> {
        self.position(octave).ok().map(|position| self.view(&self.entries[position]))
    }
}
