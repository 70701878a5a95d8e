//! Diagnoses every group in a source at one time, without rules or alerts.

use crate::annotate::Diagnosis;
use crate::checks::chain::ChainFindings;
use crate::checks::group::GroupFindings;
use crate::checks::node::{of_process, of_replica};
use crate::checks::shared_series::{self, Case};
use crate::checks::symptom::Symptom;
use crate::evidence::queries::lasting_slow_writes;
use crate::evidence::{Evidence, Replica};
use crate::finding::Finding;
use crate::finding::cause::UNKNOWN;
use crate::finding::facts::facts;
use crate::finding::fault::{Strength, duration, percent};
use crate::finding::merge::merge;
use crate::reader::{Reader, run_once};
use crate::roster::absent::{discontinuities, vanished};
use crate::turnover::Turnover;
use crate::{Run, served, unchecked};
use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::time::Duration;
use tachometer_query::bound::{BindingBudget, Reading};
use tachometer_query::syntax::Inspect as _;
use tachometer_query::{Labels, QueryError, Settings, Source};
use tachometer_support::late::{MEMORY_HOURS, max_relayed_seconds};

/// A node that a leader has added is expected to learn of its membership within this many seconds.
const TIME_TO_JOIN: f64 = 30.0;

/// Checks that the source has enough data for a diagnosis. Each pair is a query, and the sentence
/// to report if that query returns nothing.
const PRECONDITIONS: [(&str, &str); 2] = [
    (
        "count(count_over_time(raft_node_info[5m]) > 1)",
        "There is only one sample from the five minutes before, so no rate can be computed.",
    ),
    (
        "count(raft_log_append_duration_seconds) or count(raft_log_append_duration_seconds_bucket)",
        "The histogram raft_log_append_duration_seconds is missing, so a slow disk would not show.",
    ),
];

const SLOW_ACROSS_LEADERS: &str = "The writes of a group have been slow before and after a change \
    of leader, and it is too early to tell whether they stay so.";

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
    /// The checks that lack their data, one sentence each. Unlike `doubts`, these do not keep the
    /// groups from being called healthy.
    pub unchecked: Vec<String>,
}

/// One faulty node, or one problem that no single node causes.
#[derive(Clone, Debug)]
pub struct Fault {
    node: Option<(String, String)>,
    cause: &'static str,
    text: String,
    /// The labels that identify its cluster, if there are any.
    pub cluster: Vec<(String, String)>,
    /// The sorted names of the groups that show the fault. Where groups share their series, only
    /// those that currently also have series of their own can be named.
    pub groups: Vec<String>,
    /// The measurements that support the diagnosis, one short phrase each.
    pub evidence: Vec<String>,
}

impl Fault {
    /// Returns the faulty node, if there is one, with the cause and a sentence that describes it.
    pub fn diagnosis(&self) -> Diagnosis<'_> {
        let node = self.node.as_ref();
        let instance = node.map(|(_, instance)| &**instance).filter(|name| !name.is_empty());
        Diagnosis { node: node.map(|(id, _)| &**id), instance, cause: self.cause, text: &self.text }
    }
}

/// Diagnoses the groups in `source` as they were at `time_ms`. `expected_latency` and the
/// `label_roles` take precedence over those that the source has recorded.
pub fn survey(
    source: &dyn Source,
    time_ms: i64,
    settings: &Settings,
    expected_latency: Option<Duration>,
    label_roles: &[(String, String)],
) -> Result<Survey, QueryError> {
    let budget = &mut BindingBudget::default();
    let mut reading = Reading { source, bind: None, budget, now_ms: time_ms, settings };
    let mut reader = Reader::with_recorded_roles(&reading, label_roles)?;
    let latency = expected_latency.map(|latency| latency.as_secs_f64());
    reader.read_roster(&mut reading)?;
    let evidence = &reader.read(&mut reading, &[], false, latency)?;

    let (mut findings, mut doubts) = (Vec::new(), BTreeSet::new());
    let (roster, run) = (&*evidence.roster, &mut |text: &str| run_once(&reading, text));
    if let Some(labels) =
        vanished(&roster.roles, run)?.first().filter(|_| !evidence.replicas.is_empty())
    {
        doubts.insert(format!(
            "The group {labels} has no nodes any more, and nothing shows that it was removed. It is \
             remembered for {MEMORY_HOURS} hours after it has left the targets."
        ));
    }
    doubts.extend(discontinuities(&roster.roles, run)?);
    doubts.extend(unchecked::missing(1, run)?);
    doubts.extend(unchecked::missing_requests(roster, evidence.limits.request, run)?);
    let (mut unserved, mut canaries) = (HashMap::new(), Vec::new());
    for (labels, share) in served::unserved(evidence, run)? {
        // A group's share of late requests may have been rounded down.
        let bound = if share < 1.0 && labels.get("canary").is_none() { "at least " } else { "" };
        let share = percent(share);
        let text = format!("Of the requests of {labels}, {bound}{share} fail, are late or hang.");
        // Report a canary separately, because it can fail for a reason outside its group. Requests
        // that are summed over several groups match no replica that could be diagnosed, so they are
        // only listed as a reason to doubt the cluster's health.
        if labels.get("canary").is_some() {
            canaries.push((roster.cluster_of(&labels), text));
        } else if let Some(replica) = evidence.replica_of(&labels) {
            unserved.insert(replica.group, replica);
        } else {
            doubts.insert(text);
        }
    }
    let turnover = Turnover::read(evidence, run)?;
    let still_slow = slow_across_leaders(evidence, run)?;
    let (mut removed, mut of_removed) = (HashSet::new(), Vec::new());
    for group in 0..evidence.groups.len() {
        if evidence.is_removed(group) && !unserved.contains_key(&group) {
            removed.insert(group);
            let down = evidence.members(group).filter(|replica| !replica.runs_elsewhere);
            of_removed.extend(down.filter_map(|replica| of_replica(evidence, replica)));
            continue;
        }
        if let Some(chain) = ChainFindings::new(evidence, group) {
            let of_clients = unserved.get(&group).map(|replica| chain.explain_clients(replica));
            findings.extend(chain.all().cloned().chain(of_clients).map(|it| (it, Some(group))));
            doubts.extend(old_samples(evidence, evidence.members(group)));
            let text = "No visible node of a chain is known to commit blocks.";
            doubts.extend((!chain.commits()).then(|| text.to_owned()));
            continue;
        }
        let found = GroupFindings::new(evidence, group);
        let (mut own, mut own_doubt) = (of_group(&found), doubt(&found));
        match unserved.get(&group) {
            Some(replica) => own.extend(found.explain_clients(replica)),
            None => own_doubt = turnover.excuse(&found, &mut own, own_doubt),
        }
        if own.is_empty() && still_slow.contains(&group) {
            doubts.insert(SLOW_ACROSS_LEADERS.to_owned());
        }
        findings.extend(own.into_iter().map(|finding| (finding, Some(group))));
        doubts.extend(own_doubt);
    }
    // A node that is down may have no group left but a removed one, which it does not affect.
    findings.extend(of_removed.into_iter().map(|finding| (finding, None)));
    // Report a dead process only if no visible voter could be its peer, so that its whole group is
    // gone. Otherwise its group was judged above, or it has been removed from that group.
    let voters = evidence
        .replicas
        .iter()
        .filter(|it| !removed.contains(&it.group))
        .filter(|it| it.chain.is_some() || !(it.is_non_member || it.is_learner));
    for process in evidence.processes.values().filter(|process| process.is_absent()) {
        if !voters.clone().any(|replica| process.may_know(replica)) {
            findings.extend(of_process(evidence, process, None).map(|finding| (finding, None)));
        }
    }
    for (query, doubt) in PRECONDITIONS.iter().filter(|_| !evidence.replicas.is_empty()) {
        if run(query)?.is_empty() {
            doubts.insert((*doubt).to_owned());
        }
    }
    let late = unchecked::late::sentence(&unchecked::late::ages(run)?, evidence.interval);
    doubts.extend(late.clone());
    doubts.extend(unchecked::late::of_old_values(
        &roster.roles.clusters(),
        evidence.interval,
        run,
    )?);
    let unchecked = unchecked::all(roster, evidence.limits.request, late, run)?;

    let shown = merge(evidence, &Vec::from_iter(findings.iter().map(|(it, group)| (it, *group))));
    let mut cases = Vec::new();
    for (finding, group) in &findings {
        let origin = group.and_then(|group| evidence.members(group).next());
        let symptom = match &finding.node {
            Some(node) => Symptom::Peer(&node.id),
            None if group.is_some_and(|group| unserved.contains_key(&group)) => Symptom::Clients,
            None => Symptom::Consensus,
        };
        cases.push(Case::new(origin, symptom, finding, shown.shown_for((finding, *group))));
    }
    shared_series::complete(evidence, &shown, &mut cases);
    let mut rows: Vec<_> =
        cases.iter().zip(&findings).map(|(case, (_, group))| (&case.finding, *group)).collect();
    let naming = roster.naming();
    let mut affected: HashMap<_, BTreeSet<String>> = HashMap::new();
    for (finding, group) in &rows {
        let member = group.and_then(|group| evidence.members(group).next());
        let name = member.and_then(|member| {
            naming.group_of(&Labels::new(roster.group_labels.iter().zip(&member.group_key)))
        });
        affected.entry(finding.row()).or_default().extend(name);
    }
    let mut seen = HashSet::new();
    rows.retain(|(finding, _)| seen.insert(finding.row()));
    rows.sort_by_key(|(finding, _)| Reverse(finding.strength));
    let mut faults = Vec::new();
    for (finding, group) in &rows {
        let names = affected.remove(&finding.row()).unwrap_or_default();
        faults.push(fault(evidence, finding, *group, Vec::from_iter(names)));
    }
    for (cluster, text) in canaries {
        // If the canary's cluster already has a fault, that may be the reason. Report the canary as
        // a doubt then, so that one incident counts as one fault.
        if rows.iter().any(|(finding, _)| finding.cluster == cluster) {
            doubts.insert(text);
        } else {
            let (cause, cluster) = (UNKNOWN.name, named_cluster(evidence, &cluster));
            faults.push(Fault {
                node: None,
                cause,
                text,
                cluster,
                groups: Vec::new(),
                evidence: Vec::new(),
            });
        }
    }
    let (replicas, groups) = evidence.count_replicas_and_groups();
    Ok(Survey { replicas, groups, faults, doubts: doubts.into_iter().collect(), unchecked })
}

/// Returns the groups whose writes have stayed slow through a change of leader. A leader's slow
/// writes are a symptom only once it has had them for two windows, which a new one has not.
fn slow_across_leaders(evidence: &Evidence, run: Run<'_>) -> Result<HashSet<usize>, QueryError> {
    let has_changed = |replica: &&Replica| replica.leader_changes > 0.0 && replica.counts.is_none();
    if !evidence.replicas.iter().any(|replica| has_changed(&replica)) {
        return Ok(HashSet::new());
    }
    let query = lasting_slow_writes(evidence.limits.request, &evidence.roster.roles.nodes());
    let samples = run(&evidence.interval.parse(&query)?.root().to_string())?;
    let slow = samples.iter().filter_map(|(labels, _)| evidence.replica_of(labels));
    Ok(slow.filter(has_changed).map(|replica| replica.group).collect())
}

/// Returns the current faults of a group's members, and the explanations of what its clients
/// suffer.
fn of_group(found: &GroupFindings<'_>) -> Vec<Finding> {
    // Ignore the faults of a node that says it is not a member, unless its leader replicates to it
    // and the cause is known, or it has lagged for `TIME_TO_JOIN`. The fault may be why it has not
    // learned of its membership, or it may have lost its log, and with it that knowledge.
    let lag = |id: &str| Some(found.serving?.followers.get(id)?.lag);
    // In a group that has never started, no node can know that it is a member.
    let has_started = !found.replicas.values().all(|replica| replica.never_started());
    let is_ignored = |id: &str, finding: &Finding| {
        has_started
            && found.replicas.get(id).is_some_and(|replica| replica.is_non_member)
            && lag(id).is_none_or(|lag| lag < TIME_TO_JOIN && finding.cause == UNKNOWN)
    };
    let faulty = found.faulty.iter().filter(|(id, finding)| !is_ignored(id, finding));
    let faulty = faulty.map(|(_, finding)| finding);
    let explanations = found.replicas.values().flat_map(|replica| {
        found.symptoms(replica).filter_map(|symptom| found.explain(symptom, replica))
    });
    let current = faulty.chain(&found.unattributed).filter(|it| it.strength != Strength::Recovered);
    current.cloned().chain(explanations).collect()
}

/// Returns why a group without faults is not known to be healthy.
fn doubt(found: &GroupFindings<'_>) -> Option<String> {
    let mut members = found.replicas.values().filter(|replica| !replica.is_non_member).peekable();
    if members.peek().is_none() {
        let text = "No visible node of a group is a member of it: they wait to be added, have been \
                    removed, or have lost their logs.";
        return Some(text.to_owned());
    }

    if let Some(doubt) = old_samples(found.evidence, members.copied()) {
        return Some(doubt);
    }
    if found.serving.is_some_and(|leader| (leader.followers.len() as f64) < leader.voters - 1.0) {
        return Some("A leader does not report on all of its followers.".to_owned());
    }
    if let Some(doubt) = only_elections(found) {
        return Some(doubt);
    }
    let text = "A group has no visible leader that is known to serve it: the leader is not scraped, \
                is being elected, has a silent loop or leaves writes waiting, or raft_serving is missing.";
    // Where groups share their series, rely on each node's counts of its groups. Skip a replica
    // that is promoted to series of its own: the counts include it, and its leader may have no
    // series of that group.
    let lacks_leader = |replica: &&Replica| match &replica.counts {
        Some(counts) => counts.lacks_leader(),
        None => replica.promoted.is_none() && found.serving.is_none(),
    };
    found.replicas.values().any(lacks_leader).then(|| text.to_owned())
}

/// Returns the doubt about groups that share their series, if some of them have no leader and none
/// has lacked a quorum for long. That is routine while groups come and go. It does not prove health,
/// because the counts look the same just after an established group has lost its leader.
fn only_elections(found: &GroupFindings<'_>) -> Option<String> {
    let mut worst = ("", 0.0);
    for replica in found.replicas.values() {
        let counts = replica.counts.as_ref()?;
        if counts.most(&["no_quorum", "failed"]) > 0.0 || counts.has_leader_without_service() {
            return None;
        }
        if counts.unserved > worst.1 {
            worst = (replica.id.as_str(), counts.unserved);
        }
    }
    let (id, unserved) = worst;
    (unserved > 0.0).then(|| {
        format!(
            "No visible leader serves {unserved} of the groups of node {id}, but no replica reports a \
             lost quorum. That is normal while groups are created or removed. Otherwise their leaders \
             are not scraped, or have just been lost."
        )
    })
}

fn old_samples<'a>(
    evidence: &Evidence,
    nodes: impl Iterator<Item = &'a Replica>,
) -> Option<String> {
    let age = nodes.map(|replica| evidence.age(replica)).fold(0.0, f64::max);
    (age > max_relayed_seconds(evidence.interval.seconds))
        .then(|| format!("The newest samples of a node are {} old.", duration(age)))
}

fn named_cluster(evidence: &Evidence, values: &[String]) -> Vec<(String, String)> {
    let labels = evidence.roster.cluster_labels.iter().cloned().zip(values.iter().cloned());
    labels.filter(|(_, value)| !value.is_empty()).collect()
}

fn fault(
    evidence: &Evidence,
    finding: &Finding,
    group: Option<usize>,
    groups: Vec<String>,
) -> Fault {
    Fault {
        node: finding.node.as_ref().map(|node| (node.id.clone(), node.instance.clone())),
        cause: finding.cause.name,
        text: finding.text(),
        cluster: named_cluster(evidence, &finding.cluster),
        groups,
        evidence: facts(evidence, finding, group),
    }
}
