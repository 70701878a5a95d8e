//! Sends Raft's requests to peers.

#![allow(clippy::result_large_err, reason = "the errors are openraft's own")]

use crate::protocol::{Connection, Request, Types};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, StreamAppendResult,
    TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::type_config::alias::{SnapshotOf, VoteOf};
use openraft::{OptionalSend, RPCTypes};
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::TcpStream;

#[derive(Clone, Debug)]
pub struct Network {
    /// This node's ID.
    pub id: u64,
    pub peers: BTreeMap<u64, SocketAddr>,
    /// The least time that a peer has to respond. For an append, openraft suggests one heartbeat
    /// interval, in which a slow disk could never acknowledge anything.
    pub timeout: Duration,
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Link;

    async fn new_client(&mut self, target: u64, _: &()) -> Link {
        Link { network: self.clone(), target, connection: None }
    }
}

/// A connection to one peer, which is opened when it is needed.
#[derive(Debug)]
pub struct Link {
    network: Network,
    target: u64,
    connection: Option<Connection>,
}

impl Link {
    async fn call<T: DeserializeOwned>(
        &mut self,
        action: RPCTypes,
        request: Request,
        option: RPCOption,
    ) -> Result<T, RPCError<Types>> {
        let (id, target) = (self.network.id, self.target);
        let timeout = option.hard_ttl().max(self.network.timeout);
        match tokio::time::timeout(timeout, self.exchange(request)).await {
            Ok(response) => response.map_err(|error| Unreachable::new(&error).into()),
            Err(_) => Err(Timeout { action, id, target, timeout }.into()),
        }
    }

    async fn exchange<T: DeserializeOwned>(&mut self, request: Request) -> io::Result<T> {
        // A call that fails or is cancelled drops the connection, so that the next call cannot
        // receive this one's response.
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => {
                let unknown = || io::Error::other(format!("pass --peer {}=ADDRESS", self.target));
                let address = self.network.peers.get(&self.target).ok_or_else(unknown)?;
                Connection::new(TcpStream::connect(address).await?)?
            }
        };
        connection.send(&request).await?;
        let response: Result<T, String> = connection.receive().await?;
        self.connection = Some(connection);
        response.map_err(io::Error::other)
    }
}

impl RaftNetworkV2<Types> for Link {
    type SnapshotData = Vec<u8>;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        let result: StreamAppendResult<Types> =
            self.call(RPCTypes::AppendEntries, Request::Append(request), option).await?;
        Ok(result.map_err(Into::into))
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.call(RPCTypes::Vote, Request::Vote(request), option).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.call(RPCTypes::Vote, Request::PreVote(request), option).await
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, RPCError<Types>> {
        self.call(RPCTypes::TransferLeader, Request::TakeOver(request), option).await
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<Types>,
        snapshot: SnapshotOf<Types, Vec<u8>>,
        _: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let request = Request::InstallSnapshot(vote, snapshot.meta, snapshot.snapshot);
        Ok(self.call(RPCTypes::InstallSnapshot, request, option).await?)
    }
}
