//! What really happened to one node of tikv's `raft`.

mod checks;

use super::requests::{Envelope, Requests, is_response};
use super::storage::{Disk, Store};
use super::{ELECTION_TICKS, TICK};
use crate::condition::QuorumHistory;
use crate::environment::{Environment, Id};
use crate::links::Links;
use crate::reads::Reads;
use crate::tally::Tally;
use crate::truth::Membership;
use crate::writes::Writes;
use raft::eraftpb::{Entry, Message, MessageType::*};
use raft::util::entry_approximate_size;
use raft::{Ready, StateRole};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

/// The adapter fails a proposal after five election timeouts. It counts them in ticks, which a
/// blocked loop misses, so a proposal that takes this long or longer may have either result.
const PROPOSAL_TIMEOUT: Duration = TICK.saturating_mul(5 * ELECTION_TICKS as u32 - 1);

type Raft = raft::Raft<Store>;

pub fn members_of(raft: &Raft) -> Membership {
    raft.prs().iter().map(|(id, _)| (*id, raft.prs().conf().voters().contains(*id))).collect()
}

fn bytes_of(entries: &[Entry]) -> u64 {
    entries.iter().map(|entry| entry_approximate_size(entry) as u64).sum()
}

/// An instant, on the clock and in ticks.
#[derive(Clone, Copy, Default)]
struct Time {
    at: Duration,
    tick: u64,
}

/// The simulation's own record of one node. The node's loop calls its methods as events happen, and
/// [`NodeTruth::check`] compares the record with the adapter's metrics.
#[derive(Default)]
pub struct NodeTruth {
    /// The expected values of counters and histograms, and a few counts that only checks use.
    pub tally: Tally,
    pub requests: Requests,
    pub writes: Writes,
    pub reads: Reads,
    links: Links,
    quorum: QuorumHistory,
    /// The commit index when the state was last recorded.
    committed: u64,
    /// The index and the time of each proposal that is not applied yet.
    unapplied: VecDeque<(u64, Duration)>,
    last_tick: Time,
    /// The time of the first tick after the last pause. A pause is over two ticks' time without one.
    awake_since: Duration,
    /// The commit index when the node first started.
    initial_committed: u64,
    /// The highest commit index so far.
    highest_committed: u64,
    /// The last term in which the node knew a leader.
    last_leader_term: u64,
    members: Membership,
    /// For each index, the time at which the entry was appended and its size in bytes.
    log: BTreeMap<u64, (Duration, u64)>,
    snapshot_index: u64,
    /// The number of purges of the log.
    purges: u64,
    /// The number of ticks that followed a purge. The adapter notices purges only on ticks, so it
    /// may count several purges as one.
    ticks_after_purge: u64,
    is_purged_since_tick: bool,
    /// The term and the start of the current campaign.
    campaign: Option<(u64, Duration)>,
    /// The nodes that voted for this node in its last campaign.
    votes: BTreeSet<Id>,
    /// The term that this node leads, and the time of its election.
    leadership: Option<(u64, Time)>,
    /// The index and append time of each uncommitted entry that this node appended as the leader.
    uncommitted: VecDeque<(u64, Duration)>,
    /// The index, term and time of each proposal without an outcome.
    proposals: VecDeque<(u64, u64, Duration)>,
    /// The time of the last response from each peer.
    last_responses: BTreeMap<Id, Time>,
    /// When this node learned of each member that joined after the start.
    joined: BTreeMap<Id, Duration>,
}

impl NodeTruth {
    pub fn new(disk: &Disk) -> NodeTruth {
        let (index, last_leader_term) = (disk.applied, disk.hard_state.term);
        NodeTruth {
            initial_committed: index,
            highest_committed: index,
            snapshot_index: index,
            last_leader_term,
            ..NodeTruth::default()
        }
    }

    /// Records a start or restart. Entries that never reached the disk are forgotten.
    pub fn started(&mut self, raft: &Raft, now: Duration) {
        self.quorum = QuorumHistory::starting_at(now);
        self.committed = raft.raft_log.committed;
        self.members = members_of(raft);
        self.log.split_off(&(raft.raft_log.last_index() + 1));
    }

    /// Records that the node stopped, which fails its proposals and abandons its requests.
    pub fn stopped(&mut self) {
        self.tally.add("proposals_total", "error", self.proposals.drain(..).count() as u64);
        (self.campaign, self.leadership) = (None, None);
        self.last_responses.clear();
        self.requests.stopped();
        self.reads.fail_before(u64::MAX);
        self.unapplied.clear();
        self.writes.own.clear();
    }

    pub fn read_requested(&mut self, id: u64, now: Duration) {
        self.reads.requested(id, self.last_tick.tick, now);
    }

    pub fn ticked(&mut self, now: Duration) {
        if now - self.last_tick.at > 2 * TICK {
            self.awake_since = now;
        }
        self.last_tick = Time { at: now, tick: self.last_tick.tick + 1 };
        self.ticks_after_purge += u64::from(std::mem::take(&mut self.is_purged_since_tick));
        self.requests.ticked();
        self.reads.fail_before(self.last_tick.tick.saturating_sub(5 * ELECTION_TICKS));
    }

    /// Records a message, before the node handles it.
    pub fn receiving(&mut self, raft: &Raft, envelope: &Envelope, now: Duration) {
        let message = &envelope.message;
        let from = message.from;
        if is_response(message) {
            let is_member = self.members.contains_key(&from);
            self.requests.responded(envelope, is_member, &mut self.links, now);
            self.last_responses.insert(from, Time { at: now, ..self.last_tick });
        }
        match message.get_msg_type() {
            MsgAppend | MsgHeartbeat => {
                self.tally.add("append_entries_received_total", from, 1);
                self.tally.add(
                    "append_entries_rejected_total",
                    "stale_term",
                    (message.term < raft.term).into(),
                );
            }
            MsgRequestVoteResponse
                if !message.reject
                    && self.campaign.is_some_and(|(term, _)| term == message.term) =>
            {
                self.votes.insert(from);
            }
            _ => {}
        }
    }

    /// Records a proposal, after the node has accepted or refused it.
    pub fn proposed(&mut self, raft: &Raft, is_accepted: bool, now: Duration) {
        if !is_accepted {
            self.tally.add("proposals_total", "error", 1);
        } else if raft.state == StateRole::Leader {
            self.proposals.push_back((raft.raft_log.last_index(), raft.term, now));
            self.unapplied.push_back((raft.raft_log.last_index(), now));
        }
    }

    /// Records the leader changes, elections and commits since the last call. Call this after
    /// everything that can change the role, the log or the commit index.
    pub fn record_state(&mut self, raft: &Raft, environment: &mut Environment) {
        let (now, log) = (environment.now(), &raft.raft_log);
        let (term, is_leader) = (raft.term, raft.state == StateRole::Leader);
        // A leader ID of 0 means that the node knows no leader.
        if raft.leader_id != 0 && term > self.last_leader_term {
            self.last_leader_term = term;
            self.tally.add("leader_changes_total", "", 1);
        }
        // Without a leader, requests may go unanswered.
        if raft.leader_id == 0 {
            environment.disturb();
        }
        let is_new_leadership =
            is_leader && self.leadership.is_none_or(|(other_term, _)| other_term != term);
        if self.campaign.is_some_and(|(other_term, _)| other_term != term) {
            self.end_campaign("lost", now);
        }
        // A sole voter becomes the leader without being seen as a candidate, so a new leadership
        // can also start a campaign, which then ends at once.
        if self.campaign.is_none() && (is_new_leadership || raft.state == StateRole::Candidate) {
            (self.campaign, self.votes) = (Some((term, now)), BTreeSet::from([raft.id]));
        }
        if raft.state != StateRole::Candidate {
            self.end_campaign(if is_leader { "won" } else { "lost" }, now);
        }
        if is_new_leadership {
            self.leadership = Some((term, Time { at: now, ..self.last_tick }));
            self.uncommitted.clear();
        }
        self.leadership = self.leadership.filter(|_| is_leader);
        if is_new_leadership || !is_leader {
            self.unapplied.clear();
        }
        if is_new_leadership || !is_leader && raft.leader_id != 0 {
            self.quorum.record((!is_leader).then_some(true), now, now);
        }
        if log.committed > self.committed {
            if is_leader {
                let is_write = self.unapplied.iter().any(|(index, _)| *index == log.committed);
                self.links.committed(&self.writes, (self.committed, log.committed), is_write, now);
            }
            self.writes.reached(log.committed, |entry| &mut entry.committed, now);
            self.committed = log.committed;
        }
        self.highest_committed = self.highest_committed.max(log.committed);
        while let Some(&(_, at)) =
            self.uncommitted.front().filter(|(index, _)| is_leader && *index <= log.committed)
        {
            self.tally.time("commit_latency_seconds", now - at);
            self.uncommitted.pop_front();
        }
        self.proposals.retain(|&(index, term, at)| {
            if index <= log.committed {
                let outcome = if !log.match_term(index, term) {
                    "error"
                } else if now - at < PROPOSAL_TIMEOUT {
                    "ok"
                } else {
                    "late"
                };
                self.tally.add("proposals_total", outcome, 1);
            }
            index > log.committed
        });
    }

    /// Returns the time of the last response of `id`, if that was at most an election timeout ago.
    fn recent_response(&self, id: Id) -> Option<Duration> {
        let response = self.last_responses.get(&id)?;
        (self.last_tick.tick - response.tick <= ELECTION_TICKS).then_some(response.at)
    }

    /// Records whether the node has a quorum. Call this after each tick.
    pub fn record_quorum(&mut self, raft: &Raft, now: Duration) {
        let voters = raft.prs().conf().to_conf_state();
        let response = |id: &Id| if *id == raft.id { Some(now) } else { self.recent_response(*id) };
        let has_majority =
            |ids: &[Id]| ids.is_empty() || 2 * ids.iter().filter_map(response).count() > ids.len();
        let (has_quorum, confirmed_at) = if self.leadership.is_some() {
            let has_quorum = has_majority(&voters.voters) && has_majority(&voters.voters_outgoing);
            (has_quorum, self.members.keys().filter_map(response).fold(now, Duration::min))
        } else {
            (raft.leader_id != 0 || !voters.voters.contains(&raft.id), now)
        };
        self.quorum.record(Some(has_quorum), confirmed_at, now);
    }

    /// Records that the entries up to `index` are applied. Each proposal is a write, but of those that
    /// were made together, only the last must be listed.
    pub fn applied(&mut self, index: u64, now: Duration) {
        self.writes.reached(index, |entry| &mut entry.applied, now);
        self.reads.applied(index, now);
        while let Some(&(own, at)) = self.unapplied.front().filter(|(own, _)| *own <= index) {
            self.unapplied.pop_front();
            self.writes.succeeded(own, at, now, self.unapplied.front() != Some(&(own + 1, at)));
        }
    }

    fn end_campaign(&mut self, result: &str, now: Duration) {
        if let Some((_, started_at)) = self.campaign.take() {
            self.tally.add("elections_total", result, 1);
            self.tally.time("election_duration_seconds", now - started_at);
        }
    }

    /// Records the node's current membership, and counts its changes.
    pub fn reconfigured(&mut self, raft: &Raft, now: Duration) {
        let members = members_of(raft);
        self.tally.count_membership_changes(&self.members, &members);
        self.joined.extend(
            members.keys().filter(|id| !self.members.contains_key(id)).map(|id| (*id, now)),
        );
        self.members = members;
    }

    /// Records the snapshot and the entries of a `Ready`.
    pub fn record_ready(&mut self, raft: &Raft, ready: &Ready, now: Duration) {
        if !ready.snapshot().is_empty() {
            self.log.clear();
            self.writes.own.clear();
            self.snapshot_index = ready.snapshot().get_metadata().index;
            self.reconfigured(raft, now);
        }
        for state in ready.read_states() {
            let id = u64::from_le_bytes(state.request_ctx[..].try_into().unwrap());
            self.reads.confirmed(id, state.index, now);
            self.reads.applied(raft.raft_log.applied, now);
        }
        if let Some(first) = ready.entries().first() {
            self.log.split_off(&first.index);
            let indexes = first.index..first.index + ready.entries().len() as u64;
            self.writes.appended(indexes, raft.state == StateRole::Leader, now);
        }
        for entry in ready.entries() {
            self.log.insert(entry.index, (now, entry_approximate_size(entry) as u64));
            self.uncommitted.extend(self.leadership.map(|_| (entry.index, now)));
        }
        self.record_batch(ready.committed_entries());
    }

    /// Records the committed entries that the node is to apply.
    pub fn record_batch(&mut self, committed: &[Entry]) {
        let own = committed.iter().filter(|entry| self.writes.own.contains(&entry.index)).count();
        if own > 0 {
            self.tally.observe("commit_batch_entries", own as u64);
        }
    }

    /// Records the messages that a `Ready` hands out, and prepares them for the network.
    pub fn send(&mut self, messages: Vec<Message>, now: Duration) -> Vec<Envelope> {
        for message in &messages {
            match message.get_msg_type() {
                MsgAppend | MsgHeartbeat => {
                    self.tally.add("append_entries_sent_total", message.to, 1);
                    self.tally.add(
                        "append_entries_sent_bytes_total",
                        message.to,
                        bytes_of(message.get_entries()),
                    );
                }
                MsgAppendResponse if message.reject && message.request_snapshot == 0 => {
                    self.tally.add("append_entries_rejected_total", "log_inconsistency", 1);
                }
                _ => {}
            }
        }
        messages.into_iter().map(|message| self.requests.send(message, now)).collect()
    }

    /// Records that the node took a snapshot up to `index`, and purged its log.
    pub fn compacted(&mut self, index: u64, bytes: u64, took: Duration) {
        (self.snapshot_index, self.is_purged_since_tick) = (index, true);
        self.purges += 1;
        self.tally.add("snapshots_created_total", "size", 1);
        self.tally.observe("snapshot_size_bytes", bytes);
        self.tally.time("snapshot_create_duration_seconds", took);
    }
}
