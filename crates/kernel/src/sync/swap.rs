//! The substitute for `arc_swap::ArcSwap` under loom: a pointer with the orderings that arc-swap
//! promises.
//!
//! Stored values are never freed, so the model can omit the mechanism by which arc-swap keeps a
//! value alive for its readers. Verifying that mechanism is left to arc-swap.

use super::weaken::{Site, order};
use super::{AtomicPtr, Ordering};
use std::sync::Arc;

/// A shared value that can be replaced atomically.
#[derive(Debug)]
pub struct ArcSwap<T>(AtomicPtr<T>);

impl<T> ArcSwap<T> {
    /// Creates a pointer to `first`.
    pub fn new(first: Arc<T>) -> Self {
        ArcSwap(AtomicPtr::new(Arc::into_raw(first).cast_mut()))
    }

    /// Returns the current value.
    pub fn load_full(&self) -> Arc<T> {
        // Acquire: pairs with `store`, so the value is fully initialized.
        let latest = self.0.load(order(Site::Publish, Ordering::Acquire));
        // SAFETY: `new` or `store` got the pointer from `Arc::into_raw`, and that reference is
        // never dropped.
        unsafe {
            Arc::increment_strong_count(latest);
            Arc::from_raw(latest)
        }
    }

    /// Replaces the value.
    pub fn store(&self, next: Arc<T>) {
        // Release: pairs with `load_full`.
        self.0.store(Arc::into_raw(next).cast_mut(), order(Site::Publish, Ordering::Release));
    }
}
