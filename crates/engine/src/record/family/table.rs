//! The part of a family with run-time labels that does not depend on its types: the slow paths
//! that create a series for an update or for a handle.

use super::element::FoundSeries;
use crate::Kind;
use crate::record::float::buckets::ExactBuckets;
use crate::record::owned::OwnedSeries;
use crate::record::target::{Change, Storage};
use crate::registry::allocation::is_float;
use crate::registry::dynamic::key::Packed;
use crate::registry::dynamic::{
    DynamicFamily, Format, Purpose, RefusedGuard, SeriesReservation, hash_of, may_add_series,
};
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;
use tachometer_kernel::record::{Access, Update, apply};

/// A registered family.
#[derive(Clone, Debug)]
pub(crate) struct SeriesTable {
    pub(crate) family: Arc<DynamicFamily>,
    /// `Some` if the series are float histograms, unless the family was rejected.
    pub(crate) buckets: Option<&'static ExactBuckets>,
}

// No application code runs while the family changes, so a panic cannot corrupt it.
impl UnwindSafe for SeriesTable {}
impl RefUnwindSafe for SeriesTable {}

impl SeriesTable {
    pub(crate) fn new(family: Arc<DynamicFamily>) -> SeriesTable {
        let definition = family.definition();
        let has_buckets = definition.kind == Kind::FloatHistogram && !family.is_rejected();
        SeriesTable { buckets: has_buckets.then(|| ExactBuckets::of(definition)), family }
    }

    pub(super) fn storage(&self) -> Storage {
        match (self.buckets, self.family.definition().kind) {
            (Some(buckets), _) => Storage::Exact(buckets),
            (None, Kind::Histogram) => Storage::Hdr(self.family.scale),
            (None, _) => Storage::Scalar,
        }
    }

    /// Whether this is a rejected family of floats, whose one slot counts its updates.
    pub(super) fn has_no_floats(&self) -> bool {
        self.family.is_rejected() && is_float(self.family.definition().kind)
    }

    /// Applies `change` to the series with the label values `values`, and creates it if necessary.
    /// It does not create a series that was removed after `reservation` was made.
    #[cold]
    #[inline(never)]
    pub(in crate::record) fn update(
        &self,
        hash: u64,
        values: &[Packed<'_>],
        format: Format<'_>,
        reservation: SeriesReservation,
        change: &dyn Change,
    ) {
        let family = &*self.family;
        if self.has_no_floats() {
            let slot = family.overflow_with_pending_export().slot() as u32;
            return apply(Update::Add { slot, n: 1 });
        }
        family.check_label_count(values);
        // A series can be removed between its creation and the update, and a snapshot can then take
        // its final value. So the slot always comes from a lookup inside the update, which the
        // snapshot waits for.
        loop {
            let access = Access::enter();
            // Discard the update if the application has removed the series since it was reserved.
            if reservation.is_reserved()
                && family.get(&access, hash, values).is_none()
                && !family.may_create(reservation, hash)
            {
                return;
            }
            let purpose = change.purpose();
            if let Some(place) = family.place_for_update(&access, hash, values, purpose) {
                change.apply_in(&access, place);
                drop(access);
                if family.is_plain_overflow(place.slot) {
                    family.find_after_refusal(hash, values, format, purpose);
                }
                return;
            }
            if family.has_ended() {
                return;
            }
            drop(access);
            if !may_add_series() {
                // The thread is already inside the engine, so creating the series could deadlock.
                // Use the overflow series, which is shared by all label values that have no series.
                return change.apply_slowly(family.overflow_with_pending_export().place());
            }
            let Some(guard) = family.get_or_overflow(values, format, purpose) else { return };
            family.export_pending_overflow();
            if family.is_overflow(&guard) {
                change.apply_slowly(guard.place());
                if family.is_plain_overflow(guard.place().slot) {
                    family.find_after_refusal(hash, values, format, purpose);
                }
                return;
            }
            if matches!(purpose, Purpose::Set(_)) {
                // The gauge was set under the lock that a removal takes.
                return;
            }
        }
    }

    /// Finds or creates the series of `values`, for a handle. If the thread is already inside the
    /// engine, creating a series would deadlock, so this returns the overflow series instead.
    pub(super) fn find(
        &self,
        values: &[Packed<'_>],
        format: Format<'_>,
        purpose: Purpose,
    ) -> FoundSeries {
        let family = &*self.family;
        if purpose == Purpose::OwningHandle && may_add_series() {
            family.sweep_without_engine();
        }
        let existing = if purpose == Purpose::Handle { family.try_acquire(values) } else { None };
        let guard = existing.or_else(|| {
            family.check_label_count(values);
            if !may_add_series() {
                return (!family.has_ended()).then(|| family.acquire(values, None));
            }
            let guard = family.get_or_overflow(values, format, purpose);
            family.export_pending_overflow();
            guard
        });
        // The handles of refused gauges must not read each other's values.
        let guard = match guard {
            Some(guard) if family.refuses(purpose) && family.is_overflow(&guard) => {
                family.find_after_refusal(hash_of(values), values, format, purpose)
            }
            guard => guard,
        };
        FoundSeries { guard, buckets: self.buckets, is_rejected: family.is_rejected() }
    }

    /// Finds or creates the series of `values`, for a timer or a guard.
    #[cold]
    #[inline(never)]
    pub(super) fn own(&self, hash: u64, values: &[Packed<'_>], format: Format<'_>) -> OwnedSeries {
        let family = &*self.family;
        let mut guard = family.acquire_slowly(hash, values, format, Purpose::Reference);
        if family.refuses(Purpose::Reference) && family.is_overflow(&guard) {
            let refused = RefusedGuard::new(&self.family, hash, format);
            match family.find_after_refusal(hash, values, format, Purpose::Reference) {
                Some(series) => guard = series,
                None => return OwnedSeries::refused(refused),
            }
        }
        OwnedSeries::new(guard.place(), self.storage(), Some(&guard))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{FamilyOf, Gauge, Registry};

    /// Threads rarely meet like this, so the test takes the last step of each refusal itself.
    #[test]
    fn a_refusal_finds_a_series_that_was_created_meanwhile_and_creates_none() {
        let registry = Registry::new();
        let lag = registry.metric("lag", "Help.").keys(["id"]).limit(1);
        let lag: FamilyOf<Gauge, String> = lag.family_of().unwrap();
        let values = [Packed::text("late")];
        let find = |purpose| {
            lag.dynamic().find_after_refusal(hash_of(&values), &values, None, purpose).is_some()
        };
        let (set, add) = (Purpose::Set(5f64.to_bits()), Purpose::Add(1f64.to_bits()));
        for id in ["first", "refused"] {
            lag.at(id).set(0.0);
        }
        lag.remove("first");
        // A series outside the family makes each refusal look under the lock.
        registry.metric("lag", "Help.").label("id", "outside").gauge().unwrap();
        assert_eq!([set, add, Purpose::Handle, Purpose::Reference].map(find), [false; 4]);

        let late = lag.handle("late");
        assert!(find(Purpose::Handle) && find(Purpose::Reference) && late.value() == 0.0);
        assert!(find(set) && late.value() == 5.0);
        assert!(find(add) && late.value().is_nan());
    }
}
