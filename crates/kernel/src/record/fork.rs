//! Fork handlers for recorded data. The child starts from zero, so it never reports what its parent
//! has recorded.

use super::local::{LOCAL, Ownership, ShardlessGroups};
use crate::buffer::scalars;
use crate::domain::domain;
use crate::platform;
use crate::shared::SectionKind;
use crate::slot_set::INHERITED_GAUGES;
use crate::storage::layout::STATE;
use crate::sync::forking::run_around_forks;
use std::cell::Cell;
use std::mem::ManuallyDrop;
use std::sync::atomic::{AtomicBool, Ordering};

thread_local! {
    /// The state of the forking thread's buffer, which is nonzero during an update or a group. It
    /// is saved here because the system wipes the buffer before the child can read it.
    static STATE_AT_FORK: Cell<u64> = const { Cell::new(0) };
    /// The slots and values of the gauges that the child keeps. This thread-local has no
    /// destructor, so that an exiting thread can still fork.
    static GAUGES_AT_FORK: Cell<ManuallyDrop<Vec<(usize, u64)>>> = const { Cell::new(ManuallyDrop::new(Vec::new())) };
}

/// Lets a forked child keep the value of the gauge in `slot`. Call this right after allocating the
/// slot.
pub fn keep_across_forks(slot: usize) {
    // Saving the gauges allocates. The handlers of this module may run while the allocator is
    // locked, because a thread's first update installs them and must not start the allocator.
    run_around_forks(save_gauges, free_saved_gauges);
    INHERITED_GAUGES.set(slot, true);
}

/// Stores `gauges` in `GAUGES_AT_FORK`, and returns its previous contents.
fn replace_gauges(gauges: Vec<(usize, u64)>) -> Vec<(usize, u64)> {
    ManuallyDrop::into_inner(GAUGES_AT_FORK.replace(ManuallyDrop::new(gauges)))
}

/// Installs the fork handlers, unless they are installed already or this is a loom model.
///
/// Racing threads may each install them, which is harmless. A thread does not wait for another to
/// finish installing, because in a forked child that other thread no longer exists.
pub(super) fn install_handlers() {
    static IS_INSTALLED: AtomicBool = AtomicBool::new(cfg!(tachometer_loom));
    if !IS_INSTALLED.load(Ordering::Acquire) {
        platform::thread::on_fork(before_fork, nothing, after_fork_in_child);
        IS_INSTALLED.store(true, Ordering::Release);
    }
}

extern "C" fn nothing() {}

/// Saves the gauges that the child inherits.
fn save_gauges() {
    if let Some(shared) = domain().shared() {
        let gauges = INHERITED_GAUGES
            .members_below(shared.arena.committed_scalars())
            .map(|slot| (slot, shared.gauge(slot)));
        replace_gauges(gauges.collect());
    }
}

fn free_saved_gauges() {
    replace_gauges(Vec::new());
}

/// Saves the state of this thread's buffer.
extern "C" fn before_fork() {
    let active = LOCAL.with(|local| local.active());
    STATE_AT_FORK.set(active.map_or(0, |active| active.buffer.load(STATE)));
}

/// Discards all recorded data, restores the inherited gauges, and reopens the groups that the
/// forking thread had open.
extern "C" fn after_fork_in_child() {
    let domain = domain();
    for shard in domain.shards.iter() {
        shard.wipe();
    }
    if let Some(shared) = domain.shared() {
        shared.wipe();
    }
    domain.shardless.clear();
    // Start a new epoch with no cut in progress, because the parent may have been in a cut.
    domain.epoch.store(domain.epoch.load().flipped().after_cut());
    let epoch = domain.epoch.load().number();

    let gauges = replace_gauges(Vec::new());
    if let Some(shared) = domain.shared() {
        for &(slot, bits) in
            gauges.iter().filter(|(slot, _)| *slot < shared.arena.committed_scalars())
        {
            shared.gauges.store(8 * slot, bits);
            scalars::set_mark(shared.buffer(epoch), slot);
        }
    }
    // Save the gauges in `GAUGES_AT_FORK` again. If the handlers were installed twice, this
    // function runs again, wipes the gauges, and must restore them again.
    replace_gauges(gauges);

    LOCAL.with(|local| {
        if let Ownership::Owns(shard) | Ownership::Orphaned(shard) = local.ownership.get() {
            shard.claim(platform::thread::id());
        }
        if STATE_AT_FORK.get() != 0
            && let Some(active) = local.active()
        {
            active.shard.take_buffer(active.shard.index_of(active.buffer), epoch);
            active.buffer.store(STATE, STATE_AT_FORK.get());
        }
        let depth = local.shardless_groups.get().depth;
        if depth > 0 {
            local.shardless_groups.set(ShardlessGroups { depth, epoch });
            domain.shardless.enter_unchecked(epoch, SectionKind::Group);
        }
    });
}
