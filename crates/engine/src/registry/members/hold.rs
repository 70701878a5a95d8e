//! Finds a member (a series) of a family, and returns a [`HeldSlot`] that keeps its storage
//! allocated for a handle. This takes no lock if the member exists.
//!
//! The lookup must not race with the [sweep](super::sweep) that removes idle members after each
//! *cut*, the step that reads all updates for a snapshot. The lookup marks the member as used
//! inside an update's critical section, which a cut waits for. The sweep after the next cut
//! therefore keeps the member, and later sweeps see that a handle holds it. Even if the handle is
//! dropped before any sweep sees it, a cut includes the handle's updates before the series can
//! expire.

use super::join::Purpose;
use super::key::Packed;
use super::{Member, Members, hash_of};
use crate::registry::HeldSlot;
use std::sync::atomic::Ordering;
use tachometer_kernel::record::{Access, Entry, Inside};
use tachometer_kernel::sync::held::Busy;

impl Members {
    /// Returns the series of `values`, creating it if necessary. If that fails, returns the
    /// overflow series.
    #[inline]
    pub(crate) fn hold(&self, values: &[Packed<'_>]) -> HeldSlot {
        let hash = hash_of(values);
        let held = Entry::try_enter().and_then(|entry| self.hold_existing(&entry, hash, values));
        held.unwrap_or_else(|| self.hold_slowly(hash, values))
    }

    #[inline(always)]
    fn hold_existing(
        &self,
        inside: &impl Inside,
        hash: u64,
        values: &[Packed<'_>],
    ) -> Option<HeldSlot> {
        let member = self.keep_existing(inside, hash, values)?;
        member.touch();
        member.registration.upgrade().map(HeldSlot::of)
    }

    /// Returns the member for `values` unless it has expired, and cancels a pending expiry.
    #[inline(always)]
    fn keep_existing<'a>(
        &'a self,
        inside: &'a impl Inside,
        hash: u64,
        values: &[Packed<'_>],
    ) -> Option<&'a Member> {
        self.get(inside, hash, values).filter(|member| member.lease.claim().is_some())
    }

    #[cold]
    #[inline(never)]
    fn hold_slowly(&self, hash: u64, values: &[Packed<'_>]) -> HeldSlot {
        let access = Access::enter();
        if let Some(held) = self.hold_existing(&access, hash, values) {
            return held;
        }
        if self.slot_for_update(&access, hash, values) == Some(self.overflow.slot() as u32) {
            return self.overflow.clone();
        }
        drop(access);
        // Use the overflow series if this thread is already inside the engine, for example because
        // a global allocator records metrics. Adding a member would then deadlock.
        let Some(_busy) = Busy::begin() else { return self.overflow_with_pending_export().clone() };
        let held = self.join_or_overflow(values, Purpose::Handle);
        self.export_pending_overflow();
        // `held` is `None` if the family has ended. Its overflow series is then no longer exported,
        // so the handle's updates are discarded.
        held.unwrap_or_else(|| self.overflow.clone())
    }

    /// Creates the series of `values` for an update that follows later, such as that of a timer.
    #[inline]
    pub(crate) fn reserve(&self, hash: u64, values: &[Packed<'_>]) -> SeriesReservation {
        let removals = self.removals.count();
        let exists = Entry::try_enter()
            .is_some_and(|entry| self.keep_existing(&entry, hash, values).is_some())
            || self.reserve_slowly(hash, values);
        SeriesReservation(exists.then_some(removals))
    }

    /// Finds or creates the series of `values`. Returns `false` if it could not be created.
    #[cold]
    #[inline(never)]
    fn reserve_slowly(&self, hash: u64, values: &[Packed<'_>]) -> bool {
        if self.keep_existing(&Access::enter(), hash, values).is_some() {
            return true;
        }
        // Relaxed: if the family has capacity after all, the later update creates the series.
        let has_capacity = !self.is_full.load(Ordering::Relaxed) && self.may_join(values);
        has_capacity
            && Busy::begin().is_some_and(|_busy| self.join(values, Purpose::Update).is_some())
    }

    /// Whether the update that made the reservation may create the series with `hash`. Returns
    /// `false` if the application may have removed that series since the reservation.
    pub(crate) fn may_create(
        &self,
        SeriesReservation(removals): SeriesReservation,
        hash: u64,
    ) -> bool {
        removals.is_none_or(|since| !self.removals.may_include(hash, since))
    }
}

/// A family's removal count at the time when one of its series was [reserved](Members::reserve).
/// `None` if the series could not be created, for example because the family was full.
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
