//! Explains why the clients of a group suffer, by the symptom that their requests show.

use super::cause::UNKNOWN;
use super::evidence::Replica;
use super::finding::{Finding, percent};
use super::group::GroupFindings;
use super::symptom::Symptom;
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
        let failing: Vec<_> = replicas.filter(|it| it.failed_requests > ERROR_SHARE).collect();
        // A tolerated fault of another node does not explain the errors of a steady leader's clients.
        let is_steady =
            self.serving.is_some() && leader.leader_changes == 0.0 && self.unattributed.is_none();
        let Some(worst) =
            failing.iter().map(|it| it.failed_requests).reduce(f64::max).filter(|_| is_steady)
        else {
            return self.explain(Symptom::Consensus, leader);
        };
        if let Some(own) = [leader].iter().chain(&failing).find_map(|it| self.faulty.get(&*it.id)) {
            return Some(own.clone());
        }
        let text = format!(
            "The application fails up to {} of its writes or reads on {} {}, although the group has a leader with a quorum, and the evidence does not show why.",
            percent(worst),
            if failing.len() == 1 { "node" } else { "nodes" },
            Vec::from_iter(failing.iter().map(|it| &*it.id)).join(", "),
        );
        Some(Finding::without_node(leader, UNKNOWN, text))
    }
}
