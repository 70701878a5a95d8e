//! Weighs what the nodes of one group report about each other.
//!
//! What a [node](super::node) shows about itself comes first, then elections and overload, which make
//! healthy nodes look slow or silent. What a leader reports about its followers counts only if the
//! leader is not itself at fault. The network is blamed only between nodes that are seen to run.

use super::cause::{ELECTIONS, NETWORK, RESTARTS, UNKNOWN};
use super::evidence::{Evidence, Follower, LONG_ABSENCE, Replica, SILENCE, TIME_TO_SHOW, mean};
use super::finding::Strength::{Recovered, Slow, Stuck, Undecided, Unreachable};
use super::finding::{Finding, Node, Verdict, duration, percent};
use super::node::{is_back, of_process, of_replica, waits_for};
use std::collections::BTreeMap;
use tachometer_support::thresholds::{ERROR_SHARE, LEADER_CHANGES, PEER_RATIO};

/// The findings about one group.
pub(crate) struct GroupFindings<'a> {
    pub evidence: &'a Evidence,
    pub replicas: BTreeMap<&'a str, &'a Replica>,
    /// The leader that serves the group.
    pub serving: Option<&'a Replica>,
    /// The findings by the ID of the faulty node.
    pub faulty: BTreeMap<&'a str, Finding>,
    /// A problem that cannot be attributed to one node.
    pub unattributed: Option<Finding>,
    /// Whether that problem is the amount of work, which makes every stage of a request look slow.
    pub is_saturated: bool,
}

impl<'a> GroupFindings<'a> {
    pub fn new(evidence: &'a Evidence, group: usize) -> Self {
        let members = evidence.members(group);
        let replicas: BTreeMap<_, _> =
            members.clone().map(|replica| (&*replica.id, replica)).collect();
        let mut faulty: BTreeMap<&str, Finding> = (members.clone())
            .filter_map(|replica| Some((&*replica.id, of_replica(evidence, replica)?)))
            .collect();

        // A process that cannot be scraped, or has only just started, has no series of this group. Only
        // its IDs link it to the group.
        let processes = evidence.processes.values();
        let mut lost: Vec<_> =
            processes.filter(|it| it.is_absent() || it.keeps_restarting()).collect();
        // A retired target may have had the same ID. The last one is kept.
        lost.sort_by_key(|process| (process.failure.is_some(), process.recency));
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
            serving,
            faulty,
            unattributed: None,
            is_saturated: false,
        };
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
            let is_at_fault =
                findings.faulty.get(&*leader.id).is_some_and(|it| it.strength != Recovered);
            if !is_at_fault && !is_disturbed {
                findings.weigh_accusations(leader);
            } else if leader.is_serving {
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

    /// Finds elections that follow each other although no node is at fault.
    fn elections(&self) -> Option<Finding> {
        if self.faulty.values().any(|finding| finding.strength >= Slow) {
            return None;
        }
        let voters: Vec<_> =
            self.replicas.values().filter(|replica| !replica.is_outsider).collect();
        // One node that is cut off holds elections on its own.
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
        let minute = self.evidence.pace.minutes(1);
        // Each restart may have cost an election.
        let limit = LEADER_CHANGES + self.faulty.len() as f64;
        // A process that restarts has a finding of its own.
        let has_kept_process =
            |it: &Replica| self.evidence.process_of(it).is_none_or(|it| it.restarts == 0.0);
        let stops: f64 = voters.iter().filter(|it| has_kept_process(it)).map(|it| it.stops).sum();
        if changes > limit && 2.0 * stops >= changes {
            let text = format!(
                "The group keeps losing its leader: its Raft nodes have stopped {stops} times in the last {minute}, while their processes ran on."
            );
            return Some(Finding::without_node(voters[0], RESTARTS, text));
        }
        let problem = if changes > limit {
            format!("its leader has changed {changes} times in the last {minute}")
        } else if failures > limit
            && self.serving.is_none()
            && voters.len() as f64 >= voters[0].voters
        {
            format!(
                "its nodes reach each other, but have begun {failures} elections each in the last {minute} without a winner"
            )
        } else {
            return None;
        };
        // A fault that comes and goes between the samples leaves only these losses.
        let (cause, rest) = match voters.iter().map(|it| it.lost_appends).fold(0.0, f64::max) {
            0.0 => (ELECTIONS, "no node shows a fault".to_owned()),
            lost => (
                UNKNOWN,
                format!(
                    "the evidence does not show why {} of the appends to a follower have failed",
                    percent(lost)
                ),
            ),
        };
        let text = format!("The group keeps holding elections: {problem}, and {rest}.");
        Some(Finding::without_node(voters[0], cause, text))
    }

    /// Returns for how long a problem had lasted when the series of `replica` were taken, if it had
    /// lasted for `seconds` when those of `observer` were taken.
    pub fn time_into(&self, replica: &Replica, observer: &Replica, seconds: f64) -> f64 {
        seconds + self.evidence.age(observer) - self.evidence.age(replica)
    }

    /// Whether `replica` or its process started at about the time of the series of `leader`, or later.
    fn has_just_started(&self, replica: &Replica, leader: &Replica) -> bool {
        let uptime = self.evidence.process_of(replica).and_then(|process| process.uptime);
        replica.has_started_late
            || uptime.is_some_and(|uptime| {
                uptime > -SILENCE && self.time_into(leader, replica, uptime) < LONG_ABSENCE
            })
    }

    /// Whether `replica` is seen to have run well during the problem that `leader` has with it.
    fn is_seen_running(&self, replica: &Replica, leader: &Replica, follower: &Follower) -> bool {
        let was_lost = self.evidence.process_of(replica).is_some_and(|process| process.was_lost);
        if replica.was_stuck(leader) || was_lost || self.has_just_started(replica, leader) {
            return false;
        }
        if !follower.is_silent() {
            // It responds, so it runs. Its disk or its process may be what delays the responses.
            let is_newer = self.time_into(replica, leader, 0.0) >= 0.0;
            let is_slow = follower.round_trip > self.evidence.limits.round_trip;
            let is_shown =
                is_newer || if is_slow { follower.was_slow } else { follower.silence < 1.0 };
            return is_shown && !replica.has_unseen_work;
        }
        let time = self.time_into(replica, leader, follower.silence);
        match replica.loop_silence {
            Some(silence) => silence <= SILENCE && time - silence > TIME_TO_SHOW,
            None => {
                let has_timed_out = replica.quorum_absent > 0.0 && replica.followers.is_empty();
                time > TIME_TO_SHOW
                    && (has_timed_out || replica.hears_leader && time > LONG_ABSENCE)
            }
        }
    }

    /// Describes what is wrong with the link from `leader` to the follower `id`.
    fn link_problem(&self, leader: &Replica, id: &str) -> Option<String> {
        let (follower, limits) = (leader.followers.get(id)?, self.evidence.limits);
        let (round_trip, time) = (follower.round_trip, duration(follower.round_trip));
        let others =
            leader.followers.iter().filter(|(other, it)| *other != id && it.round_trip > 0.0);
        // A response may wait for the follower's log and its state machine.
        let work = self.replicas.get(id).map_or(0.0, |it| it.appends.median + it.applies.median);
        let usual = mean(others.map(|(_, other)| other.round_trip)).filter(|usual| {
            let least = limits.noticeable.max(PEER_RATIO * usual).max(2.0 * work);
            follower.steady_round_trip > least && waits_for(leader, id, round_trip)
        });
        if follower.is_silent() {
            Some(format!("no response for {}", duration(follower.silence)))
        } else if round_trip > limits.round_trip {
            Some(format!("round trips of at least {time}"))
        } else if let Some(usual) = usual {
            Some(format!(
                "round trips of at least {time}, against {} to the others",
                duration(usual)
            ))
        } else if follower.error_share > ERROR_SHARE && !leader.has_new_leader {
            Some(format!("errors for {} of its requests", percent(follower.error_share)))
        } else {
            None
        }
    }

    /// Finds the replicas that have had no quorum for `seconds`, although `leader` serves the group.
    fn find_isolated(&mut self, leader: &Replica, seconds: f64) {
        for (id, replica) in &self.replicas {
            let absence = replica.quorum_absent;
            if absence <= seconds
                || self.time_into(leader, replica, absence) <= TIME_TO_SHOW
                || self.faulty.contains_key(id)
            {
                continue;
            }
            let (time, name) = (duration(absence), &leader.id);
            let verdict = match leader.followers.get(*id) {
                None => {
                    let predicate = format!(
                        "acts as a voter, but is not in the membership of the leader, node {name}"
                    );
                    (UNKNOWN, Undecided, predicate)
                }
                // Its sample may be from before the leader was elected.
                Some(follower)
                    if !follower.is_silent()
                        || !self.is_seen_running(replica, leader, follower) =>
                {
                    continue;
                }
                Some(_) if self.cut_link(leader, replica).is_some() => continue,
                Some(_) => {
                    let predicate = format!(
                        "has a network problem: {}, but it has been cut off from its leader, node {name}, for {time}",
                        how_it_runs(replica)
                    );
                    (NETWORK, Unreachable, predicate)
                }
            };
            self.faulty.insert(id, Node::of(self.evidence, replica).finding(verdict));
        }
    }

    /// Returns the finding about a silent follower that reaches another node, as its leader does.
    fn cut_link(&self, leader: &Replica, replica: &Replica) -> Option<Finding> {
        let is_heard = |id: &&String| leader.followers.get(*id).is_some_and(|it| !it.is_silent());
        let other = replica.reaches.iter().find(is_heard)?;
        let text = format!(
            "The link between nodes {} and {} is failing: both are running, and both reach node {other}.",
            leader.id, replica.id
        );
        (replica.quorum_absent > TIME_TO_SHOW && !replica.reaches.contains(&leader.id))
            .then(|| Finding::without_node(leader, NETWORK, text))
    }

    fn accuse_silent(&mut self, leader: &'a Replica) {
        for (id, _) in leader.followers.iter().filter(|(_, follower)| follower.is_silent()) {
            if !self.faulty.contains_key(id.as_str()) {
                self.accuse(leader, id);
            }
        }
    }

    /// Explains the problems that `leader` has with followers that are not known to be faulty.
    fn weigh_accusations(&mut self, leader: &'a Replica) {
        let unexplained =
            leader.followers.keys().filter(|id| !self.faulty.contains_key(id.as_str()));
        let (accused, unaffected): (Vec<_>, Vec<_>) =
            unexplained.map(String::as_str).partition(|id| self.link_problem(leader, id).is_some());
        // The leader's own link is suspect if it reaches no follower well, or too few for a quorum.
        let is_leader_suspect = if leader.is_serving {
            unaffected.is_empty() && accused.len() > 1
        } else {
            accused.len() > unaffected.len() && !self.faulty.values().any(|it| it.cause == NETWORK)
        };
        if is_leader_suspect {
            return self.suspect_leader(leader, &accused, unaffected.is_empty());
        }
        let (lagging, current): (Vec<_>, Vec<_>) =
            unaffected.into_iter().partition(|id| leader.followers[*id].lag > 0.0);
        if current.is_empty() && lagging.len() > 1 {
            let text = format!(
                "The followers of node {} are behind, and the evidence does not show why.",
                leader.id
            );
            self.unattributed = Some(Finding::without_node(leader, UNKNOWN, text));
        } else {
            lagging.into_iter().for_each(|id| self.accuse(leader, id));
        }
        accused.into_iter().for_each(|id| self.accuse(leader, id));
    }

    fn suspect_leader(&mut self, leader: &'a Replica, accused: &[&str], are_all: bool) {
        let problem = self.link_problem(leader, accused[0]).unwrap_or_default();
        let (name, ids) = (&leader.id, accused.join(", "));
        let nodes = if accused.len() == 1 { "node" } else { "nodes" };
        let running = |id: &&str| {
            let replica = self.replicas.get(*id).copied();
            replica.filter(|replica| self.is_seen_running(replica, leader, &leader.followers[*id]))
        };
        let (cause, text) = match accused.iter().map(running).collect::<Option<Vec<_>>>() {
            None => (
                UNKNOWN,
                format!(
                    "Node {name} has trouble reaching {nodes} {ids}, and the evidence does not show which side is at fault."
                ),
            ),
            Some(_) if are_all && leader.is_serving && leader.has_only_slow_links => (
                NETWORK,
                format!(
                    "The links between the nodes have always been slow: the leader sees {problem}; if that is normal, raise the expected latency."
                ),
            ),
            // Followers that could not reach each other either would be without a leader.
            Some(followers)
                if are_all
                    && followers.len() > 1
                    && followers.iter().all(|it| it.quorum_absent == 0.0) =>
            {
                let predicate = format!(
                    "has a network problem: its followers ({ids}) are healthy, but from all of them it sees {problem}"
                );
                let finding =
                    Node::of(self.evidence, leader).finding((NETWORK, Unreachable, predicate));
                self.faulty.insert(name, finding);
                return;
            }
            Some(_) => (
                NETWORK,
                format!(
                    "The network between node {name} and {nodes} {ids} is failing, and the evidence does not show on which side."
                ),
            ),
        };
        self.unattributed = Some(Finding::without_node(leader, cause, text));
    }

    /// Adds the finding about a follower that `leader` has a problem with.
    fn accuse(&mut self, leader: &'a Replica, id: &'a str) {
        let (replica, follower) = (self.replicas.get(id).copied(), &leader.followers[id]);
        let running = replica.filter(|replica| self.is_seen_running(replica, leader, follower));
        if let Some(link) = running.and_then(|replica| self.cut_link(leader, replica)) {
            self.unattributed = Some(link);
            return;
        }
        // Only a good link to another node shows that the leader's end works.
        let has_problem = |id: &String| self.link_problem(leader, id).is_some();
        if replica.is_some() && !follower.is_silent() && leader.followers.keys().all(has_problem) {
            return self.suspect_leader(leader, &[id], false);
        }
        let loop_silence =
            replica.and_then(|replica| replica.loop_silence).filter(|it| *it > SILENCE);
        let verdict = match (self.link_problem(leader, id), loop_silence, running) {
            _ if replica.is_some_and(|replica| self.has_just_started(replica, leader)) => is_back(),
            (None, ..) => lags(leader, follower, &self.evidence.pace.minutes(1)),
            (Some(problem), None, Some(running)) => {
                let predicate = format!(
                    "has a network problem: {}, but its leader, node {}, sees {problem}",
                    how_it_runs(running),
                    leader.id
                );
                (NETWORK, if follower.is_silent() { Unreachable } else { Slow }, predicate)
            }
            // A node that has gone idle and is then cut off looks the same.
            (Some(problem), Some(silence), _) => {
                let predicate = format!(
                    "has a silent loop: it has not run for {}, while its leader, node {}, sees {problem}; it is stuck, unless it is idle and cut off",
                    duration(silence),
                    leader.id
                );
                (UNKNOWN, Stuck, predicate)
            }
            (Some(_), None, None) if replica.is_some_and(|replica| replica.was_stuck(leader)) => {
                let predicate =
                    "had a loop that did not run until a few seconds ago, and runs again";
                (UNKNOWN, Recovered, predicate.to_owned())
            }
            (Some(problem), None, None) => {
                let missing = if replica.is_some() {
                    "its own metrics do not show why"
                } else {
                    "without its own metrics the cause is unknown"
                };
                let predicate = format!(
                    "is not keeping up: its leader, node {}, sees {problem}, and {missing}",
                    leader.id
                );
                (UNKNOWN, Undecided, predicate)
            }
        };
        let instance = replica.map_or("", |replica| &replica.instance);
        self.faulty
            .insert(id, Node::new(self.evidence, &leader.cluster, id, instance).finding(verdict));
    }
}

/// Says only what was timed. Only a `Ready` loop always reports when its entries are durable.
fn how_it_runs(replica: &Replica) -> String {
    if replica.has_unseen_work || replica.appends.median == 0.0 {
        return "it is running".to_owned();
    }
    let caveat = if replica.has_ready_loop { "" } else { " (without any untimed flush)" };
    format!("it is running and its appends take {}{caveat}", duration(replica.appends.median))
}

/// Returns the verdict on a follower that responds, but is behind.
fn lags(leader: &Replica, follower: &Follower, minute: &str) -> Verdict {
    let reason = match (follower.needs_snapshot, leader.failed_snapshots) {
        (false, _) => "the evidence does not show why".to_owned(),
        (true, 0.0) => "needs a snapshot to catch up".to_owned(),
        (true, failed) => {
            format!("needs a snapshot, but {failed} transfers have failed in the last {minute}")
        }
    };
    (UNKNOWN, Undecided, format!("is {} behind its leader, and {reason}", duration(follower.lag)))
}
