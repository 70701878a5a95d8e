//! What ratios that scatter say together, and how surely.
//!
//! Nothing is assumed of how they scatter but that each is as likely to be off by a factor upwards as downwards, which is so when
//! both sides of a ratio are measured the same way, in turns. So one round that something else disturbed has no more weight than
//! any other. The estimate is Hodges and Lehmann's, the interval that of Wilcoxon's signed ranks.

use std::fmt;

use serde::Serialize;

use super::median;

/// How seldom the interval may lie beside what is estimated, on either side: together 5 %.
const RISK: f64 = 0.025;

/// What some ratios are scattered about.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Estimate {
    pub ratio: f64,
    /// Where it lies, with a confidence of 95 %; `None` where five ratios or fewer cannot tell.
    pub interval: Option<(f64, f64)>,
}

impl Estimate {
    /// Of ratios above zero.
    pub fn of(ratios: impl IntoIterator<Item = f64>) -> Self {
        let logs: Vec<f64> = ratios.into_iter().map(f64::ln).collect();
        // Of each with each, and with itself.
        let pairs = logs
            .iter()
            .enumerate()
            .flat_map(|(at, one)| logs[at..].iter().map(move |other| f64::midpoint(*one, *other)));
        let mut means: Vec<f64> = pairs.collect();
        means.sort_unstable_by(f64::total_cmp);
        let outside = means_outside(logs.len());
        let interval = outside.map(|out| (means[out].exp(), means[means.len() - 1 - out].exp()));
        Self { ratio: median(means).exp(), interval }
    }
}

/// How many of the sorted means of `count` values lie outside of the interval on each side; `None` if even the outermost are not
/// surely outside.
///
/// If values scatter about zero, each rank by distance from it belongs to a positive one half of the time; as many means are
/// positive as the ranks of positive values sum up to.
fn means_outside(count: usize) -> Option<usize> {
    let mut chances = vec![0.0; count * (count + 1) / 2 + 1];
    chances[0] = 1.0;
    for rank in 1..=count {
        for sum in (0..chances.len()).rev() {
            let with = sum.checked_sub(rank).map_or(0.0, |without| chances[without]);
            chances[sum] = f64::midpoint(chances[sum], with);
        }
    }
    let mut at_most = 0.0;
    let unlikely = chances.iter().take_while(|chance| {
        at_most += **chance;
        at_most <= RISK
    });
    unlikely.count().checked_sub(1)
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
    fn the_interval_is_the_one_of_the_tables() {
        // Critical values of the signed-rank test, two-sided, 5 %; the interval begins at the mean after so many.
        let table =
            [(5, None), (6, Some(0)), (7, Some(2)), (8, Some(3)), (10, Some(8)), (20, Some(52))];
        for (count, critical) in table {
            assert_eq!(means_outside(count), critical, "{count}");
        }
        assert_eq!(means_outside(0), None);
        let few = Estimate::of([1.0, 2.0, 4.0, 8.0, 16.0]);
        assert!((few.ratio - 4.0).abs() < 1e-12 && few.interval.is_none());
        let (from, to) = Estimate::of([32.0, 1.0, 2.0, 4.0, 8.0, 16.0]).interval.unwrap();
        assert!((from - 1.0).abs() < 1e-12 && (to - 32.0).abs() < 1e-12, "{from} {to}");
    }

    #[test]
    fn a_round_that_was_disturbed_has_no_more_weight() {
        let calm: Vec<f64> = (0..40).map(|at| 0.995 * 1.01_f64.powi(at % 5 - 2)).collect();
        let mut disturbed = calm.clone();
        (disturbed[7], disturbed[23]) = (0.1, 30.0);
        for ratios in [calm, disturbed] {
            let Estimate { ratio, interval } = Estimate::of(ratios);
            assert!((ratio - 0.995).abs() < 1e-3, "{ratio}");
            let (from, to) = interval.unwrap();
            assert!(0.989 < from && from < 0.995 && 0.995 < to && to < 1.001, "{from} {to}");
        }
    }

    #[test]
    fn the_interval_has_what_is_sought_as_often_as_it_says() {
        let mut state = 7_u64;
        let mut uniform = || {
            state = state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1_442_695_040_888_963_407);
            (state >> 11) as f64 / (1_u64 << 53) as f64
        };
        let (mut within, trials) = (0, 2_000);
        for _ in 0..trials {
            let ratios: Vec<f64> = (0..20).map(|_| 0.9 * (uniform() - 0.5).exp()).collect();
            let (from, to) = Estimate::of(ratios).interval.unwrap();
            within += i32::from((from..=to).contains(&0.9));
        }
        // Four standard deviations of such a count on each side of 95 %.
        let share = f64::from(within) / f64::from(trials);
        assert!((share - 0.95).abs() < 0.02, "{share}");
    }
}
