//! A replica's state as plain data. A group that shares its series has no gauges to hold it.

use super::{NO_LEADER, Series, id_as_gauge_value};
use crate::time::Instant;
use std::sync::Arc;
use std::time::Duration;
use tachometer_catalogue::raft::NodeState;

/// A replica's state when its collectors last ran. Members are known by their names.
#[derive(Clone, Debug, Default)]
pub(crate) struct Summary {
    pub node: Option<Arc<str>>,
    pub is_running: bool,
    pub failure: Option<Failure>,
    /// Whether the probe has been dropped.
    pub is_abandoned: bool,

    pub state: Option<NodeState>,
    pub term: u64,
    /// The last leader that the replica has learned of, and the one before.
    pub last_leader: Option<Arc<str>>,
    pub former_leader: Option<Arc<str>>,
    /// Whether `last_leader` still leads, as far as the replica knows.
    pub has_leader: bool,
    pub leader_changes: u32,
    pub votes_received: u64,
    pub is_member: bool,
    /// Since when the replica has gone on campaigning after a failed election. This is set only for
    /// a replica in `Groups`.
    pub campaigning_since: Option<Instant>,
    pub voters: usize,
    pub former_members: Vec<FormerMember>,
    pub is_idle: bool,
    pub refuses_proposals: bool,

    pub last_index: u64,
    pub committed: Option<u64>,
    pub last_applied: u64,
    pub snapshot_index: u64,

    pub service: Service,
    pub ages: Ages,
    pub requests: Clients,
    pub reads: Clients,
}

/// A node that is no longer a member, but whose replica may not know that. Only replicas in
/// `Groups` track these.
#[derive(Clone, Debug)]
pub(crate) struct FormerMember {
    pub name: Arc<str>,
    /// How often the former member has asked for a vote. With 0, it has only just been removed, and
    /// may well know that.
    pub requests: u32,
    /// The members that the former member does not know, and so does not ask for votes. If one of
    /// them leads, this replica counts the group as served in that leader's place. The list is
    /// empty on all voters but one.
    pub unasked: Vec<Arc<str>>,
    /// When the former member is forgotten. If its replica still existed, it would have asked for a
    /// vote again by then.
    pub expires_at: Instant,
}

/// What made a node stop. The values are those of `raft_failure_cause`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Failure {
    Disk = 1,
    StateMachine = 2,
    Other = 3,
}

/// What the [condition](crate::replica::condition) of a running replica has found.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Service {
    pub is_serving: bool,
    /// For how long the replica has had no quorum.
    pub quorum_absent: Option<Duration>,
    /// Whether `quorum_absent` is `None` only because the election is an ordinary one.
    pub is_electing: bool,
    pub is_loop_stalled: bool,
    /// For how long a commit or a client's write has been outstanding.
    pub waited: Duration,
    pub has_work: bool,
}

/// The age of the oldest operation of each kind, or zero.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Ages {
    pub log_write: Duration,
    pub apply: Duration,
    pub turn: Duration,
    pub snapshot: Duration,
}

/// The clients that wait.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Clients {
    pub are_waiting: bool,
    pub overdue: usize,
}

impl Summary {
    pub fn leader(&self) -> Option<&Arc<str>> {
        self.last_leader.as_ref().filter(|_| self.has_leader)
    }

    pub fn set_leader(&mut self, leader: Option<&str>) {
        self.has_leader = leader.is_some();
        if self.has_leader {
            self.campaigning_since = None;
        }
        if let Some(leader) = leader
            && self.last_leader.as_deref() != Some(leader)
        {
            self.former_leader = self.last_leader.replace(leader.into());
        }
    }

    pub fn publish_failure(&self, series: &Series) {
        series.operations.failed.set(self.failure.is_some().into());
        series.condition.failure_cause.set(self.failure.map_or(0, |failure| failure as u8).into());
    }

    /// Copies the summary into the `series` to which a replica has just moved. It sets the gauges
    /// that no collector sets, and those that none sets once the node has stopped.
    pub fn restore(&self, series: &Series) {
        let raft = &series.raft;
        raft.running.set(self.is_running.into());
        raft.current_term.set(self.term as f64);
        raft.current_leader.set(self.leader().map_or(NO_LEADER, |id| id_as_gauge_value(id)));
        raft.votes_received.set(self.votes_received as f64);
        raft.cluster_size.set(self.voters as f64);
        raft.last_log_index.set(self.last_index as f64);
        raft.commit_index.set(self.committed.map_or(f64::NAN, |index| index as f64));
        raft.last_applied.set(self.last_applied as f64);
        raft.snapshot_index.set(self.snapshot_index as f64);
        series.condition.member.set(self.is_member.into());
        self.publish_failure(series);
    }
}
