//! Applies operations to float counters, float histograms and summaries, and checks the samples
//! received in each export format against a simple model. Values are multiples of a quarter, so
//! that all sums are exact.

mod receivers;

use crate::manual_engine_with_clock;
use receivers::{Receiver, receivers};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tachometer::{
    Buckets, FloatCounter, FloatHistogram, ManualClock, Registry, Snapshot, Summary,
    SummarySettings,
};

/// The histogram bucket layouts. Each run uses one of them.
pub const BOUNDS: [&[f64]; 3] = [&[0.0, 1.0, 10.0], &[-2.5, 0.5], &[]];

/// One step of a run. The first `u8` selects the value of the label `key`. In the variants with two
/// fields, the second is the recorded value, in units of 0.25.
#[derive(Clone, Copy, Debug)]
pub enum Operation {
    /// Adds to the counter.
    Add(u8, u8),
    /// Records in the histogram.
    Observe(u8, i8),
    /// Records in the summary.
    Summarize(u8, i8),
    /// Removes the series of a key, and delivers a snapshot with their final values.
    Remove(u8),
    /// Takes a snapshot. Its requests are delivered if the field is `true`, and lost otherwise.
    Send(bool),
}

/// Identifies a Prometheus sample by metric name, `key` label and bound. The bound is the `le` or
/// `quantile` label formatted as an [`f64`], or empty if there is neither. The extremes of the
/// histogram are `size_min` and `size_max`.
type SampleId = (String, String, String);
type Samples = BTreeMap<SampleId, f64>;

fn sample_id(metric: &str, key: &str, bound: Option<f64>) -> SampleId {
    (metric.to_owned(), key.to_owned(), bound.map_or(String::new(), |bound| bound.to_string()))
}

/// Everything that was recorded, by key: `spent` in the counter, `sizes` in the histogram and
/// `waits` in the summary.
#[derive(Clone, Default)]
struct Model {
    spent: BTreeMap<String, Vec<f64>>,
    sizes: BTreeMap<String, Vec<f64>>,
    waits: BTreeMap<String, Vec<f64>>,
}

impl Model {
    /// The samples that a receiver should have, if the histogram has the bucket `bounds`.
    fn samples(&self, bounds: &[f64]) -> Samples {
        let mut all = Samples::new();
        let sum = |values: &[f64]| values.iter().sum::<f64>();
        let min = |values: &[f64]| values.iter().copied().fold(f64::INFINITY, f64::min);
        let max = |values: &[f64]| values.iter().copied().fold(f64::NEG_INFINITY, f64::max);
        for (key, values) in &self.spent {
            all.insert(sample_id("spent_total", key, None), sum(values));
        }
        for (key, values) in &self.sizes {
            for &bound in bounds.iter().chain([&f64::INFINITY]) {
                let below = values.iter().filter(|value| **value <= bound).count();
                all.insert(sample_id("size_bucket", key, Some(bound)), below as f64);
            }
            all.insert(sample_id("size_sum", key, None), sum(values));
            all.insert(sample_id("size_count", key, None), values.len() as f64);
            // A histogram with a negative value has no minimum or maximum.
            if min(values) >= 0.0 {
                all.insert(sample_id("size_min", key, None), min(values));
                all.insert(sample_id("size_max", key, None), max(values));
            }
        }
        for (key, values) in &self.waits {
            all.insert(sample_id("wait", key, Some(0.0)), min(values));
            all.insert(sample_id("wait", key, Some(1.0)), max(values));
            all.insert(sample_id("wait_sum", key, None), sum(values));
            all.insert(sample_id("wait_count", key, None), values.len() as f64);
        }
        all
    }
}

/// Runs `operations`, and passes each snapshot to `inspect`.
///
/// # Panics
///
/// Panics if a receiver's samples differ from the recorded values.
pub fn run(bounds: &[f64], operations: &[Operation], mut inspect: impl FnMut(&Snapshot)) {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(1_000)));
    let engine = manual_engine_with_clock(&registry, &clock);
    let spent = registry
        .metric("spent_total", "Spent.")
        .keys(["key"])
        .family_of::<FloatCounter, Vec<String>>()
        .unwrap();
    let sizes = registry
        .metric("size", "Sizes.")
        .buckets(Buckets::computed(bounds))
        .keys(["key"])
        .family_of::<FloatHistogram, Vec<String>>()
        .unwrap();
    // The quantiles 0 and 1 are exact, and the window is so long that no value expires.
    let settings =
        SummarySettings::new().quantiles(&[0.0, 1.0]).window(Duration::from_secs(1 << 20));
    let mut waits = BTreeMap::<String, (Registry, Summary)>::new();
    // `live` has the existing series. `total` has everything that was ever recorded in the counter
    // and the histogram, even in removed series. A receiver that adds up deltas must match `total`.
    let (mut live, mut total) = (Model::default(), Model::default());
    let mut receivers: Vec<Receiver> = receivers();
    let mut send = |live: &Model, total: &Model, is_delivered: bool| {
        clock.advance(Duration::from_secs(1));
        let snapshot: Arc<Snapshot> = engine.refresh();
        inspect(&snapshot);
        let (live, total) = (live.samples(bounds), total.samples(bounds));
        for receiver in &mut receivers {
            receiver.check(&snapshot, is_delivered, &live, &total);
        }
    };
    let key_of = |key: u8| format!("k{}", key % 3);
    for &operation in operations.iter().chain([&Operation::Send(true)]) {
        match operation {
            Operation::Add(key, quarters) => {
                let (key, value) = (key_of(key), f64::from(quarters) / 4.0);
                spent.at(&[&key]).add(value);
                live.spent.entry(key.clone()).or_default().push(value);
                total.spent.entry(key).or_default().push(value);
            }
            Operation::Observe(key, quarters) => {
                let (key, value) = (key_of(key), f64::from(quarters) / 4.0);
                sizes.at(&[&key]).record(value);
                live.sizes.entry(key.clone()).or_default().push(value);
                total.sizes.entry(key).or_default().push(value);
            }
            Operation::Summarize(key, quarters) => {
                let (key, value) = (key_of(key), f64::from(quarters) / 4.0);
                let (_, summary) = waits.entry(key.clone()).or_insert_with(|| {
                    let scope = registry.scope([("key", key.clone())]).unwrap();
                    let summary = scope.summary("wait", "Waits.", settings.clone()).unwrap();
                    (scope, summary)
                });
                summary.record(value);
                live.waits.entry(key).or_default().push(value);
            }
            Operation::Remove(key) => {
                let key = key_of(key);
                spent.remove(&[&key]);
                sizes.remove(&[&key]);
                if let Some((scope, _)) = waits.remove(&key) {
                    scope.unregister();
                }
                send(&live, &total, true);
                for series in [&mut live.spent, &mut live.sizes, &mut live.waits] {
                    series.remove(&key);
                }
            }
            Operation::Send(is_delivered) => send(&live, &total, is_delivered),
        }
    }
}
