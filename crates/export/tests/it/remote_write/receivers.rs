//! Remote write requests, checked with a real Prometheus and VictoriaMetrics.

use super::{SECOND, SPECIAL_CHARS, clock_time, registry};
use std::net::SocketAddr;
use std::time::{Duration, SystemTime};
use tachometer::RemoteWriteVersion::{self, V1, V2};
use tachometer::{
    FamilyOf, Histogram, ManualClock, ProtobufEncoder, Registry, RemoteWriteAnswer,
    RemoteWriteEncoder, Unit,
};
use test_support::http::client::Client;
use test_support::loopback::wait;
use test_support::prometheus::server::{Prometheus, query};
use test_support::{manual_engine_with_clock, protobuf, servers};

/// Posts bodies to a receiver. Returns each response's status, and whether the response has a
/// header that reports how much was written.
fn post<'a>(
    address: SocketAddr,
    version: RemoteWriteVersion,
    bodies: impl Iterator<Item = &'a [u8]>,
) -> Vec<(u16, bool)> {
    let send = |body: &[u8]| {
        let mut client = Client::connect(address);
        let headers = version.headers().map(|(name, value)| format!("{name}: {value}\r\n"));
        client.send(format!(
            "POST /api/v1/write HTTP/1.1\r\nHost: test\r\nConnection: close\r\n{}Content-Length: {}\r\n\r\n",
            headers.concat(),
            body.len()
        ));
        client.send(body);
        let response = client.read_head();
        (
            response.status,
            RemoteWriteVersion::COUNTED.iter().any(|name| response.header(name).is_some()),
        )
    };
    bodies.map(send).collect()
}

/// Returns a clock that starts in the past, so that advancing it does not produce future
/// timestamps.
fn clock_in_the_past(by: Duration) -> ManualClock {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap();
    ManualClock::at(now - by)
}

/// Waits until `promql` returns `expected`, where `None` is an empty result.
fn wait_for(address: SocketAddr, promql: &str, expected: Option<f64>) {
    wait(|| {
        let value = query(address, promql);
        // VictoriaMetrics keeps about twelve digits.
        let is_close =
            |(value, expected): (f64, f64)| (value - expected).abs() <= 1e-11 * expected.abs();
        let is_match = value == expected || value.zip(expected).is_some_and(is_close);
        is_match.then_some(()).ok_or_else(|| format!("{promql} is {value:?}, not {expected:?}"))
    });
}

fn escaped(text: &str) -> String {
    text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

#[test]
#[ignore = "needs Prometheus"]
fn prometheus_accepts_native_histograms_and_staleness_markers() {
    let prometheus = Prometheus::with_arguments(
        None,
        &["--web.enable-remote-write-receiver", "--enable-feature=native-histograms"],
    );
    let address = prometheus.address();
    let (registry, clock) = (registry(), clock_in_the_past(60 * SECOND));
    let idle = registry.metric("idle", "Idle.").expire_after(10 * SECOND);
    let idle: FamilyOf<Histogram, [String; 1]> = idle.keys(["key"]).family_of().unwrap();
    let idle_total = registry.metric("idle_total", "Idle.").expire_after(10 * SECOND);
    let idle_total: FamilyOf<tachometer::Counter, [String; 1]> =
        idle_total.keys(["key"]).family_of().unwrap();
    idle.at(["x"]).record(7);
    idle_total.at(["x"]).inc();
    let engine = manual_engine_with_clock(&registry, &clock);
    let first = engine.refresh();

    // This Prometheus version ignores the headers, and reads a 2.0 request as an empty 1.0 request.
    let mut encoder =
        RemoteWriteEncoder::new(V2).classic_histograms(false).max_series(3).max_buckets(usize::MAX);
    let responses = post(address, V2, encoder.encode(&first));
    assert!(responses.len() > 2);
    for (status, counted) in responses {
        assert_eq!(V2.answer(status, counted), RemoteWriteAnswer::FallBack, "{status}");
    }
    assert_eq!(query(address, "load_ratio"), None);
    encoder.set_version(V1);
    for (status, counted) in post(address, V1, encoder.encode(&first)) {
        assert_eq!(V1.answer(status, counted), RemoteWriteAnswer::Written, "{status}");
    }
    wait_for(address, "load_ratio", Some(0.625));
    wait_for(address, "lag_entries", Some(-17.0));
    let escaped_selector = format!("odd_total{{kind=\"{}\",A=\"b\"}}", escaped(SPECIAL_CHARS));
    wait_for(address, &escaped_selector, Some((1u64 << 40) as f64));
    wait_for(address, "histogram_count(sizes)", Some(7.0));
    wait_for(address, "histogram_count(unused)", Some(0.0));
    wait_for(address, "histogram_count(idle{key=\"x\"})", Some(1.0));
    let wait = first.histogram("wait_seconds").unwrap();
    wait_for(address, "histogram_count(wait_seconds)", Some(wait.count() as f64));
    wait_for(address, "histogram_sum(wait_seconds)", Some(wait.sum_exported()));
    for q in [0.001, 0.01, 0.1, 0.5, 0.9, 0.99, 0.999] {
        let promql = format!("histogram_quantile({q}, wait_seconds)");
        let ratio = query(address, &promql).unwrap() * 1e9 / wait.quantile(q).unwrap() as f64;
        assert!((0.98..=1.02).contains(&ratio), "{promql}: {ratio}");
    }

    // Let the idle series expire, which takes several snapshots. The other series have no expiry.
    for seconds in [1, 10, 1] {
        clock.advance(seconds * SECOND);
        engine.refresh();
    }
    clock.advance(SECOND);
    let second = engine.refresh();
    assert_eq!(second.select("idle", &[]).count(), 0);
    assert!(post(address, V1, encoder.encode(&second)).iter().all(|a| a.0 / 100 == 2));
    wait_for(address, "idle_total", None);
    wait_for(address, "histogram_count(idle)", None);
    wait_for(address, "count({__name__=~\".+\"})", Some(second.len() as f64));
    // `end` marks all remaining series as stale.
    assert!(post(address, V1, encoder.end(clock_time(&engine) + SECOND)).iter().all(|a| a.0 < 300));
    wait_for(address, "count({__name__=~\".+\"})", None);
}

#[test]
#[ignore = "needs VictoriaMetrics"]
fn victoria_metrics_accepts_classic_histograms_and_staleness_markers() {
    let victoria = servers::victoria_metrics();
    let address = victoria.address;
    let (registry, clock) = (registry(), clock_in_the_past(60 * SECOND));
    let first = manual_engine_with_clock(&registry, &clock).refresh();
    let mut encoder = RemoteWriteEncoder::new(V2).classic_histograms(true);
    for (status, counted) in post(address, V2, encoder.encode(&first)) {
        assert_eq!(V2.answer(status, counted), RemoteWriteAnswer::FallBack, "{status}");
    }
    encoder.set_version(V1);
    assert!(post(address, V1, encoder.encode(&first)).iter().all(|response| response.0 == 204));
    wait_for(address, "load_ratio", Some(0.625));
    wait_for(address, "lag_entries", Some(-17.0));
    let escaped_selector = format!("odd_total{{kind=\"{}\",A=\"b\"}}", escaped(SPECIAL_CHARS));
    wait_for(address, &escaped_selector, Some((1u64 << 40) as f64));
    let scrape_body = tachometer::Encoder::to_vec(&mut ProtobufEncoder::new(), &first);
    // Type 4 is a histogram.
    for family in protobuf::families(&scrape_body).unwrap().iter().filter(|family| family.kind == 4)
    {
        let (name, histogram) = (&family.name, family.metrics[0].histogram.as_ref().unwrap());
        wait_for(address, &format!("{name}_count"), Some(histogram.count as f64));
        wait_for(address, &format!("{name}_sum"), Some(histogram.sum));
        for (bound, count) in &histogram.classic {
            let promql = format!("{name}_bucket{{le=\"{}\"}}", protobuf::format_bound(*bound));
            wait_for(address, &promql, Some(*count as f64));
        }
    }

    // The second registry has only one of the series.
    let fewer = Registry::new();
    fewer.metric("load_ratio", "Load.").unit(Unit::Ratio).gauge().unwrap().set(0.5);
    clock.advance(10 * SECOND);
    let fewer = manual_engine_with_clock(&fewer, &clock).refresh();
    assert!(post(address, V1, encoder.encode(&fewer)).iter().all(|response| response.0 == 204));
    wait_for(address, "load_ratio", Some(0.5));
    wait_for(address, "count({__name__=~\".+\"})", Some(1.0));
}
