//! [`Bind`] and [`Selection`], which a source implements so that selectors can be bound to it.
//!
//! A bound selector keeps its list of matching series between evaluations, instead of searching the
//! source each time.

use super::SeriesTable;
use crate::matcher::Matcher;
use crate::source::{Ends, Series};
use std::fmt;
use std::sync::Arc;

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

    /// Like [`latest`](Self::latest), but also supports histograms, which have an arbitrary number as their value.
    fn present(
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
#[derive(Clone, Copy)]
pub enum FloatSamples<'a> {
    /// The times of the window, which are the same for all series of one read, and the steps of the
    /// series. Each has the index of a time, and the bits of the value from then on. There are no
    /// samples before the first step.
    Steps(&'a [i64], &'a [(usize, u64)]),
    /// The time and the value of each sample.
    Samples(&'a [(i64, f64)]),
    /// The evaluator must call [`Series::floats`].
    Series(&'a dyn Series),
}

impl FloatSamples<'_> {
    /// Appends the samples to `out`. `from_ms..=to_ms` is the window that was read.
    pub fn append_to(self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, f64)>) {
        match self {
            FloatSamples::Steps(times, steps) => {
                let ends = steps.iter().skip(1).map(|(start, _)| *start).chain([times.len()]);
                for (&(start, bits), end) in steps.iter().zip(ends) {
                    out.extend(times[start..end].iter().map(|&time| (time, f64::from_bits(bits))));
                }
            }
            FloatSamples::Samples(samples) => out.extend_from_slice(samples),
            FloatSamples::Series(series) => series.floats(from_ms, to_ms, out),
        }
    }
}

impl fmt::Debug for FloatSamples<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FloatSamples::Steps(_, steps) => steps.fmt(f),
            FloatSamples::Samples(samples) => samples.fmt(f),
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
    /// The sum of all counts in `blocks`.
    pub total: u64,
    /// The increases, in ascending order of bounds. No block has only zeros.
    pub blocks: &'a [BucketBlock],
    /// Returns the lower and upper bound of the bucket at an index.
    pub bounds: &'a dyn Fn(usize) -> [f64; 2],
}

/// The counts of adjacent buckets.
#[derive(Clone, Copy, Debug, Default)]
pub struct BucketBlock {
    /// The index of the first bucket.
    pub first: u32,
    /// The count of each bucket.
    pub counts: [u32; BucketBlock::LEN as usize],
}

impl BucketBlock {
    /// The number of buckets in a block.
    pub const LEN: u32 = 16;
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
        let Some((mut found, others)) = self.blocks.split_last() else { return f64::NAN };
        let scaled = |count: u32| f64::from(count) * factor;
        let total = self.total as f64 * factor;
        let (target_rank, mut cumulative) = (total * q, 0.0);
        // Skip the blocks that end below the target rank. The counts are still added one by one, to
        // get the same rounding. The sum never decreases, so one comparison per block is enough.
        for block in others {
            let sum = block.counts.iter().fold(cumulative, |sum, count| sum + scaled(*count));
            if sum >= target_rank {
                found = block;
                break;
            }
            cumulative = sum;
        }
        let (mut index, mut count) = (0, 0);
        for bucket in (found.first..).zip(found.counts).filter(|(_, count)| *count > 0) {
            (index, count) = bucket;
            cumulative += scaled(count);
            if cumulative >= target_rank {
                break;
            }
        }
        // Interpolate linearly within the bucket.
        let rank_in_bucket = target_rank - (cumulative.min(total) - scaled(count));
        let [lower, upper] = (self.bounds)(index as usize);
        lower + (upper - lower) * (rank_in_bucket / scaled(count)).min(1.0)
    }

    /// Returns the share of the observations from `lower` to `upper`, which is greater, with the rounding of
    /// [`Distribution::fraction`](crate::Distribution::fraction) for the counts multiplied by `factor`.
    pub(super) fn fraction(&self, lower: f64, upper: f64, factor: f64) -> f64 {
        let Some(last) = self.blocks.last() else { return f64::NAN };
        // The usual question is how many observations exceed a limit, and the usual answer is none.
        let highest = last.counts.iter().rposition(|count| *count > 0).unwrap_or_default();
        let [_, maximum] = (self.bounds)(last.first as usize + highest);
        if maximum < lower {
            return 0.0;
        }
        let total = self.total as f64 * factor;
        let rank_of = |value, is_inclusive| self.rank_of(value, is_inclusive, factor).min(total);
        (rank_of(upper, true) - rank_of(lower, lower != 0.0)) / total
    }

    /// Returns the number of observations below `value`, multiplied by `factor`. If `is_inclusive`,
    /// that includes a bucket of only that value.
    fn rank_of(&self, value: f64, is_inclusive: bool, factor: f64) -> f64 {
        let mut rank = 0.0;
        for (position, block) in self.blocks.iter().enumerate() {
            // A block that ends below `value` needs no bounds. Its counts are still added one by one,
            // to get the same rounding.
            let next = self.blocks.get(position + 1);
            if next.is_some_and(|next| (self.bounds)(next.first as usize)[0] < value) {
                rank =
                    block.counts.iter().fold(rank, |sum, count| sum + f64::from(*count) * factor);
                continue;
            }
            for (index, count) in (block.first..).zip(block.counts) {
                if count == 0 {
                    continue;
                }
                let count = f64::from(count) * factor;
                let [lower, upper] = (self.bounds)(index as usize);
                if value <= lower && !(is_inclusive && value == upper) {
                    return rank;
                }
                if value < upper {
                    return rank + count * ((value - lower) / (upper - lower));
                }
                rank += count;
            }
        }
        rank
    }
}
