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
use super::ledger::Agreement;
use super::mempool::Confirmations;
use super::network::Switch;
use super::probe::Probe;
use super::replica::{Progress, Slot, run_blocking};
use super::store::Store;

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
    slots: Arc<[Slot]>,
    /// Indexed like `slots`.
    threads: Mutex<Vec<Threads>>,
    /// Notifies clients when their transactions are confirmed.
    confirmations: Arc<Confirmations>,
    gauge_task: Option<JoinHandle<()>>,
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cluster").field("slots", &self.slots).finish_non_exhaustive()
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
    pub behind: Vec<(ReplicaId, Option<u64>)>,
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
        let switch = Arc::new(Switch::new(Members::new(), &probes));
        let (confirmations, agreement) =
            (Arc::<Confirmations>::default(), Arc::<Agreement>::default());
        let slot = |(id, probe)| {
            Slot::new(id, switch.clone(), confirmations.clone(), agreement.clone(), probe)
        };
        let slots: Arc<[Slot]> = (1..).zip(probes).map(slot).collect();
        let threads = Mutex::new((0..REPLICAS).map(|_| None).collect());
        let gauge_task =
            config.metrics.is_some().then(|| tokio::spawn(update_gauges(slots.clone())));
        let cluster = Self { switch, slots, threads, confirmations, gauge_task };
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
        let has_committed =
            |slot: &Slot| slot.progress().is_ok_and(|progress| progress.committed_height.is_some());
        let first_commit = tokio::time::timeout(START_TIMEOUT, async {
            while !self.slots.iter().all(has_committed) {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        });
        first_commit
            .await
            .with_context(|| format!("timed out after {START_TIMEOUT:?}"))
            .context("no block was committed by all replicas")
    }

    /// Returns a replica's state, even if it is stopped.
    pub fn replica(&self, id: ReplicaId) -> anyhow::Result<&Slot> {
        let position = usize::try_from(id).ok().and_then(|id| id.checked_sub(1));
        let slot = position.and_then(|position| self.slots.get(position));
        slot.with_context(|| format!("there is no replica {id}"))
    }

    pub fn client(&self) -> Client {
        Client::new(self.slots.clone(), self.switch.clone(), self.confirmations.clone())
    }

    /// Returns the network that connects the replicas.
    pub fn switch(&self) -> &Arc<Switch> {
        &self.switch
    }

    /// Pauses or resumes recording. tachometer's threads keep running.
    pub fn pause_recording(&self, is_paused: bool) {
        for slot in self.slots.iter() {
            slot.probe().set_paused(is_paused);
        }
    }

    /// Disconnects replica `id` and then stops it.
    pub async fn stop(&self, id: ReplicaId) -> anyhow::Result<()> {
        self.replica(id)?;
        let mut threads = self.threads.lock().await;
        let replica = threads[id as usize - 1].take();
        let replica = replica.with_context(|| format!("replica {id} is not running"))?;
        self.switch.disconnect(id);
        let slots = self.slots.clone();
        run_blocking(move || slots[id as usize - 1].stop(replica)).await?
    }

    /// Starts replica `id` from its stored state.
    pub async fn restart(&self, id: ReplicaId) -> anyhow::Result<()> {
        self.replica(id)?;
        let mut threads = self.threads.lock().await;
        let replica = &mut threads[id as usize - 1];
        if replica.is_some() {
            bail!("replica {id} is already running");
        }
        let slots = self.slots.clone();
        *replica = Some(run_blocking(move || slots[id as usize - 1].start()).await?);
        Ok(())
    }

    /// Returns a replica's progress, even if it is stopped.
    pub fn progress(&self, id: ReplicaId) -> anyhow::Result<Progress> {
        self.replica(id)?.progress()
    }

    /// Returns the cluster's state for the status line.
    pub fn status(&self) -> ClusterStatus {
        let running: Vec<ReplicaId> = self.switch.running().collect();
        let replicas: Vec<(ReplicaId, Progress)> =
            (1..).zip(self.slots.iter().map(|slot| slot.progress().unwrap_or_default())).collect();
        let blocks = |progress: &Progress| progress.committed_height.map_or(0, |height| height + 1);
        let highest = replicas.iter().map(|(_, progress)| blocks(progress)).max().unwrap_or(0);
        let behind = |(id, progress): &(ReplicaId, Progress)| {
            (*id, running.contains(id).then(|| highest - blocks(progress)))
        };
        ClusterStatus {
            view: replicas.iter().map(|(_, progress)| progress.view).max().unwrap_or(0),
            blocks: highest,
            behind: replicas.iter().map(behind).collect(),
        }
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
        let mut stopping = JoinSet::new();
        for (position, running) in self.threads.into_inner().into_iter().enumerate() {
            if let Some(replica) = running {
                let slots = self.slots.clone();
                stopping.spawn_blocking(move || slots[position].stop(replica));
            }
        }
        let result = stopping.join_all().await.into_iter().collect();
        for id in 1..=REPLICAS {
            self.switch.disconnect(id);
        }
        if let Some(task) = &self.gauge_task {
            task.abort();
        }
        for slot in self.slots.iter() {
            slot.update_gauges();
        }
        result
    }
}

async fn update_gauges(slots: Arc<[Slot]>) {
    let mut ticks = tokio::time::interval(GAUGE_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        for slot in slots.iter() {
            slot.update_gauges();
        }
    }
}
