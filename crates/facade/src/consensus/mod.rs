//! What the adapters for Raft libraries share.

#![cfg_attr(not(feature = "openraft-base"), allow(dead_code, reason = "each adapter uses a part"))]

pub(crate) mod marks;
pub(crate) mod member;

use std::sync::{Mutex, MutexGuard, PoisonError};

/// The value of `current_leader` if there is none.
pub(crate) const NO_LEADER: f64 = -1.0;

/// Locks, also after a panic of the host: these are statistics.
pub(crate) fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
