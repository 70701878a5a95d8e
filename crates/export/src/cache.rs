//! Caches encoded histograms, so that an unchanged histogram is copied instead of encoded again.
//!
//! Each histogram in a snapshot has a version number. As long as the layout (the set of series and
//! their order) is the same, equal versions imply equal counts.

use std::sync::Arc;
use tachometer_engine::columns::SnapshotExt as _;
use tachometer_engine::{Exemplar, Snapshot};

use crate::limits::MAX_KEPT_BYTES;

/// One encoder's cache of encoded histograms, limited to [`MAX_KEPT_BYTES`].
#[derive(Debug, Default)]
pub(crate) struct HistogramCache {
    /// One entry per histogram in the layout.
    histograms: Vec<Entry>,
    /// The total capacity of the entries' buffers, in bytes.
    reserved_bytes: usize,
}

#[derive(Debug, Default)]
struct Entry {
    /// The version that was last encoded.
    version: Option<u64>,
    /// The exemplars that were last encoded.
    exemplars: Option<Arc<[Exemplar]>>,
    /// The encoded histogram, or nothing if it is not cached.
    bytes: Vec<u8>,
}

impl Entry {
    /// Returns whether histogram `at` still has the version and exemplars that were last encoded.
    fn is_current(&self, snapshot: &Snapshot, at: usize) -> bool {
        let same_exemplars = match (&self.exemplars, &snapshot.columns().exemplars[at]) {
            (None, None) => true,
            (Some(cached), Some(current)) => Arc::ptr_eq(cached, current),
            _ => false,
        };
        same_exemplars && self.version == Some(snapshot.columns().versions[at])
    }
}

impl HistogramCache {
    /// Clears the cache and sizes it for a layout with `histograms` histograms.
    pub(crate) fn reset(&mut self, histograms: usize) {
        self.histograms.clear();
        self.histograms.resize_with(histograms, Entry::default);
        self.reserved_bytes = 0;
    }

    /// Appends the cached encoding of the snapshot's histogram with index `at`. Returns `false` if
    /// that encoding is stale or missing.
    #[inline]
    pub(crate) fn append_cached(&self, snapshot: &Snapshot, at: usize, out: &mut Vec<u8>) -> bool {
        let entry = &self.histograms[at];
        let is_hit = !entry.bytes.is_empty() && entry.is_current(snapshot, at);
        if is_hit {
            out.extend_from_slice(&entry.bytes);
        }
        is_hit
    }

    /// Records the encoding of histogram `at`.
    ///
    /// The bytes are cached only when the same version is encoded a second time, so a histogram
    /// that always changes is never copied. Twice the encoded length is reserved the first time, so
    /// that later calls do not allocate even if the encoding grows.
    pub(crate) fn insert(&mut self, snapshot: &Snapshot, at: usize, encoded: &[u8]) {
        let entry = &mut self.histograms[at];
        entry.bytes.clear();
        if entry.bytes.capacity() < encoded.len() {
            let additional = 2 * encoded.len() - entry.bytes.capacity();
            if self.reserved_bytes + additional > MAX_KEPT_BYTES {
                return;
            }
            entry.bytes.reserve_exact(2 * encoded.len());
            self.reserved_bytes += additional;
        }
        if entry.is_current(snapshot, at) {
            entry.bytes.extend_from_slice(encoded);
        } else {
            entry.version = Some(snapshot.columns().versions[at]);
            entry.exemplars.clone_from(&snapshot.columns().exemplars[at]);
        }
    }

    /// Appends histogram `at` from the cache, or calls `encode` on a miss.
    #[inline]
    pub(crate) fn append(
        &mut self,
        snapshot: &Snapshot,
        at: usize,
        out: &mut Vec<u8>,
        encode: impl FnOnce(&mut Vec<u8>),
    ) {
        if !self.append_cached(snapshot, at, out) {
            let from = out.len();
            encode(out);
            self.insert(snapshot, at, &out[from..]);
        }
    }
}

#[cfg(test)]
mod tests;
