//! What really happened to one openraft node.

mod checks;

use super::runtime::now;
use crate::condition::QuorumHistory;
use crate::environment::{Id, NodeFault, ms};
use crate::links::Links;
use crate::stages::Activity;
use crate::tally::Tally;
use crate::truth::Membership;
use crate::writes::Writes;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

/// What openraft reports about itself. An index is 0 if there is no such entry.
pub struct Status {
    pub id: Id,
    pub is_leader: bool,
    pub is_candidate: bool,
    pub term: u64,
    pub leader: Option<Id>,
    pub last_log_index: u64,
    pub committed: u64,
    pub last_applied: u64,
    pub snapshot_index: u64,
    pub purged_index: u64,
    pub members: Membership,
    /// The sets of voters: one, or two during a membership change.
    pub configs: Vec<BTreeSet<Id>>,
    /// On a leader, the last index that each member has confirmed.
    pub replication: Option<BTreeMap<Id, Option<u64>>>,
}

/// A vote that a node has saved.
#[derive(Clone, Copy, PartialEq)]
pub struct Vote {
    pub term: u64,
    pub candidate: Id,
    /// Whether a quorum has granted the vote, which makes `candidate` the leader.
    pub is_committed: bool,
}

/// An operation in progress: its label, what the node does meanwhile, and when it began.
type Operation = (&'static str, Option<Activity>, Duration);

/// The calls to one follower in the current term.
#[derive(Clone, Copy, Default)]
struct Contact {
    /// The start and the end of the last call that the follower answered.
    last_success: Option<(Duration, Duration)>,
    /// The times of the first and the last failed call since `last_success`.
    failed: Option<(Duration, Duration)>,
}

/// The simulation's own record of one node. The simulated network and disk call its methods as
/// events happen, and [`NodeTruth::check`] compares the record with the adapter's metrics.
#[derive(Default)]
pub struct NodeTruth {
    /// The expected values of counters and histograms.
    pub tally: Tally,
    pub writes: Writes,
    links: Links,
    quorum: QuorumHistory,
    operations: Vec<Operation>,
    /// When the last slow operation ended.
    slow_until: Duration,
    /// When each client write and each read in progress began, oldest first.
    pub open_writes: VecDeque<Duration>,
    pub open_reads: VecDeque<Duration>,
    /// The fault whose error has stopped the node.
    pub failure: Option<NodeFault>,
    /// Whether the next snapshot was requested explicitly, rather than caused by the log's size.
    pub is_snapshot_requested: bool,
    /// The highest commit index that the node has ever saved.
    highest_committed: u64,
    /// The last commit index that the node saved since it last started, or 0.
    current_committed: u64,
    /// The last committed vote, which identifies the last known leader and its term.
    leader: Option<Vote>,
    /// The term and the start of the current campaign.
    campaign: Option<(u64, Duration)>,
    /// The votes that the node received in its last campaign, including its own.
    votes: u64,
    /// When the node last asked for a pre-vote. Cleared when it votes or hears from a leader.
    pub pre_voted_at: Option<Duration>,
    /// Whether one of those pre-votes has found a longer log, which delays the next.
    pub is_behind: bool,
    /// When the node became the leader or resumed leading.
    leading_since: Option<Duration>,
    contacts: BTreeMap<Id, Contact>,
}

impl NodeTruth {
    pub fn leads(&self) -> bool {
        self.leading_since.is_some()
    }

    /// Records that the node stopped, which fails its writes in progress.
    pub fn stopped(&mut self) {
        while let Some(started_at) = self.open_writes.front() {
            self.write_ended(*started_at, None);
        }
        self.tally.add("reads_total", "error", std::mem::take(&mut self.open_reads).len() as u64);
        while let Some(operation) = self.operations.first() {
            self.end(*operation);
        }
        (self.campaign, self.pre_voted_at, self.failure) = (None, None, None);
        self.current_committed = 0;
        self.writes.own.clear();
        self.quorum = QuorumHistory::starting_at(now());
        self.contacts.clear();
    }

    pub fn begin(&mut self, operation: Operation) {
        self.operations.push(operation);
        if let (_, Some(activity), _) = operation {
            self.writes.timeline.begin(activity, now());
        }
    }

    pub fn end(&mut self, operation: Operation) {
        self.operations.remove(self.operations.iter().position(|it| *it == operation).unwrap());
        if now() - operation.2 > ms(50) {
            self.slow_until = now();
        }
        if let (_, Some(activity), _) = operation {
            self.writes.timeline.end(activity, now());
        }
    }

    /// Records the end of a client's write. `index` is that of its entry, if it succeeded.
    pub fn write_ended(&mut self, started_at: Duration, index: Option<u64>) {
        self.open_writes.remove(self.open_writes.partition_point(|other| *other < started_at));
        self.tally.add("proposals_total", if index.is_some() { "ok" } else { "error" }, 1);
        match index {
            Some(index) => self.writes.succeeded(index, started_at, now(), true),
            None => self.writes.failed(started_at, now()),
        }
    }

    pub fn read_ended(&mut self, started_at: Duration, is_ok: bool) {
        self.open_reads.remove(self.open_reads.partition_point(|other| *other < started_at));
        self.tally.add("reads_total", if is_ok { "ok" } else { "error" }, 1);
        if is_ok {
            self.tally.time("reads", now() - started_at);
            self.tally.add("time of reads", "", (now() - started_at).as_nanos() as u64);
        }
    }

    /// Records that this node, whose ID is `id`, saved `vote`. Any vote ends the current campaign,
    /// and an uncommitted vote for the node itself starts a new campaign.
    pub fn voted(&mut self, id: Id, vote: Vote) {
        let (is_own, term) = (vote.candidate == id, vote.term);
        self.pre_voted_at = None;
        if let Some((campaign_term, started_at)) = self.campaign.take() {
            let is_won = is_own && vote.is_committed && campaign_term == term;
            self.tally.add("elections_total", if is_won { "won" } else { "lost" }, 1);
            self.tally.time("election_duration_seconds", now() - started_at);
        }
        if is_own && !vote.is_committed {
            (self.campaign, self.votes) = (Some((term, now())), 1);
        }
        if vote.is_committed && self.leader.replace(vote) != Some(vote) {
            self.tally.add("leader_changes_total", "", 1);
        }
        self.leading_since = (is_own && vote.is_committed).then(now);
        self.contacts.clear();
    }

    /// Records that a peer granted this node a vote in `term`.
    pub fn vote_granted(&mut self, term: u64) {
        let is_current = self.campaign.is_some_and(|(campaign_term, _)| campaign_term == term);
        self.votes += u64::from(is_current);
    }

    /// Records that the entries up to `index` are committed. A leader also records their latency.
    pub fn committed(&mut self, index: u64) {
        if self.leads() && index > self.highest_committed {
            let mut is_write = false;
            let entries = self.writes.entries.range(self.highest_committed + 1..=index);
            for (_, entry) in entries {
                let took = now() - entry.appended;
                if self.leading_since.is_some_and(|since| since <= entry.appended) {
                    self.tally.time("commit_latency_seconds", took);
                } else {
                    // An inherited entry has only an approximate age, like a follower's lag.
                    let least = took.saturating_sub(ms(17) + took / 8);
                    self.tally.samples("commit_latency_seconds").allow(least..=took, 1);
                }
                is_write = self.open_writes.front().is_some_and(|first| *first <= entry.appended);
            }
            self.links.committed(&self.writes, (self.highest_committed, index), is_write, now());
        }
        self.writes.reached(index, |entry| &mut entry.committed, now());
        self.highest_committed = self.highest_committed.max(index);
        self.current_committed = index;
    }

    /// Records the result of a call to `peer`.
    pub fn call_ended(
        &mut self,
        peer: Id,
        rpc: &'static str,
        started_at: Duration,
        error: Option<&str>,
    ) {
        let contact = self.contacts.entry(peer).or_default();
        if let Some(error) = error {
            contact.failed = Some((contact.failed.map_or(now(), |(first, _)| first), now()));
            self.tally.add("rpc_requests_total", format_args!("{peer},error,{rpc}"), 1);
            self.tally.add("rpc_errors_total", format_args!("{error},{peer},{rpc}"), 1);
        } else {
            *contact = Contact { last_success: Some((started_at, now())), failed: None };
            self.tally.add("rpc_requests_total", format_args!("{peer},ok,{rpc}"), 1);
            let (took, is_append) = (now() - started_at, rpc == "append_entries");
            self.tally.time(rpc, took);
            self.links.responded(peer, now(), took..=took, is_append);
        }
    }
}
