//! Shares equal label sets between the series of a registry.

use super::layout::Labels;
use std::collections::BTreeSet;
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

/// After this many new sets, twice as many are checked for being unused.
const PRUNE_EVERY: usize = 8;

/// The distinct label sets of a registry.
///
/// Snapshots keep a set after its series is removed, so unused sets are found incrementally: as new ones arrive, and after
/// each snapshot. A tree, unlike a hash table, never has to be rebuilt under the registry's lock.
#[derive(Debug, Default)]
pub(super) struct Interner {
    sets: BTreeSet<Labels>,
    /// The last set that [`Interner::prune`] checked.
    cursor: Option<Labels>,
    added: usize,
}

impl Interner {
    /// Returns the shared copy of `labels`.
    pub(super) fn intern(&mut self, labels: Labels) -> Labels {
        if let Some(shared) = self.sets.get(&labels) {
            return shared.clone();
        }
        self.sets.insert(labels.clone());
        self.added = (self.added + 1) % PRUNE_EVERY;
        if self.added == 0 {
            self.prune(2 * PRUNE_EVERY);
        }
        labels
    }

    /// Checks the next `limit` sets, drops those that nothing else refers to, and returns how many it dropped.
    pub(super) fn prune(&mut self, limit: usize) -> usize {
        let start = self.cursor.take().map_or(Unbounded, Excluded);
        let mut unused = Vec::new();
        for (index, labels) in self.sets.range((start, Unbounded)).take(limit).enumerate() {
            if Arc::strong_count(labels) == 1 {
                unused.push(labels.clone());
            }
            if index + 1 == limit {
                self.cursor = Some(labels.clone());
            }
        }
        for labels in &unused {
            self.sets.remove(labels);
        }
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
