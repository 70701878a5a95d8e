//! Sets the gauges of an openraft node from the channel on which the node reports its metrics.
//!
//! The channel is read once before each of tachometer's snapshots. Subscribing to changes would
//! cost more, because the channel changes with every entry.

use super::NodeId;
use super::state::{ProbeState, id_as_gauge_value};
use crate::consensus::NO_LEADER;
use crate::consensus::condition::{Failure, Leading, Standing};
use crate::consensus::leader::{Follower, Leader, publish_no_followers};
use crate::consensus::member::Peer;
use crate::consensus::members::Roles;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;
use tachometer_catalogue::raft::NodeState;
use tachometer_engine::Stamp;

/// The minimum time without a response after which a leader considers a peer down.
const MIN_PEER_TIMEOUT: Duration = Duration::from_secs(1);
/// The number of heartbeat intervals without a response after which a leader considers a peer down.
const PEER_TIMEOUT_HEARTBEATS: u32 = 5;

/// One reading of a node's metrics channel.
pub(crate) struct Report<Id> {
    /// Set if an error has stopped the node.
    pub failure: Option<Failure>,
    /// `None` if the node has stopped.
    pub status: Option<Status<Id>>,
}

/// The state that a running node reports on its metrics channel. An index is 0 if there is no such
/// entry.
pub(crate) struct Status<Id> {
    pub state: NodeState,
    pub term: u64,
    pub leader: Option<Id>,
    pub last_log_index: u64,
    pub committed: u64,
    /// The index of the last entry that the log has reported as durable, if that is known.
    pub flushed: Option<u64>,
    pub last_applied: u64,
    pub snapshot_index: u64,
    pub purged_index: u64,
    pub roles: Roles<Id>,
    /// The sets of voters. There are two during a joint membership change, and a quorum then needs
    /// a majority of each set.
    pub voter_sets: Vec<BTreeSet<Id>>,
    /// On a leader, the index of the last entry that each member has confirmed.
    pub replication: Option<BTreeMap<Id, Option<u64>>>,
}

impl<Id: NodeId, K> ProbeState<Id, K> {
    /// Returns a function that updates the gauges from `read`. The function returns `false` once
    /// the node has stopped.
    ///
    /// `identity` uniquely identifies the running node. Several probes (instances of the adapter)
    /// can observe one node, and they use `identity` to count each committed entry only once.
    pub fn updater<R: Fn() -> Report<Id>>(
        self: &Arc<Self>,
        heartbeat: Duration,
        election_timeout: Duration,
        identity: usize,
        read: R,
    ) -> impl Fn() -> bool + use<Id, K, R> {
        let peer_timeout = MIN_PEER_TIMEOUT.max(heartbeat.saturating_mul(PEER_TIMEOUT_HEARTBEATS));
        let counted_index = self.shared_counted_index(identity);
        let state = Arc::downgrade(self);
        move || {
            let Some(state) = state.upgrade() else { return false };
            let report = read();
            state.operations.set_failed(report.failure.is_some());
            state.condition.set_failure(report.failure);
            let Some(mut status) = report.status else {
                state.publish_stopped();
                return false;
            };
            // During a pre-vote, openraft still reports the node as a follower with a leader.
            // Export the node as a candidate without a leader.
            if status.state == NodeState::Follower
                && state.elections.is_pre_voting(heartbeat, election_timeout)
            {
                status.state = NodeState::Candidate;
                status.leader = None;
            }
            if !state.is_paused() {
                state.publish(&status, peer_timeout, &counted_index);
            }
            true
        }
    }

    /// Called when the node stops. Stops reading its metrics, and resets the gauges of all members.
    pub(crate) fn on_stopped(&self) {
        self.gauge_updates.stop(|| self.publish_stopped());
    }

    fn publish_stopped(&self) {
        self.elections.on_stopped();
        self.members.publish_stopped(&self.metrics);
        self.condition.on_stopped();
        self.condition.publish(&self.members, Duration::ZERO);
    }

    /// Sets all gauges from `status`, and counts the newly committed entries. `counted_index` is
    /// the index up to which any probe has counted this node's commits.
    fn publish(&self, status: &Status<Id>, peer_timeout: Duration, counted_index: &AtomicU64) {
        let (log_entries, log_bytes) = self.append_history.lock().entries_and_bytes();
        let metrics = &self.metrics;
        metrics.current_term.set(status.term as f64);
        metrics.current_leader.set(status.leader.as_ref().map_or(NO_LEADER, id_as_gauge_value));
        metrics.last_log_index.set(status.last_log_index as f64);
        // Take the highest known lower bound of the commit index. openraft 0.9 reveals that index
        // only when saving it to the log, so after a restart only the applied index may be known.
        let committed = self.commit_index().max(status.committed).max(status.last_applied);
        metrics.commit_index.set(committed as f64);
        self.count_committed(committed, counted_index);
        metrics.last_applied.set(status.last_applied as f64);
        metrics.snapshot_index.set(status.snapshot_index as f64);
        metrics.purged_index.set(status.purged_index as f64);
        metrics.log_entries.set(log_entries as f64);
        if self.has_sizes {
            metrics.log_bytes.set(log_bytes.map_or(f64::NAN, |bytes| bytes as f64));
        }
        let voters = status.roles.values().filter(|is_voter| **is_voter).count();
        metrics.cluster_size.set(voters as f64);
        self.publish_members(status, peer_timeout);
        let quorum_acked_index = self.publish_followers(status, peer_timeout);
        self.members.publish_last_responses();
        self.publish_condition(status, quorum_acked_index, peer_timeout);
    }

    /// `quorum_acked_index` is set if this node is the leader.
    fn publish_condition(
        &self,
        status: &Status<Id>,
        quorum_acked_index: Option<u64>,
        peer_timeout: Duration,
    ) {
        let silence = |id: &Id| match self.members.get_or_register(&self.metrics, id).peer.get() {
            Some(peer) if is_responsive(peer, peer_timeout) => None,
            peer => Some(peer.map(|peer| peer.link.timer.duration()).unwrap_or_default()),
        };
        let last_index = status.last_log_index;
        self.condition.update(&Standing {
            id: &self.node,
            is_listed: status.roles.contains_key(&self.node),
            voter_sets: &status.voter_sets,
            has_leader: status.leader.is_some(),
            leading: quorum_acked_index.map(|quorum_acked_index| Leading {
                silence: &silence,
                last_index,
                quorum_acked_index,
            }),
        });
        let history = self.append_history.lock();
        let unflushed_since = status.flushed.and_then(|index| history.unflushed_since(index));
        drop(history);
        let unflushed_age = Duration::from_nanos(unflushed_since.map_or(0, Stamp::elapsed_ns));
        // The node reports no flush while it is in its log, so only the log's own timer can tell.
        let is_in_log = status.flushed.is_some() && self.timeline.log_writes.read().0 > 0;
        let unflushed_age = if is_in_log { self.flushes.oldest_age() } else { unflushed_age };
        self.condition.set_unflushed_age(unflushed_age);
        self.condition.publish(&self.members, self.operations.longest_delay());
    }

    /// Sets the state of each member. `status` gives the state of this node and names the leader.
    /// The other states come from the membership. On a leader, a peer that does not respond gets
    /// `NodeState::None`.
    fn publish_members(&self, status: &Status<Id>, peer_timeout: Duration) {
        let roles = &status.roles;
        // Register the series of new members.
        for id in roles.keys() {
            self.members.get_or_register(&self.metrics, id);
        }
        // Remove the nodes that have left. Keep all nodes while the membership is empty, because a
        // new node receives requests from its leader before it learns the membership.
        self.members.retain(|id| roles.is_empty() || *id == self.node || roles.contains_key(id));
        let is_leader = status.state == NodeState::Leader;
        for (id, member) in self.members.all() {
            let is_down = is_leader
                && id != self.node
                && !member.peer.get().is_some_and(|peer| is_responsive(peer, peer_timeout));
            member.publish(match roles.get(&id) {
                _ if is_down => NodeState::None,
                None => NodeState::None,
                _ if id == self.node => status.state,
                _ if Some(&id) == status.leader.as_ref() => NodeState::Leader,
                Some(true) => NodeState::Follower,
                Some(false) => NodeState::Learner,
            });
        }
    }

    /// Sets the replication gauges of each follower, or resets them if this node is not the leader.
    /// On a leader, returns the highest index that a quorum has.
    fn publish_followers(&self, status: &Status<Id>, peer_timeout: Duration) -> Option<u64> {
        let roles = &status.roles;
        let members = self.members.all();
        let peers = members.iter().filter_map(|(id, member)| Some((id, member.peer.get()?)));
        let Some(replication) = &status.replication else {
            publish_no_followers(&self.metrics, peers.map(|(_, peer)| peer));
            return None;
        };
        let last_index = status.last_log_index;
        let matched = |id: &Id| replication.get(id).copied().flatten();
        let replicated =
            |id: &Id| if *id == self.node { last_index } else { matched(id).unwrap_or(0) };
        let is_voter = |id: &Id| roles.get(id) == Some(&true);
        let (current_followers, other_peers): (Vec<_>, Vec<_>) =
            peers.partition(|(id, _)| **id != self.node && replication.contains_key(id));
        for (_, peer) in other_peers {
            peer.publish_no_progress();
        }
        let leadership = self.get_or_start_leadership(status.term, last_index);
        let leader = Leader {
            append_history: &self.append_history.lock(),
            last_index,
            last_index_at_election: leadership.last_index_at_election,
            is_newly_elected: Duration::from_nanos(leadership.elected_at.elapsed_ns())
                < peer_timeout,
            is_voter: is_voter(&self.node),
            quorum_acked_index: quorum_index(&status.voter_sets, replicated),
        };
        let followers = current_followers.into_iter().map(|(id, peer)| Follower {
            peer,
            matched: matched(id),
            is_voter: is_voter(id),
            is_responsive: is_responsive(peer, peer_timeout),
        });
        leader.publish(&self.metrics, followers);
        Some(leader.quorum_acked_index)
    }
}

/// Classifies a fatal error by its message, because openraft keeps the subject of a storage error
/// private. The message of such an error has the form `when Write Logs: SOURCE`.
pub(crate) fn classify_failure(message: &str) -> Failure {
    let Some(subject) = message.strip_prefix("when ").and_then(|rest| rest.split(' ').nth(1))
    else {
        return Failure::Other;
    };
    let is_machine =
        ["Apply", "StateMachine", "Snapshot"].iter().any(|name| subject.starts_with(name));
    let disk_errors =
        ["No space left", "no storage space", "quota", "Input/output error", "Read-only file"];
    let is_disk_error = disk_errors.iter().any(|text| message.contains(text));
    if is_machine && !is_disk_error { Failure::StateMachine } else { Failure::Disk }
}

fn is_responsive(peer: &Peer, peer_timeout: Duration) -> bool {
    peer.link.timer.has_responded() && peer.link.timer.duration() <= peer_timeout
}

/// Returns the highest index that is replicated to a majority of every set in `voter_sets`.
fn quorum_index<N>(voter_sets: &[BTreeSet<N>], matched: impl Fn(&N) -> u64) -> u64 {
    let majority_index = |voters: &BTreeSet<N>| {
        let mut indexes: Vec<u64> = voters.iter().map(&matched).collect();
        indexes.sort_unstable_by(|a, b| b.cmp(a));
        // In descending order, a majority of the voters has reached the middle index.
        indexes.get(indexes.len() / 2).copied().unwrap_or(0)
    };
    voter_sets.iter().map(majority_index).min().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fatal_error_is_classified_by_its_subject_and_source() {
        for (message, expected) in [
            ("when Write Logs: checksum mismatch in Snapshot", Failure::Disk),
            ("when Write Vote: Input/output error (os error 5)", Failure::Disk),
            ("when Write StateMachine: unknown command", Failure::StateMachine),
            ("when Write Apply(LogId { index: 4 }): unknown command", Failure::StateMachine),
            ("when Write Snapshot(None): No space left on device (os error 28)", Failure::Disk),
            ("panicked", Failure::Other),
        ] {
            assert_eq!(classify_failure(message), expected, "{message}");
        }
    }

    #[test]
    fn the_quorum_index_needs_a_majority_of_every_config() {
        let matched = |id: &u64| id * 10;
        let config = |ids: &[u64]| ids.iter().copied().collect::<BTreeSet<u64>>();
        assert_eq!(quorum_index(&[config(&[9])], matched), 90);
        assert_eq!(quorum_index(&[config(&[9, 3])], matched), 30);
        assert_eq!(quorum_index(&[config(&[9, 3, 7])], matched), 70);
        assert_eq!(quorum_index(&[config(&[9, 1, 2, 8, 5])], matched), 50);
        assert_eq!(quorum_index(&[config(&[9, 3, 7]), config(&[1, 2, 4])], matched), 20);
        assert_eq!(quorum_index::<u64>(&[], matched), 0);
    }
}
