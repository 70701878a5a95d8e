//! The election state of a node, which follows from the votes that it saves.
//!
//! openraft's metrics channel coalesces changes, so it can miss an election. Saved votes give an
//! exact count, because every vote is saved before it takes effect. A node starts a campaign by
//! saving an uncommitted vote for itself. The node wins if the next saved vote is that same vote,
//! now committed. Any other vote means that the node has lost.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tachometer_engine::Stamp;

/// The value of `Votes::pre_voted_at` while no pre-vote is in progress.
const NO_PRE_VOTE: u64 = u64::MAX;

/// The least time that is allowed for openraft's tick to be late, before a pre-vote that was not
/// repeated counts as ended.
const MIN_TICK_ALLOWANCE: Duration = Duration::from_millis(500);

/// A vote in either version of openraft.
pub(crate) struct Vote<Id> {
    pub term: u64,
    pub candidate: Option<Id>,
    /// Whether a quorum has granted the vote, which makes the candidate the leader.
    pub is_committed: bool,
}

/// The election state of one node. The atomics are read for every log entry, so they come first,
/// next to the other frequently read fields of `ProbeState`.
///
/// All atomic accesses are relaxed: the values only decide what is recorded, and synchronize no
/// other data.
#[repr(C)]
pub(crate) struct Votes {
    is_leader: AtomicBool,
    /// Whether the node has voted for another node, and is not saving a new vote.
    is_following: AtomicBool,
    /// The time of the last pre-vote, as the bits of a [`Stamp`], or [`NO_PRE_VOTE`] if the node
    /// has heard from a leader since.
    pre_voted_at: AtomicU64,
    /// Whether a peer has had a longer log since the pre-votes began.
    is_behind: AtomicBool,
}

impl Default for Votes {
    fn default() -> Self {
        Self {
            is_leader: AtomicBool::new(false),
            is_following: AtomicBool::new(false),
            pre_voted_at: AtomicU64::new(NO_PRE_VOTE),
            is_behind: AtomicBool::new(false),
        }
    }
}

impl Votes {
    /// Returns `true` if this node believes that it is the leader.
    #[inline]
    pub fn is_leader(&self) -> bool {
        self.is_leader.load(Ordering::Relaxed)
    }

    #[inline]
    pub fn is_following(&self) -> bool {
        self.is_following.load(Ordering::Relaxed)
    }

    /// Called before a vote is saved.
    #[inline]
    pub fn on_saving(&self) {
        self.is_following.store(false, Ordering::Relaxed);
    }

    /// Called when a vote is durable.
    pub fn on_saved(&self, is_for_this_node: bool, is_committed: bool) {
        self.end_pre_vote();
        self.is_leader.store(is_committed && is_for_this_node, Ordering::Relaxed);
        self.is_following.store(!is_for_this_node, Ordering::Relaxed);
    }

    /// Called when the node requests a pre-vote, which tests whether it could win an election. The
    /// node then considers its leader lost, although openraft saves no vote and still reports that
    /// leader.
    pub fn on_pre_vote_sent(&self) {
        if self.pre_voted_at.swap(Stamp::now().to_bits(), Ordering::Relaxed) == NO_PRE_VOTE {
            self.is_behind.store(false, Ordering::Relaxed);
        }
    }

    /// Called when the response to a pre-vote shows that the peer has a longer log.
    pub fn on_longer_log_seen(&self) {
        self.is_behind.store(true, Ordering::Relaxed);
    }

    /// Called when the node hears from a leader, votes or stops.
    #[inline]
    pub fn end_pre_vote(&self) {
        if self.pre_voted_at.load(Ordering::Relaxed) != NO_PRE_VOTE {
            self.pre_voted_at.store(NO_PRE_VOTE, Ordering::Relaxed);
        }
    }

    /// Returns `true` if the last pre-vote is so recent that the next one is not due yet. If the
    /// pre-votes stop, the node has a leader again. For an idle node without the wrapper of `Raft`,
    /// nothing else shows that.
    ///
    /// openraft repeats a pre-vote at its first tick after an election timeout, or after three if
    /// the node is behind. It ticks at least every one and a half heartbeats, and 0.10.2 needs no
    /// tick.
    pub fn is_pre_voting(&self, heartbeat: Duration, election_timeout: Duration) -> bool {
        let timeouts = if self.is_behind.load(Ordering::Relaxed) { 3 } else { 1 };
        let two_ticks = heartbeat.saturating_mul(3).max(MIN_TICK_ALLOWANCE);
        let timeout = election_timeout.saturating_mul(timeouts).saturating_add(two_ticks);
        let bits = self.pre_voted_at.load(Ordering::Relaxed);
        bits != NO_PRE_VOTE && Duration::from_nanos(Stamp::from_bits(bits).elapsed_ns()) < timeout
    }

    /// Called when the node stops.
    pub fn on_stopped(&self) {
        self.is_leader.store(false, Ordering::Relaxed);
        self.end_pre_vote();
    }
}
