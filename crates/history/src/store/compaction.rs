//! Frees the table entries of removed series.
//!
//! Several tables are indexed by the ID of a series. To shrink them, the series with the highest
//! IDs get the unused lower ones.

use crate::store::Store;

/// The tables are compacted when more than a quarter of their entries are unused, and more than
/// this number.
const MAX_VACANT: usize = 256;

/// Gives the series the IDs from zero up to their number.
#[derive(Debug)]
pub(crate) struct Renumbering {
    /// The number of series.
    pub(crate) len: usize,
    /// The new ID for each old ID from `len` on, if a series has that ID.
    moved: Vec<Option<u32>>,
}

impl Renumbering {
    pub(super) fn new(len: usize, moved: Vec<Option<u32>>) -> Renumbering {
        Renumbering { len, moved }
    }

    /// Returns the old and the new ID of each series that moves.
    pub(crate) fn moves(&self) -> impl Iterator<Item = (u32, u32)> {
        (self.len as u32..).zip(&self.moved).filter_map(|(old, new)| Some((old, (*new)?)))
    }

    /// Updates a reference to a series. Any other value, such as a marker, is left unchanged.
    pub(crate) fn update(&self, id: &mut u32) {
        let index = (*id as usize).checked_sub(self.len);
        *id = index.and_then(|index| *self.moved.get(index)?).unwrap_or(*id);
    }

    /// Moves the entries of a table that is indexed by ID, and frees the rest of the table. A table
    /// may lack entries at its end, which then count as unused.
    pub(crate) fn apply<T>(&self, table: &mut Vec<T>) {
        let table_len = table.len();
        for (old, new) in self.moves().filter(|(old, _)| (*old as usize) < table_len) {
            table.swap(old as usize, new as usize);
        }
        table.truncate(self.len);
        table.shrink_to_fit();
    }
}

impl Store {
    /// Shrinks the tables if many of their entries are unused. No row may be in progress.
    pub(super) fn compact_if_sparse(&mut self) {
        if self.series.vacant_count() > MAX_VACANT.max(self.series.id_count() / 4) {
            self.compact();
        }
    }

    /// Shrinks the tables. No row may be in progress.
    pub(super) fn compact(&mut self) {
        self.restart_sweeps();

        let renumbering = self.series.compact();
        for id in self.feed.ids.scalars.iter_mut().chain(&mut self.feed.ids.histograms) {
            renumbering.update(id);
        }
        for tier in &mut self.tiers {
            tier.storage.renumber(&renumbering);
            tier.staged.renumber(&renumbering);
            tier.changed.renumber(&renumbering);
            tier.expiry.remaining = tier.expiry.remaining.min(renumbering.len);
        }
        self.grow_tiers();
        self.recordings.renumber(&renumbering);
        if let Some(sink) = &mut self.sink {
            sink.renumber(&renumbering);
        }
    }
}
