//! Finds a member (a series) of a family, and returns a [`SlotGuard`] that keeps its storage
//! allocated for a handle. This takes no lock if the member exists.
//!
//! The [sweep](super::sweep) that runs during each snapshot must not remove a member that a lookup
//! has just found. The lookup therefore marks the member as used inside an update's critical
//! section, which the next snapshot waits for. That snapshot's sweep sees the mark, and later
//! sweeps see the handle. Even if the handle is dropped before any sweep sees it, a snapshot
//! includes the handle's updates before the series can expire.
//!
//! # References
//!
//! A timer or a guard must not write the count of handles, which all threads share. Its lookup
//! takes a [`SlotRef`](tachometer_kernel::refs::SlotRef) inside the update instead, which sweeps
//! treat as a handle. That reference must be taken before the slot is retired, but the application
//! can remove the member at any time. So a member that *lends* its slots keeps them allocated after
//! its removal, until every update that may have found it has ended. Only the first reference takes
//! the family's lock, to make the member lend them. The loom model is
//! `reference_through_a_lookup`.

use super::format::{Format, may_add_series};
use super::insert::Purpose;
use super::key::Packed;
use super::{DynamicFamily, Member, MemberState, hash_of};
use crate::registry::SlotGuard;
use crate::registry::allocation::Place;
use std::sync::atomic::Ordering;
use tachometer_kernel::record::{Access, FastAccess, InUpdate};
use tachometer_kernel::refs::drop_after_lookups;

impl DynamicFamily {
    /// Returns the series of `values`, creating it if necessary. If that fails, returns the
    /// overflow series.
    #[inline]
    pub(crate) fn acquire(&self, values: &[Packed<'_>], format: Format<'_>) -> SlotGuard {
        let hash = hash_of(values);
        let guard = FastAccess::try_enter()
            .and_then(|access| self.acquire_existing(&access, hash, values, Purpose::Handle));
        guard.unwrap_or_else(|| self.acquire_slowly(hash, values, format, Purpose::Handle))
    }

    /// Returns the series of `values` for a handle, if it exists. Returns `None` for a gauge or a
    /// float metric, whose mark of use cannot tell the sweep that it has had a handle.
    pub(crate) fn try_acquire(&self, values: &[Packed<'_>]) -> Option<SlotGuard> {
        if self.updates_touch() {
            return None;
        }
        let hash = hash_of(values);
        match FastAccess::try_enter() {
            Some(access) => self.acquire_existing(&access, hash, values, Purpose::Handle),
            None => self.acquire_existing(&Access::enter(), hash, values, Purpose::Handle),
        }
    }

    #[inline(always)]
    fn acquire_existing(
        &self,
        access: &impl InUpdate,
        hash: u64,
        values: &[Packed<'_>],
        purpose: Purpose,
    ) -> Option<SlotGuard> {
        let member = self.claim_existing(access, hash, values)?;
        self.mark_use(member, purpose);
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

    /// Like [`Self::acquire`], for any `purpose`.
    #[cold]
    #[inline(never)]
    pub(crate) fn acquire_slowly(
        &self,
        hash: u64,
        values: &[Packed<'_>],
        format: Format<'_>,
        purpose: Purpose,
    ) -> SlotGuard {
        self.check_label_count(values);
        let access = Access::enter();
        let must_lend = purpose == Purpose::Reference
            && self.get(&access, hash, values).is_some_and(|member| !member.lends_slots());
        let existing = self.acquire_existing(&access, hash, values, purpose);
        if existing.is_none()
            && let Some(overflow) = self.overflow_if_no_room(&access, hash, values, purpose)
        {
            return overflow.clone();
        }
        drop(access);
        if !must_lend && let Some(guard) = existing {
            return guard;
        }

        // Use the overflow series if this thread is already inside the engine, for example because
        // a global allocator records metrics. Adding a member would then deadlock.
        if !may_add_series() {
            return existing.unwrap_or_else(|| self.overflow_with_pending_export().clone());
        }
        let guard = self.get_or_overflow(values, format, purpose);
        self.export_pending_overflow();
        // `guard` is `None` if the family has ended. Its overflow series is then no longer
        // exported, so the handle's updates are discarded.
        guard.unwrap_or_else(|| self.overflow.clone())
    }

    /// Finds or creates the series of `values`, for an update that follows later, such as that of a
    /// timer. Returns `None` if it could not be created.
    pub(crate) fn reserve(
        &self,
        hash: u64,
        values: &[Packed<'_>],
        format: Format<'_>,
    ) -> Option<Place> {
        if let Some(member) = self.get(&Access::enter(), hash, values)
            && let Some(slot) = member.lease.claim()
        {
            return Some(member.place(slot));
        }
        // Relaxed: if a stale `is_full` wrongly reports the family as full, the later update
        // creates the series.
        if self.is_full.load(Ordering::Relaxed) || !may_add_series() {
            return None;
        }
        self.get_or_create(values, format, Purpose::Update).map(|guard| guard.place())
    }

    /// Whether the update that made the reservation may create the series with `hash`. Returns
    /// `false` if the application has removed that series since the reservation.
    pub(crate) fn may_create(&self, reservation: SeriesReservation, hash: u64) -> bool {
        reservation.0.is_none_or(|removal_count| !self.removals.includes(hash, removal_count))
    }
}

impl Member {
    /// Relaxed: if this is set, so it is for whoever removes the member later, under the lock.
    #[inline(always)]
    pub(super) fn lends_slots(&self) -> bool {
        self.lends_slots.load(Ordering::Relaxed)
    }

    /// Returns the place of the series, to which the caller may take references before its update
    /// ends. Returns `None` if the series has expired, or does not lend its slots yet.
    #[inline(always)]
    pub(crate) fn place_for_reference(&self) -> Option<Place> {
        let slot = self.lease.claim().filter(|_| self.lends_slots())?;
        self.visit();
        Some(self.place(slot))
    }
}

impl Drop for MemberState {
    fn drop(&mut self) {
        self.registration().memberships().fetch_sub(1, Ordering::Relaxed);
        if self.member.lends_slots() {
            drop_after_lookups(Box::new(self.guard.clone()));
        }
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

    /// `removals` is the family's count from before the series was looked up.
    #[inline(always)]
    pub(crate) fn new(removals: u32, exists: bool) -> SeriesReservation {
        SeriesReservation(exists.then_some(removals))
    }

    /// Whether the reservation found or created the series.
    pub(crate) fn is_reserved(self) -> bool {
        self.0.is_some()
    }
}
