//! Values of expressions, at all steps at once.

use super::answer::SampleRange;
use super::distribution::Distribution;
use super::error::{QueryError, Result};
use super::labels::Labels;
use super::request::Request;
use std::collections::HashMap;
use std::sync::Arc;

/// A sample's value.
#[derive(Clone, Debug, PartialEq)]
pub enum Sample {
    /// A float value.
    Float(f64),
    /// A histogram value.
    Histogram(Arc<Distribution>),
}

impl Sample {
    /// Returns the value if this is a float sample.
    pub fn as_float(&self) -> Option<f64> {
        match self {
            Sample::Float(value) => Some(*value),
            Sample::Histogram(_) => None,
        }
    }

    /// What it takes of memory beside itself.
    pub(crate) fn bytes(&self) -> usize {
        self.as_histogram().map_or(0, |histogram| histogram.bytes())
    }

    /// Returns the histogram if this is a histogram sample.
    pub fn as_histogram(&self) -> Option<&Arc<Distribution>> {
        match self {
            Sample::Float(_) => None,
            Sample::Histogram(histogram) => Some(histogram),
        }
    }
}

/// Numbers by time.
pub(crate) type Floats = [(i64, f64)];
/// Histograms by time.
pub(crate) type Histograms = [(i64, Arc<Distribution>)];

/// The moments for which an expression is evaluated: `start_ms`, and `count - 1` more at distances of `step_ms`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Steps {
    pub(crate) start_ms: i64,
    pub(crate) step_ms: i64,
    pub(crate) count: usize,
}

impl Steps {
    pub(crate) fn time(&self, step: usize) -> i64 {
        self.start_ms.saturating_add(self.step_ms.saturating_mul(step as i64))
    }

    pub(crate) fn end_ms(&self) -> i64 {
        self.time(self.count.saturating_sub(1))
    }

    pub(crate) fn seconds(&self) -> impl ExactSizeIterator<Item = f64> + '_ {
        self.times().map(|ms| ms as f64 / 1000.0)
    }

    pub(crate) fn times(&self) -> impl ExactSizeIterator<Item = i64> + '_ {
        (0..self.count).map(|step| self.time(step))
    }
}

/// The points of a series. An instant query has one per series, which needs no allocation.
pub(crate) type Points = smallvec::SmallVec<[Point; 1]>;

/// A series at some of the steps.
#[derive(Clone, Debug)]
pub(crate) struct Line {
    pub(crate) labels: Labels,
    /// By ascending step, none twice.
    pub(crate) points: Points,
}

impl Line {
    /// A series without labels, with a number at each step.
    pub(crate) fn unlabelled(values: impl IntoIterator<Item = f64>) -> Line {
        let points = values.into_iter().enumerate().map(|(step, value)| Point::float(step, value));
        Line { labels: Labels::empty(), points: points.collect() }
    }

    /// What it takes of memory, with its part of the tables in which lines are found. Of neighbours that share a histogram, one counts.
    pub(crate) fn bytes(&self) -> usize {
        const FOUND: usize = 128;
        let own = FOUND + self.labels.bytes() + self.points.capacity() * size_of::<Point>();
        if let [point] = &self.points[..] {
            return own + point.value.bytes();
        }
        let mut last = None;
        let histograms = self.points.iter().filter_map(|point| point.value.as_histogram());
        let distinct =
            histograms.filter(|one| last.replace(Arc::as_ptr(one)) != Some(Arc::as_ptr(one)));
        own + distinct.map(|histogram| histogram.bytes()).sum::<usize>()
    }

    /// Its samples with their times: numbers, and histograms.
    pub(crate) fn samples(self, steps: &Steps) -> SampleRange {
        let numbers = self.points.iter().filter(|point| point.value.as_float().is_some()).count();
        let (mut floats, mut histograms) = (Vec::with_capacity(numbers), Vec::new());
        for point in self.points {
            let time = steps.time(point.step as usize);
            match point.value {
                Sample::Float(value) => floats.push((time, value)),
                Sample::Histogram(value) => histograms.push((time, value)),
            }
        }
        SampleRange { labels: self.labels, floats, histograms }
    }
}

/// Numbers label sets in the order in which they come. Sets have the same number if they agree in the labels that `keep` accepts.
pub(crate) struct Numbers<'a, F> {
    keep: F,
    /// The first set with each number.
    firsts: Vec<&'a Labels>,
    /// Numbers by hash. After a collision, the next free hash is used.
    by_hash: HashMap<u64, usize, foldhash::fast::RandomState>,
    last: usize,
}

impl<'a, F: Fn(&str) -> bool> Numbers<'a, F> {
    /// Counts the memory for up to `sets` numbers.
    pub(crate) fn new(request: &Request, sets: usize, keep: F) -> Result<Self> {
        request.take(sets * 48)?;
        Ok(Numbers::uncounted(sets, keep))
    }

    fn uncounted(sets: usize, keep: F) -> Self {
        let by_hash = HashMap::with_capacity_and_hasher(sets / 2, Default::default());
        Numbers { keep, firsts: Vec::new(), by_hash, last: 0 }
    }

    pub(crate) fn of(&mut self, labels: &'a Labels) -> usize {
        // Series are sorted, so the members of a group are often adjacent, and the two sides of an operator in the same order.
        let agrees = |at: &usize| {
            self.firsts.get(*at).is_some_and(|first| first.agrees_with(labels, &self.keep))
        };
        if let Some(near) = [self.last + 1, self.last].into_iter().find(agrees) {
            self.last = near;
            return near;
        }
        let mut hash = labels.filtered_hash(&self.keep);
        self.last = loop {
            match *self.by_hash.entry(hash).or_insert(self.firsts.len()) {
                new if new == self.firsts.len() => break new,
                known if agrees(&known) => break known,
                _ => hash = hash.wrapping_add(1),
            }
        };
        if self.last == self.firsts.len() {
            self.firsts.push(labels);
        }
        self.last
    }

    pub(crate) fn len(&self) -> usize {
        self.firsts.len()
    }
}

/// The indices of the lines in a group.
pub(crate) type Members = smallvec::SmallVec<[usize; 6]>;

/// Groups those lines that `takes` accepts by the labels whose names `keep` does, in the order of first lines.
pub(crate) fn grouped(
    request: &Request,
    lines: &[Line],
    takes: impl Fn(&Labels) -> bool,
    keep: impl Fn(&str) -> bool,
) -> Result<Vec<(Labels, Members)>> {
    let mut numbers = Numbers::new(request, lines.len(), &keep)?;
    let mut groups: Vec<(Labels, Members)> = Vec::new();
    for (index, line) in lines.iter().enumerate().filter(|(_, line)| takes(&line.labels)) {
        let group = numbers.of(&line.labels);
        if group == groups.len() {
            let labels = line.labels.filtered(&keep);
            request.take(labels.bytes() + size_of::<(Labels, Members)>())?;
            groups.push((labels, Members::new()));
        }
        groups[group].1.push(index);
    }
    Ok(groups)
}

#[derive(Clone, Debug)]
pub(crate) struct Point {
    pub(crate) step: u32,
    pub(crate) value: Sample,
}

impl Point {
    pub(crate) fn float(step: usize, value: f64) -> Point {
        Point { step: step as u32, value: Sample::Float(value) }
    }
}

#[derive(Clone, Debug)]
pub(crate) enum Value {
    /// One number for each step.
    Scalar(Vec<f64>),
    Vector(Vec<Line>),
}

pub(crate) fn same_labels() -> QueryError {
    QueryError::execution(
        "vector cannot contain metrics with the same labelset: two series differ only in labels that the expression \
         removes, such as the metric name; select one of them or aggregate them",
    )
}

/// Joins lines with the same labels: series may take turns over the steps. Refuses two that have a point at one step.
pub(crate) fn assemble(mut lines: Vec<Line>) -> Result<Vec<Line>> {
    lines.retain(|line| !line.points.is_empty());
    // The series of one metric stay sorted when its name is dropped.
    if lines.is_sorted_by(|a, b| a.labels < b.labels) {
        return Ok(lines);
    }
    let mut numbers = Numbers::uncounted(lines.len(), |_: &str| true);
    let places: Vec<usize> = lines.iter().map(|line| numbers.of(&line.labels)).collect();
    if numbers.len() == lines.len() {
        return Ok(lines);
    }
    let mut out: Vec<Line> = Vec::with_capacity(numbers.len());
    for (mut line, place) in lines.into_iter().zip(places) {
        let Some(Line { points, .. }) = out.get_mut(place) else {
            out.push(line);
            continue;
        };
        points.append(&mut line.points);
        points.sort_by_key(|point| point.step);
        if points.windows(2).any(|pair| pair[0].step == pair[1].step) {
            return Err(same_labels());
        }
    }
    Ok(out)
}
