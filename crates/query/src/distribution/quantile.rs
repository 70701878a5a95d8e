//! Quantiles, fractions and the variance of a distribution.

use super::{Bucket, Distribution, Layout};
use crate::functions::number::{Sum, invalid_quantile};

impl Distribution {
    /// Returns the value below which the fraction `q` (0 to 1) of all observations lie.
    ///
    /// Returns −∞ or +∞ if `q` is below or above that range. Returns NaN if there are no
    /// observations, or if the quantile falls among NaN observations.
    pub fn quantile(&self, q: f64) -> f64 {
        self.quantile_with(q, false)
    }

    /// Like [`Distribution::quantile`]. If `is_linear`, interpolates linearly in every bucket, as
    /// Prometheus 2 does.
    pub(crate) fn quantile_with(&self, q: f64, is_linear: bool) -> f64 {
        if !(0.0..=1.0).contains(&q) {
            return invalid_quantile(q);
        }
        if self.count == 0.0 {
            return f64::NAN;
        }
        let is_hdr = self.layout == Layout::Free;
        // A histogram that exposes its explicit buckets (and hides its HDR buckets) must have the
        // same quantiles as the classic `_bucket` series that are exported for it.
        let is_classic = !is_hdr && self.hidden_view.is_some();
        if is_classic && matches!(&self.layout, Layout::Custom(bounds) if bounds.is_empty()) {
            return f64::NAN;
        }

        // Search from the end that is nearer to the quantile, to limit rounding error. Three cases
        // always search from below:
        //
        // - HDR buckets have gaps between them, and a median that falls in a gap must
        //   resolve to the lower bucket.
        // - Classic quantiles are always computed from below.
        // - A NaN sum indicates NaN observations, which are in no bucket and rank highest.
        let from_below = is_hdr || is_classic || self.sum.is_nan() || q < 0.5;
        let target_rank = self.count * if from_below { q } else { 1.0 - q };
        let mut cumulative = 0.0;
        let mut reaches_target = |bucket: &&Bucket| {
            cumulative += bucket.count;
            cumulative >= target_rank
        };
        let (target_bucket, end) = if from_below {
            (self.buckets.iter().find(&mut reaches_target), self.buckets.last())
        } else {
            (self.buckets.iter().rev().find(&mut reaches_target), self.buckets.first())
        };
        let Some(bucket) = target_bucket.or(end).copied() else { return f64::NAN };
        if self.has_bound_inside(&bucket) {
            return self.cut_at_bounds().quantile_with(q, is_linear);
        }
        let Some(bucket) = self.interpolation_range(bucket) else {
            return if bucket.upper.is_infinite() { bucket.lower } else { bucket.upper };
        };
        cumulative = cumulative.min(self.count);
        // If the buckets do not reach the target rank, the quantile is among the NaN observations.
        if cumulative < target_rank && self.sum.is_nan() && !is_linear && !is_classic {
            return f64::NAN;
        }

        let rank = if from_below {
            target_rank - (cumulative - bucket.count)
        } else {
            cumulative - target_rank
        };
        let fraction = (rank / bucket.count).min(1.0);
        if is_linear || !self.is_exponential(&bucket) {
            return bucket.lower + (bucket.upper - bucket.lower) * fraction;
        }
        let [lower, upper] = [bucket.lower, bucket.upper].map(|end| end.abs().log2());
        (lower + (upper - lower) * fraction).exp2().copysign(bucket.upper + bucket.lower)
    }

    /// Returns a single-value histogram with the same `q`-quantile, which takes less memory.
    /// Returns `None` if the quantile is zero, subnormal, NaN or infinite, or if NaN was observed.
    pub(crate) fn reduce_to_quantile(&self, q: f64, is_linear: bool) -> Option<Distribution> {
        let value = self.quantile_with(q, is_linear);
        let bucket = Bucket { lower: value, upper: value, count: 1.0 };
        (value.is_normal() && !self.sum.is_nan())
            .then(|| Distribution::new(1.0, value, vec![bucket]))
    }

    /// Returns `true` if NaN was observed. Such observations are counted but are in no bucket.
    pub(crate) fn has_nan(&self) -> bool {
        let counts = self.buckets.iter().map(|bucket| bucket.count);
        // The tolerance of 1e-9 allows for rounding error in scaled counts.
        self.sum.is_nan() && counts.sum::<f64>() < self.count * (1.0 - 1e-9)
    }

    /// Returns the fraction of observations between `lower` and `upper`, or NaN if there are no
    /// observations. NaN observations lie in no interval.
    ///
    /// An HDR bucket of a single value is included if that value is `upper`. It is left out if the
    /// value is `lower`, unless that is zero, so that a fraction from zero covers all small values.
    pub fn fraction(&self, lower: f64, upper: f64) -> f64 {
        if self.count == 0.0 || lower.is_nan() || upper.is_nan() {
            return f64::NAN;
        }
        if lower >= upper {
            return 0.0;
        }
        (self.rank_of(upper, true) - self.rank_of(lower, lower != 0.0)) / self.count
    }

    /// Returns the number of observations below `value`. If `is_inclusive`, that includes those
    /// which are known to equal it.
    fn rank_of(&self, value: f64, is_inclusive: bool) -> f64 {
        let mut rank: f64 = 0.0;
        for bucket in &self.buckets {
            if is_inclusive && self.has_only(bucket, value) {
                rank += bucket.count;
            }
            if bucket.lower >= value {
                break;
            }
            rank += self.count_below(bucket, value);
            if bucket.upper > value {
                break;
            }
        }
        // The explicit count at a bound includes the values that equal it.
        if is_inclusive { self.clamp_to_explicit_rank(value, rank) } else { rank }.min(self.count)
    }

    /// Returns `true` if `bucket` is an HDR bucket whose observations all equal `value`.
    pub(super) fn has_only(&self, bucket: &Bucket, value: f64) -> bool {
        bucket.lower == value && bucket.upper == value && self.layout == Layout::Free
    }

    /// Returns the number of observations in `bucket` that are below `value`.
    fn count_below(&self, bucket: &Bucket, value: f64) -> f64 {
        if value <= bucket.lower {
            return 0.0;
        }
        if value >= bucket.upper {
            return bucket.count;
        }
        let Some(Bucket { lower, upper, count }) = self.interpolation_range(*bucket) else {
            // The bucket has only one finite bound, so all its observations are assumed to lie at
            // that bound.
            return if bucket.lower.is_infinite() { bucket.count } else { 0.0 };
        };
        let fraction = if self.is_exponential(bucket) {
            let [lower, upper, value] = [lower, upper, value].map(|end| end.abs().log2());
            (value - lower) / (upper - lower)
        } else {
            (value - lower) / (upper - lower)
        };
        count * fraction.clamp(0.0, 1.0)
    }

    /// Returns the population variance, estimated from the buckets.
    pub(crate) fn variance(&self) -> f64 {
        let mean = self.sum / self.count;
        let squares = self.buckets.iter().map(|bucket| {
            let distance = self.representative(bucket) - mean;
            bucket.count * distance * distance
        });
        Sum::of(squares).total() / self.count
    }

    /// Returns the value that represents all observations in a bucket.
    fn representative(&self, bucket: &Bucket) -> f64 {
        let Bucket { lower, upper, .. } = bucket;
        match self.layout {
            Layout::Exponential { .. } if bucket.has_zero() => 0.0,
            Layout::Exponential { .. } => (lower * upper).sqrt().copysign(lower + upper),
            _ => (lower + upper) / 2.0,
        }
    }

    /// Returns `true` if values within `bucket` are interpolated logarithmically.
    pub(super) fn is_exponential(&self, bucket: &Bucket) -> bool {
        matches!(self.layout, Layout::Exponential { .. }) && !bucket.has_zero()
    }

    /// Narrows a bucket to the range used for interpolation. Returns `None` if that range is
    /// unbounded.
    ///
    /// A bucket that spans zero is cut at zero if all other buckets have the same sign. The lowest
    /// custom bucket starts at zero if its upper bound is positive.
    fn interpolation_range(&self, mut bucket: Bucket) -> Option<Bucket> {
        if matches!(self.layout, Layout::Custom(_)) {
            if bucket.lower == f64::NEG_INFINITY && bucket.upper > 0.0 {
                bucket.lower = 0.0;
            }
        } else if bucket.lower < 0.0 && bucket.upper > 0.0 {
            let has_negative = self.buckets.first().is_some_and(|first| first.upper <= 0.0);
            let has_positive = self.buckets.last().is_some_and(|last| last.lower >= 0.0);
            if has_positive && !has_negative {
                bucket.lower = 0.0;
            } else if has_negative && !has_positive {
                bucket.upper = 0.0;
            }
        }
        (bucket.lower.is_finite() && bucket.upper.is_finite()).then_some(bucket)
    }
}
