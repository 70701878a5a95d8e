//! The fork handlers that close the [gate](super::fork_gate) of this process, count forks, and
//! discard the recorded state on the heap in a child.
//!
//! Loom cannot copy a process, so its models install no handlers and use gates of their own.

#[cfg(not(tachometer_loom))]
use super::fork_gate::Gate;
use super::fork_lock::ForkLock;
use std::cell::Cell;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, Weak};

#[cfg(not(tachometer_loom))]
static GATE: Gate = Gate::new();
/// Relaxed: it changes only in a child that has one thread.
static FORKS: AtomicU64 = AtomicU64::new(0);
/// The number of existing [`Transition`]s.
static TRANSITIONS: AtomicUsize = AtomicUsize::new(0);
/// See [`take_fork_timeout`]. Relaxed: it publishes no other data.
static HAS_TIMED_OUT: AtomicBool = AtomicBool::new(false);
/// The arguments of [`reset_in_children`].
static RESETS: ForkLock<Vec<Weak<dyn ResetInChild>>> = ForkLock::new(Vec::new());
/// The arguments of [`run_around_forks`].
static AROUND_FORKS: OnceLock<[fn(); 2]> = OnceLock::new();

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

/// Calls `before` ahead of each fork, and `in_parent` after it. Both may allocate. All calls must
/// pass the same functions.
pub(crate) fn run_around_forks(before: fn(), in_parent: fn()) {
    enter();
    AROUND_FORKS.get_or_init(|| [before, in_parent]);
    leave();
}

/// A number that is 0 in the process that first used the engine, and higher in a forked child than
/// in its parent.
#[inline]
pub fn forks() -> u64 {
    FORKS.load(Ordering::Relaxed)
}

/// Returns `true` if, since the last call, a fork has stopped waiting for a background thread to
/// start or end.
pub fn take_fork_timeout() -> bool {
    HAS_TIMED_OUT.swap(false, Ordering::Relaxed)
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

/// Makes `fork` wait while a background thread starts or ends.
///
/// The standard library holds a lock at both moments, and a child that inherits it cannot start a
/// thread. A transition begins inside the gate, so the forking thread sees each one after it has
/// closed the gate, and no other begins until it opens the gate again.
///
/// A transition does not keep the gate from closing, because the thread can be waiting for a lock
/// that the forking thread holds, such as the dynamic loader's. So the wait has a limit.
pub(super) struct Transition(());

impl Transition {
    pub(super) fn begin() -> Transition {
        enter();
        // Relaxed: leaving the gate publishes it.
        TRANSITIONS.fetch_add(1, Ordering::Relaxed);
        leave();
        Transition(())
    }
}

impl Drop for Transition {
    fn drop(&mut self) {
        // The count is already zero if a fork handler of the application started the thread, and
        // ours ran after it.
        let end = |count: usize| count.checked_sub(1);
        let _ = TRANSITIONS.fetch_update(Ordering::Release, Ordering::Relaxed, end);
    }
}

#[cfg(not(tachometer_loom))]
mod handlers {
    use super::{AROUND_FORKS, DEPTH, FORKS, GATE, HAS_TIMED_OUT, RESETS, TRANSITIONS};
    use crate::platform;
    use std::alloc::{GlobalAlloc as _, Layout, System};
    use std::hint::black_box;
    use std::sync::Weak;
    use std::sync::atomic::{AtomicBool, Ordering};

    /// Installs the handlers, unless they are installed already.
    ///
    /// Racing threads may each install them, which is harmless. A thread does not wait for another
    /// to finish installing, because in a forked child that other thread no longer exists.
    pub(super) fn install() {
        static IS_INSTALLED: AtomicBool = AtomicBool::new(false);
        if !IS_INSTALLED.load(Ordering::Acquire) {
            start_allocators();
            platform::thread::on_fork(before_fork, after_fork_in_parent, after_fork_in_child);
            IS_INSTALLED.store(true, Ordering::Release);
        }
    }

    /// Makes Rust's and C's allocators install their own fork handlers, if they have not yet.
    ///
    /// The handlers that were installed last run first before a fork. An allocator such as jemalloc
    /// installs its handlers at its first allocation, and they lock it until the fork is over. If
    /// they ran before ours, the fork would wait for ever for a busy thread that allocates.
    ///
    /// The calling thread is busy, so an allocator that records a metric does not come back here.
    #[cold]
    fn start_allocators() {
        drop(black_box(Box::new(0_u8)));
        let layout = Layout::new::<u8>();
        // SAFETY: the layout is not empty, and the block is freed with the same layout.
        unsafe {
            let block = black_box(System.alloc(layout));
            if !block.is_null() {
                System.dealloc(block, layout);
            }
        }
    }

    /// Closes the gate. A thread that forks while it is busy, as a signal handler may, cannot wait,
    /// because other busy threads may be waiting for its locks.
    extern "C" fn before_fork() {
        if DEPTH.replace(DEPTH.get() + 1) == 0 {
            GATE.close();
            wait_for_transitions();
        }
        if let Some([before, _]) = AROUND_FORKS.get() {
            before();
        }
    }

    /// Waits for about a second at most until no thread starts or ends. The gate must be closed.
    fn wait_for_transitions() {
        for _ in 0..5_000 {
            // Acquire: pairs with the release in `Transition::drop`.
            if TRANSITIONS.load(Ordering::Acquire) == 0 {
                return;
            }
            std::thread::sleep(std::time::Duration::from_micros(200));
        }
        // A fork handler cannot call the application's logger.
        HAS_TIMED_OUT.store(true, Ordering::Relaxed);
    }

    extern "C" fn after_fork_in_parent() {
        if let Some([_, in_parent]) = AROUND_FORKS.get() {
            in_parent();
        }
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
        // Relaxed: the child has one thread.
        TRANSITIONS.store(0, Ordering::Relaxed);
        GATE.restart(!is_outermost);
        DEPTH.set(DEPTH.get() - 1);
    }
}
