//! The part of `Probe` that is the same for openraft 0.9 and 0.10.
//!
//! The two versions define distinct traits with the same names. Each adapter therefore compiles
//! this file as its own submodule, with its version of openraft imported as `api`.

use super::api::{
    AsyncRuntime as _, Config, OptionalSend, OptionalSync, RaftTypeConfig, ServerState,
};
use super::translate::blank_entry;
use super::{AppendTimer, Contents, FLUSH_BLOCKS_NODE, Plain, ProbedNetwork};
use crate::consensus::{Reads, Requests, Writes};
#[allow(unused_imports, reason = "only used in a single-threaded build of openraft")]
use crate::openraft_common::ThreadBound as _;
use crate::openraft_common::{
    EndGuard, MaybeSend, ProbeState, Report, knows_sizes, state_if_recording,
};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tachometer_catalogue::raft::{NodeState, RaftMetrics};
use tachometer_engine::{Error, Registry};

/// Records the metrics of one openraft node, through wrappers around the node's network and
/// storage. See the documentation of this module.
///
/// Clones refer to the same probe. A probe can be reused after its node restarts.
#[must_use = "the probe records nothing until it wraps the parts of a node"]
pub struct Probe<C: RaftTypeConfig, K = Plain> {
    /// `None` if the probe is off.
    pub(super) shared: Option<Arc<ProbeState<C::NodeId, K>>>,
}

impl<C: RaftTypeConfig> Probe<C> {
    /// Creates a probe for `node` and registers its series in `registry`.
    ///
    /// If there are several Raft groups, use a [scope](tachometer_engine::Registry::scope) with the
    /// group as a constant label.
    ///
    /// Probes in the same scope record into the same series. If several probes
    /// [follow](Probe::follow) one `Raft`, each committed entry is counted once.
    ///
    /// # Errors
    /// See [`RaftMetrics::register`].
    pub fn register(registry: &Registry, node: C::NodeId) -> Result<Self, Error> {
        Self::with_contents(registry, node, Plain)
    }
}

impl<C: RaftTypeConfig, K: Contents<C>> Probe<C, K> {
    /// Creates and registers a probe that uses `contents` to inspect entries.
    ///
    /// # Errors
    /// See [`RaftMetrics::register`].
    pub fn with_contents(registry: &Registry, node: C::NodeId, contents: K) -> Result<Self, Error> {
        let mut state =
            ProbeState::register(registry, node, contents, K::STAMPED, FLUSH_BLOCKS_NODE)?;
        state.replica.has_sizes =
            knows_sizes::<K>(|| state.contents.bytes(&blank_entry::<C>(&state.node)));
        if !state.replica.has_sizes {
            state.replica.timeline.connect(|parts| parts.lacks_sizes = true);
        }
        Ok(Self { shared: Some(Arc::new(state)) })
    }

    /// Creates a probe that records nothing, for applications in which metrics are optional.
    pub fn off() -> Self {
        Self { shared: None }
    }

    /// Makes a busy node cheaper, by estimating the ordinary values in its histograms from a sample. See
    /// [`consensus::Probe::sampled_timing`](crate::consensus::Probe::sampled_timing).
    pub fn sampled_timing(self) -> Self {
        if let Some(shared) = &self.shared {
            shared.replica.sample_timing();
        }
        self
    }

    /// Returns `true` if the probe is recording.
    #[inline]
    pub fn is_on(&self) -> bool {
        state_if_recording(&self.shared).is_some()
    }

    /// Pauses or resumes the recording of entries and RPCs, so that the cost of recording can be
    /// measured on a running cluster.
    ///
    /// While the probe is paused, gauges are not updated. Entries appended during that time are
    /// missing from the log size.
    pub fn pause(&self, is_paused: bool) {
        if let Some(shared) = &self.shared {
            shared.set_paused(is_paused);
        }
    }

    /// Unregisters the probe's series, for example when its group moves to another node.
    ///
    /// The gauges are updated one last time, and the series end as described for
    /// [`Registry::unregister`]. Other probes in the same scope share these series, so they are
    /// affected too. The probe's wrappers keep working, but their updates are no longer exported.
    /// Register a new probe if the group returns.
    pub fn unregister(&self) {
        if let Some(shared) = &self.shared {
            shared.unregister();
        }
    }

    /// Returns the metric handles, so that the application can record events that the probe cannot
    /// observe. Returns `None` if the probe is [off](Probe::off).
    ///
    /// From this call on, the application must count the proposals that do not pass through
    /// [`ProbedRaft::client_write`](super::ProbedRaft::client_write).
    pub fn metrics(&self) -> Option<&RaftMetrics> {
        let shared = self.shared.as_ref()?;
        shared.direct_writes.leave_counting_to_the_application();
        Some(&shared.replica.home.series.raft)
    }

    /// Returns a handle that reports how the application answers its clients.
    pub fn requests(&self) -> Requests {
        self.shared.as_ref().map_or(Requests::OFF, |shared| shared.replica.requests())
    }

    /// Returns a handle that reports when the writes of clients arrive, and how they end. From this call
    /// on, only those are counted and timed, also during a [pause](Self::pause).
    pub fn writes(&self) -> Writes {
        let Some(shared) = &self.shared else { return Writes(None) };
        shared.direct_writes.leave_counting_to_the_application();
        shared.replica.writes()
    }

    /// Returns a handle that reports linearizable reads. From this call on, only those are counted and
    /// timed, and calls of [`ProbedRaft::ensure_linearizable`](super::ProbedRaft::ensure_linearizable)
    /// are not.
    pub fn reads(&self) -> Reads {
        let Some(shared) = &self.shared else { return Reads(None) };
        shared.has_reads.store(true, Relaxed);
        shared.replica.reads().clone()
    }

    /// Wraps a network to record its RPCs.
    pub fn network<N>(&self, network: N) -> ProbedNetwork<C, N, K> {
        ProbedNetwork {
            network,
            shared: self.shared.clone(),
            _end: EndGuard::new(self.shared.clone()),
        }
    }

    /// Returns a timer for a log that makes entries durable after `append` has returned. See
    /// [`ProbedLog::times_itself`](super::ProbedLog::times_itself).
    pub fn append_timer(&self) -> AppendTimer {
        AppendTimer::new(self.shared.as_deref())
    }
}

impl<C: RaftTypeConfig, K> Clone for Probe<C, K> {
    fn clone(&self) -> Self {
        Self { shared: self.shared.clone() }
    }
}

impl<C: RaftTypeConfig, K> fmt::Debug for Probe<C, K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let node = self.shared.as_ref().map(|shared| &shared.node);
        f.debug_struct("Probe").field("node", &node).finish()
    }
}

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
    // What the node has done so far may be old.
    has_run();
    let has_run: Arc<dyn Updater> = Arc::new(has_run);
    let for_any_thread = MaybeSend(&has_run).for_any_thread();
    let local_pulse = for_any_thread.is_none().then(|| state.pulse.clone());
    state.gauge_updates.stop(|| state.pulse.start(for_any_thread));
    let has_stopped = read().status.is_none();
    let read = move || {
        if let Some(pulse) = &local_pulse {
            pulse.record(has_run());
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
    // The wrappers of such a node are gone, and the probe may be before the next snapshot.
    if has_stopped {
        state.gauge_updates.update();
    }
}
