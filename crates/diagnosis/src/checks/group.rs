//! Weighs what the nodes of one group report about each other.
//!
//! The evidence is weighed in this order: what a [node](super::node) shows about itself, then
//! elections and overload, and last what a leader reports about its links. Elections and overload
//! make healthy nodes look slow or silent, and so does a leader that is itself faulty or impaired.

use super::node::{of_process, of_replica, starvation, waits_for};
use crate::evidence::{
    Evidence, Follower, LONG_ABSENCE, Replica, SILENCE, ScrapeFailure, TIME_TO_SHOW, dominant, mean,
};
use crate::finding::cause::{DISK, NETWORK, STATE_MACHINE, UNKNOWN};
use crate::finding::fault::Strength::{Gone, Recovered, Slow};
use crate::finding::fault::{
    Elections, GroupFault, Harm, LinkProblem, LinkProblems, NodeFault, Running, Saturation,
    Starvation, Strength, Unexplained,
};
use crate::finding::{Finding, Node};
use std::collections::{BTreeMap, BTreeSet};
use tachometer_catalogue::thresholds::{
    ERROR_SHARE, FAILED_SHARE, LEADER_CHANGES, PAUSED_SHARE, PEER_RATIO,
};

/// A node that stops once can account for at most this many changes of leader.
const CHANGES_PER_STOP: f64 = 2.0;

/// A node is saturated if its storage and its loop are busy for over this share of the time.
const SATURATED_SHARE: f64 = 0.5;
/// If a process uses more CPUs than this, its Raft loop may be limited by the speed of one CPU.
const SATURATED_CPUS: f64 = 0.8;
/// Writes count as waiting in a standing queue if their median duration is over this share of their
/// 99th percentile. Such a queue delays all writes, not just the slowest.
const STANDING_QUEUE_SHARE: f64 = 0.1;
/// A node that commits fewer entries per second is stuck rather than busy.
const LEAST_COMMIT_RATE: f64 = 1.0;

/// A follower that responded less than this many seconds ago is not hanging. Its own series can
/// then be trusted, even if they were sampled before the leader's.
const JUST_HEARD: f64 = 1.0;
/// A round trip to a follower may take this many times its median append plus its median apply
/// without the network being suspected, because a response may wait for both.
const WORK_PER_ROUND_TRIP: f64 = 2.0;
/// A bad link is only blamed on its follower if it is this many times as bad as another link.
const CLEARLY_WORSE: f64 = 3.0;

/// The findings about one group.
pub(crate) struct GroupFindings<'a> {
    pub evidence: &'a Evidence,
    pub replicas: BTreeMap<&'a str, &'a Replica>,
    /// Stand-ins for the members that have no series of this group, by ID. Each is the member's
    /// remainder: the series that all groups on its node share.
    pub peer_remainders: BTreeMap<&'a str, &'a Replica>,
    /// The leader that serves the group.
    pub serving: Option<&'a Replica>,
    /// The findings by the ID of the faulty node.
    pub faulty: BTreeMap<&'a str, Finding>,
    /// A problem that cannot be attributed to one node.
    pub unattributed: Option<Finding>,
    /// Whether `unattributed` is about too much work, which makes every stage of a request look
    /// slow.
    pub is_saturated: bool,
}

impl<'a> GroupFindings<'a> {
    pub fn new(evidence: &'a Evidence, group: usize) -> Self {
        let members = evidence.members(group);
        let replicas: BTreeMap<_, _> =
            members.clone().map(|replica| (&*replica.id, replica)).collect();
        let peer_remainders = evidence.peer_remainders(group);
        let mut faulty: BTreeMap<&str, Finding> =
            (members.clone().chain(peer_remainders.values().copied()))
                .filter_map(|replica| Some((&*replica.id, of_replica(evidence, replica)?)))
                .collect();

        // A process that cannot be scraped, or has only just started, has no series of this group.
        // Only its IDs link it to the group.
        let processes = evidence.processes.values();
        let mut lost: Vec<_> =
            processes.filter(|it| it.is_absent() || it.keeps_restarting()).collect();
        // A retired target may have had the same ID as a current one. Sort the processes so that
        // the most recently lost one comes last, and its finding overwrites the others.
        lost.sort_by_key(|process| (process.failure.is_some(), process.recency));
        for process in lost {
            let is_known = |(peer, id): &(&Replica, &str)| {
                let is_followed = process.keeps_restarting() && peer.follows(id);
                let is_listed = peer.followers.contains_key(*id) || peer.members.contains(*id);
                // Other groups may use the same ID, so the process must fit this group. A replica
                // that is visible was already judged above.
                (is_listed || is_followed) && process.may_know(peer) && !replicas.contains_key(id)
            };
            let ids = |peer| process.ids.iter().map(move |id| (peer, id.as_str()));
            let member = members.clone().flat_map(ids).find(is_known);
            faulty.extend(
                member.and_then(|(_, id)| Some((id, of_process(evidence, process, member)?))),
            );
        }

        // Choose the serving leader with the highest term. An old sample can show one that has
        // since been replaced.
        let serving = members.clone().filter(|replica| replica.is_serving);
        let serving = serving.max_by(|a, b| a.term.total_cmp(&b.term));
        let mut findings = GroupFindings {
            evidence,
            replicas,
            peer_remainders,
            serving,
            faulty,
            unattributed: None,
            is_saturated: false,
        };
        // Stop here if this "group" consists of the series that many groups share (`counts`). Those
        // sum the elections and the load of all of them, and so would exceed the limits for one
        // group.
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
            let is_impaired = is_disturbed
                || findings.has_current_fault(leader)
                || findings.blame_starved_ends(leader);
            if !is_impaired {
                findings.judge_links(leader);
            } else if leader.is_serving && !findings.may_miss_responses(leader) {
                // A slow leader makes its followers look slow, so judge only the silent ones. It
                // hears from its quorum, so their silence is not its own fault.
                findings.judge_silent_followers(leader);
            }
        }
        if findings.unattributed.as_ref().is_none_or(|it| it.cause == UNKNOWN) {
            findings.unattributed = findings.unseen_members().or(findings.unattributed.take());
        }
        if is_disturbed {
            // The group has a lasting problem, so drop the faults of nodes that have recovered.
            findings.faulty.retain(|_, finding| finding.strength != Recovered);
        }
        findings
    }

    /// Returns the replica with this ID, or else the remainder of its node.
    fn peer(&self, id: &str) -> Option<&'a Replica> {
        self.replicas.get(id).or(self.peer_remainders.get(id)).copied()
    }

    /// Finds elections that follow each other although no node is at fault.
    fn elections(&self) -> Option<Finding> {
        if self.faulty.values().any(|finding| finding.strength >= Slow) {
            return None;
        }
        let voters: Vec<_> =
            self.replicas.values().filter(|replica| !replica.is_non_member).collect();
        // Do not blame elections if the voters' processes, taken together, were paused for long.
        // Pauses that hit each leader in turn cause elections, yet may be too short on each node to
        // give it a finding.
        let processes = voters.iter().filter_map(|voter| self.evidence.process_of(voter));
        let paused: f64 = processes.map(|process| process.paused_in_minute).sum();
        if paused > PAUSED_SHARE {
            return None;
        }
        // Use the count that a majority has reached, because one node that is cut off holds
        // elections on its own.
        let of_majority = |count: &dyn Fn(&Replica) -> f64| {
            let mut counts: Vec<_> = voters.iter().map(|replica| count(replica)).collect();
            counts.sort_by(f64::total_cmp);
            counts.get(counts.len().saturating_sub(1) / 2).copied().unwrap_or_default()
        };
        let changes = of_majority(&|it| if it.has_new_leader { it.leader_changes } else { 0.0 });
        let failures = of_majority(&|replica| {
            let is_failing = replica.quorum_absent > TIME_TO_SHOW && !replica.reaches.is_empty();
            if is_failing { replica.elections } else { 0.0 }
        });
        let interval = self.evidence.interval;
        // Raise the limit on elections by one for each node with a finding, since that node's
        // restart may have caused an election.
        let limit = LEADER_CHANGES + self.faulty.len() as f64;
        // Count only the stops of nodes whose process ran on. A process that restarts has a finding
        // of its own.
        let has_kept_process =
            |it: &Replica| self.evidence.process_of(it).is_none_or(|it| it.restarts == 0.0);
        let stops: f64 = voters.iter().filter(|it| has_kept_process(it)).map(|it| it.stops).sum();
        if changes > limit && CHANGES_PER_STOP * stops >= changes {
            return Some(Finding::of_group(
                voters[0],
                GroupFault::NodesKeepStopping { stops, interval },
            ));
        }
        let elections = if changes > limit {
            Elections::Won(changes, interval)
        } else if failures > limit
            && self.serving.is_none()
            && voters.len() as f64 >= voters[0].voters
        {
            Elections::Failed(failures, interval)
        } else {
            return None;
        };
        // Mention lost appends: they are the only trace of a fault that comes and goes between
        // samples.
        let lost_appends = voters.iter().map(|voter| voter.lost_appends).fold(0.0, f64::max);
        Some(Finding::of_group(voters[0], GroupFault::Elections { elections, lost_appends }))
    }

    /// Converts the age of a problem from one replica's sample to another's. Given that it had
    /// lasted `seconds` when `observer` was sampled, returns how long it had lasted when `replica`
    /// was.
    fn time_into(&self, replica: &Replica, observer: &Replica, seconds: f64) -> f64 {
        seconds + self.evidence.age(observer) - self.evidence.age(replica)
    }
}

/// Compares the members that a group's nodes know with the nodes that are there.
impl GroupFindings<'_> {
    /// Blames a lost quorum on the members that have no series, if some scrape targets are down and
    /// their Raft IDs are unknown. Those targets are probably these members.
    fn unseen_members(&self) -> Option<Finding> {
        let origin = self.replicas.values().find(|it| it.quorum_absent > TIME_TO_SHOW)?;
        let is_unseen = |id: &&str| {
            !self.replicas.contains_key(id)
                && self.faulty.get(id).is_none_or(|it| it.strength == Strength::Undecided)
        };
        let members = origin.members.iter().chain(origin.followers.keys()).map(String::as_str);
        let unseen: BTreeSet<_> = members.filter(is_unseen).collect();
        let targets = &self.evidence.unidentified;
        if self.serving.is_some() || unseen.is_empty() || targets.is_empty() {
            return None;
        }
        let all_refuse = targets.values().all(|it| *it == ScrapeFailure::Refused);
        let fault = GroupFault::UnseenMembers {
            members: unseen.into_iter().map(str::to_owned).collect(),
            targets: targets.keys().cloned().collect(),
            all_refuse,
        };
        Some(Finding::of_group(origin, fault))
    }

    /// Finds a split brain: a member that leads a separate membership, while the group's leader
    /// serves and still waits for that member.
    fn find_split_brain(&mut self) {
        let serves =
            |it: &&Replica| it.is_serving && !it.is_non_member && !self.evidence.is_unscraped(it);
        let leaders: Vec<_> = self.replicas.values().copied().filter(serves).collect();
        for (&leader, &rival) in leaders.iter().flat_map(|a| leaders.iter().map(move |b| (a, b))) {
            // Require that `rival` was sampled after it had stopped responding to `leader`. An
            // older sample could show a membership that has since ended.
            let is_missed = leader.followers.get(&rival.id).is_some_and(|it| {
                it.is_silent() && self.time_into(rival, leader, it.silence) > TIME_TO_SHOW
            });
            let lists_all = (1.0..=rival.followers.len() as f64 + 1.0).contains(&rival.voters);
            if is_missed && lists_all && !rival.followers.contains_key(&leader.id) {
                let fault = NodeFault::LeadsAnotherMembership { leader: leader.id.clone() };
                self.faulty.insert(&rival.id, Node::of(self.evidence, rival).finding(fault));
                // Override the choice by highest term: the terms of different memberships cannot be
                // compared.
                self.serving = Some(leader);
            }
        }
    }
}

/// Whether nearly all of a replica's writes fail. Only successful writes are timed by stage, so the
/// stages then cannot show where the time goes.
fn times_out(replica: &Replica) -> bool {
    replica.writes.error_share > 1.0 - FAILED_SHARE
}

fn busy_share(replica: &Replica) -> f64 {
    replica.appends.share + replica.applies.share + replica.slow_turn_share
}

/// Tells a group that has more work than it can do from one whose storage is slow or stalls.
impl GroupFindings<'_> {
    /// Finds a shortage of capacity that all nodes share, and withdraws the findings about single
    /// nodes that this shortage can produce.
    fn shortage(&mut self, group: usize) -> Option<Finding> {
        self.large_batches(group).or_else(|| self.surge())
    }

    /// Returns a finding if the load has made the group's batches large, and withdraws the findings
    /// about single nodes that this explains. A node that applies a long batch reports a stuck
    /// apply, and looks silent to the others.
    fn large_batches(&mut self, group: usize) -> Option<Finding> {
        let finding = self.evidence.large_batches(group)?;
        self.faulty.retain(|id, it| {
            let is_mimicked = it.strength == Recovered || it.cause == STATE_MACHINE;
            let hangs = |it: &&Replica| {
                it.stalled.contains_key("apply") && self.evidence.has_dropped_out(group, it)
            };
            // Keep the finding of a node that is gone, or that hangs for longer than a batch
            // explains.
            !is_mimicked || it.strength == Gone || self.replicas.get(id).is_some_and(hangs)
        });
        Some(finding)
    }

    /// Finds a flood of requests, and withdraws the findings of slow storage. The time of an
    /// asynchronous append or apply includes the wait for the executor, which such a flood
    /// lengthens.
    fn surge(&mut self) -> Option<Finding> {
        let is_mimicked =
            |it: &Finding| it.strength != Gone && [DISK, STATE_MACHINE].contains(&it.cause);
        let flooded = Vec::from_iter(self.replicas.values().copied().filter(|it| it.surge > 0.0));
        let is_suspect = |it: &&&Replica| {
            !it.has_ready_loop && self.faulty.get(&*it.id).is_some_and(is_mimicked)
        };
        let suspect = flooded.iter().find(is_suspect)?;
        // Require a flood on most nodes. The clients that leave one slow node can flood another.
        if 2 * flooded.len() <= self.replicas.len() {
            return None;
        }
        self.faulty.retain(|_, finding| !is_mimicked(finding));
        let rate = flooded.iter().map(|replica| replica.surge).sum();
        Some(Finding::of_group(suspect, GroupFault::Surge { rate }))
    }

    /// Finds an overload that has cost the group its leader, or keeps its leader from serving.
    /// Elections with another cause leave the storage idle while they make writes fail.
    fn collapse(&self) -> Option<Finding> {
        let replicas = self.replicas.values().copied();
        let has_successes = |it: &Replica| it.writes.median > 0.0 && !times_out(it);
        if !self.faulty.is_empty()
            || replicas.clone().any(|it| has_successes(it) || it.stall().is_some())
        {
            return None;
        }
        // Count a replica's busy time as overload only if its writes were slow, or none succeeded.
        // Clients that retry at once can make nearly all writes fail within seconds of any outage,
        // while the busy time still dates from the healthy period before.
        let is_wasted = |it: &Replica| it.writes.median == 0.0 || it.writes.slow > 0.0;
        let failing = replicas.filter(|it| {
            times_out(it) && is_wasted(it) && it.commits_per_second >= LEAST_COMMIT_RATE
        });
        let busiest = failing.max_by(|a, b| busy_share(a).total_cmp(&busy_share(b)))?;
        if busy_share(busiest) <= SATURATED_SHARE {
            return None;
        }
        let fault = GroupFault::Collapse {
            commit_rate: busiest.commits_per_second,
            busy_share: busy_share(busiest),
            error_share: busiest.writes.error_share,
        };
        Some(Finding::of_group(busiest, fault))
    }

    /// Finds a leader that works as fast as it can, and whose clients wait for their turn.
    fn overload(&self, leader: &Replica) -> Option<Finding> {
        let writes = &leader.writes;
        let is_at_fault = |id: &str| self.faulty.get(id).is_some_and(|it| it.strength >= Slow);
        let stage = dominant(writes.stages.iter());
        // Believe that writes wait for the leader's loop only if that loop reports its ticks
        // (`loop_silence`). Otherwise a wait for the followers also counts as the stage `waiting`.
        let is_waiting = stage == Some("waiting") && leader.loop_silence.is_some();
        let has_standing_queue =
            writes.slow > 0.0 && writes.median > STANDING_QUEUE_SHARE * writes.slow;
        let is_queued = has_standing_queue && (is_waiting || stage == Some("apply"));
        let is_backed_up = is_queued || times_out(leader);
        let is_committing = leader.commits_per_second >= LEAST_COMMIT_RATE;
        // Writes also queue behind a faulty node, or behind one long operation, under any load.
        let has_other_cause = is_at_fault(&leader.id)
            || leader.stall().is_some()
            || leader.followers.keys().any(|id| is_at_fault(id) && waits_for(leader, id, 0.0));
        if !is_backed_up || !is_committing || has_other_cause {
            return None;
        }
        let storage = busy_share(leader);
        let cpu = self.evidence.process_of(leader).map_or(0.0, |process| process.cpu);
        let has_fast_commits =
            leader.median_commit > 0.0 && leader.median_commit < self.evidence.limits.request;
        // The time spent in the stage `waiting` per second is the mean number of queued writes.
        let queued = writes.stages.get("waiting").copied().unwrap_or_default();
        let saturation = if storage > SATURATED_SHARE {
            Saturation::Storage { busy_share: storage }
        } else if is_queued && has_fast_commits && queued > 1.0 {
            Saturation::Queue { writes: queued }
        } else if cpu > SATURATED_CPUS && has_fast_commits {
            Saturation::Cpus(cpu)
        } else {
            return None;
        };
        let harm = if writes.error_share > FAILED_SHARE {
            Harm::Fail { share: writes.error_share }
        } else {
            Harm::Late(writes.slow)
        };
        let commit_rate = leader.commits_per_second;
        Some(Finding::of_group(leader, GroupFault::Overload { commit_rate, saturation, harm }))
    }
}

/// Finds the causes that make a good link look bad. What a leader measures on a link includes the
/// time that both ends wait for their own CPU, storage or loop, so those are checked before the
/// network. No follower is blamed on the word of an impaired leader.
impl<'a> GroupFindings<'a> {
    fn has_current_fault(&self, replica: &Replica) -> bool {
        self.faulty.get(&*replica.id).is_some_and(|found| found.strength != Strength::Recovered)
    }

    /// Whether a fault of its own may be why `leader` hears from no follower.
    fn may_miss_responses(&self, leader: &Replica) -> bool {
        self.has_current_fault(leader)
            && !leader.followers.is_empty()
            && leader.followers.values().all(|follower| follower.is_silent())
    }

    /// Whether a stall of `leader` that has just ended can account for its trouble with the
    /// follower `id`.
    fn had_own_stall(&self, leader: &Replica, id: &str) -> bool {
        let longest = leader.appends.longest.max(leader.applies.longest);
        let is_steadily_slow =
            leader.followers[id].steady_round_trip > self.evidence.limits.round_trip;
        (leader.was_stalled || longest > TIME_TO_SHOW) && !is_steadily_slow
    }

    /// Blames the slow or failing links of `leader` on the ends that wait for a CPU, even if their
    /// waits do not stand out from those of their peers. Returns whether the leader is such an end.
    fn blame_starved_ends(&mut self, leader: &'a Replica) -> bool {
        for (id, follower) in &leader.followers {
            let Some(problem) = self.link_problem(leader, id) else { continue };
            // Do not blame a silent link on waits for a CPU: waits that long would show as pauses.
            if self.faulty.contains_key(id.as_str()) || matches!(problem, LinkProblem::Silent(_)) {
                continue;
            }
            // Skip a follower that is not yet seen to run well. The real cause may be a slow disk,
            // which its series have yet to show.
            if let Some(replica) = self.peer(id)
                && !self.is_seen_running(replica, leader, follower)
            {
                continue;
            }
            // Waits for a CPU are harmless on a node that has a good link in spite of them. So
            // blame the leader's waits only if it has no good link. Blame a follower's only if no
            // follower with a good link waits too.
            let well_reached = self.well_reached(leader, problem);
            if well_reached.is_empty() {
                if let Some(finding) = self.starvation_of_all(leader) {
                    self.unattributed = Some(finding);
                    return true;
                }
                if self.blame_if_starved(&leader.id) {
                    return true;
                }
            }
            if well_reached.iter().all(|other| self.starvation_of(other).is_none()) {
                self.blame_if_starved(id);
            }
        }
        false
    }

    /// Returns the followers whose links are far from having `problem`.
    fn well_reached(&self, leader: &'a Replica, problem: LinkProblem) -> Vec<&'a str> {
        let mut ids = Vec::new();
        for (id, follower) in &leader.followers {
            let is_close = matches!(problem, LinkProblem::Slow(time) if PEER_RATIO * follower.round_trip > time);
            if !is_close && self.link_problem(leader, id).is_none() {
                ids.push(id.as_str());
            }
        }
        ids
    }

    fn blame_if_starved(&mut self, id: &'a str) -> bool {
        let Some((how, replica)) = self.starvation_of(id).zip(self.peer(id)) else { return false };
        let node = Node::of(self.evidence, replica);
        self.faulty.insert(id, node.finding(NodeFault::Starved(how)));
        true
    }

    fn starvation_of(&self, id: &str) -> Option<Starvation> {
        starvation(self.evidence.process_of(self.peer(id)?)?)
    }

    /// Returns the finding about nodes that all wait for their CPUs, so that none stands out.
    pub fn starvation_of_all(&self, leader: &Replica) -> Option<Finding> {
        if self
            .replicas
            .keys()
            .chain(self.peer_remainders.keys())
            .any(|id| self.starvation_of(id).is_none())
        {
            return None;
        }
        let on_leader = self.starvation_of(&leader.id)?;
        Some(Finding::of_group(leader, GroupFault::Starved { on_leader }))
    }

    /// Returns a finding without a cause if every node has had an append that took seconds. The
    /// disks are not blamed, because a stopped loop or a blocked executor leaves the same trace.
    pub fn stalls_of_all(&self, leader: &Replica) -> Option<Finding> {
        let mut longest = 0.0;
        for replica in self.replicas.values() {
            if replica.appends.longest <= TIME_TO_SHOW {
                return None;
            }
            longest = replica.appends.longest.max(longest);
        }
        Some(Finding::unexplained(leader, Unexplained::AppendsStall { longest }))
    }
}

/// Weighs what a leader reports about its followers. The network is blamed only between nodes that
/// are seen to run.
impl<'a> GroupFindings<'a> {
    /// Whether `replica` or its process started shortly before `leader` was sampled, or after that.
    /// The leader's series may then still describe the time when `replica` was down.
    fn has_just_started(&self, replica: &Replica, leader: &Replica) -> bool {
        let uptime = self.evidence.process_of(replica).and_then(|process| process.uptime);
        // The leader's errors are those since its previous sample, one interval earlier.
        let shortly = LONG_ABSENCE + self.evidence.interval.seconds;
        replica.has_started_late
            || uptime.is_some_and(|uptime| {
                uptime > -SILENCE && self.time_into(leader, replica, uptime) < shortly
            })
    }

    /// Whether `replica` is seen to have run well during the problem that `leader` has with it.
    fn is_seen_running(&self, replica: &Replica, leader: &Replica, follower: &Follower) -> bool {
        let was_unscraped =
            self.evidence.process_of(replica).is_some_and(|process| process.was_unscraped);
        if replica.was_stuck(leader) || was_unscraped || self.has_just_started(replica, leader) {
            return false;
        }
        if replica.counts.as_ref().is_some_and(|counts| counts.may_hide_fault(follower)) {
            return false;
        }
        if !follower.is_silent() {
            // The follower responds, so it runs. But its disk or its process may delay the
            // responses, so its sample must be recent enough to show that.
            let is_newer = self.time_into(replica, leader, 0.0) >= 0.0;
            let is_slow = follower.round_trip > self.evidence.limits.round_trip;
            // Accept a sample that is older than the leader's only if it cannot predate the
            // problem: the round trips were slow already, or the follower has just responded.
            let may_be_older =
                if is_slow { follower.was_slow } else { follower.silence < JUST_HEARD };
            return (is_newer || may_be_older) && !replica.has_unseen_work;
        }
        let time = self.time_into(replica, leader, follower.silence);
        match replica.loop_silence {
            Some(silence) => silence <= SILENCE && time - silence > TIME_TO_SHOW,
            // This "replica" stands for all groups that share their series on a node. Wait longer,
            // because the node counts a group's loop as stalled only after a delay.
            None if replica.counts.is_some() => {
                time > SILENCE + TIME_TO_SHOW && !self.evidence.is_heard_by(leader, &replica.id)
            }
            None => {
                // The replica does not report its loop's silence, so look for an activity that
                // proves it runs.
                let has_timed_out = replica.quorum_absent > 0.0 && replica.followers.is_empty();
                let keeps_receiving = replica.hears_leader && time > LONG_ABSENCE;
                time > TIME_TO_SHOW && (has_timed_out || keeps_receiving)
            }
        }
    }

    /// Returns the mean `round_trip` of `leader`'s other links, if its link to the follower `id` is
    /// steadily much slower and delays its commits.
    fn round_trip_of_faster_links(
        &self,
        leader: &Replica,
        id: &str,
        round_trip: fn(&Follower) -> f64,
    ) -> Option<f64> {
        let follower = leader.followers.get(id)?;
        let others =
            leader.followers.iter().filter(|(other, it)| *other != id && it.round_trip > 0.0);
        let usual = mean(others.map(|(_, other)| round_trip(other)))?;
        // Allow for the follower's own work: a response may wait for its log and its state machine.
        let work = self.peer(id).map_or(0.0, |it| it.appends.median + it.applies.median);
        let noticeable = self.evidence.limits.noticeable;
        let least = noticeable.max(PEER_RATIO * usual).max(WORK_PER_ROUND_TRIP * work);
        let is_slower = follower.steady_round_trip > least;
        (is_slower && waits_for(leader, id, follower.round_trip)).then_some(usual)
    }

    /// Returns what is wrong with the link from `leader` to the follower `id`.
    fn link_problem(&self, leader: &Replica, id: &str) -> Option<LinkProblem> {
        let follower = leader.followers.get(id)?;
        let limits = self.evidence.limits;
        let round_trip = follower.round_trip;
        // Compare over the same time. The others may have been as slow until a moment ago.
        let usual = self
            .round_trip_of_faster_links(leader, id, |it| it.round_trip.max(it.usual_round_trip));
        if follower.is_silent() {
            Some(LinkProblem::Silent(follower.silence))
        } else if round_trip > limits.round_trip {
            Some(LinkProblem::Slow(round_trip))
        } else if let Some(usual) = usual {
            Some(LinkProblem::SlowerThanOthers { own: round_trip, usual })
        } else if follower.error_share > ERROR_SHARE && !leader.has_new_leader {
            Some(LinkProblem::Errors(follower.error_share))
        } else {
            None
        }
    }

    /// Finds the replicas that have had no quorum for `seconds`, although `leader` serves the
    /// group.
    fn find_isolated(&mut self, leader: &Replica, seconds: f64) {
        if self.may_miss_responses(leader) {
            return;
        }
        for (id, replica) in &self.replicas {
            let absence = replica.quorum_absent;
            if absence <= seconds
                || self.time_into(leader, replica, absence) <= TIME_TO_SHOW
                || self.faulty.contains_key(id)
            {
                continue;
            }
            let fault = match leader.followers.get(*id) {
                None => NodeFault::NotInMembership { leader: leader.id.clone() },
                // Skip a replica that responds or is not seen to run. Its sample may be from before
                // the leader was elected.
                Some(follower)
                    if !follower.is_silent()
                        || !self.is_seen_running(replica, leader, follower) =>
                {
                    continue;
                }
                Some(_) if self.cut_link(leader, replica).is_some() => continue,
                Some(_) => NodeFault::CutOff {
                    running: how_it_runs(replica),
                    leader: leader.id.clone(),
                    time: absence,
                },
            };
            self.faulty.insert(id, Node::of(self.evidence, replica).finding(fault));
        }
    }

    /// Finds a single cut link: `replica` and `leader` do not reach each other, but both reach a
    /// third node.
    fn cut_link(&self, leader: &Replica, replica: &Replica) -> Option<Finding> {
        let is_heard = |id: &&String| leader.followers.get(*id).is_some_and(|it| !it.is_silent());
        let reached = replica.reaches.iter().find(is_heard)?.clone();
        if replica.quorum_absent <= TIME_TO_SHOW || replica.reaches.contains(&leader.id) {
            return None;
        }
        let fault = GroupFault::CutLink {
            leader: leader.id.clone(),
            follower: replica.id.clone(),
            reached,
        };
        Some(Finding::of_group(leader, fault))
    }

    fn judge_silent_followers(&mut self, leader: &'a Replica) {
        for (id, _) in leader.followers.iter().filter(|(_, follower)| follower.is_silent()) {
            if !self.faulty.contains_key(id.as_str()) {
                self.judge_follower(leader, id);
            }
        }
    }

    /// Explains the problems that `leader` has with followers that are not known to be faulty.
    fn judge_links(&mut self, leader: &'a Replica) {
        let unexplained =
            leader.followers.keys().filter(|id| !self.faulty.contains_key(id.as_str()));
        let (troubled, unaffected): (Vec<_>, Vec<_>) =
            unexplained.map(String::as_str).partition(|id| self.link_problem(leader, id).is_some());
        // The leader's own link is suspect if it reaches no follower well, or too few for a quorum.
        let is_leader_suspect = if leader.is_serving {
            unaffected.is_empty() && troubled.len() > 1
        } else {
            troubled.len() > unaffected.len() && !self.faulty.values().any(|it| it.cause == NETWORK)
        };
        if is_leader_suspect {
            return self.suspect_leader(leader, &troubled, unaffected.is_empty());
        }
        let (lagging, current): (Vec<_>, Vec<_>) =
            unaffected.into_iter().partition(|id| leader.followers[*id].lag > 0.0);
        if current.is_empty() && lagging.len() > 1 {
            let known = Unexplained::FollowersBehind { leader: leader.id.clone() };
            self.unattributed = Some(Finding::unexplained(leader, known));
        } else {
            lagging.into_iter().for_each(|id| self.judge_follower(leader, id));
        }
        troubled.into_iter().for_each(|id| self.judge_follower(leader, id));
    }

    fn suspect_leader(&mut self, leader: &'a Replica, troubled: &[&str], are_all: bool) {
        let problem_of = |&id: &&str| Some((id.to_owned(), self.link_problem(leader, id)?));
        let problems = LinkProblems(troubled.iter().filter_map(problem_of).collect());
        let followers = Vec::from_iter(troubled.iter().map(|&id| id.to_owned()));
        let is_running = |&id: &&str| {
            let replica = self.peer(id);
            replica
                .is_some_and(|replica| self.is_seen_running(replica, leader, &leader.followers[id]))
        };
        let has_leader = |id: &&str| self.peer(id).is_some_and(|it| it.quorum_absent == 0.0);
        let fault = if !troubled.iter().all(is_running) {
            GroupFault::TroubleReaching { leader: leader.id.clone(), followers }
        } else if troubled.iter().all(|id| self.had_own_stall(leader, id)) {
            GroupFault::TroubleAfterStall { leader: leader.id.clone(), followers }
        } else if are_all && leader.is_serving && leader.has_only_slow_links {
            GroupFault::AlwaysSlowLinks(problems)
        } else if are_all && troubled.len() > 1 && troubled.iter().all(has_leader) {
            // The followers still have a leader, so blame the leader's links. If the whole network
            // failed, they would be without one.
            let fault = NodeFault::BadLinksToFollowers(problems);
            self.faulty.insert(&leader.id, Node::of(self.evidence, leader).finding(fault));
            return;
        } else {
            GroupFault::FailingNetwork { leader: leader.id.clone(), followers }
        };
        self.unattributed = Some(Finding::of_group(leader, fault));
    }

    /// Returns whether the link to the follower `id` shows that `leader`'s own end works, and so
    /// is not the cause of the `problem` with `suspect`.
    ///
    /// That takes a good link that is clearly better. One that has only just become good is not
    /// enough, because the links recover one by one after a fault of that end. Nor is one that has
    /// yet to follow the others.
    fn clears_leader(
        &self,
        leader: &Replica,
        id: &str,
        suspect: &Follower,
        problem: LinkProblem,
    ) -> bool {
        let other = &leader.followers[id];
        let is_nearly_as_bad = match problem {
            LinkProblem::Slow(time) => {
                CLEARLY_WORSE * other.round_trip.max(other.usual_round_trip) > time
            }
            LinkProblem::Errors(_) => {
                CLEARLY_WORSE * other.usual_error_share > suspect.usual_error_share
            }
            LinkProblem::Silent(_) | LinkProblem::SlowerThanOthers { .. } => false,
        };
        // The median of a slow sample and a fast one is only half of the slow one.
        let usual = 2.0 * other.usual_round_trip;
        let has_just_recovered = other.was_slow && usual > self.evidence.limits.round_trip;
        let is_still_slow =
            self.round_trip_of_faster_links(leader, id, |it| it.round_trip).is_some();
        let is_good = self.link_problem(leader, id).is_none();
        is_good && !is_nearly_as_bad && !has_just_recovered && !is_still_slow
    }

    /// Returns the responding followers whose bad links may be the fault of `leader`'s own end.
    fn doubtful_links(&self, leader: &'a Replica) -> Vec<&'a str> {
        let mut ids = Vec::new();
        for (id, follower) in &leader.followers {
            let Some(problem) = self.link_problem(leader, id) else { continue };
            let clears = |other: &String| self.clears_leader(leader, other, follower, problem);
            if !follower.is_silent()
                && self.peer(id).is_some()
                && !self.faulty.contains_key(id.as_str())
                && !leader.followers.keys().any(clears)
            {
                ids.push(id.as_str());
            }
        }
        ids
    }

    /// Adds the finding about a follower that `leader` has a problem with.
    fn judge_follower(&mut self, leader: &'a Replica, id: &'a str) {
        let replica = self.peer(id);
        let follower = &leader.followers[id];
        let running = replica.filter(|replica| self.is_seen_running(replica, leader, follower));
        if let Some(link) = running.and_then(|replica| self.cut_link(leader, replica)) {
            self.unattributed = Some(link);
            return;
        }
        let doubtful = self.doubtful_links(leader);
        if doubtful.contains(&id) {
            return self.suspect_leader(leader, &doubtful, false);
        }
        let loop_silence =
            replica.and_then(|replica| replica.loop_silence).filter(|it| *it > SILENCE);
        // A follower that has just started was down, unless the leader has just started too.
        let was_down = replica.is_some_and(|replica| self.has_just_started(replica, leader))
            && !self.has_just_started(leader, leader);
        let fault = match (self.link_problem(leader, id), loop_silence, running) {
            _ if was_down => NodeFault::WasDown,
            (None, ..) if follower.needs_snapshot => NodeFault::NeedsSnapshot {
                lag: follower.lag,
                failed_transfers: leader.failed_snapshots,
                interval: self.evidence.interval,
            },
            (None, ..) => NodeFault::Behind(follower.lag),
            (Some(problem), None, Some(running)) => NodeFault::BadLink {
                running: how_it_runs(running),
                leader: leader.id.clone(),
                problem,
            },
            // The follower's loop is silent. It may be stuck, or it may have gone idle and then
            // been cut off, so this fault names no cause.
            (Some(problem), Some(silence), _) => {
                NodeFault::SilentLoop { silence, leader: leader.id.clone(), problem }
            }
            (Some(_), None, None) if replica.is_some_and(|replica| replica.was_stuck(leader)) => {
                NodeFault::HadSilentLoop
            }
            (Some(problem), None, None) => NodeFault::NotKeepingUp {
                leader: leader.id.clone(),
                problem,
                is_visible: replica.is_some(),
            },
        };
        let instance = replica.map_or("", |replica| &replica.instance);
        self.faulty
            .insert(id, Node::new(self.evidence, &leader.cluster, id, instance).finding(fault));
    }
}

/// Returns the timing of a running replica's log appends, which a diagnosis cites to rule out its
/// disk. The timing is known to include the flush only in a raft-rs `Ready` loop, which always
/// reports when its entries are durable.
fn how_it_runs(replica: &Replica) -> Running {
    if replica.has_unseen_work || replica.appends.median == 0.0 {
        return Running::Untimed;
    }
    Running::Appends { median: replica.appends.median, includes_flush: replica.has_ready_loop }
}
