//! The trim operators `</` and `>/`, which remove the observations above or below a threshold.

use super::{Bucket, Distribution, Layout};

impl Distribution {
    /// Returns a histogram of the observations up to `threshold` if `keeps_below` is set, and
    /// otherwise of the observations above it.
    ///
    /// As in Prometheus 3.14, the sum is estimated from the buckets that remain. If no bucket loses
    /// anything, the exact count and sum are kept.
    pub(crate) fn trimmed(&self, threshold: f64, keeps_below: bool) -> Distribution {
        let mut trimmed = self.cut_at_bounds();
        trimmed.compact();
        let mut count = 0.0;
        let mut sum = 0.0;
        let mut has_changed = false;
        for bucket in &mut trimmed.buckets {
            let (fraction, value) = self.trim_bucket(bucket, threshold, keeps_below);
            has_changed |= fraction != 1.0;
            if fraction == 0.0 {
                bucket.count = 0.0;
                continue;
            }
            bucket.count *= fraction;
            count += bucket.count;
            sum += bucket.count * value;
        }
        trimmed = if has_changed { Distribution { count, sum, ..trimmed } } else { self.clone() };
        trimmed.compact();
        trimmed
    }

    /// Returns the fraction of a bucket's observations that remain after trimming, and an estimate
    /// of their mean value.
    fn trim_bucket(&self, bucket: &Bucket, threshold: f64, keeps_below: bool) -> (f64, f64) {
        if !keeps_below && self.has_only(bucket, threshold) {
            return (0.0, 0.0);
        }
        let is_geometric = self.is_exponential(bucket);
        let is_zero_bucket = !is_geometric && matches!(self.layout, Layout::Exponential { .. });
        let (lower, upper) = if is_zero_bucket {
            self.zero_bucket_bounds(bucket)
        } else {
            (bucket.lower, bucket.upper)
        };

        // The zero bucket is the bucket of an exponential layout that contains zero. If its width
        // is 0, Prometheus removes it in `</ 0`, but keeps it in `>/ 0`.
        let is_zero_bucket_removed = is_zero_bucket && keeps_below && threshold <= lower;
        let is_all_kept = if keeps_below { upper <= threshold } else { lower >= threshold };
        if is_all_kept && !is_zero_bucket_removed {
            return (1.0, midpoint(lower, upper, is_geometric));
        }
        let is_split = lower < threshold && threshold < upper;
        if !is_split {
            return (0.0, 0.0);
        }
        let lower = match (lower.is_infinite(), upper.is_infinite()) {
            (false, false) => lower,
            // A first bucket with a positive upper bound is taken to start at zero.
            (true, false) if threshold >= 0.0 => 0.0,
            // Other unbounded buckets cannot be interpolated. If their unbounded side is kept, all
            // their observations remain and are assumed to equal the threshold.
            (true, false) if keeps_below && upper <= 0.0 => return (1.0, threshold),
            (false, true) if !keeps_below => return (1.0, threshold),
            _ => return (0.0, 0.0),
        };
        let scale = |value: f64| if is_geometric { value.abs().log2() } else { value };
        let (from, to) = if keeps_below { (lower, threshold) } else { (threshold, upper) };
        let fraction = (scale(to) - scale(from)) / (scale(upper) - scale(lower));
        (fraction, midpoint(from, to, is_geometric))
    }

    /// Returns the bounds of the zero bucket. If all other observations have the same sign, the
    /// bucket is cut at zero so that it has that sign too.
    fn zero_bucket_bounds(&self, zero: &Bucket) -> (f64, f64) {
        let others = self.buckets.iter().filter(|other| other.count != 0.0 && !other.has_zero());
        let has_negative = others.clone().any(|other| other.upper < 0.0);
        let has_positive = others.clone().any(|other| other.lower > 0.0);
        match (has_negative, has_positive) {
            (true, false) => (zero.lower, 0.0),
            (false, true) => (0.0, zero.upper),
            _ => (zero.lower, zero.upper),
        }
    }
}

/// Returns the value that represents the observations between two bounds. For finite bounds, this
/// is their geometric mean if `is_geometric` is set, and otherwise their arithmetic mean.
fn midpoint(lower: f64, upper: f64, is_geometric: bool) -> f64 {
    match (lower.is_infinite(), upper.is_infinite()) {
        (true, true) => 0.0,
        (true, false) if upper > 0.0 => upper / 2.0,
        (true, false) => upper,
        (false, true) => lower,
        _ if is_geometric => (lower.abs().sqrt() * upper.abs().sqrt()).copysign(upper),
        _ => (lower + upper) / 2.0,
    }
}
