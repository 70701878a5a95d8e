//! Fuzzes the line-based formats and JSON with arbitrary definitions, labels and values. The
//! decoders in `test_support::decode` must find every number, and no duplicate series.

use crate::naive::precision;
use crate::operations::Amount;
use crate::text::{LabelName, MetricName, Text};
use arbitrary::Arbitrary;
use std::collections::BTreeMap;
use std::time::Duration;
use tachometer::{
    CsvEncoder, Encoder, Engine, Error, GraphiteEncoder, HistogramSnapshot, InfluxEncoder,
    JsonEncoder, JsonSnapshot, JsonValue, ManualClock, Registry, SeriesView, Snapshot,
    StatsdEncoder, Unit, Value, limits,
};
use test_support::decode::{self, Field, Point, Type};

/// The fuzz input.
#[derive(Arbitrary, Debug)]
pub struct Plan {
    metrics: Vec<Metric>,
    /// The number of bytes by which the StatsD datagram size exceeds its minimum.
    extra_datagram_bytes: u16,
}

#[derive(Arbitrary, Debug)]
struct Metric {
    name: MetricName,
    help: Text,
    /// Selects a counter, an up-down counter, a gauge or a histogram.
    kind: u8,
    /// An index into `UNITS`.
    unit: u8,
    /// Selects the precision of a histogram, in significant figures.
    figures: u8,
    labels: Vec<(LabelName, Text)>,
    amounts: Vec<Amount>,
}

const UNITS: [Unit; 5] = [Unit::None, Unit::Nanoseconds, Unit::Seconds, Unit::Bytes, Unit::Ratio];
/// Metrics and amounts beyond these limits are ignored.
const MAX_METRICS: usize = 24;
const MAX_AMOUNTS: usize = 16;

/// The name and value of each exported number.
type Numbers = Vec<(String, f64)>;

impl Metric {
    /// Registers the metric and records its values. Callers ignore errors, because the `exposition`
    /// target checks which metrics are rejected.
    fn register(&self, registry: &Registry) -> Result<(), Error> {
        let unit = UNITS[usize::from(self.unit) % UNITS.len()];
        let metric = registry.metric(&self.name.0, &self.help.0).unit(unit);
        let metric = metric.precision(precision(self.figures % 3 + 1));
        let metric = self.labels.iter().fold(metric, |m, (k, v)| m.label(&k.0, &v.0));
        let amounts = self.amounts.iter().take(MAX_AMOUNTS);
        match self.kind % 4 {
            0 => {
                let counter = metric.counter()?;
                for amount in amounts {
                    counter.add(amount.count());
                }
            }
            1 => {
                let counter = metric.up_down_counter()?;
                for amount in amounts {
                    counter.add(amount.signed());
                }
            }
            2 => {
                let gauge = metric.gauge()?;
                for amount in amounts {
                    gauge.set(amount.gauge_value());
                }
            }
            _ => {
                let histogram = metric.histogram()?;
                for amount in amounts {
                    histogram.record_n(amount.value, amount.times.into());
                }
            }
        }
        Ok(())
    }
}

/// Runs one input, and panics if any output differs from the snapshot.
pub fn run(plan: &Plan) {
    let registry = Registry::new();
    for metric in plan.metrics.iter().take(MAX_METRICS) {
        let _ = metric.register(&registry);
    }
    let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
    let engine = Engine::builder()
        .registry(&registry)
        .manual(&clock)
        .start()
        .expect("the registry has no engine");
    let snapshot = engine.refresh();
    let influx = InfluxEncoder::new().with_buckets(true).to_vec(&snapshot);
    // The bucket counts are not compared.
    let mut points = decode::influx(&influx);
    points.retain(|point| !matches!(point.field, Field::Bucket(_)));
    assert_same_numbers(
        numbers(points, "1700000000000000000"),
        expected_numbers(&snapshot, true),
        &influx,
    );
    let graphite = GraphiteEncoder::new().to_vec(&snapshot);
    let actual = numbers(decode::graphite(&graphite), "1700000000");
    assert_same_numbers(actual, expected_numbers(&snapshot, true), &graphite);
    let csv = CsvEncoder::new().to_vec(&snapshot);
    assert_same_numbers(numbers(decode::csv(&csv), ""), expected_numbers(&snapshot, false), &csv);
    check_json(&snapshot);
    let max_datagram_bytes =
        limits::MIN_STATSD_DATAGRAM_BYTES + usize::from(plan.extra_datagram_bytes);
    for plain in [false, true] {
        check_statsd(&snapshot, plain, max_datagram_bytes);
    }
}

/// Returns the value of a counter or gauge in its exported unit, or `None` for other types.
pub(crate) fn scalar(series: &SeriesView<'_>) -> Option<f64> {
    let value = match series.value {
        Value::Counter(count) => count as f64,
        Value::UpDownCounter(count) => count as f64,
        Value::Gauge(value) => value,
        _ => return None,
    };
    Some(value / series.definition.unit.divisor() as f64)
}

/// The statistics that are exported for a histogram.
fn statistics(histogram: &HistogramSnapshot) -> Vec<(Field, f64)> {
    let divisor = histogram.unit().divisor() as f64;
    let mut all =
        vec![(Field::Count, histogram.count() as f64), (Field::Sum, histogram.sum_exported())];
    let quantiles = [0.5, 0.9, 0.99, 0.999].map(|q| (Field::Quantile(q), histogram.quantile(q)));
    for (name, value) in
        quantiles.into_iter().chain([(Field::Min, histogram.min()), (Field::Max, histogram.max())])
    {
        all.extend(value.map(|value| (name, value as f64 / divisor)));
    }
    all
}

/// Returns the numbers that an export must contain. A counter or gauge is named `name.Value`, and
/// a histogram's statistics `name.Count` and so on. `only_finite` leaves out NaN and infinite
/// values, for formats that omit them.
fn expected_numbers(snapshot: &Snapshot, only_finite: bool) -> Numbers {
    let mut all = Numbers::new();
    for series in snapshot.series() {
        let name = &series.definition.name;
        match series.value {
            Value::Histogram(histogram) => {
                let pairs = statistics(histogram).into_iter();
                all.extend(
                    pairs.map(|(statistic, value)| (format!("{name}.{statistic:?}"), value)),
                );
            }
            _ => {
                let value = scalar(&series).expect("a scalar");
                if value.is_finite() || !only_finite {
                    all.push((format!("{name}.Value"), value));
                }
            }
        }
    }
    all
}

fn assert_same_numbers(mut actual: Numbers, mut expected: Numbers, output: &[u8]) {
    let sort =
        |numbers: &mut Numbers| numbers.sort_by(|a, b| a.0.cmp(&b.0).then(a.1.total_cmp(&b.1)));
    sort(&mut actual);
    sort(&mut expected);
    let is_near =
        |a: f64, b: f64| a == b || (a - b).abs() <= b.abs() * 1e-14 || a.is_nan() && b.is_nan();
    let equal = |(a, b): (&(String, f64), &(String, f64))| a.0 == b.0 && is_near(a.1, b.1);
    let is_match = actual.len() == expected.len() && actual.iter().zip(&expected).all(equal);
    assert!(is_match, "{actual:?}\n{expected:?}\n{}", String::from_utf8_lossy(output));
}

/// Names the numbers of `points` as [`expected_numbers`] does, and checks their timestamps.
fn numbers(points: Vec<Point>, time: &str) -> Numbers {
    let number = |point: Point| {
        assert_eq!(point.time, time);
        (format!("{}.{:?}", point.name, point.field), point.value)
    };
    points.into_iter().map(number).collect()
}

fn check_json(snapshot: &Snapshot) {
    let output = JsonEncoder::new().to_vec(snapshot);
    let parsed = JsonSnapshot::parse(&output).expect("our own JSON parses");
    let series =
        parsed.families.iter().flat_map(|f| f.series.iter().map(move |series| (f, series)));
    assert_eq!(series.clone().count(), snapshot.len());
    for ((family, parsed), series) in series.zip(snapshot.series()) {
        let definition = series.definition;
        assert_eq!((&family.name, &family.help), (&definition.name, &definition.help));
        assert_eq!((family.kind, family.unit), (definition.kind, definition.unit));
        assert_eq!((&parsed.labels[..], parsed.created), (series.labels, series.created));
        match (&parsed.value, series.value) {
            (JsonValue::Counter(parsed), Value::Counter(value)) => assert_eq!(*parsed, value),
            (JsonValue::UpDownCounter(parsed), Value::UpDownCounter(value)) => {
                assert_eq!(*parsed, value)
            }
            (JsonValue::Gauge(parsed), Value::Gauge(value)) => {
                assert!(parsed.to_bits() == value.to_bits() || parsed.is_nan() && value.is_nan());
            }
            (JsonValue::Histogram(parsed), Value::Histogram(value)) => assert_eq!(parsed, &**value),
            other => panic!("{other:?}"),
        }
    }
}

/// Checks plain StatsD if `plain` is set, and DogStatsD otherwise.
fn check_statsd(snapshot: &Snapshot, plain: bool, max_datagram_bytes: usize) {
    let encoder = if plain { StatsdEncoder::plain() } else { StatsdEncoder::new() };
    let mut encoder =
        encoder.datagram_bytes(max_datagram_bytes).expect("the limit is at least the minimum");
    let output = encoder.to_vec(snapshot);
    let datagrams: Vec<_> = encoder.datagrams(&output).collect();
    assert!(datagrams.iter().all(|datagram| datagram.len() <= max_datagram_bytes));
    let mut counters = BTreeMap::new();
    let mut gauges = BTreeMap::<_, f64>::new();
    // For each histogram: the number of values, and the number of lines.
    let mut histograms = BTreeMap::<_, (u64, usize)>::new();
    for datagram in datagrams {
        for line in std::str::from_utf8(datagram).expect("UTF-8").split('\n') {
            let Point { name, labels, value, kind, rate, .. } = decode::statsd_line(line);
            let key = (name, labels);
            match kind {
                Type::Counter => {
                    assert!(counters.insert(key, value).is_none(), "{line:?} appears twice")
                }
                // A negative gauge is sent as zero, followed by a decrement.
                Type::Gauge if value < 0.0 => *gauges.get_mut(&key).expect("a zero") += value,
                Type::Gauge if plain => _ = gauges.insert(key, value),
                Type::Gauge => {
                    assert!(gauges.insert(key, value).is_none(), "{line:?} appears twice")
                }
                _ => {
                    let (count, lines) = histograms.entry(key).or_default();
                    // A histogram line with the sample rate 1/n stands for n values.
                    *count += (1.0 / rate) as u64;
                    *lines += 1;
                }
            }
        }
    }

    let mut expected_counters = Vec::new();
    let mut expected_gauges = Vec::new();
    let mut expected_counts = Vec::new();
    for series in snapshot.series() {
        let value = scalar(&series);
        match series.value {
            Value::Counter(0) => {}
            Value::Counter(_) => expected_counters.extend(value),
            Value::Histogram(histogram) if histogram.is_empty() => {}
            Value::Histogram(histogram) => expected_counts.push(histogram.count()),
            _ => expected_gauges.extend(value.filter(|value| value.is_finite())),
        }
    }
    // Compare only the values, so that this check need not predict the exported names.
    let unnamed =
        |values: Vec<f64>| values.into_iter().map(|value| (String::new(), value)).collect();
    assert_same_numbers(
        unnamed(counters.into_values().collect()),
        unnamed(expected_counters),
        &output,
    );
    assert_same_numbers(unnamed(gauges.into_values().collect()), unnamed(expected_gauges), &output);
    assert!(histograms.values().all(|(_, lines)| *lines <= limits::MAX_STATSD_LINES));
    let mut counts: Vec<_> = histograms.into_values().map(|(count, _)| count).collect();
    counts.sort();
    expected_counts.sort();
    assert_eq!(counts, expected_counts);
}
