//! Decides what is wrong with a node, from what the fleet sees of its process and from what the node
//! reports about itself.

use super::evidence::{Evidence, Replica};

/// A follower that has not responded for this many seconds is silent.
pub(super) const SILENCE: f64 = 3.0;
/// The seconds without a scrape after which the series of other nodes have noticed a node's death.
const TIME_TO_NOTICE: f64 = 15.0;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum FaultCause {
    Down,
    Paused,
    Disk,
    StateMachine,
    Network,
    Unknown,
}

impl FaultCause {
    pub fn as_str(self) -> &'static str {
        match self {
            FaultCause::Down => "down",
            FaultCause::Paused => "paused",
            FaultCause::Disk => "disk",
            FaultCause::StateMachine => "state_machine",
            FaultCause::Network => "network",
            FaultCause::Unknown => "unknown",
        }
    }
}

/// How much a finding explains, in ascending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Strength {
    Undecided,
    Recovered,
    Slow,
    Unreachable,
    Stuck,
    Gone,
}

/// A faulty node.
#[derive(Clone, Debug)]
pub(super) struct Node {
    pub id: String,
    /// The `instance` label of its process, or an empty string.
    pub instance: String,
    /// Identifies the node across groups: its process, or else its cluster, process and ID.
    pub key: Vec<String>,
}

#[derive(Clone, Debug)]
pub(super) struct Finding {
    pub node: Option<Node>,
    pub cause: FaultCause,
    pub strength: Strength,
    pub text: String,
}

impl Node {
    pub fn of(evidence: &Evidence, replica: &Replica) -> Node {
        let (id, instance) = (replica.id.clone(), replica.instance.clone());
        if instance.is_empty() || evidence.topology.shared_processes.contains(&instance) {
            return Node::in_cluster(&replica.cluster, id, instance);
        }
        Node { id, key: vec![instance.clone()], instance }
    }

    pub fn in_cluster(cluster: &[String], id: String, instance: String) -> Node {
        Node { key: [cluster, &[instance.clone(), id.clone()]].concat(), id, instance }
    }

    /// Returns a finding whose sentence continues with `predicate` after the node's name.
    pub fn finding(self, cause: FaultCause, strength: Strength, predicate: &str) -> Finding {
        let text = match &*self.instance {
            "" => format!("Node {} {predicate}.", self.id),
            instance => format!("Node {} ({instance}) {predicate}.", self.id),
        };
        Finding { node: Some(self), cause, strength, text }
    }
}

pub(super) fn duration(seconds: f64) -> String {
    match seconds {
        ..0.9995 => format!("{:.0} ms", seconds * 1e3),
        ..9.95 => format!("{seconds:.1} s"),
        _ => format!("{seconds:.0} s"),
    }
}

/// Returns what is wrong with the process `instance` as a whole, if it has a Raft node. `id` is the
/// node to name if it has several.
pub(super) fn of_process(evidence: &Evidence, instance: &str, id: Option<&str>) -> Option<Finding> {
    use FaultCause::{Down, Paused, Unknown};
    let process = evidence.processes.get(instance)?;
    let id = id.or(process.ids.first().map(String::as_str))?;
    let node =
        Node { id: id.to_owned(), instance: instance.to_owned(), key: vec![instance.to_owned()] };
    let age = duration(process.age);
    let takes_part = || {
        evidence.replicas.iter().any(|other| {
            let is_heard =
                other.followers.get(id).is_some_and(|follower| follower.silence < SILENCE);
            let is_followed = other.leader.is_some() && other.leader == id.parse().ok();
            // A replica of another cluster may have a visible peer with the same ID.
            let mut peers =
                evidence.groups[other.group].iter().map(|index| &evidence.replicas[*index]);
            (is_heard || is_followed)
                && process.age - evidence.age(other) > TIME_TO_NOTICE
                && peers.all(|peer| peer.id != id)
        })
    };
    let (cause, strength, predicate) = match process.failure {
        0 if process.paused > 0.25 => {
            let share = process.paused * 100.0;
            (
                Paused,
                Strength::Slow,
                format!(
                    "is being paused: its process recently did not run for {share:.0} % of the time"
                ),
            )
        }
        0 if process.was_down => (
            Down,
            Strength::Recovered,
            "was down until a few seconds ago, and is running again".to_owned(),
        ),
        0 => return None,
        _ if takes_part() => {
            let predicate =
                format!("has not been scraped for {age}, but its peers have not missed it");
            (Unknown, Strength::Undecided, predicate)
        }
        1 => (
            Down,
            Strength::Gone,
            format!("is down: it refuses connections, and was last scraped {age} ago"),
        ),
        2 => {
            let predicate =
                format!("is paused: it accepts connections, but has answered no scrape for {age}");
            (Paused, Strength::Gone, predicate)
        }
        _ => {
            let predicate = format!(
                "has not been scraped for {age}, and the evidence does not show whether it is down or cut off"
            );
            (Unknown, Strength::Unreachable, predicate)
        }
    };
    Some(node.finding(cause, strength, &predicate))
}

/// Returns the finding about a loop that has slow turns in which it both appends and applies.
pub(super) fn of_slow_turns(evidence: &Evidence, replica: &Replica) -> Option<Finding> {
    (replica.slow_turn > 0.0).then(|| {
        let predicate = format!(
            "takes {} for its slow turns, and the evidence does not show whether its disk or its state machine is slow; \
             to find out, call ProbedNode::appending and applying in its loop",
            duration(replica.slow_turn)
        );
        Node::of(evidence, replica).finding(FaultCause::Unknown, Strength::Slow, &predicate)
    })
}

/// Returns what a replica's own series show to be wrong with it.
pub(super) fn of_replica(evidence: &Evidence, replica: &Replica) -> Option<Finding> {
    use FaultCause::{Disk, Down, StateMachine, Unknown};
    use Strength::{Gone, Slow, Stuck};
    let stalled = |operation: &str, after: f64| {
        replica.stalled.get(operation).copied().filter(|age| *age > after).map(duration)
    };
    let (append, apply) = (replica.slow_append, replica.slow_apply);
    let (cause, strength, predicate) = if replica.failure > 0 {
        match replica.failure {
            1 => (Disk, Gone, "has stopped because its disk failed or is full".to_owned()),
            2 => (StateMachine, Gone, "has stopped after an error in its state machine".to_owned()),
            _ => (
                Unknown,
                Gone,
                "has stopped after a fatal error, whose cause only its log shows".to_owned(),
            ),
        }
    } else if replica.is_stopped {
        (Down, Gone, "is down: its process is running, but its Raft node is not".to_owned())
    } else if let Some(paused) = of_process(evidence, &replica.instance, Some(&replica.id))
        .filter(|finding| finding.cause == FaultCause::Paused)
    {
        // A pause makes the operations that it interrupts look slow or stuck.
        return Some(paused);
    } else if replica.loop_stalled > 0.0 {
        // A loop that has stopped cannot report that a log write or an apply is done.
        let age = duration(replica.loop_stalled);
        (
            Unknown,
            Stuck,
            format!(
                "has a stopped loop: it has not run for {age}, although it has work or should tick"
            ),
        )
    } else if let Some(age) = stalled("log_write", 0.0) {
        (Disk, Stuck, format!("is stuck on its disk: a log write has been in progress for {age}"))
    } else if let Some(age) = stalled("apply", 0.0).filter(|_| append == 0.0) {
        (
            StateMachine,
            Stuck,
            format!("is stuck in its state machine: an apply has been in progress for {age}"),
        )
    } else if let Some(age) = stalled("ready", 0.0).filter(|_| append == 0.0) {
        (
            Unknown,
            Stuck,
            format!(
                "has been stuck in its Ready loop for {age}, and the evidence does not show whether on its disk, in its state machine or elsewhere"
            ),
        )
    } else if replica.mixes_durations && append > 0.0 && (0.5..2.0).contains(&(apply / append)) {
        let time = duration(append.max(apply));
        (
            Unknown,
            Slow,
            format!(
                "takes up to {time} for a Ready, and the evidence does not show whether its disk or its state machine is slow"
            ),
        )
    } else if append > 0.0 && !(replica.mixes_durations && apply > append) {
        (Disk, Slow, format!("has a slow disk: log appends take up to {}", duration(append)))
    } else if apply > 0.0 {
        (
            StateMachine,
            Slow,
            format!("has a slow state machine: applying a batch takes up to {}", duration(apply)),
        )
    } else if let Some(finding) =
        of_slow_turns(evidence, replica).filter(|_| replica.has_many_slow_turns)
    {
        return Some(finding);
    } else if let Some(age) = stalled("snapshot_build", 30.0) {
        (
            StateMachine,
            Slow,
            format!(
                "is stuck in its state machine: a snapshot build has been in progress for {age}"
            ),
        )
    } else if let Some(age) = stalled("snapshot_install", 0.0) {
        (
            StateMachine,
            Slow,
            format!("is busy in its state machine: it has been installing a snapshot for {age}"),
        )
    } else {
        return of_process(evidence, &replica.instance, Some(&replica.id));
    };
    Some(Node::of(evidence, replica).finding(cause, strength, &predicate))
}
