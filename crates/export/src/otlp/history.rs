//! The last snapshot that the receiver acknowledged, from which deltas count.
//!
//! An encoder sees snapshots by reference, so it keeps a copy of what a difference needs: the scalars, and shared references to
//! the histograms. With cumulative temporality only the layout is kept, which tells which series ended.

use super::plan::nanoseconds;
use crate::matches::Matches;
use std::sync::Arc;
use tachometer_engine::columns::Layout;
use tachometer_engine::columns::SnapshotExt as _;
use tachometer_engine::{HistogramSnapshot, Kind, Snapshot};

/// The last acknowledged snapshot, and the last one that was encoded.
#[derive(Debug, Default)]
pub(super) struct History {
    acknowledged: Past,
    /// Valid if `has_proposal`; else only its memory is used again.
    proposed: Past,
    has_proposal: bool,
    matches: Matches,
}

#[derive(Debug, Default)]
struct Past {
    /// Keeps the identities of series valid. Its id is zero if nothing was acknowledged yet.
    layout: Arc<Layout>,
    generation: u64,
    time: u64,
    scalars: Vec<u64>,
    /// `None` for one of which nothing was acknowledged.
    histograms: Vec<Option<Arc<HistogramSnapshot>>>,
}

impl History {
    pub(super) fn commit(&mut self) {
        if std::mem::take(&mut self.has_proposal) {
            std::mem::swap(&mut self.acknowledged, &mut self.proposed);
            // Releases the older histograms.
            self.proposed.histograms.clear();
        }
    }

    pub(super) fn rollback(&mut self) {
        if std::mem::take(&mut self.has_proposal) {
            self.proposed.histograms.clear();
        }
    }

    /// Of the last snapshot a series did not arrive: the receiver has of it what it had before.
    pub(super) fn take_back(&mut self, kind: Kind, at: usize) {
        if kind == Kind::Histogram {
            self.proposed.histograms[at] = self.histogram(at).map(|(_, then)| then.clone());
        } else {
            let then = self.matches.scalar(at, &self.acknowledged.scalars);
            self.proposed.scalars[at] = then.unwrap_or(0);
        }
    }

    /// For encoders whose host need not call `commit`: takes the last snapshot as delivered, unless it is `snapshot` itself
    /// or was rolled back.
    pub(super) fn settle(&mut self, snapshot: &Snapshot) {
        let last = (self.proposed.layout.id, self.proposed.generation);
        if last != (snapshot.columns().layout.id, snapshot.generation()) {
            self.commit();
        }
    }

    /// Keeps `snapshot` for the next [`History::commit`]; its values only if asked for.
    pub(super) fn propose(&mut self, snapshot: &Snapshot, values: bool) {
        let past = &mut self.proposed;
        past.layout.clone_from(&snapshot.columns().layout);
        past.generation = snapshot.generation();
        past.time = nanoseconds(snapshot.unix_time());
        past.scalars.clear();
        past.histograms.clear();
        if values {
            past.scalars.extend_from_slice(&snapshot.columns().scalars);
            past.histograms.extend(snapshot.columns().histograms.iter().cloned().map(Some));
        }
        self.has_proposal = true;
    }

    /// The layout of the acknowledged snapshot.
    pub(super) fn told(&self) -> &Layout {
        &self.acknowledged.layout
    }

    /// Prepares [`History::scalar`] and [`History::histogram`] for the series of `snapshot`.
    pub(super) fn compare(&mut self, snapshot: &Snapshot) {
        self.matches.compare(&self.acknowledged.layout, &snapshot.columns().layout);
    }

    /// The acknowledged time and value of the scalar that is at `now`.
    #[inline]
    pub(super) fn scalar(&self, now: usize) -> Option<(u64, u64)> {
        Some((self.acknowledged.time, self.matches.scalar(now, &self.acknowledged.scalars)?))
    }

    /// The acknowledged time and value of the histogram that is at `now`.
    pub(super) fn histogram(&self, now: usize) -> Option<(u64, &Arc<HistogramSnapshot>)> {
        let past = |at: usize| self.acknowledged.histograms.get(at)?.as_ref();
        Some((self.acknowledged.time, self.matches.histogram(now, past)?))
    }

    /// Whether `snapshot` is the generation after the acknowledged one.
    pub(super) fn is_next(&self, snapshot: &Snapshot) -> bool {
        self.acknowledged.generation + 1 == snapshot.generation()
    }
}
