//! Compares the members that a group's nodes know with the nodes that are there.

use super::cause::SPLIT_BRAIN;
use super::evidence::{Replica, TIME_TO_SHOW};
use super::finding::{Node, Strength};
use super::group::GroupFindings;

impl GroupFindings<'_> {
    /// Finds the members that serve another membership, while their leader serves and waits for them.
    pub fn find_split_brain(&mut self) {
        let serves = |it: &&Replica| it.is_serving && !it.is_outsider && !self.evidence.is_lost(it);
        let leaders: Vec<_> = self.replicas.values().copied().filter(serves).collect();
        for (&leader, &rival) in leaders.iter().flat_map(|a| leaders.iter().map(move |b| (a, b))) {
            // The rival's sample must be from the time of its silence, not from an earlier membership.
            let is_missed = leader.followers.get(&rival.id).is_some_and(|it| {
                it.is_silent() && self.time_into(rival, leader, it.silence) > TIME_TO_SHOW
            });
            let lists_all = (1.0..=rival.followers.len() as f64 + 1.0).contains(&rival.voters);
            if is_missed && lists_all && !rival.followers.contains_key(&leader.id) {
                let predicate = format!(
                    "leads another membership, without node {}, which leads too and counts it as a member: both accept writes",
                    leader.id
                );
                let verdict = (SPLIT_BRAIN, Strength::Gone, predicate);
                self.faulty.insert(&rival.id, Node::of(self.evidence, rival).finding(verdict));
                // The terms of different memberships cannot be compared.
                self.serving = Some(leader);
            }
        }
    }
}
