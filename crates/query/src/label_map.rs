//! [`LabelMap`], a map for label sets that are looked up in the same order again and again.

use crate::label_index::LabelIndex;
use crate::labels::Labels;
use std::ops::{Index, IndexMut};

/// A map from label sets to values, which are stored contiguously and can be indexed by position.
///
/// Recording rules produce the same series in the same order at each evaluation, and probing a hash
/// table for each series would miss the CPU's cache. Each entry therefore stores the position of
/// the entry that was last looked up after it, and [`LabelMap::find`] tries that position first.
#[derive(Debug)]
pub struct LabelMap<V> {
    entries: Vec<Entry<V>>,
    positions: LabelIndex,
    /// The position that was last found or inserted. Like [`Entry::next`], it is only a hint.
    last_found: usize,
}

#[derive(Debug)]
struct Entry<V> {
    labels: Labels,
    value: V,
    /// The position of the entry that was most recently looked up right after this entry.
    next: u32,
}

impl<V> Default for LabelMap<V> {
    fn default() -> Self {
        LabelMap { entries: Vec::new(), positions: LabelIndex::default(), last_found: 0 }
    }
}

impl<V> LabelMap<V> {
    /// The average memory per entry, including the spare capacity of up to one eighth.
    pub const ENTRY_BYTES: usize = size_of::<Entry<V>>() * 9 / 8 + LabelIndex::ENTRY_BYTES;

    /// Returns the number of entries. Their positions are below this number.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns `true` if there are no entries.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Returns the value for `labels`, without affecting the order that [`LabelMap::find`] expects.
    pub fn get(&self, labels: &Labels) -> Option<&V> {
        Some(&self[self.search(labels)? as usize])
    }

    /// Finds the position of `labels` in the hash table, without using the hints.
    fn search(&self, labels: &Labels) -> Option<u32> {
        self.positions.find(labels, |position| self.labels(position as usize))
    }

    /// Returns the position of `labels`, and records the order of lookups to speed up later calls.
    #[inline]
    pub fn find(&mut self, labels: &Labels) -> Option<usize> {
        let expected = self.entries.get(self.last_found).map_or(0, |entry| entry.next as usize);
        if self.entries.get(expected).is_some_and(|entry| entry.labels == *labels) {
            self.last_found = expected;
        } else {
            self.advance_to(self.search(labels)?);
        }
        Some(self.last_found)
    }

    /// Adds an entry for `labels`, which must not be in the map yet, and returns its position.
    pub fn push(&mut self, labels: Labels, value: V) -> usize {
        let position = self.entries.len();
        if position == self.entries.capacity() {
            // Grow by an eighth instead of doubling, to limit unused capacity.
            self.entries.reserve_exact(position / 8 + 1);
        }
        debug_assert!(self.search(&labels).is_none());
        self.entries.push(Entry { labels, value, next: 0 });
        self.positions.insert(position as u32, |index| &self.entries[index as usize].labels);
        self.advance_to(position as u32);
        position
    }

    /// Records that the entry at `position` was looked up after the one at `self.last_found`.
    fn advance_to(&mut self, position: u32) {
        if let Some(previous) = self.entries.get_mut(self.last_found) {
            previous.next = position;
        }
        self.last_found = position as usize;
    }

    /// Removes the entry at `position`, and moves the last entry there.
    pub fn swap_remove(&mut self, position: usize) -> V {
        let last = self.entries.len() - 1;
        self.positions.remove(position as u32, |index| &self.entries[index as usize].labels);
        self.positions.remove(last as u32, |index| &self.entries[index as usize].labels);
        let removed = self.entries.swap_remove(position);
        if position < last {
            self.positions.insert(position as u32, |index| &self.entries[index as usize].labels);
        }
        if self.entries.capacity() > 4 * self.entries.len() {
            self.entries.shrink_to_fit();
        }
        removed.value
    }

    /// Returns the labels of the entry at `position`.
    pub fn labels(&self, position: usize) -> &Labels {
        &self.entries[position].labels
    }

    /// Returns all entries, by position.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = (&Labels, &mut V)> {
        self.entries.iter_mut().map(|entry| (&entry.labels, &mut entry.value))
    }
}

impl<V> Index<usize> for LabelMap<V> {
    type Output = V;

    fn index(&self, position: usize) -> &V {
        &self.entries[position].value
    }
}

impl<V> IndexMut<usize> for LabelMap<V> {
    fn index_mut(&mut self, position: usize) -> &mut V {
        &mut self.entries[position].value
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::HashMap;

    proptest! {
        #[test]
        fn behaves_like_a_hash_map(steps in prop::collection::vec((0..6u8, 0..4u8), 0..100)) {
            let (mut map, mut model) = (LabelMap::default(), HashMap::new());
            for (step, (key, action)) in steps.into_iter().enumerate() {
                let labels = Labels::new([("key", key.to_string())]);
                prop_assert_eq!(map.get(&labels), model.get(&key));
                let position = map.find(&labels);
                prop_assert_eq!(position.map(|position| &map[position]), model.get(&key));
                match position {
                    // One of the four actions removes the key. The other three only look it up.
                    Some(position) if action == 0 => {
                        prop_assert_eq!(Some(map.swap_remove(position)), model.remove(&key));
                    }
                    Some(position) => prop_assert_eq!(map.labels(position), &labels),
                    None => {
                        map.push(labels, step);
                        model.insert(key, step);
                    }
                }
                prop_assert_eq!(map.len(), model.len());
            }
        }
    }
}
