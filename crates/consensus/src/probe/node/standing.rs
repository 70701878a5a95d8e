//! A node's role and its group's membership, and the elections and changes that they imply.

use super::Node;
use super::peers::PeerState;
use crate::probe::collector::State;
use crate::replica::members::{Roles, count_changes};
use std::collections::BTreeSet;
use std::sync::atomic::Ordering::Relaxed;
use tachometer_catalogue::raft::NodeState;

/// What a node does in its term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Role {
    /// The node leads.
    Leader,
    /// The node follows the leader with this ID.
    Follower(u64),
    /// The node knows no leader.
    Leaderless,
    /// The node knows no leader, and tests whether it could win an election.
    PreCandidate,
    /// The node asks for votes.
    Candidate,
}

pub(super) struct Standing {
    pub id: u64,
    /// The term and the role, once they are reported.
    role: Option<(u64, Role)>,
    /// `None` until the membership is reported.
    roles: Option<Roles<u64>>,
    voter_sets: Vec<BTreeSet<u64>>,
    accepts_proposals: bool,
    /// After how many ticks without a response a peer is down, if ticks decide that.
    pub peer_timeout: Option<u64>,
    /// Whether the loop has run unseen, and has not reported a tick yet.
    is_bypassed: bool,
    /// Whether the next tick has to call [`Node::publish_standing`].
    pub is_stale: bool,
}

impl Standing {
    pub fn new(id: u64) -> Standing {
        let (role, roles, voter_sets, peer_timeout) = Default::default();
        Standing {
            id,
            role,
            roles,
            voter_sets,
            accepts_proposals: true,
            peer_timeout,
            is_bypassed: false,
            is_stale: false,
        }
    }

    pub fn lists(&self, id: u64) -> bool {
        self.roles.as_ref().is_some_and(|roles| roles.contains_key(&id))
    }

    fn leader(&self) -> Option<u64> {
        match self.role? {
            (_, Role::Leader) => Some(self.id),
            (_, Role::Follower(leader)) => Some(leader),
            _ => None,
        }
    }
}

impl Node {
    /// Reports the node's term, or its view or ballot, and its role. This is cheap if neither has
    /// changed, so it can be called in every turn. The probe's first term is not counted as a change.
    #[inline]
    pub fn set_role(&mut self, term: u64, role: Role) {
        if self.standing.role != Some((term, role)) {
            self.change_role(term, role);
        }
    }

    #[cold]
    fn change_role(&mut self, term: u64, role: Role) {
        if role == Role::Leader {
            self.now();
            self.timeline.prepare_to_lead();
        }
        (self.standing.role, self.is_leader) = (Some((term, role)), role == Role::Leader);
        self.update_peers();
        self.with_state(|state| {
            self.count_election(term, role);
            let words = &self.timeline.words;
            if self.entries.unappended_since.is_some() {
                words.log_end.set(self.log.appended_end.max(self.entries.committed_end));
            }
            words.inherited_end.set(words.log_end.get());
            words.is_idle.store(false, Relaxed);
            self.update_status(state);
        });
        // Another leader may replace the entries of an earlier leadership.
        self.entries.abandon_writes();
    }

    fn count_election(&self, term: u64, role: Role) {
        let (replica, standing) = (&self.shared.replica, &self.standing);
        if !replica.knows_a_term() {
            replica.restore_term(term, None);
        }
        // A sole voter wins before it can be seen as a candidate.
        let is_sole_voter = standing.voter_sets == [BTreeSet::from([standing.id])];
        if role == Role::Candidate || self.is_leader && is_sole_voter {
            replica.on_candidate(term);
        }
        if let Some(leader) = standing.leader() {
            replica.on_leader(term, &leader, self.is_leader);
        } else if role != Role::Candidate {
            replica.on_leaderless();
        }
    }

    /// Reports the members of the group, this node among them. `voters` has one set, or two during a
    /// joint change: first the outgoing, then the incoming. Each call after the first counts the changes.
    pub fn set_members(&mut self, voters: &[&[u64]], learners: &[u64]) {
        let before = self.standing.roles.take();
        self.restore_members(voters, learners);
        if let (Some(before), Some(after)) = (&before, &self.standing.roles) {
            count_changes(&self.timeline.series().raft, before, after);
        }
    }

    /// Like [`set_members`](Self::set_members), but counts no change. Use it while the node replays its
    /// log after a restart.
    pub fn restore_members(&mut self, voters: &[&[u64]], learners: &[u64]) {
        let sets = voters.iter().filter(|ids| !ids.is_empty());
        self.standing.voter_sets = sets.map(|ids| ids.iter().copied().collect()).collect();
        let voters = self.standing.voter_sets.iter().flatten().map(|id| (*id, true));
        self.standing.roles = Some(learners.iter().map(|id| (*id, false)).chain(voters).collect());
        self.publish_standing();
    }

    /// Reports whether the node accepts proposals if it leads, which is the default. A leader that
    /// refuses them, such as one that hands over or has been removed, does not serve.
    #[inline]
    pub fn set_accepting(&mut self, accepts_proposals: bool) {
        if std::mem::replace(&mut self.standing.accepts_proposals, accepts_proposals)
            != accepts_proposals
        {
            self.publish_standing();
        }
    }

    /// Sets the number of ticks without a response after which a leader considers a peer down. By
    /// default, a peer is down once it has left a request unanswered for 3 s.
    ///
    /// This declares that the loop reports each response with [`answered`](Self::answered).
    pub fn set_peer_timeout(&mut self, ticks: u64) {
        self.knows_responses = true;
        self.standing.peer_timeout = Some(ticks);
        self.publish_standing();
    }

    /// Reports that the loop has run unseen. So may the responses of its peers, which therefore do not count
    /// as down until it reports a tick.
    #[cfg(feature = "raft-base")]
    pub(crate) fn bypassed(&mut self) {
        if !std::mem::replace(&mut self.standing.is_bypassed, true) {
            self.publish_standing();
        }
    }

    /// Runs `change` on the probe's state, unless a newer node has started.
    pub(super) fn with_state(&self, change: impl FnOnce(&mut State)) {
        let mut state = self.shared.state.lock();
        if self.timeline.words.starts.load(Relaxed) == self.number {
            self.shared.wake(&mut state);
            change(&mut state);
        }
    }

    /// Updates the peers and the gauges. A quorum can be lost and found between two snapshots, so this
    /// does not wait for the collector.
    #[cold]
    pub(super) fn publish_standing(&mut self) {
        self.update_peers();
        self.with_state(|state| self.update_status(state));
    }

    fn update_peers(&mut self) {
        let standing = &mut self.standing;
        standing.is_bypassed &= self.time.ticks() == 0;
        standing.is_stale = standing.is_bypassed;
        let (id, leader) = (standing.id, standing.leader());
        let roles = standing.roles.clone().unwrap_or_default();
        self.peers.retain(|peer| roles.contains_key(&peer.id) || Some(peer.id) == leader);
        for (&member, &is_voter) in roles.iter().filter(|(member, _)| **member != id) {
            let position =
                self.peers.iter().position(|peer| peer.id == member).unwrap_or_else(|| {
                    self.peers.push(PeerState::new(&self.shared.replica, member));
                    self.peers.len() - 1
                });
            self.peers[position].link.is_voter.store(is_voter, Relaxed);
        }
    }

    fn update_status(&self, state: &mut State) {
        let standing = &self.standing;
        let (id, leader) = (standing.id, standing.leader());
        let roles = standing.roles.clone().unwrap_or_default();
        // A node without a role must not look like one without a leader.
        if let (Some(running), Some((term, role))) = (&mut state.running, standing.role) {
            let status = &mut running.status;
            status.state = match role {
                Role::Leader => NodeState::Leader,
                Role::PreCandidate | Role::Candidate => NodeState::Candidate,
                _ if roles.get(&id) == Some(&false) => NodeState::Learner,
                _ => NodeState::Follower,
            };
            let followers = roles.keys().filter(|member| **member != id);
            status.replication = self.is_leader.then(|| followers.map(|it| (*it, None)).collect());
            (status.term, status.leader, status.roles) = (term, leader, roles);
            status.voter_sets.clone_from(&standing.voter_sets);
            status.accepts_proposals = standing.accepts_proposals;
            running.counts_ticks = standing.peer_timeout.is_some() && !standing.is_bypassed;
        }
        self.shared.update(state);
    }
}
