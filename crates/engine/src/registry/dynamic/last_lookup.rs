//! Remembers each thread's last lookup in a float family.
//!
//! Such a lookup returns a handle, so another thread can remove the series before the update that
//! follows. That update must count, while the updates through a handle that was kept for longer
//! must not bring the series back. The last lookup tells the two apart.

use super::DynamicFamily;
use crate::registry::SlotGuard;
use std::cell::Cell;
use std::sync::Arc;
use tachometer_kernel::sync::reentrancy::Busy;

thread_local! {
    /// The slot that the lookup returned, and the address of its family.
    static LAST_LOOKUP: Cell<Option<(usize, usize)>> = const { Cell::new(None) };
}

/// Forgets the lookup, because a removal by the same thread does not race with its update.
pub(in crate::registry) fn forget_last_lookup() {
    LAST_LOOKUP.set(None);
}

impl DynamicFamily {
    /// Records that the calling thread has just looked up `guard` in this family.
    #[inline]
    pub(crate) fn remember_lookup(&self, guard: &SlotGuard) {
        LAST_LOOKUP.set(Some((guard.slot(), std::ptr::from_ref(self).addr())));
    }
}

impl SlotGuard {
    /// Repeats the calling thread's last lookup, if that returned this series, which has been
    /// removed since. Returns `None` if its family no longer exists.
    pub(crate) fn look_up_again(&self) -> Option<SlotGuard> {
        let (_, address) = LAST_LOOKUP.get().filter(|(slot, _)| *slot == self.slot())?;
        // A thread that is inside the engine cannot take the registry's lock.
        drop(Busy::begin()?);
        let (registration, labels) = self.series();
        let family = self.registry()?.with_tables(|tables| {
            let metric = tables.families.get(&registration.definition.name)?;
            let mut families = metric.dynamic_families.iter().map(|entry| &entry.family);
            families.find(|family| Arc::as_ptr(family).addr() == address).cloned()
        })?;
        let guard = family.with_values_of(labels, |values| family.acquire(values))?;
        family.remember_lookup(&guard);
        Some(guard)
    }
}
