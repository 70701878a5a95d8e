//! [`LabelIndex`], a hash table that finds label sets in a list without storing them again.

use crate::labels::Labels;
use hashbrown::HashTable;

/// Maps label sets to their positions in a list that the caller owns. Each method takes a function
/// `labels_at`, which returns the set at a position in that list.
#[derive(Debug, Default)]
pub(crate) struct LabelIndex(HashTable<u32>);

impl LabelIndex {
    /// A generous estimate of the memory per entry. It allows for frequent removals, which make a
    /// hash table grow before it is full.
    pub(crate) const ENTRY_BYTES: usize = 24;

    /// Returns the position of `labels`.
    pub(crate) fn find<'a>(
        &self,
        labels: &Labels,
        labels_at: impl Fn(u32) -> &'a Labels,
    ) -> Option<u32> {
        self.0.find(labels.cached_hash(), |position| labels_at(*position) == labels).copied()
    }

    /// Adds the set at `position`. The index must not contain that set yet.
    pub(crate) fn insert<'a>(&mut self, position: u32, labels_at: impl Fn(u32) -> &'a Labels) {
        let hash = |position: &u32| labels_at(*position).cached_hash();
        self.0.insert_unique(hash(&position), position, hash);
    }

    /// Removes the set at `position` from the index. The set must still be in the caller's list.
    pub(crate) fn remove<'a>(&mut self, position: u32, labels_at: impl Fn(u32) -> &'a Labels) {
        let hash = |position: &u32| labels_at(*position).cached_hash();
        if let Ok(entry) = self.0.find_entry(hash(&position), |other| *other == position) {
            entry.remove();
        }

        // Shrink a mostly empty table, but keep spare capacity for the next insertions.
        if self.0.capacity() > 8 * self.0.len() {
            self.0.shrink_to(2 * self.0.len(), hash);
        }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.0.allocation_size()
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
            let mut index = LabelIndex::default();
            let mut is_inserted = [false; 48];
            for position in toggled {
                is_inserted[position as usize] ^= true;
                if is_inserted[position as usize] {
                    index.insert(position, |position| &sets[position as usize]);
                } else {
                    index.remove(position, |position| &sets[position as usize]);
                }
                for (position, labels) in sets.iter().enumerate() {
                    let found = index.find(labels, |position| &sets[position as usize]);
                    prop_assert_eq!(found, is_inserted[position].then_some(position as u32));
                }
            }
        }
    }
}
