//! Checks the Raft panels and alerts in Prometheus, against a cluster of three nodes with an
//! isolated follower, killed leaders and slow commits.

use std::time::Duration;

use tacho::load::Load;
use tacho::raft::cluster::Cluster;
use tacho::raft::config::{ClusterConfig, LogKind, NODES};
use tacho::raft::kills;
use tacho::raft::probe::SnapshotTrigger;
use tacho::timeline::Timeline;
use tachometer::catalogue::raft::RaftMetrics;

use crate::common;
use crate::prometheus::server::Prometheus;
use crate::prometheus::{
    assert_alerts_fired, wait_for_absence_alert, wait_for_alerts, wait_for_panel_data,
};

/// The number of entries between Raft snapshots. It is just above the lag alert's threshold of
/// 10,000, so that a lagging follower soon needs a snapshot.
const SNAPSHOT_AFTER: u64 = 12_000;

/// The scrape interval. [`Prometheus::start`] shortens the durations in the rules, after which the
/// shortest window spans two and a half intervals.
const INTERVAL: &str = "1s";

/// A delay that is above the latency alert's threshold of 250 ms, and well below the time after
/// which a client retries.
const PROPOSAL_DELAY: Duration = Duration::from_millis(300);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Prometheus"]
async fn every_panel_has_data_and_every_alert_fires() {
    let (monitor, address) = common::start_served_monitor(|| Ok(Vec::new()));
    let config = ClusterConfig {
        snapshot_after_entries: SNAPSHOT_AFTER,
        metrics: Some(monitor.registry().clone()),
        ..ClusterConfig::new(LogKind::Memory)
    };
    let cluster = Cluster::start(config).await.expect("the cluster starts");
    let prometheus = Prometheus::start("raft", INTERVAL, address);
    let (server, bundles) = (prometheus.address, [RaftMetrics::declaration()]);
    let leader = common::leader(&cluster).await;
    let follower = leader % NODES + 1;
    cluster.take_snapshot(leader, SnapshotTrigger::Manual).await.expect("the node runs");
    let load = Load::start(&cluster, 4);

    cluster.set_isolated(follower, true);
    let alerts = ["RaftFollowerLag", "RaftFollowerLagEntries", "RaftRpcErrors"];
    wait_for_alerts(server, &alerts).await;
    common::until("the leader has purged what the follower lacks", async || {
        common::has_purged(&cluster, leader).await
    })
    .await;
    cluster.set_isolated(follower, false);

    // An isolated leader keeps appending entries that no follower receives. These alerts fire only
    // if no other node can lead, so a follower is isolated too.
    let leader = common::leader(&cluster).await;
    let isolate = |is_isolated| {
        for node in [leader, leader % NODES + 1] {
            cluster.set_isolated(node, is_isolated);
        }
    };
    isolate(true);
    wait_for_alerts(server, &["RaftCommitsStalled", "RaftLeaderIsolated", "RaftNoLeader"]).await;
    isolate(false);
    let timeline = Timeline::begin();
    for _ in 0..4 {
        kills::kill_leader(&cluster, &timeline).await.expect("another node leads");
    }
    wait_for_alerts(server, &["RaftLeaderFlapping"]).await;
    wait_for_panel_data(server, &bundles, &[]).await;

    cluster.router().delay_proposals(PROPOSAL_DELAY);
    wait_for_alerts(server, &["RaftCommitLatencyHigh"]).await;
    load.stop().await;
    cluster.shutdown().await.expect("the cluster stops");
    monitor.finish(&[]);
    wait_for_absence_alert(server, "RaftDataAbsent").await;
    assert_alerts_fired(server, &bundles, &[]);
}
