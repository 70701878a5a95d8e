//! The counter deltas and dirty marks of a [buffer](super).
//!
//! The scalars (counters and gauges) in one cache line share a mark. An update sets the mark, and
//! the cut reads only the marked lines. A *float cell* is a counter whose delta is stored as the
//! bits of an `f64`.

use super::ReadMode;
use crate::floats;
use crate::storage::ArenaPtr;
use crate::storage::layout::{MARK_BYTES, SLOTS_PER_LINE, cell_offset, mark_offset};
use crate::sync::Ordering;
use crate::sync::weaken::{Site, is_weakened};
use std::ops::Range;

/// Adds to a counter in the calling thread's own buffer.
#[inline(always)]
pub(crate) fn add(buffer: ArenaPtr, slot: usize, n: u64) {
    buffer.add_exclusive(cell_offset(slot), n);
    set_mark(buffer, slot);
}

/// Like [`add`], but a signal handler cannot interrupt the addition.
#[cfg(all(target_arch = "x86_64", not(any(tachometer_portable, tachometer_loom))))]
#[inline(always)]
pub(crate) fn add_in_one_instruction(buffer: ArenaPtr, slot: usize, n: u64) {
    buffer.add_in_one_instruction::<{ cell_offset(0) }>(slot, n);
    set_mark(buffer, slot);
}

/// Prefetches what an addition to a shared buffer writes.
#[inline(always)]
pub(crate) fn prefetch_shared(buffer: ArenaPtr, slot: usize) {
    buffer.prefetch_for_write::<0>(cell_offset(slot));
    buffer.prefetch_for_write::<0>(mark_offset(slot));
}

/// Adds to a counter in a shared buffer.
#[inline]
pub(crate) fn add_shared(buffer: ArenaPtr, slot: usize, n: u64) {
    buffer.word(cell_offset(slot)).fetch_add(n, Ordering::Relaxed);
    set_mark(buffer, slot);
}

/// Adds to a float cell in the calling thread's own buffer.
#[inline(always)]
pub(crate) fn add_float(buffer: ArenaPtr, slot: usize, value: f64) {
    buffer.store(cell_offset(slot), floats::add(buffer.load_unsync(cell_offset(slot)), value));
    set_mark(buffer, slot);
}

/// Adds to a float cell in a shared buffer.
#[inline]
pub(crate) fn add_float_shared(buffer: ArenaPtr, slot: usize, value: f64) {
    let add = |bits| Some(floats::add(bits, value));
    // Only a mutation test takes the first branch, to show that the addition must be atomic.
    if is_weakened(Site::SharedFloat) {
        buffer.store(cell_offset(slot), floats::add(buffer.load(cell_offset(slot)), value));
    } else {
        let _ =
            buffer.word(cell_offset(slot)).fetch_update(Ordering::Relaxed, Ordering::Relaxed, add);
    }
    set_mark(buffer, slot);
}

/// Marks the line of a counter or gauge as changed.
#[inline(always)]
pub(crate) fn set_mark(buffer: ArenaPtr, slot: usize) {
    if !is_weakened(Site::Mark) {
        buffer.set_mark(mark_offset(slot));
    }
}

/// Makes the marks of `slots` resident.
pub(crate) fn prefault_marks(buffer: ArenaPtr, slots: Range<usize>) {
    if slots.is_empty() {
        return;
    }
    // Marks are single bytes, so round their range to whole words.
    buffer.prefault(mark_offset(slots.start) / 8 * 8..mark_offset(slots.end - 1) / 8 * 8 + 8);
}

/// Calls `each` with the first slot of each marked line among the first `scalars` slots. Draining
/// also clears the marks.
#[inline]
pub(crate) fn for_each_marked(
    buffer: ArenaPtr,
    scalars: usize,
    read_mode: ReadMode,
    mut each: impl FnMut(usize),
) {
    // Each step reads one 8-byte word of marks.
    for first_slot in (0..scalars).step_by(SLOTS_PER_LINE * 8 / MARK_BYTES) {
        let marks = read_mode.read(buffer, mark_offset(first_slot));
        // Put the first line's mark in the lowest byte. Under loom, a word holds only one mark.
        let mut marks = if cfg!(tachometer_loom) { marks } else { u64::from_le(marks) };
        while marks != 0 {
            each(first_slot + marks.trailing_zeros() as usize / 8 * SLOTS_PER_LINE);
            marks &= marks - 1;
        }
    }
}
