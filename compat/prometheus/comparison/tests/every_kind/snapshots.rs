//! Checks snapshots, deltas and sums over a label.

use crate::catalogue::{Api, Kind, Metric, Series};
use crate::expected::{self, Expected, compare};
use crate::model::{Increases, State};
use crate::samples::{Part, Samples, identify};
use std::collections::BTreeMap;
use tachometer::{Snapshot, Unit, Value};

/// Whether a snapshot reports `part`. It omits the `+Inf` bucket and the bucket counts of HDR
/// histograms.
pub fn has_part(kind: Kind, part: Part) -> bool {
    !matches!((kind, part), (Kind::Hdr, Part::Bucket(_)) | (_, Part::InfiniteBucket))
}

pub fn contains(snapshot: &Snapshot, (metric, key): Series) -> bool {
    snapshot.select(metric.name, &[("key", key)]).next().is_some()
}

/// Asserts that `snapshot` contains exactly the series and values of the model's `state`.
pub fn check(snapshot: &Snapshot, state: &State) {
    assert!(snapshot.is_complete());
    compare("the snapshot", &read(snapshot), expected::for_state(state), has_part);
}

/// Asserts that the delta from `earlier` to `later` matches the model's `increases`.
pub fn check_delta(earlier: &Snapshot, later: &Snapshot, increases: &Increases) {
    let delta = later.since(earlier);
    let seconds = (later.unix_time() - earlier.unix_time()).as_secs_f64();
    let (mut actual, mut expected) = (Samples::default(), Expected::new());
    let mut totals = BTreeMap::<&str, f64>::new();
    for (&series, increase) in
        increases.iter().filter(|((metric, _), _)| metric.kind.is_cumulative())
    {
        let (name, labels) = (series.0.name, [("key", series.1)]);
        expected.extend(expected::for_increase(series, increase));
        if series.0.kind.is_histogram() {
            actual.add_histogram(series, &delta.histogram_with(name, &labels).unwrap());
        } else {
            actual.add(series, Part::Value, delta.float_counter_with(name, &labels).unwrap());
            *totals.entry(name).or_default() += increase.values.iter().sum::<f64>();
        }
    }
    compare("the delta", &actual, expected, has_part);
    for (name, total) in totals {
        assert_eq!(delta.counter(name).unwrap(), total as u64, "the increase of {name}");
        assert_eq!(delta.rate(name).unwrap(), total / seconds, "the rate of {name}");
    }
}

/// Checks a snapshot that was summed over the label `key`.
///
/// A summed counter or histogram contains every value ever recorded, which `totals` lists. Other
/// kinds are not summed and keep their label.
pub fn check_sums(summed: &Snapshot, state: &State, totals: Increases) {
    let mut expected = expected::for_state(state);
    expected.retain(|((metric, _), _), _| !metric.kind.is_cumulative());
    let mut sums = BTreeMap::<Metric, Vec<f64>>::new();
    for ((metric, _), total) in totals {
        sums.entry(metric).or_default().extend(total.values);
    }
    for (metric, values) in sums {
        expected.extend(expected::for_values((metric, ""), &values));
    }
    compare("the sum over `key`", &read(summed), expected, has_part);
}

/// Converts a snapshot to samples, and asserts that each series has the expected kind and unit.
fn read(snapshot: &Snapshot) -> Samples {
    let mut samples = Samples::default();
    for view in snapshot.series() {
        let definition = view.definition;
        let Some((series, part)) = identify(&definition.name, view.labels) else { continue };
        assert_eq!((definition.kind, definition.unit), kind_and_unit(series.0, part), "{series:?}");
        match view.value {
            Value::Counter(value) => samples.add(series, part, value as f64),
            Value::UpDownCounter(value) => samples.add(series, part, value as f64),
            Value::Gauge(value) | Value::FloatCounter(value) => samples.add(series, part, value),
            Value::Histogram(histogram) => samples.add_histogram(series, histogram),
            other => panic!("{series:?} is {other:?}"),
        }
    }
    samples
}

fn kind_and_unit(metric: Metric, part: Part) -> (tachometer::Kind, Unit) {
    use tachometer::Kind as Actual;
    match (metric.kind, part) {
        (Kind::Counter, _) | (Kind::Summary, Part::Count) => (Actual::Counter, Unit::None),
        (Kind::FloatCounter, _) => (Actual::FloatCounter, Unit::None),
        (Kind::UpDownCounter, _) => (Actual::UpDownCounter, Unit::None),
        (Kind::Gauge | Kind::IntGauge, _) | (Kind::Summary, Part::Sum) => {
            (Actual::Gauge, Unit::None)
        }
        (Kind::Hdr, _) if metric.api == Api::Native => (Actual::Histogram, Unit::None),
        (Kind::Hdr, _) => (Actual::Histogram, Unit::Billionths),
        (Kind::Explicit, _) => (Actual::FloatHistogram, Unit::Billionths),
        (Kind::Summary, _) => (Actual::Summary, Unit::None),
    }
}
