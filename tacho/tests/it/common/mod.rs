//! Helpers shared by the integration tests. The functions here drive a Raft cluster in the test's
//! own process.

pub mod broker;
pub mod command;
pub mod process;
pub mod running;
pub mod scrape;

use std::net::SocketAddr;
use std::time::Duration;

use tacho::listen::Listen;
use tacho::load::Load;
use tacho::monitor::Monitor;
use tacho::raft::cluster::Cluster;
use tacho::raft::config::{ClusterConfig, LogKind, NODES};
use tacho::raft::probe::SnapshotTrigger;
use tacho::raft::state_machine::State;
use tacho::raft::types::NodeId;
use tacho::settings::RuleLoader;
use tachometer::config::{Config, Span};

/// The timeout for waiting on a condition.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Starts a cluster.
pub async fn cluster(log: LogKind) -> Cluster {
    cluster_with(ClusterConfig::new(log)).await
}

pub async fn cluster_with(config: ClusterConfig) -> Cluster {
    Cluster::start(config).await.expect("the cluster starts")
}

/// Waits for a leader. On a busy machine an election can begin at any time.
pub async fn leader(cluster: &Cluster) -> NodeId {
    cluster.wait_for_leader(TIMEOUT).await.expect("there is a leader")
}

/// Waits until `condition` is true.
pub async fn until(what: &str, mut condition: impl AsyncFnMut() -> bool) {
    let met = tokio::time::timeout(TIMEOUT, async {
        while !condition().await {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    });
    met.await.unwrap_or_else(|_| panic!("timed out waiting until {what}"));
}

/// Starts a monitor and returns it with the address of its listener.
///
/// A snapshot waits up to `cut_timeout` for updates in progress. If it gives up, its series may
/// contradict each other. This monitor has a long timeout, so that every snapshot is complete.
pub fn start_served_monitor(rules: RuleLoader) -> (Monitor, SocketAddr) {
    let mut config = Config::default();
    // On a busy machine, a thread may be preempted within an update for longer than the default.
    config.engine.cut_timeout = Span(TIMEOUT);
    let listen = Listen::At("127.0.0.1:0".to_owned());
    let monitor = Monitor::start_configured(&config, Some(listen), None, rules)
        .expect("the listener is running");
    let address = monitor.address().expect("there is a listener");
    (monitor, address)
}

/// The result of [`leave_behind`]: `follower` needs a Raft snapshot from `leader` to catch up, and
/// `load` is still running.
pub struct LeftBehind {
    pub leader: NodeId,
    pub follower: NodeId,
    pub load: Load,
}

/// Takes a Raft snapshot, and isolates a follower until the leader has purged entries that the
/// follower lacks. Calls `on_poll` repeatedly while waiting for the purge.
pub async fn leave_behind(
    cluster: &Cluster,
    clients: usize,
    mut on_poll: impl FnMut(),
) -> LeftBehind {
    let leader = leader(cluster).await;
    let follower = leader % NODES + 1;
    cluster.take_snapshot(leader, SnapshotTrigger::Manual).await.expect("the node runs");
    cluster.set_isolated(follower, true);
    let load = Load::start(cluster, clients);
    until("the leader has purged what the follower lacks", async || {
        on_poll();
        has_purged(cluster, leader).await
    })
    .await;
    cluster.set_isolated(follower, false);
    LeftBehind { leader, follower, load }
}

/// Returns whether a node has purged more than 100 log entries.
pub async fn has_purged(cluster: &Cluster, node: NodeId) -> bool {
    let node_metrics = cluster.metrics(node).await;
    node_metrics
        .and_then(|node_metrics| node_metrics.purged)
        .is_some_and(|purged| purged.index > 100)
}

/// Waits until all nodes have applied the same log, and returns the state that they agree on.
pub async fn agreed_state(cluster: &Cluster) -> State {
    let mut agreed = None;
    until("all nodes agree", async || {
        let mut states = Vec::new();
        for id in 1..=NODES {
            states.extend(cluster.state(id).await);
        }
        let is_agreed =
            states.len() == NODES as usize && states.windows(2).all(|pair| pair[0] == pair[1]);
        if is_agreed {
            agreed = states.pop();
        }
        is_agreed
    })
    .await;
    agreed.expect("the wait has ended")
}
