//! An allocator that counts allocations, tracks the bytes in use, and can run a hook wherever a
//! thread allocates.

use std::alloc::{GlobalAlloc, Layout};
use std::cell::Cell;
use std::sync::atomic::{AtomicUsize, Ordering};
use test_support::counting::CountingAllocator;

static BYTES: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    static HOOK: Cell<Option<&'static dyn Fn()>> = const { Cell::new(None) };
}

pub struct TrackingAllocator;

// SAFETY: `CountingAllocator` does the allocating, and no hook unwinds.
unsafe impl GlobalAlloc for TrackingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // Remove the hook while it runs, so that its own allocations do not call it again.
        if let Some(hook) = HOOK.take() {
            hook();
            HOOK.set(Some(hook));
        }
        BYTES.fetch_add(layout.size(), Ordering::Relaxed);
        // SAFETY: the caller upholds the `GlobalAlloc` contract.
        unsafe { CountingAllocator.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        BYTES.fetch_sub(layout.size(), Ordering::Relaxed);
        // SAFETY: the caller upholds the `GlobalAlloc` contract.
        unsafe { CountingAllocator.dealloc(pointer, layout) }
    }
}

/// The bytes that the process has allocated and not freed.
pub fn heap_bytes() -> usize {
    BYTES.load(Ordering::Relaxed)
}

/// Runs `work`, and calls `hook` before each allocation that `work` makes on this thread. `hook`
/// therefore runs under any locks that `work` holds at that point. It must not panic.
pub fn with_allocation_hook<T>(hook: impl Fn() + 'static, work: impl FnOnce() -> T) -> T {
    HOOK.set(Some(Box::leak(Box::new(hook))));
    let result = work();
    HOOK.set(None);
    result
}
