//! [`ChangeLog`] records which entries of a table have changed.

use std::sync::atomic::{AtomicUsize, Ordering};

/// A log has capacity for at least this many changes, however small its table is.
const MIN_CAPACITY: usize = 256;

/// The indices of the entries that most recently changed in a table.
///
/// For a table of `n` entries, the log keeps at least the last `n / 8` changes. A reader that falls
/// further behind must read the whole table, which costs at most a few times as much as processing
/// the changes that it missed.
#[derive(Clone, Debug)]
pub struct ChangeLog {
    /// Distinguishes this log's positions from those of other logs. It is never zero, because zero
    /// is the ID in the default [`LogPosition`].
    id: usize,
    /// The number of older changes that have been removed from `recent`.
    dropped: u64,
    /// The index of each changed entry, oldest first. An index can occur more than once.
    recent: Vec<u32>,
}

/// A position in a [`ChangeLog`]. The default belongs to no log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogPosition {
    /// The ID of the log.
    log: usize,
    /// The number of changes that the log had recorded at this position.
    changes: u64,
}

impl Default for ChangeLog {
    fn default() -> ChangeLog {
        static NEXT_ID: AtomicUsize = AtomicUsize::new(1);
        ChangeLog { id: NEXT_ID.fetch_add(1, Ordering::Relaxed), dropped: 0, recent: Vec::new() }
    }
}

impl ChangeLog {
    /// Records that the entry at `index` changed, in a table of `table_len` entries.
    pub fn push(&mut self, index: u32, table_len: usize) {
        // The log is full at a quarter of the table's length. Dropping the older half then leaves
        // the eighth that the log guarantees.
        if self.recent.len() >= MIN_CAPACITY.max(table_len / 4) {
            let half = self.recent.len() / 2;
            self.recent.drain(..half);
            self.dropped += half as u64;
        }
        self.recent.push(index);
    }

    /// Returns the position after the last change.
    pub fn end(&self) -> LogPosition {
        LogPosition { log: self.id, changes: self.dropped + self.recent.len() as u64 }
    }

    /// Returns the entries that changed after `position`. Returns `None` if the position is too old
    /// or belongs to another log, in which case any entry may have changed.
    pub fn since(&self, position: LogPosition) -> Option<IndexSet> {
        if position.log != self.id {
            return None;
        }
        let start = position.changes.checked_sub(self.dropped)?;
        Some(IndexSet::from_indices(self.recent.get(start as usize..)?))
    }

    /// Returns the memory that the log holds.
    pub fn bytes(&self) -> usize {
        self.recent.capacity() * size_of::<u32>()
    }
}

/// A set of indices, with one bit for each.
#[derive(Debug)]
pub struct IndexSet(Vec<u64>);

impl IndexSet {
    fn from_indices(indices: &[u32]) -> IndexSet {
        let mut words = vec![0; indices.iter().max().map_or(0, |max| *max as usize / 64 + 1)];
        for &index in indices {
            words[index as usize / 64] |= 1 << (index % 64);
        }
        IndexSet(words)
    }

    /// Returns `true` if the set contains `index`.
    #[inline]
    pub fn contains(&self, index: u32) -> bool {
        self.0.get(index as usize / 64).is_some_and(|word| word >> (index % 64) & 1 == 1)
    }

    /// Returns the indices in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = u32> + '_ {
        let words = self.0.iter().zip(0u32..).filter(|(word, _)| **word != 0);
        words.flat_map(|(&word, word_index)| {
            (0..64).filter(move |bit| word >> bit & 1 == 1).map(move |bit| 64 * word_index + bit)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn a_reader_gets_every_change_unless_it_falls_too_far_behind() {
        let mut log = ChangeLog::default();
        let table_len = 2_000;
        // Squares modulo a prime give scattered indices, some of which repeat.
        let indices: Vec<u32> = (0..1_500).map(|step| step * step % 1_999).collect();
        let mut positions = vec![log.end()];
        for &index in &indices {
            log.push(index, table_len);
            positions.push(log.end());
        }
        for (start, &position) in positions.iter().enumerate() {
            let Some(changed) = log.since(position) else {
                assert!(indices.len() - start > table_len / 8);
                continue;
            };
            let expected = BTreeSet::from_iter(indices[start..].iter().copied());
            assert!(changed.iter().eq(expected.iter().copied()));
            assert!((0..2_100).filter(|index| changed.contains(*index)).eq(expected));
        }
        assert!(log.since(positions[0]).is_none());
        assert!(ChangeLog::default().since(LogPosition::default()).is_none());
        assert!(ChangeLog::default().since(ChangeLog::default().end()).is_none());
    }
}
