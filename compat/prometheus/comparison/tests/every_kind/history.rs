//! Checks the history, through PromQL and through its windows.

use crate::catalogue::{Kind, METRICS};
use crate::expected::{self, Expected, compare};
use crate::model::{Increases, State};
use crate::samples::{Part, Samples, identify};
use crate::snapshots;
use tachometer::query::{Answer, InstantSample, Query, Settings};
use tachometer::{History, Snapshot};

/// Compares instant queries at the time of `snapshot` with the model's `state` at that time.
pub fn check_latest(history: &History, snapshot: &Snapshot, state: &State) {
    // `Part::Quantile` is in thousandths.
    const MEDIAN: Part = Part::Quantile(500);
    let expected = expected::for_state(state);
    let mut actual = Samples::default();
    for metric in METRICS {
        let suffixes: &[&str] = match metric.kind {
            Kind::Hdr | Kind::Explicit => &["_bucket", "_sum", "_count"],
            Kind::Summary => &["", "_sum", "_count"],
            _ => &[""],
        };
        for name in suffixes.iter().map(|suffix| format!("{}{suffix}", metric.name)) {
            for sample in query(history, snapshot, &name) {
                let (series, part) = identify(&name, labels(&sample)).unwrap();
                actual.add(series, part, sample.value.as_float().unwrap());
            }
        }
        if metric.kind.is_histogram() {
            let text = format!("histogram_quantile(0.5, {})", metric.name);
            for sample in query(history, snapshot, &text) {
                let (series, _) = identify(metric.name, labels(&sample)).unwrap();
                // If the model has no median, the query only estimates one from the bucket bounds,
                // so its result is not compared.
                if expected.contains_key(&(series, MEDIAN)) {
                    actual.add(series, MEDIAN, sample.value.as_float().unwrap());
                }
            }
        }
    }
    compare("a query", &actual, expected, |kind, part| match part {
        Part::Min | Part::Max => false,
        Part::Quantile(_) => kind == Kind::Summary || part == MEDIAN,
        _ => true,
    });
}

/// Compares the windows between two snapshots with what was recorded in that time.
pub fn check_window(history: &History, earlier: &Snapshot, later: &Snapshot, totals: &Increases) {
    let (mut actual, mut expected) = (Samples::default(), Expected::new());
    let (from, to) = (earlier.unix_time(), later.unix_time());
    for (&series, total) in totals {
        let (metric, key) = series;
        let window = history.between(metric.name, &[("key", key)], from, to).unwrap();
        if metric.kind.is_histogram() {
            actual.add_histogram(series, &window.histogram().unwrap());
        } else {
            actual.add(series, Part::Value, window.float_increase().unwrap());
        }
        expected.extend(expected::for_increase(series, total));
    }
    let reader = format!("the window from {from:?} to {to:?}");
    compare(&reader, &actual, expected, snapshots::has_part);
}

fn query(history: &History, snapshot: &Snapshot, text: &str) -> Vec<InstantSample> {
    let time = snapshot.unix_time().as_millis() as i64;
    match Query::parse(text).unwrap().instant(history, time, &Settings::default()) {
        Ok(Answer::Vector(samples)) => samples,
        other => panic!("{text} returned {other:?}"),
    }
}

fn labels(sample: &InstantSample) -> impl Iterator<Item = (&str, &str)> {
    ["key", "le", "quantile"].into_iter().filter_map(|name| Some((name, sample.labels.get(name)?)))
}
