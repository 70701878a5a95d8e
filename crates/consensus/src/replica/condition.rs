//! Decides whether a node has a quorum and can serve clients, and exports the evidence for a
//! diagnosis: the node's ID, the cause of its failure, and what its slowest writes waited for.

use super::registration::Registration;
use crate::primitives::watchdog::{Expectation, Silence};
use crate::series::summary::Service;
use crate::time::STALL_LIMIT;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tachometer_catalogue::raft::RaftConditionMetrics;
use tachometer_engine::{Gauge, Stamp};
use tachometer_support::sync::Mutex;

/// A node's view of its place in the group.
pub(crate) struct GroupView<'a, Id> {
    pub id: &'a Id,
    /// Whether the node's membership lists it, as a voter or a learner.
    pub is_listed: bool,
    /// The sets of voters. During a joint change, the outgoing set comes first.
    pub voter_sets: &'a [BTreeSet<Id>],
    pub has_leader: bool,
    pub is_idle: bool,
    /// Set if this node is the leader.
    pub leading: Option<LeaderView<'a, Id>>,
}

/// A leader's view of its followers.
pub(crate) struct LeaderView<'a, Id> {
    /// Returns how long the leader has waited for a follower, or `None` if the follower responds.
    pub silence: &'a dyn Fn(&Id) -> Option<Duration>,
    /// If entries wait to be committed, the index of the last entry that no longer waits. Commits
    /// are stalled if it stays the same.
    pub waiting_at: Option<u64>,
    pub accepts_proposals: bool,
    /// The last applied index, and the last one in the log.
    pub indexes: (u64, u64),
}

/// What a node is doing.
#[derive(Default)]
pub(crate) struct Activity {
    /// The age of the oldest log write in progress, and that of the oldest apply or turn.
    pub log_write: Duration,
    pub other_operation: Duration,
    /// How long the node's loop has not run, if that is known.
    pub silence: Option<Silence>,
    /// Whether the loop is in an operation, whose age then shows a stall.
    pub is_blocked: bool,
    /// If clients wait for writes, a number that changes when a write succeeds.
    pub open_writes: Option<u32>,
    /// For how long a client's write has waited while no write ended.
    pub unanswered: Duration,
}

impl<Id: Ord> GroupView<'_, Id> {
    fn is_voter(&self) -> bool {
        self.voter_sets.iter().any(|voters| voters.contains(self.id))
    }

    /// Whether the node takes part in its group.
    ///
    /// A voter that is only in the outgoing set does not: a removed voter is not sent the
    /// membership that excludes it, so the joint one is the last that it sees. A leader takes part
    /// unless it has been removed and refuses proposals. With tikv's `raft`, such a leader stays in
    /// office.
    pub fn is_member(&self) -> bool {
        let is_incoming = self.voter_sets.last().is_some_and(|voters| voters.contains(self.id));
        let is_removed = !self.is_listed && self.voter_sets.iter().any(|voters| !voters.is_empty());
        let leads = self.leading.as_ref().is_some_and(|it| it.accepts_proposals || !is_removed);
        leads || is_incoming || (self.is_listed && !self.is_voter())
    }

    /// Returns `None` if the node has a quorum or needs none. Otherwise, returns for how long it is
    /// known to have had none.
    fn quorum_absence(&self) -> Option<Duration> {
        let Some(leading) = &self.leading else {
            let needs_leader = self.is_voter() && self.is_member() && !self.is_idle;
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
    /// A validator's name, which is exported instead of its ID.
    pub name: std::sync::OnceLock<String>,
    state: Mutex<State>,
    last_identity: Arc<LastIdentity>,
}

/// Keeps `raft_node_info` of a scope's newest node exported after its probe is dropped, as its
/// other gauges are.
#[derive(Default)]
struct LastIdentity(Mutex<Option<Gauge>>);

#[derive(Default)]
struct State {
    /// Whether the node is a leader with a quorum that accepts proposals.
    can_commit: bool,
    /// Whether the node has no leader, and will look for one when it has work.
    is_dormant: bool,
    /// Whether the node has no leader, and its election is still an ordinary one.
    is_electing: bool,
    /// When the node was first seen without a quorum, and for how long it had had none by then.
    quorum_lost: Option<(Stamp, Duration)>,
    /// A leader's [`LeaderView::waiting_at`], and since when it has been the same.
    commit_wait: Option<(u64, Stamp)>,
    /// A leader's [`LeaderView::indexes`].
    indexes: (u64, u64),
    /// When a metrics snapshot first saw the oldest log write that is in progress, and the log's
    /// last index at that time.
    log_wait: Option<(Stamp, u64)>,
    /// Since when work has waited for a silent loop, and [`Activity::open_writes`] at that time.
    work_wait: Option<(Option<u32>, Stamp)>,
    /// When the series were last set.
    published_at: Option<Stamp>,
    /// Whether no gauge could change with time alone when the series were last set. That is so if
    /// the loop had long been silent, was allowed to be, and had no work waiting.
    is_at_rest: bool,
}

impl Condition {
    pub fn new(registration: &Registration) -> Condition {
        Condition {
            name: Default::default(),
            state: Mutex::default(),
            last_identity: registration.common(),
        }
    }

    /// Keeps the series `identity` exported after the probe is dropped. `None` releases it.
    pub fn keep_identity(&self, identity: Option<Gauge>) {
        *self.last_identity.0.lock() = identity;
    }

    #[cfg(feature = "raft-base")]
    pub fn set_electing(&self, is_electing: bool) {
        self.state.lock().is_electing = is_electing;
    }

    /// Takes note of how a running node sees its group.
    pub fn update<Id: Ord>(&self, view: &GroupView<'_, Id>) {
        let (absence, now) = (view.quorum_absence(), Stamp::now());
        let mut state = self.state.lock();
        let leading = view.leading.as_ref();
        state.can_commit = absence.is_none() && leading.is_some_and(|it| it.accepts_proposals);
        state.is_dormant = view.is_idle && !view.has_leader;
        state.is_electing &= !view.has_leader;
        state.quorum_lost = absence.map(|absence| state.quorum_lost.unwrap_or((now, absence)));
        state.indexes = leading.map(|leading| leading.indexes).unwrap_or_default();
        let waiting_at = leading.and_then(|leading| leading.waiting_at);
        state.commit_wait = waiting_at.map(|index| unchanged_since(state.commit_wait, index, now));
    }

    /// Sets the series that depend on time. Called before each metrics snapshot.
    pub(crate) fn publish(&self, metrics: &RaftConditionMetrics, activity: &Activity) -> Service {
        let (mut state, now) = (self.state.lock(), Stamp::now());
        let elapsed = |since: Stamp| Duration::from_nanos(now.ns_since(since));
        let absence = state.quorum_lost.map(|(since, before)| before + elapsed(since));
        let silence = activity.silence.filter(|silence| silence.duration > STALL_LIMIT);
        // An election excuses the missing quorum only while the loop runs. A stopped loop holds no
        // election, and could not report that one has failed.
        let is_electing = state.is_electing && absence.is_some() && silence.is_none();
        let absence = absence.filter(|_| !is_electing);
        metrics.quorum_absent.set(absence.unwrap_or_default().as_secs_f64());

        let has_work = state.commit_wait.is_some()
            || activity.open_writes.is_some()
            || !activity.log_write.max(activity.other_operation).is_zero();
        state.work_wait = (has_work && activity.silence.is_some())
            .then(|| unchanged_since(state.work_wait, activity.open_writes, now));
        state.is_at_rest = !has_work
            && absence.is_none()
            && silence.is_some_and(|it| it.expectation != Expectation::Ticks);
        let stopped_for = silence.map_or(Duration::ZERO, |silence| match state.work_wait {
            _ if silence.expectation == Expectation::Ticks => silence.duration,
            Some((_, since)) => elapsed(since).min(silence.duration),
            None => Duration::ZERO,
        });
        // Do not report a loop as stopped if it has never ticked, since it may only be waiting for
        // its peers. Nor if it is blocked in an operation, whose age already shows the stall.
        let has_ticked = silence.is_some_and(|it| it.expectation != Expectation::NoTicks);
        let is_stopped = stopped_for > STALL_LIMIT && has_ticked && !activity.is_blocked;
        metrics.loop_stalled.set(if is_stopped { stopped_for.as_secs_f64() } else { 0.0 });

        let commit_wait = state.commit_wait.map(|(_, since)| elapsed(since)).unwrap_or_default();
        // A stalled log write does not stop the service if a later entry has been applied
        // meanwhile. The followers have then formed a quorum without the leader's log.
        let ((applied, last), age) = (state.indexes, activity.log_write);
        let (seen_at, last) =
            state.log_wait.filter(|(at, _)| elapsed(*at) < age).unwrap_or((now, last));
        state.log_wait = Some((seen_at, last));
        let log_wait = if applied > last { Duration::ZERO } else { age };
        let waits =
            [commit_wait, log_wait, activity.other_operation, stopped_for, activity.unanswered];
        let is_serving = state.can_commit && waits.iter().all(|wait| *wait <= STALL_LIMIT);
        // Export NaN for a silent leader, which may be idle or stuck. It must neither fire an alert
        // nor suppress those of its followers.
        let is_unknown = is_serving && silence.is_some() || state.is_dormant || is_electing;
        metrics.serving.set(if is_unknown { f64::NAN } else { is_serving.into() });
        if let Some(previous) = state.published_at.replace(now).filter(|_| is_serving) {
            metrics.serving_time.add(now.ns_since(previous));
        }
        Service {
            is_serving,
            quorum_absent: absence,
            is_electing,
            is_loop_stalled: is_stopped,
            waited: commit_wait.max(activity.unanswered),
            has_work,
        }
    }

    /// If no gauge changes with time alone, returns whether the node serves, and when the gauges
    /// were last set.
    pub fn at_rest(&self) -> Option<(bool, Stamp)> {
        let state = self.state.lock();
        state.is_at_rest.then_some(state.can_commit).zip(state.published_at)
    }

    /// Resumes counting `raft_serving_seconds_total` from `published_at`. Up to then, the
    /// collector's shortcut for idle nodes has counted it.
    pub fn resume(&self, published_at: Stamp) {
        self.state.lock().published_at = Some(published_at);
    }

    /// Called when the node stops. It keeps its ID and its membership.
    pub fn on_stopped(&self, metrics: &RaftConditionMetrics) {
        *self.state.lock() = State::default();
        let RaftConditionMetrics { quorum_absent, serving, unflushed_age, loop_stalled, .. } =
            metrics;
        for gauge in [quorum_absent, serving, unflushed_age, loop_stalled] {
            gauge.set(0.0);
        }
        metrics.reads_overdue.set(0.0);
        metrics.loop_silence.set(f64::NAN);
    }
}

/// Returns `value` with the time since which it has been the same, given the `previous` result.
fn unchanged_since<T: PartialEq>(previous: Option<(T, Stamp)>, value: T, now: Stamp) -> (T, Stamp) {
    previous.filter(|(previous, _)| *previous == value).unwrap_or((value, now))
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
            let leading = Some(LeaderView {
                silence: &silence,
                waiting_at: None,
                indexes: (0, 0),
                accepts_proposals: true,
            });
            let voter_sets = &sets(voters);
            let view = GroupView {
                id: &1,
                is_listed: true,
                voter_sets,
                has_leader: true,
                is_idle: false,
                leading,
            };
            assert_eq!(view.quorum_absence(), expected.map(Duration::from_secs), "{voters:?}");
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
            let view = GroupView {
                id: &1,
                is_listed,
                voter_sets,
                has_leader: false,
                is_idle: false,
                leading: None,
            };
            let actual = [view.is_member(), view.quorum_absence().is_some()];
            assert_eq!(actual, [is_member, lacks_quorum], "{voters:?}");
        }
    }
}
