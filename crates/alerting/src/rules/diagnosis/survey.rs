//! Diagnoses every group in a source at one time, without rules or alerts.

use super::Diagnosis;
use super::evidence::{Evidence, Replica, TIME_TO_SHOW};
use super::facts::facts;
use super::finding::{Finding, Strength, duration, merge};
use super::group::GroupFindings;
use super::node::of_process;
use super::reader::{Reader, Reading};
use super::symptom::Symptom;
use crate::rules::binding::BindingBudget;
use std::cmp::Reverse;
use std::collections::{BTreeSet, HashSet};
use std::time::Duration;
use tachometer_query::{QueryError, Settings, Source};
use tachometer_support::labels::CLUSTER_LABELS;
use tachometer_support::thresholds::FAILED_SHARE;

/// Samples that are older, in seconds, say nothing about the present.
const OLDEST_SAMPLE: f64 = 120.0;
/// The seconds in which a node that a leader has added learns that it is a member.
const TIME_TO_JOIN: f64 = 30.0;

/// Queries that have a result if the series are complete enough, each with what is wrong otherwise.
const PRECONDITIONS: [(&str, &str); 2] = [
    (
        "count(count_over_time(raft_node_info[2m]) > 1)",
        "There is only one sample from the two minutes before, so no rate can be computed.",
    ),
    (
        "count(raft_log_append_duration_seconds) or count(raft_log_append_duration_seconds_bucket)",
        "The histogram raft_log_append_duration_seconds is missing, so a slow disk would not show.",
    ),
];

/// The result of [`survey`].
#[derive(Clone, Debug)]
pub struct Survey {
    /// The number of replicas that have current series.
    pub replicas: usize,
    /// The number of groups that those replicas form.
    pub groups: usize,
    /// What is wrong, the most important first.
    pub faults: Vec<Fault>,
    /// The reasons why the absence of faults does not prove health, one sentence each.
    pub doubts: Vec<String>,
}

/// One faulty node, or one problem that no single node causes.
#[derive(Clone, Debug)]
pub struct Fault {
    node: Option<(String, String)>,
    cause: &'static str,
    text: String,
    /// The labels that identify its cluster, if there are any.
    pub cluster: Vec<(String, String)>,
    /// The measurements behind the sentence, one short phrase each.
    pub evidence: Vec<String>,
}

impl Fault {
    /// Returns the node, the cause and the sentence.
    pub fn diagnosis(&self) -> Diagnosis<'_> {
        let node = self.node.as_ref();
        let instance = node.map(|(_, instance)| &**instance).filter(|name| !name.is_empty());
        Diagnosis { node: node.map(|(id, _)| &**id), instance, cause: self.cause, text: &self.text }
    }
}

/// Diagnoses the groups in `source` as they were at `time_ms`. `expected_latency` takes precedence over
/// the one that the source has recorded.
pub fn survey(
    source: &dyn Source,
    time_ms: i64,
    settings: &Settings,
    expected_latency: Option<Duration>,
) -> Result<Survey, QueryError> {
    let budget = &mut BindingBudget::default();
    let mut reading = Reading { source, bind: None, budget, now_ms: time_ms, settings };
    let mut reader = Reader::default();
    let latency = expected_latency.map(|latency| latency.as_secs_f64());
    let evidence = &reader.read(&mut reading, std::iter::empty(), latency)?;

    let (mut findings, mut doubts) = (Vec::new(), BTreeSet::new());
    for group in (0..evidence.groups.len()).filter(|group| !evidence.is_removed(*group)) {
        let found = GroupFindings::new(evidence, group);
        findings.extend(of_group(&found).into_iter().map(|finding| (finding, Some(group))));
        doubts.extend(doubt(&found));
    }
    // A dead process that no visible group knows has been removed, unless its whole group is gone.
    for process in evidence.processes.values().filter(|process| process.failure.is_some()) {
        if !evidence.replicas.iter().any(|replica| process.may_know(replica)) {
            findings.extend(of_process(evidence, process, None).map(|finding| (finding, None)));
        }
    }
    for (query, doubt) in PRECONDITIONS.iter().filter(|_| !evidence.replicas.is_empty()) {
        if reader.run(&mut reading, query)?.is_empty() {
            doubts.insert((*doubt).to_owned());
        }
    }

    let shown = merge(evidence, findings.iter().map(|(finding, _)| finding));
    let mut rows: Vec<_> =
        findings.iter().map(|(it, group)| (&shown[&it.subject()], *group)).collect();
    let mut seen = HashSet::new();
    rows.retain(|(finding, _)| seen.insert(finding.subject()));
    rows.sort_by_key(|(finding, _)| Reverse(finding.strength));
    Ok(Survey {
        replicas: evidence.replicas.len(),
        groups: evidence.groups.len(),
        faults: rows.into_iter().map(|(finding, group)| fault(evidence, finding, group)).collect(),
        doubts: doubts.into_iter().collect(),
    })
}

/// Returns the current faults of a group's members, and the explanations of what its clients suffer.
fn of_group(found: &GroupFindings<'_>) -> Vec<Finding> {
    // A member that has lost its log takes itself for a newcomer, but its leader knows better.
    let lag = |id: &str| Some(found.serving?.followers.get(id)?.lag);
    let is_outsider = |id: &str| {
        found.replicas.get(id).is_some_and(|replica| replica.is_outsider)
            && lag(id).is_none_or(|lag| lag < TIME_TO_JOIN)
    };
    let faulty = found.faulty.iter().filter(|(id, _)| !is_outsider(id)).map(|(_, finding)| finding);
    let explanations = found.replicas.values().flat_map(|replica| {
        symptoms(found, replica).filter_map(|symptom| found.explain(symptom, replica))
    });
    let current = faulty.chain(&found.unattributed).filter(|it| it.strength != Strength::Recovered);
    current.cloned().chain(explanations).collect()
}

/// Returns the symptoms for which the alerts of `replica` would page.
fn symptoms(
    found: &GroupFindings<'_>,
    replica: &Replica,
) -> impl Iterator<Item = Symptom<'static>> + use<> {
    let is_leader = found.serving.map_or(!replica.followers.is_empty(), |it| it.id == replica.id);
    let lacks_quorum = found.serving.is_none() && replica.quorum_absent > TIME_TO_SHOW;
    let symptoms = [
        (lacks_quorum, Symptom::Consensus),
        (is_leader && replica.writes.slow > 0.0, Symptom::SlowWrites),
        (is_leader && replica.writes.error_share > FAILED_SHARE, Symptom::FailingWrites),
        (replica.reads.slow > 0.0, Symptom::SlowReads),
        (is_leader && replica.reads.error_share > FAILED_SHARE, Symptom::FailingReads),
    ];
    symptoms.into_iter().filter_map(|(is_present, symptom)| is_present.then_some(symptom))
}

/// Returns why a group without faults is not known to be healthy.
fn doubt(found: &GroupFindings<'_>) -> Option<String> {
    let mut members = found.replicas.values().filter(|replica| !replica.is_outsider).peekable();
    if members.peek().is_none() {
        let text = "No visible node of a group is a member of it: they wait to be added, have been \
                    removed, or have lost their logs.";
        return Some(text.to_owned());
    }
    let age = members.map(|replica| found.evidence.age(replica)).fold(0.0, f64::max);
    if age > OLDEST_SAMPLE {
        return Some(format!("The newest samples of a node are {} old.", duration(age)));
    }
    if found.serving.is_some_and(|leader| (leader.followers.len() as f64) < leader.voters - 1.0) {
        return Some("A leader does not report on all of its followers.".to_owned());
    }
    let text = "A group has no visible leader that is known to serve it: the leader is not scraped, \
                is being elected, has a silent loop or leaves writes waiting, or raft_serving is missing.";
    found.serving.is_none().then(|| text.to_owned())
}

fn fault(evidence: &Evidence, finding: &Finding, group: Option<usize>) -> Fault {
    let cluster =
        CLUSTER_LABELS.iter().zip(&finding.cluster).filter(|(_, value)| !value.is_empty());
    Fault {
        node: finding.node.as_ref().map(|node| (node.id.clone(), node.instance.clone())),
        cause: finding.cause.name,
        text: finding.text.clone(),
        cluster: cluster.map(|(name, value)| ((*name).to_owned(), value.clone())).collect(),
        evidence: facts(evidence, finding, group),
    }
}
