//! Work that is done ahead of time, so that a thread's first update is as fast as its later ones.

use super::fork;
use super::local::{LOCAL, Ownership};
use crate::platform;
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
