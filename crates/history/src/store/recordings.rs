//! Series whose values are set between snapshots, such as the output of recording rules. They are
//! not part of the engine's layout. Their values are stored in the next row, and repeat until they
//! are set again or the recording ends.
//!
//! Recordings are numbered from zero, without gaps. When one ends, the last one takes its number,
//! as in [`Vec::swap_remove`]. The writer finds their numbers with a table in the same order.

use crate::column::Origin;
use crate::limits::HISTORY_GAP;
use crate::store::compaction::Renumbering;
use crate::store::policy::RECORDED;
use crate::store::series::Key;
use crate::store::timeline::millis;
use crate::store::{REFUSED, Store};
use tachometer_engine::Moment;

#[derive(Debug, Default)]
pub(super) struct Recordings {
    entries: Vec<Entry>,
    /// The number of series that were refused for lack of capacity.
    pub(super) refused: usize,
    /// Whether the refused series may fit now.
    pub(super) should_retry: bool,
    /// The memory that the stored series use, excluding their rows.
    bytes: usize,
    /// The memory of each recording in the writer's table.
    writer_bytes: usize,
}

#[derive(Clone, Copy, Debug)]
struct Entry {
    /// The ID of the series in the store, or `REFUSED` if it is not stored.
    id: u32,
    /// The series' share of [`Recordings::bytes`], or `None` if it was refused for lack of capacity.
    bytes: Option<u32>,
    /// The sequence number of the snapshot for which the series was last recorded.
    last_seen: u64,
    /// The time of that snapshot.
    snapshot_ms: Option<i64>,
}

impl Recordings {
    /// Marks the evicted series as refused. `is_removed` tells whether an ID was evicted.
    pub(super) fn refuse(&mut self, is_removed: impl Fn(u32) -> bool) {
        let entries = self.entries.iter_mut();
        for entry in entries.filter(|entry| entry.id != REFUSED && is_removed(entry.id)) {
            self.bytes -= entry.bytes.take().unwrap_or(0) as usize;
            entry.id = REFUSED;
            self.refused += 1;
        }
    }

    pub(super) fn renumber(&mut self, renumbering: &Renumbering) {
        self.entries.iter_mut().for_each(|entry| renumbering.update(&mut entry.id));
    }

    /// Returns the memory of the entries, here and in the writer's table. Entries of refused series
    /// are excluded, because their number depends only on the writer.
    pub(super) fn heap_bytes(&self) -> usize {
        (self.entries.len() - self.refused) * (size_of::<Entry>() * 9 / 8 + self.writer_bytes)
    }

    fn push(&mut self, entry: Entry) {
        if self.entries.len() == self.entries.capacity() {
            // Grow by an eighth instead of doubling, as `heap_bytes` assumes.
            self.entries.reserve_exact(self.entries.len() / 8 + 1);
        }
        self.bytes += entry.bytes.unwrap_or(0) as usize;
        self.refused += usize::from(entry.bytes.is_none());
        self.entries.push(entry);
    }

    fn swap_remove(&mut self, number: usize) -> Entry {
        let entry = self.entries.swap_remove(number);
        self.bytes -= entry.bytes.unwrap_or(0) as usize;
        self.refused -= usize::from(entry.bytes.is_none());
        if self.entries.capacity() > 4 * self.entries.len() {
            self.entries.shrink_to_fit();
        }
        entry
    }

    /// Returns the numbers of the entries that satisfy `filter`, in descending order. Ending them in
    /// that order does not change the remaining numbers of the list.
    fn numbers(&self, filter: impl Fn(&Entry) -> bool) -> Vec<usize> {
        (0..self.entries.len()).rev().filter(|&number| filter(&self.entries[number])).collect()
    }
}

impl Store {
    /// Makes space for recordings that are about to begin, at the expense of large metrics.
    pub(crate) fn make_space_for_recordings<'a>(&mut self, keys: impl Iterator<Item = &'a Key>) {
        let new = Vec::from_iter(keys.filter(|key| self.series.find(key).is_none()));
        if let Some(largest) = new.iter().map(|key| self.max_series_bytes(key)).max()
            && let Some(left) = RECORDED.of(self.max_bytes()).checked_sub(self.recordings.bytes)
        {
            // The last recording may exceed their share.
            self.displace_large_metrics(&new, left + largest);
        }
    }

    /// Begins a recording, which gets the next number. If `key` is `None`, its values are discarded.
    /// `writer_bytes` is the memory that the writer needs for each recording.
    pub(crate) fn begin_recording(&mut self, key: Option<Key>, writer_bytes: usize) {
        let admitted = key.map_or(Some(REFUSED), |key| self.admit_recorded(key));
        let id = admitted.unwrap_or(REFUSED);
        let cost = self.get(id).map_or(0, |series| self.max_series_bytes(&series.key));
        let bytes = admitted.map(|_| cost as u32);
        self.recordings.writer_bytes = writer_bytes;
        self.recordings.push(Entry { id, bytes, last_seen: 0, snapshot_ms: None });
    }

    /// Returns the ID for a newly recorded series, or `None` if the store lacks capacity.
    fn admit_recorded(&mut self, key: Key) -> Option<u32> {
        if let Some(id) = self.series.find(&key) {
            return Some(id);
        }
        let limit = RECORDED.of(self.memory.max_bytes) + self.alert_reserve_bytes(&key.definition);
        if self.recordings.bytes > limit {
            self.stats.refused += 1;
            return None;
        }
        Some(self.admit(key, Origin::New)).filter(|id| *id != REFUSED)
    }

    /// Sets the current value of a recording. Call [`Store::enforce_memory_limit`] after the last.
    pub(crate) fn record(&mut self, number: usize, value: f64) {
        let entry = &mut self.recordings.entries[number];
        entry.last_seen = self.stats.snapshots;
        entry.snapshot_ms = self.timeline.last();
        let id = entry.id;

        // If the application has a series with the same key, that series takes precedence.
        if let Some(series) = self.series.get_mut(id).filter(|series| !series.in_layout) {
            if !std::mem::replace(&mut series.is_live, true) {
                self.series.note_change(id);
                self.restart(id, Origin::New);
            }
            self.set_value(id, value.to_bits());
        }
    }

    /// Ends a recording and its series. The last recording takes its number.
    pub(crate) fn end_recording(&mut self, number: usize) {
        let entry = self.recordings.swap_remove(number);
        self.add_ended_bytes(entry.id);
        if let Some(series) = self.series.get_mut(entry.id).filter(|series| !series.in_layout) {
            // The series stays in `ending` until every tier has stored its final value, so that
            // even a short-lived series reaches the coarser tiers.
            series.is_live = false;
            series.last_seen = entry.last_seen;
            self.series.ending.push(entry.id);
            self.series.note_change(entry.id);
        }
    }

    /// Returns the refused recordings, last first, if they may fit now. To try again, the writer
    /// ends them, and begins them anew with their next value.
    pub(crate) fn take_recordings_to_retry(&mut self) -> Vec<usize> {
        if !std::mem::take(&mut self.recordings.should_retry) {
            return Vec::new();
        }
        self.recordings.numbers(|entry| entry.bytes.is_none())
    }

    /// Returns the recordings, last first, that have had no value for [`HISTORY_GAP`] when the next
    /// snapshot is taken at `moment`. The writer ends them before that snapshot is appended.
    pub(crate) fn stale_recordings(&self, moment: Moment) -> Vec<usize> {
        let (previous_ms, time) = (self.timeline.last(), self.timeline.next_time(moment));
        let max_age_ms = millis(HISTORY_GAP);
        // A series that was recorded for the previous row is never stale, however old that row is.
        self.recordings.numbers(|entry| {
            entry.snapshot_ms != previous_ms
                && entry.snapshot_ms.is_none_or(|snapshot_ms| time - snapshot_ms > max_age_ms)
        })
    }
}
