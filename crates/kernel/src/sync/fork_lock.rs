//! A mutex that `fork` can hold: for the few process-wide tables of set-up and aggregation, never for a record.
//!
//! `pthread_atfork` handlers take it before the fork and release it after, in the parent and in the child, so that a
//! child never inherits a lock whose holder does not exist there.

use super::held::{Held, lock};
use std::cell::UnsafeCell;
use std::sync::Mutex;

/// What `fork` does with a lock, whatever that guards.
pub trait AcrossForks: Sync {
    /// Locks and keeps the guard until [`AcrossForks::let_go`] by the same thread.
    fn hold(&'static self);

    /// Releases what [`AcrossForks::hold`] took.
    fn let_go(&'static self);
}

/// See the module.
#[derive(Debug)]
pub struct ForkLock<T: 'static> {
    inner: Mutex<T>,
    held: UnsafeCell<Option<Held<'static, T>>>,
}

// SAFETY: `held` is touched by `hold` and `let_go` alone, both while the forking thread holds `inner`.
unsafe impl<T: Send> Sync for ForkLock<T> {}

impl<T> ForkLock<T> {
    /// Not locked.
    pub const fn new(value: T) -> Self {
        ForkLock { inner: Mutex::new(value), held: UnsafeCell::new(None) }
    }

    /// Locks.
    pub fn lock(&self) -> Held<'_, T> {
        lock(&self.inner)
    }
}

impl<T: Send> AcrossForks for ForkLock<T> {
    fn hold(&'static self) {
        let guard = self.lock();
        // SAFETY: we hold the lock, so access is exclusive.
        unsafe { *self.held.get() = Some(guard) };
    }

    fn let_go(&'static self) {
        // SAFETY: the calling thread holds the lock since `hold`.
        drop(unsafe { (*self.held.get()).take() });
    }
}
