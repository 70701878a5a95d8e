//! Pairs the one-way messages between this node and one peer into requests and responses.
//!
//! Messages have no IDs, so a response is matched by the fields that it echoes from its request.
//! Every lookup takes logarithmic time, because an outage under load leaves thousands of requests
//! waiting.

use raft::eraftpb::{Message, MessageType};
use std::collections::{BTreeMap, BTreeSet};
use std::hash::BuildHasher as _;
use tachometer_catalogue::raft::{PeerMetrics, RaftMetrics, Rpc, RpcError};
use tachometer_engine::Stamp;

/// The maximum number of pending requests. At this limit, a new request makes the oldest request
/// time out. Requests normally expire when the node ticks, so this bounds memory if ticks stop.
const MAX_PENDING: usize = 1 << 17;

/// How many appends are searched for the one that a follower rejected.
const MAX_REJECTION_CANDIDATES: usize = 256;

/// The requests to one peer that have no response yet. Each expires after an election timeout.
#[derive(Default)]
pub(super) struct Requests {
    /// The requests by sequence number. Sequence numbers are assigned in the order of sending.
    pending: BTreeMap<u64, Request>,
    /// The key and the sequence number of each pending request, for matching responses.
    by_key: BTreeSet<(Key, u64)>,
    /// The last sequence number that was used.
    last_number: u64,
    /// The highest sequence number of a request that was matched to a response without guessing.
    last_matched: u64,
}

struct Request {
    key: Key,
    /// For an append, the log index just before its first entry.
    prev_log_index: u64,
    /// The node's tick count when the request was sent.
    tick: u64,
    sent_at: Stamp,
}

/// The part of a request that its response echoes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    /// An append, identified by the index of its last entry.
    Append(u64),
    /// A heartbeat, identified by a hash of its `context` field. The context names the read-index
    /// request that the heartbeat confirms, if any.
    Heartbeat(u64),
    Vote,
    PreVote,
}

impl Key {
    fn heartbeat(message: &Message) -> Key {
        Key::Heartbeat(foldhash::fast::FixedState::default().hash_one(message.get_context()))
    }

    fn rpc(self) -> Rpc {
        match self {
            Key::Append(_) | Key::Heartbeat(_) => Rpc::AppendEntries,
            Key::Vote | Key::PreVote => Rpc::Vote,
        }
    }
}

impl Requests {
    /// Adds `message` to the pending requests, if it is a request.
    pub(super) fn on_sent(&mut self, message: &Message, peer: &PeerMetrics, tick: u64, now: Stamp) {
        let key = match message.get_msg_type() {
            MessageType::MsgAppend => {
                Key::Append(message.index + message.get_entries().len() as u64)
            }
            MessageType::MsgHeartbeat => Key::heartbeat(message),
            MessageType::MsgRequestVote => Key::Vote,
            MessageType::MsgRequestPreVote => Key::PreVote,
            _ => return,
        };
        if self.pending.len() == MAX_PENDING {
            self.fail(self.pending.keys().next().copied(), peer, RpcError::Timeout);
        }
        self.last_number += 1;
        let request = Request { key, prev_log_index: message.index, tick, sent_at: now };
        self.pending.insert(self.last_number, request);
        self.by_key.insert((key, self.last_number));
    }

    /// If `message` responds to a pending request, counts that request as successful. Returns the
    /// round-trip time in nanoseconds, if it is known.
    pub(super) fn on_received(
        &mut self,
        message: &Message,
        metrics: &RaftMetrics,
        peer: &PeerMetrics,
    ) -> Option<u64> {
        let (number, is_exact_match) = match message.get_msg_type() {
            MessageType::MsgAppendResponse => match self.find_append_by_index(message) {
                Some(number) => (Some(number), true),
                None => (self.find_append_without_index(message), false),
            },
            // Heartbeats with an empty context are indistinguishable. The response is matched to
            // the newest heartbeat, so that an older heartbeat that was lost still times out. The
            // match is a guess, so no round-trip time is recorded.
            MessageType::MsgHeartbeatResponse => (self.newest(Key::heartbeat(message)), false),
            MessageType::MsgRequestVoteResponse => (self.newest(Key::Vote), true),
            MessageType::MsgRequestPreVoteResponse => (self.newest(Key::PreVote), true),
            _ => return None,
        };
        let number = number?;
        let request = self.remove(number)?;
        peer.requests(request.key.rpc()).ok.inc();
        is_exact_match.then(|| {
            self.last_matched = self.last_matched.max(number);
            let duration_ns = request.sent_at.elapsed_ns();
            metrics.rpc_duration.at(request.key.rpc()).record(duration_ns);
            duration_ns
        })
    }

    /// Returns the sequence number of the append whose index `response` echoes.
    ///
    /// If several appends match, prefers the first one that was sent after the last matched
    /// request. An append sent before that request was probably lost, and has been sent again.
    fn find_append_by_index(&self, response: &Message) -> Option<u64> {
        let key = Key::Append(response.index);
        if response.request_snapshot != raft::INVALID_INDEX {
            None
        } else if response.reject {
            // A rejection echoes the index before the append's first entry, but appends are keyed
            // by their last entry. Scan the appends that end at or after the echoed index. The
            // rejected append is near the start of that range.
            let later_appends = self.by_key.range((key, 0)..=(Key::Append(u64::MAX), u64::MAX));
            let numbers = later_appends.map(|(_, number)| *number);
            let candidates = numbers.take(MAX_REJECTION_CANDIDATES);
            candidates
                .filter(|number| self.pending[number].prev_log_index == response.index)
                .min_by_key(|number| (*number < self.last_matched, *number))
        } else {
            let next = self.by_key.range((key, self.last_matched)..=(key, u64::MAX)).next();
            next.map(|(_, number)| *number).or_else(|| self.newest(key))
        }
    }

    /// Guesses the sequence number of the request for a response that does not echo its index.
    ///
    /// There are three such responses:
    ///
    /// - The follower has already committed the entries, and returns its commit index.
    /// - The follower is waiting for a snapshot, and requests that snapshot.
    /// - The follower returns its newer term to a deposed leader.
    fn find_append_without_index(&self, response: &Message) -> Option<u64> {
        // A snapshot request or a response to a deposed leader has no usable index, so choose the
        // newest append or heartbeat.
        if response.request_snapshot != raft::INVALID_INDEX || response.index == 0 {
            let mut newest = self.pending.iter().rev();
            return newest
                .find(|(_, request)| request.key.rpc() == Rpc::AppendEntries)
                .map(|(number, _)| *number);
        }
        let key = (Key::Append(response.index), 0);
        // The response holds the follower's commit index. Prefer the last append that ends before
        // that index. Otherwise, choose the next append if it contains that index.
        let preceding = if response.reject { None } else { self.by_key.range(..key).next_back() };
        let next = self.by_key.range(key..=(Key::Append(u64::MAX), u64::MAX)).next();
        let overlapping =
            next.filter(|(_, number)| self.pending[number].prev_log_index < response.index);
        preceding.or(overlapping).map(|(_, number)| *number)
    }

    /// Returns the sequence number of the newest pending request with `key`.
    fn newest(&self, key: Key) -> Option<u64> {
        self.by_key.range((key, 0)..=(key, u64::MAX)).next_back().map(|(_, number)| *number)
    }

    fn remove(&mut self, number: u64) -> Option<Request> {
        let request = self.pending.remove(&number)?;
        self.by_key.remove(&(request.key, number));
        Some(request)
    }

    fn fail(&mut self, number: Option<u64>, peer: &PeerMetrics, error: RpcError) {
        if let Some(request) = number.and_then(|number| self.remove(number)) {
            peer.requests(request.key.rpc()).failed(error);
        }
    }

    /// Called when the application reports the peer as unreachable. Counts the newest request as
    /// failed.
    pub(super) fn on_unreachable(&mut self, peer: &PeerMetrics) {
        self.fail(self.pending.keys().next_back().copied(), peer, RpcError::Network);
    }

    /// Counts the requests that were sent before `tick` as timed out.
    pub(super) fn expire(&mut self, peer: &PeerMetrics, tick: u64) {
        while let Some((&number, oldest)) = self.pending.first_key_value()
            && oldest.tick < tick
        {
            self.fail(Some(number), peer, RpcError::Timeout);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tachometer_engine::Registry;

    /// Returns a message whose context holds `read_id`, the ID of a read-index request.
    fn message(kind: MessageType, read_id: usize) -> Message {
        let mut message =
            Message { context: read_id.to_le_bytes().to_vec().into(), ..Message::default() };
        message.set_msg_type(kind);
        message
    }

    #[test]
    fn lost_heartbeats_are_bounded_and_expire_although_later_ones_are_answered() {
        let registry = Registry::new();
        let metrics = RaftMetrics::register(&registry).unwrap();
        let (peer, mut requests, now) = (metrics.peer("2"), Requests::default(), Stamp::now());
        let counters = peer.requests(Rpc::AppendEntries);
        for read_id in 0..MAX_PENDING + 3 {
            requests.on_sent(&message(MessageType::MsgHeartbeat, read_id), &peer, 0, now);
        }
        assert_eq!((requests.pending.len(), counters.error.value()), (MAX_PENDING, 3));
        requests.on_sent(&message(MessageType::MsgHeartbeat, 0), &peer, 1, now);
        requests.on_received(&message(MessageType::MsgHeartbeatResponse, 0), &metrics, &peer);
        requests.expire(&peer, 1);
        assert_eq!((counters.ok.value(), counters.error.value()), (1, MAX_PENDING as u64 + 3));
        assert!(requests.pending.is_empty() && requests.by_key.is_empty());
    }
}
