//! The values of expressions. A value covers all steps (evaluation times) of a query at once.

use super::distribution::Distribution;
use super::error::{QueryError, Result};
use super::labels::Labels;
use super::query::SampleRange;
use super::request::Request;
use hashbrown::HashTable;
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

    /// Returns the size of the sample's heap allocation.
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

/// Float samples in time order, with times in milliseconds.
pub(crate) type Floats = [(i64, f64)];
/// Histogram samples in time order, with times in milliseconds.
pub(crate) type Histograms = [(i64, Arc<Distribution>)];

/// The evaluation times: `count` steps that are `step_ms` apart, beginning at `start_ms`.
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

    /// Returns the time of each step in seconds.
    pub(crate) fn seconds(&self) -> impl ExactSizeIterator<Item = f64> + '_ {
        self.times().map(|ms| ms as f64 / 1000.0)
    }

    /// Returns the time of each step in milliseconds.
    pub(crate) fn times(&self) -> impl ExactSizeIterator<Item = i64> + '_ {
        (0..self.count).map(|step| self.time(step))
    }
}

/// The points of a series. An instant query has one point per series, which is stored inline.
pub(crate) type Points = smallvec::SmallVec<[Point; 1]>;

/// A series in an instant vector, with a value at some of the steps.
#[derive(Clone, Debug)]
pub(crate) struct StepSeries {
    pub(crate) labels: Labels,
    /// In ascending step order, with at most one point per step.
    pub(crate) points: Points,
}

impl StepSeries {
    /// Creates a series that has no points yet.
    pub(crate) fn empty(labels: Labels) -> StepSeries {
        StepSeries { labels, points: Points::new() }
    }

    /// Creates a series that has no labels and a float at every step.
    pub(crate) fn unlabelled(values: impl IntoIterator<Item = f64>) -> StepSeries {
        let points = values.into_iter().enumerate().map(|(step, value)| Point::float(step, value));
        StepSeries { labels: Labels::empty(), points: points.collect() }
    }

    /// Estimates the memory of the series, including its entries in lookup tables. A histogram that
    /// consecutive points share is counted once.
    pub(crate) fn bytes(&self) -> usize {
        const LOOKUP_BYTES: usize = 128;
        let base_bytes =
            LOOKUP_BYTES + self.labels.bytes() + self.points.capacity() * size_of::<Point>();
        if let [point] = &self.points[..] {
            return base_bytes + point.value.bytes();
        }

        let mut bytes = base_bytes;
        let mut previous = None;
        for histogram in self.points.iter().filter_map(|point| point.value.as_histogram()) {
            if previous.is_none_or(|previous| !Arc::ptr_eq(previous, histogram)) {
                bytes += histogram.bytes();
            }
            previous = Some(histogram);
        }
        bytes
    }

    /// Converts the points to timestamped samples.
    pub(crate) fn into_range(self, steps: &Steps) -> SampleRange {
        let float_count =
            self.points.iter().filter(|point| point.value.as_float().is_some()).count();
        let (mut floats, mut histograms) = (Vec::with_capacity(float_count), Vec::new());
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

/// Assigns consecutive IDs to label sets. Sets get the same ID if they agree in the labels that
/// `keep` accepts.
pub(crate) struct LabelSetIds<'a, F> {
    keep: F,
    /// The first set that received each ID.
    representatives: Vec<&'a Labels>,
    /// Pairs of the hash of a set's kept labels and the set's ID.
    by_hash: HashTable<(u64, usize)>,
    /// The ID that was returned last.
    last_id: usize,
}

impl<'a, F: Fn(&str) -> bool> LabelSetIds<'a, F> {
    /// Creates a table for up to `capacity` IDs, and charges its memory to `request`.
    pub(crate) fn new(request: &Request, capacity: usize, keep: F) -> Result<Self> {
        const BYTES_PER_SET: usize = 48;
        request.charge(capacity * BYTES_PER_SET)?;
        Ok(LabelSetIds::uncounted(capacity, keep))
    }

    /// Like [`LabelSetIds::new`], but does not count the table's memory.
    fn uncounted(capacity: usize, keep: F) -> Self {
        let by_hash = HashTable::with_capacity(capacity / 2);
        LabelSetIds { keep, representatives: Vec::new(), by_hash, last_id: 0 }
    }

    /// Returns the ID of `labels`, and assigns the next unused ID if no earlier set agrees with it.
    pub(crate) fn id(&mut self, labels: &'a Labels) -> usize {
        // Series are sorted, so the members of a group are often adjacent, and the two sides of an
        // operator are often in the same order. Try the last ID and its successor first.
        let agrees = |id: &usize| {
            self.representatives.get(*id).is_some_and(|first| first.agrees_with(labels, &self.keep))
        };
        if let Some(adjacent) = [self.last_id + 1, self.last_id].into_iter().find(agrees) {
            self.last_id = adjacent;
            return adjacent;
        }
        let hash = labels.filtered_hash(&self.keep);
        let is_match = |(other, id): &(u64, usize)| *other == hash && agrees(id);
        let entry = self.by_hash.entry(hash, is_match, |(hash, _)| *hash);
        self.last_id = entry.or_insert((hash, self.representatives.len())).get().1;
        if self.last_id == self.representatives.len() {
            self.representatives.push(labels);
        }
        self.last_id
    }

    pub(crate) fn len(&self) -> usize {
        self.representatives.len()
    }
}

/// The indices of the series in a group.
pub(crate) type Members = smallvec::SmallVec<[usize; 6]>;

/// Groups series by the labels whose names `keep` accepts, and skips any that `include_series`
/// rejects. Returns the labels and members of each group, in order of first appearance.
pub(crate) fn group_series(
    request: &Request,
    vector: &[StepSeries],
    include_series: impl Fn(&Labels) -> bool,
    keep: impl Fn(&str) -> bool,
) -> Result<Vec<(Labels, Members)>> {
    let mut ids = LabelSetIds::new(request, vector.len(), &keep)?;
    let mut groups: Vec<(Labels, Members)> = Vec::new();
    for (index, series) in
        vector.iter().enumerate().filter(|(_, series)| include_series(&series.labels))
    {
        let group = ids.id(&series.labels);
        if group == groups.len() {
            let labels = series.labels.filtered(&keep);
            request.charge(labels.bytes() + size_of::<(Labels, Members)>())?;
            groups.push((labels, Members::new()));
        }
        groups[group].1.push(index);
    }
    Ok(groups)
}

/// The value of a series at one step.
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

/// The value of a scalar or instant vector expression.
#[derive(Clone, Debug)]
pub(crate) enum Value {
    /// One float per step.
    Scalar(Vec<f64>),
    Vector(Vec<StepSeries>),
}

/// Sorts the merged points of series that have the same labels. Fails if two have the same step.
pub(crate) fn sort_points(points: &mut [Point]) -> Result<()> {
    points.sort_by_key(|point| point.step);
    if points.windows(2).all(|pair| pair[0].step != pair[1].step) {
        return Ok(());
    }
    Err(QueryError::execution(
        "vector cannot contain metrics with the same labelset: two series differ only in labels \
         that the expression removes, such as the metric name; select one of them or aggregate them",
    ))
}

/// Merges series that have the same labels, and removes series without points. Fails if two series
/// with the same labels have a point at the same step.
pub(crate) fn merge_duplicates(mut vector: Vec<StepSeries>) -> Result<Vec<StepSeries>> {
    vector.retain(|series| !series.points.is_empty());
    // Strictly ascending labels cannot contain duplicates. This case is common, because the series
    // of one metric stay sorted when its name is dropped.
    if vector.is_sorted_by(|a, b| a.labels < b.labels) {
        return Ok(vector);
    }
    let mut ids = LabelSetIds::uncounted(vector.len(), |_: &str| true);
    let indices: Vec<usize> = vector.iter().map(|series| ids.id(&series.labels)).collect();
    if ids.len() == vector.len() {
        return Ok(vector);
    }

    let mut out: Vec<StepSeries> = Vec::with_capacity(ids.len());
    for (mut series, index) in vector.into_iter().zip(indices) {
        let Some(StepSeries { points, .. }) = out.get_mut(index) else {
            out.push(series);
            continue;
        };
        points.append(&mut series.points);
        sort_points(points)?;
    }
    Ok(out)
}
