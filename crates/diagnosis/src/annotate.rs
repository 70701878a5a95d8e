//! Attaches a [`Diagnosis`] to the alerts of a cluster. The dashboard, the health report,
//! `tacho top` and notifications all read these annotations, so they agree with each other.

use crate::checks::chain::ChainFindings;
use crate::checks::group::GroupFindings;
use crate::checks::symptom::{Symptom, name_of, topic_of};
use crate::checks::{canary, node, shared_series};
use crate::evidence::{Evidence, Process};
use crate::finding::cause::{DISK, FaultCause, STATE_MACHINE, UNKNOWN};
use crate::finding::fault::Strength;
use crate::finding::merge::merge;
use crate::finding::{Finding, Node, Subject};
use crate::reader::Reader;
use crate::{description, roster};
use std::cell::LazyCell;
use std::collections::{BTreeMap, HashMap};
use tachometer_catalogue::meaning::{Topic, topic};
use tachometer_query::bound::Reading;
use tachometer_query::{Labels, QueryError, SharedLabel};

/// The annotations that hold a diagnosis: its sentence, its cause, the Raft ID and the process.
const TEXT: &str = "diagnosis";
const CAUSE: &str = "diagnosis_cause";
const NODE: &str = "diagnosis_node";
const INSTANCE: &str = "diagnosis_instance";
/// Introduces the error of a failed diagnosis, which is appended to an alert's description.
const FAILED: &str = " The diagnosis failed: ";
const LACKS_SERIES: &str = " The history has no room for some evidence; raise history.max_bytes.";

/// The diagnosis of an alert.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Diagnosis<'a> {
    /// The Raft ID of the faulty node, or `None` if the evidence points to no single node.
    pub node: Option<&'a str>,
    /// The `instance` label of that node's process, if it has one.
    pub instance: Option<&'a str>,
    /// The name of the cause, such as `disk` or `unknown`.
    pub cause: &'a str,
    /// One sentence with the node, the cause and the evidence.
    pub text: &'a str,
}

impl<'a> Diagnosis<'a> {
    /// Reads the diagnosis from an alert's annotations.
    pub fn of(annotations: &'a Labels) -> Option<Diagnosis<'a>> {
        Some(Diagnosis {
            node: annotations.get(NODE),
            instance: annotations.get(INSTANCE),
            cause: annotations.get(CAUSE)?,
            text: annotations.get(TEXT)?,
        })
    }

    /// Returns what to do about the cause, unless it is unknown.
    pub fn advice(&self) -> Option<&'static str> {
        FaultCause::named(self.cause).advice
    }

    /// Returns the health component at fault, unless the cause is unknown.
    pub fn component(&self) -> Option<&'static str> {
        FaultCause::named(self.cause).component
    }
}

/// Whether an alert with this name is about a Raft cluster or a BFT chain.
pub fn is_diagnosed(alert_name: &str) -> bool {
    topic(alert_name).is_some_and(|topic| topic != Topic::Process)
}

/// Whether an alert is about a cluster, its nodes or its canaries, rather than about a scrape
/// target or an arbitrary process. It is `false` for an alert that the diagnosis does not know.
fn is_of_nodes(alert: &Labels) -> bool {
    !matches!(topic_of(alert), None | Some(Topic::Target | Topic::Process))
}

/// Whether an alert has the labels of a process, rather than those of a replica or of a fleet.
fn is_of_process(alert: &Labels) -> bool {
    matches!(topic_of(alert), Some(Topic::Process | Topic::NodeProcess))
}

/// Returns the `instance` label of the process that an alert is about. It is empty for this
/// process.
fn process_of(alert: &Labels) -> Option<&str> {
    alert.get("instance").or(alert.get("source")).or(is_of_process(alert).then_some(""))
}

/// Returns the process that an alert is about. For an alert about a whole group or cluster, returns
/// one of its absent processes.
fn process_for<'a>(evidence: &'a Evidence, alert: &Labels) -> Option<&'a Process> {
    if topic_of(alert) == Some(Topic::Roster) {
        let group: Vec<String> = roster::values(alert, &evidence.roster.group_labels);
        let is_of_group = |it: &&Process| it.is_absent() && it.groups.contains(&group);
        let cluster: Vec<String> = evidence.roster.cluster_of(alert);
        let is_of_cluster = |it: &&Process| it.is_absent() && it.cluster == cluster;
        let processes = || evidence.processes.values();
        return processes().find(is_of_group).or_else(|| processes().find(is_of_cluster));
    }
    let instance = evidence.relays.process(alert).or(process_of(alert))?;
    let cluster = Some(alert).filter(|_| topic_of(alert) != Some(Topic::Target));
    evidence.processes.get(evidence.processes_at(instance, cluster).first()?)
}

/// Adds a diagnosis to the annotations of the active `alerts`. Each item holds an alert's labels
/// and its annotations.
pub(crate) fn annotate(
    mut alerts: Vec<(&Labels, &mut Labels)>,
    reader: &mut Reader,
    reading: &mut Reading<'_>,
) -> Result<(), QueryError> {
    // The alerts of one rule are adjacent, so remembering the last rule saves most lookups.
    let mut last_rule = ("", false);
    alerts.retain(|(alert, _)| {
        if last_rule.0 != name_of(alert) {
            last_rule = (name_of(alert), is_diagnosed(name_of(alert)));
        }
        last_rule.1 || process_of(alert).is_some()
    });
    if alerts.is_empty() {
        reader.release_if_unused(reading.now_ms);
        return Ok(());
    }
    let labels: Vec<_> = alerts.iter().map(|(labels, _)| *labels).collect();
    // Without complete evidence, a diagnosis could blame a healthy node, so none is given.
    let read = reader.read_roster(reading).and_then(|_| {
        let classes = reader.classify(&labels);
        let is_example = |index: &usize| classes.as_ref().is_none_or(|all| all[*index].is_example);
        let examples =
            Vec::from_iter((0..labels.len()).filter(is_example).map(|index| labels[index]));
        let evidence = reader.read(reading, &examples, classes.is_some(), None)?;
        Ok((diagnose(&evidence, &examples), classes.unwrap_or_default()))
    });
    let (findings, classes) = read.inspect_err(|error| {
        for (_, texts) in alerts.iter_mut().filter(|(alert, _)| is_of_nodes(alert)) {
            **texts = with_error(texts, error);
        }
    })?;

    let explanation =
        |alert| Some(Explanation::new(alert, findings.get(alert)?, reader.lacks_series));
    let mut of_kinds = HashMap::with_hasher(foldhash::fast::RandomState::default());
    for (alert, class) in labels.iter().zip(&classes).filter(|(_, class)| class.is_example) {
        let own = explanation(alert);
        let common = of_kinds.entry(class.kind).or_insert_with(|| own.clone());
        if common.as_ref().map(Explanation::text) != own.as_ref().map(Explanation::text) {
            *common = None;
        }
    }
    for (index, (alert, texts)) in alerts.into_iter().enumerate() {
        let explanation = match classes.get(index).filter(|class| !class.is_example) {
            Some(class) => &of_kinds[&class.kind],
            None => &explanation(alert),
        };
        if let Some(explanation) = explanation {
            explanation.add_to(texts);
        }
    }
    Ok(())
}

/// Returns the annotations with the `error` of the diagnosis appended to the description. The error
/// is not stated as a diagnosis with the cause `unknown`, because unrelated alerts would then count
/// as one fault, and their notifications would be held back.
fn with_error(annotations: &Labels, error: &QueryError) -> Labels {
    let own = without_error(annotations.get("description").unwrap_or_default());
    let description = format!("{own}{FAILED}{error}");
    let others = annotations.iter().filter(|(name, _)| *name != "description");
    Labels::new(others.chain([("description", &*description)]))
}

/// Removes the error that [`with_error`] appended earlier. An alert keeps its description until its
/// rule is evaluated again.
fn without_error(description: &str) -> &str {
    // `contains` is many times faster than `split_once`, and there is usually no error.
    if !description.contains(FAILED) {
        return description;
    }
    description.split_once(FAILED).map_or(description, |(own, _)| own)
}

/// A finding as the annotations of an alert, which many alerts can share.
#[derive(Clone)]
struct Explanation {
    /// The annotations, starting with the sentence. An empty value removes an annotation.
    annotations: Vec<SharedLabel>,
    /// The diagnosed cause, with which the alert's description is made to agree. It is `None`
    /// unless the alert is a built-in one about a cluster, so other descriptions are left alone.
    cause: Option<FaultCause>,
}

impl Explanation {
    fn new(alert: &Labels, finding: &Finding, lacks_series: bool) -> Explanation {
        let (node, instance) =
            finding.node.as_ref().map_or(("", ""), |node| (&node.id, &node.instance));
        let cause = is_diagnosed(name_of(alert)).then_some(finding.cause);
        let note = if lacks_series && finding.cause == UNKNOWN { LACKS_SERIES } else { "" };
        let text = finding.text() + note;
        let texts = [&*text, finding.cause.name, node, instance];
        let advice = cause.and_then(|cause| Some(("action", cause.advice?)));
        let pairs = [TEXT, CAUSE, NODE, INSTANCE].into_iter().zip(texts).chain(advice);
        Explanation {
            annotations: pairs
                .map(|(name, text)| SharedLabel::new(name.into(), text.into()))
                .collect(),
            cause,
        }
    }

    fn text(&self) -> &str {
        self.annotations[0].value()
    }

    /// Adds the annotations to `texts`, and removes what contradicts them.
    fn add_to(&self, texts: &mut Labels) {
        if let Some((cause, whole)) = self.cause.zip(texts.get("description")) {
            let own = without_error(whole);
            if let Some(reconciled) = description::reconciled(own, cause) {
                *texts = texts.with("description", &reconciled);
            } else if own.len() < whole.len() {
                *texts = texts.with("description", own);
            }
        }
        *texts = SharedLabel::add_to(texts, &self.annotations);
    }
}

/// Returns the finding that explains each alert, keyed by the alert's labels. All alerts about one
/// node get the same finding, even if they come from different groups. The exception is a node
/// whose disk and state machine are both at fault: those two findings stay apart.
fn diagnose(evidence: &Evidence, alerts: &[&Labels]) -> HashMap<Labels, Finding> {
    let mut groups = Vec::from_iter(evidence.groups.iter().map(|_| None));
    let mut chains = BTreeMap::new();
    let mut explained = Vec::new();
    for &alert in alerts {
        let process = LazyCell::new(|| process_for(evidence, alert));
        // Decide whether the alert is about a replica or a process. `replica_of` alone cannot tell:
        // the labels of a process also match a replica that has no further labels.
        let is_of_lost = topic_of(alert) == Some(Topic::Roster) && process.is_some();
        let is_of_replica = is_of_nodes(alert) && !is_of_process(alert) && !is_of_lost;
        let finding = match evidence.replica_of(alert).filter(|_| is_of_replica) {
            _ if topic_of(alert) == Some(Topic::Canary) => canary::explain(evidence, alert),
            Some(replica) if replica.chain.is_some() => chains
                .entry(replica.group)
                .or_insert_with(|| ChainFindings::new(evidence, replica.group))
                .as_ref()
                .and_then(|chain| chain.explain(alert, replica)),
            Some(_) if topic_of(alert).is_some_and(Topic::is_of_chain) => None,
            Some(replica) => groups[replica.group]
                .get_or_insert_with(|| Box::new(GroupFindings::new(evidence, replica.group)))
                .explain(Symptom::of(alert), replica),
            None => process.and_then(|it| node::of_process(evidence, it, None)),
        };
        explained.extend(finding.map(|finding| (alert, finding)));
    }
    // Judge the nodes without alerts too, so that `merge` can see whether all nodes have one fault.
    let others =
        evidence.replicas.iter().filter(|it| it.chain.is_none() && groups[it.group].is_none());
    let mut own: Vec<_> = others.filter_map(|it| node::of_replica(evidence, it)).collect();
    let without_node = evidence.processes.values().filter(|it| it.lacks_node);
    own.extend(without_node.filter_map(|it| node::of_process(evidence, it, None)));
    let of_groups = groups.iter().flatten().flat_map(|group| group.faulty.values());
    let of_groups = of_groups.chain(chains.values().flatten().flat_map(ChainFindings::all));
    // Only a finding without a cause needs its group, which takes a lookup.
    let group_of = |alert: &Labels, finding: &Finding| {
        if finding.cause == UNKNOWN { Some(evidence.replica_of(alert)?.group) } else { None }
    };
    let mut all = Vec::from_iter(of_groups.map(|finding| (finding, None)));
    all.extend(explained.iter().map(|(alert, finding)| (finding, group_of(alert, finding))));
    all.extend(own.iter().map(|finding| (finding, None)));
    let shown = merge(evidence, &all);
    let mut second = HashMap::new();
    let merged = explained.iter().map(|(alert, finding)| {
        // An alert about a peer can keep firing after its own group has stopped showing why. If
        // that group's finding is undecided, use what other groups show about the peer.
        let of_peer = peer_of(evidence, alert).filter(|_| finding.strength == Strength::Undecided);
        let of_peer = of_peer.and_then(|peer| shown.about(&Subject::Node(peer.key)));
        let mut merged =
            of_peer.unwrap_or_else(|| shown.shown_for((finding, group_of(alert, finding))));
        // Keep a node's two storage faults apart: a slow disk in one group does not explain a slow
        // state machine in another, nor the reverse.
        let is_of_storage = |it: &Finding| {
            it.strength >= Strength::Slow && [DISK, STATE_MACHINE].contains(&it.cause)
        };
        if merged.cause != finding.cause && is_of_storage(merged) && is_of_storage(finding) {
            merged = *second.entry(finding.subject()).or_insert(finding);
        }
        (*alert, finding, merged)
    });
    if !evidence.roster.has_remainder() {
        return merged.map(|(alert, _, merged)| (alert.clone(), merged.clone())).collect();
    }
    let mut cases = Vec::from_iter(merged.map(|(alert, own, merged)| {
        shared_series::Case::new(evidence.replica_of(alert), Symptom::of(alert), own, merged)
    }));
    shared_series::complete(evidence, &shown, &mut cases);
    let alerts = explained.iter().map(|(alert, _)| Labels::clone(alert));
    alerts.zip(cases.into_iter().map(|case| case.finding)).collect()
}

/// Returns the peer that an alert is about, if its series are visible.
fn peer_of(evidence: &Evidence, alert: &Labels) -> Option<Node> {
    let Symptom::Peer(id) = Symptom::of(alert) else { return None };
    let peer = evidence.members(evidence.replica_of(alert)?.group).find(|peer| peer.id == id)?;
    Some(Node::of(evidence, peer))
}
