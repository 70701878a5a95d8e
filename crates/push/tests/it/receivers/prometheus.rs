//! Pushes to Prometheus with remote write.

use super::{TempDir, promql, query_json};
use std::net::SocketAddr;
use tachometer::{RemoteWriteVersion, Target};
use test_support::push::fake::free_address;
use test_support::push::fixture::{PushFixture, with_short_intervals};
use test_support::push::load::{Load, SNAPSHOTS, Samples};
use test_support::push::real::RealServer;

#[test]
#[ignore = "needs Prometheus"]
fn prometheus_stores_the_recorded_values_with_native_histograms() {
    assert_prometheus_stores_all(&["--enable-feature=native-histograms"]);
}

#[test]
#[ignore = "needs Prometheus"]
fn default_prometheus_gets_classic_histograms() {
    assert_prometheus_stores_all(&[]);
}

#[test]
#[ignore = "needs Prometheus"]
fn prometheus_stores_only_the_filtered_series_and_sees_no_reset_in_a_sum() {
    let folder = TempDir::new("prometheus-filter");
    let address = free_address();
    let _server = start_prometheus(&folder, address, &[]);
    let fixture = PushFixture::new();
    let target = Target::remote_write(format!("http://{address}/api/v1/write"))
        .keep_series([r#"{__name__=~"sent_total|.*_seconds"}"#])
        .drop_series(["raft_commit_latency_seconds_bucket"])
        .drop_label("peer", ["*"])
        .end_series(false);
    let pusher = fixture.start_pusher(with_short_intervals(target));
    for peer in 0..10 {
        let scope = fixture.registry.scope([("peer", peer.to_string())]).unwrap();
        scope.counter("sent_total", "Sent.").unwrap().add(2);
        fixture.step(&pusher);
        scope.unregister();
    }
    fixture.record_and_advance();
    assert!(pusher.stop().is_complete());
    for (query, expected) in [
        ("count(count_over_time(sent_total[1h]))", 1.0),
        (r#"count({instance!=""})"#, 3.0),
        (r#"sent_total{peer=""}"#, 20.0),
        ("resets(sent_total[1h])", 0.0),
        ("raft_commit_latency_seconds_count", 11.0),
    ] {
        assert_eq!(promql(address, query, fixture.time(11)), Some(expected), "{query}");
    }
}

fn start_prometheus(folder: &TempDir, address: SocketAddr, features: &[&str]) -> RealServer {
    std::fs::write(folder.path("prometheus.yml"), "global: {}\n").unwrap();
    let arguments = [
        format!("--config.file={}", folder.path("prometheus.yml")),
        format!("--storage.tsdb.path={}", folder.path("data")),
        format!("--web.listen-address={address}"),
        "--web.enable-remote-write-receiver".to_owned(),
    ];
    let arguments = arguments.iter().map(String::as_str).chain(features.iter().copied());
    RealServer::start("prometheus", &arguments.collect::<Vec<_>>(), address, "/-/ready")
}

fn assert_prometheus_stores_all(features: &[&str]) {
    let folder = TempDir::new(&format!("prometheus-{}", features.len()));
    let address = free_address();
    let start = || start_prometheus(&folder, address, features);
    // Without the feature, Prometheus rejects native histograms. The target then switches to
    // classic histograms, and also converts the payloads that are already queued.
    let is_native = !features.is_empty();
    let histogram = "raft_commit_latency_seconds";
    let samples = |name: &str, peer: &str| -> Samples {
        // A native histogram has no `_count` and `_sum` series, so read those from its samples.
        let part = name.strip_prefix(histogram).filter(|_| is_native);
        let query = match (part, peer) {
            (Some(_), _) => format!("{histogram}[1h]"),
            (None, "") => format!("{name}[1h]"),
            _ => format!("{name}{{peer=\"{peer}\"}}[1h]"),
        };
        let response = query_json(address, "/api/v1/query?query", &query);
        let series = response["data"]["result"].as_array().unwrap();
        assert!(series.len() <= 1, "{response}");
        let Some(series) = series.first() else { return Samples::new() };
        let pairs = &series[if part.is_some() { "histograms" } else { "values" }];
        let pair = |pair: &serde_json::Value| {
            let value = match part {
                Some(part) => &pair[1][&part[1..]],
                None => &pair[1],
            };
            let time = (pair[0].as_f64().unwrap() * 1000.0).round();
            (value.as_str().unwrap().parse().unwrap(), time as u64)
        };
        pairs.as_array().into_iter().flatten().map(pair).collect()
    };
    let load = Load::new();
    // This Prometheus version reads a 2.0 request as an empty 1.0 request, so the target falls back
    // to 1.0.
    let target = Target::remote_write(format!("http://{address}/api/v1/write"));
    let _server = load.assert_delivered_across_restart(
        target.version(RemoteWriteVersion::V2),
        start,
        samples,
    );

    let last_ms = load.fixture.time(SNAPSHOTS);
    // The bounds of a native bucket differ by a factor of at most 1.1, and those of a classic
    // bucket by at most 2.5.
    let (series, factor) =
        if is_native { (histogram.to_owned(), 1.1) } else { (format!("{histogram}_bucket"), 2.5) };
    // The load's values are spread evenly from 1 ms to 100 ms.
    for (quantile, expected) in [(0.5, 0.05), (0.99, 0.099)] {
        let found =
            promql(address, &format!("histogram_quantile({quantile},{series})"), last_ms).unwrap();
        assert!((expected / factor..expected * factor).contains(&found), "{quantile}: {found}");
    }
    // Stopping the pusher ended all series.
    let count = if is_native { histogram.to_owned() } else { format!("{histogram}_count") };
    for name in ["raft_commits_total", "raft_balance", &count] {
        assert_eq!(promql(address, name, last_ms + 1_000), None, "{name}");
    }
}
