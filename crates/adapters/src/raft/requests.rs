//! Pairs the one-way messages between this node and one peer into requests and responses.
//!
//! Messages have no IDs, so a response is matched by the fields that it echoes from its request.
//! Every lookup takes logarithmic time, because an outage under load leaves thousands of requests
//! waiting. The requests are in sorted queues instead of trees, so that adding one does not allocate.
//! Most are added at the back and removed from the front, which moves no others.

use crate::consensus::running_ns;
use raft::eraftpb::{Message, MessageType};
use std::collections::VecDeque;
use std::hash::BuildHasher as _;
use tachometer_catalogue::raft::{PeerMetrics, RaftMetrics, Rpc, RpcError};
use tachometer_engine::Stamp;

/// The maximum number of pending requests. At this limit, a new request makes the oldest request
/// time out. Requests normally expire when the node ticks, so this bounds memory if ticks stop.
const MAX_PENDING: usize = 1 << 17;

/// The number of pending requests that fit without an allocation.
const CAPACITY: usize = 16;

/// How many appends are searched for the one that a follower rejected.
const MAX_REJECTION_CANDIDATES: usize = 256;

/// The requests to one peer that have no response yet. Each expires after an election timeout.
pub(super) struct Requests {
    /// The requests by sequence number. Sequence numbers are assigned in the order of sending.
    pending: VecDeque<Request>,
    /// The key and the sequence number of each pending request, in order, for matching responses.
    by_key: VecDeque<(Key, u64)>,
    /// The last sequence number that was used.
    last_number: u64,
    /// The highest sequence number of a request that was matched to a response without guessing.
    last_matched: u64,
}

impl Default for Requests {
    fn default() -> Self {
        let (pending, by_key) =
            (VecDeque::with_capacity(CAPACITY), VecDeque::with_capacity(CAPACITY));
        Requests { pending, by_key, last_number: 0, last_matched: 0 }
    }
}

struct Request {
    number: u64,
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
            self.fail(self.pending.front().map(|oldest| oldest.number), peer, RpcError::Timeout);
        }
        self.last_number += 1;
        let (number, prev_log_index) = (self.last_number, message.index);
        self.pending.push_back(Request { number, key, prev_log_index, tick, sent_at: now });
        self.by_key.insert(self.position((key, number)), (key, number));
    }

    /// If `message` responds to a pending request, counts that request as successful. Returns the
    /// round-trip time in nanoseconds, if it is known.
    pub(super) fn on_received(
        &mut self,
        message: &Message,
        metrics: &RaftMetrics,
        peer: &PeerMetrics,
        now: Stamp,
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
            let duration_ns = running_ns(request.sent_at, now);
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
            let later_appends = self.numbers((key, 0), Key::Append(u64::MAX));
            later_appends
                .take(MAX_REJECTION_CANDIDATES)
                .filter(|number| self.prev_log_index(*number) == Some(response.index))
                .min_by_key(|number| (*number < self.last_matched, *number))
        } else {
            self.numbers((key, self.last_matched), key).next().or_else(|| self.newest(key))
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
            return Some(newest.find(|request| request.key.rpc() == Rpc::AppendEntries)?.number);
        }
        let key = (Key::Append(response.index), 0);
        // The response holds the follower's commit index. Prefer the last append that ends before
        // that index. Otherwise, choose the next append if it contains that index.
        let earlier = self.by_key.range(..self.position(key));
        let preceding = earlier.map(|(_, number)| *number).next_back().filter(|_| !response.reject);
        let next = self.numbers(key, Key::Append(u64::MAX)).next();
        let overlaps = |number: &u64| self.prev_log_index(*number) < Some(response.index);
        preceding.or(next.filter(overlaps))
    }

    /// Returns the sequence number of the newest pending request with `key`.
    fn newest(&self, key: Key) -> Option<u64> {
        self.numbers((key, 0), key).next_back()
    }

    /// Returns the position in `by_key` at which `entry` is or belongs.
    fn position(&self, entry: (Key, u64)) -> usize {
        self.by_key.partition_point(|other| *other < entry)
    }

    /// Returns the sequence numbers in `by_key`, from `first` to the last one with the key `last`.
    fn numbers(&self, first: (Key, u64), last: Key) -> impl DoubleEndedIterator<Item = u64> {
        let range = self.position(first)..self.position((last, u64::MAX));
        self.by_key.range(range).map(|(_, number)| *number)
    }

    fn find(&self, number: u64) -> Option<usize> {
        self.pending.binary_search_by_key(&number, |request| request.number).ok()
    }

    fn prev_log_index(&self, number: u64) -> Option<u64> {
        Some(self.pending[self.find(number)?].prev_log_index)
    }

    fn remove(&mut self, number: u64) -> Option<Request> {
        let request = self.pending.remove(self.find(number)?)?;
        self.by_key.remove(self.position((request.key, number)));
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
        self.fail(self.pending.back().map(|newest| newest.number), peer, RpcError::Network);
    }

    /// Counts the requests that were sent before `tick` as timed out.
    pub(super) fn expire(&mut self, peer: &PeerMetrics, tick: u64) {
        let expired = self.pending.partition_point(|request| request.tick < tick);
        if expired == 0 {
            return;
        }
        for request in self.pending.drain(..expired) {
            peer.requests(request.key.rpc()).failed(RpcError::Timeout);
        }
        let oldest = self.pending.front().map_or(u64::MAX, |oldest| oldest.number);
        self.by_key.retain(|(_, number)| *number >= oldest);
        // Return the memory that an outage has taken.
        self.pending.shrink_to(CAPACITY.max(4 * self.pending.len()));
        self.by_key.shrink_to(CAPACITY.max(4 * self.by_key.len()));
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
        requests.on_received(&message(MessageType::MsgHeartbeatResponse, 0), &metrics, &peer, now);
        requests.expire(&peer, 1);
        assert_eq!((counters.ok.value(), counters.error.value()), (1, MAX_PENDING as u64 + 3));
        assert!(requests.pending.is_empty() && requests.by_key.is_empty());
    }
}
