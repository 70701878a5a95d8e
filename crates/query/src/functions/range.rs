//! Evaluates functions of range vectors by sliding a window over each series. [`from_name`] is the
//! table of these functions.

use super::label::absent_result;
use super::rate::{Change, EndsFunction};
use super::window::{Span, Window};
use super::{boundary, over_time, rate};
use crate::annotations::{Annotator, MIXED_SAMPLES};
use crate::ast::{Boundary, Node, Position};
use crate::current::set_counts_from_zero;
use crate::distribution::Distribution;
use crate::error::{QueryError, Result};
use crate::eval::Evaluator;
use crate::labels::Labels;
use crate::select::{RangeVector, sort_by_labels};
use crate::source::{Content, Series, is_stale};
use crate::value::{Point, Points, Sample, StepSeries, merge_duplicates};
use std::ops::Range;
use std::sync::Arc;

/// A function of one window of a series.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RangeFunction {
    pub(crate) eval_window: fn(&Window<'_>) -> Option<Sample>,
    /// A faster implementation, for functions that only need the window's
    /// [`Ends`](crate::source::Ends): its first and last sample, sample count and resets.
    pub(crate) eval_ends: Option<EndsFunction>,
    kind: Kind,
    /// Whether the result keeps the metric name.
    pub(crate) keeps_name: bool,
    /// Whether the function measures a counter's increase, so that the counter's initial zero
    /// counts as a sample.
    pub(crate) counts_from_zero: bool,
    /// Validates the function's scalar arguments. It is only called for windows that have floats.
    pub(crate) check_parameters: fn([f64; 2]) -> Result<()>,
}

/// Determines which samples and modifiers a function accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// Ignores histograms.
    Floats,
    /// Accepts any mix of floats and histograms.
    AnyType,
    /// Has no result for a window that mixes floats and histograms.
    SingleType,
    /// Like `AnyType`, but also supports `anchored`.
    Transitions,
    /// Like `SingleType`, but also supports `anchored` and `smoothed`.
    Change(Change),
}

/// Looks up a range function by name.
pub(crate) fn from_name(name: &str) -> Option<RangeFunction> {
    let new = |kind, eval_window| RangeFunction {
        eval_window,
        eval_ends: None,
        kind,
        keeps_name: matches!(name, "first_over_time" | "last_over_time"),
        counts_from_zero: matches!(name, "rate" | "increase" | "irate"),
        check_parameters: |_| Ok(()),
    };
    let floats = |eval_window| new(Kind::Floats, eval_window);
    let with_ends = |eval_window, eval_ends| RangeFunction {
        eval_ends: Some(eval_ends),
        ..new(Kind::AnyType, eval_window)
    };
    let change = |change, eval_window, eval_ends| RangeFunction {
        kind: Kind::Change(change),
        ..with_ends(eval_window, eval_ends)
    };

    Some(match name {
        "avg_over_time" => new(Kind::SingleType, over_time::avg),
        "changes" => new(Kind::Transitions, over_time::changes),
        "count_over_time" => with_ends(over_time::count, |ends, _| Some(ends.samples as f64)),
        "delta" => change(Change::Delta, rate::delta, rate::DELTA),
        "deriv" => floats(rate::deriv),
        "first_over_time" => {
            with_ends(|w| Some(over_time::first(w)?.1), |ends, _| Some(ends.first.1))
        }
        "holt_winters" | "double_exponential_smoothing" => RangeFunction {
            check_parameters: over_time::check_factors,
            ..floats(over_time::holt_winters)
        },
        "idelta" => new(Kind::AnyType, |window| rate::between_last_two(window, Change::Delta)),
        "increase" => change(Change::Increase, rate::increase, rate::INCREASE),
        "integral" => floats(over_time::integral),
        "irate" => new(Kind::AnyType, |window| rate::between_last_two(window, Change::Rate)),
        "last_over_time" => with_ends(|w| Some(over_time::last(w)?.1), |ends, _| Some(ends.last.1)),
        "mad_over_time" => floats(over_time::median_deviation),
        "max_over_time" => floats(|window| over_time::extreme(window, |value, max| value > max)),
        "min_over_time" => floats(|window| over_time::extreme(window, |value, min| value < min)),
        "predict_linear" => floats(rate::predict_linear),
        "present_over_time" => {
            with_ends(|w| over_time::count(w).map(|_| Sample::Float(1.0)), |_, _| Some(1.0))
        }
        "quantile_over_time" => floats(over_time::quantile),
        "rate" => change(Change::Rate, rate::rate, rate::RATE),
        "resets" => new(Kind::Transitions, over_time::resets),
        "stddev_over_time" => floats(|w| over_time::variance(w).map(f64::sqrt).map(Sample::Float)),
        "stdvar_over_time" => floats(|window| over_time::variance(window).map(Sample::Float)),
        "sum_over_time" => new(Kind::SingleType, over_time::sum),
        "ts_of_first_over_time" => with_ends(
            |window| over_time::time_of(over_time::first(window)),
            |ends, _| Some(ends.first.0 as f64 / 1000.0),
        ),
        "ts_of_last_over_time" => with_ends(
            |window| over_time::time_of(over_time::last(window)),
            |ends, _| Some(ends.last.0 as f64 / 1000.0),
        ),
        "ts_of_max_over_time" => {
            floats(|w| over_time::time_of_extreme(w, |value, max| value >= max))
        }
        "ts_of_min_over_time" => {
            floats(|w| over_time::time_of_extreme(w, |value, min| value <= min))
        }
        _ => return None,
    })
}

/// Fails if the function does not support the `anchored` or `smoothed` modifier.
pub(super) fn check_boundary_modifier(name: &str, boundary: Boundary) -> Result<()> {
    let supported_functions = match (boundary, from_name(name).map(|function| function.kind)) {
        (Boundary::Samples, _) | (_, Some(Kind::Change(_))) => return Ok(()),
        (Boundary::Anchored, Some(Kind::Transitions)) => return Ok(()),
        (Boundary::Anchored, _) => "changes, delta, increase, rate, resets",
        (Boundary::Smoothed, _) => "delta, increase, rate",
    };
    let reason = format!(
        "{} modifier can only be used with: {supported_functions} - not with {name}",
        boundary.name()
    );
    Err(QueryError::invalid(reason))
}

impl RangeFunction {
    /// Returns the factor by which `rate` or `increase` multiplies a counter's increase, or `None`
    /// for other functions.
    pub(crate) fn counter_scale(&self, span: Span) -> Option<f64> {
        match self.kind {
            Kind::Change(change) if change.is_counter() => Some(change.scale(span)),
            _ => None,
        }
    }

    /// Returns `true` for `rate` and `increase`, which must correct for every counter reset in the
    /// window.
    pub(crate) fn is_rate_or_increase(&self) -> bool {
        matches!(self.kind, Kind::Change(change) if change.is_counter())
    }

    /// Evaluates the function for one window, and adds any annotations.
    fn evaluate(&self, window: &Window<'_>, boundary: Boundary) -> Option<Sample> {
        let is_mixed = !window.floats.is_empty() && !window.histograms.is_empty();
        if is_mixed && matches!(self.kind, Kind::SingleType | Kind::Change(_)) {
            window.warn(MIXED_SAMPLES);
            return None;
        }
        if is_mixed && self.kind == Kind::Floats {
            let message = "ignored histograms in a range containing both floats and histograms";
            window.annotator.inform_about(window.series.labels(), message);
        }
        match self.kind {
            _ if boundary == Boundary::Samples => (self.eval_window)(window),
            Kind::Change(change) => boundary::eval_change(window, boundary, change),
            // The parser has rejected the modifier for all other kinds except `Transitions`.
            _ => (self.eval_window)(&boundary::anchored(window)?),
        }
    }

    /// Adds an annotation if a counter function is applied to a metric that is not named like a
    /// counter.
    fn inform_if_not_counter(&self, annotator: Annotator<'_>, labels: &Labels) {
        let name = labels.metric().unwrap_or_default();
        let is_counter =
            ["_total", "_sum", "_count", "_bucket"].iter().any(|suffix| name.ends_with(suffix))
                || matches!(labels.get("__type__"), Some("counter" | "histogram"));
        if self.is_rate_or_increase() && !is_counter && !name.is_empty() {
            let message = "metric might not be a counter, name does not end in";
            annotator.inform(format_args!("{message} _total/_sum/_count/_bucket: {name:?}"));
        }
    }

    /// Returns the output labels for an input series.
    fn output_labels(&self, mut labels: Labels) -> Labels {
        if !self.keeps_name {
            labels.drop_name();
        }
        labels
    }
}

/// Evaluates the call of a range function that is at `position` in the query.
pub(crate) fn call(
    evaluator: &mut Evaluator<'_>,
    function: RangeFunction,
    args: &[Node],
    position: Position,
) -> Result<Vec<StepSeries>> {
    // If this call is the argument of `histogram_quantile`, only these quantiles of its histograms
    // are needed. Each histogram is then reduced to one bucket below, to save memory.
    let quantiles = evaluator.quantiles.take();
    let is_range =
        |arg: &&Node| matches!(arg.unwrap_parens(), Node::Matrix(..) | Node::Subquery(_));
    let Some(matrix) = args.iter().find(is_range) else {
        return Err(QueryError::invalid("expected a range vector"));
    };
    let scalar_args = args.iter().filter(|arg| !is_range(arg));
    let parameters = scalar_args.map(|arg| evaluator.scalar(arg)).collect::<Result<Vec<_>>>()?;
    let annotator = evaluator.annotator(matrix.position().or(Some(position)));

    // The source may add a counter's initial zero to a range selector, but not to the selectors
    // inside a subquery.
    let counts_from_zero =
        function.counts_from_zero && matches!(matrix.unwrap_parens(), Node::Matrix(..));
    let scope_guard = set_counts_from_zero(counts_from_zero);
    if let Some(vector) = eval_from_ends(evaluator, function, matrix, annotator)? {
        return Ok(vector);
    }
    let range_vector = evaluator.range_vector(matrix)?;
    let steps = evaluator.steps;
    drop(scope_guard);

    // `rate` and `increase` do not load individual histograms, because the source computes their
    // increase.
    let needs_histograms = function.kind != Kind::Floats && !function.is_rate_or_increase();
    let mut sliding = SlidingWindow::new(&range_vector, annotator);
    let vector = evaluator.map_series(&range_vector.series, |evaluator, series| {
        sliding.load(evaluator, &**series, needs_histograms)?;
        let mut points = Points::new();
        for (step, time) in steps.times().enumerate() {
            // An omitted parameter is NaN.
            let parameter =
                |index| parameters.get(index).map_or(f64::NAN, |by_step: &Vec<_>| by_step[step]);
            let parameters = [0, 1].map(parameter);
            let window = sliding.window(&**series, time, parameters);
            evaluator.count_work(window.floats.len() + window.histograms.len())?;
            if !window.floats.is_empty() {
                (function.check_parameters)(parameters)?;
            }
            if let Some(mut value) = function.evaluate(&window, range_vector.boundary) {
                if let (Some(quantiles), Sample::Histogram(histogram)) = (&quantiles, &mut value)
                    && let Some(reduced) =
                        histogram.reduce_to_quantile(quantiles[step], window.span.is_prometheus_2)
                {
                    *histogram = Arc::new(reduced);
                }
                evaluator.request.charge(value.bytes())?;
                evaluator.push_point(&mut points, step, value)?;
            }
        }
        if evaluator.annotations.is_collecting() {
            if points.iter().any(|point| point.value.as_float().is_some()) {
                function.inform_if_not_counter(annotator, series.labels());
            }
            if points.is_empty() && matches!(function.kind, Kind::Change(_) | Kind::Transitions) {
                sliding.warn_if_range_too_short();
            }
        }
        Ok(StepSeries { labels: function.output_labels(series.labels().clone()), points })
    })?;
    merge_duplicates(vector)
}

/// Evaluates a call at a single step from [`Source::ends`](crate::source::Source::ends), without
/// reading every sample. Returns `None` if there are several steps, or if the function, the
/// selector or the source does not support this.
fn eval_from_ends(
    evaluator: &mut Evaluator<'_>,
    function: RangeFunction,
    matrix: &Node,
    annotator: Annotator<'_>,
) -> Result<Option<Vec<StepSeries>>> {
    if evaluator.steps.count != 1 {
        return Ok(None);
    }
    let Some(eval_ends) = function.eval_ends else { return Ok(None) };
    let Node::Matrix(selector, range_ms) = matrix.unwrap_parens() else { return Ok(None) };
    let Some(span) = evaluator.plain_selector_span(selector, *range_ms) else { return Ok(None) };
    let summaries = evaluator.source.ends(&selector.matchers, span.oldest_ms(), span.to_ms)?;
    let Some(mut summaries) = summaries else { return Ok(None) };
    // Correcting for counter resets requires `lost`, which a source may not know.
    if function.is_rate_or_increase() && summaries.iter().any(|(_, ends)| ends.lost.is_none()) {
        return Ok(None);
    }

    // If the series are strictly ascending and all have the same metric name, dropping that name
    // cannot create duplicates.
    let stays_distinct = summaries.is_sorted_by(|(a, _), (b, _)| a.has_same_metadata(b) && a < b);
    if !stays_distinct {
        sort_by_labels(&mut summaries, |(labels, _)| labels);
    }
    let mut vector = Vec::with_capacity(summaries.len());
    for (labels, ends) in summaries {
        evaluator.count_samples(ends.samples as usize)?;
        if let Some(value) = eval_ends(&ends, span) {
            if evaluator.annotations.is_collecting() {
                function.inform_if_not_counter(annotator, &labels);
            }
            let points = Points::from_buf([Point::float(0, value)]);
            let series = StepSeries { labels: function.output_labels(labels), points };
            evaluator.push_series(&mut vector, series)?;
        }
    }
    Ok(Some(if stays_distinct { vector } else { merge_duplicates(vector)? }))
}

/// Evaluates `absent_over_time`.
pub(crate) fn absent_over_time(
    evaluator: &mut Evaluator<'_>,
    args: &[Node],
) -> Result<Vec<StepSeries>> {
    let range_vector = evaluator.range_vector(&args[0])?;
    let steps = evaluator.steps;
    let mut present = vec![false; steps.count];
    let mut sliding = SlidingWindow::new(&range_vector, evaluator.annotator(None));
    for series in &range_vector.series {
        let bytes_before = evaluator.request.bytes();
        sliding.load(evaluator, &**series, /* needs_histograms */ true)?;
        evaluator.count_work(steps.count)?;
        for (step, time) in steps.times().enumerate() {
            let window = sliding.window(&**series, time, [f64::NAN; 2]);
            present[step] |= !window.floats.is_empty() || !window.histograms.is_empty();
        }
        evaluator.request.set_bytes_since(bytes_before, 0)?;
    }
    Ok(absent_result(&args[0], &present))
}

/// The samples of one series for all steps, and the position of the current window in them.
struct SlidingWindow<'a> {
    range_vector: &'a RangeVector,
    annotator: Annotator<'a>,
    floats: Vec<(i64, f64)>,
    histograms: Vec<(i64, Arc<Distribution>)>,
    /// The part of `floats` that is in the window.
    float_range: Range<usize>,
    /// The part of `histograms` that is in the window.
    histogram_range: Range<usize>,
}

impl<'a> SlidingWindow<'a> {
    fn new(range_vector: &'a RangeVector, annotator: Annotator<'a>) -> Self {
        SlidingWindow {
            range_vector,
            annotator,
            floats: Vec::new(),
            histograms: Vec::new(),
            float_range: 0..0,
            histogram_range: 0..0,
        }
    }

    /// Reads the samples of `series` for all steps, and moves the window back to the start.
    fn load(
        &mut self,
        evaluator: &mut Evaluator<'_>,
        series: &dyn Series,
        needs_histograms: bool,
    ) -> Result<()> {
        let (from, to) = self.range_vector.extent(&evaluator.steps);
        self.floats.clear();
        self.histograms.clear();
        self.float_range = 0..0;
        self.histogram_range = 0..0;

        let bytes_before = evaluator.request.bytes();
        let content = series.content();
        if content != Content::Histograms {
            series.floats(from, to, &mut self.floats);
        }

        // Always read the histograms of a mixed series, so that an annotation can report that they
        // were ignored. A window with a margin (`anchored` or `smoothed`) also needs the individual
        // histograms.
        let needs_each_histogram = needs_histograms || self.range_vector.margin.before_ms > 0;
        if content == Content::Mixed || (content == Content::Histograms && needs_each_histogram) {
            series.histograms(from, to, &mut self.histograms);
        }
        evaluator.count_loaded(bytes_before, &self.floats, &self.histograms)?;
        self.floats.retain(|(_, value)| !is_stale(*value));
        Ok(())
    }

    /// Moves the window forward to the evaluation time `time_ms`, and returns it.
    fn window<'w>(
        &'w mut self,
        series: &'w dyn Series,
        time_ms: i64,
        parameters: [f64; 2],
    ) -> Window<'w> {
        let span = self.range_vector.span(time_ms);
        let (from, to) = self.range_vector.with_margins(span);
        let floats = advance(&self.floats, &mut self.float_range, from, to);
        let histograms = advance(&self.histograms, &mut self.histogram_range, from, to);
        Window { floats, histograms, series, span, time_ms, parameters, annotator: self.annotator }
    }

    /// Warns if the range is no longer than the average interval between the loaded samples. Such a
    /// window rarely has the two samples that the function needs.
    fn warn_if_range_too_short(&self) {
        let [(first, _), _, .., (last, _)] = self.floats[..] else { return };
        let interval = (last - first) / (self.floats.len() as i64 - 1);
        if interval >= self.range_vector.range_ms {
            let [range, interval, suggested] = [self.range_vector.range_ms, interval, 3 * interval]
                .map(|ms| crate::duration::canonical(ms.unsigned_abs()));
            self.annotator.collector.warn(|| {
                self.annotator.with_position(format_args!(
                    "the range [{range}] is too short: the function needs two samples, and they \
                     are {interval} apart; use [{suggested}]"
                ))
            });
        }
    }
}

/// Moves `range` forward to the samples in `from..=to`, and returns them.
/// Windows must be visited in ascending time order.
fn advance<'a, T>(
    samples: &'a [(i64, T)],
    range: &mut Range<usize>,
    from: i64,
    to: i64,
) -> &'a [(i64, T)] {
    range.end += samples[range.end..].iter().take_while(|(time, _)| *time <= to).count();
    range.start += samples[range.clone()].iter().take_while(|(time, _)| *time < from).count();
    &samples[range.clone()]
}
