//! Wraps the network: records the result and duration of every call to a peer.

use super::contents::Contents;
use super::stream as tracked;
use super::translate::{self, classify_error, index_of};
use crate::openraft_common::{Connection, EndGuard, ProbeState, debug_wrapper};
use crate::timeline::Timeline;
use futures_util::{Stream, StreamExt as _, stream};
use openraft_0_10::base::{BoxFuture, BoxStream};
use openraft_0_10::entry::RaftEntry as _;
use openraft_0_10::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError};
use openraft_0_10::network::{self, Backoff, RPCOption, RaftNetworkFactory};
use openraft_0_10::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft_0_10::type_config::alias::SnapshotOf;
use openraft_0_10::{OptionalSend, RaftTypeConfig};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tachometer_catalogue::raft::{Rpc, RpcError};

/// A network wrapper that records RPCs. Created by [`Probe::network`](super::Probe::network).
pub struct ProbedNetwork<C: RaftTypeConfig, N, K> {
    pub(super) network: N,
    /// `None` if the probe is off.
    pub(super) shared: Option<Arc<ProbeState<C::NodeId, K>>>,
    pub(super) _end: EndGuard<C::NodeId, K>,
}

debug_wrapper! { ProbedNetwork, network }

impl<C: RaftTypeConfig, N, K> ProbedNetwork<C, N, K> {
    /// Marks openraft's core task as waiting for the application to create a network client, until
    /// the result is dropped. A hang there then shows as a stall.
    fn start_connecting(&self) -> Option<Connecting> {
        let timeline = self.shared.as_ref()?.replica.timeline.clone();
        timeline.calls.begin();
        Some(Connecting(timeline))
    }

    fn wrap<T>(&self, transport: T, target: &C::NodeId) -> ProbedLink<C, T, K> {
        let connection =
            self.shared.as_ref().map(|shared| Arc::new(Connection::new(shared, target)));
        ProbedLink { transport, connection }
    }
}

struct Connecting(Arc<Timeline>);

impl Drop for Connecting {
    fn drop(&mut self) {
        self.0.calls.end();
    }
}

impl<C, N, K> RaftNetworkFactory<C> for ProbedNetwork<C, N, K>
where
    C: RaftTypeConfig,
    N: RaftNetworkFactory<C>,
    K: Contents<C>,
{
    type Network = ProbedLink<C, N::Network, K>;

    async fn new_client(&mut self, target: C::NodeId, node: &C::Node) -> Self::Network {
        let _connecting = self.start_connecting();
        let transport = self.network.new_client(target.clone(), node).await;
        self.wrap(transport, &target)
    }

    async fn new_heartbeat_client(&mut self, target: C::NodeId, node: &C::Node) -> Self::Network {
        let _connecting = self.start_connecting();
        let transport = self.network.new_heartbeat_client(target.clone(), node).await;
        self.wrap(transport, &target)
    }

    async fn new_snapshot_client(&mut self, target: C::NodeId, node: &C::Node) -> Self::Network {
        let _connecting = self.start_connecting();
        let transport = self.network.new_snapshot_client(target.clone(), node).await;
        self.wrap(transport, &target)
    }
}

/// A connection to one peer that records its RPCs.
///
/// Each request that the transport reads from an append-entries stream counts as one RPC, even if
/// the transport merges or splits requests. Pre-votes count as votes, and requests to transfer the
/// leadership are not counted. An RPC that openraft drops after its deadline counts as timed out.
pub struct ProbedLink<C: RaftTypeConfig, N, K> {
    transport: N,
    /// The metrics of the connection, or `None` if the probe is off.
    connection: Option<Arc<Connection<C::NodeId, K>>>,
}

debug_wrapper! { ProbedLink, transport }

type Responses<'s, C> = BoxStream<'s, Result<AppendResult<C>, RPCError<C>>>;

// openraft implements the individual `Net*` traits for every `RaftNetworkV2`. Implementing those
// traits here instead would conflict with openraft's blanket implementations.
impl<C, N, K> network::RaftNetworkV2<C> for ProbedLink<C, N, K>
where
    C: RaftTypeConfig,
    N: network::NetBackoff<C>
        + network::NetSnapshot<C>
        + network::NetStreamAppend<C>
        + network::NetTransferLeader<C>
        + network::NetVote<C>,
    K: Contents<C>,
{
    type SnapshotData = N::SnapshotData;

    /// Sends `request` as a stream of one element. openraft itself only calls `stream_append`.
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<C>,
        option: RPCOption,
    ) -> Result<AppendResult<C>, RPCError<C>> {
        let mut responses = self.stream_append(stream::iter([request]), option).await?;
        let unexpected_end = || NetworkError::new(&io::Error::from(io::ErrorKind::UnexpectedEof));
        responses.next().await.ok_or_else(unexpected_end)?
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<Responses<'s, C>, RPCError<C>>>
    where
        S: Stream<Item = AppendEntriesRequest<C>> + OptionalSend + Unpin + 'static,
    {
        let Some(connection) = &self.connection else {
            return self.transport.stream_append(input, option);
        };
        let (mut requests, mut tracker) = tracked::open(connection.clone(), option.hard_ttl());
        let input = input.map(move |request| {
            if !requests.connection().state.is_paused() {
                let (state, entries) = (&requests.connection().state, request.entries.iter());
                let bytes = state.size(|contents| entries.map(|e| contents.bytes(e)).sum());
                let last_index = request.entries.last().map(|entry| entry.index());
                // A request without entries ends at the preceding entry.
                requests.on_sent(last_index.or(index_of::<C>(&request.prev_log_id)), bytes);
            }
            request
        });
        let opening = self.transport.stream_append(input, option);
        Box::pin(async move {
            let responses =
                opening.await.inspect_err(|error| record_failure(&mut tracker, error))?;
            tracker.on_opened();
            let responses: Responses<'s, C> = Box::pin(responses.map(move |response| {
                match &response {
                    Ok(Ok(last)) => tracker.on_acknowledged(index_of::<C>(last)),
                    // The peer rejected the request. That ends the stream, but the RPC itself
                    // succeeded.
                    Ok(Err(_)) => tracker.on_ended(Ok(())),
                    Err(error) => record_failure(&mut tracker, error),
                }
                response
            }));
            Ok(responses)
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<C>,
        option: RPCOption,
    ) -> Result<VoteResponse<C>, RPCError<C>> {
        let connection = self.connection.as_deref();
        let term = translate::vote::<C>(&request.vote).term;
        let response =
            record_vote(connection, option.hard_ttl(), self.transport.vote(request, option))
                .await?;
        if response.vote_granted
            && let Some(connection) = connection
        {
            connection.state.replica.on_vote_granted(term);
        }
        Ok(response)
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<C>,
        option: RPCOption,
    ) -> Result<VoteResponse<C>, RPCError<C>> {
        let connection = self.connection.as_deref();
        if let Some(connection) = connection {
            connection.state.votes.on_pre_vote_sent();
        }
        let own_last = request.last_log_id.clone();
        let response =
            record_vote(connection, option.hard_ttl(), self.transport.pre_vote(request, option))
                .await?;
        if let Some(connection) = connection.filter(|_| response.last_log_id > own_last) {
            connection.state.votes.on_longer_log_seen();
        }
        Ok(response)
    }

    async fn full_snapshot(
        &mut self,
        vote: C::Vote,
        snapshot: SnapshotOf<C, Self::SnapshotData>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<C>, StreamingError<C>> {
        let transfer =
            self.connection.as_ref().map(|connection| connection.start_snapshot_transfer());
        let result = self.transport.full_snapshot(vote, snapshot, cancel, option).await;
        if let Some(transfer) = transfer {
            let contents = transfer.contents();
            transfer.finish_snapshot(result.as_ref().map(drop).map_err(|error| match error {
                // These are local failures, which do not count against the peer.
                StreamingError::Closed(_) | StreamingError::StorageError(_) => None,
                StreamingError::Timeout(_) => Some(RpcError::Timeout),
                StreamingError::Unreachable(error) => Some(contents.unreachable(error)),
                StreamingError::Network(_) => Some(RpcError::Network),
            }));
        }
        result
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<C>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<C>, RPCError<C>> {
        self.transport.transfer_leader(request, option).await
    }

    fn backoff(&self) -> Option<Backoff> {
        self.transport.backoff()
    }
}

fn record_failure<C: RaftTypeConfig, K: Contents<C>>(
    stream: &mut tracked::Responses<C::NodeId, K>,
    error: &RPCError<C>,
) {
    let reason = classify_error(&stream.connection().state.contents, error);
    stream.on_ended(Err(reason));
}

async fn record_vote<C: RaftTypeConfig, K: Contents<C>>(
    connection: Option<&Connection<C::NodeId, K>>,
    timeout: Duration,
    rpc: impl Future<Output = Result<VoteResponse<C>, RPCError<C>>>,
) -> Result<VoteResponse<C>, RPCError<C>> {
    let Some(connection) = connection else { return rpc.await };
    let call = connection.start_call(Rpc::Vote, timeout);
    let response = rpc.await;
    let contents = &connection.state.contents;
    call.finish(response.as_ref().map(drop).map_err(|error| classify_error(contents, error)));
    response
}
