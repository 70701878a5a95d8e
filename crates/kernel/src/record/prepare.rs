//! Work that is done ahead of time, so that a thread's first update is as fast as its later ones.

use super::fork;
use super::local::{LOCAL, Ownership};
use crate::domain::domain;
use crate::platform;
use crate::ref_table::{RefTable, TABLE_BYTES};
use crate::shard::Shard;
use crate::sync::barrier;

/// Does the process's one-time setup, and assigns a [`Shard`] to the calling thread if one is
/// available.
pub(crate) fn prepare_thread() -> Option<&'static Shard> {
    if !cfg!(tachometer_loom) {
        barrier::prepare();
        platform::thread::prepare_exit_hooks();
        fork::install_handlers();
    }
    LOCAL.with(|local| {
        // A thread that failed to get a shard normally counts down a number of updates before it
        // tries again. Set the countdown to zero, so that the thread tries now.
        if let Ownership::RetryAfter(_) = local.ownership.get() {
            local.ownership.set(Ownership::RetryAfter(0));
        }
        local.without_reentry(|| local.get_or_acquire_shard())
    })
}

/// Makes the calling thread's table of references usable, and returns it. The first call on a
/// thread makes system calls. Returns `None` if the thread gets no shard, or there is no memory.
pub(crate) fn list_ref_table() -> Option<&'static RefTable> {
    fork::install_handlers();
    LOCAL.with(|local| {
        local.without_reentry(|| {
            let shard = local.get_or_acquire_shard()?;
            if !shard.ref_table.is_open() {
                let is_committed = domain().ref_tables.get(shard.index).is_some();
                if !(is_committed || shard.arena.commit_inherited(TABLE_BYTES)) {
                    return None;
                }
                shard.ref_table.open();
                domain().ref_tables.add(shard.index, &shard.ref_table);
            }
            Some(&shard.ref_table)
        })
    })
}
