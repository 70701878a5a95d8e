//! Which scalars were recorded in, where there are so many that a cut should not read them all.
//!
//! Each cut reads the first [`NEAR_SCALARS`](crate::limits::NEAR_SCALARS). A record in a later one also sets the *mark* of the cache line that its
//! cell stands in, in the same bank. A complete cut takes the marks of the bank that stands still, and of those scalars reads only
//! the lines that had one.
//!
//! A line without a mark is as the last complete cut of this bank read it: whoever wrote the line since did so in an entry
//! that ended before the bank stood still, and set the mark in the same entry, after the cut had taken it: that is what the flip
//! between the two publishes. So is it with a histogram's extremes, which tell the cut the same of their histogram.

use super::arena::{Arena, Cells};
use super::entry::Bank;
use super::layout::{MARK_BYTES, is_near, mark, mark_of};
use crate::sync::weaken::{Site, is_weak};
use crate::sync::{Ordering, bump};

/// Marks in a word of eight bytes, by which they are read.
pub(crate) const MARKS_A_WORD: usize = 8 / MARK_BYTES;

/// Adds to a scalar in the calling thread's own `cells`, inside its entry.
///
/// # Safety
/// The [contract of slots](crate::shard#safety) holds.
#[inline(always)]
pub unsafe fn add_own(cells: Cells, bank: Bank, slot: usize, n: u64) {
    bump(cells.cell(slot + bank), n);
    set(cells, bank, slot);
}

/// Sets the mark of `slot`, if it has one.
#[inline(always)]
pub(crate) fn set(cells: Cells, bank: Bank, slot: usize) {
    if !is_near(slot) && !is_weak(Site::Mark) {
        // Relaxed: published to the cut with the cell, by the end of the caller's entry.
        cells.set_mark(bank + mark_of(slot));
    }
}

/// Moves the marks of `bank`, which stands still, to `into`, by words.
pub(crate) fn take(arena: &Arena, bank: Bank, into: &mut [u64]) {
    let (first, words) = (bank + mark(0), arena.extent().marks().div_ceil(MARKS_A_WORD));
    for (word, into) in into.iter_mut().take(words).enumerate() {
        let at = first + 8 * word;
        // SAFETY: the bank stands still.
        let seen = unsafe { arena.cells.read(at) };
        if seen != 0 {
            *into |= seen;
            // Relaxed: released to the writers by the next flip (`Domain::flip`), acquired by `entry::enter`.
            arena.cells.cell(at).store(0, Ordering::Relaxed);
        }
    }
}
