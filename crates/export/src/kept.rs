//! Caches encoded histograms, so that an unchanged histogram is copied instead of encoded again.
//!
//! The engine versions each histogram: within a layout, equal versions imply equal counts.

use std::sync::Arc;
use tachometer_engine::columns::SnapshotExt as _;
use tachometer_engine::{Exemplar, Snapshot};

use crate::limits::MAX_KEPT_BYTES;

/// One encoder's cache of encoded histograms, limited to [`MAX_KEPT_BYTES`].
#[derive(Debug, Default)]
pub(crate) struct HistogramCache {
    /// One entry per histogram in the layout.
    histograms: Vec<Encoded>,
    /// The total capacity of the entries' buffers, in bytes.
    reserved: usize,
}

#[derive(Debug, Default)]
struct Encoded {
    /// The version and exemplars that were last encoded.
    version: Option<u64>,
    exemplars: Option<Arc<[Exemplar]>>,
    /// Empty if the encoding is not cached.
    bytes: Vec<u8>,
}

impl Encoded {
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
    pub(crate) fn begin(&mut self, histograms: usize) {
        self.histograms.clear();
        self.histograms.resize_with(histograms, Encoded::default);
        self.reserved = 0;
    }

    /// Appends the cached encoding of histogram `at`. Returns `false` if it is stale or missing.
    #[inline]
    pub(crate) fn repeat(&self, snapshot: &Snapshot, at: usize, out: &mut Vec<u8>) -> bool {
        let last = &self.histograms[at];
        let is_hit = !last.bytes.is_empty() && last.is_current(snapshot, at);
        if is_hit {
            out.extend_from_slice(&last.bytes);
        }
        is_hit
    }

    /// Records the encoding of histogram `at`.
    ///
    /// The bytes are cached only when the same version is encoded a second time, so a histogram
    /// that always changes is never copied. The memory is reserved the first time, so that a warm
    /// encoder does not allocate.
    pub(crate) fn keep(&mut self, snapshot: &Snapshot, at: usize, encoded: &[u8]) {
        let last = &mut self.histograms[at];
        last.bytes.clear();
        if last.bytes.capacity() < encoded.len() {
            let more = 2 * encoded.len() - last.bytes.capacity();
            if self.reserved + more > MAX_KEPT_BYTES {
                return;
            }
            last.bytes.reserve_exact(2 * encoded.len());
            self.reserved += more;
        }
        if last.is_current(snapshot, at) {
            last.bytes.extend_from_slice(encoded);
        } else {
            last.version = Some(snapshot.columns().versions[at]);
            last.exemplars.clone_from(&snapshot.columns().exemplars[at]);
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
        if !self.repeat(snapshot, at, out) {
            let from = out.len();
            encode(out);
            self.keep(snapshot, at, &out[from..]);
        }
    }
}

#[cfg(test)]
mod tests;
