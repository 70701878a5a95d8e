//! Records the values that the HDR buckets of a histogram [omit](crate::registry::omitted).

use super::buckets::ExactBuckets;
use super::observation::Observation;
use crate::Registry;
use crate::record::target::update_at;
use crate::registry::SlotGuard;
use crate::registry::allocation::Place;
use crate::registry::omitted::OmittedCells;
use std::sync::Arc;

/// Counts the values of a [`Histogram`](crate::Histogram) series that are not a `u64` of its unit.
#[derive(Clone, Debug)]
pub struct OmittedValues {
    cells: Arc<OmittedCells>,
    hdr_slot: u32,
    buckets: &'static ExactBuckets,
}

impl OmittedValues {
    /// Returns the omitted values of the series in `guard`, which belongs to `registry`. The metric
    /// becomes a float histogram in snapshots. Returns `None` if that is not possible.
    pub fn of(registry: &Registry, guard: &SlotGuard) -> Option<OmittedValues> {
        let cells = registry.widen_histogram(guard)?;
        let (hdr_slot, buckets) = (guard.slot() as u32, ExactBuckets::of(guard.definition()));
        Some(OmittedValues { cells, hdr_slot, buckets })
    }

    /// Records `value`, which is in the exported unit, `n` times. The caller keeps the series
    /// allocated.
    ///
    /// If a whole number is close enough to stand for the value, the HDR buckets get that, and the
    /// cells only the difference. The quantiles then stay precise, and the sum exact.
    pub fn record(&self, value: f64, n: u64) {
        let place = Place { slot: self.cells.0.slot as u32, hdr_slot: self.hdr_slot };
        update_at(place, Observation::new(self.buckets, value, n));
    }
}
