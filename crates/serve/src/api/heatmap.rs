//! `/api/v1/heatmap`: the distribution of a histogram's values over time.
//!
//! An expression that returns histograms, such as `increase(wait_seconds[5s])`, is evaluated like a
//! range query. The series at each step are merged into one column.
//!
//! HDR (high dynamic range) histograms have more buckets than a screen can show, so the buckets are
//! merged into [`ROWS_PER_DOUBLING`] rows for each power of two: a value `v` is in row
//! `floor(log2(v) * ROWS_PER_DOUBLING)`. All responses use the same rows, so their columns can be
//! aligned and added. If a bucket is wider than a row, its count is spread evenly over the rows it
//! covers.
//!
//! ```json
//! {"resolution":4,"columns":[{"time":1700000000,"count":12,"zero":0,"quantiles":[0.0001],"first":-53,"counts":[3,0,9]}]}
//! ```
//!
//! `first` is the row of `counts[0]`, and `zero` counts the values that are zero or negative.
//! `quantiles` has one value for each `quantile` parameter, computed from the original buckets.
//! Float series that differ only in their `le` label are treated as the buckets of one classic
//! Prometheus histogram.

use super::parameters::{StepRange, client_settings, parse_range, query};
use super::serialize::{number, timestamp, to_json};
use super::{Api, ApiError, Form, JsonResult};
use crate::json::{Json, Value, list, object};
use crate::limits::MAX_HEATMAP_COLUMNS;
use std::collections::BTreeMap;
use tachometer_query::current::charge;
use tachometer_query::{
    Answer, Bucket, Context, Distribution, InstantSample, Labels, QueryError, Sample,
};

const ROWS_PER_DOUBLING: f64 = 4.0;

/// The merged distribution of all series at each step, keyed by time in milliseconds.
type Columns = BTreeMap<i64, Distribution>;

impl Api {
    pub(super) fn heatmap(&self, context: &Context, form: &Form) -> JsonResult {
        let StepRange { start_ms, end_ms, step_ms } = parse_range(form)?;
        if (end_ms - start_ms) / step_ms >= MAX_HEATMAP_COLUMNS as i64 {
            let reason = format!(
                "a heat map can have at most {MAX_HEATMAP_COLUMNS} columns; use a longer step"
            );
            return Err(ApiError::bad_data(reason));
        }
        let context = context.with_settings(client_settings(context.settings(), form)?);
        let result = query(form)?.range_in(&*self.source, (start_ms, end_ms), step_ms, &context)?;
        render(&columns(&result)?, &quantiles(form)?)
    }
}

/// Parses the `quantile` parameters.
pub(super) fn quantiles(form: &Form) -> Result<Vec<f64>, ApiError> {
    let parse = |text: &str| match text.parse() {
        Ok(quantile @ 0.0..=1.0) => Ok(quantile),
        _ => Err(ApiError::parameter("quantile", "a quantile must be a number from 0 to 1")),
    };
    form.all("quantile").map(parse).collect()
}

/// Converts a query result to columns. Fails if the result is a scalar or a string, or has a float
/// series without a numeric `le` label.
pub(super) fn columns(result: &Answer) -> Result<Columns, QueryError> {
    let mut columns = Columns::new();
    let mut classic = ClassicHistograms::new();
    match result {
        Answer::Matrix(ranges) => {
            for range in ranges {
                for (time, histogram) in &range.histograms {
                    columns.entry(*time).or_default().add(histogram);
                }
                add_bucket(&mut classic, &range.labels, &range.floats)?;
            }
        }
        Answer::Vector(samples) => {
            for InstantSample { labels, time_ms, value } in samples {
                match value {
                    Sample::Histogram(value) => columns.entry(*time_ms).or_default().add(value),
                    Sample::Float(value) => {
                        add_bucket(&mut classic, labels, &[(*time_ms, *value)])?
                    }
                }
            }
        }
        _ => return Err(no_buckets_error()),
    }

    // Do not count a histogram twice if it is present in both native and classic form.
    let native_times: Vec<i64> = columns.keys().copied().collect();
    for ((time, _), bounds) in classic {
        if native_times.binary_search(&time).is_err() {
            columns.entry(time).or_default().add(&from_cumulative(bounds));
        }
    }
    Ok(columns)
}

fn no_buckets_error() -> QueryError {
    QueryError::invalid(
        "a heat map needs histograms, such as increase(wait_seconds[5s]), or series with an le \
         label",
    )
}

/// Upper bounds and cumulative counts, keyed by time and the labels other than `le`.
type ClassicHistograms = BTreeMap<(i64, Labels), Vec<(f64, f64)>>;

/// Adds each sample of one `le` series to the classic histogram for the sample's timestamp, and
/// counts the new memory towards the request's limit.
fn add_bucket(
    classic: &mut ClassicHistograms,
    labels: &Labels,
    cumulative_counts: &[(i64, f64)],
) -> Result<(), QueryError> {
    if cumulative_counts.is_empty() {
        return Ok(());
    }
    let bound = labels.get("le").and_then(|le| le.parse().ok()).ok_or_else(no_buckets_error)?;
    let other_labels = Labels::new(labels.iter().filter(|(name, _)| *name != "le"));

    for &(time_ms, count) in cumulative_counts {
        let bounds = classic.entry((time_ms, other_labels.clone())).or_default();
        let old_capacity = bounds.capacity();
        bounds.push((bound, count));
        // The first bucket of a histogram also adds a map entry, of about 96 bytes.
        let entry_bytes = if old_capacity == 0 { 96 } else { 0 };
        charge((bounds.capacity() - old_capacity) * size_of::<(f64, f64)>() + entry_bytes)?;
    }
    Ok(())
}

/// Converts a classic histogram's pairs of upper bound and cumulative count to a distribution.
fn from_cumulative(mut bounds: Vec<(f64, f64)>) -> Distribution {
    bounds.retain(|(_, count)| count.is_finite());
    bounds.sort_by(|a, b| a.0.total_cmp(&b.0));
    let mut lower = 0.0;
    let mut previous_count = 0.0;
    let mut buckets = Vec::with_capacity(bounds.len());
    for (bound, count) in bounds {
        // The `+Inf` bucket has no known extent, so collapse it onto its lower bound.
        let upper = if bound.is_finite() { bound } else { lower };
        let bucket_count = f64::max(count - previous_count, 0.0);
        buckets.push(Bucket { lower: f64::min(lower, upper), upper, count: bucket_count });
        lower = upper;
        previous_count = f64::max(count, previous_count);
    }
    // The buckets do not include the sum of the values, so it is NaN.
    Distribution::new(previous_count, f64::NAN, buckets)
}

/// Distributes a column over rows. Returns the count of non-positive values, the number of the
/// first row, and the count of each row from the first to the last.
fn rows(column: &Distribution) -> (f64, i32, Vec<f64>) {
    let mut zero = 0.0;
    let mut rows: BTreeMap<i32, f64> = BTreeMap::new();
    for bucket in column.buckets().iter().filter(|bucket| bucket.count > 0.0) {
        // A bucket that extends to infinity is shown at its lower bound.
        let upper = if bucket.upper.is_finite() { bucket.upper } else { bucket.lower };
        if upper <= 0.0 {
            zero += bucket.count;
            continue;
        }

        // The first bucket of a classic histogram begins at zero, which has no logarithm. Show it
        // from half of its upper bound instead.
        let lower = if bucket.lower > 0.0 { bucket.lower } else { upper / 2.0 };
        let row_of = |value: f64| value.log2() * ROWS_PER_DOUBLING;
        let (from, to) = (row_of(lower), row_of(upper));
        let (first, last) = (from.floor() as i32, to.floor() as i32);
        if to - from < 1.0 {
            // The bucket is narrower than a row, as HDR buckets are. Use the row of its midpoint.
            *rows.entry(((from + to) / 2.0).floor() as i32).or_default() += bucket.count;
            continue;
        }

        for row in first..=last {
            let fraction = (to.min(f64::from(row) + 1.0) - from.max(f64::from(row))) / (to - from);
            *rows.entry(row).or_default() += bucket.count * fraction;
        }
    }

    let (Some(&first), Some(&last)) = (rows.keys().next(), rows.keys().next_back()) else {
        return (zero, 0, Vec::new());
    };
    let count = |row| rows.get(&row).copied().unwrap_or_default();
    (zero, first, (first..=last).map(count).collect())
}

/// Serializes `columns` in the format that the module documentation shows.
pub(super) fn render(columns: &Columns, quantiles: &[f64]) -> JsonResult {
    let columns = columns.iter().map(|(time, column)| column_json(*time, column, quantiles));
    to_json(object! { "resolution": ROWS_PER_DOUBLING, "columns": list(columns) })
}

fn column_json(time_ms: i64, column: &Distribution, quantiles: &[f64]) -> impl Value {
    let count = |count| move |out: &mut Json| number(&mut out.text, rounded(count));
    let quantiles = quantiles.iter().map(|quantile| {
        let value = column.quantile(*quantile);
        value.is_finite().then_some(move |out: &mut Json| number(&mut out.text, value))
    });
    let (zero, first, counts) = rows(column);
    object! {
        "time": timestamp(time_ms),
        "count": count(column.count()),
        "zero": count(zero),
        "quantiles": list(quantiles),
        "first": first,
        "counts": list(counts.into_iter().map(count)),
    }
}

/// Rounds to three decimal places. Counts can be fractional, because `increase` extrapolates them.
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
    fn rows_are_logarithmic() {
        let fine = vec![
            bucket(0.0, 0.0, 2.0),
            bucket(1.0, 1.01, 3.0),
            bucket(1.5, 1.51, 4.0),
            bucket(4.0, 4.04, 5.0),
        ];
        let (zero, first, counts) = rows(&Distribution::new(14.0, 0.0, fine));
        assert_eq!((zero, first), (2.0, 0));
        // The values 1, 1.5 and 4 are in rows 0, 2 and 8.
        assert_eq!(counts, [3.0, 0.0, 4.0, 0.0, 0.0, 0.0, 0.0, 0.0, 5.0]);
    }

    #[test]
    fn wide_bucket_is_spread_without_losing_counts() {
        let (zero, first, counts) =
            rows(&Distribution::new(8.0, 0.0, vec![bucket(0.25, 1.0, 8.0)]));
        // The bucket spans two powers of two, which are the eight rows from -8 to -1.
        assert_eq!((zero, first, &counts[..8]), (0.0, -8, &[1.0; 8][..]));
        assert_eq!(counts.iter().sum::<f64>(), 8.0);
        assert_eq!(rows(&Distribution::default()), (0.0, 0, Vec::new()));
    }

    #[test]
    fn unbounded_buckets_are_shown_at_their_finite_end() {
        let column = Distribution::custom(6.0, 0.0, [-1.0, 4.0], [1.0, 0.0, 5.0]);
        // One value is at most -1, and five are above 4, which is in row 8.
        assert_eq!(rows(&column), (1.0, 8, vec![5.0]));
    }

    #[test]
    fn accepts_classic_histograms_and_rejects_plain_floats() {
        let sample = |labels: &[(&str, &str)], value| InstantSample {
            labels: Labels::new(labels.iter().copied()),
            time_ms: 1_500,
            value: Sample::Float(value),
        };
        let buckets = [("0.5", 2.0), ("1", 5.0), ("+Inf", 5.0)];
        let buckets = buckets.map(|(bound, count)| sample(&[("le", bound), ("a", "b")], count));
        let columns = columns(&Answer::Vector(buckets.into())).unwrap();
        let (_, first, counts) = rows(&columns[&1_500]);
        // The first bucket is shown from 0.25, which is in row -8.
        assert_eq!((first, counts.iter().sum::<f64>()), (-8, 5.0));
        let text = render(&columns, &[0.4]).unwrap();
        let expected = r#"{"resolution":4,"columns":[{"time":1.500,"count":5,"zero":0,"quantiles":[0.5],"first":-8,"counts":["#;
        assert!(text.starts_with(expected), "{text}");
        let refused = super::columns(&Answer::Vector(vec![sample(&[("a", "b")], 1.0)]));
        assert!(refused.unwrap_err().to_string().contains("le"));
    }

    #[test]
    fn columns_of_several_series_are_added() {
        let histogram = Arc::new(Distribution::new(1.0, 1.0, vec![bucket(1.0, 1.0, 1.0)]));
        let sample = |name| InstantSample {
            labels: Labels::new([("a", name)]),
            time_ms: 0,
            value: Sample::Histogram(histogram.clone()),
        };
        let columns = columns(&Answer::Vector(vec![sample("x"), sample("y")])).unwrap();
        assert_eq!(rows(&columns[&0]), (0.0, 0, vec![2.0]));
    }
}
