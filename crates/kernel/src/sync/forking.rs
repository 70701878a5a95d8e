//! The fork handlers that close the [gate](super::fork_gate) of this process, count forks, and
//! discard the recorded state on the heap in a child.
//!
//! Loom cannot copy a process, so its models install no handlers and use gates of their own.

#[cfg(not(tachometer_loom))]
use super::fork_gate::Gate;
use super::fork_lock::ForkLock;
use std::cell::Cell;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

#[cfg(not(tachometer_loom))]
static GATE: Gate = Gate::new();
/// Relaxed: it changes only in a child that has one thread.
static FORKS: AtomicU64 = AtomicU64::new(0);
/// The arguments of [`reset_in_children`].
static RESETS: ForkLock<Vec<Weak<dyn ResetInChild>>> = ForkLock::new(Vec::new());

thread_local! {
    /// The number of calls of [`enter`] or of the handler before a fork that have not been undone.
    static DEPTH: Cell<usize> = const { Cell::new(0) };
}

/// Recorded state on the heap, which a forked child must not inherit.
pub trait ResetInChild: Send + Sync + 'static {
    /// Discards the state. This runs inside `fork`, so it must not allocate, free memory or drop an
    /// `Arc`, and may take only locks whose holders are [busy](super::reentrancy).
    fn reset_in_child(&self);
}

/// Resets `state` in each child that is forked while it exists.
pub fn reset_in_children(state: &Arc<impl ResetInChild>) {
    let mut resets = RESETS.lock();
    if resets.len() == resets.capacity() {
        resets.retain(|state| state.strong_count() > 0);
        // Leave enough space to pay for the next search.
        let len = resets.len();
        resets.reserve(len);
    }
    let state = Arc::downgrade(state);
    resets.push(state);
}

/// A number that is 0 in the process that first used the engine, and higher in a forked child than
/// in its parent.
#[inline]
pub fn forks() -> u64 {
    FORKS.load(Ordering::Relaxed)
}

/// Whether the calling thread is between [`enter`] and [`leave`].
pub(super) fn has_entered() -> bool {
    DEPTH.get() > 0
}

/// Keeps other threads from forking until the matching call of [`leave`]. Calls can be nested.
pub(super) fn enter() {
    DEPTH.set(DEPTH.get() + 1);
    #[cfg(not(tachometer_loom))]
    if DEPTH.get() == 1 {
        handlers::install();
        GATE.enter();
    }
}

pub(super) fn leave() {
    #[cfg(not(tachometer_loom))]
    if DEPTH.get() == 1 {
        GATE.leave();
    }
    DEPTH.set(DEPTH.get() - 1);
}

#[cfg(not(tachometer_loom))]
mod handlers {
    use super::{DEPTH, FORKS, GATE, RESETS};
    use crate::platform;
    use crate::sync::spawning;
    use std::sync::Weak;
    use std::sync::atomic::{AtomicBool, Ordering};

    /// Installs the handlers, unless they are installed already.
    ///
    /// Racing threads may each install them, which is harmless. A thread does not wait for another
    /// to finish installing, because in a forked child that other thread no longer exists.
    pub(super) fn install() {
        static IS_INSTALLED: AtomicBool = AtomicBool::new(false);
        if !IS_INSTALLED.load(Ordering::Acquire) {
            platform::thread::on_fork(before_fork, after_fork_in_parent, after_fork_in_child);
            IS_INSTALLED.store(true, Ordering::Release);
        }
    }

    /// Closes the gate. A thread that forks while it is busy, as a signal handler may, cannot wait,
    /// because other busy threads may be waiting for its locks.
    extern "C" fn before_fork() {
        if DEPTH.replace(DEPTH.get() + 1) == 0 {
            GATE.close();
            spawning::wait_for_transitions();
        }
    }

    extern "C" fn after_fork_in_parent() {
        if DEPTH.get() == 1 {
            GATE.open();
        }
        DEPTH.set(DEPTH.get() - 1);
    }

    /// Counts the fork, resets the recorded state and opens the gate.
    extern "C" fn after_fork_in_child() {
        FORKS.fetch_add(1, Ordering::Relaxed);
        let is_outermost = DEPTH.get() == 1;
        if is_outermost {
            // No destructor runs here. An upgrade succeeds only if there is another strong
            // reference, and the child has no other thread that could drop that one.
            for state in RESETS.lock().iter().filter_map(Weak::upgrade) {
                state.reset_in_child();
            }
        }
        spawning::forget_transitions();
        GATE.restart(!is_outermost);
        DEPTH.set(DEPTH.get() - 1);
    }
}
