//! Functions of a series' change: `rate`, `increase`, `delta`, `deriv` and their like.

use super::super::distribution::{Distribution, Fit};
use super::super::source::{Content, Ends};
use super::super::value::Sample;
use super::number::Sum;
use super::window::{Span, Window};
use std::sync::Arc;

/// A function that needs only the first, last, count and resets of a window's numbers.
pub(crate) type OfEnds = fn(&Ends, Span) -> Option<f64>;

pub(crate) const RATE: OfEnds = |ends, span| change(ends, span, true, 1.0 / span.seconds());
pub(crate) const INCREASE: OfEnds = |ends, span| change(ends, span, true, 1.0);
pub(crate) const DELTA: OfEnds = |ends, span| change(ends, span, false, 1.0);

pub(crate) fn rate(window: &Window<'_>) -> Option<Sample> {
    counted(window, RATE, 1.0 / window.span.seconds())
}

pub(crate) fn increase(window: &Window<'_>) -> Option<Sample> {
    counted(window, INCREASE, 1.0)
}

pub(crate) fn delta(window: &Window<'_>) -> Option<Sample> {
    let [(first_ms, first), .., (last_ms, last)] = window.histograms else {
        return DELTA(&Ends::of(window.floats)?, window.span).map(Sample::Float);
    };
    if !first.is_gauge() || !last.is_gauge() {
        window.warn("this native histogram metric is not a gauge:");
    }
    let mut delta = window.difference(last, first)?;
    let samples = window.histograms.len() as u64;
    delta.scale(factor(window.span, (*first_ms, *last_ms), samples, None));
    Some(histogram(delta))
}

fn histogram(mut made: Distribution) -> Sample {
    made.compact();
    Sample::Histogram(Arc::new(made.gauge()))
}

/// `rate` or `increase` of numbers or histograms; `scale` is for the latter.
fn counted(window: &Window<'_>, numbers: OfEnds, scale: f64) -> Option<Sample> {
    let (of, first_ms, last_ms, samples, had) = match window.histograms {
        [] if window.series.content() == Content::Floats || !window.floats.is_empty() => {
            return numbers(&Ends::of(window.floats)?, window.span).map(Sample::Float);
        }
        [] => {
            let added = window.series.increase(window.oldest_ms, window.span.to_ms)?;
            let between = (added.last_ms - added.first_ms) as f64 / (added.samples - 1) as f64;
            // The start is extended by a little more than the distance of two samples, at most.
            let enough =
                added.delta.count() * 1.2 * between / (added.last_ms - added.first_ms) as f64;
            let had = window.series.values_at(added.first_ms, enough);
            (added.delta, added.first_ms, added.last_ms, added.samples, had)
        }
        all @ [(first_ms, first), .., (last_ms, _)] => {
            (rise(window)?, *first_ms, *last_ms, all.len() as u64, first.count())
        }
        _ => return None,
    };
    let to_zero = (of.count() > 0.0 && !window.span.as_in_2).then_some(had / of.count());
    let mut of = of;
    of.scale(factor(window.span, (first_ms, last_ms), samples, to_zero) * scale);
    Some(histogram(of))
}

/// By how much the window's histograms rose, over resets.
fn rise(window: &Window<'_>) -> Option<Distribution> {
    let all = window.histograms;
    let (first, last) = (&all.first()?.1, &all.last()?.1);
    if all.iter().any(|(_, one)| one.is_gauge()) {
        window.warn("this native histogram metric is not a counter:");
    }
    let is_reset = |at: &usize| all[*at].1.is_reset_of(&all[at - 1].1);
    // What came before a first reset does not count at all, and need not have the same layout.
    let mut rose =
        if is_reset(&1) { Distribution::clone(last) } else { window.difference(last, first)? };
    for at in 1..all.len() {
        if at > 1 && is_reset(&at) {
            window.joined(rose.merge(&all[at - 1].1, 1.0), "addition")?;
        } else if !all[at].1.is_like(&rose) {
            window.joined(Fit::Impossible, "")?;
        }
    }
    Some(rose)
}

/// The change extrapolated to the whole window, times `scale`.
fn change(ends: &Ends, span: Span, is_counter: bool, scale: f64) -> Option<f64> {
    if ends.samples < 2 {
        return None;
    }
    let ((first_ms, first), (last_ms, last)) = (ends.first, ends.last);
    let mut change = last - first;
    if is_counter {
        // A counter restarts at zero: what it had before each reset is added.
        change += ends.lost?;
    }
    // A counter is not extrapolated to below zero.
    let to_zero = (is_counter && change > 0.0 && first >= 0.0).then_some(first / change);
    Some(change * factor(span, (first_ms, last_ms), ends.samples, to_zero) * scale)
}

/// The factor that extrapolates from the sampled time to the window. Each end is extended to the window's, if the gap
/// is not much longer than that between samples, otherwise by half of such a gap; the start no further than where a
/// counter was zero: `to_zero` times the sampled time before the first sample.
fn factor(span: Span, (first, last): (i64, i64), samples: u64, to_zero: Option<f64>) -> f64 {
    let seconds = |ms: i64| ms as f64 / 1000.0;
    let sampled = seconds(last - first);
    let between = sampled / (samples - 1) as f64;
    let gap = |gap: f64| if gap < between * 1.1 { gap } else { between / 2.0 };
    let to_zero = to_zero.map_or(f64::INFINITY, |to_zero| sampled * to_zero);
    let to_start = seconds(first.saturating_sub(span.from_ms));
    let to_end = seconds(span.to_ms.saturating_sub(last));
    // Prometheus 2 takes half of a gap even where the counter was zero later than that.
    let to_start =
        if span.as_in_2 { gap(to_start.min(to_zero)) } else { gap(to_start).min(to_zero) };
    (sampled + to_start + gap(to_end)) / sampled
}

/// `irate` and `idelta`: of the last two samples, whatever they are.
pub(crate) fn between_last_two(window: &Window<'_>, is_rate: bool) -> Option<Sample> {
    let (floats, histograms) = window.latest(2);
    match (floats, histograms) {
        ([(before_ms, before), (last_ms, last)], []) => {
            let change = if is_rate && last < before { *last } else { last - before };
            let seconds = (last_ms - before_ms) as f64 / 1000.0;
            Some(Sample::Float(if is_rate { change / seconds } else { change }))
        }
        ([], [(before_ms, before), (last_ms, last)]) => {
            let kind = if is_rate { "counter" } else { "gauge" };
            if [before, last].iter().any(|one| one.is_gauge() == is_rate) {
                window.warn(&format!("this native histogram metric is not a {kind}:"));
            }
            let mut change = if is_rate && last.is_reset_of(before) {
                Distribution::clone(last)
            } else {
                window.difference(last, before)?
            };
            if is_rate {
                change.divide((last_ms - before_ms) as f64 / 1000.0);
            }
            Some(histogram(change))
        }
        ([_], [_]) => {
            window.warn("encountered a mix of histograms and floats for metric name");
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
    let (slope, now) = regression(window.floats, window.time_ms)?;
    Some(Sample::Float(slope * window.parameters[0] + now))
}

/// The straight line through samples by least squares: its slope by the second, and where it is at `at_ms`.
fn regression(samples: &[(i64, f64)], at_ms: i64) -> Option<(f64, f64)> {
    if samples.len() < 2 {
        return None;
    }
    let first = samples[0].1;
    if samples[1..].iter().all(|(_, value)| *value == first) {
        // Exactly, whatever rounding would make of it.
        let of = if first.is_infinite() { (f64::NAN, f64::NAN) } else { (0.0, first) };
        return Some(of);
    }
    if samples.iter().any(|(_, value)| !value.is_finite()) {
        return Some((f64::NAN, f64::NAN));
    }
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
