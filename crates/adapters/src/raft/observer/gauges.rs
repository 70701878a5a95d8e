//! Sets the gauges from the state of a node.

use super::{Leadership, Observer, get_or_insert_member};
use crate::consensus::NO_LEADER;
use crate::consensus::condition::{Leading, Standing};
use crate::consensus::leader::{Follower, Leader, publish_no_followers};
use raft::{INVALID_ID, Raft, StateRole, Storage};
use tachometer_catalogue::raft::NodeState;

impl Observer {
    /// Sets the log index gauges. This is also called between ticks, because the next tick may
    /// never come if the application's loop hangs or the group is idle.
    pub(super) fn publish_indexes<T: Storage>(&self, raft: &Raft<T>) {
        let metrics = &self.probe.metrics;
        let log = &raft.raft_log;
        metrics.last_log_index.set(log.last_index() as f64);
        metrics.commit_index.set(log.committed as f64);
        metrics.last_applied.set(log.applied as f64);
    }

    /// Sets all gauges, and counts a compaction if the start of the log has advanced.
    pub(super) fn publish<T: Storage>(&mut self, raft: &mut Raft<T>) {
        let metrics = &self.probe.metrics;
        let log = &raft.raft_log;
        let purged = log.first_index() - 1;
        let last = log.last_index();
        let mut history = self.probe.shared.append_history.lock();
        if purged > self.purged_index {
            history.purge(purged);
            metrics.log_compactions.inc();
        }
        self.purged_index = purged;

        let leader = if raft.leader_id == INVALID_ID { NO_LEADER } else { raft.leader_id as f64 };
        metrics.running.set(1.0);
        metrics.current_term.set(raft.term as f64);
        metrics.current_leader.set(leader);
        self.publish_indexes(raft);
        metrics.purged_index.set(purged as f64);
        // Purged entries are always covered by a Raft snapshot, so the snapshot index is at least
        // `purged`, even if the application has not reported that snapshot.
        metrics.snapshot_index.set(metrics.snapshot_index.value().max(purged as f64));
        metrics.log_entries.set(last.saturating_sub(purged) as f64);
        let (_, log_bytes) = history.entries_and_bytes();
        metrics.log_bytes.set(log_bytes.map_or(f64::NAN, |bytes| bytes as f64));
        drop(history);
        metrics.cluster_size.set(raft.prs().conf().voters().ids().len() as f64);
        self.publish_members(raft);
        let quorum_acked_index = self.publish_followers(raft);
        self.update_condition(raft, quorum_acked_index);
    }

    /// `quorum_acked_index` is set if this node is the leader.
    fn update_condition<T: Storage>(&self, raft: &Raft<T>, quorum_acked_index: Option<u64>) {
        let silence = |id: &u64| {
            let member = self.members.get(id)?;
            let peer = member.series.peer.get()?;
            (!self.is_recent(raft, member.last_response_tick)).then(|| peer.link.timer.duration())
        };
        let last_index = raft.raft_log.last_index();
        self.probe.shared.condition.update(&Standing {
            id: &self.id,
            is_listed: raft.prs().get(self.id).is_some(),
            voter_sets: &self.voter_sets,
            has_leader: raft.leader_id != INVALID_ID,
            leading: quorum_acked_index.map(|quorum_acked_index| Leading {
                silence: &silence,
                last_index,
                quorum_acked_index,
            }),
        });
    }

    /// Returns `true` if `tick` was at most an election timeout ago.
    fn is_recent<T: Storage>(&self, raft: &Raft<T>, tick: Option<u64>) -> bool {
        tick.is_some_and(|tick| self.tick - tick <= raft.election_timeout() as u64)
    }

    /// Registers new members, removes members that have left, and sets the state of each member.
    fn publish_members<T: Storage>(&mut self, raft: &Raft<T>) {
        let progress = raft.prs();
        let is_member =
            |id: u64| id == raft.id || id == raft.leader_id || progress.get(id).is_some();
        self.members.retain(|id, _| is_member(*id));
        self.probe.shared.members.retain(|id| is_member(*id));
        for id in progress.iter().map(|(id, _)| *id).chain([raft.id]) {
            get_or_insert_member(&mut self.members, &self.probe, id);
        }
        for (&id, member) in &self.members {
            let is_this_node = id == raft.id;
            let is_down = self.leadership.is_some()
                && !is_this_node
                && !self.is_recent(raft, member.last_response_tick);
            member.series.publish(match raft.state {
                _ if progress.get(id).is_none() || is_down => NodeState::None,
                _ if id == raft.leader_id => NodeState::Leader,
                StateRole::Candidate | StateRole::PreCandidate if is_this_node => {
                    NodeState::Candidate
                }
                _ if progress.conf().voters().contains(id) => NodeState::Follower,
                _ => NodeState::Learner,
            });
        }
    }

    /// Sets the replication gauges of each follower, or resets them if this node is not the leader.
    /// On a leader, returns the highest index that a quorum has.
    fn publish_followers<T: Storage>(&self, raft: &mut Raft<T>) -> Option<u64> {
        let metrics = &self.probe.metrics;
        let peers = self.members.iter().filter(|(id, _)| **id != self.id);
        let peers = peers
            .map(|(id, member)| (*id, member.last_response_tick, member.series.peer(metrics, id)));
        let Some(Leadership { elected_tick, last_index_at_election }) = self.leadership else {
            publish_no_followers(metrics, peers.map(|(.., peer)| peer));
            return None;
        };
        let (quorum_index, _) = raft.mut_prs().maximal_committed_index();
        let raft = &*raft;
        let last_index = raft.raft_log.last_index();
        let voters = raft.prs().conf().voters();
        let leader = Leader {
            append_history: &self.probe.shared.append_history.lock(),
            last_index,
            last_index_at_election,
            is_newly_elected: self.is_recent(raft, Some(elected_tick)),
            is_voter: voters.contains(self.id),
            quorum_acked_index: quorum_index.min(last_index),
        };
        let followers = peers.map(|(id, last_response_tick, peer)| Follower {
            peer,
            // In `raft`, a matched index of 0 means that the follower has confirmed nothing.
            matched: raft.prs().get(id).map(|progress| progress.matched).filter(|index| *index > 0),
            is_voter: voters.contains(id),
            is_responsive: self.is_recent(raft, last_response_tick),
        });
        leader.publish(metrics, followers);
        Some(leader.quorum_acked_index)
    }
}
