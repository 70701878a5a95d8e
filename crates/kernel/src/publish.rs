//! Publishes the latest snapshot: readers load it without a lock, and can wait for the next one.
//!
//! The swap releases everything that made the snapshot to the threads that load it; arc-swap keeps the old one alive until its
//! last reader drops it.

use crate::platform::thread::HAS_THREADS;
use crate::platform::time::Instant;
use crate::sync::weaken::{Site, is_weak};
use crate::sync::{ArcSwap, Condvar, Mutex};
use std::sync::{Arc, PoisonError};
use std::time::Duration;

/// The latest value, and a condition variable for threads that wait for the next.
#[derive(Debug)]
pub struct Publisher<T> {
    latest: ArcSwap<T>,
    bell: Mutex<()>,
    rung: Condvar,
}

impl<T> Publisher<T> {
    /// Starts with the value `first`.
    pub fn new(first: Arc<T>) -> Self {
        Publisher { latest: ArcSwap::new(first), bell: Mutex::new(()), rung: Condvar::new() }
    }

    /// Returns the most recently published value.
    pub fn latest(&self) -> Arc<T> {
        self.latest.load_full()
    }

    /// Swaps `next` in and wakes all waiting threads.
    pub fn publish(&self, next: Arc<T>) {
        self.latest.store(next);
        // Through the lock, so that a waiter between its look and its sleep does not miss the bell.
        if !is_weak(Site::Bell) {
            drop(self.bell.lock().unwrap_or_else(PoisonError::into_inner));
        }
        self.rung.notify_all();
    }

    /// Waits for a published value that satisfies `condition`, starting with the latest one.
    /// Returns `None` if `limit` elapses first, or if there are no other threads to publish one.
    pub fn wait(&self, limit: Duration, mut condition: impl FnMut(&T) -> bool) -> Option<Arc<T>> {
        let deadline = Instant::now().checked_add(limit);
        loop {
            let latest = self.latest();
            // Without the lock: the caller's condition may be slow, or publish itself.
            if condition(&latest) {
                return Some(latest);
            }
            let mut bell = self.bell.lock().unwrap_or_else(PoisonError::into_inner);
            loop {
                let left =
                    deadline.map_or(limit, |at| at.saturating_duration_since(Instant::now()));
                if left.is_zero() || !HAS_THREADS {
                    return None;
                }
                // Check again: a value published since the last check sent its notification before
                // we took the lock.
                if !Arc::ptr_eq(&self.latest(), &latest) {
                    break;
                }
                bell = self.rung.wait_timeout(bell, left).unwrap_or_else(PoisonError::into_inner).0;
            }
        }
    }
}
