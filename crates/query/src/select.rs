//! Evaluates instant selectors, and the windows of range selectors and subqueries. Each selector
//! reads the source once for all steps.

use super::ast::{Boundary, HistogramNeeds, Node, Selector};
use super::distribution::Distribution;
use super::error::{QueryError, Result};
use super::eval::Evaluator;
use super::functions::over_time::pick_sample;
use super::functions::window::Span;
use super::labels::Labels;
use super::query::{InstantSample, SampleRange};
use super::source::{Content, Series, is_stale};
use super::value::{Histograms, Point, Points, Sample, StepSeries, Steps};
use std::cmp::Ordering;
use std::sync::Arc;

/// The part of each sample that an instant selector returns.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum SampleField {
    Value,
    /// The sample's time in seconds, for `timestamp()`.
    Timestamp,
}

impl SampleField {
    fn get(self, time_ms: i64, value: Sample) -> Sample {
        match self {
            SampleField::Value => value,
            SampleField::Timestamp => Sample::Float(time_ms as f64 / 1000.0),
        }
    }
}

/// The extra time before and after a window from which `anchored` and `smoothed` read samples.
#[derive(Clone, Copy)]
pub(crate) struct Margin {
    pub(crate) before_ms: i64,
    after_ms: i64,
}

impl Evaluator<'_> {
    /// Returns the series that match the selector or any of its `or` alternatives, sorted by labels
    /// and without duplicates.
    fn select(
        &mut self,
        selector: &Selector,
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<Arc<dyn Series>>> {
        let mut series = self.source.select(&selector.matchers, from_ms, to_ms)?;
        for matchers in &selector.or_matchers {
            series.append(&mut self.source.select(matchers, from_ms, to_ms)?);
        }
        self.request.charge(series.capacity() * size_of::<Arc<dyn Series>>())?;
        self.count_work(series.len())?;
        sort_by_labels(&mut series, |series| series.labels());
        if !selector.or_matchers.is_empty() {
            series.dedup_by(|a, b| a.labels() == b.labels());
        }
        Ok(series)
    }

    /// Evaluates an instant selector: at each step, the last sample within the lookback period.
    pub(crate) fn instant_selector(
        &mut self,
        selector: &Selector,
        field: SampleField,
    ) -> Result<Vec<StepSeries>> {
        let fixed_time_ms = self.fixed_time_ms(&selector.time_modifiers);
        // The times at which to look up a sample. With `@`, all steps share a single lookup.
        let lookups = match fixed_time_ms {
            Some(time) => Steps { start_ms: time, step_ms: 1, count: 1 },
            None => self.steps,
        };
        let offset_ms = selector.time_modifiers.offset_ms;
        let first_ms = lookups.start_ms.saturating_sub(offset_ms);
        let last_ms = lookups.end_ms().saturating_sub(offset_ms);
        let from_ms = self.settings.oldest_ms(first_ms, self.settings.lookback_ms());
        let margin_ms = self.margin(selector.boundary).after_ms;
        if lookups.count == 1
            && margin_ms == 0
            && selector.or_matchers.is_empty()
            && let Some(latest) = self.source.latest(&selector.matchers, from_ms, last_ms)?
        {
            return self.latest_to_vector(latest, field);
        }

        let last_ms = last_ms.saturating_add(margin_ms);
        let (mut floats, mut histograms) = (Vec::new(), Vec::new());
        let selected = self.select(selector, from_ms, last_ms)?;
        self.map_series(&selected, |evaluator, series| {
            let labels = series.labels().clone();
            if evaluator.histogram_needs == HistogramNeeds::FloatsOnly
                && series.content() == Content::Histograms
            {
                evaluator.skipped_histograms = true;
                return Ok(StepSeries::empty(labels));
            }

            let bytes_before = evaluator.request.bytes();
            floats.clear();
            histograms.clear();
            series.floats(from_ms, last_ms, &mut floats);
            if series.content() != Content::Floats {
                if lookups.count == 1 && margin_ms == 0 {
                    histograms.extend(series.latest_histogram(from_ms, last_ms));
                } else if field == SampleField::Timestamp
                    || evaluator.histogram_needs == HistogramNeeds::Presence
                {
                    // Only the times matter, so read each histogram's count as a float.
                    series.counts(from_ms, last_ms, &mut floats);
                    floats.sort_by_key(|(time, _)| *time);
                } else {
                    series.histograms(from_ms, last_ms, &mut histograms);
                }
            }
            evaluator.count_loaded(bytes_before, &floats, &histograms)?;

            let mut points =
                evaluator.last_samples(&lookups, offset_ms, &floats, &histograms, field);
            if selector.boundary == Boundary::Smoothed && field == SampleField::Value {
                floats.retain(|(_, value)| !is_stale(*value));
                points = evaluator.smooth_points(
                    selector,
                    &labels,
                    &lookups,
                    &floats,
                    &histograms,
                    points,
                );
            }
            evaluator.count_work(lookups.count)?;
            if fixed_time_ms.is_some() {
                points = repeat_at_each_step(&points, evaluator.steps.count);
            }
            Ok(StepSeries { labels, points })
        })
    }

    /// Counts the samples read from one series, and sets the request's memory use to `bytes_before`
    /// plus their size.
    pub(crate) fn count_loaded(
        &mut self,
        bytes_before: usize,
        floats: &Vec<(i64, f64)>,
        histograms: &Histograms,
    ) -> Result<()> {
        let bytes: usize = histograms.iter().map(|(_, histogram)| histogram.bytes()).sum();
        self.request
            .set_bytes_since(bytes_before, floats.capacity() * size_of::<(i64, f64)>() + bytes)?;
        // A histogram counts as one sample per bucket, plus one.
        let weight = histograms.iter().map(|(_, histogram)| histogram.buckets().len() + 1);
        self.count_samples(floats.len() + weight.sum::<usize>())
    }

    /// Builds the result from each series' latest sample, which applies at every step.
    fn latest_to_vector(
        &mut self,
        mut latest: Vec<InstantSample>,
        field: SampleField,
    ) -> Result<Vec<StepSeries>> {
        self.count_samples(latest.len())?;
        sort_by_labels(&mut latest, |sample| &sample.labels);
        let mut vector = Vec::with_capacity(latest.len());
        for InstantSample { labels, time_ms, value } in latest {
            if value.as_float().is_some_and(is_stale) {
                continue;
            }
            let value = field.get(time_ms, value);
            let points = repeat_at_each_step(&[Point { step: 0, value }], self.steps.count);
            self.push_series(&mut vector, StepSeries { labels, points })?;
        }
        Ok(vector)
    }

    /// Returns, for each step, the last sample within the lookback period. A step has no point if
    /// that sample is a staleness marker.
    fn last_samples(
        &self,
        steps: &Steps,
        offset_ms: i64,
        floats: &[(i64, f64)],
        histograms: &Histograms,
        field: SampleField,
    ) -> Points {
        let mut points = Points::new();
        let (mut float_end, mut histogram_end) = (0, 0);
        for (step, time) in steps.times().enumerate() {
            let to = time.saturating_sub(offset_ms);
            let from = self.settings.oldest_ms(to, self.settings.lookback_ms());
            float_end += floats[float_end..].iter().take_while(|(time, _)| *time <= to).count();
            let remaining = histograms[histogram_end..].iter();
            histogram_end += remaining.take_while(|(time, _)| *time <= to).count();
            let float = floats[..float_end].last().filter(|(time, _)| *time >= from);
            let histogram = histograms[..histogram_end].last().filter(|(time, _)| *time >= from);
            // If there is both a float and a histogram, use the later one.
            if let Some((time_ms, value)) = pick_sample(float, histogram, Ordering::Greater)
                && !value.as_float().is_some_and(is_stale)
            {
                points.push(Point { step: step as u32, value: field.get(time_ms, value) });
            }
        }
        points
    }

    /// Selects the series of a range selector or subquery, for the windows of all steps.
    pub(crate) fn range_vector(&mut self, node: &Node) -> Result<RangeVector> {
        let (time_modifiers, range_ms, boundary) = match node.unwrap_parens() {
            Node::Matrix(selector, range_ms) => {
                (selector.time_modifiers, *range_ms, selector.boundary)
            }
            Node::Subquery(subquery) => {
                (subquery.time_modifiers, subquery.range_ms, Boundary::Samples)
            }
            _ => {
                let found = node.value_type().name();
                return Err(QueryError::invalid(format!("expected a range vector, got {found}")));
            }
        };
        let mut range_vector = RangeVector {
            series: Vec::new(),
            range_ms,
            offset_ms: time_modifiers.offset_ms,
            fixed_time_ms: self.fixed_time_ms(&time_modifiers),
            boundary,
            margin: self.margin(boundary),
            is_prometheus_2: self.settings.is_prometheus_2(),
        };
        if let Node::Subquery(subquery) = node.unwrap_parens() {
            let [first, last] = [self.steps.start_ms, self.steps.end_ms()]
                .map(|time| range_vector.span(time).to_ms);
            let (inner_steps, vector) = self.subquery(subquery, first, last)?;
            let to_series =
                |series: StepSeries| Arc::new(SubquerySeries(series.into_range(&inner_steps))) as _;
            range_vector.series = vector.into_iter().map(to_series).collect();
        } else if let Node::Matrix(selector, _) = node.unwrap_parens() {
            let (from, to) = range_vector.extent(&self.steps);
            range_vector.series = self.select(selector, from, to)?;
        }
        Ok(range_vector)
    }

    /// Returns the window of `length_ms` that a selector reads at the first step, for use with
    /// shortcuts such as `Source::ends`. Returns `None` if the selector has `or` alternatives,
    /// `anchored` or `smoothed`, because those shortcuts do not support them.
    pub(crate) fn plain_selector_span(&self, selector: &Selector, length_ms: i64) -> Option<Span> {
        if selector.boundary != Boundary::Samples || !selector.or_matchers.is_empty() {
            return None;
        }
        let time = self.fixed_time_ms(&selector.time_modifiers).unwrap_or(self.steps.start_ms);
        let to_ms = time.saturating_sub(selector.time_modifiers.offset_ms);
        Some(Span::ending_at(to_ms, length_ms, self.settings.is_prometheus_2()))
    }

    fn margin(&self, boundary: Boundary) -> Margin {
        let lookback_ms = self.settings.lookback_ms();
        match boundary {
            Boundary::Samples => Margin { before_ms: 0, after_ms: 0 },
            Boundary::Anchored => Margin { before_ms: lookback_ms, after_ms: 0 },
            Boundary::Smoothed => Margin { before_ms: lookback_ms, after_ms: lookback_ms },
        }
    }
}

/// Sorts series by labels, so that results do not depend on the source's order.
pub(crate) fn sort_by_labels<T>(items: &mut [T], labels: impl Fn(&T) -> &Labels) {
    // The shared sort would make a selector of many series a few percent slower.
    if !items.is_sorted_by(|a, b| labels(a) <= labels(b)) {
        items.sort_by(|a, b| labels(a).cmp(labels(b)));
    }
}

/// Repeats the first of `points` at each of `count` steps, as an expression with `@` requires.
fn repeat_at_each_step(points: &[Point], count: usize) -> Points {
    let Some(point) = points.first() else { return Points::new() };
    (0..count).map(|step| Point { step: step as u32, value: point.value.clone() }).collect()
}

/// A range vector: its series, and the parameters that determine the window at each step.
pub(crate) struct RangeVector {
    pub(crate) series: Vec<Arc<dyn Series>>,
    pub(crate) range_ms: i64,
    offset_ms: i64,
    /// The time of the `@` modifier, in milliseconds.
    fixed_time_ms: Option<i64>,
    /// The `anchored` or `smoothed` modifier, if any.
    pub(crate) boundary: Boundary,
    pub(crate) margin: Margin,
    is_prometheus_2: bool,
}

impl RangeVector {
    /// Returns the window for an evaluation at `time_ms`.
    pub(crate) fn span(&self, time_ms: i64) -> Span {
        let to_ms = self.fixed_time_ms.unwrap_or(time_ms).saturating_sub(self.offset_ms);
        Span::ending_at(to_ms, self.range_ms, self.is_prometheus_2)
    }

    /// Returns the oldest and the newest time that `span` reads, including the margins.
    pub(crate) fn with_margins(&self, span: Span) -> (i64, i64) {
        let Margin { before_ms, after_ms } = self.margin;
        (span.oldest_ms().saturating_sub(before_ms), span.to_ms.saturating_add(after_ms))
    }

    /// Returns the oldest and the newest time that the windows of all `steps` read.
    pub(crate) fn extent(&self, steps: &Steps) -> (i64, i64) {
        let (from_ms, _) = self.with_margins(self.span(steps.start_ms));
        let (_, to_ms) = self.with_margins(self.span(steps.end_ms()));
        (from_ms, to_ms)
    }
}

/// A series produced by a subquery.
struct SubquerySeries(SampleRange);

/// Returns the samples whose times are in `from..=to`.
fn within<T: Clone>(items: &[(i64, T)], from: i64, to: i64) -> &[(i64, T)] {
    let first = items.partition_point(|(time, _)| *time < from);
    let end = items.partition_point(|(time, _)| *time <= to);
    items.get(first..end).unwrap_or_default()
}

impl Series for SubquerySeries {
    fn labels(&self) -> &Labels {
        &self.0.labels
    }

    fn content(&self) -> Content {
        if self.0.histograms.is_empty() { Content::Floats } else { Content::Mixed }
    }

    fn floats(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, f64)>) {
        out.extend_from_slice(within(&self.0.floats, from_ms, to_ms));
    }

    fn histograms(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, Arc<Distribution>)>) {
        out.extend_from_slice(within(&self.0.histograms, from_ms, to_ms));
    }
}
