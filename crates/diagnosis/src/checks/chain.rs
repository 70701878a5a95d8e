//! Diagnoses a BFT chain from what its nodes report about each other, as [`group`](super::group)
//! does for Raft. Faults within one node, such as a slow disk, are found by [`node`].

use super::node;
use super::symptom::topic_of;
use crate::evidence::{ChainStatus, Evidence, Replica};
use crate::finding::cause::{ABSENT, CPU, DISK, NETWORK, PAUSED, SAFETY, STATE_MACHINE, UNKNOWN};
use crate::finding::chain::{Fault, Halt, Reason, Symptom};
use crate::finding::fault::Strength::{Gone, Recovered, Slow, Stuck};
use crate::finding::fault::{NodeFault, duration};
use crate::finding::{Finding, Node};
use std::collections::BTreeMap;
use tachometer_catalogue::hotstuff2::{Conduct, limits};
use tachometer_catalogue::meaning::Topic;
use tachometer_query::Labels;

/// A chain halts if validators with a third of the voting power do not vote. The margin allows for
/// rounding when their shares are summed.
const THIRD: f64 = 1.0 / 3.0 - 1e-9;

pub(crate) struct ChainFindings<'a> {
    evidence: &'a Evidence,
    /// The visible nodes that run, sorted by the voting power that they hear from, most first.
    observers: Vec<(&'a Replica, &'a ChainStatus)>,
    /// The observers that are not [impaired](impairs). Only their reports of absent validators
    /// count, because an impaired node may not have read the messages that it was sent.
    unimpaired: Vec<(&'a Replica, &'a ChainStatus)>,
    faults: BTreeMap<&'a str, Fault>,
    /// The finding for each entry of `faults`, filled in once all faults are known.
    faulty: BTreeMap<&'a str, Finding>,
    pub halt: Option<Finding>,
    slow_network: Option<Finding>,
    violation: Option<Finding>,
}

/// Whether `reason` keeps a node from handling its messages in time.
fn impairs(reason: &Reason) -> bool {
    let is_slowness = [DISK, STATE_MACHINE, CPU, PAUSED].contains(&reason.cause());
    reason.strength() >= Stuck || (is_slowness && reason.strength() >= Slow)
}

impl<'a> ChainFindings<'a> {
    /// Returns `None` unless the group is a chain.
    pub fn new(evidence: &'a Evidence, group: usize) -> Option<ChainFindings<'a>> {
        let visible = evidence.members(group).filter_map(|it| Some((it, it.chain.as_deref()?)));
        let (any, _) = visible.clone().next()?;
        let runs = |(it, _): &(&Replica, _)| !it.is_stopped && !evidence.is_unscraped(it);
        let mut observers: Vec<_> = visible.clone().filter(runs).collect();
        let heard = |status: &ChainStatus| status.heard_power.unwrap_or(THIRD);
        observers.sort_by(|a, b| heard(b.1).total_cmp(&heard(a.1)));

        let violation = visible.clone().find_map(|(it, status)| {
            let (id, kind) = (&it.id, status.violation.as_ref()?);
            let text = format!("Safety was violated: validator {id} has proof of a {kind}.");
            Some(Finding::of_chain(it, SAFETY, text).with_strength(Gone))
        });
        let round_trips = observers.iter().map(|(_, it)| it.slow_round_trip.unwrap_or_default());
        let slow_network = round_trips.reduce(f64::min).filter(|it| *it > 0.0).map(|time| {
            let time = duration(time);
            let text =
                format!("The network is slow: a round trip to any validator takes {time} or more.");
            Finding::of_chain(any, NETWORK, text)
        });
        let mut found = ChainFindings {
            evidence,
            observers,
            unimpaired: Vec::new(),
            faults: BTreeMap::new(),
            faulty: BTreeMap::new(),
            halt: None,
            slow_network,
            violation,
        };
        for &(replica, status) in &found.observers {
            if !found.reason_within(replica, status).as_ref().is_some_and(impairs) {
                found.unimpaired.push((replica, status));
            }
        }

        for process in evidence.processes.values().filter(|it| it.is_absent() && it.may_know(any)) {
            for id in &process.ids {
                if let Some((node, own)) = node::judge_process(evidence, process, Some((any, id))) {
                    let fault = Fault { node, reason: Reason::OfNode(own), symptom: None };
                    found.faults.insert(id.as_str(), fault);
                }
            }
        }
        for (replica, status) in visible {
            if let Some(fault) = found.of_visible(replica, status) {
                found.faults.insert(replica.id.as_str(), fault);
            }
        }
        found.add_reported(any);
        found.faulty = found.faults.iter().map(|(name, fault)| (*name, fault.finding())).collect();
        found.halt = found.find_halt();
        Some(found)
    }

    /// Whether some visible node is known to be committing blocks, so that the chain has not
    /// halted.
    pub fn commits(&self) -> bool {
        self.observers.iter().any(|(_, status)| status.stalled == Some(0.0))
    }

    /// Returns what is wrong with a node's process, loop, disk or state machine.
    fn reason_within(&self, replica: &Replica, status: &ChainStatus) -> Option<Reason> {
        let reason = node::judge_replica(self.evidence, replica).map(Reason::OfNode);
        if reason.as_ref().is_some_and(|reason| reason.strength() >= Slow) {
            return reason;
        }
        // `judge_replica` compares a node's waits for a CPU with those of its peers. If a failing
        // node is the only visible one, judge its waits without that comparison.
        let is_failing = status.stalled_for().is_some() || status.own > Conduct::Misbehaves;
        if is_failing
            && self.observers.len() == 1
            && let Some(how) = self.evidence.process_of(replica).and_then(node::starvation)
        {
            return Some(Reason::OfNode(NodeFault::Starved(how)));
        }
        reason
    }

    /// Returns what a node's own series show to be wrong with it.
    fn of_visible(&self, replica: &Replica, status: &ChainStatus) -> Option<Fault> {
        let node = Node::of(self.evidence, replica);
        if replica.is_stopped && replica.failure == 0 && !self.evidence.is_unscraped(replica) {
            return Some(Fault { node, reason: Reason::Stopped, symptom: None });
        }
        let within = self.reason_within(replica, status);
        let symptom = self.symptom(status, within.as_ref().is_some_and(impairs));
        let reason = match within {
            Some(reason) if reason.strength() >= Slow => Some(reason),
            weak => self.network_fault(replica, status).or(weak),
        };
        let (reason, symptom) = match (reason, symptom) {
            (Some(reason), _) if reason.strength() == Gone => (reason, None),
            (reason, Some(symptom)) => (reason.unwrap_or(Reason::Unknown), Some(symptom)),
            (Some(reason), None) if reason.strength() >= Slow => (reason, None),
            (weak, None) => (status.full_storage.map(Reason::FullStorage).or(weak)?, None),
        };
        Some(Fault { node, reason, symptom })
    }

    fn symptom(&self, status: &ChainStatus, is_impaired: bool) -> Option<Symptom> {
        // Blame a stall on this node only if others commit, or the node is cut off or impaired.
        // Otherwise the whole chain is stalled.
        let is_own_stall = self.commits() || status.is_cut_off() || is_impaired;
        if is_own_stall && let Some(age) = status.stalled_for() {
            return Some(Symptom::Stalled(age));
        }
        if status.has_lost_power {
            return Some(Symptom::LostPower);
        }
        if let Some(behind) = self.behind(status) {
            return Some(behind);
        }
        (status.own > Conduct::Misbehaves).then_some(Symptom::Misses(status.own))
    }

    /// Returns how far a validator is behind a visible peer, if that is too far.
    fn behind(&self, status: &ChainStatus) -> Option<Symptom> {
        if status.own == Conduct::Outside {
            return None;
        }
        let own = status.height?;
        for (peer, ahead) in &self.observers {
            if ahead.earlier_height.is_some_and(|earlier| earlier - own > limits::BEHIND_BLOCKS) {
                return Some(Symptom::Behind {
                    blocks: ahead.height? - own,
                    peer: peer.id.clone(),
                });
            }
        }
        None
    }

    fn network_fault(&self, replica: &Replica, status: &ChainStatus) -> Option<Reason> {
        let is_missed = self.unimpaired.iter().any(|(_, peer)| peer.misses_votes_of(&replica.id));
        if status.is_cut_off() {
            let is_stalled = status.stalled_for().is_some();
            // A node that is catching up is not cut off. It still gets blocks, and hears from
            // nobody only because it is in old views.
            if !is_stalled && self.behind(status).is_some() {
                return None;
            }
            if is_missed || (is_stalled && self.commits()) {
                return Some(Reason::CutOff);
            }
            if !is_stalled {
                return None;
            }
            // If the node hears nobody, one lost connection is far likelier than the failure of all
            // its peers, unless some peer is seen to have failed.
            let power = status.heard_power?;
            if power == 0.0 && self.faults.values().all(|fault| fault.strength() < Stuck) {
                return Some(Reason::HearsNobody);
            }
            return Some(Reason::HearsFew(power));
        }
        if is_missed && status.own == Conduct::MissesProposals {
            return Some(Reason::Unheard);
        }
        if self.slow_network.is_some() {
            return None;
        }
        status.slow_round_trip.map(Reason::SlowRoundTrips)
    }

    /// Adds a fault for each validator that other nodes report, unless it already has a fault of at
    /// least the strength `Slow`. A proof of misbehaviour also explains a symptom without a reason.
    fn add_reported(&mut self, any: &Replica) {
        let mut reports = Vec::new();
        // Accept proofs of misbehaviour from every observer. A proof is valid even if its holder is
        // impaired.
        for &(_, status) in &self.observers {
            for (name, kind) in &status.misbehaviors {
                reports.push((name.as_str(), Reason::Byzantine(kind.clone())));
            }
        }
        for &(_, status) in &self.unimpaired {
            if status.is_cut_off() {
                continue;
            }
            for (name, &conduct) in &status.absent {
                let power = status.powers.get(name).copied().unwrap_or_default();
                let reason = Reason::Absent { conduct, power, spare_power: status.spare_power };
                reports.push((name.as_str(), reason));
            }
        }
        for (name, reason) in reports {
            if let Some(fault) = self.faults.get_mut(name)
                && matches!((&fault.reason, &reason), (Reason::Unknown, Reason::Byzantine(_)))
            {
                fault.reason = reason;
            } else if self.faults.get(name).is_none_or(|fault| fault.strength() < Slow) {
                let visible = self.evidence.members(any.group).find(|it| it.id == name);
                let instance = visible.map_or("", |it| &it.instance);
                let node = Node::new(self.evidence, &any.cluster, name, instance);
                self.faults.insert(name, Fault { node, reason, symptom: None });
            }
        }
    }

    fn find_halt(&self) -> Option<Finding> {
        if self.commits() {
            return None;
        }
        let ages = self.observers.iter().filter_map(|(_, status)| status.stalled_for());
        let age = ages.reduce(f64::min)?;
        let Some((replica, status)) = first_stalled(&self.unimpaired) else {
            // Only impaired nodes are stalled, and the chain may go on without them. Report the
            // first one's own fault instead of a halt.
            let (replica, _) = first_stalled(&self.observers)?;
            return self.faulty.get(&*replica.id).cloned();
        };
        // The chain may also go on if the only visible node is cut off. Report that node's fault.
        let is_isolated = status.is_cut_off() && self.observers.len() == 1;
        if is_isolated
            && self.silent(status).is_none()
            && let Some(own) = self.faulty.get(&*replica.id)
        {
            return Some(own.clone());
        }
        Some(self.reason_for_halt(status).finding(replica, age))
    }

    /// Returns the names and powers of the validators that do not vote, if together they have
    /// enough power to halt the chain.
    fn silent<'s>(&self, status: &'s ChainStatus) -> Option<Vec<(&'s str, f64)>> {
        let mut silent = Vec::new();
        for (name, power) in &status.powers {
            let is_out = self.faults.get(name.as_str()).is_some_and(|it| it.strength() >= Stuck);
            if is_out || (!status.is_cut_off() && status.misses_votes_of(name)) {
                silent.push((name.as_str(), *power));
            }
        }
        let power: f64 = silent.iter().map(|(_, power)| power).sum();
        (power >= THIRD).then_some(silent)
    }

    fn reason_for_halt<'s>(&self, status: &'s ChainStatus) -> Halt<'s> {
        if let Some(silent) = self.silent(status) {
            return Halt::Silent(silent);
        }
        for (name, power) in &status.powers {
            let is_blocked = self.unimpaired.iter().any(|(_, peer)| {
                peer.stalled_for().is_some()
                    && peer.absent.get(name) == Some(&Conduct::BlocksCommits)
            });
            if is_blocked {
                return Halt::Blocked(name, *power);
            }
        }
        if status.is_cut_off() {
            return Halt::Partition;
        }
        status.slow_round_trip.map_or(Halt::Unknown, Halt::SlowRoundTrips)
    }

    /// Returns the fault of an impaired node that reports the validator `name` as absent.
    fn impaired_reporter(&self, name: &str) -> Option<&Finding> {
        let is_unimpaired =
            |id: &str| self.unimpaired.iter().any(|(observer, _)| observer.id == id);
        let (reporter, _) = self.observers.iter().find(|(replica, status)| {
            status.absent.contains_key(name) && !is_unimpaired(&replica.id)
        })?;
        self.faulty.get(&*reporter.id)
    }

    /// Whether `finding` is redundant: it reports an absent validator, and the finding about the
    /// chain's halt already blames absent validators.
    fn is_in_halt(&self, finding: &Finding) -> bool {
        finding.cause == ABSENT && self.halt.as_ref().is_some_and(|halt| halt.cause == ABSENT)
    }

    /// Returns all current faults.
    pub fn all(&self) -> impl Iterator<Item = &Finding> {
        let nodes =
            self.faulty.values().filter(|it| it.strength != Recovered && !self.is_in_halt(it));
        [&self.violation, &self.halt, &self.slow_network].into_iter().flatten().chain(nodes)
    }

    /// Explains why the clients of `origin` suffer. A fault of another validator that the chain
    /// tolerates is not offered as the reason.
    pub fn explain_clients(&self, origin: &Replica) -> Finding {
        let own = self.faulty.get(&*origin.id).filter(|_| self.observers.len() == 1);
        self.halt.as_ref().or(own).or(self.slow_network.as_ref()).cloned().unwrap_or_else(|| {
            let text = "Requests fail or are late although the chain has not halted, and the evidence does not show why.";
            Finding::of_chain(origin, UNKNOWN, text.to_owned())
        })
    }

    /// Returns the finding that explains an alert of the node `origin`.
    pub fn explain(&self, alert: &Labels, origin: &Replica) -> Option<Finding> {
        let (halt, network) = (self.halt.as_ref(), self.slow_network.as_ref());
        let own = self.faulty.get(&*origin.id);
        let own_network = own.filter(|it| it.cause == NETWORK);
        let absent = || {
            let names = self.observers.iter().flat_map(|(_, status)| status.absent.keys());
            names.filter_map(|name| self.faulty.get(&**name)).max_by_key(|it| it.strength)
        };
        let is_shared = matches!(alert.get("component"), Some("consensus" | "network"));
        let finding = match (topic_of(alert)?, alert.get("validator"), alert.get("peer")) {
            (Topic::Clients, ..) => return Some(self.explain_clients(origin)),
            (Topic::Safety, ..) => self.violation.as_ref(),
            (_, Some(name), _) => self.faulty.get(name).or_else(|| self.impaired_reporter(name)),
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

/// Returns the first of `nodes` whose commit is overdue.
fn first_stalled<'a>(
    nodes: &[(&'a Replica, &'a ChainStatus)],
) -> Option<(&'a Replica, &'a ChainStatus)> {
    nodes.iter().copied().find(|(_, status)| status.stalled_for().is_some())
}
