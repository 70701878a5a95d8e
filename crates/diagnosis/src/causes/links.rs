//! Weighs what a leader reports about its followers. The network is blamed only between nodes that
//! are seen to run.

use super::cause::NETWORK;
use super::evidence::{Follower, LONG_ABSENCE, Replica, SILENCE, TIME_TO_SHOW, mean};
use super::fault::{GroupFault, LinkProblem, NodeFault, Running, Unexplained};
use super::finding::{Finding, Node};
use super::group::GroupFindings;
use super::node::waits_for;
use tachometer_catalogue::thresholds::{ERROR_SHARE, PEER_RATIO};

/// A follower that has responded within this many seconds has not begun to hang since its own sample.
const JUST_HEARD: f64 = 1.0;
/// A follower's storage explains a round trip of up to this many typical appends and applies.
const WORK_PER_ROUND_TRIP: f64 = 2.0;

impl<'a> GroupFindings<'a> {
    /// Whether `replica` or its process started at about the time of the series of `leader`, or later.
    fn has_just_started(&self, replica: &Replica, leader: &Replica) -> bool {
        let uptime = self.evidence.process_of(replica).and_then(|process| process.uptime);
        replica.has_started_late
            || uptime.is_some_and(|uptime| {
                uptime > -SILENCE && self.time_into(leader, replica, uptime) < LONG_ABSENCE
            })
    }

    /// Whether `replica` is seen to have run well during the problem that `leader` has with it.
    pub fn is_seen_running(
        &self,
        replica: &Replica,
        leader: &Replica,
        follower: &Follower,
    ) -> bool {
        let was_lost = self.evidence.process_of(replica).is_some_and(|process| process.was_lost);
        if replica.was_stuck(leader) || was_lost || self.has_just_started(replica, leader) {
            return false;
        }
        if replica.counts.as_ref().is_some_and(|counts| counts.may_hide_fault(follower)) {
            return false;
        }
        if !follower.is_silent() {
            // It responds, so it runs. Its disk or its process may be what delays the responses.
            let is_newer = self.time_into(replica, leader, 0.0) >= 0.0;
            let is_slow = follower.round_trip > self.evidence.limits.round_trip;
            let is_shown =
                is_newer || if is_slow { follower.was_slow } else { follower.silence < JUST_HEARD };
            return is_shown && !replica.has_unseen_work;
        }
        let time = self.time_into(replica, leader, follower.silence);
        match replica.loop_silence {
            Some(silence) => silence <= SILENCE && time - silence > TIME_TO_SHOW,
            // Its node counts a stall only once that has lasted.
            None if replica.counts.is_some() => time > SILENCE + TIME_TO_SHOW,
            None => {
                let has_timed_out = replica.quorum_absent > 0.0 && replica.followers.is_empty();
                time > TIME_TO_SHOW
                    && (has_timed_out || replica.hears_leader && time > LONG_ABSENCE)
            }
        }
    }

    /// Returns what is wrong with the link from `leader` to the follower `id`.
    pub fn link_problem(&self, leader: &Replica, id: &str) -> Option<LinkProblem> {
        let follower = leader.followers.get(id)?;
        let limits = self.evidence.limits;
        let round_trip = follower.round_trip;
        let others =
            leader.followers.iter().filter(|(other, it)| *other != id && it.round_trip > 0.0);
        // A response may wait for the follower's log and its state machine.
        let work = self.peer(id).map_or(0.0, |it| it.appends.median + it.applies.median);
        let usual = mean(others.map(|(_, other)| other.round_trip)).filter(|usual| {
            let least = limits.noticeable.max(PEER_RATIO * usual).max(WORK_PER_ROUND_TRIP * work);
            follower.steady_round_trip > least && waits_for(leader, id, round_trip)
        });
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

    /// Finds the replicas that have had no quorum for `seconds`, although `leader` serves the group.
    pub fn find_isolated(&mut self, leader: &Replica, seconds: f64) {
        if self.is_deaf(leader) {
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
                // Its sample may be from before the leader was elected.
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

    /// Returns the finding about a silent follower that reaches another node, as its leader does.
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

    pub fn accuse_silent(&mut self, leader: &'a Replica) {
        for (id, _) in leader.followers.iter().filter(|(_, follower)| follower.is_silent()) {
            if !self.faulty.contains_key(id.as_str()) {
                self.accuse(leader, id);
            }
        }
    }

    /// Explains the problems that `leader` has with followers that are not known to be faulty.
    pub fn weigh_accusations(&mut self, leader: &'a Replica) {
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
            let known = Unexplained::FollowersBehind { leader: leader.id.clone() };
            self.unattributed = Some(Finding::unexplained(leader, known));
        } else {
            lagging.into_iter().for_each(|id| self.accuse(leader, id));
        }
        accused.into_iter().for_each(|id| self.accuse(leader, id));
    }

    fn suspect_leader(&mut self, leader: &'a Replica, accused: &[&str], are_all: bool) {
        let Some(problem) = self.link_problem(leader, accused[0]) else { return };
        let followers = Vec::from_iter(accused.iter().map(|&id| id.to_owned()));
        let is_running = |&id: &&str| {
            let replica = self.peer(id);
            replica
                .is_some_and(|replica| self.is_seen_running(replica, leader, &leader.followers[id]))
        };
        let has_leader = |id: &&str| self.peer(id).is_some_and(|it| it.quorum_absent == 0.0);
        let fault = if !accused.iter().all(is_running) {
            GroupFault::TroubleReaching { leader: leader.id.clone(), followers }
        } else if accused.iter().all(|id| self.was_held_up(leader, id)) {
            GroupFault::TroubleAfterStall { leader: leader.id.clone(), followers }
        } else if are_all && leader.is_serving && leader.has_only_slow_links {
            GroupFault::AlwaysSlowLinks(problem)
        } else if are_all && accused.len() > 1 && accused.iter().all(has_leader) {
            // Followers that could not reach each other either would be without a leader.
            let fault = NodeFault::BadLinksToFollowers { followers, problem };
            self.faulty.insert(&leader.id, Node::of(self.evidence, leader).finding(fault));
            return;
        } else {
            GroupFault::FailingNetwork { leader: leader.id.clone(), followers }
        };
        self.unattributed = Some(Finding::of_group(leader, fault));
    }

    /// Adds the finding about a follower that `leader` has a problem with.
    fn accuse(&mut self, leader: &'a Replica, id: &'a str) {
        let replica = self.peer(id);
        let follower = &leader.followers[id];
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
        // In a group that starts as a whole, no follower has been missing.
        let was_down = replica.is_some_and(|replica| self.has_just_started(replica, leader))
            && !self.has_just_started(leader, leader);
        let fault = match (self.link_problem(leader, id), loop_silence, running) {
            _ if was_down => NodeFault::WasDown,
            (None, ..) if follower.needs_snapshot => NodeFault::NeedsSnapshot {
                lag: follower.lag,
                failed_transfers: leader.failed_snapshots,
                pace: self.evidence.pace,
            },
            (None, ..) => NodeFault::Behind(follower.lag),
            (Some(problem), None, Some(running)) => NodeFault::BadLink {
                running: how_it_runs(running),
                leader: leader.id.clone(),
                problem,
            },
            // A node that has gone idle and is then cut off looks the same.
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

/// Only a `Ready` loop always reports when its entries are durable.
fn how_it_runs(replica: &Replica) -> Running {
    if replica.has_unseen_work || replica.appends.median == 0.0 {
        return Running::Untimed;
    }
    Running::Appends { median: replica.appends.median, includes_flush: replica.has_ready_loop }
}
