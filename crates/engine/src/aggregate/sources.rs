//! Where each value in a snapshot's columns comes from. These tables follow the engine's layout,
//! and change only where it does.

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
pub(super) enum Column {
    Scalar(u32),
    Histogram(u32),
}

#[derive(Debug, Default)]
pub(super) struct Sources {
    pub(super) layout: Arc<Layout>,
    /// By scalar: its slot, or [`NONE`]. Most series are nothing else, and a snapshot reads them
    /// all at once.
    cells: Vec<u32>,
    /// By slot: the scalar that shows it, or [`NONE`]. With this a snapshot updates only the values
    /// that have changed.
    places: Vec<u32>,
    /// The scalars that are not the value of a slot, with their indices.
    pub(super) others: Vec<(usize, Source)>,
    /// By histogram; `None` at an unused index.
    pub(super) histograms: Vec<Option<Source>>,
    /// The indices that have gained or lost a series since the last complete snapshot. `None` if
    /// that could be any.
    pub(super) reassigned: Option<Vec<Column>>,
}

impl Sources {
    /// Changes the tables to those of `layout`.
    pub(super) fn follow(&mut self, layout: &Arc<Layout>) {
        if layout.id == self.layout.id {
            return;
        }
        let last = std::mem::replace(&mut self.layout, layout.clone());
        let changes = layout.changes.as_ref().filter(|changes| changes.since == last.id);
        // The list only grows that long while no snapshot is complete.
        let known = self.reassigned.take().filter(|known| known.len() <= last.len());
        self.reassigned = known.zip(changes).map(|(mut all, changes)| {
            all.extend(changes.removed.iter().map(|at| column(&last, *at)));
            all.extend(changes.added.iter().map(|at| column(layout, *at)));
            all
        });
        let definitions = |of: &Layout| -> Vec<_> {
            of.families.iter().map(|family| Arc::as_ptr(&family.definition)).collect()
        };
        match changes.filter(|_| definitions(&last) == definitions(layout)) {
            Some(changes) => self.update(&last, changes),
            None => self.rebuild(),
        }
    }

    fn rebuild(&mut self) {
        let layout = self.layout.clone();
        (self.cells, self.histograms) = (vec![NONE; layout.scalars], vec![None; layout.histograms]);
        (self.places, self.others) = Default::default();
        for (index, family) in layout.families.iter().enumerate() {
            for one in &family.series {
                self.add(index, family.definition.kind, one);
            }
        }
        self.places.shrink_to_fit();
        self.others.shrink_to_fit();
    }

    /// Applies `changes`, which leave the list of families as it is.
    fn update(&mut self, last: &Layout, changes: &Changes) {
        let mut gone = Vec::new();
        for &at in &changes.removed {
            match column(last, at) {
                Column::Histogram(index) => self.histograms[index as usize] = None,
                Column::Scalar(index) => match self.cells[index as usize] {
                    NONE => gone.push(index as usize),
                    slot => (self.cells[index as usize], self.places[slot as usize]) = (NONE, NONE),
                },
            }
        }
        if !gone.is_empty() {
            gone.sort_unstable();
            self.others.retain(|(index, _)| gone.binary_search(index).is_err());
        }
        let layout = self.layout.clone();
        grow(&mut self.cells, layout.scalars, || NONE);
        grow(&mut self.histograms, layout.histograms, || None);
        for &Position { family: index, at } in &changes.added {
            let family = &layout.families[index];
            self.add(index, family.definition.kind, &family.series[at]);
        }
    }

    fn add(&mut self, family: usize, kind: Kind, series: &SeriesLayout) {
        let source = || Source { family: family as u32, source: series.source.storage().clone() };
        match *series.source.storage() {
            // A standalone series can be included twice, under different names.
            ValueSource::Cells(slot) if self.places.get(slot).is_none_or(|at| *at == NONE) => {
                grow(&mut self.places, slot + 1, || NONE);
                (self.cells[series.value], self.places[slot]) = (slot as u32, series.value as u32);
            }
            _ if is_histogram(kind) => self.histograms[series.value] = Some(source()),
            _ => self.others.push((series.value, source())),
        }
    }

    /// Brings the scalars that have a slot up to date. `values` are as of the cut number `since`,
    /// and have the layout of the last complete snapshot.
    pub(super) fn read_slots(&self, cutter: &Cutter, since: u64, values: &mut Vec<u64>) {
        let changed = cutter.changed_scalars(since).filter(|_| since > 0);
        let Some((changed, reassigned)) = changed.zip(self.reassigned.as_ref()) else {
            values.clear();
            values.reserve_exact(self.cells.len());
            return values.extend(self.cells.iter().map(|&slot| cutter.scalar(slot as usize)));
        };
        grow(values, self.cells.len(), || 0);
        for &column in reassigned {
            if let Column::Scalar(index) = column {
                values[index as usize] = cutter.scalar(self.cells[index as usize] as usize);
            }
        }
        for slot in changed {
            if let Some(&place) = self.places.get(slot).filter(|place| **place != NONE) {
                values[place as usize] = cutter.scalar(slot);
            }
        }
    }
}

fn column(layout: &Layout, Position { family, at }: Position) -> Column {
    let family = &layout.families[family];
    match family.definition.kind {
        kind if is_histogram(kind) => Column::Histogram(family.series[at].value as u32),
        _ => Column::Scalar(family.series[at].value as u32),
    }
}
