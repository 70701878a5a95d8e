//! Shares equal label sets between the series of a registry.

use super::layout::Labels;
use foldhash::fast::RandomState;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::hash::BuildHasher;
use std::sync::Arc;

/// After this many new sets, twice as many are checked for being unused.
const PRUNE_EVERY: usize = 8;

/// The distinct label sets of a registry.
///
/// Snapshots keep a set after its series is removed, so unused sets are found incrementally: as new ones arrive, and after
/// each snapshot. A tree, unlike a hash table, never has to be rebuilt under the registry's lock.
#[derive(Debug, Default)]
pub(super) struct Interner {
    /// By hash, so that a search compares no strings on its way.
    sets: BTreeMap<u64, Labels>,
    hasher: RandomState,
    /// The hash from which [`Interner::prune`] continues.
    cursor: u64,
    added: usize,
}

impl Interner {
    /// Returns the shared copy of `labels`. A set that has the hash of another is not shared.
    pub(super) fn intern(&mut self, labels: Labels) -> Labels {
        match self.sets.entry(self.hasher.hash_one(&labels)) {
            Entry::Occupied(shared) if *shared.get() == labels => return shared.get().clone(),
            Entry::Occupied(_) => return labels,
            Entry::Vacant(free) => free.insert(labels.clone()),
        };
        self.added = (self.added + 1) % PRUNE_EVERY;
        if self.added == 0 {
            self.prune(2 * PRUNE_EVERY);
        }
        labels
    }

    /// Checks the next `limit` sets, drops those that nothing else refers to, and returns how many it dropped.
    pub(super) fn prune(&mut self, limit: usize) -> usize {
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
