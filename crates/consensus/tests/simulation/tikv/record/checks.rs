//! The values that the series of a node of tikv's `raft` must have.

use super::{NodeTruth, Raft};
use crate::condition::Condition;
use crate::environment::{Environment, Id, SECOND, Setup};
use crate::tikv::node::PAYLOAD_BYTES;
use crate::truth::{Check, stored_by_majority};
use raft::StateRole;
use std::time::Duration;
use tachometer::catalogue::raft::NodeState;

/// Returns `true` during a joint membership change.
fn is_joint(raft: &Raft) -> bool {
    !raft.prs().conf().to_conf_state().voters_outgoing.is_empty()
}

impl NodeTruth {
    /// Checks all series of the node. `raft` is `None` if the node is stopped.
    /// `longest_operation` is the age of the oldest operation that its writes wait for.
    pub fn check(
        &mut self,
        raft: Option<&Raft>,
        longest_operation: Duration,
        setup: Setup,
        environment: &Environment,
        check: &mut Check<'_>,
    ) {
        self.check_events(check);
        // Check traffic only between the initial voters. For a member that joined later, the
        // adapter starts to count only when this node learns of that member.
        let (id, is_awake) = (check.id, self.awake_since + 3 * SECOND < self.last_tick.at);
        for peer in
            self.members.keys().filter(|peer| **peer != id && id.max(**peer) <= setup.voters)
        {
            check.traffic(&self.tally, *peer);
            self.requests.check_results(*peer, is_awake, environment, check);
        }
        check.equals("running", "", raft.is_some().into());
        check.equals("failed", "", 0);
        check.equals("failure_cause", "", 0);
        let voters = self.members.iter().filter(|(_, is_voter)| **is_voter).map(|(id, _)| *id);
        let is_joint = raft.is_some_and(is_joint);
        let leadership =
            self.leadership.filter(|_| !is_joint).map(|(term, _)| (term, voters.collect()));
        match raft {
            Some(raft) => self.check_running(raft, longest_operation, leadership.as_ref(), check),
            None => check.leader_gauges_are_reset(&self.members),
        }
        self.links.next_interval(leadership, check);
    }

    fn check_running(
        &self,
        raft: &Raft,
        longest_operation: Duration,
        leadership: Option<&(u64, Vec<Id>)>,
        check: &mut Check<'_>,
    ) {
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
        // The adapter sees purges and silent peers on ticks, so the other gauges are exact only right after a tick.
        if self.last_tick.at == check.now {
            self.check_log(raft, check);
            self.check_members(raft, check);
            check.condition(Condition {
                is_member: (!is_joint(raft)).then(|| self.members.contains_key(&raft.id)),
                leads: self.leadership.is_some(),
                accepts_proposals: raft.lead_transferee.is_none()
                    && self.members.contains_key(&raft.id),
                quorum: &self.quorum,
                longest_operation,
                blocking_operation: longest_operation,
                uncommitted_since: self.writes.appended_after(log.committed),
            });
        }
        if self.leadership.is_some() {
            let followers = self.members.keys().copied().filter(|id| *id != raft.id);
            self.links.check(&Vec::from_iter(followers), leadership, check);
        }
    }

    fn check_events(&mut self, check: &mut Check<'_>) {
        check.events(&mut self.tally);
        self.writes.check(check);
        self.reads.check(check);
        self.requests.check_durations(check);
        let tally = &self.tally;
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
        let responds = |id: Id| id == raft.id || self.recent_response(id).is_some();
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
        let mut confirmed = Vec::new();
        for &id in self.members.keys().filter(|id| **id != raft.id) {
            confirmed.push(Some(matched(id)).filter(|index| *index > 0));
            if matched(id) > 0 {
                let [missing_since, retained_since] =
                    [matched(id) + 1, raft.raft_log.first_index()]
                        .map(|index| self.log.range(index..).next().map(|(_, (at, _))| *at));
                check.progress(id, (matched(id), last), missing_since, retained_since);
            } else if !self.last_responses.contains_key(&id) {
                let max_lag = (check.now - elected.at).as_secs_f64();
                check.within("follower_lag_seconds", id, 0.0, max_lag);
            }
            // The leader has been waiting since the latest of its election, the follower's last
            // response and the follower's joining. A pause of the leader does not count as waiting,
            // so the exported time may be as late as the end of the last pause.
            let wait_starts =
                [self.last_responses.get(&id).map(|time| time.at), self.joined.get(&id).copied()];
            let since = wait_starts.into_iter().flatten().fold(elected.at, Duration::max);
            check.last_response(id, since, since.max(self.awake_since));
        }
        check.largest_lag(&confirmed, last);
    }
}
