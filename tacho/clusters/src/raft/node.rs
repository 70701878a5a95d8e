//! One running node: openraft with its log, state machine, network and the tasks that batch
//! proposals.
//!
//! With metrics, tachometer's openraft adapter wraps the log, state machine and network.

use std::fmt;
use std::io;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;

use anyhow::Context;
use parking_lot::Mutex;
use tokio::task::{JoinHandle, JoinSet};

use super::boundary::{application, hook};
use super::compaction::limit_log_size;
use super::config::ClusterConfig;
use super::log::{Entries, LogHandle, OpenLog, RecoveryError};
use super::network::Network;
use super::probe::{NodeProbe, SnapshotTrigger};
use super::proposals::start_batchers;
use super::router::{Endpoint, Router};
use super::snapshots::Snapshots;
use super::stalls::NextStall;
use super::state_machine::{StateHandle, StateMachine};
use super::types::{NodeId, Raft, RaftMetrics};

/// The state of a node that survives a restart.
#[derive(Clone, Debug)]
pub enum Storage {
    Memory { entries: Arc<Mutex<Entries>>, snapshots: Arc<Snapshots> },
    Disk { folder: PathBuf },
}

impl Storage {
    pub fn in_memory() -> Self {
        Self::Memory { entries: Arc::default(), snapshots: Arc::default() }
    }

    /// Loads the stored state. Blocks on disk I/O.
    fn open(self) -> Result<(OpenLog, Arc<Snapshots>), RecoveryError> {
        match self {
            Self::Memory { entries, snapshots } => Ok((OpenLog::in_memory(entries), snapshots)),
            Self::Disk { folder } => {
                let snapshots = Arc::new(Snapshots::on_disk(&folder)?);
                Ok((OpenLog::on_disk(&folder)?, snapshots))
            }
        }
    }
}

/// A running node.
pub struct Node {
    id: NodeId,
    raft: Raft,
    router: Arc<Router>,
    log: LogHandle,
    state: StateHandle,
    /// The tasks that batch proposals.
    batchers: JoinSet<()>,
    /// The task that requests a snapshot when the log grows too large.
    compaction: JoinHandle<()>,
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node").field("id", &self.id).finish_non_exhaustive()
    }
}

impl Node {
    /// Starts node `id` from `storage`, and connects it to the router.
    ///
    /// The future is boxed so that the node's code is compiled in this crate. An unboxed future is
    /// compiled where it is awaited, which may be a less optimized crate.
    pub fn start(
        id: NodeId,
        config: Arc<ClusterConfig>,
        storage: Storage,
        router: Arc<Router>,
        probe: NodeProbe,
    ) -> Pin<Box<dyn Future<Output = anyhow::Result<Self>> + Send>> {
        Box::pin(async move {
            let open = tokio::task::spawn_blocking(move || storage.open()).await?;
            let (log, snapshots) = open.with_context(|| format!("node {id} cannot start"))?;
            let hooks = &probe.hooks;
            let next_stall = NextStall::default();
            let log =
                log.attach(router.clone(), hooks.append_timer()).with_stalls(next_stall.clone());
            let machine = StateMachine::restore(snapshots)?.with_stalls(next_stall.clone());
            let log_handle = log.handle();
            let state = machine.handle();
            let network = Network { node: id, router: router.clone() };
            let settings = config.to_openraft()?;

            // `application` and `hook` only mark, for the profiler, where the adapter's code begins
            // and ends.
            let network = application(network);
            let log = application(log);
            let machine = application(machine);
            let raft = if hooks.metrics().is_some() {
                let log = hooks.log(log);
                let (network, machine) = (hooks.network(network), hooks.state_machine(machine));
                openraft::Raft::new(id, settings, hook(network), hook(log), hook(machine)).await?
            } else {
                // The call looks the same as above, but its arguments lack the adapter's wrappers
                // and so have other types. openraft's generic core is thus compiled a second time,
                // and the run without metrics in `--compare` does not pay for the wrappers.
                openraft::Raft::new(id, settings, hook(network), hook(log), hook(machine)).await?
            };
            // Let the adapter track openraft's own metrics of this node.
            let raft = hooks.follow(raft);

            let (proposals, batchers) = start_batchers(&raft, &router, &probe);
            let compaction = tokio::spawn(limit_log_size(config, raft.clone(), log_handle.clone()));
            router.connect(Endpoint { node: id, raft: raft.clone(), proposals, probe, next_stall });
            Ok(Self { id, raft, router, log: log_handle, state, batchers, compaction })
        })
    }

    /// Disconnects the node, and stops all its tasks and threads.
    pub async fn stop(mut self) -> io::Result<()> {
        self.router.disconnect(self.id);
        self.raft.shutdown().await.map_err(io::Error::other)?;
        self.batchers.shutdown().await;
        self.compaction.abort();
        // The task was either aborted, or its panic has already been reported.
        let _ = self.compaction.await;
        let log = self.log;
        tokio::task::spawn_blocking(move || log.close()).await.map_err(io::Error::other)
    }

    pub fn state(&self) -> &StateHandle {
        &self.state
    }

    pub fn metrics(&self) -> RaftMetrics {
        self.raft.metrics().borrow().clone()
    }

    /// Requests a Raft snapshot.
    pub async fn take_snapshot(&self, trigger: SnapshotTrigger) -> anyhow::Result<()> {
        Ok(self.raft.take_snapshot(trigger).await?)
    }
}
