//! Reads a histogram series that keeps integers and durations in a [pair of slots](crate::registry::durations).

use crate::registry::durations::{saturate, second_of_pair};
use crate::registry::layout::FamilyLayout;
use crate::snapshot::columns::HistogramRow;
use crate::{Exemplar, HistogramSnapshot, Unit};
use std::sync::Arc;
use std::time::Duration;
use tachometer_kernel::cut::cutter::Cutter;
use tachometer_kernel::cut::sums::Extremes;
use tachometer_kernel::shard::exemplar::octave;

/// A number that changes whenever either slot does. It is above every version that the first slot had alone.
pub(super) fn version(cutter: &Cutter, slot: usize) -> u64 {
    cutter.version(slot) + cutter.version(second_of_pair(slot)) + 1
}

/// The sum of both slots, in the unit of `family`. `still` tells whether the cut was complete.
pub(super) fn row(
    cutter: &mut Cutter,
    family: &FamilyLayout,
    (slot, last): (usize, Arc<HistogramSnapshot>),
    (still, now): (bool, Duration),
) -> HistogramRow {
    let (precision, unit) = (family.definition.precision, family.definition.unit);
    let second = second_of_pair(slot);
    let read = |slot, base: Arc<HistogramSnapshot>| {
        let Some((_, banks)) = cutter.head(slot) else { return base };
        HistogramSnapshot::advance(&base, banks, (cutter.all_extremes(slot), still), None)
    };
    let integers = read(slot, Arc::new(HistogramSnapshot::empty(precision, Unit::None)));
    // Cells keep sums modulo 2⁶⁴, so an exact sum goes on from the last snapshot, if that had durations alone.
    let base = match integers.is_empty() && last.unit() == unit {
        true => last,
        false => Arc::new(HistogramSnapshot::empty_of(&family.definition)),
    };
    let mut histogram = read(second, base);
    if let Some(integers) = integers.to_billionths(unit).filter(|all| !all.is_empty()) {
        let merged = Arc::make_mut(&mut histogram).merge(&integers);
        debug_assert!(merged.is_ok(), "both have the same precision and unit");
    }

    let scale = |value: u64| saturate(u128::from(value) * u128::from(unit.divisor()));
    let (mut extremes, whole) = (cutter.take_extremes(second), cutter.take_extremes(slot));
    if !whole.is_empty() {
        extremes.widen(Extremes { max: scale(whole.max), not_min: !scale(!whole.not_min) });
    }

    let mut exemplars = cutter.exemplars(second, now);
    if let Some(whole) = cutter.exemplars(slot, now) {
        let scaled = whole.iter().map(|one| Exemplar { value: scale(one.value), ..*one });
        let mut all: Vec<_> = scaled.chain(exemplars.iter().flat_map(|all| all.to_vec())).collect();
        // The latest of each factor of two.
        all.sort_by_key(|one| (octave(one.value), std::cmp::Reverse(one.unix_time)));
        all.dedup_by_key(|one| octave(one.value));
        exemplars = Some(all.into());
    }

    let (cumulative, version) = (histogram.cumulative(&family.bounds), version(cutter, slot));
    HistogramRow { histogram, cumulative, version, extremes, exemplars }
}
