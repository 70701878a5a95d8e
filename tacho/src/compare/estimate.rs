//! Estimates the centre of a set of noisy ratios, with a confidence interval.
//!
//! The only assumption is that the noise is symmetric: for example, it is as likely to double a
//! ratio as to halve it. That holds when the numerator and the denominator are measured in the same
//! way and interleaved.
//!
//! The estimate is the Hodges-Lehmann estimator, and the interval is that of the Wilcoxon
//! signed-rank test. Both are based on ranks, so an outlier has no extra weight.

use std::fmt;

use serde::Serialize;

use super::median;

/// The probability that the true value lies beyond a given end of the interval. Both tails together
/// have a probability of 5 %.
const TAIL_PROBABILITY: f64 = 0.025;

/// The estimated centre of a set of ratios.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Estimate {
    pub ratio: f64,
    /// The 95 % confidence interval, or `None` if there are fewer than six ratios.
    pub interval: Option<(f64, f64)>,
}

impl Estimate {
    /// Computes the estimate. All ratios must be positive.
    pub fn from_ratios(ratios: impl IntoIterator<Item = f64>) -> Self {
        let logs: Vec<f64> = ratios.into_iter().map(f64::ln).collect();
        // The Walsh averages: the mean of every pair, including each value with itself.
        let pairs = logs.iter().enumerate().flat_map(|(index, first)| {
            logs[index..].iter().map(move |second| f64::midpoint(*first, *second))
        });
        let mut means: Vec<f64> = pairs.collect();
        means.sort_unstable_by(f64::total_cmp);
        let excluded = means_per_tail(logs.len());
        let interval = excluded.map(|n| (means[n].exp(), means[means.len() - 1 - n].exp()));
        Self { ratio: median(means).exp(), interval }
    }
}

/// Returns how many of the sorted pairwise means of `count` values lie outside each end of the
/// interval, or `None` if there are too few values for an interval.
///
/// This uses the distribution of Wilcoxon's signed-rank statistic. Rank the values by magnitude. If
/// they are symmetric about zero, each rank belongs to a positive value with probability one half.
/// The statistic is the sum of the ranks of the positive values, which equals the number of
/// positive pairwise means.
fn means_per_tail(count: usize) -> Option<usize> {
    // `probabilities[sum]` is the probability that the ranks of the positive values add up to
    // `sum`.
    let mut probabilities = vec![0.0; count * (count + 1) / 2 + 1];
    probabilities[0] = 1.0;
    for rank in 1..=count {
        for sum in (0..probabilities.len()).rev() {
            let if_positive = sum.checked_sub(rank).map_or(0.0, |rest| probabilities[rest]);
            probabilities[sum] = f64::midpoint(probabilities[sum], if_positive);
        }
    }
    // Find the largest sum whose cumulative probability is at most `TAIL_PROBABILITY`.
    let mut cumulative = 0.0;
    let tail = probabilities.iter().take_while(|probability| {
        cumulative += **probability;
        cumulative <= TAIL_PROBABILITY
    });
    tail.count().checked_sub(1)
}

impl fmt::Display for Estimate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.4}", self.ratio)?;
        match self.interval {
            Some((from, to)) => write!(f, " (95 % confidence interval {from:.4} to {to:.4})"),
            None => write!(f, " (too few rounds for a confidence interval)"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interval_matches_published_critical_values() {
        // Two-sided 5 % critical values of the signed-rank test. The interval excludes this many
        // means at each end.
        let table =
            [(5, None), (6, Some(0)), (7, Some(2)), (8, Some(3)), (10, Some(8)), (20, Some(52))];
        for (count, critical) in table {
            assert_eq!(means_per_tail(count), critical, "{count}");
        }
        assert_eq!(means_per_tail(0), None);
        let few = Estimate::from_ratios([1.0, 2.0, 4.0, 8.0, 16.0]);
        assert!((few.ratio - 4.0).abs() < 1e-12 && few.interval.is_none());
        let (from, to) = Estimate::from_ratios([32.0, 1.0, 2.0, 4.0, 8.0, 16.0]).interval.unwrap();
        assert!((from - 1.0).abs() < 1e-12 && (to - 32.0).abs() < 1e-12, "{from} {to}");
    }

    #[test]
    fn outliers_have_no_extra_weight() {
        // Forty ratios that are symmetric around 0.995, in steps of 1 %.
        let undisturbed: Vec<f64> = (0..40).map(|i| 0.995 * 1.01_f64.powi(i % 5 - 2)).collect();
        let mut disturbed = undisturbed.clone();
        (disturbed[7], disturbed[23]) = (0.1, 30.0);
        for ratios in [undisturbed, disturbed] {
            let Estimate { ratio, interval } = Estimate::from_ratios(ratios);
            assert!((ratio - 0.995).abs() < 1e-3, "{ratio}");
            let (from, to) = interval.unwrap();
            assert!(0.989 < from && from < 0.995 && 0.995 < to && to < 1.001, "{from} {to}");
        }
    }

    #[test]
    fn interval_has_95_percent_coverage() {
        // A linear congruential generator with Knuth's constants, which yields values in [0, 1).
        let mut state = 7_u64;
        let mut uniform = || {
            state = state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1_442_695_040_888_963_407);
            (state >> 11) as f64 / (1_u64 << 53) as f64
        };
        let (mut covered, trials) = (0, 2_000);
        for _ in 0..trials {
            let ratios: Vec<f64> = (0..20).map(|_| 0.9 * (uniform() - 0.5).exp()).collect();
            let (from, to) = Estimate::from_ratios(ratios).interval.unwrap();
            covered += i32::from((from..=to).contains(&0.9));
        }
        // The tolerance is four standard deviations of the coverage.
        let share = f64::from(covered) / f64::from(trials);
        assert!((share - 0.95).abs() < 0.02, "{share}");
    }
}
