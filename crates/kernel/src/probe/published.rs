//! A word that is cheaper to write than a gauge, and whose readers still see causes with their effects.

use crate::sync::weaken::{Site, order};
use crate::sync::{AtomicU64, Ordering};

/// A word that is released by each store, and acquired by each load. On x86-64, both are plain moves.
///
/// # Correctness
///
/// - **If a program keeps `a <= b`, and `b` does not fall, a reader that gets `a` first sees `a <= b`.**
///   A store that raised `b` far enough happened before the store of `a` that the reader has acquired.
///   So the reader's load of `b` returns that value or a later one.
/// - **The same holds if `a` is a total in a complete cut, and `b` is read after that cut.** The cut
///   has acquired each update that it contains (claim 2 of the [crate documentation](crate)).
#[derive(Debug, Default)]
pub struct Published(AtomicU64);

impl Published {
    /// Returns the value.
    #[inline(always)]
    pub fn get(&self) -> u64 {
        // Acquire: pairs with `set`.
        self.0.load(Ordering::Acquire)
    }

    /// Replaces the value.
    #[inline(always)]
    pub fn set(&self, value: u64) {
        // Release: pairs with `get`.
        self.0.store(value, order(Site::PublishedStore, Ordering::Release));
    }

    /// Adds to a word that has one writer.
    #[inline(always)]
    pub fn add(&self, amount: u64) {
        // Relaxed: the writer reads its own store.
        self.set(self.0.load(Ordering::Relaxed).wrapping_add(amount));
    }
}
