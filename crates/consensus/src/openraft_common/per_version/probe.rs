//! The part of `Probe` that is the same for openraft 0.9 and 0.10.

use super::api::RaftTypeConfig;
use super::translate::{FLUSH_BLOCKS_NODE, blank_entry};
use super::{AppendTimer, Contents, Plain, ProbedNetwork};
use crate::consensus::{Reads, Requests, Writes};
use crate::openraft_common::{EndGuard, ProbeState, knows_sizes, state_if_recording};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use tachometer_catalogue::raft::RaftMetrics;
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
    /// Fails if the registry has too many series. If the application has its own metric with the
    /// name of one of these, that one is left out, with a warning in the log.
    pub fn register(registry: &Registry, node: C::NodeId) -> Result<Self, Error> {
        Self::with_contents(registry, node, Plain)
    }
}

impl<C: RaftTypeConfig, K: Contents<C>> Probe<C, K> {
    /// Creates and registers a probe that uses `contents` to inspect entries.
    ///
    /// # Errors
    /// Fails if the registry has too many series. If the application has its own metric with the
    /// name of one of these, that one is left out, with a warning in the log.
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

    /// Makes a busy node cheaper, by estimating the ordinary values in its histograms from a
    /// sample. See [`consensus::Probe::sampled_timing`](crate::consensus::Probe::sampled_timing).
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
    /// The probe counts the proposals. To count them yourself, use [`writes`](Self::writes).
    pub fn metrics(&self) -> Option<&RaftMetrics> {
        self.shared.as_ref().map(|shared| &shared.replica.registration.series.raft)
    }

    /// Returns a handle that reports how the application answers its clients.
    pub fn requests(&self) -> Requests {
        self.shared.as_ref().map_or(Requests::OFF, |shared| shared.replica.requests())
    }

    /// Returns a handle that reports when the writes of clients arrive, and how they end. From this
    /// call on, only those are counted and timed, also during a [pause](Self::pause).
    pub fn writes(&self) -> Writes {
        let Some(shared) = &self.shared else { return Writes(None) };
        shared.direct_writes.leave_counting_to_the_application();
        shared.replica.writes()
    }

    /// Returns a handle that reports linearizable reads. From this call on, only those are counted
    /// and timed, and calls of
    /// [`ProbedRaft::ensure_linearizable`](super::ProbedRaft::ensure_linearizable) are not.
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

    /// Returns a timer for a log that makes entries durable after `append` has returned. From
    /// the timer's first use on, the log's wrapper does not time appends.
    pub fn append_timer(&self) -> AppendTimer {
        AppendTimer::new(self.shared.as_ref().map(|shared| shared.flushes.clone()))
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
