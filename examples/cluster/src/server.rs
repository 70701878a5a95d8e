//! Answers the requests of clients, administrators and peers.

use crate::machine::Machine;
use crate::protocol::{Connection, Request, Types};
use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::{ClientWriteError, LinearizableReadError, RaftError};
use openraft::raft::StreamAppendError;
use openraft::{Raft, ReadPolicy, Snapshot};
use serde_json::{Value, json, to_value};
use std::error::Error;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tachometer::facade::consensus::{Reads, Reply, Requests, Writes};
use tachometer::facade::openraft_0_10::{Plain, ProbedRaft, ProbedStateMachine};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

/// The time after which a client's read or write fails.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(3);

type Failure = Box<dyn Error + Send + Sync>;
type WriteError = RaftError<Types, ClientWriteError<Types>>;
type ReadError = RaftError<Types, LinearizableReadError<Types>>;

/// Returns what a response means for its client. Being sent to the leader is not a failure.
fn reply(response: &Result<Value, Failure>) -> Reply {
    let Err(error) = response else { return Reply::Served };
    let of_write = error.downcast_ref().and_then(WriteError::forward_to_leader);
    let of_read = error.downcast_ref().and_then(ReadError::forward_to_leader);
    if of_write.or(of_read).is_some() { Reply::Redirected } else { Reply::Failed }
}

#[derive(Debug)]
pub struct Server {
    pub raft: ProbedRaft<Types, Machine>,
    /// With `--plain-raft`, this gets the requests that the wrapper would count.
    pub plain: Option<Raft<Types, ProbedStateMachine<Types, Machine, Plain>>>,
    /// Reports how clients are answered, which decides whether the cluster pages.
    pub requests: Requests,
    /// These optional calls show where a request spends its time. Both are `None` with `--plain-raft`.
    pub writes: Option<Writes>,
    pub reads: Option<Reads>,
    pub values: Machine,
}

impl Server {
    pub async fn serve(self, listener: TcpListener) -> io::Result<()> {
        let server = Arc::new(self);
        loop {
            let (stream, _) = listener.accept().await?;
            tokio::spawn(server.clone().converse(stream));
        }
    }

    /// Answers requests until the connection ends.
    async fn converse(self: Arc<Self>, stream: TcpStream) -> io::Result<()> {
        let mut connection = Connection::new(stream)?;
        loop {
            let response = match connection.receive().await {
                Ok(request) => self.handle(request).await.map_err(|error| error.to_string()),
                Err(error) if error.kind() == io::ErrorKind::InvalidData => Err(error.to_string()),
                Err(error) => return Err(error),
            };
            connection.send(&response).await?;
        }
    }

    /// Reports the requests of clients, but not those of administrators and peers.
    async fn handle(&self, request: Request) -> Result<Value, Failure> {
        match request {
            Request::Put(_) => self.requests.write_async(self.answer(request), reply).await,
            Request::Get(_) => self.requests.read_async(self.answer(request), reply).await,
            _ => self.answer(request).await,
        }
    }

    async fn answer(&self, request: Request) -> Result<Value, Failure> {
        let raft = &self.raft;
        Ok(match request {
            Request::Put(put) => {
                let write = self.writes.as_ref().map(Writes::start);
                let written = match &self.plain {
                    Some(plain) => timeout(CLIENT_TIMEOUT, plain.client_write(put)).await??,
                    None => timeout(CLIENT_TIMEOUT, raft.client_write(put)).await??,
                };
                if let Some(write) = write {
                    write.succeeded(written.log_id.index);
                }
                json!(written.log_id.index)
            }
            Request::Get(key) => {
                timeout(CLIENT_TIMEOUT, self.linearize()).await??;
                json!(self.values.get(&key))
            }
            Request::Status => self.status(),
            Request::AddLearner(id) => json!(raft.add_learner(id, (), false).await?.log_id.index),
            Request::SetVoters(ids) => {
                json!(raft.change_membership(ids, false).await?.log_id.index)
            }
            Request::TransferLeader(id) => to_value(raft.trigger().transfer_leader(id).await?)?,
            Request::TakeSnapshot => to_value(raft.trigger().snapshot().await?)?,
            Request::Append(request) => {
                let result = match &self.plain {
                    Some(plain) => plain.append_entries(request).await?,
                    None => raft.append_entries(request).await?,
                };
                // Only this form of the error can be serialized.
                to_value(result.map_err(StreamAppendError::from))?
            }
            Request::Vote(request) => to_value(raft.vote(request).await?)?,
            Request::PreVote(request) => to_value(raft.pre_vote(request).await?)?,
            Request::TakeOver(request) => to_value(raft.handle_transfer_leader(request).await?)?,
            Request::InstallSnapshot(vote, meta, snapshot) => {
                to_value(raft.install_full_snapshot(vote, Snapshot { meta, snapshot }).await?)?
            }
        })
    }

    /// Waits until the state machine has all writes that have been acknowledged.
    async fn linearize(&self) -> Result<(), Failure> {
        let Some(reads) = &self.reads else {
            self.raft.ensure_linearizable(ReadPolicy::ReadIndex).await?;
            return Ok(());
        };
        let mut read = reads.start();
        let linearizer = self.raft.get_read_linearizer(ReadPolicy::ReadIndex).await?;
        read.confirmed();
        linearizer.await_ready(&self.raft).await?;
        read.succeeded();
        Ok(())
    }

    fn status(&self) -> Value {
        let metrics = self.raft.metrics().borrow_watched().clone();
        json!({
            "leader": metrics.current_leader,
            "voters": Vec::from_iter(self.raft.voter_ids()),
            "learners": Vec::from_iter(self.raft.learner_ids()),
            "applied": metrics.last_applied.map(|id| id.index),
            "purged": metrics.purged.map(|id| id.index),
        })
    }
}
