//! Functions of the change in a series, such as `rate`, `increase`, `delta` and `deriv`.

use super::number::Sum;
use super::window::{Span, Window};
use crate::annotations::MIXED_SAMPLES;
use crate::distribution::Distribution;
use crate::source::{Content, Ends, Increase};
use crate::value::{Histograms, Sample};
use std::sync::Arc;

/// A function that needs only the first sample, last sample, count and resets of a window's floats.
pub(crate) type EndsFunction = fn(&Ends, Span) -> Option<f64>;

pub(crate) const RATE: EndsFunction = |ends, span| float_change(ends, span, Change::Rate);
pub(crate) const INCREASE: EndsFunction = |ends, span| float_change(ends, span, Change::Increase);
pub(crate) const DELTA: EndsFunction = |ends, span| float_change(ends, span, Change::Delta);

/// A measure of the change in a series.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    /// The difference between two values of a gauge.
    Delta,
    /// The increase of a counter, corrected for resets.
    Increase,
    /// The increase per second.
    Rate,
}

impl Change {
    pub(super) fn is_counter(self) -> bool {
        self != Change::Delta
    }

    /// Returns the factor that converts the total change in `span` to this measure.
    pub(super) fn scale(self, span: Span) -> f64 {
        if self == Change::Rate { 1.0 / span.seconds() } else { 1.0 }
    }
}

pub(crate) fn rate(window: &Window<'_>) -> Option<Sample> {
    counter_change(window, Change::Rate)
}

pub(crate) fn increase(window: &Window<'_>) -> Option<Sample> {
    counter_change(window, Change::Increase)
}

pub(crate) fn delta(window: &Window<'_>) -> Option<Sample> {
    let [oldest @ (_, first), .., newest @ (_, last)] = window.histograms else {
        return DELTA(&Ends::of(window.floats)?, window.span).map(Sample::Float);
    };
    for sample in [oldest, newest] {
        window.warn_if_wrong_kind(std::slice::from_ref(sample), /* is_counter */ false);
    }
    let mut delta = window.difference(last, first)?;
    delta.scale(SampledPeriod::new(window.histograms)?.extrapolation_factor(window.span, None));
    Some(gauge_sample(delta))
}

/// Returns `distribution` as a gauge histogram sample, without empty buckets.
pub(super) fn gauge_sample(mut distribution: Distribution) -> Sample {
    distribution.compact();
    Sample::Histogram(Arc::new(distribution.gauge()))
}

/// Evaluates `rate` or `increase`.
fn counter_change(window: &Window<'_>, kind: Change) -> Option<Sample> {
    let span = window.span;
    let (mut total, period, initial_count) = match window.histograms {
        [] if window.series.content() == Content::Floats || !window.floats.is_empty() => {
            return float_change(&Ends::of(window.floats)?, span, kind).map(Sample::Float);
        }
        [] => {
            // The histograms were not loaded, because the source can compute their increase.
            let Increase { first_ms, last_ms, samples, delta } =
                window.series.increase(span.oldest_ms(), span.to_ms)?;
            let period_ms = (last_ms - first_ms) as f64;
            let interval_ms = period_ms / (samples - 1) as f64;
            // The count of the first sample is only needed to avoid extrapolating below zero.
            // Extrapolation goes back at most 1.1 sample intervals, so the source can stop counting
            // once it has reached the increase over 1.2 intervals.
            let sufficient_count = delta.count() * 1.2 * interval_ms / period_ms;
            let initial_count = window.series.values_at(first_ms, sufficient_count);
            (delta, SampledPeriod { first_ms, last_ms, samples }, initial_count)
        }
        [_] => return None,
        [(_, first), ..] => {
            (histogram_increase(window)?, SampledPeriod::new(window.histograms)?, first.count())
        }
    };
    total.scale(period.histogram_factor(span, initial_count, total.count()) * kind.scale(span));
    Some(gauge_sample(total))
}

/// Returns the increase of the window's histograms, accounting for resets.
fn histogram_increase(window: &Window<'_>) -> Option<Distribution> {
    let samples = window.histograms;
    let (first, last) = (&samples.first()?.1, &samples.last()?.1);
    window.warn_if_wrong_kind(samples, /* is_counter */ true);
    let is_reset = |index: usize| samples[index].1.is_reset_of(&samples[index - 1].1);
    // If the second sample is a reset, the first is ignored and may have a different layout.
    let mut total =
        if is_reset(1) { Distribution::clone(last) } else { window.difference(last, first)? };
    for index in 1..samples.len() {
        if index > 1 && is_reset(index) {
            window.report_merge(total.merge(&samples[index - 1].1, 1.0), "addition")?;
        } else if !samples[index].1.has_compatible_layout(&total) {
            window.annotator.warn_incompatible(window.series.labels());
            return None;
        }
    }
    Some(total)
}

/// Returns the change extrapolated to the whole window.
#[inline]
fn float_change(ends: &Ends, span: Span, kind: Change) -> Option<f64> {
    let is_counter = kind.is_counter();
    if ends.samples < 2 {
        return None;
    }
    let ((first_ms, first), (last_ms, last)) = (ends.first, ends.last);
    let mut change = last - first;
    if is_counter {
        // A counter restarts at zero, so add back `lost`, the sum of its values just before each
        // reset.
        change += ends.lost?;
    }

    // Return early, because most counters are idle and extrapolating takes several divisions.
    if change == 0.0 {
        return Some(change);
    }

    // A counter must not be extrapolated below zero.
    let periods_since_zero = (is_counter && change > 0.0 && first >= 0.0).then_some(first / change);
    let period = SampledPeriod { first_ms, last_ms, samples: ends.samples };
    Some(change * period.extrapolation_factor(span, periods_since_zero) * kind.scale(span))
}

/// The part of a window from its first sample to its last.
#[derive(Clone, Copy)]
pub(crate) struct SampledPeriod {
    pub(crate) first_ms: i64,
    pub(crate) last_ms: i64,
    /// The number of samples.
    pub(crate) samples: u64,
}

impl SampledPeriod {
    fn new(histograms: &Histograms) -> Option<SampledPeriod> {
        let &[(first_ms, _), .., (last_ms, _)] = histograms else { return None };
        Some(SampledPeriod { first_ms, last_ms, samples: histograms.len() as u64 })
    }

    /// Returns the extrapolation factor for a histogram whose count starts at `initial` and grows
    /// by `increase`.
    pub(crate) fn histogram_factor(self, span: Span, initial: f64, increase: f64) -> f64 {
        let stops_at_zero = increase > 0.0 && !span.is_prometheus_2;
        self.extrapolation_factor(span, stops_at_zero.then_some(initial / increase))
    }

    /// Returns the factor that extrapolates from this period to the whole window.
    ///
    /// Each end of the period is extended to the window's boundary if that is less than 1.1 sample
    /// intervals away, and otherwise by half an interval.
    ///
    /// The start is not extended past the time at which a counter would have been zero.
    /// `periods_since_zero` is the distance from that time to the first sample, as a multiple of
    /// this period.
    fn extrapolation_factor(self, span: Span, periods_since_zero: Option<f64>) -> f64 {
        let SampledPeriod { first_ms, last_ms, samples } = self;
        let seconds = |ms: i64| ms as f64 / 1000.0;
        let sampled_seconds = seconds(last_ms - first_ms);
        let interval = sampled_seconds / (samples - 1) as f64;
        let extension = |gap: f64| if gap < interval * 1.1 { gap } else { interval / 2.0 };
        let seconds_since_zero =
            periods_since_zero.map_or(f64::INFINITY, |periods| sampled_seconds * periods);
        let to_start = seconds(first_ms.saturating_sub(span.from_ms));
        let to_end = seconds(span.to_ms.saturating_sub(last_ms));
        // Prometheus 2 extends by half an interval even if the counter would then start below zero.
        let to_start = if span.is_prometheus_2 {
            extension(to_start.min(seconds_since_zero))
        } else {
            extension(to_start).min(seconds_since_zero)
        };
        (sampled_seconds + to_start + extension(to_end)) / sampled_seconds
    }
}

/// Evaluates `irate` or `idelta`. They use the window's last two samples, which must have the same
/// type.
pub(crate) fn between_last_two(window: &Window<'_>, kind: Change) -> Option<Sample> {
    let is_rate = kind == Change::Rate;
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

/// Fits a line by least squares. Returns its slope per second and its value at `intercept_ms`.
fn regression(samples: &[(i64, f64)], intercept_ms: i64) -> Option<(f64, f64)> {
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
        let seconds = time_ms.saturating_sub(intercept_ms) as f64 / 1000.0;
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
