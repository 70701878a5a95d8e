//! Records the values that the HDR buckets of a histogram [omit](crate::registry::omitted).

use super::cells::{ExactBuckets, Observation};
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
    buckets: &'static ExactBuckets,
}

impl OmittedValues {
    /// Returns the omitted values of the series in `guard`, which belongs to `registry`. The metric
    /// becomes a float histogram in snapshots. Returns `None` if that is not possible.
    pub fn of(registry: &Registry, guard: &SlotGuard) -> Option<OmittedValues> {
        let cells = registry.widen_histogram(guard)?;
        Some(OmittedValues { cells, buckets: ExactBuckets::of(guard.definition()) })
    }

    /// Records `value`, which is in the exported unit, `n` times.
    pub fn record(&self, value: f64, n: u64) {
        update_at(Place::of(self.cells.0.slot as u32), Observation::new(self.buckets, value, n));
    }
}
