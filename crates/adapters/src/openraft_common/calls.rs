//! Records the result and the duration of requests to peers, and the result of client writes.

use super::NodeId;
use super::state::ProbeState;
use super::writes::{ClientWrites, WriteStart};
use crate::consensus::member::{Member, Peer};
use crate::consensus::silence::Silence;
use std::sync::Arc;
use std::time::Duration;
use tachometer_catalogue::raft::{Direction, Outcome, RaftMetrics, Rpc, RpcError};
use tachometer_engine::{Counter, Stamp};

/// The metrics of a connection to one peer. The peer's series stay registered while this exists.
///
/// `K` is the application's implementation of `Contents`, which describes its entries, snapshots
/// and errors.
pub(crate) struct Connection<Id, K> {
    pub state: Arc<ProbeState<Id, K>>,
    member: Arc<Member>,
    // A successful append-entries request updates the handles below. They are copied from `member`,
    // where they are spread over several cache lines. `silence` measures how long the leader has
    // waited for the peer's response.
    silence: Arc<Silence>,
    appends_sent: Counter,
    append_bytes_sent: Counter,
    appends_succeeded: Counter,
}

/// A request in flight.
pub(crate) struct Request {
    rpc: Rpc,
    timeout: Duration,
    pub started: Stamp,
    /// The number of requests that this request's duration represents, because only a sample of
    /// requests is timed. 0 if this request is not timed.
    weight: u32,
}

impl Request {
    #[inline]
    pub fn start(rpc: Rpc, timeout: Duration, weight: u32) -> Request {
        Request { rpc, timeout, started: Stamp::now(), weight }
    }
}

impl<Id: NodeId, K> Connection<Id, K> {
    pub fn new(state: &Arc<ProbeState<Id, K>>, target: &Id) -> Self {
        let member = state.members.with(&state.metrics, target, Arc::clone);
        let Peer { metrics, silence, .. } = member.peer(&state.metrics, target);
        Connection {
            state: state.clone(),
            silence: silence.clone(),
            appends_sent: metrics.append_entries_sent.clone(),
            append_bytes_sent: metrics.append_entries_sent_bytes.clone(),
            appends_succeeded: metrics.requests(Rpc::AppendEntries).ok.clone(),
            member,
        }
    }
}

impl<Id, K> Connection<Id, K> {
    #[inline]
    pub fn peer(&self) -> &Peer {
        self.member.peer.get().expect("`Connection::new` registers the peer")
    }

    /// Counts an append-entries request with `bytes` of entries.
    #[inline]
    pub fn count_append_sent(&self, bytes: u64) {
        if bytes == 0 {
            return self.appends_sent.inc();
        }
        let group = tachometer_engine::group();
        group.add(&self.appends_sent, 1);
        group.add(&self.append_bytes_sent, bytes);
    }

    /// Starts a request, and returns a guard for recording its result. See [`Request`] for the
    /// meaning of `weight`.
    #[inline]
    pub fn start_call(&self, rpc: Rpc, timeout: Duration, weight: u32) -> Call<'_, Id, K> {
        Call { connection: self, request: Some(Request::start(rpc, timeout, weight)) }
    }

    /// Starts the transfer of a whole Raft snapshot. The request is always timed. It has no timeout
    /// here, because the transport enforces its own.
    pub fn start_snapshot_transfer(&self) -> Call<'_, Id, K> {
        self.start_call(Rpc::InstallSnapshot, Duration::MAX, 1)
    }

    /// Records the result of `request`. A duration is recorded only if the request succeeded.
    #[inline]
    pub fn finish(&self, request: Request, result: Result<(), RpcError>) {
        if request.rpc == Rpc::AppendEntries && request.weight == 0 && result.is_ok() {
            self.appends_succeeded.inc();
            self.silence.on_response_to_call(request.started);
        } else {
            self.finish_slow(request, result);
        }
    }

    /// The slow path of `finish`, for errors, timed requests, and RPCs other than append-entries.
    #[cold]
    fn finish_slow(&self, request: Request, result: Result<(), RpcError>) {
        let counters = self.peer().metrics.requests(request.rpc);
        match result {
            Ok(()) => {
                counters.ok.inc();
                self.silence.on_response_to_call(request.started);
                if request.weight > 0 {
                    let durations = self.state.metrics.rpc_duration.at(request.rpc);
                    durations.record_n(request.started.elapsed_ns(), request.weight.into());
                }
            }
            Err(error) => {
                counters.failed(error);
                self.silence.on_call_failed();
            }
        }
    }

    /// Called when openraft drops a request without a result. openraft enforces timeouts this way,
    /// so the request counts as timed out if its timeout has passed. Otherwise it is not counted.
    pub fn abandon(&self, request: Request) {
        if Duration::from_nanos(request.started.elapsed_ns()) >= request.timeout {
            self.finish(request, Err(RpcError::Timeout));
        }
    }
}

/// A request that is [abandoned](Connection::abandon) if it is dropped without a result.
pub(crate) struct Call<'a, Id, K> {
    connection: &'a Connection<Id, K>,
    request: Option<Request>,
}

impl<'a, Id, K> Call<'a, Id, K> {
    /// Returns the application's implementation of `Contents`.
    pub fn contents(&self) -> &'a K {
        &self.connection.state.contents
    }

    #[inline]
    pub fn finish(mut self, result: Result<(), RpcError>) {
        if let Some(request) = self.request.take() {
            self.connection.finish(request, result);
        }
    }

    /// Records the end of a snapshot transfer. `Err(None)` is a local failure, which is not counted
    /// against the peer.
    pub fn finish_snapshot(self, result: Result<(), Option<RpcError>>) {
        let outcome = if result.is_ok() { Outcome::Ok } else { Outcome::Error };
        self.connection.state.metrics.snapshot_transfers.at((Direction::Send, outcome)).inc();
        match result {
            Ok(()) => self.finish(Ok(())),
            Err(Some(reason)) => self.finish(Err(reason)),
            Err(None) => {}
        }
    }
}

impl<Id, K> Drop for Call<'_, Id, K> {
    #[inline]
    fn drop(&mut self) {
        if let Some(request) = self.request.take() {
            self.connection.abandon(request);
        }
    }
}

/// A client's write in progress. It is counted when it is dropped, so that a cancelled write counts
/// as an error.
pub(crate) struct ClientWrite<'a> {
    metrics: &'a RaftMetrics,
    writes: &'a ClientWrites,
    /// The number of application commands in the write.
    commands: u64,
    start: WriteStart,
    /// The log index of the write, set when it succeeds.
    index: Option<u64>,
}

impl<'a> ClientWrite<'a> {
    #[inline]
    pub fn start<Id, K>(state: &'a ProbeState<Id, K>, commands: u64) -> Self {
        let (metrics, writes) = (&state.metrics, &*state.client_writes);
        ClientWrite { metrics, writes, commands, start: writes.begin(), index: None }
    }

    #[inline]
    pub fn succeeded(mut self, index: u64) {
        self.index = Some(index);
    }
}

impl Drop for ClientWrite<'_> {
    #[inline]
    fn drop(&mut self) {
        let outcome = if self.index.is_some() { Outcome::Ok } else { Outcome::Error };
        self.metrics.proposals.at(outcome).add(self.commands);
        self.writes.end(self.start, self.index);
    }
}
