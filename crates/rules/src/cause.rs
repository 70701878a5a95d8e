//! Which alerts have one cause, and which node that is.
//!
//! Replicas speak of themselves and of each other. One that died says nothing, and those that live complain, each of itself: so a
//! list of alerts names everybody but the culprit. [`causes`] looks at who accuses whom.
//!
//! - An alert with a label of [`ACCUSED`] accuses that node. Of two that accuse each other, or of a chain, it is the one that
//!   takes part in more accusations: a node that was cut off accuses all others, and one or two of them accuse it.
//! - What a node says of itself, in consensus and network, is a complaint: it belongs to the only culprit of the group, and if there is
//!   none, to nobody. Who complains is never named for it.
//! - An alert about a whole process (`instance` alone) takes in all that names the process. Once a fleet misses it, whatever it says of
//!   others is old, too, and accuses nobody.
//! - What is only pending may join an alert that fires, but makes nobody its culprit.

use super::AlertState;
use std::collections::{BTreeMap, BTreeSet};
use tachometer_query::Labels;

/// A group of alerts with a common cause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cause {
    /// The node responsible, such as `replica 2`. This is `None` if the alerts name no node, or
    /// implicate several equally.
    pub node: Option<String>,
    /// The indices of the alerts in the input. Firing alerts come first. Ties are ordered by
    /// descending severity, and then by how directly the alert identifies the cause.
    pub alerts: Vec<usize>,
}

/// Labels by which a node tells of another one.
const ACCUSED: [&str; 3] = ["peer", "follower", "validator"];
/// Labels by which it says who it is.
const SPEAKERS: [&str; 3] = ["replica", "node", "node_id"];
/// Labels that tell groups of nodes apart.
const PLACES: [&str; 6] = ["cluster", "group", "job", "namespace", "region", "shard"];
/// Labels that name a process: its own, and those by which a fleet tells of what it reads.
const PROCESSES: [&str; 2] = ["instance", "source"];
/// Components in which one node's trouble is the others', too.
const SHARED: [&str; 2] = ["consensus", "network"];

/// A node of a group.
type Node = (Vec<String>, String);

/// An alert, as far as it says who is concerned.
struct Said<'a> {
    labels: &'a Labels,
    fires: bool,
    group: Vec<String>,
    speaker: Option<Node>,
    accused: Option<Node>,
}

impl<'a> Said<'a> {
    fn new((labels, state): (&'a Labels, AlertState), by_instance: bool) -> Said<'a> {
        let places = PLACES.iter().chain(by_instance.then_some(&PROCESSES[0]));
        let group: Vec<String> =
            places.map(|name| labels.get(name).unwrap_or_default().to_owned()).collect();
        let node = |names: &[&str]| {
            let id = names.iter().find_map(|name| labels.get(name))?;
            Some((group.clone(), id.to_owned()))
        };
        let (speaker, accused) = (node(&SPEAKERS), node(&ACCUSED));
        Said { labels, fires: state == AlertState::Firing, group, speaker, accused }
    }

    /// Whether it tells what somebody suffers, and not whose fault that is.
    fn is_complaint(&self) -> bool {
        let component = self.labels.get("component");
        self.accused.is_none() && component.is_some_and(|component| SHARED.contains(&component))
    }

    /// The process, if the alert is about all of it.
    fn process(&self) -> Option<&'a str> {
        let is_whole = self.speaker.is_none() && self.accused.is_none();
        process_of(self.labels).filter(|_| is_whole && !self.is_complaint())
    }
}

fn process_of(labels: &Labels) -> Option<&str> {
    PROCESSES.iter().find_map(|name| labels.get(name))
}

/// The processes that a fleet has critical trouble to reach.
fn missed<'a>(said: &[Said<'a>]) -> BTreeSet<&'a str> {
    let is_missed = |one: &&Said<'_>| {
        one.fires && one.labels.get("component") == Some("fleet") && severity(one.labels) <= 1
    };
    said.iter().filter(is_missed).filter_map(Said::process).collect()
}

/// Whether several processes have nodes of the same name, which are then others.
fn are_told_by_instance(alerts: &[(&Labels, AlertState)]) -> bool {
    let mut known = BTreeMap::new();
    alerts.iter().any(|alert| {
        let (Some(node), Some(instance)) = (Said::new(*alert, false).speaker, process_of(alert.0))
        else {
            return false;
        };
        *known.entry(node).or_insert(instance) != instance
    })
}

/// In how many accusations each node takes part. Pending ones count: all others are not accused in the same second.
fn parts<'a>(said: &'a [Said<'a>]) -> BTreeMap<&'a Node, usize> {
    let pairs = said.iter().filter_map(|one| one.speaker.as_ref().zip(one.accused.as_ref()));
    let pairs: BTreeSet<_> = pairs.filter(|(speaker, accused)| speaker != accused).collect();
    let mut parts: BTreeMap<_, usize> = BTreeMap::new();
    for (speaker, accused) in pairs {
        *parts.entry(speaker).or_default() += 1;
        *parts.entry(accused).or_default() += 1;
    }
    parts
}

/// Who is accused, and whose fault it is, by group.
struct Accusations<'a> {
    parts: &'a BTreeMap<&'a Node, usize>,
    accused: BTreeSet<&'a Node>,
    culprits: BTreeMap<&'a [String], BTreeSet<&'a Node>>,
}

impl<'a> Accusations<'a> {
    fn of(
        said: impl Iterator<Item = &'a Said<'a>> + Clone,
        parts: &'a BTreeMap<&'a Node, usize>,
    ) -> Accusations<'a> {
        let by_others = said.clone().filter(|one| one.speaker != one.accused);
        let accused = by_others.filter_map(|one| one.accused.as_ref()).collect();
        let mut all = Accusations { parts, accused, culprits: BTreeMap::new() };
        for one in said {
            if let Some(node) = all.culprit(one) {
                all.culprits.entry(&node.0).or_default().insert(node);
            }
        }
        all
    }

    /// Whose fault an alert is that accuses a node.
    fn culprit(&self, said: &'a Said<'a>) -> Option<&'a Node> {
        let accused = said.accused.as_ref()?;
        let suspect = said.speaker.as_ref().filter(|speaker| self.accused.contains(speaker));
        let is_more = |node: &&Node| self.parts.get(node) > self.parts.get(accused);
        suspect.filter(is_more).or(Some(accused))
    }

    fn has(&self, node: &Node) -> bool {
        self.culprits.get(&*node.0).is_some_and(|all| all.contains(node))
    }

    /// Whose fault an alert is.
    fn blamed(&self, said: &'a Said<'a>) -> Option<&'a Node> {
        self.culprit(said).or_else(|| {
            let own = said.speaker.as_ref();
            if !said.is_complaint() || own.is_some_and(|own| self.has(own)) {
                return own;
            }
            let of_group = self.culprits.get(&*said.group).filter(|all| all.len() == 1);
            of_group.and_then(|all| all.first().copied())
        })
    }
}

/// Groups alerts by their common cause, given the labels of each alert. The groups are ordered by
/// their first alert in the input.
///
/// ```
/// use tachometer::query::Labels;
/// use tachometer::rules::causes;
/// // Replica 3 died: the others miss it, and one of them makes no progress.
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
/// // Replica 1 is back, and a call to it that failed is not forgotten yet; since then the leader has changed again.
/// let changes = Labels::new([("alertname", "LeaderFlapping"), ("component", "consensus"), ("replica", "3")]);
/// let errors = Labels::new([("alertname", "RpcErrors"), ("replica", "3"), ("peer", "1")]);
/// let causes = causes_by_state(&[(&changes, AlertState::Firing), (&errors, AlertState::Pending)]);
/// let nodes: Vec<_> = causes.iter().map(|cause| cause.node.as_deref()).collect();
/// assert_eq!(nodes, [None, Some("replica 1")]);
/// ```
pub fn causes_by_state(alerts: &[(&Labels, AlertState)]) -> Vec<Cause> {
    let by_instance = are_told_by_instance(alerts);
    let mut said: Vec<Said<'_>> =
        alerts.iter().map(|alert| Said::new(*alert, by_instance)).collect();
    let missed = missed(&said);
    for one in &mut said {
        if process_of(one.labels).is_some_and(|process| missed.contains(process)) {
            one.accused = None;
        }
    }
    let parts = parts(&said);
    let all = Accusations::of(said.iter(), &parts);
    let firing = Accusations::of(said.iter().filter(|one| one.fires), &parts);
    let known = |one: &Said<'_>| if one.fires { &firing } else { &all };
    let blamed: Vec<Option<&Node>> = said.iter().map(|one| known(one).blamed(one)).collect();
    // Where a node says who it is, its process is known.
    let home_of = |node: &Node| {
        let own = said.iter().find(|one| one.speaker.as_ref() == Some(node))?;
        process_of(own.labels)
    };
    let mut whole: BTreeMap<&str, bool> = BTreeMap::new();
    for one in &said {
        if let Some(process) = one.process() {
            *whole.entry(process).or_default() |= one.fires;
        }
    }
    let key = |at: usize| {
        let one = &said[at];
        let own = process_of(one.labels);
        let process = match blamed[at] {
            _ if own.is_some_and(|own| missed.contains(own)) => own,
            Some(node) => home_of(node),
            None => own,
        };
        let is_whole =
            |process: &&str| whole.get(process).is_some_and(|fires| *fires || !one.fires);
        match (process.filter(is_whole), blamed[at]) {
            (Some(process), _) => Key::Process(process),
            (None, Some(node)) if known(one).has(node) => Key::Node(node),
            // Several that say the same of themselves, and nobody is accused: it is nobody's alone.
            (None, blamed) if blamed.is_some() || one.is_complaint() => {
                Key::Alike(&one.group, one.labels.get("alertname"))
            }
            (None, _) => Key::Alone(at),
        }
    };
    let mut found: Vec<(Key<'_>, Cause)> = Vec::new();
    for at in 0..said.len() {
        let key = key(at);
        match found.iter_mut().find(|(known, _)| *known == key) {
            Some((_, cause)) => cause.alerts.push(at),
            None => found.push((key, Cause { node: None, alerts: vec![at] })),
        }
    }
    for (key, cause) in &mut found {
        let nodes: BTreeSet<&Node> = cause.alerts.iter().filter_map(|at| blamed[*at]).collect();
        cause.node = match key {
            Key::Process(process) => Some((*process).to_owned()),
            _ => nodes.first().filter(|_| nodes.len() == 1).map(|node| called(node, &said)),
        };
        // Of the worst, first who speaks of the whole process, then who accuses the node, then what it says itself, then consequences.
        cause.alerts.sort_by_key(|at| {
            let (one, node) = (&said[*at], blamed[*at]);
            let rank = match (one.process(), &one.accused, &one.speaker) {
                (Some(_), ..) => 0,
                (_, Some(accused), _) if Some(accused) == node => 1,
                (_, None, Some(speaker)) if Some(speaker) == node => 2,
                _ => 3,
            };
            (!one.fires, severity(one.labels), rank)
        });
    }
    found.into_iter().map(|(_, cause)| cause).collect()
}

/// What alerts of one cause have in common.
#[derive(PartialEq)]
enum Key<'a> {
    Process(&'a str),
    Node(&'a Node),
    Alike(&'a [String], Option<&'a str>),
    Alone(usize),
}

/// A node as it calls itself: by its label and value.
fn called(node: &Node, said: &[Said<'_>]) -> String {
    let own = said.iter().filter(|one| one.speaker.as_ref().is_some_and(|own| own.0 == node.0));
    let mut names =
        own.flat_map(|one| SPEAKERS.iter().filter(|name| one.labels.get(name).is_some()));
    format!("{} {}", names.next().unwrap_or(&"node"), node.1)
}

/// The worst first.
fn severity(labels: &Labels) -> usize {
    let known = ["page", "critical", "warning", "info"];
    let severity = labels.get("severity").unwrap_or_default();
    known.iter().position(|name| *name == severity).unwrap_or(known.len())
}
