//! Compares the members that a group's nodes know with the nodes that are there.

use super::evidence::{Replica, ScrapeFailure, TIME_TO_SHOW};
use super::fault::{GroupFault, NodeFault};
use super::finding::{Finding, Node, Strength};
use super::group::GroupFindings;
use std::collections::BTreeSet;
use tachometer_support::sort;

impl GroupFindings<'_> {
    /// Explains a lost quorum by the targets that have been down ever since a fleet started.
    pub fn unseen_members(&self) -> Option<Finding> {
        let origin = self.replicas.values().find(|it| it.quorum_absent > TIME_TO_SHOW)?;
        let is_unseen = |id: &&str| {
            !self.replicas.contains_key(id)
                && self.faulty.get(id).is_none_or(|it| it.strength == Strength::Undecided)
        };
        let members = origin.members.iter().chain(origin.followers.keys()).map(String::as_str);
        let unseen: BTreeSet<_> = sort::inserted(members.filter(is_unseen));
        let targets = &self.evidence.unidentified;
        if self.serving.is_some() || unseen.is_empty() || targets.is_empty() {
            return None;
        }
        let all_refuse = targets.values().all(|it| *it == ScrapeFailure::Refused);
        let fault = GroupFault::UnseenMembers {
            members: unseen.into_iter().map(str::to_owned).collect(),
            targets: targets.keys().cloned().collect(),
            all_refuse,
        };
        Some(Finding::of_group(origin, fault))
    }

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
                let fault = NodeFault::LeadsAnotherMembership { leader: leader.id.clone() };
                self.faulty.insert(&rival.id, Node::of(self.evidence, rival).finding(fault));
                // The terms of different memberships cannot be compared.
                self.serving = Some(leader);
            }
        }
    }
}
