//! The bucket counts of a histogram's increase, as an array that is indexed by position.
//!
//! The array covers only certain *stretches*, which are groups of [`STRETCH_BUCKETS`] adjacent
//! buckets. A *cell* is the count of one bucket in the array. Outside the array, a bucket is an
//! `(ordinal, count)` pair, where the ordinal is the bucket's index in the whole histogram.

use crate::packing::dense::{STRETCH_BUCKETS, Stretches};

/// One count for each bucket of a list of [`Stretches`].
#[derive(Debug)]
pub(super) struct Cells {
    pub(super) counts: Vec<u64>,
    /// Whether each stretch may have a count other than zero.
    pub(super) filled: Vec<bool>,
}

impl Cells {
    pub(super) fn new(stretches: &Stretches) -> Cells {
        let len = stretches.0.len();
        Cells { counts: vec![0; len * STRETCH_BUCKETS], filled: vec![false; len] }
    }

    /// Adds the `buckets` that lie in `stretches`, and returns the total of their counts.
    pub(super) fn add(&mut self, stretches: &Stretches, buckets: &[(u32, u64)]) -> u64 {
        let (mut index, mut total) = (0, 0);
        for &(ordinal, count) in buckets {
            let stretch = ordinal / STRETCH_BUCKETS as u32;
            while stretches.0.get(index).is_some_and(|candidate| *candidate < stretch) {
                index += 1;
            }
            if stretches.0.get(index) == Some(&stretch) {
                self.counts[index * STRETCH_BUCKETS + ordinal as usize % STRETCH_BUCKETS] += count;
                self.filled[index] = true;
                total += count;
            }
        }
        total
    }

    /// Replaces the contents of `buckets` with the non-zero counts, and resets those counts to
    /// zero. Calls `each` with the index in `self.counts` and the value of every count it moves.
    #[inline]
    pub(super) fn drain(
        &mut self,
        stretches: &Stretches,
        buckets: &mut Vec<(u32, u64)>,
        mut each: impl FnMut(usize, u64),
    ) {
        buckets.clear();
        for (stretch, filled) in self.filled.iter_mut().enumerate() {
            if !std::mem::take(filled) {
                continue;
            }
            let start = stretch * STRETCH_BUCKETS;
            let first_ordinal = stretches.0[stretch] * STRETCH_BUCKETS as u32;
            for (offset, cell) in self.counts[start..][..STRETCH_BUCKETS].iter_mut().enumerate() {
                let count = std::mem::take(cell);
                if count > 0 {
                    each(start + offset, count);
                    buckets.push((first_ordinal + offset as u32, count));
                }
            }
        }
    }
}
