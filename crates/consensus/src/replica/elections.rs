//! Counts a replica's elections and its changes of leader, for all adapters.
//!
//! A campaign begins when the node becomes a candidate. It is won if the node next leads in the same
//! term. Any other change loses it, and a node that stops leaves it uncounted.

use super::Replica;
use tachometer_catalogue::raft::ElectionResult;
use tachometer_engine::Stamp;

pub(crate) struct Elections<Id> {
    /// The last term whose leader is not a change, with that leader if it is known.
    known: Option<(u64, Option<Id>)>,
    campaign: Option<Campaign>,
}

struct Campaign {
    term: u64,
    votes: u64,
    started: Stamp,
}

impl<Id> Default for Elections<Id> {
    fn default() -> Self {
        Elections { known: None, campaign: None }
    }
}

impl<Id: Clone + Ord + ToString> Replica<Id> {
    /// Called with a term from before the node started, whose `leader` is therefore no change.
    pub fn restore_term(&self, term: u64, leader: Option<Id>) {
        self.elections.lock().known = Some((term, leader));
    }

    pub fn knows_a_term(&self) -> bool {
        self.elections.lock().known.is_some()
    }

    /// Called when the node asks for votes in `term`. Returns `true` if that begins a campaign.
    pub fn on_candidate(&self, term: u64) -> bool {
        let is_new = self.elections.lock().campaign.as_ref().is_none_or(|it| it.term != term);
        if is_new {
            self.end_campaign(None);
            self.elections.lock().campaign =
                Some(Campaign { term, votes: 0, started: Stamp::now() });
        }
        is_new
    }

    /// Called when a member votes for this node in `term`.
    pub fn on_vote_granted(&self, term: u64) {
        if let Some(campaign) = self.elections.lock().campaign.as_mut().filter(|it| it.term == term)
        {
            campaign.votes += 1;
            self.timeline.wiring.set_votes_received(campaign.votes);
        }
    }

    /// Called when the node neither knows a leader nor asks for votes.
    pub fn on_leaderless(&self) {
        self.end_campaign(None);
    }

    /// Called when the node learns of a `leader`, before it appends any entry of that leader. Returns
    /// `true` if the node has won its campaign.
    pub fn on_leader(&self, term: u64, leader: &Id, is_this_node: bool) -> bool {
        let is_won = self.end_campaign(is_this_node.then_some(term));
        let known = self.elections.lock().known.replace((term, Some(leader.clone())));
        if known.is_none_or(|(known, id)| known != term || id.is_some_and(|id| id != *leader)) {
            let interruption_ns = self.append_history.lock().take_interruption_ns(Stamp::now());
            self.timeline.summarize(|it| it.leader_changes = it.leader_changes.wrapping_add(1));
            let series = self.series();
            let group = tachometer_engine::group();
            group.add(&series.raft.leader_changes, 1);
            group.add(&series.condition.leaderless_time, interruption_ns);
        }
        if is_this_node {
            self.members.for_each_peer(|peer| peer.reset_for_new_leader(self.running()));
            // A write from before the election may never get an answer, even from a good leader.
            if let Some(writes) = self.writes.get() {
                writes.clear_unanswered();
            }
        }
        is_won
    }

    pub fn discard_campaign(&self) {
        self.elections.lock().campaign = None;
    }

    /// Records the campaign, if there is one, and returns whether it was for `led_term`.
    fn end_campaign(&self, led_term: Option<u64>) -> bool {
        let Some(campaign) = self.elections.lock().campaign.take() else { return false };
        let is_won = led_term == Some(campaign.term);
        let result = if is_won { ElectionResult::Won } else { ElectionResult::Lost };
        let series = self.series();
        let group = tachometer_engine::group();
        group.add(series.raft.elections.at(result), 1);
        group.record(&series.raft.election_duration, campaign.started.elapsed_ns());
        is_won
    }
}
