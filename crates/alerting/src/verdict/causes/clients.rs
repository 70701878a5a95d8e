//! Explains why the clients of a group suffer, by the symptom that their requests show.

use super::cause::{DISK, DOWN, RESTARTS, STATE_MACHINE, UNKNOWN};
use super::evidence::Replica;
use super::finding::Strength::{Slow, Undecided};
use super::finding::{Finding, duration, percent};
use super::group::GroupFindings;
use super::symptom::{Symptom, lingering};
use tachometer_support::thresholds::ERROR_SHARE;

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
                .or_else(|| Some(lingering(leader, "Requests have lately failed or been late")));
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
        let worst = |of: fn(&Replica) -> f64| affected.iter().map(|it| of(it)).fold(0.0, f64::max);
        let effect = match failing.is_empty() {
            true => format!("takes {} or more for some of", duration(worst(|it| it.late_requests))),
            false => format!("fails up to {} of", percent(worst(|it| it.failed_requests))),
        };
        let text = format!(
            "The application {effect} its writes or reads on {} {}, although the group has a leader with a quorum, and the evidence does not show why.",
            if affected.len() == 1 { "node" } else { "nodes" },
            Vec::from_iter(affected.iter().map(|it| &*it.id)).join(", "),
        );
        Some(Finding::without_node(leader, UNKNOWN, text))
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
