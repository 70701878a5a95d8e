//! Atomics and locks: the standard library's in a normal build, and loom's in a build for the model
//! checker.
//!
//! The rest of the crate imports these types from here, so the models in `loom-tests` explore the
//! code that runs in production. [`weaken`] lets a model break one step of a protocol on purpose,
//! to show that the model can fail.

pub mod barrier;
pub mod fork_gate;
pub mod fork_lock;
pub mod forking;
pub mod reentrancy;
pub(crate) mod spawning;
#[cfg(tachometer_loom)]
mod swap;
pub mod weaken;

#[cfg(not(tachometer_loom))]
pub use arc_swap::ArcSwap;
#[cfg(not(tachometer_loom))]
pub use std::sync::atomic::{AtomicPtr, AtomicU32, AtomicU64, AtomicUsize, fence};
#[cfg(not(tachometer_loom))]
pub use std::sync::{Condvar, Mutex};

#[cfg(tachometer_loom)]
pub use loom::sync::atomic::{AtomicPtr, AtomicU32, AtomicU64, AtomicUsize, fence};
#[cfg(tachometer_loom)]
pub use loom::sync::{Condvar, Mutex};
#[cfg(tachometer_loom)]
pub use swap::ArcSwap;

pub use std::sync::atomic::Ordering;

/// One iteration of a spin loop. Under loom it lets another thread run.
#[inline]
pub(crate) fn spin_loop() {
    #[cfg(not(tachometer_loom))]
    std::hint::spin_loop();
    #[cfg(tachometer_loom)]
    loom::thread::yield_now();
}
