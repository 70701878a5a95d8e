//! Converts the types of openraft 0.9 to the version-independent types in `openraft_common`.

use super::contents::Contents;
use super::follow::{node_state, update_gauges_from};
use crate::openraft_common::{
    Append, Apply, MachineHooks, ProbeState, Report, Vote, classify_failure,
};
use crate::replica::Status;
use crate::replica::members::Roles;
use openraft::entry::{RaftEntry as _, RaftPayload};
use openraft::error::Fatal;
use openraft::{
    CommittedLeaderId, LogId, Membership, Node, NodeId, Raft, RaftLogId, RaftMetrics,
    RaftTypeConfig, StorageError, StoredMembership,
};
use std::sync::Arc;
use tachometer_support::sync::Mutex;

/// Whether openraft does nothing else until an append is durable.
pub(super) const FLUSH_BLOCKS_NODE: bool = true;

pub(super) type StorageResult<C, T> = Result<T, StorageError<<C as RaftTypeConfig>::NodeId>>;

/// The last applied entry and the membership of a state machine.
pub(super) type AppliedState<C> = (
    Option<LogId<<C as RaftTypeConfig>::NodeId>>,
    StoredMembership<<C as RaftTypeConfig>::NodeId, <C as RaftTypeConfig>::Node>,
);

pub(super) fn index_of<Id: NodeId>(id: &Option<LogId<Id>>) -> Option<u64> {
    id.as_ref().map(|id| id.index)
}

pub(super) fn blank_entry<C: RaftTypeConfig>(node: &C::NodeId) -> C::Entry {
    C::Entry::new_blank(LogId::new(CommittedLeaderId::new(0, node.clone()), 0))
}

pub(super) fn vote<Id: NodeId>(vote: &openraft::Vote<Id>) -> Vote<Id> {
    let leader = vote.leader_id();
    Vote { term: leader.term, candidate: leader.voted_for(), is_committed: vote.is_committed() }
}

/// Maps each member to `true` if it is a voter, or to `false` if it is a learner.
pub(super) fn roles<Id: NodeId, N: Node>(membership: &Membership<Id, N>) -> Roles<Id> {
    let learners = membership.learner_ids().map(|id| (id, false));
    learners.chain(membership.voter_ids().map(|id| (id, true))).collect()
}

/// Passes the last applied index and the membership, as read at startup, to `hooks`.
pub(super) fn report_applied_state<C: RaftTypeConfig, K>(
    hooks: &MachineHooks<C::NodeId, K>,
    (_, membership): &AppliedState<C>,
) {
    hooks.on_state_read(roles(membership.membership()));
}

/// Adds `entry` to an append in progress.
#[inline]
pub(super) fn add_to_append<C: RaftTypeConfig, K: Contents<C>>(
    append: &mut Append<'_, C::NodeId, K>,
    entry: &C::Entry,
) {
    append.add_entry(entry.get_log_id().index, |contents| contents.bytes(entry));
}

/// Adds `entry` to a batch that is being applied.
#[inline]
pub(super) fn add_to_apply<C: RaftTypeConfig, K: Contents<C>>(
    apply: &mut Apply<'_, C::NodeId, K>,
    entry: &C::Entry,
) {
    apply.add_entry(
        entry.get_log_id().index,
        |contents| contents.commands(entry),
        |contents, commit| contents.proposed_at(entry, commit),
    );
    if let Some(membership) = entry.get_membership() {
        apply.add_membership(entry.get_log_id().index, roles(membership));
    }
}

/// Converts openraft's metrics. Returns `None` if the node has stopped.
fn status<Id: NodeId, N: Node>(metrics: &RaftMetrics<Id, N>) -> Option<Status<Id>> {
    let membership = metrics.membership_config.membership();
    let matched = |(id, last): (&Id, &Option<LogId<Id>>)| (id.clone(), index_of(last));
    metrics.running_state.is_ok().then(|| Status {
        state: node_state(metrics.state),
        term: metrics.current_term,
        leader: metrics.current_leader.clone(),
        last_index: metrics.last_log_index.unwrap_or(0),
        durable: u64::MAX,
        knows_progress: true,
        is_idle: false,
        accepts_proposals: true,
        // openraft 0.9 does not report the commit index in its metrics.
        committed: None,
        waiting_at: None,
        last_applied: index_of(&metrics.last_applied).unwrap_or(0),
        purged_index: index_of(&metrics.purged).unwrap_or(0),
        roles: roles(membership),
        voter_sets: membership.get_joint_config().clone(),
        replication: metrics.replication.as_ref().map(|all| all.iter().map(matched).collect()),
    })
}

/// Keeps the gauges up to date with the metrics of `raft`, until that node stops or the probe
/// follows another node.
pub(super) fn start_gauge_updates<C: RaftTypeConfig, K: Contents<C>>(
    state: &Arc<ProbeState<C::NodeId, K>>,
    raft: &Raft<C>,
) {
    // Hold only the metrics receiver, so that the node stops when the application drops its `Raft`.
    let metrics = raft.metrics();
    // All receivers of one channel borrow the same value, so its address identifies the node.
    let identity = std::ptr::from_ref(&*metrics.borrow()).addr();
    let read = move || {
        // Check for a closed channel before reading the value. A node publishes its error before it
        // closes the channel, so this order cannot miss the error.
        let is_closed = metrics.has_changed().is_err();
        let metrics = metrics.borrow();
        let failure = match &metrics.running_state {
            Ok(()) | Err(Fatal::Stopped) => None,
            Err(error) => Some(classify_failure(&error.to_string())),
        };
        let status = if is_closed { None } else { status(&metrics) };
        Report {
            failure,
            status,
            flushed: None,
            snapshot_index: index_of(&metrics.snapshot).unwrap_or(0),
        }
    };
    let rounds = Mutex::new(raft.metrics());
    let has_sent = move || rounds.lock().borrow_and_update().has_changed();
    update_gauges_from::<C, K>(state, raft.config(), identity, read, has_sent);
}
