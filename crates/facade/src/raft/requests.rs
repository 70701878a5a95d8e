//! Pairs the one-way messages between this node and one peer into requests and responses.

use raft::eraftpb::{Message, MessageType};
use std::collections::VecDeque;
use tachometer_catalogue::raft::{PeerMetrics, RaftMetrics, Rpc, RpcError};
use tachometer_engine::Stamp;

/// The requests to one peer that have no response yet, oldest first. Each expires after an election timeout.
#[derive(Default)]
pub(super) struct Requests(VecDeque<Request>);

struct Request {
    kind: Kind,
    tick: u64,
    sent: Stamp,
}

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    /// The entries after `previous`, up to `last`.
    Append {
        previous: u64,
        last: u64,
    },
    Heartbeat,
    Vote,
    PreVote,
}

impl Kind {
    fn rpc(self) -> Rpc {
        match self {
            Kind::Append { .. } | Kind::Heartbeat => Rpc::AppendEntries,
            Kind::Vote | Kind::PreVote => Rpc::Vote,
        }
    }
}

impl Requests {
    /// Waits for a response to `message`, if it is a request.
    pub(super) fn sent(&mut self, message: &Message, tick: u64, now: Stamp) {
        let (previous, entries) = (message.index, message.get_entries().len() as u64);
        let kind = match message.get_msg_type() {
            MessageType::MsgAppend => Kind::Append { previous, last: previous + entries },
            MessageType::MsgHeartbeat => Kind::Heartbeat,
            MessageType::MsgRequestVote => Kind::Vote,
            MessageType::MsgRequestPreVote => Kind::PreVote,
            _ => return,
        };
        self.0.push_back(Request { kind, tick, sent: now });
    }

    /// Counts the request that `message` responds to, if any.
    pub(super) fn received(&mut self, message: &Message, all: &RaftMetrics, peer: &PeerMetrics) {
        let first = |is: &dyn Fn(Kind) -> bool| self.0.iter().position(|request| is(request.kind));
        let latest = |kind| self.0.iter().rposition(|request| request.kind == kind);
        let (at, is_timed) = match message.get_msg_type() {
            MessageType::MsgAppendResponse => {
                let exact = first(&|kind| match kind {
                    Kind::Append { previous, .. } if message.reject => previous == message.index,
                    Kind::Append { last, .. } => last == message.index,
                    _ => false,
                });
                // A follower that has already committed the entries responds with its commit index.
                let covers =
                    |kind| matches!(kind, Kind::Append { last, .. } if last < message.index);
                (exact.or_else(|| first(&covers)), exact.is_some())
            }
            // Heartbeats look alike, so after a lost one the pairing would give wrong times.
            MessageType::MsgHeartbeatResponse => (first(&|kind| kind == Kind::Heartbeat), false),
            MessageType::MsgRequestVoteResponse => (latest(Kind::Vote), true),
            MessageType::MsgRequestPreVoteResponse => (latest(Kind::PreVote), true),
            _ => return,
        };
        let Some(request) = at.and_then(|at| self.0.remove(at)) else { return };
        peer.requests(request.kind.rpc()).ok.inc();
        if is_timed {
            all.rpc_duration.at(request.kind.rpc()).record(request.sent.elapsed_ns());
        }
    }

    /// Counts the newest request as failed.
    pub(super) fn unreachable(&mut self, peer: &PeerMetrics) {
        if let Some(request) = self.0.pop_back() {
            peer.requests(request.kind.rpc()).failed(RpcError::Network);
        }
    }

    /// Counts the requests that were sent before `tick` as timed out.
    pub(super) fn expire(&mut self, peer: &PeerMetrics, tick: u64) {
        let expired = self.0.partition_point(|request| request.tick < tick);
        for request in self.0.drain(..expired) {
            peer.requests(request.kind.rpc()).failed(RpcError::Timeout);
        }
    }
}
