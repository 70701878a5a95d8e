//! The process-wide locks of registration and aggregation, in the order in which they are taken.
//!
//! 1. [`external`]: the state of series whose values are copied in before a snapshot.
//! 2. [`cutter`]: one cut at a time.
//! 3. [`setup`]: the slots, and with them every registry's tables.
//! 4. The list of retired slots and memory.
//! 5. Those of the crates above ([`join`]), one at a time.
//!
//! An update of an existing series takes none of them. `fork` takes them all, so a child never inherits one that is held.

use crate::cut::{Cut, Cutter};
use crate::platform;
use crate::retired::RETIRED;
use crate::slots::Slots;
use crate::sync::fork_lock::{AcrossForks, ForkLock};
use crate::sync::held::{Busy, Held};
use std::cell::Cell;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

static EXTERNAL: ForkLock<()> = ForkLock::new(());
static CUTTER: ForkLock<Cutter> = ForkLock::new(Cutter::new(0));
static SETUP: ForkLock<Slots> = ForkLock::new(Slots::new());
static ABOVE: OnceLock<&'static [&'static dyn AcrossForks]> = OnceLock::new();

// Relaxed: changed only in a child that has one thread, or under the cutter's lock.
static FORKS: AtomicU64 = AtomicU64::new(0);
static CUTTER_FORKS: AtomicU64 = AtomicU64::new(0);

thread_local! {
    /// How many prepare handlers the forking thread has passed. They can be installed more than once.
    static PREPARED: Cell<usize> = const { Cell::new(0) };
}

/// Blocks `fork` while external series are updated. The holder may wait for a cut.
pub fn external() -> Held<'static, ()> {
    watch_forks();
    EXTERNAL.lock()
}

/// The cutter of this process.
pub fn cutter() -> Held<'static, Cutter> {
    watch_forks();
    let mut cutter = CUTTER.lock();
    if CUTTER_FORKS.swap(forks(), Ordering::Relaxed) != forks() {
        cutter.restart();
    }
    cutter
}

/// The slots of this process. Registries change only while this is held.
pub fn setup() -> Held<'static, Slots> {
    watch_forks();
    SETUP.lock()
}

/// Makes a cut, and returns the slots that it has freed to [`setup`].
pub fn cut(cutter: &mut Cutter, timeout: Duration) -> Cut {
    let cut = cutter.cut(timeout);
    // In small portions, so that a registration does not wait for all of them.
    for ranges in std::mem::take(&mut cutter.recycled).chunks(256) {
        let mut slots = setup();
        ranges.iter().for_each(|&range| slots.recycle(range));
    }
    cut
}

/// Frees retired slots now, for a registration that found none. Returns `false` if none were retired.
pub fn reclaim(timeout: Duration) -> bool {
    let mut cutter = cutter();
    cutter.has_retired() && cut(&mut cutter, timeout).is_complete()
}

/// Frees retired slots and memory once enough have accumulated. Only a cut can free them, and a
/// process without an engine might otherwise never make one.
///
/// Does nothing if the calling thread holds one of these locks.
pub fn reclaim_if_due() {
    const MOST_RETIRED: usize = 1 << 10;
    // Short, because the caller may have a group open. The next call frees what this one could not.
    const TIMEOUT: Duration = Duration::from_millis(1);
    let Some(_busy) = Busy::begin() else { return };
    let retired = RETIRED.lock();
    let is_due = retired.slots.len() + retired.memory.len() >= MOST_RETIRED;
    drop(retired);
    if is_due {
        cut(&mut cutter(), TIMEOUT);
    }
}

/// Makes `fork` hold these locks too. Call it before one of them is taken. Only the first call has an effect.
pub fn join(locks: &'static [&'static dyn AcrossForks]) {
    if ABOVE.get().is_none() {
        watch_forks();
        let _no_fork = RETIRED.lock();
        let _ = ABOVE.set(locks);
    }
}

/// The number of forks between this process and the first one that used the engine.
pub fn forks() -> u64 {
    FORKS.load(Ordering::Relaxed)
}

/// Installs the fork handlers. Threads that race here both do; waiting for each other would hang a forked child.
pub fn watch_forks() {
    static IS_WATCHED: AtomicBool = AtomicBool::new(false);
    if !IS_WATCHED.load(Ordering::Acquire) {
        platform::thread::on_fork(prepare, release, child);
        IS_WATCHED.store(true, Ordering::Release);
    }
}

fn above() -> impl Iterator<Item = &'static dyn AcrossForks> {
    ABOVE.get().into_iter().flat_map(|locks| locks.iter().copied())
}

extern "C" fn prepare() {
    if PREPARED.replace(PREPARED.get() + 1) == 0 {
        EXTERNAL.hold();
        CUTTER.hold();
        SETUP.hold();
        RETIRED.hold();
        above().for_each(|lock| lock.hold());
    }
}

extern "C" fn release() {
    if PREPARED.replace(PREPARED.get() - 1) == 1 {
        above().for_each(|lock| lock.let_go());
        RETIRED.let_go();
        SETUP.let_go();
        CUTTER.let_go();
        EXTERNAL.let_go();
    }
}

extern "C" fn child() {
    if PREPARED.get() == 1 {
        FORKS.fetch_add(1, Ordering::Relaxed);
    }
    release();
}
