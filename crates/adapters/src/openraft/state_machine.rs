//! Wraps the state machine: records commits, the time to apply them, snapshots and changes of the
//! membership.

use super::contents::Contents;
use super::snapshot::ProbedSnapshotBuilder;
use super::translate::{self, AppliedState};
use crate::openraft_common::{MachineHooks, debug_as};
use openraft::storage::RaftStateMachine;
use openraft::{OptionalSend, RaftTypeConfig, Snapshot, SnapshotMeta, StorageError};

/// A state machine wrapper that records applied entries and Raft snapshots. Created by
/// [`Probe::state_machine`](super::Probe::state_machine).
pub struct ProbedStateMachine<C: RaftTypeConfig, M, K> {
    pub(super) machine: M,
    pub(super) hooks: MachineHooks<C::NodeId, K>,
}

debug_as! { ProbedStateMachine, machine }

impl<C, M, K> RaftStateMachine<C> for ProbedStateMachine<C, M, K>
where
    C: RaftTypeConfig,
    M: RaftStateMachine<C>,
    K: Contents<C>,
{
    type SnapshotBuilder = ProbedSnapshotBuilder<C, M::SnapshotBuilder, K>;

    async fn applied_state(&mut self) -> Result<AppliedState<C>, StorageError<C::NodeId>> {
        self.machine
            .applied_state()
            .await
            .inspect(|state| translate::applied_state::<C, K>(&self.hooks, state))
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<C::R>, StorageError<C::NodeId>>
    where
        I: IntoIterator<Item = C::Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let Some(mut apply) = self.hooks.apply() else {
            return self.machine.apply(entries).await;
        };
        let entries =
            entries.into_iter().inspect(|entry| translate::applied::<C, K>(&mut apply, entry));
        let responses = self.machine.apply(entries).await?;
        apply.done();
        Ok(responses)
    }

    async fn get_snapshot_builder(&mut self) -> Self::SnapshotBuilder {
        ProbedSnapshotBuilder::new(&self.hooks, self.machine.get_snapshot_builder()).await
    }

    async fn begin_receiving_snapshot(
        &mut self,
    ) -> Result<Box<C::SnapshotData>, StorageError<C::NodeId>> {
        self.machine.begin_receiving_snapshot().await
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta<C::NodeId, C::Node>,
        snapshot: Box<C::SnapshotData>,
    ) -> Result<(), StorageError<C::NodeId>> {
        let install = self.hooks.install();
        let installed = self.machine.install_snapshot(meta, snapshot).await;
        translate::installed::<C, K>(&self.hooks, meta, install, installed.is_ok());
        installed
    }

    async fn get_current_snapshot(
        &mut self,
    ) -> Result<Option<Snapshot<C>>, StorageError<C::NodeId>> {
        self.machine.get_current_snapshot().await
    }
}
