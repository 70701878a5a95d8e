//! The process-wide locks of set-up and aggregation, in the order in which they are taken.
//!
//! 1. [`cutter`]: one cut at a time.
//! 2. [`setup`]: slots, and with it every registry's own tables.
//! 3. the list of [`retire`]d slots, for one push or one swap.
//! 4. the [`numbers`] of families, likewise.
//! 5. those of the crates above ([`join`]), one at a time.
//!
//! No recording path takes any of them after a thread's first record. `fork` takes all of them ([`hold`]).

use super::numbers::Numbers;
use super::slots::Slots;
use crate::cut::cutter::Cutter;
use crate::shard::layout::Range;
use crate::sync::fork_lock::{AcrossForks, ForkLock};
use crate::sync::held::Held;
use std::sync::OnceLock;

static CUTTER: ForkLock<Cutter> = ForkLock::new(Cutter::new());
static SETUP: ForkLock<Slots> = ForkLock::new(Slots::new());
static RETIRED: ForkLock<Vec<Range>> = ForkLock::new(Vec::new());
static NUMBERS: ForkLock<Numbers> = ForkLock::new(Numbers::new());
static ABOVE: OnceLock<&'static [&'static dyn AcrossForks]> = OnceLock::new();

/// The cutter of this process.
pub fn cutter() -> Held<'static, Cutter> {
    CUTTER.lock()
}

/// The slots of this process; registries are changed only while this is held.
pub fn setup() -> Held<'static, Slots> {
    SETUP.lock()
}

/// Gives a range of slots up, in which no thread records any more.
///
/// # Safety
/// The range was allocated by [`Slots::allot`] and is retired once. No entry that begins from now on writes to it.
pub unsafe fn retire(range: Range) {
    RETIRED.lock().push(range);
}

/// Whether slots wait to be zeroed.
pub(crate) fn any_retired() -> bool {
    !RETIRED.lock().is_empty()
}

/// The ranges given up since the last call.
pub(crate) fn take_retired() -> Vec<Range> {
    std::mem::take(&mut *RETIRED.lock())
}

/// The numbers of families.
pub fn numbers() -> Held<'static, Numbers> {
    NUMBERS.lock()
}

/// Has forks hold these locks, too: to be called before one of them is taken. Only the first call counts.
pub fn join(locks: &'static [&'static dyn AcrossForks]) {
    if ABOVE.get().is_none() {
        crate::shard::fork::watch();
        // No fork comes while this is set.
        let _no_fork = NUMBERS.lock();
        let _ = ABOVE.set(locks);
    }
}

fn above() -> impl Iterator<Item = &'static dyn AcrossForks> {
    ABOVE.get().into_iter().flat_map(|locks| locks.iter().copied())
}

/// Before a fork.
pub fn hold() {
    CUTTER.hold();
    SETUP.hold();
    RETIRED.hold();
    NUMBERS.hold();
    above().for_each(|lock| lock.hold());
}

/// After a fork, on both sides.
pub fn let_go() {
    above().for_each(|lock| lock.let_go());
    NUMBERS.let_go();
    RETIRED.let_go();
    SETUP.let_go();
    CUTTER.let_go();
}
