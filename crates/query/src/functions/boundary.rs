//! The `anchored` and `smoothed` modifiers. They take the values at a window's boundaries from the
//! surrounding samples, instead of extrapolating from the samples inside the window.
//!
//! `anchored` uses the last sample at or before a boundary. `smoothed` interpolates between the
//! samples on either side of the boundary.

use super::rate::{Change, gauge_sample};
use super::window::{Span, Window};
use crate::annotations::MIXED_SAMPLES;
use crate::ast::{Boundary, Selector};
use crate::distribution::Distribution;
use crate::eval::Evaluator;
use crate::labels::Labels;
use crate::value::{Floats, Histograms, Points, Sample, Steps};
use std::sync::Arc;

/// The arithmetic that floats and histograms have in common.
trait SampleValue: Clone {
    /// Adds `other` multiplied by `factor`.
    fn add(&mut self, other: &Self, factor: f64);
    fn scale(&mut self, factor: f64);
    /// Returns `true` if a counter was reset between `earlier` and `self`.
    fn is_reset_of(&self, earlier: &Self) -> bool;
}

impl SampleValue for f64 {
    fn add(&mut self, other: &f64, factor: f64) {
        *self += factor * other;
    }

    fn scale(&mut self, factor: f64) {
        *self *= factor;
    }

    fn is_reset_of(&self, earlier: &f64) -> bool {
        self < earlier
    }
}

impl SampleValue for Arc<Distribution> {
    fn add(&mut self, other: &Self, factor: f64) {
        Arc::make_mut(self).merge(other, factor);
    }

    fn scale(&mut self, factor: f64) {
        Arc::make_mut(self).scale(factor);
    }

    fn is_reset_of(&self, earlier: &Self) -> bool {
        Distribution::is_reset_of(self, earlier)
    }
}

/// Returns the value at `time_ms`, interpolated linearly between two samples. If a counter was
/// reset between the samples, the earlier value is taken to be zero.
fn interpolate<V: SampleValue>(
    before: &(i64, V),
    after: &(i64, V),
    time_ms: i64,
    is_counter: bool,
) -> V {
    let fraction = (time_ms - before.0) as f64 / (after.0 - before.0) as f64;
    let mut value = after.1.clone();
    value.scale(fraction);
    if !(is_counter && after.1.is_reset_of(&before.1)) {
        value.add(&before.1, 1.0 - fraction);
    }
    value
}

/// Returns the change from the window's start to its end, corrected for resets if `is_counter` is
/// set. `samples` includes the samples just outside the window.
fn change<V: SampleValue>(
    samples: &[(i64, V)],
    span: Span,
    is_smoothed: bool,
    is_counter: bool,
) -> Option<V> {
    let Span { from_ms, to_ms, .. } = span;
    let max_index = samples.len().checked_sub(1)?;
    // `first` and `last` are the indices of the outermost samples that affect the result.
    let last = if is_smoothed {
        samples[..max_index].partition_point(|(time, _)| *time < to_ms)
    } else {
        max_index
    };
    let first =
        samples[..max_index].partition_point(|(time, _)| *time <= from_ms).saturating_sub(1);
    if samples[last].0 <= from_ms || (is_smoothed && samples[first].0 > to_ms) {
        return None;
    }

    // Returns the value at a boundary. `previous` is the index of the last sample up to that
    // boundary, or of the first sample if there is no earlier one.
    let value_at = |time_ms: i64, previous: usize| match samples.get(previous + 1) {
        Some(after) if is_smoothed && samples[previous].0 < time_ms => {
            interpolate(&samples[previous], after, time_ms, is_counter)
        }
        _ => samples[previous].1.clone(),
    };
    let start = value_at(from_ms, first);
    let end_index = if samples[last].0 <= to_ms { last } else { last.saturating_sub(1) };
    let end = if samples[end_index].0 >= to_ms {
        samples[end_index].1.clone()
    } else {
        value_at(to_ms, end_index)
    };

    let mut result = end.clone();
    result.add(&start, -1.0);
    if is_counter {
        // A counter restarts at zero, so add back its value before each reset.
        let within =
            samples[first..=last].iter().filter(|(time, _)| from_ms < *time && *time < to_ms);
        let mut previous = &start;
        for current in within.map(|(_, value)| value).chain([&end]) {
            if current.is_reset_of(previous) {
                result.add(previous, 1.0);
            }
            previous = current;
        }
    }
    Some(result)
}

/// Evaluates `rate`, `increase` or `delta` for an `anchored` or `smoothed` selector.
pub(super) fn eval_change(window: &Window<'_>, boundary: Boundary, kind: Change) -> Option<Sample> {
    let is_smoothed = boundary == Boundary::Smoothed;
    let is_counter = kind.is_counter();
    let scale = kind.scale(window.span);
    if window.histograms.is_empty() {
        let change = change(window.floats, window.span, is_smoothed, is_counter)?;
        return Some(Sample::Float(change * scale));
    }
    window.warn_if_wrong_kind(window.histograms, is_counter);
    if !layouts_are_compatible(window.histograms) {
        window.annotator.warn_incompatible(window.series.labels());
        return None;
    }
    let change = change(window.histograms, window.span, is_smoothed, is_counter)?;
    let mut change = Distribution::clone(&change);
    change.scale(scale);
    Some(gauge_sample(change))
}

/// Drops the samples before the window's range, except for the last of them, which may be a float
/// or a histogram. Returns `None` if the range itself has no sample.
pub(super) fn anchored<'a>(window: &Window<'a>) -> Option<Window<'a>> {
    let from = window.span.from_ms;
    let first_float = window.floats.partition_point(|(time, _)| *time <= from);
    let first_histogram = window.histograms.partition_point(|(time, _)| *time <= from);
    if first_float == window.floats.len() && first_histogram == window.histograms.len() {
        return None;
    }
    let float_time = first_float.checked_sub(1).map(|index| window.floats[index].0);
    let histogram_time = first_histogram.checked_sub(1).map(|index| window.histograms[index].0);
    let keeps_float = float_time.is_some() && float_time >= histogram_time;
    let keeps_histogram = !keeps_float && histogram_time.is_some();
    Some(Window {
        floats: &window.floats[first_float - usize::from(keeps_float)..],
        histograms: &window.histograms[first_histogram - usize::from(keeps_histogram)..],
        ..*window
    })
}

/// Returns `true` if all histograms have the same kind of layout, so that they can be added.
fn layouts_are_compatible(histograms: &Histograms) -> bool {
    histograms.windows(2).all(|pair| pair[0].1.has_compatible_layout(&pair[1].1))
}

/// Returns the last sample before `time_ms` and the sample that follows it, if both exist.
fn neighbors<V>(samples: &[(i64, V)], time_ms: i64) -> Option<&[(i64, V)]> {
    let next = samples.partition_point(|(time, _)| *time < time_ms);
    samples.get(next.checked_sub(1)?..=next)
}

impl Evaluator<'_> {
    /// Applies `smoothed` to an instant selector: interpolates each point towards the next sample,
    /// if there is one.
    pub(crate) fn smooth_points(
        &self,
        selector: &Selector,
        labels: &Labels,
        steps: &Steps,
        floats: &Floats,
        histograms: &Histograms,
        mut points: Points,
    ) -> Points {
        let annotator = self.annotator(Some(selector.position));
        if !floats.is_empty() && !histograms.is_empty() && !points.is_empty() {
            annotator.warn_about(labels, MIXED_SAMPLES);
            return Points::new();
        }
        points.retain_mut(|point| {
            let time_ms =
                steps.time(point.step as usize).saturating_sub(selector.time_modifiers.offset_ms);
            if let Some([before, after]) = neighbors(floats, time_ms) {
                point.value =
                    Sample::Float(interpolate(before, after, time_ms, /* is_counter */ false));
            } else if let Some(pair @ [before, after]) = neighbors(histograms, time_ms) {
                if !layouts_are_compatible(pair) {
                    annotator.warn_incompatible(labels);
                    return false;
                }
                point.value =
                    Sample::Histogram(interpolate(before, after, time_ms, !after.1.is_gauge()));
            }
            true
        });
        points
    }
}
