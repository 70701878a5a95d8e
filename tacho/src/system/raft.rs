//! The [`System`] implementations for one Raft group and for many.

use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use tachometer::Registry;

use super::{Descriptor, Flags, RunContext, SampledLatency, System, Tasks};
use crate::alerts;
use crate::cli::{RaftArgs, RunArgs};
use crate::raft::arrivals::{commands_per_stamp, stamps_per_latency};
use crate::raft::cluster::Cluster;
use crate::raft::config::{ClusterConfig, NODES};
use crate::raft::groups::{self, Groups};
use crate::raft::nodes::Nodes;
use crate::raft::{isolation, kills, stalls};
use crate::report::RowSpec;
use crate::summary::Setup;
use crate::text::format_integer;

// The names of rows whose latencies can be sampled.
const COMMIT: &str = "proposal to commit, sampled";
const CLIENT_WRITE: &str = "client write, sampled";
const LOG_APPEND: &str = "log append, sampled";

const APPLY: &str = "apply, sampled";
const APPEND_ENTRIES: &str = "append_entries call, sampled";

/// The rows of the summary, in display order.
const ROWS: &[RowSpec] = &[
    (CLIENT_WRITE, "tacho_write_duration_seconds", &[]),
    (COMMIT, "raft_commit_latency_seconds", &[]),
    (APPLY, "raft_apply_duration_seconds", &[]),
    (LOG_APPEND, "raft_log_append_duration_seconds", &[]),
    (APPEND_ENTRIES, "raft_rpc_duration_seconds", &[("rpc", "append_entries")]),
    ("vote call", "raft_rpc_duration_seconds", &[("rpc", "vote")]),
    ("install_snapshot call", "raft_rpc_duration_seconds", &[("rpc", "install_snapshot")]),
    ("election", "raft_election_duration_seconds", &[]),
    ("snapshot taken", "raft_snapshot_create_duration_seconds", &[]),
    ("snapshot installed", "raft_snapshot_apply_duration_seconds", &[]),
    ("snapshot size", "raft_snapshot_size_bytes", &[]),
    ("commands a commit", "raft_commit_batch_entries", &[]),
];

impl Flags for RaftArgs {
    fn run_args(&self) -> &RunArgs {
        &self.run
    }

    fn sampled(&self, mut latencies: Vec<SampledLatency>) -> Vec<SampledLatency> {
        let stamps = commands_per_stamp(self.run.clients, self.run.rate);
        // The share depends on the rate, and this is the least.
        for latency in latencies.iter_mut().filter(|it| self.sampled_timing && it.one_in.get() == 1)
        {
            latency.one_in = match latency.row {
                Some(COMMIT) => stamps,
                Some(CLIENT_WRITE) => stamps.saturating_mul(stamps_per_latency(stamps)),
                _ => latency.one_in,
            };
        }
        latencies
    }

    fn settling_time(&self) -> Duration {
        // Sampling begins after two snapshots under load.
        Duration::from_secs(if self.sampled_timing { 2 } else { 0 })
    }

    fn setup(&self) -> Setup {
        let mut text = format!("log {}", self.log);
        if self.groups > 1 {
            text = format!("{} groups, {text}", format_integer(self.groups));
        }
        let mut descriptor = Cluster::DESCRIPTOR;
        if self.shared_series {
            descriptor.built_in_rules = alerts::shared_series_rules;
            text += ", shared series";
        }
        if self.sampled_timing {
            text += ", sampled timing";
        }
        let RunArgs { clients, rate, .. } = self.run;
        Setup { clients, rate, text, log: Some(self.log), descriptor }
    }
}

impl System for Cluster {
    type Args = RaftArgs;

    const DESCRIPTOR: Descriptor = Descriptor {
        operations: "writes",
        operation: "write",
        reference_rate: Some(10_000.0),
        // Only the leader records this latency.
        latency_title: "commit",
        latency_histogram: "raft_commit_latency_seconds",
        summary_rows: ROWS,
        built_in_rules: alerts::built_in_rules,
    };

    async fn start(
        args: &RaftArgs,
        metrics: Option<&Registry>,
        sample_every: NonZeroU32,
    ) -> anyhow::Result<Self> {
        Cluster::start(config(args, metrics, sample_every)?).await
    }

    fn sampled_latencies(sample_every: NonZeroU32) -> Vec<SampledLatency> {
        vec![
            SampledLatency { latency: "commit", one_in: sample_every, row: Some(COMMIT) },
            SampledLatency {
                latency: "client write",
                one_in: sample_every,
                row: Some(CLIENT_WRITE),
            },
            SampledLatency {
                latency: "append_entries",
                one_in: NonZeroU32::MIN,
                row: Some(APPEND_ENTRIES),
            },
        ]
    }

    fn start_faults(self: &Arc<Self>, args: &RaftArgs, context: &RunContext) -> Tasks {
        spawn_faults(self, args, context)
    }

    fn set_recording_paused(&self, is_paused: bool) {
        self.pause_recording(is_paused);
    }

    async fn cluster_state(&self) -> String {
        let status = self.status().await;
        let leader = status.leader.map_or("none".to_owned(), |leader| leader.to_string());
        let mut text = format!("leader {leader:<4}  term {:<3}  lag", status.term);
        for (node, lag) in &status.followers {
            let lag = lag.map_or("-".to_owned(), format_integer);
            text += &format!(" {node}:{lag}");
        }
        text
    }

    async fn check(&self) -> anyhow::Result<()> {
        // This calls the inherent method of the same name, as does `shutdown` below.
        self.check().await
    }

    async fn shutdown(self) -> anyhow::Result<()> {
        self.shutdown().await
    }
}

impl System for Groups {
    type Args = RaftArgs;

    const DESCRIPTOR: Descriptor = Cluster::DESCRIPTOR;

    async fn start(
        args: &RaftArgs,
        metrics: Option<&Registry>,
        sample_every: NonZeroU32,
    ) -> anyhow::Result<Self> {
        Groups::start(config(args, metrics, sample_every)?, args.groups).await
    }

    fn sampled_latencies(sample_every: NonZeroU32) -> Vec<SampledLatency> {
        Cluster::sampled_latencies(sample_every)
    }

    fn start_faults(self: &Arc<Self>, args: &RaftArgs, context: &RunContext) -> Tasks {
        let mut tasks = spawn_faults(self, args, context);
        tasks.spawn(groups::replace_groups(self.clone(), context.clone()));
        tasks
    }

    fn set_recording_paused(&self, is_paused: bool) {
        for group in self.active_groups().all() {
            group.pause_recording(is_paused);
        }
    }

    async fn cluster_state(&self) -> String {
        let leaders: Vec<_> =
            self.active_groups().all().iter().map(|group| group.leader()).collect();
        let led_by =
            |node| format_integer(leaders.iter().filter(|leader| **leader == node).count() as u64);
        let mut text = format!("groups {}  led by", format_integer(leaders.len() as u64));
        for node in 1..=NODES {
            text += &format!(" {node}:{}", led_by(Some(node)));
        }
        text + &format!(" none:{}", led_by(None))
    }

    async fn check(&self) -> anyhow::Result<()> {
        // This calls the inherent method of the same name, as does `shutdown` below.
        self.check().await
    }

    async fn shutdown(self) -> anyhow::Result<()> {
        self.shutdown().await
    }
}

fn config(
    args: &RaftArgs,
    metrics: Option<&Registry>,
    sample_every: NonZeroU32,
) -> anyhow::Result<ClusterConfig> {
    let mut config = ClusterConfig {
        metrics: metrics.cloned(),
        parent_folder: args.folder.clone(),
        sample_every,
        sampled_timing: args
            .sampled_timing
            .then(|| commands_per_stamp(args.run.clients, args.run.rate)),
        follower_delay: args.slow_follower,
        ..ClusterConfig::new(args.log)
    };
    if args.shared_series {
        config.share_series()?;
    }
    Ok(config)
}

/// Starts the faults that the flags request.
fn spawn_faults(nodes: &Arc<impl Nodes>, args: &RaftArgs, context: &RunContext) -> Tasks {
    let mut tasks = Tasks::new();
    if let Some(interval) = args.kill_leader_every {
        tasks.spawn(kills::kill_leaders(nodes.clone(), interval, context.clone()));
    }
    if let Some(duration) = args.isolate_follower {
        tasks.spawn(isolation::isolate_followers(nodes.clone(), duration, context.clone()));
    }
    if let Some(stall) = args.stall {
        tasks.spawn(stalls::stall_leaders(nodes.clone(), stall, context.clone()));
    }
    if let Some(interval) = args.snapshot_every {
        tasks.spawn(take_snapshots(nodes.clone(), interval, context.clone()));
    }
    tasks
}

/// Makes the nodes take Raft snapshots of their state every `interval`, until the run ends.
async fn take_snapshots(
    nodes: Arc<impl Nodes>,
    interval: Duration,
    context: RunContext,
) -> anyhow::Result<()> {
    let mut ticker = context.ticker(interval);
    while ticker.wait_for_tick().await {
        nodes.take_snapshots().await;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::config::LogKind;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn status_shows_the_leader_and_follower_lag() {
        let config = ClusterConfig { metrics: None, ..ClusterConfig::new(LogKind::Memory) };
        let cluster = Cluster::start(config).await.expect("the cluster starts");
        let text = cluster.cluster_state().await;
        assert!(text.starts_with("leader ") && text.contains("  term "), "{text}");
        let lag = text.split_once("  lag ").expect("a lag").1;
        assert_eq!(lag.split(' ').count(), NODES as usize - 1, "{text}");
        cluster.shutdown().await.expect("the cluster stops");
    }
}
