//! The operations that inject faults into nodes, whether the nodes run one Raft group or many. A
//! node runs one replica of each group.

use super::cluster::Cluster;
use super::config::NODES;
use super::probe::SnapshotTrigger;
use super::stalls::Stall;
use super::types::NodeId;

/// Three nodes into which faults can be injected.
pub trait Nodes: Send + Sync + 'static {
    /// Waits until the first group has a running leader, and returns the leader's ID.
    fn elected_leader(&self) -> impl Future<Output = anyhow::Result<NodeId>> + Send;

    /// Shuts down a node's replica in every group.
    fn kill(&self, node: NodeId) -> impl Future<Output = anyhow::Result<()>> + Send;

    /// Starts a node's replica in every group from its stored state.
    fn restart(&self, node: NodeId) -> impl Future<Output = anyhow::Result<()>> + Send;

    /// Disconnects a node from its peers, or reconnects it.
    fn isolate(&self, node: NodeId, is_isolated: bool) -> impl Future<Output = ()> + Send;

    /// Makes the leader of the first group stall once. Returns the group's name and the leader's
    /// ID, or `None` if the group has no running leader.
    fn stall_leader(&self, stall: Stall) -> Option<(String, NodeId)>;

    /// Requests a Raft snapshot on every running replica.
    fn take_snapshots(&self) -> impl Future<Output = ()> + Send;
}

impl Nodes for Cluster {
    async fn elected_leader(&self) -> anyhow::Result<NodeId> {
        self.wait_for_leader(self.config().leader_wait_timeout()).await
    }

    async fn kill(&self, node: NodeId) -> anyhow::Result<()> {
        Cluster::kill(self, node).await
    }

    async fn restart(&self, node: NodeId) -> anyhow::Result<()> {
        Cluster::restart(self, node).await
    }

    async fn isolate(&self, node: NodeId, is_isolated: bool) {
        self.set_isolated(node, is_isolated);
    }

    fn stall_leader(&self, stall: Stall) -> Option<(String, NodeId)> {
        let leader = self.router().leader_endpoint()?;
        leader.next_stall.set(stall);
        Some((self.config().group_name(), leader.node))
    }

    async fn take_snapshots(&self) {
        for node in 1..=NODES {
            // A stopped node skips this snapshot.
            let _ = self.take_snapshot(node, SnapshotTrigger::Time).await;
        }
    }
}
