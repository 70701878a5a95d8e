//! What the adapters for Raft libraries share. Each adapter translates its library's calls into these types.

#![cfg_attr(
    not(all(feature = "openraft-base", feature = "raft-base")),
    allow(dead_code, reason = "each adapter uses a part")
)]

pub(crate) mod leader;
pub(crate) mod marks;
pub(crate) mod member;
pub(crate) mod members;
pub(crate) mod operations;
pub(crate) mod silence;

use std::sync::{Mutex, MutexGuard, PoisonError};

/// The value of `current_leader` if there is none.
pub(crate) const NO_LEADER: f64 = -1.0;

/// Locks, also after a panic of the application: these are statistics.
pub(crate) fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
