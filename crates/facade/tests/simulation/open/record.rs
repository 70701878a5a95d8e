//! What really happened to one node, and the values that its series must therefore have.

use super::runtime::now;
use super::storage::Disk;
use super::{HEARTBEAT_MS, Types};
use crate::environment::{Id, SECOND, Setup, ms};
use crate::truth::{Check, Membership, Tally, held_by_majority};
use openraft::{Entry, LogId, ServerState, Vote};
use std::collections::BTreeMap;
use std::time::Duration;
use tachometer::catalogue::raft::NodeState;

/// What openraft reports about itself.
type Seen = openraft::RaftMetrics<Id, ()>;

/// A follower that has not responded for this long counts as down.
const SILENCE: Duration = ms(5 * HEARTBEAT_MS);

pub fn members_of(membership: &openraft::Membership<Id, ()>) -> Membership {
    membership
        .nodes()
        .map(|(id, _)| (*id, membership.voter_ids().any(|voter| voter == *id)))
        .collect()
}

fn index(id: Option<LogId<Id>>) -> u64 {
    id.map_or(0, |id| id.index)
}

/// The calls to one follower in the current reign.
#[derive(Clone, Copy, Default)]
struct Contact {
    /// The start and the end of the last call that it answered.
    answered: Option<(Duration, Duration)>,
    /// The first and the last failure since then.
    failed: Option<(Duration, Duration)>,
}

#[derive(Default)]
pub struct Record {
    pub tally: Tally,
    /// The operations in progress, and when each began.
    pub operations: BTreeMap<&'static str, Duration>,
    pub open_writes: u64,
    pub is_snapshot_requested: bool,
    /// The highest commit index, and the one since the last start.
    committed: (u64, u64),
    leader: Option<Vote<Id>>,
    /// The term and the start of the current campaign.
    campaign: Option<(u64, Duration)>,
    votes: u64,
    /// When the node began or resumed to lead.
    reign: Option<Duration>,
    contacts: BTreeMap<Id, Contact>,
}

impl Record {
    pub fn leads(&self) -> bool {
        self.reign.is_some()
    }

    pub fn stopped(&mut self) {
        self.tally.add("proposals_total", "error", std::mem::take(&mut self.open_writes));
        (self.campaign, self.committed.1) = (None, 0);
        self.operations.clear();
        self.contacts.clear();
    }

    pub fn voted(&mut self, id: Id, vote: &Vote<Id>) {
        let (is_own, term) = (vote.leader_id().voted_for() == Some(id), vote.leader_id().term);
        if let Some((campaign, began)) = self.campaign.take() {
            let is_won = is_own && vote.is_committed() && campaign == term;
            self.tally.add("elections_total", if is_won { "won" } else { "lost" }, 1);
            self.tally.observe("election_duration_seconds", (now() - began).as_secs_f64());
        }
        if is_own && !vote.is_committed() {
            (self.campaign, self.votes) = (Some((term, now())), 1);
        }
        if vote.is_committed() && self.leader.replace(*vote) != Some(*vote) {
            self.tally.add("leader_changes_total", "", 1);
        }
        self.reign = (is_own && vote.is_committed()).then(now);
        self.contacts.clear();
    }

    pub fn vote_granted(&mut self, term: u64) {
        self.votes += u64::from(self.campaign.is_some_and(|(campaign, _)| campaign == term));
    }

    pub fn committed(&mut self, index: u64, disk: &Disk) {
        if self.leads() && index > self.committed.0 {
            for (_, (_, appended)) in disk.log.range(self.committed.0 + 1..=index) {
                self.tally.observe("commit_latency_seconds", (now() - *appended).as_secs_f64());
            }
        }
        self.committed = (self.committed.0.max(index), index);
    }

    pub fn call_ended(&mut self, peer: Id, rpc: &str, began: Duration, error: Option<&str>) {
        let contact = self.contacts.entry(peer).or_default();
        if let Some(error) = error {
            contact.failed = Some((contact.failed.map_or(now(), |(first, _)| first), now()));
            self.tally.add("rpc_requests_total", format!("{peer},error,{rpc}"), 1);
            self.tally.add("rpc_errors_total", format!("{error},{peer},{rpc}"), 1);
        } else {
            *contact = Contact { answered: Some((began, now())), failed: None };
            self.tally.add("rpc_requests_total", format!("{peer},ok,{rpc}"), 1);
            self.tally.observe(rpc, (now() - began).as_secs_f64());
        }
    }

    pub fn check(&self, seen: Option<&Seen>, disk: &Disk, setup: Setup, check: &mut Check<'_>) {
        self.check_events(check);
        check.equals("running", "", seen.is_some().into());
        let Some(seen) = seen else {
            return check.does_not_lead(&members_of(disk.membership.membership()));
        };
        let members = members_of(seen.membership_config.membership());
        // The series of a later member begin when this node first hears of it.
        for peer in
            members.keys().filter(|peer| **peer != seen.id && seen.id.max(**peer) <= setup.voters)
        {
            check.traffic(&self.tally, *peer);
            for rpc in ["append_entries", "vote", "install_snapshot"] {
                check.tallied(
                    &self.tally,
                    "rpc_requests_total",
                    &[&format!("{peer},ok,{rpc}"), &format!("{peer},error,{rpc}")],
                );
                check.tallied(
                    &self.tally,
                    "rpc_errors_total",
                    &[
                        &format!("timeout,{peer},{rpc}"),
                        &format!("connection_refused,{peer},{rpc}"),
                    ],
                );
            }
        }
        let leader = seen.current_leader.map_or(-1.0, |id| id as f64);
        check.within("current_leader", "", leader, leader);
        check.equals("current_term", "", seen.current_term);
        check.equals("last_log_index", "", seen.last_log_index.unwrap_or(0));
        check.equals("last_applied", "", index(seen.last_applied));
        check.equals("snapshot_index", "", index(seen.snapshot));
        check.equals("purged_index", "", index(seen.purged));
        let [highest, current] =
            [self.committed.0, self.committed.1].map(|it| it.max(index(seen.last_applied)) as f64);
        check.within("commit_index", "", current, highest);
        check.within("entries_committed_total", "", current, highest);
        check.equals("log_entries", "", disk.log.len() as u64);
        check.equals("log_bytes", "", (disk.log.len() * size_of::<Entry<Types>>()) as u64);
        check.equals("cluster_size", "", members.values().filter(|votes| **votes).count() as u64);
        self.check_roles(seen, &members, check);
        match &seen.replication {
            // A node that has just lost its vote has not reported that yet.
            Some(_) if !self.leads() => {}
            Some(_) => self.check_followers(seen, disk, &members, check),
            None => check.does_not_lead(&members),
        }
    }

    fn check_events(&self, check: &mut Check<'_>) {
        let tally = &self.tally;
        check.events(tally);
        check.tallied(tally, "proposals_total", &["ok", "error"]);
        check.tallied(tally, "log_compactions_total", &[""]);
        check.tallied(tally, "commit_batch_entries", &["count", "sum"]);
        check.equals("votes_received", "", self.votes);
        for operation in ["log_write", "apply", "snapshot_install"] {
            check.operations(operation, self.operations.get(operation).copied().as_slice());
        }
        let name = "commit_latency_seconds";
        check.within(name, "count", 0.9 * tally.get(name, "count") - 2.0, tally.get(name, "count"));
        check.within(name, "max", 0.0, 1.01 * tally.get(name, "max"));
        // These are sampled, so the count is an estimate. The limits are far beyond its standard deviation.
        for (name, labels, truth) in [
            ("log_append_duration_seconds", "", "log_append_duration_seconds"),
            ("apply_duration_seconds", "", "apply_duration_seconds"),
            ("rpc_duration_seconds", "append_entries,", "append_entries"),
        ] {
            let count = tally.get(truth, "count");
            check.within(
                name,
                format!("{labels}count"),
                0.5 * count - 1_000.0,
                1.5 * count + 1_000.0,
            );
            check.within(name, format!("{labels}max"), 0.0, 1.01 * tally.get(truth, "max"));
        }
        check.equals("rpc_duration_seconds", "vote,count", tally.get("vote", "count") as u64);
    }

    /// Whether a follower responds to this leader, or `None` while it is on the verge of counting as down.
    fn responds(&self, id: Id, now: Duration) -> Option<bool> {
        match self.contacts.get(&id).copied().unwrap_or_default() {
            Contact { answered: None, .. } => Some(false),
            Contact { failed: None, .. } => Some(true),
            Contact { answered: Some((began, _)), .. } if now - began + ms(10) < SILENCE => {
                Some(true)
            }
            Contact { failed: Some((first, last)), .. } if last - first > SILENCE => Some(false),
            _ => None,
        }
    }

    fn check_roles(&self, seen: &Seen, members: &Membership, check: &mut Check<'_>) {
        for (&id, &votes) in members {
            let is_judged = id != seen.id && seen.state.is_leader();
            let responds = if is_judged {
                self.responds(id, check.now).filter(|_| self.leads())
            } else {
                Some(true)
            };
            let Some(responds) = responds else { continue };
            check.role(
                id,
                match seen.state {
                    _ if !responds => NodeState::None,
                    ServerState::Candidate if id == seen.id => NodeState::Candidate,
                    _ if Some(id) == seen.current_leader => NodeState::Leader,
                    _ if votes => NodeState::Follower,
                    _ => NodeState::Learner,
                },
            );
        }
    }

    fn check_followers(
        &self,
        seen: &Seen,
        disk: &Disk,
        members: &Membership,
        check: &mut Check<'_>,
    ) {
        let (last, replication) =
            (seen.last_log_index.unwrap_or(0), seen.replication.as_ref().unwrap());
        let matched = |id: Id| replication.get(&id).copied().flatten().map(|id| id.index);
        let held = |id: Id| if id == seen.id { last } else { matched(id).unwrap_or(0) };
        let halves = seen.membership_config.membership().get_joint_config().iter();
        let acked = halves.map(|ids| held_by_majority(&Vec::from_iter(ids.iter().copied()), held));
        check.equals("last_quorum_acked_index", "", acked.fold(last, u64::min));
        let in_sync = |in_doubt: bool| {
            let keeps_up =
                |id: Id| matched(id).is_some_and(|index| last.saturating_sub(index) <= 1_000);
            let is_in_sync = |id: Id| {
                id == seen.id || keeps_up(id) && self.responds(id, check.now).unwrap_or(in_doubt)
            };
            members.iter().filter(|(id, votes)| **votes && is_in_sync(**id)).count() as f64
        };
        let (surely, perhaps) = (in_sync(false), in_sync(true));
        check.within("isr_size", "", surely, perhaps);
        let (mut largest, began) = (0.0, self.reign.unwrap());
        for &id in members.keys().filter(|id| **id != seen.id) {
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
                    None => check.progress(id, (matched, last), Some(Duration::ZERO), true),
                },
                None if contact.answered.is_none() => {
                    check.within("follower_lag_seconds", id, 0.0, (check.now - began).as_secs_f64())
                }
                None => {}
            }
            largest = check.shown.get("follower_lag_entries", id).max(largest);
            let earliest = contact.answered.map_or(began, |(call, _)| call.saturating_sub(ms(10)));
            let latest = match (contact.failed, contact.answered) {
                (Some((first, last)), _) => first + (check.now - last).saturating_sub(SECOND),
                (None, Some((_, answered))) => answered.max(check.now.saturating_sub(SECOND)),
                (None, None) => check.now,
            };
            check.last_response(id, earliest, latest);
        }
        check.within("max_follower_lag_entries", "", largest, largest);
    }
}
