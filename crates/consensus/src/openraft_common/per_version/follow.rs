//! Starts to read a node's metrics channel, in the same way for openraft 0.9 and 0.10.

use super::api::{
    AsyncRuntime as _, Config, OptionalSend, OptionalSync, RaftTypeConfig, ServerState,
};
use super::contents::Contents;
#[allow(unused_imports, reason = "only used in a single-threaded build of openraft")]
use crate::openraft_common::ThreadBound as _;
use crate::openraft_common::{MaybeSend, ProbeState, Report};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tachometer_catalogue::raft::NodeState;

pub(super) fn node_state(state: ServerState) -> NodeState {
    match state {
        ServerState::Leader => NodeState::Leader,
        ServerState::Candidate => NodeState::Candidate,
        ServerState::Follower => NodeState::Follower,
        ServerState::Learner => NodeState::Learner,
        ServerState::Shutdown => NodeState::None,
    }
}

/// A function that updates the gauges, and returns `false` once the node has stopped. It is
/// `Send + Sync` unless openraft is single-threaded.
trait Updater: Fn() -> bool + OptionalSend + OptionalSync {}

impl<F: Fn() -> bool + OptionalSend + OptionalSync> Updater for F {}

/// Keeps the gauges up to date with what `read` reports, until the node stops or the probe follows
/// another node. `identity` distinguishes the node from all other running nodes. `has_sent` returns
/// whether the node has sent its metrics since the last call.
pub(super) fn update_gauges_from<C: RaftTypeConfig, K: Contents<C>>(
    state: &Arc<ProbeState<C::NodeId, K>>,
    config: &Config,
    identity: usize,
    read: impl Fn() -> Report<C::NodeId> + OptionalSend + OptionalSync + 'static,
    has_sent: impl Fn() -> bool + OptionalSend + OptionalSync + 'static,
) {
    let heartbeat = Duration::from_millis(config.heartbeat_interval);
    let election_timeout = Duration::from_millis(config.election_timeout_max);
    let (weak_state, seen_appends) = (Arc::downgrade(state), AtomicU64::new(0));
    let has_run = move || {
        let state = weak_state.upgrade();
        let appends = state.map_or(0, |state| state.replica.append_history.appends());
        // Relaxed: the value guards no other data.
        has_sent() | (seen_appends.swap(appends, Relaxed) != appends)
    };
    // Discard the first result of `has_run`, because it may reflect what the node did long ago.
    has_run();
    let has_run: Arc<dyn Updater> = Arc::new(has_run);
    let for_any_thread = MaybeSend(&has_run).for_any_thread();
    let local_monitor = for_any_thread.is_none().then(|| state.core_monitor.clone());
    state.gauge_updates.stop(|| state.core_monitor.start(for_any_thread));
    let has_stopped = read().status.is_none();
    let read = move || {
        if let Some(core_monitor) = &local_monitor {
            core_monitor.record(has_run());
        }
        read()
    };
    let updater: Arc<dyn Updater> =
        Arc::new(state.updater(heartbeat, election_timeout, identity, read));
    // The updater is not `Send` in a single-threaded build of openraft, so it must then run in a
    // task on this thread.
    match MaybeSend(&updater).for_any_thread() {
        Some(update) => state.gauge_updates.start(update),
        None => {
            let task = state.gauge_updates.start_on_this_thread(updater, C::AsyncRuntime::sleep);
            drop(C::AsyncRuntime::spawn(task));
        }
    }
    state
        .spawn_ticker
        .get_or_init(|| |ticker| drop(C::AsyncRuntime::spawn(ticker.run(C::AsyncRuntime::sleep))));
    // If the node has already stopped, update the gauges now. Its wrappers are gone, and the probe
    // may be dropped before the next snapshot.
    if has_stopped {
        state.gauge_updates.update();
    }
}
