//! Sums, means, quantiles and comparisons, for functions and aggregations.

use std::cmp::Ordering;

/// A compensated (Neumaier) sum, which makes the result largely independent of the order of terms.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Sum {
    sum: f64,
    /// The accumulated rounding error of `sum`, which is added back in [`Sum::total`].
    error: f64,
}

impl Sum {
    pub(crate) fn of(values: impl IntoIterator<Item = f64>) -> Sum {
        let mut sum = Sum::default();
        for value in values {
            sum.add(value);
        }
        sum
    }

    pub(crate) fn add(&mut self, value: f64) {
        let sum = self.sum + value;
        if sum.is_infinite() {
            self.error = 0.0;
        } else if self.sum.abs() >= value.abs() {
            self.error += (self.sum - sum) + value;
        } else {
            self.error += (value - sum) + self.sum;
        }
        self.sum = sum;
    }

    /// Adds another sum, including its compensation.
    pub(crate) fn add_sum(&mut self, other: Sum) {
        self.add(other.sum);
        self.error += other.error;
    }

    pub(crate) fn scale(&mut self, factor: f64) {
        self.sum *= factor;
        self.error *= factor;
    }

    pub(crate) fn total(&self) -> f64 {
        if self.sum.is_infinite() { self.sum } else { self.sum + self.error }
    }
}

/// A running mean. It keeps a sum until that would overflow, and then updates the mean
/// incrementally.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Mean {
    /// The sum of all values or, after an overflow, their mean.
    sum: Sum,
    count: f64,
    has_overflowed: bool,
}

impl Mean {
    pub(crate) fn of(values: impl IntoIterator<Item = f64>) -> Mean {
        let mut mean = Mean::default();
        for value in values {
            mean.add(value);
        }
        mean
    }

    pub(crate) fn add(&mut self, value: f64) {
        self.count += 1.0;
        if !self.has_overflowed {
            let mut next = self.sum;
            next.add(value);
            if !next.sum.is_infinite() || self.count == 1.0 {
                self.sum = next;
                return;
            }
            self.has_overflowed = true;
            // Convert the sum of the earlier values to their mean.
            self.sum.scale(1.0 / (self.count - 1.0));
        }
        self.sum.scale((self.count - 1.0) / self.count);
        self.sum.add(value / self.count);
    }

    pub(crate) fn count(&self) -> f64 {
        self.count
    }

    pub(crate) fn mean(&self) -> f64 {
        if self.has_overflowed || self.sum.sum.is_infinite() {
            return self.sum.total();
        }
        self.sum.sum / self.count + self.sum.error / self.count
    }
}

/// Sorts `values` and interpolates their quantile linearly. Returns NaN if there are no values, and
/// −∞ or +∞ if `q` is out of range.
pub(crate) fn quantile(q: f64, values: &mut [f64]) -> f64 {
    sort(values);
    quantile_of_sorted(q, values)
}

/// Sorts values in ascending order, with NaNs of either sign first.
pub fn sort(values: &mut [f64]) {
    // Values that compare equal have the same bits, so the sort need not be stable.
    values.sort_unstable_by(f64::total_cmp);
    // That order has the negative NaNs first and the positive NaNs last.
    let leading_nans = values.iter().take_while(|value| value.is_nan()).count();
    let rest = &mut values[leading_nans..];
    let trailing_nans = rest.iter().rev().take_while(|value| value.is_nan()).count();
    rest.rotate_right(trailing_nans);
}

/// Like [`quantile`], but for values that are already sorted.
pub fn quantile_of_sorted(q: f64, values: &[f64]) -> f64 {
    let Some(last) = values.len().checked_sub(1) else { return f64::NAN };
    if !(0.0..=1.0).contains(&q) {
        return invalid_quantile(q);
    }
    let rank = q * last as f64;
    let lower = rank.floor();
    let weight = rank - lower;
    let (lower, upper) = (lower as usize, (lower as usize + 1).min(last));
    values[lower] * (1.0 - weight) + values[upper] * weight
}

/// Returns the quantile for an invalid `q`: −∞ if `q` is below 0, +∞ if it is above 1, and NaN if
/// it is NaN.
pub(crate) fn invalid_quantile(q: f64) -> f64 {
    if q.is_nan() { f64::NAN } else { f64::INFINITY.copysign(q) }
}

/// Orders two values. NaN comes last in both directions.
pub(crate) fn cmp_nan_last(a: f64, b: f64, descending: bool) -> Ordering {
    let order = if descending { b.partial_cmp(&a) } else { a.partial_cmp(&b) };
    order.unwrap_or_else(|| a.is_nan().cmp(&b.is_nan()))
}

/// Returns the maximum. As in Go, the result is +∞ if either value is +∞, and otherwise NaN if
/// either value is NaN.
pub(crate) fn go_max(a: f64, b: f64) -> f64 {
    match (a.is_nan(), b.is_nan()) {
        (false, false) => a.max(b),
        _ if a == f64::INFINITY || b == f64::INFINITY => f64::INFINITY,
        _ => f64::NAN,
    }
}

/// Returns the minimum. As in Go, the result is −∞ if either value is −∞, and otherwise NaN if
/// either value is NaN.
pub(crate) fn go_min(a: f64, b: f64) -> f64 {
    -go_max(-a, -b)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sums_keep_small_terms_and_means_do_not_overflow() {
        let mut sum = Sum::default();
        for value in [1.0, 1e100, 1.0, -1e100] {
            sum.add(value);
        }
        assert_eq!(sum.total(), 2.0);
        let mut mean = Mean::default();
        for value in [f64::MAX, f64::MAX, f64::MAX] {
            mean.add(value);
        }
        assert!((mean.mean() / f64::MAX - 1.0).abs() < 1e-15);
        mean.add(f64::INFINITY);
        mean.add(1.0);
        assert_eq!(mean.mean(), f64::INFINITY);
        mean.add(f64::NEG_INFINITY);
        assert!(mean.mean().is_nan());
    }
}
