//! The lookup of a series by its label values, apart from the types of the labels.

use super::element::Element;
use super::table::SeriesTable;
use crate::Kind;
use crate::record::advance::advance;
use crate::record::owned::OwnedSeries;
use crate::record::target::{Change, IfMissing, Record, Storage, Target, update_unless_ended};
use crate::registry::SlotGuard;
use crate::registry::allocation::{NO_HDR_SLOT, Place};
use crate::registry::dynamic::key::Packed;
use crate::registry::dynamic::{DynamicFamily, Format, Purpose, SeriesReservation};
use std::marker::PhantomData;
use tachometer_kernel::record::{FastAccess, Update};
use tachometer_model::durations::DurationScale;

/// The label values of a lookup.
pub(super) trait Key {
    /// Calls `f` with the hash of the values, and the values in the form that a table compares.
    /// This can run application code, so it must come before an update begins.
    fn with_packed<T>(&self, f: impl FnOnce(u64, &[Packed<'_>]) -> T) -> T;

    /// Like [`Key::with_packed`], for a caller that may create the series.
    fn with_format<T>(&self, f: impl FnOnce(u64, &[Packed<'_>], Format<'_>) -> T) -> T;
}

impl<K: Key> Key for &K {
    #[inline(always)]
    fn with_packed<T>(&self, f: impl FnOnce(u64, &[Packed<'_>]) -> T) -> T {
        K::with_packed(self, f)
    }

    #[inline]
    fn with_format<T>(&self, f: impl FnOnce(u64, &[Packed<'_>], Format<'_>) -> T) -> T {
        K::with_format(self, f)
    }
}

/// A series of the type `M` that has not been looked up yet.
pub(super) struct Search<'a, M, K> {
    /// If this is `None`, updates are discarded.
    table: Option<&'a SeriesTable>,
    pub(super) key: K,
    /// Keeps a timer from bringing back a series that was removed while it ran.
    reservation: SeriesReservation,
    metric: PhantomData<fn() -> M>,
}

impl<M, K: Copy> Copy for Search<'_, M, K> {}

impl<M, K: Copy> Clone for Search<'_, M, K> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<'a, M, K> Search<'a, M, K> {
    #[inline(always)]
    pub(super) fn new(table: Option<&'a SeriesTable>, key: K) -> Self {
        Search { table, key, reservation: SeriesReservation::NONE, metric: PhantomData }
    }

    #[inline(always)]
    pub(super) fn by_ref(&self) -> Search<'a, M, &K> {
        let Search { table, ref key, reservation, metric } = *self;
        Search { table, key, reservation, metric }
    }

    /// Returns the family, unless its updates are discarded.
    #[inline]
    fn live_family(&self) -> Option<&'a DynamicFamily> {
        self.table.map(|table| &*table.family).filter(|family| !family.has_ended())
    }

    pub(super) fn family_name(&self) -> &str {
        self.table.map_or("", |table| table.family.name())
    }
}

impl<M: Element, K: Key> Search<'_, M, K> {
    /// Creates the series now, for a duration that is recorded later.
    #[inline(always)]
    pub(super) fn reserve(&mut self) {
        if let Some(table) = self.table {
            let removals = table.family.removal_count();
            self.reservation = SeriesReservation::new(removals, self.place().is_some());
        }
    }

    /// Returns a guard that keeps the series allocated, or `None` if there is no series.
    #[inline]
    fn guard(&self, if_missing: IfMissing) -> Option<SlotGuard> {
        let family = self.live_family()?;
        self.key.with_format(|hash, values, format| match if_missing {
            IfMissing::Create => Some(family.acquire_slowly(hash, values, format, Purpose::Update)),
            IfMissing::Skip => family.peek(hash, values, format),
        })
    }

    /// Finds or creates the series. Returns `None` if it could not be created.
    #[inline(always)]
    fn place(&self) -> Option<Place> {
        #[cold]
        #[inline(never)]
        fn create(table: &SeriesTable, key: &impl Key) -> Option<Place> {
            key.with_format(|hash, values, format| table.family.reserve(hash, values, format))
        }
        let table = self.table?;
        let place = self.key.with_packed(
            #[inline(always)]
            |hash, values| {
                let access = FastAccess::try_enter()?;
                let member = table.family.get_inlined(&access, hash, values)?;
                Some(member.place(member.lease.claim()?))
            },
        );
        place.or_else(|| create(table, &self.key))
    }
}

impl<M: Element, K: Key> Record for Search<'_, M, K> {
    #[inline(always)]
    fn update(self, change: impl Change) {
        #[cold]
        #[inline(never)]
        fn update_slowly(
            table: &SeriesTable,
            key: &impl Key,
            reservation: SeriesReservation,
            change: &dyn Change,
        ) {
            key.with_format(|hash, values, format| {
                table.update(hash, values, format, reservation, change);
            });
        }
        let Some(table) = self.table else { return };
        let is_done = self.key.with_packed(
            #[inline(always)]
            |hash, values| {
                if let Some(access) = FastAccess::try_enter()
                    && let Some(member) = table.family.get_inlined(&access, hash, values)
                    && change.try_apply_in(&access, member.place(member.lease.peek(&access)))
                {
                    // The value of a gauge or a float counter cannot show whether it is idle,
                    // because an update can leave it as it was.
                    if matches!(M::SERIES_KIND, Kind::Gauge | Kind::FloatCounter) {
                        member.touch();
                    }
                    return true;
                }
                false
            },
        );
        if !is_done {
            // The slow path takes references, which forces their targets into memory. Pass it
            // copies, so that the fast path can keep the originals in registers.
            let (key, change) = (self.key, change);
            update_slowly(table, &key, self.reservation, &change);
        }
    }

    /// The type rules out most cases, so that callers need no code for them.
    #[inline(always)]
    fn storage(&self) -> Storage {
        let nanoseconds = Storage::Hdr(DurationScale::NANOSECONDS);
        let buckets = || self.table.and_then(|table| table.buckets);
        match M::SERIES_KIND {
            Kind::Histogram if M::IS_TIMING => nanoseconds,
            Kind::Histogram => {
                self.table.map_or(nanoseconds, |table| Storage::Hdr(table.family.scale))
            }
            Kind::FloatHistogram | Kind::Summary => {
                buckets().map_or(Storage::Scalar, Storage::Exact)
            }
            _ => Storage::Scalar,
        }
    }
}

impl<M: Element, K: Key> Target for Search<'_, M, K> {
    fn with_series<T>(
        self,
        if_missing: IfMissing,
        f: impl FnOnce(Place, Option<&SlotGuard>) -> T,
    ) -> Option<T> {
        let guard = self.guard(if_missing)?;
        Some(f(guard.place(), Some(&guard)))
    }

    /// The difference is computed outside the update, so the series can be removed before it. The
    /// total then belongs to a new series.
    fn advance_to(self, total: u64) {
        let mut ended: Option<SlotGuard> = None;
        while let Some(family) = self.live_family() {
            let guard = self.key.with_format(|hash, values, format| {
                family.acquire_slowly(hash, values, format, Purpose::Total)
            });
            let try_add = |n| update_unless_ended(&guard, &move |slot| Update::Add { slot, n });
            // If the lookup finds the ended series again, there is no other to record in.
            if ended.is_some_and(|ended| ended.slot() == guard.slot())
                || advance(guard.place().slot, Some(&guard), total, try_add)
            {
                return;
            }
            ended = Some(guard);
        }
    }

    fn unregister(self) {
        if let Some(table) = self.table {
            self.key.with_format(|_, values, format| table.family.remove_formatted(values, format));
        }
    }

    #[inline(always)]
    fn into_owned(self) -> OwnedSeries {
        #[cold]
        #[inline(never)]
        fn own_slowly(table: &SeriesTable, key: &impl Key) -> OwnedSeries {
            key.with_format(|hash, values, format| table.own(hash, values, format))
        }
        let storage = self.storage();
        let Some(table) = self.table else { return OwnedSeries::discarding(storage) };
        let owned = self.key.with_packed(
            #[inline(always)]
            |hash, values| {
                let access = FastAccess::try_enter()?;
                let member = table.family.get_inlined(&access, hash, values)?;
                OwnedSeries::try_new(member.place_for_reference()?, storage)
            },
        );
        match owned {
            Some(series) => series,
            None => own_slowly(table, &{ self.key }),
        }
    }

    #[inline(always)]
    fn sampling_slot(self) -> u32 {
        self.place().map_or(NO_HDR_SLOT, |place| self.storage().hdr_slot(place))
    }
}
