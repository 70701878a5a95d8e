//! Functions that aggregate the samples of one series in one window: `…_over_time`, `resets`,
//! `changes`, `integral` and `holt_winters`. A result of `None` means that there is no output.

use super::number::{self, Mean, Sum};
use super::window::Window;
use crate::distribution::{Distribution, HistogramSum};
use crate::error::{QueryError, Result};
use crate::value::Sample;
use std::cmp::Ordering;
use std::sync::Arc;

pub(crate) fn count(window: &Window<'_>) -> Option<Sample> {
    let count = window.floats.len() + window.histograms.len();
    (count > 0).then_some(Sample::Float(count as f64))
}

/// Returns the oldest sample and its time.
pub(crate) fn first(window: &Window<'_>) -> Option<(i64, Sample)> {
    pick_sample(window.floats.first(), window.histograms.first(), Ordering::Less)
}

/// Returns the latest sample and its time.
pub(crate) fn last(window: &Window<'_>) -> Option<(i64, Sample)> {
    pick_sample(window.floats.last(), window.histograms.last(), Ordering::Greater)
}

/// Chooses between a float and a histogram sample: the earlier if `order` is `Ordering::Less`, and
/// the later if it is `Ordering::Greater`. The float wins a tie.
pub(crate) fn pick_sample(
    float: Option<&(i64, f64)>,
    histogram: Option<&(i64, Arc<Distribution>)>,
    order: Ordering,
) -> Option<(i64, Sample)> {
    match histogram {
        Some((time, histogram)) if float.is_none_or(|(other, _)| time.cmp(other) == order) => {
            Some((*time, Sample::Histogram(histogram.clone())))
        }
        _ => float.map(|(time, value)| (*time, Sample::Float(*value))),
    }
}

/// Returns the time of a sample, in seconds.
pub(crate) fn time_of(sample: Option<(i64, Sample)>) -> Option<Sample> {
    sample.map(|(time, _)| Sample::Float(time as f64 / 1000.0))
}

/// Returns the sum of a window's histograms or, if `is_mean` is set, their mean. Returns `None` if
/// their layouts are incompatible.
fn sum_histograms(window: &Window<'_>, is_mean: bool) -> Option<Sample> {
    let ((_, first), rest) = window.histograms.split_first()?;
    let mut sum = HistogramSum::new(first, is_mean);
    for (_, histogram) in rest {
        window.report_merge(sum.add(histogram), "aggregation")?;
    }
    Some(Sample::Histogram(Arc::new(sum.finish())))
}

pub(crate) fn sum(window: &Window<'_>) -> Option<Sample> {
    if !window.histograms.is_empty() {
        return sum_histograms(window, /* is_mean */ false);
    }
    Some(Sample::Float(Sum::of(window.values()?).total()))
}

pub(crate) fn avg(window: &Window<'_>) -> Option<Sample> {
    if !window.histograms.is_empty() {
        return sum_histograms(window, /* is_mean */ true);
    }
    Some(Sample::Float(Mean::of(window.values()?).mean()))
}

/// Returns the minimum or maximum, which is NaN only if all values are NaN. `replaces(a, b)`
/// returns whether `a` replaces `b` as the extreme.
pub(crate) fn extreme(window: &Window<'_>, replaces: fn(f64, f64) -> bool) -> Option<Sample> {
    let best = |best: f64, value: f64| {
        if replaces(value, best) || best.is_nan() { value } else { best }
    };
    window.values()?.reduce(best).map(Sample::Float)
}

/// Returns the time of the minimum or maximum, in seconds. `replaces` is as in [`extreme`]. Callers
/// pass `>=` or `<=`, so that the last sample wins a tie.
pub(crate) fn time_of_extreme(
    window: &Window<'_>,
    replaces: fn(f64, f64) -> bool,
) -> Option<Sample> {
    let best = |best: (i64, f64), next: (i64, f64)| {
        if replaces(next.1, best.1) || best.1.is_nan() { next } else { best }
    };
    let (time, _) = window.floats.iter().copied().reduce(best)?;
    Some(Sample::Float(time as f64 / 1000.0))
}

/// Returns the population variance of the floats, computed with Welford's algorithm.
pub(crate) fn variance(window: &Window<'_>) -> Option<f64> {
    let (mut mean, mut squares) = (Sum::default(), Sum::default());
    for (index, value) in window.values()?.enumerate() {
        let delta = value - mean.total();
        mean.add(delta / (index + 1) as f64);
        squares.add(delta * (value - mean.total()));
    }
    Some(squares.total() / window.floats.len() as f64)
}

pub(crate) fn quantile(window: &Window<'_>) -> Option<Sample> {
    let mut values: Vec<_> = window.values()?.collect();
    let q = window.parameters[0];
    window.annotator.warn_if_invalid_quantile(&[q]);
    Some(Sample::Float(number::quantile(q, &mut values)))
}

/// Returns the median absolute deviation.
pub(crate) fn median_deviation(window: &Window<'_>) -> Option<Sample> {
    let mut values: Vec<_> = window.values()?.collect();
    if values.iter().any(|value| value.is_nan()) {
        return Some(Sample::Float(f64::NAN));
    }
    let median = number::quantile(0.5, &mut values);
    for value in values.iter_mut() {
        *value = (*value - median).abs();
    }
    Some(Sample::Float(number::quantile(0.5, &mut values)))
}

pub(crate) fn resets(window: &Window<'_>) -> Option<Sample> {
    let is_reset = |previous: &Distribution, current: &Distribution| current.is_reset_of(previous);
    count_transitions(window, |previous, current| current < previous, is_reset)
}

pub(crate) fn changes(window: &Window<'_>) -> Option<Sample> {
    let differ = |a: f64, b: f64| a != b && !(a.is_nan() && b.is_nan());
    count_transitions(window, differ, |previous, current| previous != current)
}

/// Counts the pairs of consecutive samples that satisfy a predicate. A change between a float and a
/// histogram always counts.
fn count_transitions(
    window: &Window<'_>,
    float_predicate: impl Fn(f64, f64) -> bool,
    histogram_predicate: impl Fn(&Distribution, &Distribution) -> bool,
) -> Option<Sample> {
    // An empty window has no result.
    count(window)?;
    if window.histograms.is_empty() {
        let pairs = window.floats.windows(2);
        let transitions = pairs.filter(|pair| float_predicate(pair[0].1, pair[1].1));
        return Some(Sample::Float(transitions.count() as f64));
    }
    if window.floats.is_empty() {
        let pairs = window.histograms.windows(2);
        let transitions = pairs.filter(|pair| histogram_predicate(&pair[0].1, &pair[1].1));
        return Some(Sample::Float(transitions.count() as f64));
    }
    let floats = window.floats.iter().map(|(time, value)| (*time, Sample::Float(*value)));
    let histograms =
        window.histograms.iter().map(|(time, value)| (*time, Sample::Histogram(value.clone())));
    let mut samples: Vec<_> = floats.chain(histograms).collect();
    samples.sort_by_key(|(time, _)| *time);
    let transitions = samples.windows(2).filter(|pair| match (&pair[0].1, &pair[1].1) {
        (Sample::Float(previous), Sample::Float(current)) => float_predicate(*previous, *current),
        (Sample::Histogram(previous), Sample::Histogram(current)) => {
            histogram_predicate(previous, current)
        }
        _ => true,
    });
    Some(Sample::Float(transitions.count() as f64))
}

/// Integrates the samples over time, in seconds. The PromQL function's second argument selects the
/// strategy: 0 uses the left value of each interval, and 1 uses the right value. Any other
/// argument selects the trapezoidal rule. So does an omitted argument, which is passed as NaN.
pub(crate) fn integral(window: &Window<'_>) -> Option<Sample> {
    if window.floats.is_empty() {
        return None;
    }
    let strategy = window.parameters[0];
    if !strategy.is_nan() && ![0.0, 1.0, 2.0].contains(&strategy) {
        window.warn("integral strategy should be 0, 1 or 2");
    }
    let nan_to_zero = |value: f64| if value.is_nan() { 0.0 } else { value };
    let mut sum = Sum::default();
    for pair in window.floats.windows(2) {
        let [previous, current] = [nan_to_zero(pair[0].1), nan_to_zero(pair[1].1)];
        let height = match strategy {
            0.0 => previous,
            1.0 => current,
            _ => previous / 2.0 + current / 2.0,
        };
        sum.add(height * (pair[1].0 - pair[0].0) as f64 / 1000.0);
    }
    Some(Sample::Float(sum.total()))
}

/// Evaluates `holt_winters`, also named `double_exponential_smoothing`. It smooths both the level
/// of the series and its trend, and returns the final level.
pub(crate) fn holt_winters(window: &Window<'_>) -> Option<Sample> {
    let [smoothing_factor, trend_factor] = window.parameters;
    let [(_, first), (_, second), ..] = window.floats else { return None };
    let (mut previous, mut level, mut trend) = (0.0, *first, second - first);
    for (index, (_, value)) in window.floats.iter().enumerate().skip(1) {
        if index > 1 {
            trend = trend_factor * (level - previous) + (1.0 - trend_factor) * trend;
        }
        let next = smoothing_factor * value + (1.0 - smoothing_factor) * (level + trend);
        (previous, level) = (level, next);
    }
    Some(Sample::Float(level))
}

/// Fails unless both factors of [`holt_winters`] are strictly between 0 and 1.
pub(crate) fn check_factors([smoothing_factor, trend_factor]: [f64; 2]) -> Result<()> {
    for (factor, name) in [(smoothing_factor, "smoothing"), (trend_factor, "trend")] {
        // NaN passes, as it does in Prometheus.
        if factor <= 0.0 || factor >= 1.0 {
            return Err(QueryError::execution(format!(
                "invalid {name} factor. Expected: 0 < factor < 1, got: {factor}"
            )));
        }
    }
    Ok(())
}
