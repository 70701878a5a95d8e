//! Wraps the log: records appends, votes, purges and commits.

use super::contents::Contents;
use super::translate::{self, index_of};
use crate::openraft_common::{LogHooks, debug_as};
use openraft::storage::{LogFlushed, LogState, RaftLogStorage};
use openraft::{LogId, OptionalSend, RaftLogReader, RaftTypeConfig, StorageError, Vote};
use std::fmt::Debug;
use std::ops::RangeBounds;

/// A log wrapper that records appends, votes and purges. Created by
/// [`Probe::log`](super::Probe::log).
///
/// An append is timed until the log's `append` returns, because openraft's completion callback
/// cannot be wrapped. A log that makes entries durable later must time its own appends: see
/// [`ProbedLog::times_itself`].
pub struct ProbedLog<C: RaftTypeConfig, L, K> {
    pub(super) log: L,
    pub(super) hooks: LogHooks<C::NodeId, K>,
}

impl<C: RaftTypeConfig, L, K> ProbedLog<C, L, K> {
    /// Disables the wrapper's timing of appends. Use this if the log makes entries durable after
    /// `append` has returned. Such a log should time its appends with an
    /// [`AppendTimer`](super::AppendTimer).
    pub fn times_itself(mut self) -> Self {
        self.hooks.sampler = None;
        self
    }
}

debug_as! { ProbedLog, log }

impl<C, L, K> RaftLogReader<C> for ProbedLog<C, L, K>
where
    C: RaftTypeConfig,
    L: RaftLogStorage<C>,
    K: Contents<C>,
{
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> Result<Vec<C::Entry>, StorageError<C::NodeId>> {
        self.log.try_get_log_entries(range).await
    }
}

impl<C, L, K> RaftLogStorage<C> for ProbedLog<C, L, K>
where
    C: RaftTypeConfig,
    L: RaftLogStorage<C>,
    K: Contents<C>,
{
    type LogReader = L::LogReader;

    async fn get_log_state(&mut self) -> Result<LogState<C>, StorageError<C::NodeId>> {
        self.log.get_log_state().await.inspect(|state| translate::log_state(&mut self.hooks, state))
    }

    async fn get_log_reader(&mut self) -> Self::LogReader {
        self.log.get_log_reader().await
    }

    async fn save_vote(&mut self, vote: &Vote<C::NodeId>) -> Result<(), StorageError<C::NodeId>> {
        let _write = self.hooks.write();
        self.log.save_vote(vote).await.inspect(|()| self.hooks.vote_saved(translate::vote(vote)))
    }

    async fn read_vote(&mut self) -> Result<Option<Vote<C::NodeId>>, StorageError<C::NodeId>> {
        Ok(self.log.read_vote().await?.inspect(|vote| self.hooks.vote_read(translate::vote(vote))))
    }

    async fn save_committed(
        &mut self,
        committed: Option<LogId<C::NodeId>>,
    ) -> Result<(), StorageError<C::NodeId>> {
        self.hooks.committed(index_of(committed.as_ref()));
        let _write = self.hooks.write();
        self.log.save_committed(committed).await
    }

    async fn read_committed(
        &mut self,
    ) -> Result<Option<LogId<C::NodeId>>, StorageError<C::NodeId>> {
        Ok(self.log.read_committed().await?.inspect(|id| self.hooks.committed_read(id.index)))
    }

    async fn append<I>(
        &mut self,
        entries: I,
        callback: LogFlushed<C>,
    ) -> Result<(), StorageError<C::NodeId>>
    where
        I: IntoIterator<Item = C::Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let Some(mut append) = self.hooks.append() else {
            return self.log.append(entries, callback).await;
        };
        self.log
            .append(
                entries
                    .into_iter()
                    .inspect(|entry| translate::appended::<C, K>(&mut append, entry)),
                callback,
            )
            .await?;
        append.done();
        Ok(())
    }

    async fn truncate(&mut self, from: LogId<C::NodeId>) -> Result<(), StorageError<C::NodeId>> {
        self.hooks.truncated(from.index);
        let _write = self.hooks.write();
        self.log.truncate(from).await
    }

    async fn purge(&mut self, upto: LogId<C::NodeId>) -> Result<(), StorageError<C::NodeId>> {
        let index = upto.index;
        let _write = self.hooks.write();
        self.log.purge(upto).await.inspect(|()| self.hooks.purged(index))
    }
}
