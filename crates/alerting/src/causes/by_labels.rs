//! Groups alerts by their cause, from their labels alone. This is for alerts without
//! a diagnosis, such as those of plain bundles or those that another server evaluates.
//!
//! A dead node raises no alerts, while the remaining nodes do, so the alerts come from every node
//! but the faulty one. [`causes`] therefore uses the labels that name a peer to decide which node
//! each alert is attributed to.
//!
//! - An alert with one of the [`ACCUSED_LABELS`], such as `peer="3"`, accuses the node that the
//!   label names. The accused node is at fault, unless the accuser is itself accused and is
//!   involved in more accusations. In that case, the accuser is at fault.
//! - A consensus or network alert that accuses no node is a symptom. If exactly one node of the
//!   consensus group is at fault, the symptom is attributed to that node. A symptom alone does
//!   not put the reporting node at fault.
//! - An alert that names a process but no node is about the whole process. The other alerts of that
//!   process are grouped with it.
//! - A fleet monitor (`tacho fleet`) scrapes other processes. If the monitor cannot reach a
//!   process, the alerts of that process are out of date, and accuse no node.
//! - A pending alert can share a cause with a firing alert, but does not affect which node is
//!   blamed for the firing alert.
//! - A node that has lost its quorum and accuses several peers is isolated, and is the cause of its
//!   own alerts. A peer does not count towards isolation if another node also accuses that peer, or
//!   if the fleet monitor cannot reach it.
//!
//! These rules apply within each consensus group. The results are then merged across groups, so
//! that a node has one cause however many groups it belongs to.

use super::cause::Cause;
use crate::rules::{AlertState, severity_rank};
use std::collections::{HashMap, HashSet};
use std::hash::Hash;
use tachometer_catalogue::labels::CLUSTER_LABELS;
use tachometer_catalogue::meaning::{is_about_isolation, is_target_down};
use tachometer_diagnosis::Naming;
use tachometer_query::Labels;

/// Labels that name the peer an alert accuses.
const ACCUSED_LABELS: [&str; 3] = ["peer", "follower", "validator"];
/// Labels that name the node that raised an alert.
const REPORTER_LABELS: [&str; 3] = ["replica", "node", "node_id"];
/// The name of a node whose alerts have neither a node label nor a process label.
const THIS_NODE: &str = "this node";
/// Labels that name a process: `instance` in its own alerts, and `source` in a fleet monitor's.
const PROCESS_LABELS: [&str; 2] = ["instance", "source"];
/// The values of the `component` label for which one node's fault also affects the other nodes.
const SHARED_COMPONENTS: [&str; 2] = ["consensus", "network"];

/// A cluster's [number](number_alike), and the `instance` label. The second field is empty unless
/// it is needed to distinguish nodes that have the same name.
type Cluster<'a> = (usize, &'a str);

/// A consensus group.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Group<'a> {
    cluster: Cluster<'a>,
    /// The [number](number_alike) of the values of the labels that separate groups.
    number: usize,
}

/// A node's cluster and name.
type Node<'a> = (Cluster<'a>, &'a str);

/// A node as a member of one consensus group: the group and the node's name.
type Member<'a> = (Group<'a>, &'a str);

fn node_of<'a>((group, name): Member<'a>) -> Node<'a> {
    (group.cluster, name)
}

/// An alert, with the nodes that it concerns.
struct Report<'a> {
    labels: &'a Labels,
    is_firing: bool,
    group: Group<'a>,
    /// The node named by the alert's node label, which is one of [`REPORTER_LABELS`].
    reporter: Option<Member<'a>>,
    /// The node that raised the alert: `reporter`, or its process if it has no node label.
    origin: Member<'a>,
    /// The peer that the alert names in one of the `ACCUSED_LABELS`.
    accused: Option<Member<'a>>,
}

impl<'a> Report<'a> {
    /// `numbers` are those of the alert's cluster and group. `by_instance` makes the `instance`
    /// label part of a node's identity.
    fn new(
        labels: &'a Labels,
        state: AlertState,
        numbers: (usize, usize),
        by_instance: bool,
    ) -> Report<'a> {
        let (cluster, number) = numbers;
        let value = |name: &str| labels.get(name).unwrap_or_default();
        let cluster = (cluster, if by_instance { value("instance") } else { "" });
        let group = Group { cluster, number };
        let member =
            |names: &[&str]| Some((group, names.iter().find_map(|name| labels.get(name))?));
        let reporter = member(&REPORTER_LABELS);
        let accused = member(&ACCUSED_LABELS);
        let origin = reporter.unwrap_or((group, process_of(labels).unwrap_or(THIS_NODE)));
        Report { labels, is_firing: state == AlertState::Firing, group, reporter, origin, accused }
    }

    fn group_and_name(&self) -> (Group<'a>, Option<&'a str>) {
        (self.group, self.labels.get("alertname"))
    }

    /// Returns `true` if the alert reports that its node cannot take part in consensus.
    fn has_lost_quorum(&self) -> bool {
        let name = self.labels.get("alertname").unwrap_or_default();
        let is_critical = self.labels.get("component") == Some("consensus") && self.pages();
        self.accused.is_none() && (is_critical || is_about_isolation(name))
    }

    fn pages(&self) -> bool {
        self.labels.get("severity").is_some_and(crate::severity::pages)
    }

    /// Whether the alert reports a symptom without accusing a node.
    fn is_symptom(&self) -> bool {
        let component = self.labels.get("component");
        self.accused.is_none()
            && component.is_some_and(|component| SHARED_COMPONENTS.contains(&component))
    }

    /// The alert's process, if the alert is about the whole process rather than a node.
    fn affected_process(&self) -> Option<&'a str> {
        let names_no_node = self.reporter.is_none() && self.accused.is_none();
        if names_no_node && !self.is_symptom() { process_of(self.labels) } else { None }
    }
}

fn process_of(labels: &Labels) -> Option<&str> {
    PROCESS_LABELS.iter().find_map(|name| labels.get(name))
}

/// Returns the processes that the fleet monitor cannot reach. Of its firing alerts, only
/// `FleetTargetDown` and those of severity `critical` or higher count.
fn unreachable_processes<'a>(reports: &[Report<'a>]) -> HashSet<&'a str> {
    let is_unreachable = |report: &&Report<'_>| {
        report.is_firing
            && report.labels.get("component") == Some("fleet")
            && (report.pages() || report.labels.get("alertname").is_some_and(is_target_down))
    };
    reports.iter().filter(is_unreachable).filter_map(Report::affected_process).collect()
}

/// Returns a number for each alert, which those with the same values of the labels `names` share.
fn number_alike(alerts: &[(&Labels, AlertState)], names: &[&str]) -> Vec<usize> {
    let mut known = HashMap::new();
    let mut numbers = Vec::new();
    for (labels, _) in alerts {
        let values = names.iter().map(|name| labels.get(name).unwrap_or_default());
        let next = known.len();
        numbers.push(*known.entry(Vec::from_iter(values)).or_insert(next));
    }
    numbers
}

/// Whether several processes use the same node name, so that only the process tells them apart.
fn has_ambiguous_node_names(alerts: &[(&Labels, AlertState)], numbers: &[(usize, usize)]) -> bool {
    let mut processes = HashMap::new();
    alerts.iter().zip(numbers).any(|(&(labels, state), &numbers)| {
        let report = Report::new(labels, state, numbers, /* by_instance */ false);
        let Some((member, instance)) = report.reporter.zip(process_of(labels)) else {
            return false;
        };
        *processes.entry(member).or_insert(instance) != instance
    })
}

/// The distinct pairs of an accuser and the node that it accuses. Pending alerts count, because a
/// node's alerts about its peers do not all fire in the same second.
fn accusations<'a>(
    reports: &[Report<'a>],
    accuser: impl Fn(&Report<'a>) -> Option<Member<'a>>,
) -> HashSet<(Member<'a>, Member<'a>)> {
    let pairs = reports.iter().filter_map(|report| accuser(report).zip(report.accused));
    pairs.filter(|(reporter, accused)| reporter != accused).collect()
}

/// The number of times that each item occurs.
fn count_each<T: Eq + Hash>(items: impl Iterator<Item = T>) -> HashMap<T, usize> {
    let mut counts = HashMap::new();
    for item in items {
        *counts.entry(item).or_default() += 1;
    }
    counts
}

/// The nodes that are isolated from their peers.
///
/// A node is isolated if both of these conditions hold:
///
/// 1. It has lost its quorum in some group.
/// 2. It is the only accuser of several peers, in most of the groups in which it accuses anyone.
///
/// Requiring most groups excludes a node that merely shares a few groups with two dead peers.
fn isolated_nodes<'a>(
    reports: &[Report<'a>],
    is_down: impl Fn(Member<'a>) -> bool,
) -> HashSet<Node<'a>> {
    let pairs = accusations(reports, |report| Some(report.origin));
    let accuser_counts = count_each(pairs.iter().map(|(_, accused)| *accused));
    let unconfirmed =
        pairs.iter().filter(|(_, accused)| accuser_counts[accused] == 1 && !is_down(*accused));
    // For each accuser, the number of peers that only it accuses and that are not known to be down.
    let unconfirmed_counts = count_each(unconfirmed.map(|(reporter, _)| *reporter));
    let isolated_members = unconfirmed_counts.into_iter().filter(|(_, peers)| *peers > 1);
    // For each node, the number of groups in which it has several such peers.
    let isolated_groups = count_each(isolated_members.map(|(member, _)| node_of(member)));
    let accusers = count_each(pairs.iter().map(|(reporter, _)| *reporter));
    // For each node, the number of groups in which it accuses any peer.
    let accusing_groups = count_each(accusers.into_keys().map(node_of));
    let is_isolated =
        |node: &Node<'a>| isolated_groups.get(node).is_some_and(|n| 2 * n > accusing_groups[node]);
    let without_quorum = reports.iter().filter(|report| report.has_lost_quorum());
    without_quorum.map(|report| node_of(report.origin)).filter(is_isolated).collect()
}

/// The accused nodes, and the nodes at fault (the culprits) in each group.
struct Accusations<'a, 'b> {
    /// The number of accusations in which each node takes part.
    involvement: &'b HashMap<Member<'a>, usize>,
    isolated: &'b HashSet<Node<'a>>,
    accused: HashSet<Member<'a>>,
    culprits: HashMap<Group<'a>, HashSet<Member<'a>>>,
}

impl<'a, 'b> Accusations<'a, 'b> {
    fn new(
        reports: impl Iterator<Item = &'b Report<'a>> + Clone,
        involvement: &'b HashMap<Member<'a>, usize>,
        isolated: &'b HashSet<Node<'a>>,
    ) -> Self {
        let by_others = reports.clone().filter(|report| report.reporter != report.accused);
        let accused = by_others.filter_map(|report| report.accused).collect();
        let mut result = Accusations { involvement, isolated, accused, culprits: HashMap::new() };
        for report in reports {
            if let Some(member) = result.culprit(report) {
                result.culprits.entry(report.group).or_default().insert(member);
            }
        }
        result
    }

    /// The node at fault, if the alert accuses a node or comes from a node that is isolated.
    fn culprit(&self, report: &Report<'a>) -> Option<Member<'a>> {
        // An alert without a node label may come from a part of the process other than the node. It
        // is only treated as the node's own if it is an accusation or a symptom.
        let is_from_origin =
            report.reporter.is_some() || report.accused.is_some() || report.is_symptom();
        if is_from_origin && self.isolated.contains(&node_of(report.origin)) {
            return Some(report.origin);
        }
        let accused = report.accused?;
        let suspect = report.reporter.filter(|reporter| self.accused.contains(reporter));
        let is_more_involved =
            |member: &Member<'a>| self.involvement.get(member) > self.involvement.get(&accused);
        suspect.filter(is_more_involved).or(Some(accused))
    }

    fn is_culprit(&self, member: Member<'a>) -> bool {
        self.culprits.get(&member.0).is_some_and(|culprits| culprits.contains(&member))
    }

    /// The node to which an alert is attributed.
    fn blamed(&self, report: &Report<'a>) -> Option<Member<'a>> {
        if let Some(culprit) = self.culprit(report) {
            return Some(culprit);
        }
        if !report.is_symptom() || report.reporter.is_some_and(|member| self.is_culprit(member)) {
            return report.reporter;
        }
        let culprits = self.culprits.get(&report.group)?;
        if culprits.len() == 1 { culprits.iter().next().copied() } else { None }
    }
}

/// Groups alerts by their common cause, given the labels of each alert. The causes are ordered by
/// their first alert in the input.
///
/// A node has one cause, even if its alerts come from many consensus groups. See
/// [`Cause::group_count`] for the labels that separate groups. Only the usual labels, such as
/// `cluster` and `env`, separate clusters.
///
/// ```
/// use tachometer::query::Labels;
/// use tachometer::rules::causes;
/// // Replica 3 has died. The others report it as silent, and one of them makes no progress.
/// let alerts = [
///     Labels::new([("alertname", "NoProgress"), ("component", "consensus"), ("replica", "1")]),
///     Labels::new([("alertname", "PeerSilent"), ("replica", "1"), ("peer", "3")]),
///     Labels::new([("alertname", "PeerSilent"), ("replica", "2"), ("peer", "3")]),
/// ];
/// let causes = causes(&alerts.each_ref());
/// assert_eq!(causes.len(), 1);
/// assert_eq!((causes[0].node.as_deref(), &*causes[0].alerts), (Some("replica 3"), &[1, 2, 0][..]));
/// ```
pub fn causes(alerts: &[&Labels]) -> Vec<Cause> {
    causes_by_state(&alerts.iter().map(|labels| (*labels, AlertState::Firing)).collect::<Vec<_>>())
}

/// Like [`causes`], but distinguishes firing alerts from pending alerts, which may never fire.
///
/// ```
/// use tachometer::query::Labels;
/// use tachometer::rules::{AlertState, causes_by_state};
/// // Replica 1 has recovered, but an alert about failed RPCs to it is still pending.
/// let changes = Labels::new([("alertname", "LeaderFlapping"), ("component", "consensus"), ("replica", "3")]);
/// let errors = Labels::new([("alertname", "RpcErrors"), ("replica", "3"), ("peer", "1")]);
/// let causes = causes_by_state(&[(&changes, AlertState::Firing), (&errors, AlertState::Pending)]);
/// let nodes: Vec<_> = causes.iter().map(|cause| cause.node.as_deref()).collect();
/// assert_eq!(nodes, [None, Some("replica 1")]);
/// ```
pub fn causes_by_state(alerts: &[(&Labels, AlertState)]) -> Vec<Cause> {
    causes_in_clusters(alerts, &CLUSTER_LABELS.map(str::to_owned), &Naming::default())
}

/// Like [`causes_by_state`], if the labels that separate clusters are `cluster_labels`, and
/// `naming` knows those that separate groups.
pub(super) fn causes_in_clusters(
    alerts: &[(&Labels, AlertState)],
    cluster_labels: &[String],
    naming: &Naming,
) -> Vec<Cause> {
    let cluster_labels = Vec::from_iter(cluster_labels.iter().map(String::as_str));
    let mut group_labels = naming.group_labels(alerts.iter().map(|(labels, _)| *labels));
    group_labels.retain(|name| !cluster_labels.contains(name));
    let clusters = number_alike(alerts, &cluster_labels).into_iter();
    let numbers = Vec::from_iter(clusters.zip(number_alike(alerts, &group_labels)));
    let by_instance = has_ambiguous_node_names(alerts, &numbers);
    let mut reports = Vec::new();
    for (&(labels, state), numbers) in alerts.iter().zip(numbers) {
        reports.push(Report::new(labels, state, numbers, by_instance));
    }
    let unreachable = unreachable_processes(&reports);
    for report in &mut reports {
        if process_of(report.labels).is_some_and(|process| unreachable.contains(process)) {
            report.accused = None;
        }
    }

    let directory = NodeDirectory::new(&reports);
    let pairs = accusations(&reports, |report| report.reporter);
    let involvement =
        count_each(pairs.iter().flat_map(|(reporter, accused)| [*reporter, *accused]));
    let is_down =
        |member| directory.process_of(member).is_some_and(|process| unreachable.contains(process));
    let isolated = isolated_nodes(&reports, is_down);
    // Only firing alerts decide which node is blamed for a firing alert. For a pending alert, all
    // alerts are considered.
    let all_accusations = Accusations::new(reports.iter(), &involvement, &isolated);
    let firing_accusations =
        Accusations::new(reports.iter().filter(|report| report.is_firing), &involvement, &isolated);
    let accusations_for =
        |report: &Report<'_>| if report.is_firing { &firing_accusations } else { &all_accusations };
    let blamed: Vec<Option<Member<'_>>> =
        reports.iter().map(|report| accusations_for(report).blamed(report)).collect();
    // For each group and alert name, the number of nodes that raise the alert about themselves
    // without being accused.
    let self_reports = reports.iter().zip(&blamed).filter_map(|(report, member)| {
        member
            .filter(|member| !accusations_for(report).is_culprit(*member))
            .map(|member| (report.group_and_name(), member))
    });
    let reporter_counts =
        count_each(self_reports.collect::<HashSet<_>>().into_iter().map(|(kind, _)| kind));
    // For each process that has whole-process alerts, whether any of those alerts is firing.
    let mut is_firing_by_process: HashMap<&str, bool> = HashMap::new();
    for report in &reports {
        if let Some(process) = report.affected_process() {
            *is_firing_by_process.entry(process).or_default() |= report.is_firing;
        }
    }

    // Alerts with the same key have the same cause.
    let key = |index: usize| {
        let report = &reports[index];
        let alert_process = process_of(report.labels);
        let is_unreachable = alert_process.is_some_and(|process| unreachable.contains(process));
        let process = match blamed[index] {
            Some(member) if !is_unreachable => directory.process_of(member),
            _ => alert_process,
        };

        // A pending alert about the whole process does not become the cause of a firing alert.
        let has_whole_process_alert = |process: &&str| {
            is_firing_by_process
                .get(process)
                .is_some_and(|is_firing| *is_firing || !report.is_firing)
        };
        match (process.filter(has_whole_process_alert), blamed[index]) {
            (Some(process), _) => CauseKey::Process(process),
            (None, Some(member))
                if accusations_for(report).is_culprit(member)
                    || reporter_counts[&report.group_and_name()] == 1 =>
            {
                directory.key_of(member)
            }
            // No single node is at fault if several report the same problem and none is accused.
            (None, blamed) if blamed.is_some() || report.is_symptom() => {
                CauseKey::Symptom(report.group.cluster, report.labels.get("alertname"))
            }
            (None, _) => CauseKey::Other(
                report.labels.iter().filter(|(name, _)| !group_labels.contains(name)).collect(),
            ),
        }
    };

    let mut causes: Vec<Cause> = Vec::new();
    let mut positions = HashMap::new();
    for index in 0..reports.len() {
        let position = *positions.entry(key(index)).or_insert_with_key(|key| {
            causes.push(Cause { node: directory.name(key), alerts: Vec::new() });
            causes.len() - 1
        });
        causes[position].alerts.push(index);
    }

    // Within a severity, alerts about the whole process come first, then accusations of the
    // blamed node, then the blamed node's own alerts, then all remaining alerts.
    let order = Vec::from_iter(reports.iter().zip(&blamed).map(|(report, &member)| {
        let rank = match (report.affected_process(), report.accused) {
            (Some(_), ..) => 0,
            (_, Some(accused)) if Some(accused) == member => 1,
            (_, None) if Some(report.origin) == member => 2,
            _ => 3,
        };
        (!report.is_firing, severity_rank(report.labels), rank)
    }));
    for cause in &mut causes {
        cause.alerts.sort_by_key(|index| order[*index]);
    }
    causes
}

/// The identity of a cause.
#[derive(PartialEq, Eq, Hash)]
enum CauseKey<'a> {
    Process(&'a str),
    /// A node. Its process is included if several processes have a node of that name.
    Node(Node<'a>, Option<&'a str>),
    /// An alert name, for symptoms that are not attributed to any node.
    Symptom(Cluster<'a>, Option<&'a str>),
    /// All labels but those of groups, for an alert that fits none of the other variants.
    Other(Vec<(&'a str, &'a str)>),
}

/// Information about nodes, collected from the alerts that they raise: the process that each node
/// runs in, and the label that holds its name.
#[derive(Default)]
struct NodeDirectory<'a> {
    process_by_member: HashMap<Member<'a>, &'a str>,
    /// The process of each node name, or `None` if the name occurs in several processes.
    process_by_node: HashMap<Node<'a>, Option<&'a str>>,
    /// The label by which the nodes of a cluster identify themselves.
    node_label_by_cluster: HashMap<Cluster<'a>, &'static str>,
    /// The origins of alerts without a node label.
    unlabelled: HashSet<Node<'a>>,
}

impl<'a> NodeDirectory<'a> {
    fn new(reports: &[Report<'a>]) -> Self {
        let mut directory = NodeDirectory::default();
        for report in reports {
            let Some(member) = report.reporter else {
                directory.unlabelled.insert(node_of(report.origin));
                continue;
            };
            let has_label = |name: &&str| report.labels.get(name).is_some();
            if let Some(label) = REPORTER_LABELS.into_iter().find(has_label) {
                directory.node_label_by_cluster.entry(report.group.cluster).or_insert(label);
            }
            if let Some(process) = process_of(report.labels) {
                directory.process_by_member.entry(member).or_insert(process);
                let node_process =
                    directory.process_by_node.entry(node_of(member)).or_insert(Some(process));
                node_process.take_if(|other| *other != process);
            }
        }
        directory
    }

    fn process_of(&self, member: Member<'a>) -> Option<&'a str> {
        let process = self.process_by_member.get(&member).copied();
        process.or_else(|| *self.process_by_node.get(&node_of(member))?)
    }

    fn key_of(&self, member: Member<'a>) -> CauseKey<'a> {
        let is_ambiguous = self.process_by_node.get(&node_of(member)) == Some(&None);
        CauseKey::Node(node_of(member), if is_ambiguous { self.process_of(member) } else { None })
    }

    fn name(&self, key: &CauseKey<'a>) -> Option<String> {
        match key {
            CauseKey::Process(process) => Some((*process).to_owned()),
            CauseKey::Node(node, _) if self.unlabelled.contains(node) => Some(node.1.to_owned()),
            CauseKey::Node((cluster, id), _) => {
                Some(format!("{} {id}", self.node_label_by_cluster.get(cluster).unwrap_or(&"node")))
            }
            CauseKey::Symptom(..) | CauseKey::Other(_) => None,
        }
    }
}
