//! Converts between sparse `(bucket_index, count)` pairs and an array of counts. The array covers
//! only the bucket groups that a block uses.

use crate::encoding::dense::{BucketGroups, GROUP_BUCKETS};

/// One count for each bucket of a list of [`BucketGroups`].
#[derive(Debug)]
pub(super) struct BucketArray {
    pub(super) counts: Vec<u64>,
    /// Whether each group may have a count other than zero.
    pub(super) is_populated: Vec<bool>,
}

impl BucketArray {
    pub(super) fn new(groups: &BucketGroups) -> BucketArray {
        let len = groups.0.len();
        BucketArray { counts: vec![0; len * GROUP_BUCKETS], is_populated: vec![false; len] }
    }

    /// Adds the `buckets` that lie in `groups`, and returns the total of their counts.
    pub(super) fn add(&mut self, groups: &BucketGroups, buckets: &[(u32, u64)]) -> u64 {
        let mut index = 0;
        let mut total = 0;
        for &(bucket_index, count) in buckets {
            let group = bucket_index / GROUP_BUCKETS as u32;
            while groups.0.get(index).is_some_and(|candidate| *candidate < group) {
                index += 1;
            }
            if groups.0.get(index) == Some(&group) {
                self.counts[index * GROUP_BUCKETS + bucket_index as usize % GROUP_BUCKETS] += count;
                self.is_populated[index] = true;
                total += count;
            }
        }
        total
    }

    /// Replaces the contents of `buckets` with the non-zero counts, and resets those counts to
    /// zero. For every such count, calls `each` with its index in `self.counts` and its value.
    #[inline]
    pub(super) fn drain(
        &mut self,
        groups: &BucketGroups,
        buckets: &mut Vec<(u32, u64)>,
        mut each: impl FnMut(usize, u64),
    ) {
        buckets.clear();
        for (group, is_populated) in self.is_populated.iter_mut().enumerate() {
            if !std::mem::take(is_populated) {
                continue;
            }
            let start = group * GROUP_BUCKETS;
            let first_bucket = groups.0[group] * GROUP_BUCKETS as u32;
            for (offset, entry) in self.counts[start..][..GROUP_BUCKETS].iter_mut().enumerate() {
                let count = std::mem::take(entry);
                if count > 0 {
                    each(start + offset, count);
                    buckets.push((first_bucket + offset as u32, count));
                }
            }
        }
    }
}
