//! What really happened to one node, and the values that its series must therefore have.

use super::node::PAYLOAD_BYTES;
use super::storage::{Disk, Store};
use super::{ELECTION_TICKS, TICK};
use crate::environment::{Environment, Id, SECOND, Setup};
use crate::truth::{Check, Membership, Tally, held_by_majority};
use raft::eraftpb::{Entry, Message, MessageType::*};
use raft::util::entry_approximate_size;
use raft::{Ready, StateRole};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;
use tachometer::catalogue::raft::NodeState;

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

#[derive(Default)]
pub struct NodeTruth {
    pub tally: Tally,
    last_tick: Time,
    /// The first tick after the last pause.
    awake_since: Duration,
    /// The commit index at the first start, and the highest since.
    committed: (u64, u64),
    /// The last term in which the node knew a leader.
    last_leader_term: u64,
    members: Membership,
    /// When each entry was appended, and its size.
    log: BTreeMap<u64, (Duration, u64)>,
    snapshot_index: u64,
    /// The number of purges of the log, and the number of ticks that followed a purge.
    purges: (u64, u64),
    is_purged_since_tick: bool,
    /// The term and the start of the current campaign.
    campaign: Option<(u64, Duration)>,
    votes: BTreeSet<Id>,
    /// The term that this node leads, and the time of its election.
    leadership: Option<(u64, Time)>,
    /// The entries of this leadership that are not committed, and when each was appended.
    uncommitted: VecDeque<(u64, Duration)>,
    /// The index, term and time of each proposal without an outcome.
    proposals: VecDeque<(u64, u64, Duration)>,
    /// The last response from each peer.
    last_responses: BTreeMap<Id, Time>,
    joined: BTreeMap<Id, Duration>,
    /// The recipient and the tick of each append-entries request that cannot have timed out yet.
    recent_requests: VecDeque<(Id, u64)>,
}

impl NodeTruth {
    pub fn new(disk: &Disk) -> NodeTruth {
        let (index, last_leader_term) = (disk.applied, disk.hard_state.term);
        NodeTruth {
            committed: (index, index),
            snapshot_index: index,
            last_leader_term,
            ..NodeTruth::default()
        }
    }

    pub fn started(&mut self, raft: &Raft) {
        self.members = members_of(raft);
        self.log.split_off(&(raft.raft_log.last_index() + 1));
    }

    pub fn stopped(&mut self) {
        self.tally.add("proposals_total", "error", self.proposals.drain(..).count() as u64);
        (self.campaign, self.leadership) = (None, None);
        self.last_responses.clear();
        for (peer, _) in self.recent_requests.drain(..) {
            self.tally.add("requests that were abandoned", peer, 1);
        }
    }

    pub fn ticked(&mut self, now: Duration) {
        if now - self.last_tick.at > SECOND {
            self.awake_since = now;
        }
        self.last_tick = Time { at: now, tick: self.last_tick.tick + 1 };
        self.purges.1 += u64::from(std::mem::take(&mut self.is_purged_since_tick));
        let tick = self.last_tick.tick;
        while let Some((peer, _)) =
            self.recent_requests.front().filter(|(_, sent)| sent + ELECTION_TICKS < tick)
        {
            self.tally.add("requests that are settled", peer, 1);
            self.recent_requests.pop_front();
        }
    }

    pub fn receiving(&mut self, raft: &Raft, message: &Message, now: Duration) {
        let from = message.from;
        if let MsgAppendResponse
        | MsgHeartbeatResponse
        | MsgRequestVoteResponse
        | MsgRequestPreVoteResponse = message.get_msg_type()
        {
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
            MsgAppendResponse | MsgHeartbeatResponse => self.tally.add("responses", from, 1),
            MsgRequestVoteResponse
                if !message.reject
                    && self.campaign.is_some_and(|(term, _)| term == message.term) =>
            {
                self.votes.insert(from);
            }
            _ => {}
        }
    }

    pub fn proposed(&mut self, raft: &Raft, is_accepted: bool, now: Duration) {
        if !is_accepted {
            self.tally.add("proposals_total", "error", 1);
        } else if raft.state == StateRole::Leader {
            self.proposals.push_back((raft.raft_log.last_index(), raft.term, now));
        }
    }

    /// Called after everything that can change the role, the log or the commit index.
    pub fn observe(&mut self, raft: &Raft, environment: &mut Environment) {
        let (now, log) = (environment.now(), &raft.raft_log);
        let (term, is_leader) = (raft.term, raft.state == StateRole::Leader);
        if raft.leader_id != 0 && term > self.last_leader_term {
            self.last_leader_term = term;
            self.tally.add("leader_changes_total", "", 1);
        }
        if raft.leader_id == 0 {
            environment.disturb();
        }
        let is_new_leadership =
            is_leader && self.leadership.is_none_or(|(other_term, _)| other_term != term);
        if self.campaign.is_some_and(|(other_term, _)| other_term != term) {
            self.end_campaign("lost", now);
        }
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
        self.committed.1 = self.committed.1.max(log.committed);
        while let Some(&(_, at)) =
            self.uncommitted.front().filter(|(index, _)| is_leader && *index <= log.committed)
        {
            self.tally.observe("commit_latency_seconds", (now - at).as_secs_f64());
            self.uncommitted.pop_front();
        }
        self.proposals.retain(|&(index, term, at)| {
            if index <= log.committed {
                // The timeout is counted in ticks, which a blocked loop misses.
                let is_in_time = now - at < TICK * (5 * ELECTION_TICKS as u32 - 1);
                let outcome = if !log.match_term(index, term) {
                    "error"
                } else if is_in_time {
                    "ok"
                } else {
                    "late"
                };
                self.tally.add("proposals_total", outcome, 1);
            }
            index > log.committed
        });
    }

    fn end_campaign(&mut self, result: &str, now: Duration) {
        if let Some((_, began)) = self.campaign.take() {
            self.tally.add("elections_total", result, 1);
            self.tally.observe("election_duration_seconds", (now - began).as_secs_f64());
        }
    }

    pub fn reconfigured(&mut self, raft: &Raft, now: Duration) {
        let members = members_of(raft);
        self.tally.reconfigured(&self.members, &members);
        self.joined.extend(
            members.keys().filter(|id| !self.members.contains_key(id)).map(|id| (*id, now)),
        );
        self.members = members;
    }

    pub fn ready(&mut self, raft: &Raft, ready: &Ready, now: Duration) {
        if !ready.snapshot().is_empty() {
            self.log.clear();
            self.snapshot_index = ready.snapshot().get_metadata().index;
            self.reconfigured(raft, now);
        }
        if let Some(first) = ready.entries().first() {
            self.log.split_off(&first.index);
        }
        for entry in ready.entries() {
            self.log.insert(entry.index, (now, entry_approximate_size(entry) as u64));
            self.uncommitted.extend(self.leadership.map(|_| (entry.index, now)));
        }
        self.record_output(raft, ready.messages(), ready.committed_entries());
        self.record_output(raft, ready.persisted_messages(), &[]);
    }

    pub fn record_output(&mut self, raft: &Raft, messages: &[Message], committed: &[Entry]) {
        if raft.state == StateRole::Leader && !committed.is_empty() {
            self.tally.observe("commit_batch_entries", committed.len() as f64);
        }
        for message in messages {
            match message.get_msg_type() {
                MsgAppend | MsgHeartbeat => {
                    self.tally.add("append_entries_sent_total", message.to, 1);
                    self.tally.add(
                        "append_entries_sent_bytes_total",
                        message.to,
                        bytes_of(message.get_entries()),
                    );
                    self.recent_requests.push_back((message.to, self.last_tick.tick));
                }
                MsgAppendResponse if message.reject && message.request_snapshot == 0 => {
                    self.tally.add("append_entries_rejected_total", "log_inconsistency", 1);
                }
                _ => {}
            }
        }
    }

    pub fn compacted(&mut self, index: u64, bytes: u64, took: Duration) {
        (self.snapshot_index, self.is_purged_since_tick) = (index, true);
        self.purges.0 += 1;
        self.tally.add("snapshots_created_total", "size", 1);
        self.tally.observe("snapshot_size_bytes", bytes as f64);
        self.tally.observe("snapshot_create_duration_seconds", took.as_secs_f64());
    }

    pub fn check(
        &self,
        raft: Option<&Raft>,
        setup: Setup,
        environment: &Environment,
        check: &mut Check<'_>,
    ) {
        self.check_events(check);
        // The series of a member that joined later start when this node first learns of it.
        let id = check.id;
        for peer in
            self.members.keys().filter(|peer| **peer != id && id.max(**peer) <= setup.voters)
        {
            check.traffic(&self.tally, *peer);
            self.check_requests(*peer, environment, check);
        }
        check.equals("running", "", raft.is_some().into());
        check.equals("failed", "", 0);
        let Some(raft) = raft else { return check.leader_gauges_are_reset(&self.members) };
        let log = &raft.raft_log;
        check.equals("current_term", "", raft.term);
        let leader = if raft.leader_id == 0 { -1.0 } else { raft.leader_id as f64 };
        check.within("current_leader", "", leader, leader);
        check.equals("last_log_index", "", log.last_index());
        check.equals("commit_index", "", log.committed);
        check.equals("last_applied", "", log.applied);
        check.equals("snapshot_index", "", self.snapshot_index);
        check.equals(
            "cluster_size",
            "",
            self.members.values().filter(|votes| **votes).count() as u64,
        );
        // The other gauges are set by ticks.
        if self.last_tick.at == check.now {
            self.check_log(raft, check);
            self.check_members(raft, check);
        }
    }

    fn check_events(&self, check: &mut Check<'_>) {
        let tally = &self.tally;
        check.events(tally);
        for name in [
            "commit_latency_seconds",
            "commit_batch_entries",
            "log_append_duration_seconds",
            "apply_duration_seconds",
        ] {
            check.matches_tally(tally, name, &["count", "sum"]);
        }
        let commits = tally.get("commit_latency_seconds", "count");
        check.within("write_duration_seconds", "count", (commits > 100.0).into(), commits);
        check.write_stages(0);
        check.equals("entries_committed_total", "", self.committed.1 - self.committed.0);
        check.equals("votes_received", "", self.votes.len() as u64);
        check.within("log_compactions_total", "", self.purges.1 as f64, self.purges.0 as f64);
        let [ok, late, error] =
            ["ok", "late", "error"].map(|result| tally.get("proposals_total", result));
        let overdue = self.proposals.iter().filter(|(.., at)| check.now - *at > 4 * SECOND).count();
        check.within("proposals_total", "ok", ok, ok + late);
        let failed = ok + late + error - check.exported.get("proposals_total", "ok");
        check.within("proposals_total", "error", failed, failed + overdue as f64);
    }

    fn check_requests(&self, peer: Id, environment: &Environment, check: &mut Check<'_>) {
        let [ok, error] = ["ok", "error"].map(|result| format!("{peer},{result},append_entries"));
        let (settled, responses) =
            (self.tally.get("requests that are settled", peer), self.tally.get("responses", peer));
        let (sent, errors) = (
            self.tally.get("append_entries_sent_total", peer),
            check.exported.get("rpc_requests_total", &error),
        );
        check.within("rpc_requests_total", &ok, settled - errors, responses.min(sent - errors));
        // A response to a recent request must not hide the loss of an older one.
        let is_undisturbed = environment.is_undisturbed_for(4 * SECOND)
            && self.awake_since + 3 * SECOND < self.last_tick.at;
        if is_undisturbed {
            let in_flight = self
                .recent_requests
                .iter()
                .filter(|(to, sent)| *to == peer && sent + 1 >= self.last_tick.tick)
                .count();
            let abandoned = self.tally.get("requests that were abandoned", peer);
            let unanswered = sent - abandoned - in_flight as f64 - responses;
            check.within("rpc_requests_total", &error, unanswered, sent);
            check.unchanged("rpc_requests_total", &error);
        }
        let network_errors =
            check.exported.get("rpc_errors_total", format!("network,{peer},append_entries"));
        check.within(
            "rpc_errors_total",
            format!("timeout,{peer},append_entries"),
            errors - network_errors,
            errors - network_errors,
        );
        let (name, slowest) = ("rpc_duration_seconds", "append_entries,max");
        let timed = check.exported.get(name, "append_entries,count");
        let shortest = 2.0 * Environment::MIN_DELAY.as_secs_f64();
        check.within(
            name,
            "append_entries,sum",
            timed * shortest,
            timed * check.exported.get(name, slowest),
        );
    }

    fn check_log(&self, raft: &Raft, check: &mut Check<'_>) {
        let (first, last) = (raft.raft_log.first_index(), raft.raft_log.last_index());
        check.equals("purged_index", "", first - 1);
        check.equals("log_entries", "", last + 1 - first);
        let bytes = self.log.range(first..).map(|(_, (_, bytes))| *bytes).sum::<u64>() as f64;
        // The adapter keeps only the total size of entries that were appended at about the same
        // time, so removing some of them leaves an estimate.
        let slack = 4.0 * PAYLOAD_BYTES as f64;
        check.within("log_bytes", "", bytes - slack, bytes + slack);
    }

    fn check_members(&self, raft: &Raft, check: &mut Check<'_>) {
        let is_recent = |time: &Time| self.last_tick.tick - time.tick <= ELECTION_TICKS;
        let responds =
            |id: Id| id == raft.id || self.last_responses.get(&id).is_some_and(is_recent);
        for (&id, &votes) in &self.members {
            let is_candidate = matches!(raft.state, StateRole::Candidate | StateRole::PreCandidate);
            check.role(
                id,
                match votes {
                    _ if self.leadership.is_some() && !responds(id) => NodeState::None,
                    _ if id == raft.leader_id => NodeState::Leader,
                    _ if id == raft.id && is_candidate => NodeState::Candidate,
                    true => NodeState::Follower,
                    false => NodeState::Learner,
                },
            );
        }
        let Some((_, began)) = self.leadership else {
            return check.leader_gauges_are_reset(&self.members);
        };
        let (last, matched) =
            (raft.raft_log.last_index(), |id| raft.prs().get(id).unwrap().matched);
        let voters = raft.prs().conf().to_conf_state();
        let configs = [voters.get_voters(), voters.get_voters_outgoing()];
        check.equals(
            "last_quorum_acked_index",
            "",
            configs.map(|ids| held_by_majority(ids, matched)).into_iter().fold(last, u64::min),
        );
        let is_in_sync = |id: Id| {
            id == raft.id || responds(id) && matched(id) > 0 && last - matched(id) <= 1_000
        };
        check.equals(
            "isr_size",
            "",
            self.members.iter().filter(|(id, votes)| **votes && is_in_sync(**id)).count() as u64,
        );
        let mut largest_lag = 0.0;
        for &id in self.members.keys().filter(|id| **id != raft.id) {
            if matched(id) > 0 {
                let missing = self.log.range(matched(id) + 1..).next().map(|(_, (at, _))| *at);
                check.progress(
                    id,
                    (matched(id), last),
                    missing,
                    matched(id) + 1 < raft.raft_log.first_index(),
                );
            } else if !self.last_responses.contains_key(&id) {
                check.within("follower_lag_seconds", id, 0.0, (check.now - began.at).as_secs_f64());
            }
            largest_lag = check.exported.get("follower_lag_entries", id).max(largest_lag);
            let known =
                [self.last_responses.get(&id).map(|time| time.at), self.joined.get(&id).copied()];
            let since = known.into_iter().flatten().fold(began.at, Duration::max);
            check.last_response(id, since, since.max(self.awake_since));
        }
        check.within("max_follower_lag_entries", "", largest_lag, largest_lag);
    }
}
