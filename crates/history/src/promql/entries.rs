//! The series that a query selects, in a form that is cheap to scan.
//!
//! Most of the time for reading thousands of series is spent on cache misses. A [`SelectedEntry`]
//! holds enough information to read the current value of a series from the store without
//! loading the [`Series`]. If earlier values must be read from the series' columns,
//! [`prefetch_columns`] overlaps the cache misses of many series.

use crate::store::Store;
use crate::store::series::{Series, exported};
use tachometer_engine::columns::prefetch;
use tachometer_engine::{Kind, Unit};
use tachometer_query::Labels;

/// The number of bytes that are prefetched at each position in a column.
const PREFETCHED_BYTES: usize = 96;

/// A selected series. It is valid until the store logs a change for its ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SelectedEntry {
    pub(super) id: u32,
    /// The index of the series' labels among the selection's distinct label sets. A series whose
    /// definition changed has several entries with the same index.
    pub(super) index: u32,
    pub(super) kind: Kind,
    unit: Unit,
    /// See [`Series::is_live`].
    pub(super) is_live: bool,
    /// See [`Series::in_layout`].
    pub(super) in_layout: bool,
}

impl SelectedEntry {
    pub(super) fn new(series: &Series, index: u32) -> SelectedEntry {
        SelectedEntry {
            id: series.id,
            index,
            kind: series.key.definition.kind,
            unit: series.key.definition.unit,
            is_live: series.is_live,
            in_layout: series.in_layout,
        }
    }

    /// Returns the entries of `selected`, which is sorted by labels, and the distinct labels.
    pub(super) fn all(selected: Vec<(&Series, Labels)>) -> (Vec<SelectedEntry>, Vec<Labels>) {
        let mut entries = Vec::with_capacity(selected.len());
        let mut distinct = Vec::with_capacity(selected.len());
        for (series, labels) in selected {
            if distinct.last() != Some(&labels) {
                distinct.push(labels);
            }
            entries.push(SelectedEntry::new(series, distinct.len() as u32 - 1));
        }
        (entries, distinct)
    }

    /// Decodes the bits of a stored value, in the exported unit.
    #[inline]
    pub(super) fn exported(&self, bits: u64) -> f64 {
        exported(self.kind, self.unit, bits)
    }
}

/// Prefetches the memory for reading a window of the finest tier that starts in `first_block`.
/// Each item of `series` is an ID and two byte offsets: where reading starts in the series'
/// column of the window's first block, and in its column of the last block.
///
/// The data is several pointers away from the store. Each pass over `series` follows one more
/// pointer, so that the cache misses of all series overlap.
pub(super) fn prefetch_columns(
    store: &Store,
    first_block: u32,
    series: impl Iterator<Item = (u32, [usize; 2])> + Clone,
) {
    let storage = &store.tiers()[0].storage;
    for (id, _) in series.clone() {
        store.series().prefetch(id);
        storage.prefetch(id);
    }
    let all_columns = series.filter_map(|(id, offsets)| Some((storage.columns(id)?, offsets)));
    for (columns, _) in all_columns.clone() {
        prefetch::value(columns);
    }
    // `head` is the column that is still growing. If the window starts in an earlier block, the
    // start is assumed to be in the newest of the closed columns (`chunks`).
    for (columns, [first, last]) in all_columns.clone() {
        prefetch_at(columns.head.encoded(), last);
        if columns.head.block <= first_block {
            prefetch_at(columns.head.encoded(), first);
        } else if let Some(chunk) = columns.chunks.last() {
            prefetch::value(chunk);
        }
    }
    for (columns, [first, _]) in all_columns {
        if columns.head.block > first_block
            && let Some(chunk) = columns.chunks.last()
        {
            prefetch_at(chunk.encoded(), first);
        }
    }
}

fn prefetch_at(bytes: &[u8], offset: usize) {
    if let Some(rest) = bytes.get(offset..).filter(|rest| !rest.is_empty()) {
        prefetch::slice(&rest[..rest.len().min(PREFETCHED_BYTES)]);
    }
}
