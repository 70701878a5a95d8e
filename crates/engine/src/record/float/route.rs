//! Keeps the update that follows a lookup in a float family from being lost to a removal.
//!
//! A handle from a family starts with an unbound route, which each fast path rejects. Its first
//! update is made only [if the series has not ended](update_unless_ended). Otherwise it becomes an
//! update through the family's lookup.

use crate::record::family::table::SeriesTable;
use crate::record::target::{Change, update_unless_ended};
use crate::registry::SlotGuard;
use crate::registry::dynamic::{SeriesReservation, hash_of};
use tachometer_kernel::binding::{Binding, Route};
use tachometer_kernel::record::Access;

/// Makes the handle with `binding` record only in `guard` from now on.
#[inline]
pub(super) fn settle(binding: &Binding, guard: &SlotGuard) {
    if !binding.load().is_bound() {
        binding.publish(Route::new(guard.slot(), 0));
    }
}

/// Applies `change` through the handle with `binding`, after the fast path has refused it.
#[inline]
pub(super) fn apply(binding: &Binding, guard: &SlotGuard, change: &impl Change) {
    if !binding.load().is_bound() {
        if update_unless_ended(guard, change) {
            return settle(binding, guard);
        }
        // The handle stays unbound, so that the next update finds the successor too.
        if update_successor(guard, change) {
            return;
        }
        settle(binding, guard);
    }
    change.apply_in(&Access::enter(), guard.place());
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
