//! Reads a node's metrics channel before each snapshot and sets the gauges. Waiting for changes would cost more: there is one for every entry.

use super::contents::Contents;
use super::shared::{ProbeState, number, roles};
use crate::consensus::leader::{Follower, Leader, show_no_followers};
use crate::consensus::member::Peer;
use crate::consensus::members::Roles;
use crate::consensus::{NO_LEADER, locked};
use openraft::metrics::RaftMetrics as Seen;
use openraft::{LogId, NodeId, Raft, RaftTypeConfig, ServerState};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;
use tachometer_catalogue::raft::NodeState;

/// A peer that has not answered its leader for this time, and for so many heartbeats, counts as down.
const SILENCE: Duration = Duration::from_secs(1);
const SILENT_HEARTBEATS: u32 = 5;

type SeenOf<C> = Seen<<C as RaftTypeConfig>::NodeId, <C as RaftTypeConfig>::Node>;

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
        show_no_followers(
            &self.metrics,
            self.members.all().iter().filter_map(|(_, it)| it.peer.get()),
        );
        self.members.show_last_responses();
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
        let roles = roles::<C>(membership);
        self.show_members(seen, &roles, silence);
        self.show_followers(seen, &roles, silence);
        self.members.show_last_responses();
    }

    /// Sets the state of each member: this node's from its own report, the leader's from the current leader, others' from the
    /// membership, as long as they answer.
    fn show_members(&self, seen: &SeenOf<C>, roles: &Roles<C::NodeId>, silence: Duration) {
        for id in roles.keys() {
            self.members.with(&self.metrics, id, |_| ());
        }
        // A node that knows of no membership yet hears from its leader all the same.
        self.members.retain(|id| roles.is_empty() || *id == self.node || roles.contains_key(id));
        let leads = seen.state == ServerState::Leader;
        for (id, member) in self.members.all() {
            let is_silent = leads
                && id != self.node
                && !member.peer.get().is_some_and(|peer| responds(peer, silence));
            member.show(match roles.get(&id).filter(|_| !is_silent) {
                None => NodeState::None,
                _ if id == self.node => state(seen.state),
                _ if Some(&id) == seen.current_leader.as_ref() => NodeState::Leader,
                Some(true) => NodeState::Follower,
                Some(false) => NodeState::Learner,
            });
        }
    }

    fn show_followers(&self, seen: &SeenOf<C>, roles: &Roles<C::NodeId>, silence: Duration) {
        let members = self.members.all();
        let peers = members.iter().filter_map(|(id, member)| Some((id, member.peer.get()?)));
        let Some(replication) = &seen.replication else {
            return show_no_followers(&self.metrics, peers.map(|(_, peer)| peer));
        };
        let last_index = seen.last_log_index.unwrap_or(0);
        let matched = |id: &C::NodeId| Some(replication.get(id)?.as_ref()?.index);
        let held =
            |id: &C::NodeId| if *id == self.node { last_index } else { matched(id).unwrap_or(0) };
        let votes = |id: &C::NodeId| roles.get(id) == Some(&true);
        let (led, former): (Vec<_>, Vec<_>) =
            peers.partition(|(id, _)| **id != self.node && replication.contains_key(id));
        former.into_iter().for_each(|(_, peer)| peer.show_no_progress());
        let reign = self.reign(seen.current_term, last_index);
        let leader = Leader {
            marks: &locked(&self.marks),
            last_index,
            inherited: reign.from,
            is_new: Duration::from_nanos(reign.began.elapsed_ns()) < silence,
            votes: votes(&self.node),
            quorum_acked_index: quorum_index(
                seen.membership_config.membership().get_joint_config(),
                held,
            ),
        };
        let followers = led.into_iter().map(|(id, peer)| Follower {
            peer,
            matched: matched(id),
            votes: votes(id),
            responds: responds(peer, silence),
        });
        leader.show(&self.metrics, followers);
    }
}

fn responds(peer: &Peer, silence: Duration) -> bool {
    peer.silence.has_answered() && peer.silence.duration() <= silence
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
