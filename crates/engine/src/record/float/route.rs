//! Keeps the update that follows a lookup in a float family from being lost to a removal.
//!
//! The first update through a handle from a family checks, inside the update, that the series has
//! not ended. A series' final value comes from a cut that began after the series ended. So either
//! that cut waits for the update, or the update sees the end and looks the series up again. The
//! loom model is `first_update_through_a_handle` in `loom-tests/tests/models/expiry.rs`.

use crate::record::target::Change;
use crate::registry::SlotGuard;
use std::sync::atomic::{AtomicU32, Ordering};
use tachometer_kernel::limits::MAX_SCALARS;
use tachometer_kernel::record::{Access, FastAccess};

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
        let mut must_check = self.slot() == UNUSED;
        if must_check
            && let Some(access) = FastAccess::try_enter()
            && !guard.is_unregistered()
        {
            self.settle(guard);
            if !change.try_apply_in(&access, guard.place()) {
                change.write(guard.place(), &|update| access.apply(update));
            }
            return;
        }
        let mut successor = None;
        loop {
            let target = successor.as_ref().unwrap_or(guard);
            let access = Access::enter();
            if !(must_check && target.is_unregistered()) {
                // After an update of a successor, the next update must find the successor too.
                if successor.is_none() {
                    self.settle(guard);
                }
                return change.apply_in(&access, target.place());
            }
            drop(access);
            successor = target.look_up_again();
            must_check = successor.is_some();
        }
    }
}
