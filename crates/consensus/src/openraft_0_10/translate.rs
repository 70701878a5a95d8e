//! Converts the types of openraft 0.10 to the version-independent types in `openraft_common`.

use super::contents::Contents;
use super::follow::{node_state, update_gauges_from};
use crate::openraft_common::{ProbeState, Report, Vote, classify_failure};
use crate::replica::Status;
use crate::replica::members::Roles;
use futures_util::FutureExt as _;
use openraft_0_10::async_runtime::WatchReceiver as _;
use openraft_0_10::entry::RaftEntry as _;
use openraft_0_10::errors::{Fatal, RPCError};
use openraft_0_10::storage::RaftStateMachine;
use openraft_0_10::type_config::alias::{LogIdOf, StoredMembershipOf};
use openraft_0_10::vote::{RaftLeaderId as _, RaftTerm as _, RaftVote as _};
use openraft_0_10::{Membership, Raft, RaftMetrics, RaftTypeConfig};
use std::any::Any;
use std::sync::Arc;
use tachometer_catalogue::raft::RpcError;
use tachometer_support::sync::Mutex;

/// Whether openraft does nothing else until an append is durable.
pub(super) const FLUSH_BLOCKS_NODE: bool = false;

pub(super) fn index_of<C: RaftTypeConfig>(id: &Option<LogIdOf<C>>) -> Option<u64> {
    id.as_ref().map(|id| id.index())
}

pub(super) fn blank_entry<C: RaftTypeConfig>(node: &C::NodeId) -> C::Entry {
    let leader = C::LeaderId::new(Default::default(), node.clone());
    C::Entry::new_blank(LogIdOf::<C>::new(leader.to_committed(), 0))
}

/// Converts a vote. A term that does not fit into 64 bits becomes 0.
pub(super) fn vote<C: RaftTypeConfig>(vote: &C::Vote) -> Vote<C::NodeId> {
    let leader = vote.leader_id();
    Vote {
        term: leader.term().as_u64().unwrap_or(0),
        candidate: Some(leader.node_id().clone()),
        is_committed: vote.is_committed(),
    }
}

/// Downcasts to openraft's `Membership`. Returns `None` if the application defines its own
/// membership type.
fn standard_membership<C: RaftTypeConfig>(
    stored: &StoredMembershipOf<C>,
) -> Option<&Membership<C::NodeId, C::Node>> {
    (stored.membership() as &dyn Any).downcast_ref()
}

/// Maps each member to `true` if it is a voter, or to `false` if it is a learner. A custom
/// membership type reveals only its voters.
pub(super) fn roles<C: RaftTypeConfig>(stored: &StoredMembershipOf<C>) -> Roles<C::NodeId> {
    let members = standard_membership::<C>(stored).into_iter().flat_map(Membership::nodes);
    // Start with every member as a learner. The voters then overwrite their entries.
    let members = members.map(|(id, _)| (id.clone(), false));
    members.chain(stored.voter_ids().map(|id| (id, true))).collect()
}

pub(super) fn classify_error<C: RaftTypeConfig>(
    contents: &impl Contents<C>,
    error: &RPCError<C>,
) -> RpcError {
    match error {
        RPCError::Timeout(_) => RpcError::Timeout,
        RPCError::Unreachable(error) => contents.unreachable(error),
        RPCError::Network(_) => RpcError::Network,
        RPCError::RemoteError(_) => RpcError::Other,
    }
}

/// Converts openraft's metrics. Returns `None` if the node has stopped.
fn status<C: RaftTypeConfig>(metrics: &RaftMetrics<C>) -> Option<Status<C::NodeId>> {
    let stored = &*metrics.membership_config;
    let index = |id| index_of::<C>(id).unwrap_or(0);
    let mut roles = roles::<C>(stored);
    // A custom membership type does not list its learners. Treat every other node that the leader
    // replicates to as a learner.
    let replicated_to = metrics.replication.iter().flat_map(|followers| followers.keys());
    for id in replicated_to.filter(|id| **id != metrics.id) {
        roles.entry(id.clone()).or_insert(false);
    }
    metrics.running_state.is_ok().then(|| Status {
        state: node_state(metrics.state),
        term: metrics.current_term.as_u64().unwrap_or(0),
        leader: metrics.current_leader.clone(),
        last_index: metrics.last_log_index.unwrap_or(0),
        durable: u64::MAX,
        knows_progress: true,
        is_idle: false,
        accepts_proposals: true,
        committed: index_of::<C>(&metrics.local_committed),
        waiting_at: None,
        last_applied: index(&metrics.last_applied),
        purged_index: index(&metrics.purged),
        roles,
        voter_sets: match standard_membership::<C>(stored) {
            Some(membership) => membership.get_joint_config().clone(),
            None => vec![stored.voter_ids().collect()],
        },
        replication: metrics.replication.as_ref().map(|followers| {
            followers.iter().map(|(id, last)| (id.clone(), index_of::<C>(last))).collect()
        }),
    })
}

/// Keeps the gauges up to date with the metrics of `raft`, until that node stops or the probe
/// follows another node.
pub(super) fn start_gauge_updates<C: RaftTypeConfig, M: RaftStateMachine<C>, K: Contents<C>>(
    state: &Arc<ProbeState<C::NodeId, K>>,
    raft: &Raft<C, M>,
) {
    // Hold only the metrics receiver, so that the node stops when the application drops its `Raft`.
    let metrics = raft.metrics();
    // All receivers of one channel borrow the same value, so its address identifies the node.
    let identity = std::ptr::from_ref(&*metrics.borrow_watched()).addr();
    let log_progress = raft.watch_log_progress();
    let read = move || {
        // Right after a change of leader, openraft reports no flushed entry.
        let flushed = log_progress.get().and_then(|point| index_of::<C>(&point.last_log_id));
        let flushed = flushed.unwrap_or(0);
        // Poll `changed` twice, because a receiver reports a closed channel only after it has seen
        // the last value.
        let mut metrics = metrics.clone();
        let _ = metrics.changed().now_or_never();
        let is_closed = matches!(metrics.changed().now_or_never(), Some(Err(_)));
        let metrics = metrics.borrow_watched();
        let failure = match &metrics.running_state {
            Ok(()) | Err(Fatal::Stopped) => None,
            Err(error) => Some(classify_failure(&error.to_string())),
        };
        let status = if is_closed { None } else { status::<C>(&metrics) };
        let snapshot_index = index_of::<C>(&metrics.snapshot).unwrap_or(0);
        Report { failure, status, flushed: Some(flushed), snapshot_index }
    };
    let rounds = Mutex::new(raft.metrics());
    let has_sent = move || matches!(rounds.lock().changed().now_or_never(), Some(Ok(())));
    update_gauges_from::<C, K>(state, raft.config(), identity, read, has_sent);
    if !state.incarnations.lock().has_wrapped_log() {
        // The probe's ticker task is started only for a wrapped log. Without it, a core task
        // that sleeps cannot be told from a stuck one, so stop measuring how long the core has
        // not run.
        return state.core_monitor.stop();
    }
    state.core_monitor.allow_sleep();
    // Start the probe's ticker task through a request to openraft's core. Normally the log's
    // wrapper starts it, but a node that hears from nobody may never call its log.
    let state = state.clone();
    let _ = raft
        .external_request(move |_| {
            state.start_ticker();
        })
        .now_or_never();
}
