//! Derives elections and the current leader from the votes that a node saves.
//!
//! openraft's metrics channel coalesces changes, so it can miss an election. Saved votes give an
//! exact count, because every vote is saved before it takes effect. A node starts a campaign by
//! saving an uncommitted vote for itself. The node wins if the next saved vote is that same vote,
//! now committed. Any other vote means that the node has lost.

use super::NodeId;
use super::state::ProbeState;
use crate::consensus::replica::id_as_gauge_value;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tachometer_engine::Stamp;
use tachometer_support::sync::Mutex;

/// The value of `Elections::pre_voted_at` while no pre-vote is in progress.
const NO_PRE_VOTE: u64 = u64::MAX;

/// The least time that is allowed for a late tick.
const MIN_TICK_ALLOWANCE: Duration = Duration::from_millis(500);

/// A vote in either version of openraft.
#[derive(PartialEq)]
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
pub(crate) struct Elections<Id> {
    is_leader: AtomicBool,
    /// The time of the last pre-vote, as the bits of a [`Stamp`], or [`NO_PRE_VOTE`] if the node
    /// has heard from a leader since.
    pre_voted_at: AtomicU64,
    /// Whether a peer has had a longer log since the pre-votes began.
    is_behind: AtomicBool,
    progress: Mutex<Progress<Id>>,
}

struct Progress<Id> {
    /// The last committed vote, which names the leader.
    leader_vote: Option<Vote<Id>>,
    campaign: Option<Campaign>,
}

/// An election in which this node is a candidate.
struct Campaign {
    term: u64,
    votes: u64,
    started: Stamp,
}

impl<Id> Default for Elections<Id> {
    fn default() -> Self {
        let progress = Mutex::new(Progress { leader_vote: None, campaign: None });
        Self {
            is_leader: AtomicBool::new(false),
            pre_voted_at: AtomicU64::new(NO_PRE_VOTE),
            is_behind: AtomicBool::new(false),
            progress,
        }
    }
}

impl<Id> Elections<Id> {
    /// Returns `true` if this node believes that it is the leader.
    #[inline]
    pub fn is_leader(&self) -> bool {
        self.is_leader.load(Ordering::Relaxed)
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

    /// Returns `true` unless a node that still had no leader would have sent another pre-vote by now.
    /// Nothing else shows that an idle node without the wrapper of `Raft` hears its leader again.
    ///
    /// openraft repeats a pre-vote at its first tick after an election timeout, or after three if the
    /// node is behind. It ticks at least every one and a half heartbeats, and 0.10.2 needs no tick.
    pub fn is_pre_voting(&self, heartbeat: Duration, election_timeout: Duration) -> bool {
        let timeouts = if self.is_behind.load(Ordering::Relaxed) { 3 } else { 1 };
        let two_ticks = heartbeat.saturating_mul(3).max(MIN_TICK_ALLOWANCE);
        let timeout = election_timeout.saturating_mul(timeouts).saturating_add(two_ticks);
        let bits = self.pre_voted_at.load(Ordering::Relaxed);
        bits != NO_PRE_VOTE && Duration::from_nanos(Stamp::from_bits(bits).elapsed_ns()) < timeout
    }

    /// Called when the node stops. The node is no longer the leader, and an unfinished campaign is
    /// discarded without being counted.
    pub fn on_stopped(&self) {
        self.is_leader.store(false, Ordering::Relaxed);
        self.end_pre_vote();
        self.progress.lock().campaign = None;
    }
}

impl<Id: NodeId, K> ProbeState<Id, K> {
    /// Called at startup with the last saved vote, because a former leader can resume leading
    /// without a new vote.
    pub fn on_vote_restored(&self, vote: Vote<Id>) {
        let mut progress = self.elections.progress.lock();
        progress.campaign = None;
        if vote.is_committed {
            self.set_leader(&mut progress, vote);
        }
    }

    /// Called when a vote is durable.
    pub fn on_vote_saved(&self, vote: Vote<Id>) {
        self.elections.end_pre_vote();
        let mut progress = self.elections.progress.lock();
        let is_for_this_node = self.is_for_this_node(&vote);
        let term = vote.term;
        if let Some(campaign) = progress.campaign.take() {
            let is_won = is_for_this_node && vote.is_committed && campaign.term == term;
            self.replica.record_election(campaign.started, is_won);
            if is_won {
                self.direct_writes.on_elected();
            }
        }
        if vote.is_committed {
            if progress.leader_vote.as_ref() != Some(&vote) {
                self.replica.on_leader_changed();
            }
            return self.set_leader(&mut progress, vote);
        }
        self.elections.is_leader.store(false, Ordering::Relaxed);
        if is_for_this_node {
            // A candidate starts with its own vote.
            progress.campaign = Some(Campaign { term, votes: 1, started: Stamp::now() });
            self.replica.metrics.votes_received.set(1.0);
        }
    }

    /// Called when a peer votes for this node in `term`.
    pub fn on_vote_granted(&self, term: u64) {
        let mut progress = self.elections.progress.lock();
        if let Some(campaign) = &mut progress.campaign
            && campaign.term == term
        {
            campaign.votes += 1;
            self.replica.metrics.votes_received.set(campaign.votes as f64);
        }
    }

    fn is_for_this_node(&self, vote: &Vote<Id>) -> bool {
        vote.candidate.as_ref() == Some(&self.node)
    }

    fn set_leader(&self, progress: &mut Progress<Id>, vote: Vote<Id>) {
        self.elections.is_leader.store(self.is_for_this_node(&vote), Ordering::Relaxed);
        if self.is_for_this_node(&vote) {
            self.replica.on_elected();
        }
        if progress.leader_vote.as_ref() != Some(&vote) {
            self.replica.metrics.current_term.set(vote.term as f64);
            if let Some(id) = &vote.candidate {
                self.replica.metrics.current_leader.set(id_as_gauge_value(id));
            }
            progress.leader_vote = Some(vote);
        }
    }
}
