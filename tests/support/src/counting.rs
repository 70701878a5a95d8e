//! An allocator that counts each thread's allocations. A binary installs it with `#[global_allocator]`.
//!
//! The count is a plain thread-local cell, so that what allocates is measured about a nanosecond too slow, and what does not is
//! measured as it is.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

thread_local! {
    static ALLOCATIONS: Cell<u64> = const { Cell::new(0) };
}

/// The system's allocator, with the count.
pub struct Counting;

fn count_one() {
    // It is const-initialized and has no destructor, so it can be used at any time of a thread's life.
    ALLOCATIONS.set(ALLOCATIONS.get() + 1);
}

// SAFETY: hands everything to the system's allocator, as it came.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count_one();
        // SAFETY: the caller's promises are passed on.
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

/// How often this thread has allocated or reallocated so far.
pub fn count() -> u64 {
    ALLOCATIONS.get()
}

/// How often `work` allocates on this thread.
///
/// # Panics
/// Panics if [`Counting`] is not the global allocator, because the result would always be zero.
pub fn allocations(work: impl FnOnce()) -> u64 {
    drop(std::hint::black_box(Box::new(0)));
    assert!(count() > 0, "`Counting` is not the global allocator");
    let before = count();
    work();
    count() - before
}
