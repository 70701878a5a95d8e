//! Tests that every recorded value is stored once, even if the server or the pusher restarts. One
//! test uses a real VictoriaMetrics. The other uses Graphite's Carbon and a custom encoder.

use std::io::Write as _;
use std::time::Duration;
use tachometer::{
    Counter, Encoder, Engine, Histogram, Pusher, Registry, Sink, Snapshot, Target, Unit,
};
use test_support::push::carbon::Carbon;
use test_support::push::fake::{WAIT_TIMEOUT, free_address, wait_until};
use test_support::push::real::{RealServer, get};

struct Node {
    engine: Engine,
    clock: tachometer::ManualClock,
    commits: Counter,
    latency: Histogram,
}

/// Returns an engine with a manual clock, which takes snapshots only on request.
fn node() -> Node {
    let registry = Registry::new();
    let commits = registry.counter("raft_commits_total", "Log entries committed.").unwrap();
    let latency = registry.metric("raft_commit_latency_seconds", "From proposal to commit.");
    let latency = latency.unit(Unit::Nanoseconds).histogram().unwrap();
    // Start an hour in the past, to detect samples that get the time of sending instead of the time
    // of their snapshot.
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap();
    let clock = tachometer::ManualClock::at(now - Duration::from_secs(3600));
    let engine = Engine::builder().registry(&registry).manual(&clock).label("node", "n1");
    Node { engine: engine.start().unwrap(), clock, commits, latency }
}

impl Node {
    /// Records a commit and advances the clock by one second.
    fn record_and_advance(&self) {
        self.commits.inc();
        self.latency.record(1_000_000);
        self.clock.advance(Duration::from_secs(1));
    }

    /// Records a commit, takes a snapshot, and waits until the target has a payload for it.
    fn step(&self, pusher: &Pusher) {
        let payload_count =
            || pusher.status().iter().map(|s| s.waiting as u64 + s.sent).sum::<u64>();
        let before = payload_count();
        self.record_and_advance();
        self.engine.refresh();
        wait_until("a payload", || payload_count() > before);
    }
}

fn with_short_delays(target: Target) -> Target {
    target
        .every(Duration::from_millis(10))
        .retry(Duration::from_millis(20), Duration::from_millis(200))
}

/// Returns the value and time of each sample of the counter in VictoriaMetrics.
fn stored_samples(address: std::net::SocketAddr) -> Vec<(u64, u64)> {
    let body = get(address, "/api/v1/export?match[]=raft_commits_total&start=0&reduce_mem_usage=1");
    // Each line has the form `{"metric":{…},"values":[1,2],"timestamps":[1700000000000,…]}`.
    let numbers = |line: &str, name: &str| -> Vec<u64> {
        let list = line.split(&format!("\"{name}\":[")).nth(1).unwrap().split(']').next().unwrap();
        list.split(',').map(|number| number.parse().unwrap()).collect()
    };
    let samples = body.lines().flat_map(|line| {
        assert!(line.contains("\"node\":\"n1\""), "{line}");
        let times = numbers(line, "timestamps");
        numbers(line, "values").into_iter().zip(times).collect::<Vec<_>>()
    });
    let mut samples: Vec<_> = samples.collect();
    samples.sort_unstable();
    samples
}

#[test]
#[ignore = "needs VictoriaMetrics"]
fn victoria_metrics_stores_each_snapshot_once_with_its_timestamp() {
    let address = free_address();
    let folder = std::path::Path::new(env!("CARGO_TARGET_TMPDIR"))
        .join(format!("victoria-{}", std::process::id()));
    let data = format!("-storageDataPath={}", folder.display());
    let listen = format!("-httpListenAddr={address}");
    let start = || {
        let arguments = [&listen, &data, "-search.latencyOffset=0s", "-loggerLevel=ERROR"];
        RealServer::start("victoria-metrics", &arguments, address, "/health")
    };
    let node = node();
    let url = format!("http://{address}");
    let spool = folder.with_extension("spool");
    let target = || with_short_delays(Target::victoria_metrics(&url)).spool_file(&spool);
    let started = node.engine.refresh().unix_time().as_millis() as u64;
    // Snapshot `n` has the value `n`, and is taken `n` seconds after the start.
    let expected =
        |last: u64| -> Vec<(u64, u64)> { (1..=last).map(|n| (n, started + n * 1000)).collect() };
    let start_pusher = |flush_timeout| {
        let pusher =
            Pusher::builder(&node.engine).target("store", target()).flush_within(flush_timeout);
        pusher.start().unwrap()
    };
    let wait_for_delivery =
        |pusher: &Pusher| wait_until("delivery", || pusher.status()[0].waiting == 0);
    let assert_stored_up_to = |last| {
        // Flush, because samples otherwise become visible only after a delay.
        wait_until("the samples", || {
            get(address, "/internal/force_flush");
            stored_samples(address).iter().any(|sample| sample.0 == last)
        });
        assert_eq!(stored_samples(address), expected(last));
    };

    let server = start();
    let pusher = start_pusher(Duration::from_millis(500));
    for _ in 1..=20 {
        node.step(&pusher);
    }
    wait_for_delivery(&pusher);
    assert_stored_up_to(20);

    // Stop the server and then the pusher. The queued payloads stay in the spool file.
    drop(server);
    for _ in 1..=19 {
        node.step(&pusher);
    }
    // This update goes into the final snapshot.
    node.record_and_advance();
    assert!(!pusher.stop().is_complete());
    let pusher = start_pusher(WAIT_TIMEOUT);
    assert_eq!(pusher.status()[0].waiting, 20);
    let server = start();
    for _ in 1..=20 {
        node.step(&pusher);
    }
    wait_for_delivery(&pusher);
    assert_stored_up_to(60);

    // Stop the server while payloads are being sent.
    let stopping = std::thread::spawn(move || drop(server));
    for _ in 1..=20 {
        node.step(&pusher);
    }
    stopping.join().unwrap();
    let server = start();
    for _ in 1..=19 {
        node.step(&pusher);
    }
    node.record_and_advance();
    assert!(pusher.stop().is_complete());
    wait_until("the samples", || {
        get(address, "/internal/force_flush");
        stored_samples(address).iter().any(|sample| sample.0 == 100)
    });
    let mut samples = stored_samples(address);
    // Allow one duplicate. If the server is killed between storing a payload and responding, it
    // gets that payload again, with the same timestamp.
    samples.dedup();
    assert_eq!(samples, expected(100));
    assert!(stored_samples(address).len() <= 101);
    drop(server);
    let _ = std::fs::remove_dir_all(&folder);
    let _ = std::fs::remove_file(&spool);
}

/// Encodes the counter in Graphite's plaintext format.
#[derive(Debug)]
struct Plaintext;

impl Encoder for Plaintext {
    fn content_type(&self) -> &str {
        "text/plain"
    }

    fn encode_into(&mut self, snapshot: &Snapshot, sink: &mut Sink<'_>) -> std::io::Result<()> {
        let commits = snapshot.counter("raft_commits_total").unwrap_or(0);
        writeln!(sink.buffer, "raft.commits {commits} {}", snapshot.unix_time().as_secs())
    }
}

#[test]
#[ignore = "needs Graphite"]
fn carbon_stores_each_snapshot_with_its_timestamp() {
    let carbon = Carbon::new("carbon");
    let node = node();
    let started = node.engine.refresh().unix_time().as_secs();
    let stored = || carbon.stored("raft/commits.wsp", started);
    let expected =
        |last: u64| -> Vec<(f64, u64)> { (1..=last).map(|n| (n as f64, started + n)).collect() };

    let target = with_short_delays(Target::lines(carbon.address.to_string(), Plaintext));
    let server = carbon.start();
    let pusher = Pusher::builder(&node.engine).target("carbon", target).flush_within(WAIT_TIMEOUT);
    let pusher = pusher.start().unwrap();
    for _ in 1..=10 {
        node.step(&pusher);
    }
    wait_until("the samples", || stored() == expected(10));
    drop(server);
    for _ in 1..=10 {
        node.step(&pusher);
    }
    assert_eq!(pusher.status()[0].waiting, 10);
    let _server = carbon.start();
    for _ in 1..=9 {
        node.step(&pusher);
    }
    node.record_and_advance();
    assert!(pusher.stop().is_complete());
    wait_until("the samples", || stored() == expected(30));
}
