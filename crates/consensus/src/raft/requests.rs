//! Pairs the one-way messages between this node and one peer into requests and responses.
//!
//! Messages have no IDs, so a response is matched by the fields that it echoes from its request.
//! Responses nearly always come in the order of their requests. One that does not needs a search,
//! which begins after the last request that was answered, because the earlier ones were probably
//! lost.

use crate::consensus::Request;
use raft::eraftpb::{Message, MessageType};
use std::collections::VecDeque;
use std::hash::BuildHasher as _;
use tachometer_catalogue::raft::Rpc;

/// The maximum number of pending requests. At this limit, a new request makes the oldest request
/// time out. Requests normally expire when the node ticks, so this bounds memory if ticks stop.
const MAX_PENDING: usize = 1 << 17;

/// The number of pending requests that stays allocated.
const CAPACITY: usize = 16;

/// The requests to one peer that have no response yet. Each expires after an election timeout.
#[derive(Default)]
pub(super) struct Requests {
    /// In the order of sending.
    pending: VecDeque<Pending>,
    /// The number of `pending` requests that are older than the last one that was matched exactly.
    /// They were probably lost.
    passed: usize,
}

#[derive(Clone, Copy)]
struct Pending {
    kind: MessageType,
    /// For an append, the index of its last entry. For a heartbeat, a hash of its context, which
    /// names the read-index request that it confirms, if any.
    key: u64,
    /// For an append, the log index just before its first entry.
    prev_log_index: u64,
    /// The node's tick count when the request was sent.
    tick: u64,
    request: Request,
}

/// The fields of a received message that the adapter needs. Copying them is cheaper than borrowing
/// the message, which makes the compiler copy all of it.
#[derive(Clone, Copy)]
pub(super) struct Header<'a> {
    pub kind: MessageType,
    pub from: u64,
    pub term: u64,
    pub index: u64,
    pub reject: bool,
    request_snapshot: u64,
    context: &'a [u8],
}

impl Header<'_> {
    #[inline(always)]
    pub fn of(message: &Message) -> Header<'_> {
        let Message { from, term, index, reject, request_snapshot, .. } = *message;
        Header {
            kind: message.get_msg_type(),
            from,
            term,
            index,
            reject,
            request_snapshot,
            context: &message.context,
        }
    }
}

impl Pending {
    fn is_append(&self) -> bool {
        self.kind == MessageType::MsgAppend
    }

    fn rpc(&self) -> Rpc {
        match self.kind {
            MessageType::MsgAppend | MessageType::MsgHeartbeat => Rpc::AppendEntries,
            _ => Rpc::Vote,
        }
    }
}

#[inline]
pub(super) fn hash_of(context: &[u8]) -> u64 {
    if context.is_empty() { 0 } else { foldhash::fast::FixedState::default().hash_one(context) }
}

impl Requests {
    /// Adds a request of this `kind`, with the `key` that [`Pending`] describes. If the oldest
    /// request is dropped to make room, returns its kind.
    #[inline(always)]
    pub fn on_sent(
        &mut self,
        (kind, key): (MessageType, u64),
        prev_log_index: u64,
        request: Request,
        tick: u64,
    ) -> Option<Rpc> {
        let is_full = self.pending.len() == self.pending.capacity();
        let dropped = if is_full { self.reserve_or_evict() } else { None };
        self.pending.push_back(Pending { kind, key, prev_log_index, tick, request });
        dropped
    }

    #[cold]
    fn reserve_or_evict(&mut self) -> Option<Rpc> {
        let dropped = if self.pending.len() < MAX_PENDING { None } else { self.take(0) };
        let len = self.pending.len();
        self.pending.reserve_exact(len.max(4).min(MAX_PENDING - len));
        dropped.map(|it| it.rpc())
    }

    /// Removes and returns the oldest request, if it is the append that ends at `index`.
    #[inline(always)]
    pub fn take_next_append(&mut self, index: u64) -> Option<Request> {
        let next = self
            .pending
            .front()
            .filter(|it| it.key == index && it.is_append() && self.passed == 0)?;
        let request = next.request;
        self.pending.pop_front();
        Some(request)
    }

    /// Removes and returns the request that `response` belongs to. It is untimed if that is a
    /// guess.
    pub fn on_response(&mut self, response: &Header<'_>) -> Option<Request> {
        let newest =
            |kind, key| self.pending.iter().rposition(|it| (it.kind, it.key) == (kind, key));
        let (position, is_exact) = match response.kind {
            MessageType::MsgAppendResponse => match self.find_append(response) {
                Some(position) => (position, true),
                None => (self.guess_append(response)?, false),
            },
            // Heartbeats with an empty context are indistinguishable. The response is matched to
            // the newest, so that an older one that was lost still times out.
            MessageType::MsgHeartbeatResponse => {
                (newest(MessageType::MsgHeartbeat, hash_of(response.context))?, false)
            }
            MessageType::MsgRequestVoteResponse => (newest(MessageType::MsgRequestVote, 0)?, true),
            _ => (newest(MessageType::MsgRequestPreVote, 0)?, true),
        };
        let pending = self.take(position)?;
        if !is_exact {
            return Some(Request::untimed(pending.rpc()));
        }
        self.passed = self.passed.max(position);
        Some(pending.request)
    }

    /// Returns the position of the append whose index `response` echoes. That is the index of its
    /// last entry, or for a rejection the index before its first.
    fn find_append(&self, response: &Header<'_>) -> Option<usize> {
        if response.request_snapshot != raft::INVALID_INDEX {
            return None;
        }
        let echo = |it: &Pending| if response.reject { it.prev_log_index } else { it.key };
        let matches = |it: &Pending| it.is_append() && echo(it) == response.index;
        let later = self.pending.range(self.passed..).position(matches);
        later
            .map(|at| self.passed + at)
            .or_else(|| self.pending.range(..self.passed).rposition(matches))
    }

    /// Guesses the position of the request for a response that does not echo its index.
    ///
    /// There are three such responses:
    ///
    /// - The follower has already committed the entries, and returns its commit index.
    /// - The follower is waiting for a snapshot, and requests that snapshot.
    /// - The follower returns its newer term to a deposed leader.
    fn guess_append(&self, response: &Header<'_>) -> Option<usize> {
        if response.request_snapshot != raft::INVALID_INDEX || response.index == 0 {
            return self.pending.iter().rposition(|it| it.rpc() == Rpc::AppendEntries);
        }
        // Prefer the last append that ends before the commit index, and otherwise one that contains
        // it.
        let appends = self.pending.iter().enumerate().filter(|(_, it)| it.is_append());
        let earlier = appends.clone().filter(|(_, it)| it.key < response.index && !response.reject);
        let next = || {
            appends.clone().filter(|(_, it)| it.key >= response.index).min_by_key(|(_, it)| it.key)
        };
        let overlapping = || next().filter(|(_, it)| it.prev_log_index < response.index);
        Some(earlier.max_by_key(|(_, it)| it.key).or_else(overlapping)?.0)
    }

    fn take(&mut self, position: usize) -> Option<Pending> {
        self.passed -= usize::from(position < self.passed);
        self.pending.remove(position)
    }

    /// Removes the newest request, and returns its kind.
    pub fn take_newest(&mut self) -> Option<Rpc> {
        self.take(self.pending.len().checked_sub(1)?).map(|it| it.rpc())
    }

    /// Removes a request that was sent before `tick`, and returns its kind.
    #[inline]
    pub fn take_expired(&mut self, tick: u64) -> Option<Rpc> {
        let rpc = self.pending.front().filter(|oldest| oldest.tick < tick)?.rpc();
        self.take(0);
        // Return the memory that an outage has taken.
        if self.pending.capacity() > CAPACITY.max(8 * self.pending.len()) {
            self.pending.shrink_to(CAPACITY.max(4 * self.pending.len()));
        }
        Some(rpc)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a message whose context holds `read_id`, the ID of a read-index request.
    fn message(kind: MessageType, read_id: usize) -> Message {
        let mut message =
            Message { context: read_id.to_le_bytes().to_vec().into(), ..Message::default() };
        message.set_msg_type(kind);
        message
    }

    #[test]
    fn lost_heartbeats_are_bounded_and_expire_although_later_ones_are_answered() {
        let (mut requests, request) = (Requests::default(), Request::untimed(Rpc::AppendEntries));
        let mut send = |read_id, tick| {
            let key = hash_of(&message(MessageType::MsgHeartbeat, read_id).context);
            requests.on_sent((MessageType::MsgHeartbeat, key), 0, request, tick)
        };
        assert_eq!((0..MAX_PENDING + 3).filter_map(|read_id| send(read_id, 0)).count(), 3);
        assert!(send(0, 1).is_some());
        assert!(
            requests
                .on_response(&Header::of(&message(MessageType::MsgHeartbeatResponse, 0)))
                .is_some()
        );
        assert_eq!(std::iter::from_fn(|| requests.take_expired(1)).count(), MAX_PENDING - 1);
        assert!(requests.pending.is_empty() && requests.pending.capacity() <= CAPACITY);
    }
}
