//! Wraps `RaftStorage`, the storage interface of openraft without its `storage-v2` feature.

#![allow(deprecated, reason = "`storage-v2` deprecates the trait, and another crate may enable it")]

use super::contents::Contents;
use super::snapshot::ProbedSnapshotBuilder;
use super::translate::{self, AppliedState, index_of};
use crate::openraft_common::{LogHooks, MachineHooks, debug_as};
use openraft::storage::{LogState, RaftStorage};
use openraft::{
    LogId, OptionalSend, RaftLogReader, RaftTypeConfig, Snapshot, SnapshotMeta, StorageError, Vote,
};
use std::fmt::Debug;
use std::ops::RangeBounds;

/// A `RaftStorage` wrapper that records appends, votes, purges, applied entries and Raft snapshots.
/// Created by [`Probe::storage`](super::Probe::storage).
pub struct ProbedStorage<C: RaftTypeConfig, S, K> {
    pub(super) storage: S,
    pub(super) log: LogHooks<C::NodeId, K>,
    pub(super) machine: MachineHooks<C::NodeId, K>,
}

debug_as! { ProbedStorage, storage }

impl<C, S, K> RaftLogReader<C> for ProbedStorage<C, S, K>
where
    C: RaftTypeConfig,
    S: RaftStorage<C>,
    K: Contents<C>,
{
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> Result<Vec<C::Entry>, StorageError<C::NodeId>> {
        self.storage.try_get_log_entries(range).await
    }
}

impl<C, S, K> RaftStorage<C> for ProbedStorage<C, S, K>
where
    C: RaftTypeConfig,
    S: RaftStorage<C>,
    K: Contents<C>,
{
    type LogReader = S::LogReader;
    type SnapshotBuilder = ProbedSnapshotBuilder<C, S::SnapshotBuilder, K>;

    async fn get_log_state(&mut self) -> Result<LogState<C>, StorageError<C::NodeId>> {
        self.storage
            .get_log_state()
            .await
            .inspect(|state| translate::log_state(&mut self.log, state))
    }

    async fn get_log_reader(&mut self) -> Self::LogReader {
        self.storage.get_log_reader().await
    }

    async fn save_vote(&mut self, vote: &Vote<C::NodeId>) -> Result<(), StorageError<C::NodeId>> {
        let _write = self.log.write();
        self.storage.save_vote(vote).await.inspect(|()| self.log.vote_saved(translate::vote(vote)))
    }

    async fn read_vote(&mut self) -> Result<Option<Vote<C::NodeId>>, StorageError<C::NodeId>> {
        Ok(self
            .storage
            .read_vote()
            .await?
            .inspect(|vote| self.log.vote_read(translate::vote(vote))))
    }

    async fn save_committed(
        &mut self,
        committed: Option<LogId<C::NodeId>>,
    ) -> Result<(), StorageError<C::NodeId>> {
        self.log.committed(index_of(committed.as_ref()));
        let _write = self.log.write();
        self.storage.save_committed(committed).await
    }

    async fn read_committed(
        &mut self,
    ) -> Result<Option<LogId<C::NodeId>>, StorageError<C::NodeId>> {
        Ok(self.storage.read_committed().await?.inspect(|id| self.log.committed_read(id.index)))
    }

    async fn append_to_log<I>(&mut self, entries: I) -> Result<(), StorageError<C::NodeId>>
    where
        I: IntoIterator<Item = C::Entry> + OptionalSend,
    {
        let Some(mut append) = self.log.append() else {
            return self.storage.append_to_log(entries).await;
        };
        // Collect the entries, because this interface does not promise that their iterator is
        // `Send`.
        let entries: Vec<_> = entries
            .into_iter()
            .inspect(|entry| translate::appended::<C, K>(&mut append, entry))
            .collect();
        self.storage.append_to_log(entries).await?;
        append.done();
        Ok(())
    }

    async fn delete_conflict_logs_since(
        &mut self,
        from: LogId<C::NodeId>,
    ) -> Result<(), StorageError<C::NodeId>> {
        self.log.truncated(from.index);
        let _write = self.log.write();
        self.storage.delete_conflict_logs_since(from).await
    }

    async fn purge_logs_upto(
        &mut self,
        upto: LogId<C::NodeId>,
    ) -> Result<(), StorageError<C::NodeId>> {
        let index = upto.index;
        let _write = self.log.write();
        self.storage.purge_logs_upto(upto).await.inspect(|()| self.log.purged(index))
    }

    async fn last_applied_state(&mut self) -> Result<AppliedState<C>, StorageError<C::NodeId>> {
        self.storage
            .last_applied_state()
            .await
            .inspect(|state| translate::applied_state::<C, K>(&self.machine, state))
    }

    async fn apply_to_state_machine(
        &mut self,
        entries: &[C::Entry],
    ) -> Result<Vec<C::R>, StorageError<C::NodeId>> {
        let Some(mut apply) = self.machine.apply() else {
            return self.storage.apply_to_state_machine(entries).await;
        };
        for entry in entries {
            translate::applied::<C, K>(&mut apply, entry);
        }
        let responses = self.storage.apply_to_state_machine(entries).await?;
        apply.done();
        Ok(responses)
    }

    async fn get_snapshot_builder(&mut self) -> Self::SnapshotBuilder {
        ProbedSnapshotBuilder::new(&self.machine, self.storage.get_snapshot_builder()).await
    }

    async fn begin_receiving_snapshot(
        &mut self,
    ) -> Result<Box<C::SnapshotData>, StorageError<C::NodeId>> {
        self.storage.begin_receiving_snapshot().await
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta<C::NodeId, C::Node>,
        snapshot: Box<C::SnapshotData>,
    ) -> Result<(), StorageError<C::NodeId>> {
        let install = self.machine.install();
        let installed = self.storage.install_snapshot(meta, snapshot).await;
        translate::installed::<C, K>(&self.machine, meta, install, installed.is_ok());
        installed
    }

    async fn get_current_snapshot(
        &mut self,
    ) -> Result<Option<Snapshot<C>>, StorageError<C::NodeId>> {
        self.storage.get_current_snapshot().await
    }
}
