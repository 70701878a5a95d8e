//! Detects when a histogram with a [pair of slots](tachometer_model::durations) records its first
//! duration.
//!
//! Each series of a histogram in a unit such as seconds has two storage slots: one for integers in
//! whole units, and one for durations in billionths of the unit.

use super::RegistryInner;
use super::scan::{CHUNK_LEN, Cursor, Progress};
use crate::Definition;
use crate::logging::{Level, log_message};
use std::sync::Arc;
use tachometer_model::durations::{second_of_pair, with_durations};
use tachometer_model::layout::ValueSource;

impl RegistryInner {
    /// Finds the paired histograms that have recorded their first duration, and makes snapshots
    /// show their values in billionths of the declared unit from now on.
    ///
    /// Called for each snapshot, once the updates of all threads have been collected. `has_values`
    /// returns whether a slot is non-empty.
    pub(crate) fn find_first_durations(&self, has_values: impl Fn(usize) -> bool) {
        let mut resume_at: Option<String> = None;
        loop {
            // Scan in chunks, so that the lock is held only briefly.
            let tables = self.lock();
            let rest = tables.converted_histograms.range(resume_at.clone().unwrap_or_default()..);
            let mut without_durations = Vec::new();
            resume_at = None;
            for (index, (name, paired_definition)) in rest.enumerate() {
                if index == CHUNK_LEN {
                    resume_at = Some(name.clone());
                    break;
                }
                if paired_definition.is_none() {
                    without_durations.push(tables.families[name].definition.clone());
                }
            }
            drop(tables);

            for definition in &without_durations {
                self.switch_unit_if_has_durations(definition, &has_values);
            }
            if resume_at.is_none() {
                return;
            }
        }
    }

    /// If any series of the histogram has recorded a duration, stores the definition with the finer
    /// unit that snapshots use from now on.
    fn switch_unit_if_has_durations(
        &self,
        definition: &Arc<Definition>,
        has_values: impl Fn(usize) -> bool,
    ) {
        if !self.any_slot(definition, |slot| has_values(second_of_pair(slot))) {
            return;
        }
        let name = &definition.name;
        let paired_definition = Arc::new(with_durations(definition));
        let unit = paired_definition.unit;

        let mut tables = self.lock();
        let family = tables.families.get(name);
        // The metric may have been unregistered or replaced while the lock was released.
        if !family.is_some_and(|family| Arc::ptr_eq(&family.definition, definition)) {
            return;
        }
        tables.converted_histograms.insert(name.clone(), Some(paired_definition));
        // Make the next snapshot rebuild its list of series, with the new definition.
        tables.edits.discard();
        drop(tables);

        if self.any_slot(definition, has_values) {
            let message = format!(
                "the histogram {name:?} has both integers and durations: its integers count as \
                 whole units, and its snapshots are in `Unit::{unit:?}` from now on; declare \
                 that unit to keep it fixed"
            );
            log_message(Level::Warn, message);
        }
    }

    /// Whether `predicate` returns `true` for the slot of any series of a histogram. `predicate`
    /// runs outside the lock.
    fn any_slot(&self, definition: &Arc<Definition>, predicate: impl Fn(usize) -> bool) -> bool {
        let mut cursor = Cursor::new(definition.clone());
        let mut slots = Vec::with_capacity(CHUNK_LEN);
        loop {
            let progress = cursor.advance(self, |series| {
                if let ValueSource::Histogram(slot) = series.source() {
                    slots.push(slot);
                }
            });
            let found = slots.drain(..).any(&predicate);
            if found || progress != Progress::More {
                return found;
            }
        }
    }
}
