//! A concurrent map from a caller's key for a series to its handle. Lookups take no lock.
//!
//! Every update looks up a handle, but only a new series changes the map. The map is therefore partitioned by the caller's hash, and
//! each partition is an immutable map behind an atomic pointer, which a writer replaces with a copy.

#![cfg_attr(
    not(all(feature = "metrics", feature = "opentelemetry", feature = "tracing")),
    allow(dead_code, reason = "each facade uses a part")
)]

use arc_swap::ArcSwap;
use std::collections::HashMap;
use std::fmt;
use std::hash::{BuildHasherDefault, Hasher};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The number of partitions. Adding a series copies one of them.
const PARTS: usize = 64;

/// The hasher for callers without a hash of their own. A fixed seed is safe because the number of entries is bounded.
pub(crate) const HASHER: foldhash::quality::FixedState =
    foldhash::quality::FixedState::with_seed(0x7461_6368_6F6D_6574);

/// Values of type `V` by keys of type `K`.
pub(crate) struct Cache<K, V> {
    parts: Box<[ArcSwap<Part<K, V>>]>,
    growing: Mutex<()>,
    /// The number of entries. Relaxed everywhere: it is written under the lock and publishes nothing.
    len: AtomicUsize,
}

/// The entries by hash. Entries with the same hash share a list.
type Part<K, V> = HashMap<u64, Vec<(K, V)>, BuildHasherDefault<Hashed>>;

/// An identity hasher for keys that are already hashes.
#[derive(Default)]
pub(crate) struct Hashed(u64);

impl Hasher for Hashed {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        bytes.iter().for_each(|&byte| self.0 = self.0.rotate_left(8) ^ u64::from(byte));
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
        let parts = (0..PARTS).map(|_| ArcSwap::from_pointee(Part::default())).collect();
        Cache { parts, growing: Mutex::new(()), len: AtomicUsize::new(0) }
    }

    /// The number of entries.
    pub(crate) fn len(&self) -> usize {
        self.len.load(Ordering::Relaxed)
    }

    fn part(&self, hash: u64) -> &ArcSwap<Part<K, V>> {
        // The map itself uses the top and the bottom bits.
        &self.parts[(hash >> 32) as usize % PARTS]
    }

    fn lock(&self) -> MutexGuard<'_, ()> {
        self.growing.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Applies `found` to the value whose key satisfies `is`.
    #[inline]
    pub(crate) fn with<R>(
        &self,
        hash: u64,
        is: impl Fn(&K) -> bool,
        found: impl FnOnce(&V) -> R,
    ) -> Option<R> {
        let part = self.part(hash).load();
        part.get(&hash)?.iter().find(|(key, _)| is(key)).map(|(_, value)| found(value))
    }

    /// Like [`Cache::with`], but creates the value if it is missing.
    ///
    /// `make` returns the value, with a key if it should be cached, or `None` if the value cannot be created. It is called
    /// under a lock, so that no series is created twice.
    #[inline]
    pub(crate) fn with_or_make<R>(
        &self,
        hash: u64,
        is: impl Fn(&K) -> bool,
        found: impl Fn(&V) -> R,
        make: impl FnOnce() -> Option<(V, Option<K>)>,
    ) -> Option<R> {
        self.with(hash, &is, &found).or_else(|| self.make(hash, is, found, make))
    }

    #[cold]
    fn make<R>(
        &self,
        hash: u64,
        is: impl Fn(&K) -> bool,
        found: impl Fn(&V) -> R,
        make: impl FnOnce() -> Option<(V, Option<K>)>,
    ) -> Option<R> {
        let _growing = self.lock();
        if let Some(known) = self.with(hash, is, &found) {
            return Some(known);
        }
        let (value, key) = make()?;
        let result = found(&value);
        if let Some(key) = key {
            self.change(hash, |part| part.entry(hash).or_default().push((key, value)));
        }
        Some(result)
    }

    /// Adds a value. The caller ensures that the key is not in the map.
    #[cold]
    pub(crate) fn insert(&self, hash: u64, key: K, value: V) {
        let _growing = self.lock();
        self.change(hash, |part| part.entry(hash).or_default().push((key, value)));
    }

    /// Removes a value. Concurrent readers may still hold it.
    #[cold]
    pub(crate) fn remove(&self, hash: u64, key: &K)
    where
        K: PartialEq,
    {
        let _growing = self.lock();
        self.change(hash, |part| {
            if let Some(equal) = part.get_mut(&hash) {
                equal.retain(|(other, _)| other != key);
                if equal.is_empty() {
                    part.remove(&hash);
                }
            }
        });
    }

    /// Replaces a partition with a copy in which the entries of `hash` are changed. The caller holds the lock.
    fn change(&self, hash: u64, change: impl FnOnce(&mut Part<K, V>)) {
        let part = self.part(hash);
        let mut changed = Part::clone(&part.load());
        let entries = |part: &Part<K, V>| part.get(&hash).map_or(0, Vec::len);
        let others = self.len() - entries(&changed);
        change(&mut changed);
        self.len.store(others + entries(&changed), Ordering::Relaxed);
        part.store(Arc::new(changed));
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
