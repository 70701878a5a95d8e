//! A fixed number of words, which the label values that a full family has refused share by hash.

use crate::sync::AtomicU64;

const MIN_CELLS: usize = if cfg!(tachometer_loom) { 1 } else { 8_192 };

#[derive(Debug)]
pub(super) struct HashCells(Box<[AtomicU64]>);

impl HashCells {
    /// Returns enough cells for about `capacity` label values, all zero.
    pub(super) fn new(capacity: usize) -> HashCells {
        HashCells((0..(2 * capacity).max(MIN_CELLS)).map(|_| AtomicU64::new(0)).collect())
    }

    pub(super) fn cell(&self, hash: u64) -> &AtomicU64 {
        &self.0[hash as usize % self.0.len()]
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &AtomicU64> {
        self.0.iter()
    }
}
