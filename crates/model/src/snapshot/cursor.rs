//! Tracks which series started, changed, reset or ended since a reader's last committed snapshot.
//!
//! A reader that sends differences, such as a push target, works in three steps:
//!
//! 1. It compares a new snapshot with the committed one ([`Cursor::diff`]).
//! 2. It encodes the difference, and [stages](Cursor::stage) the new snapshot.
//! 3. It calls [`Cursor::commit`] if the delivery succeeds, and [`Cursor::rollback`] if it fails.
//!    After a rollback, the next difference covers the lost interval too.
//!
//! Series are matched by their [identity](crate::layout::Identity), not by their labels, so a
//! series that is removed and registered again is a new series. A new series counts from the
//! value that its [start](crate::layout::Start) gives.

// The functions are `#[inline]` so that only a crate that reads increases compiles them.

mod increase;
mod matching;

pub use increase::HistogramIncrease;
pub use matching::EndedSeries;
pub(super) use matching::Matching;

use super::{HistogramSnapshot, Snapshot};
use crate::Kind;
use crate::definition::is_histogram;
#[cfg(feature = "outgoing")]
use crate::labels::Labels;
use crate::layout::Layout;
use std::sync::Arc;
use std::time::Duration;

/// A reader's position in the snapshots of an engine. It does not allocate while the set of series
/// stays the same.
#[derive(Debug)]
pub struct Cursor {
    committed: Checkpoint,
    /// Valid only if `has_staged` is set. Otherwise it is kept for its allocations.
    staged: Checkpoint,
    has_staged: bool,
    matching: Matching,
}

/// The values that a [`Cursor`] retains from a snapshot. A series whose value is not retained is
/// always reported as [`Change::Started`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tracked {
    /// Only which series exist.
    Series,
    /// The series and their scalar values.
    Scalars,
    /// The series, and the contents of histograms.
    Histograms,
    /// The series and all values.
    Values,
}

impl Tracked {
    #[inline]
    fn has_scalars(self) -> bool {
        matches!(self, Tracked::Scalars | Tracked::Values)
    }

    #[inline]
    fn has_histograms(self) -> bool {
        matches!(self, Tracked::Histograms | Tracked::Values)
    }
}

/// The parts of one snapshot that a cursor retains.
#[derive(Debug)]
struct Checkpoint {
    /// The values that are retained. For others, the reader gets totals instead of increases.
    tracked: Tracked,
    /// The snapshot's layout. Before the first commit, it is the empty layout with ID zero.
    layout: Arc<Layout>,
    generation: u64,
    unix_time: Duration,
    scalars: Vec<u64>,
    /// An entry is `None` if the histogram was rolled back before any of its values was committed.
    histograms: Vec<Option<Arc<HistogramSnapshot>>>,
}

/// What happened to a counter or histogram since the committed snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// The series is new and counts from zero, so the increase is the whole value.
    Started,
    /// The value decreased, so the increase is the whole value.
    Reset,
    /// Something was recorded.
    Increased,
    /// Nothing was recorded.
    Unchanged,
}

impl Change {
    /// Returns `true` if the increase is measured from the committed snapshot or from a baseline,
    /// and `false` if it is measured from zero.
    #[inline]
    pub fn is_continued(self) -> bool {
        matches!(self, Change::Increased | Change::Unchanged)
    }
}

/// The increase of a counter since the committed snapshot.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct CounterIncrease<T> {
    /// What happened.
    pub change: Change,
    /// The value to count from. It is zero unless the change [is continued](Change::is_continued).
    pub from: T,
    /// The current value.
    pub to: T,
}

impl<T: Copy + Default + PartialOrd + std::ops::Sub<Output = T>> CounterIncrease<T> {
    fn new(earlier: Option<T>, to: T, is_same: bool) -> Self {
        let (change, from) = match earlier {
            None => (Change::Started, T::default()),
            Some(from) if is_same => (Change::Unchanged, from),
            Some(from) if from <= to => (Change::Increased, from),
            Some(_) => (Change::Reset, T::default()),
        };
        CounterIncrease { change, from, to }
    }

    /// Returns the increase. It is zero for a float counter that is NaN or stays infinite, unless
    /// the series has just started.
    pub fn amount(self) -> T {
        if self.change == Change::Unchanged { T::default() } else { self.to - self.from }
    }
}

impl Cursor {
    /// Creates a cursor that has not committed any snapshot yet.
    #[inline]
    pub fn new(tracked: Tracked) -> Cursor {
        let [committed, staged] = [tracked; 2].map(Checkpoint::new);
        Cursor { committed, staged, has_staged: false, matching: Matching::default() }
    }

    /// Compares `snapshot` with the committed one.
    #[inline]
    pub fn diff<'a>(&'a mut self, snapshot: &'a Snapshot) -> Diff<'a> {
        self.matching.update(&self.committed.layout, &snapshot.columns.layout);
        Diff { committed: &self.committed, matching: &self.matching, snapshot }
    }

    /// Stages `snapshot` for the next [`Cursor::commit`].
    #[inline]
    pub fn stage(&mut self, snapshot: &Snapshot) {
        let columns = &snapshot.columns;
        let staged = &mut self.staged;
        staged.layout.clone_from(&columns.layout);
        staged.generation = snapshot.generation();
        staged.unix_time = snapshot.unix_time();
        staged.scalars.clear();
        staged.histograms.clear();
        if staged.tracked.has_scalars() {
            staged.scalars.extend_from_slice(&columns.scalars);
        }
        if staged.tracked.has_histograms() {
            staged.histograms.extend(columns.histograms.iter().cloned().map(Some));
        }
        self.has_staged = true;
        if self.staged.tracked.has_scalars() {
            self.roll_back_nan_counters(snapshot);
        }
    }

    /// Keeps the committed value of each float counter that is NaN, so that its next valid value is
    /// not mistaken for a reset.
    #[inline]
    fn roll_back_nan_counters(&mut self, snapshot: &Snapshot) {
        let families = snapshot.columns.layout.families.iter();
        let counters = families.filter(|family| family.definition.kind == Kind::FloatCounter);
        for series in counters.flat_map(|family| &family.series) {
            if f64::from_bits(snapshot.columns.scalars[series.value_index]).is_nan() {
                self.rollback_series(Kind::FloatCounter, series.value_index);
            }
        }
    }

    /// Returns `true` if `snapshot` is staged.
    #[inline]
    pub fn is_staged(&self, snapshot: &Snapshot) -> bool {
        self.has_staged
            && self.staged.layout.id == snapshot.columns.layout.id
            && self.staged.generation == snapshot.generation()
    }

    /// Rolls back one series of the staged snapshot, so that its next increase also covers the
    /// increase that was not delivered. `index` is the series' index in the columns.
    #[inline]
    pub fn rollback_series(&mut self, kind: Kind, index: usize) {
        let Cursor { committed, staged, matching, .. } = self;
        matching.update(&committed.layout, &staged.layout);
        if is_histogram(kind) {
            if let Some(value) = staged.histograms.get_mut(index) {
                *value = committed.histogram(matching, index).cloned();
            }
        } else if let Some(value) = staged.scalars.get_mut(index) {
            *value = committed.scalar(matching, index).unwrap_or(0);
        }
    }

    /// Commits the staged snapshot, if there is one.
    #[inline]
    pub fn commit(&mut self) {
        if self.has_staged {
            std::mem::swap(&mut self.committed, &mut self.staged);
            // `staged` now holds the previously committed state. Discard it.
            self.rollback();
        }
    }

    /// Discards the staged snapshot, if there is one.
    #[inline]
    pub fn rollback(&mut self) {
        self.has_staged = false;
        self.staged.histograms.clear();
    }

    /// Stages and commits `snapshot`.
    #[inline]
    pub fn advance(&mut self, snapshot: &Snapshot) {
        self.stage(snapshot);
        self.commit();
    }

    /// Returns the bits of the committed scalar with this name and these labels, even if its series
    /// has since been replaced by another.
    #[cfg(feature = "outgoing")]
    #[inline]
    pub(super) fn committed_scalar(&self, name: &str, labels: &Labels) -> Option<u64> {
        let family = self.committed.layout.family(name)?;
        if is_histogram(family.definition.kind) {
            return None;
        }
        self.committed.scalars.get(family.find(labels)?.value_index).copied()
    }
}

impl Checkpoint {
    #[inline]
    fn new(tracked: Tracked) -> Checkpoint {
        let (layout, generation, unix_time, scalars, histograms) = Default::default();
        Checkpoint { tracked, layout, generation, unix_time, scalars, histograms }
    }

    /// Returns the value that a scalar's increase counts from: its value in this checkpoint, or
    /// else its baseline. `index` is the scalar's index in the later of
    /// the two layouts that `matching` compares.
    #[inline]
    fn scalar(&self, matching: &Matching, index: usize) -> Option<u64> {
        match matching.earlier_scalar(index) {
            Some(earlier) => self.scalars.get(earlier).copied(),
            None if self.tracked.has_scalars() => matching.baseline_count(index),
            None => None,
        }
    }

    /// Like [`Checkpoint::scalar`], for a histogram.
    #[inline]
    fn histogram<'a>(
        &'a self,
        matching: &'a Matching,
        index: usize,
    ) -> Option<&'a Arc<HistogramSnapshot>> {
        match matching.earlier_histogram(index) {
            Some(earlier) => self.histograms.get(earlier)?.as_ref(),
            None if self.tracked.has_histograms() => matching.baseline_histogram(index),
            None => None,
        }
    }
}

/// The difference between a snapshot and the committed one. Series are selected by their index in
/// the snapshot's columns.
#[derive(Clone, Copy, Debug)]
pub struct Diff<'a> {
    committed: &'a Checkpoint,
    matching: &'a Matching,
    snapshot: &'a Snapshot,
}

impl<'a> Diff<'a> {
    /// Returns the layout of the committed snapshot.
    #[inline]
    pub fn earlier_layout(self) -> &'a Layout {
        &self.committed.layout
    }

    /// Returns the time of the committed snapshot, since the Unix epoch, if there is one.
    #[inline]
    pub fn earlier_time(self) -> Option<Duration> {
        (self.committed.layout.id != 0).then_some(self.committed.unix_time)
    }

    /// Returns `true` if the snapshot is the one that directly follows the committed snapshot.
    #[inline]
    pub fn is_consecutive(self) -> bool {
        // A snapshot that was given generation 0 may be any number of snapshots old.
        let is_renumbered = self.committed.generation == 0 && self.earlier_time().is_some();
        !is_renumbered && self.committed.generation + 1 == self.snapshot.generation()
    }

    /// Returns the series of the [earlier layout](Diff::earlier_layout) that have ended, in the
    /// order of that layout.
    #[inline]
    pub fn ended(self) -> &'a [EndedSeries] {
        self.matching.ended()
    }

    /// Returns the increase of a counter of integers.
    #[inline]
    pub fn counter(self, index: usize) -> CounterIncrease<u64> {
        let (earlier, now) = self.earlier_and_current_bits(index);
        CounterIncrease::new(earlier, now, earlier == Some(now))
    }

    /// Returns the increase of a counter of floats. The counter is reported as unchanged while its
    /// value is NaN.
    #[inline]
    pub fn float_counter(self, index: usize) -> CounterIncrease<f64> {
        let (earlier, now) = self.earlier_and_current_bits(index);
        let (earlier, now) = (earlier.map(f64::from_bits), f64::from_bits(now));
        CounterIncrease::new(earlier, now, now.is_nan() || earlier == Some(now))
    }

    /// Like [`Diff::float_counter`], for the `_sum` of a histogram.
    /// Negative values lower such a sum, so a fall is a negative increase and not a reset.
    #[inline]
    pub fn signed_sum(self, index: usize) -> CounterIncrease<f64> {
        let increase = self.float_counter(index);
        match self.earlier_and_current_bits(index).0.map(f64::from_bits) {
            Some(from) if from > increase.to => {
                CounterIncrease { change: Change::Increased, from, ..increase }
            }
            _ => increase,
        }
    }

    /// Returns the bits of the value to count from, if there is one, and of the current value.
    #[inline]
    fn earlier_and_current_bits(self, index: usize) -> (Option<u64>, u64) {
        (self.committed.scalar(self.matching, index), self.snapshot.columns.scalars[index])
    }

    /// Sets `increase` to the values that were added to a histogram.
    #[inline]
    pub fn histogram(self, index: usize, increase: &mut HistogramIncrease) -> Change {
        let earlier = self.committed.histogram(self.matching, index);
        increase.set(&self.snapshot.columns.histograms[index], earlier.map(Arc::as_ref))
    }

    /// Returns the index that a histogram had in the committed snapshot, or `None` if it has
    /// started since.
    #[inline]
    pub fn earlier_histogram_index(self, index: usize) -> Option<usize> {
        self.matching.earlier_histogram(index)
    }

    /// Returns the contents from which the increase of a histogram counts, or `None` if it counts
    /// from zero.
    #[inline]
    pub fn earlier_histogram(self, index: usize) -> Option<&'a HistogramSnapshot> {
        self.committed.histogram(self.matching, index).map(Arc::as_ref)
    }
}
