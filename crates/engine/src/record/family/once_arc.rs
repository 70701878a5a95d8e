//! A cell that is set once to an `Arc`, and read with one load.

use std::marker::PhantomData;
use std::mem;
use std::ptr::null_mut;
use std::sync::Arc;
use std::sync::atomic::{AtomicPtr, Ordering};

/// Like `OnceBox<Arc<T>>`, without the box and the extra load through it.
pub(super) struct OnceArc<T> {
    /// Null, or an owned result of `Arc::into_raw`. Once set, it changes only with exclusive access.
    pointer: AtomicPtr<T>,
    owns: PhantomData<Arc<T>>,
}

impl<T> OnceArc<T> {
    pub(super) const fn new() -> Self {
        OnceArc { pointer: AtomicPtr::new(null_mut()), owns: PhantomData }
    }

    #[inline(always)]
    pub(super) fn get(&self) -> Option<&T> {
        // SAFETY: the cell keeps its reference for as long as it is borrowed. Acquire: pairs with
        // the release in `get_or_set`.
        unsafe { self.pointer.load(Ordering::Acquire).as_ref() }
    }

    /// Returns a new reference to the value, if the cell is set.
    pub(super) fn to_arc(&self) -> Option<Arc<T>> {
        let pointer = self.pointer.load(Ordering::Acquire);
        // SAFETY: as in `get`. The `Arc` that is rebuilt from the pointer is not dropped.
        let borrow = || mem::ManuallyDrop::new(unsafe { Arc::from_raw(pointer) });
        (!pointer.is_null()).then(|| Arc::clone(&borrow()))
    }

    /// Sets the cell to `value` unless it is already set, and returns its contents.
    pub(super) fn get_or_set(&self, value: Arc<T>) -> &T {
        let (new, cell) = (Arc::into_raw(value).cast_mut(), &self.pointer);
        if cell.compare_exchange(null_mut(), new, Ordering::Release, Ordering::Relaxed).is_err() {
            // SAFETY: from `into_raw` above, and not stored.
            drop(unsafe { Arc::from_raw(new) });
        }
        self.get().expect("the cell is set")
    }

    /// Moves the value to `target`, and returns `false` if there is none. A value that `target`
    /// already has is leaked, because a `const fn` cannot drop it.
    pub(super) const fn move_to(&mut self, target: &mut Self) -> bool {
        let pointer = mem::replace(&mut self.pointer, AtomicPtr::new(null_mut())).into_inner();
        if !pointer.is_null() {
            target.pointer = AtomicPtr::new(pointer);
        }
        !pointer.is_null()
    }
}

impl<T> Drop for OnceArc<T> {
    fn drop(&mut self) {
        let pointer = *self.pointer.get_mut();
        if !pointer.is_null() {
            // SAFETY: the cell owns this reference, and is not used again.
            drop(unsafe { Arc::from_raw(pointer) });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cell_owns_one_reference_to_its_first_value() {
        let (first, second) = (Arc::new(1), Arc::new(2));
        let (mut cell, mut target) = (OnceArc::new(), OnceArc::new());
        assert!(cell.get().is_none() && cell.to_arc().is_none());
        assert_eq!([&first, &second].map(|value| *cell.get_or_set(value.clone())), [1, 1]);
        assert_eq!([cell.move_to(&mut target), cell.move_to(&mut target)], [true, false]);
        assert_eq!((cell.get(), target.to_arc()), (None, Some(first.clone())));
        assert_eq!([&first, &second].map(Arc::strong_count), [2, 1]);
        drop((cell, target));
        assert_eq!(Arc::strong_count(&first), 1);
    }
}
