//! The counts of a gain, laid out by stretch.

use crate::packing::dense::{STRETCH, Stretches};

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
        Cells { counts: vec![0; len * STRETCH], filled: vec![false; len] }
    }

    /// Adds the `buckets` that lie in `stretches`, and returns the total of their counts.
    pub(super) fn add(&mut self, stretches: &Stretches, buckets: &[(u32, u64)]) -> u64 {
        let (mut index, mut total) = (0, 0);
        for &(ordinal, count) in buckets {
            let stretch = ordinal / STRETCH as u32;
            while stretches.0.get(index).is_some_and(|candidate| *candidate < stretch) {
                index += 1;
            }
            if stretches.0.get(index) == Some(&stretch) {
                self.counts[index * STRETCH + ordinal as usize % STRETCH] += count;
                self.filled[index] = true;
                total += count;
            }
        }
        total
    }

    /// Moves the counts to `buckets`, and calls `each` with the index and count of each.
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
            let (start, first_ordinal) = (stretch * STRETCH, stretches.0[stretch] * STRETCH as u32);
            for (offset, cell) in self.counts[start..][..STRETCH].iter_mut().enumerate() {
                let count = std::mem::take(cell);
                if count > 0 {
                    each(start + offset, count);
                    buckets.push((first_ordinal + offset as u32, count));
                }
            }
        }
    }
}
