//! Fuzzes the text format with arbitrary definitions, labels and values. Invalid metrics must be
//! rejected without affecting the output. A strict parser ([`crate::text_parser`]) must read back
//! all others exactly.
//!
//! The model reimplements validation from the documentation: Prometheus's naming rules, and the
//! engine's rules for units, limits and conflicting definitions.

use crate::histogram::expected_below;
use crate::naive::{NaiveHistogram, precision};
use crate::openmetrics::ids;
use crate::operations::Amount;
use crate::text::{LabelName, MetricName, Text};
use crate::text_parser::{self, Sample};
use arbitrary::Arbitrary;
use std::collections::BTreeMap;
use std::time::Duration;
use tachometer::{
    Buckets, Counter, Engine, Error, Family, Gauge, Histogram, Kind, ManualClock, MetricBuilder,
    Registry, Snapshot, TextEncoder, Unit, UpDownCounter, limits,
};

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
    unit: u8,
    /// Selects the precision of a histogram, in significant figures.
    figures: u8,
    buckets: u8,
    labels: Vec<(LabelName, Text)>,
    amounts: Vec<Amount>,
}

#[derive(Arbitrary, Clone, Copy, Debug, PartialEq, Eq)]
enum Type {
    Counter,
    UpDown,
    Gauge,
    Callback,
    Histogram,
    /// A counter family with one dynamic label, `KEY`. The values in `Metric::labels` become the
    /// values of that label.
    Family,
}

const UNITS: [Unit; 5] = [Unit::None, Unit::Nanoseconds, Unit::Seconds, Unit::Bytes, Unit::Ratio];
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

/// The expected value of a series.
#[derive(Debug)]
enum Expected {
    Integer(i128, Unit),
    Float(f64),
    Histogram(NaiveHistogram),
}

/// The model of the registry.
#[derive(Debug)]
struct Model {
    scope: Labels,
    families: BTreeMap<String, ModelFamily>,
}

#[derive(Debug)]
struct ModelFamily {
    kind: Kind,
    unit: Unit,
    help: String,
    figures: u8,
    buckets: Buckets,
    series: BTreeMap<Labels, (Type, Expected)>,
    /// Whether it was registered as a family with the dynamic label.
    dynamic: bool,
}

/// Runs one input, and panics if the output differs from the model.
pub fn run(plan: &Plan) {
    let registry = Registry::new();
    let scope = pairs(&plan.scope);
    let scoped_registry = registry.scope(scope.clone());
    assert_eq!(scoped_registry.is_ok(), labels_are_valid(&scope, true), "{scoped_registry:?}");
    let (scope, scoped_registry) = scoped_registry
        .map_or((Vec::new(), registry.clone()), |scoped_registry| {
            (without_empty(scope), scoped_registry)
        });
    let mut model = Model { scope, families: BTreeMap::new() };
    for metric in plan.metrics.iter().take(MAX_METRICS) {
        let expected = model.accepts(metric);
        let result = metric.register(&scoped_registry);
        if let Err(error) = &result {
            assert!(!error.to_string().is_empty());
        }
        assert_eq!(result.is_ok(), expected, "{metric:?}: {result:?}");
        if expected {
            model.register(metric);
        }
    }
    let clock = ManualClock::at(Duration::ZERO);
    let start = |labels: &[(String, String)]| {
        let builder = Engine::builder().registry(&registry).manual(&clock);
        labels.iter().fold(builder, |builder, (k, v)| builder.label(k, v)).start()
    };
    let mut constant = pairs(&plan.engine);
    let mut engine = start(&constant);
    assert_eq!(engine.is_ok(), labels_are_valid(&constant, true), "{engine:?}");
    constant = without_empty(constant);
    // It is the application's mistake if a constant label makes two series identical.
    if engine.is_err() || model.collides(&constant) {
        drop(engine);
        constant.clear();
        engine = start(&constant);
    }
    let engine = engine.expect("no labels");
    let first = engine.refresh();
    let mut encoder = TextEncoder::new();
    let text = encode(&mut encoder, &first);
    model.check(&text, &constant);
    // An encoder that has cached another layout must produce the same output as a new one.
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
    // Keep duplicates possible, but rare.
    pairs.dedup_by(|a, b| a.0 == b.0 && a.1 == b.1);
    pairs
}

/// Removes labels with empty values, which do not identify a series.
fn without_empty(mut labels: Labels) -> Labels {
    labels.retain(|(_, value)| !value.is_empty());
    labels
}

/// Returns whether `name` matches `[a-zA-Z_][a-zA-Z0-9_]*`. Metric names may also contain colons.
fn name_is_valid(name: &str, is_metric: bool) -> bool {
    let bytes = name.as_bytes();
    let is_allowed = |b: &u8| b.is_ascii_alphanumeric() || *b == b'_' || (is_metric && *b == b':');
    (1..=limits::MAX_NAME_BYTES).contains(&bytes.len())
        && !bytes[0].is_ascii_digit()
        && bytes.iter().all(is_allowed)
}

/// Returns whether a series may have all of these labels. Histograms reserve `le`.
fn labels_are_valid(labels: &[(String, String)], histogram: bool) -> bool {
    let mut names: Vec<_> = labels.iter().map(|label| &label.0).collect();
    names.sort();
    names.dedup();
    names.len() == labels.len()
        && labels.len() <= limits::MAX_LABELS
        && labels.iter().all(|(name, value)| {
            name_is_valid(name, false)
                && !name.starts_with("__")
                && !(histogram && name == "le")
                && value.len() <= limits::MAX_LABEL_VALUE_BYTES
        })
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

    fn buckets(&self) -> (Buckets, bool) {
        match self.kind {
            Type::Histogram => BUCKETS[usize::from(self.buckets) % BUCKETS.len()],
            _ => BUCKETS[0],
        }
    }

    fn amounts(&self) -> &[Amount] {
        &self.amounts[..self.amounts.len().min(MAX_AMOUNTS)]
    }

    /// The labels to register the metric with. In a family, only the members have labels.
    fn labels(&self) -> Labels {
        if self.kind == Type::Family { Vec::new() } else { pairs(&self.labels) }
    }

    /// The values of a family's label.
    fn members(&self) -> impl Iterator<Item = &str> {
        let values = self.labels.iter().map(|label| label.1.0.as_str());
        values.filter(|value| value.len() <= limits::MAX_LABEL_VALUE_BYTES).take(4)
    }

    /// The value that a callback gauge returns.
    fn level(&self) -> f64 {
        self.amounts().last().map_or(0.0, |amount| amount.level().1)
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
                    gauge.set(amount.level().1);
                }
            }
            Type::Callback => {
                let level = self.level();
                metric.gauge_from(move || level)?;
            }
            Type::Histogram => {
                let histogram: Histogram = metric.histogram()?;
                for amount in self.amounts() {
                    let (trace, span) = ids(amount.value);
                    match amount.times {
                        // Add exemplars to some values, for the formats that support them.
                        1 => histogram.record_with_exemplar(amount.value, trace, span),
                        times => histogram.record_n(amount.value, times.into()),
                    }
                }
            }
            Type::Family => {
                let family: Family<Counter, 1> = metric.family([KEY])?;
                for value in self.members() {
                    // Use handles, because a lookup would leak a thread-local table for this
                    // family.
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

impl Model {
    /// Whether `metric` must be accepted.
    fn accepts(&self, metric: &Metric) -> bool {
        let histogram = metric.kind == Type::Histogram;
        let labels = self.labels_of(metric.labels());
        let name = &metric.name.0;
        let other_units = "ns nanos nanoseconds us micros microseconds ms millis milliseconds minutes hours days bytes ratio";
        let last_word = |name: &str| name.rsplit('_').next().unwrap_or_default().to_owned();
        let final_word = last_word(name.strip_suffix("_total").unwrap_or(name));
        let has_no_unit_suffix = other_units.split(' ').all(|unit| unit != final_word);
        let suffix = match metric.unit() {
            Unit::None => "",
            Unit::Nanoseconds if histogram && has_no_unit_suffix => "",
            Unit::Nanoseconds | Unit::Seconds => "_seconds",
            Unit::Bytes => "_bytes",
            _ => "_ratio",
        };
        let is_valid = name_is_valid(name, true)
            && metric.help.0.len() <= limits::MAX_HELP_BYTES
            && name.strip_suffix("_total").unwrap_or(name).ends_with(suffix)
            && metric.buckets().1
            && labels_are_valid(&labels, histogram)
            && (metric.kind != Type::Family || self.accepts_family());
        is_valid && self.is_compatible(metric, &without_empty(labels))
    }

    /// A family needs the label names `key` and `overflow`, so the scope must not use them.
    fn accepts_family(&self) -> bool {
        let mut names = self.scope.iter().map(|label| label.0.as_str());
        names.all(|name| name != KEY && name != "overflow")
            && self.scope.len() + 2 <= limits::MAX_LABELS
    }

    /// Returns whether the metric is compatible with those already registered.
    fn is_compatible(&self, metric: &Metric, labels: &Labels) -> bool {
        if let Some(family) = self.families.get(&metric.name.0) {
            let has_same_definition = family.kind == metric.kind()
                && family.unit == metric.unit()
                && family.help == metric.help.0
                && family.figures == metric.figures()
                && family.buckets == metric.buckets().0;
            let conflicts_with_callback = family
                .series
                .get(labels)
                .is_some_and(|(kind, _)| metric.kind == Type::Callback || *kind == Type::Callback);
            return has_same_definition && !conflicts_with_callback;
        }
        let sample_names = |name: &str, kind: Kind| -> Vec<String> {
            let suffixes: &[&str] = match kind {
                Kind::Histogram => &["_bucket", "_count", "_sum"],
                _ => &[""],
            };
            suffixes.iter().map(|suffix| format!("{name}{suffix}")).collect()
        };
        let new_names = sample_names(&metric.name.0, metric.kind());
        let existing_names =
            self.families.iter().flat_map(|(name, family)| sample_names(name, family.kind));
        existing_names.into_iter().all(|name| !new_names.contains(&name))
    }

    fn labels_of(&self, own: Labels) -> Labels {
        let mut labels = [&self.scope[..], &own[..]].concat();
        labels.sort_by(|a, b| a.0.cmp(&b.0));
        labels
    }

    fn register(&mut self, metric: &Metric) {
        let labels = self.labels_of(metric.labels());
        let members: Vec<_> = match metric.kind {
            Type::Family => metric
                .members()
                .map(|value| self.labels_of(vec![(KEY.to_owned(), value.to_owned())]))
                .collect(),
            _ => vec![labels],
        };
        let family = self.families.entry(metric.name.0.clone()).or_insert_with(|| ModelFamily {
            kind: metric.kind(),
            unit: metric.unit(),
            help: metric.help.0.clone(),
            figures: metric.figures(),
            buckets: metric.buckets().0,
            series: BTreeMap::new(),
            dynamic: false,
        });
        family.dynamic |= metric.kind == Type::Family;
        for labels in members.into_iter().map(without_empty) {
            let zero = || (metric.kind, Expected::zero(metric));
            let (_, series) = family.series.entry(labels).or_insert_with(zero);
            series.record(metric);
        }
    }

    /// Whether the engine's labels make two series of one metric the same.
    fn collides(&self, constant: &Labels) -> bool {
        self.families.values().any(|family| {
            let mut all: Vec<_> =
                family.series.keys().map(|labels| with_constant(labels, constant)).collect();
            all.sort();
            all.windows(2).any(|pair| pair[0] == pair[1])
        })
    }

    fn check(&self, text: &[u8], constant: &Labels) {
        let families = text_parser::read(text).unwrap_or_else(|error| {
            panic!("{error}, on the page {}", String::from_utf8_lossy(text));
        });
        let expected = self.families.iter().filter(|(_, family)| !family.series.is_empty());
        let names: Vec<_> = expected.clone().map(|(name, _)| name).collect();
        assert!(names.iter().copied().eq(families.iter().map(|f| &f.name)), "{names:?}");
        for ((_, expected), actual) in expected.zip(&families) {
            expected.check(actual, constant);
        }
    }
}

/// A series' own label overrides a constant label with the same name.
fn with_constant(labels: &Labels, constant: &Labels) -> Labels {
    let absent = constant.iter().filter(|c| labels.iter().all(|label| label.0 != c.0));
    let mut all: Labels = labels.iter().chain(absent).cloned().collect();
    all.sort_by(|a, b| a.0.cmp(&b.0));
    all
}

impl Expected {
    fn zero(metric: &Metric) -> Expected {
        match metric.kind {
            Type::Counter | Type::UpDown | Type::Family => Expected::Integer(0, metric.unit()),
            Type::Gauge | Type::Callback => Expected::Float(0.0),
            Type::Histogram => Expected::Histogram(NaiveHistogram::new(metric.figures())),
        }
    }

    fn record(&mut self, metric: &Metric) {
        for amount in metric.amounts() {
            match self {
                Expected::Integer(sum, _) if metric.kind == Type::UpDown => {
                    *sum += i128::from(amount.signed());
                }
                Expected::Integer(sum, _) => *sum += i128::from(amount.count()),
                Expected::Float(level) => *level = amount.level().1,
                Expected::Histogram(naive_histogram) => {
                    naive_histogram.record(amount.value, amount.times.into())
                }
            }
        }
    }

    fn check_scalar(&self, sample: &Sample, unit: Unit) {
        match self {
            Expected::Integer(value, unit) => {
                assert_eq!(text_parser::in_units(&sample.value, unit.divisor()), Some(*value));
            }
            Expected::Float(value) => {
                let value = value / unit.divisor() as f64;
                let actual: f64 = sample.value.parse().expect("the parser validated the number");
                assert!(
                    actual == value || (actual.is_nan() && value.is_nan()),
                    "{actual}, not {value}"
                );
            }
            Expected::Histogram(_) => panic!("a histogram among the scalars"),
        }
    }
}

impl ModelFamily {
    fn check(&self, actual: &text_parser::Family, constant: &Labels) {
        let kind = match self.kind {
            Kind::Counter => "counter",
            Kind::Histogram => "histogram",
            _ => "gauge",
        };
        assert_eq!(actual.kind.as_deref(), Some(kind), "{}", actual.name);
        // The parser treats leading blanks as part of the separator.
        let help = self.help.trim_start_matches([' ', '\t']);
        assert_eq!(actual.help.as_deref(), Some(help), "{}", actual.name);
        // Constant labels can change the order.
        let mut expected: Vec<(Labels, &Expected)> = self
            .series
            .iter()
            .map(|(labels, (_, value))| (with_constant(labels, constant), value))
            .collect();
        expected.sort_by(|a, b| a.0.cmp(&b.0));
        if self.kind == Kind::Histogram {
            return self.check_histograms(actual, &expected);
        }
        assert_eq!(actual.samples.len(), expected.len());
        for ((labels, value), sample) in expected.iter().zip(&actual.samples) {
            assert_eq!((&sample.name, &sample.labels), (&actual.name, labels));
            value.check_scalar(sample, self.unit);
        }
    }

    fn check_histograms(&self, actual: &text_parser::Family, expected: &[(Labels, &Expected)]) {
        let histograms =
            text_parser::histograms(actual).expect("the parser validated the histograms");
        assert_eq!(histograms.len(), expected.len());
        let bounds = self.buckets.bounds(self.unit).iter().copied().chain([f64::INFINITY]);
        for ((labels, naive_histogram), actual) in expected.iter().zip(&histograms) {
            let Expected::Histogram(naive_histogram) = naive_histogram else {
                panic!("{naive_histogram:?} in a histogram")
            };
            assert_eq!(&actual.labels, labels);
            assert!(bounds.clone().eq(actual.buckets.iter().map(|bucket| bucket.0)), "bounds");
            assert_eq!(actual.count, naive_histogram.count, "count");
            for &(bound, count) in &actual.buckets {
                assert_eq!(
                    count,
                    expected_below(naive_histogram, bound, self.unit.divisor()),
                    "{bound}"
                );
            }
            if naive_histogram.is_sum_exact() {
                let sum = text_parser::in_units(&actual.sum, self.unit.divisor());
                assert_eq!(sum, i128::try_from(naive_histogram.sum()).ok(), "sum");
            }
        }
    }
}
