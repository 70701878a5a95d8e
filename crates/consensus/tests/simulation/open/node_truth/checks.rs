//! The values that the series of an openraft node must have.

use super::{Contact, NodeTruth, Status};
use crate::condition::Condition;
use crate::environment::{Id, NodeFault, SECOND, Setup, ms};
use crate::open::storage::Disk;
use crate::open::{ELECTION_TIMEOUT_MS, HEARTBEAT_MS, Version};
use crate::truth::{Check, Membership, stored_by_majority};
use std::time::Duration;
use tachometer::catalogue::raft::NodeState;

/// A follower that has not responded for this long counts as down.
const SILENCE_LIMIT: Duration = ms(5 * HEARTBEAT_MS);

impl NodeTruth {
    /// Checks all series of the node. `status` is `None` if the node is stopped.
    pub fn check<V: Version>(
        &mut self,
        status: Option<Status>,
        disk: &Disk<V>,
        setup: Setup,
        check: &mut Check<'_>,
    ) {
        self.check_events(check);
        let status = status.filter(|_| self.failure.is_none());
        check.equals("running", "", status.is_some().into());
        check.equals("failed", "", self.failure.is_some().into());
        let cause =
            self.failure.map_or(0, |fault| if fault == NodeFault::BrokenDisk { 1 } else { 2 });
        check.equals("failure_cause", "", cause);
        check.equals("loop_stalled_seconds", "", 0);
        let operations = self.check_operations::<V>(setup, check);
        let leadership = match status {
            Some(status) => self.check_running(status, disk, setup, operations, check),
            None => {
                check.has_no_value("loop_silence_seconds");
                check.leader_gauges_are_reset(&disk.members);
                None
            }
        };
        self.links.next_interval(leadership, check);
    }

    /// If the node leads one set of voters, returns its term and those voters.
    fn check_running<V: Version>(
        &mut self,
        mut status: Status,
        disk: &Disk<V>,
        setup: Setup,
        (longest_operation, blocking_operation): (Duration, Duration),
        check: &mut Check<'_>,
    ) -> Option<(u64, Vec<Id>)> {
        // openraft reports a pre-voting node as a follower, but the adapter exports it as a
        // candidate without a leader, until its next pre-vote is two ticks overdue.
        let timeouts = if self.is_behind { 3 } else { 1 };
        let limit = ms(timeouts * ELECTION_TIMEOUT_MS.end + 3 * HEARTBEAT_MS);
        let is_pre_voting = self.pre_voted_at.is_some_and(|at| check.now - at < limit);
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
        check.equals("last_applied", "", status.last_applied);
        check.equals("snapshot_index", "", status.snapshot_index);
        check.equals("purged_index", "", status.purged_index);
        // After a restart, the adapter may report any commit index from `current` to `highest`.
        let [highest, current] = [self.highest_committed, self.current_committed]
            .map(|index| index.max(status.committed).max(status.last_applied) as f64);
        check.within("commit_index", "", current, highest);
        // The log may be ahead of what openraft has reported.
        let last =
            disk.log.keys().next_back().map_or(0, |index| *index).max(status.last_log_index) as f64;
        check.within("last_log_index", "", last.max(current), last.max(highest));
        check.within("entries_committed_total", "", current, highest);
        check.equals("log_entries", "", disk.log.len() as u64);
        // The application does not give the size of its entries.
        check.has_no_value("log_bytes");
        check.equals(
            "cluster_size",
            "",
            members.values().filter(|is_voter| **is_voter).count() as u64,
        );
        self.check_roles(status, members, check);
        check.overdue_reads(self.open_reads.iter().copied());
        self.check_loop_silence(longest_operation, check);
        self.record_quorum(status, check.now);
        // openraft 0.9 answers a client only when it reports the entry as applied.
        let done = if V::WORKS_DURING_FLUSH { self.current_committed } else { status.last_applied };
        check.condition(Condition {
            is_member: (status.configs.len() < 2).then(|| members.contains_key(&status.id)),
            leads: status.replication.is_some(),
            accepts_proposals: true,
            quorum: &self.quorum,
            longest_operation,
            blocking_operation,
            uncommitted_since: self.writes.appended_after(done),
        });
        if status.replication.is_none() {
            check.leader_gauges_are_reset(members);
            return None;
        }
        // The status of a leader that has just been deposed is out of date.
        if !self.leads() {
            return None;
        }
        self.check_followers(status, disk, members, check);
        let leadership = match &status.configs[..] {
            [voters] => Some((status.term, Vec::from_iter(voters.iter().copied()))),
            _ => None,
        };
        let followers = members.keys().copied().filter(|id| *id != status.id);
        self.links.check(&Vec::from_iter(followers), leadership.as_ref(), check);
        leadership
    }

    /// Unless it waits for its log, the core of 0.9 ticks every 1.5 heartbeats, and the adapter is off by
    /// up to half the time between two snapshots. A sleeping core of 0.10 counts as running every second.
    fn check_loop_silence(&self, longest_operation: Duration, check: &mut Check<'_>) {
        let in_log = self
            .operations
            .iter()
            .filter(|(name, activity, _)| *name == "log_write" && activity.is_some());
        let blocked = in_log.map(|(.., since)| check.now - *since).max().unwrap_or_default();
        let is_fast = longest_operation <= ms(50) && check.now - self.slow_until > 3 * SECOND;
        let most = if is_fast { ms(3 * HEARTBEAT_MS / 2 + 600) } else { check.now };
        let least = blocked.saturating_sub(SECOND / 2);
        check.within("loop_silence_seconds", "", least.as_secs_f64(), most.as_secs_f64());
    }

    fn record_quorum(&mut self, status: &Status, now: Duration) {
        if status.replication.is_none() {
            let is_voter = status.configs.last().is_some_and(|voters| voters.contains(&status.id));
            return self.quorum.record(Some(status.leader.is_some() || !is_voter), now, now);
        }
        let [surely, possibly] = [false, true].map(|if_unknown| {
            let responds =
                |id: &&Id| **id == status.id || self.responds(**id, now).unwrap_or(if_unknown);
            let mut configs = status.configs.iter();
            configs.all(|voters| 2 * voters.iter().filter(responds).count() > voters.len())
        });
        let responsive =
            self.contacts.iter().filter(|(id, _)| self.responds(**id, now) == Some(true));
        let calls = responsive.filter_map(|(_, contact)| contact.last_success);
        // The adapter merges responses that are less than 10 ms apart.
        let confirmed_at =
            calls.map(|(call, _)| call.saturating_sub(ms(10))).fold(now, Duration::min);
        self.quorum.record(
            (self.leads() && surely == possibly).then_some(surely),
            confirmed_at,
            now,
        );
    }

    /// Returns the age of the oldest operation that writes may wait for, and that they must wait for.
    fn check_operations<V: Version>(
        &self,
        setup: Setup,
        check: &mut Check<'_>,
    ) -> (Duration, Duration) {
        let [log_write, apply, ..] = ["log_write", "apply", "snapshot_install", "snapshot_build"]
            .map(|operation| {
                let open = self.operations.iter().filter(|(name, ..)| *name == operation);
                check.operations(
                    operation,
                    &Vec::from_iter(open.map(|(.., started_at)| *started_at)),
                )
            });
        // A log that does not write in the background accepts entries only once they are durable.
        let is_known = V::WORKS_DURING_FLUSH && setup.writes_in_background;
        let unflushed = self.writes.entries.values().rev().take_while(|it| it.durable.is_none());
        let age = unflushed.last().map_or(Duration::ZERO, |oldest| check.now - oldest.appended);
        let age = age.min(log_write).as_secs_f64();
        // This has the same append times as a follower's lag, which may be too low by an eighth.
        let low = if is_known { age * 7.0 / 8.0 } else { 0.0 };
        check.within("unflushed_age_seconds", "", low, age);
        (log_write.max(apply), if is_known { apply } else { log_write.max(apply) })
    }

    fn check_events(&mut self, check: &mut Check<'_>) {
        check.events(&mut self.tally);
        self.writes.check(check);
        let name = "rpc_duration_seconds";
        for rpc in ["append_entries", "vote", "install_snapshot"] {
            check.histogram(name, rpc, self.tally.take(rpc));
        }
        check.histogram("read_duration_seconds", "ok", self.tally.take("reads"));
        let tally = &self.tally;
        check.matches_tally(tally, "reads_total", &["ok", "error"]);
        let name = "read_stage_seconds_total";
        let rest = tally.get("time of reads", "") - check.exported.get(name, "quorum");
        check.within(name, "apply", rest, rest);
        check.matches_tally(tally, "proposals_total", &["ok", "error"]);
        check.matches_tally(tally, "log_compactions_total", &[""]);
        check.equals("votes_received", "", self.votes);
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
        let mut confirmed = Vec::new();
        let leading_since = self.leading_since.unwrap();
        for &id in members.keys().filter(|id| **id != status.id) {
            confirmed.push(matched(id));
            let contact = self.contacts.get(&id).copied().unwrap_or_default();
            match matched(id) {
                // The log may be ahead of what openraft has reported.
                Some(matched) if matched >= last => {
                    check.progress(id, (matched, matched), None, None)
                }
                Some(matched) => {
                    let retained = disk.log.keys().next().map(|first| first.saturating_sub(1));
                    let retained_since =
                        retained.and_then(|index| self.writes.appended_after(index));
                    let missing_since = self.writes.appended_after(matched);
                    check.progress(id, (matched, last), missing_since, retained_since)
                }
                None if contact.last_success.is_none() => {
                    let max_lag = (check.now - leading_since).as_secs_f64();
                    check.within("follower_lag_seconds", id, 0.0, max_lag)
                }
                None => {}
            }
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
        check.largest_lag(&confirmed, last);
    }
}
