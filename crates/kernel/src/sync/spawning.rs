//! Starts background threads, and makes `fork` wait while one of them starts or ends.
//!
//! The standard library holds a lock at both moments, and a child that inherits it cannot start a
//! thread. A transition begins inside the [gate](super::fork_gate), so the forking thread sees each
//! one after it has closed the gate, and no other begins until it opens the gate again.
//!
//! A transition does not keep the gate from closing, because the thread can be waiting for a lock
//! that the forking thread holds, such as the dynamic loader's. So the wait has a limit.

use super::forking;
use crate::platform;
use std::cell::Cell;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::JoinHandle;

/// The number of threads that are starting or ending.
static TRANSITIONS: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    /// Thread-locals are dropped after the standard library has released its lock. This one is
    /// first used last, so it is dropped before those of the application, which may block.
    static ENDING: Cell<Option<Transition>> = const { Cell::new(None) };
}

/// Starts a background thread that blocks asynchronous signals, so that they go to the
/// application's threads.
pub fn spawn_thread<T: Send + 'static>(
    name: &str,
    run: impl FnOnce() -> T + Send + 'static,
) -> std::io::Result<JoinHandle<T>> {
    let starting = Transition::begin();
    platform::thread::spawn(name, move || {
        drop(starting);
        let _end = EndOnDrop;
        run()
    })
}

/// Waits for about a second at most until no thread starts or ends. The gate must be closed.
#[cfg(not(tachometer_loom))]
pub(super) fn wait_for_transitions() {
    for _ in 0..5_000 {
        // Acquire: pairs with the release in `Transition::drop`.
        if TRANSITIONS.load(Ordering::Acquire) == 0 {
            return;
        }
        std::thread::sleep(std::time::Duration::from_micros(200));
    }
}

/// Forgets the threads of the parent, in a forked child.
#[cfg(not(tachometer_loom))]
pub(super) fn forget_transitions() {
    // Relaxed: the child has one thread.
    TRANSITIONS.store(0, Ordering::Relaxed);
}

/// Counts a thread in `TRANSITIONS` until it is dropped.
struct Transition(());

impl Transition {
    fn begin() -> Transition {
        forking::enter();
        // Relaxed: leaving the gate publishes it.
        TRANSITIONS.fetch_add(1, Ordering::Relaxed);
        forking::leave();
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

/// Begins the end of the thread when it is dropped, which also happens after a panic.
struct EndOnDrop;

impl Drop for EndOnDrop {
    fn drop(&mut self) {
        ENDING.with(|ending| ending.set(Some(Transition::begin())));
    }
}
