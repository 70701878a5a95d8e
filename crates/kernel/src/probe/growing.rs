//! A value, such as a ring, that its one writer can replace with a larger one a few times.

use crate::sync::weaken::{Site, order};
use crate::sync::{AtomicUsize, Ordering};
use std::sync::OnceLock;

/// Up to `N` successive values. The earlier ones stay, because a reader may still be using them.
///
/// # Correctness
///
/// **A reader gets a complete value, and none that was replaced before the read began.** The writer
/// fills a place before it releases its position, and never changes the place again. Positions only rise.
#[derive(Debug)]
#[repr(C)]
pub struct Growing<T, const N: usize> {
    /// The position of the newest value, or `usize::MAX` before the first.
    newest: AtomicUsize,
    values: [OnceLock<T>; N],
}

impl<T, const N: usize> Default for Growing<T, N> {
    fn default() -> Self {
        Growing { newest: AtomicUsize::new(usize::MAX), values: [const { OnceLock::new() }; N] }
    }
}

impl<T, const N: usize> Growing<T, N> {
    /// Returns the newest value.
    #[inline(always)]
    pub fn get(&self) -> Option<&T> {
        // Acquire: pairs with `grow`.
        self.values.get(self.newest.load(Ordering::Acquire))?.get()
    }

    /// Returns `true` if there is no value yet.
    #[inline(always)]
    pub fn is_empty(&self) -> bool {
        // Relaxed: no value is read.
        self.newest.load(Ordering::Relaxed) == usize::MAX
    }

    /// Adds the value that `create` returns for the next position, unless there are `N` already.
    pub fn grow(&self, create: impl FnOnce(usize) -> T) -> Option<&T> {
        // Relaxed: the writer reads its own store.
        let position = self.newest.load(Ordering::Relaxed).wrapping_add(1);
        let value = self.values.get(position)?.get_or_init(|| create(position));
        // Release: pairs with `get`.
        self.newest.store(position, order(Site::GrowingPublish, Ordering::Release));
        Some(value)
    }
}
