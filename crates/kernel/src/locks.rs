//! The process-wide locks of registration and aggregation, in the order in which they are taken.
//!
//! 1. [`external`]: the state of series whose values are copied in before a snapshot.
//! 2. [`cutter`]: the totals of the process. It ensures that one [cut](mod@crate::cut) runs at a
//!    time.
//! 3. [`setup`]: the allocator of slots (the storage positions of series), and every registry's
//!    tables.
//! 4. The list of *retired* slots and memory, which wait for a cut to free them.
//! 5. The locks that dependent crates register with [`hold_across_forks`], one at a time.
//!
//! An update of an existing series takes none of them. `fork` takes them all, so a child never
//! inherits a held lock.

use crate::cut::{Cut, Cutter};
use crate::platform;
use crate::retired::RETIRED;
use crate::slots::Slots;
use crate::sync::fork_lock::{AcrossForks, ForkLock};
use crate::sync::reentrancy::{Busy, BusyMutexGuard};
use std::cell::Cell;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

static EXTERNAL: ForkLock<()> = ForkLock::new(());
static CUTTER: ForkLock<Cutter> = ForkLock::new(Cutter::new(0));
static SETUP: ForkLock<Slots> = ForkLock::new(Slots::new());
/// The locks that were registered with [`hold_across_forks`].
static REGISTERED_LOCKS: OnceLock<&'static [&'static dyn AcrossForks]> = OnceLock::new();

// These two counters use relaxed accesses. `FORKS` changes only in a child that has one thread, and
// `CUTTER_FORKS` only under the cutter's lock.
static FORKS: AtomicU64 = AtomicU64::new(0);
/// The value of `FORKS` when the cutter was last locked.
static CUTTER_FORKS: AtomicU64 = AtomicU64::new(0);

thread_local! {
    /// The number of calls of [`before_fork`] on this thread that [`after_fork`] has not yet
    /// matched. It can exceed one, because the handlers can be installed more than once.
    static FORK_HANDLER_DEPTH: Cell<usize> = const { Cell::new(0) };
}

/// Locks the state of external series, whose values are copied in before a snapshot. This keeps
/// `fork` from running during an update of that state. The holder may wait for a cut.
pub fn external() -> BusyMutexGuard<'static, ()> {
    install_fork_handlers();
    EXTERNAL.lock()
}

/// Locks the cutter of this process. The first call in a forked child resets the totals.
pub fn cutter() -> BusyMutexGuard<'static, Cutter> {
    install_fork_handlers();
    let mut cutter = CUTTER.lock();
    if CUTTER_FORKS.swap(forks(), Ordering::Relaxed) != forks() {
        cutter.restart();
    }
    cutter
}

/// Locks the slots of this process. Registries change only while this lock is held.
pub fn setup() -> BusyMutexGuard<'static, Slots> {
    install_fork_handlers();
    SETUP.lock()
}

/// Makes a cut, and recycles the slots that it frees.
pub fn cut(cutter: &mut Cutter, timeout: Duration) -> Cut {
    let cut = cutter.cut(timeout);
    // Recycle in small batches, so that a registration does not have to wait for all of them.
    for ranges in std::mem::take(&mut cutter.recycled).chunks(256) {
        let mut slots = setup();
        for &range in ranges.iter() {
            slots.recycle(range);
        }
    }
    cut
}

/// Makes a cut to free the retired slots now, for a registration that found no free slot. Returns
/// `false` if no slots were retired, or if the cut was incomplete.
pub fn reclaim(timeout: Duration) -> bool {
    let mut cutter = cutter();
    cutter.has_retired() && cut(&mut cutter, timeout).is_complete()
}

/// Frees retired slots and memory once enough have accumulated. Only a cut can free them, and a
/// process without an engine might otherwise never cut.
///
/// Does nothing if the calling thread holds one of this module's locks.
pub fn reclaim_if_due() {
    const MAX_RETIRED: usize = 1 << 10;
    // The timeout is short, because the caller may have a group of updates open, which the cut
    // would wait for in vain. The next call frees whatever remains.
    const TIMEOUT: Duration = Duration::from_millis(1);
    let Some(_busy) = Busy::begin() else { return };
    let retired = RETIRED.lock();
    let is_due = retired.slots.len() + retired.memory.len() >= MAX_RETIRED;
    drop(retired);
    if is_due {
        cut(&mut cutter(), TIMEOUT);
    }
}

/// Makes `fork` hold `locks` too. Call this function before any of them is taken. Only the
/// first call has an effect.
pub fn hold_across_forks(locks: &'static [&'static dyn AcrossForks]) {
    if REGISTERED_LOCKS.get().is_none() {
        install_fork_handlers();
        // `fork` takes this lock too, so the list cannot be set between `before_fork` and
        // `after_fork`.
        let _no_fork = RETIRED.lock();
        let _ = REGISTERED_LOCKS.set(locks);
    }
}

/// The fork depth of this process: 0 in the process that first used the engine, 1 in its forked
/// children, and so on.
pub fn forks() -> u64 {
    FORKS.load(Ordering::Relaxed)
}

/// Installs the fork handlers, unless they are installed already.
///
/// Racing threads may each install them. A thread does not wait for another to finish installing,
/// because in a forked child that other thread no longer exists.
pub fn install_fork_handlers() {
    static IS_INSTALLED: AtomicBool = AtomicBool::new(false);
    if !IS_INSTALLED.load(Ordering::Acquire) {
        platform::thread::on_fork(before_fork, after_fork, after_fork_in_child);
        IS_INSTALLED.store(true, Ordering::Release);
    }
}

fn registered_locks() -> impl Iterator<Item = &'static dyn AcrossForks> {
    REGISTERED_LOCKS.get().into_iter().flat_map(|locks| locks.iter().copied())
}

/// Takes all locks before a fork.
extern "C" fn before_fork() {
    if FORK_HANDLER_DEPTH.replace(FORK_HANDLER_DEPTH.get() + 1) == 0 {
        EXTERNAL.hold();
        CUTTER.hold();
        SETUP.hold();
        RETIRED.hold();
        for lock in registered_locks() {
            lock.hold();
        }
    }
}

/// Releases all locks after a fork.
extern "C" fn after_fork() {
    if FORK_HANDLER_DEPTH.replace(FORK_HANDLER_DEPTH.get() - 1) == 1 {
        // SAFETY: the depth was 1, so `before_fork` has taken all of these locks on this thread.
        // The registered locks are the same as then, because registering needs `RETIRED`.
        unsafe {
            for lock in registered_locks() {
                lock.unlock();
            }
            RETIRED.unlock();
            SETUP.unlock();
            CUTTER.unlock();
            EXTERNAL.unlock();
        }
    }
}

/// Counts the fork and releases all locks, in the child.
extern "C" fn after_fork_in_child() {
    if FORK_HANDLER_DEPTH.get() == 1 {
        FORKS.fetch_add(1, Ordering::Relaxed);
    }
    after_fork();
}
