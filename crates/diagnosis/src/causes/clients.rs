//! Explains why the clients of a group suffer, by the symptom that their requests show.

use super::cause::{DISK, DOWN, RESTARTS, STATE_MACHINE};
use super::evidence::Replica;
use super::fault::{Harm, Unexplained};
use super::finding::Finding;
use super::finding::Strength::{Slow, Undecided};
use super::group::GroupFindings;
use super::symptom::Symptom;
use tachometer_catalogue::thresholds::ERROR_SHARE;

impl GroupFindings<'_> {
    /// `any` is a replica of the group.
    pub fn explain_clients(&self, any: &Replica) -> Option<Finding> {
        let replicas = self.replicas.values().copied();
        let leader = replicas.clone().find(|it| !it.followers.is_empty());
        let leader = self.serving.or(leader).unwrap_or(any);
        if let Some(symptom) = self.symptoms(leader).next() {
            return self.explain(symptom, leader);
        }
        let with =
            |has: fn(&Replica) -> bool| Vec::from_iter(replicas.clone().filter(|it| has(it)));
        let (failing, late) =
            (with(|it| it.failed_requests > ERROR_SHARE), with(|it| it.late_requests > 0.0));
        let affected = if failing.is_empty() { &late } else { &failing };
        let of_group = self.explain(Symptom::Consensus, leader);
        if self.serving.is_none() || self.is_saturated {
            return of_group;
        }
        if affected.is_empty() {
            // A follower that is down holds no request up.
            let is_steady = leader.leader_changes == 0.0 && self.fault_of_quorum(leader).is_none();
            let is_tolerated = |it: &Finding| {
                is_steady && [DOWN, RESTARTS].contains(&it.cause) || self.is_slight(it)
            };
            // The page outlasts the suffering, and a steady group must not be said to lack progress.
            let is_vague = |finding: &Finding| {
                is_steady && finding.strength == Undecided && finding.node.is_none()
            };
            return (of_group.filter(|finding| !is_tolerated(finding) && !is_vague(finding)))
                .or_else(|| Some(Finding::lingering(leader, Unexplained::PastRequests)));
        }
        // The group tolerates the faults of its other nodes, once the election that they cost is over and
        // no request still waits for the old leader.
        let is_in_transit =
            leader.has_new_leader || leader.leader_changes > 0.0 && !late.is_empty();
        let own = [&leader].into_iter().chain(affected).filter_map(|it| self.faulty.get(&*it.id));
        let mut suspects = own.chain(of_group.as_ref().filter(|_| is_in_transit));
        if let Some(finding) = suspects.find(|it| it.strength != Undecided && !self.is_slight(it)) {
            return Some(finding.clone());
        }
        if let Some(stalls) = self.stalls_of_all(leader) {
            return Some(stalls);
        }
        let worst = |of: fn(&Replica) -> f64| affected.iter().map(|it| of(it)).fold(0.0, f64::max);
        let harm = if failing.is_empty() {
            Harm::Late(worst(|replica| replica.late_requests))
        } else {
            Harm::Fail { share: worst(|replica| replica.failed_requests) }
        };
        let nodes = affected.iter().map(|replica| replica.id.clone()).collect();
        Some(Finding::unexplained(leader, Unexplained::Requests { nodes, harm }))
    }

    /// Storage that is only slower than that of its peers makes no request fail or late.
    fn is_slight(&self, finding: &Finding) -> bool {
        let replica = finding.node.as_ref().and_then(|node| self.replicas.get(&*node.id));
        finding.strength == Slow
            && [DISK, STATE_MACHINE].contains(&finding.cause)
            && replica.is_none_or(|it| {
                it.appends.slow == 0.0 && it.applies.slow == 0.0 && it.stalled.is_empty()
            })
    }
}
