//! Distinguishes periodic snapshots from requested snapshots.

use std::cell::Cell;

thread_local! {
    /// Set on the aggregator thread, and on a helper thread while it runs callbacks for the
    /// aggregator thread.
    pub(super) static IS_PERIODIC: Cell<bool> = const { Cell::new(false) };
}

/// Returns `true` if this thread is taking a periodic snapshot, as opposed to one that was
/// requested.
pub fn is_periodic_snapshot() -> bool {
    IS_PERIODIC.get()
}
