//! Finds a member (a series) of a family, and returns a [`SlotGuard`] that keeps its storage
//! allocated for a handle. This takes no lock if the member exists.
//!
//! The [sweep](super::sweep) that runs during each snapshot must not remove a member that a lookup
//! has just found. The lookup therefore marks the member as used inside an update's critical
//! section, which the next snapshot waits for. That snapshot's sweep sees the mark, and later
//! sweeps see the handle. Even if the handle is dropped before any sweep sees it, a snapshot
//! includes the handle's updates before the series can expire.

use super::insert::{Format, Purpose};
use super::key::Packed;
use super::{DynamicFamily, Member, hash_of};
use crate::registry::SlotGuard;
use std::sync::atomic::Ordering;
use tachometer_kernel::record::{Access, FastAccess, InUpdate};
use tachometer_kernel::sync::reentrancy::Busy;

impl DynamicFamily {
    /// Returns the series of `values`, creating it if necessary. If that fails, returns the
    /// overflow series.
    #[inline]
    pub(crate) fn acquire(&self, values: &[Packed<'_>], format: Format<'_>) -> SlotGuard {
        let hash = hash_of(values);
        let guard =
            FastAccess::try_enter().and_then(|access| self.acquire_existing(&access, hash, values));
        guard.unwrap_or_else(|| self.acquire_slowly(hash, values, format))
    }

    /// Returns the series of `values` for a handle, if it exists. Returns `None` for a gauge or a
    /// float metric, whose mark of use cannot tell the sweep that it has had a handle.
    pub(crate) fn try_acquire(&self, values: &[Packed<'_>]) -> Option<SlotGuard> {
        if self.updates_touch() {
            return None;
        }
        let hash = hash_of(values);
        match FastAccess::try_enter() {
            Some(access) => self.acquire_existing(&access, hash, values),
            None => self.acquire_existing(&Access::enter(), hash, values),
        }
    }

    #[inline(always)]
    fn acquire_existing(
        &self,
        access: &impl InUpdate,
        hash: u64,
        values: &[Packed<'_>],
    ) -> Option<SlotGuard> {
        let member = self.claim_existing(access, hash, values)?;
        member.touch();
        member.registration.upgrade().map(SlotGuard::new)
    }

    /// Returns the member for `values` unless it has expired, and cancels a pending expiry.
    #[inline(always)]
    fn claim_existing<'a>(
        &'a self,
        access: &'a impl InUpdate,
        hash: u64,
        values: &[Packed<'_>],
    ) -> Option<&'a Member> {
        self.get(access, hash, values).filter(|member| member.lease.claim().is_some())
    }

    #[cold]
    #[inline(never)]
    fn acquire_slowly(&self, hash: u64, values: &[Packed<'_>], format: Format<'_>) -> SlotGuard {
        if values.len() != self.config.label_names.len()
            && let Some(_busy) = Busy::begin()
        {
            self.log_label_count(values);
        }
        let access = Access::enter();
        if let Some(guard) = self.acquire_existing(&access, hash, values) {
            return guard;
        }
        if self.slot_for_update(&access, hash, values) == Some(self.overflow.slot() as u32) {
            return self.overflow.clone();
        }
        drop(access);

        // Use the overflow series if this thread is already inside the engine, for example because
        // a global allocator records metrics. Adding a member would then deadlock.
        let Some(_busy) = Busy::begin() else { return self.overflow_with_pending_export().clone() };
        let guard = self.get_or_overflow(values, format, Purpose::Handle);
        self.export_pending_overflow();
        // `guard` is `None` if the family has ended. Its overflow series is then no longer
        // exported, so the handle's updates are discarded.
        guard.unwrap_or_else(|| self.overflow.clone())
    }

    /// Creates the series of `values` for an update that follows later, such as that of a timer.
    #[inline]
    pub(crate) fn reserve(&self, hash: u64, values: &[Packed<'_>]) -> SeriesReservation {
        let removals = self.removals.count();
        let exists = FastAccess::try_enter()
            .is_some_and(|access| self.claim_existing(&access, hash, values).is_some())
            || self.reserve_slowly(hash, values);
        SeriesReservation(exists.then_some(removals))
    }

    /// Finds or creates the series of `values`. Returns `false` if it could not be created.
    #[cold]
    #[inline(never)]
    fn reserve_slowly(&self, hash: u64, values: &[Packed<'_>]) -> bool {
        if self.claim_existing(&Access::enter(), hash, values).is_some() {
            return true;
        }
        // Relaxed: if a stale `is_full` wrongly reports the family as full, the later update
        // creates the series.
        let has_capacity = !self.is_full.load(Ordering::Relaxed) && self.are_valid(values);
        has_capacity
            && Busy::begin()
                .is_some_and(|_busy| self.get_or_insert(values, &[], Purpose::Update).is_some())
    }

    /// Whether the update that made the reservation may create the series with `hash`. Returns
    /// `false` if the application may have removed that series since the reservation.
    pub(crate) fn may_create(&self, reservation: SeriesReservation, hash: u64) -> bool {
        reservation.0.is_none_or(|removal_count| !self.removals.may_include(hash, removal_count))
    }
}

/// A family's removal count at the time when one of its series was
/// [reserved](DynamicFamily::reserve). `None` if the series could not be created, for example
/// because the family was full.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SeriesReservation(Option<u32>);

impl SeriesReservation {
    /// For an update that has not reserved its series.
    pub(crate) const NONE: SeriesReservation = SeriesReservation(None);

    /// Whether the reservation found or created the series.
    pub(crate) fn is_reserved(self) -> bool {
        self.0.is_some()
    }
}
