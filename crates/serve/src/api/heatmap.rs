//! `/api/v1/heatmap`: where the values of a histogram lie over time. An expression that results in histograms, as
//! `increase(wait_seconds[5s])` does, is evaluated at steps as `query_range` does it; all series of a step together are a column.
//!
//! HDR histograms have hundreds of buckets, of which a screen shows few: rows are fractions of an octave
//! ([`RESOLUTION`] to each), the same for every column of every answer, so that columns can be put side by side and added. A
//! value `v` is in the row `floor(log2(v) * RESOLUTION)`. A bucket that is wider than a row (of a classic histogram) is spread evenly
//! over its rows.
//!
//! ```json
//! {"resolution":4,"columns":[{"time":1700000000,"count":12,"zero":0,"quantiles":[0.0001],"first":-53,"counts":[3,0,9]}]}
//! ```
//!
//! `first` is the row of the first of `counts`, `zero` the number of values that are zero, or less; `quantiles` are those of the whole
//! column that parameters `quantile` asked for, of the buckets as they were before they became rows. Classic histograms are understood
//! as well: series that differ in `le`.

use super::parameters::{bounded, query, range_of};
use super::write::{Written, number, seconds, written};
use super::{Api, Data, Failure, Form};
use crate::json::{Json, Value, list, object};
use std::collections::BTreeMap;
use tachometer_limits::MAX_HEATMAP_COLUMNS;
use tachometer_query::current::take;
use tachometer_query::{
    Answer, Bucket, Context, Distribution, InstantSample, Labels, QueryError, Sample,
};

const RESOLUTION: f64 = 4.0;

/// The values of all series, by step.
type Columns = BTreeMap<i64, Distribution>;

impl Api {
    pub(super) fn heatmap(&self, context: &Context, form: &Form) -> Data {
        let (span, step_ms) = range_of(form)?;
        if (span.1 - span.0) / step_ms >= MAX_HEATMAP_COLUMNS as i64 {
            let why = format!(
                "a heat map can have at most {MAX_HEATMAP_COLUMNS} columns; use a longer step"
            );
            return Err(Failure::bad_data(why));
        }
        let context = bounded(context, form)?;
        let answer = query(form)?.range_in(&*self.source, span, step_ms, &context)?;
        Ok(shown(&columns(&answer)?, &quantiles(form)?)?)
    }
}

pub(super) fn quantiles(form: &Form) -> Result<Vec<f64>, Failure> {
    let one = |text: &str| text.parse().ok().filter(|quantile| (0.0..=1.0).contains(quantile));
    let all = form.all("quantile").map(|text| {
        one(text).ok_or_else(|| {
            Failure::parameter("quantile", "a quantile must be a number from 0 to 1")
        })
    });
    all.collect()
}

/// An answer as a heat map; an error, if it is of numbers that are no buckets either.
pub(super) fn columns(answer: &Answer) -> Result<Columns, QueryError> {
    let (mut columns, mut classic) = (Columns::new(), Classic::new());
    match answer {
        Answer::Matrix(ranges) => {
            for range in ranges {
                for (time, histogram) in &range.histograms {
                    columns.entry(*time).or_default().add(histogram);
                }
                if !range.floats.is_empty() {
                    let of = bound_of(&range.labels)?;
                    for (time, value) in &range.floats {
                        note(&mut classic, *time, &of, *value)?;
                    }
                }
            }
        }
        Answer::Vector(samples) => {
            for InstantSample { labels, time_ms, value } in samples {
                match value {
                    Sample::Histogram(value) => columns.entry(*time_ms).or_default().add(value),
                    Sample::Float(value) => {
                        note(&mut classic, *time_ms, &bound_of(labels)?, *value)?
                    }
                }
            }
        }
        _ => return Err(no_buckets()),
    }
    // A histogram that is there in both ways is one.
    classic.retain(|(time, _), _| !columns.contains_key(time));
    for ((time, _), bounds) in classic {
        columns.entry(time).or_default().add(&of_bounds(bounds));
    }
    Ok(columns)
}

fn no_buckets() -> QueryError {
    QueryError::invalid(
        "a heat map needs histograms, such as increase(wait_seconds[5s]), or series with an le label",
    )
}

/// Cumulative counts up to bounded, by time and the labels beside `le`.
type Classic = BTreeMap<(i64, Labels), Vec<(f64, f64)>>;

/// The bound of a classic histogram's bucket, and its other labels.
fn bound_of(labels: &Labels) -> Result<(f64, Labels), QueryError> {
    let bound = labels.get("le").and_then(|bound| bound.parse::<f64>().ok());
    let others = labels.iter().filter(|(name, _)| *name != "le");
    Ok((bound.ok_or_else(no_buckets)?, Labels::new(others)))
}

fn note(
    classic: &mut Classic,
    time: i64,
    (bound, others): &(f64, Labels),
    value: f64,
) -> Result<(), QueryError> {
    let bounds = classic.entry((time, others.clone())).or_default();
    let had = bounds.capacity();
    bounds.push((*bound, value));
    // With the place of a new list.
    take((bounds.capacity() - had) * size_of::<(f64, f64)>() + if had == 0 { 96 } else { 0 })
}

fn of_bounds(mut bounds: Vec<(f64, f64)>) -> Distribution {
    bounds.retain(|(_, count)| count.is_finite());
    bounds.sort_by(|a, b| a.0.total_cmp(&b.0));
    let (mut lower, mut before) = (0.0, 0.0);
    let mut buckets = Vec::with_capacity(bounds.len());
    for (bound, count) in bounds {
        // Nobody knows how far the last one reaches.
        let upper = if bound.is_finite() { bound } else { lower };
        buckets.push(Bucket {
            lower: f64::min(lower, upper),
            upper,
            count: f64::max(count - before, 0.0),
        });
        (lower, before) = (upper, f64::max(count, before));
    }
    Distribution::new(before, f64::NAN, buckets)
}

/// The number of values that are not above zero, the first row, and the counts from there on.
fn rows(column: &Distribution) -> (f64, i32, Vec<f64>) {
    let mut zero = 0.0;
    let mut rows: BTreeMap<i32, f64> = BTreeMap::new();
    for bucket in column.buckets().iter().filter(|bucket| bucket.count > 0.0) {
        // The bucket above the last explicit bound is shown at that bound.
        let upper = if bucket.upper.is_finite() { bucket.upper } else { bucket.lower };
        if upper <= 0.0 {
            zero += bucket.count;
            continue;
        }
        // The first bucket of a classic histogram begins at zero, which has no logarithm.
        let lower = if bucket.lower > 0.0 { bucket.lower } else { upper / 2.0 };
        let at = |value: f64| value.log2() * RESOLUTION;
        let (from, to) = (at(lower), at(upper));
        let (first, last) = (from.floor() as i32, to.floor() as i32);
        if to - from < 1.0 {
            // As a bucket of an HDR histogram: a part of a row, or on the border of two.
            *rows.entry(((from + to) / 2.0).floor() as i32).or_default() += bucket.count;
            continue;
        }
        for row in first..=last {
            let part = (to.min(f64::from(row) + 1.0) - from.max(f64::from(row))) / (to - from);
            *rows.entry(row).or_default() += bucket.count * part;
        }
    }
    let (Some(first), Some(last)) = (rows.keys().next().copied(), rows.keys().next_back().copied())
    else {
        return (zero, 0, Vec::new());
    };
    let count = |row| rows.get(&row).copied().unwrap_or_default();
    (zero, first, (first..=last).map(count).collect())
}

pub(super) fn shown(columns: &Columns, quantiles: &[f64]) -> Written {
    let columns = columns.iter().map(|(time, column)| shown_column(*time, column, quantiles));
    written(object(|out| out.field("resolution", RESOLUTION).field("columns", list(columns))))
}

fn shown_column(time_ms: i64, column: &Distribution, quantiles: &[f64]) -> impl Value {
    let count = |count| move |out: &mut Json| number(&mut out.text, rounded(count));
    let quantiles = quantiles.iter().map(|quantile| {
        let value = column.quantile(*quantile);
        value.is_finite().then_some(move |out: &mut Json| number(&mut out.text, value))
    });
    let (zero, first, counts) = rows(column);
    object(move |out| {
        out.field("time", |out: &mut Json| seconds(&mut out.text, time_ms))
            .field("count", count(column.count()))
            .field("zero", count(zero))
            .field("quantiles", list(quantiles))
            .field("first", first)
            .field("counts", list(counts.into_iter().map(count)))
    })
}

/// To thousandths: counts are extrapolated to the window.
fn rounded(count: f64) -> f64 {
    if count.is_finite() { (count * 1_000.0).round() / 1_000.0 } else { 0.0 }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;

    fn bucket(lower: f64, upper: f64, count: f64) -> Bucket {
        Bucket { lower, upper, count }
    }

    #[test]
    fn values_are_in_the_row_of_their_logarithm() {
        let fine = vec![
            bucket(0.0, 0.0, 2.0),
            bucket(1.0, 1.01, 3.0),
            bucket(1.5, 1.51, 4.0),
            bucket(4.0, 4.04, 5.0),
        ];
        let (zero, first, counts) = rows(&Distribution::new(14.0, 0.0, fine));
        assert_eq!((zero, first), (2.0, 0));
        assert_eq!(counts, [3.0, 0.0, 4.0, 0.0, 0.0, 0.0, 0.0, 0.0, 5.0]);
    }

    #[test]
    fn a_wide_bucket_is_spread_and_nothing_is_lost() {
        let (zero, first, counts) =
            rows(&Distribution::new(8.0, 0.0, vec![bucket(0.25, 1.0, 8.0)]));
        assert_eq!((zero, first, &counts[..8]), (0.0, -8, &[1.0; 8][..]));
        assert_eq!(counts.iter().sum::<f64>(), 8.0);
        assert_eq!(rows(&Distribution::default()), (0.0, 0, Vec::new()));
    }

    #[test]
    fn unbounded_buckets_are_shown_at_their_finite_end() {
        let column = Distribution::custom(6.0, 0.0, [-1.0, 4.0], [1.0, 0.0, 5.0]);
        assert_eq!(rows(&column), (1.0, 8, vec![5.0]));
    }

    #[test]
    fn classic_histograms_are_understood_and_numbers_are_refused() {
        let sample = |labels: &[(&str, &str)], value| InstantSample {
            labels: Labels::new(labels.iter().copied()),
            time_ms: 1_500,
            value: Sample::Float(value),
        };
        let buckets = [("0.5", 2.0), ("1", 5.0), ("+Inf", 5.0)];
        let buckets = buckets.map(|(bound, count)| sample(&[("le", bound), ("a", "b")], count));
        let columns = columns(&Answer::Vector(buckets.into())).unwrap();
        let (_, first, counts) = rows(&columns[&1_500]);
        assert_eq!((first, counts.iter().sum::<f64>()), (-8, 5.0));
        let text = shown(&columns, &[0.4]).unwrap();
        let wanted = r#"{"resolution":4,"columns":[{"time":1.500,"count":5,"zero":0,"quantiles":[0.5],"first":-8,"counts":["#;
        assert!(text.starts_with(wanted), "{text}");
        let refused = super::columns(&Answer::Vector(vec![sample(&[("a", "b")], 1.0)]));
        assert!(refused.unwrap_err().to_string().contains("le"));
    }

    #[test]
    fn columns_of_several_series_are_added() {
        let one = Arc::new(Distribution::new(1.0, 1.0, vec![bucket(1.0, 1.0, 1.0)]));
        let sample = |name| InstantSample {
            labels: Labels::new([("a", name)]),
            time_ms: 0,
            value: Sample::Histogram(one.clone()),
        };
        let columns = columns(&Answer::Vector(vec![sample("x"), sample("y")])).unwrap();
        assert_eq!(rows(&columns[&0]), (0.0, 0, vec![2.0]));
    }
}
