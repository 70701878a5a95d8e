//! Publishes the latest snapshot: readers load it without a lock, and can wait for the next one.
//!
//! Publishing swaps a pointer with release ordering, so a reader sees the whole snapshot.
//! `ArcSwap` keeps the old snapshot alive until its last reader drops it.

use crate::platform::thread::HAS_THREADS;
use crate::platform::time::Instant;
use crate::sync::weaken::{Site, is_weakened};
use crate::sync::{ArcSwap, Condvar, Mutex};
use std::sync::{Arc, PoisonError};
use std::time::Duration;

/// The latest value, and a condition variable for threads that wait for the next.
#[derive(Debug)]
pub struct Publisher<T> {
    latest: ArcSwap<T>,
    wait_lock: Mutex<()>,
    published: Condvar,
}

impl<T> Publisher<T> {
    /// Starts with the value `first`.
    pub fn new(first: Arc<T>) -> Self {
        Publisher {
            latest: ArcSwap::new(first),
            wait_lock: Mutex::new(()),
            published: Condvar::new(),
        }
    }

    /// Returns the most recently published value.
    pub fn latest(&self) -> Arc<T> {
        self.latest.load_full()
    }

    /// Swaps `next` in and wakes all waiting threads.
    pub fn publish(&self, next: Arc<T>) {
        self.latest.store(next);
        // Take the lock, so that a waiter that has checked the value but is not yet waiting is
        // still notified. Only a mutation test weakens (skips) this step.
        if !is_weakened(Site::WakeLock) {
            drop(self.wait_lock.lock().unwrap_or_else(PoisonError::into_inner));
        }
        self.published.notify_all();
    }

    /// Waits for a published value that satisfies `condition`, starting with the latest one.
    /// Returns `None` if `timeout` elapses first. On a target without threads, only the latest
    /// value is checked, because nothing could publish another during the wait.
    pub fn wait(&self, timeout: Duration, mut condition: impl FnMut(&T) -> bool) -> Option<Arc<T>> {
        let deadline = Instant::now().checked_add(timeout);
        loop {
            let latest = self.latest();
            // The lock is not held here, because the condition may be slow or may call `publish`.
            if condition(&latest) {
                return Some(latest);
            }
            let mut guard = self.wait_lock.lock().unwrap_or_else(PoisonError::into_inner);
            loop {
                let remaining =
                    deadline.map_or(timeout, |end| end.saturating_duration_since(Instant::now()));
                if remaining.is_zero() || !HAS_THREADS {
                    return None;
                }
                // Check for a new value before waiting. A value may have been published while this
                // thread did not hold the lock, and its notification would then have been missed.
                if !Arc::ptr_eq(&self.latest(), &latest) {
                    break;
                }
                let result = self.published.wait_timeout(guard, remaining);
                (guard, _) = result.unwrap_or_else(PoisonError::into_inner);
            }
        }
    }
}
