//! Counts the live guards that a full family of gauges has [refused](super::overflow).
//!
//! A series that is created during the life of such a guard would lack its amount. A guard must not
//! allocate, so the counts are in a fixed table. Label values that share a cell wait for each other's
//! guards.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

/// The counts of one family. Its guards share them, because a guard can outlive its family.
// Relaxed: a cell guards no other data. A lookup sees the refusals that happened before it.
#[derive(Debug)]
pub(super) struct RefusedGuards(Box<[AtomicU32]>);

/// Counts as a refused guard until it is dropped.
#[derive(Debug)]
pub(crate) struct RefusedGuard {
    guards: Arc<RefusedGuards>,
    hash: u32,
}

impl Drop for RefusedGuard {
    // Out of line, so that the code that drops other guards stays small.
    #[cold]
    #[inline(never)]
    fn drop(&mut self) {
        self.guards.cell(self.hash).fetch_sub(1, Ordering::Relaxed);
    }
}

impl RefusedGuards {
    /// Returns two cells for each of a family's `members`, and at least 8,192.
    pub(super) fn for_members(members: usize) -> Arc<RefusedGuards> {
        Arc::new(RefusedGuards((0..(2 * members).max(8_192)).map(|_| AtomicU32::new(0)).collect()))
    }

    fn cell(&self, hash: u32) -> &AtomicU32 {
        &self.0[hash as usize % self.0.len()]
    }

    /// Records that a guard for the label values with `hash` has found no series.
    pub(super) fn add(self: &Arc<Self>, hash: u64) -> RefusedGuard {
        self.cell(hash as u32).fetch_add(1, Ordering::Relaxed);
        RefusedGuard { guards: self.clone(), hash: hash as u32 }
    }

    /// Whether a refused guard for the label values with `hash` may still exist.
    pub(super) fn contains(&self, hash: u64) -> bool {
        self.cell(hash as u32).load(Ordering::Relaxed) != 0
    }
}
