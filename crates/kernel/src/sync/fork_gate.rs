//! The gate that makes `fork` wait until no other thread is [busy](super::reentrancy), so that a
//! child inherits no held lock and no half-made change.
//!
//! One word counts the busy threads. The forking thread *requests* the gate, and *closes* it once
//! the count is zero. A *newcomer* is a thread that wants to become busy.
//!
//! *Claim 1: no thread is busy while the gate is closed, and the child sees all that busy threads
//! have written.* Every change of the word is a read-modify-write. The one that closes the gate
//! requires a count of zero, and the one that raises the count requires a gate that is not closed.
//! A thread leaves with a release, and the gate is closed with an acquire. Likewise, opening the
//! gate orders the fork before the writes of later busy threads.
//!
//! *Claim 2: the gate adds no deadlock.* A newcomer waits only while a fork is requested, so a
//! process that never forks never waits here. A busy thread may be waiting for a newcomer, for
//! example for its group to close or for a lock of the application. So a newcomer becomes *overdue*
//! after a finite number of the fork's pauses, and then passes a gate that is requested but not
//! closed. While the gate is closed, the forking thread waits for no busy thread.
//!
//! *Claim 3: a fork is not starved.* A newcomer waits for longer than the fork has waited already.
//! These waits grow until they outlast the busy threads. That requires each busy period to end, so
//! a thread is never busy while it calls a collector or another callback of the application.
//!
//! The loom models are in `loom-tests/tests/models/fork_gate.rs`.

use super::weaken::{Site, is_weakened, order};
use super::{AtomicUsize, Ordering};

const REQUESTED: usize = 1;
const CLOSED: usize = 2;
/// The amount that a busy thread adds to the word.
const BUSY_THREAD: usize = 4;
/// A newcomer waits for at least this many of the fork's pauses.
const MIN_PAUSES: usize = if cfg!(tachometer_loom) { 1 } else { 10 };

/// Keeps busy threads and a fork apart.
#[derive(Debug, Default)]
pub struct Gate {
    word: AtomicUsize,
    /// How often the forking thread has paused. Relaxed: it only decides how long newcomers wait.
    pauses: AtomicUsize,
}

impl Gate {
    /// Creates an open gate.
    #[cfg(not(tachometer_loom))]
    pub(super) const fn new() -> Gate {
        Gate { word: AtomicUsize::new(0), pauses: AtomicUsize::new(0) }
    }

    /// Counts a busy thread, until the matching call of [`Gate::leave`].
    pub fn enter(&self) {
        let mut deadline = None;
        let mut obstacle = REQUESTED;
        loop {
            let count = |word| (word & obstacle == 0).then_some(word + BUSY_THREAD);
            // Acquire: pairs with the release in `open`.
            if self.word.fetch_update(Ordering::Acquire, Ordering::Relaxed, count).is_ok() {
                return;
            }
            let pauses = self.pauses.load(Ordering::Relaxed);
            let is_overdue = pauses >= *deadline.get_or_insert(2 * pauses + MIN_PAUSES);
            obstacle = match is_overdue && !is_weakened(Site::ForkOverdue) {
                true if is_weakened(Site::ForkClosed) => 0,
                true => CLOSED,
                false => REQUESTED,
            };
            pause();
        }
    }

    /// Undoes one call of [`Gate::enter`].
    pub fn leave(&self) {
        // Release: pairs with the acquire in `close`.
        self.word.fetch_sub(BUSY_THREAD, order(Site::ForkLeave, Ordering::Release));
    }

    /// Waits until no thread is busy, and keeps it so until [`Gate::open`]. The calling thread must
    /// not be busy.
    pub fn close(&self) {
        // One thread forks at a time. Relaxed: the exchange below does the synchronization.
        while self.word.fetch_or(REQUESTED, Ordering::Relaxed) & REQUESTED != 0 {
            pause();
        }
        // Acquire: pairs with the releases in `leave` and `open`.
        while (self.word)
            .compare_exchange(REQUESTED, REQUESTED | CLOSED, Ordering::Acquire, Ordering::Relaxed)
            .is_err()
        {
            self.pauses.fetch_add(1, Ordering::Relaxed);
            pause();
        }
        self.pauses.store(0, Ordering::Relaxed);
    }

    /// Opens the gate that the calling thread has closed.
    pub fn open(&self) {
        // Release: pairs with the acquires in `enter` and `close`. The count is zero.
        self.word.swap(0, order(Site::ForkOpen, Ordering::Release));
    }

    /// Forgets the threads of the parent, in a forked child whose thread `is_busy` or not.
    pub(super) fn restart(&self, is_busy: bool) {
        // Relaxed: the child has one thread.
        self.word.store(if is_busy { BUSY_THREAD } else { 0 }, Ordering::Relaxed);
        self.pauses.store(0, Ordering::Relaxed);
    }
}

/// Lets other threads run between two looks at the gate.
fn pause() {
    if cfg!(tachometer_loom) {
        super::spin_loop();
    } else {
        std::thread::sleep(std::time::Duration::from_micros(100));
    }
}
