//! Decides whether a node has a quorum and can serve clients, and exports the evidence for a
//! diagnosis: the node's ID, the cause of its failure, and what its slowest writes waited for.

use super::member::Peer;
use super::members::Members;
use super::stages::WriteRecorder;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tachometer_catalogue::raft::{RaftConditionMetrics, WriteStage};
use tachometer_engine::{Error, Gauge, Registry, Stages, Stamp, Unregister as _};
use tachometer_support::sync::Mutex;

/// A leader does not serve while a commit or a storage operation has been outstanding for longer.
const STALL_LIMIT: Duration = Duration::from_secs(3);

/// What made a node stop. The values are those of `raft_failure_cause`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Failure {
    Disk = 1,
    StateMachine = 2,
    Other = 3,
}

/// A node's view of its place in the group.
pub(crate) struct Standing<'a, Id> {
    pub id: &'a Id,
    /// Whether the node's membership lists it, as a voter or a learner.
    pub is_listed: bool,
    /// The sets of voters. During a joint change, the outgoing set comes first.
    pub voter_sets: &'a [BTreeSet<Id>],
    pub has_leader: bool,
    /// Set if this node is the leader.
    pub leading: Option<Leading<'a, Id>>,
}

/// A leader's view of its followers.
pub(crate) struct Leading<'a, Id> {
    /// Returns how long the leader has waited for a follower, or `None` if the follower responds.
    pub silence: &'a dyn Fn(&Id) -> Option<Duration>,
    pub last_index: u64,
    pub quorum_acked_index: u64,
}

impl<Id: Ord> Standing<'_, Id> {
    fn is_voter(&self) -> bool {
        self.voter_sets.iter().any(|voters| voters.contains(self.id))
    }

    /// A removed voter is not sent the membership that excludes it, so the joint membership is the
    /// last one that it sees. A leader takes part until it has committed its own removal.
    fn is_member(&self) -> bool {
        let is_incoming = self.voter_sets.last().is_some_and(|voters| voters.contains(self.id));
        self.leading.is_some() || is_incoming || (self.is_listed && !self.is_voter())
    }

    /// Returns `None` if the node has a quorum or needs none. Otherwise, returns for how long it is
    /// known to have had none.
    fn quorum_absence(&self) -> Option<Duration> {
        let Some(leading) = &self.leading else {
            let needs_leader = self.is_voter() && self.is_member();
            return (needs_leader && !self.has_leader).then_some(Duration::ZERO);
        };
        let silence = |id: &Id| if id == self.id { None } else { (leading.silence)(id) };
        let majority_silence = |voters: &BTreeSet<Id>| {
            let mut silences: Vec<_> = voters.iter().map(silence).collect();
            // In ascending order, the voters up to the middle one are a majority.
            silences.sort_unstable();
            silences.get(silences.len() / 2).copied().flatten()
        };
        self.voter_sets.iter().map(majority_silence).max().flatten()
    }
}

/// The condition of one node.
pub(crate) struct Condition {
    metrics: RaftConditionMetrics,
    pub writes: Arc<WriteRecorder>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Keeps the series with the node's ID registered.
    identity: Option<Gauge>,
    leads_quorum: bool,
    /// When the node was first seen without a quorum, and for how long it had had none by then.
    quorum_lost: Option<(Stamp, Duration)>,
    /// On a leader with uncommitted entries, the index that its quorum has, and since when.
    commit_wait: Option<(u64, Stamp)>,
    /// The last tick of a node that the application drives.
    ticked_at: Option<Stamp>,
    /// When the series were last set.
    published_at: Option<Stamp>,
}

impl Condition {
    pub fn register(registry: &Registry, stages: Stages<WriteStage>) -> Result<Condition, Error> {
        let metrics =
            RaftConditionMetrics::register(&tachometer_engine::adapter::giving_way(registry))?;
        let writes = Arc::new(WriteRecorder::new(stages, &metrics));
        Ok(Condition { metrics, writes, state: Mutex::default() })
    }

    /// Exports the node's Raft ID.
    pub fn identify(&self, id: &impl ToString) {
        let identity = self.metrics.node_info.member([&id.to_string()]);
        identity.set(1.0);
        self.state.lock().identity = Some(identity);
    }

    /// Takes note of the standing of a running node.
    pub fn update<Id: Ord>(&self, standing: &Standing<'_, Id>) {
        self.metrics.member.set(standing.is_member().into());
        let (absence, now) = (standing.quorum_absence(), Stamp::now());
        let mut state = self.state.lock();
        state.leads_quorum = standing.leading.is_some() && absence.is_none();
        state.quorum_lost = absence.map(|absence| state.quorum_lost.unwrap_or((now, absence)));
        let leading = standing.leading.as_ref();
        let waiting = leading.filter(|leading| leading.last_index > leading.quorum_acked_index);
        state.commit_wait = waiting.map(|Leading { quorum_acked_index, .. }| {
            let unchanged = state.commit_wait.filter(|(index, _)| index == quorum_acked_index);
            unchanged.unwrap_or((*quorum_acked_index, now))
        });
    }

    /// Called at each tick of a node that the application drives, and that stands still otherwise.
    pub fn on_tick(&self, now: Stamp) {
        self.state.lock().ticked_at = Some(now);
    }

    pub fn set_failure(&self, failure: Option<Failure>) {
        self.metrics.failure_cause.set(failure.map_or(0, |failure| failure as u8).into());
    }

    pub fn set_unflushed_age(&self, age: Duration) {
        self.metrics.unflushed_age.set(age.as_secs_f64());
    }

    /// Sets the series that depend on time. Called before each metrics snapshot. `longest_operation`
    /// is the age of the oldest operation in progress that writes wait for.
    pub fn publish<Id: Clone + PartialEq + ToString>(
        &self,
        members: &Members<Id>,
        longest_operation: Duration,
    ) {
        let mut state = self.state.lock();
        let elapsed = |since: Stamp| Duration::from_nanos(since.elapsed_ns());
        let absence = state.quorum_lost.map(|(since, before)| before + elapsed(since));
        self.metrics.quorum_absent.set(absence.unwrap_or_default().as_secs_f64());
        let commit_wait = state.commit_wait.map(|(_, since)| elapsed(since)).unwrap_or_default();
        let is_stalled = commit_wait.max(longest_operation) > STALL_LIMIT;
        let (is_serving, now) = (state.leads_quorum && !is_stalled, Stamp::now());
        // A leader that does not tick may be idle, or its loop may have stopped. It must neither
        // fire an alert nor suppress those of its followers.
        let is_unknown = is_serving && state.ticked_at.is_some_and(|at| elapsed(at) > STALL_LIMIT);
        self.metrics.serving.set(if is_unknown { f64::NAN } else { is_serving.into() });
        if let Some(previous) = state.published_at.replace(now).filter(|_| is_serving) {
            self.metrics.serving_time.add(now.ns_since(previous));
        }
        drop(state);
        members.for_each_peer(|peer: &Peer| peer.publish_link(&self.metrics));
        self.writes.publish_slowest();
    }

    /// Called when the node stops. It keeps its ID and its membership.
    pub fn on_stopped(&self) {
        let mut state = self.state.lock();
        *state = State { identity: state.identity.take(), ..State::default() };
        for gauge in
            [&self.metrics.quorum_absent, &self.metrics.serving, &self.metrics.unflushed_age]
        {
            gauge.set(0.0);
        }
    }

    pub fn unregister(&self) {
        self.on_stopped();
        self.set_failure(None);
        self.metrics.unregister();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sets(voters: &[&[u64]]) -> Vec<BTreeSet<u64>> {
        voters.iter().map(|ids| ids.iter().copied().collect()).collect()
    }

    #[test]
    fn a_leader_needs_responses_from_a_majority_of_every_set() {
        // Each node from 4 on has been silent for as many seconds as its ID.
        let silence = |id: &u64| (*id >= 4).then(|| Duration::from_secs(*id));
        let cases: [(&[&[u64]], Option<u64>); 8] = [
            (&[&[1]], None),
            (&[&[1, 4]], Some(4)),
            (&[&[1, 2, 4]], None),
            (&[&[1, 2, 4, 5]], Some(4)),
            (&[&[1, 2, 5, 6, 7]], Some(5)),
            (&[&[1, 2, 3], &[1, 6, 7]], Some(6)),
            (&[&[1, 8, 9], &[1, 2, 3]], Some(8)),
            // The leader does not count in a set that it is leaving.
            (&[&[1, 2, 4], &[2, 4]], Some(4)),
        ];
        for (voters, expected) in cases {
            let leading = Some(Leading { silence: &silence, last_index: 0, quorum_acked_index: 0 });
            let voter_sets = &sets(voters);
            let standing =
                Standing { id: &1, is_listed: true, voter_sets, has_leader: true, leading };
            assert_eq!(standing.quorum_absence(), expected.map(Duration::from_secs), "{voters:?}");
        }
    }

    #[test]
    fn only_a_voter_that_stays_in_its_group_needs_a_leader() {
        // Each case has the voters, whether node 1 is listed, is a member, and lacks a quorum.
        let cases: [(&[&[u64]], [bool; 3]); 6] = [
            (&[], [false, false, false]),
            (&[&[2, 3]], [false, false, false]),
            (&[&[2, 3]], [true, true, false]),
            (&[&[1, 2, 3]], [true, true, true]),
            (&[&[2, 3], &[1, 2, 3]], [true, true, true]),
            (&[&[1, 2, 3], &[2, 3]], [true, false, false]),
        ];
        for (voters, [is_listed, is_member, lacks_quorum]) in cases {
            let voter_sets = &sets(voters);
            let standing =
                Standing { id: &1, is_listed, voter_sets, has_leader: false, leading: None };
            let actual = [standing.is_member(), standing.quorum_absence().is_some()];
            assert_eq!(actual, [is_member, lacks_quorum], "{voters:?}");
        }
    }
}
