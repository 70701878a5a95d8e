//! Pushes to VictoriaMetrics through each of its ingestion APIs.

use super::{TempDir, promql};
use std::net::SocketAddr;
use tachometer::{RemoteWriteVersion, Target};
use test_support::push::fake::free_address;
use test_support::push::load::{Load, SNAPSHOTS, Samples};
use test_support::push::real::{RealServer, get};
use test_support::servers;

/// A query for the histogram's median, and the factor by which the result may be off. Adjacent
/// bucket bounds differ by up to that factor.
const BUCKET_MEDIAN: (&str, f64) =
    ("histogram_quantile(0.5,raft_commit_latency_seconds_bucket)", 2.5);

#[test]
#[ignore = "needs VictoriaMetrics"]
fn victoria_metrics_stores_remote_write() {
    let target = |url: &str| Target::remote_write(format!("{url}/api/v1/write"));
    assert_victoria_metrics_stores_all("remote-write", target, str::to_owned, BUCKET_MEDIAN);
}

#[test]
#[ignore = "needs VictoriaMetrics"]
fn victoria_metrics_stores_histograms_after_a_fallback_from_version_2() {
    let target = |url: &str| {
        Target::remote_write(format!("{url}/api/v1/write")).version(RemoteWriteVersion::V2)
    };
    assert_victoria_metrics_stores_all("fallback", target, str::to_owned, BUCKET_MEDIAN);
}

#[test]
#[ignore = "needs VictoriaMetrics"]
fn victoria_metrics_stores_text_imports() {
    let target = |url: &str| Target::victoria_metrics(url);
    assert_victoria_metrics_stores_all("import", target, str::to_owned, BUCKET_MEDIAN);
}

#[test]
#[ignore = "needs VictoriaMetrics"]
fn victoria_metrics_stores_influx_v2_writes() {
    let target = |url: &str| {
        let target = Target::influx_v2(url, "org", "bucket").token("hunter2");
        assert!(!format!("{target:?}").contains("hunter2"));
        target
    };
    // VictoriaMetrics stores each InfluxDB field as a series named `measurement_field`. The field
    // of a counter or gauge is `value`.
    let field = |name: &str| match name.strip_prefix("raft_commit_latency_seconds") {
        Some(_) => name.to_owned(),
        None => format!("{name}_value"),
    };
    assert_victoria_metrics_stores_all(
        "influx",
        target,
        field,
        ("raft_commit_latency_seconds_p50", 1.01),
    );
}

/// Pushes a [`Load`] across a restart of VictoriaMetrics, and asserts that all of it is stored.
///
/// `stored_name` maps a metric name to its name in VictoriaMetrics. `median` is a query and the
/// factor by which its result may be off.
fn assert_victoria_metrics_stores_all(
    variant: &str,
    target: impl Fn(&str) -> Target,
    stored_name: impl Fn(&str) -> String,
    median: (&str, f64),
) {
    let (folder, address) = (TempDir::new(&format!("victoria-{variant}")), free_address());
    let data = format!("-storageDataPath={}", folder.path("data"));
    let listen = format!("-httpListenAddr={address}");
    let start = || RealServer::start("victoria-metrics", &[&listen, &data], address, "/health");
    let load = Load::new();
    let target = target(&format!("http://{address}"));
    let _server = load.assert_delivered_across_restart(target, start, |name, peer| {
        samples(address, &stored_name(name), peer)
    });
    let (query, factor) = median;
    let found = promql(address, query, load.fixture.time(SNAPSHOTS)).unwrap();
    // The load's values are spread evenly from 1 ms to 100 ms, so the median is 50 ms.
    assert!((0.05 / factor..0.05 * factor).contains(&found), "{found}");
}

/// Returns the stored samples of a series.
fn samples(address: SocketAddr, name: &str, peer: &str) -> Samples {
    // Flush, because samples otherwise become visible only after a delay.
    get(address, "/internal/force_flush");
    let series = servers::percent_encoded(&format!("{name}{{peer=\"{peer}\"}}"));
    let body = get(address, &format!("/api/v1/export?match[]={series}&start=0&reduce_mem_usage=1"));
    let parse_line = |line: &str| {
        // Some staleness markers are exported as `NaN`, which is not valid JSON.
        let line: serde_json::Value = serde_json::from_str(&line.replace("NaN", "null")).unwrap();
        let list = |name: &str| line[name].as_array().unwrap().clone();
        // A staleness marker has no value.
        let number = |(value, time): (serde_json::Value, serde_json::Value)| {
            Some((value.as_f64()?, time.as_u64()?))
        };
        let pairs = list("values").into_iter().zip(list("timestamps"));
        pairs.filter_map(number).collect::<Samples>()
    };
    let mut samples: Samples = body.lines().flat_map(parse_line).collect();
    samples.sort_unstable_by_key(|sample| sample.1);
    samples
}
