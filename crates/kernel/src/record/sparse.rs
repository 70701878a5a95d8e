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
#[inline(always)]
pub fn apply_shared(updates: impl IntoIterator<Item = Update>) -> Option<u64> {
    // On either path, `access` keeps the thread inside the update until all is written.
    if let Some(access) = FastAccess::try_enter()
        && let Some(active) = LOCAL.with(|local| local.active())
    {
        let target = Target { active: Some(active), epoch: active.epoch() };
        write(target, Some(&access), updates);
        return Some(target.epoch);
    }
    apply_slowly(updates)
}

#[cold]
#[inline(never)]
fn apply_slowly(updates: impl IntoIterator<Item = Update>) -> Option<u64> {
    let access = Access::enter();
    if access.exit.get() == Exit::State(STAGED) {
        return None;
    }
    write(access.target, None, updates);
    Some(access.target.epoch)
}

/// Writes `updates` in the epoch of `target`, which the thread has entered.
#[inline(always)]
fn write(
    target: Target,
    fast_access: Option<&FastAccess>,
    updates: impl IntoIterator<Item = Update>,
) {
    let Some(shared) = domain().shared() else { return };
    let buffer = shared.buffer(target.epoch);
    let committed_slots = shared.arena.committed_scalars();
    // Unlike a loop, `for_each` compiles a chain of known updates to straight code.
    updates.into_iter().for_each(
        #[inline(always)]
        |update| match update {
            Update::Add { slot, n } if (slot as usize) < committed_slots => {
                scalars::add_shared(buffer, slot as usize, n);
            }
            Update::AddFloat { slot, value } if (slot as usize) < committed_slots => {
                scalars::add_float_shared(buffer, slot as usize, value);
            }
            // Other updates are applied as usual.
            _ if fast_access.is_some_and(|access| access.try_apply(update)) => {}
            _ => target.write(update, /* ends_staged_group */ false),
        },
    );
}
