//! Distinguishes periodic snapshots from requested snapshots.

use std::cell::Cell;

thread_local! {
    pub(super) static IS_AGGREGATOR: Cell<bool> = const { Cell::new(false) };
}

/// Returns `true` if this thread is taking a periodic snapshot, as opposed to one that was
/// requested.
pub fn is_tick() -> bool {
    IS_AGGREGATOR.get()
}
