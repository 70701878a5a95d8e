//! Keeps an adapter from recording in a series that was unregistered.
//!
//! The registry reports the end of a series before the call that unregisters it returns. An update
//! that begins after that call therefore registers the series again.

#![cfg_attr(
    not(all(feature = "opentelemetry", feature = "tracing")),
    allow(dead_code, reason = "each adapter uses a part")
)]

use crate::cache::Cache;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tachometer_engine::adapter::{SlotGuard, Watch};

/// A [`Cache`] of handles that drops an entry when one of its series is unregistered.
pub(crate) struct SeriesCache<K, V>(Arc<Cache<K, Entry<V>>>);

#[derive(Clone)]
struct Entry<V> {
    handles: V,
    /// The slot and the watch of each series of `handles`.
    watches: Arc<[(usize, Watch)]>,
}

impl<K, V> Clone for SeriesCache<K, V> {
    fn clone(&self) -> Self {
        SeriesCache(self.0.clone())
    }
}

impl<K, V> fmt::Debug for SeriesCache<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SeriesCache").finish_non_exhaustive()
    }
}

impl<K: Clone + Send + Sync + 'static, V: Clone + Send + Sync + 'static> SeriesCache<K, V> {
    pub(crate) fn new() -> Self {
        SeriesCache(Arc::new(Cache::new()))
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    /// See [`Cache::with_or_insert`]. `create` also returns the slots of its handles.
    #[inline]
    pub(crate) fn with_or_insert<R>(
        &self,
        hash: u64,
        is_key: impl Fn(&K) -> bool,
        read: impl Fn(&V) -> R,
        create: impl FnOnce() -> Option<(V, Option<K>, Vec<SlotGuard>)>,
    ) -> Option<R> {
        let create = || {
            let (handles, key, slots) = create()?;
            let watches = if key.is_some() { self.watch(hash, &slots) } else { None };
            let key = key.filter(|_| watches.is_some());
            Some((Entry { handles, watches: watches.unwrap_or_default() }, key))
        };
        self.0.with_or_insert(hash, is_key, |entry| read(&entry.handles), create)
    }

    /// Returns `None` if a series has ended already. The caller holds the cache's lock until it has
    /// added the entry, so a removal cannot come too early.
    fn watch(&self, hash: u64, slots: &[SlotGuard]) -> Option<Arc<[(usize, Watch)]>> {
        let mut watches = Vec::new();
        for guard in slots {
            let (cache, slot) = (Arc::downgrade(&self.0), guard.slot());
            let watch = guard.on_unregister(move || {
                if let Some(cache) = cache.upgrade() {
                    cache.remove_if(hash, |_, entry| entry.watches.iter().any(|it| it.0 == slot));
                }
            })?;
            watches.push((slot, watch));
        }
        Some(watches.into())
    }
}

/// Shows whether a series was unregistered, for a handle that is in no cache.
#[derive(Clone, Debug)]
pub(crate) struct EndFlag {
    /// Relaxed: it publishes nothing.
    is_set: Arc<AtomicBool>,
    _watch: Option<Watch>,
}

impl EndFlag {
    pub(crate) fn of(slot: &SlotGuard) -> EndFlag {
        let is_set = Arc::new(AtomicBool::new(false));
        let shared = is_set.clone();
        let watch = slot.on_unregister(move || shared.store(true, Ordering::Relaxed));
        is_set.fetch_or(watch.is_none(), Ordering::Relaxed);
        EndFlag { is_set, _watch: watch }
    }

    #[inline(always)]
    pub(crate) fn is_set(&self) -> bool {
        self.is_set.load(Ordering::Relaxed)
    }
}
