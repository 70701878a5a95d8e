//! Finds a quantile at the precision of the HDR buckets, although those may omit some values.
//!
//! An omitted value moves the rank of a quantile among the other values by one at most, and the
//! explicit buckets often show that it does, or that it does not. If all ranks that remain possible
//! have nearly the same value, the omitted values do not matter.

use super::{ExplicitBuckets, HistogramSnapshot};
use crate::definition::to_recorded_unit;

impl HistogramSnapshot {
    /// Returns the position of the quantile `q` among all values, counted from 1.
    pub(super) fn rank_of(&self, q: f64) -> Option<u64> {
        let rank = (q.clamp(0.0, 1.0) * self.count() as f64).ceil() as u64;
        (!self.is_empty() && !q.is_nan()).then(|| rank.clamp(1, self.count()))
    }

    /// Returns the value at `rank`, unless the values that only `explicit` has could change it by
    /// more than the precision.
    pub(super) fn value_despite_omitted(
        &self,
        explicit: &ExplicitBuckets,
        rank: u64,
    ) -> Option<u64> {
        let (bounds, cumulative) = (explicit.bounds(), explicit.cumulative());
        let bucket = cumulative.partition_point(|count| *count < rank);
        // An HDR bucket that touches a bound counts on both sides of it, so `below` and `above`
        // have only the omitted values that are certain to be there.
        let below = bucket.checked_sub(1).map_or(0, |previous| {
            let bound = to_recorded_unit(bounds[previous], self.unit).saturating_add(1);
            let held = self.counts.buckets().filter(|(low, _, _)| *low <= bound);
            cumulative[previous].saturating_sub(held.map(|(_, _, count)| count).sum())
        });
        let above = bounds.get(bucket).map_or(0, |bound| {
            let bound = to_recorded_unit(*bound, self.unit);
            let held = self.counts.buckets().filter(|(_, high, _)| *high >= bound);
            let count = explicit.count().saturating_sub(cumulative[bucket]);
            count.saturating_sub(held.map(|(_, _, count)| count).sum())
        });

        let omitted = explicit.count().checked_sub(self.counts.count())?;
        let lowest_rank = rank.checked_sub(omitted.checked_sub(above)?).filter(|rank| *rank > 0)?;
        let lowest = self.counts.bound_at_rank(lowest_rank)?;
        let highest = self.counts.bound_at_rank(rank - below)?;
        let tolerance = lowest / (5 * 10_u64.pow(self.precision.figures().into()) / 4);
        (highest.abs_diff(lowest) <= tolerance).then_some(lowest)
    }
}
