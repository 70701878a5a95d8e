//! Shares equal label sets between the series of a registry.

use foldhash::fast::RandomState;
use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::hash::BuildHasher;
use tachometer_model::layout::Labels;

/// The maximum number of sets in a [`Bucket`]: the capacity of a hash table with 512 entries.
const MAX_SETS: usize = 448;
/// A bucket is not pruned on insertion before it has this many sets.
const MIN_SETS: usize = 14;

/// The address of an interned label set, used as a map key. The map's value must keep the set
/// alive. Equal sets have the same address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Key(usize);

impl Key {
    /// `labels` must be a result of [`Interner::intern`].
    pub(super) fn of(labels: &Labels) -> Key {
        Key(labels.address())
    }
}

/// The distinct label sets of a registry.
#[derive(Debug, Default)]
pub(super) struct Interner {
    sets: Sets,
    /// The labels that series have in addition to those of their scope. Most are the same in every
    /// scope.
    parts: Sets,
    hasher: RandomState,
}

impl Interner {
    /// Returns the shared copy of `labels`.
    pub(super) fn intern(&mut self, labels: Labels) -> Labels {
        let hash = self.hash(labels.iter().map(borrowed));
        self.sets.intern(hash, |set| *set == labels, || labels.clone())
    }

    /// Returns the shared copy of the labels of `scope` together with `own`. The labels in `own`
    /// must be sorted, and their names must not occur in `scope`.
    pub(super) fn intern_in(&mut self, scope: &Labels, own: &[(&str, &str)]) -> Labels {
        if own.is_empty() {
            return self.intern(scope.clone());
        }
        let own_hash = self.hash(own.iter().copied());
        let has_own = |set: &Labels| own.iter().all(|&(name, value)| set.get(name) == Some(value));
        let is_own = |set: &Labels| set.len() == own.len() && has_own(set);
        let copy = || own.iter().map(|&(name, value)| (name.into(), value.into())).collect();
        if scope.is_empty() {
            return self.sets.intern(own_hash, is_own, copy);
        }
        let hash = own_hash.wrapping_add(self.hash(scope.iter().map(borrowed)));
        let is_union = |set: &Labels| {
            set.len() == scope.len() + own.len()
                && has_own(set)
                && scope.iter().all(|label| set.contains(label))
        };
        self.sets.intern(hash, is_union, || scope.union(&self.parts.intern(own_hash, is_own, copy)))
    }

    /// The sum of the hashes of the labels, so that the hash of a union follows from those of its
    /// parts.
    fn hash<'a>(&self, labels: impl Iterator<Item = (&'a str, &'a str)>) -> u64 {
        labels.map(|label| self.hasher.hash_one(label)).fold(0, u64::wrapping_add)
    }

    /// Checks a few hundred sets, and drops those that nothing else refers to. Returns `true` if
    /// more than an eighth of them were dropped.
    pub(super) fn prune(&mut self) -> bool {
        self.sets.prune_next() | self.parts.prune_next()
    }
}

/// A label's name and value, borrowed.
pub(super) fn borrowed((name, value): &(String, String)) -> (&str, &str) {
    (name, value)
}

/// Distinct label sets.
///
/// Snapshots keep a set after its series is removed, so unused sets are found incrementally: as new
/// ones arrive, and after each snapshot. The sets are spread over small hash tables, so that no
/// large one is rebuilt under the registry's lock.
#[derive(Debug, Default)]
struct Sets {
    /// In ascending order of their hashes.
    buckets: Vec<Bucket>,
    /// The lowest hash of each bucket after the first. They are stored separately from the buckets,
    /// so that a search touches little memory.
    starts: Vec<u64>,
    /// The sets whose hash collides with that of another set.
    collisions: Vec<Labels>,
    /// The bucket that was pruned last after a snapshot.
    cursor: usize,
}

/// The sets in one range of hashes.
#[derive(Debug, Default)]
struct Bucket {
    by_hash: HashMap<u64, Labels, RandomState>,
    /// The number of sets that remained after the last pruning.
    kept: usize,
}

impl Bucket {
    fn prune(&mut self) {
        self.by_hash.retain(|_, set| set.is_shared());
        self.kept = self.by_hash.len();
        if self.kept < self.by_hash.capacity() / 4 {
            self.by_hash.shrink_to_fit();
        }
    }

    /// Moves the upper half of the sets to a new bucket, and returns it with its lowest hash.
    fn split(&mut self) -> (u64, Bucket) {
        let mut all: Vec<_> = self.by_hash.drain().collect();
        self.kept = all.len() / 2;
        let start = all.select_nth_unstable_by_key(self.kept, |(hash, _)| *hash).1.0;
        let mut by_hash = HashMap::with_capacity_and_hasher(MAX_SETS, RandomState::default());
        by_hash.extend(all.drain(self.kept..));
        self.by_hash.extend(all);
        (start, Bucket { kept: by_hash.len(), by_hash })
    }
}

impl Sets {
    /// Returns the set with this `hash` for which `is_match` returns `true`. If no set matches, adds
    /// the one that `make` returns.
    fn intern(
        &mut self,
        hash: u64,
        is_match: impl Fn(&Labels) -> bool,
        make: impl FnOnce() -> Labels,
    ) -> Labels {
        if let Some(shared) = self.collisions.iter().find(|set| is_match(set)) {
            return shared.clone();
        }
        let index = self.bucket_of(hash);
        let added = match self.buckets[index].by_hash.entry(hash) {
            Entry::Occupied(shared) if is_match(shared.get()) => return shared.get().clone(),
            Entry::Occupied(_) => {
                let added = make();
                self.collisions.push(added.clone());
                added
            }
            Entry::Vacant(free) => free.insert(make()).clone(),
        };
        let bucket = &mut self.buckets[index];
        if bucket.by_hash.len() >= (2 * bucket.kept).clamp(MIN_SETS, MAX_SETS) {
            bucket.prune();
            if bucket.kept > MAX_SETS * 3 / 4 {
                let (start, upper) = bucket.split();
                self.starts.insert(index, start);
                self.buckets.insert(index + 1, upper);
            }
        }
        added
    }

    fn bucket_of(&mut self, hash: u64) -> usize {
        if self.buckets.is_empty() {
            self.buckets = vec![Bucket::default()];
        }
        self.starts.partition_point(|start| *start <= hash)
    }

    /// See [`Interner::prune`].
    fn prune_next(&mut self) -> bool {
        self.collisions.retain(Labels::is_shared);
        self.cursor = self.cursor.min(self.buckets.len());
        self.cursor = self.cursor.checked_sub(1).unwrap_or(self.buckets.len().saturating_sub(1));
        let Some(bucket) = self.buckets.get_mut(self.cursor) else { return false };
        let before = bucket.by_hash.len();
        bucket.prune();
        let dropped = before - bucket.kept;
        if bucket.kept == 0 && self.cursor > 0 {
            self.buckets.remove(self.cursor);
            self.starts.remove(self.cursor - 1);
        }
        dropped > before / 8
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn len(sets: &Sets) -> usize {
        sets.buckets.iter().map(|bucket| bucket.by_hash.len()).sum()
    }

    #[test]
    fn sets_stay_shared_while_buckets_are_split_and_removed() {
        let (mut interner, no_scope) = (Interner::default(), Labels::default());
        let intern = |interner: &mut Interner, id: usize| {
            interner.intern_in(&no_scope, &[("id", &id.to_string())])
        };
        let mut all: Vec<_> = (0..10 * MAX_SETS).map(|id| intern(&mut interner, id)).collect();
        assert!(interner.sets.buckets.iter().all(|bucket| bucket.by_hash.len() <= MAX_SETS));
        for kept in [all.len(), 3] {
            all.truncate(kept);
            while interner.prune() {}
            assert_eq!(len(&interner.sets), kept);
            for (id, set) in all.iter().enumerate() {
                assert_eq!(intern(&mut interner, id).address(), set.address());
            }
        }
        assert!(interner.sets.buckets.len() <= 4);
    }

    #[test]
    fn sets_with_the_same_hash_stay_distinct() {
        let labels = |id: &str| Labels::from([("id".to_owned(), id.to_owned())]);
        let mut interner = Interner::default();
        let hash = interner.hash([("id", "b")].into_iter());
        let index = interner.sets.bucket_of(hash);
        interner.sets.buckets[index].by_hash.insert(hash, labels("a"));
        let kept = interner.intern(labels("b"));
        assert_eq!((&kept, interner.prune()), (&labels("b"), true));
        assert_eq!(kept.address(), interner.intern(labels("b")).address());
    }

    #[test]
    fn equal_sets_are_shared_and_unused_ones_do_not_accumulate() {
        let scope = Labels::from([("group".to_owned(), "7".to_owned())]);
        let mut interner = Interner::default();
        let kept = interner.intern_in(&scope, &[("id", "0")]);
        for id in 1..10_000 {
            interner.intern_in(&scope, &[("id", &id.to_string())]);
            assert!(len(&interner.sets) < 100 && len(&interner.parts) < 100);
        }
        let unscoped = interner.intern_in(&Labels::default(), &[("group", "7"), ("id", "0")]);
        assert_eq!(kept.address(), unscoped.address());
        assert_eq!(kept.address(), interner.intern(kept.to_vec().into()).address());
    }
}
