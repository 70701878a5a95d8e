//! Formats query results as tables or JSON.

use std::collections::HashMap;
use std::fmt::Write as _;
use std::time::{Duration, UNIX_EPOCH};

use serde_json::{Value, json};
use tachometer::query::{Answer, Distribution, Labels, METRIC_NAME, Sample, SampleRange};
use tachometer_query::number::{boundary_rule, number_text};

use crate::terminal::escape;
use crate::text::{format_duration, format_whole_seconds};

/// Sparkline characters, from lowest to highest.
const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];

/// Columns are padded to at most this many characters, so that one long label does not lengthen
/// every row.
const MAX_COLUMN_WIDTH: usize = 512;
/// The maximum number of sparkline characters in a table. Each row needs one character for every
/// timestamp that occurs in any series.
const MAX_BARS: usize = 1 << 24;

/// Formats a result as a table with one row per series. Range results get a sparkline.
///
/// `times` is the result of the same query wrapped in `timestamp(…)`. If it is given, a column
/// shows each sample's age at `at_ms`.
pub fn format_result(result: &Answer, times: Option<&Answer>, at_ms: i64) -> String {
    match result {
        Answer::Scalar { value, .. } => format!("{}\n", format_number(*value)),
        Answer::Text { value, .. } => format!("{}\n", escape(value)),
        Answer::Vector(samples) => {
            let times = times.map(sample_timestamps).unwrap_or_default();
            let mut rows = vec![["SERIES", "VALUE", "AGE"].map(str::to_owned).to_vec()];
            for sample in samples {
                let value = match &sample.value {
                    Sample::Float(value) => format_number(*value),
                    Sample::Histogram(histogram) => format_distribution(histogram),
                };
                let time = times.get(&without_metric_name(&sample.labels));
                let age = time.map(|time| age(at_ms.saturating_sub(*time))).unwrap_or_default();
                rows.push(vec![format_series(&sample.labels), value, age]);
            }
            if times.is_empty() {
                for row in &mut rows {
                    row.truncate(2);
                }
            }
            table(&rows)
        }
        Answer::Matrix(ranges) => {
            let header = ["SERIES", "FIRST", "LAST", "MIN", "MAX", "POINTS", ""];
            let mut rows = vec![header.map(str::to_owned).to_vec()];
            let times = all_times(ranges);
            let (times, note) = if times.len().saturating_mul(ranges.len()) <= MAX_BARS {
                (&times[..], "")
            } else {
                (&[][..], "too many points to draw; query fewer series or a shorter range\n")
            };
            rows.extend(ranges.iter().map(|range| range_row(range, times)));
            table(&rows) + note
        }
    }
}

/// Whether no series were found.
pub fn is_empty(result: &Answer) -> bool {
    match result {
        Answer::Vector(samples) => samples.is_empty(),
        Answer::Matrix(ranges) => ranges.is_empty(),
        Answer::Scalar { .. } | Answer::Text { .. } => false,
    }
}

/// The message for an empty result at `at_ms`, when the data ends at `newest_ms`.
pub fn no_match_message(at_ms: i64, newest_ms: i64) -> String {
    let (at, newest) = (format_time(at_ms), format_time(newest_ms));
    if at_ms > newest_ms {
        format!(
            "no series match at {at}: the data ends at {newest}; omit --at to query that time\n"
        )
    } else {
        format!("no series match at {at}\n")
    }
}

/// Returns the evaluation time of an instant query, if its result contains it.
pub fn evaluation_time(result: &Answer) -> Option<i64> {
    match result {
        Answer::Scalar { time_ms, .. } | Answer::Text { time_ms, .. } => Some(*time_ms),
        Answer::Vector(samples) => samples.first().map(|sample| sample.time_ms),
        Answer::Matrix(_) => None,
    }
}

/// Reads each series' timestamp, in Unix milliseconds, from the result of a `timestamp(…)` query.
fn sample_timestamps(result: &Answer) -> HashMap<Labels, i64> {
    let Answer::Vector(samples) = result else { return HashMap::new() };
    let time = |sample: &Sample| sample.as_float().map(|seconds| (seconds * 1000.0) as i64);
    samples
        .iter()
        .filter_map(|sample| Some((without_metric_name(&sample.labels), time(&sample.value)?)))
        .collect()
}

fn without_metric_name(labels: &Labels) -> Labels {
    Labels::new(labels.iter().filter(|(name, _)| *name != METRIC_NAME))
}

fn format_series(labels: &Labels) -> String {
    if labels.is_empty() { "{}".to_owned() } else { escape(&labels.to_string()).into_owned() }
}

/// The times at which any series has a point.
fn all_times(ranges: &[SampleRange]) -> Vec<i64> {
    let mut times = Vec::new();
    for range in ranges {
        times.extend(range.floats.iter().map(|(time, _)| *time));
        times.extend(range.histograms.iter().map(|(time, _)| *time));
    }
    times.sort_unstable();
    times.dedup();
    times
}

/// Returns the table cells for one series of a range result, with a sparkline over `times`.
fn range_row(range: &SampleRange, times: &[i64]) -> Vec<String> {
    // Plot histograms by their count, the most informative single number.
    let counts = range.histograms.iter().map(|(time, histogram)| (*time, histogram.count()));
    let mut points: Vec<(i64, f64)> = range.floats.iter().copied().chain(counts).collect();
    points.sort_unstable_by_key(|point| point.0);
    let finite = || points.iter().map(|point| point.1).filter(|value| value.is_finite());
    let low = finite().fold(f64::INFINITY, f64::min);
    let high = finite().fold(f64::NEG_INFINITY, f64::max);
    let format_cell = |value: Option<f64>| value.map(format_number).unwrap_or_default();
    let extreme = |value: f64| format_cell(value.is_finite().then_some(value));
    vec![
        format_series(&range.labels),
        format_cell(points.first().map(|point| point.1)),
        format_cell(points.last().map(|point| point.1)),
        extreme(low),
        extreme(high),
        points.len().to_string(),
        sparkline(&points, times, low, high),
    ]
}

/// Draws a bar for each time, or a blank where there is no value. `points` are pairs of a time and
/// a value, sorted by time. The bars are scaled from `low` to `high`.
fn sparkline(points: &[(i64, f64)], times: &[i64], low: f64, high: f64) -> String {
    let bar = |time: &i64| {
        let point = points.binary_search_by_key(time, |point| point.0).ok();
        match point.map(|index| points[index].1) {
            Some(value) if value.is_finite() && high > low => {
                // Halve the values, so that the difference of extreme values cannot overflow.
                let fraction = (value / 2.0 - low / 2.0) / (high / 2.0 - low / 2.0);
                BARS[((fraction * 7.0).round() as usize).min(7)]
            }
            // All finite values are equal, so draw them at half height.
            Some(value) if value.is_finite() => BARS[3],
            Some(value) if value == f64::INFINITY => '^',
            Some(value) if value == f64::NEG_INFINITY => 'v',
            _ => ' ',
        }
    };
    times.iter().map(bar).collect::<String>().trim_end().to_owned()
}

/// Formats `rows` as a table, with the first column aligned to the left and numbers to the right.
/// Sparklines are not padded.
fn table(rows: &[Vec<String>]) -> String {
    let columns = rows.first().map_or(0, Vec::len);
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max();
    let widths: Vec<usize> =
        (0..columns).map(|column| width(column).unwrap_or(0).min(MAX_COLUMN_WIDTH)).collect();
    let mut out = String::new();
    for row in rows {
        let mut line = String::new();
        for (column, (cell, width)) in row.iter().zip(&widths).enumerate() {
            // Writing to a string does not fail.
            let _ = match column {
                0 => write!(line, "{cell:<width$}"),
                // The sparkline of a range result.
                6 => write!(line, "  {cell}"),
                _ => write!(line, "  {cell:>width$}"),
            };
        }
        out.push_str(line.trim_end());
        out.push('\n');
    }
    out
}

fn format_distribution(histogram: &Distribution) -> String {
    let [p50, p99] = [0.5, 0.99].map(|q| format_number(histogram.quantile(q)));
    let (count, sum) = (format_number(histogram.count()), format_number(histogram.sum()));
    format!("count {count}, sum {sum}, p50 {p50}, p99 {p99}")
}

/// Formats a number with six significant figures, or all digits of an integer.
fn format_number(value: f64) -> String {
    if value.is_infinite() {
        return if value > 0.0 { "+Inf" } else { "-Inf" }.to_owned();
    }
    let magnitude = value.abs();
    if value.is_nan() || value == value.trunc() && magnitude < 1e15 {
        return format!("{value}");
    }
    if !(1e-5..1e15).contains(&magnitude) {
        return format!("{value:.5e}");
    }
    let decimals = (5 - magnitude.log10().floor() as i32).clamp(0, 12) as usize;
    let text = format!("{value:.decimals$}");
    if text.contains('.') {
        text.trim_end_matches('0').trim_end_matches('.').to_owned()
    } else {
        text
    }
}

/// Formats the age of a sample.
fn age(ms: i64) -> String {
    match u64::try_from(ms) {
        Ok(0) => "0 s".to_owned(),
        Ok(ms) if ms < 60_000 => format_duration(Duration::from_millis(ms)),
        Ok(ms) => format_whole_seconds(Duration::from_millis(ms)),
        // The age is negative if the clock of the queried process is ahead.
        Err(_) => format!("-{}", format_duration(Duration::from_millis(ms.unsigned_abs()))),
    }
}

fn format_time(ms: i64) -> String {
    // RFC 3339 cannot express a year after 9999.
    const YEAR_10000_MS: u64 = 253_402_300_800_000;
    match u64::try_from(ms) {
        Ok(ms) if ms < YEAR_10000_MS => {
            humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_millis(ms)).to_string()
        }
        _ => format!("{} s", ms as f64 / 1000.0),
    }
}

/// Converts a result to the `data` field of the Prometheus API.
pub fn to_api_json(result: &Answer) -> Value {
    let point = |time: i64, value: Value| json!([time as f64 / 1000.0, value]);
    let float = |time: i64, value: f64| point(time, json!(number_text(value)));
    let histogram = |time: i64, value: &Distribution| {
        let bucket = |bucket: &tachometer::query::Bucket| {
            json!([
                boundary_rule(bucket),
                number_text(bucket.lower),
                number_text(bucket.upper),
                number_text(bucket.count)
            ])
        };
        let buckets: Vec<Value> = value.buckets().iter().map(bucket).collect();
        let (count, sum) = (number_text(value.count()), number_text(value.sum()));
        point(time, json!({"count": count, "sum": sum, "buckets": buckets}))
    };
    let metric = |labels: &Labels| Value::from_iter(labels.iter());

    let (kind, json) = match result {
        Answer::Scalar { time_ms, value } => ("scalar", float(*time_ms, *value)),
        Answer::Text { time_ms, value } => ("string", point(*time_ms, json!(value))),
        Answer::Vector(samples) => {
            let to_json = |sample: &tachometer::query::InstantSample| match &sample.value {
                Sample::Float(value) => {
                    json!({"metric": metric(&sample.labels), "value": float(sample.time_ms, *value)})
                }
                Sample::Histogram(value) => {
                    json!({"metric": metric(&sample.labels), "histogram": histogram(sample.time_ms, value)})
                }
            };
            ("vector", samples.iter().map(to_json).collect())
        }
        Answer::Matrix(ranges) => {
            let to_json = |range: &SampleRange| {
                let mut out = json!({"metric": metric(&range.labels)});
                let floats: Vec<_> =
                    range.floats.iter().map(|(time, value)| float(*time, *value)).collect();
                let histograms =
                    range.histograms.iter().map(|(time, value)| histogram(*time, value));
                let histograms: Vec<_> = histograms.collect();
                if !floats.is_empty() {
                    out["values"] = floats.into();
                }
                if !histograms.is_empty() {
                    out["histograms"] = histograms.into();
                }
                out
            };
            ("matrix", ranges.iter().map(to_json).collect())
        }
    };
    json!({"resultType": kind, "result": json})
}

#[cfg(test)]
mod tests {
    use super::*;
    use tachometer::query::{Bucket, InstantSample};

    #[test]
    fn json_buckets_state_which_bounds_are_inclusive() {
        let buckets = [(-2.0, -1.0), (-1.0, 1.0), (1.0, 2.0)].map(|(lower, upper)| Bucket {
            lower,
            upper,
            count: 1.0,
        });
        let value = Sample::Histogram(Distribution::new(3.0, 0.0, buckets.to_vec()).into());
        let sample = InstantSample { labels: Labels::empty(), time_ms: 0, value };
        assert_eq!(
            to_api_json(&Answer::Vector(vec![sample]))["result"][0]["histogram"][1]["buckets"],
            json!([[1, "-2", "-1", "1"], [3, "-1", "1", "1"], [0, "1", "2", "1"]])
        );
    }

    #[test]
    fn numbers_have_six_figures() {
        for (value, expected) in [
            (0.0, "0"),
            (12.0, "12"),
            (123_456_789.0, "123456789"),
            (1.0 / 3.0, "0.333333"),
            (1234.5678, "1234.57"),
            (0.000_012_345, "0.000012345"),
            (1.5e-9, "1.50000e-9"),
            (1e300, "1.00000e300"),
            (-2.5, "-2.5"),
            (f64::NAN, "NaN"),
            (f64::NEG_INFINITY, "-Inf"),
        ] {
            assert_eq!(format_number(value), expected);
        }
    }

    #[test]
    fn columns_are_aligned_and_ages_shown() {
        let sample = |node: &str, value: f64| InstantSample {
            labels: Labels::new([("__name__", "up"), ("node", node)]),
            time_ms: 10_000,
            value: Sample::Float(value),
        };
        let result = Answer::Vector(vec![sample("n1", 1.0), sample("node two", -12.5)]);
        let times = Answer::Vector(vec![InstantSample {
            labels: Labels::new([("node", "n1")]),
            time_ms: 10_000,
            value: Sample::Float(8.75),
        }]);
        let expected = "SERIES               VALUE     AGE\n\
                      up{node=\"n1\"}            1  1.25 s\n\
                      up{node=\"node two\"}  -12.5\n";
        assert_eq!(format_result(&result, Some(&times), 10_000), expected);
        assert!(!format_result(&result, None, 10_000).contains("AGE"));
        assert_eq!(no_match_message(0, 0), "no series match at 1970-01-01T00:00:00.000Z\n");
        assert!(no_match_message(60_000, 0).contains("the data ends at 1970-01-01T00:00:00.000Z"));
        assert!(no_match_message(i64::MIN, 0).contains("no series"));
    }

    #[test]
    fn ranges_have_bars_and_gaps() {
        let range = |floats: &[(i64, f64)]| SampleRange {
            labels: Labels::empty(),
            floats: floats.to_vec(),
            histograms: Vec::new(),
        };
        let all = [
            range(&[(0, 0.0), (1, 7.0), (3, f64::INFINITY), (4, f64::NAN), (5, 3.5)]),
            range(&[(2, 1.0), (5, 1.0)]),
        ];
        let output = format_result(&Answer::Matrix(all.to_vec()), None, 5);
        let lines: Vec<_> = output.lines().collect();
        assert!(lines[1].ends_with("  ▁█ ^ ▅"), "{output}");
        assert!(lines[2].ends_with("    ▄  ▄"), "{output}");
        assert!(lines[1].contains("3.5"), "{output}");
        let extremes = range(&[(0, f64::MIN), (1, f64::MAX)]);
        assert_eq!(range_row(&extremes, &[0, 1]).last().unwrap(), "▁█");
    }
}
