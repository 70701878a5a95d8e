//! Exemplars in the protobuf exposition and in remote write requests, checked with the test decoder
//! and with a real Prometheus.

use std::net::SocketAddr;
use std::time::{Duration, SystemTime};
use tachometer::RemoteWriteVersion::{V1, V2};
use tachometer::{
    Encoder as _, Exemplar, FamilyOf, Histogram, ManualClock, ProtobufEncoder, Registry,
    RemoteWriteEncoder, RemoteWriteVersion, Snapshot, Unit,
};
use tachometer_export::remote_write::{downgrade, fall_back_to_classic};
use test_support::http::client::Client;
use test_support::loopback;
use test_support::manual_engine_with_clock;
use test_support::prometheus::scrape_target::ScrapeTarget;
use test_support::prometheus::server::Prometheus;
use test_support::protobuf;
use test_support::protobuf::{Request, Series};

const SECOND: Duration = Duration::from_secs(1);
pub(crate) const FEATURE_FLAG: &str = "--enable-feature=native-histograms,exemplar-storage";

/// Returns a trace ID and a span ID that are derived from `value`.
fn ids(value: u64) -> ([u8; 16], [u8; 8]) {
    ((u128::from(value) << 64 | 1).to_be_bytes(), (!value).to_be_bytes())
}

/// Records `value` with an exemplar whose IDs are derived from it.
fn record(histogram: &Histogram, value: u64) {
    let (trace, span) = ids(value);
    histogram.record_with_exemplar(value, trace, span);
}

pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// A histogram of nanoseconds with the default bounds, 1 µs to 10 s.
fn wait_histogram(registry: &Registry) -> Histogram {
    let wait = registry.metric("wait_seconds", "Waited.").unit(Unit::Nanoseconds);
    wait.buckets(tachometer::Buckets::Compact).histogram().unwrap()
}

fn exemplars(snapshot: &Snapshot) -> Vec<Exemplar> {
    let series = snapshot.select("wait_seconds", &[]).next();
    series.map_or_else(Vec::new, |series| series.exemplars().to_vec())
}

/// Returns the value of a decoded exemplar, after checking that its IDs match that value. `divisor`
/// is the number of recorded units per exported unit.
fn checked_value(exemplar: &protobuf::Exemplar, divisor: f64) -> u64 {
    let value = (exemplar.value * divisor).round() as u64;
    let (trace, span) = ids(value);
    let mut labels = exemplar.labels.clone();
    labels.sort();
    let label = |name: &str, bytes: &[u8]| (name.to_owned(), hex(bytes));
    assert_eq!(labels, [label("span_id", &span), label("trace_id", &trace)]);
    value
}

#[test]
fn protobuf_has_exemplars_in_buckets_and_in_the_native_histogram() {
    let registry = Registry::new();
    let clock = ManualClock::at(Duration::new(1_700_000_000, 250_000_001));
    let engine = manual_engine_with_clock(&registry, &clock);
    let wait = wait_histogram(&registry);
    let plain = registry.histogram("plain", "Without.").unwrap();
    plain.record(7);
    let mut encoder = ProtobufEncoder::new();
    let mut scrape = |snapshot: &Snapshot| {
        let families = protobuf::families(&encoder.to_vec(snapshot)).unwrap();
        let histogram_at = |family: usize| families[family].metrics[0].histogram.clone().unwrap();
        (histogram_at(0), histogram_at(1))
    };
    // Two exemplars fall in the 5 ms bucket, which exports the later one. The exemplar of 20 s
    // exceeds all bounds.
    for value in [600, 2_600_000, 20_000_000_000] {
        record(&wait, value);
    }
    engine.refresh();
    clock.advance(SECOND);
    record(&wait, 4_500_000);
    let now = engine.refresh();
    // Encode the snapshot repeatedly, so that the later outputs come from the cache.
    for _ in 0..4 {
        let (plain, wait) = scrape(&now);
        assert!(plain.exemplars.is_empty() && plain.classic_exemplars.is_empty());
        let describe = |(bound, exemplar): &(f64, protobuf::Exemplar)| {
            (*bound, checked_value(exemplar, 1e9), exemplar.time)
        };
        let first = 1_700_000_000_250_000_001;
        let second = first + 1_000_000_000;
        assert_eq!(
            Vec::from_iter(wait.classic_exemplars.iter().map(describe)),
            [
                (1e-6, 600, first),
                (0.005, 4_500_000, second),
                (f64::INFINITY, 20_000_000_000, first)
            ]
        );
        let native =
            wait.exemplars.iter().map(|exemplar| (checked_value(exemplar, 1e9), exemplar.time));
        assert_eq!(
            Vec::from_iter(native),
            [(600, first), (2_600_000, first), (4_500_000, second), (20_000_000_000, first)]
        );
        assert_eq!((wait.count, wait.classic.len()), (4, 22));
    }
    // A new exemplar invalidates the cached encoding.
    record(&wait, 4_500_000);
    clock.advance(SECOND);
    let (_, wait) = scrape(&engine.refresh());
    assert_eq!(wait.classic_exemplars[1].1.time, 1_700_000_002_250_000_001);
}

pub(crate) fn decode_request(version: RemoteWriteVersion, message: &[u8]) -> Request {
    match version {
        V1 => protobuf::request_v1(message).unwrap(),
        V2 => protobuf::request_v2(message).unwrap(),
    }
}

fn requests(encoder: &mut RemoteWriteEncoder, snapshot: &Snapshot) -> Vec<Request> {
    let version = encoder.version();
    let mut requests = Vec::new();
    encoder.encode_messages(snapshot, |message| requests.push(decode_request(version, message)));
    let decompress = |body: &[u8]| snap::raw::Decoder::new().decompress_vec(body).unwrap();
    let again = encoder.encode(snapshot).map(|body| decode_request(version, &decompress(body)));
    assert_eq!(Vec::from_iter(again), requests, "one snapshot gives the same requests twice");
    requests
}

/// Returns the series (name and `le`), value and millisecond timestamp of each exemplar sent.
fn sent_exemplars(
    encoder: &mut RemoteWriteEncoder,
    snapshot: &Snapshot,
) -> Vec<(String, u64, u64)> {
    let series = requests(encoder, snapshot).into_iter().flat_map(|request| request.series);
    let exemplars_of = |series: Series| {
        let le = series.label("le").map_or(String::new(), |le| format!(" {le}"));
        let name = format!("{}{le}", series.name());
        let divisor = if name.starts_with("wait") { 1e9 } else { 1.0 };
        let describe = move |exemplar: &protobuf::Exemplar| {
            (name.clone(), checked_value(exemplar, divisor), exemplar.time)
        };
        series.exemplars.iter().map(describe).collect::<Vec<_>>()
    };
    series.flat_map(exemplars_of).collect()
}

#[test]
fn an_exemplar_is_sent_once_and_resent_after_a_loss() {
    for version in [V1, V2] {
        let (registry, clock) = (Registry::new(), ManualClock::at(1_700_000_000 * SECOND));
        let engine = manual_engine_with_clock(&registry, &clock);
        let wait = wait_histogram(&registry);
        let mut encoder = RemoteWriteEncoder::new(version).classic_histograms(false);
        let next_snapshot = || {
            clock.advance(SECOND);
            engine.refresh()
        };
        // Returns the value of each exemplar sent, and its time in milliseconds since the start.
        let sent = |encoder: &mut RemoteWriteEncoder, snapshot: &Snapshot| {
            let all = sent_exemplars(encoder, snapshot).into_iter();
            all.map(|(_, value, time)| (value, time - 1_700_000_000_000)).collect::<Vec<_>>()
        };
        record(&wait, 3_000);
        record(&wait, 600);
        let first = next_snapshot();
        // A receiver accepts only one exemplar per timestamp.
        assert_eq!(sent(&mut encoder, &first), [(600, 1_000), (3_000, 1_001)]);
        assert_eq!(sent(&mut encoder, &next_snapshot()), []);
        record(&wait, 3_500);
        record(&wait, 90_000);
        engine.refresh();
        let second = next_snapshot();
        // The exemplar of 3,500 has replaced that of 3,000, which is in the same power of two.
        assert_eq!(exemplars(&second).len(), 3);
        assert_eq!(sent(&mut encoder, &second), [(3_500, 2_000), (90_000, 2_001)]);
        // One exemplar of the first snapshot still exists, and is resent with its original
        // timestamp.
        encoder.lost(first.generation());
        assert_eq!(sent(&mut encoder, &second), [(3_500, 2_000), (90_000, 2_001)]);
        let third = next_snapshot();
        assert_eq!(sent(&mut encoder, &third), [(600, 1_000)]);
        encoder.lost(second.generation());
        encoder.lost(third.generation());
        assert_eq!(
            sent(&mut encoder, &next_snapshot()),
            [(600, 1_000), (3_500, 2_000), (90_000, 2_001)]
        );
        assert_eq!(sent(&mut encoder, &next_snapshot()), []);

        // Adding a series resends no old exemplar. If the same snapshot is encoded again after a
        // switch of the protocol version, its new exemplar is sent again.
        record(&wait, 5);
        registry.gauge("another", "Another.").unwrap().set(1.0);
        let with_gauge = next_snapshot();
        assert_eq!(sent(&mut encoder, &with_gauge).len(), 1);
        encoder.set_version(if version == V1 { V2 } else { V1 });
        assert_eq!(sent(&mut encoder, &with_gauge).len(), 1);
        assert_eq!(sent(&mut encoder, &next_snapshot()), []);

        // After `end`, all exemplars are sent again.
        assert!(encoder.end(with_gauge.unix_time() + 10 * SECOND).len() > 0);
        clock.advance(20 * SECOND);
        assert_eq!(sent(&mut encoder, &next_snapshot()).len(), 4);
    }
}

#[test]
fn classic_histogram_exemplars_are_sent_with_their_buckets() {
    for version in [V1, V2] {
        let (registry, clock) = (Registry::new(), ManualClock::at(1_700_000_000 * SECOND));
        let engine = manual_engine_with_clock(&registry, &clock);
        let wait = wait_histogram(&registry);
        for value in [600, 2_600_000, 4_500_000, 20_000_000_000] {
            record(&wait, value);
        }
        let mut encoder = RemoteWriteEncoder::new(version).classic_histograms(true);
        let sent = sent_exemplars(&mut encoder, &engine.refresh());
        let buckets = sent.iter().map(|(name, value, _)| (name.as_str(), *value));
        assert_eq!(
            Vec::from_iter(buckets),
            [
                ("wait_seconds_bucket 1e-06", 600),
                ("wait_seconds_bucket 0.005", 2_600_000),
                ("wait_seconds_bucket 0.005", 4_500_000),
                ("wait_seconds_bucket +Inf", 20_000_000_000),
            ]
        );
    }
}

/// Remote write 2.0 stores each string of a request once, as a *symbol*. An ID that is also a label
/// value must share that value's symbol. After a split, each request has only the symbols it uses.
#[test]
fn symbols_are_not_duplicated_however_requests_are_split() {
    let (registry, clock) = (Registry::new(), ManualClock::at(1_700_000_000 * SECOND));
    let engine = manual_engine_with_clock(&registry, &clock);
    let peers: FamilyOf<Histogram, [String; 1]> =
        registry.metric("peers", "By.").keys(["peer"]).family_of().unwrap();
    for peer in 0..40u64 {
        // Several series share the same IDs.
        let (trace, span) = ids(peer / 3 + 64);
        let id = if peer % 2 == 0 { hex(&trace) } else { hex(&span) };
        peers.handle([&format!("{id}{peer}")]).record_with_exemplar(1, trace, span);
        peers.handle([&id]).record_with_exemplar(peer / 3 + 64, trace, span);
    }
    let snapshot = engine.refresh();
    let encode = |version, bytes: usize, series: usize| {
        let encoder = RemoteWriteEncoder::new(version)
            .classic_histograms(false)
            .max_bytes(bytes)
            .max_series(series);
        let mut encoder = encoder;
        let requests = requests(&mut encoder, &snapshot);
        (requests.len(), Vec::from_iter(requests.into_iter().flat_map(|request| request.series)))
    };
    let (request_count, unsplit) = encode(V1, 1 << 20, 1_000);
    let exemplar_count: usize = unsplit.iter().map(|series| series.exemplars.len()).sum();
    assert!(request_count == 1 && exemplar_count >= 40, "{exemplar_count} exemplars");
    let ids_of = |all: &[Series]| -> Vec<_> {
        let describe = |series: &Series| {
            let exemplars = series.exemplars.iter().cloned().map(|mut exemplar| {
                exemplar.labels.sort();
                exemplar
            });
            (series.labels.clone(), exemplars.collect::<Vec<_>>())
        };
        all.iter().map(describe).collect()
    };
    for (bytes, series) in [(1 << 20, 1_000), (1 << 20, 7), (2_000, 1_000), (900, 5), (1, 1_000)] {
        let (count, all) = encode(V2, bytes, series);
        assert!((count > 1) == (bytes < 1 << 20 || series < 1_000), "{count} requests");
        assert_eq!(ids_of(&all), ids_of(&unsplit));
    }
}

/// Polls `/api/v1/query_exemplars` until it returns all of `expected`. Each exemplar is paired with
/// the number of milliseconds by which the encoder moved its timestamp. Returns the response body.
fn wait_for_exemplars(address: SocketAddr, query: &str, expected: &[(Exemplar, u64)]) -> String {
    // The time range ends in the year 2100.
    let path = format!("/api/v1/query_exemplars?query={query}&start=0&end=4102444800");
    loopback::wait(|| {
        let body = Client::connect(address).get_until_close(&path).body;
        match expected
            .iter()
            .find(|(exemplar, delay_ms)| !contains_exemplar(&body, exemplar, *delay_ms))
        {
            None => Ok(body),
            Some(missing) => Err(format!("{missing:?} is not in {body}")),
        }
    })
}

fn contains_exemplar(body: &str, exemplar: &Exemplar, delay_ms: u64) -> bool {
    let (span, trace) = (hex(&exemplar.span_id), hex(&exemplar.trace_id));
    let labels = format!(r#"{{"labels":{{"span_id":"{span}","trace_id":"{trace}"}},"value":""#);
    let Some((_, after)) = body.split_once(&labels) else { return false };
    // The remaining text looks like `0.25","timestamp":1700000000.25}`.
    let (value, after) = after.split_once("\",\"timestamp\":").unwrap();
    let time: f64 = after[..after.find('}').unwrap()].parse().unwrap();
    let expected = (exemplar.unix_time.as_millis() as u64 + delay_ms) as f64 / 1e3;
    let (value, seconds) = (value.parse::<f64>().unwrap(), exemplar.value as f64 * 1e-9);
    (value - seconds).abs() <= 1e-12 * seconds && (time - expected).abs() < 0.000_6
}

pub(crate) fn now() -> Duration {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap()
}

#[test]
#[ignore = "needs Prometheus"]
fn prometheus_scrapes_exemplars_from_protobuf() {
    let (registry, clock) = (Registry::new(), ManualClock::at(now() - 10 * SECOND));
    let engine = manual_engine_with_clock(&registry, &clock);
    // This Prometheus version keeps only the first bucket exemplar of a native histogram, so each
    // series gets one. The last is in the `+Inf` bucket.
    let wait = registry.metric("wait_seconds", "Waited.").unit(Unit::Nanoseconds);
    let wait: FamilyOf<Histogram, [String; 1]> = wait.keys(["peer"]).family_of().unwrap();
    let values = [600, 70_000, 2_600_000, 20_000_000_000];
    for &value in values.iter() {
        record(&wait.handle([&value.to_string()]), value);
    }
    let now = engine.refresh();
    let exemplars = now.select("wait_seconds", &[]).flat_map(|series| series.exemplars());
    let expected: Vec<_> = exemplars.map(|&exemplar| (exemplar, 0)).collect();
    assert_eq!(expected.len(), 4);
    let scrape_target = ScrapeTarget::start(ProtobufEncoder::new(), move || engine.snapshot());
    let prometheus = Prometheus::with_arguments(Some(scrape_target.address), &[FEATURE_FLAG]);
    let body = wait_for_exemplars(prometheus.address(), "wait_seconds", &expected);
    assert_eq!(body.matches("span_id").count(), 4, "{body}");
    prometheus.wait_for("sum(histogram_count(wait_seconds))", 4.0);
}

pub(crate) fn post<'a>(address: SocketAddr, bodies: impl Iterator<Item = &'a [u8]>) {
    for body in bodies {
        let mut client = Client::connect(address);
        let headers = V1.headers().map(|(name, value)| format!("{name}: {value}\r\n"));
        client.send(format!(
            "POST /api/v1/write HTTP/1.1\r\nHost: test\r\nConnection: close\r\n{}Content-Length: {}\r\n\r\n",
            headers.concat(),
            body.len()
        ));
        client.send(body);
        assert_eq!(client.read_head().status, 204);
    }
}

#[test]
#[ignore = "needs Prometheus"]
fn prometheus_accepts_every_exemplar_by_remote_write() {
    let prometheus =
        Prometheus::with_arguments(None, &["--web.enable-remote-write-receiver", FEATURE_FLAG]);
    let address = prometheus.address();
    for classic in [false, true] {
        let (registry, clock) = (Registry::new(), ManualClock::at(now() - 60 * SECOND));
        let engine = manual_engine_with_clock(&registry, &clock);
        let wait = wait_histogram(&registry);
        let mut encoder = RemoteWriteEncoder::new(V1).classic_histograms(classic);
        let mut record_and_send = |values: &[u64], is_lost: bool| {
            for &value in values.iter() {
                record(&wait, value);
            }
            clock.advance(SECOND);
            let now = engine.refresh();
            let bodies = encoder.encode(&now);
            if is_lost {
                encoder.lost(now.generation());
            } else {
                post(address, bodies);
            }
            exemplars(&now)
        };
        // The requests have three exemplars with the same timestamp, then none, and then one. The
        // fourth request is lost, so the fifth resends its exemplar.
        let first = record_and_send(&[600, 70_000, 20_000_000_000], false);
        record_and_send(&[], false);
        let second = record_and_send(&[80_000], false);
        record_and_send(&[3_000_000], true);
        let third = record_and_send(&[], false);
        let with_value = |list: &[Exemplar], value: u64| {
            *list.iter().find(|exemplar| exemplar.value == value).unwrap()
        };
        // Exemplars with the same timestamp are sent one millisecond apart.
        let expected = [
            (with_value(&first, 600), 0),
            (with_value(&first, 70_000), 1),
            (with_value(&first, 20_000_000_000), 2),
            (with_value(&second, 80_000), 0),
            (with_value(&third, 3_000_000), 0),
        ];
        let query = if classic { "wait_seconds_bucket" } else { "wait_seconds" };
        let body = wait_for_exemplars(address, query, &expected);
        assert_eq!(body.matches("span_id").count(), expected.len(), "{body}");
    }
    // No exemplar was rejected as out of order or as a duplicate: both runs stored all five.
    prometheus.assert_rejected_no_exemplar();
    let metrics = Client::connect(address).get_until_close("/metrics").body;
    assert!(
        metrics.contains("prometheus_tsdb_exemplar_exemplars_appended_total 10\n"),
        "{metrics}"
    );
}

/// Returns the first request of an encoder, which has three exemplars, and those exemplars.
fn first_request(encoder: &mut RemoteWriteEncoder) -> (Vec<u8>, Vec<(Exemplar, u64)>) {
    let (registry, clock) = (Registry::new(), ManualClock::at(now() - 60 * SECOND));
    let engine = manual_engine_with_clock(&registry, &clock);
    let wait = wait_histogram(&registry);
    for value in [0, 2_600_000, 20_000_000_000] {
        record(&wait, value);
    }
    let now = engine.refresh();
    let body = encoder.encode(&now).next().unwrap().to_vec();
    (body, exemplars(&now).into_iter().zip(0..).collect())
}

#[test]
fn a_request_that_is_converted_to_classic_histograms_keeps_its_exemplars() {
    for version in [V1, V2] {
        let mut encoder = RemoteWriteEncoder::new(version).classic_histograms(false);
        let (body, _) = first_request(&mut encoder);
        let body = fall_back_to_classic(&mut encoder, &body, version).unwrap();
        let request = decode_request(V1, &snap::raw::Decoder::new().decompress_vec(&body).unwrap());
        let placed = request.series.iter().flat_map(|series| {
            let place = |exemplar| (series.label("le").unwrap(), checked_value(exemplar, 1e9));
            series.exemplars.iter().map(place)
        });
        let expected = [("1e-06", 0), ("0.005", 2_600_000), ("+Inf", 20_000_000_000)];
        assert_eq!(Vec::from_iter(placed), expected);
    }
}

/// Prometheus 2 refuses version 2.0, and by default also native histograms.
#[test]
#[ignore = "needs Prometheus"]
fn prometheus_accepts_the_exemplars_of_a_converted_first_request() {
    let prometheus =
        Prometheus::with_arguments(None, &["--web.enable-remote-write-receiver", FEATURE_FLAG]);
    let mut encoder = RemoteWriteEncoder::new(V2);
    let (body, expected) = first_request(&mut encoder);
    let native = downgrade::convert_body(&body).unwrap();
    let classic = fall_back_to_classic(&mut encoder, &body, V2).unwrap();
    for (body, query) in [(native, "wait_seconds"), (classic, "wait_seconds_bucket")] {
        post(prometheus.address(), [&*body].into_iter());
        prometheus.assert_rejected_no_exemplar();
        wait_for_exemplars(prometheus.address(), query, &expected);
    }
}
