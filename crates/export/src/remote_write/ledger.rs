//! Remembers which exemplars a receiver was sent: each goes with the requests of one snapshot, and again only if one was lost.
//!
//! A receiver takes the exemplars of a series in the order of their times, and drops one that is not later than the last. Most
//! exemplars of a snapshot have the same time, so each is sent with the next free millisecond, and keeps that time.

use super::SMALL_STEP_MS;
use std::mem;
use std::sync::Arc;
use tachometer_engine::columns::Diff;
use tachometer_engine::columns::SnapshotExt as _;
use tachometer_engine::{Exemplar, Snapshot};

#[derive(Debug, Default)]
pub(super) struct Ledger {
    /// For each histogram of the last snapshot that was encoded.
    series: Vec<Series>,
}

#[derive(Debug, Default)]
struct Series {
    /// Those of the last snapshot.
    list: Option<Arc<[Exemplar]>>,
    /// An entry for each, by time.
    entries: Vec<SentExemplar>,
    /// The time of the last one that was sent.
    last: Option<u64>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct SentExemplar {
    pub(super) exemplar: Exemplar,
    /// In ms since 1970.
    pub(super) time: u64,
    /// Generation of the snapshot that it was sent with.
    generation: u64,
    /// Whether it goes with the requests of the current snapshot.
    is_due: bool,
    is_lost: bool,
}

impl Ledger {
    pub(super) fn proceed(&mut self, snapshot: &Snapshot, diff: Diff<'_>) {
        let layout = &snapshot.columns().layout;
        if diff.earlier_layout().id != layout.id {
            let mut before = mem::take(&mut self.series);
            let earlier = (0..layout.histograms).map(|at| diff.earlier_histogram_index(at));
            // An index without a series may lie beyond the earlier ones.
            let series = earlier.map(|at| at.and_then(|at| before.get_mut(at).map(mem::take)));
            self.series = series.map(Option::unwrap_or_default).collect();
        }
        for (series, list) in self.series.iter_mut().zip(&snapshot.columns().exemplars) {
            series.proceed(list.as_ref(), snapshot.generation());
        }
    }

    /// Has everything sent again that was sent with the snapshot of `generation`.
    pub(super) fn lose(&mut self, generation: u64) {
        let entries = self.series.iter_mut().flat_map(|series| &mut series.entries);
        entries
            .filter(|entry| entry.generation == generation)
            .for_each(|entry| entry.is_lost = true);
    }

    /// The exemplars of a histogram that go with the requests of the current snapshot, by time.
    pub(super) fn due(&self, histogram: usize) -> impl Iterator<Item = &SentExemplar> {
        let entries = self.series.get(histogram).map(|series| &series.entries[..]);
        entries.unwrap_or_default().iter().filter(|entry| entry.is_due)
    }
}

impl Series {
    fn proceed(&mut self, list: Option<&Arc<[Exemplar]>>, generation: u64) {
        for entry in &mut self.entries {
            entry.is_due = mem::take(&mut entry.is_lost);
            if entry.is_due {
                entry.generation = generation;
            }
        }
        let Some(list) = list else { return };
        if self.list.as_ref().is_some_and(|last| Arc::ptr_eq(last, list)) {
            return;
        }
        self.entries.retain(|entry| list.contains(&entry.exemplar));
        let known = self.entries.len();
        for exemplar in list.iter() {
            if self.entries[..known].iter().all(|entry| entry.exemplar != *exemplar) {
                let (exemplar, time) = (*exemplar, exemplar.unix_time.as_millis() as u64);
                let (is_due, is_lost) = (true, false);
                self.entries.push(SentExemplar { exemplar, time, generation, is_due, is_lost });
            }
        }
        let fresh = &mut self.entries[known..];
        fresh.sort_unstable_by_key(|entry| (entry.time, entry.exemplar.value));
        for entry in fresh {
            match self.last {
                Some(last) if entry.time <= last && last - entry.time < SMALL_STEP_MS => {
                    entry.time = last + 1;
                }
                _ => {}
            }
            self.last = Some(entry.time);
        }
        self.list = Some(list.clone());
    }
}
