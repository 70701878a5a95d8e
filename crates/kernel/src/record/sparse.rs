//! *Sparse updates*, for counters that are too numerous and too rarely updated to justify memory in
//! every thread's shard.
//!
//! A sparse update is an atomic addition to the buffer that all threads share in one epoch. The
//! thread still enters its own buffer, as for any update, so a cut waits for the thread. The cut
//! drains a shared buffer only after it has waited for all threads of that epoch. So the claims in
//! the [crate documentation](crate) hold for sparse updates too.
//!
//! A slot can receive both sparse and regular updates, because the cut adds up all buffers.

use super::access::{Access, Exit, Target};
use super::fast::FastAccess;
use super::local::LOCAL;
use crate::buffer::scalars;
use crate::domain::domain;
use crate::storage::layout::STAGED;
use crate::update::Update;

/// Applies `updates` atomically, and returns the number of their epoch. Additions to counters go to
/// that epoch's shared buffer.
///
/// Returns `None` without an effect if the thread has a staged group open. Such a group holds its
/// updates back until it closes, and then writes them to the thread's own buffer.
#[inline]
pub fn apply_shared(updates: impl IntoIterator<Item = Update>) -> Option<u64> {
    // Enter by the fast path (`fast_access`) if possible, or else by the slow path (`access`).
    // Either guard keeps the thread inside the update until this function returns.
    let fast_access = FastAccess::try_enter();
    let active = fast_access.as_ref().and_then(|_| LOCAL.with(|local| local.active()));
    let fast_access = fast_access.filter(|_| active.is_some());
    let mut access = None;
    let target = match active {
        Some(active) => Target { active: Some(active), epoch: active.epoch() },
        None => access.insert(Access::enter()).target,
    };
    if access.as_ref().is_some_and(|access| access.exit.get() == Exit::State(STAGED)) {
        return None;
    }
    let Some(shared) = domain().shared() else { return Some(target.epoch) };
    let buffer = shared.buffer(target.epoch);
    let committed_slots = shared.arena.committed_scalars();
    for update in updates {
        match update {
            Update::Add { slot, n } if (slot as usize) < committed_slots => {
                scalars::add_shared(buffer, slot as usize, n);
            }
            Update::AddFloat { slot, value } if (slot as usize) < committed_slots => {
                scalars::add_float_shared(buffer, slot as usize, value);
            }
            // Other updates are applied as usual.
            _ if fast_access.as_ref().is_some_and(|fast_access| fast_access.try_apply(update)) => {}
            _ => target.write(update, /* ends_staged_group */ false),
        }
    }
    Some(target.epoch)
}
