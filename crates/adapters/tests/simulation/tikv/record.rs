//! What really happened to one node of tikv's `raft`, and the values that its series must therefore
//! have.

use super::node::PAYLOAD_BYTES;
use super::storage::{Disk, Store};
use super::{ELECTION_TICKS, TICK};
use crate::environment::{Environment, Id, SECOND, Setup};
use crate::truth::{Check, Membership, Tally, stored_by_majority};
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

/// The simulation's own record of one node. The node's loop calls its methods as events happen, and
/// [`NodeTruth::check`] compares the record with the adapter's metrics.
#[derive(Default)]
pub struct NodeTruth {
    /// The expected values of counters and histograms, and a few counts that only checks use.
    pub tally: Tally,
    last_tick: Time,
    /// The time of the first tick after the last pause. A pause is over a second without ticks.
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
    /// The recipient and the tick of each append-entries request that cannot have timed out yet.
    recent_requests: VecDeque<(Id, u64)>,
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
    pub fn started(&mut self, raft: &Raft) {
        self.members = members_of(raft);
        self.log.split_off(&(raft.raft_log.last_index() + 1));
    }

    /// Records that the node stopped, which fails its proposals and abandons its requests.
    pub fn stopped(&mut self) {
        self.tally.add("proposals_total", "error", self.proposals.drain(..).count() as u64);
        (self.campaign, self.leadership) = (None, None);
        self.last_responses.clear();
        for (peer, _) in self.recent_requests.drain(..) {
            self.tally.add("requests that were abandoned", peer, 1);
        }
    }

    /// Records a tick. A request that is older than an election timeout is now *settled*: it has
    /// either been answered or timed out.
    pub fn ticked(&mut self, now: Duration) {
        if now - self.last_tick.at > SECOND {
            self.awake_since = now;
        }
        self.last_tick = Time { at: now, tick: self.last_tick.tick + 1 };
        self.ticks_after_purge += u64::from(std::mem::take(&mut self.is_purged_since_tick));
        let tick = self.last_tick.tick;
        while let Some((peer, _)) =
            self.recent_requests.front().filter(|(_, sent)| sent + ELECTION_TICKS < tick)
        {
            self.tally.add("requests that are settled", peer, 1);
            self.recent_requests.pop_front();
        }
    }

    /// Records a message, before the node handles it.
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

    /// Records a proposal, after the node has accepted or refused it.
    pub fn proposed(&mut self, raft: &Raft, is_accepted: bool, now: Duration) {
        if !is_accepted {
            self.tally.add("proposals_total", "error", 1);
        } else if raft.state == StateRole::Leader {
            self.proposals.push_back((raft.raft_log.last_index(), raft.term, now));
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
        self.highest_committed = self.highest_committed.max(log.committed);
        while let Some(&(_, at)) =
            self.uncommitted.front().filter(|(index, _)| is_leader && *index <= log.committed)
        {
            self.tally.observe("commit_latency_seconds", (now - at).as_secs_f64());
            self.uncommitted.pop_front();
        }
        self.proposals.retain(|&(index, term, at)| {
            if index <= log.committed {
                // The adapter fails a proposal after five election timeouts. It counts them in
                // ticks, which a blocked loop misses, so a `late` proposal may have either result.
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
        if let Some((_, started_at)) = self.campaign.take() {
            self.tally.add("elections_total", result, 1);
            self.tally.observe("election_duration_seconds", (now - started_at).as_secs_f64());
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

    /// Records the snapshot, entries and messages of a `Ready`.
    pub fn record_ready(&mut self, raft: &Raft, ready: &Ready, now: Duration) {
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

    /// Records the messages that the node sends, and the committed entries that it is to apply.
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

    /// Records that the node took a snapshot up to `index`, and purged its log.
    pub fn compacted(&mut self, index: u64, bytes: u64, took: Duration) {
        (self.snapshot_index, self.is_purged_since_tick) = (index, true);
        self.purges += 1;
        self.tally.add("snapshots_created_total", "size", 1);
        self.tally.observe("snapshot_size_bytes", bytes as f64);
        self.tally.observe("snapshot_create_duration_seconds", took.as_secs_f64());
    }

    /// Checks all series of the node. `raft` is `None` if the node is stopped.
    pub fn check(
        &self,
        raft: Option<&Raft>,
        setup: Setup,
        environment: &Environment,
        check: &mut Check<'_>,
    ) {
        self.check_events(check);
        // Check traffic only between the initial voters. For a member that joined later, the
        // adapter starts to count only when this node learns of that member.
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
            self.members.values().filter(|is_voter| **is_voter).count() as u64,
        );
        // The adapter sets the other gauges on ticks, so they are exact only right after a tick.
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
        // The adapter times batches of writes, so expect at most one value per commit, and at
        // least one value after 100 commits.
        check.within("write_duration_seconds", "count", (commits > 100.0).into(), commits);
        check.write_stages(0);
        let entries_committed = self.highest_committed - self.initial_committed;
        check.equals("entries_committed_total", "", entries_committed);
        check.equals("votes_received", "", self.votes.len() as u64);
        let min_purges = self.ticks_after_purge as f64;
        check.within("log_compactions_total", "", min_purges, self.purges as f64);
        let [ok, late, error] =
            ["ok", "late", "error"].map(|result| tally.get("proposals_total", result));
        // The adapter may already have failed an open proposal that is near its 5 s timeout.
        let overdue = self.proposals.iter().filter(|(.., at)| check.now - *at > 4 * SECOND).count();
        check.within("proposals_total", "ok", ok, ok + late);
        let failed = ok + late + error - check.exported.get("proposals_total", "ok");
        check.within("proposals_total", "error", failed, failed + overdue as f64);
    }

    /// Checks the results and durations of the append-entries requests to `peer`.
    fn check_requests(&self, peer: Id, environment: &Environment, check: &mut Check<'_>) {
        let [ok, error] = ["ok", "error"].map(|result| format!("{peer},{result},append_entries"));
        let settled = self.tally.get("requests that are settled", peer);
        let responses = self.tally.get("responses", peer);
        let sent = self.tally.get("append_entries_sent_total", peer);
        let errors = check.exported.get("rpc_requests_total", &error);
        // Every settled request is a success or an error, and every success needs a response.
        check.within("rpc_requests_total", &ok, settled - errors, responses.min(sent - errors));
        // After a few seconds without losses or pauses, every lost request has timed out. Each must
        // then have been counted as an error, even if later requests were answered, and no new
        // errors may appear.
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
        // Every error that is not a network error is a timeout.
        let network_errors =
            check.exported.get("rpc_errors_total", format!("network,{peer},append_entries"));
        check.within(
            "rpc_errors_total",
            format!("timeout,{peer},append_entries"),
            errors - network_errors,
            errors - network_errors,
        );
        let name = "rpc_duration_seconds";
        let longest = check.exported.get(name, "append_entries,max");
        let timed = check.exported.get(name, "append_entries,count");
        // A request and its response each take at least the minimum delay.
        let shortest = 2.0 * Environment::MIN_DELAY.as_secs_f64();
        check.within(name, "append_entries,sum", timed * shortest, timed * longest);
    }

    fn check_log(&self, raft: &Raft, check: &mut Check<'_>) {
        let (first, last) = (raft.raft_log.first_index(), raft.raft_log.last_index());
        check.equals("purged_index", "", first - 1);
        check.equals("log_entries", "", last + 1 - first);
        let bytes = self.log.range(first..).map(|(_, (_, bytes))| *bytes).sum::<u64>() as f64;
        // The adapter keeps only the total size of entries that were appended at about the same
        // time, so after a purge of some of those entries, the log's size is an estimate.
        let slack = 4.0 * PAYLOAD_BYTES as f64;
        check.within("log_bytes", "", bytes - slack, bytes + slack);
    }

    fn check_members(&self, raft: &Raft, check: &mut Check<'_>) {
        let is_recent = |time: &Time| self.last_tick.tick - time.tick <= ELECTION_TICKS;
        let responds =
            |id: Id| id == raft.id || self.last_responses.get(&id).is_some_and(is_recent);
        for (&id, &is_voter) in &self.members {
            let is_candidate = matches!(raft.state, StateRole::Candidate | StateRole::PreCandidate);
            check.role(
                id,
                match is_voter {
                    _ if self.leadership.is_some() && !responds(id) => NodeState::None,
                    _ if id == raft.leader_id => NodeState::Leader,
                    _ if id == raft.id && is_candidate => NodeState::Candidate,
                    true => NodeState::Follower,
                    false => NodeState::Learner,
                },
            );
        }
        let voters = raft.prs().conf().to_conf_state();
        let configs = [voters.get_voters(), voters.get_voters_outgoing()];
        let has_majority = |ids: &&[Id]| {
            ids.is_empty() || 2 * ids.iter().filter(|id| responds(**id)).count() > ids.len()
        };
        let has_quorum = match self.leadership {
            Some(_) => Some(configs.iter().all(has_majority)),
            None => (raft.leader_id != 0).then_some(true),
        };
        let is_member = configs[1].is_empty().then(|| self.members.contains_key(&raft.id));
        check.condition(is_member, self.leadership.is_some(), has_quorum);
        let Some((_, elected)) = self.leadership else {
            return check.leader_gauges_are_reset(&self.members);
        };
        let last = raft.raft_log.last_index();
        let matched = |id| raft.prs().get(id).unwrap().matched;
        check.equals(
            "last_quorum_acked_index",
            "",
            configs.map(|ids| stored_by_majority(ids, matched)).into_iter().fold(last, u64::min),
        );
        // `isr_size` counts the in-sync voters: those that respond and lack at most 1,000 entries.
        let is_in_sync = |id: Id| {
            id == raft.id || responds(id) && matched(id) > 0 && last - matched(id) <= 1_000
        };
        check.equals(
            "isr_size",
            "",
            self.members.iter().filter(|(id, is_voter)| **is_voter && is_in_sync(**id)).count()
                as u64,
        );
        let mut largest_lag = 0.0;
        for &id in self.members.keys().filter(|id| **id != raft.id) {
            check.link(id);
            if matched(id) > 0 {
                let missing_since =
                    self.log.range(matched(id) + 1..).next().map(|(_, (at, _))| *at);
                check.progress(
                    id,
                    (matched(id), last),
                    missing_since,
                    matched(id) + 1 < raft.raft_log.first_index(),
                );
            } else if !self.last_responses.contains_key(&id) {
                let max_lag = (check.now - elected.at).as_secs_f64();
                check.within("follower_lag_seconds", id, 0.0, max_lag);
            }
            largest_lag = check.exported.get("follower_lag_entries", id).max(largest_lag);
            // The leader has been waiting since the latest of its election, the follower's last
            // response and the follower's joining. A pause of the leader does not count as waiting,
            // so the exported time may be as late as the end of the last pause.
            let wait_starts =
                [self.last_responses.get(&id).map(|time| time.at), self.joined.get(&id).copied()];
            let since = wait_starts.into_iter().flatten().fold(elected.at, Duration::max);
            check.last_response(id, since, since.max(self.awake_since));
        }
        check.within("max_follower_lag_entries", "", largest_lag, largest_lag);
    }
}
