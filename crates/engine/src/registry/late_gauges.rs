//! Keeps a snapshot from showing zero for a gauge that was created and set after its cut.
//!
//! A snapshot lists its series after its cut, so that it has every series that the cut has an
//! update of. A gauge that is registered between the start of the cut and that list is *late*. It
//! is hidden from the list unless the cut has a value for it. If it replaces an ended gauge, that
//! gauge stays in the list instead. Up-down counters and state sets count as gauges here.

use super::edits::Edit;
use super::{Registration, RegistryInner, Tables};
use std::sync::{Arc, Weak};
use tachometer_kernel::cut::Cutter;
use tachometer_model::definition::is_cumulative;

/// The hidden gauges of the snapshot that is being taken.
#[derive(Debug)]
pub(super) struct LateGauges {
    /// The number that a build of this snapshot's [layout](super::layout) gets, and so skips.
    pub(super) build_number: u8,
    /// Oldest first.
    pub(super) registrations: Vec<Weak<Registration>>,
}

impl Registration {
    /// Whether the series are gauges that a snapshot reads from its cut.
    pub(super) fn is_recorded_gauge(&self) -> bool {
        !is_cumulative(self.definition.kind) && self.source(0).slot().is_some()
    }
}

impl RegistryInner {
    /// Hides the gauges that are registered from now on. Call this before the cut.
    pub(crate) fn hide_new_gauges(&self) {
        let mut tables = self.lock();
        let build_number = tables.build_number.wrapping_add(1);
        tables.late_gauges.get_or_insert(LateGauges { build_number, registrations: Vec::new() });
    }

    /// Shows the late gauges for which the cut has a value. Call this before the layout is built.
    pub(crate) fn show_late_gauges_with_values(&self, cutter: &Cutter) {
        let mut tables = self.lock();
        let Some(mut late) = tables.late_gauges.take() else { return };
        late.registrations.retain(|registration| {
            let Some(registration) = registration.upgrade() else { return false };
            let is_zero = (0..registration.labels().len())
                .filter_map(|index| registration.source(index).slot())
                .all(|slot| cutter.scalar(slot) == 0);
            if !is_zero {
                tables.show(&registration);
            }
            is_zero
        });
        tables.late_gauges = Some(late);
    }

    /// Leaves the other late gauges to the next snapshot. Call this after the layout is built.
    pub(crate) fn stop_hiding_gauges(&self) {
        let mut tables = self.lock();
        let Some(late) = tables.late_gauges.take() else { return };
        for registration in late.registrations.iter().filter_map(Weak::upgrade) {
            tables.show(&registration);
        }
    }
}

impl Tables {
    /// Adds the series of a late `registration` to the next layout, unless they were replaced.
    fn show(&mut self, registration: &Arc<Registration>) {
        let Some(family) = self.families.get_mut(&registration.definition.name) else { return };
        let serial_number = registration.serial_number();
        for labels in registration.labels() {
            let Some(entry) = family.series.get_mut(labels) else { continue };
            while entry.registration.serial_number() < serial_number
                && !entry.is_external()
                && let Some(next) = family.waiting.take_oldest(labels)
            {
                self.edits.push(|| Edit::remove(entry));
                *entry = next;
            }
            if entry.belongs_to(registration) {
                entry.build_number = self.build_number;
                self.edits.push(|| Edit::add(&family.definition, None, entry));
            }
        }
    }
}
