//! Fuzzes OpenMetrics with arbitrary definitions, labels, values and exemplars. A strict parser
//! (`test_support::openmetrics`) must accept the output even if names collide. It must find every
//! series with its value, and only exemplars that were recorded.

use crate::text::{LabelName, MetricName, Text};
use arbitrary::Arbitrary;
use std::collections::BTreeSet;
use std::time::Duration;
use tachometer::{
    Buckets, Definition, Encoder, Engine, Error, Kind, ManualClock, OpenMetricsEncoder, Registry,
    SeriesView, Snapshot, StateSet, Unit, Value, labels,
};
use test_support::openmetrics::{self, Family, Labels, Sample};

/// The fuzz input.
#[derive(Arbitrary, Debug)]
pub struct Plan {
    metrics: Vec<Metric>,
    /// Selects how many times to record and take a snapshot.
    rounds: u8,
    /// Whether to export `_created` samples.
    created: bool,
}

#[derive(Arbitrary, Debug)]
struct Metric {
    name: MetricName,
    help: Text,
    kind: Type,
    /// An index into `UNITS`.
    unit: u8,
    /// An index into `BUCKETS`.
    buckets: u8,
    labels: Vec<(LabelName, Text)>,
    values: Vec<u64>,
}

#[derive(Arbitrary, Clone, Copy, Debug)]
enum Type {
    Counter,
    UpDown,
    Gauge,
    Histogram,
    Info,
    States,
}

// The states of a state set. One of them needs escaping, and one is empty.
labels! { enum State("state") { First = "first", Odd = "\"odd\"\n\\", Empty = "" } }

const UNITS: [Unit; 5] = [Unit::None, Unit::Nanoseconds, Unit::Seconds, Unit::Bytes, Unit::Ratio];
const BUCKETS: [Buckets; 4] = [
    Buckets::Auto,
    Buckets::Fixed(&[]),
    Buckets::Fixed(&[0.0, 1e-9, 0.1, 0.3, 2.5, 1e9, 1e300]),
    Buckets::Fixed(&[1.0 / 3.0, 123456.789, f64::MAX]),
];
/// Metrics and values beyond these limits are ignored.
const MAX_METRICS: usize = 24;
const MAX_VALUES: usize = 16;

/// Runs one input, and panics if the output is invalid or differs from the snapshot.
pub fn run(plan: &Plan) {
    let registry = Registry::new();
    let clock = ManualClock::at(Duration::from_nanos(1_700_000_000_123_456_789));
    let engine = Engine::builder().registry(&registry).manual(&clock).start();
    let engine = engine.expect("a fresh registry");
    let mut encoder = OpenMetricsEncoder::new().created(plan.created);
    for _ in 0..=plan.rounds % 3 {
        for metric in plan.metrics.iter().take(MAX_METRICS) {
            // Ignore errors: the `exposition` target checks which metrics are rejected.
            let _ = metric.record(&registry);
        }
        clock.advance(Duration::from_millis(1_500));
        let snapshot = engine.refresh();
        let body = encoder.to_vec(&snapshot);
        let families = openmetrics::read(&body).unwrap_or_else(|error| {
            panic!("{error}, in the output {}", String::from_utf8_lossy(&body));
        });
        check(&snapshot, &families, plan.created);
        // The reused encoder has cached text from earlier rounds, and must still produce the same
        // output as a new encoder.
        assert_eq!(OpenMetricsEncoder::new().created(plan.created).to_vec(&snapshot), body);
    }
}

/// Derives an exemplar's trace and span IDs from its value.
pub(crate) fn exemplar_ids(value: u64) -> ([u8; 16], [u8; 8]) {
    ((u128::from(value) << 64 | 1).to_be_bytes(), (!value).to_be_bytes())
}

/// Returns whether an exemplar of the value `recorded` may be `exported` on the bucket up to
/// `bound`. A value that is above the bound, by at most the lowest precision, is lowered.
pub(crate) fn is_exported_as(recorded: f64, exported: f64, bound: f64) -> bool {
    (exported - recorded).abs() <= 1e-12 * exported
        || recorded > bound && (recorded * 15.0 / 16.0..=bound * (1.0 + 1e-9)).contains(&exported)
}

impl Metric {
    /// Registers the metric if necessary, and records its values.
    fn record(&self, registry: &Registry) -> Result<(), Error> {
        let unit = UNITS[usize::from(self.unit) % UNITS.len()];
        let buckets = BUCKETS[usize::from(self.buckets) % BUCKETS.len()];
        let metric = registry.metric(&self.name.0, &self.help.0).unit(unit).buckets(buckets);
        let metric = self.labels.iter().fold(metric, |m, (k, v)| m.label(&k.0, &v.0));
        let values = self.values.iter().take(MAX_VALUES).copied();
        match self.kind {
            Type::Counter => {
                let counter = metric.counter()?;
                for value in values {
                    // Drop 20 bits, so that the total cannot overflow.
                    counter.add(value >> 20);
                }
            }
            Type::UpDown => {
                let counter = metric.up_down_counter()?;
                for value in values {
                    counter.add(value as i64 >> 20);
                }
            }
            Type::Gauge => {
                let gauge = metric.gauge()?;
                for value in values {
                    gauge.set(f64::from_bits(value));
                }
            }
            Type::Histogram => {
                let histogram = metric.histogram()?;
                for value in values {
                    if value % 3 == 0 {
                        histogram.record(value);
                    } else {
                        let (trace, span) = exemplar_ids(value);
                        histogram.record_with_exemplar(value, trace, span);
                    }
                }
            }
            Type::Info => metric.info()?,
            Type::States => {
                let states: StateSet<State> = metric.state_set()?;
                for value in values {
                    states.set([State::First, State::Odd, State::Empty][value as usize % 3]);
                }
            }
        }
        Ok(())
    }
}

/// Checks that `families` has every series of `snapshot`, and no other family. `created` is whether
/// `_created` samples are enabled.
fn check(snapshot: &Snapshot, families: &[Family], created: bool) {
    // Match families by position, not by name. They are ordered by their registered names, as in
    // the snapshot, but may be exported under different names.
    let mut exported = families.iter();
    let mut remaining = snapshot.series().peekable();
    while let Some(definition) = remaining.peek().map(|series| series.definition) {
        let series =
            std::iter::from_fn(|| remaining.next_if(|s| s.definition.name == definition.name));
        let series = Vec::from_iter(series);
        let family = exported.next().expect("a family for each definition");
        assert_eq!(family.help.as_deref().unwrap_or(""), definition.help);
        let mut samples = family.samples.clone();
        if definition.kind == Kind::Histogram && family.kind == "unknown" {
            // An untyped histogram exports its counts and sums as separate families.
            samples.extend(exported.by_ref().take(2).flat_map(|extra| extra.samples.clone()));
        }
        check_type(definition, family, families);
        let name = sample_name(definition, family);
        assert_eq!(samples.iter().filter(|sample| sample.name == name).count(), series.len());
        let has_created = created && ["counter", "histogram"].contains(&family.kind.as_str());
        let created_name = format!("{}_created", family.name);
        let created_lines = samples.iter().filter(|sample| sample.name == created_name).count();
        assert_eq!(created_lines, if has_created { series.len() } else { 0 });
        for series in &series {
            check_series(&samples, &name, series, family.kind == "histogram");
        }
    }
    assert!(exported.next().is_none(), "unregistered families were exported");
}

/// Returns the name of the sample that holds a series' value or, for a histogram, its count. A
/// family of type `info` has samples that end in `_info`, even if the registered name does not.
fn sample_name(definition: &Definition, family: &Family) -> String {
    match definition.kind {
        Kind::Histogram => format!("{}_count", definition.name),
        _ if family.kind == "info" => format!("{}_info", family.name),
        _ => definition.name.clone(),
    }
}

/// The suffixes of the names that a family of type `kind` reserves.
fn suffixes(kind: &str) -> &'static [&'static str] {
    match kind {
        "counter" => &["", "_total", "_created"],
        "histogram" => &["", "_bucket", "_count", "_sum", "_created"],
        "info" => &["", "_info"],
        _ => &[""],
    }
}

/// Returns the names that a family of type `kind` reserves.
fn names_reserved_by(name: &str, kind: &str) -> BTreeSet<String> {
    suffixes(kind).iter().map(|suffix| format!("{name}{suffix}")).collect()
}

/// Checks the exported name and type of `family`, which is one of `all`. The type may be `unknown`
/// in only two cases: for a counter whose name lacks `_total`, and if the proper type would reserve
/// a name that another family uses.
fn check_type(definition: &Definition, family: &Family, all: &[Family]) {
    let name = definition.name.as_str();
    let stem = |suffix| name.strip_suffix(suffix).filter(|stem| !stem.is_empty()).unwrap_or(name);
    let expected = match definition.kind {
        Kind::Counter if stem("_total") == name => (name, "unknown"),
        Kind::Counter => (stem("_total"), "counter"),
        Kind::Histogram => (name, "histogram"),
        Kind::Info => (stem("_info"), "info"),
        Kind::StateSet => (name, "stateset"),
        _ => (name, "gauge"),
    };
    let actual = (family.name.as_str(), family.kind.as_str());
    if actual == expected {
        return;
    }
    let suffixes: &[&str] =
        if expected.1 == "histogram" { &["_bucket", "_count", "_sum"] } else { &[""] };
    let untyped_names = Vec::from_iter(suffixes.iter().map(|suffix| format!("{name}{suffix}")));
    assert_eq!(actual, (untyped_names[0].as_str(), "unknown"), "{definition}");
    let other_families = all.iter().filter(|other| !untyped_names.contains(&other.name));
    let mut reserved_names: BTreeSet<String> =
        other_families.flat_map(|other| names_reserved_by(&other.name, &other.kind)).collect();
    // The names of this built-in counter are reserved even when the counter is not exported.
    reserved_names.extend(names_reserved_by("tachometer_rejected_records", "counter"));
    let is_free = names_reserved_by(expected.0, expected.1).is_disjoint(&reserved_names);
    assert!(!is_free, "{definition} lost its type without a name conflict");
}

fn check_series(samples: &[Sample], name: &str, series: &SeriesView<'_>, has_exemplars: bool) {
    let labels: Labels = series.labels.iter().cloned().collect();
    let sample = samples.iter().find(|sample| sample.name == name && sample.labels == labels);
    let sample = sample.unwrap_or_else(|| panic!("{name} {labels:?} was not exported"));
    let divisor = series.definition.unit.divisor() as f64;
    let assert_near = |actual: f64, expected: f64| {
        let is_equal = actual == expected || actual.is_nan() && expected.is_nan();
        assert!(
            is_equal || (actual - expected).abs() <= 1e-12 * expected.abs(),
            "{actual}, not {expected}"
        );
    };
    match series.value {
        Value::Counter(count) => assert_near(sample.value, count as f64 / divisor),
        Value::UpDownCounter(count) => assert_near(sample.value, count as f64 / divisor),
        Value::Gauge(level) => assert_near(sample.value, level / divisor),
        Value::Histogram(histogram) => {
            assert_near(sample.value, histogram.count() as f64);
            let is_same_series = |s: &&Sample| {
                let mut labels = s.labels.clone();
                labels.remove("le");
                labels == sample.labels
            };
            let exported: Vec<_> = samples
                .iter()
                .filter(is_same_series)
                .filter_map(|s| Some((s, s.exemplar.as_ref()?)))
                .collect();
            assert_eq!(exported.is_empty(), series.exemplars().is_empty() || !has_exemplars);
            for (bucket, exemplar) in exported {
                let bound = bucket.labels["le"].parse().expect("a number or +Inf");
                check_exemplar(series, exemplar, divisor, bound);
            }
        }
        _ => panic!("{}", series.definition),
    }
}

fn check_exemplar(
    series: &SeriesView<'_>,
    exported: &openmetrics::Exemplar,
    divisor: f64,
    bound: f64,
) {
    let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    let was_recorded = series.exemplars().iter().any(|recorded| {
        let (trace, span) = exemplar_ids(recorded.value);
        (recorded.trace_id, recorded.span_id) == (trace, span)
            && exported.labels["trace_id"] == hex(&trace)
            && exported.labels["span_id"] == hex(&span)
            && is_exported_as(recorded.value as f64 / divisor, exported.value, bound)
            && (exported.time - recorded.unix_time.as_secs_f64()).abs() < 1e-6
    });
    assert!(was_recorded, "{exported:?} is none of {:?}", series.exemplars());
}

#[cfg(test)]
mod tests {
    use arbitrary::Unstructured;

    use super::*;
    use crate::random_inputs::RandomBytes;

    #[test]
    fn random_inputs_agree_with_their_oracles() {
        let mut random = RandomBytes::new();
        for _ in 0..3_000 {
            if let Ok(plan) = Plan::arbitrary(&mut Unstructured::new(&random.take(1_500))) {
                run(&plan);
            }
        }
    }
}
