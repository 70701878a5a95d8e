//! An ordered map for the tables that have an entry for each series.
//!
//! Their keys mostly arrive in ascending order, which leaves the nodes of a `BTreeMap` half empty.
//! This map keeps its entries in short sorted lists with little spare capacity, and takes about
//! half the memory.

use std::ops::Index;

/// The maximum number of entries in a list.
const MAX_ENTRIES: usize = if cfg!(test) { 4 } else { 64 };
/// A list grows by at most this many entries at a time.
const STEP: usize = MAX_ENTRIES.div_ceil(8);

#[derive(Debug)]
pub(crate) struct SortedMap<K, V> {
    /// In ascending order. No list is empty.
    lists: Vec<List<K, V>>,
    len: usize,
}

#[derive(Debug)]
struct List<K, V> {
    /// The lowest key that belongs to this list. Unused in the first list.
    start: K,
    entries: Vec<(K, V)>,
}

impl<K, V> Default for SortedMap<K, V> {
    fn default() -> Self {
        SortedMap { lists: Vec::new(), len: 0 }
    }
}

impl<K: Copy + Ord, V> SortedMap<K, V> {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The index of the list that `key` belongs to, and its position there as from a binary search.
    fn search(&self, key: &K) -> (usize, Result<usize, usize>) {
        let Some((last, others)) = self.lists.split_last() else { return (0, Err(0)) };
        let list = if last.start <= *key {
            others.len()
        } else {
            others.get(1..).map_or(0, |lists| lists.partition_point(|list| list.start <= *key))
        };
        let entries = &self.lists[list].entries;
        match entries.last() {
            Some((highest, _)) if highest < key => (list, Err(entries.len())),
            _ => (list, entries.binary_search_by(|entry| entry.0.cmp(key))),
        }
    }

    pub(super) fn get(&self, key: &K) -> Option<&V> {
        let (list, position) = self.search(key);
        position.ok().map(|position| &self.lists[list].entries[position].1)
    }

    pub(super) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        let (list, position) = self.search(key);
        position.ok().map(|position| &mut self.lists[list].entries[position].1)
    }

    /// Adds an entry, or replaces its value.
    pub(super) fn insert(&mut self, key: K, value: V) {
        if self.lists.is_empty() {
            self.lists = vec![List { start: key, entries: Vec::new() }];
        }
        let (list, position) = self.search(&key);
        let entries = &mut self.lists[list].entries;
        let position = match position {
            Ok(position) => return entries[position].1 = value,
            Err(position) => position,
        };
        if entries.len() == MAX_ENTRIES {
            // A key at the end is probably followed by higher ones, so the list can stay almost
            // full.
            let upper = entries.split_off(position.clamp(MAX_ENTRIES / 2, MAX_ENTRIES - 1));
            entries.shrink_to_fit();
            self.lists.insert(list + 1, List { start: upper[0].0, entries: upper });
            return self.insert(key, value);
        }
        if entries.len() == entries.capacity() {
            entries.reserve_exact(entries.len().clamp(1, STEP).min(MAX_ENTRIES - entries.len()));
        }
        entries.insert(position, (key, value));
        self.len += 1;
    }

    pub(super) fn remove(&mut self, key: &K) -> Option<V> {
        let (list, Ok(position)) = self.search(key) else { return None };
        let entries = &mut self.lists[list].entries;
        let (_, value) = entries.remove(position);
        if entries.is_empty() {
            self.lists.remove(list);
        } else if entries.capacity() - entries.len() > STEP {
            entries.shrink_to_fit();
        }
        if self.lists.len() < self.lists.capacity() / 4 {
            self.lists.shrink_to_fit();
        }
        self.len -= 1;
        Some(value)
    }

    /// The values in the order of their keys.
    pub(super) fn values(&self) -> impl Iterator<Item = &V> {
        self.lists.iter().flat_map(|list| &list.entries).map(|entry| &entry.1)
    }

    /// The entries whose keys are above `key`, or all of them, in ascending order.
    pub(super) fn after_mut(&mut self, key: Option<K>) -> impl Iterator<Item = (K, &mut V)> {
        let (list, position) = key.map_or((0, Err(0)), |key| self.search(&key));
        let entries = self.lists[list..].iter_mut().flat_map(|list| &mut list.entries);
        entries
            .skip(position.map_or_else(|free| free, |position| position + 1))
            .map(|(key, value)| (*key, value))
    }
}

impl<K: Copy + Ord, V> Index<&K> for SortedMap<K, V> {
    type Output = V;

    fn index(&self, key: &K) -> &V {
        self.get(key).expect("the map has the key")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    proptest! {
        #[test]
        fn sorted_map_behaves_like_a_btree_map(
            steps in prop::collection::vec((any::<bool>(), 0..40_u8, 0..40_u8), 0..200),
        ) {
            let (mut map, mut model) = (SortedMap::default(), BTreeMap::new());
            for (value, (is_insertion, key, other)) in steps.into_iter().enumerate() {
                if is_insertion {
                    map.insert(key, value);
                    model.insert(key, value);
                } else {
                    prop_assert_eq!(map.remove(&key), model.remove(&key));
                }
                prop_assert_eq!((map.len(), map.get(&other)), (model.len(), model.get(&other)));
                prop_assert!(map.values().eq(model.values()));
                let later = model.range_mut(other + 1..).map(|(key, value)| (*key, value));
                prop_assert!(map.after_mut(Some(other)).eq(later));
                prop_assert!(map.lists.iter().all(|list| list.entries.len() <= MAX_ENTRIES));
            }
        }
    }
}
