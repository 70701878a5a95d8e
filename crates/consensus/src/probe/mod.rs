//! The probe for any consensus loop. A [`Probe`] starts a [`Node`], whose calls only store indexes
//! and counts. The [collector] sets the gauges from those before each metrics snapshot.

mod accounting;
mod collector;
mod dormant;
mod node;

#[cfg(feature = "raft-base")]
pub(crate) use node::Leaderless;
pub use node::{Node, Request, Role};

use crate::replica::clients::{Reads, Writes};
use crate::replica::requests::Requests;
use collector::Shared;
use std::sync::Arc;
use tachometer_catalogue::raft::RaftMetrics;
use tachometer_engine::{Collector, Error, Registry};

/// The metrics of one node of a consensus group. See the [module documentation](crate::consensus).
///
/// A probe can be reused after its node restarts. Clones refer to the same metrics.
#[derive(Clone)]
#[must_use = "the probe records nothing until it starts a node"]
pub struct Probe {
    pub(crate) shared: Arc<Shared>,
    always_ticks: bool,
    /// The callback that runs [`Shared::collect`] before each metrics snapshot.
    collector: Option<Collector>,
}

tachometer_engine::debug! { Probe { always_ticks } }

impl Probe {
    /// Creates a probe and registers its series in `registry`.
    ///
    /// If the process has several nodes, give each a [scope](Registry::scope), such as one with its
    /// group as a constant label. For many groups, use [`Groups`](crate::consensus::Groups).
    ///
    /// # Errors
    /// Fails if the registry has too many series. If the application has its own metric with the
    /// name of one of these, that one is left out, with a warning in the log.
    pub fn register(registry: &Registry) -> Result<Probe, Error> {
        let (shared, collector) = Shared::register(registry)?;
        Ok(Probe { shared, always_ticks: false, collector })
    }

    /// Declares that the loop calls [`Node::tick`] at least every two seconds, unless it has called
    /// [`Node::idle`]. A loop that makes no call for 3 s is then stuck. Otherwise, it is stuck only
    /// if work waits for it.
    pub fn always_ticks(mut self) -> Probe {
        self.always_ticks = true;
        self
    }

    /// Makes a busy node cheaper, by estimating the ordinary values in its histograms from a
    /// sample. This applies to all clones of the probe, and to the handles that it has returned.
    ///
    /// From about 300 operations of one kind per second on, the probe records them fully only in
    /// short windows at irregular intervals. The windows cover an eighth of the time at that rate,
    /// and as little as 3 % at high rates. Between the windows, the probe still reads the clock,
    /// but an operation of ordinary duration is only counted, in a coarse bucket. Operations that
    /// end within the same millisecond can count as one towards the rate.
    ///
    /// - Counts, indexes, outcomes and operations in progress are exact in each snapshot. With
    ///   openraft, the handles that count append-entries requests are updated only when a snapshot
    ///   is taken.
    /// - The count of a histogram is exact, but operations that end while a snapshot is taken can
    ///   appear only in the next. Two histograms can therefore be out of order.
    /// - A slow operation is recorded exactly, and a slow write is listed with its stages. An
    ///   operation is slow from about a fifth above the highest recent 98th percentile on, and
    ///   always if it exceeds both 1 ms and four times the recent median.
    /// - Ordinary durations, their sums and batch sizes are rounded by up to 3.2 %. Their stages
    ///   are estimates, for which a second has as few as 30 windows.
    ///   `raft_estimated_observations_total` counts the estimated values.
    /// - Requests that exceed the expected latency are counted exactly. If that latency is so low
    ///   that it is an ordinary duration, they are rounded too, and not listed.
    /// - After a failure, or a duration of 50 ms or more, everything is recorded until a whole
    ///   snapshot interval has been calm.
    pub fn sampled_timing(self) -> Probe {
        self.shared.replica.sample_timing();
        self
    }

    /// Declares that committed and acknowledged entries are in the log, even before their append is
    /// reported.
    #[cfg(feature = "raft-base")]
    pub(crate) fn reports_appends_late(self) -> Probe {
        self.shared.state.lock().has_late_appends = true;
        self
    }

    /// Returns the writer for the loop of the node `id`. The node counts as running until the
    /// writer is dropped, or the probe starts another node. In the second case, the old writer's
    /// calls cease to count within 20 ms.
    ///
    /// If a panic drops the writer, the node counts as failed.
    pub fn start(&self, id: u64) -> Node {
        Node::start(self.shared.clone(), id, self.always_ticks)
    }

    /// Returns a handle that reports how the application answers its clients.
    ///
    /// After [`unregister`](Self::unregister), the handle records nothing, so get a new one from
    /// the next probe. Until you do, the health report lists the node as unchecked.
    pub fn requests(&self) -> Requests {
        self.shared.replica.requests()
    }

    /// Returns a handle that reports the writes of clients. From this call on, only those are
    /// counted and timed, and [`Node::proposed`] times nothing.
    pub fn writes(&self) -> Writes {
        self.shared.replica.writes()
    }

    /// Returns a handle that reports linearizable reads.
    pub fn reads(&self) -> Reads {
        self.shared.replica.reads().clone()
    }

    /// Returns the metric handles, for events that have no call, such as snapshots taken. In
    /// [`Groups`](crate::consensus::Groups), they are those that the groups share, and their gauges
    /// are not exported.
    #[inline]
    pub fn metrics(&self) -> &RaftMetrics {
        &self.shared.replica.registration.series.raft
    }

    #[cfg(feature = "raft-base")]
    #[inline]
    pub(crate) fn timeline(&self) -> &crate::timeline::Timeline {
        &self.shared.replica.timeline
    }

    /// Unregisters the probe's series, for example when its group moves to another node. The series
    /// end as described for [`Registry::unregister`]. Register a new probe if the group returns.
    pub fn unregister(&self) {
        if let Some(collector) = &self.collector {
            collector.unregister();
        }
        self.shared.collect();
        self.shared.replica.unregister();
    }
}
