//! Fuzzes the text format with arbitrary definitions, labels and values. Invalid metrics must be
//! rejected without affecting the output. A strict parser (`test_support::text_format`) must read back
//! all valid metrics exactly.

mod model;

use std::time::Duration;

use arbitrary::Arbitrary;
use tachometer::{
    Buckets, Counter, Engine, Error, FamilyOf, Gauge, Histogram, Kind, ManualClock, MetricBuilder,
    Registry, Snapshot, TextEncoder, Unit, UpDownCounter, limits,
};

use self::model::{Model, labels_are_valid};
use crate::naive::precision;
use crate::openmetrics::exemplar_ids;
use crate::operations::Amount;
use crate::text::{LabelName, MetricName, Text};

/// The fuzz input.
#[derive(Arbitrary, Debug)]
pub struct Plan {
    /// The engine's constant labels.
    engine: Vec<(LabelName, Text)>,
    /// The labels of the scope in which every metric is registered.
    scope: Vec<(LabelName, Text)>,
    metrics: Vec<Metric>,
}

/// A metric and the values to record in it.
#[derive(Arbitrary, Clone, Debug)]
pub struct Metric {
    name: MetricName,
    help: Text,
    kind: Type,
    /// An index into `UNITS`.
    unit: u8,
    /// Selects the precision of a histogram, in significant figures.
    figures: u8,
    /// An index into `BUCKETS`.
    buckets: u8,
    labels: Vec<(LabelName, Text)>,
    amounts: Vec<Amount>,
}

#[derive(Arbitrary, Clone, Copy, Debug, PartialEq, Eq)]
enum Type {
    Counter,
    UpDown,
    Gauge,
    /// A gauge whose value comes from a callback.
    Callback,
    Histogram,
    /// A counter family with one dynamic label, `KEY`. The values in `Metric::labels` become the
    /// values of that label.
    Family,
}

const UNITS: [Unit; 5] = [Unit::None, Unit::Nanoseconds, Unit::Seconds, Unit::Bytes, Unit::Ratio];
/// The name of the dynamic label of a `Type::Family`.
const KEY: &str = "key";
/// Bucket bounds, and whether they are valid: finite, not negative, strictly ascending.
const BUCKETS: [(Buckets, bool); 9] = [
    (Buckets::Auto, true),
    (Buckets::Fixed(&[]), true),
    (Buckets::Fixed(&[0.0, 1e-9, 0.1, 0.3, 2.5, 1e9, 1e300]), true),
    (Buckets::Fixed(&[1.0 / 3.0, 123456.789, f64::MAX]), true),
    (Buckets::Fixed(&[1.0, 1.0]), false),
    (Buckets::Fixed(&[2.0, 1.0]), false),
    (Buckets::Fixed(&[-1.0, 1.0]), false),
    (Buckets::Fixed(&[1.0, f64::INFINITY]), false),
    (Buckets::Fixed(&[1.0, f64::NAN]), false),
];
/// Metrics and amounts beyond these limits are ignored.
const MAX_METRICS: usize = 24;
const MAX_AMOUNTS: usize = 16;

type Labels = Vec<(String, String)>;

/// Runs one input, and panics if the output differs from the model.
pub fn run(plan: &Plan) {
    let registry = Registry::new();
    let scope = pairs(&plan.scope);
    let scoped_registry = registry.scope(scope.clone());
    // Scope and engine labels may be added to a histogram, so validate them as for a histogram.
    assert_eq!(scoped_registry.is_ok(), labels_are_valid(&scope, true), "{scoped_registry:?}");
    let (mut model, scoped_registry) = match scoped_registry {
        Ok(scoped_registry) => (Model::new(without_empty(scope)), scoped_registry),
        Err(_) => (Model::new(Vec::new()), registry.clone()),
    };
    for metric in plan.metrics.iter().take(MAX_METRICS) {
        let should_accept = model.accepts(metric);
        let result = metric.register(&scoped_registry);
        if let Err(error) = &result {
            assert!(!error.to_string().is_empty());
        }
        assert_eq!(result.is_ok(), should_accept, "{metric:?}: {result:?}");
        if should_accept {
            model.register(metric);
        }
    }
    let clock = ManualClock::at(Duration::ZERO);
    let start = |labels: &[(String, String)]| {
        let builder = Engine::builder().registry(&registry).manual(&clock);
        labels.iter().fold(builder, |builder, (k, v)| builder.label(k, v)).start()
    };
    let mut constant_labels = pairs(&plan.engine);
    let mut engine = start(&constant_labels);
    assert_eq!(engine.is_ok(), labels_are_valid(&constant_labels, true), "{engine:?}");
    constant_labels = without_empty(constant_labels);
    // Continue without constant labels if they are invalid, or if they make two series identical.
    // Such a collision is the application's mistake, so its output is not checked.
    if engine.is_err() || model.collides(&constant_labels) {
        drop(engine);
        constant_labels.clear();
        engine = start(&constant_labels);
    }
    let engine = engine.expect("an engine without constant labels always starts");
    let first = engine.refresh();
    let mut encoder = TextEncoder::new();
    let text = encode(&mut encoder, &first);
    model.check(&text, &constant_labels);
    // The encoder caches text for each set of series. After that set changes, the encoder must
    // still produce the same output as a new encoder.
    registry.gauge("another", "Another.").ok();
    let second = engine.refresh();
    assert_eq!(encode(&mut encoder, &second), encode(&mut TextEncoder::new(), &second));
    assert_eq!(encode(&mut encoder, &first), text);
}

fn encode(encoder: &mut TextEncoder, snapshot: &Snapshot) -> Vec<u8> {
    let mut text = Vec::new();
    encoder.encode(snapshot, &mut text);
    text
}

fn pairs(labels: &[(LabelName, Text)]) -> Labels {
    let mut pairs: Labels = labels.iter().map(|(k, v)| (k.0.clone(), v.0.clone())).collect();
    // Remove only consecutive identical labels, so that duplicates are rare but still possible.
    pairs.dedup_by(|a, b| a.0 == b.0 && a.1 == b.1);
    pairs
}

/// Removes labels with empty values, which do not identify a series.
fn without_empty(mut labels: Labels) -> Labels {
    labels.retain(|(_, value)| !value.is_empty());
    labels
}

impl Metric {
    fn kind(&self) -> Kind {
        match self.kind {
            Type::Counter | Type::Family => Kind::Counter,
            Type::UpDown => Kind::UpDownCounter,
            Type::Gauge | Type::Callback => Kind::Gauge,
            Type::Histogram => Kind::Histogram,
        }
    }

    fn unit(&self) -> Unit {
        UNITS[usize::from(self.unit) % UNITS.len()]
    }

    fn figures(&self) -> u8 {
        if self.kind == Type::Histogram { self.figures % 3 + 1 } else { 2 }
    }

    /// Returns the bucket bounds, and whether they are valid.
    fn buckets(&self) -> (Buckets, bool) {
        match self.kind {
            Type::Histogram => BUCKETS[usize::from(self.buckets) % BUCKETS.len()],
            _ => BUCKETS[0],
        }
    }

    fn amounts(&self) -> &[Amount] {
        &self.amounts[..self.amounts.len().min(MAX_AMOUNTS)]
    }

    /// The labels to register the metric with. A family is registered without labels, because
    /// `self.labels` provides the label values of its series instead.
    fn labels(&self) -> Labels {
        if self.kind == Type::Family { Vec::new() } else { pairs(&self.labels) }
    }

    /// The values of the label `KEY` for a family's series: at most four, all of a valid length.
    fn member_label_values(&self) -> impl Iterator<Item = &str> {
        let values = self.labels.iter().map(|label| label.1.0.as_str());
        values.filter(|value| value.len() <= limits::MAX_LABEL_VALUE_BYTES).take(4)
    }

    /// The value that a callback gauge returns.
    fn callback_value(&self) -> f64 {
        self.amounts().last().map_or(0.0, |amount| amount.gauge_value())
    }

    /// Registers the metric and records its values.
    pub(crate) fn register(&self, registry: &Registry) -> Result<(), Error> {
        let metric = registry.metric(&self.name.0, &self.help.0).unit(self.unit());
        let metric = metric.precision(precision(self.figures())).buckets(self.buckets().0);
        let labels = self.labels();
        let metric = labels.iter().fold(metric, |metric, (k, v)| metric.label(k, v));
        self.build_and_record(metric)
    }

    fn build_and_record(&self, metric: MetricBuilder<'_>) -> Result<(), Error> {
        match self.kind {
            Type::Counter => {
                let counter: Counter = metric.counter()?;
                for amount in self.amounts() {
                    counter.add(amount.count());
                }
            }
            Type::UpDown => {
                let counter: UpDownCounter = metric.up_down_counter()?;
                for amount in self.amounts() {
                    counter.add(amount.signed());
                }
            }
            Type::Gauge => {
                let gauge: Gauge = metric.gauge()?;
                for amount in self.amounts() {
                    gauge.set(amount.gauge_value());
                }
            }
            Type::Callback => {
                let level = self.callback_value();
                metric.gauge_from(move || level)?;
            }
            Type::Histogram => {
                let histogram: Histogram = metric.histogram()?;
                for amount in self.amounts() {
                    let (trace, span) = exemplar_ids(amount.value);
                    match amount.times {
                        // The exemplars are checked by the `protobuf` target, which also runs this
                        // code.
                        1 => histogram.record_with_exemplar(amount.value, trace, span),
                        times => histogram.record_n(amount.value, times.into()),
                    }
                }
            }
            Type::Family => {
                let family: FamilyOf<Counter, [String; 1]> = metric.keys([KEY]).family_of()?;
                for value in self.member_label_values() {
                    // Use `handle` instead of `at`, which would leak a thread-local lookup table
                    // for this family.
                    let counter = family.handle([value]);
                    for amount in self.amounts() {
                        counter.add(amount.count());
                    }
                }
            }
        }
        Ok(())
    }
}
