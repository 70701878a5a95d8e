//! The in-memory part of a log: its consecutive entries and its vote.

use std::collections::VecDeque;
use std::ops::{Bound, RangeBounds};

use crate::raft::types::{Entry, LogId, Vote, payload_bytes};

/// A log's vote, and the consecutive entries that follow the last purged entry. An entry is
/// purged from the front of the log once a snapshot covers it.
#[derive(Debug, Default)]
pub struct Entries {
    list: VecDeque<Entry>,
    bytes: u64,
    last_purged: Option<LogId>,
    vote: Option<Vote>,
}

impl Entries {
    pub fn vote(&self) -> Option<Vote> {
        self.vote
    }

    pub fn set_vote(&mut self, vote: Vote) {
        self.vote = Some(vote);
    }

    pub(super) fn first_index(&self) -> Option<u64> {
        self.list.front().map(|entry| entry.log_id.index)
    }

    pub fn last_purged(&self) -> Option<LogId> {
        self.last_purged
    }

    /// The last entry, or the last purged one if the log is empty.
    pub fn last(&self) -> Option<LogId> {
        self.list.back().map(|entry| entry.log_id).or(self.last_purged)
    }

    pub fn len(&self) -> usize {
        self.list.len()
    }

    pub fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    /// The total size of the entries, according to [`payload_bytes`].
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    pub fn entry(&self, index: u64) -> Option<&Entry> {
        let first = self.first_index()?;
        self.list.get(usize::try_from(index.checked_sub(first)?).ok()?)
    }

    /// Returns the existing entries whose index is in `range`.
    pub fn range(&self, range: impl RangeBounds<u64>) -> Vec<Entry> {
        let Some(first) = self.first_index() else {
            return Vec::new();
        };
        let start = match range.start_bound() {
            Bound::Included(index) => *index,
            Bound::Excluded(index) => index.saturating_add(1),
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(index) => index.saturating_add(1),
            Bound::Excluded(index) => *index,
            Bound::Unbounded => u64::MAX,
        };
        let position = |index: u64| (index.saturating_sub(first) as usize).min(self.list.len());
        if start >= end {
            return Vec::new();
        }
        self.list.range(position(start)..position(end)).cloned().collect()
    }

    /// Adds entries that follow the last one.
    pub fn append(&mut self, entries: impl IntoIterator<Item = Entry>) {
        for entry in entries {
            debug_assert!(
                self.list.back().is_none_or(|last| last.log_id.index + 1 == entry.log_id.index),
                "entry {} would leave a gap in the log",
                entry.log_id
            );
            self.bytes += payload_bytes(&entry);
            self.list.push_back(entry);
        }
    }

    /// Removes the entries from index `from` on.
    pub fn truncate(&mut self, from: u64) {
        while let Some(last) = self.list.pop_back_if(|last| last.log_id.index >= from) {
            self.bytes -= payload_bytes(&last);
        }
    }

    /// Removes the entries up to and including `up_to` and returns how many there were.
    pub fn purge(&mut self, up_to: LogId) -> u64 {
        let old_len = self.list.len();
        while let Some(first) = self.list.pop_front_if(|first| first.log_id.index <= up_to.index) {
            self.bytes -= payload_bytes(&first);
        }
        self.last_purged = self.last_purged.max(Some(up_to));
        (old_len - self.list.len()) as u64
    }
}

#[cfg(test)]
mod tests {
    use super::super::record::tests::{entry, log_id};
    use super::*;

    fn log_with(indexes: std::ops::Range<u64>) -> Entries {
        let mut entries = Entries::default();
        entries.append(indexes.map(|index| entry(1, index, 2)));
        entries
    }

    fn indexes(list: &[Entry]) -> Vec<u64> {
        list.iter().map(|entry| entry.log_id.index).collect()
    }

    #[test]
    fn ranges_are_clipped_to_existing_entries() {
        let entries = log_with(5..10);
        assert_eq!(indexes(&entries.range(..)), [5, 6, 7, 8, 9]);
        assert_eq!(indexes(&entries.range(0..7)), [5, 6]);
        assert_eq!(indexes(&entries.range(8..=20)), [8, 9]);
        assert!(entries.range(0..5).is_empty());
        assert!(entries.range(10..12).is_empty());
        assert!(Entries::default().range(..).is_empty());
    }

    #[test]
    fn purge_and_truncate_update_the_size_and_bounds() {
        let mut entries = log_with(1..11);
        let entry_bytes = entries.bytes() / 10;
        assert_eq!(entries.purge(log_id(1, 4)), 4);
        entries.truncate(9);
        assert_eq!(indexes(&entries.range(..)), [5, 6, 7, 8]);
        assert_eq!(entries.bytes(), 4 * entry_bytes);
        assert_eq!(entries.last(), Some(log_id(1, 8)));
        assert_eq!(entries.entry(4), None);
        assert_eq!(entries.entry(8).map(|entry| entry.log_id.index), Some(8));
        // Purging beyond the end removes the four remaining entries.
        assert_eq!(entries.purge(log_id(2, 20)), 4);
        assert_eq!((entries.len(), entries.bytes()), (0, 0));
        assert_eq!(entries.last(), Some(log_id(2, 20)));
    }
}
