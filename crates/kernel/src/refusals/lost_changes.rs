//! Remembers which gauges of a full family would start from a wrong value.
//!
//! A gauge whose increment was refused must not get a series for the matching
//! decrement. Once its refused changes add up to zero, it can start afresh.
//!
//! A flood must take neither a lock nor more memory, so the label values share a fixed number of
//! cells. A cell has the sum of its values' changes, each multiplied by a number from the value's
//! hash, so that the changes of different values do not cancel out. A value that shares its cell
//! with an unsettled one waits until that has settled too, or until it is set.

use super::hash_cells::HashCells;
use crate::sync::Ordering;

/// Marks a cell with a gauge that was set, or has had a handle. Changes are even numbers, so none of
/// them clears this.
const UNKNOWN: u64 = 1;

/// The refused changes of one family.
#[derive(Debug)]
pub struct LostChanges(HashCells);

// Relaxed: a cell guards no other data. A change sees the refused ones that happened before it,
// and the fences of the parent module order a refusal with a creation.
impl LostChanges {
    pub(super) fn new(capacity: usize) -> LostChanges {
        LostChanges(HashCells::new(capacity))
    }

    pub(super) fn clear(&self) {
        self.0.iter().for_each(|cell| cell.store(0, Ordering::Relaxed));
    }

    /// Whether the gauge with `hash` is known to be zero.
    pub fn is_settled(&self, hash: u64) -> bool {
        self.0.cell(hash).load(Ordering::Relaxed) == 0
    }

    /// Records that `amount` was not added to the gauge with `hash`.
    pub fn add(&self, hash: u64, amount: f64) {
        // A fraction is cancelled only by its exact opposite.
        let magnitude = amount.abs();
        let is_whole = magnitude as u64 as f64 == magnitude;
        let size = if is_whole { magnitude as u64 } else { magnitude.to_bits() };
        let change = if amount < 0.0 { size.wrapping_neg() } else { size };
        self.0.cell(hash).fetch_add(change.wrapping_mul(hash | 1) << 1, Ordering::Relaxed);
    }

    /// Records that the gauge with `hash` has a value that no later change can settle.
    pub fn give_up(&self, hash: u64) {
        if self.0.cell(hash).load(Ordering::Relaxed) & UNKNOWN == 0 {
            self.0.cell(hash).fetch_or(UNKNOWN, Ordering::Relaxed);
        }
    }
}
