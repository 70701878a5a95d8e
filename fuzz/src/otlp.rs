//! Fuzzes OTLP with arbitrary metrics, values and exemplars, series that are added and removed, and
//! lost requests. The receiver ([`test_support::otlp::oracle`], which decodes with
//! `opentelemetry-proto`) must match the snapshot in protobuf and JSON, and with both delta and
//! cumulative temporality.

use crate::naive::precision;
use crate::operations::Amount;
use crate::text::{LabelName, Text};
use arbitrary::Arbitrary;
use std::time::Duration;
use tachometer::{
    Counter, Encoder, Engine, Gauge, Histogram, ManualClock, OtlpEncoder, Registry, Temporality,
    Unit, UpDownCounter, limits,
};
use test_support::otlp::oracle::{Receiver, decode};

/// The fuzz input.
#[derive(Arbitrary, Debug)]
pub struct Plan {
    /// Whether the temporality is delta instead of cumulative.
    is_delta: bool,
    max_buckets: u16,
    /// An additional resource attribute.
    resource: Option<(LabelName, Text)>,
    metrics: Vec<Metric>,
    rounds: Vec<Round>,
}

#[derive(Arbitrary, Debug)]
struct Metric {
    /// Selects a counter, an up-down counter, a gauge or a histogram.
    kind: u8,
    /// An index into `UNITS`.
    unit: u8,
    /// Selects the precision of a histogram, in significant figures.
    figures: u8,
    help: Text,
    labels: Vec<(LabelName, Text)>,
}

/// The changes before a request, and that request's outcome.
#[derive(Arbitrary, Debug)]
struct Round {
    /// How far the clock advances before the updates.
    elapsed_ms: u16,
    /// Each update has the index of a metric, the amount, and an optional exemplar. The exemplar is
    /// given as one byte, which is repeated to form its trace ID.
    updates: Vec<(u8, Amount, Option<u8>)>,
    /// Whether to register another series.
    adds_series: bool,
    /// A bit mask of the series to omit.
    omitted_mask: u16,
    outcome: Outcome,
}

#[derive(Arbitrary, Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Delivered,
    /// The request does not arrive.
    Lost,
    /// The request does not arrive, and is rolled back. A later commit must have no effect.
    RolledBack,
}

/// The handle of a registered metric.
enum Handle {
    Counter(Counter),
    UpDown(UpDownCounter),
    Gauge(Gauge),
    Histogram(Histogram),
}

/// Each unit, with the suffix that the metric's name gets.
const UNITS: [(Unit, &str); 5] = [
    (Unit::None, ""),
    (Unit::Nanoseconds, "_fine_seconds"),
    (Unit::Seconds, "_seconds"),
    (Unit::Bytes, "_bytes"),
    (Unit::Ratio, "_ratio"),
];
/// Longer inputs are truncated.
const MAX_METRICS: usize = 12;
const MAX_ROUNDS: usize = 8;
const MAX_UPDATES: usize = 32;

/// Runs one input, and panics if the receiver's state differs from the recorded values.
pub fn run(plan: &Plan) {
    let registry = Registry::new();
    let clock = ManualClock::at(Duration::from_secs(1 << 30));
    let metrics = plan.metrics.iter().take(MAX_METRICS).enumerate();
    let handles: Vec<Handle> =
        metrics.filter_map(|(index, metric)| metric.register(&registry, index)).collect();
    let engine = Engine::builder().registry(&registry).manual(&clock).start().expect("fresh");
    let temporality = if plan.is_delta { Temporality::Delta } else { Temporality::Cumulative };
    let buckets = usize::from(plan.max_buckets).max(limits::MIN_OTLP_BUCKETS);
    let mut attributes = vec![("service.name", "fuzz")];
    // Add the extra attribute only if it is valid. The OTLP tests cover invalid ones.
    if let Some((key, value)) = &plan.resource
        && (1..=limits::MAX_NAME_BYTES).contains(&key.0.len())
        && value.0.len() <= limits::MAX_LABEL_VALUE_BYTES
        && key.0 != "service.name"
    {
        attributes.push((&key.0, &value.0));
    }
    let mut encoders_and_receivers =
        [OtlpEncoder::protobuf(), OtlpEncoder::json()].map(|encoder| {
            let encoder = encoder
                .temporality(temporality)
                .max_buckets(buckets)
                .expect("at least the minimum");
            let encoder = attributes.iter().fold(encoder, |encoder, (key, value)| {
                encoder.resource(key, value).expect("a valid attribute")
            });
            (encoder, Receiver::new(temporality, buckets, &attributes))
        });

    for (index, round) in plan.rounds.iter().take(MAX_ROUNDS).enumerate() {
        clock.advance(Duration::from_millis(round.elapsed_ms.into()));
        for &(metric, amount, trace) in round.updates.iter().take(MAX_UPDATES) {
            if !handles.is_empty() {
                handles[usize::from(metric) % handles.len()].record(amount, trace);
            }
        }
        if round.adds_series {
            registry.counter(&format!("late{index}"), "").expect("a name of its own").inc();
        }
        let unfiltered = engine.refresh();
        let mut positions = 0..;
        let mut is_included =
            || round.omitted_mask >> (positions.next().unwrap_or(0) % 16) & 1 == 0;
        let filtered_snapshot =
            (round.omitted_mask != 0).then(|| unfiltered.filtered(|_, _| is_included()));
        let snapshot = filtered_snapshot.as_ref().unwrap_or(&unfiltered);
        for (encoder, receiver) in &mut encoders_and_receivers {
            let body = encoder.to_vec(snapshot);
            let mut updated_receiver = receiver.clone();
            updated_receiver.receive(&decode(encoder.content_type(), &body), snapshot);
            match round.outcome {
                Outcome::Delivered => {
                    encoder.commit();
                    *receiver = updated_receiver;
                }
                // With delta temporality, the next request repeats whatever was not committed.
                Outcome::Lost if plan.is_delta => {}
                // With cumulative temporality, a rollback is needed. Without it, the encoder would
                // not repeat the lost markers for series that ended.
                Outcome::Lost => encoder.rollback(),
                Outcome::RolledBack => {
                    encoder.rollback();
                    encoder.commit();
                }
            }
        }
    }
}

impl Metric {
    /// Returns `None` if the registry rejects the metric, because this target does not test
    /// registration errors.
    fn register(&self, registry: &Registry, index: usize) -> Option<Handle> {
        let (unit, suffix) = UNITS[usize::from(self.unit) % UNITS.len()];
        let metric = registry.metric(format!("metric{index}{suffix}"), &self.help.0).unit(unit);
        let metric = metric.precision(precision(self.figures % 3 + 1));
        let labels = self.labels.iter();
        let metric = labels.fold(metric, |metric, (key, value)| metric.label(&key.0, &value.0));
        match self.kind % 4 {
            0 => metric.counter().ok().map(Handle::Counter),
            1 => metric.up_down_counter().ok().map(Handle::UpDown),
            2 => metric.gauge().ok().map(Handle::Gauge),
            _ => metric.histogram().ok().map(Handle::Histogram),
        }
    }
}

impl Handle {
    fn record(&self, amount: Amount, trace: Option<u8>) {
        match self {
            Handle::Counter(counter) => counter.add(amount.count()),
            Handle::UpDown(counter) => counter.add(amount.signed()),
            Handle::Gauge(gauge) => gauge.set(amount.gauge_value()),
            Handle::Histogram(histogram) => match trace {
                // If `id` is 0, both IDs are all zeros, which means that they are absent.
                Some(id) => {
                    histogram.record_with_exemplar(amount.value, [id; 16], [id.min(1); 8]);
                }
                None => histogram.record_n(amount.value, amount.times.into()),
            },
        }
    }
}
