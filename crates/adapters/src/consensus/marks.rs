//! Tracks the append times and sizes of log entries in bounded memory.
//!
//! A Raft library reports how many entries a follower lacks. It does not report the age of those
//! entries, the size of the log, or the time from append to commit. This module computes these
//! values from *marks*. A mark summarizes a run of consecutive entries, initially the entries that
//! were appended within one millisecond.
//!
//! When there are [`MAX_OPENRAFT_MARKS`](crate::limits::MAX_OPENRAFT_MARKS) marks, neighbouring
//! marks are joined. A joined mark may span only a small fraction of its own age, so the computed
//! age of an entry has a small relative error, however old the log is.
//!
//! Entries that were in the log when the process started are not read. Their age is measured from
//! startup, and their size is taken to be the mean size of the entries appended since then.

use std::collections::VecDeque;
use std::ops::Range;
use tachometer_engine::Stamp;

use crate::limits::MAX_OPENRAFT_MARKS;

/// An append extends the newest mark if that mark began less than this long ago.
const RESOLUTION_NS: u64 = 1_000_000;

/// The time that a joined mark spans is at most its age divided by one of these numbers. They are
/// tried in order until at most `MARKS_AFTER_JOINING` marks remain. The second divisor suffices for
/// a log that spans a year.
const AGE_DIVISORS: [u64; 2] = [16, 8];

/// The maximum number of marks that remain after joining.
const MARKS_AFTER_JOINING: usize = MAX_OPENRAFT_MARKS * 7 / 8;

/// The append times and sizes of one log's entries, as a list of marks.
///
/// The fields that every append updates come first, so that they share a cache line.
#[derive(Debug, Default)]
#[repr(C)]
pub(crate) struct AppendHistory {
    marks: VecDeque<Mark>,
    /// The number of entries appended since startup.
    appended_entries: u64,
    /// The total size of the entries appended since startup. Until the first append, this holds the
    /// assumed size of one entry instead.
    appended_bytes: u64,
    /// The indexes of the entries that were in the log at startup. No mark covers them.
    preexisting: Range<u64>,
    /// The time of startup, which is used as the append time of the `preexisting` entries.
    started_at: Option<Stamp>,
    /// The index of the last entry that was reported as committed.
    last_committed: u64,
    /// The number of committed entries that no latency sample represents yet.
    untimed_commits: u64,
}

/// A summary of consecutive log entries.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Mark {
    /// The log index of the first entry.
    first: u64,
    /// The number of entries.
    entries: u64,
    bytes: u64,
    /// When the first and the last entry were appended.
    first_at: Stamp,
    last_at: Stamp,
}

impl Mark {
    /// Returns the index after the mark's last entry.
    #[inline]
    fn end(&self) -> u64 {
        self.first + self.entries
    }

    /// Returns the bytes of the first `entries` entries, assuming that all have the same size.
    fn prefix_bytes(&self, entries: u64) -> u64 {
        (u128::from(self.bytes) * u128::from(entries) / u128::from(self.entries.max(1))) as u64
    }

    /// Merges `next` into this mark if `next` directly follows it and both together span at most
    /// `span_ns`. Returns `true` if the marks were merged.
    #[inline(always)]
    fn join(&mut self, next: &Mark, span_ns: u64) -> bool {
        let can_join = self.end() == next.first && next.last_at.ns_since(self.first_at) <= span_ns;
        if can_join {
            self.entries += next.entries;
            self.bytes += next.bytes;
            self.last_at = next.last_at;
        }
        can_join
    }
}

impl AppendHistory {
    /// Called when a node starts with the indexes `entries` in its log.
    ///
    /// The marks from before a restart are kept if they cover all of `entries`. Otherwise, the
    /// marks are discarded and `entries` become the preexisting entries. Until the first append,
    /// each preexisting entry is assumed to be `assumed_entry_bytes` long.
    pub fn start_with_entries(
        &mut self,
        entries: Range<u64>,
        assumed_entry_bytes: u64,
        now: Stamp,
    ) {
        self.truncate(entries.end);
        if let Some(purged) = entries.start.checked_sub(1) {
            self.purge(purged);
        }
        let (tracked_entries, _) = self.entries_and_bytes();
        if tracked_entries != entries.end.saturating_sub(entries.start) {
            *self = Self {
                appended_entries: self.appended_entries,
                appended_bytes: if self.appended_entries == 0 {
                    assumed_entry_bytes
                } else {
                    self.appended_bytes
                },
                preexisting: entries,
                started_at: Some(now),
                ..Self::default()
            };
        }
    }

    /// Adds `entries` entries that were appended at `now`. They start at index `first`, and their
    /// total size is `bytes`.
    #[inline]
    pub fn append(&mut self, first: u64, entries: u64, bytes: u64, now: Stamp) {
        // The first append replaces the assumed entry size in `appended_bytes`.
        let bytes_before = if self.appended_entries == 0 { 0 } else { self.appended_bytes };
        self.appended_bytes = bytes_before + bytes;
        self.appended_entries += entries;
        let mark = Mark { first, entries, bytes, first_at: now, last_at: now };
        if !self.marks.back_mut().is_some_and(|last| last.join(&mark, RESOLUTION_NS - 1)) {
            self.push_mark(mark);
        }
    }

    /// Adds a mark. It is out of line to keep the common path of `append` small.
    #[cold]
    #[inline(never)]
    fn push_mark(&mut self, mark: Mark) {
        self.marks.push_back(mark);
        if self.marks.len() == MAX_OPENRAFT_MARKS {
            self.coarsen(mark.last_at);
        }
    }

    /// Joins neighbouring marks until at most `MARKS_AFTER_JOINING` remain.
    fn coarsen(&mut self, now: Stamp) {
        for divisor in AGE_DIVISORS {
            let mut last_kept = 0;
            for position in 1..self.marks.len() {
                let mark = self.marks[position];
                if !self.marks[last_kept].join(&mark, now.ns_since(mark.last_at) / divisor) {
                    last_kept += 1;
                    self.marks[last_kept] = mark;
                }
            }
            self.marks.truncate(last_kept + 1);
            if self.marks.len() <= MARKS_AFTER_JOINING {
                return;
            }
        }
        // Marks cannot be joined across a gap in the indexes, so too many remain if there are
        // hundreds of gaps. Drop the oldest marks. This understates the log's size, but the size is
        // already too low: a gap consists of entries that were appended while recording was paused.
        self.marks.drain(..self.marks.len() - MARKS_AFTER_JOINING);
    }

    /// Removes the entries from index `from` on.
    pub fn truncate(&mut self, from: u64) {
        self.preexisting.end = self.preexisting.end.min(from);
        while let Some(last) = self.marks.back_mut() {
            if last.end() <= from {
                break;
            }
            if last.first < from {
                let kept = from - last.first;
                last.bytes = last.prefix_bytes(kept);
                last.entries = kept;
                break;
            }
            self.marks.pop_back();
        }
        self.last_committed = self.last_committed.min(from.saturating_sub(1));
    }

    /// Removes the entries up to and including index `upto`.
    pub fn purge(&mut self, upto: u64) {
        self.preexisting.start = self.preexisting.start.max(upto + 1);
        while let Some(oldest) = self.marks.front_mut() {
            if oldest.first > upto {
                break;
            }
            if oldest.end() > upto + 1 {
                let purged_entries = upto + 1 - oldest.first;
                oldest.bytes -= oldest.prefix_bytes(purged_entries);
                oldest.entries -= purged_entries;
                oldest.first = upto + 1;
                oldest.first_at = oldest.last_at;
                break;
            }
            self.marks.pop_front();
        }
    }

    /// Returns the number of entries in the log, and their bytes.
    pub fn entries_and_bytes(&self) -> (u64, u64) {
        let sum = |field: fn(&Mark) -> u64| self.marks.iter().map(field).sum::<u64>();
        let preexisting = self.preexisting.end.saturating_sub(self.preexisting.start);
        let preexisting_bytes = u128::from(preexisting) * u128::from(self.appended_bytes)
            / u128::from(self.appended_entries.max(1));
        (preexisting + sum(|mark| mark.entries), preexisting_bytes as u64 + sum(|mark| mark.bytes))
    }

    /// Returns when the entry at `index` was appended. If that entry is not tracked, as after a
    /// purge, returns the time of the next tracked entry.
    ///
    /// Only the first entry of a mark has an exact time. For a later entry, returns the time of the
    /// mark's last append.
    pub fn appended_at(&self, index: u64) -> Option<Stamp> {
        if !self.preexisting.is_empty() && index < self.preexisting.end {
            return self.started_at;
        }
        let position = self.marks.partition_point(|mark| mark.end() <= index);
        let mark = self.marks.get(position)?;
        Some(if index <= mark.first { mark.first_at } else { mark.last_at })
    }

    /// Called when entries up to and including `upto` are committed at `now`. Calls `record` with
    /// each sampled append-to-commit latency in nanoseconds, and the number of entries that the
    /// sample represents.
    pub fn sample_commit_latencies(
        &mut self,
        upto: u64,
        now: Stamp,
        mut record: impl FnMut(u64, u64),
    ) {
        // Skip preexisting entries, whose append times are unknown.
        if !self.preexisting.is_empty() {
            self.last_committed = self.last_committed.max(self.preexisting.end - 1);
        }
        let from = self.last_committed + 1;
        if upto < from {
            return;
        }
        self.untimed_commits += upto - self.last_committed;
        self.last_committed = upto;
        // The first entry of each mark is a sample, because its append time is exact. The untimed
        // commits are divided evenly among the samples.
        let first = self.marks.partition_point(|mark| mark.first < from);
        let committed_marks = self.marks.range(first..).take_while(|mark| mark.first <= upto);
        let mut remaining_samples = committed_marks.clone().count() as u64;
        for mark in committed_marks {
            let weight = self.untimed_commits / remaining_samples;
            self.untimed_commits -= weight;
            remaining_samples -= 1;
            if weight > 0 {
                record(now.ns_since(mark.first_at), weight);
            }
        }
    }

    /// Treats the entries up to and including `upto` as committed, without recording their
    /// latency. Used, for example, on a node that is not the leader.
    pub fn skip_commits(&mut self, upto: u64) {
        self.last_committed = self.last_committed.max(upto);
        self.untimed_commits = 0;
    }
}

#[cfg(test)]
mod tests;
