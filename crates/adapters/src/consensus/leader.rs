//! Sets the gauges that only a Raft leader can compute: the lag of each follower, and the number of
//! replicas that are in sync.

use super::append_history::AppendHistory;
use super::member::Peer;
use tachometer_catalogue::raft::RaftMetrics;

/// A follower that is missing more entries than this is not in sync.
const MAX_IN_SYNC_LAG: u64 = 1_000;

/// The state of a leader.
pub(crate) struct Leader<'a> {
    /// The append times of the leader's log entries.
    pub append_history: &'a AppendHistory,
    pub last_index: u64,
    /// The last index of the leader's log at its election.
    pub last_index_at_election: u64,
    /// Whether the election was so recent that followers may not have reported their progress yet.
    pub is_newly_elected: bool,
    pub is_voter: bool,
    /// The highest index that a quorum has replicated.
    pub quorum_acked_index: u64,
}

/// A leader's view of one follower.
pub(crate) struct Follower<'a> {
    pub peer: &'a Peer,
    /// The index of the last entry that the follower has confirmed to this leader.
    pub matched: Option<u64>,
    pub is_voter: bool,
    /// Whether the follower has responded to this leader recently.
    pub is_responsive: bool,
}

impl Leader<'_> {
    /// Sets the gauges of each follower, and those that summarize all followers.
    pub fn publish<'f>(
        &self,
        metrics: &RaftMetrics,
        followers: impl Iterator<Item = Follower<'f>>,
    ) {
        let mut largest_lag = 0;
        let mut in_sync_replicas = u32::from(self.is_voter);
        for Follower { peer, matched, is_voter, is_responsive } in followers {
            // If a follower has confirmed no entry, estimate its progress. Right after the
            // election, or before the follower's first response, assume that it is missing only the
            // entries appended since the election. Otherwise, assume that its log is empty, as on a
            // new member.
            let is_progress_unknown = self.is_newly_elected || !peer.link.timer.has_responded();
            let assumed_index = if is_progress_unknown { self.last_index_at_election } else { 0 };
            let replicated_index = matched.unwrap_or(assumed_index);
            let lag = self.last_index.saturating_sub(replicated_index);
            peer.publish_progress(matched, replicated_index + 1, lag, self.append_history);
            peer.set_voter(is_voter);
            largest_lag = largest_lag.max(lag);
            in_sync_replicas +=
                u32::from(is_voter && is_responsive && matched.is_some() && lag <= MAX_IN_SYNC_LAG);
        }
        metrics.max_follower_lag_entries.set(largest_lag as f64);
        metrics.isr_size.set(in_sync_replicas.into());
        metrics.last_quorum_acked_index.set(self.quorum_acked_index as f64);
    }
}

/// Resets the gauges of [`Leader::publish`] on a node that is not the leader.
pub(crate) fn publish_no_followers<'a>(
    metrics: &RaftMetrics,
    peers: impl Iterator<Item = &'a Peer>,
) {
    for peer in peers {
        peer.publish_no_progress();
    }
    metrics.max_follower_lag_entries.set(0.0);
    metrics.isr_size.set(0.0);
    metrics.last_quorum_acked_index.set(0.0);
}
