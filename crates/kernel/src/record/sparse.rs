//! *Sparse updates*, for counters that are too numerous and too rarely updated to justify memory in
//! every thread's shard.
//!
//! A sparse update is an atomic addition to the buffer that all threads share in one epoch. The
//! thread still enters its own buffer, as for any update, so a cut waits for the thread. The cut
//! drains a shared buffer only after it has waited for all threads of that epoch. So the claims in
//! the [crate documentation](crate) hold for sparse updates too.
//!
//! A slot can receive both sparse and regular updates, because the cut adds up all buffers.

use super::access::{Access, Exit};
use super::fast::FastAccess;
use super::local::LOCAL;
use crate::buffer::scalars;
use crate::domain::domain;
use crate::storage::ArenaPtr;
use crate::storage::layout::STAGED;
use crate::update::Update;

/// A sparse update in progress on the fast path. The cut waits until it is dropped.
#[derive(Debug)]
pub struct SparseAccess {
    access: FastAccess,
    shared: SharedBuffer,
}

impl SparseAccess {
    /// Begins an update. Returns `None` if the thread must use [`apply_shared`].
    #[inline(always)]
    pub fn try_enter() -> Option<SparseAccess> {
        let access = FastAccess::try_enter()?;
        let active = LOCAL.with(|local| local.active())?;
        Some(SparseAccess { access, shared: SharedBuffer::of(active.epoch())? })
    }

    /// The number of the update's epoch.
    #[inline(always)]
    pub fn epoch(&self) -> u64 {
        self.shared.epoch
    }

    /// Prefetches a counter. An atomic addition holds up all later accesses, so their cache misses
    /// would otherwise come one after another.
    #[inline(always)]
    pub fn prefetch(&self, slot: u32) {
        scalars::prefetch_shared(self.shared.buffer, slot as usize);
    }

    /// Adds to a counter in the shared buffer, or makes any other update as usual.
    #[inline(always)]
    pub fn apply(&self, update: Update) {
        if !self.shared.try_add(update) && !self.access.try_apply(update) {
            self.access.apply(update);
        }
    }
}

/// Applies `updates` atomically, and returns the number of their epoch. Additions to counters go to
/// that epoch's shared buffer.
///
/// Returns `None` without an effect if the thread has a staged group open. Such a group holds its
/// updates back until it closes, and then writes them to the thread's own buffer.
pub fn apply_shared(updates: impl IntoIterator<Item = Update>) -> Option<u64> {
    // On either path, `access` keeps the thread inside the update until all is written.
    if let Some(access) = SparseAccess::try_enter() {
        updates.into_iter().for_each(|update| access.apply(update));
        return Some(access.epoch());
    }
    let access = Access::enter();
    if access.exit.get() == Exit::State(STAGED) {
        return None;
    }
    if let Some(shared) = SharedBuffer::of(access.target.epoch) {
        for update in updates {
            if !shared.try_add(update) {
                access.target.write(update, /* ends_staged_group */ false);
            }
        }
    }
    Some(access.target.epoch)
}

/// The shared buffer of an epoch that the thread has entered.
#[derive(Debug)]
struct SharedBuffer {
    epoch: u64,
    buffer: ArenaPtr,
    committed_slots: usize,
}

impl SharedBuffer {
    #[inline(always)]
    fn of(epoch: u64) -> Option<SharedBuffer> {
        let shared = domain().shared()?;
        let committed_slots = shared.arena.committed_scalars();
        Some(SharedBuffer { epoch, buffer: shared.buffer(epoch), committed_slots })
    }

    /// Returns `false` without an effect unless `update` adds to a counter.
    #[inline(always)]
    fn try_add(&self, update: Update) -> bool {
        match update {
            Update::Add { slot, n } if (slot as usize) < self.committed_slots => {
                scalars::add_shared(self.buffer, slot as usize, n);
            }
            Update::AddFloat { slot, value } if (slot as usize) < self.committed_slots => {
                scalars::add_float_shared(self.buffer, slot as usize, value);
            }
            _ => return false,
        }
        true
    }
}
