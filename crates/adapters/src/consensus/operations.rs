//! Tracks the operations that a Raft node has in progress, such as log writes. For each kind of
//! operation, gauges report the number in progress and the age of the oldest, which reveals stalls.

use super::writes::WriteRecorder;
use std::sync::Arc;
use std::time::Duration;
use tachometer_catalogue::raft::RaftOperationMetrics;
use tachometer_engine::adapter::{add_weak_collector, attached};
use tachometer_engine::{Collector, Error, Gauge, Operations, Registry, Stages, Unregister as _};

/// The maximum number of simultaneous operations of one kind whose age is tracked. Further
/// operations are counted but not timed. They started after the timed ones, so the age of the
/// oldest timed operation still reveals a stall.
const MAX_TIMED_OPERATIONS: u16 = 32;

// The label values for the kinds of operation.
pub(crate) const LOG_WRITE: &str = "log_write";
pub(crate) const APPLY: &str = "apply";
pub(crate) const SNAPSHOT_INSTALL: &str = "snapshot_install";
pub(crate) const SNAPSHOT_BUILD: &str = "snapshot_build";
/// The handling of a `Ready`, which is a batch of work from tikv's `raft`.
pub(crate) const READY: &str = "ready";

/// The metrics of a node's operations in progress, for `N` kinds of operation.
pub(crate) struct NodeOperations<const N: usize> {
    metrics: RaftOperationMetrics,
    kinds: Arc<[KindMetrics; N]>,
    /// The callback that sets the gauges of `kinds` before each metrics snapshot.
    collector: Collector,
}

/// The tracker and the gauges of one kind of operation.
struct KindMetrics {
    /// Whether a leader's writes wait for operations of this kind.
    delays_writes: bool,
    operations: Operations,
    in_progress: Gauge,
    oldest_age: Gauge,
}

impl<const N: usize> NodeOperations<N> {
    /// Registers the series for each kind of operation in `names`. Also returns a tracker for each
    /// kind, in the same order. All callers that use the same registry scope share the trackers.
    pub fn register(
        registry: &Registry,
        names: [&str; N],
    ) -> Result<(Self, [Operations; N]), Error> {
        let metrics = RaftOperationMetrics::register(registry)?;
        let new_tracker = || Operations::with_capacity(MAX_TIMED_OPERATIONS);
        let kinds = Arc::new(names.map(|name| KindMetrics {
            delays_writes: ![SNAPSHOT_INSTALL, SNAPSHOT_BUILD].contains(&name),
            operations: Operations::clone(&attached(registry, name, new_tracker)),
            in_progress: metrics.in_progress.member([name]),
            oldest_age: metrics.oldest_age.member([name]),
        }));
        let collector = add_weak_collector(registry, &kinds, |kinds| {
            for KindMetrics { operations, in_progress, oldest_age, .. } in kinds {
                in_progress.set(operations.count() as f64);
                oldest_age.set(operations.oldest_age().as_secs_f64());
            }
        });
        let trackers = kinds.each_ref().map(|kind| kind.operations.clone());
        Ok((NodeOperations { metrics, kinds, collector }, trackers))
    }

    /// Returns a recorder for the stages of the node's writes.
    pub fn write_recorder(&self) -> Result<Arc<WriteRecorder>, Error> {
        let stages = Stages::new(&self.metrics.write_duration, &self.metrics.write_stages)?;
        Ok(Arc::new(WriteRecorder::new(stages)))
    }

    /// Returns the age of the oldest operation in progress that a leader's writes wait for.
    pub fn longest_delay(&self) -> Duration {
        let kinds = self.kinds.iter().filter(|kind| kind.delays_writes);
        kinds.map(|kind| kind.operations.oldest_age()).max().unwrap_or_default()
    }

    /// Sets the gauge that reports whether an error has stopped the node.
    pub fn set_failed(&self, has_failed: bool) {
        self.metrics.failed.set(has_failed.into());
    }

    pub fn unregister(&self) {
        self.collector.unregister();
        // Reset the gauges, so that their final values do not report a removed node as stuck.
        for kind in self.kinds.iter() {
            kind.in_progress.set(0.0);
            kind.oldest_age.set(0.0);
        }
        self.set_failed(false);
        self.metrics.unregister();
    }
}
