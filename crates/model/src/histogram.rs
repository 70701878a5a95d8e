//! The histogram in a snapshot: sparse HDR buckets with an exact count, sum, minimum and maximum.

mod combine;
mod explicit;
pub mod float;
pub mod parts;
mod quantile;
mod scale;

pub use explicit::ExplicitBuckets;
use explicit::{Explicit, recorded_sum, shared_counts};

use crate::bounds::ReceivedBounds;
use crate::definition::{DefinitionExt as _, try_precision_of};
use crate::durations::DurationScale;
use crate::splits::splits_of;
use crate::{Definition, Error, Kind, Precision, Unit};
use float::FloatTotals;
use parts::HistogramCells;
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use tachometer_kernel::histogram::{Counts, Piece, Shape, SharedCounts};

/// The distribution of all values that a series has recorded up to one moment.
///
/// Values are in the recorded unit (nanoseconds, bytes, items). The buckets match those of the
/// `hdrhistogram` crate at the same precision, so [`HistogramSnapshot::to_hdr`] and
/// [`HistogramSnapshot::from_hdr`] keep every count. Merging snapshots from other threads, times or
/// machines is lossless.
///
/// A float histogram also has [exact counts](HistogramSnapshot::explicit) at its bounds. Its HDR
/// buckets omit values that are negative or NaN, that do not fit its
/// [unit](HistogramSnapshot::unit), or that arrived only as bucket counts. If any value is omitted,
/// the minimum and maximum are unknown, and so is a quantile that the omitted values could change.
/// Buckets then come from the exact counts.
#[derive(Clone, Debug)]
pub struct HistogramSnapshot {
    precision: Precision,
    unit: Unit,
    /// For [`Unit::Billionths`], the unit of time that the metric's name ends in, if any. For
    /// example, a histogram named `*_ms` counts billionths of a millisecond. This field is not
    /// serialized.
    scale: DurationScale,
    /// For a histogram from another process, the bounds that the sender exports.
    received_bounds: Option<ReceivedBounds>,
    /// The HDR buckets. In a float histogram they can omit values.
    counts: SharedCounts,
    explicit: Explicit,
}

impl PartialEq for HistogramSnapshot {
    fn eq(&self, other: &Self) -> bool {
        (self.precision, self.unit) == (other.precision, other.unit)
            && self.counts == other.counts
            && self.explicit() == other.explicit()
    }
}

impl Eq for HistogramSnapshot {}

impl HistogramSnapshot {
    /// Creates a histogram without values.
    pub fn empty(precision: Precision, unit: Unit) -> Self {
        Self::new(precision, unit, Counts::new(precision.shape()))
    }

    /// Returns the exact bucket counts and the sum of a float histogram, or `None` for a histogram
    /// of integers.
    pub fn explicit(&self) -> Option<&ExplicitBuckets> {
        match &self.explicit {
            Explicit::Derived { bounds, sum_cell, cached } => Some(cached.get_or_init(|| {
                let totals = self.totals_with(sum_cell);
                Box::new(ExplicitBuckets::derive((*bounds).into(), totals, self.unit))
            })),
            other => other.stored(),
        }
    }

    fn totals_with<'a>(&'a self, cells: &'a [u64]) -> FloatTotals<'a> {
        FloatTotals { counts: Some(&self.counts), cells }
    }

    /// Returns the sum of a float histogram, without deriving its buckets.
    fn float_sum(&self) -> Option<f64> {
        match &self.explicit {
            Explicit::Derived { sum_cell, cached, .. } => Some(match cached.get() {
                Some(explicit) => explicit.sum(),
                None => self.totals_with(sum_cell).sum(self.unit),
            }),
            other => other.stored().map(ExplicitBuckets::sum),
        }
    }

    /// Returns the explicit buckets, but only if they hold values that the HDR buckets omit.
    fn explicit_if_hdr_incomplete(&self) -> Option<&ExplicitBuckets> {
        self.explicit.stored().filter(|explicit| explicit.count() != self.counts.count())
    }

    /// Whether this is a histogram of integers that a float histogram of `unit` can continue.
    fn can_widen_to(&self, unit: Unit) -> bool {
        !self.has_explicit() && self.unit == unit
    }

    /// Whether the minimum and maximum are known, which requires that the HDR buckets hold all
    /// values.
    fn has_extremes(&self) -> bool {
        !self.is_empty() && self.explicit_if_hdr_incomplete().is_none()
    }

    /// Returns HDR buckets that hold all values. If `self.counts` omits any, the result is built
    /// from the explicit buckets, with each value at the upper bound of its bucket.
    fn complete_counts(&self) -> SharedCounts {
        match self.explicit_if_hdr_incomplete() {
            Some(explicit) => explicit.to_counts(self.precision, self.unit).into(),
            None => self.counts.clone(),
        }
    }

    /// Returns a copy with all values in its HDR buckets, for formats that have no other buckets.
    #[cfg(feature = "hdr-v2")]
    pub(crate) fn with_complete_counts(&self) -> HistogramSnapshot {
        HistogramSnapshot {
            counts: self.complete_counts(),
            explicit: Explicit::None,
            ..self.clone()
        }
    }

    /// Drops the buckets of a histogram that is about to be overwritten.
    pub(crate) fn release_buckets(&mut self) {
        static EMPTY: LazyLock<SharedCounts> = LazyLock::new(|| Counts::new(Shape::DEFAULT).into());
        self.counts = EMPTY.clone();
        self.explicit = Explicit::None;
    }

    /// Returns the precision of the histogram.
    pub fn precision(&self) -> Precision {
        self.precision
    }

    /// Returns the unit of the metric's definition, which does not depend on the recorded values.
    /// Divide values by the unit's [`divisor`](Unit::divisor) to get exported values.
    ///
    /// There is one exception: a histogram that counts whole seconds, milliseconds or similar units
    /// changes to a finer unit when it records its first duration.
    pub fn unit(&self) -> Unit {
        self.unit
    }

    /// Returns the number of recorded values.
    pub fn count(&self) -> u64 {
        self.explicit.stored().map_or_else(|| self.counts.count(), ExplicitBuckets::count)
    }

    /// Returns `true` if nothing was recorded. An empty histogram has no minimum, maximum, mean or
    /// quantile.
    pub fn is_empty(&self) -> bool {
        self.count() == 0
    }

    /// Returns the sum of all values, in the recorded unit.
    ///
    /// The sum is exact for up to 2³⁷ values between two snapshots. Beyond that, it can be a lower
    /// bound.
    ///
    /// The sum of a float histogram is rounded, and a negative sum is returned as zero; use
    /// [`HistogramSnapshot::sum_exported`] instead.
    pub fn sum(&self) -> u128 {
        match self.explicit {
            Explicit::None | Explicit::Derived { sum_cell: [0], .. } => self.counts.sum(),
            _ => recorded_sum(self.sum_exported(), self.unit),
        }
    }

    /// Returns the sum in the exported unit, such as seconds for a histogram of nanoseconds.
    pub fn sum_exported(&self) -> f64 {
        self.float_sum().unwrap_or_else(|| self.counts.sum() as f64 / self.unit.divisor() as f64)
    }

    /// Returns the mean value, in the recorded unit.
    pub fn mean(&self) -> Option<f64> {
        let sum = match self.float_sum() {
            Some(sum) => sum * self.unit.divisor() as f64,
            None => self.counts.sum() as f64,
        };
        (!self.is_empty()).then(|| sum / self.count() as f64)
    }

    /// Returns the exact smallest value, if it is known.
    pub fn min(&self) -> Option<u64> {
        // `not_min` is the bitwise complement of the minimum.
        self.has_extremes().then(|| !self.counts.extremes().not_min)
    }

    /// Returns the exact largest value, if it is known.
    pub fn max(&self) -> Option<u64> {
        self.has_extremes().then(|| self.counts.extremes().max)
    }

    /// Returns the value at or below which the fraction `q` (0 to 1) of all values lies, in the
    /// histogram's [unit](Self::unit).
    ///
    /// The result is the upper bound of a bucket, clamped to the exact minimum and maximum. Its
    /// error is at most the precision (0.8 % at two significant figures).
    ///
    /// Returns `None` if the histogram is empty, or if the quantile depends on values that the HDR
    /// buckets omit. [`ExplicitBuckets::quantile`] then gives an estimate.
    pub fn quantile(&self, q: f64) -> Option<u64> {
        let rank = self.rank_of(q)?;
        if let Some(explicit) = self.explicit_if_hdr_incomplete() {
            return self.value_despite_omitted(explicit, rank);
        }
        if q <= 0.0 {
            return self.min();
        }
        Some(self.counts.bound_at_rank(rank)?.max(self.min()?).min(self.max()?))
    }

    /// Like [`HistogramSnapshot::quantile`], in the exported unit. That is the unit in which a float
    /// histogram takes its values. The quantiles 0 and 1 are the minimum and the maximum.
    pub fn quantile_exported(&self, q: f64) -> Option<f64> {
        self.quantile(q).map(|value| value as f64 / self.unit.divisor() as f64)
    }

    /// Returns a quantile as a duration, for a histogram of nanoseconds or of durations.
    pub fn quantile_duration(&self, q: f64) -> Option<Duration> {
        self.quantile(q).map(|value| self.scale.duration(value))
    }

    /// Returns the non-empty buckets in ascending order, as smallest value, largest value and
    /// count.
    pub fn buckets(&self) -> impl Iterator<Item = (u64, u64, u64)> + '_ {
        // Exactly one of these two is `Some`.
        let explicit = self.explicit_if_hdr_incomplete().map(|explicit| explicit.ranges(self.unit));
        let hdr = if explicit.is_none() { Some(self.counts.buckets()) } else { None };
        explicit.into_iter().flatten().chain(hdr.into_iter().flatten())
    }

    /// Converts the counts to an `hdrhistogram::Histogram` that covers the whole 64-bit range. The
    /// result has no exact sum, and its minimum and maximum are bucket bounds.
    pub fn to_hdr(&self) -> hdrhistogram::Histogram<u64> {
        let figures = self.precision.figures();
        let mut hdr = hdrhistogram::Histogram::new_with_bounds(1, u64::MAX, figures)
            .expect("`hdrhistogram` supports the 64-bit range at 1 to 3 figures");
        for (low, _, count) in self.complete_counts().buckets() {
            hdr.record_n(low, count).expect("every 64-bit value is within its bounds");
        }
        hdr
    }

    /// Converts an `hdrhistogram::Histogram`. That type has no exact sum or extremes, so each value
    /// counts as the midpoint of its bucket.
    ///
    /// # Errors
    /// Returns an error if the precision is not 1 to 3 significant figures.
    pub fn from_hdr(hdr: &hdrhistogram::Histogram<u64>, unit: Unit) -> Result<Self, Error> {
        let precision = try_precision_of(hdr.sigfig().into())
            .map_err(|reason| Error::InvalidSetting { setting: "hdrhistogram", reason })?;
        let mut counts = Counts::new(precision.shape());
        for bucket in hdr.iter_recorded() {
            let value = bucket.value_iterated_to();
            let count = bucket.count_at_value();
            let middle = hdr.median_equivalent(value);
            counts.add_bucket(middle, count, u128::from(middle) * u128::from(count));
        }
        Ok(HistogramSnapshot::new(precision, unit, counts))
    }
}

/// The methods of a [`HistogramSnapshot`] that are not part of the public API.
pub trait HistogramExt {
    /// Creates an HDR histogram that has `counts`.
    fn new(precision: Precision, unit: Unit, counts: impl Into<SharedCounts>) -> Self;

    /// A histogram of the metric `definition` that shares `counts`.
    fn from_counts(definition: &Definition, counts: SharedCounts) -> Self;

    /// A histogram of the metric `definition` that has the `totals` of a series. Only a float
    /// histogram has cells.
    fn from_totals(definition: &Definition, totals: FloatTotals<'_>) -> Self;

    /// Adds `pieces` of the HDR buckets, which were stored apart from them.
    fn add_pieces(&mut self, pieces: impl Iterator<Item = Piece>);

    /// Whether this is a float histogram. Unlike [`HistogramSnapshot::explicit`], this computes
    /// nothing.
    fn has_explicit(&self) -> bool;

    /// The storage of the HDR buckets and their totals, which clones of the histogram share.
    fn counts(&self) -> &SharedCounts;

    /// An empty histogram of the metric `definition`.
    fn empty_of(definition: &Definition) -> Self;

    /// Returns the number of values up to each of `bounds`, which are ascending and in the recorded
    /// unit; see [`Counts::cumulative`].
    fn cumulative(&self, bounds: &[u64]) -> Arc<[u64]>;

    /// Creates a float histogram without HDR buckets. `cumulative` has one count for each bound of
    /// `definition`.
    fn from_explicit(definition: &Definition, cumulative: Arc<[u64]>, count: u64, sum: f64)
    -> Self;

    /// Turns this histogram into a float histogram, by adding exact counts to its HDR buckets.
    /// `cumulative` has one count for each bound of `definition`.
    fn with_explicit(
        self,
        definition: &Definition,
        cumulative: Arc<[u64]>,
        count: u64,
        sum: f64,
    ) -> Self;

    /// Like [`HistogramExt::with_explicit`], for `bounds` that were decoded from input. Unlike the
    /// bounds of a definition, they are freed with the histogram.
    fn with_received_explicit(
        self,
        bounds: Vec<f64>,
        cumulative: Arc<[u64]>,
        count: u64,
        sum: f64,
    ) -> Self;

    /// Returns `true` if the HDR buckets hold all values. The result is `false` only for a float
    /// histogram whose HDR buckets omit some or all of its values.
    fn is_hdr_complete(&self) -> bool;

    /// Returns the upper bound and the number of omitted values of each explicit bucket that has
    /// values which the HDR buckets omit.
    fn omitted(&self) -> Vec<(f64, u64)>;

    /// Returns a copy that has only the HDR buckets.
    fn hdr_only(&self) -> HistogramSnapshot;

    /// Returns a view of [`HistogramExt::counts`] for iterating over the counts of the HDR buckets.
    /// The view omits values if [`HistogramExt::is_hdr_complete`] returns `false`.
    fn bucket_counts(&self) -> HistogramCells<'_>;

    /// Attaches the bounds that the sending process exports. Invalid bounds are ignored.
    fn set_exported_bounds(&mut self, bounds: &[f64]);

    /// Returns the bounds from [`HistogramExt::set_exported_bounds`], or the default ones.
    fn exported_bounds(&self) -> crate::Buckets;

    /// For a histogram of [`Unit::Billionths`], takes the unit of time from the suffix of the
    /// metric's `name`. With `_ms`, for example, values are billionths of a millisecond.
    fn set_time_unit(&mut self, name: &str);

    /// Converts a histogram of integers to the `definition` that its metric has changed to: from
    /// whole units to billionths of them, or to a float histogram of the same unit. Returns `None` if
    /// neither applies.
    ///
    /// The count, sum, minimum and maximum stay exact. Each bucket always maps to the same target
    /// bucket, so a converted snapshot can be subtracted from a later one of the same series.
    fn converted_for(&self, definition: &Definition) -> Option<HistogramSnapshot>;

    /// Like [`HistogramExt::converted_for`], for the form of a `later` snapshot of the same series.
    fn converted_like(&self, later: &HistogramSnapshot) -> Option<HistogramSnapshot>;
}

impl HistogramExt for HistogramSnapshot {
    fn new(precision: Precision, unit: Unit, counts: impl Into<SharedCounts>) -> Self {
        let scale = DurationScale::NANOSECONDS;
        let counts = counts.into();
        HistogramSnapshot {
            precision,
            unit,
            scale,
            received_bounds: None,
            counts,
            explicit: Explicit::None,
        }
    }

    fn from_counts(definition: &Definition, counts: SharedCounts) -> Self {
        debug_assert_eq!(counts.shape(), definition.precision.shape());
        let mut histogram = Self::new(definition.precision, definition.unit, counts);
        histogram.set_time_unit(&definition.name);
        histogram
    }

    fn from_totals(definition: &Definition, totals: FloatTotals<'_>) -> Self {
        let empty = || Counts::new(definition.precision.shape()).into();
        let counts = totals.counts.cloned().unwrap_or_else(empty);
        let mut histogram = Self::from_counts(definition, counts);
        if definition.kind == Kind::FloatHistogram {
            let (bounds, unit) = (definition.bounds(), definition.unit);
            histogram.explicit = match totals.omitted() {
                0 => Explicit::derived(bounds, totals.rest()),
                _ => Explicit::Stored(ExplicitBuckets::derive(bounds.into(), totals, unit)),
            };
        }
        histogram
    }

    fn add_pieces(&mut self, pieces: impl Iterator<Item = Piece>) {
        pieces.for_each(|piece| self.counts.make_mut().add_piece(piece));
    }

    #[inline]
    fn has_explicit(&self) -> bool {
        !matches!(self.explicit, Explicit::None)
    }

    fn counts(&self) -> &SharedCounts {
        &self.counts
    }

    fn empty_of(definition: &Definition) -> Self {
        if definition.kind == Kind::FloatHistogram {
            let zeros = vec![0; definition.bounds().len()];
            return Self::from_explicit(definition, zeros.into(), 0, 0.0);
        }
        Self::from_counts(definition, Counts::new(definition.precision.shape()).into())
    }

    fn cumulative(&self, bounds: &[u64]) -> Arc<[u64]> {
        match self.explicit().filter(|explicit| explicit.bounds().len() == bounds.len()) {
            Some(explicit) => explicit.cumulative.clone(),
            None => shared_counts(bounds.len(), |it| {
                self.complete_counts().write_cumulative(bounds, it)
            }),
        }
    }

    fn from_explicit(
        definition: &Definition,
        cumulative: Arc<[u64]>,
        count: u64,
        sum: f64,
    ) -> Self {
        let empty_counts = Counts::new(definition.precision.shape()).into();
        Self::from_counts(definition, empty_counts)
            .with_explicit(definition, cumulative, count, sum)
    }

    fn with_explicit(
        self,
        definition: &Definition,
        cumulative: Arc<[u64]>,
        count: u64,
        sum: f64,
    ) -> Self {
        let explicit = ExplicitBuckets::new(definition.bounds().into(), cumulative, count, sum);
        HistogramSnapshot { explicit: Explicit::Stored(explicit), ..self }
    }

    fn with_received_explicit(
        self,
        bounds: Vec<f64>,
        cumulative: Arc<[u64]>,
        count: u64,
        sum: f64,
    ) -> Self {
        let explicit = ExplicitBuckets::new(bounds.into(), cumulative, count, sum);
        HistogramSnapshot { explicit: Explicit::Stored(explicit), ..self }
    }

    #[inline]
    fn is_hdr_complete(&self) -> bool {
        self.explicit_if_hdr_incomplete().is_none()
    }

    #[inline]
    fn omitted(&self) -> Vec<(f64, u64)> {
        let Some(explicit) = self.explicit_if_hdr_incomplete() else { return Vec::new() };
        let total = explicit.count().saturating_sub(self.counts.count());
        let held = self.totals_with(&[]).cumulative(explicit.bounds(), self.unit);
        let up_to = explicit.cumulative().iter().zip(held).map(|(all, n)| all.saturating_sub(n));
        let at_bounds = explicit.bounds().iter().copied().zip(up_to);
        let mut below = 0;
        let in_buckets = at_bounds.chain([(f64::INFINITY, total)]).map(|(bound, up_to)| {
            // HDR buckets from another process need not be exact at these bounds.
            let up_to = up_to.clamp(below, total);
            (bound, up_to - std::mem::replace(&mut below, up_to))
        });
        in_buckets.filter(|(_, count)| *count > 0).collect()
    }

    fn hdr_only(&self) -> HistogramSnapshot {
        HistogramSnapshot { counts: self.counts.clone(), explicit: Explicit::None, ..*self }
    }

    #[inline]
    fn bucket_counts(&self) -> HistogramCells<'_> {
        HistogramCells(&self.counts)
    }

    fn set_exported_bounds(&mut self, bounds: &[f64]) {
        self.received_bounds = ReceivedBounds::new(bounds);
    }

    fn exported_bounds(&self) -> crate::Buckets {
        self.received_bounds.map_or(crate::Buckets::Auto, ReceivedBounds::buckets)
    }

    fn set_time_unit(&mut self, name: &str) {
        if self.unit == Unit::Billionths {
            self.scale = DurationScale::named(name, self.unit);
        }
    }

    fn converted_for(&self, definition: &Definition) -> Option<HistogramSnapshot> {
        if definition.kind == Kind::FloatHistogram && self.can_widen_to(definition.unit) {
            let explicit = Explicit::derived(definition.bounds(), 0.0);
            return Some(HistogramSnapshot { explicit, ..self.clone() });
        }
        let mut converted = self.scaled_to(definition.unit, || splits_of(definition).first())?;
        // Histograms with different units of time can be neither merged nor subtracted.
        converted.set_time_unit(&definition.name);
        Some(converted)
    }

    fn converted_like(&self, later: &HistogramSnapshot) -> Option<HistogramSnapshot> {
        if self.can_widen_to(later.unit)
            && let Some(later) = later.explicit()
        {
            let explicit =
                ExplicitBuckets::derive(later.bounds.clone(), self.totals_with(&[]), self.unit);
            return Some(HistogramSnapshot {
                explicit: Explicit::Stored(explicit),
                ..self.clone()
            });
        }
        Some(HistogramSnapshot {
            scale: later.scale,
            ..self.scaled_to(later.unit, || later.counts.parts().0.splits())?
        })
    }
}

/// Whether two histograms have the same buckets, and export the same bounds.
pub fn has_same_buckets(left: &HistogramSnapshot, right: &HistogramSnapshot) -> bool {
    (left.precision, left.unit) == (right.precision, right.unit)
        && match (left.explicit(), right.explicit()) {
            (Some(left), Some(right)) => left.bounds() == right.bounds(),
            (None, None) => left.exported_bounds() == right.exported_bounds(),
            _ => false,
        }
}

/// Whether `current` can be the result of adding values to `previous`.
pub fn has_grown(current: &HistogramSnapshot, previous: &HistogramSnapshot) -> bool {
    has_same_buckets(current, previous)
        && match current.explicit().zip(previous.explicit()) {
            Some((current, previous)) => current.continues(previous),
            None => current.count() >= previous.count(),
        }
}
