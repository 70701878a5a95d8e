//! Runs test cases in the notation of Prometheus's PromQL tests: those in `questions/`, and
//! optionally Prometheus's own suite.

use crate::compare::is_near;
use crate::notation::{Command, ExpectedAnnotation, LOOKBACK, TestCase, Times, read, sample_time};
use std::collections::BTreeMap;
use std::sync::Arc;
use tachometer::query::{
    Answer, Distribution, Labels, Language, METRIC_NAME, Query, QueryError, Sample, Settings, noted,
};
use test_support::promql::memory::{MemorySeries, MemorySource};
use test_support::run_isolated;

/// The samples of a series, keyed by time in milliseconds.
type Points = BTreeMap<i64, Sample>;

/// Adds the samples of a `load` command to those already loaded.
fn load(
    memory: &mut BTreeMap<Labels, Points>,
    interval_ms: i64,
    series: &[(Labels, Vec<Option<Sample>>)],
) {
    for (labels, values) in series {
        let points = memory.entry(labels.clone()).or_default();
        let present = values
            .iter()
            .enumerate()
            .filter_map(|(index, value)| Some((sample_time(interval_ms, index), value.clone()?)));
        points.extend(present);
    }
}

/// The upper bound of a classic bucket, and its cumulative count at each time.
type Bucket<'a> = (f64, &'a Vec<Option<Sample>>);

/// Converts classic histograms to native histograms with the same bounds.
fn to_native(series: &[(Labels, Vec<Option<Sample>>)]) -> Vec<(Labels, Vec<Option<Sample>>)> {
    let mut classic: BTreeMap<Labels, Vec<Bucket<'_>>> = BTreeMap::new();
    for (labels, values) in series {
        let Some(name) = labels.metric().and_then(|name| name.strip_suffix("_bucket")) else {
            continue;
        };
        let Some(Ok(bound)) = labels.get("le").map(str::parse::<f64>) else { continue };
        let kept_labels = labels.iter().filter(|(key, _)| !["le", METRIC_NAME].contains(key));
        let labels = Labels::new(kept_labels.chain([(METRIC_NAME, name)]));
        classic.entry(labels).or_default().push((bound, values));
    }
    // Returns the sample at `index` of the `_sum` series that belongs to a histogram.
    let sum = |labels: &Labels, index: usize| {
        let name = format!("{}_sum", labels.metric().unwrap_or_default());
        let sum_labels =
            labels.iter().filter(|(key, _)| *key != METRIC_NAME).chain([(METRIC_NAME, &*name)]);
        let sum_labels = Labels::new(sum_labels);
        let found = series.iter().find(|(labels, _)| *labels == sum_labels)?;
        found.1.get(index)?.as_ref()?.as_float()
    };
    let converted = classic.into_iter().map(|(labels, mut buckets)| {
        buckets.sort_by(|a, b| a.0.total_cmp(&b.0));
        buckets.dedup_by_key(|(bound, _)| *bound);
        let bounds: Vec<f64> =
            buckets.iter().map(|(bound, _)| *bound).filter(|bound| bound.is_finite()).collect();
        let longest = buckets.iter().map(|(_, values)| values.len()).max().unwrap_or(0);
        let values = (0..longest).map(|index| {
            let cumulative =
                buckets.iter().map(|(_, values)| values.get(index)?.as_ref()?.as_float());
            let cumulative: Vec<f64> = cumulative.collect::<Option<_>>()?;
            let counts = cumulative.iter().scan(0.0, |before, now| {
                let count = now - *before;
                *before = *now;
                Some(count)
            });
            let (total, counts): (f64, Vec<f64>) = (*cumulative.last()?, counts.collect());
            let sum = sum(&labels, index).unwrap_or(0.0);
            let converted = Distribution::custom(total, sum, bounds.clone(), counts);
            Some(Sample::Histogram(converted.into()))
        });
        let values = values.collect();
        (labels, values)
    });
    converted.collect()
}

fn memory_source(series: &BTreeMap<Labels, Points>) -> MemorySource {
    let all = series.iter().map(|(labels, points)| {
        let mut stored = MemorySeries { labels: labels.clone(), ..MemorySeries::default() };
        for (time, value) in points {
            match value {
                Sample::Float(value) => stored.floats.push((*time, *value)),
                Sample::Histogram(value) => stored.histograms.push((*time, value.clone())),
            }
        }
        Arc::new(stored)
    });
    MemorySource(all.collect())
}

/// Like [`is_near`], but also accepts the relative error of 1e-6 that Prometheus's tests allow.
fn is_close(a: f64, b: f64) -> bool {
    is_near(a, b) || (a - b).abs() <= 1e-6 * a.abs().max(b.abs())
}

/// Compares samples with the tolerance of Prometheus's tests.
fn is_same_sample(a: &Sample, b: &Sample) -> bool {
    match (a, b) {
        (Sample::Float(a), Sample::Float(b)) => is_close(*a, *b),
        (Sample::Histogram(a), Sample::Histogram(b)) => {
            let is_same_length = a.buckets().len() == b.buckets().len();
            let buckets = a.buckets().iter().zip(b.buckets());
            is_same_length
                && is_close(a.count(), b.count())
                && is_close(a.sum(), b.sum())
                && buckets.into_iter().all(|(a, b)| {
                    is_close(a.lower, b.lower)
                        && is_close(a.upper, b.upper)
                        && is_close(a.count, b.count)
                })
        }
        _ => false,
    }
}

fn evaluate(
    case: &TestCase,
    memory: &MemorySource,
    settings: &Settings,
) -> Result<Answer, QueryError> {
    let query = Query::parse(&case.text)?;
    match case.times {
        Times::At(time) => query.instant(memory, time, settings),
        Times::Range(from, to, step) => query.range(memory, (from, to), step, settings),
    }
}

/// Converts a result to a list of series, preserving their order.
fn series(result: Answer) -> Vec<(Labels, Points)> {
    match result {
        Answer::Vector(samples) => samples
            .into_iter()
            .map(|item| (item.labels, [(item.time_ms, item.value)].into()))
            .collect(),
        Answer::Matrix(ranges) => {
            let range = |range: tachometer::query::SampleRange| {
                let floats = range.floats.into_iter().map(|(at, value)| (at, Sample::Float(value)));
                let histograms = range.histograms.into_iter();
                let histograms = histograms.map(|(at, value)| (at, Sample::Histogram(value)));
                (range.labels, floats.chain(histograms).collect())
            };
            ranges.into_iter().map(range).collect()
        }
        Answer::Scalar { time_ms, value } => {
            vec![(Labels::empty(), [(time_ms, Sample::Float(value))].into())]
        }
        Answer::Text { .. } => Vec::new(),
    }
}

/// Evaluates a case, and describes how the result differs from the expected one.
fn check(case: &TestCase, memory: &MemorySource) -> Result<(), String> {
    let settings = Settings { lookback: LOOKBACK, ..Settings::default() };
    let (actual, annotations) = noted(|| evaluate(case, memory, &settings));
    let actual = match actual {
        Err(_) if case.fails => return Ok(()),
        Err(error) => return Err(error.to_string()),
        Ok(actual) if case.fails => return Err(format!("no error, but {actual:?}")),
        Ok(actual) => actual,
    };
    for (expectation, text) in &case.annotations {
        // Keeps only the annotations that Prometheus also produces, and removes the trailing
        // ` (line:column)` from each.
        let prometheus_annotations = |all: &[String]| -> Vec<String> {
            let from_prometheus = all.iter().filter(|item| item.starts_with("PromQL "));
            from_prometheus
                .map(|item| {
                    item.rsplit_once(" (").map_or(item.clone(), |(item, _)| item.to_owned())
                })
                .collect()
        };
        let (all, is_expected) = match expectation {
            ExpectedAnnotation::Warning => (prometheus_annotations(&annotations.warnings), true),
            ExpectedAnnotation::NoWarning => (prometheus_annotations(&annotations.warnings), false),
            ExpectedAnnotation::Info => (prometheus_annotations(&annotations.infos), true),
            ExpectedAnnotation::NoInfo => (prometheus_annotations(&annotations.infos), false),
        };
        let text =
            text.as_ref().map(|text| text.rsplit_once(" (1:").map_or(&**text, |(text, _)| text));
        let found = text.map_or(!all.is_empty(), |text| all.iter().any(|item| item == text));
        if found != is_expected {
            return Err(format!("{expectation:?} {text:?}, not {all:?}"));
        }
    }
    if let Some(text) = &case.text_value {
        return match actual {
            Answer::Text { value, .. } if value == *text => Ok(()),
            other => Err(format!("{text:?}, not {other:?}")),
        };
    }
    let actual = series(actual);
    let steps =
        |(from, to, step)| (0..).map(move |n| from + n * step).take_while(move |at| *at <= to);
    let times: Vec<i64> = match (case.range, case.times) {
        (None, Times::At(time)) => vec![time],
        (Some(range), _) => steps(range).collect(),
        (None, Times::Range(from, to, step)) => steps((from, to, step)).collect(),
    };
    let expected: Vec<(Labels, Points)> = match case.number {
        Some(number) => {
            let points = times.iter().map(|time| (*time, Sample::Float(number))).collect();
            vec![(Labels::empty(), points)]
        }
        None => {
            let points = |values: &Vec<Option<Sample>>| {
                let present = times.iter().zip(values);
                present.filter_map(|(time, value)| Some((*time, value.clone()?))).collect()
            };
            case.series.iter().map(|(labels, values)| (labels.clone(), points(values))).collect()
        }
    };
    let mismatch = || {
        let text = |all: &[(Labels, Points)]| {
            let all = all.iter().map(|(labels, points)| {
                let points = points.values().map(|value| match value {
                    Sample::Float(value) => value.to_string(),
                    Sample::Histogram(value) => value.to_string(),
                });
                format!("{labels} {}", points.collect::<Vec<_>>().join(" "))
            });
            all.collect::<Vec<_>>().join("; ")
        };
        Err(format!("expected {}\n          found {}", text(&expected), text(&actual)))
    };
    if actual.len() != expected.len() {
        return mismatch();
    }
    for (index, (labels, points)) in expected.iter().enumerate() {
        let found = if case.is_ordered {
            Some(&actual[index]).filter(|(other, _)| other == labels)
        } else {
            actual.iter().find(|(other, _)| other == labels)
        };
        let Some((_, found)) = found else { return mismatch() };
        let is_same = found.len() == points.len()
            && found
                .iter()
                .zip(points)
                .all(|((a, item), (b, other))| a == b && is_same_sample(item, other));
        if !is_same {
            return mismatch();
        }
    }
    Ok(())
}

/// Runs a test file. Returns the number of cases, and a description of each failure that starts
/// with the case's line number and a colon.
fn run_file(text: &str) -> (usize, Vec<String>) {
    let (mut series, mut memory, mut count, mut failures) =
        (BTreeMap::new(), MemorySource::default(), 0, Vec::new());
    for command in read(text) {
        match command {
            Command::Clear => series.clear(),
            Command::Load { interval_ms, series: new_series, with_native } => {
                load(&mut series, interval_ms, &new_series);
                if with_native {
                    load(&mut series, interval_ms, &to_native(&new_series));
                }
            }
            Command::Eval(case) => {
                count += 1;
                if let Err(reason) = check(&case, &memory) {
                    let times = case.times;
                    failures
                        .push(format!("{}: {} {times:?}\n      {reason}", case.line, case.text));
                }
                continue;
            }
        }
        memory = memory_source(&series);
    }
    (count, failures)
}

#[test]
fn test_files_give_the_results_of_prometheus_3() {
    run_isolated(|| {
        Language { experimental: true, ..Language::default() }.apply();
        let own_files = [
            ("values", include_str!("questions/values.test")),
            ("histograms", include_str!("questions/histograms.test")),
            ("trim", include_str!("questions/trim.test")),
            ("histogram_sums", include_str!("questions/histogram_sums.test")),
            ("language", include_str!("questions/language.test")),
        ];
        for (name, text) in own_files {
            let (count, failures) = run_file(text);
            assert!(count > 20, "{name} has only {count} cases");
            assert!(
                failures.is_empty(),
                "{name}, {} of {count}:\n{}",
                failures.len(),
                failures.join("\n")
            );
        }
    });
}

#[test]
fn a_wrong_expectation_is_reported() {
    let case =
        |value| format!("load 1m\n  level 1 2\n\neval instant at 1m level\n  level {value}\n");
    assert_eq!(run_file(&case(2)), (1, Vec::new()));
    assert_eq!(run_file(&case(3)).1.len(), 1);
}

/// Runs `promql/promqltest/testdata` of Prometheus v3.14.0, from the directory that `PROMQL_SUITE`
/// names. Exactly the cases listed in `questions/known_failures.txt` must fail, so both a
/// regression and a fix fail this test.
#[test]
#[ignore = "needs the test files of Prometheus v3.14.0"]
fn the_prometheus_suite_passes_except_for_known_failures() {
    run_isolated(|| {
        let dir = std::env::var_os("PROMQL_SUITE");
        let dir = dir.expect("set PROMQL_SUITE to the directory with Prometheus's test files");
        Language { experimental: true, ..Language::default() }.apply();
        let known_failures = include_str!("questions/known_failures.txt").lines();
        let known_failures: Vec<_> = known_failures.filter(|line| !line.starts_with('#')).collect();
        // Runs the file that a line of `known_failures.txt` names, and returns the outcome in the
        // format of that line: `FILE CASE_COUNT: FAILED_LINE FAILED_LINE ...`.
        let run = |expected: &&str| {
            let (name, _) = expected.split_once(' ').unwrap();
            let path = std::path::Path::new(&dir).join(name);
            let (count, failures) = run_file(&std::fs::read_to_string(path).expect(name));
            for item in failures.iter() {
                eprintln!("{name}:{item:.900}");
            }
            let lines = failures.iter().map(|item| format!(" {}", item.split_once(':').unwrap().0));
            format!("{name} {count}:{}", lines.collect::<String>())
        };
        assert_eq!(known_failures.iter().map(run).collect::<Vec<_>>(), known_failures);
    });
}
