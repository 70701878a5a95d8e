//! [`Bind`] and [`Selection`], which a source implements so that selectors can be bound to it.
//!
//! A bound selector keeps its list of matching series between evaluations, instead of searching the
//! source each time.

use super::SeriesTable;
use crate::matcher::Matcher;
use crate::source::{Ends, Series};
use std::fmt;
use std::sync::Arc;

/// The number of buckets that [`BucketIncreases::quantile`] sums before it compares the sum with
/// the target rank.
const BUCKETS_PER_BLOCK: usize = 16;

/// A source to which selectors can be bound.
pub trait Bind {
    /// Returns the selection of the series that satisfy all `matchers`, now and in the future.
    fn bind(&self, matchers: &Arc<[Matcher]>) -> Box<dyn Selection>;
}

/// The series of one selector.
///
/// Each method reads the window `from_ms..=to_ms` and calls `visit` at most once per series, in
/// ascending order of labels, with the series' index in [`ReadResult::series_table`]. If a method
/// returns `None`, the evaluator discards the values passed to `visit` and reads the
/// [`Source`](crate::Source) instead.
pub trait Selection: Send {
    /// Reads the same samples as [`Source::latest`](crate::Source::latest). `visit` receives the
    /// index, the time in milliseconds and the value. Supports only floats.
    fn latest(
        &mut self,
        from_ms: i64,
        to_ms: i64,
        visit: &mut dyn FnMut(u32, i64, f64),
    ) -> Option<ReadResult>;

    /// Reads the same values as [`Source::ends`](crate::Source::ends).
    fn ends(
        &mut self,
        from_ms: i64,
        to_ms: i64,
        visit: &mut dyn FnMut(u32, &Ends),
    ) -> Option<ReadResult>;

    /// Reads all samples of each series. Supports only floats.
    fn floats(
        &mut self,
        from_ms: i64,
        to_ms: i64,
        visit: &mut dyn FnMut(u32, FloatSamples<'_>),
    ) -> Option<ReadResult>;

    /// Reads the increase of each series. Supports only histograms.
    fn increases(
        &mut self,
        from_ms: i64,
        to_ms: i64,
        visit: &mut dyn FnMut(u32, HistogramIncrease<'_>),
    ) -> Option<ReadResult>;

    /// Estimates the memory that is kept between reads.
    fn bytes(&self) -> usize;
}

/// The outcome of reading a [`Selection`].
#[derive(Debug)]
pub struct ReadResult {
    /// The selected series, including those without samples.
    pub series_table: SeriesTable,
    /// Whether any series had data.
    pub has_data: bool,
}

/// The samples of one float series in a window.
pub enum FloatSamples<'a> {
    /// The times of the window, which are the same for all series of one read, and the steps of the
    /// series. Each has the index of a time, and the bits of the value from then on. There are no
    /// samples before the first step.
    Steps(&'a [i64], &'a [(usize, u64)]),
    /// The evaluator must call [`Series::floats`].
    Series(&'a dyn Series),
}

impl fmt::Debug for FloatSamples<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FloatSamples::Steps(_, steps) => steps.fmt(f),
            FloatSamples::Series(series) => series.labels().fmt(f),
        }
    }
}

/// The increase of one histogram in a window.
pub enum HistogramIncrease<'a> {
    /// The histogram has at least two samples, and all are equal.
    Unchanged,
    /// The source has already computed the bucket counts.
    Counts(BucketIncreases<'a>),
    /// The evaluator must call [`Series::increase`].
    Series(&'a dyn Series),
}

impl fmt::Debug for HistogramIncrease<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            HistogramIncrease::Unchanged => f.write_str("Unchanged"),
            HistogramIncrease::Counts(counts) => counts.fmt(f),
            HistogramIncrease::Series(series) => series.labels().fmt(f),
        }
    }
}

/// The [`Increase`](crate::Increase) of an HDR histogram, as plain bucket counts. The bounds of a
/// bucket are only computed on demand.
pub struct BucketIncreases<'a> {
    /// The time of the first sample.
    pub first_ms: i64,
    /// The time of the last sample.
    pub last_ms: i64,
    /// The number of samples, which is at least two.
    pub samples: u64,
    /// The number of observations in the first sample.
    pub initial: u64,
    /// The sum of `buckets`.
    pub total: u64,
    /// The increase of each bucket, in ascending order of bounds. An increase can be zero.
    pub buckets: &'a [u32],
    /// Returns the lower and upper bound of the bucket at an index.
    pub bounds: &'a dyn Fn(usize) -> [f64; 2],
}

impl fmt::Debug for BucketIncreases<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BucketIncreases").field("total", &self.total).finish_non_exhaustive()
    }
}

impl BucketIncreases<'_> {
    /// Returns the `q`-quantile, for `q` from 0 to 1, of the counts multiplied by `factor`.
    ///
    /// The result has exactly the same floating-point rounding as that of
    /// [`Distribution::quantile`](crate::Distribution::quantile).
    pub(super) fn quantile(&self, q: f64, factor: f64) -> f64 {
        let is_populated = |count: &u32| *count > 0;
        let (Some(mut index), Some(last)) = (
            self.buckets.iter().position(is_populated),
            self.buckets.iter().rposition(is_populated),
        ) else {
            return f64::NAN;
        };
        let scaled = |index: usize| f64::from(self.buckets[index]) * factor;
        let total = self.total as f64 * factor;
        let target_rank = total * q;
        let mut cumulative = scaled(index);
        // Skip the blocks of buckets that end below the target rank. The counts are still added one
        // by one, to get the same rounding. The sum never decreases, so one comparison per block is
        // enough.
        for block in self.buckets[index + 1..=last].chunks_exact(BUCKETS_PER_BLOCK) {
            // When latency jumps, most blocks are in the gap between the old and the new values.
            let is_empty = block.iter().fold(0, |bits, count| bits | count) == 0;
            let block = if is_empty { &[] } else { block };
            let sum = block.iter().fold(cumulative, |sum, count| sum + f64::from(*count) * factor);
            if sum >= target_rank {
                break;
            }
            (index, cumulative) = (index + BUCKETS_PER_BLOCK, sum);
        }
        while cumulative < target_rank && index < last {
            index += 1;
            cumulative += scaled(index);
        }

        // Interpolate linearly within the bucket.
        let rank_in_bucket = target_rank - (cumulative.min(total) - scaled(index));
        let [lower, upper] = (self.bounds)(index);
        lower + (upper - lower) * (rank_in_bucket / scaled(index)).min(1.0)
    }
}
