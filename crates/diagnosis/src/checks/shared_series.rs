//! Completes the findings about groups that share their series.
//!
//! Each node has one *remainder*, which counts all of its replicas by condition, and a few
//! *promoted* replicas with full series. Nodes may promote different groups. A remainder therefore
//! stands in for a peer that has no series of a group. If one promoted group does not show the
//! cause, it is taken from another.

use super::symptom::Symptom;
use crate::evidence::{Counts, Evidence, Replica};
use crate::finding::cause::{DISK, NETWORK, STATE_MACHINE, STUCK_LOOP, UNKNOWN};
use crate::finding::fault::Strength;
use crate::finding::{Extent, Finding, Node, Subject};
use std::collections::{BTreeSet, HashMap};
use tachometer_catalogue::raft::rows::EXAMPLES;
use tachometer_support::sort;

/// A symptom with its explanation.
pub(crate) struct Case<'a> {
    origin: Option<&'a Replica>,
    symptom: Symptom<'a>,
    pub finding: Finding,
    /// Whether the symptom's own group shows the fault in `finding`. It does not if it shows
    /// another fault of the same node, or one that has passed.
    is_affected: bool,
}

impl<'a> Case<'a> {
    /// `own` is the finding of the symptom's group, which was merged into the one that is `shown`.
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

/// Gives the `cases` that lack series of their own the findings of other cases, and sets the groups
/// that each finding affects. `shown` has the merged findings.
pub(crate) fn complete(
    evidence: &Evidence,
    shown: &HashMap<Subject, Finding>,
    cases: &mut [Case<'_>],
) {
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

    let fault_of = |case: &Case<'_>| (case.finding.subject(), case.finding.cause);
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

/// Returns the fault of the network that other groups show, for a replica that has lost touch with
/// peers that have no series.
fn by_other_groups<'a>(
    evidence: &Evidence,
    shown: &'a HashMap<Subject, Finding>,
    case: &Case<'_>,
) -> Option<&'a Finding> {
    let origin = case.origin.filter(|it| it.promoted.is_some() && case.finding.cause == UNKNOWN)?;
    let has_lost_touch = origin.quorum_absent > 0.0 || matches!(case.symptom, Symptom::Peer(_));
    if !has_lost_touch || evidence.peer_remainders(origin.group).is_empty() {
        return None;
    }
    let own = shown.get(&Subject::Node(Node::of(evidence, origin).key));
    let of_links = shown.get(&Subject::Cluster(origin.cluster.clone(), NETWORK));
    own.filter(|finding| finding.cause == NETWORK).or(of_links)
}

/// Returns the finding for a symptom of a remainder: the one that most promoted replicas with that
/// symptom have, if possible on the same node.
fn by_examples<'a>(
    evidence: &Evidence,
    shown: &'a HashMap<Subject, Finding>,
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
    // An alert about clients covers all nodes, so a promoted replica on any node can be its
    // example.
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
    let own = shown.get(&Subject::Node(Node::of(evidence, origin).key));
    common.or(own.filter(|_| !is_shared && case.finding.cause == UNKNOWN))
}

/// Returns the groups that the common finding of `cases` affects.
fn extent(evidence: &Evidence, cases: &[&Case<'_>]) -> Option<Extent> {
    let finding = &cases.first()?.finding;
    let cases = cases.iter().filter(|case| case.is_affected);
    let names: BTreeSet<_> =
        sort::inserted(cases.clone().filter_map(|it| it.origin?.promoted.as_deref()));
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
        // The promoted groups are only examples, so their number says nothing about the extent.
        None
    } else {
        Some(Extent::AtLeast(count))
    }
}

/// Returns the least number of groups in which `node` has the fault of `finding`, or `None` if
/// many of them may be missing from the counts.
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
    // In a group without a quorum, no leader counts the node as missing. Only the node itself could.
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
