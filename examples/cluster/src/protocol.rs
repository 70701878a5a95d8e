//! The messages of clients and peers. Each is one line of JSON on a TCP connection. The response to
//! a request is `{"Ok": VALUE}` or `{"Err": "REASON"}`.

use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest, VoteRequest};
use openraft::type_config::alias::{SnapshotMetaOf, VoteOf};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::{fmt, io};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;

openraft::declare_raft_types!(pub Types: D = Put, R = (), NodeId = u64, Node = ());

/// The command in a log entry.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Put {
    pub key: String,
    pub value: String,
}

impl fmt::Display for Put {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "put {}", self.key)
    }
}

#[derive(Debug, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Request {
    // From clients.
    Put(Put),
    Get(String),
    // From administrators.
    Status,
    AddLearner(u64),
    /// Replaces the voters. A new voter must be a learner, and a former voter leaves the cluster.
    SetVoters(BTreeSet<u64>),
    TransferLeader(u64),
    TakeSnapshot,
    // From peers.
    Append(AppendEntriesRequest<Types>),
    Vote(VoteRequest<Types>),
    PreVote(VoteRequest<Types>),
    TakeOver(TransferLeaderRequest<Types>),
    InstallSnapshot(VoteOf<Types>, SnapshotMetaOf<Types>, Vec<u8>),
}

#[derive(Debug)]
pub struct Connection(BufReader<TcpStream>);

impl Connection {
    pub fn new(stream: TcpStream) -> io::Result<Self> {
        stream.set_nodelay(true)?;
        Ok(Self(BufReader::new(stream)))
    }

    pub async fn send(&mut self, message: &impl Serialize) -> io::Result<()> {
        let mut line = serde_json::to_vec(message)?;
        line.push(b'\n');
        self.0.write_all(&line).await
    }

    /// Returns an error of the kind `InvalidData` if the next line is not a `T`.
    pub async fn receive<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        let mut line = String::new();
        if self.0.read_line(&mut line).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        serde_json::from_str(&line)
            .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
    }
}
