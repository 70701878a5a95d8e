//! Where the values of a distribution lie: quantiles, fractions and deviation.

use super::{Bucket, Distribution, Layout};
use crate::functions::number::Sum;

impl Distribution {
    /// Returns the value below which the fraction `q` (0 to 1) of all observations lie.
    ///
    /// Returns −∞ or +∞ if `q` is below or above that range. Returns NaN if there are no
    /// observations, or if the quantile falls among NaN observations.
    pub fn quantile(&self, q: f64) -> f64 {
        self.quantile_if(q, false)
    }

    /// As [`Distribution::quantile`]; if `is_even`, on a straight line through any bucket, as Prometheus 2 has it.
    pub(crate) fn quantile_if(&self, q: f64, is_even: bool) -> f64 {
        if q < 0.0 {
            return f64::NEG_INFINITY;
        }
        if q > 1.0 {
            return f64::INFINITY;
        }
        if q.is_nan() || self.count == 0.0 {
            return f64::NAN;
        }
        // From the nearer end, so that what was rounded away is not counted. But NaNs, which no bucket has, count as the largest; and buckets
        // that do not touch, as those of an HDR histogram, have a median on one side of the middle: the lower.
        let is_free = self.layout == Layout::Free;
        // A float histogram has the same quantiles as its `_bucket` series.
        let is_classic = !is_free && self.hidden.is_some();
        if is_classic && matches!(&self.layout, Layout::Custom(bounds) if bounds.is_empty()) {
            return f64::NAN;
        }
        let from_below = is_free || is_classic || self.sum.is_nan() || q < 0.5;
        let wanted = self.count * if from_below { q } else { 1.0 - q };
        let mut passed = 0.0;
        let mut reached = |bucket: &&Bucket| {
            passed += bucket.count;
            passed >= wanted
        };
        let (found, end) = if from_below {
            (self.buckets.iter().find(&mut reached), self.buckets.last())
        } else {
            (self.buckets.iter().rev().find(&mut reached), self.buckets.first())
        };
        let Some(bucket) = found.or(end).copied() else { return f64::NAN };
        let Some(bucket) = self.bounded(bucket) else {
            return if bucket.upper.is_infinite() { bucket.lower } else { bucket.upper };
        };
        passed = passed.min(self.count);
        if passed < wanted && self.sum.is_nan() && !is_even && !is_classic {
            return f64::NAN;
        }
        let rank = if from_below { wanted - (passed - bucket.count) } else { passed - wanted };
        let part = (rank / bucket.count).min(1.0);
        if is_even || !self.is_exponential(&bucket) {
            return bucket.lower + (bucket.upper - bucket.lower) * part;
        }
        let [lower, upper] = [bucket.lower, bucket.upper].map(|end| end.abs().log2());
        (lower + (upper - lower) * part).exp2().copysign(bucket.upper + bucket.lower)
    }

    /// A histogram of one value that has the same `q`-quantile, unless that is zero, NaN or infinite, or NaN was observed.
    pub(crate) fn only_quantile(&self, q: f64, is_even: bool) -> Option<Distribution> {
        let value = self.quantile_if(q, is_even);
        let bucket = Bucket { lower: value, upper: value, count: 1.0 };
        (value.is_normal() && !self.sum.is_nan())
            .then(|| Distribution::new(1.0, value, vec![bucket]))
    }

    /// Whether it counts values that are in no bucket, as only NaN is.
    pub(crate) fn has_nan(&self) -> bool {
        let found = self.buckets.iter().map(|bucket| bucket.count);
        self.sum.is_nan() && found.sum::<f64>() < self.count * (1.0 - 1e-9)
    }

    /// Returns the fraction of observations between `lower` and `upper`, or NaN if there are no
    /// observations. NaN observations lie in no interval.
    pub fn fraction(&self, lower: f64, upper: f64) -> f64 {
        if self.count == 0.0 || lower.is_nan() || upper.is_nan() {
            return f64::NAN;
        }
        if lower >= upper {
            return 0.0;
        }
        (self.rank_of(upper) - self.rank_of(lower)) / self.count
    }

    /// How many values lie below `value`.
    fn rank_of(&self, value: f64) -> f64 {
        let mut rank: f64 = 0.0;
        for bucket in &self.buckets {
            if bucket.lower >= value {
                break;
            }
            rank += self.below(bucket, value);
            if bucket.upper > value {
                break;
            }
        }
        self.exact_rank(value, rank).min(self.count)
    }

    /// How many values of a bucket lie below `value`.
    fn below(&self, bucket: &Bucket, value: f64) -> f64 {
        if value <= bucket.lower {
            return 0.0;
        }
        if value >= bucket.upper {
            return bucket.count;
        }
        let Some(Bucket { lower, upper, count }) = self.bounded(*bucket) else {
            // Of these only one bound is known, so all lie there.
            return if bucket.lower.is_infinite() { bucket.count } else { 0.0 };
        };
        let part = if self.is_exponential(bucket) {
            let [lower, upper, value] = [lower, upper, value].map(|end| end.abs().log2());
            (value - lower) / (upper - lower)
        } else {
            (value - lower) / (upper - lower)
        };
        count * part.clamp(0.0, 1.0)
    }

    /// The mean of the squares of the distances from the mean.
    pub(crate) fn variance(&self) -> f64 {
        let mean = self.sum / self.count;
        let mut squares = Sum::default();
        for bucket in &self.buckets {
            let distance = self.middle(bucket) - mean;
            squares.add(bucket.count * distance * distance);
        }
        squares.total() / self.count
    }

    /// The value that stands for all of a bucket.
    fn middle(&self, bucket: &Bucket) -> f64 {
        let Bucket { lower, upper, .. } = bucket;
        match self.layout {
            Layout::Exponential { .. } if bucket.has_zero() => 0.0,
            Layout::Exponential { .. } => (lower * upper).sqrt().copysign(lower + upper),
            _ => (lower + upper) / 2.0,
        }
    }

    /// Whether values are spread over a bucket by their logarithms.
    pub(super) fn is_exponential(&self, bucket: &Bucket) -> bool {
        matches!(self.layout, Layout::Exponential { .. }) && !bucket.has_zero()
    }

    /// A bucket with the ends between which its values lie: one around zero ends at zero where all others lie on the other side, and the lowest
    /// of given bounds begins there. `None` if there is but one end.
    fn bounded(&self, mut bucket: Bucket) -> Option<Bucket> {
        if matches!(self.layout, Layout::Custom(_)) {
            if bucket.lower == f64::NEG_INFINITY && bucket.upper > 0.0 {
                bucket.lower = 0.0;
            }
        } else if bucket.lower < 0.0 && bucket.upper > 0.0 {
            let negative = self.buckets.first().is_some_and(|first| first.upper <= 0.0);
            let positive = self.buckets.last().is_some_and(|last| last.lower >= 0.0);
            if positive && !negative {
                bucket.lower = 0.0;
            } else if negative && !positive {
                bucket.upper = 0.0;
            }
        }
        (bucket.lower.is_finite() && bucket.upper.is_finite()).then_some(bucket)
    }
}
