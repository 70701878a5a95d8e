//! [`SeriesTable`]: the series that a selector or an operation can return.

use super::ChangeLog;
use crate::labels::Labels;
use std::ops::Index;
use std::sync::Arc;

/// A table with up to this many unused indices is never [sparse](SeriesTable::is_sparse).
const MAX_IGNORED_GAPS: usize = 64;

/// A table of distinct label sets, in no particular order. A set keeps its index until it is
/// removed, so results that refer to the index stay valid while other sets are added and removed.
///
/// Cloning is cheap, but changing a table while a clone exists copies the whole table. Between
/// evaluations, readers therefore keep only their position in [`SeriesTable::changes`] instead of a
/// clone.
#[derive(Clone, Debug, Default)]
pub struct SeriesTable(Arc<Table>);

#[derive(Clone, Debug, Default)]
struct Table {
    sets: Vec<Option<Labels>>,
    /// The unused indices.
    free: Vec<u32>,
    changes: ChangeLog,
    /// The first set that was inserted.
    first: Option<Labels>,
    /// Whether a set has ever differed from `first` in its metric name, type or unit.
    has_mixed_names: bool,
}

impl SeriesTable {
    /// Adds a set that the table does not contain, and returns its index.
    pub fn insert(&mut self, labels: Labels) -> u32 {
        if self.0.free.is_empty() {
            self.reserve(1);
        }
        let table = Arc::make_mut(&mut self.0);
        let first = table.first.get_or_insert_with(|| labels.clone());
        table.has_mixed_names |= !first.has_same_metadata(&labels);
        let index = table.free.pop().unwrap_or_else(|| {
            table.sets.push(None);
            table.sets.len() as u32 - 1
        });
        table.sets[index as usize] = Some(labels);
        table.changes.push(index, table.sets.len());
        index
    }

    /// Makes space for `additional` sets.
    pub fn reserve(&mut self, additional: usize) {
        let Table { sets, free, .. } = Arc::make_mut(&mut self.0);
        let needed = additional.saturating_sub(free.len());
        if sets.capacity() < sets.len() + needed {
            // Grow by an extra eighth instead of doubling, to limit unused capacity.
            sets.reserve_exact(needed + sets.len() / 8);
        }
    }

    /// Removes the set at `index`. A later set may reuse the index.
    pub fn remove(&mut self, index: u32) {
        let table = Arc::make_mut(&mut self.0);
        let removed = table.sets[index as usize].take();
        debug_assert!(removed.is_some());
        table.free.push(index);
        table.changes.push(index, table.sets.len());
    }

    /// Returns the set at `index`, or `None` if the index is unused.
    #[inline]
    pub fn get(&self, index: u32) -> Option<&Labels> {
        self.0.sets.get(index as usize)?.as_ref()
    }

    /// Returns all sets with their indices.
    pub fn iter(&self) -> impl Iterator<Item = (u32, &Labels)> {
        self.0.sets.iter().zip(0..).filter_map(|(labels, index)| Some((index, labels.as_ref()?)))
    }

    /// Returns the log of the indices at which a set was inserted or removed.
    pub fn changes(&self) -> &ChangeLog {
        &self.0.changes
    }

    /// Returns `true` if more than three quarters of the indices are unused, and the table is not
    /// small. The owner should then build a new table.
    pub fn is_sparse(&self) -> bool {
        self.0.free.len() > MAX_IGNORED_GAPS.max(self.index_limit() / 4 * 3)
    }

    /// Returns the memory in use, excluding the labels that the sets point to.
    pub fn bytes(&self) -> usize {
        let Table { sets, free, changes, .. } = &*self.0;
        sets.capacity() * size_of::<Labels>() + free.capacity() * size_of::<u32>() + changes.bytes()
    }

    /// Returns a number that is greater than all indices.
    pub(super) fn index_limit(&self) -> usize {
        self.0.sets.len()
    }

    /// Returns `true` if all sets are known to have the same metric name, type and unit. The sets
    /// then stay distinct when those labels are dropped.
    pub(super) fn has_one_name(&self) -> bool {
        !self.0.has_mixed_names
    }
}

impl Index<u32> for SeriesTable {
    type Output = Labels;

    #[inline]
    fn index(&self, index: u32) -> &Labels {
        self.get(index).expect("the index is in use")
    }
}

/// Assigns the indices in order, starting at zero.
impl FromIterator<Labels> for SeriesTable {
    fn from_iter<I: IntoIterator<Item = Labels>>(sets: I) -> SeriesTable {
        let mut series_table = SeriesTable::default();
        for labels in sets {
            series_table.insert(labels);
        }
        series_table
    }
}
