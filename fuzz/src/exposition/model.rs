//! Predicts which metrics the registry accepts, and what the text format shows for them.
//!
//! The model reimplements validation from the documentation: Prometheus's naming rules, and the
//! engine's rules for units, limits and conflicting definitions.

use std::collections::BTreeMap;

use tachometer::{Buckets, Kind, Unit, limits};

use super::{KEY, Labels, Metric, Type, without_empty};
use crate::histogram::expected_count_up_to;
use crate::naive::NaiveHistogram;
use test_support::text_format::{self, Sample};

/// The expected value of a series.
#[derive(Debug)]
enum Expected {
    /// The total of a counter, in the unit in which it was recorded.
    Integer(i128),
    Float(f64),
    Histogram(NaiveHistogram),
}

/// The model of the registry.
#[derive(Debug)]
pub struct Model {
    scope: Labels,
    families: BTreeMap<String, ModelFamily>,
}

/// The definition and the series of one metric name.
#[derive(Debug)]
struct ModelFamily {
    kind: Kind,
    unit: Unit,
    help: String,
    /// The precision of a histogram, in significant figures.
    figures: u8,
    buckets: Buckets,
    /// For each label set, how the series was first registered and its expected value.
    series: BTreeMap<Labels, (Type, Expected)>,
}

/// Returns whether `name` matches `[a-zA-Z_][a-zA-Z0-9_]*`. Metric names may also contain colons.
fn name_is_valid(name: &str, is_metric: bool) -> bool {
    let bytes = name.as_bytes();
    let is_allowed = |b: &u8| b.is_ascii_alphanumeric() || *b == b'_' || (is_metric && *b == b':');
    (1..=limits::MAX_NAME_BYTES).contains(&bytes.len())
        && !bytes[0].is_ascii_digit()
        && bytes.iter().all(is_allowed)
}

/// Returns whether a series may have all of these labels. A histogram reserves the label `le`.
pub fn labels_are_valid(labels: &[(String, String)], is_histogram: bool) -> bool {
    let mut names: Vec<_> = labels.iter().map(|label| &label.0).collect();
    names.sort();
    names.dedup();
    names.len() == labels.len()
        && labels.len() <= limits::MAX_LABELS
        && labels.iter().all(|(name, value)| {
            name_is_valid(name, false)
                && !name.starts_with("__")
                && !(is_histogram && name == "le")
                && value.len() <= limits::MAX_LABEL_VALUE_BYTES
        })
}

impl Model {
    /// Creates an empty registry whose metrics all get the labels of `scope`.
    pub fn new(scope: Labels) -> Self {
        Self { scope, families: BTreeMap::new() }
    }

    /// Whether `metric` must be accepted.
    pub fn accepts(&self, metric: &Metric) -> bool {
        let is_histogram = metric.kind == Type::Histogram;
        let labels = self.with_scope(metric.labels());
        let name = &metric.name.0;
        let other_units = "ns nanos nanoseconds us micros microseconds ms millis milliseconds minutes hours days bytes ratio";
        let last_word = |name: &str| name.rsplit('_').next().unwrap_or_default().to_owned();
        let final_word = last_word(name.strip_suffix("_total").unwrap_or(name));
        let has_no_unit_suffix = other_units.split(' ').all(|unit| unit != final_word);
        // The name must end in the exported unit. A histogram of nanoseconds may omit `_seconds`,
        // as long as its name does not end in another unit.
        let required_suffix = match metric.unit() {
            Unit::None => "",
            Unit::Nanoseconds if is_histogram && has_no_unit_suffix => "",
            Unit::Nanoseconds | Unit::Seconds => "_seconds",
            Unit::Bytes => "_bytes",
            _ => "_ratio",
        };
        let is_valid = name_is_valid(name, true)
            && metric.help.0.len() <= limits::MAX_HELP_BYTES
            && name.strip_suffix("_total").unwrap_or(name).ends_with(required_suffix)
            && metric.buckets().1
            && labels_are_valid(&labels, is_histogram)
            && (metric.kind != Type::Family || self.accepts_family());
        is_valid && self.is_compatible(metric, &without_empty(labels))
    }

    /// Returns whether a family can add its two labels, `key` and `overflow`, to those of the scope
    /// without repeating a name or exceeding the label limit.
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
                && family.figures == metric.figures()
                && family.buckets == metric.buckets().0;
            let conflicts_with_callback = family
                .series
                .get(labels)
                .is_some_and(|(kind, _)| metric.kind == Type::Callback || *kind == Type::Callback);
            return has_same_definition && !conflicts_with_callback;
        }
        // A new metric must not export a sample name that an existing metric already exports.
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

    /// Returns the scope's labels together with `metric_labels`, sorted by name.
    fn with_scope(&self, metric_labels: Labels) -> Labels {
        let mut labels = [&self.scope[..], &metric_labels[..]].concat();
        labels.sort_by(|a, b| a.0.cmp(&b.0));
        labels
    }

    /// Adds the series of an accepted metric, and records its values.
    pub fn register(&mut self, metric: &Metric) {
        let labels = self.with_scope(metric.labels());
        let members: Vec<_> = match metric.kind {
            Type::Family => metric
                .member_label_values()
                .map(|value| self.with_scope(vec![(KEY.to_owned(), value.to_owned())]))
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
        });
        for labels in members.into_iter().map(without_empty) {
            let zero = || (metric.kind, Expected::zero(metric));
            let (_, series) = family.series.entry(labels).or_insert_with(zero);
            series.record(metric);
        }
    }

    /// Whether the engine's `constant_labels` make two series of one metric the same.
    pub fn collides(&self, constant_labels: &Labels) -> bool {
        self.families.values().any(|family| {
            let mut all: Vec<_> =
                family.series.keys().map(|labels| with_constant(labels, constant_labels)).collect();
            all.sort();
            all.windows(2).any(|pair| pair[0] == pair[1])
        })
    }

    /// Panics unless `text` shows exactly the model's series, with the `constant_labels` added.
    pub fn check(&self, text: &[u8], constant_labels: &Labels) {
        let families = text_format::read(text).unwrap_or_else(|error| {
            panic!("{error}, in the output {}", String::from_utf8_lossy(text));
        });
        let expected = self.families.iter().filter(|(_, family)| !family.series.is_empty());
        let names: Vec<_> = expected.clone().map(|(name, _)| name).collect();
        assert!(names.iter().copied().eq(families.iter().map(|f| &f.name)), "{names:?}");
        for ((_, expected), actual) in expected.zip(&families) {
            expected.check(actual, constant_labels);
        }
    }
}

/// Adds the engine's `constant_labels` to the `labels` of a series. If both have a label of the
/// same name, the series' label wins.
fn with_constant(labels: &Labels, constant_labels: &Labels) -> Labels {
    let added = constant_labels.iter().filter(|c| labels.iter().all(|label| label.0 != c.0));
    let mut all: Labels = labels.iter().chain(added).cloned().collect();
    all.sort_by(|a, b| a.0.cmp(&b.0));
    all
}

impl Expected {
    fn zero(metric: &Metric) -> Expected {
        match metric.kind {
            Type::Counter | Type::UpDown | Type::Family => Expected::Integer(0),
            Type::Gauge | Type::Callback => Expected::Float(0.0),
            Type::Histogram => Expected::Histogram(NaiveHistogram::new(metric.figures())),
        }
    }

    fn record(&mut self, metric: &Metric) {
        for amount in metric.amounts() {
            match self {
                Expected::Integer(sum) if metric.kind == Type::UpDown => {
                    *sum += i128::from(amount.signed());
                }
                Expected::Integer(sum) => *sum += i128::from(amount.count()),
                Expected::Float(level) => *level = amount.gauge_value(),
                Expected::Histogram(naive_histogram) => {
                    naive_histogram.record(amount.value, amount.times.into())
                }
            }
        }
    }

    fn check_scalar(&self, sample: &Sample, unit: Unit) {
        match self {
            Expected::Integer(value) => {
                assert_eq!(text_format::parse_scaled(&sample.value, unit.divisor()), Some(*value));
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
    fn check(&self, actual: &text_format::Family, constant_labels: &Labels) {
        let kind = match self.kind {
            Kind::Counter => "counter",
            Kind::Histogram => "histogram",
            _ => "gauge",
        };
        assert_eq!(actual.kind.as_deref(), Some(kind), "{}", actual.name);
        // The parser treats leading blanks as part of the separator.
        let help = self.help.trim_start_matches([' ', '\t']);
        assert_eq!(actual.help.as_deref(), Some(help), "{}", actual.name);
        // Sort the series again, because adding the constant labels can change their order.
        let mut expected: Vec<(Labels, &Expected)> = self
            .series
            .iter()
            .map(|(labels, (_, value))| (with_constant(labels, constant_labels), value))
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

    fn check_histograms(&self, actual: &text_format::Family, expected: &[(Labels, &Expected)]) {
        let histograms =
            text_format::histograms(actual).expect("the parser validated the histograms");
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
                    expected_count_up_to(naive_histogram, bound, self.unit.divisor()),
                    "{bound}"
                );
            }
            if naive_histogram.is_sum_exact() {
                let sum = text_format::parse_scaled(&actual.sum, self.unit.divisor());
                assert_eq!(sum, i128::try_from(naive_histogram.sum()).ok(), "sum");
            }
        }
    }
}
