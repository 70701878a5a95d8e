//! Marks where the openraft adapter's code begins and ends, for the [profiler](crate::profiler).
//!
//! The adapter records metrics by wrapping a node's log, state machine and network. The profiler
//! splits CPU time between the hooks (the code that records metrics) and the application. Each
//! component is therefore nested as `hook(adapter(application(component)))`, so that only the
//! adapter's own time is attributed to it.
//!
//! Operations that occur only at startup, elections or snapshots are not marked.

#![allow(clippy::result_large_err, reason = "the error types are openraft's")]

use std::fmt::Debug;
use std::io::Cursor;
use std::ops::RangeBounds;

use openraft::OptionalSend;
use openraft::error::{Fatal, InstallSnapshotError, RaftError, ReplicationClosed, StreamingError};
use openraft::network::{Backoff, RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    SnapshotResponse, VoteRequest, VoteResponse,
};
use openraft::storage::{LogFlushed, LogState, RaftLogReader, RaftLogStorage, RaftStateMachine};

use super::network::CallError;
use super::types::{
    Entry, LogId, Membership, NodeId, Snapshot, SnapshotMeta, StorageError, Types, Vote,
};
use crate::profiler::{Section, attribute};

/// Attributes the time spent in `T` to the adapter if `HOOK` is set, and otherwise to the
/// application.
#[derive(Debug)]
pub struct Boundary<T, const HOOK: bool>(T);

/// Attributes the time spent in `inner` to the adapter.
pub fn hook<T>(inner: T) -> Boundary<T, true> {
    Boundary(inner)
}

/// Attributes the time spent in `inner` to the application.
pub fn application<T>(inner: T) -> Boundary<T, false> {
    Boundary(inner)
}

/// An iterator that is passed across a boundary. The callee calls `next`, but the caller supplied
/// the iterator's code, so the time is attributed to the caller. This matters because the adapter
/// inspects entries inside such an iterator.
struct CallerIter<I> {
    entries: I,
    /// Whether the caller is a hook. The caller is on the other side of the boundary, so this is
    /// the opposite of the boundary's `HOOK`.
    in_hook: bool,
}

impl<I: Iterator> Iterator for CallerIter<I> {
    type Item = I::Item;

    fn next(&mut self) -> Option<I::Item> {
        let _section = Section::enter(self.in_hook);
        self.entries.next()
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        self.entries.size_hint()
    }
}

impl<L: RaftLogStorage<Types>, const HOOK: bool> RaftLogReader<Types> for Boundary<L, HOOK> {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> Result<Vec<Entry>, StorageError> {
        attribute(HOOK, self.0.try_get_log_entries(range)).await
    }
}

impl<L: RaftLogStorage<Types>, const HOOK: bool> RaftLogStorage<Types> for Boundary<L, HOOK> {
    type LogReader = L::LogReader;

    async fn get_log_state(&mut self) -> Result<LogState<Types>, StorageError> {
        self.0.get_log_state().await
    }

    async fn get_log_reader(&mut self) -> L::LogReader {
        self.0.get_log_reader().await
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), StorageError> {
        self.0.save_vote(vote).await
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, StorageError> {
        self.0.read_vote().await
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), StorageError> {
        attribute(HOOK, self.0.save_committed(committed)).await
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, StorageError> {
        self.0.read_committed().await
    }

    async fn append<I>(&mut self, entries: I, done: LogFlushed<Types>) -> Result<(), StorageError>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries = CallerIter { entries: entries.into_iter(), in_hook: !HOOK };
        attribute(HOOK, self.0.append(entries, done)).await
    }

    async fn truncate(&mut self, from: LogId) -> Result<(), StorageError> {
        self.0.truncate(from).await
    }

    async fn purge(&mut self, upto: LogId) -> Result<(), StorageError> {
        attribute(HOOK, self.0.purge(upto)).await
    }
}

impl<M: RaftStateMachine<Types>, const HOOK: bool> RaftStateMachine<Types> for Boundary<M, HOOK> {
    type SnapshotBuilder = M::SnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, Membership), StorageError> {
        self.0.applied_state().await
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<u64>, StorageError>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries = CallerIter { entries: entries.into_iter(), in_hook: !HOOK };
        attribute(HOOK, self.0.apply(entries)).await
    }

    async fn get_snapshot_builder(&mut self) -> M::SnapshotBuilder {
        self.0.get_snapshot_builder().await
    }

    async fn begin_receiving_snapshot(&mut self) -> Result<Box<Cursor<Vec<u8>>>, StorageError> {
        self.0.begin_receiving_snapshot().await
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: Box<Cursor<Vec<u8>>>,
    ) -> Result<(), StorageError> {
        self.0.install_snapshot(meta, snapshot).await
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, StorageError> {
        self.0.get_current_snapshot().await
    }
}

impl<N: RaftNetworkFactory<Types>, const HOOK: bool> RaftNetworkFactory<Types>
    for Boundary<N, HOOK>
{
    type Network = Boundary<N::Network, HOOK>;

    async fn new_client(&mut self, peer: NodeId, node: &()) -> Self::Network {
        Boundary(self.0.new_client(peer, node).await)
    }
}

impl<N: RaftNetwork<Types>, const HOOK: bool> RaftNetwork<Types> for Boundary<N, HOOK> {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<NodeId>, CallError<RaftError<NodeId>>> {
        attribute(HOOK, self.0.append_entries(request, option)).await
    }

    async fn vote(
        &mut self,
        request: VoteRequest<NodeId>,
        option: RPCOption,
    ) -> Result<VoteResponse<NodeId>, CallError<RaftError<NodeId>>> {
        self.0.vote(request, option).await
    }

    async fn install_snapshot(
        &mut self,
        request: InstallSnapshotRequest<Types>,
        option: RPCOption,
    ) -> Result<InstallSnapshotResponse<NodeId>, CallError<RaftError<NodeId, InstallSnapshotError>>>
    {
        self.0.install_snapshot(request, option).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<NodeId>, StreamingError<Types, Fatal<NodeId>>> {
        self.0.full_snapshot(vote, snapshot, cancel, option).await
    }

    fn backoff(&self) -> Backoff {
        self.0.backoff()
    }
}

#[cfg(test)]
mod tests {
    use openraft::storage::RaftLogStorageExt;
    use openraft::{CommittedLeaderId, EntryPayload};

    use super::*;
    use crate::profiler::tests::is_in_adapter;
    use crate::raft::log::OpenLog;
    use crate::raft::probe::NodeProbe;
    use crate::raft::router::Router;
    use crate::raft::state_machine::StateMachine;

    /// Returns an iterator over one entry. When it produces the entry, it asserts that the
    /// thread is marked as in the adapter exactly if `in_hook` is set.
    fn entries(in_hook: bool) -> impl Iterator<Item = Entry> {
        std::iter::once_with(move || {
            assert_eq!(is_in_adapter(), in_hook);
            let log_id = LogId::new(CommittedLeaderId::new(1, 1), 0);
            Entry { log_id, payload: EntryPayload::Blank }
        })
    }

    #[tokio::test]
    async fn iterators_are_attributed_to_the_caller() {
        let machine = || StateMachine::restore(Default::default()).unwrap();
        assert_eq!(application(machine()).apply(entries(true)).await.unwrap().len(), 1);
        assert_eq!(hook(application(machine())).apply(entries(false)).await.unwrap().len(), 1);

        let timer = NodeProbe::off().hooks.append_timer();
        let log = OpenLog::in_memory(Default::default()).attach(Router::new(3).into(), timer);
        let mut log = application(log);
        log.blocking_append(entries(true)).await.unwrap();
        assert_eq!(log.try_get_log_entries(..).await.unwrap().len(), 1);
    }
}
