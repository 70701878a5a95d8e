//! [`LabelIndex`], a hash table that finds label sets in a list without storing them again.

use crate::labels::Labels;

/// Maps label sets to their positions in a list that the caller owns. It uses linear probing.
#[derive(Debug, Default)]
pub(crate) struct LabelIndex {
    /// The length is zero or a power of two, and at least a quarter of the buckets are empty.
    buckets: Vec<Bucket>,
    len: usize,
}

#[derive(Clone, Copy, Debug, PartialEq)]
struct Bucket {
    hash: u32,
    position: u32,
}

const EMPTY: Bucket = Bucket { hash: 0, position: u32::MAX };
const MIN_BUCKETS: usize = 4;

impl LabelIndex {
    /// The memory per entry just after the table has grown, rounded up.
    pub(crate) const ENTRY_BYTES: usize = 3 * size_of::<Bucket>();

    /// Returns the position of `labels`. `at` returns the set at a position.
    pub(crate) fn find<'a>(&self, labels: &Labels, at: impl Fn(u32) -> &'a Labels) -> Option<u32> {
        let hash = labels.short_hash();
        let buckets = self.probe(hash).map(|index| self.buckets[index]);
        let mut candidates = buckets.take_while(|bucket| *bucket != EMPTY);
        Some(
            candidates
                .find(|bucket| bucket.hash == hash && at(bucket.position) == labels)?
                .position,
        )
    }

    /// Adds `labels`, which the index must not contain.
    pub(crate) fn insert(&mut self, labels: &Labels, position: u32) {
        self.len += 1;
        if 4 * self.len > 3 * self.buckets.len() {
            self.resize(MIN_BUCKETS.max(2 * self.buckets.len()));
        }
        self.place(Bucket { hash: labels.short_hash(), position });
    }

    /// Removes `labels`, which were inserted with `position`.
    pub(crate) fn remove(&mut self, labels: &Labels, position: u32) {
        let removed = Bucket { hash: labels.short_hash(), position };
        let found = self.probe(removed.hash).find(|index| self.buckets[*index] == removed);
        let Some(mut gap) = found else { return };
        // A search stops at an empty bucket, so later entries that were displaced must move back.
        let mask = self.buckets.len() - 1;
        for index in self.probe(gap as u32).skip(1) {
            let bucket = self.buckets[index];
            if bucket == EMPTY {
                break;
            }
            // An entry can fill the gap unless its search would start after the gap.
            if index.wrapping_sub(bucket.hash as usize) & mask >= index.wrapping_sub(gap) & mask {
                (self.buckets[gap], gap) = (bucket, index);
            }
        }
        self.buckets[gap] = EMPTY;
        self.len -= 1;
        if self.buckets.len() > MIN_BUCKETS.max(8 * self.len) {
            self.resize(self.buckets.len() / 2);
        }
    }

    pub(crate) fn bytes(&self) -> usize {
        size_of_val(&*self.buckets)
    }

    /// Returns the indices of all buckets, in the order in which they are searched for `hash`.
    fn probe(&self, hash: u32) -> impl Iterator<Item = usize> + use<> {
        let count = self.buckets.len();
        (0..count).map(move |step| (hash as usize).wrapping_add(step) & (count - 1))
    }

    fn place(&mut self, bucket: Bucket) {
        let free = self.probe(bucket.hash).find(|index| self.buckets[*index] == EMPTY);
        self.buckets[free.expect("the table is never full")] = bucket;
    }

    fn resize(&mut self, count: usize) {
        for bucket in std::mem::replace(&mut self.buckets, vec![EMPTY; count]) {
            if bucket != EMPTY {
                self.place(bucket);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn finds_exactly_the_inserted_sets(toggled in prop::collection::vec(0..48u32, 0..200)) {
            let sets = Vec::from_iter((0..48).map(|key| Labels::new([("key", key.to_string())])));
            let (mut index, mut is_inserted) = (LabelIndex::default(), [false; 48]);
            for position in toggled {
                is_inserted[position as usize] ^= true;
                if is_inserted[position as usize] {
                    index.insert(&sets[position as usize], position);
                } else {
                    index.remove(&sets[position as usize], position);
                }
                for (position, labels) in sets.iter().enumerate() {
                    let found = index.find(labels, |position| &sets[position as usize]);
                    prop_assert_eq!(found, is_inserted[position].then_some(position as u32));
                }
            }
        }
    }
}
