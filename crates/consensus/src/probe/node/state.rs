//! What a node remembers about its role, its peers, its log and its entries.

use crate::primitives::own_entries::OwnEntries;
use crate::primitives::queue::Queue;
use crate::recording::link::Link;
use crate::recording::member::Member;
use crate::replica::Replica;
use crate::replica::members::Roles;
use crate::time::{Instant, Span};
use crate::timeline::{AppendNumber, LogWriter};
use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use tachometer_engine::Operation;

/// What a node does in its term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Role {
    /// The node leads.
    Leader,
    /// The node follows the leader with this ID.
    Follower(u64),
    /// The node knows no leader.
    Leaderless,
    /// The node knows no leader, and tests whether it could win an election.
    PreCandidate,
    /// The node asks for votes.
    Candidate,
}

/// The node's role and its group's membership, as the loop has last reported them.
pub(super) struct ClusterState {
    pub(super) id: u64,
    /// The term and the role, once they are reported.
    pub(super) role: Option<(u64, Role)>,
    /// `None` until the membership is reported.
    pub(super) roles: Option<Roles<u64>>,
    pub(super) voter_sets: Vec<BTreeSet<u64>>,
    pub(super) accepts_proposals: bool,
    /// After how many ticks without a response a peer is down, if ticks decide that.
    pub(super) peer_timeout: Option<u64>,
    /// Whether the loop has run without the probe's calls, and has not reported a tick yet.
    pub(super) is_bypassed: bool,
    /// Whether the next tick has to call `Node::publish_cluster_state`.
    pub(super) is_stale: bool,
}

impl ClusterState {
    pub fn new(id: u64) -> ClusterState {
        let (role, roles, voter_sets, peer_timeout) = Default::default();
        ClusterState {
            id,
            role,
            roles,
            voter_sets,
            accepts_proposals: true,
            peer_timeout,
            is_bypassed: false,
            is_stale: false,
        }
    }

    pub fn lists(&self, id: u64) -> bool {
        self.roles.as_ref().is_some_and(|roles| roles.contains_key(&id))
    }

    pub fn leader(&self) -> Option<u64> {
        match self.role? {
            (_, Role::Leader) => Some(self.id),
            (_, Role::Follower(leader)) => Some(leader),
            _ => None,
        }
    }
}

pub(super) struct PeerState {
    pub(super) id: u64,
    pub(super) link: Arc<Link>,
    /// The node's tick count at the peer's last response.
    pub(super) answered_tick: u64,
    /// Keeps the series registered.
    pub(super) member: Arc<Member>,
}

impl PeerState {
    pub fn new(replica: &Replica<u64>, id: u64) -> PeerState {
        let member = replica.peer(&id);
        let link = member.as_peer().link.clone();
        link.is_late.store(true, Relaxed);
        PeerState { id, link, answered_tick: 0, member }
    }
}

#[derive(Default)]
#[repr(C)]
pub(super) struct Log {
    /// The index after the last entry that has been passed to the log, or 0 before the log is
    /// known.
    pub(super) appended_end: u64,
    pub(super) appends: Queue<Append>,
    /// The ID, the last index and the operation of each snapshot that is being installed.
    pub(super) installs: VecDeque<(u64, u64, Operation<'static>)>,
    /// The last index that is being applied while the loop appends and applies in one step
    /// (`Blocker::LogOrApply`).
    pub(super) applying_too: u64,
    pub(super) first_index: u64,
    /// The values of `appended_end` and of the clock when the append times were last saved.
    pub(super) kept: (u64, Instant),
}

pub(super) struct Append {
    /// The application's ID of a background append, and otherwise `u64::MAX`.
    pub(super) id: u64,
    pub(super) last_index: u64,
    pub(super) started: Instant,
    pub(super) is_timed: bool,
    pub(super) mark: Option<AppendNumber>,
}

#[derive(Default)]
#[repr(C)]
pub(super) struct Entries {
    /// The commit index plus one, or 0 before it is reported.
    pub(super) committed_end: u64,
    pub(super) applied: u64,
    /// The last index and the start of each apply in progress.
    pub(super) applies: Queue<(u64, Instant)>,
    /// The proposals that are not applied yet.
    pub(super) proposals: VecDeque<Proposal>,
    /// The time of the oldest proposal that has not been appended yet.
    pub(super) unappended_since: Option<Instant>,
    pub(super) log: LogWriter,
    pub(super) own: AssertUnwindSafe<OwnEntries>,
}

pub(super) struct Proposal {
    pub(super) indexes: Range<u64>,
    pub(super) arrived: Instant,
    /// The time of the proposal, and the total time that the log had been busy by then.
    pub(super) at: Instant,
    pub(super) log: Span,
}

impl Entries {
    pub fn abandon_writes(&mut self) {
        self.log.forget_from(0);
        (self.proposals, self.unappended_since) = Default::default();
    }
}
