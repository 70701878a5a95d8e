//! A cluster of four replicas, which can be stopped, restarted and inspected.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use hotstuff_rs::replica::Replica;
use tokio::sync::Mutex;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::MissedTickBehavior;

use super::client::Client;
use super::config::{ClusterConfig, Members, REPLICAS, ReplicaId};
use super::links::PING_INTERVAL;
use super::mempool::Confirmations;
use super::network::Switch;
use super::probe::Probe;
use super::replica::{Progress, ReplicaState, run_blocking};
use super::store::Store;
use crate::profiler::profile_as_hook;

/// The timeout for the first commit.
const START_TIMEOUT: Duration = Duration::from_secs(20);

/// The interval at which gauges are updated.
const GAUGE_INTERVAL: Duration = Duration::from_millis(100);

/// The polling interval while waiting for the first commit.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The threads of a replica, or `None` while it is stopped.
type Threads = Option<Replica<Store>>;

/// A running cluster.
pub struct Cluster {
    /// The network that connects the replicas.
    switch: Arc<Switch>,
    /// The state of each replica, indexed by its ID minus one. The state persists while the replica
    /// is stopped.
    replicas: Arc<[ReplicaState]>,
    /// Indexed like `replicas`.
    threads: Mutex<Vec<Threads>>,
    /// Notifies clients when their transactions are confirmed.
    confirmations: Arc<Confirmations>,
    gauge_task: Option<JoinHandle<()>>,
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cluster").field("slots", &self.replicas).finish_non_exhaustive()
    }
}

/// The cluster's state for the status line.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterStatus {
    /// The highest view (round of the HotStuff protocol) that any replica has entered.
    pub view: u64,
    /// The highest number of blocks that any replica has committed.
    pub blocks: u64,
    /// Each replica's lag in blocks, or `None` if it is stopped.
    pub lags: Vec<(ReplicaId, Option<u64>)>,
}

impl Cluster {
    /// Starts all replicas, and waits until each has committed a block.
    pub async fn start(config: ClusterConfig) -> anyhow::Result<Self> {
        let probe = |id| match &config.metrics {
            Some(registry) => Probe::register(registry, id),
            None => Ok(Probe::default()),
        };
        let probes: Result<Vec<Probe>, _> = (1..=REPLICAS).map(probe).collect();
        let probes = probes.context("the replicas' metrics cannot be registered")?;
        let switch = Switch::new(Members::new(), &probes);
        let confirmations = Arc::<Confirmations>::default();
        let replica =
            |(id, probe)| ReplicaState::new(id, switch.clone(), confirmations.clone(), probe);
        let replicas: Arc<[ReplicaState]> = (1..).zip(probes).map(replica).collect();
        let threads = Mutex::new((0..REPLICAS).map(|_| None).collect());
        let gauge_task = config
            .metrics
            .is_some()
            .then(|| tokio::spawn(sample(replicas.clone(), switch.clone())));
        let cluster = Self { switch, replicas, threads, confirmations, gauge_task };
        if let Err(error) = cluster.initialize().await {
            // Report the initialization error, even if the shutdown fails too.
            let _ = cluster.shutdown().await;
            return Err(error);
        }
        Ok(cluster)
    }

    async fn initialize(&self) -> anyhow::Result<()> {
        for id in 1..=REPLICAS {
            self.restart(id).await?;
        }
        let has_committed = |replica: &ReplicaState| {
            replica.progress().is_ok_and(|progress| progress.committed_height.is_some())
        };
        let first_commit = tokio::time::timeout(START_TIMEOUT, async {
            while !self.replicas.iter().all(has_committed) {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        });
        first_commit
            .await
            .with_context(|| format!("timed out after {START_TIMEOUT:?}"))
            .context("no block was committed by all replicas")
    }

    /// Returns a replica's state, even if it is stopped.
    pub fn replica(&self, id: ReplicaId) -> anyhow::Result<&ReplicaState> {
        let position = usize::try_from(id).ok().and_then(|id| id.checked_sub(1));
        let replica = position.and_then(|position| self.replicas.get(position));
        replica.with_context(|| format!("there is no replica {id}"))
    }

    pub fn client(&self) -> Client {
        Client::new(self.replicas.clone(), self.switch.clone(), self.confirmations.clone())
    }

    /// Returns the network that connects the replicas.
    pub fn switch(&self) -> &Arc<Switch> {
        &self.switch
    }

    /// Pauses or resumes recording. tachometer's threads keep running.
    pub fn pause_recording(&self, is_paused: bool) {
        for replica in self.replicas.iter() {
            replica.probe().set_paused(is_paused);
        }
    }

    /// Disconnects replica `id` and then stops it.
    pub async fn stop(&self, id: ReplicaId) -> anyhow::Result<()> {
        self.replica(id)?;
        let mut threads = self.threads.lock().await;
        let replica = threads[id as usize - 1].take();
        let replica = replica.with_context(|| format!("replica {id} is not running"))?;
        self.switch.disconnect(id);
        let replicas = self.replicas.clone();
        run_blocking(move || replicas[id as usize - 1].stop(replica)).await??;
        Ok(self.replica(id)?.probe().set_running(false)?)
    }

    /// Starts replica `id` from its stored state.
    pub async fn restart(&self, id: ReplicaId) -> anyhow::Result<()> {
        self.replica(id)?;
        let mut threads = self.threads.lock().await;
        let replica = &mut threads[id as usize - 1];
        if replica.is_some() {
            bail!("replica {id} is already running");
        }
        self.replica(id)?.probe().set_running(true)?;
        let replicas = self.replicas.clone();
        *replica = Some(run_blocking(move || replicas[id as usize - 1].start()).await?);
        Ok(())
    }

    /// Returns a replica's progress, even if it is stopped.
    pub fn progress(&self, id: ReplicaId) -> anyhow::Result<Progress> {
        self.replica(id)?.progress()
    }

    /// Returns the cluster's state for the status line.
    pub fn status(&self) -> ClusterStatus {
        let running: Vec<ReplicaId> = self.switch.running().collect();
        let progress: Vec<Progress> =
            self.replicas.iter().map(|replica| replica.progress().unwrap_or_default()).collect();
        let block_count =
            |progress: &Progress| progress.committed_height.map_or(0, |height| height + 1);
        let view = progress.iter().map(|progress| progress.view).max().unwrap_or(0);
        let blocks = progress.iter().map(block_count).max().unwrap_or(0);
        let mut lags = Vec::new();
        for (id, progress) in (1..).zip(&progress) {
            let lag = blocks - block_count(progress);
            lags.push((id, running.contains(&id).then_some(lag)));
        }
        ClusterStatus { view, blocks, lags }
    }

    /// Returns an error if a replica has stopped unexpectedly.
    pub async fn check(&self) -> anyhow::Result<()> {
        let threads = self.threads.lock().await;
        for (id, replica) in (1..).zip(threads.iter()) {
            if replica.is_some() && !self.replica(id)?.is_running() {
                bail!("replica {id} has stopped unexpectedly");
            }
        }
        Ok(())
    }

    /// Stops all replicas.
    pub async fn shutdown(self) -> anyhow::Result<()> {
        // A replica checks whether it should stop only when it receives a message or its view times
        // out. To avoid waiting for timeouts, stop all replicas at once, while they still exchange
        // messages, and disconnect them afterwards.
        let mut stop_tasks = JoinSet::new();
        for (position, running) in self.threads.into_inner().into_iter().enumerate() {
            if let Some(replica) = running {
                let replicas = self.replicas.clone();
                stop_tasks.spawn_blocking(move || replicas[position].stop(replica));
            }
        }
        let result = stop_tasks.join_all().await.into_iter().collect();
        if let Some(task) = self.gauge_task {
            task.abort();
            // Wait for it, so that no ping follows the last update. The error is the cancellation.
            let _ = task.await;
        }
        for id in 1..=REPLICAS {
            self.switch.disconnect(id);
        }
        for replica in self.replicas.iter() {
            replica.update_gauges();
        }
        result
    }
}

/// Periodically updates each replica's gauges, and makes it ping its peers.
async fn sample(replicas: Arc<[ReplicaState]>, switch: Arc<Switch>) {
    let [mut gauges, mut pings] = [GAUGE_INTERVAL, PING_INTERVAL].map(|period| {
        let mut ticks = tokio::time::interval(period);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        ticks
    });
    loop {
        tokio::select! {
            _ = gauges.tick() => replicas.iter().for_each(ReplicaState::update_gauges),
            _ = pings.tick() => {
                profile_as_hook(|| (1..=REPLICAS).for_each(|id| switch.ping_peers(id)));
            }
        }
    }
}
