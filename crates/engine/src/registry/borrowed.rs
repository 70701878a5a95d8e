//! The registry's side of [standalone](crate::standalone) series, whose slots it only borrows.

use super::held::Flag;
use super::interner::Key;
use super::{Definition, Life, Registry};
use crate::standalone::Borrowed;
use tachometer_kernel::locks;
use tachometer_kernel::slots::Slots;
use tachometer_model::definition::is_cumulative;

impl Registry {
    /// Registers a series in the slots that `lend` returns. `definition` must be valid. Returns
    /// `false` if the series is invalid or conflicts with another. Unless `may_wait` is set, it also
    /// conflicts with an ended series that must be shown first.
    ///
    /// An existing family keeps its help text.
    pub(crate) fn add_borrowed<'a>(
        &self,
        definition: &Definition,
        labels: impl Iterator<Item = (&'a str, &'a str)>,
        may_wait: bool,
        lend: impl FnOnce(&mut Slots) -> Borrowed,
    ) -> bool {
        let Ok(own) = self.own_labels(labels, definition) else { return false };
        let mut slots = locks::setup();
        let mut tables = self.inner.lock();
        let labels = tables.labels.intern_in(&self.scope, &own);
        if !tables.families.contains_key(&definition.name) {
            let Ok(family) = tables.family(definition) else { return false };
            family.outside = true;
        }
        let family = &tables.families[&definition.name];
        let shape = |of: &Definition| (of.kind, of.unit.divisor(), of.precision, of.buckets);
        let is_taken = family.live(&labels).is_some()
            || !may_wait
                && is_cumulative(definition.kind)
                && family.series.get(&Key::of(&labels)).is_some();
        if shape(&family.definition) != shape(definition) || is_taken {
            return false;
        }
        let life = Life::borrowing(family.definition.clone(), lend(&mut slots), labels);
        tables.had_outside = true;
        tables.insert(&life);
        true
    }

    /// Ends the series that borrows `slot` and has `labels`, and returns whether there was one. With `at_once`, no snapshot shows its
    /// final value, and the caller must hold the cutter's lock.
    pub(crate) fn end_borrowed<'a>(
        &self,
        definition: &Definition,
        labels: impl Iterator<Item = (&'a str, &'a str)>,
        slot: usize,
        at_once: bool,
    ) -> bool {
        let Ok(own) = self.own_labels(labels, definition) else { return false };
        self.inner.unregister(|tables, _| {
            let labels = tables.labels.intern_in(&self.scope, &own);
            let series = tables.families.get(&definition.name).and_then(|it| it.live(&labels));
            let Some(series) = series.filter(|it| it.source().slot() == Some(slot)) else {
                return false;
            };
            let life = series.life.clone();
            if at_once {
                life.set(Flag::Ended);
                tables.remove(&life, &labels);
            } else {
                tables.push_ended(&life);
            }
            true
        })
    }
}
