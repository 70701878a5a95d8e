//! The probe's settings and handles, which outlive a restart of its node.

use crate::consensus::{self, Reads, Requests, Writes};
use crate::timeline::Timeline;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use tachometer_catalogue::raft::RaftMetrics;
use tachometer_engine::{Error, Registry};

/// The metrics of one node. See the [module documentation](super).
///
/// A probe can be reused after its node restarts. Clones refer to the same probe.
#[derive(Clone)]
#[must_use = "the probe records nothing until it follows a node"]
pub struct Probe {
    pub(super) probe: consensus::Probe,
    pub(super) shared: Arc<Shared>,
    /// The proposal timeout in Raft ticks, or `None` for the default.
    pub(super) proposal_timeout: Option<u64>,
}

/// The state that outlives a restart of the node. All accesses are relaxed, because the values only
/// decide what is counted.
pub(super) struct Shared {
    /// Whether the application reports its writes itself, and whether it reports its reads. The
    /// adapter then does not count them.
    pub(super) has_writes: AtomicBool,
    pub(super) has_reads: AtomicBool,
    /// The membership changes up to this index have been applied before. `u64::MAX` until a node
    /// starts.
    pub(super) replayed_index: AtomicU64,
}

tachometer_engine::debug! { Probe { proposal_timeout } }

impl Probe {
    /// Creates a probe and registers its series in `registry`.
    ///
    /// If the process has several nodes, give each a [scope](Registry::scope), such as one with its
    /// group as a constant label.
    ///
    /// # Errors
    /// Fails if the registry has too many series. If the application has its own metric with the
    /// name of one of these, that one is left out, with a warning in the log.
    pub fn register(registry: &Registry) -> Result<Probe, Error> {
        let (has_writes, has_reads) = Default::default();
        let shared =
            Arc::new(Shared { has_writes, has_reads, replayed_index: AtomicU64::new(u64::MAX) });
        // Appends are reported late, because a follower commits entries in `step`, before a `Ready`
        // contains them.
        let probe = consensus::Probe::register(registry)?.reports_appends_late();
        Ok(Probe { probe, shared, proposal_timeout: None })
    }

    tachometer_engine::setters! {
        /// Sets the number of ticks after which an uncommitted proposal counts as an error, even if
        /// it is committed later. Set it to the timeout of your clients. The default is five
        /// election timeouts.
        proposal_timeout(ticks: u64) => proposal_timeout;
    }

    /// Declares that the loop ticks at least every two seconds, unless it has called
    /// [`ProbedNode::idle`](super::ProbedNode::idle). A loop that stops for 3 s is then stuck.
    /// Otherwise, it may be idle, and is stuck only if work waits for it.
    pub fn always_ticks(self) -> Probe {
        Probe { probe: self.probe.always_ticks(), ..self }
    }

    /// Makes a busy node cheaper, by estimating the ordinary values in its histograms from a
    /// sample. See [`consensus::Probe::sampled_timing`].
    pub fn sampled_timing(self) -> Probe {
        Probe { probe: self.probe.sampled_timing(), ..self }
    }

    /// Returns a handle that reports how the application answers its clients.
    pub fn requests(&self) -> Requests {
        self.probe.requests()
    }

    /// Returns a handle that reports when the writes of clients arrive, and how they end. From this
    /// call on, only those are counted and timed, and proposals are not.
    pub fn writes(&self) -> Writes {
        self.shared.has_writes.store(true, Relaxed);
        self.probe.writes()
    }

    /// Returns a handle that reports linearizable reads. From this call on, only those are counted
    /// and timed, and calls of `read_index` are not.
    pub fn reads(&self) -> Reads {
        self.shared.has_reads.store(true, Relaxed);
        self.probe.reads()
    }

    /// Returns the metric handles, so that the application can record events that the adapter
    /// cannot see.
    #[inline]
    pub fn metrics(&self) -> &RaftMetrics {
        self.probe.metrics()
    }

    #[inline]
    pub(super) fn timeline(&self) -> &Timeline {
        self.probe.timeline()
    }

    /// Unregisters the probe's series, for example when its group moves to another node. The series
    /// end as described for [`Registry::unregister`]. Register a new probe if the group returns.
    pub fn unregister(&self) {
        self.probe.unregister();
    }
}
