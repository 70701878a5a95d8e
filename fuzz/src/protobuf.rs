//! Fuzzes the protobuf scrape format and both remote write versions. An independent decoder must
//! read back the snapshot, no matter how the requests are split. A series that is missing from the
//! next snapshot must get exactly one stale marker.

use crate::exposition::Metric;
use crate::lines::scalar;
use crate::openmetrics::{exemplar_ids, is_exported_as};
use arbitrary::Arbitrary;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tachometer::{
    Encoder as _, Engine, HistogramSnapshot, Kind, ManualClock, ProtobufEncoder, Registry,
    RemoteWriteEncoder, RemoteWriteVersion, SeriesView, Snapshot, Value,
};
use tachometer_export::remote_write::downgrade;
use test_support::protobuf::{self, Request, Series};

/// The fuzz input.
#[derive(Arbitrary, Debug)]
pub struct Plan {
    metrics: Vec<Metric>,
    /// A bit mask of the metrics that remain in the second snapshot.
    retained_mask: u32,
    /// The time of the first snapshot.
    unix_ms: u32,
    /// The maximum number of series in a remote write request.
    max_series: u8,
    /// The maximum size of a remote write request.
    max_bytes: u16,
}

/// Longer inputs are truncated.
const MAX_METRICS: usize = 24;
/// The NaN with which Prometheus marks the end of a series.
const STALE_BITS: u64 = 0x7ff0_0000_0000_0002;

type Labels = Vec<(String, String)>;

/// Runs one input, and panics if the decoded data differs from the snapshots.
pub fn run(plan: &Plan) {
    let clock = ManualClock::at(Duration::from_millis(plan.unix_ms.into()));
    let metrics = || plan.metrics.iter().take(MAX_METRICS);
    let first = snapshot(metrics(), &clock);
    clock.advance(Duration::from_secs(1));
    let retained = metrics().enumerate().filter(|(index, _)| plan.retained_mask >> index & 1 == 1);
    let second = snapshot(retained.map(|(_, metric)| metric), &clock);

    let mut encoder = ProtobufEncoder::new();
    for snapshot in [&first, &second, &first] {
        check_scrape(&encoder.to_vec(snapshot), snapshot);
    }
    for version in [RemoteWriteVersion::V1, RemoteWriteVersion::V2] {
        for classic in [false, true] {
            check_remote_write(plan, version, classic, &first, &second);
        }
    }
}

/// Records `metrics` in a new registry, and returns its snapshot. Rejected metrics are ignored,
/// because the `exposition` target checks them.
fn snapshot<'a>(
    metrics: impl Iterator<Item = &'a Metric>,
    clock: &ManualClock,
) -> std::sync::Arc<Snapshot> {
    let registry = Registry::new();
    for metric in metrics {
        let _ = metric.register(&registry);
    }
    let engine = Engine::builder().registry(&registry).manual(clock).start();
    engine.expect("no labels").refresh()
}

/// Asserts that the values are equal or both NaN, and that `actual` is not a stale marker.
fn assert_same(actual: f64, expected_value: f64) {
    assert!(
        actual == expected_value || actual.is_nan() && expected_value.is_nan(),
        "{actual}, not {expected_value}"
    );
    assert_ne!(actual.to_bits(), STALE_BITS);
}

fn check_scrape(body: &[u8], snapshot: &Snapshot) {
    let families = protobuf::families(body).expect("a valid scrape response");
    let mut metrics = families.iter().flat_map(|f| f.metrics.iter().map(move |m| (f, m)));
    for series in snapshot.series() {
        let (family, metric) = metrics.next().expect("as many metrics as series");
        let definition = series.definition;
        assert_eq!((&family.name, &family.help), (&definition.name, &definition.help));
        assert_eq!(metric.labels, series.labels);
        match (series.value, definition.kind) {
            (Value::Histogram(values), _) => {
                let histogram = metric.histogram.as_ref().expect("a histogram");
                check_histogram(histogram, values);
                let bounds = definition.buckets.bounds(definition.unit);
                assert!(bounds.iter().eq(histogram.classic.iter().map(|(bound, _)| bound)));
                assert!(histogram.classic.is_sorted_by_key(|bucket| bucket.1));
                assert!(histogram.classic.last().is_none_or(|last| last.1 <= histogram.count));
                let unix_ns =
                    series.exemplars().iter().map(|item| item.unix_time.as_nanos() as u64);
                check_exemplars(&histogram.exemplars, &series, unix_ns);
                let classic = &histogram.classic_exemplars;
                assert_eq!(classic.is_empty(), series.exemplars().is_empty());
                for (bound, exemplar) in classic {
                    let is_same = |native: &protobuf::Exemplar| {
                        (&native.labels, native.time) == (&exemplar.labels, exemplar.time)
                            && is_exported_as(native.value, exemplar.value, *bound)
                    };
                    assert!(histogram.exemplars.iter().any(is_same), "{exemplar:?}");
                    check_bound(*bound, exemplar.value);
                }
                assert!(classic.is_sorted_by(|a, b| a.0 < b.0), "one per bucket: {classic:?}");
            }
            (_, Kind::Counter) => {
                assert_same(metric.counter.expect("a counter"), scalar(&series).expect("a scalar"))
            }
            _ => assert_same(metric.gauge.expect("a gauge"), scalar(&series).expect("a scalar")),
        }
    }
    assert!(metrics.next().is_none());
}

/// Checks that `actual`, once sorted by value, matches the exemplars of `series` and has the
/// timestamps in `times`.
fn check_exemplars(
    actual: &[protobuf::Exemplar],
    series: &SeriesView<'_>,
    times: impl Iterator<Item = u64>,
) {
    let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    assert_eq!(actual.len(), series.exemplars().len());
    let mut sorted = actual.to_vec();
    sorted.sort_by(|a, b| a.value.total_cmp(&b.value));
    for ((actual, recorded), time) in sorted.iter_mut().zip(series.exemplars()).zip(times) {
        actual.labels.sort();
        let (trace, span) = exemplar_ids(recorded.value);
        let label = |name: &str, bytes: &[u8]| (name.to_owned(), hex(bytes));
        assert_eq!(actual.labels, [label("span_id", &span), label("trace_id", &trace)]);
        assert_eq!(actual.value, recorded.value as f64 / series.definition.unit.divisor() as f64);
        assert_eq!(actual.time, time);
    }
}

/// Checks that an exemplar's `value` does not exceed the upper `bound` of its bucket.
fn check_bound(bound: f64, value: f64) {
    // Allow a small error, because both numbers were rounded during encoding.
    assert!(value <= bound * (1.0 + 1e-9), "{value} up to {bound}");
}

/// Checks a native histogram, Prometheus's form with exponential buckets. Every value must be
/// counted once, within one bucket of its true position.
fn check_histogram(actual: &protobuf::Histogram, values: &HistogramSnapshot) {
    assert_eq!(actual.count, values.count());
    assert_same(actual.sum, values.sum_exported());
    let counted: u64 = actual.native.iter().map(|bucket| bucket.1).sum();
    assert_eq!(counted + actual.zero_count, actual.count);
    assert!(actual.native.is_sorted_by(|a, b| a.0 < b.0));
    let buckets_per_doubling = 2f64.powi(actual.schema as i32);
    // Walk both lists of buckets in ascending order. Subtract the count of each recorded bucket
    // from the next native buckets that still have values left.
    let mut native = actual.native.iter().copied();
    let mut current = native.next();
    for (low, high, mut count) in values.buckets() {
        if high == 0 {
            assert_eq!(actual.zero_count, count);
            continue;
        }
        while count > 0 {
            let (index, remaining) = current.as_mut().expect("a bucket for each");
            if *remaining == 0 {
                current = native.next();
                continue;
            }
            let divisor = values.unit().divisor() as f64;
            let position = |value: u64| (value as f64 / divisor).log2() * buckets_per_doubling;
            let (from, to) = (position(low).floor() as i64, position(high).ceil() as i64 + 1);
            assert!((from..=to).contains(index), "{low}..{high} in bucket {index}");
            let taken = count.min(*remaining);
            count -= taken;
            *remaining -= taken;
        }
    }
    assert!(current.is_none_or(|(_, remaining)| remaining == 0) && native.next().is_none());
}

/// The labels of a series as Prometheus stores them.
fn stored_labels(series: &SeriesView<'_>, suffix: &str, le: Option<f64>) -> Labels {
    let name = format!("{}{suffix}", series.definition.name);
    let mut labels = vec![("__name__".to_owned(), name)];
    labels.extend(series.labels.iter().filter(|label| !label.1.is_empty()).cloned());
    let format_bound = |le: f64| if le.is_finite() { le.to_string() } else { "+Inf".to_owned() };
    labels.extend(le.map(|le| ("le".to_owned(), format_bound(le))));
    labels.sort();
    labels
}

/// Reformats the `le` label as [`stored_labels`] writes it, so that labels can be compared.
fn with_normalized_le(labels: &[(String, String)]) -> Labels {
    let normalize = |(name, value): &(String, String)| {
        let bound = value.parse::<f64>().ok().filter(|bound| name == "le" && bound.is_finite());
        (name.clone(), bound.map_or_else(|| value.clone(), |bound| bound.to_string()))
    };
    labels.iter().map(normalize).collect()
}

/// The series expected for a snapshot, with their values where known. If `classic` is set, each
/// histogram becomes `_bucket`, `_count` and `_sum` series instead of one native histogram.
///
/// The flag in each key is `true` for a native histogram. If two series have the same key, the
/// first is kept.
fn expected_series(snapshot: &Snapshot, classic: bool) -> BTreeMap<(bool, Labels), Option<f64>> {
    let mut all = BTreeMap::new();
    for series in snapshot.series() {
        let mut add = |native, labels, value| _ = all.entry((native, labels)).or_insert(value);
        match series.value {
            Value::Histogram(values) if classic => {
                let bounds = series.definition.buckets.bounds(series.definition.unit);
                for &bound in bounds {
                    add(false, stored_labels(&series, "_bucket", Some(bound)), None);
                }
                let count = Some(values.count() as f64);
                add(false, stored_labels(&series, "_bucket", Some(f64::INFINITY)), count);
                add(false, stored_labels(&series, "_count", None), count);
                add(false, stored_labels(&series, "_sum", None), Some(values.sum_exported()));
            }
            Value::Histogram(_) => add(true, stored_labels(&series, "", None), None),
            _ => add(false, stored_labels(&series, "", None), scalar(&series)),
        }
    }
    all
}

/// Checks that a remote write 2.0 request keeps its contents when converted to 1.0. `body` is the
/// compressed request, and `v2` its decoded form.
fn check_downgrade(v2: &Request, body: &[u8]) {
    let v1 = downgrade::convert_body(body).expect("a request");
    let message = snap::raw::Decoder::new().decompress_vec(&v1).expect("snappy");
    let v1 = decode_request(RemoteWriteVersion::V1, &message);
    assert_eq!(v1.series.len(), v2.series.len());
    for (v1, v2) in v1.series.iter().zip(&v2.series) {
        assert_eq!(v1.labels, v2.labels);
        let samples = |series: &Series| -> Vec<(u64, u64)> {
            series.samples.iter().map(|sample| (sample.0.to_bits(), sample.1)).collect()
        };
        assert_eq!(samples(v1), samples(v2));
        let histograms = |series: &Series| -> Vec<(u64, u64, u64)> {
            let all = series.histograms.iter();
            all.map(|item| (item.count, item.sum.to_bits(), item.time)).collect()
        };
        assert_eq!(histograms(v1), histograms(v2));
    }
    // Each family's metadata appears once.
    let names: BTreeSet<&String> = v1.metadata.iter().map(|family| &family.0).collect();
    assert_eq!(names.len(), v1.metadata.len());
}

/// Encodes `first`, `second` and `first` again, so that series end and then return. `classic`
/// selects classic instead of native histograms.
fn check_remote_write(
    plan: &Plan,
    version: RemoteWriteVersion,
    classic: bool,
    first: &Snapshot,
    second: &Snapshot,
) {
    let mut encoder = RemoteWriteEncoder::new(version)
        .classic_histograms(classic)
        .max_series(plan.max_series.into())
        .max_bytes(plan.max_bytes.into());
    let mut previous_keys = BTreeSet::new();
    for snapshot in [first, second, first] {
        let mut series: Vec<Series> = Vec::new();
        encoder.encode_messages(snapshot, |message| {
            series.extend(decode_request(version, message).series);
        });
        let mut expected = expected_series(snapshot, classic);
        let current_keys: BTreeSet<_> = expected.keys().cloned().collect();

        // Encoding the same snapshot again must give the same series.
        let mut reencoded: Vec<Series> = Vec::new();
        for body in encoder.encode(snapshot) {
            let message = snap::raw::Decoder::new().decompress_vec(body).expect("snappy");
            reencoded.extend(decode_request(version, &message).series);
            if version == RemoteWriteVersion::V2 {
                check_downgrade(&decode_request(version, &message), body);
            }
        }
        assert_eq!(format!("{reencoded:?}"), format!("{series:?}"));

        // The series that must get a stale marker. The loop below removes each received series from
        // `ended` or `expected`, so both must end up empty.
        let mut ended: BTreeSet<_> = previous_keys.difference(&current_keys).cloned().collect();
        let mut views_by_labels = BTreeMap::new();
        for view in snapshot.series() {
            views_by_labels.entry(stored_labels(&view, "", None)).or_insert(view);
        }
        for item in series {
            let (samples, histograms) = (&item.samples[..], &item.histograms[..]);
            let key = (samples.is_empty(), with_normalized_le(&item.labels));
            let times = item.exemplars.iter().map(|exemplar| exemplar.time);
            assert!(times.clone().is_sorted_by(|a, b| a < b), "no time twice");
            // Check the exemplars.
            match (samples, histograms) {
                ([], [histogram]) if histogram.sum.to_bits() != STALE_BITS => {
                    // Consecutive snapshots come from different registries, so every exemplar must
                    // be sent. Their times start at the snapshot's, and are 1 ms apart.
                    let series = &views_by_labels[&item.labels];
                    let mut by_value = item.exemplars.clone();
                    by_value.sort_by(|a, b| a.value.total_cmp(&b.value));
                    let snapshot_ms = snapshot.unix_time().as_millis() as u64;
                    let range = snapshot_ms..snapshot_ms + item.exemplars.len() as u64;
                    assert!(by_value.iter().all(|exemplar| range.contains(&exemplar.time)));
                    let times = by_value.iter().map(|exemplar| exemplar.time);
                    check_exemplars(&by_value, series, times);
                }
                _ => {
                    for exemplar in &item.exemplars {
                        let le = item.label("le").expect("only buckets have exemplars");
                        check_bound(le.parse().expect("a number or +Inf"), exemplar.value);
                    }
                }
            }
            // Check the value, or the stale marker.
            match (samples, histograms) {
                ([(value, ..)], []) if value.to_bits() == STALE_BITS => assert!(ended.remove(&key)),
                ([], [histogram]) if histogram.sum.to_bits() == STALE_BITS => {
                    assert!(ended.remove(&key))
                }
                ([(value, ..)], []) => {
                    if let Some(expected_value) = expected.remove(&key).expect("a series, once") {
                        assert_same(*value, expected_value);
                    }
                }
                ([], [_]) => assert!(expected.remove(&key).is_some()),
                other => panic!("{other:?}"),
            }
        }
        assert!(expected.is_empty() && ended.is_empty(), "not sent: {expected:?} {ended:?}");
        previous_keys = current_keys;
    }
}

fn decode_request(version: RemoteWriteVersion, message: &[u8]) -> Request {
    match version {
        RemoteWriteVersion::V1 => protobuf::request_v1(message),
        RemoteWriteVersion::V2 => protobuf::request_v2(message),
    }
    .expect("a request that can be read")
}
