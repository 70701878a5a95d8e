//! Explains why the requests of a canary, which is a synthetic client, are not served. They may
//! never reach a node. So a fault of the Raft group is named as the cause only if the group's own
//! series show that clients suffer from it.

use super::chain::ChainFindings;
use super::group::GroupFindings;
use super::node;
use crate::evidence::{Evidence, Process, Replica};
use crate::finding::Finding;
use crate::finding::cause::UNKNOWN;
use crate::finding::fault::{Strength, Unexplained};
use crate::roster::values;
use tachometer_catalogue::thresholds::ERROR_SHARE;
use tachometer_query::Labels;

/// Returns the finding for a canary's alert, if the alert has exactly the labels that identify a
/// group. Any other canary may be a client of an unrelated service. Where groups share their
/// series, the canary need not name a group.
pub(crate) fn explain(evidence: &Evidence, alert: &Labels) -> Option<Finding> {
    let names = &evidence.roster.group_labels;
    let key: Vec<String> = values(alert, names);
    let may_serve = |replica: &&Replica| {
        // Relax the match where groups share their series. A node's shared series (`counts`) match
        // a canary of any group. A replica that was promoted to series of its own also matches a
        // canary that names no group.
        let is_any =
            replica.counts.is_some() || replica.promoted.is_some() && alert.get("group").is_none();
        let is_open = |name: &str| is_any && ["group", "remainder"].contains(&name);
        (0..key.len()).all(|at| key[at] == replica.group_key[at] || is_open(&names[at]))
    };
    let groups = evidence.groups.iter().map(|members| &evidence.replicas[members[0]]);
    let (shared, own): (Vec<_>, Vec<_>) =
        groups.filter(may_serve).partition(|replica| replica.counts.is_some());
    if shared.is_empty() && own.is_empty() {
        let cluster = evidence.roster.cluster_of(alert);
        let had_group =
            |it: &Process| it.groups.contains(&key) || it.had_remainder && it.cluster == cluster;
        let lost = evidence.processes.values().find(|it| it.is_absent() && had_group(it))?;
        return node::of_process(evidence, lost, None);
    }
    let findings = own.into_iter().filter_map(|replica| by_group(evidence, replica));
    let strongest = findings.max_by_key(|it| (it.cause != UNKNOWN, it.strength));
    strongest.or_else(|| Some(Finding::lingering(shared.first()?, Unexplained::PastRequests)))
}

fn by_group(evidence: &Evidence, replica: &Replica) -> Option<Finding> {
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
