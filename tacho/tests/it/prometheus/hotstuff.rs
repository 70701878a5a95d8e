//! Four HotStuff replicas on a slow network, one of which misbehaves, runs out of space, is
//! isolated and is stopped.

use tacho::hotstuff::cluster::Cluster;
use tacho::hotstuff::config::{ClusterConfig, LIGHTEST, REPLICAS, ReplicaId};
use tacho::hotstuff::fault::{CRITICAL, Fault};
use tacho::load::Load;
use tachometer::catalogue::hotstuff2::HotStuffMetrics;

use crate::common::served;
use crate::prometheus::server::Prometheus;
use crate::prometheus::{
    Silent, absence_fires, all_but_silent_fired, fire, panels_return_data, until,
};

/// Scraping four replicas is slow on a busy machine, and a scrape timeout marks all series stale.
const INTERVAL: &str = "2s";

/// Panels that cannot have data in this cluster.
const SILENT_PANELS: Silent =
    &[("hotstuff_bandwidth_utilization_ratio", "an in-memory network has no bandwidth limit")];

/// Alerts that no fault makes fire.
const SILENT_ALERTS: Silent = &[
    ("HotStuffBandwidthFull", "an in-memory network has no bandwidth limit"),
    (
        "HotStuffSafetyViolation",
        "it would take more than a third of the votes; one replica of the four lies",
    ),
    ("HotStuffStorageErrors", "the store is memory, and does not fail"),
];

async fn set(cluster: &Cluster, fault: Fault, is_on: bool) {
    fault.set(cluster, is_on).await.expect("the cluster runs");
}

/// Waits until `replica` passes the current highest block. Starting a fault before the previous one
/// is over would break the quorum.
async fn caught_up(cluster: &Cluster, replica: ReplicaId) {
    let most = (1..=REPLICAS).map(|id| height(cluster, id)).max().flatten();
    until("it has what it missed", async || {
        let own = height(cluster, replica);
        if own > most { Ok(()) } else { Err(format!("{own:?} of {most:?}")) }
    })
    .await;
}

fn height(cluster: &Cluster, replica: ReplicaId) -> Option<u64> {
    cluster.progress(replica).expect("the store can be read").committed_height
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Prometheus"]
async fn every_panel_has_data_and_every_alert_a_fault() {
    let (monitor, address) = served(|| Ok(Vec::new()));
    let config = ClusterConfig { metrics: Some(monitor.registry().clone()) };
    let cluster = Cluster::start(config).await.expect("the cluster starts");
    let load = Load::start(&cluster, 8);
    let prometheus = Prometheus::of("hotstuff", INTERVAL, address);
    let (server, bundles) = (prometheus.address, HotStuffMetrics::declarations());

    set(&cluster, Fault::FillStorage, true).await;
    set(&cluster, Fault::Byzantine, true).await;
    fire(server, &["HotStuffByzantineBehavior", "HotStuffTransactionsRefused"]).await;
    set(&cluster, Fault::Byzantine, false).await;
    set(&cluster, Fault::Isolate, true).await;
    fire(server, &["HotStuffPartitioned", "HotStuffMessageLoss", "HotStuffStorageFull"]).await;
    set(&cluster, Fault::Isolate, false).await;
    set(&cluster, Fault::FillStorage, false).await;
    caught_up(&cluster, LIGHTEST).await;

    // Each time, it loses three connections.
    for _ in 0..2 {
        cluster.stop(LIGHTEST).await.expect("the replica stops");
        cluster.restart(LIGHTEST).await.expect("the replica starts");
        caught_up(&cluster, LIGHTEST).await;
    }
    set(&cluster, Fault::HaltCommits, true).await;
    fire(
        server,
        &[
            "HotStuffPeerDisconnects",
            "HotStuffBlockTimeHigh",
            "HotStuffViewsWasted",
            "HotStuffViewChangesFrequent",
            "HotStuffLivenessTimeouts",
        ],
    )
    .await;
    set(&cluster, Fault::HaltCommits, false).await;
    caught_up(&cluster, CRITICAL).await;
    set(&cluster, Fault::SlowNetwork, true).await;
    fire(server, &["HotStuffPeerLatencyHigh"]).await;
    set(&cluster, Fault::SlowNetwork, false).await;
    panels_return_data(server, &bundles, SILENT_PANELS).await;
    load.stop().await;
    cluster.check().await.expect("all replicas run");
    cluster.shutdown().await.expect("the cluster stops");

    monitor.finish(&[]);
    absence_fires(server, "HotStuffDataAbsent").await;
    all_but_silent_fired(server, &bundles, SILENT_ALERTS);
}
