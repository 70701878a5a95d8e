//! Counts the live guards that a full family of gauges has [refused](super::overflow).
//!
//! A series that is created during the life of such a guard would lack its amount. A guard must not
//! allocate, so the counts are in a fixed table. Label values that share a cell wait for each other's
//! guards.
//!
//! A `set` or a handle creates the series nevertheless, which is then NaN until it is set. A value
//! that is set includes the guards of that time, so each of them subtracts its amount when it ends.

use super::DynamicFamily;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use tachometer_kernel::record::{Access, GaugeChange, Update};

/// The counts of one family.
// Relaxed: a cell guards no other data. A lookup sees the refusals that happened before it.
#[derive(Debug)]
pub(super) struct RefusedGuards(Box<[AtomicU32]>);

/// Counts as a refused guard until it is dropped.
#[derive(Debug)]
pub(crate) struct RefusedGuard {
    family: Arc<DynamicFamily>,
    hash: u64,
}

// No application code runs while the family changes, so a panic cannot corrupt it.
impl UnwindSafe for RefusedGuard {}
impl RefUnwindSafe for RefusedGuard {}

impl RefusedGuard {
    /// Records that a guard has found no series for the label values with `hash`. Returns `None`
    /// unless `family` has gauges and has been full.
    pub(crate) fn new(family: &Arc<DynamicFamily>, hash: u64) -> Option<RefusedGuard> {
        family.refused_guards()?.cell(hash).fetch_add(1, Ordering::Relaxed);
        Some(RefusedGuard { family: family.clone(), hash })
    }

    /// Subtracts the guard's `amount` from the series that its label values have got since, if any.
    #[cold]
    #[inline(never)]
    pub(crate) fn subtract(&self, amount: f64) {
        let access = Access::enter();
        // The guard has no room for the label values, so their 64-bit hash stands for them.
        if let Some(member) = self.family.table.get(&access, self.hash, |it| it.began_unknown)
            && let Some(slot) = member.lease.claim()
        {
            member.visit();
            access.apply(Update::Gauge { slot, change: GaugeChange::Add(-amount) });
        }
    }
}

impl Drop for RefusedGuard {
    // Out of line, so that the code that drops other guards stays small.
    #[cold]
    #[inline(never)]
    fn drop(&mut self) {
        if let Some(guards) = self.family.refused_guards() {
            guards.cell(self.hash).fetch_sub(1, Ordering::Relaxed);
        }
    }
}

impl RefusedGuards {
    /// Returns two cells for each of a family's `members`, and at least 8,192.
    pub(super) fn for_members(members: usize) -> RefusedGuards {
        RefusedGuards((0..(2 * members).max(8_192)).map(|_| AtomicU32::new(0)).collect())
    }

    fn cell(&self, hash: u64) -> &AtomicU32 {
        &self.0[hash as usize % self.0.len()]
    }

    /// Whether a refused guard for the label values with `hash` may still exist.
    pub(super) fn contains(&self, hash: u64) -> bool {
        self.cell(hash).load(Ordering::Relaxed) != 0
    }
}
