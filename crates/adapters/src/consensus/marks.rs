//! Remembers when entries of the log were appended, and their bytes, in bounded memory.
//!
//! A Raft library reports how many entries a follower lacks. The marks add how old these are, the
//! size of the log, and the time from append to commit. A mark represents consecutive entries,
//! initially those of one millisecond. At
//! [`MAX_OPENRAFT_MARKS`](crate::limits::MAX_OPENRAFT_MARKS), neighbours are joined as long as the
//! time that a mark spans stays a small fraction of its age. The age of an entry therefore has a
//! small relative error, however old the log is.
//!
//! Entries that were in the log when the process started are not read. Their age is measured from
//! the start, and their size is the mean size of the entries appended since.

use std::collections::VecDeque;
use std::ops::Range;
use tachometer_engine::Stamp;

use crate::limits::MAX_OPENRAFT_MARKS;

/// Appends within this time of each other always share a mark.
const GRAIN_NS: u64 = 1_000_000;

/// A mark spans at most its age divided by the first of these that frees enough marks. The second
/// suffices for a log that spans a year.
const AGE_DIVISORS: [u64; 2] = [16, 8];

/// How many marks may remain after they were joined.
const MARKS_AFTER_JOINING: usize = MAX_OPENRAFT_MARKS * 7 / 8;

/// The fields that every append updates come first, so that they share a cache line.
#[derive(Debug, Default)]
#[repr(C)]
pub(crate) struct Marks {
    list: VecDeque<Mark>,
    /// The number and the bytes of the entries appended since startup. Before the first append, the
    /// bytes are the assumed size of one entry.
    appended: (u64, u64),
    /// The entries that were in the log at startup, and the time of the start.
    found: Option<(Range<u64>, Stamp)>,
    /// The last entry that was reported as committed, and the number of commits since the last
    /// timed one.
    reported: u64,
    untimed: u64,
}

#[derive(Clone, Copy, Debug, PartialEq)]
struct Mark {
    first: u64,
    entries: u64,
    bytes: u64,
    /// When the first and the last entry were appended.
    first_at: Stamp,
    last_at: Stamp,
}

impl Mark {
    #[inline]
    fn end(&self) -> u64 {
        self.first + self.entries
    }

    /// The bytes of its first `entries`, if all have the same size.
    fn share(&self, entries: u64) -> u64 {
        (u128::from(self.bytes) * u128::from(entries) / u128::from(self.entries.max(1))) as u64
    }

    /// Merges `next` into this mark if it continues it, and both together span at most `span_ns`.
    #[inline(always)]
    fn join(&mut self, next: &Mark, span_ns: u64) -> bool {
        let fits = self.end() == next.first && next.last_at.ns_since(self.first_at) <= span_ns;
        if fits {
            self.entries += next.entries;
            self.bytes += next.bytes;
            self.last_at = next.last_at;
        }
        fits
    }
}

impl Marks {
    /// Called when a node starts with `entries` in its log. The marks from before a restart are
    /// kept if they cover them. Otherwise, each entry is assumed to have `bytes` until an entry is
    /// appended.
    pub fn open(&mut self, entries: Range<u64>, bytes: u64, now: Stamp) {
        self.truncate(entries.end);
        if let Some(purged) = entries.start.checked_sub(1) {
            self.purge(purged);
        }
        if self.weight().0 != entries.end.saturating_sub(entries.start) {
            let appended = if self.appended.0 == 0 { (0, bytes) } else { self.appended };
            let found = (!entries.is_empty()).then_some((entries, now));
            *self = Self { found, appended, ..Self::default() };
        }
    }

    /// Adds `entries` from index `first` on, with `bytes` in all, that were appended at `now`.
    #[inline]
    pub fn append(&mut self, first: u64, entries: u64, bytes: u64, now: Stamp) {
        let before = if self.appended.0 == 0 { 0 } else { self.appended.1 };
        self.appended = (self.appended.0 + entries, before + bytes);
        let mark = Mark { first, entries, bytes, first_at: now, last_at: now };
        if !self.list.back_mut().is_some_and(|last| last.join(&mark, GRAIN_NS - 1)) {
            self.begin(mark);
        }
    }

    /// Adds a mark. It is out of line to keep the common path of `append` small.
    #[cold]
    #[inline(never)]
    fn begin(&mut self, mark: Mark) {
        self.list.push_back(mark);
        if self.list.len() == MAX_OPENRAFT_MARKS {
            self.coarsen(mark.last_at);
        }
    }

    fn coarsen(&mut self, now: Stamp) {
        for divisor in AGE_DIVISORS {
            let mut last = 0;
            for at in 1..self.list.len() {
                let mark = self.list[at];
                if !self.list[last].join(&mark, now.ns_since(mark.last_at) / divisor) {
                    last += 1;
                    self.list[last] = mark;
                }
            }
            self.list.truncate(last + 1);
            if self.list.len() <= MARKS_AFTER_JOINING {
                return;
            }
        }
        // Only a log with hundreds of gaps gets here, and a pause of the probe has already made its
        // size incomplete.
        self.list.drain(..self.list.len() - MARKS_AFTER_JOINING);
    }

    /// Removes the entries from index `from` on.
    pub fn truncate(&mut self, from: u64) {
        self.keep_found(0..from);
        while let Some(last) = self.list.back_mut() {
            if last.end() <= from {
                break;
            }
            if last.first < from {
                let kept = from - last.first;
                (last.bytes, last.entries) = (last.share(kept), kept);
                break;
            }
            self.list.pop_back();
        }
        self.reported = self.reported.min(from.saturating_sub(1));
    }

    /// Removes the entries up to and including index `upto`.
    pub fn purge(&mut self, upto: u64) {
        self.keep_found(upto + 1..u64::MAX);
        while let Some(first) = self.list.front_mut() {
            if first.first > upto {
                break;
            }
            if first.end() > upto + 1 {
                let gone = upto + 1 - first.first;
                let bytes = first.bytes - first.share(gone);
                let (entries, first_at) = (first.entries - gone, first.last_at);
                *first = Mark { first: upto + 1, entries, bytes, first_at, ..*first };
                break;
            }
            self.list.pop_front();
        }
    }

    /// Restricts the entries from startup to `kept`.
    fn keep_found(&mut self, kept: Range<u64>) {
        self.found = self.found.take().and_then(|(found, at)| {
            let left = found.start.max(kept.start)..found.end.min(kept.end);
            (!left.is_empty()).then_some((left, at))
        });
    }

    /// The number of entries in the log, and their bytes.
    pub fn weight(&self) -> (u64, u64) {
        let sum = |of: fn(&Mark) -> u64| self.list.iter().map(of).sum::<u64>();
        let found = self.found.as_ref().map_or(0, |(found, _)| found.end - found.start);
        let (count, bytes) = self.appended;
        let found_bytes = u128::from(found) * u128::from(bytes) / u128::from(count.max(1));
        (found + sum(|mark| mark.entries), found_bytes as u64 + sum(|mark| mark.bytes))
    }

    /// Returns when the entry at `index`, or else the next one in the log, was appended. Within a
    /// mark, it is the latest possible time.
    pub fn appended_at(&self, index: u64) -> Option<Stamp> {
        if let Some((_, at)) = self.found.as_ref().filter(|(found, _)| index < found.end) {
            return Some(*at);
        }
        let at = self.list.partition_point(|mark| mark.end() <= index);
        self.list.get(at).map(|mark| if index <= mark.first { mark.first_at } else { mark.last_at })
    }

    /// Called when entries up to and including `upto` are committed at `now`. Calls `record` with
    /// times since their append, and the number of entries that each time represents.
    pub fn committed(&mut self, upto: u64, now: Stamp, mut record: impl FnMut(u64, u64)) {
        // The append times of the entries from startup are unknown.
        self.reported =
            self.reported.max(self.found.as_ref().map_or(0, |(found, _)| found.end - 1));
        let from = self.reported + 1;
        if upto < from {
            return;
        }
        self.untimed += upto - self.reported;
        self.reported = upto;
        let first = self.list.partition_point(|mark| mark.first < from);
        let reached = self.list.range(first..).take_while(|mark| mark.first <= upto);
        let mut left = reached.clone().count() as u64;
        for mark in reached {
            let weight = self.untimed / left;
            self.untimed -= weight;
            left -= 1;
            if weight > 0 {
                record(now.ns_since(mark.first_at), weight);
            }
        }
    }

    /// Like [`Marks::committed`] without recording times, for a node that is not the leader.
    pub fn skip(&mut self, upto: u64) {
        (self.reported, self.untimed) = (self.reported.max(upto), 0);
    }
}

#[cfg(test)]
mod tests;
