//! Recorded counters that copy a total from elsewhere, and therefore have no start time.

use super::{Registry, SlotGuard};
use crate::record::builder::register_slot;
use crate::{Counter, Error, Kind, MetricBuilder};
use std::time::Duration;
use tachometer_model::layout::{Labels, SeriesLayout, ValueSource};

/// Returns whether `registry` has had a snapshot. If so, a new series starts at the last snapshot
/// instead of with the first engine.
pub fn had_snapshot(registry: &Registry) -> bool {
    registry.inner.had_snapshot()
}

/// Registers a counter that copies a total. If the total `is_older` than the start time that a new
/// series would get, the counter has no start time.
///
/// # Errors
/// See [`MetricBuilder::counter`].
pub fn copied_counter(metric: MetricBuilder<'_>, is_older: bool) -> Result<Counter, Error> {
    let slot = register_slot(metric, Kind::Counter)?;
    if is_older {
        slot.remove_start_time();
    }
    Ok(slot.into_handle().expect("the series is a counter"))
}

impl SlotGuard {
    /// Exports this counter without a start time. Call this before adding a total that was counted
    /// earlier. It has no effect if a snapshot already has the series.
    pub fn remove_start_time(&self) {
        let Some(registry) = self.registry() else { return };
        let (registration, labels) = self.series();
        registry.with_tables(|tables| {
            let family = tables.families.get(&registration.definition.name);
            let shown = family.and_then(|family| family.series.get(labels));
            let is_waiting = shown.is_some_and(|shown| !shown.belongs_to(registration));
            if is_waiting || registration.serial_number() > tables.last_layout_id {
                tables.without_start_time.insert(registration, ());
            }
        });
    }
}

/// Returns a source with the same value, whose series has no start time.
pub(super) fn without_start_time(source: ValueSource, registration_id: u64) -> ValueSource {
    let series = SeriesLayout::new(Labels::default(), source, registration_id, Duration::MAX);
    series.without_start_time(None).source
}
