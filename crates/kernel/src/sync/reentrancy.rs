//! Tracks whether the calling thread holds one of the engine's locks.
//!
//! The engine allocates while it holds these locks. If the application's allocator records a
//! metric, it re-enters the engine on the same thread, and must not wait for a lock that the thread
//! already holds. Registering a metric takes such locks, so a metric's handle first calls
//! [`Busy::begin`], and does not register while the thread is busy.
//!
//! `fork` [waits](super::fork_gate) until no other thread is busy.

use super::forking;
use std::marker::PhantomData;
use std::ops::{Deref, DerefMut};
use std::sync::{Mutex, MutexGuard, PoisonError, TryLockError};

/// A guard that marks the calling thread as running the engine's internal code.
#[derive(Debug)]
pub struct Busy {
    not_send: PhantomData<MutexGuard<'static, ()>>,
}

impl Busy {
    /// Marks the thread as busy. Returns `None` if it already is.
    pub fn begin() -> Option<Busy> {
        (!forking::has_entered()).then(Busy::enter)
    }

    /// Marks the thread as busy, even if it already is.
    pub fn enter() -> Busy {
        forking::enter();
        Busy { not_send: PhantomData }
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        forking::leave();
    }
}

/// A mutex guard that also marks the calling thread as [`Busy`].
#[derive(Debug)]
pub struct BusyMutexGuard<'a, T> {
    // Declared first so that it is dropped first, which keeps the thread busy for as long as it
    // holds the lock.
    guard: MutexGuard<'a, T>,
    _busy: Busy,
}

/// Locks `mutex`. Poisoning is ignored, because every holder keeps the value valid at each step,
/// and so cannot break it by panicking.
pub fn lock<T>(mutex: &Mutex<T>) -> BusyMutexGuard<'_, T> {
    let busy = Busy::enter();
    BusyMutexGuard { guard: mutex.lock().unwrap_or_else(PoisonError::into_inner), _busy: busy }
}

/// Like [`lock`], but returns `None` if `mutex` is locked.
pub(super) fn try_lock<T>(mutex: &Mutex<T>) -> Option<BusyMutexGuard<'_, T>> {
    let busy = Busy::enter();
    let guard = match mutex.try_lock() {
        Ok(guard) => guard,
        Err(TryLockError::Poisoned(error)) => error.into_inner(),
        Err(TryLockError::WouldBlock) => return None,
    };
    Some(BusyMutexGuard { guard, _busy: busy })
}

impl<T> Deref for BusyMutexGuard<'_, T> {
    type Target = T;
    fn deref(&self) -> &T {
        &self.guard
    }
}

impl<T> DerefMut for BusyMutexGuard<'_, T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.guard
    }
}
