//! Tracks which exemplars were sent. Each is sent with one snapshot, and again only if a request
//! for that snapshot is lost.
//!
//! A receiver drops an exemplar that is not later than the previous one of its series. Most
//! exemplars of a snapshot have the same timestamp, so each exemplar is moved to the next
//! millisecond that its series has not used. It keeps that timestamp if it is resent.

use super::later_than;
use std::mem;
use std::sync::Arc;
use tachometer_engine::columns::{Diff, SnapshotExt as _};
use tachometer_engine::{Exemplar, Snapshot};

/// Records, for each exemplar, its timestamp and whether it has to be sent.
#[derive(Debug, Default)]
pub(super) struct ExemplarTracker {
    /// One entry per histogram of the most recently encoded snapshot.
    series: Vec<SeriesExemplars>,
}

#[derive(Debug, Default)]
struct SeriesExemplars {
    /// The exemplars of the last snapshot.
    exemplars: Option<Arc<[Exemplar]>>,
    /// One entry per exemplar, sorted by time.
    entries: Vec<SentExemplar>,
    /// The timestamp of the last exemplar that was sent, in Unix milliseconds.
    last_time_ms: Option<u64>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct SentExemplar {
    pub(super) exemplar: Exemplar,
    /// The timestamp in Unix milliseconds.
    pub(super) time_ms: u64,
    /// The generation (sequence number) of the snapshot that the exemplar was sent with.
    generation: u64,
    /// Whether the exemplar is to be sent with the current snapshot.
    is_due: bool,
    /// Whether the exemplar's request was lost, which makes it due again with the next snapshot.
    is_lost: bool,
}

impl ExemplarTracker {
    /// Moves to `snapshot`, and marks its new exemplars and any lost ones as due.
    pub(super) fn advance(&mut self, snapshot: &Snapshot, diff: Diff<'_>) {
        let layout = &snapshot.columns().layout;
        // If the set of series (the layout) has changed, move each entry to its histogram's new
        // index.
        if diff.earlier_layout().id != layout.id {
            let mut previous = mem::take(&mut self.series);
            // A layout can have histogram indexes that no series uses. Their earlier index may be
            // out of range in `previous`, so use `get_mut`.
            let mut take =
                |index| previous.get_mut(diff.earlier_histogram_index(index)?).map(mem::take);
            self.series =
                (0..layout.histograms).map(|index| take(index).unwrap_or_default()).collect();
        }
        for (series, exemplars) in self.series.iter_mut().zip(&snapshot.columns().exemplars) {
            series.advance(exemplars.as_ref(), snapshot.generation());
        }
    }

    /// Schedules the exemplars that were sent with the snapshot of `generation` to be resent.
    pub(super) fn mark_lost(&mut self, generation: u64) {
        let entries = self.series.iter_mut().flat_map(|series| &mut series.entries);
        for entry in entries.filter(|entry| entry.generation == generation) {
            entry.is_lost = true;
        }
    }

    /// Returns the exemplars of a histogram to send with the current snapshot, sorted by time.
    pub(super) fn due(&self, histogram: usize) -> impl Iterator<Item = SentExemplar> {
        let entries = self.series.get(histogram).map(|series| &series.entries[..]);
        entries.unwrap_or_default().iter().filter(|entry| entry.is_due).copied()
    }
}

impl SeriesExemplars {
    /// Updates the entries to match `exemplars`, which belong to the snapshot of `generation`. Only
    /// new and lost exemplars are due afterwards.
    fn advance(&mut self, exemplars: Option<&Arc<[Exemplar]>>, generation: u64) {
        for entry in &mut self.entries {
            entry.is_due = mem::take(&mut entry.is_lost);
            if entry.is_due {
                entry.generation = generation;
            }
        }
        let Some(exemplars) = exemplars else { return };
        if self.exemplars.as_ref().is_some_and(|last| Arc::ptr_eq(last, exemplars)) {
            return;
        }

        self.entries.retain(|entry| exemplars.contains(&entry.exemplar));
        let retained_count = self.entries.len();
        for exemplar in exemplars.iter() {
            if self.entries[..retained_count].iter().all(|entry| entry.exemplar != *exemplar) {
                self.entries.push(SentExemplar {
                    exemplar: *exemplar,
                    time_ms: exemplar.unix_time.as_millis() as u64,
                    generation,
                    is_due: true,
                    is_lost: false,
                });
            }
        }

        let added = &mut self.entries[retained_count..];
        added.sort_unstable_by_key(|entry| (entry.time_ms, entry.exemplar.value));
        for entry in added {
            entry.time_ms = later_than(self.last_time_ms, entry.time_ms);
            self.last_time_ms = Some(entry.time_ms);
        }
        self.exemplars = Some(exemplars.clone());
    }
}
