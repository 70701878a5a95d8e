//! What every way of recording has in common: a [`Target`] finds a series, and a [`Change`] says
//! what to do to it. The public methods in [`methods`](super::methods) combine the two.

use super::advance::advance;
use super::counter::add_slowly;
use super::current_trace::TraceIds;
use super::float::buckets::ExactBuckets;
use super::float::observation::{Observation, TracedObservation, seconds_of};
use super::gauge::change_slowly;
use super::histogram::record_slowly;
use super::owned::OwnedSeries;
use crate::limits::BATCH_VALUES;
use crate::registry::SlotGuard;
use crate::registry::allocation::{NO_HDR_SLOT, Place};
use crate::registry::dynamic::Purpose;
use std::time::Duration;
use tachometer_kernel::record::{
    Access, FastAccess, GaugeChange, TracedValue, Update, apply, try_add, try_add_float,
    try_change_gauge, try_record,
};
use tachometer_model::durations::DurationScale;

/// How a series stores its values.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Storage {
    /// In one word. A float metric that the registry has rejected counts its updates there.
    Scalar,
    /// In HDR buckets.
    Hdr(DurationScale),
    /// In HDR buckets, and in cells for the floats that those omit.
    Exact(&'static ExactBuckets),
}

impl Storage {
    #[inline(always)]
    pub(super) fn buckets(self) -> Option<&'static ExactBuckets> {
        if let Storage::Exact(buckets) = self { Some(buckets) } else { None }
    }

    /// Returns the slot of the HDR buckets of the series at `place`, or [`NO_HDR_SLOT`].
    #[inline(always)]
    pub(super) fn hdr_slot(self, place: Place) -> u32 {
        match self {
            Storage::Hdr(_) => place.slot,
            _ => place.hdr_slot,
        }
    }
}

/// What a lookup does if its series does not exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IfMissing {
    Create,
    Skip,
}

/// A way to reach one series: a handle, a reference to one, or a lookup in a family.
pub(crate) trait Target: Record {
    /// Calls `f` with the place of the series, and with the guard that keeps it allocated. A
    /// `static` needs no guard. Returns `None` if there is no series.
    fn with_series<T>(
        self,
        if_missing: IfMissing,
        f: impl FnOnce(Place, Option<&SlotGuard>) -> T,
    ) -> Option<T>;

    fn unregister(self);

    /// Raises a counter to `total`.
    #[inline]
    fn advance_to(self, total: u64) {
        self.with_series(IfMissing::Create, |place, guard| {
            advance(place.slot, guard, total, |n| {
                update_at(place, move |slot| Update::Add { slot, n });
                true
            })
        });
    }

    /// Returns the series as a value that borrows nothing.
    #[inline(always)]
    fn into_owned(self) -> OwnedSeries {
        let storage = self.storage();
        let owned = self.with_series(
            IfMissing::Create,
            #[inline(always)]
            |place, guard| OwnedSeries::new(place, storage, guard),
        );
        owned.unwrap_or_else(|| OwnedSeries::discarding(storage))
    }

    /// Returns what `read` finds in the series, or zero if there is none.
    #[inline]
    fn read<T: Default>(self, read: impl FnOnce(Place, Storage) -> T) -> T {
        let storage = self.storage();
        self.with_series(IfMissing::Skip, |place, _| read(place, storage)).unwrap_or_default()
    }

    /// Returns the histogram slot whose sampling state belongs to the series.
    #[inline(always)]
    fn sampling_slot(self) -> u32 {
        let storage = self.storage();
        let slot = self.with_series(IfMissing::Create, |place, _| storage.hdr_slot(place));
        slot.unwrap_or(NO_HDR_SLOT)
    }
}

/// The part of a [`Target`] that only records.
pub(crate) trait Record: Sized {
    /// Applies `change` as one update.
    fn update(self, change: impl Change);

    #[inline(always)]
    fn storage(&self) -> Storage {
        Storage::Scalar
    }

    /// Records each of `values` in an HDR histogram.
    #[inline]
    fn record_all(self, values: &[u64])
    where
        Self: Copy,
    {
        self.update_each(values, |&value| move |slot| Update::Record { slot, value, n: 1 });
    }

    /// Makes a change for each of `values`. Each chunk of [`BATCH_VALUES`] is one update.
    #[inline]
    fn update_each<V, C: Change>(self, values: &[V], change: impl Fn(&V) -> C)
    where
        Self: Copy,
    {
        for values in values.chunks(BATCH_VALUES) {
            self.update(Each { values, change: &change });
        }
    }

    /// Records `value` `n` times in a float histogram.
    #[inline(always)]
    fn observe(self, value: f64, n: u64) {
        match self.storage() {
            Storage::Exact(buckets) => self.update(Observation::new(buckets, value, n)),
            _ => count_rejected(self, n),
        }
    }

    /// Records `value` with an exemplar in a float histogram.
    #[inline]
    fn observe_traced(self, value: f64, ids: TraceIds) {
        match self.storage() {
            Storage::Exact(buckets) => {
                self.update(TracedObservation(Observation::new(buckets, value, 1), ids))
            }
            _ => count_rejected(self, 1),
        }
    }

    /// Records `duration` `n` times in a histogram of any kind.
    #[inline(always)]
    fn record_duration(self, duration: Duration, n: u64) {
        match self.storage() {
            Storage::Hdr(scale) => update_duration(self, scale, duration, n),
            Storage::Exact(buckets) => {
                self.update(Observation::of_duration(buckets, duration, n));
            }
            Storage::Scalar => count_rejected(self, n),
        }
    }

    /// Like [`Record::record_duration`], for the reading of a timer.
    #[inline(always)]
    fn record_nanos(self, nanos: u64, n: u64) {
        match self.storage() {
            Storage::Exact(buckets) => self.update(Observation::of_nanos(buckets, nanos, n)),
            Storage::Hdr(scale) => update_duration(self, scale, Duration::from_nanos(nanos), n),
            Storage::Scalar => count_rejected(self, n),
        }
    }

    /// Records `duration` with an exemplar in a histogram of any kind.
    #[inline]
    fn record_traced_duration(self, duration: Duration, ids: TraceIds) {
        let Storage::Hdr(scale) = self.storage() else {
            return self.observe_traced(seconds_of(duration), ids);
        };
        let traced = TracedValue::new(scale.value(duration), ids.0, ids.1);
        self.update(move |slot| Update::Traced { slot: scale.slot(slot), traced });
    }
}

/// Records `duration` `n` times in an HDR histogram with `scale`.
#[inline(always)]
fn update_duration(target: impl Record, scale: DurationScale, duration: Duration, n: u64) {
    // The offset is 1 if the histogram stores durations in a second slot.
    let (offset, value) = (scale.slot(0), scale.value(duration));
    target.update(move |slot| Update::Record { slot: slot + offset, value, n });
}

/// Counts `n` updates of a float histogram that the registry has rejected.
#[cold]
#[inline(never)]
fn count_rejected(target: impl Record, n: u64) {
    target.update(move |slot| Update::Add { slot, n });
}

/// What one update does to a series.
pub(crate) trait Change {
    /// Passes the writes for the series at `place` to `write`.
    fn write(&self, place: Place, write: &dyn Fn(Update));

    /// Makes the change inside an update on the fast path. Returns `false` without an effect if
    /// that is not possible.
    #[inline(always)]
    fn try_apply_in(&self, _: &FastAccess, _: Place) -> bool {
        false
    }

    /// Like [`Change::try_apply_in`], as an update of its own.
    #[inline(always)]
    fn try_apply(&self, place: Place) -> bool {
        FastAccess::try_enter().is_some_and(|access| self.try_apply_in(&access, place))
    }

    /// Makes the change inside an update on the slow path.
    #[inline]
    fn apply_in(&self, access: &Access, place: Place) {
        self.write(place, &|update| access.apply(update));
    }

    /// Makes the change on the slow path, as an update of its own.
    #[inline]
    fn apply_slowly(&self, place: Place) {
        self.apply_in(&Access::enter(), place);
    }

    /// What a family needs to know if it creates the series for this change.
    #[inline]
    fn purpose(&self) -> Purpose {
        Purpose::Update
    }
}

/// A function from the series' slot to one write. After inlining, each `match` below has one arm.
impl<F: Fn(u32) -> Update> Change for F {
    fn write(&self, place: Place, write: &dyn Fn(Update)) {
        write(self(place.slot));
    }

    #[inline(always)]
    fn try_apply_in(&self, access: &FastAccess, place: Place) -> bool {
        access.try_apply(self(place.slot))
    }

    #[inline(always)]
    fn try_apply(&self, place: Place) -> bool {
        match self(place.slot) {
            Update::Add { slot, n } => try_add(slot, n),
            Update::AddFloat { slot, value } => try_add_float(slot, value),
            Update::Gauge { slot, change } => try_change_gauge(slot, change),
            Update::Record { slot, value, n } => try_record(slot, value, n),
            traced => FastAccess::try_enter().is_some_and(|access| access.try_apply(traced)),
        }
    }

    #[inline]
    fn apply_in(&self, access: &Access, place: Place) {
        access.apply(self(place.slot));
    }

    #[inline(always)]
    fn apply_slowly(&self, place: Place) {
        match self(place.slot) {
            Update::Add { slot, n } => add_slowly(slot, n),
            Update::Gauge { slot, change } => change_slowly(slot, change),
            Update::Record { slot, value, n } => record_slowly(slot, value, n),
            other => apply(other),
        }
    }

    fn purpose(&self) -> Purpose {
        match self(0) {
            Update::Gauge { change: GaugeChange::Set(bits), .. } => Purpose::Set(bits),
            Update::Gauge { change: GaugeChange::Add(amount), .. } => {
                Purpose::Add(amount.to_bits())
            }
            _ => Purpose::Update,
        }
    }
}

/// One change for each of `values`.
struct Each<'a, V, F> {
    values: &'a [V],
    change: &'a F,
}

impl<V, C: Change, F: Fn(&V) -> C> Change for Each<'_, V, F> {
    fn write(&self, place: Place, write: &dyn Fn(Update)) {
        for value in self.values {
            (self.change)(value).write(place, write);
        }
    }

    fn try_apply_in(&self, access: &FastAccess, place: Place) -> bool {
        for (index, value) in self.values.iter().enumerate() {
            let change = (self.change)(value);
            if change.try_apply_in(access, place) {
                continue;
            }
            if index == 0 {
                return false;
            }
            // The first change has shown that `place` is valid. A cut has closed the gate since,
            // but it waits for this update.
            change.write(place, &|update| access.apply(update));
        }
        true
    }
}

/// Applies `change` to a series whose place is known.
#[inline(always)]
pub(crate) fn update_at(place: Place, change: impl Change) {
    if !change.try_apply(place) {
        change.apply_slowly(place);
    }
}

/// Applies `change` to the series of `guard`. Returns `false` without an effect if that has ended.
///
/// The check is inside the update, and a series' final value comes from a cut that began after the
/// series ended. So either that cut waits for the update, or the update sees the end. The loom model
/// is `first_update_through_a_handle` in `loom-tests/tests/models/expiry.rs`.
#[inline(always)]
pub(super) fn update_unless_ended(guard: &SlotGuard, change: &impl Change) -> bool {
    if let Some(access) = FastAccess::try_enter()
        && !guard.is_unregistered()
    {
        if !change.try_apply_in(&access, guard.place()) {
            change.write(guard.place(), &|update| access.apply(update));
        }
        return true;
    }
    let access = Access::enter();
    let is_live = !guard.is_unregistered();
    if is_live {
        change.apply_in(&access, guard.place());
    }
    is_live
}
