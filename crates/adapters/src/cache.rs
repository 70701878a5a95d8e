//! A concurrent map from another library's key, such as a list of attributes, to the handle of a
//! series. Lookups take no lock.
//!
//! Every metric update reads the map, but the map changes only when a series is added or removed.
//! It is therefore copy-on-write: a writer changes a copy, and then swaps an atomic pointer. To
//! keep the copies small, the map is partitioned by the hash of the key.

#![cfg_attr(
    not(all(feature = "metrics", feature = "opentelemetry", feature = "tracing")),
    allow(dead_code, reason = "each adapter uses a part")
)]

use arc_swap::ArcSwap;
use std::collections::HashMap;
use std::fmt;
use std::hash::{BuildHasherDefault, Hasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tachometer_support::sync::ForkLock;

/// The number of partitions. Each change to the map copies one partition.
const PARTITIONS: usize = 64;

/// The hasher for keys without a precomputed hash. A fixed seed is safe because the number of
/// entries is bounded, which limits the cost of deliberate collisions.
pub(crate) const HASHER: foldhash::quality::FixedState =
    foldhash::quality::FixedState::with_seed(0x7461_6368_6F6D_6574);

/// A map from `K` to `V` whose callers supply the hash of each key.
pub(crate) struct Cache<K, V> {
    partitions: Box<[ArcSwap<Partition<K, V>>]>,
    write_lock: ForkLock<()>,
    /// The number of entries. All accesses are relaxed, because the number is written only under
    /// `write_lock`, and no reader uses it to synchronize access to other data.
    len: AtomicUsize,
}

/// The entries by hash. Entries with the same hash share a list.
type Partition<K, V> = HashMap<u64, Vec<(K, V)>, BuildHasherDefault<IdentityHasher>>;

/// An identity hasher for keys that are already hashes.
#[derive(Default)]
pub(crate) struct IdentityHasher(u64);

impl Hasher for IdentityHasher {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        for &byte in bytes {
            self.0 = self.0.rotate_left(8) ^ u64::from(byte);
        }
    }

    fn write_u64(&mut self, hash: u64) {
        self.0 = hash;
    }
}

impl<K, V> fmt::Debug for Cache<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cache").field("entries", &self.len).finish()
    }
}

impl<K: Clone, V: Clone> Cache<K, V> {
    pub(crate) fn new() -> Self {
        let partitions = (0..PARTITIONS).map(|_| ArcSwap::default()).collect();
        Cache { partitions, write_lock: ForkLock::new(()), len: AtomicUsize::new(0) }
    }

    /// The number of entries.
    pub(crate) fn len(&self) -> usize {
        self.len.load(Ordering::Relaxed)
    }

    fn partition(&self, hash: u64) -> &ArcSwap<Partition<K, V>> {
        // Use the middle bits, because `HashMap` uses the top and bottom bits of the hash.
        &self.partitions[(hash >> 32) as usize % PARTITIONS]
    }

    /// Applies `read` to the value whose key satisfies `is_key`.
    #[inline]
    pub(crate) fn with<R>(
        &self,
        hash: u64,
        is_key: impl Fn(&K) -> bool,
        read: impl FnOnce(&V) -> R,
    ) -> Option<R> {
        let partition = self.partition(hash).load();
        partition.get(&hash)?.iter().find(|(key, _)| is_key(key)).map(|(_, value)| read(value))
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
                self.update(hash, |entries| entries.push((key, value.clone())));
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
        self.update(hash, |entries| entries.push((key, value)));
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
        self.update(hash, |entries| entries.retain(|(key, value)| !is_removed(key, value)));
    }

    /// Copies the partition of `hash`, applies `change` to the entries with that hash, and swaps in
    /// the copy. The caller must hold `write_lock`.
    fn update(&self, hash: u64, change: impl FnOnce(&mut Vec<(K, V)>)) {
        let partition = self.partition(hash);
        let mut copy = Partition::clone(&partition.load());
        let mut entries = copy.remove(&hash).unwrap_or_default();
        let unaffected_len = self.len() - entries.len();
        change(&mut entries);
        self.len.store(unaffected_len + entries.len(), Ordering::Relaxed);
        if !entries.is_empty() {
            copy.insert(hash, entries);
        }
        partition.store(Arc::new(copy));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
