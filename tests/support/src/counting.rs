//! An allocator that counts each thread's allocations. A binary installs it with
//! `#[global_allocator]`.
//!
//! The count is a plain thread-local cell. It adds about a nanosecond to each allocation, and
//! nothing to code that does not allocate.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

thread_local! {
    static ALLOCATIONS: Cell<u64> = const { Cell::new(0) };
}

/// The system allocator, with a per-thread count.
pub struct CountingAllocator;

fn count_one() {
    // The cell is const-initialized and has no destructor, so it is usable even during thread exit.
    ALLOCATIONS.set(ALLOCATIONS.get() + 1);
}

// SAFETY: every call is forwarded unchanged to the system allocator.
unsafe impl GlobalAlloc for CountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count_one();
        // SAFETY: the caller upholds the same contract.
        unsafe { System.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        count_one();
        // SAFETY: as above.
        unsafe { System.alloc_zeroed(layout) }
    }

    unsafe fn realloc(&self, pointer: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        count_one();
        // SAFETY: as above.
        unsafe { System.realloc(pointer, layout, size) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        // SAFETY: as above.
        unsafe { System.dealloc(pointer, layout) }
    }
}

/// Returns the number of allocations and reallocations on this thread so far.
pub fn count() -> u64 {
    ALLOCATIONS.get()
}

/// Returns the number of allocations that `work` makes on this thread.
///
/// # Panics
/// Panics if [`CountingAllocator`] is not the global allocator, because the result would always be
/// zero.
pub fn allocations(work: impl FnOnce()) -> u64 {
    // Allocate once, so that the count cannot be zero if the allocator is installed.
    drop(std::hint::black_box(Box::new(0)));
    assert!(count() > 0, "`CountingAllocator` is not the global allocator");
    let before = count();
    work();
    count() - before
}
