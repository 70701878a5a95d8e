//! Lists the series that were recently inserted or removed, or that started or ended. A reader that
//! keeps the IDs of series uses the list to update them, instead of looking them all up again.

use crate::store::staged::IdSet;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The list has capacity for at least this many changes.
const MIN_CAPACITY: usize = 256;

/// The IDs of the most recently changed series. For `n` IDs, it has at least the last `n / 8`
/// changes.
#[derive(Debug)]
pub(crate) struct ChangeList {
    /// Distinguishes this list from all others. It is never zero.
    number: usize,
    /// The number of changes before `recent`.
    dropped: u64,
    /// Oldest first. An ID can occur more than once.
    recent: Vec<u32>,
}

/// A position in a [`ChangeList`]. The default belongs to no list.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Position {
    list: usize,
    changes: u64,
}

impl Default for ChangeList {
    fn default() -> ChangeList {
        static NEXT_NUMBER: AtomicUsize = AtomicUsize::new(1);
        let number = NEXT_NUMBER.fetch_add(1, Ordering::Relaxed);
        ChangeList { number, dropped: 0, recent: Vec::new() }
    }
}

impl ChangeList {
    /// Adds the series `id` of a table with `id_count` IDs.
    pub(super) fn push(&mut self, id: u32, id_count: usize) {
        if self.recent.len() >= MIN_CAPACITY.max(id_count / 4) {
            self.dropped += self.recent.drain(..self.recent.len() / 2).len() as u64;
        }
        self.recent.push(id);
    }

    /// The position after the last change.
    pub(crate) fn end(&self) -> Position {
        Position { list: self.number, changes: self.dropped + self.recent.len() as u64 }
    }

    /// Returns the series that changed after `position`. Returns `None` if the position is too old
    /// or belongs to another list, in which case any ID may have changed.
    pub(crate) fn since(&self, position: Position) -> Option<IdSet> {
        if position.list != self.number {
            return None;
        }
        let recent = self.recent.get(position.changes.checked_sub(self.dropped)? as usize..)?;
        let mut ids = IdSet::default();
        ids.grow(recent.iter().max().map_or(0, |max| *max as usize + 1));
        recent.iter().for_each(|&id| ids.insert(id));
        Some(ids)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reader_gets_exactly_the_changes_that_it_missed_or_none() {
        let mut list = ChangeList::default();
        let mut positions = Vec::new();
        for id in 0..2_000 {
            positions.push(list.end());
            list.push(id, 2_000);
        }
        for (first, &position) in (0..).zip(&positions) {
            match list.since(position) {
                Some(ids) => {
                    assert!(ids.iter().eq(first..2_000));
                    assert!((0..2_100).filter(|id| ids.contains(*id)).eq(first..2_000));
                }
                None => assert!(2_000 - first > 2_000 / 8),
            }
        }
        assert!(list.since(positions[0]).is_none());
        assert!(ChangeList::default().since(Position::default()).is_none());
        assert!(ChangeList::default().since(ChangeList::default().end()).is_none());
    }
}
