//! A concurrent map from another library's key, such as a list of attributes, to the handle of a
//! series. Lookups take no lock.
//!
//! Every metric update reads the map, but the map changes only when a series is added or removed.
//! It is therefore copy-on-write: a writer changes a copy, and then swaps an atomic pointer.
//!
//! To keep the copies small at any size, the map is partitioned by *linear hashing*. The low bits of
//! a hash select its partition. Whenever the map has grown by a few entries, one partition is split
//! in two by one more bit, so no insertion moves more than a few entries.

#![cfg_attr(
    not(all(feature = "metrics", feature = "opentelemetry", feature = "tracing")),
    allow(dead_code, reason = "each adapter uses a part")
)]

use arc_swap::ArcSwapOption;
use std::fmt;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use tachometer_support::sync::ForkLock;

/// The average number of entries of a partition, above which a partition is added.
const ENTRIES_PER_PARTITION: usize = 2;

/// The number of segments, which hold more partitions than fit in memory.
const SEGMENTS: usize = 32;

/// The hasher for keys without a precomputed hash. A fixed seed is safe because the number of
/// entries is bounded, which limits the cost of deliberate collisions.
pub(crate) const HASHER: foldhash::quality::FixedState =
    foldhash::quality::FixedState::with_seed(0x7461_6368_6F6D_6574);

/// A map from `K` to `V` whose callers supply the hash of each key.
pub(crate) struct Cache<K, V> {
    /// Segment `n` has the next 2ⁿ partitions, so a partition never moves.
    segments: Box<[Segment<K, V>; SEGMENTS]>,
    /// The number of partitions in use. See [`Cache::split`] for the ordering.
    partitions: AtomicUsize,
    write_lock: ForkLock<()>,
    /// The number of entries. All accesses are relaxed, because the number is written only under
    /// `write_lock`, and no reader uses it to synchronize access to other data.
    len: AtomicUsize,
}

type Segment<K, V> = OnceLock<Box<[Partition<K, V>]>>;
type Partition<K, V> = ArcSwapOption<Vec<Entry<K, V>>>;

#[derive(Clone)]
struct Entry<K, V> {
    hash: u64,
    key: K,
    value: V,
}

/// Returns the index of the partition of `hash`, among `partitions`.
#[inline]
fn index_of(hash: u64, partitions: usize) -> usize {
    let mask = partitions.next_power_of_two() - 1;
    let index = (hash ^ hash >> 32) as usize & mask;
    if index < partitions { index } else { index & mask >> 1 }
}

/// Returns the segment of the partition at `index`, and its position in that segment.
#[inline]
fn locate(index: usize) -> (usize, usize) {
    let segment = (index + 1).ilog2() as usize;
    (segment, index + 1 - (1 << segment))
}

impl<K, V> fmt::Debug for Cache<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cache").field("entries", &self.len).finish()
    }
}

impl<K: Clone, V: Clone> Cache<K, V> {
    pub(crate) fn new() -> Self {
        Cache {
            segments: Box::new([const { OnceLock::new() }; SEGMENTS]),
            partitions: AtomicUsize::new(1),
            write_lock: ForkLock::new(()),
            len: AtomicUsize::new(0),
        }
    }

    /// The number of entries.
    pub(crate) fn len(&self) -> usize {
        self.len.load(Ordering::Relaxed)
    }

    /// Applies `read` to the value whose key satisfies `is_key`.
    #[inline]
    pub(crate) fn with<R>(
        &self,
        hash: u64,
        is_key: impl Fn(&K) -> bool,
        read: impl FnOnce(&V) -> R,
    ) -> Option<R> {
        loop {
            let partitions = self.partitions.load(Ordering::Acquire);
            let (segment, position) = locate(index_of(hash, partitions));
            let entries = self.segments[segment].get()?[position].load();
            let mut entries = entries.as_deref().map_or(&[][..], Vec::as_slice).iter();
            if let Some(entry) = entries.find(|entry| entry.hash == hash && is_key(&entry.key)) {
                return Some(read(&entry.value));
            }
            // A split may have moved the entry.
            if self.partitions.load(Ordering::Acquire) == partitions {
                return None;
            }
        }
    }

    /// Like [`Cache::with`], but creates the value if it is missing.
    ///
    /// `create` returns the new value and an optional key, or `None` if it fails. The value is
    /// cached only if there is a key. `create` runs under a lock, so that no series is created
    /// twice.
    #[inline]
    pub(crate) fn with_or_insert<R>(
        &self,
        hash: u64,
        is_key: impl Fn(&K) -> bool,
        read: impl Fn(&V) -> R,
        create: impl FnOnce() -> Option<(V, Option<K>)>,
    ) -> Option<R> {
        self.with(hash, &is_key, &read).or_else(|| self.insert_missing(hash, is_key, read, create))
    }

    #[cold]
    fn insert_missing<R>(
        &self,
        hash: u64,
        is_key: impl Fn(&K) -> bool,
        read: impl Fn(&V) -> R,
        create: impl FnOnce() -> Option<(V, Option<K>)>,
    ) -> Option<R> {
        let guard = self.write_lock.lock();
        let value = self.with(hash, is_key, V::clone).or_else(|| {
            let (value, key) = create()?;
            if let Some(key) = key {
                self.add(Entry { hash, key, value: value.clone() });
            }
            Some(value)
        });
        // Unlock first, because an update cannot register or warn while the thread is busy.
        drop(guard);
        value.as_ref().map(read)
    }

    /// Adds a value. The caller ensures that the key is not in the map.
    #[cold]
    pub(crate) fn insert(&self, hash: u64, key: K, value: V) {
        let _guard = self.write_lock.lock();
        self.add(Entry { hash, key, value });
    }

    /// Removes a value. Concurrent readers may still hold it.
    #[cold]
    pub(crate) fn remove(&self, hash: u64, key: &K)
    where
        K: PartialEq,
    {
        self.remove_if(hash, |other, _| other == key);
    }

    /// Removes the entries with this hash that `is_removed` selects.
    #[cold]
    pub(crate) fn remove_if(&self, hash: u64, is_removed: impl Fn(&K, &V) -> bool) {
        let _guard = self.write_lock.lock();
        let index = index_of(hash, self.partitions.load(Ordering::Relaxed));
        let mut entries = self.copy(index);
        let len_of_others = self.len() - entries.len();
        entries.retain(|entry| entry.hash != hash || !is_removed(&entry.key, &entry.value));
        self.len.store(len_of_others + entries.len(), Ordering::Relaxed);
        self.replace(index, entries);
    }

    /// Adds an entry. Like the methods below, it requires `write_lock`, which orders relaxed loads.
    fn add(&self, entry: Entry<K, V>) {
        let partitions = self.partitions.load(Ordering::Relaxed);
        let index = index_of(entry.hash, partitions);
        let mut entries = self.copy(index);
        entries.reserve_exact(1);
        entries.push(entry);
        self.replace(index, entries);
        self.len.store(self.len() + 1, Ordering::Relaxed);
        if self.len() > ENTRIES_PER_PARTITION * partitions {
            self.split(partitions);
        }
    }

    /// Adds the partition at index `new`, which takes about half of the entries of an older one.
    fn split(&self, new: usize) {
        let old = new - (1 << new.ilog2());
        let is_moved = |entry: &Entry<K, V>| index_of(entry.hash, new + 1) == new;
        let (moved, kept) = self.copy(old).into_iter().partition(is_moved);
        self.replace(new, moved);
        // Release, with the loads in `with`: a reader that sees this number sees the new partition,
        // and one that misses an entry in the old partition then sees this number.
        self.partitions.store(new + 1, Ordering::Release);
        self.replace(old, kept);
    }

    fn copy(&self, index: usize) -> Vec<Entry<K, V>> {
        self.partition(index).load().as_deref().cloned().unwrap_or_default()
    }

    fn replace(&self, index: usize, entries: Vec<Entry<K, V>>) {
        self.partition(index).store((!entries.is_empty()).then(|| Arc::new(entries)));
    }

    fn partition(&self, index: usize) -> &Partition<K, V> {
        let (segment, position) = locate(index);
        let allocate = || (0..1_usize << segment).map(|_| ArcSwapOption::empty()).collect();
        &self.segments[segment].get_or_init(allocate)[position]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::hash::BuildHasher as _;

    #[test]
    fn an_insertion_copies_a_few_entries_at_any_size() {
        static COPIES: AtomicUsize = AtomicUsize::new(0);
        struct Counted;
        impl Clone for Counted {
            fn clone(&self) -> Counted {
                COPIES.fetch_add(1, Ordering::Relaxed);
                Counted
            }
        }
        let cache = Cache::new();
        for key in 0..50_000_u64 {
            cache.insert(HASHER.hash_one(key), key, Counted);
            assert!(COPIES.swap(0, Ordering::Relaxed) < 40, "at {key}");
        }
        (0..50_000_u64).step_by(2).for_each(|key| cache.remove(HASHER.hash_one(key), &key));
        assert_eq!(cache.len(), 25_000);
        for key in 0..50_000_u64 {
            let found = cache.with(HASHER.hash_one(key), |other| *other == key, |_| ());
            assert_eq!(found.is_some(), key % 2 == 1);
        }
    }

    #[test]
    fn an_entry_is_found_while_its_partition_is_split() {
        let cache = Cache::new();
        let insert = |key: u64| cache.insert(HASHER.hash_one(key), key, ());
        (0..20).for_each(insert);
        std::thread::scope(|scope| {
            let writer = scope.spawn(|| (20..20_000).for_each(insert));
            while !writer.is_finished() {
                for key in 0..20_u64 {
                    assert!(cache.with(HASHER.hash_one(key), |it| *it == key, |_| ()).is_some());
                }
            }
        });
    }

    #[test]
    fn keys_with_equal_hashes_are_distinct() {
        let cache = Cache::new();
        for key in 0..1_000_u64 {
            cache.insert(key % 10, key, key * 2);
        }
        for key in 0..1_000 {
            assert_eq!(cache.with(key % 10, |k| *k == key, |v| *v), Some(key * 2));
        }
        assert_eq!(cache.with(3, |k| *k == 4, |v| *v), None);
    }
}
