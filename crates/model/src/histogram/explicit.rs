//! Exact counts at explicit bounds, which a snapshot has for a float histogram.

use super::float::FloatTotals;
use crate::definition::to_recorded_unit;
use crate::{Precision, Unit};
use std::borrow::Cow;
use std::sync::{Arc, OnceLock};
use tachometer_kernel::histogram::Counts;

/// Where a histogram's explicit buckets come from.
#[derive(Clone, Debug)]
pub(super) enum Explicit {
    /// It is not a float histogram.
    None,
    Stored(ExplicitBuckets),
    /// From its HDR buckets, which hold all values and are exact at `bounds`. Most snapshots are
    /// never exported, so the counts are computed when they are first read.
    Derived {
        bounds: &'static [f64],
        /// The first of the series' [cells](super::float).
        sum_cell: [u64; 1],
        cached: OnceLock<Box<ExplicitBuckets>>,
    },
}

impl Explicit {
    /// `rest` is the part of the sum that the HDR buckets lack.
    pub(super) fn derived(bounds: &'static [f64], rest: f64) -> Explicit {
        Explicit::Derived { bounds, sum_cell: [rest.to_bits()], cached: OnceLock::new() }
    }

    #[inline]
    pub(super) fn stored(&self) -> Option<&ExplicitBuckets> {
        if let Explicit::Stored(explicit) = self { Some(explicit) } else { None }
    }
}

/// The exact bucket counts and the sum of a [`Kind::FloatHistogram`](crate::Kind::FloatHistogram),
/// in the exported unit.
///
/// Returned by [`HistogramSnapshot::explicit`](crate::HistogramSnapshot::explicit).
#[derive(Clone, Debug)]
pub struct ExplicitBuckets {
    /// Borrowed from the metric's definition, or owned if the bounds were decoded from input or
    /// result from a merge.
    pub(super) bounds: Cow<'static, [f64]>,
    pub(super) cumulative: Arc<[u64]>,
    count: u64,
    sum: f64,
}

impl PartialEq for ExplicitBuckets {
    fn eq(&self, other: &Self) -> bool {
        // Compare the bits, so that a histogram whose sum is NaN equals itself.
        (self.count, self.sum.to_bits()) == (other.count, other.sum.to_bits())
            && self.cumulative == other.cumulative
            && self.bounds == other.bounds
    }
}

impl ExplicitBuckets {
    /// `cumulative` has one count for each bound. The counts must not decrease or exceed `count`.
    pub(super) fn new(
        bounds: Cow<'static, [f64]>,
        cumulative: Arc<[u64]>,
        count: u64,
        sum: f64,
    ) -> Self {
        assert_eq!(bounds.len(), cumulative.len(), "each bound has one count");
        ExplicitBuckets { bounds, cumulative, count, sum }
    }

    /// Computes the buckets from `totals`, whose HDR buckets have `unit`.
    pub(super) fn derive(bounds: Cow<'static, [f64]>, totals: FloatTotals<'_>, unit: Unit) -> Self {
        let cumulative =
            shared_counts(bounds.len(), |it| totals.write_cumulative(&bounds, unit, it));
        ExplicitBuckets::new(bounds, cumulative, totals.count(), totals.sum(unit))
    }

    /// Returns the inclusive upper bounds in ascending order, without `+Inf`.
    pub fn bounds(&self) -> &[f64] {
        &self.bounds
    }

    /// Returns the number of values up to each of the [bounds](ExplicitBuckets::bounds).
    pub fn cumulative(&self) -> &[u64] {
        &self.cumulative
    }

    /// Returns the total number of values, including those above the last bound.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Returns the sum of all values, which is NaN if any value was NaN.
    pub fn sum(&self) -> f64 {
        self.sum
    }

    /// Estimates a quantile (0 to 1) by linear interpolation within its bucket, as PromQL's
    /// `histogram_quantile` does.
    ///
    /// A quantile above the last bound is reported as that bound. Returns `None` if there are no
    /// values or no bounds.
    pub fn quantile(&self, q: f64) -> Option<f64> {
        if self.count == 0 || q.is_nan() {
            return None;
        }
        let last_bound = *self.bounds.last()?;
        let rank = q.clamp(0.0, 1.0) * self.count as f64;
        let bucket = self.cumulative.partition_point(|&n| n == 0 || (n as f64) < rank);
        let Some(&high) = self.bounds.get(bucket) else { return Some(last_bound) };
        // As in PromQL, the first bucket starts at zero, unless its upper bound is negative.
        let (low, count_below) = match bucket.checked_sub(1) {
            Some(before) => (self.bounds[before], self.cumulative[before]),
            None => (high.min(0.0), 0),
        };
        let fraction = (rank - count_below as f64) / (self.cumulative[bucket] - count_below) as f64;
        Some(low + (high - low) * fraction)
    }

    /// The number of values in each bucket. The last bucket is `+Inf`.
    fn counts_per_bucket(&self) -> impl Iterator<Item = u64> {
        let mut below = 0;
        let all = self.cumulative.iter().copied().chain([self.count]);
        all.map(move |cumulative_count| {
            cumulative_count.saturating_sub(std::mem::replace(&mut below, cumulative_count))
        })
    }

    /// The smallest value, the largest value and the count of each bucket that is not empty, in
    /// `unit`. Negative bounds become 0.
    pub(super) fn ranges(&self, unit: Unit) -> impl Iterator<Item = (u64, u64, u64)> {
        let highs =
            self.bounds.iter().map(move |&bound| to_recorded_unit(bound, unit)).chain([u64::MAX]);
        let mut next_low = 0;
        let all = highs.zip(self.counts_per_bucket()).map(move |(high, count)| {
            let low = high.min(next_low);
            next_low = high.saturating_add(1);
            (low, high, count)
        });
        all.filter(|(_, _, count)| *count > 0)
    }

    /// The upper bound and the count of each non-empty bucket. For the `+Inf` bucket, the first
    /// value above the last bound is used instead.
    pub(super) fn values_at_upper_bounds(&self, unit: Unit) -> impl Iterator<Item = (u64, u64)> {
        self.ranges(unit)
            .map(|(low, high, count)| (if high == u64::MAX { low } else { high }, count))
    }

    /// Converts to HDR buckets, for callers that do not support explicit buckets. Only the count
    /// and the sum stay exact.
    pub(super) fn to_counts(&self, precision: Precision, unit: Unit) -> Counts {
        let mut counts = Counts::new(precision.shape());
        let mut remaining_sum = recorded_sum(self.sum, unit);
        for (value, count) in self.values_at_upper_bounds(unit) {
            // The last bucket gets whatever is left of the sum, which keeps the total exact.
            let is_last = counts.count().saturating_add(count) >= self.count;
            let bucket_sum = if is_last {
                remaining_sum
            } else {
                remaining_sum.min(u128::from(value) * u128::from(count))
            };
            counts.add_bucket(value, count, bucket_sum);
            remaining_sum -= bucket_sum;
        }
        counts
    }

    /// Adds the counts and sums. `self` and `other` must have the same bounds.
    pub(super) fn plus(&self, other: &Self) -> Self {
        let pairs = self.cumulative.iter().zip(other.cumulative.iter());
        ExplicitBuckets {
            bounds: self.bounds.clone(),
            cumulative: pairs.map(|(left, right)| left.saturating_add(*right)).collect(),
            count: self.count.saturating_add(other.count),
            sum: self.sum + other.sum,
        }
    }

    /// Whether this can be a later state of `earlier`: the bounds are equal, and no bucket has
    /// decreased.
    pub(crate) fn continues(&self, earlier: &Self) -> bool {
        let mut pairs = self.counts_per_bucket().zip(earlier.counts_per_bucket());
        self.bounds == earlier.bounds && pairs.all(|(now, then)| now >= then)
    }

    /// Returns the values that were added since `earlier`, or `None` unless `self`
    /// [continues](ExplicitBuckets::continues) `earlier`.
    pub(super) fn since(&self, earlier: &Self) -> Option<Self> {
        if !self.continues(earlier) {
            return None;
        }
        let pairs = self.cumulative.iter().zip(earlier.cumulative.iter());
        let count = self.count.saturating_sub(earlier.count);
        Some(ExplicitBuckets {
            bounds: self.bounds.clone(),
            cumulative: pairs.map(|(now, then)| now.saturating_sub(*then)).collect(),
            count,
            // Once the sum is NaN or infinite, every difference of sums is NaN. Report zero instead
            // if no values were added.
            sum: if count == 0 { 0.0 } else { self.sum - earlier.sum },
        })
    }
}

/// Returns `len` counts, which `write` gets as zeros. This allocates once, unlike a conversion from
/// a `Vec`.
pub(super) fn shared_counts(len: usize, write: impl FnOnce(&mut [u64])) -> Arc<[u64]> {
    let mut counts: Arc<[u64]> = std::iter::repeat_n(0, len).collect();
    write(Arc::get_mut(&mut counts).expect("the counts are not shared yet"));
    counts
}

/// Converts `sum` from the exported unit to `unit`. The result is zero if `sum` is negative or NaN.
pub(super) fn recorded_sum(sum: f64, unit: Unit) -> u128 {
    (sum * unit.divisor() as f64).round() as u128
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_interpolated_as_in_promql() {
        let buckets = ExplicitBuckets::new(vec![1.0, 2.0, 4.0].into(), [2, 2, 6].into(), 8, 0.0);
        let quantiles = [0.0, 0.125, 0.25, 0.5, 1.0].map(|q| buckets.quantile(q).unwrap());
        assert_eq!(quantiles, [0.0, 0.5, 1.0, 3.0, 4.0]);
        let negative = ExplicitBuckets::new(vec![-4.0, 0.0].into(), [1, 3].into(), 3, 0.0);
        assert_eq!([0.1, 2.0 / 3.0].map(|q| negative.quantile(q).unwrap()), [-4.0, -2.0]);
        assert_eq!(ExplicitBuckets::new(vec![].into(), [].into(), 3, 0.0).quantile(0.5), None);
    }
}
