//! Widens a histogram of integers, so that it can count the values that its HDR buckets
//! [omit](super::omitted).

use super::omitted::OmittedCells;
use super::{Registry, SlotGuard};
use crate::Kind;
use std::sync::Arc;
use tachometer_kernel::locks;
use tachometer_model::definition::{DefinitionExt as _, widened};
use tachometer_model::durations::DurationScale;
use tachometer_model::histogram::float::cell_count;

impl Registry {
    /// Returns the cells for the omitted values of the histogram series in `guard`. Returns `None`
    /// if no slots are left, or if the series has a second slot for durations.
    pub(crate) fn widen_histogram(&self, guard: &SlotGuard) -> Option<Arc<OmittedCells>> {
        let definition = guard.definition();
        if definition.kind != Kind::Histogram || DurationScale::of(definition).is_paired() {
            return None;
        }
        if let Some(cells) = self.inner.lock().omitted.get(guard.slot()) {
            return Some(cells.clone());
        }
        let range = locks::setup().allocate_float(cell_count(definition.bounds())).ok()?;
        let cells = Arc::new(OmittedCells(range));

        let mut tables = self.inner.lock();
        if let Some(earlier) = tables.omitted.get(guard.slot()) {
            return Some(earlier.clone());
        }
        tables.omitted.insert(guard.series().0, guard.slot(), cells.clone());
        // The series may have ended, and another metric may have taken its name.
        let name = &definition.name;
        if tables.families.get(name).is_some_and(|family| family.definition == *definition)
            && !tables.converted_histograms.contains_key(name)
        {
            tables.converted_histograms.insert(name.clone(), Some(Arc::new(widened(definition))));
            // The next layout follows the cut that has the first value, and must have the new kind.
            tables.edits.discard();
        }
        Some(cells)
    }
}
