//! Remembers which gauges of a full family would start from a wrong value.
//!
//! A gauge whose increment was [refused](super::overflow) must not get a series for the matching
//! decrement. Once its refused changes add up to zero, it can start afresh.
//!
//! A flood must take neither a lock nor more memory, so the label values share a fixed number of
//! cells. A cell has the sum of its values' changes, each multiplied by a number from the value's
//! hash, so that the changes of different values do not cancel out. A value that shares its cell
//! with an unsettled one waits until that has settled too, or until it is set.

use std::sync::atomic::{AtomicU64, Ordering};

/// Marks a cell with a gauge that was set, or has had a handle. Changes are even numbers, so none of
/// them clears this.
const UNKNOWN: u64 = 1;

#[derive(Debug)]
pub(super) struct LostChanges(Box<[AtomicU64]>);

// Relaxed: a cell guards no other data. A change sees the refused ones that happened before it.
impl LostChanges {
    /// Returns two cells for each of a family's `members`, and at least 8,192.
    pub(super) fn for_members(members: usize) -> LostChanges {
        LostChanges((0..(2 * members).max(8_192)).map(|_| AtomicU64::new(0)).collect())
    }

    pub(super) fn clear(&self) {
        self.0.iter().for_each(|cell| cell.store(0, Ordering::Relaxed));
    }

    fn cell(&self, hash: u64) -> &AtomicU64 {
        &self.0[hash as usize % self.0.len()]
    }

    /// Whether the gauge with `hash` is known to be zero.
    pub(super) fn is_settled(&self, hash: u64) -> bool {
        self.cell(hash).load(Ordering::Relaxed) == 0
    }

    pub(super) fn add(&self, hash: u64, amount: f64) {
        // A fraction is cancelled only by its exact opposite.
        let magnitude = amount.abs();
        let is_whole = magnitude as u64 as f64 == magnitude;
        let size = if is_whole { magnitude as u64 } else { magnitude.to_bits() };
        let change = if amount < 0.0 { size.wrapping_neg() } else { size };
        self.cell(hash).fetch_add(change.wrapping_mul(hash | 1) << 1, Ordering::Relaxed);
    }

    /// Records that the gauge with `hash` has a value that no later change can settle.
    pub(super) fn give_up(&self, hash: u64) {
        if self.cell(hash).load(Ordering::Relaxed) & UNKNOWN == 0 {
            self.cell(hash).fetch_or(UNKNOWN, Ordering::Relaxed);
        }
    }
}
