//! Locks that ignore poisoning.
//!
//! A panic in an application's callback, or on one of tachometer's threads, must not spread to the
//! other threads that use the same lock. Data behind these locks must therefore be valid wherever
//! a panic can occur.

use std::cell::Cell;
use std::sync::{self, PoisonError, TryLockError};
pub use std::sync::{MutexGuard, RwLockReadGuard, RwLockWriteGuard};
use std::time::Duration;
pub use tachometer_kernel::sync::fork_lock::ForkLock;
pub use tachometer_kernel::sync::reentrancy::Busy;

thread_local! {
    static LOCKS_TAKEN: Cell<u64> = const { Cell::new(0) };
}

#[inline]
fn count_lock() {
    if cfg!(debug_assertions) {
        LOCKS_TAKEN.set(LOCKS_TAKEN.get() + 1);
    }
}

/// Returns how often this thread has taken one of these locks, so that a test can show that some
/// code takes none. Only a build with debug assertions counts them.
pub fn locks_taken() -> u64 {
    LOCKS_TAKEN.get()
}

/// A [`std::sync::Mutex`] that ignores poisoning.
#[derive(Debug, Default)]
pub struct Mutex<T: ?Sized>(sync::Mutex<T>);

impl<T> Mutex<T> {
    /// Creates an unlocked mutex.
    pub const fn new(value: T) -> Self {
        Mutex(sync::Mutex::new(value))
    }

    /// Consumes the mutex and returns its value.
    pub fn into_inner(self) -> T {
        self.0.into_inner().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T: ?Sized> Mutex<T> {
    /// Blocks until the mutex is acquired.
    pub fn lock(&self) -> MutexGuard<'_, T> {
        count_lock();
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Acquires the mutex, or returns `None` if it is locked.
    pub fn try_lock(&self) -> Option<MutexGuard<'_, T>> {
        count_lock();
        match self.0.try_lock() {
            Ok(guard) => Some(guard),
            Err(TryLockError::Poisoned(error)) => Some(error.into_inner()),
            Err(TryLockError::WouldBlock) => None,
        }
    }

    /// Returns the value without locking.
    pub fn get_mut(&mut self) -> &mut T {
        self.0.get_mut().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A [`std::sync::RwLock`] that ignores poisoning.
#[derive(Debug, Default)]
pub struct RwLock<T>(sync::RwLock<T>);

impl<T> RwLock<T> {
    /// Creates an unlocked lock.
    pub const fn new(value: T) -> Self {
        RwLock(sync::RwLock::new(value))
    }

    /// Blocks until shared access is acquired.
    pub fn read(&self) -> RwLockReadGuard<'_, T> {
        count_lock();
        self.0.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Blocks until exclusive access is acquired.
    pub fn write(&self) -> RwLockWriteGuard<'_, T> {
        count_lock();
        self.0.write().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A [`std::sync::Condvar`] that ignores poisoning.
#[derive(Debug, Default)]
pub struct Condvar(sync::Condvar);

impl Condvar {
    /// Creates a condition variable.
    pub const fn new() -> Self {
        Condvar(sync::Condvar::new())
    }

    /// Wakes one waiting thread.
    pub fn notify_one(&self) {
        self.0.notify_one();
    }

    /// Wakes all waiting threads.
    pub fn notify_all(&self) {
        self.0.notify_all();
    }

    /// Blocks until notified. May wake spuriously.
    pub fn wait<'a, T>(&self, guard: MutexGuard<'a, T>) -> MutexGuard<'a, T> {
        self.0.wait(guard).unwrap_or_else(PoisonError::into_inner)
    }

    /// Blocks while `condition` returns `true`.
    pub fn wait_while<'a, T>(
        &self,
        guard: MutexGuard<'a, T>,
        condition: impl FnMut(&mut T) -> bool,
    ) -> MutexGuard<'a, T> {
        self.0.wait_while(guard, condition).unwrap_or_else(PoisonError::into_inner)
    }

    /// Blocks until notified, for at most `timeout`. May wake spuriously.
    pub fn wait_timeout<'a, T>(
        &self,
        guard: MutexGuard<'a, T>,
        timeout: Duration,
    ) -> MutexGuard<'a, T> {
        self.0.wait_timeout(guard, timeout).unwrap_or_else(PoisonError::into_inner).0
    }

    /// Blocks while `condition` returns `true`, for at most `timeout`.
    pub fn wait_timeout_while<'a, T>(
        &self,
        guard: MutexGuard<'a, T>,
        timeout: Duration,
        condition: impl FnMut(&mut T) -> bool,
    ) -> MutexGuard<'a, T> {
        let result = self.0.wait_timeout_while(guard, timeout, condition);
        result.unwrap_or_else(PoisonError::into_inner).0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn locks_stay_usable_after_a_panic() {
        let (mutex, lock) = (Mutex::new(0), RwLock::new(0));
        let result = std::panic::catch_unwind(|| {
            let (mut first, mut second) = (mutex.lock(), lock.write());
            (*first, *second) = (1, 2);
            panic!("while holding both locks");
        });
        assert!(result.is_err());
        assert_eq!(mutex.try_lock().as_deref(), Some(&1));
        assert_eq!(*Condvar::new().wait_timeout(mutex.lock(), Duration::ZERO), 1);
        assert_eq!(*lock.read(), 2);
    }
}
