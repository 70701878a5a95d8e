//! Computes the samples that the model's values should produce, and compares them with the samples
//! that a reader (a snapshot, a query or an export format) reports.

use crate::catalogue::{
    Api, HDR_BOUNDS, HISTOGRAM_QUANTILES, Kind, Metric, SUMMARY_QUANTILES, Series,
};
use crate::model::{Increase, State};
use crate::samples::{Part, Samples};
use std::collections::BTreeMap;

/// The relative error that quantiles and the bounds of HDR buckets may have.
const TOLERANCE: f64 = 0.01;

/// The values that a sample may have.
#[derive(Clone, Copy, Debug)]
pub struct Allowed {
    low: f64,
    high: f64,
    pub may_be_nan: bool,
    pub may_be_missing: bool,
}

impl Allowed {
    fn exactly(value: f64) -> Allowed {
        Allowed { low: value, high: value, may_be_nan: value.is_nan(), may_be_missing: false }
    }

    fn near(value: f64) -> Allowed {
        let error = value.abs() * TOLERANCE;
        Allowed { low: value - error, high: value + error, ..Allowed::exactly(value) }
    }

    fn contains(&self, value: f64) -> bool {
        if value.is_nan() { self.may_be_nan } else { (self.low..=self.high).contains(&value) }
    }
}

pub type Expected = BTreeMap<(Series, Part), Allowed>;

pub fn for_state(state: &State) -> Expected {
    state.iter().flat_map(|(series, current)| for_values(*series, &current.values)).collect()
}

/// Returns the expected samples of a delta between snapshots. The minimum and maximum are only
/// accurate to a bucket, and unchanged samples may be missing.
pub fn for_increase(series: Series, increase: &Increase) -> Expected {
    let mut expected = for_values(series, &increase.values);
    for ((_, part), allowed) in &mut expected {
        match part {
            Part::Min | Part::Max => *allowed = Allowed::near(allowed.low),
            Part::Quantile(_) => {}
            _ => allowed.may_be_missing = allowed.contains(0.0),
        }
        allowed.may_be_nan |= *part == Part::Sum && increase.follows_nan;
    }
    expected
}

/// Returns the expected samples of a series that has received `values`.
pub fn for_values(series: Series, values: &[f64]) -> Expected {
    let (metric, _) = series;
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let count = Allowed::exactly(values.len() as f64);
    let sum = Allowed::exactly(values.iter().sum());
    let mut parts = vec![(Part::Count, count), (Part::Sum, sum)];
    match metric.kind {
        Kind::Hdr | Kind::Explicit => {
            parts.push((Part::InfiniteBucket, count));
            parts.extend(buckets(metric, values));
            parts.extend(histogram_quantiles(&sorted));
        }
        Kind::Summary => {
            sorted.retain(|value| !value.is_nan());
            parts.extend(summary_quantiles(metric.api, &sorted));
        }
        _ => parts = vec![(Part::Value, sum)],
    }
    parts.into_iter().map(|(part, allowed)| ((series, part), allowed)).collect()
}

/// Returns the cumulative count at each bound. An HDR histogram may count a value that is within
/// `TOLERANCE` of a bound on either side of that bound.
fn buckets(metric: Metric, values: &[f64]) -> Vec<(Part, Allowed)> {
    let (bounds, error) =
        if metric.kind == Kind::Hdr { (HDR_BOUNDS, TOLERANCE) } else { (metric.api.bounds(), 0.0) };
    let count_up_to = |bound: f64| values.iter().filter(|value| **value <= bound).count() as f64;
    let bucket = |bound: &f64| {
        let (low, high) = (count_up_to(bound * (1.0 - error)), count_up_to(bound * (1.0 + error)));
        (Part::bucket(*bound), Allowed { high, ..Allowed::exactly(low) })
    };
    bounds.iter().map(bucket).collect()
}

/// Returns the minimum, the maximum and the quantiles. Returns nothing if a value is negative or
/// NaN, because these statistics are then unknown.
fn histogram_quantiles(sorted: &[f64]) -> Vec<(Part, Allowed)> {
    if sorted.is_empty() || sorted.iter().any(|value| value.is_nan() || *value < 0.0) {
        return Vec::new();
    }
    let extremes = [(Part::Min, sorted[0]), (Part::Max, sorted[sorted.len() - 1])];
    let extremes = extremes.map(|(part, value)| (part, Allowed::exactly(value)));
    let quantiles = HISTOGRAM_QUANTILES.map(|q| {
        let rank = (q * sorted.len() as f64).ceil() as usize;
        (Part::quantile(q), Allowed::near(sorted[rank - 1]))
    });
    extremes.into_iter().chain(quantiles).collect()
}

/// Returns the quantiles of a summary. Through the `metrics` adapter, it ranks its values as
/// `metrics-exporter-prometheus` does, and reports zero if it is empty. Otherwise it uses the
/// nearest rank, and reports NaN.
fn summary_quantiles(api: Api, sorted: &[f64]) -> [(Part, Allowed); SUMMARY_QUANTILES.len()] {
    SUMMARY_QUANTILES.map(|q| {
        let count = sorted.len() as f64;
        let index = if api == Api::Adapter { q * (count - 1.0) } else { (q * count).ceil() - 1.0 };
        let allowed = match sorted.get(index as usize) {
            Some(value) if q == 0.0 || q == 1.0 => Allowed::exactly(*value),
            Some(value) => Allowed::near(*value),
            None => Allowed::exactly(if api == Api::Adapter { 0.0 } else { f64::NAN }),
        };
        (Part::quantile(q), allowed)
    })
}

/// Asserts that `actual` has the samples of `expected` that `has_part` selects, and no others.
/// `reader` names the source of `actual` in the failure message.
pub fn compare(
    reader: &str,
    actual: &Samples,
    mut expected: Expected,
    has_part: impl Fn(Kind, Part) -> bool,
) {
    expected.retain(|((metric, _), part), _| has_part(metric.kind, *part));
    let mut errors = Vec::new();
    for (sample, value) in &actual.values {
        match expected.remove(sample) {
            Some(allowed) if allowed.contains(*value) => {}
            allowed => errors.push(format!("{sample:?} is {value}, but expected {allowed:?}")),
        }
    }
    for (sample, allowed) in expected.iter().filter(|(_, allowed)| !allowed.may_be_missing) {
        errors.push(format!("{sample:?} is missing, but expected {allowed:?}"));
    }
    assert!(errors.is_empty(), "{reader} disagrees with the model:\n{}", errors.join("\n"));
}
