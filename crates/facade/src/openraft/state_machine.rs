//! Wraps the state machine: records commits, the time to apply them, snapshots and changes of the membership.

use super::contents::{Commit, Contents};
use super::shared::{ProbeState, locked, recording};
use openraft::entry::RaftPayload;
use openraft::storage::RaftStateMachine;
use openraft::{
    LogId, OptionalSend, RaftLogId, RaftSnapshotBuilder, RaftTypeConfig, Snapshot, SnapshotMeta,
    StorageError, StoredMembership,
};
use std::sync::Arc;
use tachometer_catalogue::raft::{Direction, Outcome, SnapshotTrigger};
use tachometer_engine::{Sampler, Stamp};

/// A state machine wrapper that records applied entries and Raft snapshots. Created by
/// [`Probe::state_machine`](super::Probe::state_machine).
pub struct ProbedStateMachine<C: RaftTypeConfig, M, K> {
    pub(super) machine: M,
    pub(super) shared: Option<Arc<ProbeState<C, K>>>,
    pub(super) sampler: Sampler,
}

debug_as! { ProbedStateMachine, machine }

impl<C, M, K> RaftStateMachine<C> for ProbedStateMachine<C, M, K>
where
    C: RaftTypeConfig,
    M: RaftStateMachine<C>,
    K: Contents<C>,
{
    type SnapshotBuilder = ProbedSnapshotBuilder<C, M::SnapshotBuilder, K>;

    async fn applied_state(
        &mut self,
    ) -> Result<
        (Option<LogId<C::NodeId>>, StoredMembership<C::NodeId, C::Node>),
        StorageError<C::NodeId>,
    > {
        let (applied, membership) = self.machine.applied_state().await?;
        if let Some(shared) = &self.shared {
            shared.membership_found(membership.membership());
            locked(&shared.marks).skip(applied.as_ref().map_or(0, |id| id.index));
        }
        Ok((applied, membership))
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<C::R>, StorageError<C::NodeId>>
    where
        I: IntoIterator<Item = C::Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let Some(shared) = recording(&self.shared) else {
            return self.machine.apply(entries).await;
        };
        let timed = self.sampler.draw().map(|weight| (weight, Stamp::now()));
        // Only the leader records commits, so that each is counted once.
        let at = shared.elections.is_leader().then(Stamp::now);
        let (mut commands, mut last) = (0, 0);
        let entries = entries.into_iter().inspect(|entry| {
            last = entry.get_log_id().index;
            if let Some(at) = at {
                commands += shared.contents.commands(entry);
                if K::STAMPED {
                    let commit = Commit::new(&shared.metrics.commit_latency, at);
                    shared.contents.proposed_at(entry, &commit);
                }
            }
            if let Some(membership) = entry.get_membership() {
                shared.membership_applied(membership);
            }
        });
        let answers = self.machine.apply(entries).await?;
        if !K::STAMPED && last > 0 {
            // What lies between append and commit stands for entries that do not say when they were proposed.
            let mut marks = locked(&shared.marks);
            match at {
                Some(at) => marks.committed(last, at, |took, weight| {
                    shared.metrics.commit_latency.record_n(took, weight);
                }),
                None => marks.skip(last),
            }
        }
        if commands > 0 {
            shared.metrics.commit_batch.record(commands);
        }
        if let Some((weight, started)) = timed {
            let took = started.elapsed_ns();
            shared.metrics.apply_duration.record_n(took, weight.get().into());
        }
        Ok(answers)
    }

    async fn get_snapshot_builder(&mut self) -> Self::SnapshotBuilder {
        let started = Stamp::now();
        let shared = self.shared.clone();
        let trigger = shared.as_ref().map_or(SnapshotTrigger::Size, |shared| shared.take_trigger());
        let builder = self.machine.get_snapshot_builder().await;
        ProbedSnapshotBuilder { builder, shared, started, trigger }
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
        let started = Stamp::now();
        let installed = self.machine.install_snapshot(meta, snapshot).await;
        if let Some(shared) = &self.shared {
            let outcome = if installed.is_ok() { Outcome::Ok } else { Outcome::Error };
            let group = tachometer_engine::group();
            group.add(shared.metrics.snapshot_transfers.at((Direction::Receive, outcome)), 1);
            if installed.is_ok() {
                group.record(&shared.metrics.snapshot_apply_duration, started.elapsed_ns());
                drop(group);
                shared.membership_applied(meta.last_membership.membership());
                locked(&shared.marks).skip(meta.last_log_id.as_ref().map_or(0, |id| id.index));
            }
        }
        installed
    }

    async fn get_current_snapshot(
        &mut self,
    ) -> Result<Option<Snapshot<C>>, StorageError<C::NodeId>> {
        self.machine.get_current_snapshot().await
    }
}

/// A snapshot builder that is timed from the moment it was requested from the state machine.
pub struct ProbedSnapshotBuilder<C: RaftTypeConfig, B, K> {
    builder: B,
    shared: Option<Arc<ProbeState<C, K>>>,
    started: Stamp,
    trigger: SnapshotTrigger,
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
        if let Some(shared) = &self.shared {
            let bytes = shared.contents.snapshot_bytes(&snapshot.snapshot);
            let group = tachometer_engine::group();
            group.add(shared.metrics.snapshots_created.at(self.trigger), 1);
            group.record(&shared.metrics.snapshot_create_duration, self.started.elapsed_ns());
            if let Some(bytes) = bytes {
                group.record(&shared.metrics.snapshot_size, bytes);
            }
        }
        Ok(snapshot)
    }
}
