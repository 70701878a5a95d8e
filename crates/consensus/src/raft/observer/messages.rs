//! Reports the messages that a node sends and receives.

use super::{Observer, bytes_of, log_end};
use crate::consensus::Node;
use crate::raft::requests::{Header, Requests, hash_of};
use raft::eraftpb::{Entry, Message, MessageType};
use raft::{Raft, SnapshotStatus, StateRole, Storage};
use tachometer_catalogue::raft::{Direction, Outcome, Rejection, Rpc, RpcError};
use tachometer_engine::Stamp;

/// Another member of the group.
pub(super) struct Peer {
    pub id: u64,
    pub requests: Requests,
    /// The index of the last entry that was sent to the member.
    sent_index: u64,
    /// When the Raft snapshot that is on its way to the member was handed to the application.
    snapshot_sent_at: Option<Stamp>,
}

impl Peer {
    pub fn new(id: u64) -> Peer {
        Peer { id, requests: Requests::default(), sent_index: 0, snapshot_sent_at: None }
    }

    /// Reports a request of this kind and key, which follows the entry at `index`.
    #[inline(always)]
    fn on_sent(
        &mut self,
        node: &mut Node,
        key: (MessageType, u64),
        index: u64,
        (rpc, bytes): (Rpc, u64),
        tick: u64,
    ) {
        let request = node.sent(self.id, rpc, bytes);
        if let Some(rpc) = self.requests.on_sent(key, index, request, tick) {
            node.failed(self.id, rpc, RpcError::Timeout);
        }
    }
}

impl Observer {
    /// Called before `message` is passed to `RawNode::step`. Returns `true` if `raft` may then read
    /// entries for the sender.
    #[inline(always)]
    pub fn on_message<T: Storage>(
        &mut self,
        node: &mut Node,
        raft: &Raft<T>,
        message: &Message,
    ) -> bool {
        let kind = message.get_msg_type();
        if kind == MessageType::MsgAppend && message.term >= raft.term {
            // A node that has just joined hears from its leader before it learns the membership.
            node.received(message.from);
            return false;
        }
        if kind == MessageType::MsgAppendResponse
            && !message.reject
            && message.term == raft.term
            && let Some(sent_index) =
                self.on_next_append_accepted(node, message.from, message.index)
        {
            return sent_index.wrapping_add(1) < log_end(raft);
        }
        self.on_other_message(node, raft, &Header::of(message))
    }

    /// Returns the index of the last entry that was sent to the peer, if it has accepted its oldest append.
    #[inline(always)]
    fn on_next_append_accepted(&mut self, node: &mut Node, from: u64, index: u64) -> Option<u64> {
        let peer = self.peers.iter_mut().find(|peer| peer.id == from)?;
        node.accepted(from, Some(peer.requests.take_next_append(index)?), index);
        Some(peer.sent_index)
    }

    #[inline(never)]
    fn on_other_message<T: Storage>(
        &mut self,
        node: &mut Node,
        raft: &Raft<T>,
        message: &Header<'_>,
    ) -> bool {
        use MessageType::*;
        let Header { kind, from, term, index, reject, .. } = *message;
        let peer = self.peers.iter_mut().find(|peer| peer.id == from);
        match (kind, peer) {
            // Only a response proves that a peer is reachable. One that cannot receive anything still
            // sends requests, such as vote requests.
            (
                MsgAppendResponse
                | MsgHeartbeatResponse
                | MsgRequestVoteResponse
                | MsgRequestPreVoteResponse,
                Some(peer),
            ) => {
                node.answered(from, peer.requests.on_response(message));
                let has_more = reject || peer.sent_index.wrapping_add(1) < log_end(raft);
                if reject || term != raft.term {
                } else if kind == MsgAppendResponse {
                    node.matched(from, index);
                } else if kind == MsgRequestVoteResponse && raft.state == StateRole::Candidate {
                    self.count_vote(from);
                }
                return has_more;
            }
            (MsgAppend | MsgHeartbeat, peer) => {
                if term >= raft.term || peer.is_some() {
                    node.received(from);
                }
                if term < raft.term && term != 0 {
                    self.timeline()
                        .series()
                        .raft
                        .append_entries_rejected
                        .at(Rejection::StaleTerm)
                        .inc();
                }
            }
            _ => {}
        }
        false
    }

    #[inline(always)]
    pub(super) fn on_sent(&mut self, node: &mut Node, messages: &[Message]) {
        if !messages.is_empty() {
            self.report_sent(node, messages);
        }
    }

    #[inline(never)]
    fn report_sent(&mut self, node: &mut Node, messages: &[Message]) {
        for message in messages {
            let kind = message.get_msg_type();
            if kind == MessageType::MsgAppend {
                let Some(peer) = self.peers.iter_mut().find(|it| it.id == message.to) else {
                    continue;
                };
                let entries: &[Entry] = &message.entries;
                peer.sent_index = message.index.wrapping_add(entries.len() as u64);
                let (key, bytes) = ((MessageType::MsgAppend, peer.sent_index), bytes_of(entries));
                peer.on_sent(node, key, message.index, (Rpc::AppendEntries, bytes), self.tick);
            } else if kind != MessageType::MsgAppendResponse || message.reject {
                self.report_other(node, message);
            }
        }
    }

    #[inline(never)]
    fn report_other(&mut self, node: &mut Node, message: &Message) {
        let peer = self.peers.iter_mut().find(|peer| peer.id == message.to);
        match (message.get_msg_type(), peer) {
            // A follower also sets `reject` when it requests a snapshot, which is not a rejection.
            (MessageType::MsgAppendResponse, _)
                if message.request_snapshot == raft::INVALID_INDEX =>
            {
                self.timeline()
                    .series()
                    .raft
                    .append_entries_rejected
                    .at(Rejection::LogInconsistency)
                    .inc();
            }
            (kind @ MessageType::MsgHeartbeat, Some(peer)) => {
                peer.on_sent(
                    node,
                    (kind, hash_of(&message.context)),
                    0,
                    (Rpc::AppendEntries, 0),
                    self.tick,
                );
            }
            (kind @ (MessageType::MsgRequestVote | MessageType::MsgRequestPreVote), Some(peer)) => {
                peer.on_sent(node, (kind, 0), 0, (Rpc::Vote, 0), self.tick);
            }
            (MessageType::MsgSnapshot, Some(peer)) => peer.snapshot_sent_at = Some(Stamp::now()),
            _ => {}
        }
    }

    pub fn on_unreachable(&mut self, node: &mut Node, id: u64) {
        let peer = self.peers.iter_mut().find(|peer| peer.id == id);
        if let Some(rpc) = peer.and_then(|peer| peer.requests.take_newest()) {
            node.failed(id, rpc, RpcError::Network);
        }
    }

    pub fn on_snapshot_sent(&mut self, node: &mut Node, id: u64, status: SnapshotStatus) {
        let is_ok = status == SnapshotStatus::Finish;
        let outcome = if is_ok { Outcome::Ok } else { Outcome::Error };
        self.timeline().series().raft.snapshot_transfers.at((Direction::Send, outcome)).inc();
        let Some(peer) = self.peers.iter_mut().find(|peer| peer.id == id) else { return };
        let sent_at = peer.snapshot_sent_at.take();
        if !is_ok {
            return node.failed(id, Rpc::InstallSnapshot, RpcError::Other);
        }
        // The transport reports this, so it is not a response of the peer.
        let metrics = &self.timeline().series().raft;
        metrics.peer(&id.to_string()).requests(Rpc::InstallSnapshot).ok.inc();
        if let Some(sent_at) = sent_at {
            metrics.rpc_duration.at(Rpc::InstallSnapshot).record(sent_at.elapsed_ns());
        }
    }
}
