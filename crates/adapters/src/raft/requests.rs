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

/// The maximum number of pending requests, which bounds memory if the node does not tick. Beyond
/// it, the oldest request times out.
const MAX_PENDING: usize = 1 << 17;

/// How many appends are searched for the one that a follower rejected.
const MAX_REJECTION_CANDIDATES: usize = 256;

/// The requests to one peer that have no response yet. Each expires after an election timeout.
#[derive(Default)]
pub(super) struct Requests {
    /// By sequence number, in the order of sending.
    pending: BTreeMap<u64, Request>,
    /// The key and the sequence number of each pending request, for matching responses.
    by_key: BTreeSet<(Key, u64)>,
    /// The last sequence number that was used.
    last_number: u64,
    /// The highest sequence number that was matched exactly to a response.
    last_answered: u64,
}

struct Request {
    key: Key,
    /// For an append, the index of the entry that precedes its entries.
    previous: u64,
    /// The node's tick count when the request was sent.
    tick: u64,
    sent: Stamp,
}

/// The part of a request that its response echoes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    /// The index of the last entry.
    Append(u64),
    /// A hash of the context, which identifies the read that the heartbeat confirms.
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
    pub(super) fn sent(&mut self, message: &Message, peer: &PeerMetrics, tick: u64, now: Stamp) {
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
        self.pending
            .insert(self.last_number, Request { key, previous: message.index, tick, sent: now });
        self.by_key.insert((key, self.last_number));
    }

    /// Counts the request that `message` responds to, if any.
    pub(super) fn received(
        &mut self,
        message: &Message,
        metrics: &RaftMetrics,
        peer: &PeerMetrics,
    ) {
        let (number, is_timed) = match message.get_msg_type() {
            MessageType::MsgAppendResponse => match self.find_append_by_index(message) {
                Some(number) => (Some(number), true),
                None => (self.find_append_without_index(message), false),
            },
            // Heartbeats without a read context are indistinguishable. The response is matched to
            // the newest one, so that an older heartbeat that was lost still times out. The match
            // is a guess, so no round-trip time is recorded.
            MessageType::MsgHeartbeatResponse => (self.newest(Key::heartbeat(message)), false),
            MessageType::MsgRequestVoteResponse => (self.newest(Key::Vote), true),
            MessageType::MsgRequestPreVoteResponse => (self.newest(Key::PreVote), true),
            _ => return,
        };
        let Some(number) = number else { return };
        let Some(request) = self.remove(number) else { return };
        peer.requests(request.key.rpc()).ok.inc();
        if is_timed {
            self.last_answered = self.last_answered.max(number);
            metrics.rpc_duration.at(request.key.rpc()).record(request.sent.elapsed_ns());
        }
    }

    /// Finds the append whose index `response` echoes. An append that is older than an answered
    /// request was probably lost and sent again, so newer appends are preferred.
    fn find_append_by_index(&self, response: &Message) -> Option<u64> {
        let key = Key::Append(response.index);
        if response.request_snapshot != raft::INVALID_INDEX {
            None
        } else if response.reject {
            // A rejection echoes the index before the append's first entry. Appends are ordered by
            // their last entry, so the rejected append is among the first whose key is at least
            // that index.
            let later = self.by_key.range((key, 0)..=(Key::Append(u64::MAX), u64::MAX));
            let numbers = later.map(|(_, number)| *number);
            let candidates = numbers.take(MAX_REJECTION_CANDIDATES);
            candidates
                .filter(|number| self.pending[number].previous == response.index)
                .min_by_key(|number| (*number < self.last_answered, *number))
        } else {
            let next = self.by_key.range((key, self.last_answered)..=(key, u64::MAX)).next();
            next.map(|(_, number)| *number).or_else(|| self.newest(key))
        }
    }

    /// Finds the request for a response that echoes no index. This happens in three cases: the
    /// follower has already committed the entries and returns its commit index; it is waiting for a
    /// snapshot and requests one; or it returns its term to a deposed leader.
    fn find_append_without_index(&self, response: &Message) -> Option<u64> {
        if response.request_snapshot != raft::INVALID_INDEX || response.index == 0 {
            let mut newest = self.pending.iter().rev();
            return newest
                .find(|(_, request)| request.key.rpc() == Rpc::AppendEntries)
                .map(|(number, _)| *number);
        }
        let key = (Key::Append(response.index), 0);
        // The response holds the follower's commit index. Prefer the last append that ends before
        // that index, and otherwise take one that contains it.
        let covered = self.by_key.range(..key).next_back().filter(|_| !response.reject);
        let next = self.by_key.range(key..=(Key::Append(u64::MAX), u64::MAX)).next();
        let overlapping = next.filter(|(_, number)| self.pending[number].previous < response.index);
        covered.or(overlapping).map(|(_, number)| *number)
    }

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

    /// Counts the newest request as failed.
    pub(super) fn unreachable(&mut self, peer: &PeerMetrics) {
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

    /// Returns a message whose context identifies the read request number `read`.
    fn message(kind: MessageType, read: usize) -> Message {
        let mut message =
            Message { context: read.to_le_bytes().to_vec().into(), ..Message::default() };
        message.set_msg_type(kind);
        message
    }

    #[test]
    fn lost_heartbeats_are_bounded_and_expire_although_later_ones_are_answered() {
        let registry = Registry::new();
        let metrics = RaftMetrics::register(&registry).unwrap();
        let (peer, mut requests, now) = (metrics.peer("2"), Requests::default(), Stamp::now());
        let counters = peer.requests(Rpc::AppendEntries);
        for read in 0..MAX_PENDING + 3 {
            requests.sent(&message(MessageType::MsgHeartbeat, read), &peer, 0, now);
        }
        assert_eq!((requests.pending.len(), counters.error.value()), (MAX_PENDING, 3));
        requests.sent(&message(MessageType::MsgHeartbeat, 0), &peer, 1, now);
        requests.received(&message(MessageType::MsgHeartbeatResponse, 0), &metrics, &peer);
        requests.expire(&peer, 1);
        assert_eq!((counters.ok.value(), counters.error.value()), (1, MAX_PENDING as u64 + 3));
        assert!(requests.pending.is_empty() && requests.by_key.is_empty());
    }
}
