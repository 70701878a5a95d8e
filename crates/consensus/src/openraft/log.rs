//! Wraps the log: records appends, votes, purges and commits.

use super::contents::Contents;
use super::translate::{self, StorageResult, index_of};
use crate::openraft_common::{LogHooks, debug_wrapper};
use crate::time::{Instant, MS};
use openraft::storage::{LogFlushed, LogState, RaftLogStorage, RaftLogStorageExt as _};
use openraft::{LogId, OptionalSend, RaftLogReader, RaftTypeConfig, Vote};
use std::fmt::Debug;
use std::future::poll_fn;
use std::ops::RangeBounds;
use std::pin::pin;

/// Once a log has finished its flush inside `append`, the wrapper assumes for this long that it
/// always does. That saves the callback with which it observes a background flush.
const RECHECK_NS: u64 = 100 * MS;

/// A log wrapper that records appends, votes and purges. Created by
/// [`Probe::log`](super::Probe::log).
///
/// An append is timed until its entries are durable, even if the log flushes in the background.
/// openraft's callback cannot be observed, so the wrapper gives the log a callback of its own, and
/// waits for it inside `append`. openraft would wait for the flush next anyway. That callback costs
/// an allocation, so a log that has just completed an append without any wait gets openraft's own
/// callback for the next 100 ms. So does a log that times its own appends with an
/// [`AppendTimer`](super::AppendTimer).
pub struct ProbedLog<C: RaftTypeConfig, L, K> {
    pub(super) log: L,
    pub(super) hooks: LogHooks<C::NodeId, K>,
    /// When the last append whose flush the wrapper observed began, if that flush was already done
    /// when the log's `append` returned.
    pub(super) flushed_at_once: Option<Instant>,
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
        let started = append.started();
        let needs_no_wait = self.flushed_at_once.is_some_and(|at| (started - at).ns() < RECHECK_NS)
            || append.is_timed_by_log();
        let record = |entry: &C::Entry| translate::add_to_append::<C, K>(&mut append, entry);
        let entries = entries.into_iter().inspect(record);
        if needs_no_wait {
            self.log.append(entries, callback).await?;
        } else {
            let (mut flush, mut polls) = (pin!(self.log.blocking_append(entries)), 0_u64);
            poll_fn(|context| {
                polls += 1;
                flush.as_mut().poll(context)
            })
            .await?;
            self.flushed_at_once = (polls == 1).then_some(started);
            callback.log_io_completed(Ok(()));
        }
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
