//! Wraps the snapshot builder: records the duration and the size of snapshots.

use super::contents::Contents;
use crate::openraft_common::{MachineHooks, SnapshotBuild, debug_as};
use openraft::{RaftSnapshotBuilder, RaftTypeConfig, Snapshot, StorageError};
use tachometer_engine::Stamp;

/// A snapshot builder that is timed from the moment it was requested from the state machine.
pub struct ProbedSnapshotBuilder<C: RaftTypeConfig, B, K> {
    builder: B,
    build: SnapshotBuild<C::NodeId, K>,
}

impl<C: RaftTypeConfig, B, K> ProbedSnapshotBuilder<C, B, K> {
    /// Awaits `builder` and wraps the result. The time spent waiting counts as part of the build.
    pub(super) async fn new(
        hooks: &MachineHooks<C::NodeId, K>,
        builder: impl Future<Output = B>,
    ) -> Self {
        let build = hooks.build(Stamp::now());
        Self { builder: builder.await, build }
    }
}

debug_as! { ProbedSnapshotBuilder, builder }

impl<C, B, K> RaftSnapshotBuilder<C> for ProbedSnapshotBuilder<C, B, K>
where
    C: RaftTypeConfig,
    B: RaftSnapshotBuilder<C>,
    K: Contents<C>,
{
    async fn build_snapshot(&mut self) -> Result<Snapshot<C>, StorageError<C::NodeId>> {
        let snapshot = self.builder.build_snapshot().await?;
        self.build.done(|contents| contents.snapshot_bytes(&snapshot.snapshot));
        Ok(snapshot)
    }
}
