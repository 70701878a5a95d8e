//! Fuzzes the line-based formats and JSON with arbitrary definitions, labels and values. Parsers
//! written from each format's documentation must find every number, and no duplicate series.

use crate::naive::precision;
use crate::operations::Amount;
use crate::text::{LabelName, MetricName, Text};
use arbitrary::Arbitrary;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tachometer::{
    CsvEncoder, Encoder, Engine, Error, GraphiteEncoder, HistogramSnapshot, InfluxEncoder,
    JsonEncoder, JsonSnapshot, JsonValue, ManualClock, Registry, SeriesView, Snapshot,
    StatsdEncoder, Unit, Value, limits,
};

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
    check_influx(&snapshot);
    check_graphite(&snapshot);
    check_csv(&snapshot);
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
fn statistics(histogram: &HistogramSnapshot) -> Vec<(&'static str, f64)> {
    let divisor = histogram.unit().divisor() as f64;
    let mut all = vec![("count", histogram.count() as f64), ("sum", histogram.sum_exported())];
    let quantiles = [("p50", 0.5), ("p90", 0.9), ("p99", 0.99), ("p999", 0.999)];
    let quantiles = quantiles.map(|(name, q)| (name, histogram.quantile(q)));
    for (name, value) in
        quantiles.into_iter().chain([("min", histogram.min()), ("max", histogram.max())])
    {
        all.extend(value.map(|value| (name, value as f64 / divisor)));
    }
    all
}

/// Returns the numbers that an export must contain. A counter or gauge is named `name.value`, and
/// a histogram's statistics `name.count` and so on. `only_finite` leaves out NaN and infinite
/// values, for formats that omit them.
fn expected_numbers(snapshot: &Snapshot, only_finite: bool) -> Numbers {
    let mut all = Numbers::new();
    for series in snapshot.series() {
        let name = &series.definition.name;
        match series.value {
            Value::Histogram(histogram) => {
                let pairs = statistics(histogram).into_iter();
                all.extend(pairs.map(|(statistic, value)| (format!("{name}.{statistic}"), value)));
            }
            _ => {
                let value = scalar(&series).expect("a scalar");
                if value.is_finite() || !only_finite {
                    all.push((format!("{name}.value"), value));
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

/// Returns `output` as text, after checking that it ends with a complete line.
fn checked_text(output: &[u8]) -> &str {
    let text = std::str::from_utf8(output).expect("UTF-8");
    assert!(text.is_empty() || text.ends_with('\n'), "the last line is ended");
    text
}

/// Splits at each `separator` that no backslash precedes.
fn split_unescaped(text: &str, separator: char) -> Vec<&str> {
    let mut parts = Vec::new();
    let mut from = 0;
    let mut is_escaped = false;
    for (offset, c) in text.char_indices() {
        if c == separator && !is_escaped {
            parts.push(&text[from..offset]);
            from = offset + 1;
        }
        is_escaped = c == '\\';
    }
    parts.push(&text[from..]);
    parts
}

/// Checks lines of the form `name,tag=value field=1i,field=2.5 time`. The suffix `i` marks an
/// integer.
fn check_influx(snapshot: &Snapshot) {
    let output = InfluxEncoder::new().with_buckets(true).to_vec(snapshot);
    let mut actual = Numbers::new();
    let mut keys = BTreeSet::new();
    for line in checked_text(&output).split_terminator('\n') {
        let parts = split_unescaped(line, ' ');
        let [key, fields, time] = parts[..] else { panic!("{line:?}") };
        assert_eq!(time, "1700000000000000000");
        assert!(keys.insert(key), "{key} appears twice");
        let key = split_unescaped(key, ',');
        let tags: Vec<_> = key[1..].iter().map(|tag| split_unescaped(tag, '=')).collect();
        assert!(tags.iter().all(|tag| tag.len() == 2 && tag.iter().all(|part| !part.is_empty())));
        let names: BTreeSet<_> = tags.iter().map(|tag| tag[0]).collect();
        // InfluxDB reserves the tag name `time`.
        assert!(names.len() == tags.len() && !names.contains("time"), "{line:?}");
        for field in fields.split(',') {
            let (name, value) = field.split_once('=').expect("a field");
            let (digits, is_integer) =
                value.strip_suffix('i').map_or((value, false), |v| (v, true));
            assert!(!is_integer || digits.parse::<i64>().is_ok(), "{line:?}");
            // The bucket counts are not compared.
            if !name.starts_with("le_") {
                actual.push((format!("{}.{name}", key[0]), digits.parse().expect("a number")));
            }
        }
    }
    assert_same_numbers(actual, expected_numbers(snapshot, true), &output);
}

/// Checks lines of the form `name;tag=value number time`.
fn check_graphite(snapshot: &Snapshot) {
    let output = GraphiteEncoder::new().to_vec(snapshot);
    let mut actual = Numbers::new();
    let mut paths = BTreeSet::new();
    for line in checked_text(&output).split_terminator('\n') {
        // Split at any whitespace, as Graphite's receiver, Carbon, does.
        let parts: Vec<_> = line.split_whitespace().collect();
        let [path, value, "1700000000"] = parts[..] else { panic!("{line:?}") };
        assert!(path.is_ascii() && paths.insert(path), "{path} appears twice");
        let mut parts = path.split(';');
        let name = parts.next().expect("a name");
        for (label, value) in parts.map(|part| part.split_once('=').expect("a tag")) {
            // Graphite reserves the tag name `name`, and forbids `~` at the start of a value.
            assert!(!label.is_empty() && label != "name" && !value.is_empty(), "{line:?}");
            assert!(!value.starts_with('~') && has_valid_escapes(value), "{line:?}");
        }
        let name = if name.contains('.') { name.to_owned() } else { format!("{name}.value") };
        actual.push((name, value.parse().expect("a number")));
    }
    assert_same_numbers(actual, expected_numbers(snapshot, true), &output);
}

/// Returns whether two hexadecimal digits follow each `%`.
fn has_valid_escapes(value: &str) -> bool {
    let hex = |part: &str| part.len() >= 2 && part.bytes().take(2).all(|b| b.is_ascii_hexdigit());
    value.split('%').skip(1).all(hex)
}

/// Parses CSV records according to RFC 4180.
fn parse_csv(output: &str) -> Vec<Vec<String>> {
    let mut rows = Vec::new();
    let mut row = Vec::new();
    let mut field = String::new();
    let mut chars = output.chars().peekable();
    let mut in_quotes = false;
    while let Some(c) = chars.next() {
        match c {
            '"' if in_quotes && chars.peek() == Some(&'"') => field.extend(chars.next()),
            '"' => in_quotes = !in_quotes,
            c if in_quotes => field.push(c),
            ',' => row.push(std::mem::take(&mut field)),
            '\r' => {
                assert_eq!(chars.next(), Some('\n'));
                row.push(std::mem::take(&mut field));
                rows.push(std::mem::take(&mut row));
            }
            '\n' => panic!("a line feed without a carriage return"),
            c => field.push(c),
        }
    }
    assert!(!in_quotes && row.is_empty() && field.is_empty());
    rows
}

fn check_csv(snapshot: &Snapshot) {
    let output = CsvEncoder::new().to_vec(snapshot);
    let mut actual = Numbers::new();
    let mut keys = BTreeSet::new();
    // The first row is the header: `unix_time_ns,name,type,unit,labels,statistic,value`.
    for row in &parse_csv(checked_text(&output))[1..] {
        assert_eq!(row.len(), 7);
        assert!(keys.insert(&row[1..6]), "{row:?} appears twice");
        actual.push((format!("{}.{}", row[1], row[5]), row[6].parse().expect("a number")));
    }
    assert_same_numbers(actual, expected_numbers(snapshot, false), &output);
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

/// Parses a StatsD line, such as `name:0.5|h|@0.1|#tag:value`, into its key (name and tags), value,
/// type and sample rate.
fn parse_statsd_line(line: &str) -> (String, f64, &str, f64) {
    let (name, rest) = line.split_once(':').expect("a value");
    let mut parts = rest.split('|');
    let value = parts.next().expect("a value").parse().expect("a number");
    let kind = parts.next().expect("a type");
    let mut rate = 1.0;
    let mut tags = "";
    for part in parts {
        match part.as_bytes()[0] {
            b'@' => rate = part[1..].parse().expect("a rate"),
            b'#' => tags = &part[1..],
            _ => panic!("{line:?}"),
        }
    }
    let tag = |tag: &str| tag.split_once(':').is_some_and(|(k, v)| !k.is_empty() && !v.is_empty());
    assert!(tags.is_empty() || tags.split(',').all(tag), "{line:?}");
    (format!("{name}|{tags}"), value, kind, rate)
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
            let (key, value, kind, rate) = parse_statsd_line(line);
            match kind {
                "c" => assert!(counters.insert(key, value).is_none(), "{line:?} appears twice"),
                // A negative gauge is sent as zero, followed by a decrement.
                "g" if value < 0.0 => *gauges.get_mut(&key).expect("a zero") += value,
                "g" if plain => _ = gauges.insert(key, value),
                "g" => assert!(gauges.insert(key, value).is_none(), "{line:?} appears twice"),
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
