//! A mutex that is held across `fork`. It guards the few process-wide tables that registration and
//! aggregation use. Updates never take it.
//!
//! A `pthread_atfork` handler takes the mutex before the fork, and other handlers release it
//! afterwards in the parent and in the child. Otherwise the child could inherit a mutex that is
//! locked by a thread that does not exist in the child.

use super::reentrancy::{BusyMutexGuard, lock};
use std::cell::UnsafeCell;
use std::sync::Mutex;

/// The operations that the fork handlers need on a lock, independent of the type that it guards.
pub trait AcrossForks: Sync {
    /// Takes the lock and keeps it until the same thread calls [`AcrossForks::unlock`].
    fn hold(&'static self);

    /// Releases the lock that [`AcrossForks::hold`] took.
    ///
    /// # Safety
    ///
    /// The calling thread must hold the lock through a call to [`AcrossForks::hold`]. In a forked
    /// child, the only thread counts as the thread that forked.
    unsafe fn unlock(&'static self);
}

/// A mutex that the fork handlers can hold.
#[derive(Debug)]
pub struct ForkLock<T: 'static> {
    inner: Mutex<T>,
    /// The guard of `inner`, between the calls to `hold` and `unlock`.
    fork_guard: UnsafeCell<Option<BusyMutexGuard<'static, T>>>,
}

// SAFETY: `fork_guard` is accessed only by `hold` and `unlock`, both while the forking thread holds
// `inner`.
unsafe impl<T: Send> Sync for ForkLock<T> {}

impl<T> ForkLock<T> {
    /// Creates an unlocked mutex.
    pub const fn new(value: T) -> Self {
        ForkLock { inner: Mutex::new(value), fork_guard: UnsafeCell::new(None) }
    }

    /// Takes the lock.
    pub fn lock(&self) -> BusyMutexGuard<'_, T> {
        lock(&self.inner)
    }
}

impl<T: Send> AcrossForks for ForkLock<T> {
    fn hold(&'static self) {
        let guard = self.lock();
        // SAFETY: we hold the lock, so access is exclusive.
        unsafe { *self.fork_guard.get() = Some(guard) };
    }

    unsafe fn unlock(&'static self) {
        // SAFETY: the caller holds the lock, so access is exclusive.
        drop(unsafe { (*self.fork_guard.get()).take() });
    }
}
