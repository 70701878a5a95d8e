//! Counts the live guards that full families of gauges have [refused](super::overflow).
//!
//! A series that is created during the life of such a guard would lack its amount. A guard can
//! outlive its family, and must not allocate, so the counts are in a table of the process. Label
//! values that share a cell wait for each other's guards.

use super::DynamicFamily;
use std::sync::atomic::{AtomicU32, Ordering};

const CELL_COUNT: usize = 1 << 16;

/// Relaxed: a cell guards no other data. A lookup sees the refusals that happened before it.
static CELLS: [AtomicU32; CELL_COUNT] = [const { AtomicU32::new(0) }; CELL_COUNT];

/// Counts as a refused guard until it is dropped.
#[derive(Debug)]
pub(crate) struct RefusedGuard(&'static AtomicU32);

impl Drop for RefusedGuard {
    #[inline(always)]
    fn drop(&mut self) {
        release(self.0);
    }
}

/// Out of line, so that the code that drops other guards stays small.
#[cold]
#[inline(never)]
fn release(cell: &AtomicU32) {
    cell.fetch_sub(1, Ordering::Relaxed);
}

impl DynamicFamily {
    fn guard_cell(&self, hash: u64) -> &'static AtomicU32 {
        // The slot separates the families that have the same label values.
        &CELLS[(hash as usize ^ self.overflow.slot()) % CELL_COUNT]
    }

    /// Records that a guard for the label values with `hash` has found no series.
    pub(crate) fn refuse_guard(&self, hash: u64) -> RefusedGuard {
        let cell = self.guard_cell(hash);
        cell.fetch_add(1, Ordering::Relaxed);
        RefusedGuard(cell)
    }

    /// Whether a refused guard for the label values with `hash` may still exist.
    pub(super) fn has_refused_guards(&self, hash: u64) -> bool {
        self.lost_changes().is_some() && self.guard_cell(hash).load(Ordering::Relaxed) != 0
    }
}
