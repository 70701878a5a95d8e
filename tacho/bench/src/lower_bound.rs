//! A hand-written lower bound: the minimum work per update that lets a reader take a consistent
//! snapshot of all threads.
//!
//! Each thread has two buffers of 64-bit cells. An update enters a critical section, loads the
//! index of the active buffer, adds to cells in that buffer, and leaves the critical section. A
//! histogram update adds to a bucket and a sum, and compares the value with the minimum and maximum
//! so far.
//!
//! There is no reader, there are no handles, and all histogram buckets are allocated up front.

use std::cell::Cell;
use std::ptr;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release, SeqCst};
use std::sync::atomic::{AtomicU64, AtomicUsize, compiler_fence};

/// The number of counters in a buffer.
const SLOTS: usize = 128;
/// The number of buckets at two significant figures: 128 for each of 64 powers of two.
const BUCKETS: usize = 64 << 7;

/// One buffer of a thread's cells.
#[derive(Debug)]
pub struct Buffer {
    slots: [AtomicU64; SLOTS],
    buckets: [AtomicU64; BUCKETS],
    sum: AtomicU64,
    minimum: AtomicU64,
    /// The maximum minus the minimum, plus one. Zero if no value has been recorded.
    width: AtomicU64,
}

struct Cells {
    /// `usize::MAX` inside a critical section, and otherwise the last value read from `EPOCH`.
    state: AtomicUsize,
    buffers: [Buffer; 2],
}

/// The lowest bit is the index of the active buffer. A reader would increment this number to switch
/// buffers.
static EPOCH: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    static CELLS: Cell<*const Cells> = const { Cell::new(ptr::null()) };
}

/// Allocates cells for the calling thread, and runs `work`, which may update them. Returns the sum
/// of all counters and bucket counts.
pub fn with_cells(work: impl FnOnce()) -> u64 {
    // SAFETY: `Cells` consists of atomic integers, for which zero is valid.
    let cells = unsafe { Box::<Cells>::new_zeroed().assume_init() };
    // If `work` panics, the cells are leaked, because `CELLS` still points to them.
    let cells = Box::into_raw(cells);
    CELLS.set(cells);
    work();
    CELLS.set(ptr::null());
    // SAFETY: the pointer comes from `Box::into_raw`, and its only copy has just been cleared.
    let cells = unsafe { Box::from_raw(cells) };
    let counts = cells.buffers.iter().flat_map(|buffer| buffer.slots.iter().chain(&buffer.buckets));
    counts.map(|cell| cell.load(Relaxed)).sum()
}

#[cold]
#[inline(never)]
fn no_cells() -> ! {
    panic!("the thread has no cells")
}

/// Updates the thread's cells inside a critical section.
#[inline(always)]
pub fn in_critical_section(record: impl FnOnce(&Buffer)) {
    // SAFETY: only `with_cells` sets the pointer, and it resets the pointer before it frees the
    // cells.
    let cells = unsafe { CELLS.get().as_ref() }.unwrap_or_else(|| no_cells());
    cells.state.store(usize::MAX, Relaxed);
    compiler_fence(SeqCst);
    let epoch = EPOCH.load(Acquire);
    record(&cells.buffers[epoch & 1]);
    cells.state.store(epoch, Release);
}

/// Updates the thread's cells without a critical section.
#[inline(always)]
pub fn unsynchronized(record: impl FnOnce(&Buffer)) {
    // SAFETY: see `in_critical_section`.
    record(&unsafe { CELLS.get().as_ref() }.unwrap_or_else(|| no_cells()).buffers[0]);
}

/// Returns the index of the bucket for `value`. Values below 256 each have their own bucket. Above
/// that, each power-of-two range has 2^7 buckets.
#[inline(always)]
pub fn bucket_of(value: u64) -> usize {
    let shift = (63 - (value | 255).leading_zeros()) - 7;
    ((shift as usize) << 7) + (value >> shift) as usize
}

#[inline(always)]
fn add_to_cell(cell: &AtomicU64, n: u64) {
    cell.store(cell.load(Relaxed).wrapping_add(n), Relaxed);
}

impl Buffer {
    /// Adds to a counter.
    #[inline(always)]
    pub fn add(&self, slot: usize, n: u64) {
        add_to_cell(&self.slots[slot & (SLOTS - 1)], n);
    }

    /// Adds to the histogram's bucket and sum.
    #[inline(always)]
    pub fn add_value(&self, value: u64) {
        add_to_cell(&self.buckets[bucket_of(value) & (BUCKETS - 1)], 1);
        add_to_cell(&self.sum, value);
    }

    /// Adds to the histogram, and tracks the minimum and maximum.
    #[inline(always)]
    pub fn record(&self, value: u64) {
        self.add_value(value);
        // One comparison tests both ends of the range, because a value below the minimum wraps
        // around to a large number.
        if value.wrapping_sub(self.minimum.load(Relaxed)) >= self.width.load(Relaxed) {
            self.widen(value);
        }
    }

    /// Extends the range from the minimum to the maximum so that it includes `value`.
    #[cold]
    #[inline(never)]
    fn widen(&self, value: u64) {
        let (minimum, width) = (self.minimum.load(Relaxed), self.width.load(Relaxed));
        let (low, high) = match width {
            0 => (value, value),
            _ => (minimum.min(value), (minimum + width - 1).max(value)),
        };
        self.minimum.store(low, Relaxed);
        self.width.store((high - low).saturating_add(1), Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_updates_are_counted() {
        let total = with_cells(|| {
            in_critical_section(|buffer| buffer.add(7, 2));
            in_critical_section(|buffer| {
                for value in [50_000, 3, u64::MAX / 2] {
                    buffer.record(value);
                }
            });
            unsynchronized(|buffer| {
                buffer.add(7, 1);
                assert_eq!(
                    (buffer.minimum.load(Relaxed), buffer.width.load(Relaxed)),
                    (3, u64::MAX / 2 - 2)
                );
            });
        });
        // The counter is at 2 + 1, and the histogram has three values.
        assert_eq!(total, 6);
    }

    #[test]
    fn cells_stay_valid_after_a_panic() {
        let result = std::panic::catch_unwind(|| {
            with_cells(|| {
                unsynchronized(|buffer| buffer.add(0, 5));
                panic!("the workload failed");
            })
        });
        assert!(result.is_err());
        // This would reuse the memory of the cells if they had been freed.
        let _other = std::hint::black_box(vec![u8::MAX; size_of::<Cells>()]);
        unsynchronized(|buffer| assert_eq!(buffer.slots[0].load(Relaxed), 5));
    }
}
