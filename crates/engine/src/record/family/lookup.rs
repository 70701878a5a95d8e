//! Updates of a series that is found by its label values.

use super::Metric;
use super::label_set::LabelSet;
use crate::registry::dynamic::key::Packed;
use crate::registry::dynamic::{DynamicFamily, Format, Purpose, SeriesReservation};
use crate::{Counter, Gauge, Histogram, Kind, UpDownCounter};
use std::fmt;
use std::marker::PhantomData;
use std::time::Duration;
use tachometer_kernel::record::{Access, FastAccess, GaugeChange, TracedValue, Update, apply};
use tachometer_kernel::sync::reentrancy::Busy;

/// A series of a [`Family`](crate::Family) or a [`TypedFamily`](crate::TypedFamily), identified by
/// its label values. The lookup happens when the series is updated.
#[derive(Clone, Copy)]
#[must_use = "the series is not looked up until a value is recorded"]
pub struct Lookup<'a, M: Metric, const N: usize> {
    /// If this is `None`, the update is discarded.
    family: Option<&'a DynamicFamily>,
    /// The label values, already converted to the form that the family's table compares, so that no
    /// application code runs during the lookup.
    labels: LabelSet<'a, N>,
    metric: PhantomData<fn() -> M>,
}

impl<M: Metric, const N: usize> fmt::Debug for Lookup<'_, M, N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.family.map_or("", DynamicFamily::name);
        let values = &self.labels.values;
        f.debug_struct("Lookup").field("family", &name).field("values", values).finish()
    }
}

impl<'a, M: Metric, const N: usize> Lookup<'a, M, N> {
    #[inline(always)]
    pub(super) fn new(family: Option<&'a DynamicFamily>, labels: LabelSet<'a, N>) -> Self {
        Lookup { family, labels, metric: PhantomData }
    }

    /// Updates the series. `update` takes the series' slot, which is the index of its storage, and
    /// returns the update to make.
    #[inline(always)]
    fn apply(self, update: impl Fn(u32) -> Update) {
        if let Some(family) = self.family {
            self.apply_to(family, SeriesReservation::NONE, update);
        }
    }

    /// Like [`Self::apply`], but does not create the series again if it was removed after
    /// `reservation` was made.
    #[inline(always)]
    fn apply_to(
        self,
        family: &DynamicFamily,
        reservation: SeriesReservation,
        update: impl Fn(u32) -> Update,
    ) {
        let LabelSet { hash, values } = self.labels;
        if let Some(access) = FastAccess::try_enter()
            && let Some(member) = family.get_array(&access, hash, &values)
            && access.try_apply(update(member.lease.peek(&access)))
        {
            // Mark a gauge as used, so that it does not expire. Its value cannot show whether it is
            // idle, because a gauge can be set to the same value repeatedly.
            if M::KIND == Kind::Gauge {
                member.touch();
            }
            return;
        }
        // The slow path takes references, which forces their targets into memory. Pass it copies,
        // so that the fast path can keep the originals in registers.
        let (values, update) = (values, update);
        apply_slowly(family, hash, &values, reservation, &update);
    }
}

/// The slow path: updates the series with the label values `values`, creating it if necessary.
#[cold]
#[inline(never)]
fn apply_slowly(
    family: &DynamicFamily,
    hash: u64,
    values: &[Packed<'_>],
    reservation: SeriesReservation,
    update: &dyn Fn(u32) -> Update,
) {
    apply_or_create(family, hash, values, None, reservation, update);
}

/// Like [`apply_slowly`], but can also create a series whose key has digests.
#[inline]
pub(crate) fn apply_or_create(
    family: &DynamicFamily,
    hash: u64,
    values: &[Packed<'_>],
    format: Format<'_>,
    reservation: SeriesReservation,
    update: &dyn Fn(u32) -> Update,
) {
    // A series can be removed between its creation and the update, and a snapshot can then take its
    // final value. So the slot always comes from a lookup inside the update, which the snapshot
    // waits for.
    loop {
        let access = Access::enter();
        // Discard the update if the application has removed the series since it was reserved.
        if reservation.is_reserved()
            && family.get(&access, hash, values).is_none()
            && !family.may_create(reservation, hash)
        {
            return;
        }
        if let Some(slot) = family.slot_for_update(&access, hash, values) {
            return access.apply(update(slot));
        }
        if family.has_ended() {
            return;
        }
        drop(access);
        let Some(_busy) = Busy::begin() else {
            // The thread is already inside the engine, so creating the series could deadlock. Use
            // the overflow series, which is shared by all label values that have no series.
            return apply(update(family.overflow_with_pending_export().slot() as u32));
        };
        let purpose = match update(0) {
            Update::Gauge { change: GaugeChange::Set(bits), .. } => Purpose::Set(bits),
            _ => Purpose::Update,
        };
        let Some(guard) = family.get_or_overflow(values, format, purpose) else { return };
        family.export_pending_overflow();
        if family.is_overflow(&guard) {
            return apply(update(guard.slot() as u32));
        }
        if purpose != Purpose::Update {
            // The gauge was set under the lock that a removal takes.
            return;
        }
    }
}

impl<const N: usize> Lookup<'_, Counter, N> {
    /// Adds one.
    #[inline(always)]
    pub fn inc(self) {
        self.add(1);
    }

    /// Adds `n`.
    #[inline(always)]
    pub fn add(self, n: u64) {
        self.apply(move |slot| Update::Add { slot, n });
    }
}

impl<const N: usize> Lookup<'_, UpDownCounter, N> {
    /// Adds one.
    #[inline(always)]
    pub fn inc(self) {
        self.add(1);
    }

    /// Subtracts one.
    #[inline(always)]
    pub fn dec(self) {
        self.add(-1);
    }

    /// Adds `n`, which may be negative.
    #[inline(always)]
    pub fn add(self, n: i64) {
        self.apply(move |slot| Update::Add { slot, n: n as u64 });
    }
}

impl<const N: usize> Lookup<'_, Histogram, N> {
    /// Records `value`, in the histogram's recorded unit.
    #[inline(always)]
    pub fn record(self, value: u64) {
        self.record_n(value, 1);
    }

    /// Records `value` `n` times.
    #[inline(always)]
    pub fn record_n(self, value: u64, n: u64) {
        self.apply(move |slot| Update::Record { slot, value, n });
    }

    /// Records `value` with an exemplar; see [`Histogram::record_with_exemplar`].
    pub fn record_with_exemplar(self, value: u64, trace_id: [u8; 16], span_id: [u8; 8]) {
        let traced = TracedValue::new(value, trace_id, span_id);
        self.apply(move |slot| Update::Traced { slot, traced });
    }

    /// Records a duration; see [`Histogram::record_duration`].
    #[inline(always)]
    pub fn record_duration(self, duration: Duration) {
        self.record_reserved(duration, SeriesReservation::NONE);
    }

    /// Creates the series now, for a duration that is recorded later. Pass the result to
    /// [`Self::record_reserved`].
    #[inline]
    pub(crate) fn reserve(&self) -> SeriesReservation {
        let LabelSet { hash, values } = &self.labels;
        self.family.map_or(SeriesReservation::NONE, |family| family.reserve(*hash, values))
    }

    /// Records a duration, unless the series was removed after `reservation` was made.
    #[inline(always)]
    pub(crate) fn record_reserved(self, duration: Duration, reservation: SeriesReservation) {
        let Some(family) = self.family else { return };
        // The offset is 1 if the histogram stores durations in a second slot, and 0 otherwise.
        let offset = family.scale.slot(0);
        let value = family.scale.value(duration);
        self.apply_to(family, reservation, move |slot| Update::Record {
            slot: slot + offset,
            value,
            n: 1,
        });
    }
}

/// Records a duration in a series of a family, with the IDs of a trace and a span as its exemplar.
pub fn record_duration_with_exemplar<const N: usize>(
    series: Lookup<'_, Histogram, N>,
    duration: Duration,
    (trace, span): ([u8; 16], [u8; 8]),
) {
    let Some(family) = series.family else { return };
    let traced = TracedValue::new(family.scale.value(duration), trace, span);
    series.apply_to(family, SeriesReservation::NONE, |slot| Update::Traced {
        slot: family.scale.slot(slot),
        traced,
    });
}

impl<const N: usize> Lookup<'_, Gauge, N> {
    /// Sets the value.
    #[inline(always)]
    pub fn set(self, value: f64) {
        self.apply(move |slot| Update::Gauge { slot, change: GaugeChange::Set(value.to_bits()) });
    }

    /// Adds `value`, which may be negative.
    #[inline]
    pub fn add(self, value: f64) {
        self.apply(move |slot| Update::Gauge { slot, change: GaugeChange::Add(value) });
    }
}
