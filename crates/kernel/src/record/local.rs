//! The calling thread's state: its shard, its current buffer and its open groups. These terms are
//! defined in the [crate documentation](crate).
//!
//! The state has no destructor, so it can be used at any time: in the allocator, in a signal
//! handler, or while the thread ends.

use crate::domain::domain;
use crate::epoch::Epoch;
use crate::platform;
use crate::ref_table::RefTable;
use crate::shard::{Shard, close_gates};
use crate::storage::ArenaPtr;
use crate::storage::layout::{
    GAUGE_GATE, HISTOGRAM_GATE, SCALAR_GATE, STATE, SlotCounts, UPDATING,
};
use crate::sync::barrier::{Mode, mode};
use crate::sync::weaken::{Site, is_weakened, order};
use crate::sync::{AtomicU64, Ordering, fence};
use std::cell::Cell;
use std::sync::atomic::compiler_fence;

/// The number of updates after which a thread without a shard tries again to get one.
const UPDATES_BEFORE_RETRY: u32 = 1024;

/// The exit token of a thread without a shard. An *exit token* is the argument that [`exit_hook`]
/// receives. For a thread with a shard, it is the shard's index plus one.
const NO_SHARD_TOKEN: usize = 0;

/// Whether the thread has a shard.
#[derive(Clone, Copy, Debug)]
pub(super) enum Ownership {
    /// The thread has no shard, and tries to get one after this many updates.
    RetryAfter(u32),
    Owns(&'static Shard),
    /// The thread is exiting with a group open, and releases its shard when the group closes.
    Orphaned(&'static Shard),
    /// The thread is exiting, and makes any further updates as a shardless writer.
    Ended,
}

#[derive(Debug)]
pub(super) struct Local {
    /// The buffer that the thread entered last, or [`ArenaPtr::placeholder`].
    pub(super) buffer: Cell<ArenaPtr>,
    pub(super) ownership: Cell<Ownership>,
    /// Whether the thread is choosing a shard, a buffer or an entry of its [`RefTable`]. A signal
    /// handler that interrupts the choice must not make a choice of its own.
    is_choosing: Cell<bool>,
    /// The number of groups that are open inside the outermost one.
    pub(super) nested_groups: Cell<u32>,
    pub(super) shardless_groups: Cell<ShardlessGroups>,
}

/// The groups that a thread has open without using a shard.
#[derive(Clone, Copy, Debug)]
pub(super) struct ShardlessGroups {
    pub(super) depth: u32,
    /// The number of the epoch in which the groups opened.
    pub(super) epoch: u64,
}

macro_rules! new_local {
    () => {
        Local {
            buffer: Cell::new(ArenaPtr::placeholder()),
            ownership: Cell::new(Ownership::RetryAfter(0)),
            is_choosing: Cell::new(false),
            nested_groups: Cell::new(0),
            shardless_groups: Cell::new(ShardlessGroups { depth: 0, epoch: 0 }),
        }
    };
}

#[cfg(not(tachometer_loom))]
thread_local!(pub(super) static LOCAL: Local = const { new_local!() });
#[cfg(tachometer_loom)]
loom::thread_local!(pub(super) static LOCAL: Local = new_local!());

#[inline(always)]
pub(super) fn current_buffer() -> ArenaPtr {
    LOCAL.with(|local| local.buffer.get())
}

/// Sets the buffer's [`STATE`] after an update or a group. The release ordering publishes the
/// thread's writes to the cut.
#[inline(always)]
pub(super) fn leave(buffer: ArenaPtr, state: u64) {
    buffer.word(STATE).store(state, order(Site::Leave, Ordering::Release));
}

/// The slots that a thread may use in its shard.
pub(super) fn usable_slots(shard: &Shard) -> SlotCounts {
    let committed = domain().committed_slots();
    SlotCounts {
        scalars: committed.scalars.min(shard.arena.committed_scalars()),
        histograms: committed.histograms.min(shard.arena.committed_histograms()),
    }
}

/// A buffer that the thread has entered.
#[derive(Clone, Copy, Debug)]
pub(super) struct ActiveBuffer {
    pub(super) shard: &'static Shard,
    pub(super) buffer: ArenaPtr,
}

impl ActiveBuffer {
    /// The number of the buffer's epoch.
    #[inline]
    pub(super) fn epoch(self) -> u64 {
        self.shard.stamp(self.shard.index_of(self.buffer))
    }
}

impl Local {
    /// The shard and the current buffer, if the thread has both.
    #[inline]
    pub(super) fn active(&self) -> Option<ActiveBuffer> {
        let buffer = self.buffer.get();
        match self.ownership.get() {
            Ownership::Owns(shard) | Ownership::Orphaned(shard)
                if buffer != ArenaPtr::placeholder() =>
            {
                Some(ActiveBuffer { shard, buffer })
            }
            _ => None,
        }
    }

    /// Runs `choose`. Returns `None` instead if the caller is a signal handler that has interrupted
    /// another call of this method.
    #[inline(always)]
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
            Ownership::RetryAfter(0) => {
                self.ownership.set(Ownership::RetryAfter(UPDATES_BEFORE_RETRY))
            }
            Ownership::RetryAfter(remaining) => {
                self.ownership.set(Ownership::RetryAfter(remaining - 1));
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
            if !platform::thread::on_exit(exit_hook, NO_SHARD_TOKEN) {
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
    /// shard, also makes the group's buffer the current buffer.
    ///
    /// macOS frees the thread-locals of an exiting thread before it has run the destructors of all
    /// pthread keys. The remaining destructors, including the exit hook, then find a `Local` in its
    /// initial state.
    #[cold]
    fn recover_shard(&self, token: usize) -> Option<&'static Shard> {
        let index = token.checked_sub(1)?;
        let shard = domain().shards.iter().find(|shard| shard.index == index)?;
        self.ownership.set(Ownership::Owns(shard));
        if let Some(buffer) = shard.arena.buffers.into_iter().find(|buffer| buffer.load(STATE) != 0)
        {
            self.buffer.set(buffer);
        }
        Some(shard)
    }

    /// Enters the buffer of the current epoch, and opens the gates that the epoch allows.
    ///
    /// Returns `None` if the thread has no shard, or if both buffers hold earlier epochs because a
    /// cut stopped waiting for this thread and did not drain its buffer.
    pub(super) fn enter(&self) -> Option<(ActiveBuffer, Epoch)> {
        self.without_reentry(|| {
            let shard = self.get_or_acquire_shard()?;
            loop {
                let epoch = domain().epoch.load();
                // Use the buffer that is stamped with this epoch, or else take a free buffer.
                // Prefer the buffer that was used last, so that the other buffer's pages need not
                // be resident.
                let current = shard.index_of(self.buffer.get());
                let buffers = || [current, 1 - current].into_iter();
                let index =
                    buffers().find(|&buffer| shard.stamp(buffer) == epoch.number()).or_else(
                        || buffers().find(|&buffer| shard.take_buffer(buffer, epoch.number())),
                    )?;
                let buffer = shard.arena.buffers[index];
                buffer.store(STATE, UPDATING);
                compiler_fence(Ordering::SeqCst);
                self.buffer.set(buffer);
                open_gates(shard, buffer, epoch);
                // Pairs with the cut's fences: either the cut sees the stamp, the state and the
                // gates, or this thread sees the cut's store to the epoch.
                fence(Ordering::SeqCst);
                if domain().epoch.load() == epoch || is_weakened(Site::Recheck) {
                    return Some((ActiveBuffer { shard, buffer }, epoch));
                }
                close_gates(buffer);
                leave(buffer, 0);
            }
        })
    }

    /// Releases the shard, so that another thread can claim it.
    pub(super) fn release_shard(&self, shard: &Shard) {
        self.ownership.set(Ownership::Ended);
        self.buffer.set(ArenaPtr::placeholder());
        compiler_fence(Ordering::SeqCst);
        shard.release();
    }
}

/// Enables the fast paths of `buffer`, unless the process is in [`Mode::Fence`] or a cut is closing
/// the gates. While a cut is running, the gauge gate stays closed.
fn open_gates(shard: &Shard, buffer: ArenaPtr, epoch: Epoch) {
    if mode() == Mode::Fence || epoch.is_closing() {
        return;
    }
    let Some(shared) = domain().shared() else { return };
    let SlotCounts { scalars, histograms } = usable_slots(shard);
    buffer.store(SCALAR_GATE, scalars as u64);
    buffer.store(HISTOGRAM_GATE, histograms as u64);
    if !epoch.is_cutting() {
        buffer.set_gauges(shared.gauges);
        buffer.store(GAUGE_GATE, scalars as u64);
    }
}

/// Runs at the exit of each thread that has tried to get a shard.
fn exit_hook(token: usize) {
    LOCAL.with(|local| {
        if let Ownership::RetryAfter(_) = local.ownership.get() {
            local.without_reentry(|| local.recover_shard(token));
        }
    });
    end_thread();
}

/// Resets the calling thread's state, as macOS does before it calls the exit hook.
#[cfg(all(test, target_os = "linux", not(tachometer_loom)))]
pub(crate) fn lose_thread_locals() {
    LOCAL.with(|local| {
        local.buffer.set(ArenaPtr::placeholder());
        local.ownership.set(Ownership::RetryAfter(0));
    });
}

/// Releases the calling thread's shard, now or when its open group closes.
pub fn end_thread() {
    LOCAL.with(|local| {
        let Ownership::Owns(shard) = local.ownership.get() else {
            return local.ownership.set(Ownership::Ended);
        };
        match local.active().filter(|active| active.buffer.load(STATE) != 0) {
            None => local.release_shard(shard),
            Some(active) => {
                local.ownership.set(Ownership::Orphaned(shard));
                // Make the group close by the slow path, which releases the shard.
                active.buffer.store(GAUGE_GATE, 0);
            }
        }
    });
}

/// Returns a word that only the calling thread uses, in which the sampled timers of the histogram
/// in `slot` keep their state. The word can be reset to zero at any time.
#[inline]
pub fn sampling_word(slot: u32) -> Option<&'static AtomicU64> {
    let Ownership::Owns(shard) = LOCAL.with(|local| local.ownership.get()) else { return None };
    shard.sampling_word(slot as usize)
}

/// Calls `change` with the thread's table of references. Returns `None` instead if the thread has
/// no open table, or if the caller is a signal handler that has interrupted another change.
#[inline(always)]
pub(crate) fn with_ref_table<T>(change: impl FnOnce(&'static RefTable) -> Option<T>) -> Option<T> {
    LOCAL.with(|local| {
        local.without_reentry(|| match local.ownership.get() {
            Ownership::Owns(shard) if shard.ref_table.is_open() => change(&shard.ref_table),
            _ => None,
        })
    })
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
            let Local { buffer, ownership, is_choosing, nested_groups, shardless_groups } = &self.0;
            local.buffer.swap(buffer);
            local.ownership.swap(ownership);
            local.is_choosing.swap(is_choosing);
            local.nested_groups.swap(nested_groups);
            local.shardless_groups.swap(shardless_groups);
        });
    }
}

/// Whether the calling thread is holding updates back until its open group closes.
#[cfg(tachometer_loom)]
pub fn is_staging() -> bool {
    LOCAL.with(|local| local.active()).is_some_and(|active| !active.shard.staging.is_empty())
}
