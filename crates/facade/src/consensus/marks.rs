//! Remembers when entries of the log were appended, and their bytes, in bounded memory.
//!
//! A Raft library reports how many entries a follower lacks. The marks add how old these are, the size of the log, and the time from append
//! to commit. A mark stands for all entries that were appended within an interval, the grain. At
//! [`MAX_OPENRAFT_MARKS`](crate::limits::MAX_OPENRAFT_MARKS) the grain is doubled, and neighbouring marks are joined.
//!
//! Entries that were in the log when the process started are not read for this: they are as old as the start, and weigh as much as
//! the mean of those that were appended since.

use std::collections::VecDeque;
use std::ops::Range;
use tachometer_engine::Stamp;

use crate::limits::MAX_OPENRAFT_MARKS;

/// The grain of a log that is young.
const FIRST_GRAIN_NS: u64 = 1_000_000;

#[derive(Debug)]
pub(crate) struct Marks {
    list: VecDeque<Mark>,
    grain_ns: u64,
    /// The entries that the process found, and when.
    found: Option<(Range<u64>, Stamp)>,
    /// How many were appended since, and their bytes; before the first, what one is taken to be.
    appended: (u64, u64),
    /// The last entry that was reported as committed, and how many were since the last one that was timed.
    told: u64,
    untimed: u64,
}

#[derive(Clone, Copy, Debug, PartialEq)]
struct Mark {
    first: u64,
    entries: u64,
    bytes: u64,
    appended_at: Stamp,
}

impl Mark {
    fn end(&self) -> u64 {
        self.first + self.entries
    }

    /// The bytes of its first `entries`, if all have the same size.
    fn share(&self, entries: u64) -> u64 {
        (u128::from(self.bytes) * u128::from(entries) / u128::from(self.entries.max(1))) as u64
    }
}

impl Default for Marks {
    fn default() -> Self {
        let (list, found, grain_ns) = (VecDeque::new(), None, FIRST_GRAIN_NS);
        Self { list, grain_ns, found, appended: (0, 0), told: 0, untimed: 0 }
    }
}

impl Marks {
    /// Of a log that has these entries, of which one is taken to have `bytes`.
    pub fn of_log(entries: Range<u64>, bytes: u64, now: Stamp) -> Self {
        let found = Some((entries, now)).filter(|(entries, _)| !entries.is_empty());
        Self { found, appended: (0, bytes), ..Self::default() }
    }

    /// Adds `entries` from index `first` on, with `bytes` in all, that were appended at `now`.
    #[inline]
    pub fn append(&mut self, first: u64, entries: u64, bytes: u64, now: Stamp) {
        let before = if self.appended.0 == 0 { 0 } else { self.appended.1 };
        self.appended = (self.appended.0 + entries, before + bytes);
        let mark = Mark { first, entries, bytes, appended_at: now };
        if !join(&mut self.list, mark, self.grain_ns) {
            self.begin(mark);
        }
    }

    /// Apart from what most appends do, which so is in few lines of the processor's cache.
    #[cold]
    #[inline(never)]
    fn begin(&mut self, mark: Mark) {
        self.list.push_back(mark);
        if self.list.len() == MAX_OPENRAFT_MARKS {
            self.coarsen();
        }
    }

    fn coarsen(&mut self) {
        while self.list.len() >= MAX_OPENRAFT_MARKS / 2 && self.grain_ns < u64::MAX / 2 {
            self.grain_ns *= 2;
            let mut joined: VecDeque<Mark> = VecDeque::with_capacity(MAX_OPENRAFT_MARKS / 2);
            for mark in self.list.drain(..) {
                if !join(&mut joined, mark, self.grain_ns) {
                    joined.push_back(mark);
                }
            }
            self.list = joined;
        }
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
        self.told = self.told.min(from.saturating_sub(1));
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
                *first = Mark { first: upto + 1, entries: first.entries - gone, bytes, ..*first };
                break;
            }
            self.list.pop_front();
        }
        if self.list.len() < MAX_OPENRAFT_MARKS / 8 {
            self.grain_ns = (self.grain_ns / 2).max(FIRST_GRAIN_NS);
        }
    }

    /// Of the entries that the process found, leaves those within `kept`.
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

    /// The time of the append of the entry at `index`, or of the oldest after it; `None` if there is none.
    pub fn appended_at(&self, index: u64) -> Option<Stamp> {
        if let Some((_, at)) = self.found.as_ref().filter(|(found, _)| index < found.end) {
            return Some(*at);
        }
        let at = self.list.partition_point(|mark| mark.end() <= index);
        Some(self.list.get(at)?.appended_at)
    }

    /// Called when entries up to and including `upto` are committed at `now`. Calls `tell` with times since their append, and the
    /// number of entries that each time stands for.
    pub fn committed(&mut self, upto: u64, now: Stamp, mut tell: impl FnMut(u64, u64)) {
        // Of those that the process found nobody knows when they were appended.
        self.told = self.told.max(self.found.as_ref().map_or(0, |(found, _)| found.end - 1));
        let from = self.told + 1;
        if upto < from {
            return;
        }
        self.untimed += upto - self.told;
        self.told = upto;
        let first = self.list.partition_point(|mark| mark.first < from);
        let reached = self.list.range(first..).take_while(|mark| mark.first <= upto);
        let mut left = reached.clone().count() as u64;
        for mark in reached {
            let weight = self.untimed / left;
            self.untimed -= weight;
            left -= 1;
            if weight > 0 {
                tell(now.ns_since(mark.appended_at), weight);
            }
        }
    }

    /// As [`Marks::committed`], without times: another node leads.
    pub fn skip(&mut self, upto: u64) {
        (self.told, self.untimed) = (upto, 0);
    }
}

/// Joins a mark to the last one if that is less than a grain older; `false` if it has to stand for itself.
#[inline(always)]
fn join(list: &mut VecDeque<Mark>, mark: Mark, grain_ns: u64) -> bool {
    match list.back_mut() {
        Some(last)
            if last.end() == mark.first
                && mark.appended_at.ns_since(last.appended_at) < grain_ns =>
        {
            last.entries += mark.entries;
            last.bytes += mark.bytes;
            true
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests;
