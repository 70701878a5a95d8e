//! The application's network. The nodes share a process, so they call each other directly instead
//! of using sockets.

#![allow(clippy::result_large_err, reason = "the errors are openraft's own")]

use super::store::Types;
use openraft::error::{InstallSnapshotError, RPCError, RaftError, RemoteError, Unreachable};
use openraft::network::{Backoff, RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    VoteRequest, VoteResponse,
};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, PoisonError, RwLock, RwLockWriteGuard};
use std::time::Duration;
use tachometer::facade::openraft::{Plain, ProbedRaft};

/// A Raft node, wrapped so that it counts incoming RPCs.
pub type Node = ProbedRaft<Types, Plain>;

type CallError<E = openraft::error::Infallible> = RPCError<u64, (), RaftError<u64, E>>;

/// The shared directory of nodes, through which they reach each other.
#[derive(Clone, Debug, Default)]
pub struct Switchboard(Arc<RwLock<Ports>>);

/// The contents of a [`Switchboard`].
#[derive(Debug, Default)]
pub struct Ports {
    /// The nodes by ID.
    pub nodes: BTreeMap<u64, Node>,
    /// The IDs of the nodes that can neither send nor receive.
    pub isolated: BTreeSet<u64>,
}

impl Switchboard {
    pub fn ports(&self) -> RwLockWriteGuard<'_, Ports> {
        self.0.write().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the network from the point of view of `node`.
    pub fn of(&self, node: u64) -> Network {
        Network { node, switchboard: self.clone() }
    }
}

/// One node's side of the network.
#[derive(Clone, Debug)]
pub struct Network {
    node: u64,
    switchboard: Switchboard,
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Link;

    async fn new_client(&mut self, target: u64, _: &()) -> Link {
        Link { target, from: self.clone() }
    }
}

/// A connection from one node to another.
#[derive(Debug)]
pub struct Link {
    target: u64,
    from: Network,
}

impl Link {
    fn connect(&self) -> Result<Node, Unreachable> {
        let ports = self.from.switchboard.ports();
        let is_isolated =
            [self.target, self.from.node].iter().any(|id| ports.isolated.contains(id));
        let refused = || Unreachable::new(&io::Error::from(io::ErrorKind::ConnectionRefused));
        ports.nodes.get(&self.target).filter(|_| !is_isolated).cloned().ok_or_else(refused)
    }

    fn wrap_remote_error<T, E: std::error::Error>(
        &self,
        result: Result<T, RaftError<u64, E>>,
    ) -> Result<T, CallError<E>> {
        result.map_err(|error| RPCError::RemoteError(RemoteError::new(self.target, error)))
    }
}

impl RaftNetwork<Types> for Link {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Result<AppendEntriesResponse<u64>, CallError> {
        self.wrap_remote_error(self.connect()?.append_entries(request).await)
    }

    async fn vote(
        &mut self,
        request: VoteRequest<u64>,
        _: RPCOption,
    ) -> Result<VoteResponse<u64>, CallError> {
        self.wrap_remote_error(self.connect()?.vote(request).await)
    }

    async fn install_snapshot(
        &mut self,
        request: InstallSnapshotRequest<Types>,
        _: RPCOption,
    ) -> Result<InstallSnapshotResponse<u64>, CallError<InstallSnapshotError>> {
        self.wrap_remote_error(self.connect()?.install_snapshot(request).await)
    }

    fn backoff(&self) -> Backoff {
        Backoff::new(std::iter::repeat(Duration::from_millis(50)))
    }
}
