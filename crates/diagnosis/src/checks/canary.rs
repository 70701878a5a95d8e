//! Explains why a canary is not served. Its requests may never reach a node, so a fault of the group is
//! the cause only if the group's own series show that clients suffer from it.

use super::chain::ChainFindings;
use super::group::GroupFindings;
use super::node;
use crate::evidence::{Evidence, Replica};
use crate::finding::Finding;
use crate::finding::fault::{Strength, Unexplained};
use crate::roster::values;
use tachometer_catalogue::thresholds::ERROR_SHARE;
use tachometer_query::Labels;

/// Returns the finding for a canary's alert, if that has exactly the labels that identify a group. Any
/// other canary may be a client of an unrelated service.
pub(crate) fn explain(evidence: &Evidence, alert: &Labels) -> Option<Finding> {
    let key: Vec<String> = values(alert, &evidence.roster.group_labels);
    let Some(replica) = evidence.replicas.iter().find(|replica| replica.group_key == key) else {
        let mut processes = evidence.processes.values();
        let lost =
            processes.find(|process| process.is_absent() && process.groups.contains(&key))?;
        return node::of_process(evidence, lost, None);
    };
    if replica.chain.is_some() {
        return ChainFindings::new(evidence, replica.group)?.halt;
    }

    let group = GroupFindings::new(evidence, replica.group);
    let Some(leader) = group.serving else {
        return if group.follows_unseen_leader() { None } else { group.explain_clients(replica) };
    };
    if group.harms_clients(leader)
        && let Some(finding) = group.explain_clients(replica)
        && finding.strength != Strength::Undecided
    {
        return Some(finding);
    }
    Some(Finding::lingering(leader, Unexplained::Canary))
}

impl GroupFindings<'_> {
    /// Whether the nodes show any reason why a request to `leader` would suffer.
    fn harms_clients(&self, leader: &Replica) -> bool {
        let reports_harm = |replica: &&Replica| {
            replica.failed_requests > ERROR_SHARE || replica.late_requests > 0.0
        };
        let has_symptom = leader.leader_changes > 0.0 || self.symptoms(leader).next().is_some();
        let delays_all = self.is_saturated || self.fault_of_quorum(leader).is_some();
        has_symptom || delays_all || self.replicas.values().any(reports_harm)
    }

    /// Whether only followers are visible, and they are in touch with their leader.
    fn follows_unseen_leader(&self) -> bool {
        self.replicas.values().all(|replica| {
            replica.leader.is_some()
                && !replica.follows(&replica.id)
                && replica.quorum_absent == 0.0
        })
    }
}
