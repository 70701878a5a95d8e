//! Keeps encoded histograms, so that one that did not change since the last page is copied instead of encoded again.
//!
//! The engine numbers the states of a histogram: within a layout, equal versions mean equal counts.

use std::sync::Arc;
use tachometer_engine::columns::SnapshotExt as _;
use tachometer_engine::{Exemplar, Snapshot};

use crate::limits::MAX_KEPT_BYTES;

/// The encoded histograms of one encoder, [`MAX_KEPT_BYTES`] at most.
#[derive(Debug, Default)]
pub(crate) struct Kept {
    /// For each histogram of the layout.
    histograms: Vec<Encoded>,
    /// Memory reserved for their bytes.
    reserved: usize,
}

#[derive(Debug, Default)]
struct Encoded {
    /// The version that was encoded last, and its exemplars.
    version: Option<u64>,
    exemplars: Option<Arc<[Exemplar]>>,
    /// Empty if the bytes are not kept.
    bytes: Vec<u8>,
}

impl Encoded {
    fn is_current(&self, snapshot: &Snapshot, at: usize) -> bool {
        let same_exemplars = match (&self.exemplars, &snapshot.columns().exemplars[at]) {
            (None, None) => true,
            (Some(mine), Some(theirs)) => Arc::ptr_eq(mine, theirs),
            _ => false,
        };
        same_exemplars && self.version == Some(snapshot.columns().versions[at])
    }
}

impl Kept {
    /// Forgets everything, for a layout with so many histograms.
    pub(crate) fn begin(&mut self, histograms: usize) {
        self.histograms.clear();
        self.histograms.resize_with(histograms, Encoded::default);
        self.reserved = 0;
    }

    /// Appends histogram `at` as it was kept; returns `false` if it changed or was not kept.
    #[inline]
    pub(crate) fn repeat(&self, snapshot: &Snapshot, at: usize, out: &mut Vec<u8>) -> bool {
        let last = &self.histograms[at];
        let is_kept = !last.bytes.is_empty() && last.is_current(snapshot, at);
        if is_kept {
            out.extend_from_slice(&last.bytes);
        }
        is_kept
    }

    /// Takes note of how histogram `at` was encoded.
    ///
    /// The bytes are kept from the second time on that a histogram is encoded unchanged: one that changes from page to page
    /// costs no copy. Memory for them is reserved the first time, so that a warm encoder does not allocate.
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

    /// Appends histogram `at`: as it was kept, or else as `encode` writes it.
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
