//! Wraps the log: records appends, votes, purges and commits.

use super::contents::Contents;
use super::translate::{self, StorageResult, index_of};
use crate::openraft_common::{LogHooks, debug_wrapper};
use openraft::storage::{LogFlushed, LogState, RaftLogStorage};
use openraft::{LogId, OptionalSend, RaftLogReader, RaftTypeConfig, Vote};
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
    /// [`AppendTimer`](super::AppendTimer), whose first use has the same effect.
    pub fn times_itself(self) -> Self {
        self.hooks.leave_timing_to_the_log();
        self
    }
}

debug_wrapper! { ProbedLog, log }

impl_log_reader!(ProbedLog, RaftLogStorage, log, hooks);

impl<C, L, K> RaftLogStorage<C> for ProbedLog<C, L, K>
where
    C: RaftTypeConfig,
    L: RaftLogStorage<C>,
    K: Contents<C>,
{
    type LogReader = L::LogReader;

    // The methods that `RaftLogStorage` shares with `RaftStorage`, such as `save_vote`.
    log_methods!(log, hooks);

    async fn append<I>(&mut self, entries: I, callback: LogFlushed<C>) -> StorageResult<C, ()>
    where
        I: IntoIterator<Item = C::Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let Some(mut append) = self.hooks.start_append() else {
            return self.log.append(entries, callback).await;
        };
        let record = |entry: &C::Entry| translate::add_to_append::<C, K>(&mut append, entry);
        self.log.append(entries.into_iter().inspect(record), callback).await?;
        append.finish();
        Ok(())
    }

    async fn truncate(&mut self, from: LogId<C::NodeId>) -> StorageResult<C, ()> {
        self.hooks.on_truncated(from.index);
        let _call = self.hooks.start_call();
        self.log.truncate(from).await
    }

    async fn purge(&mut self, upto: LogId<C::NodeId>) -> StorageResult<C, ()> {
        let index = upto.index;
        let _call = self.hooks.start_call();
        self.log.purge(upto).await.inspect(|()| self.hooks.on_purged(index))
    }
}
