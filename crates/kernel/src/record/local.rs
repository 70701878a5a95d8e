//! The calling thread's state: its shard, its current bank and its open groups. These terms are
//! defined in the [crate documentation](crate).
//!
//! The state has no destructor, so it can be used at any time: in the allocator, in a signal
//! handler, or while the thread ends.

use crate::domain::domain;
use crate::epoch::Epoch;
use crate::platform;
use crate::shard::{Shard, close_gates};
use crate::storage::Cells;
use crate::storage::layout::{Extent, GAUGE_GATE, HISTOGRAM_GATE, SCALAR_GATE, STATE, UPDATING};
use crate::sync::barrier::{Mode, mode};
use crate::sync::weaken::{Site, is_weak, order};
use crate::sync::{AtomicU64, Ordering, fence};
use std::cell::Cell;
use std::sync::atomic::compiler_fence;

/// The number of updates after which a thread without a shard tries again to get one.
const UPDATES_BEFORE_RETRY: u32 = 1024;

/// The exit token of a thread without a shard. An *exit token* is the argument that [`exit_hook`]
/// receives. For a thread with a shard, it is the shard's index plus one.
const NO_SHARD: usize = 0;

/// Whether the thread has a shard.
#[derive(Clone, Copy, Debug)]
pub(super) enum Ownership {
    /// The thread has no shard, and tries to get one after this many updates.
    Wanted(u32),
    Owns(&'static Shard),
    /// The thread is exiting with a group open, and releases its shard when the group closes.
    Orphaned(&'static Shard),
    /// The thread is exiting, and makes any further updates as a guest.
    Ended,
}

#[derive(Debug)]
pub(super) struct Local {
    /// The bank that the thread entered last, or [`Cells::placeholder`].
    pub(super) bank: Cell<Cells>,
    pub(super) ownership: Cell<Ownership>,
    /// Whether the thread is choosing a shard or a bank. A signal handler that interrupts the
    /// choice must not make a choice of its own.
    is_choosing: Cell<bool>,
    /// The number of groups that are open inside the outermost one.
    pub(super) nested_groups: Cell<u32>,
    /// The number of groups that the thread has open as a guest (without a bank of its own), and
    /// the number of the epoch in which those groups opened.
    pub(super) guest_groups: Cell<(u32, u64)>,
}

macro_rules! new_local {
    () => {
        Local {
            bank: Cell::new(Cells::placeholder()),
            ownership: Cell::new(Ownership::Wanted(0)),
            is_choosing: Cell::new(false),
            nested_groups: Cell::new(0),
            guest_groups: Cell::new((0, 0)),
        }
    };
}

#[cfg(not(tachometer_loom))]
thread_local!(pub(super) static LOCAL: Local = const { new_local!() });
#[cfg(tachometer_loom)]
loom::thread_local!(pub(super) static LOCAL: Local = new_local!());

#[inline(always)]
pub(super) fn current_bank() -> Cells {
    LOCAL.with(|local| local.bank.get())
}

/// Sets the bank's [`STATE`] after an update or a group. The release ordering publishes the
/// thread's writes to the cut.
#[inline(always)]
pub(super) fn leave(bank: Cells, state: u64) {
    bank.word(STATE).store(state, order(Site::Leave, Ordering::Release));
}

/// The slots that a thread may use in its shard.
pub(super) fn usable_slots(shard: &Shard) -> Extent {
    let open = domain().opened_extent();
    Extent {
        scalars: open.scalars.min(shard.arena.opened_scalars()),
        histograms: open.histograms.min(shard.arena.opened_histograms()),
    }
}

/// A bank that the thread has entered.
#[derive(Clone, Copy, Debug)]
pub(super) struct ActiveBank {
    pub(super) shard: &'static Shard,
    pub(super) bank: Cells,
}

impl ActiveBank {
    /// The number of the bank's epoch.
    pub(super) fn epoch(self) -> u64 {
        self.shard.stamp(self.shard.index_of(self.bank))
    }
}

impl Local {
    /// The shard and the current bank, if the thread has both.
    pub(super) fn active(&self) -> Option<ActiveBank> {
        let bank = self.bank.get();
        match self.ownership.get() {
            Ownership::Owns(shard) | Ownership::Orphaned(shard) if bank != Cells::placeholder() => {
                Some(ActiveBank { shard, bank })
            }
            _ => None,
        }
    }

    /// Runs `choose`. Returns `None` instead if the caller is a signal handler that has interrupted
    /// another call of this method.
    pub(super) fn without_reentry<T>(&self, choose: impl FnOnce() -> Option<T>) -> Option<T> {
        if self.is_choosing.replace(true) {
            return None;
        }
        compiler_fence(Ordering::SeqCst);
        let chosen = choose();
        compiler_fence(Ordering::SeqCst);
        self.is_choosing.set(false);
        chosen
    }

    /// Returns the thread's shard, acquiring one on first use. Acquiring a shard makes system
    /// calls, but neither allocates nor locks.
    pub(super) fn get_or_acquire_shard(&self) -> Option<&'static Shard> {
        match self.ownership.get() {
            Ownership::Owns(shard) | Ownership::Orphaned(shard) => return Some(shard),
            Ownership::Ended => return None,
            Ownership::Wanted(0) => self.ownership.set(Ownership::Wanted(UPDATES_BEFORE_RETRY)),
            Ownership::Wanted(remaining) => {
                self.ownership.set(Ownership::Wanted(remaining - 1));
                return None;
            }
        }
        if !cfg!(tachometer_loom) {
            // An exiting thread may still own a shard, but have lost its thread-locals.
            if let Some(shard) =
                platform::thread::exit_token().and_then(|token| self.recover_shard(token))
            {
                return Some(shard);
            }
            // Install the exit hook before taking a shard. If the hook cannot be installed, take no
            // shard, because it would never be released.
            if !platform::thread::on_exit(exit_hook, NO_SHARD) {
                return None;
            }
        }
        let shard = domain().take_shard(platform::thread::id())?;
        self.ownership.set(Ownership::Owns(shard));
        if !cfg!(tachometer_loom) {
            platform::thread::on_exit(exit_hook, shard.index + 1);
        }
        Some(shard)
    }

    /// Restores the ownership of the shard that the exit token names. If a group is open in that
    /// shard, also makes the group's bank the current bank.
    ///
    /// macOS frees the thread-locals of an exiting thread before it runs the destructors of pthread
    /// keys that were created later. Those destructors, including the exit hook, then find a
    /// `Local` in its initial state.
    #[cold]
    fn recover_shard(&self, token: usize) -> Option<&'static Shard> {
        let index = token.checked_sub(1)?;
        let shard = domain().shards.iter().find(|shard| shard.index == index)?;
        self.ownership.set(Ownership::Owns(shard));
        if let Some(bank) = shard.arena.banks.into_iter().find(|bank| bank.load(STATE) != 0) {
            self.bank.set(bank);
        }
        Some(shard)
    }

    /// Enters the bank of the current epoch, and opens the gates that the epoch allows.
    ///
    /// Returns `None` if the thread has no shard, or if both banks hold earlier epochs because a
    /// cut gave up on this thread.
    pub(super) fn enter(&self) -> Option<(ActiveBank, Epoch)> {
        self.without_reentry(|| {
            let shard = self.get_or_acquire_shard()?;
            loop {
                let epoch = domain().epoch.load();
                // Use the bank that is stamped with this epoch, or else take a free bank. Prefer
                // the bank that was used last, so that the other bank's pages need not be resident.
                let current = shard.index_of(self.bank.get());
                let banks = || [current, 1 - current].into_iter();
                let index = banks()
                    .find(|&bank| shard.stamp(bank) == epoch.number())
                    .or_else(|| banks().find(|&bank| shard.take_bank(bank, epoch.number())))?;
                let bank = shard.arena.banks[index];
                bank.store(STATE, UPDATING);
                compiler_fence(Ordering::SeqCst);
                self.bank.set(bank);
                open_gates(shard, bank, epoch);
                // Pairs with the cut's fences: either the cut sees the stamp, the state and the
                // gates, or this thread sees the cut's store to the epoch.
                fence(Ordering::SeqCst);
                if domain().epoch.load() == epoch || is_weak(Site::Recheck) {
                    return Some((ActiveBank { shard, bank }, epoch));
                }
                close_gates(bank);
                leave(bank, 0);
            }
        })
    }

    /// Releases the shard, so that another thread can claim it.
    pub(super) fn release_shard(&self, shard: &Shard) {
        self.ownership.set(Ownership::Ended);
        self.bank.set(Cells::placeholder());
        compiler_fence(Ordering::SeqCst);
        shard.release();
    }
}

/// Enables the fast paths of `bank`, unless the process is in [`Mode::Fence`] or a cut is closing
/// the gates. While a cut is running, the gauge gate stays closed.
fn open_gates(shard: &Shard, bank: Cells, epoch: Epoch) {
    if mode() == Mode::Fence || epoch.is_closing() {
        return;
    }
    let Some(shared) = domain().shared() else { return };
    let Extent { scalars, histograms } = usable_slots(shard);
    bank.store(SCALAR_GATE, scalars as u64);
    bank.store(HISTOGRAM_GATE, histograms as u64);
    if !epoch.is_cutting() {
        bank.set_gauges(shared.gauges);
        bank.store(GAUGE_GATE, scalars as u64);
    }
}

/// Runs at the exit of each thread that has tried to get a shard.
fn exit_hook(token: usize) {
    LOCAL.with(|local| {
        if let Ownership::Wanted(_) = local.ownership.get() {
            local.without_reentry(|| local.recover_shard(token));
        }
    });
    end_thread();
}

/// Resets the calling thread's state, as macOS does before it calls the exit hook.
#[cfg(all(test, target_os = "linux", not(tachometer_loom)))]
pub(crate) fn lose_thread_locals() {
    LOCAL.with(|local| {
        local.bank.set(Cells::placeholder());
        local.ownership.set(Ownership::Wanted(0));
    });
}

/// Releases the calling thread's shard, now or when its open group closes.
pub fn end_thread() {
    LOCAL.with(|local| {
        let Ownership::Owns(shard) = local.ownership.get() else {
            return local.ownership.set(Ownership::Ended);
        };
        match local.active().filter(|active| active.bank.load(STATE) != 0) {
            None => local.release_shard(shard),
            Some(active) => {
                local.ownership.set(Ownership::Orphaned(shard));
                // Make the group close by the slow path, which releases the shard.
                active.bank.store(GAUGE_GATE, 0);
            }
        }
    });
}

/// Returns a word that only the calling thread uses, in which the sampled timers of the histogram
/// in `slot` keep their state. The word can be reset to zero at any time.
#[inline]
pub fn sampling_word(slot: u32) -> Option<&'static AtomicU64> {
    let Ownership::Owns(shard) = LOCAL.with(|local| local.ownership.get()) else { return None };
    let slot = slot as usize;
    (slot < shard.arena.opened_histograms()).then(|| shard.sampling.word(8 * slot))
}

/// The state of a thread, which a loom model prepares before it spawns the thread.
#[cfg(tachometer_loom)]
#[derive(Debug)]
pub struct ThreadState(Local);

#[cfg(tachometer_loom)]
impl ThreadState {
    /// Creates the state of a thread that has not recorded.
    pub fn new() -> Self {
        ThreadState(new_local!())
    }

    /// Exchanges this state with the state of the calling thread.
    pub fn swap(&mut self) {
        LOCAL.with(|local| {
            let Local { bank, ownership, is_choosing, nested_groups, guest_groups } = &self.0;
            local.bank.swap(bank);
            local.ownership.swap(ownership);
            local.is_choosing.swap(is_choosing);
            local.nested_groups.swap(nested_groups);
            local.guest_groups.swap(guest_groups);
        });
    }
}

/// Whether the calling thread is holding updates back.
#[cfg(tachometer_loom)]
pub fn is_staging() -> bool {
    LOCAL.with(|local| local.active()).is_some_and(|active| !active.shard.staging.is_empty())
}
