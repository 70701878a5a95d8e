//! Wraps the snapshot builder: records the duration and the size of snapshots.

use super::contents::Contents;
use crate::openraft_common::{SnapshotBuild, debug_wrapper};
use openraft::{RaftSnapshotBuilder, RaftTypeConfig, Snapshot, StorageError};

/// A snapshot builder wrapper that records the size of each snapshot and the time to build it. The
/// time starts when openraft requests the builder from the state machine.
pub struct ProbedSnapshotBuilder<C: RaftTypeConfig, B, K> {
    pub(super) builder: B,
    pub(super) build: SnapshotBuild<C::NodeId, K>,
}

debug_wrapper! { ProbedSnapshotBuilder, builder }

impl<C, B, K> RaftSnapshotBuilder<C> for ProbedSnapshotBuilder<C, B, K>
where
    C: RaftTypeConfig,
    B: RaftSnapshotBuilder<C>,
    K: Contents<C>,
{
    async fn build_snapshot(&mut self) -> Result<Snapshot<C>, StorageError<C::NodeId>> {
        let snapshot = self.builder.build_snapshot().await?;
        self.build.finish(|contents| contents.snapshot_bytes(&snapshot.snapshot));
        Ok(snapshot)
    }
}
