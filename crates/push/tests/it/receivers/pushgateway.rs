//! Pushes to a Pushgateway, which keeps the latest push of each group.
//!
//! Before snapshot `n`, the test's [`Load`] counts one commit, records latencies from 1 ms to
//! 100 ms, and adds `n` to a short-lived series of `peers_total` for the peer `n % PEERS`.

use super::TempDir;
use std::net::SocketAddr;
use tachometer::Target;
use test_support::loopback::{free_address, wait, wait_until};
use test_support::push::fake::FakeServer;
use test_support::push::fixture::with_short_intervals;
use test_support::push::load::{self, Load, PEERS, REMOVAL_DELAY_SNAPSHOTS, SNAPSHOTS};
use test_support::push::real::{RealServer, get};

/// A label value that must be encoded in a path.
const INSTANCE: &str = "a/b c \u{e9}";

#[test]
#[ignore = "needs Pushgateway"]
fn pushgateway_holds_the_latest_snapshot() {
    let (folder, address) = (TempDir::new("pushgateway"), free_address());
    let listen = format!("--web.listen-address={address}");
    // Debian's build defaults to a shared persistence file.
    let file = format!("--persistence.file={}", folder.path("data"));
    let start =
        || RealServer::start("prometheus-pushgateway", &[&listen, &file], address, "/-/ready");
    let load = Load::new();
    let target = Target::pushgateway(format!("http://{address}/"), "batch");
    let pusher =
        load.fixture.start_pusher(with_short_intervals(target.grouping("instance", INSTANCE)));
    let step = |snapshot: u64| {
        load.step(&pusher, snapshot..=snapshot);
        wait(|| check_gateway(address, snapshot, snapshot));
    };
    let gateway = start();
    for snapshot in 1..=10 {
        step(snapshot);
    }

    drop(gateway);
    load.step(&pusher, 11..=11);
    wait_until("a refused connection", || pusher.status()[0].last_error.is_some());
    for snapshot in 12..=16 {
        load.record(snapshot);
        load.fixture.record_and_advance();
        load.fixture.engine.refresh();
    }
    // Only the payload in flight and the latest are kept, because the latest supersedes the others.
    assert!(pusher.status()[0].waiting <= 2, "{:?}", pusher.status());
    let _gateway = start();
    wait(|| check_gateway(address, 16, 11));
    for snapshot in 17..SNAPSHOTS {
        step(snapshot);
    }
    load.record(SNAPSHOTS);
    load.fixture.record_and_advance();
    assert!(pusher.stop().is_complete());
    check_gateway(address, SNAPSHOTS, SNAPSHOTS).unwrap();
}

#[test]
fn series_that_end_during_an_outage_reach_the_pushgateway() {
    let (load, address) = (Load::new(), free_address());
    let target = Target::pushgateway(format!("http://{address}"), "batch");
    let pusher = load.fixture.start_pusher(with_short_intervals(target));
    for snapshot in 1..PEERS {
        load.record(snapshot);
        load.fixture.record_and_advance();
        load.fixture.engine.refresh();
        // Wait, so that each peer's series gets its own payload, which the next payload supersedes.
        wait_until("a payload", || {
            let status = pusher.status().remove(0);
            status.waiting as u64 + status.dropped >= snapshot
        });
    }
    let gateway = FakeServer::always_ok(&address.to_string());
    assert!(pusher.stop().is_complete());
    for snapshot in 1..PEERS {
        let line = format!("peers_total{{peer=\"{snapshot}\"}}");
        assert!(gateway.values(&line).contains(&snapshot), "{snapshot}: {:?}", gateway.requests());
    }
}

/// Checks that the gateway holds the snapshot with the number `snapshot`, plus the peers that
/// expired since the previous delivery. `first_new` is the number of the first snapshot after that
/// delivery. The error describes a mismatch.
fn check_gateway(address: SocketAddr, snapshot: u64, first_new: u64) -> Result<(), String> {
    let exposition = get(address, "/metrics");
    let group = format!("{{instance=\"{INSTANCE}\",job=\"batch\"");
    let value = |name: &str, labels: &str| -> Option<f64> {
        let series = format!("{name}{group}{labels}}} ");
        exposition.lines().find_map(|line| line.strip_prefix(&series)?.parse().ok())
    };
    let count = (100 * snapshot) as f64;
    for (name, expected) in [
        ("push_failure_time_seconds", 0.0),
        ("raft_commits_total", snapshot as f64),
        ("raft_balance", load::expected_balance(snapshot)),
        ("raft_commit_latency_seconds_count", count),
        ("raft_commit_latency_seconds_sum", load::expected_sum(snapshot)),
    ] {
        let found = value(name, "");
        if !found.is_some_and(|found| load::is_near(found, expected)) {
            return Err(format!("{name} of {snapshot} is {found:?}"));
        }
    }
    // Values of exactly 50 ms may be counted as slightly larger.
    let count_up_to_50_ms = value("raft_commit_latency_seconds_bucket", ",le=\"0.05\"");
    if !count_up_to_50_ms
        .is_some_and(|count_up_to_50_ms| (0.49 * count..=0.5 * count).contains(&count_up_to_50_ms))
    {
        return Err(format!("{count_up_to_50_ms:?} of {count} are at most 50 ms"));
    }
    // The gateway must have only the recent peers, each with its final value.
    let peers = exposition.lines().filter(|line| line.starts_with("peers_total{")).count();
    let has_final_value =
        |&n: &u64| value("peers_total", &format!(",peer=\"{}\"", n % PEERS)) == Some(n as f64);
    // A removed peer can remain in `REMOVAL_DELAY_SNAPSHOTS` further snapshots.
    let oldest = first_new.saturating_sub(REMOVAL_DELAY_SNAPSHOTS + 1).max(1);
    let matching_peers = (oldest..=snapshot).rev().take_while(has_final_value).count();
    if matching_peers == 0 || matching_peers != peers {
        return Err(format!(
            "{matching_peers} of {peers} peers match snapshot {snapshot}: {exposition}"
        ));
    }
    Ok(())
}
