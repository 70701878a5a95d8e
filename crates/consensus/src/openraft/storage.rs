//! Wraps `RaftStorage`, the storage interface of openraft without its `storage-v2` feature.

#![allow(deprecated, reason = "`storage-v2` deprecates the trait, and another crate may enable it")]

use super::contents::Contents;
use super::snapshot::ProbedSnapshotBuilder;
use super::translate::{self, AppliedState, StorageResult, index_of};
use crate::openraft_common::{LogHooks, MachineHooks, debug_wrapper};
use openraft::storage::{LogState, RaftStorage};
use openraft::{LogId, OptionalSend, RaftLogReader, RaftTypeConfig, Snapshot, SnapshotMeta, Vote};
use std::fmt::Debug;
use std::ops::RangeBounds;

/// A `RaftStorage` wrapper that records appends, votes, purges, applied entries and Raft snapshots.
/// Created by [`Probe::storage`](super::Probe::storage).
pub struct ProbedStorage<C: RaftTypeConfig, S, K> {
    pub(super) storage: S,
    pub(super) log_hooks: LogHooks<C::NodeId, K>,
    pub(super) machine_hooks: MachineHooks<C::NodeId, K>,
}

debug_wrapper! { ProbedStorage, storage }

impl_log_reader!(ProbedStorage, RaftStorage, storage, log_hooks);

impl<C, S, K> RaftStorage<C> for ProbedStorage<C, S, K>
where
    C: RaftTypeConfig,
    S: RaftStorage<C>,
    K: Contents<C>,
{
    type LogReader = S::LogReader;
    type SnapshotBuilder = ProbedSnapshotBuilder<C, S::SnapshotBuilder, K>;

    log_methods!(storage, log_hooks);
    snapshot_methods!(storage, machine_hooks);

    async fn append_to_log<I>(&mut self, entries: I) -> StorageResult<C, ()>
    where
        I: IntoIterator<Item = C::Entry> + OptionalSend,
    {
        let Some(mut append) = self.log_hooks.start_append() else {
            return self.storage.append_to_log(entries).await;
        };
        // Collect the entries into a `Vec`. The wrapped method needs a `Send` value, and
        // `RaftStorage` does not require `I::IntoIter` to be `Send`.
        let record = |entry: &C::Entry| translate::add_to_append::<C, K>(&mut append, entry);
        let entries: Vec<_> = entries.into_iter().inspect(record).collect();
        self.storage.append_to_log(entries).await?;
        append.finish();
        Ok(())
    }

    async fn delete_conflict_logs_since(&mut self, from: LogId<C::NodeId>) -> StorageResult<C, ()> {
        self.log_hooks.on_truncated(from.index);
        let _call = self.log_hooks.start_call();
        self.storage.delete_conflict_logs_since(from).await
    }

    async fn purge_logs_upto(&mut self, upto: LogId<C::NodeId>) -> StorageResult<C, ()> {
        let index = upto.index;
        let _call = self.log_hooks.start_call();
        self.storage.purge_logs_upto(upto).await.inspect(|()| self.log_hooks.on_purged(index))
    }

    async fn last_applied_state(&mut self) -> StorageResult<C, AppliedState<C>> {
        let state = self.storage.last_applied_state().await?;
        translate::report_applied_state::<C, K>(&self.machine_hooks, &state);
        Ok(state)
    }

    async fn apply_to_state_machine(
        &mut self,
        entries: &[C::Entry],
    ) -> StorageResult<C, Vec<C::R>> {
        let Some(mut apply) = self.machine_hooks.start_apply() else {
            return self.storage.apply_to_state_machine(entries).await;
        };
        for entry in entries {
            translate::add_to_apply::<C, K>(&mut apply, entry);
        }
        let responses = self.storage.apply_to_state_machine(entries).await?;
        apply.finish();
        Ok(responses)
    }
}
