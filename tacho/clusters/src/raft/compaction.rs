//! Requests a snapshot when a node's log grows too large, after which openraft purges the log.
//!
//! One task per node reads openraft's metrics channel at an interval. Waiting for changes on the
//! channel instead would wake the task for every entry.

use std::sync::Arc;

use tokio::time::MissedTickBehavior;

use super::config::{ClusterConfig, ENTRIES_KEPT_BEHIND_SNAPSHOT};
use super::log::LogHandle;
use super::probe::SnapshotTrigger;
use super::types::{Raft, RaftMetrics};

/// The number of heartbeat intervals between two checks of a node's log.
const HEARTBEATS_PER_CHECK: u32 = 2;

/// Monitors the size of one node's log until the task is aborted.
pub async fn limit_log_size(config: Arc<ClusterConfig>, raft: Raft, log: LogHandle) {
    let mut ticks = tokio::time::interval(config.heartbeat * HEARTBEATS_PER_CHECK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let metrics = raft.metrics();
    loop {
        ticks.tick().await;
        // A snapshot is worthwhile only if enough entries have been applied since the last one.
        let new_entries = entries_since_snapshot(&metrics.borrow());
        if new_entries > ENTRIES_KEPT_BEHIND_SNAPSHOT
            && log.with(|entries| entries.bytes()) > config.snapshot_after_bytes
        {
            // An error means that the node is stopping, and this task will be aborted.
            let _ = raft.take_snapshot(SnapshotTrigger::Size).await;
        }
    }
}

fn entries_since_snapshot(metrics: &RaftMetrics) -> u64 {
    let applied_index = metrics.last_applied.map_or(0, |id| id.index);
    let snapshot_index = metrics.snapshot.map_or(0, |id| id.index);
    applied_index.saturating_sub(snapshot_index)
}
