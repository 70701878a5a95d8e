//! Records the result and the duration of requests to peers.

use super::NodeId;
use super::state::ProbeState;
use crate::recording::link::{Link, Traffic};
use crate::recording::member::{Member, Peer};
use crate::series::Kind;
use crate::time::{Instant, RunningTime, now};
use crate::timeline::Timeline;
use std::sync::Arc;
use std::time::Duration;
use tachometer_catalogue::raft::{Direction, Outcome, Rpc, RpcError};

/// The metrics of a connection to one peer. The peer's series stay registered while this exists.
///
/// `K` is the application's implementation of `Contents`, which describes its entries, snapshots
/// and errors.
pub(crate) struct Connection<Id, K> {
    pub state: Arc<ProbeState<Id, K>>,
    member: Arc<Member>,
    // Copies of pointers that `member` and `state` also hold, which spare each request some cache
    // misses.
    pub link: Arc<Link>,
    timeline: Arc<Timeline>,
}

/// A request in flight.
pub(crate) struct Request {
    pub rpc: Rpc,
    pub timeout: Duration,
    /// The start of the request, on the clock that stands still while the node's loop is stalled.
    pub started: RunningTime,
    /// Whether `started` is exact. If not, it is only the latest possible start, and no duration is
    /// recorded.
    pub is_timed: bool,
}

impl<Id: NodeId, K> Connection<Id, K> {
    pub fn new(state: &Arc<ProbeState<Id, K>>, target: &Id) -> Self {
        let member = state.replica.peer(target);
        state.replica.timeline.peers.add(&member);
        Connection {
            state: state.clone(),
            link: member.as_peer().link.clone(),
            timeline: state.replica.timeline.clone(),
            member,
        }
    }
}

impl<Id, K> Connection<Id, K> {
    #[inline]
    pub fn peer(&self) -> &Peer {
        self.member.as_peer()
    }

    /// Converts `now` to the node's running time, a clock that stands still while its loop is
    /// stalled.
    #[inline]
    pub fn running(&self, now: Instant) -> RunningTime {
        self.timeline.watchdog.running(now)
    }

    #[inline]
    pub fn start_request(&self, rpc: Rpc, timeout: Duration) -> Request {
        Request { rpc, timeout, started: self.running(now()), is_timed: true }
    }

    /// Counts an append-entries request with `bytes` of entries.
    #[inline]
    pub fn count_append_sent(&self, bytes: u64) {
        if self.timeline.sampling.is_enabled() {
            self.link.tallies[Traffic::Sent as usize].add(1);
            return self.link.tallies[Traffic::SentBytes as usize].add(bytes);
        }
        let counters = &self.link.counters;
        if bytes == 0 {
            return counters[Traffic::Sent as usize].inc();
        }
        // Group the updates, so that a metrics snapshot contains either both or neither.
        let group = tachometer_engine::group();
        counters[Traffic::Sent as usize].add_in(&group, 1);
        counters[Traffic::SentBytes as usize].add_in(&group, bytes);
    }

    /// Starts a request, and returns a guard for recording its result.
    #[inline]
    pub fn start_call(&self, rpc: Rpc, timeout: Duration) -> Call<'_, Id, K> {
        Call { connection: self, request: Some(self.start_request(rpc, timeout)) }
    }

    /// Starts the transfer of a whole Raft snapshot. The transport enforces the timeout.
    pub fn start_snapshot_transfer(&self) -> Call<'_, Id, K> {
        self.start_call(Rpc::InstallSnapshot, Duration::MAX)
    }

    /// Records the result of `request`. A duration is recorded only if the request succeeded.
    #[inline(always)]
    pub fn finish(&self, request: Request, result: Result<(), RpcError>, now: Instant) {
        let running = self.running(now);
        let duration_ns = (running - request.started).ns();
        if request.rpc == Rpc::AppendEntries && request.is_timed && result.is_ok() {
            let sampling = &self.timeline.sampling;
            if sampling.is_enabled() {
                self.link.tallies[Traffic::Succeeded as usize].add(1);
            } else {
                self.link.counters[Traffic::Succeeded as usize].inc();
            }
            sampling.record(Kind::RoundTrip, duration_ns, 1, now);
            self.link.on_response(running);
            self.link.on_round_trip(duration_ns);
        } else {
            self.finish_slow(request, result.map(|()| duration_ns), running);
        }
    }

    /// The slow path of `finish`, for errors, untimed requests, and RPCs other than append-entries.
    #[cold]
    fn finish_slow(&self, request: Request, result: Result<u64, RpcError>, running: RunningTime) {
        let series = self.peer().series();
        let counters = series.peer().requests(request.rpc);
        match result {
            Err(error) => {
                counters.failed(error);
                self.timeline.sampling.on_trouble();
                return self.link.on_failure(running);
            }
            Ok(ns) if request.is_timed => {
                self.timeline.series().raft.rpc_duration.at(request.rpc).record(ns)
            }
            Ok(_) => self.timeline.recorder.dropped_timings.inc(),
        }
        if request.rpc == Rpc::AppendEntries && self.timeline.sampling.is_enabled() {
            self.link.tallies[Traffic::Succeeded as usize].add(1);
        } else {
            counters.ok.inc();
        }
        self.link.on_response(running);
    }

    /// Called when openraft drops a request without a result. openraft enforces timeouts this way,
    /// so the request counts as timed out if its timeout has passed. Otherwise it is not counted.
    pub fn abandon(&self, request: Request) {
        let now = now();
        if (self.running(now) - request.started).duration() >= request.timeout {
            self.finish(request, Err(RpcError::Timeout), now);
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

    /// Records the result, and returns the current time.
    #[inline]
    pub fn finish(mut self, result: Result<(), RpcError>) -> Instant {
        let now = now();
        if let Some(request) = self.request.take() {
            self.connection.finish(request, result, now);
        }
        now
    }

    /// Records the end of a snapshot transfer. `Err(None)` is a local failure, which is not counted
    /// against the peer.
    pub fn finish_snapshot(self, result: Result<(), Option<RpcError>>) {
        let outcome = if result.is_ok() { Outcome::Ok } else { Outcome::Error };
        self.connection
            .timeline
            .series()
            .raft
            .snapshot_transfers
            .at((Direction::Send, outcome))
            .inc();
        match result {
            Ok(()) => self.finish(Ok(())),
            Err(Some(reason)) => self.finish(Err(reason)),
            Err(None) => return,
        };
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
