//! RPCs between nodes, over in-process channels.
//!
//! A [`Link`] calls the peer's `Raft` handle, which is a channel to the peer's task. openraft
//! enforces an RPC's timeout by dropping its future.

#![allow(clippy::result_large_err, reason = "the error types are openraft's")]

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use openraft::error::{
    Fatal, InstallSnapshotError, RPCError, RaftError, RemoteError, ReplicationClosed,
    StreamingError, Timeout, Unreachable,
};
use openraft::network::{Backoff, RPCOption, RPCTypes, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    SnapshotResponse, VoteRequest, VoteResponse,
};

use super::router::{Endpoint, Router};
use super::types::{NodeId, Snapshot, Types, Vote};
use crate::profiler::attribute;

/// The delay before a leader retries an unreachable peer.
const BACKOFF: Duration = Duration::from_millis(100);

pub(super) type CallError<E> = RPCError<NodeId, (), E>;

/// One node's side of the network.
#[derive(Clone, Debug)]
pub struct Network {
    pub node: NodeId,
    pub router: Arc<Router>,
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Link;

    async fn new_client(&mut self, peer: NodeId, _: &()) -> Link {
        Link { peer, local: self.clone() }
    }
}

/// One node's connection to one peer.
#[derive(Debug)]
pub struct Link {
    peer: NodeId,
    local: Network,
}

impl Link {
    /// Returns the peer's endpoint. Every failure is reported as `Unreachable`, because openraft
    /// retries other errors without a backoff.
    fn endpoint(&self) -> Result<Arc<Endpoint>, Unreachable> {
        self.local.router.peer_endpoint(self.local.node, self.peer)
    }

    fn map_remote_error<T, E: std::error::Error>(
        &self,
        response: Result<T, E>,
    ) -> Result<T, CallError<E>> {
        response.map_err(|error| RPCError::RemoteError(RemoteError::new(self.peer, error)))
    }
}

impl RaftNetwork<Types> for Link {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Result<AppendEntriesResponse<NodeId>, CallError<RaftError<NodeId>>> {
        if let Some(delay) = self.local.router.append_delay(self.local.node, self.peer) {
            tokio::time::sleep(delay).await;
        }
        // `attribute(true, ..)` makes the profiler count this whole call as instrumentation,
        // although openraft does part of the work. The `--overhead` mode measures openraft's part
        // in a run without metrics, and subtracts it.
        self.map_remote_error(attribute(true, self.endpoint()?.raft.append_entries(request)).await)
    }

    async fn vote(
        &mut self,
        request: VoteRequest<NodeId>,
        _: RPCOption,
    ) -> Result<VoteResponse<NodeId>, CallError<RaftError<NodeId>>> {
        self.map_remote_error(self.endpoint()?.raft.vote(request).await)
    }

    /// Never called, because [`Link::full_snapshot`] sends a snapshot in one piece.
    async fn install_snapshot(
        &mut self,
        request: InstallSnapshotRequest<Types>,
        _: RPCOption,
    ) -> Result<InstallSnapshotResponse<NodeId>, CallError<RaftError<NodeId, InstallSnapshotError>>>
    {
        self.map_remote_error(self.endpoint()?.raft.install_snapshot(request).await)
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<NodeId>, StreamingError<Types, Fatal<NodeId>>> {
        let timeout = option.hard_ttl();
        let transfer = async {
            let result = self.endpoint()?.raft.install_full_snapshot(vote, snapshot).await;
            result.map_err(|error| StreamingError::RemoteError(RemoteError::new(self.peer, error)))
        };
        let action = RPCTypes::InstallSnapshot;
        let timed_out = |_| Timeout { action, id: self.local.node, target: self.peer, timeout };
        tokio::select! {
            result = tokio::time::timeout(timeout, transfer) => result.map_err(timed_out)?,
            closed = cancel => Err(StreamingError::Closed(closed)),
        }
    }

    fn backoff(&self) -> Backoff {
        Backoff::new(std::iter::repeat(BACKOFF))
    }
}
