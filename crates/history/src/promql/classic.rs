//! Derives the series of a classic Prometheus histogram `x`: `x_bucket{le="…"}`, `x_sum` and
//! `x_count`. Most rules and dashboards query these. They are computed from the stored histogram,
//! with the same bounds as in a scrape response.

use super::QuerySeries;
use crate::explicit;
use crate::store::series::Series as StoredSeries;
use std::sync::Arc;
use tachometer_engine::columns::{Gain, ends, recorded_bounds};
use tachometer_engine::naming::canonical_bound;
use tachometer_engine::{Buckets, Definition, Kind};
use tachometer_query::current::{selects, take};
use tachometer_query::{
    Content, Distribution, Labels, METRIC_NAME, MatchOp, Matcher, QueryError, STALE, Series,
};
use tachometer_support::sync::Mutex;

const BOUND: &str = "le";

/// The part of a histogram that a derived series exposes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Part {
    Sum,
    Count,
    /// The cumulative count up to the bound with this index. The index after the last bound is
    /// `+Inf`.
    Bucket(usize),
}

/// A selector for one of the derived series names.
pub(super) struct PartSelector {
    part: Part,
    /// The matchers for the underlying histogram. The last one matches its name.
    pub(super) matchers: Vec<Matcher>,
}

impl PartSelector {
    /// Returns `None` if `matchers` do not name a part, or if the query also selects the histogram
    /// itself.
    pub(super) fn of(matchers: &[Matcher]) -> Option<PartSelector> {
        let name = matchers.iter().find_map(Matcher::metric)?;
        let parts = [("_bucket", Part::Bucket(0)), ("_sum", Part::Sum), ("_count", Part::Count)];
        let (name, part) =
            parts.iter().find_map(|(end, part)| Some((name.strip_suffix(end)?, *part)))?;
        if selects(name) {
            return None;
        }
        let own =
            matchers.iter().filter(|one| ![METRIC_NAME, BOUND].contains(&one.name())).cloned();
        let name = Matcher::new(METRIC_NAME, MatchOp::Equal, name).ok()?;
        Some(PartSelector { part, matchers: own.chain([name]).collect() })
    }

    /// The matcher for the histogram's name.
    pub(super) fn name(&self) -> &[Matcher] {
        &self.matchers[self.matchers.len() - 1..]
    }

    /// Returns the derived series that satisfy `matchers`. `definition` provides the bounds.
    pub(super) fn series(
        &self,
        (histogram, definition): (QuerySeries, &Definition),
        matchers: &[Matcher],
    ) -> Result<Vec<Arc<dyn Series>>, QueryError> {
        let bounds = definition.buckets.bounds(definition.unit);
        let parts: Vec<(Part, Option<String>)> = match self.part {
            Part::Bucket(_) => bounds
                .iter()
                .chain([&f64::INFINITY])
                .enumerate()
                .map(|(at, bound)| (Part::Bucket(at), Some(canonical_bound(*bound))))
                .collect(),
            part => vec![(part, None)],
        };
        let (named, end) = (definition.name.as_str(), ["_sum", "_count", "_bucket"]);
        let recorded = match self.part {
            Part::Bucket(_) => recorded_bounds(definition),
            _ => Box::default(),
        };
        let negative = bounds.partition_point(|bound| *bound < 0.0).min(recorded.len());
        let of =
            Arc::new(Histogram { histogram, bounds: recorded, negative, read: Mutex::default() });
        let mut found: Vec<Arc<dyn Series>> = Vec::new();
        for (part, bound) in parts {
            let end = match part {
                Part::Sum => end[0],
                Part::Count => end[1],
                Part::Bucket(_) => end[2],
            };
            let name = format!("{named}{end}");
            let own = of.histogram.labels.iter().filter(|(key, _)| *key != METRIC_NAME);
            let more = bound.as_deref().map(|bound| (BOUND, bound));
            let labels = Labels::new(own.chain([(METRIC_NAME, &*name)]).chain(more));
            if matchers.iter().all(|matcher| matcher.matches(&labels)) {
                take(labels.bytes())?;
                found.push(Arc::new(PartSeries { labels, part, of: of.clone() }));
            }
        }
        Ok(found)
    }
}

/// The definition whose bounds the parts of a histogram have.
///
/// The log has no bounds for HDR histograms, as which format 1 also stored float histograms. Those
/// that the program no longer has take the bounds of their `successor`, so that each bucket
/// continues as one series.
pub(super) fn with_bounds(
    series: &StoredSeries,
    successor: Option<&Arc<Definition>>,
) -> Arc<Definition> {
    let own = &series.key.definition;
    let is_unknown = own.kind == Kind::Histogram && own.buckets == Buckets::Auto && !series.live;
    match successor.filter(|_| is_unknown) {
        Some(successor) => Arc::new(Definition { buckets: successor.buckets, ..(**own).clone() }),
        None => own.clone(),
    }
}

/// The last time range that was read, and its rows.
type Read = ((i64, i64), Arc<[Row]>);

/// A histogram whose parts are read together.
struct Histogram {
    histogram: QuerySeries,
    /// The bounds in the recorded unit. Empty unless buckets are selected.
    bounds: Box<[u64]>,
    /// How many of them are below zero, and therefore below every HDR bucket.
    negative: usize,
    read: Mutex<Option<Read>>,
}

/// The value of a histogram at one time, or `None` where the series ended.
struct Row {
    time: i64,
    cumulative: Option<Cumulative>,
}

#[derive(Clone, Default)]
struct Cumulative {
    /// The cumulative count up to each bound, followed by the total count. Empty if there are no
    /// values.
    below: Vec<u64>,
    /// In the recorded unit, or the bits of a float histogram's sum.
    sum: u128,
}

impl Histogram {
    fn add(&self, cumulative: &mut Cumulative, gain: &Gain) {
        let of = &self.histogram.reading.key.definition;
        let explicit = explicit::buckets(of);
        cumulative.below.resize(self.bounds.len() + 1, 0);
        for &(ordinal, count) in &gain.buckets {
            let first = match explicit {
                Some(buckets) if ordinal as usize >= buckets => break,
                Some(_) => self.bounds.len().min(ordinal as usize),
                None => {
                    let (low, _) = ends(of.precision, ordinal as usize);
                    // A bound includes the whole HDR bucket that contains it.
                    self.bounds.partition_point(|bound| *bound < low).max(self.negative)
                }
            };
            for below in &mut cumulative.below[first..] {
                *below = below.wrapping_add(count);
            }
        }
        cumulative.sum = cumulative.sum.wrapping_add(gain.sum);
    }

    fn rows(&self, from_ms: i64, to_ms: i64) -> Arc<[Row]> {
        let mut read = self.read.lock();
        if let Some((_, rows)) = read.as_ref().filter(|(of, _)| *of == (from_ms, to_ms)) {
            return rows.clone();
        }
        let (mut rows, mut has_capacity) = (Vec::new(), true);
        let add = |cumulative: &mut Cumulative, gain: &Gain| self.add(cumulative, gain);
        self.histogram.each((from_ms, to_ms), add, |time, cumulative| {
            // A query that exceeds its memory limit fails later, when it accounts for its result.
            if has_capacity {
                has_capacity = take(size_of::<Row>() + size_of_val(&*cumulative.below)).is_ok();
                rows.push(Row { time, cumulative: Some(cumulative.clone()) });
            }
        });
        let mut ends = Vec::new();
        self.histogram.floats(from_ms, to_ms, &mut ends);
        rows.extend(ends.into_iter().map(|(time, _)| Row { time, cumulative: None }));
        rows.sort_by_key(|row| row.time);
        let rows: Arc<[Row]> = rows.into();
        *read = Some(((from_ms, to_ms), rows.clone()));
        rows
    }
}

/// A series derived from one part of a histogram.
struct PartSeries {
    labels: Labels,
    part: Part,
    of: Arc<Histogram>,
}

impl Series for PartSeries {
    fn labels(&self) -> &Labels {
        &self.labels
    }

    fn content(&self) -> Content {
        Content::Floats
    }

    fn floats(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, f64)>) {
        let of = &self.of.histogram.reading.key.definition;
        let divisor = of.unit.divisor() as f64;
        let value_of = |cumulative: &Cumulative| match self.part {
            Part::Sum if of.kind == Kind::FloatHistogram => explicit::float(cumulative.sum),
            Part::Sum => cumulative.sum as f64 / divisor,
            Part::Count => cumulative.below.last().map_or(0.0, |count| *count as f64),
            Part::Bucket(at) => cumulative.below.get(at).map_or(0.0, |count| *count as f64),
        };
        let rows = self.of.rows(from_ms, to_ms);
        out.extend(
            rows.iter().map(|row| (row.time, row.cumulative.as_ref().map_or(STALE, value_of))),
        );
    }

    fn histograms(&self, _: i64, _: i64, _: &mut Vec<(i64, Arc<Distribution>)>) {}
}
