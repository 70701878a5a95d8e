//! Translates the types of openraft 0.9 for the shared hooks.

use super::contents::Contents;
use crate::consensus::members::Roles;
#[allow(unused_imports, reason = "only used with openraft's `singlethreaded` feature")]
use crate::openraft_common::ThreadBound as _;
use crate::openraft_common::{
    Append, Apply, LogHooks, MachineHooks, MaybeSend, ProbeState, Report, Status, Vote,
};
use openraft::entry::RaftPayload;
use openraft::error::Fatal;
use openraft::storage::LogState;
use openraft::{
    AsyncRuntime, LogId, Membership, Node, NodeId, OptionalSend, OptionalSync, Raft, RaftLogId,
    RaftMetrics, RaftTypeConfig, ServerState, SnapshotMeta, StoredMembership,
};
use std::sync::Arc;
use std::time::Duration;
use tachometer_catalogue::raft::NodeState;
use tachometer_engine::Operation;

/// The last applied entry and the membership of a state machine.
pub(super) type AppliedState<C> = (
    Option<LogId<<C as RaftTypeConfig>::NodeId>>,
    StoredMembership<<C as RaftTypeConfig>::NodeId, <C as RaftTypeConfig>::Node>,
);

/// Returns the index of a log ID, or 0 if there is none.
pub(super) fn index_of<Id: NodeId>(id: Option<&LogId<Id>>) -> u64 {
    id.map_or(0, |id| id.index)
}

pub(super) fn vote<Id: NodeId>(vote: &openraft::Vote<Id>) -> Vote<Id> {
    let leader = vote.leader_id();
    Vote { term: leader.term, candidate: leader.voted_for(), is_committed: vote.is_committed() }
}

fn roles<Id: NodeId, N: Node>(membership: &Membership<Id, N>) -> Roles<Id> {
    let learners = membership.learner_ids().map(|id| (id, false));
    learners.chain(membership.voter_ids().map(|id| (id, true))).collect()
}

/// Passes the state of the log, as read at startup, to `hooks`.
pub(super) fn log_state<C: RaftTypeConfig, K>(
    hooks: &mut LogHooks<C::NodeId, K>,
    state: &LogState<C>,
) {
    let [purged, last] =
        [&state.last_purged_log_id, &state.last_log_id].map(|id| Some(id.as_ref()?.index));
    hooks.state_read(purged, last, size_of::<C::Entry>());
}

/// Passes the state of the state machine, as read at startup, to `hooks`.
pub(super) fn applied_state<C: RaftTypeConfig, K>(
    hooks: &MachineHooks<C::NodeId, K>,
    (applied, membership): &AppliedState<C>,
) {
    hooks.state_read(index_of(applied.as_ref()), roles(membership.membership()));
}

/// Adds `entry` to an append in progress.
#[inline]
pub(super) fn appended<C: RaftTypeConfig, K: Contents<C>>(
    append: &mut Append<'_, C::NodeId, K>,
    entry: &C::Entry,
) {
    append.entry(entry.get_log_id().index, |contents| contents.bytes(entry));
}

/// Adds `entry` to a batch that is being applied.
#[inline]
pub(super) fn applied<C: RaftTypeConfig, K: Contents<C>>(
    apply: &mut Apply<'_, C::NodeId, K>,
    entry: &C::Entry,
) {
    apply.entry(
        entry.get_log_id().index,
        |contents| contents.commands(entry),
        |contents, commit| contents.proposed_at(entry, commit),
    );
    if let Some(membership) = entry.get_membership() {
        apply.membership(entry.get_log_id().index, roles(membership));
    }
}

/// Records the outcome of installing the Raft snapshot that `meta` describes.
pub(super) fn installed<C: RaftTypeConfig, K>(
    hooks: &MachineHooks<C::NodeId, K>,
    meta: &SnapshotMeta<C::NodeId, C::Node>,
    install: Option<Operation<'_>>,
    is_ok: bool,
) {
    let stored = &meta.last_membership;
    let membership = (stored.log_id().as_ref().map(|id| id.index), roles(stored.membership()));
    hooks.installed(index_of(meta.last_log_id.as_ref()), membership, install, is_ok);
}

/// Converts openraft's metrics. Returns `None` if the node has stopped.
fn status<Id: NodeId, N: Node>(metrics: &RaftMetrics<Id, N>) -> Option<Status<Id>> {
    let membership = metrics.membership_config.membership();
    metrics.running_state.is_ok().then(|| Status {
        state: match metrics.state {
            ServerState::Leader => NodeState::Leader,
            ServerState::Candidate => NodeState::Candidate,
            ServerState::Follower => NodeState::Follower,
            ServerState::Learner => NodeState::Learner,
            ServerState::Shutdown => NodeState::None,
        },
        term: metrics.current_term,
        leader: metrics.current_leader.clone(),
        last_log_index: metrics.last_log_index.unwrap_or(0),
        // openraft 0.9 does not report the commit index in its metrics.
        committed: 0,
        last_applied: index_of(metrics.last_applied.as_ref()),
        snapshot_index: index_of(metrics.snapshot.as_ref()),
        purged_index: index_of(metrics.purged.as_ref()),
        roles: roles(membership),
        configs: membership.get_joint_config().clone(),
        replication: metrics.replication.as_ref().map(|followers| {
            followers
                .iter()
                .map(|(id, last)| (id.clone(), last.as_ref().map(|log_id| log_id.index)))
                .collect()
        }),
    })
}

/// A function that updates the gauges, and returns `false` once the node has stopped. It is
/// `Send + Sync` unless openraft is single-threaded.
trait Updater: Fn() -> bool + OptionalSend + OptionalSync {}

impl<F: Fn() -> bool + OptionalSend + OptionalSync> Updater for F {}

/// Keeps the gauges up to date with the metrics of `raft`, until that node stops or the probe
/// follows another node.
pub(super) fn follow<C: RaftTypeConfig, K: Contents<C>>(
    state: &Arc<ProbeState<C::NodeId, K>>,
    raft: &Raft<C>,
) {
    // Hold only the metrics receiver, so that the node stops when the application drops its `Raft`.
    let metrics = raft.metrics();
    // All receivers of one channel borrow the same value, so its address identifies the node.
    let identity = std::ptr::from_ref(&*metrics.borrow()).addr();
    let read = move || {
        // A node publishes its error before it closes the channel.
        let is_closed = metrics.has_changed().is_err();
        let metrics = metrics.borrow();
        let has_failed = !matches!(metrics.running_state, Ok(()) | Err(Fatal::Stopped));
        Report { has_failed, status: if is_closed { None } else { status(&metrics) } }
    };
    let config = raft.config();
    let [heartbeat, election_timeout] =
        [config.heartbeat_interval, config.election_timeout_max].map(Duration::from_millis);
    let updater: Arc<dyn Updater> =
        Arc::new(state.updater(heartbeat, election_timeout, identity, read));
    match MaybeSend(&updater).for_any_thread() {
        Some(update) => state.followed.start(update),
        None => {
            let task = state.followed.start_on_this_thread(updater, C::AsyncRuntime::sleep);
            drop(C::AsyncRuntime::spawn(task));
        }
    }
    state.metrics.running.set(1.0);
}
