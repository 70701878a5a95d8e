//! Derives elections and leader changes from changes of a node's term, role and leader.

use super::Observer;
use crate::consensus::member::Peer;
use crate::consensus::record_election;
use raft::{INVALID_ID, Raft, StateRole, Storage};
use std::collections::BTreeSet;
use tachometer_engine::Stamp;

/// The part of a node's state that elections change.
#[derive(Clone, Copy, PartialEq)]
pub(super) struct ElectionState {
    pub term: u64,
    pub role: StateRole,
    /// The leader's ID, or `INVALID_ID` if there is no leader.
    pub leader: u64,
}

/// An election in which this node is a candidate.
pub(super) struct Campaign {
    pub term: u64,
    /// The members that have voted for this node, including itself.
    pub voters: BTreeSet<u64>,
    started: Stamp,
}

/// A term in which this node leads.
#[derive(Clone, Copy)]
pub(super) struct Leadership {
    /// The observer's tick count at the election.
    pub elected_tick: u64,
    pub last_index_at_election: u64,
}

impl Observer {
    /// If the term, role or leader has changed since the last call, records the elections and the
    /// leader change that this implies, and sets the gauges.
    pub(super) fn count_elections<T: Storage>(&mut self, raft: &mut Raft<T>) {
        let (term, role) = (raft.term, raft.state);
        let state = ElectionState { term, role, leader: raft.leader_id };
        if state == self.last_election_state {
            return;
        }
        self.last_election_state = state;
        let has_campaigned_in_term =
            self.campaign.as_ref().is_some_and(|campaign| campaign.term == term);
        self.end_campaign(term, role);
        if matches!(role, StateRole::Candidate | StateRole::Leader) && !has_campaigned_in_term {
            let voters = BTreeSet::from([self.id]);
            self.campaign = Some(Campaign { term, voters, started: Stamp::now() });
            self.metrics().votes_received.set(1.0);
            // The node may have won already: the only voter of a group becomes the leader within
            // the call that starts its campaign.
            self.end_campaign(term, role);
        }
        if state.leader != INVALID_ID {
            let last_leader_term = &mut self.probe.shared.retained.lock().last_leader_term;
            if std::mem::replace(last_leader_term, term) != term {
                self.metrics().leader_changes.inc();
            }
        }
        self.leadership = None;
        if role == StateRole::Leader {
            // Subtract the empty entry that a new leader has already appended for its term.
            let last_index_at_election = raft.raft_log.last_index().saturating_sub(1);
            self.leadership = Some(Leadership { elected_tick: self.tick, last_index_at_election });
            self.timeline.prepare_to_lead();
            self.probe.shared.members.for_each_peer(Peer::reset_for_new_leader);
        }
        // Stop timing the entries of an earlier leadership, which another leader may replace.
        self.timeline.forget_from(0);
        self.publish(raft);
    }

    /// Ends the campaign, unless the node is still a candidate in the campaign's term.
    fn end_campaign(&mut self, term: u64, role: StateRole) {
        let is_over =
            |campaign: &mut Campaign| campaign.term != term || role != StateRole::Candidate;
        if let Some(campaign) = self.campaign.take_if(is_over) {
            let is_won = campaign.term == term && role == StateRole::Leader;
            record_election(self.metrics(), campaign.started, is_won);
        }
    }
}
