//! Weighs what the nodes of one group report about each other.
//!
//! What a [node](super::node) shows about itself comes first, then elections and overload, which make
//! healthy nodes look slow or silent. What a leader reports about its [links](super::links) counts only
//! if it is not itself at fault or [held up](super::held_up).

use super::cause::UNKNOWN;
use super::evidence::{Evidence, LONG_ABSENCE, Replica, SILENCE, TIME_TO_SHOW};
use super::fault::{Elections, GroupFault};
use super::finding::Finding;
use super::finding::Strength::{Recovered, Slow};
use super::node::{of_process, of_replica};
use tachometer_catalogue::thresholds::{LEADER_CHANGES, PAUSED_SHARE};
use tachometer_support::sort;
use tachometer_support::sorted_map::SortedMap;

/// The most changes of leader that one stop of a node explains.
const CHANGES_PER_STOP: f64 = 2.0;

/// The findings about one group.
pub(crate) struct GroupFindings<'a> {
    pub evidence: &'a Evidence,
    pub replicas: SortedMap<&'a str, &'a Replica>,
    /// The remainders of the members that have not promoted this group.
    pub stand_ins: SortedMap<&'a str, &'a Replica>,
    /// The leader that serves the group.
    pub serving: Option<&'a Replica>,
    /// The findings by the ID of the faulty node.
    pub faulty: SortedMap<&'a str, Finding>,
    /// A problem that cannot be attributed to one node.
    pub unattributed: Option<Finding>,
    /// Whether that problem is the amount of work, which makes every stage of a request look slow.
    pub is_saturated: bool,
}

impl<'a> GroupFindings<'a> {
    pub fn new(evidence: &'a Evidence, group: usize) -> Self {
        let members = evidence.members(group);
        let replicas: SortedMap<_, _> =
            members.clone().map(|replica| (&*replica.id, replica)).collect();
        let stand_ins = evidence.stand_ins(group);
        let mut faulty: SortedMap<&str, Finding> =
            (members.clone().chain(stand_ins.values().copied()))
                .filter_map(|replica| Some((&*replica.id, of_replica(evidence, replica)?)))
                .collect();

        // A process that cannot be scraped, or has only just started, has no series of this group. Only
        // its IDs link it to the group.
        let processes = evidence.processes.values();
        let mut lost: Vec<_> =
            processes.filter(|it| it.is_absent() || it.keeps_restarting()).collect();
        // A retired target may have had the same ID. The last one is kept.
        sort::sort_by_key(&mut lost, |process| (process.failure.is_some(), process.recency));
        for process in lost {
            let is_known = |(peer, id): &(&Replica, &str)| {
                let is_followed = process.keeps_restarting() && peer.follows(id);
                (peer.followers.contains_key(*id) || peer.members.contains(*id) || is_followed)
                    && !replicas.contains_key(id)
                    && process.may_know(peer)
            };
            let ids = |peer| process.ids.iter().map(move |id| (peer, id.as_str()));
            let member = members.clone().flat_map(ids).find(is_known);
            faulty.extend(
                member.and_then(|(_, id)| Some((id, of_process(evidence, process, member)?))),
            );
        }

        // An old sample can show a leader that has since been replaced.
        let serving = members.clone().filter(|replica| replica.is_serving);
        let serving = serving.max_by(|a, b| a.term.total_cmp(&b.term));
        let mut findings = GroupFindings {
            evidence,
            replicas,
            stand_ins,
            serving,
            faulty,
            unattributed: None,
            is_saturated: false,
        };
        // The elections and the load of many groups add up to more than any of them has.
        if members.clone().any(|replica| replica.counts.is_some()) {
            return findings;
        }
        findings.find_split_brain();
        let serving = findings.serving;
        if let Some(finding) = findings.shortage(group) {
            if let Some(leader) = serving {
                findings.find_isolated(leader, evidence.beyond_batches(group));
            }
            return GroupFindings { unattributed: Some(finding), is_saturated: true, ..findings };
        }
        let elections = findings.elections();
        let overload = match serving {
            Some(leader) if elections.is_none() => findings.overload(leader),
            _ => findings.collapse(),
        };
        findings.is_saturated = overload.is_some();
        findings.unattributed = overload.or(elections);
        let is_disturbed = findings.unattributed.is_some();
        if let Some(leader) = serving {
            findings.find_isolated(leader, if is_disturbed { LONG_ABSENCE } else { TIME_TO_SHOW });
        }
        let leaders = members.filter(|replica| serving.is_none_or(|it| std::ptr::eq(it, *replica)));
        for leader in leaders.filter(|leader| leader.loop_silence.is_none_or(|it| it <= SILENCE)) {
            let is_held_up = is_disturbed
                || findings.has_current_fault(leader)
                || findings.blame_starved_ends(leader);
            if !is_held_up {
                findings.weigh_accusations(leader);
            } else if leader.is_serving && !findings.is_deaf(leader) {
                // A slow leader makes its followers look slow, but it hears from its quorum.
                findings.accuse_silent(leader);
            }
        }
        if findings.unattributed.as_ref().is_none_or(|it| it.cause == UNKNOWN) {
            findings.unattributed = findings.unseen_members().or(findings.unattributed.take());
        }
        if is_disturbed {
            // A problem that lasts explains more than one that has passed.
            findings.faulty.retain(|_, finding| finding.strength != Recovered);
        }
        findings
    }

    /// Returns the replica with this ID, or else the remainder of its node.
    pub fn peer(&self, id: &str) -> Option<&'a Replica> {
        self.replicas.get(id).or(self.stand_ins.get(id)).copied()
    }

    /// Finds elections that follow each other although no node is at fault.
    fn elections(&self) -> Option<Finding> {
        if self.faulty.values().any(|finding| finding.strength >= Slow) {
            return None;
        }
        let voters: Vec<_> =
            self.replicas.values().filter(|replica| !replica.is_outsider).collect();
        // Pauses that move with the lead are spread over the nodes, so that none need stand out.
        let processes = voters.iter().filter_map(|voter| self.evidence.process_of(voter));
        let paused: f64 = processes.map(|process| process.paused_in_minute).sum();
        if paused > PAUSED_SHARE {
            return None;
        }
        // One node that is cut off holds elections on its own.
        let of_majority = |count: &dyn Fn(&Replica) -> f64| {
            let mut counts: Vec<_> = voters.iter().map(|replica| count(replica)).collect();
            sort::sort_by(&mut counts, f64::total_cmp);
            counts.get(counts.len().saturating_sub(1) / 2).copied().unwrap_or_default()
        };
        let changes = of_majority(&|it| if it.has_new_leader { it.leader_changes } else { 0.0 });
        let failures = of_majority(&|replica| {
            let is_failing = replica.quorum_absent > TIME_TO_SHOW && !replica.reaches.is_empty();
            if is_failing { replica.elections } else { 0.0 }
        });
        let pace = self.evidence.pace;
        // Each restart may have cost an election.
        let limit = LEADER_CHANGES + self.faulty.len() as f64;
        // A process that restarts has a finding of its own.
        let has_kept_process =
            |it: &Replica| self.evidence.process_of(it).is_none_or(|it| it.restarts == 0.0);
        let stops: f64 = voters.iter().filter(|it| has_kept_process(it)).map(|it| it.stops).sum();
        if changes > limit && CHANGES_PER_STOP * stops >= changes {
            return Some(Finding::of_group(
                voters[0],
                GroupFault::NodesKeepStopping { stops, pace },
            ));
        }
        let elections = if changes > limit {
            Elections::Won(changes, pace)
        } else if failures > limit
            && self.serving.is_none()
            && voters.len() as f64 >= voters[0].voters
        {
            Elections::Failed(failures, pace)
        } else {
            return None;
        };
        // A fault that comes and goes between the samples leaves only these losses.
        let lost_appends = voters.iter().map(|voter| voter.lost_appends).fold(0.0, f64::max);
        Some(Finding::of_group(voters[0], GroupFault::Elections { elections, lost_appends }))
    }

    /// Returns for how long a problem had lasted when the series of `replica` were taken, if it had
    /// lasted for `seconds` when those of `observer` were taken.
    pub fn time_into(&self, replica: &Replica, observer: &Replica, seconds: f64) -> f64 {
        seconds + self.evidence.age(observer) - self.evidence.age(replica)
    }
}
