//! Tests of OTLP over gRPC with a real collector, across a restart and behind a TLS proxy.

use crate::grpc_server;
use crate::node::{SHORT_DELAY, with_short_delays};
use std::fs::File;
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;
use tachometer::{Pusher, Target, Temporality};
use test_support::http::tools;
use test_support::otlp::rotel;
use test_support::push::authority::{self, Authority, CURRENTLY_VALID};
use test_support::push::fake::{self, wait_until};
use test_support::push::fixture::queued_or_sent;
use test_support::servers;

/// A real OpenTelemetry collector, `rotel`, that appends what it decodes to a file.
struct Collector {
    running: servers::ServerProcess,
}

impl Collector {
    fn start(folder: &Path, [http, grpc]: [SocketAddr; 2]) -> Collector {
        let path_of = |name: &str| folder.join(name).display().to_string();
        let output = File::options().create(true).append(true).open(path_of("output")).unwrap();
        let mut command = Command::new(rotel::program());
        command
            .args(["start", "--exporter", "blackhole", "--debug-log", "metrics"])
            .args(["--debug-log-verbosity", "detailed"])
            .args(["--otlp-http-endpoint", &http.to_string()])
            .args(["--otlp-grpc-endpoint", &grpc.to_string()])
            .args(["--pid-file", &path_of("pid"), "--log-file", &path_of("log")])
            .stdout(output)
            .stderr(Stdio::null());
        let running = servers::ServerProcess::start(&mut command, &[http, grpc], "");
        Collector { running: running.expect("rotel starts") }
    }
}

/// A data point of a counter.
#[derive(Debug)]
struct Point {
    start_ns: u64,
    end_ns: u64,
    value: u64,
}

/// Returns the points of `service`'s counter that the collector printed, in order.
fn printed_points(folder: &Path, service: &str) -> Vec<Point> {
    let text = std::fs::read_to_string(folder.join("output")).unwrap();
    let resource = format!("     -> service.name: Str({service})\n");
    let mut points = Vec::new();
    for part in text.split("ResourceMetrics #").filter(|part| part.contains(&resource)) {
        let metrics = part.split("\nMetric #").skip(1);
        for metric in metrics.filter(|metric| metric.contains("-> Name: n_total\n")) {
            let number = |key: &str| {
                let prefix = format!("{key}: ");
                let line = metric.lines().find_map(|line| line.strip_prefix(&prefix));
                line.and_then(|number| number.parse::<u64>().ok())
            };
            // Skip a metric that has too few lines, because the collector is still printing it.
            if let Some(value) = number("Value")
                && metric.matches('\n').count() > 8
            {
                points.push(Point {
                    start_ns: number("StartTimestamp").unwrap(),
                    end_ns: number("Timestamp").unwrap(),
                    value,
                });
            }
        }
    }
    points
}

#[test]
#[ignore = "needs rotel"]
fn collector_outage_loses_and_duplicates_nothing() {
    let folder = tools::folder("push-grpc-rotel");
    let addresses: [SocketAddr; 2] =
        test_support::loopback::free_addresses(2).try_into().expect("two addresses");
    let start = || Collector::start(&folder, addresses);
    let clock = tachometer::ManualClock::at(Duration::from_secs(1_700_000_000));
    let registry = tachometer::Registry::new();
    let count = registry.counter("n_total", "Counted.").unwrap();
    let engine = test_support::manual_engine_with_clock(&registry, &clock);
    let target = |service: &str, temporality: Temporality| {
        let target = Target::otlp_grpc(format!("http://{}", addresses[1]));
        let target = target.resource("service.name", service).temporality(temporality);
        with_short_delays(target).retry(SHORT_DELAY, SHORT_DELAY * 5).time_limit(fake::WAIT_TIMEOUT)
    };
    let builder = Pusher::builder(&engine)
        .target("all", target("all", Temporality::Cumulative))
        .target("deltas", target("deltas", Temporality::Delta).gzip(true));
    let pusher = builder.flush_within(fake::WAIT_TIMEOUT).start().unwrap();
    let simulate_one_second = || {
        count.add(3);
        clock.advance(Duration::from_secs(1));
    };
    let push = |snapshots: usize| {
        for _ in 0..snapshots {
            let before = queued_or_sent(&pusher);
            simulate_one_second();
            engine.refresh();
            wait_until("a payload", || queued_or_sent(&pusher) > before);
        }
    };
    let mut collector = start();
    push(10);
    wait_until("delivery", || pusher.status().iter().all(|status| status.waiting == 0));
    // The collector prints asynchronously.
    let assert_printed = |snapshots: u64| {
        wait_until("cumulative points", || {
            printed_points(&folder, "all").len() as u64 >= snapshots
        });
        let sum = || printed_points(&folder, "deltas").iter().map(|point| point.value).sum::<u64>();
        wait_until("deltas", || sum() >= 3 * snapshots);
        assert_eq!(sum(), 3 * snapshots);
    };
    assert_printed(10);
    collector.running.stop();
    push(10);
    assert!(pusher.status()[0].waiting == 10 && pusher.status()[1].waiting >= 1);
    let _collector = start();
    push(9);
    // `stop` takes the final snapshot.
    simulate_one_second();
    assert!(pusher.stop().is_complete());
    assert_printed(30);

    let cumulative = printed_points(&folder, "all");
    assert_eq!(cumulative.iter().map(|point| point.value).collect::<Vec<_>>(), multiples(30, 3));
    assert!(
        cumulative.is_sorted_by(|a, b| a.end_ns < b.end_ns && a.start_ns == b.start_ns),
        "{cumulative:?}"
    );
    // Each delta begins where the one before it ended.
    let deltas = printed_points(&folder, "deltas");
    assert!(deltas.windows(2).all(|pair| pair[0].end_ns == pair[1].start_ns), "{deltas:?}");
    assert_eq!(deltas.last().unwrap().end_ns, cumulative.last().unwrap().end_ns);
    let _ = std::fs::remove_dir_all(folder);
}

/// The first `count` multiples of `step`.
fn multiples(count: u64, step: u64) -> Vec<u64> {
    (1..=count).map(|factor| factor * step).collect()
}

#[test]
#[ignore = "needs rotel and openssl"]
fn large_requests_reach_a_collector_behind_tls() {
    let folder = tools::folder("push-grpc-rotel-tls");
    let authority = Authority::new(&folder, "ca");
    let identity = authority.issue("server", "DNS:localhost", CURRENTLY_VALID);
    let versions = [&rustls::version::TLS12, &rustls::version::TLS13];
    let config = authority::server_config(&identity, &[b"h2"], &versions);
    let addresses: [SocketAddr; 2] =
        test_support::loopback::free_addresses(2).try_into().expect("two addresses");
    let _collector = Collector::start(&folder, addresses);
    let (_runtime, proxy) = grpc_server::proxy(config, addresses[1]);

    let registry = tachometer::Registry::new();
    let count = registry.counter("n_total", "Counted.").unwrap();
    // 500 labels of 4,000 bytes make a request of about 2 MB.
    let text = "x".repeat(4_000);
    for index in 0..500 {
        let metric = registry.metric("large", "L.").label("text", format!("{text}{index}"));
        metric.gauge().unwrap().set(f64::from(index));
    }
    let engine = test_support::manual_engine(&registry);
    let target = Target::otlp_grpc(format!("https://localhost:{}", proxy.port()));
    let target = target.resource("service.name", "large").ca_file(&authority.certificate);
    let target = with_short_delays(target).time_limit(fake::WAIT_TIMEOUT);
    let builder = Pusher::builder(&engine).target("t", target).flush_within(fake::WAIT_TIMEOUT);
    let pusher = builder.start().unwrap();
    count.add(7);
    let flush = pusher.stop();
    assert!(flush.is_complete(), "{flush:?}");
    wait_until("the point", || !printed_points(&folder, "large").is_empty());
    let points = printed_points(&folder, "large");
    assert!(points.len() == 1 && points[0].value == 7, "{points:?}");
    let _ = std::fs::remove_dir_all(folder);
}
