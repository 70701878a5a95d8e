//! What `fork` does to recorded data: the child starts from zero, so it never reports what its parent has recorded.

use super::local::{LOCAL, Ownership};
use crate::domain::domain;
use crate::platform;
use crate::shared::Visit;
use crate::storage::layout::STATE;
use std::cell::Cell;
use std::sync::atomic::{AtomicBool, Ordering};

thread_local! {
    /// The state of the forking thread's bank, which the system wipes before the child can read it.
    static STATE_AT_FORK: Cell<u64> = const { Cell::new(0) };
}

/// Installs the handlers. Threads that race here both do, which is harmless; waiting for each other would hang a forked child.
pub(super) fn watch() {
    static IS_WATCHED: AtomicBool = AtomicBool::new(cfg!(tachometer_loom));
    if !IS_WATCHED.load(Ordering::Acquire) {
        platform::thread::on_fork(prepare, parent, child);
        IS_WATCHED.store(true, Ordering::Release);
    }
}

extern "C" fn prepare() {
    STATE_AT_FORK.set(LOCAL.with(|local| local.seat()).map_or(0, |seat| seat.bank.load(STATE)));
}

extern "C" fn parent() {}

/// Empties everything, and reopens the groups that the forking thread had open.
extern "C" fn child() {
    let domain = domain();
    domain.shards.iter().for_each(|shard| shard.wipe());
    domain.shared().inspect(|shared| shared.wipe());
    domain.guests.clear();
    // A cut in the parent may have been under way.
    domain.epoch.store(domain.epoch.load().flipped().finished());
    let epoch = domain.epoch.load().number();
    LOCAL.with(|local| {
        if let Ownership::Owns(shard) | Ownership::Orphan(shard) = local.ownership.get() {
            shard.claim(platform::thread::id());
        }
        if let Some(seat) = local.seat().filter(|_| STATE_AT_FORK.get() != 0) {
            seat.shard.take_bank(seat.shard.index_of(seat.bank), epoch);
            seat.bank.store(STATE, STATE_AT_FORK.get());
        }
        if let (depth @ 1.., _) = local.guest_groups.get() {
            local.guest_groups.set((depth, epoch));
            domain.guests.join(epoch, Visit::Group);
        }
    });
}
