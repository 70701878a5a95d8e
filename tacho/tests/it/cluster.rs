//! The Raft cluster under load and faults. No acknowledged write is lost, whether the log is in
//! memory or on disk.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use crate::common::scrape::{Sample, ScrapeResponse};
use crate::common::{
    LeftBehind, agreed_state, cluster, cluster_with, leave_behind, start_served_monitor, until,
};
use openraft::network::{RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};
use tacho::clock::Stamp;
use tacho::listen::Listen;
use tacho::load::Load;
use tacho::monitor::Monitor;
use tacho::raft::cluster::Cluster;
use tacho::raft::config::{ClusterConfig, LogKind, NODES};
use tacho::raft::kills;
use tacho::raft::network::Network;
use tacho::raft::router::Router;
use tacho::raft::types::{NodeId, Value, Vote};
use tacho::system::System as _;
use tacho::timeline::Timeline;
use tachometer::catalogue::raft::RaftMetrics;
use test_support::loopback::wait_until;
use tokio::task::JoinSet;

/// The written value of each key.
type Writes = BTreeMap<u64, Value>;

/// Counts acknowledged writes.
#[derive(Clone, Default)]
struct Progress(Arc<AtomicU64>);

impl Progress {
    async fn wait_for_more(&self, writes: u64) {
        let target_count = self.0.load(Ordering::Relaxed) + writes;
        until("more writes are acknowledged", async || {
            self.0.load(Ordering::Relaxed) >= target_count
        })
        .await;
    }
}

/// Runs clients that each write their own keys until `work` ends. Returns the acknowledged writes.
async fn write_while(cluster: &Cluster, work: impl AsyncFnOnce(&Progress)) -> Writes {
    const CLIENTS: u64 = 8;
    let progress = Progress::default();
    let is_stopped = Arc::new(AtomicBool::new(false));
    let mut clients = JoinSet::new();
    for number in 0..CLIENTS {
        let (mut client, is_stopped) = (cluster.client(), is_stopped.clone());
        let progress = progress.clone();
        clients.spawn(async move {
            let mut acknowledged = Writes::new();
            for write in 0.. {
                if is_stopped.load(Ordering::Relaxed) {
                    break;
                }
                let (key, value) = (number << 32 | write, u128::from(write + 1).to_le_bytes());
                if client.put(key, value).await.is_ok() {
                    acknowledged.insert(key, value);
                    progress.0.fetch_add(1, Ordering::Relaxed);
                }
                // Every write adds a key, so limit the rate to keep the state small.
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
            acknowledged
        });
    }
    work(&progress).await;
    is_stopped.store(true, Ordering::Relaxed);
    clients.join_all().await.into_iter().flatten().collect()
}

async fn assert_no_write_is_lost(cluster: &Cluster, acknowledged: &Writes) {
    let state = agreed_state(cluster).await;
    let lost = acknowledged.iter().find(|(key, value)| state.values.get(*key) != Some(*value));
    assert_eq!(lost, None, "of {} acknowledged writes", acknowledged.len());
    assert!(state.revision >= acknowledged.len() as u64);
}

/// Runs a cluster under load until every node has compacted its log, and checks that all agree.
async fn runs_and_compacts(log: LogKind) {
    let config = ClusterConfig { snapshot_after_entries: 300, ..ClusterConfig::new(log) };
    let cluster = cluster_with(config).await;
    let load = Load::start(&cluster, 16);
    for id in 1..=NODES {
        until("the log is compacted", async || {
            cluster.metrics(id).await.is_some_and(|metrics| metrics.purged.is_some())
        })
        .await;
    }
    load.stop().await;
    agreed_state(&cluster).await;
    cluster.check().await.expect("all nodes are healthy");
    cluster.shutdown().await.expect("the cluster stops");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_log_in_memory_runs_and_compacts() {
    runs_and_compacts(LogKind::Memory).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_log_on_disk_runs_and_compacts() {
    runs_and_compacts(LogKind::Disk).await;
}

/// Kills the leader twice under load, and checks that no acknowledged write is lost.
async fn survives_kills(log: LogKind) {
    let cluster = cluster(log).await;
    let timeline = Timeline::begin();
    let acknowledged = write_while(&cluster, async |progress| {
        for _ in 0..2 {
            progress.wait_for_more(200).await;
            kills::kill_leader(&cluster, &timeline).await.expect("another node leads");
        }
        progress.wait_for_more(200).await;
    })
    .await;
    // Each of the two kills has three events: the kill, the election and the restart.
    assert_eq!(timeline.events_from(0).len(), 6);
    assert_no_write_is_lost(&cluster, &acknowledged).await;
    cluster.shutdown().await.expect("the cluster stops");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn kills_lose_no_acknowledged_write_in_memory() {
    survives_kills(LogKind::Memory).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn kills_lose_no_acknowledged_write_on_disk() {
    survives_kills(LogKind::Disk).await;
}

/// Restarts all nodes together, each with a partial record at the end of its log.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_whole_cluster_recovers_from_disk_with_torn_tails() {
    let config = ClusterConfig { snapshot_after_entries: 200, ..ClusterConfig::new(LogKind::Disk) };
    let cluster = cluster_with(config).await;
    let acknowledged =
        write_while(&cluster, async |progress| progress.wait_for_more(1_000).await).await;
    for id in 1..=NODES {
        cluster.kill(id).await.expect("the node stops");
        tear_tail(&cluster, id);
    }
    for id in 1..=NODES {
        cluster.restart(id).await.expect("the node starts");
    }
    // A write proves that the cluster has a leader whose log is committed.
    let written = cluster.client().put(u64::MAX, [7; 16]).await;
    assert!(written.is_ok_and(|written| written.revision > acknowledged.len() as u64));
    assert_no_write_is_lost(&cluster, &acknowledged).await;
    cluster.shutdown().await.expect("the cluster stops");
}

/// Appends a partial record, as a crash during a write would.
fn tear_tail(cluster: &Cluster, id: NodeId) {
    use std::io::Write;
    let folder = cluster.node_folder(id).expect("the log is on disk");
    let files = std::fs::read_dir(folder).expect("the folder can be read");
    let paths = files.map(|file| file.expect("the folder can be read").path());
    let last = paths.filter(|path| path.extension().is_some_and(|name| name == "log")).max();
    let last = last.expect("there is a segment");
    let mut file = std::fs::OpenOptions::new().append(true).open(last).expect("the segment opens");
    // The header announces a payload of 200 bytes, but the file ends long before that.
    file.write_all(&[200, 0, 0, 0, 1, 2, 3, 4, 5, 6]).expect("the segment is writable");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn an_isolated_follower_catches_up_by_snapshot() {
    let monitor =
        Monitor::start(Listen::Off, tacho::alerts::built_in_rules).expect("the engine starts");
    let config = ClusterConfig {
        snapshot_after_entries: 300,
        metrics: Some(monitor.registry().clone()),
        ..ClusterConfig::new(LogKind::Memory)
    };
    let cluster = cluster_with(config).await;
    let leader = crate::common::leader(&cluster).await;
    let isolated = leader % NODES + 1;
    cluster.set_isolated(isolated, true);
    let mut client = cluster.client();
    for key in 0..2_000 {
        client.put(key, [1; 16]).await.expect("two of three nodes are enough");
    }
    let status = cluster.status().await;
    let (_, lag) =
        status.followers.iter().find(|(id, _)| *id == isolated).expect("the follower is listed");
    assert!(lag.is_some_and(|lag| lag >= 1_990), "{status:?}");

    cluster.set_isolated(isolated, false);
    assert_eq!(agreed_state(&cluster).await.values.len(), 2_000);
    cluster.shutdown().await.expect("the cluster stops");
    let measured = monitor.finish(Cluster::DESCRIPTOR.summary_rows);
    let rows = |name| measured.distributions.iter().filter(move |row| row.name == name);
    assert!(rows("snapshot installed").next().is_some_and(|row| row.count >= 1));
    assert!(rows("proposal to commit, sampled").next().is_some_and(|row| row.count >= 1_000));
}

/// Every series in the catalogue gets a value once the cluster has gone through all its faults, and
/// every scrape on the way is consistent.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn every_metric_of_the_catalogue_is_filled() {
    let (monitor, address) = start_served_monitor(tacho::alerts::built_in_rules);
    let config = ClusterConfig {
        snapshot_after_entries: 200,
        metrics: Some(monitor.registry().clone()),
        ..ClusterConfig::new(LogKind::Disk)
    };
    let cluster = cluster_with(config).await;
    let mut missing: BTreeSet<&str> = RaftMetrics::NAMES.iter().copied().collect();
    let first_leader = (crate::common::leader(&cluster).await, cluster.status().await.term);
    let on_poll = || drop(scrape(address, first_leader, &mut missing));
    let LeftBehind { leader, follower, load } = leave_behind(&cluster, 4, on_poll).await;
    until("the follower has the snapshot", async || {
        let scraped = scrape(address, first_leader, &mut missing);
        let installed = "raft_snapshot_apply_duration_seconds_count";
        scraped.sum_where(installed, |series| series.has("replica", &follower.to_string())) > 0.0
    })
    .await;
    load.stop().await;
    send_stale_entries(&cluster, leader, follower).await;
    let stale = |series: &Sample| series.has("reason", "stale_term");
    assert!(
        ScrapeResponse::fetch(address).sum_where("raft_append_entries_rejected_total", stale) > 0.0
    );
    kills::kill_leader(&cluster, &Timeline::begin()).await.expect("another node leads");

    let scraped = ScrapeResponse::fetch(address);
    scraped.assert_histograms_are_consistent();
    missing.retain(|name| !scraped.has_data(&format!("raft_{name}")));
    assert!(missing.is_empty(), "never filled: {missing:?}");
    let has_common_labels =
        |series: &Sample| series.has("group", "demo/0") && series.has("cluster", "tacho");
    assert!(scraped.samples("raft_running").all(has_common_labels));
    assert_eq!(scraped.samples("raft_running").count(), NODES as usize);
    cluster.shutdown().await.expect("the cluster stops");
    assert_eq!(ScrapeResponse::fetch(address).sum("raft_running"), 0.0);
}

/// Scrapes the running cluster and checks causality: an effect never appears without its cause,
/// even though different nodes' threads record them. Removes the metrics that have data from
/// `missing`. `leader` has led in `term` before the first write.
fn scrape(
    address: SocketAddr,
    (leader, term): (NodeId, u64),
    missing: &mut BTreeSet<&str>,
) -> ScrapeResponse {
    let scraped = ScrapeResponse::fetch(address);
    missing.retain(|name| !scraped.has_data(&format!("raft_{name}")));
    let sent = scraped.sum("raft_append_entries_sent_total");
    let received = scraped.sum("raft_append_entries_received_total");
    assert!(received <= sent, "{received} calls received of {sent} sent");
    let is_append = |series: &Sample| series.has("rpc", "append_entries");
    let finished = scraped.sum_where("raft_rpc_requests_total", is_append);
    assert!(finished <= sent, "{finished} calls ended of {sent} sent");
    let committed = scraped.sum("raft_commit_batch_entries_sum");
    let acknowledged =
        scraped.sum_where("raft_proposals_total", |series| series.has("result", "ok"));
    // Nothing but the end of the first leader's term excuses a shortfall. Its gauge can show that
    // end a little later.
    if acknowledged > committed {
        let what =
            format!("a new term to explain {acknowledged} acknowledged, {committed} committed");
        let is_leader = |series: &Sample| series.has("replica", &leader.to_string());
        wait_until(&what, || {
            ScrapeResponse::fetch(address).sum_where("raft_current_term", is_leader) > term as f64
        });
    }
    scraped
}

/// Sends `follower` a request with a stale term.
async fn send_stale_entries(cluster: &Cluster, leader: NodeId, follower: NodeId) {
    let mut network = Network { node: leader, router: cluster.router() };
    let request = AppendEntriesRequest {
        vote: Vote::new_committed(0, leader),
        prev_log_id: None,
        entries: Vec::new(),
        leader_commit: None,
    };
    let mut link = network.new_client(follower, &()).await;
    let response = link.append_entries(request, RPCOption::new(Duration::from_secs(1))).await;
    assert!(matches!(response, Ok(AppendEntriesResponse::HigherVote(_))), "{response:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_without_metrics_measures_nothing() {
    let config = ClusterConfig { metrics: None, ..ClusterConfig::new(LogKind::Memory) };
    let cluster = cluster_with(config).await;
    cluster.client().put(1, [1; 16]).await.expect("the cluster works");
    let state = agreed_state(&cluster).await;
    assert_eq!(state.values.len(), 1);
    for id in 1..=NODES {
        // A probe is a node's instrumentation. `Stamp::NONE` shows that it does not read the clock.
        let probe = cluster.probe(id).await.expect("there is a probe");
        assert!(!probe.is_recording() && probe.stamp() == Stamp::NONE);
    }
    cluster.shutdown().await.expect("the cluster stops");
}

#[tokio::test(start_paused = true)]
async fn only_the_node_after_the_leader_is_a_slow_follower() {
    let delay = Duration::from_millis(30);
    let router = Arc::new(Router::new(NODES).with_follower_delay(Some(delay)));
    for (node, peer, expected) in [(1, 2, delay), (1, 3, Duration::ZERO), (3, 1, delay)] {
        let mut link = Network { node, router: router.clone() }.new_client(peer, &()).await;
        let vote = Vote::new_committed(1, node);
        let request =
            AppendEntriesRequest { vote, prev_log_id: None, entries: vec![], leader_commit: None };
        let started_at = tokio::time::Instant::now();
        let response = link.append_entries(request, RPCOption::new(delay * 2)).await;
        assert_eq!(
            (response.is_err(), started_at.elapsed()),
            (true, expected),
            "no node is running"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_latency_of_writes_includes_the_wait_for_a_new_leader() {
    // The first client still knows the killed leader, and the second finds none.
    for knows_leader in [true, false] {
        let registry = tachometer::Registry::new();
        let engine = test_support::manual_engine(&registry);
        let config = ClusterConfig::new(LogKind::Memory);
        let cluster = cluster_with(ClusterConfig { metrics: Some(registry), ..config }).await;
        let mut client = cluster.client();
        if knows_leader {
            client.put(0, [0; 16]).await.expect("a write");
        }
        cluster.kill(crate::common::leader(&cluster).await).await.expect("the leader stops");
        let retries = client.put(1, [1; 16]).await.expect("a write").retries;
        cluster.shutdown().await.expect("the cluster stops");

        // The client has slept for 5 ms before each retry.
        let waited_ns = retries * 5_000_000;
        let snapshot = engine.refresh();
        for name in ["raft_write_duration_seconds", "tacho_write_duration_seconds"] {
            let total_ns = snapshot.histogram_with(name, &[]).expect("a histogram").sum();
            assert!(total_ns as f64 >= 0.9 * waited_ns as f64, "{name}: {total_ns} of {waited_ns}");
        }
    }
}
