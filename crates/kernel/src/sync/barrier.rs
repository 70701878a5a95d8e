//! The asymmetric barrier. It costs the recording threads nothing, and puts the whole cost on the
//! [cut](crate::cut), which collects their updates.
//!
//! An update stores a *state* that marks it as in progress, and then loads a *gate* to check that
//! it may proceed. The cut closes the gate and then loads the state. At least one side must see the
//! other's store, so both need a full fence between the store and the load. With `membarrier`, the
//! cut makes every thread pass such a fence ([`heavy`]), so an update needs only a compiler fence
//! ([`light`]).
//!
//! Without `membarrier` the process is in [`Mode::Fence`]: gates never open, and every update
//! passes a real fence.
//!
//! Loom checks only a model of `membarrier`. The stress tests cover the real system call and the
//! compiler.

#[cfg(tachometer_loom)]
pub(crate) mod modelled;

use super::weaken::{Site, is_weakened};
use super::{Ordering, fence};
#[cfg(not(tachometer_loom))]
use crate::platform::barrier as system;
#[cfg(tachometer_loom)]
use modelled as system;
use std::sync::atomic::AtomicU8;
use std::time::Duration;

/// How updates and snapshots are ordered in this process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// A snapshot calls `membarrier(PRIVATE_EXPEDITED)` or its equivalent on macOS or Windows, and
    /// an update needs only a compiler fence.
    Membarrier,
    /// Every update passes a sequentially consistent fence, which is slower.
    Fence,
}

impl Mode {
    /// The name that appears in the self-monitoring metrics and in the status.
    pub fn name(self) -> &'static str {
        match self {
            Mode::Membarrier => "membarrier",
            Mode::Fence => "fence",
        }
    }
}

/// The process has not tried to register for `membarrier` yet.
const UNKNOWN: u8 = 0;
/// The process is registered for `membarrier`, but can still choose fences.
const AVAILABLE: u8 = 1;
/// The process uses [`Mode::Membarrier`].
const MEMBARRIER: u8 = 2;
/// The process uses [`Mode::Fence`].
const FENCE: u8 = 3;

// All accesses are `Relaxed`. Once the mode is decided, only the cut changes it, and the cut's next
// store to the epoch publishes that change.
static MODE: AtomicU8 = AtomicU8::new(UNKNOWN);

/// How long the cut waits in place of a `membarrier` that failed. A CPU drains its store buffer
/// within microseconds.
const STORE_BUFFER_DELAY: Duration = Duration::from_millis(20);

/// The light half of the barrier, for a thread that goes on only if its gate is open. An open gate
/// implies [`Mode::Membarrier`].
#[inline(always)]
pub(crate) fn light() {
    #[cfg(not(tachometer_loom))]
    std::sync::atomic::compiler_fence(Ordering::SeqCst);
    #[cfg(tachometer_loom)]
    modelled::light();
}

/// The light half of the barrier, for a thread that checks no gate and so must check the mode.
#[inline]
pub fn light_in_any_mode() {
    // The first test only saves a call. A model has a mode of its own.
    let is_known = !cfg!(tachometer_loom) && MODE.load(Ordering::Relaxed) == MEMBARRIER;
    if is_known || mode() == Mode::Membarrier { light() } else { fence(Ordering::SeqCst) }
}

/// The heavy half of the barrier, which the cut calls after it has closed all gates.
///
/// Returns `false` the first time that `membarrier` is found to have stopped working, for example
/// because a sandbox now forbids it. The process is then in [`Mode::Fence`], and the updates that
/// passed a gate earlier have had [`STORE_BUFFER_DELAY`] to become visible.
pub(crate) fn heavy() -> bool {
    if is_weakened(Site::HeavyBarrier) {
        return true;
    }
    fence(Ordering::SeqCst);
    if mode() == Mode::Fence {
        return true;
    }
    // If the barrier fails, try registering again. A successful `register` also runs the barrier.
    if system::run() || system::register() {
        return true;
    }
    MODE.store(FENCE, Ordering::Relaxed);
    std::thread::sleep(STORE_BUFFER_DELAY);
    false
}

/// Registers the process for `membarrier` without deciding the mode. The registration can sleep.
pub(crate) fn prepare() {
    if MODE.load(Ordering::Relaxed) == UNKNOWN {
        transition(UNKNOWN, if system::register() { AVAILABLE } else { FENCE });
    }
}

/// The mode of this process. The first call decides it: `membarrier` if the system has it.
pub fn mode() -> Mode {
    #[cfg(tachometer_loom)]
    if crate::model::settings().mode == Mode::Fence {
        return Mode::Fence;
    }
    loop {
        match MODE.load(Ordering::Relaxed) {
            MEMBARRIER => return Mode::Membarrier,
            FENCE => return Mode::Fence,
            AVAILABLE => transition(AVAILABLE, MEMBARRIER),
            _ => prepare(),
        }
    }
}

/// Chooses the mode before the first update. Returns `false` if `requested` is not available, or if
/// the other mode is already in effect.
pub fn choose(requested: Mode) -> bool {
    if requested == Mode::Fence {
        transition(UNKNOWN, FENCE);
        transition(AVAILABLE, FENCE);
    }
    mode() == requested
}

/// Sets [`MODE`] to `to` if it is still `from`.
fn transition(from: u8, to: u8) {
    let _ = MODE.compare_exchange(from, to, Ordering::Relaxed, Ordering::Relaxed);
}
