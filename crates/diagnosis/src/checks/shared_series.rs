//! Completes the findings about groups that share their series.
//!
//! Such a node exports one set of series for all of its groups, the *remainder*, which counts its
//! replicas by condition. Only a few replicas are *promoted* to series of their own, and nodes may
//! promote different groups. So if a peer has no series of a group, its remainder is read instead.
//! If one promoted group does not show the cause, the cause is taken from another.

use super::symptom::Symptom;
use crate::evidence::{Counts, Evidence, Replica};
use crate::finding::cause::{DISK, NETWORK, STATE_MACHINE, STUCK_LOOP, UNKNOWN};
use crate::finding::fault::Strength;
use crate::finding::merge::Merged;
use crate::finding::{Extent, Finding, Node, Subject};
use std::collections::{BTreeSet, HashMap};
use tachometer_catalogue::raft::rows::EXAMPLES;

/// A symptom, the replica that shows it, and the finding that explains it.
pub(crate) struct Case<'a> {
    origin: Option<&'a Replica>,
    symptom: Symptom<'a>,
    pub finding: Finding,
    /// Whether the symptom's group counts among those that `finding` affects. It does not if the
    /// group shows another fault of the same node, or only the effects of one that has passed.
    is_affected: bool,
}

impl<'a> Case<'a> {
    /// Creates a case for a `symptom` of the replica `origin`. `own` is what was found in that
    /// replica's group alone. `shown` is the result of merging it with other groups' findings.
    pub fn new(
        origin: Option<&'a Replica>,
        symptom: Symptom<'a>,
        own: &Finding,
        shown: &Finding,
    ) -> Self {
        let lingers = own.node.is_none()
            && own.strength == Strength::Undecided
            && shown.strength != Strength::Undecided;
        Case {
            origin,
            symptom,
            finding: shown.clone(),
            is_affected: own.cause == shown.cause && !lingers,
        }
    }
}

/// Completes the findings of `cases`, if some groups share their series. A case that lacks the
/// series to show its cause takes a finding from other groups. Each finding is then told which
/// groups it affects. `shown` has the findings of all groups, merged by node or cluster.
pub(crate) fn complete(evidence: &Evidence, shown: &Merged, cases: &mut [Case<'_>]) {
    if !evidence.roster.has_remainder() {
        return;
    }
    for case in &mut *cases {
        if let Some(finding) = by_other_groups(evidence, shown, case) {
            case.finding = finding.clone();
        }
    }
    for index in 0..cases.len() {
        if let Some(finding) = by_examples(evidence, shown, &cases[index], cases) {
            cases[index].finding = finding.clone();
        }
    }

    let fault_of = |case: &Case<'_>| (case.finding.row(), case.finding.cause);
    let mut by_fault: HashMap<_, Vec<_>> = HashMap::new();
    for case in &*cases {
        by_fault.entry(fault_of(case)).or_default().push(case);
    }
    let extents: HashMap<_, _> =
        by_fault.into_iter().map(|(fault, cases)| (fault, extent(evidence, &cases))).collect();
    for case in cases {
        case.finding.extent = extents[&fault_of(case)].clone();
    }
}

/// Returns a network fault, found in other groups, that explains why the replica of `case` has lost
/// its quorum or a peer. It applies only if the cause is still unknown, and some of the replica's
/// peers export no series for its group.
fn by_other_groups<'a>(
    evidence: &Evidence,
    shown: &'a Merged,
    case: &Case<'_>,
) -> Option<&'a Finding> {
    let origin = case.origin.filter(|it| it.promoted.is_some() && case.finding.cause == UNKNOWN)?;
    let has_lost_touch = origin.quorum_absent > 0.0 || matches!(case.symptom, Symptom::Peer(_));
    if !has_lost_touch || evidence.peer_remainders(origin.group).is_empty() {
        return None;
    }
    let own = shown.about(&Subject::Node(Node::of(evidence, origin).key));
    let of_links = shown.about(&Subject::Cluster(origin.cluster.clone(), NETWORK));
    own.filter(|finding| finding.cause == NETWORK).or(of_links)
}

/// Explains a symptom in the series that all groups of a node share. Those series do not show a
/// cause, so this returns the most common finding among the node's replicas that have their own
/// series and the same symptom. Without any, an unknown cause falls back to the node's own fault.
fn by_examples<'a>(
    evidence: &Evidence,
    shown: &'a Merged,
    case: &Case<'_>,
    all: &'a [Case<'_>],
) -> Option<&'a Finding> {
    let origin = case.origin.filter(|origin| origin.counts.is_some())?;
    if let Symptom::Peer(id) = case.symptom
        && case
            .finding
            .node
            .as_ref()
            .is_some_and(|node| node.id == id && case.finding.cause != UNKNOWN)
    {
        return None;
    }
    // An alert about clients covers all nodes, so a replica on any node can explain it.
    let is_shared = case.symptom == Symptom::Clients;
    let mut examples = Vec::new();
    for other in all.iter().filter(|other| other.symptom == case.symptom) {
        let Some(example) = other.origin.filter(|it| it.promoted.is_some()) else { continue };
        if example.cluster == origin.cluster && (is_shared || example.id == origin.id) {
            examples.push(&other.finding);
        }
    }
    let votes = |finding: &Finding| {
        examples.iter().filter(|other| other.subject() == finding.subject()).count()
    };
    let common = examples.iter().copied().max_by_key(|it| (votes(it), it.strength));
    let own = shown.about(&Subject::Node(Node::of(evidence, origin).key));
    common.or(own.filter(|_| !is_shared && case.finding.cause == UNKNOWN))
}

/// Returns the names of the groups that a fault affects, or a lower bound of their number, if
/// either is known. All `cases` must be about that one fault.
fn extent(evidence: &Evidence, cases: &[&Case<'_>]) -> Option<Extent> {
    let finding = &cases.first()?.finding;
    let cases = cases.iter().filter(|case| case.is_affected);
    let names: BTreeSet<_> =
        cases.clone().filter_map(|it| it.origin?.promoted.as_deref()).collect();
    let mut counted = match &finding.node {
        Some(node) => groups_of(evidence, finding, node)?,
        None => 0.0,
    };
    if finding.node.is_none() && names.len() >= EXAMPLES {
        for case in cases {
            let remainder = case.origin.and_then(|it| evidence.remainder(&it.cluster, &it.id));
            let alike = remainder.map_or(0.0, |(_, counts)| with_symptom(counts, case.symptom));
            counted = counted.max(alike);
        }
    }
    let count = names.len().max(counted as usize);
    if count == 0 {
        None
    } else if count == names.len() && count < EXAMPLES {
        Some(Extent::Named(names.into_iter().map(str::to_owned).collect()))
    } else if (counted as usize) < count {
        // The nodes' counts do not confirm this number. A node gives only a few affected groups
        // their own series, so any number of others may be affected too.
        None
    } else {
        Some(Extent::AtLeast(count))
    }
}

/// Returns a lower bound of the number of groups in which `node` has the fault of `finding`.
/// Returns `None` if the nodes' counts of their groups may miss many of them.
fn groups_of(evidence: &Evidence, finding: &Finding, node: &Node) -> Option<f64> {
    let own = |conditions: &[&str]| {
        let remainder = evidence.remainder(&finding.cluster, &node.id);
        remainder.map_or(0.0, |(_, counts)| counts.most(conditions))
    };
    if finding.cause == DISK {
        return Some(own(&["log_stalled", "log_slow", "failed"]));
    } else if finding.cause == STATE_MACHINE {
        return Some(own(&["apply_stalled", "apply_slow", "failed"]));
    } else if finding.cause == STUCK_LOOP {
        return Some(own(&["loop_stalled"]));
    } else if finding.strength == Strength::Recovered {
        return Some(0.0);
    }
    let leaders = evidence.remainders(&finding.cluster);
    let awaited: f64 = leaders.iter().filter_map(|(_, it)| it.awaiting.get(&node.id)).sum();
    // A group without a quorum has no leader to count `node` as silent. Such groups show only in
    // the node's own `no_quorum` count, so the total is unknown if that is missing or 0.
    let lacks_leaders = leaders.iter().any(|(_, it)| it.most(&["no_quorum"]) >= EXAMPLES as f64);
    let counted = own(&["no_quorum"]);
    (counted > 0.0 || !lacks_leaders).then(|| awaited.max(counted))
}

/// Returns the number of a node's replicas that have `symptom`.
fn with_symptom(counts: &Counts, symptom: Symptom<'_>) -> f64 {
    match symptom {
        Symptom::Peer(id) => counts.awaiting.get(id).copied().unwrap_or_default(),
        Symptom::Clients => counts.most(&["failing", "late", "hanging"]),
        Symptom::SlowWrites | Symptom::SlowReads => counts.most(&["late"]),
        Symptom::FailingWrites | Symptom::FailingReads => counts.most(&["failing"]),
        Symptom::SlowStage("log_write") => counts.most(&["log_slow"]),
        Symptom::SlowStage(_) => counts.most(&["apply_slow"]),
        Symptom::LeaderChanges => counts.most(&["flapping"]),
        Symptom::Consensus => counts.most(&["no_quorum", "commits_stalled"]),
        Symptom::SlowTurns | Symptom::SeveralLeaders | Symptom::Own | Symptom::Metrics => 0.0,
    }
}
