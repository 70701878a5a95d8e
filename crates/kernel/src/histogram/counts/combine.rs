//! Adds and subtracts histograms of the same shape.

use super::{Counts, Octave};
use crate::histogram::Extremes;

impl Counts {
    /// Adds the values of `other`, which has the same shape.
    pub fn merge(&mut self, other: &Counts) {
        debug_assert_eq!(self.shape, other.shape);
        for octave in other.octaves() {
            self.add(octave.index, octave.cells.non_empty(), octave.sum);
        }
        self.extremes.widen(other.extremes);
        self.limit();
    }

    /// The values that were added since `earlier`, which has the same shape. `None` if a bucket has
    /// fewer values than in `earlier`.
    ///
    /// The extremes of the result are the bounds of its buckets, narrowed to the extremes of
    /// `self`.
    pub fn since(&self, earlier: &Counts) -> Option<Counts> {
        debug_assert_eq!(self.shape, earlier.shape);
        if earlier.octaves().any(|octave| self.octave(octave.index).is_none()) {
            return None;
        }
        let mut added = Counts::new(self.shape);
        let mut buckets = Vec::new();
        for now in self.octaves() {
            let Some(before) = earlier.octave(now.index) else {
                added.add(now.index, now.cells.non_empty(), now.sum);
                continue;
            };
            let mut has_decreased = false;
            now.cells.for_each_change(before.cells, |index, now, before| {
                match now.checked_sub(before) {
                    Some(increase) => buckets.push((index, increase)),
                    None => has_decreased = true,
                }
            });
            if has_decreased {
                return None;
            }
            if !buckets.is_empty() {
                added.add(now.index, buckets.drain(..), now.sum.saturating_sub(before.sum));
            }
        }
        let first_bucket_and_high = added.buckets().next().zip(added.bound_at_rank(added.count));
        if let Some(((low, _, _), high)) = first_bucket_and_high {
            added.extremes =
                Extremes::new(low.max(!self.extremes.not_min), high.min(self.extremes.max));
        }
        Some(added)
    }

    fn octave(&self, octave: usize) -> Option<Octave<'_>> {
        self.position(octave).ok().map(|position| self.view(&self.entries[position]))
    }
}
