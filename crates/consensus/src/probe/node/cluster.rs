//! A node's role and its group's membership, and the elections and changes that they imply.

use super::Node;
use super::state::{PeerState, Role};
use crate::probe::collector::State;
#[cfg(feature = "raft-base")]
use crate::replica::members::MAX_UNLISTED;
use crate::replica::members::count_changes;
#[cfg(feature = "raft-base")]
use crate::time::now;
use std::collections::BTreeSet;
#[cfg(feature = "raft-base")]
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use tachometer_catalogue::raft::NodeState;

/// What a node does while it has no leader.
#[cfg(feature = "raft-base")]
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Leaderless {
    /// Its election is still an ordinary one.
    Electing,
    /// Its election has failed, and it keeps asking for votes.
    Campaigning,
    /// Its election has failed, and it cannot campaign because it is no voter.
    Waiting,
}

impl Node {
    /// Reports the node's term, or its view or ballot, and its role. This is cheap if neither has
    /// changed, so it can be called in every turn. The probe's first term is not counted as a
    /// change.
    #[inline]
    pub fn set_role(&mut self, term: u64, role: Role) {
        if self.cluster.role != Some((term, role)) {
            self.change_role(term, role);
        }
    }

    #[cold]
    fn change_role(&mut self, term: u64, role: Role) {
        if role == Role::Leader {
            self.now();
            self.timeline.prepare_to_lead();
        }
        (self.cluster.role, self.is_leader) = (Some((term, role)), role == Role::Leader);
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
        // Stop timing the writes of an earlier leadership, because another leader may replace their
        // entries.
        self.entries.abandon_writes();
        self.continue_log_at(self.log.appended_end);
    }

    fn count_election(&self, term: u64, role: Role) {
        let (replica, cluster) = (&self.shared.replica, &self.cluster);
        if !replica.knows_a_term() {
            replica.restore_term(term, None);
        }
        // Count a campaign for a sole voter too, which wins before it can be seen as a candidate.
        let is_sole_voter = cluster.voter_sets == [BTreeSet::from([cluster.id])];
        if role == Role::Candidate || self.is_leader && is_sole_voter {
            replica.on_candidate(term);
        }
        if let Some(leader) = cluster.leader() {
            replica.on_leader(term, &leader, self.is_leader);
        } else if role != Role::Candidate {
            replica.on_leaderless();
        }
    }

    /// Reports the members of the group, this node among them. `voters` has one set, or two during
    /// a joint change: first the outgoing, then the incoming. Each call after the first counts the
    /// changes.
    pub fn set_members(&mut self, voters: &[&[u64]], learners: &[u64]) {
        let before = self.cluster.roles.take();
        self.restore_members(voters, learners);
        if let (Some(before), Some(after)) = (&before, &self.cluster.roles) {
            count_changes(&self.timeline.series().raft, before, after);
        }
    }

    /// Like [`set_members`](Self::set_members), but counts no change. Use it while the node replays
    /// its log after a restart.
    pub fn restore_members(&mut self, voters: &[&[u64]], learners: &[u64]) {
        let sets = voters.iter().filter(|ids| !ids.is_empty());
        self.cluster.voter_sets = sets.map(|ids| ids.iter().copied().collect()).collect();
        let voters = self.cluster.voter_sets.iter().flatten().map(|id| (*id, true));
        self.cluster.roles = Some(learners.iter().map(|id| (*id, false)).chain(voters).collect());
        self.publish_cluster_state();
    }

    /// Reports whether the node accepts proposals if it leads, which is the default. A leader that
    /// refuses them, such as one that hands over or has been removed, does not serve.
    #[inline]
    pub fn set_accepting(&mut self, accepts_proposals: bool) {
        if std::mem::replace(&mut self.cluster.accepts_proposals, accepts_proposals)
            != accepts_proposals
        {
            self.publish_cluster_state();
        }
    }

    /// Sets the number of ticks without a response after which a leader considers a peer down. By
    /// default, a peer is down once it has left a request unanswered for 3 s.
    ///
    /// This declares that the loop reports each response with [`answered`](Self::answered).
    pub fn set_peer_timeout(&mut self, ticks: u64) {
        self.knows_responses = true;
        self.cluster.peer_timeout = Some(ticks);
        self.publish_cluster_state();
    }

    /// Reports that the loop has run without the probe's calls. The responses of its peers may have
    /// been missed too, so no peer counts as down until the loop reports a tick.
    #[cfg(feature = "raft-base")]
    pub(crate) fn bypassed(&mut self) {
        if !std::mem::replace(&mut self.cluster.is_bypassed, true) {
            self.publish_cluster_state();
        }
    }

    /// Reports what the node does until it has a leader.
    ///
    /// An ordinary election excuses the lack of a quorum only for one of many groups. With a single
    /// group, the whole service is down during the election.
    #[cfg(feature = "raft-base")]
    pub(crate) fn set_leaderless(&mut self, state: Leaderless) {
        let replica = &self.shared.replica;
        if !replica.registration.is_row() {
            return;
        }
        self.with_state(|_| replica.condition.set_electing(state == Leaderless::Electing));
        let since = (state == Leaderless::Campaigning).then(now);
        self.timeline.summarize(|summary| summary.campaigning_since = since);
        self.timeline.on_changed();
    }

    /// Reports a former member `id`: one that has just been removed or, if `has_campaigned`, one
    /// that asks for votes although it is no member.
    ///
    /// This matters only in `Groups`, where a node pages if it expects more groups than leaders
    /// serve for it. So for this many `ticks`, the leader still counts its group as served for
    /// `id`. If the leader is among the `unasked`, the members that `id` does not know, a follower
    /// counts it instead.
    #[cfg(feature = "raft-base")]
    #[cold]
    pub(crate) fn note_former_member(
        &mut self,
        id: u64,
        has_campaigned: bool,
        unasked: &[u64],
        ticks: u64,
    ) {
        use crate::series::summary::FormerMember;
        if !self.shared.replica.registration.is_row() {
            return;
        }
        let (name, now) = (Arc::<str>::from(id.to_string()), now());
        let expires_at = now + self.time.tick_length() * ticks;
        self.timeline.summarize(|summary| {
            let all = &mut summary.former_members;
            all.retain(|other| other.expires_at > now);
            let earlier = all.iter().position(|other| other.name == name).map(|at| all.remove(at));
            let requests =
                earlier.map_or(0, |it| it.requests).saturating_add(has_campaigned.into());
            let unasked = unasked.iter().map(|id| id.to_string().into()).collect();
            // At the limit, forget the oldest former member. It then counts as unserved and pages,
            // so the limit hides no outage.
            if all.len() == MAX_UNLISTED {
                all.remove(0);
            }
            all.push(FormerMember { name, requests, unasked, expires_at });
        });
        self.timeline.on_changed();
    }

    /// Runs `change` on the probe's state, unless a newer node has started.
    pub(super) fn with_state(&self, change: impl FnOnce(&mut State)) {
        let mut state = self.shared.state.lock();
        if self.timeline.words.starts.load(Relaxed) == self.number {
            self.shared.wake(&mut state);
            change(&mut state);
        }
    }

    /// Updates the peers and the gauges. A quorum can be lost and found between two snapshots, so
    /// this does not wait for the collector.
    #[cold]
    pub(super) fn publish_cluster_state(&mut self) {
        self.update_peers();
        self.with_state(|state| self.update_status(state));
    }

    fn update_peers(&mut self) {
        let cluster = &mut self.cluster;
        cluster.is_bypassed &= self.time.ticks() == 0;
        cluster.is_stale = cluster.is_bypassed;
        let (id, leader) = (cluster.id, cluster.leader());
        let roles = cluster.roles.clone().unwrap_or_default();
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
        let cluster = &self.cluster;
        let (id, leader) = (cluster.id, cluster.leader());
        let roles = cluster.roles.clone().unwrap_or_default();
        // Leave the status alone until the loop has reported a role, so that the node does not look
        // as if it had lost its leader.
        if let (Some(running), Some((term, role))) = (&mut state.running, cluster.role) {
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
            status.voter_sets.clone_from(&cluster.voter_sets);
            status.accepts_proposals = cluster.accepts_proposals;
            running.counts_ticks = cluster.peer_timeout.is_some() && !cluster.is_bypassed;
        }
        self.shared.update(state);
    }
}
