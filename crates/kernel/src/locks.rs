//! The process-wide locks of registration and aggregation, in the order in which they are taken.
//!
//! 1. [`cutter`]: the totals of the process. It ensures that one [cut](mod@crate::cut) runs at a
//!    time.
//! 2. [`setup`]: the allocator of slots (the storage positions of series), and every registry's
//!    tables.
//! 3. The list of *retired* slots and memory, which wait for a cut to free them.
//!
//! An update of an existing series takes none of them. `fork` [waits](crate::sync::fork_gate) for
//! their holders, so a child never inherits a held lock.

use crate::cut::{Cut, Cutter};
use crate::retired::RETIRED;
use crate::slots::Slots;
use crate::sync::fork_lock::ForkLock;
pub use crate::sync::forking::{forks, take_fork_timeout};
use crate::sync::reentrancy::{Busy, BusyMutexGuard};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

static CUTTER: ForkLock<Cutter> = ForkLock::new(Cutter::new(0));
static SETUP: ForkLock<Slots> = ForkLock::new(Slots::new());
/// The value of [`forks`] when the cutter was last locked. Relaxed: that lock protects it.
static CUTTER_FORKS: AtomicU64 = AtomicU64::new(0);

/// Locks the cutter of this process. The first call in a forked child resets the totals.
pub fn cutter() -> BusyMutexGuard<'static, Cutter> {
    let mut cutter = CUTTER.lock();
    if CUTTER_FORKS.swap(forks(), Ordering::Relaxed) != forks() {
        cutter.restart();
    }
    cutter
}

/// Locks the slots of this process. Registries change only while this lock is held.
pub fn setup() -> BusyMutexGuard<'static, Slots> {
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

/// Frees the retired slots now, for a registration that found no free slot. Returns `false` if
/// nothing was retired, or if the first cut was incomplete.
pub fn reclaim(timeout: Duration) -> bool {
    let mut cutter = cutter();
    let has_freed = cutter.has_retired() && cut(&mut cutter, timeout).is_complete();
    // The memory that the cut has dropped may have owned slots, which are retired only now.
    if has_freed && cutter.has_retired() {
        cut(&mut cutter, timeout);
    }
    has_freed
}

/// Frees retired slots and memory once enough have accumulated. Only a cut can free them, and a
/// process without an engine might otherwise never cut.
///
/// Does nothing if the calling thread is [busy](crate::sync::reentrancy).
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
