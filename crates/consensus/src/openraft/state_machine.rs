//! Wraps the state machine: records commits, the time to apply them, snapshots and changes of the
//! membership.

use super::contents::Contents;
use super::snapshot::ProbedSnapshotBuilder;
use super::translate::{self, AppliedState, StorageResult, index_of};
use crate::openraft_common::{MachineHooks, debug_wrapper};
use openraft::storage::RaftStateMachine;
use openraft::{OptionalSend, RaftTypeConfig, Snapshot, SnapshotMeta};

/// A state machine wrapper that records applied entries and Raft snapshots. Created by
/// [`Probe::state_machine`](super::Probe::state_machine).
pub struct ProbedStateMachine<C: RaftTypeConfig, M, K> {
    pub(super) machine: M,
    pub(super) hooks: MachineHooks<C::NodeId, K>,
}

debug_wrapper! { ProbedStateMachine, machine }

impl<C, M, K> RaftStateMachine<C> for ProbedStateMachine<C, M, K>
where
    C: RaftTypeConfig,
    M: RaftStateMachine<C>,
    K: Contents<C>,
{
    type SnapshotBuilder = ProbedSnapshotBuilder<C, M::SnapshotBuilder, K>;

    // The methods that `RaftStateMachine` shares with `RaftStorage`, such as `install_snapshot`.
    snapshot_methods!(machine, hooks);

    async fn applied_state(&mut self) -> StorageResult<C, AppliedState<C>> {
        let state = self.machine.applied_state().await?;
        translate::report_applied_state::<C, K>(&self.hooks, &state);
        Ok(state)
    }

    async fn apply<I>(&mut self, entries: I) -> StorageResult<C, Vec<C::R>>
    where
        I: IntoIterator<Item = C::Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let Some(mut apply) = self.hooks.start_apply() else {
            return self.machine.apply(entries).await;
        };
        let entries =
            entries.into_iter().inspect(|entry| translate::add_to_apply::<C, K>(&mut apply, entry));
        let responses = self.machine.apply(entries).await?;
        apply.finish();
        Ok(responses)
    }
}
