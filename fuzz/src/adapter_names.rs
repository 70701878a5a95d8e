//! Fuzzes the `metrics` and OpenTelemetry adapters with arbitrary names, labels and units. A strict
//! parser (`test_support::text_format`) must accept the output, metrics with different names must stay
//! separate, and every update must be either exported exactly or counted as refused.
//!
//! The oracle does not predict the exported names. It identifies each metric by its unique total.

use crate::text::{LabelName, MetricName, Text};
use arbitrary::Arbitrary;
use metrics::{Key, Label, Level, Metadata, Recorder as _};
use opentelemetry::KeyValue;
use opentelemetry::metrics::{Meter, MeterProvider as _};
use std::collections::BTreeMap;
use std::time::Duration;
use tachometer::facade::{metrics::Recorder, opentelemetry::MeterProvider};
use tachometer::{Engine, ManualClock, Registry, TextEncoder};
use test_support::text_format;

/// The fuzz input.
#[derive(Arbitrary, Debug)]
pub struct Plan {
    /// The adapter's maximum number of series per metric.
    limit: u8,
    updates: Vec<Update>,
}

/// One update of a metric.
#[derive(Arbitrary, Debug)]
struct Update {
    name: Name,
    kind: Kind,
    /// An index into `UNITS`.
    unit: u8,
    help: Text,
    labels: Vec<(LabelName, Text)>,
}

/// A metric name that an application might pass to an adapter.
#[derive(Arbitrary, Clone, Debug)]
enum Name {
    Any(String),
    /// A name that is usually valid.
    Likely(MetricName),
    /// One of several names that collide once they are sanitized.
    Colliding(Colliding),
}

/// A name that may collide with another. Except for `Long`, each variant selects the separator in
/// a name such as `a.b`.
#[derive(Arbitrary, Clone, Copy, Debug)]
enum Colliding {
    Dot,
    Dash,
    Underscore,
    Blank,
    /// A name of 240 to 279 bytes, which may exceed the length limit.
    Long(u8),
}

#[derive(Arbitrary, Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Counter,
    Gauge,
    Histogram,
}

/// The maximum number of metrics per input.
const MAX_NAMES: usize = 10;
/// The maximum number of updates per metric. An update of the nth metric adds 8ⁿ, so with at most
/// seven updates every total is unique.
const MAX_UPDATES: u32 = 7;
/// Each entry has a unit of the `metrics` crate, the same unit in OpenTelemetry, and the factor
/// that converts a value to the exported unit.
const UNITS: [(Option<metrics::Unit>, Option<&str>, f64); 5] = [
    (None, None, 1.0),
    (Some(metrics::Unit::Seconds), Some("s"), 1.0),
    (Some(metrics::Unit::Milliseconds), Some("ms"), 1e-3),
    (Some(metrics::Unit::Bytes), Some("By"), 1.0),
    (Some(metrics::Unit::Count), Some("{request}"), 1.0),
];
/// The counter of updates that an adapter refused.
const REFUSED: &str = "tachometer_facade_refused_total";

impl Name {
    fn text(&self) -> String {
        match self {
            Name::Any(text) => text.clone(),
            Name::Likely(name) => name.0.clone(),
            Name::Colliding(Colliding::Dot) => "a.b".to_owned(),
            Name::Colliding(Colliding::Dash) => "a-b".to_owned(),
            Name::Colliding(Colliding::Underscore) => "a_b".to_owned(),
            Name::Colliding(Colliding::Blank) => "a b".to_owned(),
            Name::Colliding(Colliding::Long(more)) => "n".repeat(240 + usize::from(more % 40)),
        }
    }
}

/// The model of one metric.
struct ModelMetric {
    kind: Kind,
    /// The amount that each update adds.
    weight: u64,
    /// The factor that converts `weight` to the exported unit.
    scale: f64,
    /// The number of updates so far.
    update_count: u32,
}

/// An adapter under test.
trait Adapter {
    /// Adds `weight` to the metric `name`, with the labels of `update`.
    fn record(&self, name: &str, update: &Update, kind: Kind, weight: u64);
    /// Describes a metric before its first update.
    fn describe(&self, _: &str, _: &Update) {}
    /// The key by which the adapter identifies a metric.
    fn key(&self, name: &str) -> String {
        name.to_owned()
    }
}

impl Adapter for Recorder {
    fn record(&self, name: &str, update: &Update, kind: Kind, weight: u64) {
        let labels = update.labels.iter().map(|(k, v)| Label::new(k.0.clone(), v.0.clone()));
        let key = Key::from_parts(name.to_owned(), labels.collect::<Vec<_>>());
        let metadata = Metadata::new("", Level::INFO, None);
        match kind {
            Kind::Counter => self.register_counter(&key, &metadata).increment(weight),
            Kind::Gauge => self.register_gauge(&key, &metadata).increment(weight as f64),
            Kind::Histogram => self.register_histogram(&key, &metadata).record(weight as f64),
        }
    }

    fn describe(&self, name: &str, update: &Update) {
        let name = name.to_owned().into();
        let help = update.help.0.clone().into();
        let unit = UNITS[usize::from(update.unit) % UNITS.len()].0;
        match update.kind {
            Kind::Counter => self.describe_counter(name, unit, help),
            Kind::Gauge => self.describe_gauge(name, unit, help),
            Kind::Histogram => self.describe_histogram(name, unit, help),
        }
    }
}

impl Adapter for Meter {
    fn key(&self, name: &str) -> String {
        // OpenTelemetry's instrument names are case-insensitive.
        name.to_ascii_lowercase()
    }

    fn record(&self, name: &str, update: &Update, kind: Kind, weight: u64) {
        let pair = |(k, v): &(LabelName, Text)| KeyValue::new(k.0.clone(), v.0.clone());
        let attributes: Vec<_> = update.labels.iter().map(pair).collect();
        let name = name.to_owned();
        let help = update.help.0.clone();
        let unit = UNITS[usize::from(update.unit) % UNITS.len()].1.unwrap_or_default();
        match kind {
            Kind::Counter => self
                .u64_counter(name)
                .with_description(help)
                .with_unit(unit)
                .build()
                .add(weight, &attributes),
            Kind::Gauge => self
                .f64_up_down_counter(name)
                .with_description(help)
                .with_unit(unit)
                .build()
                .add(weight as f64, &attributes),
            Kind::Histogram => self
                .f64_histogram(name)
                .with_description(help)
                .with_unit(unit)
                .build()
                .record(weight as f64, &attributes),
        }
    }
}

/// Runs one input.
pub fn run(plan: &Plan) {
    let registry = Registry::new();
    let recorder = Recorder::new(&registry).expect("a new registry");
    check(plan, &registry, &recorder.limit(usize::from(plan.limit)));
    let registry = Registry::new();
    let provider = MeterProvider::new(&registry).expect("a new registry");
    check(plan, &registry, &provider.limit(usize::from(plan.limit)).meter("fuzz"));
}

fn check(plan: &Plan, registry: &Registry, adapter: &dyn Adapter) {
    let mut models: BTreeMap<String, ModelMetric> = BTreeMap::new();
    // The number of updates that the adapter must count as refused because of a conflict.
    let mut expected_refusals = 0;
    for update in &plan.updates {
        let name = update.name.text();
        let key = adapter.key(&name);
        if !models.contains_key(&key) {
            if models.len() == MAX_NAMES {
                continue;
            }
            adapter.describe(&name, update);
            let scale = match update.kind {
                Kind::Histogram => UNITS[usize::from(update.unit) % UNITS.len()].2,
                _ => 1.0,
            };
            let weight = 1 << (3 * models.len());
            models.insert(
                key.clone(),
                ModelMetric { kind: update.kind, weight, scale, update_count: 0 },
            );
        }
        let model = models.get_mut(&key).expect("inserted above");
        if model.kind != update.kind {
            adapter.record(&name, update, update.kind, model.weight);
            expected_refusals += 1;
        } else if model.update_count < MAX_UPDATES {
            adapter.record(&name, update, update.kind, model.weight);
            model.update_count += 1;
        }
    }

    let clock = ManualClock::at(Duration::ZERO);
    let engine = Engine::builder().registry(registry).manual(&clock).start();
    let mut bytes = Vec::new();
    let mut encoder = TextEncoder::new();
    encoder.encode(&engine.expect("a new registry").refresh(), &mut bytes);
    let families = text_format::read(&bytes)
        .unwrap_or_else(|error| panic!("{error}:\n{}", String::from_utf8_lossy(&bytes)));

    let mut totals: Vec<(f64, String)> = Vec::new();
    let (mut refused, mut beyond_limit) = (0, 0);
    for family in &families {
        let value = |sample: &text_format::Sample| sample.value.parse::<f64>().expect("a number");
        if family.name == REFUSED {
            let total_of = |reason| {
                let samples = family.samples.iter();
                let samples = samples.filter(|it| it.labels.contains(&pair("reason", reason)));
                samples.map(value).sum::<f64>() as u32
            };
            (refused, beyond_limit) = (total_of("conflict"), total_of("limit"));
            continue;
        }
        let sum_name = format!("{}_sum", family.name);
        let is_histogram = family.kind.as_deref() == Some("histogram");
        let is_total = |sample: &&text_format::Sample| !is_histogram || sample.name == sum_name;
        totals.push((family.samples.iter().filter(is_total).map(value).sum(), family.name.clone()));
    }

    // Either a metric is exported with its own total, or all of its updates are counted as refused.
    // A gauge may also lack updates that were beyond the limit.
    let (mut dropped, mut refused_or_dropped) = (0, 0);
    for (name, model) in &models {
        let is_gauge = model.kind == Kind::Gauge;
        let fewest = if is_gauge { 1 } else { model.update_count };
        let exported = (fewest..=model.update_count).find_map(|count| {
            let expected = (model.weight * u64::from(count)) as f64 * model.scale;
            let is_expected = |(total, _): &(f64, _)| (total - expected).abs() <= expected * 1e-12;
            Some((totals.iter().position(is_expected)?, count))
        });
        match exported {
            Some((index, count)) => {
                totals.swap_remove(index);
                dropped += model.update_count - count;
            }
            None if is_gauge => refused_or_dropped += model.update_count,
            None => {
                expected_refusals += model.update_count;
                let text = String::from_utf8_lossy(&bytes);
                assert!(expected_refusals <= refused, "{name:?} is lost: {totals:?}\n{text}");
            }
        }
    }
    assert!(totals.is_empty(), "unexpected totals: {totals:?}");
    let most_refusals = expected_refusals + refused_or_dropped;
    assert!((expected_refusals..=most_refusals).contains(&refused), "{refused} refusals");
    assert!(dropped + most_refusals - refused <= beyond_limit, "updates of a gauge are lost");
}

fn pair(key: &str, value: &str) -> (String, String) {
    (key.to_owned(), value.to_owned())
}
