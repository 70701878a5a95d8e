//! Maps each value in a snapshot to the source that it is read from.
//!
//! A snapshot has one array of histograms and one of scalars, and its layout gives each series an
//! index in one of them. Most values are read from a slot of the process-wide totals in the
//! [`Cutter`]. The tables here are updated incrementally when the layout changes.

use crate::Kind;
use std::sync::Arc;
use tachometer_kernel::cut::Cutter;
use tachometer_model::definition::is_histogram;
use tachometer_model::layout::{Changes, Layout, Position, SeriesLayout, ValueSource};
use tachometer_model::snapshot::columns::grow;

/// Marks a scalar without a slot, or a slot without an exported scalar.
const NONE: u32 = u32::MAX;

/// The source of one value.
#[derive(Clone, Debug)]
pub(super) struct Source {
    /// The index of its family in the layout.
    pub(super) family: u32,
    pub(super) source: ValueSource,
}

/// An index in the scalars or in the histograms of a snapshot.
#[derive(Clone, Copy, Debug)]
pub(super) enum ValueIndex {
    Scalar(u32),
    Histogram(u32),
}

/// The source of each value of one layout.
#[derive(Debug, Default)]
pub(super) struct Sources {
    pub(super) layout: Arc<Layout>,
    /// The slot of each scalar, or [`NONE`]. Most series are just the value of a slot, and a
    /// snapshot reads those in bulk.
    slot_by_scalar: Vec<u32>,
    /// The scalar that exports each slot, or [`NONE`]. This lets a snapshot update only the values
    /// that have changed.
    scalar_by_slot: Vec<u32>,
    /// The scalars that are not read in bulk, such as callback gauges, with their indices.
    pub(super) individual_scalars: Vec<(usize, Source)>,
    /// The source of each histogram, or `None` at an unused index.
    pub(super) histograms: Vec<Option<Source>>,
    /// The indices that have gained or lost a series since the last complete snapshot. `None` if
    /// they are unknown, in which case all values must be read again.
    pub(super) reassigned: Option<Vec<ValueIndex>>,
}

impl Sources {
    /// Updates the tables to match `layout`.
    pub(super) fn set_layout(&mut self, layout: &Arc<Layout>) {
        if layout.id == self.layout.id {
            return;
        }
        let last = std::mem::replace(&mut self.layout, layout.clone());
        let changes = layout.changes.as_ref().filter(|changes| changes.since == last.id);
        // Add the changes to `reassigned`. If the changes are unknown, or `reassigned` has more
        // entries than the layout has series, set it to `None` so that all values are read again.
        // It grows that long only during consecutive incomplete snapshots.
        if let Some(mut reassigned) = self.reassigned.take()
            && reassigned.len() <= last.len()
            && let Some(changes) = changes
        {
            reassigned.extend(changes.removed.iter().map(|position| index_of(&last, *position)));
            reassigned.extend(changes.added.iter().map(|position| index_of(layout, *position)));
            self.reassigned = Some(reassigned);
        }

        // An incremental update is possible only if both layouts have the same families.
        let definitions = |layout: &Layout| -> Vec<_> {
            layout.families.iter().map(|family| Arc::as_ptr(&family.definition)).collect()
        };
        match changes {
            Some(changes) if definitions(&last) == definitions(layout) => {
                self.update(&last, changes)
            }
            _ => self.rebuild(),
        }
    }

    fn rebuild(&mut self) {
        let layout = self.layout.clone();
        self.slot_by_scalar = vec![NONE; layout.scalars];
        self.histograms = vec![None; layout.histograms];
        self.scalar_by_slot = Vec::new();
        self.individual_scalars = Vec::new();
        for (index, family) in layout.families.iter().enumerate() {
            for series in &family.series {
                self.add(index, family.definition.kind, series);
            }
        }
        self.scalar_by_slot.shrink_to_fit();
        self.individual_scalars.shrink_to_fit();
    }

    /// Applies the `changes` since the layout `last`. No family may have been added or removed.
    fn update(&mut self, last: &Layout, changes: &Changes) {
        let mut removed_indices = Vec::new();
        for &position in &changes.removed {
            match index_of(last, position) {
                ValueIndex::Histogram(index) => self.histograms[index as usize] = None,
                ValueIndex::Scalar(index) => match self.slot_by_scalar[index as usize] {
                    NONE => removed_indices.push(index as usize),
                    slot => {
                        self.slot_by_scalar[index as usize] = NONE;
                        self.scalar_by_slot[slot as usize] = NONE;
                    }
                },
            }
        }
        if !removed_indices.is_empty() {
            removed_indices.sort_unstable();
            self.individual_scalars
                .retain(|(index, _)| removed_indices.binary_search(index).is_err());
        }
        let layout = self.layout.clone();
        grow(&mut self.slot_by_scalar, layout.scalars, || NONE);
        grow(&mut self.histograms, layout.histograms, || None);
        for &Position { family: index, series: at } in &changes.added {
            let family = &layout.families[index];
            self.add(index, family.definition.kind, &family.series[at]);
        }
    }

    fn add(&mut self, family: usize, kind: Kind, series: &SeriesLayout) {
        let source = || Source { family: family as u32, source: series.source.storage().clone() };
        match *series.source.storage() {
            // Two series can share a slot, if a standalone metric is registered under two names.
            // `scalar_by_slot` holds only one, so the second series is read individually.
            ValueSource::Scalar(slot)
                if self.scalar_by_slot.get(slot).is_none_or(|index| *index == NONE) =>
            {
                grow(&mut self.scalar_by_slot, slot + 1, || NONE);
                self.slot_by_scalar[series.value_index] = slot as u32;
                self.scalar_by_slot[slot] = series.value_index as u32;
            }
            _ if is_histogram(kind) => self.histograms[series.value_index] = Some(source()),
            _ => self.individual_scalars.push((series.value_index, source())),
        }
    }

    /// Returns the index of the scalar that exports `slot`.
    #[inline]
    pub(super) fn scalar_of(&self, slot: usize) -> Option<usize> {
        self.scalar_by_slot.get(slot).filter(|index| **index != NONE).map(|index| *index as usize)
    }

    /// Brings the scalars that have a slot up to date. On entry, `values` has the layout of the
    /// last complete snapshot, and holds the totals as of the cut whose number is `last_cut`. A cut
    /// adds the updates of all threads to the totals. If `last_cut` is zero, all values are read.
    pub(super) fn read_slots(&self, cutter: &Cutter, last_cut: u64, values: &mut Vec<u64>) {
        let changed = if last_cut > 0 { cutter.changed_scalars(last_cut) } else { None };
        let (Some(changed), Some(reassigned)) = (changed, &self.reassigned) else {
            // The changes are unknown, so read every slot. The slot `NONE` reads as zero.
            values.clear();
            values.reserve_exact(self.slot_by_scalar.len());
            values.extend(self.slot_by_scalar.iter().map(|&slot| cutter.scalar(slot as usize)));
            return;
        };

        grow(values, self.slot_by_scalar.len(), || 0);
        for &value_index in reassigned {
            if let ValueIndex::Scalar(index) = value_index {
                values[index as usize] =
                    cutter.scalar(self.slot_by_scalar[index as usize] as usize);
            }
        }
        for slot in changed {
            if let Some(index) = self.scalar_of(slot) {
                values[index] = cutter.scalar(slot);
            }
        }
    }
}

fn index_of(layout: &Layout, Position { family, series: at }: Position) -> ValueIndex {
    let family = &layout.families[family];
    let index = family.series[at].value_index as u32;
    if is_histogram(family.definition.kind) {
        ValueIndex::Histogram(index)
    } else {
        ValueIndex::Scalar(index)
    }
}
