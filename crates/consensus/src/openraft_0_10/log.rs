//! Wraps the log: records appends, votes, purges and commits.

use super::contents::Contents;
use super::translate::{self, index_of};
use crate::openraft_common::{LogHooks, debug_wrapper};
use openraft_0_10::entry::RaftEntry as _;
use openraft_0_10::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft_0_10::type_config::alias::LogIdOf;
use openraft_0_10::{OptionalSend, RaftLogReader as _, RaftTypeConfig};
use std::io;

/// A log wrapper that records appends, votes and purges. Created by
/// [`Probe::log`](super::Probe::log).
///
/// An append is timed until the log's `append` returns, because observing openraft's completion
/// callback would require spawning a task for each append. A log that makes entries durable later
/// must time its own appends with an [`AppendTimer`](super::AppendTimer).
pub struct ProbedLog<C: RaftTypeConfig, L, K> {
    pub(super) log: L,
    pub(super) hooks: LogHooks<C::NodeId, K>,
}

debug_wrapper! { ProbedLog, log }

impl<C, L, K> RaftLogStorage<C> for ProbedLog<C, L, K>
where
    C: RaftTypeConfig,
    L: RaftLogStorage<C>,
    K: Contents<C>,
{
    type LogReader = L::LogReader;

    async fn get_log_state(&mut self) -> io::Result<LogState<C>> {
        // The hooks need the saved vote at startup. openraft reads the vote through a `LogReader`,
        // which is not wrapped, so read the vote here too.
        if self.hooks.is_starting()
            && let Some(vote) = self.log.get_log_reader().await.read_vote().await?
        {
            self.hooks.on_vote_read(translate::vote::<C>(&vote));
        }
        let state = self.log.get_log_state().await?;
        let [purged, last] = [&state.last_purged_log_id, &state.last_log_id].map(index_of::<C>);
        self.hooks.on_state_read(purged, last);
        Ok(state)
    }

    async fn get_log_reader(&mut self) -> Self::LogReader {
        let _call = self.hooks.start_call();
        self.log.get_log_reader().await
    }

    async fn save_vote(&mut self, vote: &C::Vote) -> io::Result<()> {
        let call = self.hooks.start_vote();
        self.log.save_vote(vote).await?;
        drop(call);
        self.hooks.on_vote_saved(translate::vote::<C>(vote));
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogIdOf<C>>) -> io::Result<()> {
        let _call = self.hooks.on_committed(index_of::<C>(&committed).unwrap_or(0));
        self.log.save_committed(committed).await
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogIdOf<C>>> {
        let committed = self.log.read_committed().await?;
        Ok(committed.inspect(|id| self.hooks.on_commit_index_read(id.index())))
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<C>) -> io::Result<()>
    where
        I: IntoIterator<Item = C::Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let Some(mut append) = self.hooks.start_append() else {
            return self.log.append(entries, callback).await;
        };
        let record =
            |entry: &C::Entry| append.add_entry(entry.index(), |contents| contents.bytes(entry));
        self.log.append(entries.into_iter().inspect(record), callback).await?;
        append.finish();
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<C>>) -> io::Result<()> {
        self.hooks.on_truncated(index_of::<C>(&last).map_or(0, |index| index + 1));
        let _call = self.hooks.start_call();
        self.log.truncate_after(last).await
    }

    async fn purge(&mut self, upto: LogIdOf<C>) -> io::Result<()> {
        let index = upto.index();
        let _call = self.hooks.start_call();
        self.log.purge(upto).await.inspect(|()| self.hooks.on_purged(index))
    }
}
