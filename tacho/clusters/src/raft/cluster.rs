//! One Raft group of three nodes, which can be stopped, restarted, isolated and inspected.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use tempfile::TempDir;
use tokio::sync::Mutex;

use super::client::Client;
use super::config::{ClusterConfig, LogKind, NODES};
use super::node::{Node, Storage};
use super::probe::{NodeProbe, SnapshotTrigger};
use super::router::Router;
use super::state_machine::State;
use super::types::{NodeId, RaftMetrics};

/// The polling interval while waiting for a leader.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The parts of a node that survive restarts, and the node itself while it runs.
#[derive(Debug)]
struct Slot {
    storage: Storage,
    /// Records the node's metrics.
    probe: NodeProbe,
    node: Option<Node>,
}

/// A running cluster.
#[derive(Debug)]
pub struct Cluster {
    config: Arc<ClusterConfig>,
    router: Arc<Router>,
    slots: Mutex<BTreeMap<NodeId, Slot>>,
    /// Contains each node's directory. `None` if the logs are in memory.
    folder: Option<TempDir>,
}

/// The cluster's state for the status line.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterStatus {
    pub leader: Option<NodeId>,
    pub term: u64,
    /// Each follower's lag in entries, or `None` if it is stopped.
    pub followers: Vec<(NodeId, Option<u64>)>,
}

impl Cluster {
    /// Starts all nodes, initializes the membership and waits for the first leader.
    pub async fn start(config: ClusterConfig) -> anyhow::Result<Self> {
        Self::start_beside(config, None).await
    }

    /// Starts one of several groups. `first_group` is the router of the group whose leader
    /// determines the slow follower, or `None` for that group itself.
    pub(super) async fn start_beside(
        config: ClusterConfig,
        first_group: Option<Arc<Router>>,
    ) -> anyhow::Result<Self> {
        let folder = match config.log {
            LogKind::Disk => Some(temporary_folder(config.parent_folder.as_deref())?),
            LogKind::Memory => None,
        };

        let mut slots = BTreeMap::new();
        for id in 1..=NODES {
            let storage = match &folder {
                Some(folder) => Storage::Disk { folder: node_folder(folder.path(), id) },
                None => Storage::in_memory(),
            };
            let probe = NodeProbe::configured(&config, id);
            let probe = probe.context("the nodes' metrics cannot be registered")?;
            let probe = if config.reports_requests { probe.with_requests() } else { probe };
            slots.insert(id, Slot { storage, probe, node: None });
        }

        let router = Router::new(NODES).with_follower_delay(config.follower_delay);
        let router = Arc::new(router.with_first_group(first_group));
        let cluster = Self { config: Arc::new(config), router, slots: Mutex::new(slots), folder };
        if let Err(error) = cluster.initialize().await {
            // Report the initialization error, even if the shutdown fails too.
            let _ = cluster.shutdown().await;
            return Err(error);
        }
        Ok(cluster)
    }

    async fn initialize(&self) -> anyhow::Result<()> {
        for id in 1..=NODES {
            self.restart(id).await?;
        }
        let members: BTreeMap<NodeId, ()> = (1..=NODES).map(|id| (id, ())).collect();
        // The node that initializes the group becomes its first leader. Choosing it by group number
        // spreads the leaders of many groups over the nodes.
        let first = self.router.endpoint(self.config.group % NODES + 1);
        let first = first.context("the first node has stopped")?;
        first.raft.initialize(members).await.context("the cluster cannot be formed")?;
        self.wait_for_leader(self.config.leader_wait_timeout()).await?;
        Ok(())
    }

    pub fn config(&self) -> &ClusterConfig {
        &self.config
    }

    /// Returns the router that connects nodes and clients.
    pub fn router(&self) -> Arc<Router> {
        self.router.clone()
    }

    pub fn client(&self) -> Client {
        let sample_every = self.config.metrics.as_ref().map(|_| self.config.sample_every);
        let client = Client::new(self.router.clone(), sample_every);
        match self.config.sampled_timing {
            Some(one_in) => client.sample_with_leader(one_in),
            None => client,
        }
    }

    /// Pauses or resumes recording metrics for entries and RPCs. tachometer's threads keep running.
    pub fn pause_recording(&self, is_paused: bool) {
        for endpoint in (1..=NODES).filter_map(|id| self.router.endpoint(id)) {
            endpoint.probe.hooks.pause(is_paused);
        }
    }

    /// Returns the leader, if it is running.
    pub fn leader(&self) -> Option<NodeId> {
        self.router.leader_endpoint().map(|leader| leader.node)
    }

    /// Waits until a running node is the leader.
    pub async fn wait_for_leader(&self, timeout: Duration) -> anyhow::Result<NodeId> {
        let election = tokio::time::timeout(timeout, async {
            loop {
                if let Some(leader) = self.leader() {
                    return leader;
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        });
        election.await.with_context(|| format!("no leader was elected within {timeout:?}"))
    }

    /// Disconnects node `id` and then shuts it down.
    pub async fn kill(&self, id: NodeId) -> anyhow::Result<()> {
        let node = self.slots.lock().await.get_mut(&id).and_then(|slot| slot.node.take());
        let node = node.with_context(|| format!("node {id} is not running"))?;
        node.stop().await.with_context(|| format!("node {id} did not stop cleanly"))
    }

    /// Starts node `id` from its stored state.
    pub async fn restart(&self, id: NodeId) -> anyhow::Result<()> {
        let mut slots = self.slots.lock().await;
        let slot = slots.get_mut(&id).with_context(|| format!("there is no node {id}"))?;
        if slot.node.is_some() {
            bail!("node {id} is already running");
        }
        let (config, storage) = (self.config.clone(), slot.storage.clone());
        let router = self.router.clone();
        slot.node = Some(Node::start(id, config, storage, router, slot.probe.clone()).await?);
        Ok(())
    }

    /// Disconnects node `id` from its peers, or reconnects it.
    pub fn set_isolated(&self, id: NodeId, is_isolated: bool) {
        self.router.set_isolated(id, is_isolated);
    }

    /// Requests a Raft snapshot on node `id`.
    pub async fn take_snapshot(&self, id: NodeId, trigger: SnapshotTrigger) -> anyhow::Result<()> {
        let slots = self.slots.lock().await;
        let node = slots.get(&id).and_then(|slot| slot.node.as_ref());
        node.with_context(|| format!("node {id} is not running"))?.take_snapshot(trigger).await
    }

    /// Returns a copy of a node's state, or `None` if it is stopped.
    pub async fn state(&self, id: NodeId) -> Option<State> {
        let slots = self.slots.lock().await;
        Some(slots.get(&id)?.node.as_ref()?.state().with(State::clone))
    }

    /// Returns openraft's metrics of a node, or `None` if it is stopped.
    pub async fn metrics(&self, id: NodeId) -> Option<RaftMetrics> {
        Some(self.slots.lock().await.get(&id)?.node.as_ref()?.metrics())
    }

    /// Returns a node's probe, even if the node is stopped.
    pub async fn probe(&self, id: NodeId) -> Option<NodeProbe> {
        self.slots.lock().await.get(&id).map(|slot| slot.probe.clone())
    }

    /// Returns the directory of a node's log and snapshot, if they are on disk.
    pub fn node_folder(&self, id: NodeId) -> Option<PathBuf> {
        self.folder.as_ref().map(|folder| node_folder(folder.path(), id))
    }

    /// Returns the cluster's state for the status line.
    pub async fn status(&self) -> ClusterStatus {
        let (term, leader) = self.router.leader().unwrap_or_default();
        let slots = self.slots.lock().await;
        let leader_metrics =
            slots.get(&leader).and_then(|slot| slot.node.as_ref()).map(Node::metrics);
        let last_index =
            leader_metrics.as_ref().and_then(|metrics| metrics.last_log_index).unwrap_or(0);
        let replication = leader_metrics.as_ref().and_then(|metrics| metrics.replication.as_ref());
        let lag = |id: &NodeId| {
            let matched = replication?.get(id)?.map_or(0, |matched| matched.index);
            Some(last_index.saturating_sub(matched))
        };
        let mut followers = Vec::new();
        for (id, slot) in slots.iter().filter(|(id, _)| **id != leader) {
            followers.push((*id, if slot.node.is_some() { lag(id) } else { None }));
        }
        ClusterStatus { leader: leader_metrics.map(|_| leader), term, followers }
    }

    /// Returns an error if a node has stopped unexpectedly.
    pub async fn check(&self) -> anyhow::Result<()> {
        for (id, slot) in self.slots.lock().await.iter() {
            let Some(node) = &slot.node else { continue };
            if let Err(error) = node.metrics().running_state {
                bail!("node {id} has stopped: {error}");
            }
        }
        Ok(())
    }

    /// Like [`shutdown`](Self::shutdown), but also unregisters the group's series.
    pub async fn remove(mut self) -> anyhow::Result<()> {
        // The nodes stop one after another, and a snapshot in between would show some as down.
        for slot in self.slots.get_mut().values() {
            slot.probe.unregister();
        }
        self.shutdown().await
    }

    /// Stops all nodes and deletes their data, even if a node fails to stop.
    pub async fn shutdown(self) -> anyhow::Result<()> {
        let mut result = Ok(());
        for (id, slot) in self.slots.into_inner() {
            if let Some(node) = slot.node {
                let stop_result = node.stop().await;
                result = result.and(stop_result.with_context(|| format!("node {id} did not stop")));
            }
        }
        if let Some(folder) = self.folder {
            let path = folder.path().to_path_buf();
            folder.close().with_context(|| format!("{} cannot be removed", path.display()))?;
        }
        result
    }
}

fn node_folder(folder: &Path, id: NodeId) -> PathBuf {
    folder.join(format!("node-{id}"))
}

fn temporary_folder(parent: Option<&Path>) -> anyhow::Result<TempDir> {
    let parent = parent.map_or_else(std::env::temp_dir, Path::to_path_buf);
    tempfile::Builder::new().prefix("tacho-raft-").tempdir_in(&parent).with_context(|| {
        let parent = parent.display();
        format!("cannot create a directory in {parent}; choose another one with --folder")
    })
}
