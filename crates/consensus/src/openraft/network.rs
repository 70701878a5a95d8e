//! Wraps the network: records the result and duration of every call to a peer.

#![allow(clippy::result_large_err, reason = "the errors are openraft's own")]

use super::contents::Contents;
use crate::openraft_common::{Call, Connection, EndGuard, ProbeState, debug_wrapper};
use crate::time::Instant;
use openraft::error::{
    Fatal, Infallible, InstallSnapshotError, RPCError, RaftError, ReplicationClosed, StreamingError,
};
use openraft::network::{Backoff, RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    SnapshotResponse, VoteRequest, VoteResponse,
};
use openraft::{OptionalSend, RaftLogId as _, RaftTypeConfig, Snapshot, Vote};
use std::error::Error;
use std::sync::Arc;
use tachometer_catalogue::raft::{Rpc, RpcError};

type CallError<C, E> =
    RPCError<<C as RaftTypeConfig>::NodeId, <C as RaftTypeConfig>::Node, RaftErrorOf<C, E>>;
type RaftErrorOf<C, E> = RaftError<<C as RaftTypeConfig>::NodeId, E>;

/// A network wrapper that records RPCs. Created by [`Probe::network`](super::Probe::network).
pub struct ProbedNetwork<C: RaftTypeConfig, N, K> {
    pub(super) network: N,
    /// `None` if the probe is off.
    pub(super) shared: Option<Arc<ProbeState<C::NodeId, K>>>,
    pub(super) _end: EndGuard<C::NodeId, K>,
}

debug_wrapper! { ProbedNetwork, network }

impl<C, N, K> RaftNetworkFactory<C> for ProbedNetwork<C, N, K>
where
    C: RaftTypeConfig,
    N: RaftNetworkFactory<C>,
    K: Contents<C>,
{
    type Network = ProbedLink<C, N::Network, K>;

    async fn new_client(&mut self, target: C::NodeId, node: &C::Node) -> Self::Network {
        let link = self.network.new_client(target.clone(), node).await;
        let connection = self.shared.as_ref().map(|shared| Connection::new(shared, &target));
        ProbedLink { link, connection }
    }
}

/// A connection to one peer that records its RPCs.
///
/// openraft enforces an RPC's timeout by dropping its future. An RPC that is dropped at its
/// deadline is therefore counted as timed out. An RPC that is dropped before its deadline, because
/// the caller is no longer the leader, is not counted.
pub struct ProbedLink<C: RaftTypeConfig, N, K> {
    link: N,
    /// `None` if the probe is off.
    connection: Option<Connection<C::NodeId, K>>,
}

debug_wrapper! { ProbedLink, link }

impl<C, N, K> RaftNetwork<C> for ProbedLink<C, N, K>
where
    C: RaftTypeConfig,
    N: RaftNetwork<C>,
    K: Contents<C>,
{
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<C>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<C::NodeId>, CallError<C, Infallible>> {
        let recording = self.connection.as_ref().filter(|connection| !connection.state.is_paused());
        let Some(connection) = recording else {
            return self.link.append_entries(request, option).await;
        };
        let entries = request.entries.iter();
        let bytes = connection.state.size(|contents| entries.map(|e| contents.bytes(e)).sum());
        connection.count_append_sent(bytes);
        let call = connection.start_call(Rpc::AppendEntries, option.hard_ttl());
        let last_index = request.entries.last().map(|entry| entry.get_log_id().index);
        let response = self.link.append_entries(request, option).await;
        let now = finish_call::<C, K, _, _>(call, &response);
        if let (Ok(AppendEntriesResponse::Success), Some(index)) = (&response, last_index) {
            connection.link.on_acknowledged(index, || now);
        }
        response
    }

    async fn vote(
        &mut self,
        request: VoteRequest<C::NodeId>,
        option: RPCOption,
    ) -> Result<VoteResponse<C::NodeId>, CallError<C, Infallible>> {
        let Some(connection) = &self.connection else {
            return self.link.vote(request, option).await;
        };
        let call = connection.start_call(Rpc::Vote, option.hard_ttl());
        let term = request.vote.leader_id().term;
        let response = self.link.vote(request, option).await;
        finish_call::<C, K, _, _>(call, &response);
        if response.as_ref().is_ok_and(|response| response.vote_granted) {
            connection.state.replica.on_vote_granted(term);
        }
        response
    }

    #[allow(deprecated, reason = "openraft's `generic-snapshot-data` feature deprecates it")]
    async fn install_snapshot(
        &mut self,
        request: InstallSnapshotRequest<C>,
        option: RPCOption,
    ) -> Result<InstallSnapshotResponse<C::NodeId>, CallError<C, InstallSnapshotError>> {
        let Some(connection) = &self.connection else {
            return self.link.install_snapshot(request, option).await;
        };
        let call = connection.start_call(Rpc::InstallSnapshot, option.hard_ttl());
        let response = self.link.install_snapshot(request, option).await;
        finish_call::<C, K, _, _>(call, &response);
        response
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote<C::NodeId>,
        snapshot: Snapshot<C>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<C::NodeId>, StreamingError<C, Fatal<C::NodeId>>> {
        let Some(connection) = &self.connection else {
            return self.link.full_snapshot(vote, snapshot, cancel, option).await;
        };
        let transfer = connection.start_snapshot_transfer();
        let result = self.link.full_snapshot(vote, snapshot, cancel, option).await;
        transfer.finish_snapshot(result.as_ref().map(drop).map_err(|error| match error {
            // These are local failures, which do not count against the peer.
            StreamingError::Closed(_) | StreamingError::StorageError(_) => None,
            StreamingError::Timeout(_) => Some(RpcError::Timeout),
            StreamingError::Unreachable(error) => {
                Some(connection.state.contents.unreachable(error))
            }
            StreamingError::Network(_) => Some(RpcError::Network),
            StreamingError::RemoteError(_) => Some(RpcError::Other),
        }));
        result
    }

    fn backoff(&self) -> Backoff {
        self.link.backoff()
    }
}

/// Records the result of `call`, and classifies its error if it failed. Returns the current time.
#[inline]
fn finish_call<C: RaftTypeConfig, K: Contents<C>, T, E: Error>(
    call: Call<'_, C::NodeId, K>,
    response: &Result<T, RPCError<C::NodeId, C::Node, E>>,
) -> Instant {
    let contents = call.contents();
    call.finish(response.as_ref().map(drop).map_err(|error| match error {
        RPCError::Timeout(_) => RpcError::Timeout,
        RPCError::Unreachable(error) => contents.unreachable(error),
        RPCError::Network(_) => RpcError::Network,
        RPCError::PayloadTooLarge(_) | RPCError::RemoteError(_) => RpcError::Other,
    }))
}
