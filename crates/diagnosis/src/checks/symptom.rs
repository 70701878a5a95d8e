//! Chooses, among the findings about a group, the one that explains a symptom.

use super::group::GroupFindings;
use super::node::has_slow_turns;
use crate::evidence::{Operations, Replica, SILENCE, TIME_TO_SHOW, dominant};
use crate::finding::cause::{DISK, DOWN, RESTARTS, SPLIT_BRAIN, STATE_MACHINE};
use crate::finding::fault::Strength::{Gone, Recovered, Slow, Undecided};
use crate::finding::fault::{GroupFault, Harm, NodeFault, Unexplained};
use crate::finding::{Finding, Node};
use tachometer_catalogue::meaning::{Topic, topic};
use tachometer_catalogue::thresholds::{ERROR_SHARE, FAILED_SHARE};
use tachometer_query::Labels;

/// A follower counts as fast if commits spend less than this many seconds per second waiting for
/// it.
const SLIGHT_QUORUM_WAIT: f64 = 0.1;

pub(crate) fn name_of(alert: &Labels) -> &str {
    alert.get("alertname").unwrap_or_default()
}

pub(crate) fn topic_of(alert: &Labels) -> Option<Topic> {
    topic(name_of(alert))
}

/// The kind of trouble that a replica's alert reports. It decides which finding explains the alert.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Symptom<'a> {
    /// A problem with the peer that has this ID.
    Peer(&'a str),
    /// The clients of its group suffer.
    Clients,
    SlowWrites,
    FailingWrites,
    SlowReads,
    FailingReads,
    /// The replica's own operations are slow in this stage of a write.
    SlowStage(&'static str),
    SlowTurns,
    LeaderChanges,
    SeveralLeaders,
    /// Another problem that any node of the group may cause, such as a lost quorum.
    Consensus,
    /// Another problem of the replica itself.
    Own,
    /// A problem with its metrics, which is not diagnosed.
    Metrics,
}

impl<'a> Symptom<'a> {
    /// Returns the symptom that the alert with these labels reports.
    pub fn of(alert: &'a Labels) -> Symptom<'a> {
        if let Some(id) = alert.get("follower").or(alert.get("peer")) {
            return Symptom::Peer(id);
        }
        match (topic_of(alert), alert.get("component")) {
            (Some(Topic::Clients), _) => Symptom::Clients,
            (Some(Topic::SlowWrites), _) => Symptom::SlowWrites,
            (Some(Topic::FailingWrites), _) => Symptom::FailingWrites,
            (Some(Topic::SlowReads), _) => Symptom::SlowReads,
            (Some(Topic::FailingReads), _) => Symptom::FailingReads,
            (Some(Topic::SlowStage(stage)), _) => Symptom::SlowStage(stage),
            (Some(Topic::SlowTurns), _) => Symptom::SlowTurns,
            (Some(Topic::LeaderChanges), _) => Symptom::LeaderChanges,
            (Some(Topic::SeveralLeaders), _) => Symptom::SeveralLeaders,
            (_, Some("consensus")) => Symptom::Consensus,
            (_, Some("metrics")) => Symptom::Metrics,
            _ => Symptom::Own,
        }
    }
}

impl GroupFindings<'_> {
    /// Returns the symptoms for which the alerts of `replica` would page.
    pub fn symptoms(&self, replica: &Replica) -> impl Iterator<Item = Symptom<'static>> + use<> {
        let is_leader =
            self.serving.map_or(!replica.followers.is_empty(), |it| it.id == replica.id);
        let lacks_quorum = self.serving.is_none() && replica.quorum_absent > TIME_TO_SHOW;
        let symptoms = [
            (lacks_quorum, Symptom::Consensus),
            (is_leader && replica.writes.slow > 0.0, Symptom::SlowWrites),
            (is_leader && replica.writes.error_share > FAILED_SHARE, Symptom::FailingWrites),
            (is_leader && replica.reads.error_share > FAILED_SHARE, Symptom::FailingReads),
            (replica.reads.slow > 0.0, Symptom::SlowReads),
        ];
        symptoms.into_iter().filter_map(|(is_present, symptom)| is_present.then_some(symptom))
    }

    /// Returns the finding that explains a symptom of the replica `origin`.
    pub fn explain(&self, symptom: Symptom<'_>, origin: &Replica) -> Option<Finding> {
        let own = self.faulty.get(&*origin.id);
        let current = own.filter(|finding| finding.strength != Recovered);
        let shared = self.unattributed.as_ref();
        let overload = shared.filter(|_| self.is_saturated);
        let strongest = self.faulty.values().rev().max_by_key(|finding| finding.strength);
        // If a majority is gone, blame that and not a slow survivor, which would have these
        // symptoms at any speed.
        let needs_quorum = matches!(
            symptom,
            Symptom::Consensus
                | Symptom::LeaderChanges
                | Symptom::SlowWrites
                | Symptom::FailingWrites
                | Symptom::SlowReads
                | Symptom::FailingReads
        );
        let is_slow = own.is_some_and(|finding| finding.strength == Slow);
        if needs_quorum && is_slow && self.is_majority_gone(origin) {
            return strongest.cloned();
        }
        let any =
            current.or(strongest.filter(|it| it.strength >= Slow)).or(shared).or(own).or(strongest);
        let node = origin.id.clone();
        let lingering = |known| Finding::lingering(origin, known);
        Some(match symptom {
            Symptom::Metrics => return own.cloned(),
            Symptom::Clients => return self.explain_clients(origin),
            Symptom::SeveralLeaders => {
                self.faulty.values().find(|it| it.cause == SPLIT_BRAIN)?.clone()
            }
            Symptom::Own => own
                .cloned()
                .or(shared.cloned())
                .unwrap_or_else(|| lingering(Unexplained::ActiveAlert)),
            Symptom::Peer(peer) => {
                let finding = self.faulty.get(peer).or(current).or(shared).or(any);
                finding.cloned().unwrap_or_else(|| lingering(Unexplained::TroubleWithFollower))
            }
            Symptom::SlowWrites => {
                current.or(overload).cloned().unwrap_or_else(|| self.explain_slow_writes(origin))
            }
            Symptom::SlowReads => {
                current.or(overload).cloned().unwrap_or_else(|| self.explain_slow_reads(origin))
            }
            Symptom::FailingReads if origin.quorum_absent == 0.0 => {
                let finding = own.or_else(|| self.fault_of_quorum(origin));
                finding.cloned().unwrap_or_else(|| {
                    Finding::unexplained(origin, Unexplained::ReadsFail { node })
                })
            }
            Symptom::FailingWrites | Symptom::FailingReads => (overload.or(any).cloned())
                .or_else(|| self.explain_missing_leader(origin))
                .or_else(|| (origin.writes.slow > 0.0).then(|| self.explain_slow_writes(origin)))
                .unwrap_or_else(|| Finding::unexplained(origin, Unexplained::WritesFail { node })),
            Symptom::SlowStage(stage) => {
                own.or(overload).cloned().or_else(|| self.occasionally_slow(origin, stage))?
            }
            Symptom::SlowTurns => {
                (own.cloned().or_else(|| self.slow_turns(origin)).or(shared.cloned()))
                    .unwrap_or_else(|| lingering(Unexplained::SlowTurns))
            }
            Symptom::LeaderChanges => {
                (any.cloned()).unwrap_or_else(|| lingering(Unexplained::LeaderChanges))
            }
            Symptom::Consensus => (any.cloned().or_else(|| self.explain_missing_leader(origin)))
                .unwrap_or_else(|| lingering(Unexplained::NoProgress)),
        })
    }

    /// Whether no leader serves, and at least half of the voters that `replica` knows are gone.
    fn is_majority_gone(&self, replica: &Replica) -> bool {
        let gone = self.faulty.values().filter(|finding| finding.strength == Gone).count();
        self.serving.is_none() && replica.voters > 0.0 && 2.0 * gone as f64 >= replica.voters
    }

    fn slow_turns(&self, replica: &Replica) -> Option<Finding> {
        Some(Node::of(self.evidence, replica).finding(has_slow_turns(replica)?))
    }

    /// Blames a replica's disk or state machine if `stage`, in which its slowest writes spend their
    /// time, is `log_write` or `apply`. Returns `None` if a pause of the process may explain that
    /// time.
    fn occasionally_slow(&self, replica: &Replica, stage: &str) -> Option<Finding> {
        let fault = match stage {
            "log_write" if !replica.appends.is_interrupted => NodeFault::WritesWaitForLog,
            "apply" if !replica.applies.is_interrupted => NodeFault::WritesWaitForApply,
            _ => return None,
        };
        Some(Node::of(self.evidence, replica).finding(fault))
    }

    /// Returns the finding about the whole group if `replica` has just seen a change of leader.
    /// That takes precedence over the stages of slow requests, because an election delays a request
    /// in whichever stage it happens to be.
    fn election_of(&self, replica: &Replica) -> Option<&Finding> {
        self.unattributed.as_ref().filter(|_| replica.has_new_leader)
    }

    /// Whether `leader`'s appends were measured to be fast, and every quorum needs a slow round trip.
    fn has_fast_log_and_slow_quorum(&self, leader: &Replica) -> bool {
        let Operations { median, slow, longest, .. } = leader.appends;
        let limit = self.evidence.limits.round_trip;
        let distant = leader.followers.values().filter(|it| it.round_trip > limit).count();
        median > 0.0 && slow == 0.0 && longest == 0.0 && 2 * distant > leader.followers.len()
    }

    fn explain_slow_writes(&self, leader: &Replica) -> Finding {
        if let Some(elections) = self.election_of(leader) {
            return elections.clone();
        }
        let stage = match dominant(leader.slow_stages.iter()) {
            // If the writes mostly waited in the queue, look for a long append or apply that held
            // them up, and use its stage. Writes behind it wait for as long as it lasts.
            stage @ (Some("waiting") | None) => leader.stall().or(stage),
            // Appends of later entries count as `log_write` too. If the log is always busy, that
            // stage therefore includes the wait for the followers.
            Some("log_write") if self.has_fast_log_and_slow_quorum(leader) => Some("replication"),
            stage => stage,
        };
        let slow_turns = self.slow_turns(leader);
        // Blame the log or the state machine only if its operations were measured to be slow. The
        // longest stage alone proves nothing: fast writes have one too, and a queue makes writes
        // wait for fast applies. For the log, slow writes are proof enough, because its flush may
        // not be timed.
        let is_slow = |it: &Operations| it.longest > 0.0 || it.slow > 0.0 || slow_turns.is_some();
        let measured = stage.filter(|stage| match *stage {
            "apply" if leader.applies.median > 0.0 => is_slow(&leader.applies),
            _ => is_slow(&leader.appends) || leader.writes.slow > 0.0,
        });
        if let Some(finding) = measured.and_then(|stage| self.occasionally_slow(leader, stage)) {
            // If the loop has slow turns that both append and apply, report those instead. Their
            // time can be counted in either stage, so the stage proves nothing.
            return slow_turns.unwrap_or(finding);
        }
        // If the followers are fast, blame the leader's long appends or turns whatever the stage.
        // While the leader is blocked in one, it cannot commit or answer earlier writes either.
        let are_followers_fast =
            leader.followers.values().all(|it| it.quorum_wait < SLIGHT_QUORUM_WAIT);
        if leader.appends.longest > 0.0 && !leader.appends.is_interrupted && are_followers_fast {
            let fault = NodeFault::SomeSlowAppends(leader.appends.longest);
            return Node::of(self.evidence, leader).finding(fault);
        }
        if let Some(finding) = slow_turns.filter(|_| are_followers_fast) {
            return finding;
        }
        if stage == Some("replication")
            && let Some(finding) = self.fault_of_replication(leader)
        {
            return finding.clone();
        }
        let node = leader.id.clone();
        let known = if stage.is_none() && leader.slow_stages.is_empty() {
            Unexplained::WritesLate { node }
        } else {
            Unexplained::WritesSlow { node, stage: stage.map(str::to_owned) }
        };
        let lost = self.faulty.values().find(|it| leader.has_new_leader && it.strength == Gone);
        (self.faulty.get(&*leader.id).or(self.unattributed.as_ref()).or(lost).cloned())
            .or_else(|| self.starvation_of_all(leader))
            .or_else(|| self.stalls_of_all(leader))
            .unwrap_or_else(|| Finding::unexplained(leader, known))
    }

    /// Returns the finding that best explains slow replication. It prefers the follower that
    /// commits mostly wait for, then the follower with the worst fault, then the group as a whole.
    fn fault_of_replication(&self, leader: &Replica) -> Option<&Finding> {
        let waits = leader.followers.iter().map(|(id, follower)| (id, &follower.quorum_wait));
        let of_awaited = dominant(waits).and_then(|id| self.faulty.get(id));
        let of_followers = leader.followers.keys().filter_map(|id| self.faulty.get(id.as_str()));
        let strongest = of_followers.max_by_key(|finding| finding.strength);
        of_awaited.or(strongest).or(self.unattributed.as_ref())
    }

    /// Returns a fault that delays every quorum of `replica`'s leader. That is a fault of the
    /// leader itself, or faults of so many followers that every majority includes one.
    pub fn fault_of_quorum(&self, replica: &Replica) -> Option<&Finding> {
        let leader = self.replicas.values().copied().find(|other| replica.follows(&other.id));
        let leader = leader.unwrap_or(replica);
        let ids = leader.followers.keys();
        let faults: Vec<_> = ids.filter_map(|id| self.faulty.get(id.as_str())).collect();
        let is_unavoidable = 2 * faults.len() > leader.followers.len();
        // The quorum is completed by the follower with the mildest fault.
        let mildest = faults.into_iter().min_by_key(|finding| finding.strength);
        let own = self.faulty.get(&*leader.id);
        own.or(mildest.filter(|_| is_unavoidable)).or(self.unattributed.as_ref())
    }

    fn explain_slow_reads(&self, replica: &Replica) -> Finding {
        if let Some(elections) = self.election_of(replica) {
            return elections.clone();
        }
        let stage = dominant(replica.reads.stages.iter());
        if stage == Some("quorum")
            && let Some(finding) = self.fault_of_quorum(replica)
        {
            return finding.clone();
        }
        let stage = stage.map(str::to_owned);
        Finding::unexplained(replica, Unexplained::ReadsSlow { node: replica.id.clone(), stage })
    }

    fn explain_missing_leader(&self, origin: &Replica) -> Option<Finding> {
        let is_silent = |replica: &&Replica| replica.loop_silence.is_some_and(|it| it > SILENCE);
        let fault = if self.replicas.values().all(|it| it.is_non_member && it.is_empty) {
            GroupFault::Unexplained(Unexplained::NoLogs)
        } else if self.replicas.values().all(is_silent) {
            GroupFault::SilentLoops
        } else if origin.quorum_absent == 0.0 {
            return None;
        } else if self.serving.is_some() {
            GroupFault::Unexplained(Unexplained::LostLeader)
        } else if self.replicas.len() == 1 {
            GroupFault::AloneWithoutQuorum
        } else {
            GroupFault::Unexplained(Unexplained::NoLeader)
        };
        Some(Finding::of_group(origin, fault))
    }

    /// Explains why the clients suffer, by the symptom that their requests show. `any` is a replica
    /// of the group.
    pub fn explain_clients(&self, any: &Replica) -> Option<Finding> {
        let replicas = self.replicas.values().copied();
        let leader = replicas.clone().find(|it| !it.followers.is_empty());
        let leader = self.serving.or(leader).unwrap_or(any);
        if let Some(symptom) = self.symptoms(leader).next() {
            return self.explain(symptom, leader);
        }
        let with =
            |has: fn(&Replica) -> bool| Vec::from_iter(replicas.clone().filter(|it| has(it)));
        let (failing, late) =
            (with(|it| it.failed_requests > ERROR_SHARE), with(|it| it.late_requests > 0.0));
        let affected = if failing.is_empty() { &late } else { &failing };
        let of_group = self.explain(Symptom::Consensus, leader);
        let is_vague = |finding: &Finding| finding.strength == Undecided && finding.node.is_none();
        // If only the counts show a leader, a finding about a node may still concern that leader.
        let is_served = self.serving.is_some()
            || self.is_served_by_counts() && of_group.as_ref().is_none_or(is_vague);
        if !is_served || self.is_saturated {
            return of_group;
        }
        if affected.is_empty() {
            // No node shows requests that suffer. Do not blame a follower that is down in a steady
            // group, because it holds no request up.
            let is_steady = leader.leader_changes == 0.0 && self.fault_of_quorum(leader).is_none();
            let is_tolerated = |it: &Finding| {
                is_steady && [DOWN, RESTARTS].contains(&it.cause) || self.is_harmless(it)
            };
            // Also drop an undecided finding that names no node. The alert keeps firing after the
            // requests have recovered, and a steady group must not be said to lack progress.
            return (of_group.filter(|it| !(is_tolerated(it) || is_steady && is_vague(it))))
                .or_else(|| Some(Finding::lingering(leader, Unexplained::PastRequests)));
        }
        // Suspect the leader and the affected nodes. A fault of another node counts only during the
        // failover that it causes, which lasts while requests still wait for the old leader.
        let is_failing_over =
            leader.has_new_leader || leader.leader_changes > 0.0 && !late.is_empty();
        let own = [&leader].into_iter().chain(affected).filter_map(|it| self.faulty.get(&*it.id));
        let mut suspects = own.chain(of_group.as_ref().filter(|_| is_failing_over));
        if let Some(finding) = suspects.find(|it| it.strength != Undecided && !self.is_harmless(it))
        {
            return Some(finding.clone());
        }
        if let Some(stalls) = self.stalls_of_all(leader) {
            return Some(stalls);
        }
        let worst = |of: fn(&Replica) -> f64| affected.iter().map(|it| of(it)).fold(0.0, f64::max);
        let harm = if failing.is_empty() {
            Harm::Late(worst(|replica| replica.late_requests))
        } else {
            Harm::Fail { share: worst(|replica| replica.failed_requests) }
        };
        let nodes = affected.iter().map(|replica| replica.id.clone()).collect();
        Some(Finding::unexplained(leader, Unexplained::Requests { nodes, harm }))
    }

    /// Whether only followers have promoted the group, and all groups of their nodes are served.
    fn is_served_by_counts(&self) -> bool {
        self.replicas.values().all(|replica| {
            let remainder = self.evidence.remainder(&replica.cluster, &replica.id);
            replica.promoted.is_some()
                && replica.followers.is_empty()
                && replica.quorum_absent == 0.0
                && remainder.is_some_and(|(_, counts)| !counts.lacks_leader())
        })
    }

    /// Whether `finding` is about storage that is slower than its peers' but within its limits.
    /// Such storage makes no request fail or late.
    fn is_harmless(&self, finding: &Finding) -> bool {
        let replica = finding.node.as_ref().and_then(|node| self.replicas.get(&*node.id));
        let is_slow_storage =
            finding.strength == Slow && [DISK, STATE_MACHINE].contains(&finding.cause);
        let is_within_limits = |it: &&Replica| {
            it.appends.slow == 0.0 && it.applies.slow == 0.0 && it.stalled.is_empty()
        };
        is_slow_storage && replica.is_none_or(is_within_limits)
    }
}
