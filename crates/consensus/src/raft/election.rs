//! Decides whether a node without a leader is only in an ordinary election, by its own timeouts.
//!
//! Among thousands of groups, the loss of one node makes some elections take several rounds. An
//! election is ordinary for as long as a majority answers. A node that gets no answer waits for one
//! more round before its election counts as failed, because its peers ignore requests for votes
//! until they have missed the leader too.

use crate::probe::Leaderless;
use raft::{Raft, StateRole, Storage};

/// The longest that one round of an election lasts, in election timeouts. By default, `raft` picks
/// each round's length at random between one and two.
pub(super) const LONGEST_ROUND: u64 = 2;
/// An election has failed after this many rounds, even if a majority keeps answering.
const MAX_ROUNDS: u64 = 4;

/// The state of a node since it last had a leader.
#[derive(Default)]
pub(super) struct Election {
    ticks: u64,
    /// The ticks for which it has campaigned since a majority last answered.
    unanswered_ticks: u64,
    /// Whether the election is no longer an ordinary one. This is reset only when the node has a
    /// leader again.
    has_failed: bool,
    /// The state of the election that was last reported to the probe.
    reported: Option<Leaderless>,
}

impl Election {
    /// Returns the election of a leader that has stepped down, because no majority has answered it.
    pub fn failed() -> Election {
        Election { has_failed: true, ..Election::default() }
    }

    /// Called after each tick without a leader. Returns the state of the node, if that has changed.
    #[cold]
    pub fn on_tick<T: Storage>(&mut self, raft: &Raft<T>) -> Option<Leaderless> {
        if !self.has_failed {
            let answered = raft.prs().votes().keys().copied().collect();
            // A follower never counts as unanswered: it has not asked yet, has voted for another
            // node, or was turned down by a majority.
            let is_unanswered =
                raft.state != StateRole::Follower && !raft.prs().has_quorum(&answered);
            self.ticks += 1;
            self.unanswered_ticks = if is_unanswered { self.unanswered_ticks + 1 } else { 0 };
            let round = LONGEST_ROUND * raft.election_timeout() as u64;
            self.has_failed = self.unanswered_ticks > round || self.ticks > MAX_ROUNDS * round;
        }
        let state = if !self.has_failed {
            Leaderless::Electing
        } else if raft.promotable() {
            Leaderless::Campaigning
        } else {
            Leaderless::Waiting
        };
        (self.reported.replace(state) != Some(state)).then_some(state)
    }
}
