//! Weighs what the nodes of one group report about each other, and chooses the finding that explains
//! an alert.
//!
//! A [finding](super::findings) about a node's own process or storage comes first. What a leader
//! reports about its followers counts only if the leader is not itself at fault. A follower is blamed
//! for its network only if its own, newer, series show nothing else.

use super::evidence::{Evidence, Follower, Replica};
use super::findings::{
    FaultCause, Finding, Node, SILENCE, Strength, duration, of_process, of_replica, of_slow_turns,
};
use crate::rules::Alert;
use std::collections::BTreeMap;

/// The seconds after which a stuck node shows it in its own series.
const TIME_TO_SHOW: f64 = 2.0;
/// A round trip that takes longer, in seconds, is slow.
const SLOW_ROUND_TRIP: f64 = 0.15;

fn without_node(cause: FaultCause, text: impl Into<String>) -> Finding {
    Finding { node: None, cause, strength: Strength::Undecided, text: text.into() }
}

fn unexplained(symptom: &str) -> Finding {
    without_node(FaultCause::Unknown, format!("{symptom}, and the evidence does not show why."))
}

/// Returns the key with the largest value, if that is at least half of the sum.
fn dominant<'a>(values: impl Iterator<Item = (&'a String, f64)> + Clone) -> Option<&'a str> {
    let sum: f64 = values.clone().map(|(_, value)| value).sum();
    let (key, largest) = values.max_by(|a, b| a.1.total_cmp(&b.1))?;
    (largest > 0.0 && largest >= sum / 2.0).then_some(key)
}

impl Follower {
    fn is_silent(&self) -> bool {
        self.silence > SILENCE
    }

    /// Describes what is wrong with the link to the follower.
    fn link_problem(&self) -> Option<String> {
        if self.is_silent() {
            Some(format!("no response for {}", duration(self.silence)))
        } else if self.round_trip > SLOW_ROUND_TRIP {
            Some(format!("round trips of at least {}", duration(self.round_trip)))
        } else if self.error_ratio > 0.05 {
            Some(format!("errors for {:.0} % of its requests", self.error_ratio * 100.0))
        } else {
            None
        }
    }
}

/// The findings about one group.
pub(super) struct GroupFindings<'a> {
    evidence: &'a Evidence,
    replicas: BTreeMap<&'a str, &'a Replica>,
    /// The findings by the ID of the faulty node.
    pub faulty: BTreeMap<&'a str, Finding>,
    /// A problem that cannot be attributed to one node.
    pub unattributed: Option<Finding>,
}

impl<'a> GroupFindings<'a> {
    pub fn new(evidence: &'a Evidence, group: usize) -> Self {
        let members = evidence.groups[group].iter().map(|index| &evidence.replicas[*index]);
        let replicas: BTreeMap<_, _> =
            members.clone().map(|replica| (&*replica.id, replica)).collect();
        let mut faulty: BTreeMap<&str, Finding> = (members.clone())
            .filter_map(|replica| Some((&*replica.id, of_replica(evidence, replica)?)))
            .collect();

        // A process that cannot be scraped has no series, so only its IDs link it to a group.
        let known =
            members.clone().flat_map(|replica| replica.followers.keys().chain(&replica.members));
        let missing = known.filter(|id| !replicas.contains_key(id.as_str()));
        for (instance, process) in
            evidence.processes.iter().filter(|(_, process)| process.failure > 0)
        {
            let id = missing.clone().find(|id| process.ids.contains(*id));
            faulty
                .extend(id.and_then(|id| Some((&**id, of_process(evidence, instance, Some(id))?))));
        }

        let mut findings = GroupFindings { evidence, replicas, faulty, unattributed: None };
        let serving = members.clone().find(|replica| replica.is_serving);
        if let Some(leader) = serving {
            findings.find_isolated(leader);
        }
        for leader in members.filter(|replica| replica.is_serving || serving.is_none()) {
            match findings.faulty.get(&*leader.id).map(|own| own.strength) {
                None | Some(Strength::Recovered) => findings.weigh_accusations(leader),
                // A slow leader makes its followers look slow, but it hears from its quorum.
                Some(_) if leader.is_serving => findings.accuse_silent(leader),
                Some(_) => {}
            }
        }
        findings
    }

    /// Whether the series of `replica` were taken well into a problem that had lasted for `seconds`
    /// when those of `observer` were taken.
    fn is_recent(&self, replica: &Replica, observer: &Replica, seconds: f64) -> bool {
        seconds + self.evidence.age(observer) - self.evidence.age(replica) > TIME_TO_SHOW
    }

    /// Finds the replicas that have no quorum although `leader` serves the group.
    fn find_isolated(&mut self, leader: &Replica) {
        for (id, replica) in &self.replicas {
            if self.is_recent(leader, replica, replica.quorum_absent)
                && replica.quorum_absent > TIME_TO_SHOW
            {
                let node = Node::of(self.evidence, replica);
                let finding = if leader.followers.contains_key(*id) {
                    let (time, leader) = (duration(replica.quorum_absent), &leader.id);
                    let predicate = format!(
                        "is cut off by the network: it is running, but has had no quorum for {time} while node {leader} leads"
                    );
                    node.finding(FaultCause::Network, Strength::Unreachable, &predicate)
                } else {
                    let predicate = format!(
                        "acts as a voter, but is not in the membership of the leader, node {}",
                        leader.id
                    );
                    node.finding(FaultCause::Unknown, Strength::Undecided, &predicate)
                };
                self.faulty.entry(id).or_insert(finding);
            }
        }
    }

    fn accuse_silent(&mut self, leader: &'a Replica) {
        for (id, follower) in leader.followers.iter().filter(|(_, follower)| follower.is_silent()) {
            let finding = self.accuse(leader, id, follower);
            self.faulty.entry(id).or_insert(finding);
        }
    }

    /// Explains the problems that `leader` has with followers that are not known to be faulty.
    fn weigh_accusations(&mut self, leader: &'a Replica) {
        let unexplained =
            leader.followers.iter().filter(|(id, _)| !self.faulty.contains_key(id.as_str()));
        let (accused, unaffected): (Vec<_>, Vec<_>) =
            unexplained.partition(|(_, follower)| follower.link_problem().is_some());
        let is_isolated = |(_, finding): (_, &Finding)| finding.cause == FaultCause::Network;
        // The leader's own link is suspect if it reaches no follower well, or too few for a quorum.
        let is_leader_suspect = if leader.is_serving {
            unaffected.is_empty() && accused.len() > 1
        } else {
            accused.len() > unaffected.len() && !self.faulty.iter().any(is_isolated)
        };
        if is_leader_suspect {
            return self.suspect_leader(leader, &accused, unaffected.is_empty());
        }
        let lagging = unaffected.into_iter().filter(|(_, follower)| follower.lag > 0.0);
        for (id, follower) in accused.into_iter().chain(lagging) {
            let finding = self.accuse(leader, id, follower);
            self.faulty.insert(id, finding);
        }
    }

    fn suspect_leader(
        &mut self,
        leader: &'a Replica,
        accused: &[(&String, &Follower)],
        are_all: bool,
    ) {
        let problem = accused[0].1.link_problem().unwrap_or_default();
        let ids = accused.iter().map(|(id, _)| id.as_str()).collect::<Vec<_>>().join(", ");
        let nodes = if accused.len() == 1 { "node" } else { "nodes" };
        let visible = |(id, follower): &(&String, &Follower)| {
            let replica = self.replicas.get(id.as_str());
            replica.filter(|replica| {
                !follower.is_silent() || self.is_recent(replica, leader, follower.silence)
            })
        };
        let followers: Option<Vec<_>> = accused.iter().map(visible).collect();
        let finding = match followers {
            // A leader that serves has responses, so its timestamps and the samples' disagree.
            _ if leader.is_serving && accused.iter().all(|(_, follower)| follower.is_silent()) => {
                let predicate = "reports that its followers are silent although it has a quorum, so its clock or its metrics may be behind";
                Node::of(self.evidence, leader).finding(
                    FaultCause::Unknown,
                    Strength::Undecided,
                    predicate,
                )
            }
            // Followers that could not reach each other either would be without a leader.
            Some(followers)
                if are_all
                    && followers.len() > 1
                    && followers.iter().all(|replica| replica.quorum_absent == 0.0) =>
            {
                let predicate = format!(
                    "has a network problem: its followers ({ids}) are healthy, but from all of them it sees {problem}"
                );
                Node::of(self.evidence, leader).finding(
                    FaultCause::Network,
                    Strength::Unreachable,
                    &predicate,
                )
            }
            Some(_) => without_node(
                FaultCause::Network,
                format!(
                    "The network between node {} and {nodes} {ids} is failing, and the evidence does not show on which side.",
                    leader.id
                ),
            ),
            None => without_node(
                FaultCause::Unknown,
                format!(
                    "Node {} has lost contact with {nodes} {ids}, and the evidence does not show which side is at fault.",
                    leader.id
                ),
            ),
        };
        match finding.node {
            Some(_) => _ = self.faulty.insert(&leader.id, finding),
            None => self.unattributed = Some(finding),
        }
    }

    /// Returns the finding about a follower that `leader` has a problem with.
    fn accuse(&self, leader: &Replica, id: &str, follower: &Follower) -> Finding {
        let replica = self.replicas.get(id);
        let node = match replica {
            Some(replica) => Node::of(self.evidence, replica),
            None => Node::in_cluster(&leader.cluster, id.to_owned(), String::new()),
        };
        let Some(problem) = follower.link_problem() else {
            let lag = duration(follower.lag);
            let predicate = if follower.needs_snapshot {
                format!("is {lag} behind its leader, and needs a snapshot to catch up")
            } else {
                format!("is {lag} behind its leader, and the evidence does not show why")
            };
            return node.finding(FaultCause::Unknown, Strength::Undecided, &predicate);
        };
        let is_healthy = replica.is_some_and(|replica| {
            !follower.is_silent() || self.is_recent(replica, leader, follower.silence)
        });
        let seen = format!("its leader, node {}, sees {problem}", leader.id);
        if is_healthy {
            let strength =
                if follower.is_silent() { Strength::Unreachable } else { Strength::Slow };
            let predicate =
                format!("has a network problem: it is running and its storage is fast, but {seen}");
            node.finding(FaultCause::Network, strength, &predicate)
        } else {
            let predicate = format!(
                "is not keeping up: {seen}, and without its own metrics the cause is unknown"
            );
            node.finding(FaultCause::Unknown, Strength::Undecided, &predicate)
        }
    }

    /// Returns the finding that explains an alert of the replica `origin`.
    pub fn explain(&self, alert: &Alert, origin: &Replica) -> Option<Finding> {
        let name = alert.labels.get("alertname").unwrap_or_default();
        let own = self.faulty.get(&*origin.id);
        if let Some(accused) = alert.labels.get("follower").or(alert.labels.get("peer")) {
            return self.faulty.get(accused).or(own).or(self.unattributed.as_ref()).cloned();
        }
        let strongest = self.faulty.values().rev().max_by_key(|finding| finding.strength);
        match (name, alert.labels.get("component")) {
            ("RaftWritesSlow" | "RaftCommitLatencyHigh", _) => {
                Some(own.cloned().unwrap_or_else(|| self.explain_slow_writes(origin)))
            }
            ("RaftReadsSlow", _) => {
                Some(own.cloned().unwrap_or_else(|| self.explain_slow_reads(origin)))
            }
            ("RaftReadsFailing", _) if origin.quorum_absent == 0.0 => Some(
                own.or_else(|| self.fault_of_quorum(origin))
                    .cloned()
                    .unwrap_or_else(|| unexplained(&format!("Reads fail on node {}", origin.id))),
            ),
            ("RaftWritesFailing", _) if self.faulty.is_empty() && self.unattributed.is_none() => {
                let fails = || unexplained(&format!("Writes fail on node {}", origin.id));
                Some(self.explain_missing_quorum(origin).unwrap_or_else(fails))
            }
            ("RaftTurnsSlow", _) => own.cloned().or_else(|| of_slow_turns(self.evidence, origin)),
            ("RaftDiskSlow", _) => {
                own.cloned().or_else(|| self.occasionally_slow(origin, "log_write"))
            }
            ("RaftApplySlow", _) => {
                own.cloned().or_else(|| self.occasionally_slow(origin, "apply"))
            }
            (_, Some("consensus")) => {
                let finding = own.or(strongest).or(self.unattributed.as_ref());
                finding.cloned().or_else(|| self.explain_missing_quorum(origin))
            }
            _ => own.cloned(),
        }
    }

    /// Returns the finding for a replica whose slowest operations are in `stage`, if that is a stage
    /// of its own storage.
    fn occasionally_slow(&self, replica: &Replica, stage: &str) -> Option<Finding> {
        let (cause, predicate) = match stage {
            "log_write" => {
                (FaultCause::Disk, "has a slow disk: its slowest writes wait for the log")
            }
            "apply" => (
                FaultCause::StateMachine,
                "has a slow state machine: its slowest writes wait to be applied",
            ),
            _ => return None,
        };
        Some(Node::of(self.evidence, replica).finding(cause, Strength::Slow, predicate))
    }

    fn explain_slow_writes(&self, leader: &Replica) -> Finding {
        let stage = dominant(leader.slow_stages.iter().map(|(stage, time)| (stage, *time)));
        let slow_turns = of_slow_turns(self.evidence, leader);
        if let Some(finding) = stage.and_then(|stage| self.occasionally_slow(leader, stage)) {
            // A turn that both appends and applies can end up in either stage.
            return slow_turns.unwrap_or(finding);
        }
        // A leader that is blocked in an append or a turn cannot commit or answer earlier writes either.
        let are_followers_fast =
            leader.followers.values().all(|follower| follower.quorum_wait < 0.1);
        if leader.longest_append > 0.0 && are_followers_fast {
            let predicate = format!(
                "has a slow disk: some log appends take up to {}",
                duration(leader.longest_append)
            );
            return Node::of(self.evidence, leader).finding(
                FaultCause::Disk,
                Strength::Slow,
                &predicate,
            );
        }
        if let Some(finding) = slow_turns.filter(|_| are_followers_fast) {
            return finding;
        }
        let waits = leader.followers.iter().map(|(id, follower)| (id, follower.quorum_wait));
        let reason = match (stage, dominant(waits)) {
            (Some("replication"), awaited) => {
                let of_followers =
                    leader.followers.keys().filter_map(|id| self.faulty.get(id.as_str()));
                let finding = awaited.and_then(|id| self.faulty.get(id));
                let finding = finding.or(of_followers.max_by_key(|finding| finding.strength));
                if let Some(finding) = finding.or(self.unattributed.as_ref()) {
                    return finding.clone();
                }
                awaited
                    .map_or("wait for replication".to_owned(), |id| format!("wait for node {id}"))
            }
            (Some(stage), _) => format!("spend their time in the stage {stage}"),
            (None, _) => "are slow in no single stage".to_owned(),
        };
        unexplained(&format!("The slowest writes of node {} {reason}", leader.id))
    }

    /// Returns a fault that delays every confirmation of `replica`'s leader: one of that leader, or of
    /// so many followers that no majority is without one.
    fn fault_of_quorum(&self, replica: &Replica) -> Option<&Finding> {
        let is_followed =
            |other: &&Replica| replica.leader.is_some() && replica.leader == other.id.parse().ok();
        let leader = self.replicas.values().copied().find(is_followed).unwrap_or(replica);
        let ids = leader.followers.keys();
        let faults: Vec<_> = ids.filter_map(|id| self.faulty.get(id.as_str())).collect();
        let is_unavoidable = 2 * faults.len() > leader.followers.len();
        // The quorum is completed by the follower with the mildest fault.
        let mildest = faults.into_iter().min_by_key(|finding| finding.strength);
        let own = self.faulty.get(&*leader.id);
        own.or(mildest.filter(|_| is_unavoidable)).or(self.unattributed.as_ref())
    }

    fn explain_slow_reads(&self, replica: &Replica) -> Finding {
        let stage = dominant(replica.read_stages.iter().map(|(stage, time)| (stage, *time)));
        let symptom = match stage {
            Some("quorum") => match self.fault_of_quorum(replica) {
                Some(finding) => return finding.clone(),
                None => "wait mostly for the quorum to confirm the leader",
            },
            Some("apply") => "wait mostly for committed entries to be applied",
            _ => "are slow",
        };
        unexplained(&format!("The reads of node {} {symptom}", replica.id))
    }

    fn explain_missing_quorum(&self, origin: &Replica) -> Option<Finding> {
        let text = if self.replicas.len() == 1 {
            "This node has no quorum, and its own metrics do not show whether it is cut off or its peers are down."
        } else {
            "The group has no leader although no visible node reports a fault, and the evidence does not show why."
        };
        (origin.quorum_absent > 0.0).then(|| without_node(FaultCause::Unknown, text))
    }
}
