//! Wraps the state machine: records applied entries, snapshots and changes of the membership.

use super::contents::Contents;
use super::translate::{index_of, roles};
use crate::openraft_common::{MachineHooks, SnapshotBuild, debug_wrapper};
use futures_util::{Stream, TryStreamExt as _};
use openraft_0_10::entry::RaftEntry as _;
use openraft_0_10::storage::{EntryResponder, RaftStateMachine};
use openraft_0_10::type_config::alias::{LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf};
use openraft_0_10::{OptionalSend, RaftSnapshotBuilder, RaftTypeConfig};
use std::io;

/// A state machine wrapper that records applied entries and Raft snapshots. Created by
/// [`Probe::state_machine`](super::Probe::state_machine).
pub struct ProbedStateMachine<C: RaftTypeConfig, M, K> {
    pub(super) machine: M,
    pub(super) hooks: MachineHooks<C::NodeId, K>,
}

impl<C: RaftTypeConfig, M, K> ProbedStateMachine<C, M, K> {
    /// Returns the wrapped state machine, for use in `Raft::with_state_machine`.
    pub fn get_mut(&mut self) -> &mut M {
        &mut self.machine
    }
}

debug_wrapper! { ProbedStateMachine, machine }

impl<C, M, K> RaftStateMachine<C> for ProbedStateMachine<C, M, K>
where
    C: RaftTypeConfig,
    M: RaftStateMachine<C>,
    K: Contents<C>,
{
    type SnapshotData = M::SnapshotData;
    type SnapshotBuilder = ProbedSnapshotBuilder<C, M::SnapshotBuilder, K>;

    async fn applied_state(&mut self) -> io::Result<(Option<LogIdOf<C>>, StoredMembershipOf<C>)> {
        let (applied, membership) = self.machine.applied_state().await?;
        self.hooks.on_state_read(roles::<C>(&membership));
        Ok((applied, membership))
    }

    async fn apply<S>(&mut self, entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<C>>> + Unpin + OptionalSend,
    {
        let Some(mut apply) = self.hooks.start_apply() else {
            return self.machine.apply(entries).await;
        };
        let record = |(entry, responder): EntryResponder<C>| {
            apply.add_entry(
                entry.index(),
                |contents| contents.commands(&entry),
                |contents, commit| contents.proposed_at(&entry, commit),
            );
            if let Some(membership) = entry.get_membership() {
                // `roles` takes a stored membership, but does not use its log ID.
                let stored = StoredMembershipOf::<C>::new(None, membership);
                apply.add_membership(entry.index(), roles::<C>(&stored));
            }
            (entry, responder)
        };
        self.machine.apply(entries.map_ok(record)).await?;
        apply.finish();
        Ok(())
    }

    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<Self::SnapshotBuilder> {
        let build = self.hooks.start_build();
        let builder = self.machine.try_create_snapshot_builder(force).await?;
        Some(ProbedSnapshotBuilder { builder, build: self.hooks.snapshot_build(build) })
    }

    async fn get_snapshot_builder(&mut self) -> Self::SnapshotBuilder {
        let build = self.hooks.snapshot_build(self.hooks.start_build());
        ProbedSnapshotBuilder { builder: self.machine.get_snapshot_builder().await, build }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMetaOf<C>,
        snapshot: M::SnapshotData,
    ) -> io::Result<()> {
        let install = self.hooks.start_install();
        let result = self.machine.install_snapshot(meta, snapshot).await;
        let last = index_of::<C>(&meta.last_log_id).unwrap_or(0);
        let roles = roles::<C>(&meta.last_membership);
        let membership_index = index_of::<C>(meta.last_membership.log_id());
        self.hooks.on_install_ended(install, last, membership_index, roles, result.is_ok());
        result
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<C, M::SnapshotData>>> {
        let snapshot = self.machine.get_current_snapshot().await?;
        let last_index = snapshot.as_ref().and_then(|own| index_of::<C>(&own.meta.last_log_id));
        self.hooks.on_snapshot_read(last_index);
        Ok(snapshot)
    }
}

/// A snapshot builder wrapper that records the size of each snapshot and the time to build it. The
/// time starts when openraft requests the builder from the state machine.
pub struct ProbedSnapshotBuilder<C: RaftTypeConfig, B, K> {
    builder: B,
    build: SnapshotBuild<C::NodeId, K>,
}

debug_wrapper! { ProbedSnapshotBuilder, builder }

impl<C, B, K> RaftSnapshotBuilder<C> for ProbedSnapshotBuilder<C, B, K>
where
    C: RaftTypeConfig,
    B: RaftSnapshotBuilder<C>,
    K: Contents<C>,
{
    type SnapshotData = B::SnapshotData;

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<C, B::SnapshotData>> {
        let snapshot = self.builder.build_snapshot().await?;
        self.build.finish(|contents| contents.snapshot_bytes(&snapshot.snapshot));
        Ok(snapshot)
    }
}
