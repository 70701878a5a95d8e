//! Turns the findings of many groups into one for each fault.

use super::cause::UNKNOWN;
use super::fault::{GroupFault, Strength, Unexplained};
use super::{Finding, Node, Statement, Subject};
use crate::evidence::Evidence;
use std::collections::{BTreeMap, HashMap};
use std::mem::{Discriminant, discriminant};

/// A finding, and the index of the group that it is about, if that is known.
pub(crate) type Found<'a> = (&'a Finding, Option<usize>);

/// What a finding without a cause says, without its figures and names.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Kind {
    Fault(Discriminant<GroupFault>),
    Unexplained(Discriminant<Unexplained>),
}

impl Finding {
    /// Returns `None` unless this finding is about a group and has no cause.
    fn kind(&self) -> Option<Kind> {
        match &self.statement {
            _ if self.cause != UNKNOWN => None,
            Statement::Group(GroupFault::Unexplained(known)) => {
                Some(Kind::Unexplained(discriminant(known)))
            }
            Statement::Group(fault) => Some(Kind::Fault(discriminant(fault))),
            _ => None,
        }
    }

    /// Returns what the [merged](merge) findings that are shown as one have in common.
    pub fn row(&self) -> (Subject, Option<Kind>) {
        (self.subject(), self.kind())
    }
}

/// The findings to show.
pub(crate) struct Merged {
    by_subject: HashMap<Subject, Finding>,
    /// The findings without a cause that say something else than that of their cluster, by group.
    by_group: HashMap<usize, Finding>,
}

impl Merged {
    pub fn about(&self, subject: &Subject) -> Option<&Finding> {
        self.by_subject.get(subject)
    }

    /// Returns what to show in place of one of the findings that were merged.
    pub fn shown_for(&self, (finding, group): Found<'_>) -> &Finding {
        let of_subject = &self.by_subject[&finding.subject()];
        match group.and_then(|group| self.by_group.get(&group)) {
            Some(of_group) if of_subject.kind().is_some() => of_group,
            _ => of_subject,
        }
    }
}

/// Chooses the finding to show for each subject: the strongest one, or one for the whole cluster if
/// all of its nodes have the same. Groups whose findings have neither a node nor a cause share one
/// only if they show the same, because "the group has no leader" may be true of only one of them.
pub(crate) fn merge(evidence: &Evidence, findings: &[Found<'_>]) -> Merged {
    let mut by_subject: HashMap<Subject, Finding> = HashMap::new();
    for &(finding, _) in findings {
        let best = by_subject.entry(finding.subject()).or_insert_with(|| finding.clone());
        if finding.strength > best.strength {
            *best = finding.clone();
        }
    }
    by_subject.extend(of_all_nodes(evidence, &by_subject));
    Merged { by_group: of_differing_groups(findings, &by_subject), by_subject }
}

/// Returns the finding for each group that has no cause, and shows something else than the finding
/// that is `shown` for its cluster. The first such group stands for those that show the same.
fn of_differing_groups(
    findings: &[Found<'_>],
    shown: &HashMap<Subject, Finding>,
) -> HashMap<usize, Finding> {
    let (mut groups, mut strongest) = (Vec::new(), HashMap::new());
    for &(finding, group) in findings {
        let Some(group) = group.filter(|_| finding.kind().is_some()) else { continue };
        let best = strongest.entry(group).or_insert_with(|| {
            groups.push(group);
            finding
        });
        if finding.strength > best.strength {
            *best = finding;
        }
    }
    let (mut by_group, mut by_row) = (HashMap::new(), HashMap::new());
    // A single group has one such finding, which may come from an alert about its cluster.
    if groups.len() == 1 {
        return by_group;
    }
    for group in groups {
        let own = strongest[&group];
        if shown[&own.subject()].kind() != own.kind() {
            let example = *by_row.entry(own.row()).or_insert(own);
            by_group.insert(group, example.clone());
        }
    }
    by_group
}

/// Returns the finding about each cluster whose nodes all have the same cause, once for each of the
/// subjects that it replaces in `shown`.
fn of_all_nodes(evidence: &Evidence, shown: &HashMap<Subject, Finding>) -> Vec<(Subject, Finding)> {
    /// The nodes of a cluster with their findings, and the number of voters in its largest group.
    type Nodes<'a> = (BTreeMap<Vec<String>, Option<&'a Finding>>, f64);
    let mut clusters: HashMap<&[String], Nodes<'_>> = HashMap::new();
    for replica in evidence.replicas.iter().filter(|replica| !replica.is_non_member) {
        let (nodes, voters) = clusters.entry(&replica.cluster).or_default();
        nodes.insert(Node::of(evidence, replica).key, None);
        *voters = voters.max(replica.voters);
    }
    for finding in shown.values() {
        if let Some(node) = &finding.node {
            let (nodes, _) = clusters.entry(&finding.cluster).or_default();
            nodes.insert(node.key.clone(), Some(finding));
        }
    }

    let mut of_all = Vec::new();
    for (cluster, (nodes, voters)) in clusters {
        // Choose the finding that "All N nodes ..." would cite as its example. Prefer a node that
        // is still at fault to one that has recovered.
        let first = nodes.values().flatten().min_by_key(|it| it.strength == Strength::Recovered);
        let Some(&first) = first else { continue };
        // A finding that has a cause but is undecided does not count towards "all nodes". Otherwise
        // nodes that have each stopped one group would be reported as all down.
        let is_decided = |it: &Finding| it.strength != Strength::Undecided || it.cause == UNKNOWN;
        let is_same = |other: &Option<&Finding>| {
            other.is_some_and(|it| it.cause == first.cause && is_decided(it))
        };
        // Say "all nodes" only if all are known. Without a count of voters, a dead process may
        // belong with replicas that were not read, or that have other labels.
        let is_complete = if voters > 0.0 {
            nodes.len() as f64 >= voters
        } else {
            !evidence.roster.may_have_replicas(cluster)
        };
        if is_complete && nodes.len() > 1 && nodes.values().all(is_same) {
            let statement =
                Statement::AllNodes { count: nodes.len(), example: Box::new(first.clone()) };
            let strength = first.strength.max(Strength::Recovered);
            let finding = Finding { node: None, strength, statement, ..first.clone() };
            let subjects = nodes.into_keys().map(Subject::Node).chain([finding.subject()]);
            of_all.extend(subjects.map(|subject| (subject, finding.clone())));
        }
    }
    of_all
}
