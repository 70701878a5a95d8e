//! Functions of the change in a series, such as `rate`, `increase`, `delta` and `deriv`.

use super::number::Sum;
use super::window::{Span, Window};
use crate::distribution::Distribution;
use crate::notes::MIXED_SAMPLES;
use crate::source::{Content, Ends};
use crate::value::Sample;
use std::sync::Arc;

/// A function that needs only the first sample, last sample, count and resets of a window's floats.
pub(crate) type EndsFunction = fn(&Ends, Span) -> Option<f64>;

// The last two arguments of `change` are `is_counter` and `scale`.
pub(crate) const RATE: EndsFunction = |ends, span| change(ends, span, true, 1.0 / span.seconds());
pub(crate) const INCREASE: EndsFunction = |ends, span| change(ends, span, true, 1.0);
pub(crate) const DELTA: EndsFunction = |ends, span| change(ends, span, false, 1.0);

pub(crate) fn rate(window: &Window<'_>) -> Option<Sample> {
    counter_change(window, RATE, 1.0 / window.span.seconds())
}

pub(crate) fn increase(window: &Window<'_>) -> Option<Sample> {
    counter_change(window, INCREASE, 1.0)
}

pub(crate) fn delta(window: &Window<'_>) -> Option<Sample> {
    let [oldest @ (first_ms, first), .., newest @ (last_ms, last)] = window.histograms else {
        return DELTA(&Ends::of(window.floats)?, window.span).map(Sample::Float);
    };
    // `delta` expects gauge histograms, so `is_counter` is `false`.
    window.warn_if_wrong_kind(std::slice::from_ref(oldest), false);
    window.warn_if_wrong_kind(std::slice::from_ref(newest), false);
    let mut delta = window.difference(last, first)?;
    let samples = window.histograms.len() as u64;
    delta.scale(extrapolation_factor(window.span, *first_ms, *last_ms, samples, None));
    Some(gauge_sample(delta))
}

/// Returns `distribution` as a gauge histogram sample, without empty buckets.
pub(super) fn gauge_sample(mut distribution: Distribution) -> Sample {
    distribution.compact();
    Sample::Histogram(Arc::new(distribution.gauge()))
}

/// Evaluates `rate` or `increase`. A window of floats is passed to `float_function`. For a window
/// of histograms, the extrapolated increase is multiplied by `scale`.
fn counter_change(window: &Window<'_>, float_function: EndsFunction, scale: f64) -> Option<Sample> {
    let (mut total, first_ms, last_ms, samples, initial_count) = match window.histograms {
        [] if window.series.content() == Content::Floats || !window.floats.is_empty() => {
            return float_function(&Ends::of(window.floats)?, window.span).map(Sample::Float);
        }
        [] => {
            // The histograms were not loaded, because the source can compute their increase.
            let increase = window.series.increase(window.span.oldest_ms(), window.span.to_ms)?;
            let interval =
                (increase.last_ms - increase.first_ms) as f64 / (increase.samples - 1) as f64;
            // `initial_count`, the number of observations in the first sample, only limits how far
            // the start is extrapolated. The start is extended by at most 1.1 sample intervals, so
            // a count above the increase over 1.2 intervals sets no limit. The source can therefore
            // stop counting at `enough`.
            let enough = increase.delta.count() * 1.2 * interval
                / (increase.last_ms - increase.first_ms) as f64;
            let initial_count = window.series.values_at(increase.first_ms, enough);
            (increase.delta, increase.first_ms, increase.last_ms, increase.samples, initial_count)
        }
        all @ [(first_ms, first), .., (last_ms, _)] => {
            (histogram_increase(window)?, *first_ms, *last_ms, all.len() as u64, first.count())
        }
        _ => return None,
    };
    let times = (first_ms, last_ms);
    let factor =
        histogram_extrapolation_factor(window.span, times, samples, initial_count, total.count());
    total.scale(factor * scale);
    Some(gauge_sample(total))
}

/// Returns the factor that extrapolates a histogram's increase to the whole window. The histogram
/// had `initial` observations in its first sample, and `gained` more in its last sample.
pub(crate) fn histogram_extrapolation_factor(
    span: Span,
    (first_ms, last_ms): (i64, i64),
    samples: u64,
    initial: f64,
    gained: f64,
) -> f64 {
    let periods_since_zero = (gained > 0.0 && !span.is_prometheus_2).then_some(initial / gained);
    extrapolation_factor(span, first_ms, last_ms, samples, periods_since_zero)
}

/// Returns the increase of the window's histograms, accounting for resets.
fn histogram_increase(window: &Window<'_>) -> Option<Distribution> {
    let all = window.histograms;
    let (first, last) = (&all.first()?.1, &all.last()?.1);
    let is_counter = true;
    window.warn_if_wrong_kind(all, is_counter);
    let is_reset = |index: &usize| all[*index].1.is_reset_of(&all[index - 1].1);
    // If the second sample is a reset, the first is ignored and may have a different layout.
    let mut total =
        if is_reset(&1) { Distribution::clone(last) } else { window.difference(last, first)? };
    for index in 1..all.len() {
        if index > 1 && is_reset(&index) {
            window.report_layout_fit(total.merge(&all[index - 1].1, 1.0), "addition")?;
        } else if !all[index].1.has_compatible_layout(&total) {
            window.notes.warn_incompatible(window.series.labels());
            return None;
        }
    }
    Some(total)
}

/// Returns the change extrapolated to the whole window, multiplied by `scale`.
fn change(ends: &Ends, span: Span, is_counter: bool, scale: f64) -> Option<f64> {
    if ends.samples < 2 {
        return None;
    }
    let ((first_ms, first), (last_ms, last)) = (ends.first, ends.last);
    let mut change = last - first;
    if is_counter {
        // A counter restarts at zero, so add back its value before each reset.
        change += ends.lost?;
    }
    // Return early, because most counters are idle and extrapolating takes several divisions.
    if change == 0.0 {
        return Some(change);
    }
    // A counter must not be extrapolated below zero.
    let periods_since_zero = (is_counter && change > 0.0 && first >= 0.0).then_some(first / change);
    Some(
        change
            * extrapolation_factor(span, first_ms, last_ms, ends.samples, periods_since_zero)
            * scale,
    )
}

/// Returns the factor that extrapolates from the sampled period to the whole window.
///
/// The sampled period runs from the first sample to the last. Each of its ends is extended to the
/// window's boundary if that is less than 1.1 sample intervals away, and otherwise by half an
/// interval.
///
/// The start is not extended past the time at which a counter would have been zero.
/// `periods_since_zero` is the distance from that time to the first sample, as a multiple of the
/// sampled period.
fn extrapolation_factor(
    span: Span,
    first_ms: i64,
    last_ms: i64,
    samples: u64,
    periods_since_zero: Option<f64>,
) -> f64 {
    let seconds = |ms: i64| ms as f64 / 1000.0;
    let sampled = seconds(last_ms - first_ms);
    let interval = sampled / (samples - 1) as f64;
    let extension = |gap: f64| if gap < interval * 1.1 { gap } else { interval / 2.0 };
    let seconds_since_zero = periods_since_zero.map_or(f64::INFINITY, |periods| sampled * periods);
    let to_start = seconds(first_ms.saturating_sub(span.from_ms));
    let to_end = seconds(span.to_ms.saturating_sub(last_ms));
    // Prometheus 2 extends by half an interval even if that passes the counter's zero.
    let to_start = if span.is_prometheus_2 {
        extension(to_start.min(seconds_since_zero))
    } else {
        extension(to_start).min(seconds_since_zero)
    };
    (sampled + to_start + extension(to_end)) / sampled
}

/// Evaluates `irate` if `is_rate` is set, and otherwise `idelta`. Both use the window's last two
/// samples, which must both be floats or both be histograms.
pub(crate) fn between_last_two(window: &Window<'_>, is_rate: bool) -> Option<Sample> {
    let (floats, histograms) = window.latest(2);
    match (floats, histograms) {
        ([(previous_ms, previous), (last_ms, last)], []) => {
            let change = if is_rate && last < previous { *last } else { last - previous };
            let seconds = (last_ms - previous_ms) as f64 / 1000.0;
            Some(Sample::Float(if is_rate { change / seconds } else { change }))
        }
        ([], [(previous_ms, previous), (last_ms, last)]) => {
            window.warn_if_wrong_kind(histograms, is_rate);
            let mut change = if is_rate && last.is_reset_of(previous) {
                Distribution::clone(last)
            } else {
                window.difference(last, previous)?
            };
            if is_rate {
                change.divide((last_ms - previous_ms) as f64 / 1000.0);
            }
            Some(gauge_sample(change))
        }
        ([_], [_]) => {
            window.warn(MIXED_SAMPLES);
            None
        }
        _ => None,
    }
}

pub(crate) fn deriv(window: &Window<'_>) -> Option<Sample> {
    let (first_ms, _) = window.floats.first()?;
    regression(window.floats, *first_ms).map(|(slope, _)| Sample::Float(slope))
}

pub(crate) fn predict_linear(window: &Window<'_>) -> Option<Sample> {
    let (slope, intercept) = regression(window.floats, window.time_ms)?;
    Some(Sample::Float(slope * window.parameters[0] + intercept))
}

/// Fits a line by least squares. Returns its slope per second and its value at `at_ms`.
fn regression(samples: &[(i64, f64)], at_ms: i64) -> Option<(f64, f64)> {
    if samples.len() < 2 {
        return None;
    }
    let first = samples[0].1;
    if samples[1..].iter().all(|(_, value)| *value == first) {
        // Return an exact result for a constant series, without rounding error.
        return Some(if first.is_infinite() { (f64::NAN, f64::NAN) } else { (0.0, first) });
    }
    if samples.iter().any(|(_, value)| !value.is_finite()) {
        return Some((f64::NAN, f64::NAN));
    }
    // The sums of x, y, x·y and x², where x is a sample's time in seconds and y is its value.
    let [mut x, mut y, mut xy, mut xx] = [Sum::default(); 4];
    for (time_ms, value) in samples {
        let seconds = time_ms.saturating_sub(at_ms) as f64 / 1000.0;
        x.add(seconds);
        y.add(*value);
        xy.add(seconds * value);
        xx.add(seconds * seconds);
    }
    let n = samples.len() as f64;
    let [x, y, xy, xx] = [x, y, xy, xx].map(|sum| sum.total());
    let slope = (xy - x * y / n) / (xx - x * x / n);
    Some((slope, y / n - slope * x / n))
}
