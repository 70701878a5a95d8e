//! Lowers the priority of the threads of hotstuff_rs that busy-poll.
//!
//! Each replica has two such threads: one calls event handlers, and one serves blocks to peers. At
//! normal priority, the eight threads of four replicas would occupy two cores almost completely,
//! and a run would only measure their polling.

use std::cell::Cell;

/// The nice value with the lowest priority.
#[cfg(target_os = "linux")]
const LOWEST_PRIORITY: i32 = 19;

thread_local! {
    static IS_LOWERED: Cell<bool> = const { Cell::new(false) };
}

/// Permanently gives the calling thread the lowest priority, and names it as a polling thread. Does
/// nothing on later calls, or on systems other than Linux.
pub fn lower_priority() {
    if IS_LOWERED.replace(true) {
        return;
    }
    #[cfg(target_os = "linux")]
    {
        // On Linux, a thread ID selects only that thread. Lowering a priority needs no privileges.
        let _ =
            rustix::process::setpriority_process(Some(rustix::thread::gettid()), LOWEST_PRIORITY);
        // `cpu_time` finds the polling threads by this name, to measure their CPU time.
        let _ = rustix::thread::set_name(crate::cpu_time::POLLING_THREAD);
    }
}
