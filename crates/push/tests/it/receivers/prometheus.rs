//! Pushes to Prometheus with remote write.

use super::{TempDir, promql, query_json};
use crate::node::OVER_SERIES_LIMIT;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use tachometer::{RemoteWriteVersion, Target};
use test_support::push::fake::{FakeServer, free_address, send_text};
use test_support::push::fixture::{PushFixture, wait_until_delivered, with_short_intervals};
use test_support::push::load::{Load, SNAPSHOTS, Samples};
use test_support::push::real::RealServer;

#[test]
#[ignore = "needs Prometheus"]
fn prometheus_stores_the_recorded_values_with_native_histograms() {
    assert_prometheus_stores_all(true);
}

#[test]
#[ignore = "needs Prometheus"]
fn default_prometheus_gets_classic_histograms() {
    assert_prometheus_stores_all(false);
}

#[test]
#[ignore = "needs Prometheus"]
fn prometheus_stores_every_sample_despite_lost_responses_and_refusals() {
    let (folder, address) = (TempDir::new("prometheus-refusals"), free_address());
    let _server = start_prometheus(
        &folder,
        address,
        &["--enable-feature=exemplar-storage,native-histograms"],
    );
    for version in [RemoteWriteVersion::V1, RemoteWriteVersion::V2] {
        assert_stores_all_despite_refusals(address, version);
    }
}

/// Pushes through a proxy that passes every request to the Prometheus at `address`. The response to
/// the third is lost. Those from the tenth to the 19th are replaced by 429, with which Mimir
/// reports a series over its limit.
fn assert_stores_all_despite_refusals(address: SocketAddr, version: RemoteWriteVersion) {
    let cell = Arc::new(OnceLock::<Weak<FakeServer>>::new());
    let refusals = Arc::new(AtomicUsize::new(0));
    let (this, counted) = (cell.clone(), refusals.clone());
    let proxy = Arc::new(FakeServer::with_handler("127.0.0.1:0", move |number, stream| {
        let Some(request) = this.wait().upgrade().map(|it| it.requests().remove(number)) else {
            return;
        };
        let (mut server, mut response) = (TcpStream::connect(address).unwrap(), String::new());
        write!(server, "{}\r\nConnection: close\r\n\r\n", request.head.trim_end()).unwrap();
        server.write_all(&request.bytes).unwrap();
        server.read_to_string(&mut response).unwrap();
        match number {
            2 => {}
            9..19 => send_text(stream, &format!("HTTP/1.1 429 X\r\n\r\n{OVER_SERIES_LIMIT}")),
            _ => {
                counted
                    .fetch_add(usize::from(response.starts_with("HTTP/1.1 4")), Ordering::SeqCst);
                send_text(stream, &response);
            }
        }
    }));
    cell.set(Arc::downgrade(&proxy)).unwrap();

    let fixture = PushFixture::new();
    let target = Target::remote_write(format!("http://{}/api/v1/write", proxy.address));
    let target = target.version(version).grouping("instance", format!("{version:?}"));
    let pusher = fixture.start_pusher(with_short_intervals(target));
    for number in 1..=20 {
        if number == 3 {
            for value in [1_000, 1_000_000, 1_000_000_000] {
                fixture.latency.record_with_exemplar(value, [1; 16], [1; 8]);
            }
        }
        fixture.step(&pusher);
        if number <= 6 {
            wait_until_delivered(&pusher);
        }
    }
    wait_until_delivered(&pusher);
    // Prometheus 3 refuses the exemplars of the repeated 2.0 request, which it already has.
    assert!(refusals.load(Ordering::SeqCst) <= 1, "{version:?}: {refusals:?}");
    let commits = format!("raft_commits_total{{instance=\"{version:?}\"}}[1h]");
    for (function, expected) in [("count_over_time", 20.0), ("sum_over_time", 210.0)] {
        let query = format!("{function}({commits})");
        assert_eq!(promql(address, &query, fixture.time(20)), Some(expected), "{query}");
    }
    assert_eq!(pusher.status()[0].last_error, None);
}

#[test]
#[ignore = "needs Prometheus"]
fn prometheus_stores_histograms_although_native_ones_may_be_disabled() {
    let (folder, address) = (TempDir::new("prometheus-disabled"), free_address());
    let _server = start_prometheus(&folder, address, &[]);
    let url = format!("http://{address}/api/v1/write");
    let asked = Target::remote_write(&url).classic_histograms(false);
    let on_trial = Target::remote_write(&url).version(RemoteWriteVersion::V2);
    for (name, target) in [("asked", asked), ("on trial", on_trial)] {
        let fixture = PushFixture::new();
        let pusher = fixture.start_pusher(with_short_intervals(target.grouping("instance", name)));
        for _ in 1..=5 {
            fixture.step(&pusher);
        }
        wait_until_delivered(&pusher);
        let (metric, labels) = ("raft_commit_latency_seconds", format!("{{instance={name:?}}}"));
        let query = format!("{metric}_count{labels} or histogram_count({metric}{labels})");
        assert_eq!(promql(address, &query, fixture.time(5)), Some(5.0), "{name}");
        assert_eq!(pusher.status()[0].dropped, 0, "{name}");
    }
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

fn assert_prometheus_stores_all(is_native: bool) {
    let features: &[&str] = if is_native { &["--enable-feature=native-histograms"] } else { &[] };
    let folder = TempDir::new(&format!("prometheus-{is_native}"));
    let address = free_address();
    let start = || start_prometheus(&folder, address, features);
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
    let mut target = Target::remote_write(format!("http://{address}/api/v1/write"));
    if is_native {
        // Prometheus 2.42 reads a 2.0 request as an empty 1.0 request, so the target falls back.
        target = target.version(RemoteWriteVersion::V2).classic_histograms(false);
    }
    let _server = load.assert_delivered_across_restart(target, start, samples);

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
