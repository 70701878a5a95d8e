//! Pushes OTLP to the `rotel` collector, which prints what it decodes.
//!
//! The data comes from a [`Load`]. Before snapshot `n`, it counts one commit, records the latencies
//! 1 ms to 100 ms, and adds `n` to a short-lived series of `peers_total` for the peer `n % PEERS`.

use super::TempDir;
use std::net::SocketAddr;
use tachometer::{Target, Temporality};
use test_support::loopback::{free_addresses, wait, wait_until};
use test_support::otlp::rotel;
use test_support::push::fixture::{wait_until_delivered, with_short_intervals};
use test_support::push::load::{self, Load, PEERS, SNAPSHOTS, Samples};
use test_support::push::real::RealServer;

const HISTOGRAM: &str = "raft_commit_latency_seconds";

#[test]
#[ignore = "needs rotel"]
fn collector_receives_the_recorded_values_over_http() {
    assert_collector_receives_all("http", |collector| {
        Target::otlp(format!("http://{}", collector.http))
    });
}

#[test]
#[ignore = "needs rotel"]
fn collector_receives_the_recorded_values_over_grpc() {
    assert_collector_receives_all("grpc", |collector| {
        Target::otlp_grpc(format!("http://{}", collector.grpc))
    });
}

fn assert_collector_receives_all(variant: &str, target: impl Fn(&Collector) -> Target) {
    let collector = Collector::new(variant);
    let load = Load::new();
    let _running = load.assert_delivered_across_restart(
        target(&collector),
        || collector.start(),
        |name, peer| {
            let part = name.strip_prefix(HISTOGRAM);
            let points = collector.points(if part.is_some() { HISTOGRAM } else { name }, peer);
            let value = |point: &Point| match part {
                Some("_count") => point.number("Count"),
                Some(_) => point.number("Sum"),
                None => point.number("Value"),
            };
            // The point that ends a series has no value.
            points
                .iter()
                .filter_map(|point| Some((value(point)?, point.time()?)))
                .collect::<Samples>()
        },
    );
    let points = collector.points(HISTOGRAM, "");
    assert_median(&points[SNAPSHOTS as usize - 1..]);
}

#[test]
#[ignore = "needs rotel"]
fn collector_receives_deltas_that_sum_to_the_totals() {
    let collector = Collector::new("deltas");
    let running = collector.start();
    let load = Load::new();
    let target = Target::otlp(format!("http://{}", collector.http));
    let pusher = load
        .fixture
        .start_pusher(with_short_intervals(target.temporality(Temporality::Delta).gzip(true)));
    load.step(&pusher, 1..=10);
    wait_until_delivered(&pusher);
    drop(running);
    load.step(&pusher, 11..=11);
    wait_until("a failure", || pusher.status()[0].last_error.is_some());
    // One request is queued. Later updates, including those of peers that expire, go into the
    // request after it.
    for snapshot in 12..=20 {
        load.record(snapshot);
        load.fixture.record_and_advance();
        load.fixture.engine.refresh();
    }
    assert_eq!(pusher.status()[0].waiting, 1);
    let _running = collector.start();
    wait_until_delivered(&pusher);
    load.step(&pusher, 21..=SNAPSHOTS - 1);
    load.record(SNAPSHOTS);
    load.fixture.record_and_advance();
    let flush = pusher.stop();
    assert!(flush.is_complete(), "{flush:?}");

    let sum = |name: &str, peer: &str, key: &str| -> f64 {
        collector.points(name, peer).iter().filter_map(|point| point.number(key)).sum()
    };
    let wait_for_sum = |name: &str, peer: &str, key: &str, expected: f64| {
        wait(|| match sum(name, peer, key) {
            found if load::is_near(found, expected) => Ok(()),
            found => Err(format!("{key} of {name} {peer} is {found}, not {expected}")),
        });
    };
    wait_for_sum("raft_commits_total", "", "Value", SNAPSHOTS as f64);
    wait_for_sum(HISTOGRAM, "", "Count", (100 * SNAPSHOTS) as f64);
    wait_for_sum(HISTOGRAM, "", "Sum", load::expected_sum(SNAPSHOTS));
    for peer in 0..PEERS {
        let total = (1..=SNAPSHOTS).filter(|n| n % PEERS == peer).sum::<u64>();
        wait_for_sum("peers_total", &peer.to_string(), "Value", total as f64);
    }
    assert_median(&collector.points(HISTOGRAM, ""));
    // A gauge is not sent as deltas, so its last point has the final value.
    let last = collector.points("raft_balance", "").last().and_then(|point| point.number("Value"));
    assert_eq!(last, Some(load::expected_balance(SNAPSHOTS)));
}

/// Asserts that the median is in the bucket that contains or starts at 50 ms.
fn assert_median(points: &[Point]) {
    let buckets = points.iter().flat_map(|point| &point.buckets);
    let count: u64 = buckets.clone().map(|bucket| bucket.count).sum();
    let below: u64 =
        buckets.clone().filter(|bucket| bucket.high < 0.05).map(|bucket| bucket.count).sum();
    // Allow 1% more than 50 ms, because a histogram stores values with limited precision.
    let at_or_below: u64 =
        buckets.filter(|bucket| bucket.low <= 0.0505).map(|bucket| bucket.count).sum();
    assert!(
        count > 0 && below <= count / 2 && count / 2 <= at_or_below,
        "{below}, {at_or_below} of {count}"
    );
}

/// A collector whose output file is appended to across restarts.
struct Collector {
    folder: TempDir,
    http: SocketAddr,
    grpc: SocketAddr,
}

/// A data point as the collector printed it.
struct Point {
    /// The key and value of each line of the form `key: value`.
    fields: Vec<(String, String)>,
    buckets: Vec<Bucket>,
}

/// A histogram bucket, with its bounds in seconds.
struct Bucket {
    low: f64,
    high: f64,
    count: u64,
}

impl Collector {
    fn new(variant: &str) -> Collector {
        let addresses = free_addresses(2);
        let folder = TempDir::new(&format!("rotel-{variant}"));
        Collector { folder, http: addresses[0], grpc: addresses[1] }
    }

    fn start(&self) -> RealServer {
        let command = format!(
            "exec '{}' start --exporter blackhole --debug-log metrics \
             --debug-log-verbosity detailed --otlp-http-endpoint {} --otlp-grpc-endpoint {} \
             --pid-file '{}' --log-file '{}' >> '{}' 2>/dev/null",
            rotel::program().display(),
            self.http,
            self.grpc,
            self.folder.path("pid"),
            self.folder.path("log"),
            self.folder.path("out")
        );
        RealServer::start("sh", &["-c", &command], self.http, "")
    }

    /// Returns the printed points of the metric `name`, in order. Unless `peer` is empty, returns
    /// only the points with that `peer` label.
    fn points(&self, name: &str, peer: &str) -> Vec<Point> {
        let text = std::fs::read_to_string(self.folder.path("out")).unwrap();
        let has_name = |metric: &&str| {
            metric
                .lines()
                .any(|line| line.trim_start_matches("     -> ") == format!("Name: {name}"))
        };
        let metrics = text.split("\nMetric #").skip(1).filter(has_name);
        let points =
            metrics.flat_map(|metric| metric.split("DataPoints #").skip(1)).map(Point::read);
        let attribute = format!("Str({peer})");
        points.filter(|point| peer.is_empty() || point.text("peer") == Some(&attribute)).collect()
    }
}

impl Point {
    fn read(text: &str) -> Point {
        let (mut fields, mut buckets) = (Vec::new(), Vec::new());
        for line in text.lines() {
            if let Some(bucket) = line.strip_prefix("Bucket ") {
                // The format is `(low, high], Count: n`. The last line may be incomplete.
                buckets.extend(bucket.split_once(", Count: ").and_then(|(bounds, count)| {
                    let (low, high) = bounds.get(1..bounds.len() - 1)?.split_once(", ")?;
                    Some(Bucket {
                        low: low.parse().ok()?,
                        high: high.parse().ok()?,
                        count: count.parse().ok()?,
                    })
                }));
            } else if let Some((key, value)) = line.trim_start_matches("     -> ").split_once(": ")
            {
                fields.push((key.to_owned(), value.to_owned()));
            }
        }
        Point { fields, buckets }
    }

    fn text(&self, key: &str) -> Option<&str> {
        self.fields.iter().find(|field| field.0 == key).map(|field| &*field.1)
    }

    fn number(&self, key: &str) -> Option<f64> {
        self.text(key)?.parse().ok()
    }

    /// Returns the timestamp in milliseconds.
    fn time(&self) -> Option<u64> {
        Some(self.text("Timestamp")?.parse::<u64>().ok()? / 1_000_000)
    }
}
