//! A thread-local cache from the key of a `metrics` macro to its handle. Searching the cache takes
//! no lock and does not allocate, and its entries share no cache lines with other threads.
//!
//! Every update through a macro looks up its handle. The table is indexed by the key's precomputed
//! hash. A key in a `static` is compared by its address, and any other key by its text.
//!
//! Handles are held weakly, so a table keeps neither series nor recorders alive. A dropped handle
//! counts as a miss. Each entry also stores its recorder's ID, so that several recorders can share
//! the table.

use super::key::Key;
use super::stripes::Stripe;
use crate::limits::METRICS_THREAD_HANDLES;
use crate::registrar::NativeMetric;
use std::cell::RefCell;
use std::sync::{Arc, Weak};
use std::thread::LocalKey;
use tachometer_engine::{Counter, FloatHistogram, Gauge, Histogram, Summary};

/// The initial number of slots in a table.
const INITIAL_SIZE: usize = 32;
const _: () =
    assert!(INITIAL_SIZE <= METRICS_THREAD_HANDLES && METRICS_THREAD_HANDLES.is_power_of_two());

/// The table of one thread, for the metric type `M` and the key type `K`.
///
/// Each key can be in one of two adjacent slots: `first_slot(key)` or `first_slot(key) ^ 1`.
pub(super) struct Table<M, K: Key> {
    entries: Vec<Option<CachedHandle<M, K>>>,
}

struct CachedHandle<M, K: Key> {
    recorder_id: u64,
    key: K,
    /// Those of `key`. They are stored because `metrics` does not inline the methods of a key.
    addresses: K::Addresses,
    handle: Weak<Stripe<M>>,
}

/// A metric type that has a thread-local table with keys of type `K`.
pub(super) trait ThreadCached<K: Key>: NativeMetric {
    fn table() -> &'static LocalKey<RefCell<Table<Self, K>>>;
}

macro_rules! thread_cached {
    ($key:ty: $($metric:ident)*) => { $(
        impl ThreadCached<$key> for $metric {
            #[inline(always)]
            fn table() -> &'static LocalKey<RefCell<Table<Self, $key>>> {
                thread_local! {
                    static TABLE: RefCell<Table<$metric, $key>> =
                        const { RefCell::new(Table { entries: Vec::new() }) };
                }
                &TABLE
            }
        }
    )* };
}
thread_cached! { metrics::Key: Counter Gauge Histogram FloatHistogram Summary }
thread_cached! { metrics_0_25::Key: Counter Gauge Histogram FloatHistogram Summary }

/// The handle of `key`, if the calling thread's table has it.
#[inline(always)]
pub(super) fn find<M: ThreadCached<K>, K: Key>(
    recorder_id: u64,
    key: &K,
) -> Option<Arc<Stripe<M>>> {
    // `try_with` and `try_borrow` only fail in destructors while the thread exits.
    M::table().try_with(|table| table.try_borrow().ok()?.find(recorder_id, key)).ok().flatten()
}

/// Adds the handle of `key` to the calling thread's table.
pub(super) fn insert<M: ThreadCached<K>, K: Key>(
    recorder_id: u64,
    key: &K,
    handle: &Arc<Stripe<M>>,
) {
    let _ = M::table().try_with(|table| {
        let Ok(mut table) = table.try_borrow_mut() else { return };
        // Reuse the handle's own key if it is equal to `key`. The two can differ, because several
        // keys can name the same series.
        let handle_key = K::from_any(&handle.0.key).filter(|handle_key| *handle_key == key);
        let key = handle_key.map_or_else(|| key.retained(), K::clone);
        let handle = Arc::downgrade(handle);
        table.insert(CachedHandle { recorder_id, addresses: key.addresses(), key, handle });
    });
}

impl<M, K: Key> Table<M, K> {
    #[inline(always)]
    fn find(&self, recorder_id: u64, key: &K) -> Option<Arc<Stripe<M>>> {
        let first = first_slot(key, self.entries.len());
        let matches = |entry: &&CachedHandle<M, K>| entry.matches(recorder_id, key);
        if let Some(entry) = self.entries.get(first)?.as_ref().filter(matches) {
            return entry.handle.upgrade();
        }
        self.entries.get(first ^ 1)?.as_ref().filter(matches)?.handle.upgrade()
    }

    /// Adds an entry. If both of its slots are taken, the table grows. If the table already has its
    /// maximum size, the entry in the first slot is evicted instead.
    fn insert(&mut self, entry: CachedHandle<M, K>) {
        if self.entries.is_empty() {
            self.entries.resize_with(INITIAL_SIZE, || None);
        }
        let slot = loop {
            let first = first_slot(&entry.key, self.entries.len());
            let is_usable = |slot: &usize| match &self.entries[*slot] {
                Some(occupant) => {
                    let is_same_key = occupant.matches(entry.recorder_id, &entry.key);
                    is_same_key || occupant.handle.strong_count() == 0
                }
                None => true,
            };
            let is_max_size = self.entries.len() >= METRICS_THREAD_HANDLES;
            match [first, first ^ 1].into_iter().find(is_usable) {
                Some(slot) => break slot,
                None if is_max_size => break first,
                None => self.grow(),
            }
        };
        self.entries[slot] = Some(entry);
    }

    /// Doubles the table. If entries collide in the new table, one entry is dropped. The next use
    /// of its key adds it again.
    fn grow(&mut self) {
        let mut larger = Vec::new();
        larger.resize_with(2 * self.entries.len(), || None);
        let old = std::mem::replace(&mut self.entries, larger);
        for entry in old.into_iter().flatten().filter(|entry| entry.handle.strong_count() > 0) {
            let first = first_slot(&entry.key, self.entries.len());
            let slot = if self.entries[first].is_none() { first } else { first ^ 1 };
            self.entries[slot] = Some(entry);
        }
    }
}

/// Returns the first slot of a key in a table of size `len`, which is zero or a power of two. If
/// `len` is zero, the result is out of bounds.
#[inline(always)]
fn first_slot(key: &impl Key, len: usize) -> usize {
    let hash = key.hash();
    (hash ^ hash >> 32) as usize & len.wrapping_sub(1)
}

impl<M, K: Key> CachedHandle<M, K> {
    /// Whether this entry has the given recorder and key. Compares the keys by address if possible.
    #[inline(always)]
    fn matches(&self, recorder_id: u64, key: &K) -> bool {
        self.recorder_id == recorder_id
            && self.key.hash() == key.hash()
            && (key.is_at(&self.addresses) || self.key == *key)
    }
}
