//! The application's network. The nodes share a process, so they call each other directly instead
//! of using sockets.

#![allow(clippy::result_large_err, reason = "the errors are openraft's own")]

use super::store::{Machine, Types};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, VoteRequest, VoteResponse,
};
use openraft::type_config::alias::{SnapshotOf, VoteOf};
use openraft_0_10 as openraft;
use std::collections::BTreeMap;
use std::error::Error;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tachometer::facade::openraft_0_10::ProbedRaft;

/// A Raft node, wrapped so that it counts incoming RPCs.
pub type Node = ProbedRaft<Types, Machine>;

/// A directory of the nodes by ID, through which they reach each other. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Network(Arc<Mutex<BTreeMap<u64, Node>>>);

impl Network {
    pub fn nodes(&self) -> MutexGuard<'_, BTreeMap<u64, Node>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Link;

    async fn new_client(&mut self, target: u64, _: &()) -> Link {
        Link { target, network: self.clone() }
    }
}

/// A connection to one node.
#[derive(Debug)]
pub struct Link {
    target: u64,
    network: Network,
}

fn unreachable_error(error: impl Error + 'static) -> RPCError<Types> {
    Unreachable::new(&error).into()
}

impl Link {
    fn connect(&self) -> Result<Node, RPCError<Types>> {
        let node = self.network.nodes().get(&self.target).cloned();
        node.ok_or_else(|| unreachable_error(io::Error::from(io::ErrorKind::ConnectionRefused)))
    }
}

impl RaftNetworkV2<Types> for Link {
    type SnapshotData = Vec<u8>;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        self.connect()?.append_entries(request).await.map_err(unreachable_error)
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.connect()?.vote(request).await.map_err(unreachable_error)
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<Types>,
        snapshot: SnapshotOf<Types, Vec<u8>>,
        _: impl Future<Output = ReplicationClosed> + openraft::OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        Ok(self
            .connect()?
            .install_full_snapshot(vote, snapshot)
            .await
            .map_err(unreachable_error)?)
    }
}
