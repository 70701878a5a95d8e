//! Reads a histogram series that records both integers and durations.
//!
//! Such a series has a [pair of slots](tachometer_model::durations), each of which indexes one
//! histogram in the process-wide totals. The first holds the integers, in whole units. The second
//! holds the durations, in billionths of a unit. A snapshot merges the two into one row.

use crate::{HistogramSnapshot, Unit};
use std::sync::Arc;
use std::time::Duration;
use tachometer_kernel::cut::Cutter;
use tachometer_kernel::histogram::Extremes;
use tachometer_model::durations::{saturate, second_of_pair};
use tachometer_model::layout::FamilyLayout;
use tachometer_model::snapshot::columns::HistogramRow;
use tachometer_model::snapshot::histogram::HistogramExt as _;

/// Returns a version that changes whenever either slot changes. The `+ 1` makes it greater than the
/// first slot's own version, so that a row that was read from only that slot counts as out of date.
pub(super) fn version(cutter: &Cutter, slot: usize) -> u64 {
    cutter.version(slot) + cutter.version(second_of_pair(slot)) + 1
}

/// Merges both slots into one row, in the unit of `family`. `slot` holds the integers, which are
/// scaled to that unit. The durations in the second slot are already in that unit.
pub(super) fn row(
    cutter: &mut Cutter,
    family: &FamilyLayout,
    slot: usize,
    now: Duration,
) -> HistogramRow {
    let definition = &*family.definition;
    let durations_slot = second_of_pair(slot);
    let unit = definition.unit;
    let mut histogram = match cutter.counts(durations_slot) {
        Some(counts) => HistogramSnapshot::from_counts(definition, counts.clone()),
        None => HistogramSnapshot::empty_of(definition),
    };
    let integers = cutter.counts(slot).and_then(|counts| {
        HistogramSnapshot::new(definition.precision, Unit::None, counts.clone())
            .converted_for(definition)
    });
    if let Some(integers) = integers.filter(|integers| !integers.is_empty()) {
        let merged = histogram.merge(&integers);
        debug_assert!(merged.is_ok(), "both have the same precision and unit");
    }
    let histogram = Arc::new(histogram);

    let scale = |value: u64| saturate(u128::from(value) * u128::from(unit.divisor()));
    let mut extremes = cutter.take_extremes(durations_slot);
    let unscaled = cutter.take_extremes(slot);
    if !unscaled.is_empty() {
        // `not_min` is the bitwise complement of the minimum.
        extremes.widen(Extremes::new(scale(!unscaled.not_min), scale(unscaled.max)));
    }

    cutter.move_exemplars(slot, durations_slot, scale);
    let exemplars = cutter.exemplars(durations_slot, now, |value| family.bucket_of(value));

    HistogramRow { histogram, version: version(cutter, slot), extremes, exemplars }
}
