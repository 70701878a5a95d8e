//! A mutex that a forked child never inherits in a locked state.

use super::reentrancy::{BusyMutexGuard, lock, try_lock};
use std::sync::Mutex;

/// A mutex whose holder is [busy](super::reentrancy), so that `fork` waits for it. The holder must
/// not run application code, which could block. Poisoning is ignored.
#[derive(Debug, Default)]
pub struct ForkLock<T>(Mutex<T>);

impl<T> ForkLock<T> {
    /// Creates an unlocked mutex.
    pub const fn new(value: T) -> Self {
        ForkLock(Mutex::new(value))
    }

    /// Takes the lock.
    pub fn lock(&self) -> BusyMutexGuard<'_, T> {
        lock(&self.0)
    }

    /// Takes the lock, or returns `None` if it is held.
    pub fn try_lock(&self) -> Option<BusyMutexGuard<'_, T>> {
        try_lock(&self.0)
    }
}
