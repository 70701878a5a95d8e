//! Checks the HotStuff panels and alerts in Prometheus, against a cluster of four replicas. One
//! replica misbehaves, runs out of space, is isolated and is stopped. Then commits are halted, and
//! the network is slowed down.

use tacho::hotstuff::cluster::Cluster;
use tacho::hotstuff::config::{ClusterConfig, LIGHTEST_REPLICA, REPLICAS, ReplicaId};
use tacho::hotstuff::fault::{CRITICAL_REPLICA, Fault};
use tacho::load::Load;
use tachometer::catalogue::hotstuff2::HotStuffMetrics;

use crate::common::start_served_monitor;
use crate::prometheus::server::Prometheus;
use crate::prometheus::{
    Exceptions, assert_alerts_fired, until, wait_for_absence_alert, wait_for_alerts,
    wait_for_panel_data,
};

/// The scrape interval, which is also the timeout. It is long because scraping four replicas is
/// slow on a busy machine, and a scrape timeout marks all series stale.
const INTERVAL: &str = "2s";

/// Panels that cannot have data in this cluster.
const SILENT_PANELS: Exceptions = &[
    ("hotstuff_bandwidth_utilization_ratio", "an in-memory network has no bandwidth limit"),
    ("hotstuff_storage_efficiency", "the cluster does not count cache requests"),
];

/// Alerts that none of the faults can trigger.
const SILENT_ALERTS: Exceptions = &[
    ("HotStuffBandwidthFull", "an in-memory network has no bandwidth limit"),
    (
        "HotStuffSafetyViolation",
        "needs more than a third of the votes, and only one of the four replicas is Byzantine",
    ),
    ("HotStuffCommitsStalled", "is for nodes without a Validator"),
    ("HotStuffOwnVotesMissing", "is for nodes without a Validator"),
    ("HotStuffProposalsMissing", "is for nodes without a Validator"),
    ("HotStuffVotesMissing", "is for nodes without a Validator"),
    ("HotStuffStorageErrors", "the in-memory store does not fail"),
];

async fn set_fault(cluster: &Cluster, fault: Fault, is_on: bool) {
    fault.set(cluster, is_on).await.expect("the cluster runs");
}

/// Waits until `replica` passes the current highest block. Starting a fault before the previous one
/// is over would break the quorum.
async fn wait_until_caught_up(cluster: &Cluster, replica: ReplicaId) {
    let highest = (1..=REPLICAS).map(|id| height(cluster, id)).max().flatten();
    until("the replica has caught up", async || {
        let current = height(cluster, replica);
        if current > highest { Ok(()) } else { Err(format!("{current:?} of {highest:?}")) }
    })
    .await;
}

fn height(cluster: &Cluster, replica: ReplicaId) -> Option<u64> {
    cluster.progress(replica).expect("the store can be read").committed_height
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Prometheus"]
async fn every_panel_has_data_and_every_alert_fires() {
    let (monitor, address) = start_served_monitor(|| Ok(Vec::new()));
    let config = ClusterConfig { metrics: Some(monitor.registry().clone()) };
    let cluster = Cluster::start(config).await.expect("the cluster starts");
    let load = Load::start(&cluster, 8);
    let prometheus = Prometheus::start("hotstuff", INTERVAL, address);
    let (server, bundles) = (prometheus.address, HotStuffMetrics::declarations());

    set_fault(&cluster, Fault::FillStorage, true).await;
    set_fault(&cluster, Fault::Byzantine, true).await;
    wait_for_alerts(server, &["HotStuffByzantineBehavior", "HotStuffTransactionsRefused"]).await;
    set_fault(&cluster, Fault::Byzantine, false).await;
    set_fault(&cluster, Fault::Isolate, true).await;
    wait_for_alerts(server, &["HotStuffPartitioned", "HotStuffMessageLoss", "HotStuffStorageFull"])
        .await;
    set_fault(&cluster, Fault::Isolate, false).await;
    set_fault(&cluster, Fault::FillStorage, false).await;
    wait_until_caught_up(&cluster, LIGHTEST_REPLICA).await;

    // Trigger `HotStuffPeerDisconnects`: each stop closes three connections.
    // `LIGHTEST_REPLICA` has the least voting power, so the cluster keeps committing.
    for _ in 0..2 {
        cluster.stop(LIGHTEST_REPLICA).await.expect("the replica stops");
        cluster.restart(LIGHTEST_REPLICA).await.expect("the replica starts");
        wait_until_caught_up(&cluster, LIGHTEST_REPLICA).await;
    }
    set_fault(&cluster, Fault::HaltCommits, true).await;
    wait_for_alerts(
        server,
        &[
            "HotStuffPeerDisconnects",
            "HotStuffBlockTimeHigh",
            "HotStuffChainHalted",
            "HotStuffOwnValidatorFailing",
            "HotStuffValidatorAbsent",
            "HotStuffViewsWasted",
            "HotStuffViewChangesFrequent",
            "HotStuffLivenessTimeouts",
        ],
    )
    .await;
    set_fault(&cluster, Fault::HaltCommits, false).await;
    // `HaltCommits` dropped the messages from `CRITICAL_REPLICA`, which every commit needs.
    wait_until_caught_up(&cluster, CRITICAL_REPLICA).await;
    set_fault(&cluster, Fault::SlowNetwork, true).await;
    wait_for_alerts(server, &["HotStuffPeerLatencyHigh"]).await;
    set_fault(&cluster, Fault::SlowNetwork, false).await;
    wait_for_panel_data(server, &bundles, SILENT_PANELS).await;
    load.stop().await;
    cluster.check().await.expect("all replicas run");
    cluster.shutdown().await.expect("the cluster stops");

    monitor.finish(&[]);
    wait_for_absence_alert(server, "HotStuffDataAbsent").await;
    assert_alerts_fired(server, &bundles, SILENT_ALERTS);
}
