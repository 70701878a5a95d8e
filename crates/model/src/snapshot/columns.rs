//! The values of a snapshot, stored in columns for encoders and the history.

use super::HistogramSnapshot;
use super::gain::Gains;
use crate::Exemplar;
use crate::definition::is_histogram;
use crate::layout::{Layout, Position};
use crate::snapshot::histogram::HistogramExt as _;
use std::collections::VecDeque;
use std::sync::Arc;
use tachometer_kernel::histogram::Extremes;
use tachometer_kernel::prefetch;

/// The columns of a snapshot. `SeriesLayout::value` is the index among the scalars, or among the histograms.
#[derive(Debug, Default)]
pub struct Columns {
    /// The series, and the index of each in the other columns.
    pub layout: Arc<Layout>,
    /// The scalar values. Depending on the metric type, each is an unsigned count, a two's
    /// complement integer or the bits of a float.
    pub scalars: Vec<u64>,
    /// The number of the cut that the scalars come from. The next snapshot updates them from there.
    pub turn: u64,
    /// The distribution of each histogram.
    pub histograms: Vec<Arc<HistogramSnapshot>>,
    /// The cumulative counts of each histogram at its exported bounds. They are computed while the
    /// buckets are in the CPU cache, and reused if the histogram has not changed.
    pub cumulative: Vec<Arc<[u64]>>,
    /// The version of each histogram. Equal versions imply equal counts.
    pub versions: Vec<u64>,
    /// The extremes of the values that each histogram recorded since the previous snapshot.
    pub extremes: Vec<Extremes>,
    /// The latest exemplars that are known, by histogram.
    pub exemplars: Vec<Option<Arc<[Exemplar]>>>,
    /// Empty unless the engine has subscribers.
    pub gains: Gains,
    /// Empty in a published snapshot.
    pub leftovers: Leftovers,
}

/// The allocations of the rows that [`Columns::catch_up`] has replaced, in ascending row order. A
/// histogram that has just changed is likely to change again, and can then reuse them.
#[derive(Debug, Default)]
pub struct Leftovers(VecDeque<(usize, Arc<HistogramSnapshot>, Arc<[u64]>)>);

impl Leftovers {
    /// Prefetches the allocations of the next `rows` rows.
    pub fn prefetch(&self, rows: usize) {
        for (_, histogram, cumulative) in self.0.iter().take(rows) {
            prefetch::shared(histogram);
            prefetch::shared(cumulative);
        }
    }

    /// Returns `next` and its cumulative counts at `bounds`, reusing the allocations of row `at` if
    /// possible. `at` must increase from call to call.
    pub fn store(
        &mut self,
        at: usize,
        next: HistogramSnapshot,
        bounds: &[u64],
    ) -> (Arc<HistogramSnapshot>, Arc<[u64]>) {
        while self.0.front().is_some_and(|row| row.0 <= at) {
            if let Some((_, mut histogram, mut cumulative)) =
                self.0.pop_front().filter(|row| row.0 == at)
                && let Some(counts) =
                    Arc::get_mut(&mut cumulative).filter(|it| it.len() == bounds.len())
                && let Some(place) = Arc::get_mut(&mut histogram)
            {
                counts.iter_mut().zip(next.counts().cumulative(bounds)).for_each(|(to, n)| *to = n);
                *place = next;
                return (histogram, cumulative);
            }
        }
        let cumulative = next.cumulative(bounds);
        (Arc::new(next), cumulative)
    }
}

/// One histogram's entries in all columns.
#[derive(Clone, Debug)]
pub struct HistogramRow {
    /// All values since the series started.
    pub histogram: Arc<HistogramSnapshot>,
    /// The number of values at or below each exported bound.
    pub cumulative: Arc<[u64]>,
    /// Changes whenever the histogram does.
    pub version: u64,
    /// The recent minimum and maximum.
    pub extremes: Extremes,
    /// The latest exemplars.
    pub exemplars: Option<Arc<[Exemplar]>>,
}

impl Columns {
    /// Creates empty columns with capacity for all histograms of `layout`.
    pub fn with_room_for(layout: Arc<Layout>) -> Columns {
        let histograms = layout.histograms;
        Columns {
            scalars: Vec::new(),
            turn: 0,
            histograms: Vec::with_capacity(histograms),
            cumulative: Vec::with_capacity(histograms),
            versions: Vec::with_capacity(histograms),
            extremes: Vec::with_capacity(histograms),
            exemplars: Vec::with_capacity(histograms),
            gains: Gains::default(),
            leftovers: Leftovers::default(),
            layout,
        }
    }

    /// Appends a histogram.
    #[inline]
    pub fn push(&mut self, row: HistogramRow) {
        self.histograms.push(row.histogram);
        self.cumulative.push(row.cumulative);
        self.versions.push(row.version);
        self.extremes.push(row.extremes);
        self.exemplars.push(row.exemplars);
    }

    /// Replaces a row, and returns its histogram and cumulative counts.
    pub fn set(&mut self, at: usize, row: HistogramRow) -> (Arc<HistogramSnapshot>, Arc<[u64]>) {
        self.versions[at] = row.version;
        self.extremes[at] = row.extremes;
        self.exemplars[at] = row.exemplars;
        let histogram = std::mem::replace(&mut self.histograms[at], row.histogram);
        (histogram, std::mem::replace(&mut self.cumulative[at], row.cumulative))
    }

    /// Copies the layout and the histograms from `newer`. The scalars of series that are in both
    /// layouts may remain stale.
    pub fn catch_up(&mut self, newer: &Columns) {
        if self.histograms.len() > newer.histograms.len() || self.turn == 0 {
            *self = Columns::with_room_for(newer.layout.clone());
        }
        self.follow_layout(newer);
        let mut changed = Vec::new();
        for at in 0..self.histograms.len() {
            let is_same = self.versions[at] == newer.versions[at]
                && Arc::ptr_eq(&self.histograms[at], &newer.histograms[at])
                && Arc::ptr_eq(&self.cumulative[at], &newer.cumulative[at]);
            changed.extend((!is_same).then_some(at));
        }
        self.leftovers = Leftovers(VecDeque::with_capacity(changed.len()));
        for batch in changed.chunks(prefetch::BATCH) {
            for (columns, &at) in batch.iter().flat_map(|at| [(&*self, at), (newer, at)]) {
                prefetch::shared(&columns.histograms[at]);
                prefetch::shared(&columns.cumulative[at]);
            }
            batch.iter().for_each(|&at| prefetch::shared(self.histograms[at].counts()));
            for &at in batch {
                let (mut histogram, cumulative) = self.set(at, newer.histogram(at));
                if let Some(unused) = Arc::get_mut(&mut histogram) {
                    // This releases its counts.
                    unused.clone_from(&newer.histograms[at]);
                    self.leftovers.0.push_back((at, histogram, cumulative));
                }
            }
        }
        (self.histograms.len()..newer.histograms.len())
            .for_each(|at| self.push(newer.histogram(at)));
        self.gains = Gains::default();
    }

    /// Copies the layout from `newer`, and at least the scalars of added and removed series.
    fn follow_layout(&mut self, newer: &Columns) {
        let old = std::mem::replace(&mut self.layout, newer.layout.clone());
        match &newer.layout.changes {
            _ if self.turn > 0 && old.id == newer.layout.id => {}
            Some(changes) if self.turn > 0 && old.id == changes.since => {
                grow(&mut self.scalars, newer.scalars.len(), || 0);
                for (layout, all) in [(&old, &changes.removed), (&newer.layout, &changes.added)] {
                    for &Position { family, at } in all {
                        let family = &layout.families[family];
                        if !is_histogram(family.definition.kind) {
                            let index = family.series[at].value;
                            self.scalars[index] = newer.scalars[index];
                        }
                    }
                }
            }
            _ => {
                self.scalars.clone_from(&newer.scalars);
                self.turn = newer.turn;
            }
        }
    }

    /// Returns the histogram at index `at`.
    pub fn histogram(&self, at: usize) -> HistogramRow {
        HistogramRow {
            histogram: self.histograms[at].clone(),
            cumulative: self.cumulative[at].clone(),
            version: self.versions[at],
            extremes: self.extremes[at],
            exemplars: self.exemplars[at].clone(),
        }
    }
}

/// Extends `column` to at least `len`, reserving less spare capacity than `Vec` would.
pub fn grow<T>(column: &mut Vec<T>, len: usize, fill: impl FnMut() -> T) {
    if column.capacity() < len {
        column.reserve_exact(len + len / 8 - column.len());
    }
    column.resize_with(len.max(column.len()), fill);
}
