//! Derives the series of a classic Prometheus histogram `x`: `x_bucket{le="…"}`, `x_sum` and
//! `x_count`. Most rules and dashboards query these. They are computed from the stored histogram,
//! with the same bounds as in a scrape response.

use super::first_readings::Reading;
use super::merged::Mergeable;
use super::query_series::QuerySeries;
use crate::float_histogram;
use crate::pieces::PieceReader;
use crate::store::series::Series as StoredSeries;
use std::ops::RangeInclusive;
use std::sync::Arc;
use tachometer_engine::columns::{
    BucketDelta, Piece, bucket_count_of, bucket_range, recorded_bounds, shape_of,
};
use tachometer_engine::naming::canonical_bound;
use tachometer_engine::{Buckets, Definition, Kind};
use tachometer_query::current::{charge, selects};
use tachometer_query::{
    Content, Distribution, Labels, METRIC_NAME, MatchOp, Matcher, QueryError, STALE, Series,
};
use tachometer_support::sync::Mutex;

/// The label that holds the upper bound of a bucket.
pub(super) const BOUND_LABEL: &str = "le";

/// The part of a histogram that a derived series exposes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Part {
    Sum,
    Count,
    /// The cumulative count up to the bound with this index. The index after the last bound is
    /// `+Inf`.
    Bucket(usize),
}

/// A selector that names a derived series, such as `x_bucket`.
pub(super) struct ClassicSelector {
    part: Part,
    /// The name of the derived series.
    name: String,
    /// The matchers for the underlying histogram. The last one matches its name.
    pub(super) matchers: Vec<Matcher>,
    /// The buckets of the latest float histogram with that name.
    pub(super) float_buckets: Option<Buckets>,
}

impl ClassicSelector {
    /// Returns `None` if `matchers` do not name a derived series, or if the query also selects the
    /// histogram itself. A query such as `rate(x[1m]) or rate(x_bucket[1m])` thus sees only the
    /// native histogram `x`.
    pub(super) fn of(matchers: &[Matcher]) -> Option<ClassicSelector> {
        let derived = matchers.iter().find_map(Matcher::metric)?;
        let parts = [("_bucket", Part::Bucket(0)), ("_sum", Part::Sum), ("_count", Part::Count)];
        let (name, part) =
            parts.iter().find_map(|(suffix, part)| Some((derived.strip_suffix(suffix)?, *part)))?;
        if selects(name) {
            return None;
        }

        let is_inherited =
            |matcher: &&Matcher| ![METRIC_NAME, BOUND_LABEL].contains(&matcher.name());
        let label_matchers = matchers.iter().filter(is_inherited).cloned();
        let name = Matcher::new(METRIC_NAME, MatchOp::Equal, name).ok()?;
        let matchers = label_matchers.chain([name]).collect();
        Some(ClassicSelector { part, name: derived.to_owned(), matchers, float_buckets: None })
    }

    /// The matcher for the histogram's name.
    pub(super) fn name(&self) -> &[Matcher] {
        &self.matchers[self.matchers.len() - 1..]
    }

    /// Returns the derived series that satisfy `matchers`. `definition` provides the bounds.
    pub(super) fn series(
        &self,
        histogram: QuerySeries,
        definition: &Definition,
        matchers: &[Matcher],
    ) -> Result<Vec<Arc<dyn Mergeable>>, QueryError> {
        let bounds = definition.buckets.bounds(definition.unit);
        let has_bounds = matches!(self.part, Part::Bucket(_));
        let recorded = if has_bounds { recorded_bounds(definition) } else { Box::default() };
        let negative_bounds = bounds.partition_point(|bound| *bound < 0.0).min(recorded.len());
        let cached_rows = Mutex::default();
        let pieces = has_bounds.then(|| PieceReader::new(definition));
        let parent = Arc::new(Histogram {
            histogram,
            bounds: recorded,
            negative_bounds,
            pieces,
            cached_rows,
        });

        // `x_bucket` has one series for each bound and one for `+Inf`. The other parts have one.
        let mut found: Vec<Arc<dyn Mergeable>> = Vec::new();
        let series_count = if has_bounds { bounds.len() + 1 } else { 1 };
        for index in 0..series_count {
            let part = if has_bounds { Part::Bucket(index) } else { self.part };
            let upper = bounds.get(index).copied().unwrap_or(f64::INFINITY);
            let bound = has_bounds.then(|| canonical_bound(upper));
            let bound_label = bound.as_deref().map(|bound| (BOUND_LABEL, bound));
            let inherited = parent.histogram.labels.iter().filter(|(key, _)| *key != METRIC_NAME);
            let labels =
                Labels::new(inherited.chain([(METRIC_NAME, &*self.name)]).chain(bound_label));
            if matchers.iter().all(|matcher| matcher.matches(&labels)) {
                charge(labels.bytes())?;
                found.push(Arc::new(ClassicSeries { labels, part, parent: parent.clone() }));
            }
        }
        Ok(found)
    }

    /// Returns the definition that provides the bucket bounds for a histogram's derived series.
    ///
    /// Version 1 of the on-disk log stored float histograms as HDR histograms, for which the log
    /// has no bounds. An HDR histogram that has ended and has no bounds therefore takes the bounds
    /// of the latest float histogram of the same name. Each bucket then continues as one series
    /// across the upgrade.
    pub(super) fn definition_with_bounds(&self, series: &StoredSeries) -> Arc<Definition> {
        let mut definition = series.key.definition.clone();
        let lacks_bounds =
            definition.kind == Kind::Histogram && definition.buckets == Buckets::Auto;
        if lacks_bounds
            && !series.is_live
            && let Some(buckets) = self.float_buckets
        {
            Arc::make_mut(&mut definition).buckets = buckets;
        }
        definition
    }
}

/// The most recently read time range in milliseconds, and its rows.
type CachedRows = (RangeInclusive<i64>, Arc<[Row]>);

/// A stored histogram. Its derived series share it, so that its rows are decoded only once.
struct Histogram {
    histogram: QuerySeries,
    /// The bounds in the recorded unit. Empty unless buckets are selected.
    bounds: Box<[u64]>,
    /// The number of bounds that are below zero, and therefore below every HDR bucket.
    negative_bounds: usize,
    /// `None` unless buckets are selected.
    pieces: Option<PieceReader>,
    cached_rows: Mutex<Option<CachedRows>>,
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
    counts: Vec<u64>,
    /// The sum in the recorded unit. For a float histogram, it holds the bits of an `f64`.
    sum: u128,
}

impl Histogram {
    /// Adds `delta` to `cumulative`.
    fn add(&self, cumulative: &mut Cumulative, delta: &BucketDelta) {
        let definition = &self.histogram.data.key.definition;
        let explicit_count = float_histogram::explicit_bucket_count(definition);
        let bucket_count = bucket_count_of(definition.precision);
        cumulative.counts.resize(self.bounds.len() + 1, 0);
        for &(bucket_index, count) in &delta.buckets {
            // Find the lowest bound that includes this bucket. A float histogram stores its
            // explicit buckets first. The HDR buckets after them count the same values again, so
            // they are skipped.
            let first_bound = match explicit_count {
                Some(buckets) if bucket_index as usize >= buckets => break,
                Some(_) => self.bounds.len().min(bucket_index as usize),
                None if bucket_index as usize >= bucket_count => {
                    let read = |reader: &PieceReader| reader.read(bucket_index as usize, count);
                    if let Some(piece) = self.pieces.as_ref().and_then(read) {
                        self.subtract(cumulative, piece);
                    }
                    continue;
                }
                None => self
                    .first_bound_from(bucket_range(definition.precision, bucket_index as usize).0),
            };
            for total in &mut cumulative.counts[first_bound..] {
                *total = total.wrapping_add(count);
            }
        }
        cumulative.sum = cumulative.sum.wrapping_add(delta.sum);
    }

    /// Returns the index of the lowest bound that includes `value`.
    fn first_bound_from(&self, value: u64) -> usize {
        self.bounds.partition_point(|bound| *bound < value).max(self.negative_bounds)
    }

    /// Takes `piece` out of the counts at the bounds in its bucket that its values exceed. A piece of
    /// an unknown split has the bound zero, which splits no bucket.
    fn subtract(&self, cumulative: &mut Cumulative, Piece { above, count }: Piece) {
        let shape = shape_of(self.histogram.data.key.definition.precision);
        let (low, high) = shape.bucket_of(above.bound);
        if above.bound < high {
            let exceeded = self.first_bound_from(low)..self.first_bound_from(above.bound + 1);
            for total in &mut cumulative.counts[exceeded] {
                *total = total.saturating_sub(count);
            }
        }
    }

    /// Returns the samples in `from_ms..=to_ms`. The result is cached, because each derived series
    /// reads the same range.
    fn rows(&self, from_ms: i64, to_ms: i64) -> Arc<[Row]> {
        let mut cached_rows = self.cached_rows.lock();
        if let Some((range, rows)) = &*cached_rows
            && *range == (from_ms..=to_ms)
        {
            return rows.clone();
        }

        let mut rows = Vec::new();
        let mut is_within_limit = true;
        let add = |cumulative: &mut Cumulative, delta: &BucketDelta| self.add(cumulative, delta);
        self.histogram.for_each_cumulative(from_ms, to_ms, add, |time, cumulative| {
            // Stop collecting rows at the query's memory limit. The query fails later, when the
            // evaluator counts the result towards the same limit.
            if is_within_limit {
                is_within_limit =
                    charge(size_of::<Row>() + size_of_val(&*cumulative.counts)).is_ok();
                rows.push(Row { time, cumulative: Some(cumulative.clone()) });
            }
        });

        // The only float samples of a histogram are the staleness markers at which it ends.
        let mut stale_markers = Vec::new();
        self.histogram.floats(from_ms, to_ms, &mut stale_markers);
        rows.extend(stale_markers.into_iter().map(|(time, _)| Row { time, cumulative: None }));
        rows.sort_by_key(|row| row.time);
        let rows: Arc<[Row]> = rows.into();
        *cached_rows = Some((from_ms..=to_ms, rows.clone()));
        rows
    }
}

/// A series derived from one part of a histogram.
struct ClassicSeries {
    labels: Labels,
    part: Part,
    parent: Arc<Histogram>,
}

impl Mergeable for ClassicSeries {
    fn stored(&self) -> &QuerySeries {
        &self.parent.histogram
    }

    fn stored_readings(&self, from_ms: i64, to_ms: i64) -> Vec<(i64, Reading)> {
        let definition = &self.stored().data.key.definition;
        let divisor = definition.unit.divisor() as f64;
        let reading = |Cumulative { counts, sum }: &Cumulative| {
            let count = counts.last().map_or(0.0, |count| *count as f64);
            let (value, guard) = match self.part {
                Part::Sum if definition.kind == Kind::FloatHistogram => {
                    (float_histogram::decode_sum(*sum), count)
                }
                Part::Sum => (*sum as f64 / divisor, count),
                Part::Count => (count, f64::NAN),
                Part::Bucket(index) => {
                    let up_to = counts.get(index).map_or(0.0, |count| *count as f64);
                    (up_to, count - up_to)
                }
            };
            Reading { value, guard }
        };
        let stale = Reading { value: STALE, guard: f64::NAN };
        let sample = |row: &Row| (row.time, row.cumulative.as_ref().map_or(stale, reading));
        self.parent.rows(from_ms, to_ms).iter().map(sample).collect()
    }
}

impl Series for ClassicSeries {
    fn labels(&self) -> &Labels {
        &self.labels
    }

    fn content(&self) -> Content {
        Content::Floats
    }

    fn floats(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, f64)>) {
        let mut readings = self.stored_readings(from_ms, to_ms);
        self.stored().first_readings.raise(&mut readings);
        out.extend(readings.into_iter().map(|(time, reading)| (time, reading.value)));
    }

    fn histograms(&self, _: i64, _: i64, _: &mut Vec<(i64, Arc<Distribution>)>) {}
}
