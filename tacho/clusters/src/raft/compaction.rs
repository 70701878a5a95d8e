//! Requests a snapshot when a node's log grows too large, after which openraft purges the log.
//!
//! One task per node reads openraft's metrics channel at an interval. Waiting for changes on the
//! channel instead would wake the task for every entry.

use std::fmt;
use std::sync::Arc;

use tokio::time::MissedTickBehavior;

use super::config::{ClusterConfig, ENTRIES_KEPT_BEHIND_SNAPSHOT};
use super::log::LogHandle;
use super::probe::SnapshotTrigger;
use super::types::{Raft, RaftMetrics};

/// The number of heartbeat intervals between two checks of a node's log.
const HEARTBEATS_PER_CHECK: u32 = 2;

/// Monitors the size of one node's log.
pub struct Compaction {
    pub config: Arc<ClusterConfig>,
    pub raft: Raft,
    pub log: LogHandle,
}

impl fmt::Debug for Compaction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Compaction").finish_non_exhaustive()
    }
}

impl Compaction {
    /// Runs until the task is aborted.
    pub async fn run(self) {
        let mut ticks = tokio::time::interval(self.config.heartbeat * HEARTBEATS_PER_CHECK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let metrics = self.raft.metrics();
        loop {
            ticks.tick().await;
            let is_too_large = self.is_log_too_large(&metrics.borrow());
            if is_too_large {
                // An error means that the node is stopping, and this task will be aborted.
                let _ = self.raft.take_snapshot(SnapshotTrigger::Size).await;
            }
        }
    }

    /// Returns whether the log exceeds its size limit, and enough entries have been applied since
    /// the last snapshot to make another one worthwhile.
    fn is_log_too_large(&self, metrics: &RaftMetrics) -> bool {
        let [applied_index, snapshot_index] =
            [metrics.last_applied, metrics.snapshot].map(|id| id.map_or(0, |id| id.index));
        applied_index.saturating_sub(snapshot_index) > ENTRIES_KEPT_BEHIND_SNAPSHOT
            && self.log.with(|log| log.bytes()) > self.config.snapshot_after_bytes
    }
}
