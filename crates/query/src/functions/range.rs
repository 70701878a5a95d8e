//! Functions over windows of samples: [`named`] has a row for each; and how windows slide over a series.

use super::super::current::Scope;
use super::super::distribution::Distribution;
use super::super::error::{QueryError, Result};
use super::super::eval::Evaluation;
use super::super::labels::Labels;
use super::super::notes::Notebook;
use super::super::plan::{Ends as AtEnds, Node};
use super::super::select::{Windows, by_labels};
use super::super::source::{Content, Series, is_stale};
use super::super::value::{Line, Point, Points, Sample, assemble};
use super::label::missing;
use super::rate::OfEnds;
use super::window::{Span, Window};
use super::{ends, over_time, rate};
use std::sync::Arc;

/// A function of one window of a series.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RangeFunction {
    of_window: fn(&Window<'_>) -> Option<Sample>,
    /// The same, if it needs no more of a window's numbers than [`Ends`](super::super::source::Ends).
    of_ends: Option<OfEnds>,
    histograms: Histograms,
    /// It is of numbers or of histograms, and not of both in one window.
    is_of_one_kind: bool,
    keeps_name: bool,
    /// It measures how much a counter rose, so the zero from which the counter started is a sample.
    from_zero: bool,
    /// What it is of, where a selector says what stands at its ends.
    of_change: Option<Change>,
    /// Refuses parameters; called where a window has numbers.
    check: fn([f64; 2]) -> Result<()>,
}

#[derive(Clone, Copy, Debug)]
enum Change {
    Total {
        is_counter: bool,
        is_rate: bool,
    },
    /// The steps from sample to sample.
    Steps,
}

/// What a function needs of a window's histograms.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Histograms {
    None,
    /// By how much they rise: it is a function of counters.
    Increase,
    Each,
}

pub(crate) fn named(name: &str) -> Option<RangeFunction> {
    let floats = |of_window| RangeFunction {
        of_window,
        of_ends: None,
        histograms: Histograms::None,
        is_of_one_kind: false,
        keeps_name: false,
        from_zero: false,
        of_change: None,
        check: |_| Ok(()),
    };
    let all = |of_window| RangeFunction { histograms: Histograms::Each, ..floats(of_window) };
    let one_kind = |of_window| RangeFunction { is_of_one_kind: true, ..all(of_window) };
    let steps = |of_window| RangeFunction { of_change: Some(Change::Steps), ..all(of_window) };
    let total = |is_counter, is_rate, function| {
        let of_change = Some(Change::Total { is_counter, is_rate });
        RangeFunction { of_change, is_of_one_kind: true, ..function }
    };
    let ends = |of_window, of_ends| RangeFunction { of_ends: Some(of_ends), ..all(of_window) };
    let counter = |of_window, of_ends| RangeFunction {
        histograms: Histograms::Increase,
        from_zero: true,
        ..ends(of_window, of_ends)
    };
    let value = |of_window, of_ends| RangeFunction { keeps_name: true, ..ends(of_window, of_ends) };
    Some(match name {
        "avg_over_time" => one_kind(over_time::avg),
        "changes" => steps(over_time::changes),
        "count_over_time" => ends(over_time::count, |ends, _| Some(ends.samples as f64)),
        "delta" => total(false, false, ends(rate::delta, rate::DELTA)),
        "deriv" => floats(rate::deriv),
        "first_over_time" => value(|w| Some(over_time::first(w)?.1), |ends, _| Some(ends.first.1)),
        "holt_winters" | "double_exponential_smoothing" => {
            RangeFunction { check: over_time::check_factors, ..floats(over_time::smoothed) }
        }
        "idelta" => all(|window| rate::between_last_two(window, false)),
        "increase" => total(true, false, counter(rate::increase, rate::INCREASE)),
        "integral" => floats(over_time::integral),
        "irate" => {
            RangeFunction { from_zero: true, ..all(|window| rate::between_last_two(window, true)) }
        }
        "last_over_time" => value(|w| Some(over_time::last(w)?.1), |ends, _| Some(ends.last.1)),
        "mad_over_time" => floats(over_time::median_deviation),
        "max_over_time" => floats(|window| over_time::extreme(window, |value, most| value > most)),
        "min_over_time" => {
            floats(|window| over_time::extreme(window, |value, least| value < least))
        }
        "predict_linear" => floats(rate::predict_linear),
        "present_over_time" => {
            ends(|w| over_time::count(w).map(|_| Sample::Float(1.0)), |_, _| Some(1.0))
        }
        "quantile_over_time" => floats(over_time::quantile),
        "rate" => total(true, true, counter(rate::rate, rate::RATE)),
        "resets" => steps(over_time::resets),
        "stddev_over_time" => floats(|w| over_time::variance(w).map(f64::sqrt).map(Sample::Float)),
        "stdvar_over_time" => floats(|window| over_time::variance(window).map(Sample::Float)),
        "sum_over_time" => one_kind(over_time::sum),
        "ts_of_first_over_time" => ends(
            |window| over_time::time_of(over_time::first(window)),
            |ends, _| Some(ends.first.0 as f64 / 1000.0),
        ),
        "ts_of_last_over_time" => ends(
            |window| over_time::time_of(over_time::last(window)),
            |ends, _| Some(ends.last.0 as f64 / 1000.0),
        ),
        "ts_of_max_over_time" => {
            floats(|w| over_time::time_of_extreme(w, |value, most| value >= most))
        }
        "ts_of_min_over_time" => {
            floats(|w| over_time::time_of_extreme(w, |value, least| value <= least))
        }
        _ => return None,
    })
}

/// Refuses a selector with `anchored` or `smoothed` for a function that has no use for it.
pub(super) fn check_ends(name: &str, ends: AtEnds) -> Result<()> {
    let of_change = named(name).and_then(|function| function.of_change);
    let (fits, others) = match ends {
        AtEnds::Samples => return Ok(()),
        AtEnds::Anchored => (of_change.is_some(), "changes, delta, increase, rate, resets"),
        AtEnds::Smoothed => {
            (matches!(of_change, Some(Change::Total { .. })), "delta, increase, rate")
        }
    };
    if fits {
        return Ok(());
    }
    let reason =
        format!("{} modifier can only be used with: {others} - not with {name}", ends.name());
    Err(QueryError::invalid(reason))
}

impl RangeFunction {
    /// Its value, and what is to be said of it.
    fn value(&self, window: &Window<'_>, ends: AtEnds) -> Option<Sample> {
        let is_mixed = !window.floats.is_empty() && !window.histograms.is_empty();
        if is_mixed && self.is_of_one_kind {
            window.warn("encountered a mix of histograms and floats for metric name");
            return None;
        }
        if is_mixed && self.histograms == Histograms::None {
            window.inform(
                "ignored histograms in a range containing both floats and histograms for metric name",
            );
        }
        match self.of_change.filter(|_| ends != AtEnds::Samples) {
            Some(Change::Total { is_counter, is_rate }) => {
                ends::changed(window, ends, is_counter, is_rate)
            }
            Some(Change::Steps) => (self.of_window)(&ends::anchored(window)?),
            None => (self.of_window)(window),
        }
    }

    /// Says of a counter's function that a metric is probably none.
    fn check_name(&self, notes: &Notebook, labels: &Labels, place: &str) {
        let name = labels.metric().unwrap_or_default();
        let is_counter =
            ["_total", "_sum", "_count", "_bucket"].iter().any(|end| name.ends_with(end))
                || matches!(labels.get("__type__"), Some("counter" | "histogram"));
        if self.histograms == Histograms::Increase && !is_counter && !name.is_empty() {
            notes.inform(|| {
                format!(
                    "PromQL info: metric might not be a counter, name does not end in _total/_sum/_count/_bucket: {name:?}{place}"
                )
            });
        }
    }

    /// The labels of what it makes of a series.
    fn labels(&self, mut of: Labels) -> Labels {
        if !self.keeps_name {
            of.drop_name();
        }
        of
    }
}

pub(crate) fn call(
    evaluation: &mut Evaluation<'_>,
    function: RangeFunction,
    args: &[Node],
    at: u32,
) -> Result<Vec<Line>> {
    let quantiles = evaluation.quantiles.take();
    let is_range = |arg: &&Node| matches!(arg.bare(), Node::Matrix(..) | Node::Subquery(_));
    let Some(matrix) = args.iter().find(is_range) else {
        return Err(QueryError::invalid("expected a range vector"));
    };
    let others = args.iter().filter(|arg| !is_range(arg));
    let parameters = others.map(|arg| evaluation.scalar(arg)).collect::<Result<Vec<_>>>()?;
    let place = evaluation.place(matrix.at().or(Some(at)));
    let from_zero = function.from_zero && matches!(matrix.bare(), Node::Matrix(..));
    let selecting = Scope { from_zero, ..Scope::current() }.enter();
    if let Some(lines) = at_once(evaluation, function, matrix, &place)? {
        return Ok(lines);
    }
    let ends = match matrix.bare() {
        Node::Matrix(selector, _) => selector.ends,
        _ => AtEnds::Samples,
    };
    let (windows, steps) = (evaluation.windows(matrix)?, evaluation.steps);
    drop(selecting);
    let mut slide = Slide::default();
    let lines = evaluation.collect(&windows.series, |evaluation, series| {
        slide.load(evaluation, &windows, &**series, function.histograms)?;
        let mut points = Points::new();
        for (step, time) in steps.times().enumerate() {
            let parameter =
                |index| parameters.get(index).map_or(f64::NAN, |all: &Vec<_>| all[step]);
            let parameters = [0, 1].map(parameter);
            let window = slide.window(evaluation, &windows, &**series, time, (parameters, &place));
            evaluation.worked(window.floats.len() + window.histograms.len())?;
            if !window.floats.is_empty() {
                (function.check)(parameters)?;
            }
            if let Some(mut value) = function.value(&window, ends) {
                if let (Some(quantiles), Sample::Histogram(histogram)) = (&quantiles, &mut value)
                    && let Some(small) =
                        histogram.only_quantile(quantiles[step], window.span.as_in_2)
                {
                    *histogram = Arc::new(small);
                }
                evaluation.request.take(value.bytes())?;
                evaluation.push(&mut points, step, value)?;
            }
        }
        if evaluation.notes.is_open() {
            if points.iter().any(|point| point.value.as_float().is_some()) {
                function.check_name(evaluation.notes, series.labels(), &place);
            }
            slide.check_distance(
                evaluation.notes,
                &windows,
                function.of_change.is_some(),
                &points,
                &place,
            );
        }
        Ok(Line { labels: function.labels(series.labels().clone()), points })
    })?;
    assemble(lines)
}

/// Evaluates at one moment from [`Source::ends`](super::super::source::Source::ends), where function and source can.
fn at_once(
    evaluation: &mut Evaluation<'_>,
    function: RangeFunction,
    matrix: &Node,
    place: &str,
) -> Result<Option<Vec<Line>>> {
    let steps = evaluation.steps;
    let (Node::Matrix(selector, range_ms), 1, Some(of_ends)) =
        (matrix.bare(), steps.count, function.of_ends)
    else {
        return Ok(None);
    };
    if selector.ends != AtEnds::Samples || !selector.others.is_empty() {
        return Ok(None);
    }
    let time = evaluation.fixed(&selector.shift).unwrap_or(steps.start_ms);
    let to_ms = time.saturating_sub(selector.shift.offset_ms);
    let as_in_2 = !evaluation.settings.left_open;
    let span = Span { from_ms: to_ms.saturating_sub(*range_ms), to_ms, as_in_2 };
    let oldest = evaluation.settings.oldest(to_ms, *range_ms);
    let Some(mut all) = evaluation.source.ends(&selector.matchers, oldest, to_ms)? else {
        return Ok(None);
    };
    if function.histograms == Histograms::Increase
        && all.iter().any(|(_, ends)| ends.lost.is_none())
    {
        return Ok(None);
    }
    let stays_distinct = all.is_sorted_by(|(a, _), (b, _)| a.is_named_like(b) && a < b);
    if !stays_distinct {
        by_labels(&mut all, |(labels, _)| labels);
    }
    let (mut lines, is_noted) = (Vec::with_capacity(all.len()), evaluation.notes.is_open());
    for (labels, ends) in all {
        evaluation.read(ends.samples as usize)?;
        if let Some(value) = of_ends(&ends, span) {
            if is_noted {
                function.check_name(evaluation.notes, &labels, place);
            }
            let points = Points::from_buf([Point::float(0, value)]);
            evaluation.keep(&mut lines, Line { labels: function.labels(labels), points })?;
        }
    }
    Ok(Some(if stays_distinct { lines } else { assemble(lines)? }))
}

/// `absent_over_time`
pub(crate) fn absent_over_time(
    evaluation: &mut Evaluation<'_>,
    args: &[Node],
) -> Result<Vec<Line>> {
    let (windows, steps) = (evaluation.windows(&args[0])?, evaluation.steps);
    let mut present = vec![false; steps.count];
    let mut slide = Slide::default();
    for series in &windows.series {
        let before = evaluation.request.bytes();
        slide.load(evaluation, &windows, &**series, Histograms::Each)?;
        evaluation.worked(steps.count)?;
        for (step, time) in steps.times().enumerate() {
            let window = slide.window(evaluation, &windows, &**series, time, ([f64::NAN; 2], ""));
            present[step] |= !window.floats.is_empty() || !window.histograms.is_empty();
        }
        evaluation.request.settle(before, 0)?;
    }
    Ok(missing(&args[0], &present))
}

/// The samples of a series in any window, and which of them the current window has.
#[derive(Default)]
struct Slide {
    floats: Vec<(i64, f64)>,
    histograms: Vec<(i64, Arc<Distribution>)>,
    /// First and end of the window, in both.
    at: [(usize, usize); 2],
}

impl Slide {
    fn load(
        &mut self,
        evaluation: &mut Evaluation<'_>,
        windows: &Windows,
        series: &dyn Series,
        wanted: Histograms,
    ) -> Result<()> {
        let steps = evaluation.steps;
        let (early, late) = windows.beyond;
        let range_ms = windows.range_ms.saturating_add(early);
        let from = evaluation.settings.oldest(windows.end(steps.start_ms), range_ms);
        let to = windows.end(steps.end_ms()).saturating_add(late);
        self.floats.clear();
        self.histograms.clear();
        self.at = [(0, 0); 2];
        let before = evaluation.request.bytes();
        let content = series.content();
        if content != Content::Histograms {
            series.floats(from, to, &mut self.floats);
        }
        // Of series that may have both, each is read: what a function does not take is told.
        if content == Content::Mixed
            || (content == Content::Histograms && (wanted == Histograms::Each || early > 0))
        {
            series.histograms(from, to, &mut self.histograms);
        }
        evaluation.loaded(before, &self.floats, &self.histograms)?;
        self.floats.retain(|(_, value)| !is_stale(*value));
        Ok(())
    }

    fn window<'a>(
        &'a mut self,
        evaluation: &Evaluation<'a>,
        windows: &Windows,
        series: &'a dyn Series,
        time_ms: i64,
        (parameters, place): ([f64; 2], &'a str),
    ) -> Window<'a> {
        let to_ms = windows.end(time_ms);
        let (early, late) = windows.beyond;
        let oldest_ms = evaluation.settings.oldest(to_ms, windows.range_ms.saturating_add(early));
        let [floats, histograms] = &mut self.at;
        advance(&self.floats, floats, oldest_ms, to_ms.saturating_add(late));
        advance(&self.histograms, histograms, oldest_ms, to_ms.saturating_add(late));
        let from_ms = to_ms.saturating_sub(windows.range_ms);
        Window {
            floats: &self.floats[floats.0..floats.1],
            histograms: &self.histograms[histograms.0..histograms.1],
            series,
            span: Span { from_ms, to_ms, as_in_2: !evaluation.settings.left_open },
            oldest_ms,
            time_ms,
            parameters,
            place,
            notes: evaluation.notes,
        }
    }

    /// Says that windows are shorter than samples are apart, of which such functions need two.
    fn check_distance(
        &self,
        notes: &Notebook,
        windows: &Windows,
        needs_two: bool,
        points: &[Point],
        place: &str,
    ) {
        let all = &self.floats;
        let (Some((first, _)), Some((last, _))) = (all.first(), all.last()) else { return };
        if !needs_two || all.len() < 3 || !points.is_empty() {
            return;
        }
        let apart = (last - first) / (all.len() as i64 - 1);
        if apart >= windows.range_ms {
            let [range, apart, enough] = [windows.range_ms, apart, 3 * apart]
                .map(|ms| crate::duration::canonical(ms.unsigned_abs()));
            notes.warn(|| {
                format!(
                    "the range [{range}] is too short: the function needs two samples, and they are {apart} apart; use [{enough}]{place}"
                )
            });
        }
    }
}

/// Moves a window on. Windows come by ascending time.
fn advance<T>(all: &[(i64, T)], (first, end): &mut (usize, usize), from: i64, to: i64) {
    *end += all[*end..].iter().take_while(|(time, _)| *time <= to).count();
    *first += all[*first..*end].iter().take_while(|(time, _)| *time < from).count();
}
