//! Many Raft groups on the same three nodes, as in a partitioned system.
//!
//! Each group is a [`Cluster`] with its own log and elections. The first group exists for the whole
//! run, and the others are replaced one at a time, oldest first.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use parking_lot::RwLock;
use tachometer::limits::MAX_HISTOGRAMS;
use tokio::sync::Mutex;
use tokio::task::JoinSet;

use super::cluster::Cluster;
use super::config::{ClusterConfig, LogKind, NODES};
use super::nodes::Nodes;
use super::probe::{HISTOGRAMS_PER_NODE, REQUEST_HISTOGRAMS};
use super::stalls::Stall;
use super::types::NodeId;
use crate::context::RunContext;
use crate::timeline::{Event, Timeline};

/// The maximum number of groups.
pub const MAX_GROUPS: u64 = 10_000;

/// The number of histograms that are set aside for the engine's own metrics, and for removed groups
/// whose histograms have not been reclaimed yet.
const SPARE_HISTOGRAMS: u64 = 1_024;

/// The maximum number of groups whose histograms fit in one process.
const MAX_GROUPS_WITH_METRICS: u64 =
    (MAX_HISTOGRAMS as u64 - SPARE_HISTOGRAMS) / (NODES * HISTOGRAMS_PER_NODE);

/// With more groups, requests are not reported, and the diagnosis lists them as not checked.
const MAX_GROUPS_WITH_REQUESTS: u64 = (MAX_HISTOGRAMS as u64 - SPARE_HISTOGRAMS)
    / (NODES * (HISTOGRAMS_PER_NODE + REQUEST_HISTOGRAMS));

/// The interval at which a group is replaced.
const REPLACE_INTERVAL: Duration = Duration::from_secs(2);

/// Up to this many groups run with the configured heartbeat interval. With more groups, all of them
/// use a multiple of that interval, so that heartbeats leave CPU time for writes: 21 to 40 groups
/// use twice the interval, 41 to 60 three times, and so on.
const GROUPS_PER_HEARTBEAT: u32 = 20;

/// The longest heartbeat interval. It keeps healthy followers well within the thresholds of the lag
/// and silence alerts.
const MAX_HEARTBEAT: Duration = Duration::from_millis(500);

/// The minimum number of entries between two Raft snapshots of a group.
const MIN_SNAPSHOT_ENTRIES: u64 = 100;

/// The number of groups that start or stop concurrently.
const CONCURRENCY: usize = 32;

/// The polling interval while waiting for clients to release a group that is being removed.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The current groups. This handle is shared with the clients.
#[derive(Clone, Debug, Default)]
pub struct ActiveGroups(Arc<RwLock<VecDeque<Arc<Cluster>>>>);

impl ActiveGroups {
    pub fn count(&self) -> usize {
        self.0.read().len()
    }

    pub fn all(&self) -> Vec<Arc<Cluster>> {
        self.0.read().iter().cloned().collect()
    }

    /// Returns the group at `position`, modulo the number of groups.
    pub(super) fn nth(&self, position: u64) -> Arc<Cluster> {
        let groups = self.0.read();
        groups[(position % groups.len() as u64) as usize].clone()
    }
}

/// The next group number, and the active faults that a new group must inherit. The lock around this
/// state serializes faults and replacements.
#[derive(Debug, Default)]
struct State {
    next_group: u64,
    stopped_nodes: BTreeSet<NodeId>,
    isolated_nodes: BTreeSet<NodeId>,
}

/// Running Raft groups.
#[derive(Debug)]
pub struct Groups {
    config: ClusterConfig,
    active_groups: ActiveGroups,
    state: Mutex<State>,
}

impl Groups {
    /// Starts `count` groups and waits until each has a leader. `config` holds the settings for
    /// running a single group. With more groups, each sends heartbeats less often and takes
    /// snapshots after fewer entries.
    pub async fn start(mut config: ClusterConfig, count: u64) -> anyhow::Result<Self> {
        anyhow::ensure!(
            (2..=MAX_GROUPS).contains(&count),
            "there must be 2 to {MAX_GROUPS} groups"
        );
        let shares_series = !config.shared_series.is_empty();
        anyhow::ensure!(
            config.metrics.is_none() || shares_series || count <= MAX_GROUPS_WITH_METRICS,
            "{count} groups need {} histograms for their {NODES} replicas each, but a process has \
             room for {}; without --shared-series, use at most {MAX_GROUPS_WITH_METRICS} groups, or --no-metrics",
            count * NODES * HISTOGRAMS_PER_NODE,
            MAX_HISTOGRAMS as u64 - SPARE_HISTOGRAMS
        );

        config.reports_requests &= shares_series || count <= MAX_GROUPS_WITH_REQUESTS;
        let slowdown = u32::try_from(count)?.div_ceil(GROUPS_PER_HEARTBEAT);
        config.heartbeat = (config.heartbeat * slowdown).min(MAX_HEARTBEAT);
        config.snapshot_after_entries =
            (config.snapshot_after_entries / count).max(MIN_SNAPSHOT_ENTRIES);
        if config.log == LogKind::Disk {
            // Each replica keeps its log open.
            crate::open_files::raise_limit();
        }

        let state = Mutex::new(State { next_group: count, ..State::default() });
        let groups = Self { config, active_groups: ActiveGroups::default(), state };
        // The first group starts alone, because the others need its router.
        let first_group = Arc::new(groups.start_group(0).await?);
        groups.active_groups.0.write().push_back(first_group);
        let starts = (1..count).map(|group| {
            let start = groups.start_group(group);
            let active_groups = groups.active_groups();
            async move {
                let group = Arc::new(start.await?);
                active_groups.0.write().push_back(group);
                Ok(())
            }
        });
        if let Err(error) = run_all(starts.collect()).await {
            // Report the startup error, even if the shutdown fails too.
            let _ = groups.shutdown().await;
            return Err(error);
        }
        groups.active_groups.0.write().make_contiguous().sort_by_key(|group| group.config().group);
        Ok(groups)
    }

    fn start_group(&self, group: u64) -> impl Future<Output = anyhow::Result<Cluster>> + use<> {
        let config = ClusterConfig { group, ..self.config.clone() };
        let advice = match config.log {
            LogKind::Disk => "use fewer groups or --log memory",
            LogKind::Memory => "use fewer groups",
        };
        let failure = format!("group {} cannot start ({advice})", config.group_name());
        let first_group = self.active_groups.0.read().front().map(|first| first.router());
        async move { Cluster::start_beside(config, first_group).await.context(failure) }
    }

    pub fn active_groups(&self) -> ActiveGroups {
        self.active_groups.clone()
    }

    /// Creates a group, and then removes the oldest group other than the first.
    pub async fn replace_one(&self, timeline: &Timeline) -> anyhow::Result<()> {
        let mut state = self.state.lock().await;
        // Start the group before applying the active faults to it, because its first election needs
        // a quorum.
        let new_group = Arc::new(self.start_group(state.next_group).await?);
        state.next_group += 1;
        self.active_groups.0.write().push_back(new_group.clone());
        for node in &state.isolated_nodes {
            new_group.set_isolated(*node, true);
        }
        for node in &state.stopped_nodes {
            new_group.kill(*node).await?;
        }
        timeline.add(Event::GroupCreated { group: new_group.config().group_name() });

        let oldest =
            self.active_groups.0.write().remove(1).context("there is no group to remove")?;
        // Release the lock before waiting for the clients, whose writes may need a node to restart.
        drop(state);
        let group = oldest.config().group_name();
        into_exclusive(oldest).await.remove().await.with_context(|| format!("group {group}"))?;
        timeline.add(Event::GroupRemoved { group });
        Ok(())
    }

    /// Returns an error if a replica that should be running has stopped.
    pub async fn check(&self) -> anyhow::Result<()> {
        for group in self.active_groups.all() {
            group
                .check()
                .await
                .with_context(|| format!("group {}", group.config().group_name()))?;
        }
        Ok(())
    }

    /// Stops all groups and deletes their logs. All clients must have stopped.
    pub async fn shutdown(self) -> anyhow::Result<()> {
        let groups = std::mem::take(&mut *self.active_groups.0.write());
        let stops =
            groups.into_iter().map(|group| async { into_exclusive(group).await.shutdown().await });
        run_all(stops.collect()).await
    }
}

impl Nodes for Groups {
    async fn elected_leader(&self) -> anyhow::Result<NodeId> {
        self.active_groups.nth(0).elected_leader().await
    }

    async fn kill(&self, node: NodeId) -> anyhow::Result<()> {
        let mut state = self.state.lock().await;
        state.stopped_nodes.insert(node);
        let groups = self.active_groups.all().into_iter();
        run_all(groups.map(|group| async move { group.kill(node).await }).collect()).await
    }

    async fn restart(&self, node: NodeId) -> anyhow::Result<()> {
        let mut state = self.state.lock().await;
        state.stopped_nodes.remove(&node);
        let groups = self.active_groups.all().into_iter();
        run_all(groups.map(|group| async move { group.restart(node).await }).collect()).await
    }

    async fn isolate(&self, node: NodeId, is_isolated: bool) {
        let mut state = self.state.lock().await;
        if is_isolated {
            state.isolated_nodes.insert(node);
        } else {
            state.isolated_nodes.remove(&node);
        }
        for group in self.active_groups.all() {
            group.set_isolated(node, is_isolated);
        }
    }

    fn stall_leader(&self, stall: Stall) -> Option<(String, NodeId)> {
        self.active_groups.nth(0).stall_leader(stall)
    }

    async fn take_snapshots(&self) {
        for group in self.active_groups.all() {
            group.take_snapshots().await;
        }
    }
}

/// Replaces one group at a regular interval until the run ends.
pub async fn replace_groups(groups: Arc<Groups>, context: RunContext) -> anyhow::Result<()> {
    let mut ticker = context.ticker(REPLACE_INTERVAL);
    while ticker.wait_for_tick().await {
        groups.replace_one(&context.timeline).await?;
    }
    Ok(())
}

/// Waits until no client holds `group`, and then takes it out of its `Arc`.
async fn into_exclusive(mut group: Arc<Cluster>) -> Cluster {
    loop {
        match Arc::try_unwrap(group) {
            Ok(group) => return group,
            Err(shared) => group = shared,
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Runs all `tasks`, [`CONCURRENCY`] at a time, and returns the first error.
async fn run_all<F>(tasks: Vec<F>) -> anyhow::Result<()>
where
    F: Future<Output = anyhow::Result<()>> + Send + 'static,
{
    let mut waiting = tasks.into_iter();
    let mut running: JoinSet<_> = waiting.by_ref().take(CONCURRENCY).collect();
    let mut result = Ok(());
    while let Some(task_result) = running.join_next().await {
        result = result.and(task_result.context("a task of a group panicked").flatten());
        if let Some(next) = waiting.next() {
            running.spawn(next);
        }
    }
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn groups_whose_histograms_do_not_fit_are_refused_before_any_starts() {
        let error = Groups::start(ClusterConfig::new(LogKind::Memory), MAX_GROUPS).await;
        let error = error.unwrap_err().to_string();
        // 6695 is `MAX_GROUPS_WITH_METRICS`.
        assert!(error.ends_with("use at most 6695 groups, or --no-metrics"), "{error}");
    }
}
