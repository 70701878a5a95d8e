//! What really happened to one openraft node, and the values that its series must therefore have.

use super::runtime::now;
use super::storage::Disk;
use super::{ELECTION_TIMEOUT_MS, HEARTBEAT_MS, Version};
use crate::environment::{Id, SECOND, Setup, ms};
use crate::truth::{Check, Membership, Tally, stored_by_majority};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tachometer::catalogue::raft::NodeState;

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

/// A follower that has not responded for this long counts as down.
const SILENCE_LIMIT: Duration = ms(5 * HEARTBEAT_MS);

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
    /// The operations in progress, and when each began.
    pub operations: Vec<(&'static str, Duration)>,
    /// The number of client writes in progress.
    pub open_writes: u64,
    /// The number of writes that succeeded before they were durable on this node, because its
    /// followers formed a quorum.
    pub unflushed_writes: u64,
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
        self.tally.add("proposals_total", "error", std::mem::take(&mut self.open_writes));
        (self.campaign, self.pre_voted_at) = (None, None);
        self.current_committed = 0;
        self.operations.clear();
        self.contacts.clear();
    }

    /// Records that this node, whose ID is `id`, saved `vote`. Any vote ends the current campaign,
    /// and an uncommitted vote for the node itself starts a new campaign.
    pub fn voted(&mut self, id: Id, vote: Vote) {
        let (is_own, term) = (vote.candidate == id, vote.term);
        self.pre_voted_at = None;
        if let Some((campaign_term, started_at)) = self.campaign.take() {
            let is_won = is_own && vote.is_committed && campaign_term == term;
            self.tally.add("elections_total", if is_won { "won" } else { "lost" }, 1);
            self.tally.observe("election_duration_seconds", (now() - started_at).as_secs_f64());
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
    pub fn committed<V: Version>(&mut self, index: u64, disk: &Disk<V>) {
        if self.leads() && index > self.highest_committed {
            for (_, (_, appended)) in disk.log.range(self.highest_committed + 1..=index) {
                self.tally.observe("commit_latency_seconds", (now() - *appended).as_secs_f64());
            }
        }
        self.highest_committed = self.highest_committed.max(index);
        self.current_committed = index;
    }

    /// Records the result of a call to `peer`.
    pub fn call_ended(&mut self, peer: Id, rpc: &str, started_at: Duration, error: Option<&str>) {
        let contact = self.contacts.entry(peer).or_default();
        if let Some(error) = error {
            contact.failed = Some((contact.failed.map_or(now(), |(first, _)| first), now()));
            self.tally.add("rpc_requests_total", format_args!("{peer},error,{rpc}"), 1);
            self.tally.add("rpc_errors_total", format_args!("{error},{peer},{rpc}"), 1);
        } else {
            *contact = Contact { last_success: Some((started_at, now())), failed: None };
            self.tally.add("rpc_requests_total", format_args!("{peer},ok,{rpc}"), 1);
            self.tally.observe(rpc, (now() - started_at).as_secs_f64());
        }
    }

    /// Checks all series of the node. `status` is `None` if the node is stopped.
    pub fn check<V: Version>(
        &self,
        status: Option<Status>,
        disk: &Disk<V>,
        setup: Setup,
        check: &mut Check<'_>,
    ) {
        self.check_events(check);
        check.equals("running", "", status.is_some().into());
        check.equals("failed", "", 0);
        let Some(mut status) = status else {
            return check.leader_gauges_are_reset(&disk.members);
        };
        // openraft reports a pre-voting node as a follower, but the adapter exports it as a
        // candidate without a leader, for up to three election timeouts.
        let is_pre_voting =
            self.pre_voted_at.is_some_and(|at| check.now - at < ms(3 * ELECTION_TIMEOUT_MS.end));
        if is_pre_voting && !status.is_leader && status.members.get(&status.id) == Some(&true) {
            (status.is_candidate, status.leader) = (true, None);
        }
        let (status, members) = (&status, &status.members);
        // Check traffic only between the initial voters. For a member that joined later, the
        // adapter starts to count only when this node learns of that member.
        for peer in members
            .keys()
            .filter(|peer| **peer != status.id && status.id.max(**peer) <= setup.voters)
        {
            check.traffic(&self.tally, *peer);
            for rpc in ["append_entries", "vote", "install_snapshot"] {
                check.matches_tally(
                    &self.tally,
                    "rpc_requests_total",
                    &[&format!("{peer},ok,{rpc}"), &format!("{peer},error,{rpc}")],
                );
                check.matches_tally(
                    &self.tally,
                    "rpc_errors_total",
                    &[
                        &format!("timeout,{peer},{rpc}"),
                        &format!("connection_refused,{peer},{rpc}"),
                    ],
                );
            }
        }
        let leader = status.leader.map_or(-1.0, |id| id as f64);
        check.within("current_leader", "", leader, leader);
        check.equals("current_term", "", status.term);
        check.equals("last_log_index", "", status.last_log_index);
        check.equals("last_applied", "", status.last_applied);
        check.equals("snapshot_index", "", status.snapshot_index);
        check.equals("purged_index", "", status.purged_index);
        // After a restart, the adapter may report any commit index from `current` to `highest`.
        let [highest, current] = [self.highest_committed, self.current_committed]
            .map(|index| index.max(status.committed).max(status.last_applied) as f64);
        check.within("commit_index", "", current, highest);
        check.within("entries_committed_total", "", current, highest);
        check.equals("log_entries", "", disk.log.len() as u64);
        check.equals("log_bytes", "", (disk.log.len() * size_of::<V::Entry>()) as u64);
        check.equals(
            "cluster_size",
            "",
            members.values().filter(|is_voter| **is_voter).count() as u64,
        );
        self.check_roles(status, members, check);
        let has_quorum = |if_unknown: bool| {
            let responds = |id: &&Id| {
                **id == status.id || self.responds(**id, check.now).unwrap_or(if_unknown)
            };
            status
                .configs
                .iter()
                .all(|voters| 2 * voters.iter().filter(responds).count() > voters.len())
        };
        let leads = status.replication.is_some();
        let has_quorum = match leads {
            true => {
                Some(has_quorum(true)).filter(|most| self.leads() && *most == has_quorum(false))
            }
            false => status.leader.map(|_| true),
        };
        let is_member = (status.configs.len() < 2).then(|| members.contains_key(&status.id));
        check.condition(is_member, leads, has_quorum);
        match &status.replication {
            // The status of a leader that has just been deposed is out of date.
            Some(_) if !self.leads() => {}
            Some(_) => self.check_followers(status, disk, members, check),
            None => check.leader_gauges_are_reset(members),
        }
    }

    fn check_events(&self, check: &mut Check<'_>) {
        let tally = &self.tally;
        check.events(tally);
        check.matches_tally(tally, "proposals_total", &["ok", "error"]);
        check.matches_tally(tally, "write_duration_seconds", &["count", "sum"]);
        check.write_stages(self.unflushed_writes);
        check.matches_tally(tally, "log_compactions_total", &[""]);
        check.matches_tally(tally, "commit_batch_entries", &["count", "sum"]);
        check.equals("votes_received", "", self.votes);
        for operation in ["log_write", "apply", "snapshot_install"] {
            let started_at = self
                .operations
                .iter()
                .filter(|(name, _)| *name == operation)
                .map(|(_, started_at)| *started_at);
            check.operations(operation, &started_at.collect::<Vec<_>>());
        }
        let name = "commit_latency_seconds";
        // The adapter times only some commits, and its count may lag behind. The 1% added to a
        // maximum allows for the width of a histogram bucket.
        check.within(name, "count", 0.9 * tally.get(name, "count") - 2.0, tally.get(name, "count"));
        check.within(name, "max", 0.0, 1.01 * tally.get(name, "max"));
        for name in ["log_append_duration_seconds", "apply_duration_seconds"] {
            check.matches_tally(tally, name, &["count", "sum"]);
        }
        // The adapter samples this histogram, so its count is an estimate. The limits are far beyond
        // the standard deviation of that estimate.
        let (name, count) = ("rpc_duration_seconds", tally.get("append_entries", "count"));
        check.within(name, "append_entries,count", 0.5 * count - 1_000.0, 1.5 * count + 1_000.0);
        check.within(name, "append_entries,max", 0.0, 1.01 * tally.get("append_entries", "max"));
        check.equals("rpc_duration_seconds", "vote,count", tally.get("vote", "count") as u64);
    }

    /// Returns whether the adapter must consider a follower responsive. Returns `None` if the
    /// follower's silence is so close to [`SILENCE_LIMIT`] that either answer is acceptable.
    fn responds(&self, id: Id, now: Duration) -> Option<bool> {
        match self.contacts.get(&id).copied().unwrap_or_default() {
            Contact { last_success: None, .. } => Some(false),
            Contact { failed: None, .. } => Some(true),
            // The adapter merges responses that are less than 10 ms apart.
            Contact { last_success: Some((started_at, _)), .. }
                if now - started_at + ms(10) < SILENCE_LIMIT =>
            {
                Some(true)
            }
            Contact { failed: Some((first, last)), .. } if last - first > SILENCE_LIMIT => {
                Some(false)
            }
            _ => None,
        }
    }

    fn check_roles(&self, status: &Status, members: &Membership, check: &mut Check<'_>) {
        for (&id, &is_voter) in members {
            let is_own_follower = id != status.id && status.is_leader;
            let responds = if is_own_follower {
                self.responds(id, check.now).filter(|_| self.leads())
            } else {
                Some(true)
            };
            let Some(responds) = responds else { continue };
            check.role(
                id,
                match is_voter {
                    _ if !responds => NodeState::None,
                    _ if status.is_candidate && id == status.id => NodeState::Candidate,
                    _ if Some(id) == status.leader => NodeState::Leader,
                    true => NodeState::Follower,
                    false => NodeState::Learner,
                },
            );
        }
    }

    fn check_followers<V: Version>(
        &self,
        status: &Status,
        disk: &Disk<V>,
        members: &Membership,
        check: &mut Check<'_>,
    ) {
        let (last, replication) = (status.last_log_index, status.replication.as_ref().unwrap());
        let matched = |id: Id| replication.get(&id).copied().flatten();
        let replicated = |id: Id| if id == status.id { last } else { matched(id).unwrap_or(0) };
        let configs = status.configs.iter();
        let acked =
            configs.map(|ids| stored_by_majority(&Vec::from_iter(ids.iter().copied()), replicated));
        check.equals("last_quorum_acked_index", "", acked.fold(last, u64::min));
        // Counts the voters that are in sync: they respond, and lack at most 1,000 entries.
        // `if_unknown` is assumed for a follower whose responsiveness is uncertain.
        let in_sync = |if_unknown: bool| {
            let keeps_up =
                |id: Id| matched(id).is_some_and(|index| last.saturating_sub(index) <= 1_000);
            let is_in_sync = |id: Id| {
                id == status.id
                    || keeps_up(id) && self.responds(id, check.now).unwrap_or(if_unknown)
            };
            members.iter().filter(|(id, is_voter)| **is_voter && is_in_sync(**id)).count() as f64
        };
        let (min_in_sync, max_in_sync) = (in_sync(false), in_sync(true));
        check.within("isr_size", "", min_in_sync, max_in_sync);
        let mut largest_lag = 0.0;
        let leading_since = self.leading_since.unwrap();
        for &id in members.keys().filter(|id| **id != status.id) {
            check.link(id);
            let contact = self.contacts.get(&id).copied().unwrap_or_default();
            match matched(id) {
                // The log may be ahead of what openraft has reported.
                Some(matched) if matched >= last => {
                    check.progress(id, (matched, matched), None, false)
                }
                Some(matched) => match disk.log.get(&(matched + 1)) {
                    Some((_, appended)) => {
                        check.progress(id, (matched, last), Some(*appended), false)
                    }
                    // The first missing entry was purged, so it may be as old as the run.
                    None => check.progress(id, (matched, last), Some(Duration::ZERO), true),
                },
                None if contact.last_success.is_none() => {
                    let max_lag = (check.now - leading_since).as_secs_f64();
                    check.within("follower_lag_seconds", id, 0.0, max_lag)
                }
                None => {}
            }
            largest_lag = check.exported.get("follower_lag_entries", id).max(largest_lag);
            // Bound the exported time of the last response. It may be up to 10 ms early, because
            // the adapter merges close responses. It may also be late: once a second passes without
            // a response or a failure, the adapter assumes that the leader is idle, and advances
            // that time with the clock.
            let earliest =
                contact.last_success.map_or(leading_since, |(call, _)| call.saturating_sub(ms(10)));
            let latest = match (contact.failed, contact.last_success) {
                (Some((first, last)), _) => first + (check.now - last).saturating_sub(SECOND),
                (None, Some((_, last_success))) => {
                    last_success.max(check.now.saturating_sub(SECOND))
                }
                (None, None) => check.now,
            };
            check.last_response(id, earliest, latest);
        }
        check.within("max_follower_lag_entries", "", largest_lag, largest_lag);
    }
}
