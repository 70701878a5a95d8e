//! The part of a probe's [`Summary`] that is copied into its row in the node's table of groups.

use super::nodes::{NodeNumber, Nodes};
use super::trouble::{Condition, Conditions};
use crate::recording::member::Membership;
use crate::series::summary::Summary;
use crate::time::Instant;
use std::time::Duration;
use tachometer_catalogue::raft::NodeState;

/// A group counts as troubled once an operation or a commit has waited this long. The value is
/// below the 2 or 3 s at which the alerts begin, and above the 1 s at which the silence of an idle
/// link stops growing.
pub(super) const LONG_WAIT: Duration = Duration::from_millis(1_500);
/// A group counts as troubled once building or installing a Raft snapshot has taken this long. The
/// alerts begin at 30 s.
const LONG_SNAPSHOT: Duration = Duration::from_secs(25);

/// The state of a replica, as its collectors have last found it.
#[derive(Default)]
pub(super) struct ReplicaState {
    pub conditions: Conditions,
    /// Whether the replica's collectors can be skipped until its probe reports more work, because
    /// they would find nothing new.
    pub is_settled: bool,
    /// Whether the replica can be removed from the table of groups. Even after its probe is
    /// dropped, it stays if it has a failure to show, or if it is still a member and so counts as
    /// missing.
    pub is_gone: bool,
    pub node: Option<NodeNumber>,
    pub last_leader: Option<NodeNumber>,
    pub former_leader: Option<NodeNumber>,
    pub is_last_leader: bool,
    pub needs_leader: bool,
    pub is_stopped_member: bool,
    pub membership: Membership,
    pub voters: u32,
    pub leader_changes: u32,
    pub hanging: u32,
    pub committed: Option<u64>,
    pub quorum_lost_at: Option<Instant>,
    pub refusing_since: Option<Instant>,
}

impl ReplicaState {
    pub fn new(summary: &Summary, nodes: &mut Nodes, now: Instant) -> ReplicaState {
        use Condition::*;
        let Summary { service, ages, requests, reads, .. } = summary;
        let is_leader = summary.state == Some(NodeState::Leader);
        let has_failed = summary.failure.is_some();
        let has_work = service.has_work || !ages.snapshot.is_zero();
        let mut conditions = Conditions::default();
        conditions.set(Failed, has_failed);
        // Keep the collectors' verdict of a stalled loop only if work waits. Otherwise they may not
        // run again to withdraw it, so each scan reads the loop's watchdog instead.
        conditions.set(LoopStalled, has_work && service.is_loop_stalled);
        conditions.set(LogStalled, ages.log_write > LONG_WAIT);
        conditions.set(ApplyStalled, ages.apply > LONG_WAIT || ages.snapshot > LONG_SNAPSHOT);
        // A turn includes the loop's appends and applies, so a long one is blamed on the loop only
        // if nothing else explains it.
        if ages.turn > LONG_WAIT && !conditions.has_any(Conditions::TROUBLED) {
            conditions.set(LoopStalled, true);
        }
        conditions.set(CommitsStalled, is_leader && service.waited > LONG_WAIT);
        conditions.set(Leading, is_leader);
        conditions.set(Serving, service.is_serving);
        conditions.set(Idle, summary.is_idle);
        conditions.set(Stopped, !summary.is_running);
        // A replica that is no member but keeps campaigning needs a leader too. That happens to an
        // outgoing voter that misses the end of a joint change. The rules compare the groups that
        // leaders serve for a node with those that the node expects. Its leader counts this group,
        // so the node must too, or the surplus would hide a lost group.
        let stranded_since =
            summary.campaigning_since.filter(|_| summary.is_running && !summary.is_member);
        // A member that has failed still needs service, unlike one that was stopped.
        let takes_part =
            summary.is_member && (summary.is_running || has_failed) || stranded_since.is_some();
        // An idle group looks for a leader only once it has work.
        let is_idle_without_leader = summary.is_idle && !summary.has_leader;
        ReplicaState {
            conditions,
            is_settled: !has_work
                && !service.is_electing
                && !requests.are_waiting
                && !reads.are_waiting,
            is_gone: summary.is_abandoned && !has_failed && !summary.is_member,
            node: summary.node.as_ref().map(|name| nodes.number(name)),
            last_leader: summary.last_leader.as_ref().map(|name| nodes.number(name)),
            former_leader: summary.former_leader.as_ref().map(|name| nodes.number(name)),
            is_last_leader: summary.last_leader == summary.node,
            needs_leader: takes_part && !is_idle_without_leader,
            is_stopped_member: summary.is_member && !summary.is_running,
            membership: Membership::default(),
            voters: summary.voters as u32,
            leader_changes: summary.leader_changes,
            hanging: (requests.overdue + reads.overdue) as u32,
            committed: summary.committed,
            refusing_since: None,
            quorum_lost_at: service
                .quorum_absent
                .map(|absence| now.before(absence))
                .or(stranded_since),
        }
    }
}
