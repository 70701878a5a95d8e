//! The implementation of [`ArenaPtr`] for loom models. Raw memory cannot be cast to loom's atomics,
//! so each word is a separately constructed `AtomicU64`. Every access is bounds-checked.
//!
//! The methods are documented in the native back end, `native.rs`.

use super::layout::HISTOGRAM_GATE;
use crate::sync::AtomicU64;
use std::any::Any;
use std::cell::{Cell, RefCell};
use std::ops::Range;

thread_local! {
    // Loom runs all threads of a model on one operating system thread.
    /// The values that were passed to [`keep_for_execution`] during this execution.
    static ALLOCATIONS: RefCell<Vec<Box<dyn Any>>> = const { RefCell::new(Vec::new()) };
    /// The buffer that [`ArenaPtr::placeholder`] returns.
    static PLACEHOLDER: Cell<Option<ArenaPtr>> = const { Cell::new(None) };
    /// The gauges that were passed to [`ArenaPtr::set_gauges`], which are the same for every
    /// buffer.
    static GAUGES: Cell<Option<ArenaPtr>> = const { Cell::new(None) };
}

/// Starts a new execution of a model, and frees the memory of the previous execution.
pub(crate) fn begin_execution() {
    ALLOCATIONS.take();
    // The placeholder needs only the words up to and including its last gate.
    PLACEHOLDER.set(ArenaPtr::reserve(HISTOGRAM_GATE + 8));
}

/// Keeps a value until the next execution begins.
pub(crate) fn keep_for_execution<T: 'static>(value: T) -> &'static mut T {
    let pointer = Box::into_raw(Box::new(value));
    // SAFETY: `ALLOCATIONS` never accesses the value, except to drop it when the next execution
    // begins. The returned reference is no longer in use by then.
    unsafe {
        ALLOCATIONS.with_borrow_mut(|all| all.push(Box::from_raw(pointer)));
        &mut *pointer
    }
}

/// A position in an arena, represented by the words from that position to the arena's end.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ArenaPtr(&'static [AtomicU64]);

impl PartialEq for ArenaPtr {
    fn eq(&self, other: &ArenaPtr) -> bool {
        std::ptr::eq(self.0, other.0)
    }
}

impl ArenaPtr {
    pub(crate) fn placeholder() -> ArenaPtr {
        PLACEHOLDER.get().expect("the execution has begun")
    }

    pub(crate) fn reserve(bytes: usize) -> Option<ArenaPtr> {
        Some(ArenaPtr(keep_for_execution(
            (0..bytes / 8).map(|_| AtomicU64::new(0)).collect::<Vec<_>>(),
        )))
    }

    pub(crate) fn place<T: 'static>(self, value: T) -> &'static mut T {
        keep_for_execution(value)
    }

    pub(crate) fn scratch(self, _: usize, len: usize) -> &'static [Cell<u64>] {
        keep_for_execution(vec![Cell::new(0); len])
    }

    pub(crate) fn byte_add(self, offset: usize) -> ArenaPtr {
        ArenaPtr(&self.0[offset / 8..])
    }

    pub(crate) fn word(self, offset: usize) -> &'static AtomicU64 {
        &self.0[offset / 8]
    }

    /// Loads a word, and fails the model if a store races with the load.
    pub(crate) fn load_unsync(self, offset: usize) -> u64 {
        // SAFETY: loom only simulates the load, and reports any race.
        unsafe { self.word(offset).unsync_load() }
    }

    pub(crate) fn try_add_u32(self, offset: usize, n: u32) -> bool {
        let has_capacity = self.load_unsync(offset) < 1 << 31;
        if has_capacity {
            self.add_exclusive(offset, n.into());
        }
        has_capacity
    }

    pub(crate) fn prefetch_for_write<const START: usize>(self, _: usize) {}

    pub(crate) fn load_u32(self, offset: usize) -> u64 {
        self.load(offset)
    }

    pub(crate) fn take_u32(self, offset: usize) -> u64 {
        self.take(offset)
    }

    pub(crate) fn set_mark(self, offset: usize) {
        self.store(offset, 1);
    }

    pub(crate) fn set_gauges(self, gauges: ArenaPtr) {
        GAUGES.set(Some(gauges));
    }

    pub(crate) fn gauges(self) -> ArenaPtr {
        GAUGES.get().expect("the gate is open")
    }

    pub(crate) fn commit(self, _: Range<usize>) -> bool {
        true
    }

    pub(crate) fn unreserve(self, _: usize) {}

    pub(crate) fn prefault(self, _: Range<usize>) {}

    pub(crate) fn populate(self, _: Range<usize>) -> bool {
        true
    }

    pub(crate) fn release_memory(self, _: Range<usize>) {}

    pub(crate) fn exclude_from_forks(self, _: usize) {}

    pub(crate) fn reset(self, _: usize) {}
}
