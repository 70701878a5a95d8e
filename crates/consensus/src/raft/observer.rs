//! Translates the `Ready`s, the messages and the state of a `raft` node into calls of the probe.

use super::election::{Election, LONGEST_ROUND};
use super::probe::Probe;
use super::proposals::Proposals;
use super::reads::IndexReads;
use super::requests::{Header, Requests, hash_of};
use super::work::Work;
use crate::consensus::{Node, Reads, Role};
use crate::timeline::Timeline;
use raft::eraftpb::{ConfState, Entry, EntryType, Message, MessageType};
use raft::util::entry_approximate_size;
use raft::{INVALID_ID, LightReady, Raft, Ready, SnapshotStatus, StateRole, Storage};
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tachometer_catalogue::raft::{Direction, Outcome, Rejection, Rpc, RpcError};
use tachometer_engine::Stamp;

/// The default proposal timeout, in election timeouts.
const ELECTION_TIMEOUTS_PER_PROPOSAL: u64 = 5;

/// Follows one node, from `Probe::follow` until the node is dropped.
#[repr(C)]
pub(super) struct Observer {
    /// The term, the role and the leader when they were last reported.
    reported_role: (u64, StateRole, u64),
    commit_index: u64,
    /// The last committed index that the application has been given.
    handed_index: u64,
    /// The number of ticks since the observer was created.
    tick: u64,
    /// The membership changes up to this index are replayed from the log, and are not counted.
    replayed_index: u64,
    peers: Vec<Peer>,
    pub work: Work,
    proposals: Proposals,
    probe: Probe,
    index_reads: IndexReads,
    reads: Option<Reads>,
    applied_index: u64,
    /// The number of replayed membership changes that the application has yet to apply.
    replayed_changes: usize,
    /// The applied index at the last tick, and the membership that was last reported.
    members: (u64, ConfState),
    /// The term of this node's last campaign, and the members that have voted for it in that term.
    votes: (u64, BTreeSet<u64>),
    election: Election,
}

#[inline(always)]
fn bytes_of(entries: &[Entry]) -> u64 {
    let size = |entry| entry_approximate_size(entry) as u64;
    match entries {
        [] => 0,
        [entry] => size(entry),
        _ => entries.iter().map(size).sum(),
    }
}

#[inline(always)]
fn indexes_of(entries: &[Entry]) -> Range<u64> {
    entries.first().map_or(0..0, |first| first.index..first.index + entries.len() as u64)
}

/// Returns the index after the last entry. Unlike `last_index`, this does not call the storage.
#[inline(always)]
pub(super) fn log_end<T: Storage>(raft: &Raft<T>) -> u64 {
    let unstable = &raft.raft_log.unstable;
    unstable.offset + unstable.entries.len() as u64
}

impl Observer {
    pub fn new<T: Storage>(probe: Probe, node: &mut Node, raft: &Raft<T>) -> Observer {
        let log = &raft.raft_log;
        // The changes from before the process started are not counted.
        let replayed = &probe.shared.replayed_index;
        let replayed_index = replayed.compare_exchange(u64::MAX, log.committed, Relaxed, Relaxed);
        let mut observer = Observer {
            reported_role: (raft.term, StateRole::Follower, INVALID_ID),
            commit_index: 0,
            handed_index: log.applied,
            tick: 0,
            replayed_index: replayed_index.err().unwrap_or(log.committed),
            peers: Vec::new(),
            work: Work::default(),
            proposals: Proposals::default(),
            probe,
            index_reads: IndexReads::default(),
            reads: None,
            applied_index: log.applied,
            replayed_changes: 0,
            members: (log.applied, ConfState::default()),
            votes: (0, BTreeSet::new()),
            election: Election::default(),
        };
        node.set_log(log.first_index()..log_end(raft), log.persisted);
        node.set_applied(log.applied);
        node.committed(log.committed);
        node.set_peer_timeout(raft.election_timeout() as u64);
        node.set_role(raft.term, Role::Leaderless);
        observer.report_members(node, raft, true);
        observer
    }

    #[inline(always)]
    pub fn timeline(&self) -> &Timeline {
        self.probe.timeline()
    }

    /// Called after each tick. Times out old requests, and reports what bypassed the wrapper.
    pub fn on_tick<T: Storage>(&mut self, node: &mut Node, raft: &Raft<T>) {
        self.tick += 1;
        self.work.on_tick(node);
        self.report_changes(node, raft);
        let (log, election_ticks) = (&raft.raft_log, raft.election_timeout() as u64);
        let timeout =
            self.probe.proposal_timeout.unwrap_or(ELECTION_TIMEOUTS_PER_PROPOSAL * election_ticks);
        self.proposals.expire(self.probe.timeline(), self.tick.saturating_sub(timeout));
        self.index_reads.on_applied(log.applied);
        self.index_reads.expire(self.tick.saturating_sub(timeout));
        for Peer { id, requests, .. } in &mut self.peers {
            while let Some(rpc) = requests.take_expired(self.tick.saturating_sub(election_ticks)) {
                node.failed(*id, rpc, RpcError::Timeout);
            }
        }
        node.set_log(log.first_index()..log_end(raft), log.persisted);
        self.report_applied(node, raft);
        if raft.state == StateRole::Leader {
            raft.prs().iter().for_each(|(id, progress)| node.matched(*id, progress.matched));
            report_accepting(node, raft);
        } else if raft.leader_id == INVALID_ID
            && let Some(state) = self.election.on_tick(raft)
        {
            node.set_leaderless(state);
        }
        node.tick();
    }

    /// Reports the applied index and the membership, if calls that bypassed the wrapper have
    /// changed them.
    #[inline(always)]
    fn report_applied<T: Storage>(&mut self, node: &mut Node, raft: &Raft<T>) {
        let log = &raft.raft_log;
        if std::mem::replace(&mut self.applied_index, log.applied) != log.applied {
            node.set_applied(log.applied);
        }
        // The membership changes only with applied entries.
        if self.members.0 != log.applied
            && !raft_proto::conf_state_eq(&self.members.1, &raft.prs().conf().to_conf_state())
        {
            self.report_members(node, raft, false);
        }
        self.members.0 = log.applied;
    }

    /// Called before the application gets the `&mut RawNode`, whose calls bypass the wrapper.
    /// Normally the next tick reports their effects. If no tick has ever come through the wrapper,
    /// this reports the effects of the earlier calls instead.
    #[inline(always)]
    pub fn on_borrowed<T: Storage>(&mut self, node: &mut Node, raft: &Raft<T>) {
        if self.tick == 0 {
            self.report_bypassed(node, raft);
        }
    }

    #[cold]
    fn report_bypassed<T: Storage>(&mut self, node: &mut Node, raft: &Raft<T>) {
        let has_run_unseen = self.reported_role != (raft.term, raft.state, raft.leader_id)
            || raft.raft_log.committed > self.commit_index
            || raft.raft_log.applied > self.applied_index;
        if has_run_unseen {
            node.bypassed();
            self.report_changes(node, raft);
            self.report_applied(node, raft);
        }
    }

    /// Reports a new role and new commits. Called after every method that can cause them, because a
    /// leader can commit entries and be deposed between two `Ready`s.
    #[inline(always)]
    pub fn report_changes<T: Storage>(&mut self, node: &mut Node, raft: &Raft<T>) {
        let (term, state, leader) = self.reported_role;
        if raft.term != term || raft.state != state || raft.leader_id != leader {
            self.report_role(node, raft);
        }
        if raft.raft_log.committed > self.commit_index {
            self.commit_index = raft.raft_log.committed;
            node.committed(self.commit_index);
            if !self.proposals.is_empty() {
                self.count_outcomes(raft);
            }
        }
    }

    #[inline(never)]
    fn count_outcomes<T: Storage>(&mut self, raft: &Raft<T>) {
        let (log, timeline) = (&raft.raft_log, self.probe.timeline());
        self.proposals
            .count_outcomes(timeline, (log.committed, raft.term), |index| log.term(index).ok());
    }

    #[cold]
    fn report_role<T: Storage>(&mut self, node: &mut Node, raft: &Raft<T>) {
        let (term, state, _) = self.reported_role;
        if raft.leader_id != INVALID_ID {
            self.election = Election::default();
        } else if (term, state) == (raft.term, StateRole::Leader) {
            self.election = Election::failed();
        }
        self.reported_role = (raft.term, raft.state, raft.leader_id);
        let role = match raft.state {
            StateRole::Leader => Role::Leader,
            StateRole::Candidate => Role::Candidate,
            StateRole::PreCandidate => Role::PreCandidate,
            StateRole::Follower if raft.leader_id == INVALID_ID => Role::Leaderless,
            StateRole::Follower => Role::Follower(raft.leader_id),
        };
        if matches!(role, Role::Candidate | Role::Leader) && self.votes.0 != raft.term {
            self.votes = (raft.term, BTreeSet::new());
            self.count_vote(raft.id);
        }
        node.set_role(raft.term, role);
        node.set_log(raft.raft_log.first_index()..log_end(raft), raft.raft_log.persisted);
        report_accepting(node, raft);
    }

    fn count_vote(&mut self, voter: u64) {
        self.votes.1.insert(voter);
        self.timeline().binding.set_votes_received(self.votes.1.len() as u64);
    }

    /// Called when the application has applied a committed change of the membership.
    pub fn on_change_applied<T: Storage>(&mut self, node: &mut Node, raft: &Raft<T>) {
        let is_replayed = self.replayed_changes > 0;
        self.replayed_changes -= usize::from(is_replayed);
        self.report_members(node, raft, is_replayed);
    }

    #[cold]
    fn report_members<T: Storage>(&mut self, node: &mut Node, raft: &Raft<T>, is_replayed: bool) {
        // Note the index after which the new peers joined. A node that is starting, or had no
        // members yet, has not seen anybody join.
        let joined_after = (!self.members.1.voters.is_empty()).then_some(self.members.0);
        self.members.1 = raft.prs().conf().to_conf_state();
        let members = &self.members.1;
        let voters = [&members.voters_outgoing[..], &members.voters];
        if is_replayed {
            node.restore_members(&voters, &members.learners);
        } else {
            node.set_members(&voters, &members.learners);
        }
        for peer in self.peers.iter().filter(|peer| raft.prs().get(peer.id).is_none()) {
            if !is_replayed {
                node.note_former_member(peer.id, false, &[], ticks_to_remember(raft));
            }
        }
        self.peers.retain(|peer| raft.prs().get(peer.id).is_some());
        for (&id, _) in raft.prs().iter() {
            if id != raft.id && self.peers.iter().all(|peer| peer.id != id) {
                self.peers.push(Peer::new(id, joined_after));
            }
        }
        report_accepting(node, raft);
        self.report_changes(node, raft);
    }

    /// Called after `raft` has accepted or refused a proposal of `entries`, before which its log
    /// ended at `end`. A follower only forwards proposals, so its log does not grow.
    #[inline(always)]
    pub fn on_proposal<T: Storage>(
        &mut self,
        node: &mut Node,
        raft: &Raft<T>,
        (end, entries, waited): (u64, u64, Duration),
        is_accepted: bool,
    ) {
        let (indexes, is_counted) =
            (end..log_end(raft), !self.probe.shared.has_writes.load(Relaxed));
        if !indexes.is_empty() {
            node.proposed(indexes.clone(), waited);
            if is_counted {
                self.proposals.add(indexes, raft.term, self.tick);
            }
        } else if !is_accepted && is_counted {
            self.timeline().count_failed_writes(entries);
        }
    }

    pub fn on_read_requested(&mut self, context: &[u8]) {
        if !self.probe.shared.has_reads.load(Relaxed) {
            let reads = self.reads.get_or_insert_with(|| self.probe.probe.reads());
            self.index_reads.on_requested(context, self.tick, reads.start());
        }
    }

    /// Returns `true` if `raft` will read committed entries from the storage for the next `Ready`.
    #[inline(always)]
    pub fn has_entries_to_read<T: Storage>(&self, raft: &Raft<T>) -> bool {
        raft.raft_log.committed > self.handed_index
    }

    /// Called before `advance`, or before `advance_append` if `is_apart` is set. Returns `true` if
    /// `raft` may read committed entries in that call.
    #[inline(always)]
    pub fn on_advance<T: Storage>(
        &mut self,
        node: &mut Node,
        raft: &Raft<T>,
        is_apart: bool,
    ) -> bool {
        self.work.on_advance(node, is_apart, None);
        if !is_apart {
            self.on_applied(node, self.handed_index.max(raft.raft_log.applied), false);
        }
        // Without peers, persisting an entry is enough to commit it, so `advance` may then read
        // that entry too.
        self.has_entries_to_read(raft) || self.peers.is_empty()
    }

    /// Called with each new `Ready`.
    #[inline(always)]
    pub fn on_ready<T: Storage>(&mut self, node: &mut Node, raft: &Raft<T>, ready: &Ready) {
        self.report_changes(node, raft);
        self.on_sent(node, ready.messages());
        self.on_sent(node, ready.persisted_messages());
        if !ready.read_states().is_empty() {
            self.index_reads.on_confirmed(ready.read_states());
            self.index_reads.on_applied(raft.raft_log.applied);
        }
        let append = (indexes_of(ready.entries()), bytes_of(ready.entries()));
        if raft.raft_log.unstable.snapshot.is_some() && !ready.snapshot().is_empty() {
            return self.on_snapshot_received(node, raft, ready, append.1);
        }
        let committed = self.hand_out(ready.committed_entries());
        self.work.on_ready(node, append, committed, ready.must_sync());
    }

    #[cold]
    fn on_snapshot_received<T: Storage>(
        &mut self,
        node: &mut Node,
        raft: &Raft<T>,
        ready: &Ready,
        bytes: u64,
    ) {
        let index = ready.snapshot().get_metadata().index;
        self.handed_index = index;
        self.report_members(node, raft, false);
        node.install_began(index + 1..index + 1 + ready.entries().len() as u64, bytes);
    }

    #[inline(always)]
    pub fn on_light_ready<T: Storage>(
        &mut self,
        node: &mut Node,
        raft: &Raft<T>,
        ready: &LightReady,
    ) {
        self.report_changes(node, raft);
        self.on_sent(node, ready.messages());
        let committed = self.hand_out(ready.committed_entries());
        self.work.on_committed_entries(node, committed);
    }

    /// Takes note of committed entries that the application is given, and returns their indexes.
    #[inline(always)]
    fn hand_out(&mut self, entries: &[Entry]) -> Range<u64> {
        let indexes = indexes_of(entries);
        if !indexes.is_empty() {
            self.handed_index = indexes.end - 1;
            let replayed = entries.iter().take_while(|entry| entry.index <= self.replayed_index);
            self.replayed_changes +=
                replayed.filter(|entry| entry.get_entry_type() != EntryType::EntryNormal).count();
        }
        indexes
    }

    /// Called when the application reports the entries up to `applied` as applied.
    #[inline(always)]
    pub fn on_applied(&mut self, node: &mut Node, applied: u64, is_in_parts: bool) {
        if std::mem::replace(&mut self.applied_index, applied) != applied {
            self.work.on_applied(node, applied, is_in_parts);
            self.index_reads.on_applied(applied);
        }
    }
}

/// Reports whether the node accepts proposals. `raft` drops them while a leader hands over, and
/// once it has been removed from its group.
fn report_accepting<T: Storage>(node: &mut Node, raft: &Raft<T>) {
    node.set_accepting(raft.lead_transferee.is_none() && raft.prs().get(raft.id).is_some());
}

/// Returns for how many ticks a former member is remembered. A replica that has not heard of its
/// removal asks for votes again within that time, with an election timeout to spare.
fn ticks_to_remember<T: Storage>(raft: &Raft<T>) -> u64 {
    (LONGEST_ROUND + 1) * raft.election_timeout() as u64
}

impl Drop for Observer {
    fn drop(&mut self) {
        // Count all outstanding proposals as errors.
        self.proposals.expire(self.probe.timeline(), u64::MAX);
        self.probe.shared.replayed_index.fetch_max(self.applied_index, Relaxed);
    }
}

// Section: the messages that the node sends and receives.

/// Another member of the group.
struct Peer {
    id: u64,
    /// An index at which it was not yet a member, if this node has seen it join.
    joined_after: Option<u64>,
    requests: Requests,
    /// The index of the last entry that was sent to the member.
    sent_index: u64,
    /// When the Raft snapshot that is on its way to the member was handed to the application.
    snapshot_sent_at: Option<Stamp>,
}

impl Peer {
    pub fn new(id: u64, joined_after: Option<u64>) -> Peer {
        Peer {
            id,
            joined_after,
            requests: Requests::default(),
            sent_index: 0,
            snapshot_sent_at: None,
        }
    }

    /// Reports a request to this peer. `key` is its message type and the value that its response
    /// will echo, and `index` is the log index before its first entry.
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
            // Report the sender even if it is not a known peer. A node that has just joined hears
            // from its leader before it learns the membership.
            node.received(message.from);
            return false;
        }
        // This is the usual message on a leader. It needs no search if it answers the oldest
        // request.
        let is_acceptance =
            kind == MessageType::MsgAppendResponse && !message.reject && message.term == raft.term;
        if is_acceptance
            && let Some(sent_index) =
                self.on_next_append_accepted(node, message.from, message.index)
        {
            return sent_index.wrapping_add(1) < log_end(raft);
        }
        self.on_other_message(node, raft, &Header::of(message))
    }

    /// Returns the peers that a removed member does not know, and so cannot ask for votes, because
    /// they joined after its log ends at `last_index`.
    ///
    /// If one of them leads, it never hears from the removed member. A voter that is asked then
    /// counts the group as served for that member. Only one voter may do so, so the result is empty
    /// if a voter with a lower ID may be asked too.
    #[cold]
    fn unasked<T: Storage>(&self, raft: &Raft<T>, last_index: u64) -> Vec<u64> {
        let mut unasked = Vec::new();
        for peer in &self.peers {
            if peer.joined_after.is_some_and(|index| index >= last_index) {
                unasked.push(peer.id);
            } else if peer.id < raft.id && raft.prs().conf().voters().contains(peer.id) {
                return Vec::new();
            }
        }
        unasked
    }

    /// If the append that ends at `index` is the oldest pending request to the peer `from`, reports
    /// it as accepted, and returns the index of the last entry that was sent to that peer.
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
            // Only a response proves that a peer is reachable. One that cannot receive anything
            // still sends requests, such as vote requests.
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
            (MsgRequestVote | MsgRequestPreVote, None) => {
                node.note_former_member(
                    from,
                    true,
                    &self.unasked(raft, index),
                    ticks_to_remember(raft),
                );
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
    fn on_sent(&mut self, node: &mut Node, messages: &[Message]) {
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
        // Count the success without `Node::answered`. The transport reports it, so it does not
        // prove that the peer responds.
        let metrics = &self.timeline().series().raft;
        metrics.peer(&id.to_string()).requests(Rpc::InstallSnapshot).ok.inc();
        if let Some(sent_at) = sent_at {
            metrics.rpc_duration.at(Rpc::InstallSnapshot).record(sent_at.elapsed_ns());
        }
    }
}
