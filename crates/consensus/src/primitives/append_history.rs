//! Tracks the append times and sizes of log entries in bounded memory.
//!
//! A Raft library reports how many entries a follower lacks. It does not report the age of those
//! entries, or the size of the log. To compute these values, this
//! module divides the log into *runs* of consecutive entries, and keeps a summary of each run. A
//! new run holds the entries that were appended within one millisecond.
//!
//! When the list is full, adjacent runs are merged, and it grows only if that frees too little. A
//! merged run may span only a small fraction of its own age, so the computed age of an entry has a
//! small relative error, however old the log is.
//!
//! Entries that were in the log when the process started are not read. Their age is measured from
//! startup, and their size is taken to be the mean size of the entries appended since then.

mod shared;

pub(crate) use shared::SharedHistory;

use std::collections::VecDeque;
use std::ops::Range;
use tachometer_engine::Stamp;

const MAX_RUNS: usize = tachometer_adapters::limits::MAX_OPENRAFT_MARKS;

/// Appends less than this far apart share one record of their times, called a run. The time counts
/// from the run's first append.
const RESOLUTION_NS: u64 = 1_000_000;

/// A merged run may span at most its age divided by this. With that ratio, [`MAX_RUNS`] runs can
/// cover a year.
const AGE_DIVISOR: u64 = 8;

/// Runs of entries are merged to save memory only once there are this many.
const MIN_MERGED_RUNS: usize = 64;

/// The least number of free places in the list of runs after merging, and the step in which that
/// list grows.
const SPARE_RUNS: usize = 16;

/// The maximum number of runs that remain after merging.
const RUNS_AFTER_MERGING: usize = MAX_RUNS * 7 / 8;

/// The usual time between appends is estimated from this many of the newest runs of entries.
const RECENT_RUNS: usize = 8;

/// A longer gap between appends means that the log is idle. It then does not count as time lost to
/// a change of leader.
const LONGEST_INTERRUPTION_NS: u64 = 20_000_000_000;

/// The append times and sizes of one log's entries, as a list of runs.
#[derive(Debug, Default)]
pub(crate) struct AppendHistory {
    runs: VecDeque<Run>,
    /// The number of entries appended since startup.
    appended_entries: u64,
    /// The total size of the entries appended since startup.
    appended_bytes: u64,
    /// The indexes of the entries that were in the log at startup. No run covers them.
    preexisting: Range<u64>,
    /// The time of startup, which is used as the append time of the `preexisting` entries.
    started_at: Option<Stamp>,
    /// The entries before this index are known to be durable.
    durable_end: u64,
    /// When [`AppendHistory::take_interruption_ns`] was last called.
    interrupted_until: Option<Stamp>,
}

/// A summary of consecutive log entries.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Run {
    /// The log index of the first entry.
    first: u64,
    /// The number of entries.
    entries: u64,
    bytes: u64,
    /// When the first and the last entry were appended.
    first_at: Stamp,
    last_at: Stamp,
}

impl Run {
    /// Returns the index after the run's last entry.
    #[inline]
    fn end(&self) -> u64 {
        self.first + self.entries
    }

    /// Returns the bytes of the first `entries` entries, assuming that all have the same size.
    fn prefix_bytes(&self, entries: u64) -> u64 {
        (u128::from(self.bytes) * u128::from(entries) / u128::from(self.entries.max(1))) as u64
    }

    /// Merges `next` into this run if `next` directly follows it and both together span at most
    /// `span_ns`. Returns `true` if the runs were merged.
    #[inline(always)]
    fn try_merge(&mut self, next: &Run, span_ns: u64) -> bool {
        let can_merge = self.end() == next.first && next.last_at.ns_since(self.first_at) <= span_ns;
        if can_merge {
            self.entries += next.entries;
            self.bytes = self.bytes.saturating_add(next.bytes);
            self.last_at = next.last_at;
        }
        can_merge
    }
}

impl AppendHistory {
    /// Called when a node starts. `entries` is the range of indexes in its log.
    ///
    /// The runs from before a restart are kept if they cover all of `entries`. Otherwise, the
    /// runs are discarded and `entries` become the preexisting entries.
    pub fn start_with_entries(&mut self, entries: Range<u64>, now: Stamp) {
        self.truncate(entries.end);
        if let Some(purged) = entries.start.checked_sub(1) {
            self.purge(purged);
        }
        let (tracked_entries, _) = self.entries_and_bytes();
        if tracked_entries != entries.end.saturating_sub(entries.start) {
            *self = Self {
                appended_entries: self.appended_entries,
                appended_bytes: self.appended_bytes,
                preexisting: entries,
                started_at: Some(now),
                ..Self::default()
            };
        }
        // Whatever a restarted node finds in its log has been flushed, even if nobody reported it.
        self.mark_durable();
    }

    /// Records an append at `now`. `first` is the index of the first new entry, `entries` is the
    /// number of new entries, and `bytes` is their total size.
    fn append(&mut self, first: u64, entries: u64, bytes: u64, now: Stamp) {
        self.appended_bytes = self.appended_bytes.wrapping_add(bytes);
        self.appended_entries = self.appended_entries.wrapping_add(entries);
        let run = Run { first, entries, bytes, first_at: now, last_at: now };
        if !self.runs.back_mut().is_some_and(|last| last.try_merge(&run, RESOLUTION_NS - 1)) {
            if self.runs.len() == self.runs.capacity().max(MIN_MERGED_RUNS) {
                self.coarsen(now);
                self.runs.reserve_exact(
                    (self.runs.len() + SPARE_RUNS).next_multiple_of(SPARE_RUNS) - self.runs.len(),
                );
            }
            self.runs.push_back(run);
        }
    }

    /// Returns for how long the appends have been interrupted: the time since the last one, minus
    /// their usual spacing. Time that an earlier call has returned is not returned again.
    pub fn take_interruption_ns(&mut self, now: Stamp) -> u64 {
        let untaken_ns =
            self.interrupted_until.replace(now).map_or(u64::MAX, |at| now.ns_since(at));
        let mut times = self.runs.iter().rev().take(RECENT_RUNS).map(|run| run.last_at);
        let (Some(last), Some(first)) = (times.next(), times.next_back()) else { return 0 };
        let spacing_ns = last.ns_since(first) / (times.len() as u64 + 1);
        match now.ns_since(last) {
            gap_ns @ ..LONGEST_INTERRUPTION_NS => gap_ns.saturating_sub(spacing_ns).min(untaken_ns),
            _ => 0,
        }
    }

    /// Merges adjacent runs other than the recent ones, so that at most `RUNS_AFTER_MERGING`
    /// remain.
    fn coarsen(&mut self, now: Stamp) {
        let (mut last_kept, recent) = (0, self.runs.len() - RECENT_RUNS);
        for position in 1..recent {
            let run = self.runs[position];
            if !self.runs[last_kept].try_merge(&run, now.ns_since(run.last_at) / AGE_DIVISOR) {
                last_kept += 1;
                self.runs[last_kept] = run;
            }
        }
        self.runs.drain(last_kept + 1..recent);
        // Runs cannot be merged across a gap in the indexes, so too many remain if there are
        // hundreds of gaps. Drop the oldest runs. This understates the log's size, but the size is
        // already too low: a gap consists of entries that were appended while recording was paused.
        self.runs.drain(..self.runs.len().saturating_sub(RUNS_AFTER_MERGING));
    }

    /// Removes the entries from index `from` on.
    pub fn truncate(&mut self, from: u64) {
        self.preexisting.end = self.preexisting.end.min(from);
        self.durable_end = self.durable_end.min(from);
        while let Some(last) = self.runs.back_mut()
            && last.end() > from
        {
            if last.first < from {
                let kept_entries = from - last.first;
                last.bytes = last.prefix_bytes(kept_entries);
                last.entries = kept_entries;
                break;
            }
            self.runs.pop_back();
        }
    }

    /// Removes the entries up to and including index `upto`.
    pub fn purge(&mut self, upto: u64) {
        self.preexisting.start = self.preexisting.start.max(upto + 1);
        while let Some(oldest) = self.runs.front_mut()
            && oldest.first <= upto
        {
            if oldest.end() > upto + 1 {
                let purged_entries = upto + 1 - oldest.first;
                oldest.bytes -= oldest.prefix_bytes(purged_entries);
                oldest.entries -= purged_entries;
                oldest.first = upto + 1;
                oldest.first_at = oldest.last_at;
                break;
            }
            self.runs.pop_front();
        }
    }

    /// Returns the number of entries in the log, and their bytes. The bytes are unknown until an
    /// entry with a size has been appended.
    pub fn entries_and_bytes(&self) -> (u64, Option<u64>) {
        let sum = |field: fn(&Run) -> u64| self.runs.iter().map(field).fold(0, u64::saturating_add);
        let preexisting = self.preexisting.end.saturating_sub(self.preexisting.start);
        let preexisting_bytes = (u128::from(preexisting) * u128::from(self.appended_bytes))
            .checked_div(self.appended_entries.into())
            .unwrap_or(0);
        let entries = preexisting.saturating_add(sum(|run| run.entries));
        let is_known = entries == 0 || self.appended_bytes > 0;
        (entries, is_known.then(|| sum(|run| run.bytes).saturating_add(preexisting_bytes as u64)))
    }

    /// Returns when the entry at `index` was appended. If that entry is not tracked, as after a
    /// purge, returns the time of the next tracked entry.
    ///
    /// Only the first entry of a run has an exact time. For a later entry, returns the time of the
    /// run's last append.
    pub fn appended_at(&self, index: u64) -> Option<Stamp> {
        if !self.preexisting.is_empty() && index < self.preexisting.end {
            return self.started_at;
        }
        self.appended_since_start(index)
    }

    /// Returns the entries from index `from` on that were appended since startup, as ranges with
    /// the time that [`AppendHistory::appended_at`] gives them.
    pub fn appends_from(&self, from: u64) -> impl Iterator<Item = (Range<u64>, Stamp)> {
        let parts = self.runs.iter().flat_map(|run| {
            [(run.first..run.first + 1, run.first_at), (run.first + 1..run.end(), run.last_at)]
        });
        let parts = parts.map(move |(indexes, at)| (indexes.start.max(from)..indexes.end, at));
        parts.filter(|(indexes, _)| !indexes.is_empty())
    }

    /// Called when all entries so far are known to be durable.
    pub fn mark_durable(&mut self) {
        self.durable_end = self.runs.back().map_or(0, Run::end);
    }

    /// Returns when the oldest entry that may not be durable was appended, if the log has reported
    /// the entries up to `flushed` as durable. That report can fall below the durable entries when
    /// the leader changes, because it covers only those that match the new leader's log.
    pub fn unflushed_since(&self, flushed: u64) -> Option<Stamp> {
        self.appended_since_start(self.durable_end.max(flushed + 1))
    }

    /// Like [`AppendHistory::appended_at`], but skips the entries that were in the log at startup.
    fn appended_since_start(&self, index: u64) -> Option<Stamp> {
        let position = self.runs.partition_point(|run| run.end() <= index);
        let run = self.runs.get(position)?;
        Some(if index <= run.first { run.first_at } else { run.last_at })
    }
}

#[cfg(test)]
mod tests;
