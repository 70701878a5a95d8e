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
    /// The encoded histogram. Empty if the histogram is not cached.
    bytes: Vec<u8>,
}

impl Entry {
    /// Returns whether histogram `index` still has the version and exemplars that were last
    /// encoded.
    #[inline]
    fn is_current(&self, snapshot: &Snapshot, index: usize) -> bool {
        let has_same_exemplars = match (&self.exemplars, &snapshot.columns().exemplars[index]) {
            (None, None) => true,
            (Some(cached), Some(current)) => Arc::ptr_eq(cached, current),
            _ => false,
        };
        has_same_exemplars && self.version == Some(snapshot.columns().versions[index])
    }
}

impl HistogramCache {
    /// Clears the cache and sizes it for a layout with `histogram_count` histograms.
    #[inline]
    pub(crate) fn reset(&mut self, histogram_count: usize) {
        self.histograms.clear();
        self.histograms.resize_with(histogram_count, Entry::default);
        self.reserved_bytes = 0;
    }

    #[inline]
    pub(crate) fn heap_bytes(&self) -> usize {
        self.histograms.capacity() * size_of::<Entry>() + self.reserved_bytes
    }

    /// Appends the cached encoding of the snapshot's histogram at `index`. Returns `false` if
    /// that encoding is stale or missing.
    #[inline]
    pub(crate) fn try_append(&self, snapshot: &Snapshot, index: usize, out: &mut Vec<u8>) -> bool {
        let entry = &self.histograms[index];
        let is_hit = !entry.bytes.is_empty() && entry.is_current(snapshot, index);
        if is_hit {
            out.extend_from_slice(&entry.bytes);
        }
        is_hit
    }

    /// Records the encoding of histogram `index`.
    ///
    /// The bytes are cached only when the same version is encoded a second time, so a histogram
    /// that always changes is never copied. Twice the encoded length is reserved the first time, so
    /// that later calls do not allocate even if the encoding grows.
    #[inline]
    pub(crate) fn insert(&mut self, snapshot: &Snapshot, index: usize, encoded: &[u8]) {
        let entry = &mut self.histograms[index];
        entry.bytes.clear();
        if entry.bytes.capacity() < encoded.len() {
            let additional_bytes = 2 * encoded.len() - entry.bytes.capacity();
            if self.reserved_bytes + additional_bytes > MAX_KEPT_BYTES {
                return;
            }
            entry.bytes.reserve_exact(2 * encoded.len());
            self.reserved_bytes += additional_bytes;
        }
        if entry.is_current(snapshot, index) {
            entry.bytes.extend_from_slice(encoded);
        } else {
            entry.version = Some(snapshot.columns().versions[index]);
            entry.exemplars.clone_from(&snapshot.columns().exemplars[index]);
        }
    }

    /// Appends histogram `index` from the cache, or calls `encode` on a miss.
    #[inline]
    pub(crate) fn append(
        &mut self,
        snapshot: &Snapshot,
        index: usize,
        out: &mut Vec<u8>,
        encode: impl FnOnce(&mut Vec<u8>),
    ) {
        if !self.try_append(snapshot, index, out) {
            let start = out.len();
            encode(out);
            self.insert(snapshot, index, &out[start..]);
        }
    }
}

#[cfg(test)]
mod tests;
