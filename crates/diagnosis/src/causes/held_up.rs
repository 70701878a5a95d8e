//! An observer that is held up accuses nobody. What a leader measures on a link includes the time that
//! both ends spend waiting for their own CPU, storage or loop, so those come before the network.

use super::evidence::{Replica, TIME_TO_SHOW};
use super::fault::{GroupFault, LinkProblem, NodeFault, Starvation, Unexplained};
use super::finding::{Finding, Node, Strength};
use super::group::GroupFindings;
use super::node::starvation;
use tachometer_catalogue::thresholds::PEER_RATIO;

impl<'a> GroupFindings<'a> {
    pub fn has_current_fault(&self, replica: &Replica) -> bool {
        self.faulty.get(&*replica.id).is_some_and(|found| found.strength != Strength::Recovered)
    }

    /// Whether a fault of its own may be why `leader` hears from no follower.
    pub fn is_deaf(&self, leader: &Replica) -> bool {
        self.has_current_fault(leader)
            && !leader.followers.is_empty()
            && leader.followers.values().all(|follower| follower.is_silent())
    }

    /// Whether a stall of `leader` that has just ended can account for its trouble with the follower `id`.
    pub fn was_held_up(&self, leader: &Replica, id: &str) -> bool {
        let longest = leader.appends.longest.max(leader.applies.longest);
        let is_steadily_slow =
            leader.followers[id].steady_round_trip > self.evidence.limits.round_trip;
        (leader.was_stalled || longest > TIME_TO_SHOW) && !is_steadily_slow
    }

    /// Blames the slow or failing links of `leader` on the ends that wait for a CPU, even if their
    /// waits do not stand out from those of their peers. Returns whether the leader is such an end.
    pub fn blame_starved_ends(&mut self, leader: &'a Replica) -> bool {
        for (id, follower) in &leader.followers {
            let Some(problem) = self.link_problem(leader, id) else { continue };
            // Waits that were long enough for a silence would show as pauses.
            if self.faulty.contains_key(id.as_str()) || matches!(problem, LinkProblem::Silent(_)) {
                continue;
            }
            // The series of the follower may have yet to show a slow disk.
            if let Some(replica) = self.peer(id)
                && !self.is_seen_running(replica, leader, follower)
            {
                continue;
            }
            // A good link shows that the waits at its two ends do no harm.
            let well_reached = self.well_reached(leader, problem);
            if well_reached.is_empty() {
                if let Some(finding) = self.starvation_of_all(leader) {
                    self.unattributed = Some(finding);
                    return true;
                }
                if self.blame_if_starved(&leader.id) {
                    return true;
                }
            }
            if well_reached.iter().all(|other| self.starvation_of(other).is_none()) {
                self.blame_if_starved(id);
            }
        }
        false
    }

    /// Returns the followers whose links are far from having `problem`.
    fn well_reached(&self, leader: &'a Replica, problem: LinkProblem) -> Vec<&'a str> {
        let mut ids = Vec::new();
        for (id, follower) in &leader.followers {
            let is_close = matches!(problem, LinkProblem::Slow(time) if PEER_RATIO * follower.round_trip > time);
            if !is_close && self.link_problem(leader, id).is_none() {
                ids.push(id.as_str());
            }
        }
        ids
    }

    fn blame_if_starved(&mut self, id: &'a str) -> bool {
        let Some((how, replica)) = self.starvation_of(id).zip(self.peer(id)) else { return false };
        let node = Node::of(self.evidence, replica);
        self.faulty.insert(id, node.finding(NodeFault::Starved(how)));
        true
    }

    fn starvation_of(&self, id: &str) -> Option<Starvation> {
        starvation(self.evidence.process_of(self.peer(id)?)?)
    }

    /// Returns the finding about nodes that all wait for their CPUs, so that none stands out.
    pub fn starvation_of_all(&self, leader: &Replica) -> Option<Finding> {
        if self
            .replicas
            .keys()
            .chain(self.stand_ins.keys())
            .any(|id| self.starvation_of(id).is_none())
        {
            return None;
        }
        let on_leader = self.starvation_of(&leader.id)?;
        Some(Finding::of_group(leader, GroupFault::Starved { on_leader }))
    }

    /// Returns the finding about nodes that have all had an append of seconds among their fast ones.
    /// A stopped loop or a blocked executor leaves the same trace as a disk.
    pub fn stalls_of_all(&self, leader: &Replica) -> Option<Finding> {
        let mut longest = 0.0;
        for replica in self.replicas.values() {
            if replica.appends.longest <= TIME_TO_SHOW {
                return None;
            }
            longest = replica.appends.longest.max(longest);
        }
        Some(Finding::unexplained(leader, Unexplained::AppendsStall { longest }))
    }
}
