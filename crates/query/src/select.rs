//! Instant selectors, and the windows of range selectors and subqueries. Each selector asks the source once, for all
//! steps.

use super::answer::{InstantSample, SampleRange};
use super::distribution::Distribution;
use super::error::{QueryError, Result};
use super::eval::Evaluation;
use super::functions::over_time::one_of;
use super::labels::Labels;
use super::plan::{Ends, Needs, Node, Selector};
use super::source::{Content, Series, is_stale};
use super::value::{Histograms, Line, Point, Points, Sample, Steps};
use std::cmp::Ordering;
use std::sync::Arc;

impl Evaluation<'_> {
    fn select(
        &mut self,
        selector: &Selector,
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<Arc<dyn Series>>> {
        let mut series = self.source.select(&selector.matchers, from_ms, to_ms)?;
        for matchers in &selector.others {
            series.append(&mut self.source.select(matchers, from_ms, to_ms)?);
        }
        self.request.take(series.capacity() * size_of::<Arc<dyn Series>>())?;
        self.worked(series.len())?;
        by_labels(&mut series, |series| series.labels());
        if !selector.others.is_empty() {
            series.dedup_by(|a, b| a.labels() == b.labels());
        }
        Ok(series)
    }

    /// An instant selector: at each step the last sample that is not too old; its time instead of its value, if `times`.
    pub(crate) fn instant(&mut self, selector: &Selector, times: bool) -> Result<Vec<Line>> {
        let fixed = self.fixed(&selector.shift);
        let looked = match fixed {
            Some(time) => Steps { start_ms: time, step_ms: 1, count: 1 },
            None => self.steps,
        };
        let offset = selector.shift.offset_ms;
        let first = looked.start_ms.saturating_sub(offset);
        let last = looked.end_ms().saturating_sub(offset);
        let from = self.settings.oldest(first, self.settings.lookback_ms());
        let (_, beyond) = self.beyond(selector.ends);
        if looked.count == 1
            && beyond == 0
            && selector.others.is_empty()
            && let Some(latest) = self.source.latest(&selector.matchers, from, last)?
        {
            return self.at_once(latest, times);
        }
        let last = last.saturating_add(beyond);
        let (mut floats, mut histograms) = (Vec::new(), Vec::new());
        let selected = self.select(selector, from, last)?;
        self.collect(&selected, |this, series| {
            let labels = series.labels().clone();
            if this.needs == Needs::Numbers && series.content() == Content::Histograms {
                this.has_left_out = true;
                return Ok(Line { labels, points: Points::new() });
            }
            let before = this.request.bytes();
            floats.clear();
            histograms.clear();
            series.floats(from, last, &mut floats);
            if series.content() != Content::Floats {
                match looked.count {
                    1 if beyond == 0 => histograms.extend(series.latest_histogram(from, last)),
                    _ if times || this.needs == Needs::Presence => {
                        series.counts(from, last, &mut floats);
                        floats.sort_by_key(|(time, _)| *time);
                    }
                    _ => series.histograms(from, last, &mut histograms),
                }
            }
            this.loaded(before, &floats, &histograms)?;
            let mut points = this.last_samples(&looked, offset, (&floats, &histograms), times);
            if selector.ends == Ends::Smoothed && !times {
                floats.retain(|(_, value)| !is_stale(*value));
                let of = (series.labels(), selector);
                points = this.smoothed((&looked, offset), (&floats, &histograms), of, points);
            }
            this.worked(looked.count)?;
            if fixed.is_some() {
                points = repeated(&points, this.steps.count);
            }
            Ok(Line { labels, points })
        })
    }

    /// Counts the samples of a series, read since there were `before` bytes.
    pub(crate) fn loaded(
        &mut self,
        before: usize,
        floats: &Vec<(i64, f64)>,
        histograms: &Histograms,
    ) -> Result<()> {
        let bytes: usize = histograms.iter().map(|(_, histogram)| histogram.bytes()).sum();
        self.request.settle(before, floats.capacity() * size_of::<(i64, f64)>() + bytes)?;
        let weight = histograms.iter().map(|(_, histogram)| histogram.buckets().len() + 1);
        // Histograms count by their buckets.
        self.read(floats.len() + weight.sum::<usize>())
    }

    /// Lines of samples that are the latest at every step.
    fn at_once(&mut self, mut latest: Vec<InstantSample>, times: bool) -> Result<Vec<Line>> {
        self.read(latest.len())?;
        by_labels(&mut latest, |sample| &sample.labels);
        let mut lines = Vec::with_capacity(latest.len());
        for InstantSample { labels, time_ms, value } in latest {
            if value.as_float().is_some_and(is_stale) {
                continue;
            }
            let value = if times { Sample::Float(time_ms as f64 / 1000.0) } else { value };
            let points = repeated(&[Point { step: 0, value }], self.steps.count);
            self.keep(&mut lines, Line { labels, points })?;
        }
        Ok(lines)
    }

    fn last_samples(
        &self,
        steps: &Steps,
        offset: i64,
        (floats, histograms): (&[(i64, f64)], &Histograms),
        times: bool,
    ) -> Points {
        let mut points = Points::new();
        let (mut float, mut histogram) = (0, 0);
        for (step, time) in steps.times().enumerate() {
            let to = time.saturating_sub(offset);
            let from = self.settings.oldest(to, self.settings.lookback_ms());
            float += floats[float..].iter().take_while(|(time, _)| *time <= to).count();
            let more = histograms[histogram..].iter();
            histogram += more.take_while(|(time, _)| *time <= to).count();
            let float = floats[..float].last().filter(|(time, _)| *time >= from);
            let histogram = histograms[..histogram].last().filter(|(time, _)| *time >= from);
            let sample = one_of(float, histogram, Ordering::Greater);
            let there = sample.filter(|(_, value)| !value.as_float().is_some_and(is_stale));
            points.extend(there.map(|(at, value)| {
                let value = if times { Sample::Float(at as f64 / 1000.0) } else { value };
                Point { step: step as u32, value }
            }));
        }
        points
    }

    /// The windows of a range selector or a subquery, for each step.
    pub(crate) fn windows(&mut self, node: &Node) -> Result<Windows> {
        let (shift, range_ms) = match node.bare() {
            Node::Matrix(selector, range_ms) => (&selector.shift, *range_ms),
            Node::Subquery(subquery) => (&subquery.shift, subquery.range_ms),
            _ => {
                let found = node.returns().name();
                return Err(QueryError::invalid(format!("expected a range vector, got {found}")));
            }
        };
        let (fixed, offset_ms) = (self.fixed(shift), shift.offset_ms);
        let beyond = match node.bare() {
            Node::Matrix(selector, _) => self.beyond(selector.ends),
            _ => (0, 0),
        };
        let mut windows = Windows { series: Vec::new(), range_ms, offset_ms, fixed, beyond };
        let (first, last) = (windows.end(self.steps.start_ms), windows.end(self.steps.end_ms()));
        if let Node::Subquery(subquery) = node.bare() {
            let (inner, lines) = self.subquery(subquery, first, last)?;
            let series = |line: Line| Arc::new(Evaluated(line.samples(&inner))) as _;
            windows.series = lines.into_iter().map(series).collect();
        } else if let Node::Matrix(selector, _) = node.bare() {
            let from = self.settings.oldest(first, range_ms.saturating_add(beyond.0));
            windows.series = self.select(selector, from, last.saturating_add(beyond.1))?;
        }
        Ok(windows)
    }
}

/// Sorts series, so that an answer does not depend on the order in which a source has them.
pub(crate) fn by_labels<T>(all: &mut [T], labels: impl Fn(&T) -> &Labels) {
    if !all.is_sorted_by(|a, b| labels(a) <= labels(b)) {
        all.sort_by(|a, b| labels(a).cmp(labels(b)));
    }
}

/// The one point of an expression with `@`, at all steps.
fn repeated(points: &[Point], count: usize) -> Points {
    let Some(point) = points.first() else { return Points::new() };
    (0..count).map(|step| Point { step: step as u32, value: point.value.clone() }).collect()
}

/// A range vector: series, and for each step the window over them.
pub(crate) struct Windows {
    pub(crate) series: Vec<Arc<dyn Series>>,
    pub(crate) range_ms: i64,
    offset_ms: i64,
    fixed: Option<i64>,
    /// How far before and after a window samples are read, too.
    pub(crate) beyond: (i64, i64),
}

impl Windows {
    /// Where the window ends that belongs to an evaluation at `time_ms`.
    pub(crate) fn end(&self, time_ms: i64) -> i64 {
        self.fixed.unwrap_or(time_ms).saturating_sub(self.offset_ms)
    }
}

/// A series that a subquery resulted in.
struct Evaluated(SampleRange);

fn within<T: Clone>(all: &[(i64, T)], from: i64, to: i64) -> &[(i64, T)] {
    let first = all.partition_point(|(time, _)| *time < from);
    let end = all.partition_point(|(time, _)| *time <= to);
    all.get(first..end).unwrap_or_default()
}

impl Series for Evaluated {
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
