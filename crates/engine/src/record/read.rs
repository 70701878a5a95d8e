//! Reading a series through its handle or a lookup, with or without an engine.

use super::float::buckets::ExactBuckets;
use super::gauge;
use super::target::Storage;
use crate::limits::DEFAULT_CUT_TIMEOUT;
use crate::registry::allocation::Place;
use crate::registry::values_after_cut::Amendments;
use crate::{Counter, Gauge, Unit};
use std::time::Duration;
use tachometer_kernel::cut::{self, Buffers, Cut, Cutter};
use tachometer_kernel::locks;
use tachometer_kernel::slots::{DISCARD_SLOT, SINK};
use tachometer_model::durations::DurationScale;
use tachometer_model::histogram::float::FloatTotals;

impl Amendments {
    /// Gives the snapshot the current value of `gauge`.
    pub fn gauge(&mut self, gauge: &Gauge) {
        let slot = gauge.as_ref().slot;
        self.0.push((slot, gauge::bits(slot)));
    }

    /// Gives the snapshot the current total of `counter`. No later cut has less.
    pub fn counter(&mut self, counter: &Counter) {
        let slot = counter.as_ref().slot;
        self.0.push((slot, current_total(slot)));
    }
}

/// Returns the current total of the counter that is stored in `slot`.
///
/// Returns zero for the slot [`SINK`]. All handles that have no storage of their own write to that
/// slot, so its contents are meaningless.
pub(crate) fn current_total(slot: u32) -> u64 {
    let slot = slot as usize;
    if slot == SINK { 0 } else { cut::latest(slot..slot + 1, Buffers::All) }
}

/// Makes a cut, which collects the pending updates of all threads into the totals. Then calls
/// `read` with the [`Cutter`], which holds those totals, and with the outcome of the cut.
pub(crate) fn with_cut<T>(read: impl FnOnce(&Cutter, &Cut) -> T) -> T {
    let mut cutter = locks::cutter();
    let cut = locks::cut(&mut cutter, DEFAULT_CUT_TIMEOUT);
    read(&cutter, &cut)
}

/// Returns the current total of the float cell in `slot`.
#[inline]
pub(crate) fn float_total(slot: u32) -> f64 {
    f64::from_bits(current_total(slot))
}

/// Returns the number of values in a histogram.
#[inline]
pub(crate) fn count(place: Place, storage: Storage) -> u64 {
    match storage {
        Storage::Scalar => 0,
        Storage::Hdr(scale) => count_and_sum(place.slot, scale).0,
        Storage::Exact(exact) => read_floats(place, exact, |totals| totals.count()),
    }
}

/// Returns the sum of the values in a histogram, in its declared unit.
#[inline]
pub(crate) fn sum(place: Place, storage: Storage) -> f64 {
    match storage {
        Storage::Scalar => 0.0,
        Storage::Hdr(scale) => count_and_sum(place.slot, scale).1,
        Storage::Exact(exact) => read_floats(place, exact, |totals| totals.sum(exact.unit)),
    }
}

/// Returns the sum of the durations in a [`Timing`](crate::Timing).
#[inline]
pub(crate) fn total_duration(place: Place, storage: Storage) -> Duration {
    Duration::try_from_secs_f64(sum(place, storage) / 1e9).unwrap_or(Duration::MAX)
}

/// Returns each exact bound of a histogram, and infinity, with its cumulative count.
#[inline]
pub(crate) fn buckets(place: Place, storage: Storage) -> Vec<(f64, u64)> {
    let Storage::Exact(exact) = storage else { return Vec::new() };
    let (cumulative, count) = read_floats(place, exact, |totals| {
        (totals.cumulative(exact.bounds(), exact.unit), totals.count())
    });
    exact.bounds().iter().copied().zip(cumulative).chain([(f64::INFINITY, count)]).collect()
}

/// Makes a cut, and returns what `read` finds in the float histogram at `place`.
#[inline]
fn read_floats<T>(
    place: Place,
    exact: &ExactBuckets,
    read: impl FnOnce(FloatTotals<'_>) -> T,
) -> T {
    let (slot, hdr_slot) = (place.slot as usize, place.hdr_slot as usize);
    with_cut(|cutter, _| read(FloatTotals::in_cut(cutter, slot, hdr_slot, exact.bounds())))
}

/// Returns the count of the HDR histogram in `slot`, and its sum in the declared unit.
fn count_and_sum(slot: u32, scale: DurationScale) -> (u64, f64) {
    // These slots are shared by handles that have no storage of their own.
    if [SINK, DISCARD_SLOT].contains(&(slot as usize)) {
        return (0, 0.0);
    }
    with_cut(|cutter, _| {
        let read = |slot: u32| {
            let counts = cutter.counts(slot as usize);
            counts.map_or((0, 0.0), |counts| (counts.count(), counts.sum() as f64))
        };
        let (count, sum) = read(slot);
        // A histogram in a unit such as seconds has a pair of slots. The second slot holds its
        // durations, in billionths of the unit.
        let (duration_count, billionths) =
            if scale.is_paired() { read(scale.slot(slot)) } else { (0, 0.0) };
        let duration_sum = billionths / Unit::Billionths.divisor() as f64;
        (count.saturating_add(duration_count), sum + duration_sum)
    })
}
