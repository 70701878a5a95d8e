//! Shares equal label sets between the series of a registry.

use super::layout::Labels;
use foldhash::fast::RandomState;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::hash::{BuildHasher, Hash, Hasher};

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
        self.0.address().cmp(&other.0.address())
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
#[derive(Debug, Default)]
pub(super) struct Interner {
    sets: Sets,
    /// The labels that series have in addition to those of their scope. Most are the same in every scope.
    parts: Sets,
}

impl Interner {
    /// Returns the shared copy of `labels`.
    pub(super) fn intern(&mut self, labels: Labels) -> Labels {
        self.sets.intern(labels.iter().map(borrowed), || labels.clone())
    }

    /// Returns the shared copy of the labels of `scope` together with `own`, which are sorted and have other names.
    pub(super) fn intern_in(&mut self, scope: &Labels, own: &[(&str, &str)]) -> Labels {
        let copy = || own.iter().map(|&(name, value)| (name.into(), value.into())).collect();
        if scope.is_empty() {
            return self.sets.intern(own.iter().copied(), copy);
        }
        let all = match own {
            [] => scope.clone(),
            _ => scope.union(&self.parts.intern(own.iter().copied(), copy)),
        };
        self.intern(all)
    }

    /// Checks the next `limit` sets, drops those that nothing else refers to, and returns how many it dropped.
    pub(super) fn prune(&mut self, limit: usize) -> usize {
        self.sets.prune(limit).max(self.parts.prune(limit))
    }
}

/// A label's name and value, borrowed.
pub(super) fn borrowed((name, value): &(String, String)) -> (&str, &str) {
    (name, value)
}

/// Distinct label sets.
///
/// Snapshots keep a set after its series is removed, so unused sets are found incrementally: as new ones arrive, and after
/// each snapshot. A tree, unlike a hash table, never has to be rebuilt under the registry's lock.
#[derive(Debug, Default)]
struct Sets {
    /// By hash, so that a search compares no strings on its way.
    by_hash: BTreeMap<u64, Labels>,
    /// The sets whose hash was taken by another.
    collisions: Vec<Labels>,
    hasher: RandomState,
    /// The hash from which [`Sets::prune`] continues.
    cursor: u64,
    added: usize,
}

impl Sets {
    fn hash<'a>(&self, labels: impl Iterator<Item = (&'a str, &'a str)>) -> u64 {
        let mut hasher = self.hasher.build_hasher();
        labels.for_each(|label| label.hash(&mut hasher));
        hasher.finish()
    }

    /// Returns the set that consists of `labels`. If there is none, adds the one that `make` returns.
    fn intern<'a>(
        &mut self,
        labels: impl Iterator<Item = (&'a str, &'a str)> + Clone,
        make: impl FnOnce() -> Labels,
    ) -> Labels {
        let is_it =
            |set: &Labels| set.iter().map(borrowed).eq(labels.clone().map(|it| (it.0, it.1)));
        if let Some(shared) = self.collisions.iter().find(|set| is_it(set)) {
            return shared.clone();
        }
        let added = match self.by_hash.entry(self.hash(labels.clone())) {
            Entry::Occupied(shared) if is_it(shared.get()) => return shared.get().clone(),
            Entry::Occupied(_) => {
                let added = make();
                self.collisions.push(added.clone());
                added
            }
            Entry::Vacant(free) => free.insert(make()).clone(),
        };
        self.added = (self.added + 1) % PRUNE_EVERY;
        if self.added == 0 {
            self.prune(2 * PRUNE_EVERY);
        }
        added
    }

    fn prune(&mut self, limit: usize) -> usize {
        self.collisions.retain(Labels::is_shared);
        let mut rest = self.by_hash.range(self.cursor..);
        let unused = rest.by_ref().take(limit).filter(|(_, set)| !set.is_shared());
        let unused: Vec<u64> = unused.map(|(hash, _)| *hash).collect();
        self.cursor = rest.next().map_or(0, |(hash, _)| *hash);
        unused.iter().for_each(|hash| drop(self.by_hash.remove(hash)));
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
        interner.sets.by_hash.insert(interner.sets.hash([("id", "b")].into_iter()), labels("a"));
        let kept = interner.intern(labels("b"));
        assert_eq!((&kept, interner.prune(9)), (&labels("b"), 1));
        assert_eq!(kept.address(), interner.intern(labels("b")).address());
    }

    #[test]
    fn equal_sets_are_shared_and_unused_ones_do_not_accumulate() {
        let scope = Labels::from([("group".to_owned(), "7".to_owned())]);
        let mut interner = Interner::default();
        let kept = interner.intern_in(&scope, &[("id", "0")]);
        for id in 1..10_000 {
            interner.intern_in(&scope, &[("id", &id.to_string())]);
            assert!(interner.sets.by_hash.len() < 100 && interner.parts.by_hash.len() < 200);
        }
        let unscoped = interner.intern_in(&Labels::default(), &[("group", "7"), ("id", "0")]);
        assert_eq!(kept.address(), unscoped.address());
        assert_eq!(kept.address(), interner.intern(kept.to_vec().into()).address());
    }
}
