//! Weighs what the nodes of a BFT chain [see](super::sight), as [`group`](super::group) does for Raft.
//! The causes within a node are those that [`node`] finds.

use super::cause::{ABSENT, BYZANTINE, CPU, DISK, DOWN, NETWORK, PAUSED, SAFETY, UNKNOWN};
use super::evidence::{Evidence, Replica};
use super::finding::Strength::{Gone, Recovered, Slow, Stuck, Unreachable};
use super::finding::{Finding, Node, Verdict, duration, percent};
use super::node;
use super::sight::Sight;
use std::collections::BTreeMap;
use tachometer_catalogue::hotstuff2::Conduct;
use tachometer_catalogue::meaning::Topic;
use tachometer_query::Labels;

/// The most validators that a sentence names.
const MAX_NAMES: usize = 5;
/// The chain halts without this share of the power. It allows for the rounding of a sum.
const THIRD: f64 = 1.0 / 3.0 - 1e-9;

pub(crate) struct ChainFindings<'a> {
    evidence: &'a Evidence,
    /// The visible nodes that run, those that hear the most first.
    observers: Vec<(&'a Replica, &'a Sight)>,
    faulty: BTreeMap<&'a str, Finding>,
    pub halt: Option<Finding>,
    slow_network: Option<Finding>,
    violation: Option<Finding>,
}

/// Words a finding about a node as one about a validator.
fn of_validator(finding: Finding) -> Finding {
    Finding { text: finding.text.replacen("Node", "Validator", 1), ..finding }
}

/// Small validators must not seem to have no power.
fn share(power: f64) -> String {
    if power < 0.01 { "under 1 %".to_owned() } else { percent(power) }
}

impl<'a> ChainFindings<'a> {
    /// Returns `None` unless the group is a chain.
    pub fn new(evidence: &'a Evidence, group: usize) -> Option<ChainFindings<'a>> {
        let visible = evidence.members(group).filter_map(|it| Some((it, it.chain.as_deref()?)));
        let (any, _) = visible.clone().next()?;
        let runs = |(it, _): &(&Replica, _)| !it.is_stopped && !evidence.is_lost(it);
        let mut observers: Vec<_> = visible.clone().filter(runs).collect();
        let heard = |sight: &Sight| sight.heard_power.unwrap_or(THIRD);
        observers.sort_by(|a, b| heard(b.1).total_cmp(&heard(a.1)));

        let violation = visible.clone().find_map(|(it, sight)| {
            let (id, kind) = (&it.id, sight.violation.as_ref()?);
            let text = format!("Safety was violated: validator {id} has proof of a {kind}.");
            Some(Finding { strength: Gone, ..Finding::without_node(it, SAFETY, text) })
        });
        let round_trips = observers.iter().map(|(_, it)| it.slow_round_trip.unwrap_or_default());
        let slow_network = round_trips.reduce(f64::min).filter(|it| *it > 0.0).map(|time| {
            let time = duration(time);
            let text =
                format!("The network is slow: a round trip to any validator takes {time} or more.");
            Finding::without_node(any, NETWORK, text)
        });
        let (faulty, halt) = Default::default();
        let mut found =
            ChainFindings { evidence, observers, faulty, halt, slow_network, violation };

        for process in evidence.processes.values().filter(|it| it.is_absent() && it.may_know(any)) {
            for id in &process.ids {
                let finding = node::of_process(evidence, process, Some((any, id)));
                found.faulty.extend(finding.map(|it| (&**id, of_validator(it))));
            }
        }
        for (replica, sight) in visible {
            let finding = found.of_visible(replica, sight);
            found.faulty.extend(finding.map(|it| (&*replica.id, of_validator(it))));
        }
        found.add_accused(any);
        found.halt = found.find_halt();
        Some(found)
    }

    /// Whether a visible node is known to commit.
    pub fn commits(&self) -> bool {
        self.observers.iter().any(|(_, sight)| sight.stalled == Some(0.0))
    }

    /// Returns what a node's own series show to be wrong with it.
    fn of_visible(&self, replica: &Replica, sight: &Sight) -> Option<Finding> {
        let finding = |verdict| Node::of(self.evidence, replica).finding(verdict);
        if replica.is_stopped && replica.failure == 0 && !self.evidence.is_lost(replica) {
            let predicate = "is down: its process is running, but its consensus is not";
            return Some(finding((DOWN, Gone, predicate.to_owned())));
        }
        let cause = node::of_replica(self.evidence, replica);
        let stall =
            sight.stalled_for().map(|age| format!("has committed nothing for {}", duration(age)));
        let is_behind = self.commits()
            || sight.is_cut_off()
            || cause.as_ref().is_some_and(|it| it.strength >= Stuck);
        let misses = (sight.own > Conduct::Misbehaves).then(|| sight.own.text().to_owned());
        let symptom = stall.filter(|_| is_behind).or(misses);
        let of_network = self.network_fault(replica, sight);
        // No slowness keeps a node from hearing anybody.
        let least = if sight.is_cut_off() { Stuck } else { Slow };
        let cause = match (cause, of_network) {
            (Some(cause), _) if cause.strength >= least => Some(cause),
            (cause, of_network) => of_network.map(finding).or(cause),
        };
        let full = sight.full_storage.map(|used| {
            finding((DISK, Slow, format!("is running out of storage: {} is in use", percent(used))))
        });
        match (cause, symptom) {
            (Some(cause), Some(symptom)) if cause.strength < Gone => {
                let text = format!("{}; it {symptom}.", cause.text.trim_end_matches('.'));
                Some(Finding { text, strength: cause.strength.max(Slow), ..cause })
            }
            (None, Some(symptom)) => {
                // A node that is seen alone has no peers from which its waits could stand out.
                let process =
                    self.evidence.process_of(replica).filter(|_| self.observers.len() == 1);
                Some(finding(match process.and_then(node::starvation) {
                    Some(how) => (CPU, Slow, format!("is starved of CPU: {how}; it {symptom}")),
                    None => {
                        (UNKNOWN, Slow, format!("{symptom}, and the evidence does not show why"))
                    }
                }))
            }
            (Some(cause), _) if cause.strength >= Slow => Some(cause),
            (cause, _) => full.or(cause),
        }
    }

    fn network_fault(&self, replica: &Replica, sight: &Sight) -> Option<Verdict> {
        let is_missed = |(_, peer): &(_, &Sight)| {
            peer.absent.get(&replica.id).is_some_and(|it| *it >= Conduct::DoesNotVote)
        };
        let is_missed = self.observers.iter().any(is_missed);
        let (cause, predicate) = match sight.heard_power.filter(|_| sight.is_cut_off()) {
            Some(_) if is_missed || self.commits() && sight.stalled_for().is_some() => {
                (NETWORK, "is cut off from the other validators".to_owned())
            }
            Some(_) if sight.stalled_for().is_none() => return None,
            // One lost connection is far likelier than many failures, unless those can be seen.
            Some(0.0) if self.faulty.values().all(|it| it.strength < Stuck) => (
                NETWORK,
                "hears from no other validator, so it is cut off unless all are down".to_owned(),
            ),
            Some(power) => (
                UNKNOWN,
                format!(
                    "hears from {} of the power, and the evidence does not show whether it is cut off or the others are down",
                    share(power)
                ),
            ),
            None if is_missed && sight.own == Conduct::MissesProposals => {
                (NETWORK, "votes, but the other validators do not hear it".to_owned())
            }
            None => {
                let time = sight.slow_round_trip.filter(|_| self.slow_network.is_none())?;
                (
                    NETWORK,
                    format!("has a slow network: its round trips take {} or more", duration(time)),
                )
            }
        };
        Some((cause, Unreachable, predicate))
    }

    /// Adds the validators that others report, unless their own series say more.
    fn add_accused(&mut self, any: &Replica) {
        for (_, sight) in &self.observers {
            let absent =
                sight.absent.iter().filter(|_| !sight.is_cut_off()).map(|(name, conduct)| {
                    let power = share(sight.powers.get(name).copied().unwrap_or_default());
                    let spare = sight.spare_power.filter(|it| *it > 0.0);
                    let spare =
                        spare.map(|it| format!(", and the chain has {} to spare", share(it)));
                    let (conduct, spare) = (conduct.text(), spare.unwrap_or_default());
                    (name, (ABSENT, Slow, format!("{conduct}: it has {power} of the power{spare}")))
                });
            let byzantine = sight.misbehaviors.iter().map(|(name, kind)| {
                (name, (BYZANTINE, Slow, format!("has violated the protocol: {kind}")))
            });
            for (name, verdict) in byzantine.chain(absent) {
                if self.faulty.get(&**name).is_none_or(|it| it.strength < Slow) {
                    let visible = self.evidence.members(any.group).find(|it| it.id == *name);
                    let instance = visible.map_or("", |it| &it.instance);
                    let node = Node::new(self.evidence, &any.cluster, name, instance);
                    self.faulty.insert(name, of_validator(node.finding(verdict)));
                }
            }
        }
    }

    fn find_halt(&self) -> Option<Finding> {
        let stalled = self.observers.iter().filter(|(_, it)| it.stalled_for().is_some());
        let &(replica, sight) = stalled.clone().next().filter(|_| !self.commits())?;
        let age = duration(stalled.clone().filter_map(|(_, it)| it.stalled).reduce(f64::min)?);
        let halt = |cause, rest: String| {
            let text = format!("The chain has been halted for {age}{rest}.");
            Some(Finding { strength: Gone, ..Finding::without_node(replica, cause, text) })
        };
        let is_out = |name: &str| self.faulty.get(name).is_some_and(|it| it.strength >= Stuck);
        let own = self.faulty.get(&*replica.id);
        // A node that hangs knows nothing about the chain.
        if self.observers.iter().all(|(it, _)| is_out(&it.id)) {
            return own.cloned();
        }
        let powers = || sight.powers.iter().map(|(name, power)| (&**name, *power));
        let is_silent = |name: &str| {
            !sight.is_cut_off()
                && sight.absent.get(name).is_some_and(|it| *it >= Conduct::DoesNotVote)
        };
        let silent: Vec<_> = powers().filter(|(name, _)| is_silent(name) || is_out(name)).collect();
        if silent.iter().map(|(_, power)| power).sum::<f64>() >= THIRD {
            let verb = if silent.len() == 1 { "does" } else { "do" };
            return halt(ABSENT, format!(": {} {verb} not vote", list(silent)));
        }
        let blocks = |name: &str| {
            stalled.clone().any(|(_, it)| it.absent.get(name) == Some(&Conduct::BlocksCommits))
        };
        if let Some(leader) = powers().find(|(name, _)| blocks(name)) {
            let rest = "misses its proposals, so too few views in a row succeed";
            return halt(ABSENT, format!(": {} {rest}", list(vec![leader])));
        }
        match (own, sight.slow_round_trip) {
            (Some(own), _) if sight.is_cut_off() && self.observers.len() == 1 => Some(own.clone()),
            _ if sight.is_cut_off() => halt(
                NETWORK,
                ": no visible validator hears from over a third of the power".to_owned(),
            ),
            (_, Some(time)) => {
                halt(NETWORK, format!(": round trips take {} or more", duration(time)))
            }
            // The chain may well go on without a node that barely runs.
            (Some(own), _) if self.observers.len() == 1 && [PAUSED, CPU].contains(&own.cause) => {
                let text = own.text.trim_end_matches('.');
                let text = format!("{text}; it has committed nothing for {age}.");
                Some(Finding { text, ..own.clone() })
            }
            _ => {
                let text = format!(
                    "No block has been committed for {age}, and the evidence does not show why."
                );
                Some(Finding::without_node(replica, UNKNOWN, text))
            }
        }
    }

    /// Whether the sentence about the halt says all that `finding` does.
    fn is_in_halt(&self, finding: &Finding) -> bool {
        finding.cause == ABSENT && self.halt.as_ref().is_some_and(|halt| halt.cause == ABSENT)
    }

    /// Returns all current faults.
    pub fn all(&self) -> impl Iterator<Item = &Finding> {
        let nodes =
            self.faulty.values().filter(|it| it.strength != Recovered && !self.is_in_halt(it));
        [&self.violation, &self.halt, &self.slow_network].into_iter().flatten().chain(nodes)
    }

    /// Explains why clients suffer. A tolerated fault of another validator does not.
    pub fn explain_clients(&self, origin: &Replica) -> Finding {
        let own = self.faulty.get(&*origin.id).filter(|_| self.observers.len() == 1);
        self.halt.as_ref().or(own).or(self.slow_network.as_ref()).cloned().unwrap_or_else(|| {
            let text = "Requests fail or are late although the chain has not halted, and the evidence does not show why.";
            Finding::without_node(origin, UNKNOWN, text.to_owned())
        })
    }

    /// Returns the finding that explains an alert of the node `origin`.
    pub fn explain(&self, alert: &Labels, origin: &Replica) -> Option<Finding> {
        let (halt, network) = (self.halt.as_ref(), self.slow_network.as_ref());
        let own = self.faulty.get(&*origin.id);
        let own_network = own.filter(|it| it.cause == NETWORK);
        let absent = || {
            let names = self.observers.iter().flat_map(|(_, sight)| sight.absent.keys());
            names.filter_map(|name| self.faulty.get(&**name)).max_by_key(|it| it.strength)
        };
        let is_shared = matches!(alert.get("component"), Some("consensus" | "network"));
        let finding = match (super::topic_of(alert)?, alert.get("validator"), alert.get("peer")) {
            (Topic::Clients, ..) => return Some(self.explain_clients(origin)),
            (Topic::Safety, ..) => self.violation.as_ref(),
            (_, Some(name), _) => self.faulty.get(name),
            (_, _, Some(name)) => own_network.or(self.faulty.get(name)).or(network),
            (Topic::Absence, ..) => halt.or(own_network).or_else(absent).or(network),
            (Topic::Chain, ..) if is_shared => {
                halt.or(own.filter(|it| it.strength > Slow)).or(network)
            }
            _ => own,
        }?;
        if self.is_in_halt(finding) { halt.cloned() } else { Some(finding.clone()) }
    }
}

/// Names validators, the most powerful first, as in "validators c and d, with 40 % of the power,".
fn list(mut validators: Vec<(&str, f64)>) -> String {
    validators.sort_by(|a, b| b.1.total_cmp(&a.1));
    let power = share(validators.iter().map(|(_, power)| power).sum());
    let names: Vec<_> = validators.iter().map(|(name, _)| *name).collect();
    let names = match &names[..] {
        [only] => format!("validator {only}"),
        [first @ .., last] if first.len() < MAX_NAMES => {
            format!("validators {} and {last}", first.join(", "))
        }
        all => {
            let (named, rest) = all.split_at(MAX_NAMES.min(all.len()));
            format!("validators {} and {} more", named.join(", "), rest.len())
        }
    };
    format!("{names}, with {power} of the power,")
}
