//! Keeps the update that follows a lookup in a float family from being lost to a removal.
//!
//! The first update through a handle from a family is made only [if the series has not
//! ended](update_unless_ended). Otherwise it becomes an update through the family's lookup.

use crate::record::family::table::SeriesTable;
use crate::record::target::{Change, update_unless_ended};
use crate::registry::SlotGuard;
use crate::registry::dynamic::{SeriesReservation, hash_of};
use std::sync::atomic::{AtomicU32, Ordering};
use tachometer_kernel::limits::MAX_SCALARS;
use tachometer_kernel::record::Access;

/// The route of a handle before its first update. It exceeds every slot, so the bounds check of
/// each fast path rejects it.
const UNUSED: u32 = 2 * MAX_SCALARS as u32;

/// The slot that a handle's fast path uses, or [`UNUSED`]. Relaxed: it publishes nothing.
#[derive(Debug)]
pub(super) struct Route(AtomicU32);

impl Clone for Route {
    fn clone(&self) -> Route {
        Route(AtomicU32::new(self.slot()))
    }
}

impl Route {
    /// The route of a handle that a family has just looked up.
    #[inline]
    pub(super) const fn unused() -> Route {
        Route(AtomicU32::new(UNUSED))
    }

    /// The route of a handle that records only in `guard`.
    pub(super) fn to(guard: &SlotGuard) -> Route {
        Route(AtomicU32::new(guard.slot() as u32))
    }

    #[inline(always)]
    pub(super) fn slot(&self) -> u32 {
        self.0.load(Ordering::Relaxed)
    }

    /// Makes the handle record only in `guard` from now on.
    #[inline]
    pub(super) fn settle(&self, guard: &SlotGuard) {
        if self.slot() == UNUSED {
            self.0.store(guard.slot() as u32, Ordering::Relaxed);
        }
    }

    /// Applies `change`, after the fast path has refused it.
    #[inline]
    pub(super) fn apply(&self, guard: &SlotGuard, change: &impl Change) {
        if self.slot() == UNUSED {
            if update_unless_ended(guard, change) {
                return self.settle(guard);
            }
            // The route stays unused, so that the next update finds the successor too.
            if update_successor(guard, change) {
                return;
            }
            self.settle(guard);
        }
        change.apply_in(&Access::enter(), guard.place());
    }
}

/// Applies `change` to whichever series now has the labels of `ended`. Returns `false` without an
/// effect unless another thread has recently removed `ended` from its family.
#[cold]
#[inline]
fn update_successor(ended: &SlotGuard, change: &dyn Change) -> bool {
    let updated = ended.with_former_key(|family, values| {
        let table = SeriesTable::new(family.clone());
        table.update(hash_of(values), values, None, SeriesReservation::NONE, change);
    });
    updated.is_some()
}
