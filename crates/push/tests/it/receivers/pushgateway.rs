//! Prometheus' Pushgateway, which has of each group the page that came last.

use super::Folder;
use std::net::SocketAddr;
use tachometer::Target;
use test_support::loopback::{free_address, wait, wait_until};
use test_support::push::fake::Fake;
use test_support::push::load::{self, LEAVING, Load, PEERS, SNAPSHOTS};
use test_support::push::real::{Real, get};
use test_support::push::steps::eager;

/// Has to be encoded in a path.
const INSTANCE: &str = "a/b c \u{e9}";

#[test]
#[ignore = "needs Pushgateway"]
fn pushgateway_has_exactly_the_last_snapshot() {
    let (folder, address) = (Folder::new("pushgateway"), free_address());
    let listen = format!("--web.listen-address={address}");
    // Debian's has one for all.
    let file = format!("--persistence.file={}", folder.at("data"));
    let start = || Real::start("prometheus-pushgateway", &[&listen, &file], address, "/-/ready");
    let load = Load::new();
    let target = Target::pushgateway(format!("http://{address}/"), "batch");
    let pusher = load.steps.push(eager(target.grouping("instance", INSTANCE)));
    let step = |at: u64| {
        load.step(&pusher, at..=at);
        wait(|| compare(address, at, at));
    };
    let gateway = start();
    (1..=10).for_each(step);

    drop(gateway);
    load.step(&pusher, 11..=11);
    wait_until("a refused connection", || pusher.status()[0].last_error.is_some());
    for at in 12..=16 {
        load.record(at);
        load.steps.work();
        load.steps.engine.refresh();
    }
    // The one that is tried, and the latest: those before it would say nothing more.
    assert!(pusher.status()[0].waiting <= 2, "{:?}", pusher.status());
    let _gateway = start();
    wait(|| compare(address, 16, 11));
    (17..=SNAPSHOTS - 1).for_each(step);
    load.record(SNAPSHOTS);
    load.steps.work();
    assert!(pusher.stop().is_complete());
    compare(address, SNAPSHOTS, SNAPSHOTS).unwrap();
}

#[test]
fn what_went_while_a_pushgateway_was_away_is_on_a_page_that_it_gets() {
    let (load, address) = (Load::new(), free_address());
    let target = Target::pushgateway(format!("http://{address}"), "batch");
    let pusher = load.steps.push(eager(target));
    for at in 1..PEERS {
        load.record(at);
        load.steps.work();
        load.steps.engine.refresh();
        // Each is on a page of its own, which the next one replaces.
        wait_until("a page", || {
            let status = pusher.status().remove(0);
            status.waiting as u64 + status.dropped >= at
        });
    }
    let gateway = Fake::good(&address.to_string());
    assert!(pusher.stop().is_complete());
    for at in 1..PEERS {
        let line = format!("peers_total{{peer=\"{at}\"}}");
        assert!(gateway.values(&line).contains(&at), "{at}: {:?}", gateway.requests());
    }
}

/// Whether its page is the snapshot `at`, with peers that went since the page before, which was followed by the snapshot `next`.
///
/// # Errors
/// A series that is otherwise.
fn compare(address: SocketAddr, at: u64, next: u64) -> Result<(), String> {
    let page = get(address, "/metrics");
    let group = format!("{{instance=\"{INSTANCE}\",job=\"batch\"");
    let value = |name: &str, labels: &str| -> Option<f64> {
        let series = format!("{name}{group}{labels}}} ");
        page.lines().find_map(|line| line.strip_prefix(&series)?.parse().ok())
    };
    let count = (100 * at) as f64;
    for (name, wanted) in [
        ("push_failure_time_seconds", 0.0),
        ("raft_commits_total", at as f64),
        ("raft_balance", load::balance(at)),
        ("raft_commit_latency_seconds_count", count),
        ("raft_commit_latency_seconds_sum", load::sum(at)),
    ] {
        let found = value(name, "");
        if !found.is_some_and(|found| load::is_near(found, wanted)) {
            return Err(format!("{name} of {at} is {found:?}"));
        }
    }
    // The values of 50 ms may count as a little more.
    let half = value("raft_commit_latency_seconds_bucket", ",le=\"0.05\"");
    if !half.is_some_and(|half| (0.49 * count..=0.5 * count).contains(&half)) {
        return Err(format!("{half:?} of {count} are at most 50 ms"));
    }
    // Nobody else's, and none that had gone before: each with what it had in the end.
    let peers = page.lines().filter(|line| line.starts_with("peers_total{")).count();
    let is_there =
        |&at: &u64| value("peers_total", &format!(",peer=\"{}\"", at % PEERS)) == Some(at as f64);
    let oldest = next.saturating_sub(LEAVING + 1).max(1);
    let last = (oldest..=at).rev().take_while(is_there).count();
    match last > 0 && last == peers {
        true => Ok(()),
        false => Err(format!("{last} of {peers} peers are those of {at}: {page}")),
    }
}
