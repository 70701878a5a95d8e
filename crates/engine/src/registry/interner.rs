//! Shares equal label sets between the series of a registry.

use super::layout::Labels;
use foldhash::fast::RandomState;
use std::cmp::Ordering;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::BuildHasher;
use std::sync::Arc;

/// After this many new sets, twice as many are checked for being unused.
const PRUNE_EVERY: usize = 8;

/// An interned label set as the key of a map. Equal sets have the same address, so comparing keys reads no strings.
#[derive(Clone, Debug)]
pub(crate) struct Key(pub(super) Labels);

impl Key {
    /// `labels` is a result of [`Interner::intern`].
    pub(super) fn of(labels: &Labels) -> Key {
        Key(labels.clone())
    }
}

impl Ord for Key {
    fn cmp(&self, other: &Key) -> Ordering {
        self.0.as_ptr().cmp(&other.0.as_ptr())
    }
}

impl PartialOrd for Key {
    fn partial_cmp(&self, other: &Key) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Key {
    fn eq(&self, other: &Key) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Key {}

/// The distinct label sets of a registry.
///
/// Snapshots keep a set after its series is removed, so unused sets are found incrementally: as new ones arrive, and after
/// each snapshot. A tree, unlike a hash table, never has to be rebuilt under the registry's lock.
#[derive(Debug, Default)]
pub(super) struct Interner {
    /// By hash, so that a search compares no strings on its way.
    sets: BTreeMap<u64, Labels>,
    /// The sets whose hash was taken by another.
    collisions: BTreeSet<Labels>,
    hasher: RandomState,
    /// The hash from which [`Interner::prune`] continues.
    cursor: u64,
    added: usize,
}

impl Interner {
    /// Returns the shared copy of `labels`.
    pub(super) fn intern(&mut self, labels: Labels) -> Labels {
        if let Some(shared) = self.collisions.get(&labels) {
            return shared.clone();
        }
        match self.sets.entry(self.hasher.hash_one(&labels)) {
            Entry::Occupied(shared) if *shared.get() == labels => return shared.get().clone(),
            Entry::Occupied(_) => _ = self.collisions.insert(labels.clone()),
            Entry::Vacant(free) => _ = free.insert(labels.clone()),
        }
        self.added = (self.added + 1) % PRUNE_EVERY;
        if self.added == 0 {
            self.prune(2 * PRUNE_EVERY);
        }
        labels
    }

    /// Checks the next `limit` sets, drops those that nothing else refers to, and returns how many it dropped.
    pub(super) fn prune(&mut self, limit: usize) -> usize {
        self.collisions.retain(|set| Arc::strong_count(set) > 1);
        let mut rest = self.sets.range(self.cursor..);
        let unused = rest.by_ref().take(limit).filter(|(_, set)| Arc::strong_count(set) == 1);
        let unused: Vec<u64> = unused.map(|(hash, _)| *hash).collect();
        self.cursor = rest.next().map_or(0, |(hash, _)| *hash);
        unused.iter().for_each(|hash| drop(self.sets.remove(hash)));
        unused.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sets_with_the_same_hash_stay_apart() {
        let labels = |id: &str| Labels::from([("id".to_owned(), id.to_owned())]);
        let mut interner = Interner::default();
        interner.sets.insert(interner.hasher.hash_one(labels("b")), labels("a"));
        let kept = interner.intern(labels("b"));
        assert_eq!((&kept, interner.prune(9)), (&labels("b"), 1));
        assert!(Arc::ptr_eq(&kept, &interner.intern(labels("b"))));
    }

    #[test]
    fn equal_sets_are_shared_and_unused_ones_do_not_accumulate() {
        let labels = |id: usize| Labels::from([("id".to_owned(), format!("{id:05}"))]);
        let mut interner = Interner::default();
        let kept = interner.intern(labels(0));
        for id in 1..10_000 {
            interner.intern(labels(id));
            assert!(interner.sets.len() < 100);
        }
        assert!(Arc::ptr_eq(&kept, &interner.intern(labels(0))));
    }
}
