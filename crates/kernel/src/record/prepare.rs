//! Work that is done ahead of time, so that a thread's first update is as fast as its later ones.

use super::fork;
use super::local::{LOCAL, Ownership};
use crate::platform;
use crate::sync::barrier;
use std::ops::Range;

/// Gives the calling thread a shard, and makes the cells of `scalars` and the start of its journals resident.
///
/// Returns `false` if there is no shard for it.
pub(crate) fn prepare_thread(scalars: Range<usize>, journal_bytes: usize) -> bool {
    if !cfg!(tachometer_loom) {
        barrier::prepare();
        platform::thread::prepare_exit_hooks();
        fork::watch();
    }
    let shard = LOCAL.with(|local| {
        if let Ownership::Wanted(_) = local.ownership.get() {
            local.ownership.set(Ownership::Wanted(0));
        }
        local.exclusively(|| local.shard())
    });
    shard.inspect(|shard| shard.prefault(scalars, journal_bytes)).is_some()
}
