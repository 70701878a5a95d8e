//! The counter deltas and dirty marks of a [bank](super).
//!
//! A *scalar* is a counter or a gauge, and a *line* is a run of [`LINE`] adjacent scalars that
//! share one mark. An update sets the mark, and the cut reads only the marked lines. A *float cell*
//! is a counter whose delta is stored as the bits of an `f64`.

use super::ReadMode;
use crate::floats;
use crate::storage::Cells;
use crate::storage::layout::{LINE, MARK_BYTES, cell_offset, mark_offset};
use crate::sync::Ordering;
use crate::sync::weaken::{Site, is_weak};

/// Adds to a counter in the calling thread's own bank.
#[inline(always)]
pub(crate) fn add(bank: Cells, slot: usize, n: u64) {
    bank.bump(cell_offset(slot), n);
    set_mark(bank, slot);
}

/// Like [`add`], but a signal handler cannot interrupt the addition.
#[cfg(all(target_arch = "x86_64", not(any(tachometer_portable, tachometer_loom))))]
#[inline(always)]
pub(crate) fn add_in_one_instruction(bank: Cells, slot: usize, n: u64) {
    bank.bump_in_one_instruction::<{ cell_offset(0) }>(slot, n);
    set_mark(bank, slot);
}

/// Adds to a counter in a shared bank.
pub(crate) fn add_shared(bank: Cells, slot: usize, n: u64) {
    bank.word(cell_offset(slot)).fetch_add(n, Ordering::Relaxed);
    set_mark(bank, slot);
}

/// Adds to a float cell in the calling thread's own bank.
#[inline(always)]
pub(crate) fn add_float(bank: Cells, slot: usize, value: f64) {
    bank.store(cell_offset(slot), floats::add(bank.read_own(cell_offset(slot)), value));
    set_mark(bank, slot);
}

/// Adds to a float cell in a shared bank.
pub(crate) fn add_float_shared(bank: Cells, slot: usize, value: f64) {
    let add = |bits| Some(floats::add(bits, value));
    // Only a mutation test takes the first branch, to show that the addition must be atomic.
    if is_weak(Site::SharedFloat) {
        bank.store(cell_offset(slot), floats::add(bank.load(cell_offset(slot)), value));
    } else {
        let _ =
            bank.word(cell_offset(slot)).fetch_update(Ordering::Relaxed, Ordering::Relaxed, add);
    }
    set_mark(bank, slot);
}

/// Marks the line of a counter or gauge as changed.
#[inline(always)]
pub(crate) fn set_mark(bank: Cells, slot: usize) {
    if !is_weak(Site::Mark) {
        bank.set_mark(mark_offset(slot));
    }
}

/// Calls `each` with the first slot of each marked line among the first `scalars` slots. Draining
/// also clears the marks.
#[inline]
pub(crate) fn for_each_marked(
    bank: Cells,
    scalars: usize,
    read_mode: ReadMode,
    mut each: impl FnMut(usize),
) {
    // Each step reads one 8-byte word of marks.
    for first in (0..scalars).step_by(LINE * 8 / MARK_BYTES) {
        let marks = read_word(bank, mark_offset(first), read_mode);
        // Put the first line's mark in the lowest byte. Under loom, a word holds only one mark.
        let mut marks = if cfg!(tachometer_loom) { marks } else { u64::from_le(marks) };
        while marks != 0 {
            each(first + marks.trailing_zeros() as usize / 8 * LINE);
            marks &= marks - 1;
        }
    }
}

/// The deltas of the line that begins at the slot `first`.
#[inline]
pub(crate) fn read_line(bank: Cells, first: usize, read_mode: ReadMode) -> [u64; LINE] {
    std::array::from_fn(|at| read_word(bank, cell_offset(first + at), read_mode))
}

#[inline(always)]
fn read_word(bank: Cells, offset: usize, read_mode: ReadMode) -> u64 {
    if read_mode == ReadMode::Drain { bank.take(offset) } else { bank.load(offset) }
}
