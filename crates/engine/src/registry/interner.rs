//! Shares equal label sets between the series of a registry. This only saves memory: lookups
//! compare the labels themselves.

use super::series_labels::{as_strs, hash_labels};
use foldhash::fast::RandomState;
use std::collections::HashMap;
use std::collections::hash_map::Entry;
use tachometer_model::layout::Labels;

/// The maximum number of sets in a [`Bucket`]. This is the capacity of a hash table of size 512
/// at its maximum load of 7/8.
const MAX_SETS: usize = 448;
/// An insertion prunes a bucket only if the bucket has at least this many sets.
const MIN_SETS_TO_PRUNE: usize = 14;

/// Distinct label sets.
///
/// Snapshots can still refer to a set after its series is removed, so the set cannot be freed at
/// that point. Instead, unused sets are pruned a few at a time: when new sets are added, and after
/// each snapshot. The sets are spread over small hash tables, so that no large table is ever
/// rebuilt under the registry's lock.
#[derive(Debug, Default)]
pub(super) struct Interner {
    /// In ascending order of the hashes that they cover.
    buckets: Vec<Bucket>,
    /// The lowest hash of each bucket after the first. They are stored separately from the buckets,
    /// so that a search touches little memory.
    starts: Vec<u64>,
    /// The index of the bucket that `Interner::prune` checked most recently.
    cursor: usize,
}

/// The sets in one range of hashes.
#[derive(Debug, Default)]
struct Bucket {
    by_hash: HashMap<u64, Labels, RandomState>,
    /// The number of sets that remained after the last pruning or split.
    len_after_pruning: usize,
}

impl Bucket {
    fn prune(&mut self) {
        self.by_hash.retain(|_, set| set.is_shared());
        self.len_after_pruning = self.by_hash.len();
        if self.len_after_pruning < self.by_hash.capacity() / 4 {
            self.by_hash.shrink_to_fit();
        }
    }

    /// Moves the half of the sets with the higher hashes to a new bucket. Returns the lowest hash
    /// in the new bucket, and that bucket.
    fn split(&mut self) -> (u64, Bucket) {
        let mut sets: Vec<_> = self.by_hash.drain().collect();
        self.len_after_pruning = sets.len() / 2;
        let (_, &mut (start, _), _) =
            sets.select_nth_unstable_by_key(self.len_after_pruning, |(hash, _)| *hash);
        let mut by_hash = HashMap::with_capacity_and_hasher(MAX_SETS, RandomState::default());
        by_hash.extend(sets.drain(self.len_after_pruning..));
        self.by_hash.extend(sets);
        (start, Bucket { len_after_pruning: by_hash.len(), by_hash })
    }
}

impl Interner {
    /// Returns the shared copy of `labels`.
    pub(super) fn intern(&mut self, labels: &Labels) -> Labels {
        let hash = hash_labels(labels.iter().map(as_strs));
        self.get_or_insert(hash, |set| set == labels, || labels.clone())
    }

    /// Returns the shared copy of `labels`, which must be sorted.
    pub(super) fn intern_pairs(&mut self, labels: &[(&str, &str)]) -> Labels {
        let pairs = || labels.iter().copied();
        let is_match = |set: &Labels| set.iter().map(as_strs).eq(pairs());
        let copy = || pairs().map(|(name, value)| (name.into(), value.into())).collect();
        self.get_or_insert(hash_labels(pairs()), is_match, copy)
    }

    /// Returns the set with this `hash` if `is_match` returns `true` for it. Otherwise returns the
    /// result of `make`, which is also stored unless a different set has the same hash.
    fn get_or_insert(
        &mut self,
        hash: u64,
        is_match: impl Fn(&Labels) -> bool,
        make: impl FnOnce() -> Labels,
    ) -> Labels {
        let index = self.bucket_of(hash);
        let new_set = match self.buckets[index].by_hash.entry(hash) {
            Entry::Occupied(shared) if is_match(shared.get()) => return shared.get().clone(),
            Entry::Occupied(_) => return make(),
            Entry::Vacant(entry) => entry.insert(make()).clone(),
        };
        let bucket = &mut self.buckets[index];
        // Prune the bucket when it has doubled in size, and split it if it is still nearly full.
        if bucket.by_hash.len() >= (2 * bucket.len_after_pruning).clamp(MIN_SETS_TO_PRUNE, MAX_SETS)
        {
            bucket.prune();
            if bucket.len_after_pruning > MAX_SETS * 3 / 4 {
                let (start, upper) = bucket.split();
                self.starts.insert(index, start);
                self.buckets.insert(index + 1, upper);
            }
        }
        new_set
    }

    /// Returns the index of the bucket for `hash`. Creates the first bucket if there is none.
    fn bucket_of(&mut self, hash: u64) -> usize {
        if self.buckets.is_empty() {
            self.buckets = vec![Bucket::default()];
        }
        self.starts.partition_point(|start| *start <= hash)
    }

    /// Drops the unused sets in one bucket, visiting the buckets in turn. Returns `true` if more
    /// than an eighth of the bucket's sets were dropped.
    pub(super) fn prune(&mut self) -> bool {
        // Move to the previous bucket, wrapping around from the first to the last.
        self.cursor = self.cursor.min(self.buckets.len());
        self.cursor = self.cursor.checked_sub(1).unwrap_or(self.buckets.len().saturating_sub(1));
        let Some(bucket) = self.buckets.get_mut(self.cursor) else { return false };
        let old_len = bucket.by_hash.len();
        bucket.prune();
        let dropped_count = old_len - bucket.len_after_pruning;
        if bucket.len_after_pruning == 0 && self.cursor > 0 {
            self.buckets.remove(self.cursor);
            self.starts.remove(self.cursor - 1);
        }
        dropped_count > old_len / 8
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn len(interner: &Interner) -> usize {
        interner.buckets.iter().map(|bucket| bucket.by_hash.len()).sum()
    }

    fn intern(interner: &mut Interner, id: usize) -> Labels {
        interner.intern_pairs(&[("id", &id.to_string())])
    }

    #[test]
    fn sets_stay_shared_while_buckets_are_split_and_removed() {
        let mut interner = Interner::default();
        let mut sets: Vec<_> = (0..10 * MAX_SETS).map(|id| intern(&mut interner, id)).collect();
        assert!(interner.buckets.iter().all(|bucket| bucket.by_hash.len() <= MAX_SETS));
        for kept in [sets.len(), 3] {
            sets.truncate(kept);
            while interner.prune() {}
            assert_eq!(len(&interner), kept);
            for (id, set) in sets.iter().enumerate() {
                assert_eq!(intern(&mut interner, id).address(), set.address());
            }
        }
        assert!(interner.buckets.len() <= 4);
    }

    #[test]
    fn sets_with_the_same_hash_stay_distinct() {
        let labels = |id: &str| Labels::from([("id".to_owned(), id.to_owned())]);
        let mut interner = Interner::default();
        let hash = hash_labels([("id", "b")].into_iter());
        let index = interner.bucket_of(hash);
        interner.buckets[index].by_hash.insert(hash, labels("a"));
        assert_eq!(interner.intern(&labels("b")), labels("b"));
    }

    #[test]
    fn equal_sets_are_shared_and_unused_ones_do_not_accumulate() {
        let mut interner = Interner::default();
        let kept = intern(&mut interner, 0);
        for id in 1..10_000 {
            intern(&mut interner, id);
            assert!(len(&interner) < 100);
        }
        assert_eq!(kept.address(), interner.intern(&kept.to_vec().into()).address());
    }
}
