//! The configuration of a cluster, and the limits on its size.

use std::collections::BTreeMap;
use std::fmt;
use std::num::NonZeroU32;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use openraft::SnapshotPolicy;
use tachometer::Registry;
use tachometer::facade::consensus::Groups;
use tachometer::limits::DEFAULT_SAMPLE_EVERY;

use super::types::NodeId;

/// The number of nodes. Their IDs start at 1.
pub const NODES: u64 = 3;

/// A Raft snapshot is taken after this many committed entries.
pub const SNAPSHOT_AFTER_ENTRIES: u64 = 50_000;

/// A Raft snapshot is also taken when the log's entries exceed this size.
pub const SNAPSHOT_AFTER_BYTES: u64 = 64 << 20;

/// The number of entries that stay in the log although a snapshot covers them, so that a follower
/// with little lag needs no snapshot.
pub const ENTRIES_KEPT_BEHIND_SNAPSHOT: u64 = 1_000;

/// The maximum number of entries in one `append_entries` call.
pub const MAX_ENTRIES_PER_CALL: u64 = 1_000;

/// The maximum number of commands in one entry.
pub const MAX_COMMANDS_PER_ENTRY: usize = 256;

/// The heartbeat interval when only one Raft group runs.
pub const HEARTBEAT: Duration = Duration::from_millis(50);

/// A run fails if no leader is elected within this time.
pub const LEADER_WAIT_TIMEOUT: Duration = Duration::from_secs(10);

// The entries that remain in the log after a snapshot must be too small to trigger another
// snapshot. A command takes less than 64 bytes.
const _: () = assert!(
    ENTRIES_KEPT_BEHIND_SNAPSHOT * (MAX_COMMANDS_PER_ENTRY as u64) * 64 < SNAPSHOT_AFTER_BYTES
);

/// Where the log is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum LogKind {
    /// Segment files in a temporary directory, synced before each append is acknowledged.
    Disk,
    /// Memory only. The log survives a node restart, but not the end of the process.
    Memory,
}

impl fmt::Display for LogKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Disk => "on disk",
            Self::Memory => "in memory",
        })
    }
}

/// The configuration of a cluster.
#[derive(Clone, Debug)]
pub struct ClusterConfig {
    /// The Raft group's number, which determines its name and its first leader.
    pub group: u64,
    /// The heartbeat interval. Election timeouts are three to six times as long.
    pub heartbeat: Duration,
    pub log: LogKind,
    /// The parent of the run's temporary directory, or `None` for the system's default.
    pub parent_folder: Option<PathBuf>,
    /// The registry for the nodes' metrics. With `None`, nothing is recorded and no clock is read.
    pub metrics: Option<Registry>,
    /// What the groups of each node share. It is empty if each group has its own series.
    pub shared_series: BTreeMap<NodeId, Groups>,
    /// Whether the metrics include how clients are answered.
    pub reports_requests: bool,
    /// One in this many commands is timed from its proposal to its commit.
    pub sample_every: NonZeroU32,
    /// If set, the probes use sampled timing, during which clients time one command in this many.
    pub sampled_timing: Option<NonZeroU32>,
    pub snapshot_after_entries: u64,
    pub snapshot_after_bytes: u64,
    /// The delay of each append request to one follower: the node whose ID follows the leader's,
    /// wrapping around. With several groups, that is the leader of the first group.
    pub follower_delay: Option<Duration>,
}

impl ClusterConfig {
    pub fn new(log: LogKind) -> Self {
        Self {
            group: 0,
            heartbeat: HEARTBEAT,
            log,
            parent_folder: None,
            metrics: Some(Registry::new()),
            shared_series: BTreeMap::new(),
            reports_requests: true,
            sample_every: DEFAULT_SAMPLE_EVERY,
            sampled_timing: None,
            snapshot_after_entries: SNAPSHOT_AFTER_ENTRIES,
            snapshot_after_bytes: SNAPSHOT_AFTER_BYTES,
            follower_delay: None,
        }
    }

    /// Lets the groups that start with this configuration, or a clone, share the series of each node.
    pub fn share_series(&mut self) -> Result<(), tachometer::Error> {
        let Some(registry) = &self.metrics else { return Ok(()) };
        for node in 1..=NODES {
            let scope = registry.scope([("replica", node.to_string())])?;
            self.shared_series.insert(node, Groups::register(&scope)?);
        }
        Ok(())
    }

    /// The value of the `group` label.
    pub fn group_name(&self) -> String {
        format!("demo/{}", self.group)
    }

    /// [`LEADER_WAIT_TIMEOUT`], scaled to the heartbeat interval.
    pub fn leader_wait_timeout(&self) -> Duration {
        LEADER_WAIT_TIMEOUT.mul_f64(self.heartbeat.div_duration_f64(HEARTBEAT))
    }

    /// Converts this to openraft's configuration.
    pub(crate) fn to_openraft(&self) -> anyhow::Result<Arc<openraft::Config>> {
        // openraft takes all durations in milliseconds.
        let heartbeat_ms = u64::try_from(self.heartbeat.as_millis())?;
        let config = openraft::Config {
            cluster_name: "tacho".to_owned(),
            heartbeat_interval: heartbeat_ms,
            election_timeout_min: 3 * heartbeat_ms,
            election_timeout_max: 6 * heartbeat_ms,
            install_snapshot_timeout: 2_000,
            max_payload_entries: MAX_ENTRIES_PER_CALL,
            snapshot_policy: SnapshotPolicy::LogsSinceLast(self.snapshot_after_entries),
            max_in_snapshot_log_to_keep: ENTRIES_KEPT_BEHIND_SNAPSHOT
                .min(self.snapshot_after_entries),
            ..openraft::Config::default()
        };
        Ok(Arc::new(config.validate()?))
    }
}
