//! Reads a node's metrics channel before each snapshot and sets the gauges. Waiting for changes would cost more: there is one for every entry.

use super::contents::Contents;
use super::shared::{ProbeState, number};
use crate::consensus::member::{Follower, Peer};
use crate::consensus::{NO_LEADER, locked};
use openraft::metrics::RaftMetrics as Seen;
use openraft::{LogId, Membership, NodeId, Raft, RaftTypeConfig, ServerState};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;
use tachometer_catalogue::raft::NodeState;
use tachometer_engine::runtime::unix_now;

/// A peer that has not answered its leader for this time, and for so many heartbeats, counts as down.
const SILENCE: Duration = Duration::from_secs(1);
const SILENT_HEARTBEATS: u32 = 5;

type SeenOf<C> = Seen<<C as RaftTypeConfig>::NodeId, <C as RaftTypeConfig>::Node>;
type MembershipOf<C> = Membership<<C as RaftTypeConfig>::NodeId, <C as RaftTypeConfig>::Node>;

impl<C: RaftTypeConfig, K: Contents<C>> ProbeState<C, K> {
    /// Follows `raft` until it stops, or another is followed.
    pub(super) fn follow(self: &Arc<Self>, raft: &Raft<C>) {
        let heartbeat = Duration::from_millis(raft.config().heartbeat_interval);
        let silence = SILENCE.max(heartbeat.saturating_mul(SILENT_HEARTBEATS));
        // The receiver alone, so that a node without a handle ends although it is followed.
        let (metrics, shared) = (raft.metrics(), Arc::downgrade(self));
        // The address of the channel's value identifies the node for as long as the receiver is held.
        let counted = self.counted_by_all(std::ptr::from_ref(&*metrics.borrow()).addr());
        let seen = move || metrics.has_changed().is_ok().then(|| metrics.borrow().clone());
        let look =
            move || shared.upgrade().is_some_and(|shared| shared.look(seen(), silence, &counted));
        self.followed.start::<C::AsyncRuntime>(Arc::new(look));
        self.metrics.running.set(1.0);
    }

    /// Called when the node stops. Its knowledge of other members is void.
    pub(super) fn stopped(&self) {
        self.followed.stop(|| self.show_stopped());
    }

    /// Shows what was `seen`; `false` when there will be no more.
    fn look(&self, seen: Option<SeenOf<C>>, silence: Duration, counted: &AtomicU64) -> bool {
        let running = seen.filter(|seen| seen.running_state.is_ok());
        match &running {
            Some(_) if self.is_paused() => {}
            Some(seen) => self.show(seen, silence, counted),
            None => self.show_stopped(),
        }
        running.is_some()
    }

    fn show_stopped(&self) {
        self.elections.stopped();
        self.metrics.running.set(0.0);
        self.metrics.current_leader.set(NO_LEADER);
        for (_, member) in self.members.all() {
            member.show(NodeState::None);
        }
        self.show_leading(None, &BTreeMap::new());
    }

    fn show(&self, seen: &SeenOf<C>, silence: Duration, counted: &AtomicU64) {
        let membership = seen.membership_config.membership();
        let (log_entries, log_bytes) = locked(&self.marks).weight();
        let metrics = &self.metrics;
        metrics.current_term.set(seen.current_term as f64);
        metrics.current_leader.set(seen.current_leader.as_ref().map_or(NO_LEADER, number));
        metrics.last_log_index.set(seen.last_log_index.unwrap_or(0) as f64);
        // openraft 0.9 tells of a commit where it saves it, after a restart not before the next one.
        let last_applied = index(seen.last_applied.as_ref());
        let committed = self.commit_index().max(last_applied);
        metrics.commit_index.set(committed as f64);
        self.count_committed(committed, counted);
        metrics.last_applied.set(last_applied as f64);
        metrics.snapshot_index.set(index(seen.snapshot.as_ref()) as f64);
        metrics.purged_index.set(index(seen.purged.as_ref()) as f64);
        metrics.log_entries.set(log_entries as f64);
        metrics.log_bytes.set(log_bytes as f64);
        metrics.cluster_size.set(membership.voter_ids().count() as f64);
        self.show_members(seen, membership, silence);
        let followers = self.followers(seen, silence);
        self.show_leading(followers.is_some().then_some(seen), &followers.unwrap_or_default());
    }

    /// Sets the state of each member: this node's from its own report, the leader's from the current leader, others' from the
    /// membership, as long as they answer.
    fn show_members(&self, seen: &SeenOf<C>, membership: &MembershipOf<C>, silence: Duration) {
        let voters: BTreeSet<C::NodeId> = membership.voter_ids().collect();
        for (id, _) in membership.nodes() {
            self.members.with(&self.metrics, id, |_| ());
        }
        // A node that knows of no membership yet hears from its leader all the same.
        let is_empty = membership.nodes().next().is_none();
        let is_member = |id: &C::NodeId| membership.get_node(id).is_some();
        self.members.retain(|id| is_empty || *id == self.node || is_member(id));
        let leads = seen.state == ServerState::Leader;
        for (id, member) in self.members.all() {
            let is_silent = leads
                && id != self.node
                && member.peer.get().and_then(Peer::silent_for).is_none_or(|time| time > silence);
            member.show(match id {
                _ if !is_member(&id) || is_silent => NodeState::None,
                _ if id == self.node => state(seen.state),
                _ if Some(&id) == seen.current_leader.as_ref() => NodeState::Leader,
                _ if voters.contains(&id) => NodeState::Follower,
                _ => NodeState::Learner,
            });
        }
    }

    /// What the leader knows of the others; `None` on a node that does not lead.
    fn followers(
        &self,
        seen: &SeenOf<C>,
        silence: Duration,
    ) -> Option<BTreeMap<C::NodeId, Follower>> {
        let replication = seen.replication.as_ref()?;
        let last = seen.last_log_index.unwrap_or(0);
        let (marks, reign) = (locked(&self.marks), self.reign(seen.current_term, last));
        let follower = |matched: Option<&LogId<C::NodeId>>| {
            let matched = matched.map(|id| id.index);
            Follower::new(matched, reign.has(matched, silence), last, &marks)
        };
        let others = replication.iter().filter(|(id, _)| **id != self.node);
        Some(others.map(|(id, matched)| (id.clone(), follower(matched.as_ref()))).collect())
    }

    /// Shows what only a leader knows; zeros on a node that does not lead.
    fn show_leading(&self, leading: Option<&SeenOf<C>>, followers: &BTreeMap<C::NodeId, Follower>) {
        let largest_lag = followers.values().map(|follower| follower.lag_entries).max();
        self.metrics.max_follower_lag_entries.set(largest_lag.unwrap_or(0) as f64);
        let (acked, in_step) = leading.map_or((0, 0), |seen| {
            let last = seen.last_log_index.unwrap_or(0);
            let matched = |id: &C::NodeId| match followers.get(id) {
                Some(follower) => follower.matched.unwrap_or(0),
                None if *id == self.node => last,
                None => 0,
            };
            let membership = seen.membership_config.membership();
            let in_step = 1 + followers.values().filter(|f| f.is_in_step()).count();
            (quorum_index(membership.get_joint_config(), matched), in_step)
        });
        self.metrics.isr_size.set(in_step as f64);
        self.metrics.last_quorum_acked_index.set(acked as f64);
        let unix = unix_now().as_secs_f64();
        for (id, member) in self.members.all() {
            member.peer.get().into_iter().for_each(|peer| peer.show(followers.get(&id), unix));
        }
    }
}

/// The highest index that a majority of each of `configs` holds.
fn quorum_index<N: NodeId>(configs: &[BTreeSet<N>], matched: impl Fn(&N) -> u64) -> u64 {
    let held_by_majority = |voters: &BTreeSet<N>| {
        let mut indexes: Vec<u64> = voters.iter().map(&matched).collect();
        indexes.sort_unstable_by(|a, b| b.cmp(a));
        indexes.get(indexes.len() / 2).copied().unwrap_or(0)
    };
    configs.iter().map(held_by_majority).min().unwrap_or(0)
}

fn index<N: NodeId>(id: Option<&LogId<N>>) -> u64 {
    id.map_or(0, |id| id.index)
}

fn state(state: ServerState) -> NodeState {
    match state {
        ServerState::Leader => NodeState::Leader,
        ServerState::Candidate => NodeState::Candidate,
        ServerState::Follower => NodeState::Follower,
        ServerState::Learner => NodeState::Learner,
        ServerState::Shutdown => NodeState::None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_quorum_index_is_what_a_majority_of_each_config_holds() {
        let matched = |id: &u64| id * 10;
        let config = |ids: &[u64]| ids.iter().copied().collect::<BTreeSet<u64>>();
        assert_eq!(quorum_index(&[config(&[9])], matched), 90);
        assert_eq!(quorum_index(&[config(&[9, 3])], matched), 30);
        assert_eq!(quorum_index(&[config(&[9, 3, 7])], matched), 70);
        assert_eq!(quorum_index(&[config(&[9, 1, 2, 8, 5])], matched), 50);
        assert_eq!(quorum_index(&[config(&[9, 3, 7]), config(&[1, 2, 4])], matched), 20);
        assert_eq!(quorum_index::<u64>(&[], matched), 0);
    }
}
