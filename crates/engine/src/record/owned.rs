//! A series that a timer or a guard records in after all of its handles may have been dropped.

use super::counter::add_slowly;
use super::float::buckets::ExactBuckets;
use super::float::observation::Observation;
use super::histogram::HistogramRef;
use super::target::{Change, Record, Storage, update_at};
use crate::registry::SlotGuard;
use crate::registry::allocation::Place;
use crate::registry::dynamic::RefusedGuard;
use tachometer_kernel::refs::{Slot, SlotRef};
use tachometer_kernel::slots::{DISCARD_SLOT, SINK};
use tachometer_model::durations::DurationScale;

/// Keeps a series from expiring, and its slots from being reused. Unlike a clone of a handle, it
/// normally writes no memory that threads share.
#[derive(Debug)]
pub(crate) struct OwnedSeries {
    pub(super) place: Place,
    storage: Storage,
    pub(super) hold: Hold,
}

/// The reference of an [`OwnedSeries`]. It is three words, the size of a [`RefusedGuard`].
#[derive(Debug)]
pub(super) enum Hold {
    /// A `static` needs no reference.
    None,
    /// A reference that only the thread counts. It also keeps the HDR slot of a float histogram.
    Local { _reference: SlotRef },
    /// A reference that all threads count together, if the thread cannot count its own.
    Shared { _guard: SlotGuard },
    /// A full family of gauges had no series for the guard.
    Refused(RefusedGuard),
}

/// Returns the slot that a reference to the series at `place` names.
#[inline(always)]
fn slot_of(place: Place, storage: Storage) -> Slot {
    match storage {
        Storage::Hdr(_) => Slot::Histogram(place.slot),
        _ => Slot::Scalar(place.slot),
    }
}

impl OwnedSeries {
    /// Returns a series whose updates are not exported, in place of one with `storage`.
    pub(super) fn discarding(storage: Storage) -> OwnedSeries {
        let (slot, storage) = match storage {
            Storage::Scalar => (SINK, Storage::Scalar),
            _ => (DISCARD_SLOT, Storage::Hdr(DurationScale::NANOSECONDS)),
        };
        OwnedSeries::new(Place::of(slot as u32), storage, None)
    }

    /// Returns a gauge whose updates are not exported, for a refused guard.
    pub(super) fn refused(guard: RefusedGuard) -> OwnedSeries {
        let hold = Hold::Refused(guard);
        OwnedSeries { place: Place::of(SINK as u32), storage: Storage::Scalar, hold }
    }

    #[inline(always)]
    pub(super) fn borrow(&self) -> Borrowed {
        Borrowed { place: self.place, storage: self.storage }
    }

    #[inline(always)]
    pub(crate) fn new(place: Place, storage: Storage, guard: Option<&SlotGuard>) -> OwnedSeries {
        let Some(guard) = guard else { return OwnedSeries { place, storage, hold: Hold::None } };
        let hold = match SlotRef::new(slot_of(place, storage)) {
            Some(reference) => Hold::Local { _reference: reference },
            None => Hold::Shared { _guard: guard.clone() },
        };
        OwnedSeries { place, storage, hold }
    }

    /// Like [`OwnedSeries::new`], inside the update that has found `place`. Returns `None` if the
    /// thread cannot count the reference itself.
    #[inline(always)]
    pub(crate) fn try_new(place: Place, storage: Storage) -> Option<OwnedSeries> {
        let reference = SlotRef::try_new(slot_of(place, storage))?;
        Some(OwnedSeries { place, storage, hold: Hold::Local { _reference: reference } })
    }
}

/// Where an [`OwnedSeries`] records. It must not be used after that series is dropped.
#[derive(Clone, Copy)]
pub(crate) struct Borrowed {
    place: Place,
    storage: Storage,
}

impl Record for Borrowed {
    #[inline(always)]
    fn update(self, change: impl Change) {
        update_at(self.place, change);
    }

    #[inline(always)]
    fn storage(&self) -> Storage {
        self.storage
    }

    #[inline(always)]
    fn record_nanos(self, nanos: u64, n: u64) {
        match self.storage {
            Storage::Hdr(scale) => {
                HistogramRef { slot: self.place.slot, scale, handle: None }.record_nanos(nanos, n);
            }
            storage => record_exactly(self.place, storage.buckets(), nanos, n),
        }
    }
}

/// Out of line, so that it takes no registers from the other case.
#[inline(never)]
fn record_exactly(place: Place, buckets: Option<&'static ExactBuckets>, nanos: u64, n: u64) {
    match buckets {
        Some(buckets) => update_at(place, Observation::of_nanos(buckets, nanos, n)),
        None => add_slowly(place.slot, n),
    }
}
