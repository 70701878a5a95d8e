//! Records the result and the duration of requests to peers.

use super::NodeId;
use super::state::ProbeState;
use crate::consensus::member::{Member, Peer};
use crate::consensus::response_timer::ResponseTimer;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;
use tachometer_catalogue::raft::{Direction, Outcome, Rpc, RpcError};
use tachometer_engine::{Counter, Stamp};

/// The metrics of a connection to one peer. The peer's series stay registered while this exists.
///
/// `K` is the application's implementation of `Contents`, which describes its entries, snapshots
/// and errors.
pub(crate) struct Connection<Id, K> {
    pub state: Arc<ProbeState<Id, K>>,
    member: Arc<Member>,
    // A successful append-entries request updates the handles below. They are copied from `member`,
    // where they are spread over several cache lines.
    response_timer: Arc<ResponseTimer>,
    appends_sent: Counter,
    append_bytes_sent: Counter,
    appends_succeeded: Counter,
}

/// The number of operations that a sampled duration represents. `None` if the operation is not
/// timed.
pub(crate) type SampleWeight = Option<NonZeroU32>;

/// The weight of RPCs that are rare enough to time every call.
pub(crate) const ALWAYS_TIMED: SampleWeight = NonZeroU32::new(1);
pub(crate) const UNTIMED: SampleWeight = None;

/// A request in flight.
pub(crate) struct Request {
    rpc: Rpc,
    timeout: Duration,
    pub started: Stamp,
    weight: SampleWeight,
}

impl Request {
    #[inline]
    pub fn start(rpc: Rpc, timeout: Duration, weight: SampleWeight) -> Request {
        Request { rpc, timeout, started: Stamp::now(), weight }
    }
}

impl<Id: NodeId, K> Connection<Id, K> {
    pub fn new(state: &Arc<ProbeState<Id, K>>, target: &Id) -> Self {
        let member = state.members.get_or_register(&state.metrics, target);
        let Peer { metrics, response_timer, .. } = member.peer(&state.metrics, target);
        Connection {
            state: state.clone(),
            response_timer: response_timer.clone(),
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
        // Group the updates, so that a metrics snapshot contains either both or neither.
        let group = tachometer_engine::group();
        group.add(&self.appends_sent, 1);
        group.add(&self.append_bytes_sent, bytes);
    }

    /// Starts a request, and returns a guard for recording its result.
    #[inline]
    pub fn start_call(&self, rpc: Rpc, timeout: Duration, weight: SampleWeight) -> Call<'_, Id, K> {
        Call { connection: self, request: Some(Request::start(rpc, timeout, weight)) }
    }

    /// Starts the transfer of a whole Raft snapshot. The transport enforces the timeout.
    pub fn start_snapshot_transfer(&self) -> Call<'_, Id, K> {
        self.start_call(Rpc::InstallSnapshot, Duration::MAX, ALWAYS_TIMED)
    }

    /// Records the result of `request`. A duration is recorded only if the request succeeded.
    #[inline]
    pub fn finish(&self, request: Request, result: Result<(), RpcError>) {
        if request.rpc == Rpc::AppendEntries && request.weight == UNTIMED && result.is_ok() {
            self.appends_succeeded.inc();
            self.on_response(&request);
        } else {
            self.finish_slow(request, result);
        }
    }

    #[inline]
    fn on_response(&self, request: &Request) {
        if let Some(duration_ns) = self.response_timer.on_response_to_call(request.started)
            && request.rpc == Rpc::AppendEntries
        {
            self.peer().link.on_round_trip(duration_ns);
        }
    }

    /// The slow path of `finish`, for errors, timed requests, and RPCs other than append-entries.
    #[cold]
    fn finish_slow(&self, request: Request, result: Result<(), RpcError>) {
        let counters = self.peer().metrics.requests(request.rpc);
        match result {
            Ok(()) => {
                counters.ok.inc();
                self.on_response(&request);
                if let Some(weight) = request.weight {
                    let durations = self.state.metrics.rpc_duration.at(request.rpc);
                    durations.record_n(request.started.elapsed_ns(), weight.get().into());
                }
            }
            Err(error) => {
                counters.failed(error);
                self.response_timer.on_call_failed();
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
