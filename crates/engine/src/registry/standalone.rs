//! The registry's side of [standalone](crate::standalone) series, which are created outside any
//! registry and can be included in several. Such a series owns its storage slots, and a registry
//! only borrows them.

use super::borrowed_slots::BorrowedSlots;
use super::registration::Flag;
use super::resume::count_discontinuity;
use super::{MetricFamily, Registration, Registry};
use crate::{Definition, Kind};
use std::sync::Arc;
use tachometer_kernel::locks;
use tachometer_kernel::slots::Slots;
use tachometer_model::layout::Start;

/// The reason why a standalone series ends. It determines whether a later registration can
/// [continue](super::resume) the series.
#[derive(Clone, Copy, Debug)]
pub(crate) enum EndReason {
    /// The series was removed from its metric. A new series with the same labels starts from zero.
    Removed,
    /// All series of its metric were removed at once, and may be recreated with the same totals.
    Cleared,
    /// Its metric is no longer included in the registry. The series keeps its value, and may be
    /// included again.
    Excluded,
}

impl Registry {
    /// Registers a standalone series whose slots begin at `slot`. `lend_slots` is called to borrow
    /// the slots, unless the series is already registered. `definition` must be valid. Returns
    /// `false` if the series is invalid or conflicts with another.
    ///
    /// An existing family keeps its help text. A series that `has_total` counts from its first
    /// reading, unless it continues an earlier registration or precedes the registry's first snapshot.
    pub(crate) fn add_standalone<'a>(
        &self,
        definition: &Definition,
        labels: impl Iterator<Item = (&'a str, &'a str)>,
        slot: usize,
        has_total: bool,
        lend_slots: impl FnOnce(&mut Slots) -> BorrowedSlots,
    ) -> bool {
        let Ok(own_labels) = self.checked_own_labels(labels, definition) else { return false };
        let mut slots = locks::setup();
        let mut tables = self.inner.lock();
        let labels = self.scope.union(&tables.interner.intern_pairs(&own_labels));
        tables.displace_for(definition);
        if !tables.families.contains_key(&definition.name) {
            let Ok(family) = tables.get_or_create_family(definition) else { return false };
            family.is_imported = true;
        }

        let family = &tables.families[&definition.name];
        // An integer counter can join a float counter, and is then exported as a float.
        let is_widened =
            (definition.kind, family.definition.kind) == (Kind::Counter, Kind::FloatCounter);
        let storage_format =
            |metric: &Definition| (metric.unit.divisor(), metric.precision, metric.buckets);
        let is_compatible = (is_widened || definition.kind == family.definition.kind)
            && storage_format(definition) == storage_format(&family.definition);
        if !is_compatible {
            return false;
        }

        // If these labels are taken, succeed only if the same series is being included again.
        if let Some(existing) = family.live_series((&labels).into()) {
            let Some(borrowed) = existing.borrowed_at(slot) else { return false };
            borrowed.state().extra_inclusions += 1;
            return true;
        }

        let borrowed = lend_slots(&mut slots);
        if is_widened {
            borrowed.state().is_widened = true;
        }
        let registration = Registration::borrowing(family.definition.clone(), borrowed, labels);
        tables.had_imported_series = true;
        if has_total && self.inner.had_snapshot() {
            registration.set_start(Start::unknown());
        }
        tables.resume_state.resume(&registration);
        tables.insert(&registration);
        true
    }

    /// Turns the integer counter `name` into a float counter, so that standalone float series can
    /// join it. This requires that all existing series of the counter are standalone. Returns
    /// `false` if they are not.
    pub(crate) fn widen_counter(&self, name: &str) -> bool {
        let can_widen = |family: &MetricFamily| {
            family.is_imported
                && family.definition.kind == Kind::Counter
                && family.all_series().all(|series| series.registration.borrowed().is_some())
        };
        // Check before calling `locks::cutter`, which has to wait for any snapshot in progress. The
        // check is repeated under that lock.
        if !self.inner.with_tables(|tables| tables.families.get(name).is_some_and(can_widen)) {
            return false;
        }

        let cutter = locks::cutter();
        let _setup = locks::setup();
        let mut tables = self.inner.lock();
        if let Some(family) = tables.families.get_mut(name).filter(|family| can_widen(family)) {
            let widened = Definition { kind: Kind::FloatCounter, ..(*family.definition).clone() };
            family.definition = Arc::new(widened);
            for borrowed in family.all_series().filter_map(|series| series.registration.borrowed())
            {
                borrowed.state().is_widened = true;
            }
            // Make the next snapshot rebuild its list of series, and check its counters for resets.
            tables.edits.discard();
            count_discontinuity(&cutter);
        }
        true
    }

    /// Undoes one `add_standalone` of the series that borrows `slot` and has `labels`, if there is
    /// such a series. A series can be included several times, and ends when its last inclusion is
    /// removed.
    pub(crate) fn end_standalone<'a>(
        &self,
        definition: &Definition,
        labels: impl Iterator<Item = (&'a str, &'a str)>,
        slot: usize,
        reason: EndReason,
    ) {
        let Ok(own_labels) = self.checked_own_labels(labels, definition) else { return };
        self.inner.unregister_with(|tables, _| {
            let labels = self.scope.union(&tables.interner.intern_pairs(&own_labels));
            let Some(family) = tables.families.get(&definition.name) else { return };
            let Some(series) = family.live_series((&labels).into()) else { return };
            let Some(borrowed) = series.borrowed_at(slot) else { return };
            if let Some(mut state) = borrowed.existing_state()
                && state.extra_inclusions > 0
            {
                state.extra_inclusions -= 1;
                return;
            }

            let registration = series.registration.clone();
            match reason {
                EndReason::Removed => {}
                EndReason::Cleared => registration.set(Flag::Cleared),
                EndReason::Excluded => registration.set(Flag::Excluded),
            }
            tables.push_ended(&registration);
        });
    }
}
