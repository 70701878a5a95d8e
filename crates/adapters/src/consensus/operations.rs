//! Tracks the operations that a Raft node has in progress, such as log writes. For each kind of
//! operation, gauges report the number in progress and the age of the oldest, which reveals stalls.
//!
//! The node's own tasks report their operations in its [`Timeline`]. An operation that can end on any
//! thread is tracked by [`Operations`].

use super::timeline::Timeline;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tachometer_catalogue::raft::RaftOperationMetrics;
use tachometer_engine::adapter::{add_weak_collector, attached, giving_way};
use tachometer_engine::{Collector, Error, Gauge, Operations, Registry, Unregister as _};
use tachometer_support::sync::Mutex;

/// The maximum number of simultaneous operations of one kind whose age is tracked. Further
/// operations are counted but not timed. They started after the timed ones, so the age of the
/// oldest timed operation still reveals a stall.
const MAX_TIMED_OPERATIONS: u16 = 32;

// The label values for the kinds of operation.
pub(crate) const LOG_WRITE: &str = "log_write";
pub(crate) const APPLY: &str = "apply";
pub(crate) const SNAPSHOT_INSTALL: &str = "snapshot_install";
pub(crate) const SNAPSHOT_BUILD: &str = "snapshot_build";
/// A turn of a node's loop, such as the handling of a `Ready` of tikv's `raft`.
pub(crate) const READY: &str = "ready";

/// The metrics of a node's operations in progress.
pub(crate) struct NodeOperations {
    pub metrics: RaftOperationMetrics,
    kinds: Arc<[KindMetrics; 4]>,
    timelines: Arc<Timelines>,
    /// The callback that sets the gauges of `kinds` before each metrics snapshot.
    collector: Collector,
}

/// The timelines of all nodes that record into one registry scope.
#[derive(Default)]
struct Timelines(Mutex<Vec<Weak<Timeline>>>);

/// The trackers and the gauges of one kind of operation.
struct KindMetrics {
    name: &'static str,
    timelines: Arc<Timelines>,
    operations: Operations,
    in_progress: Gauge,
    oldest_age: Gauge,
}

impl KindMetrics {
    /// Returns the number of operations in progress, and the age of the oldest.
    fn read(&self) -> (usize, Duration) {
        let read_part = |timeline: Arc<Timeline>| match self.name {
            LOG_WRITE => Some(timeline.log_writes.read()),
            APPLY => Some(timeline.applies.read()),
            READY => Some(timeline.read_turn()),
            _ => None,
        };
        let timelines = self.timelines.0.lock();
        let parts = timelines.iter().filter_map(|weak| read_part(weak.upgrade()?));
        let tracked = (self.operations.count(), self.operations.oldest_age());
        parts.fold(tracked, |(count, age), (more, other)| (count + more, age.max(other)))
    }
}

impl NodeOperations {
    /// Registers the series for the kinds of operation that every node has, and for the kind `other`.
    pub fn register(registry: &Registry, other: &'static str) -> Result<Self, Error> {
        let metrics = RaftOperationMetrics::register(&giving_way(registry))?;
        let new_tracker = || Operations::with_capacity(MAX_TIMED_OPERATIONS);
        let timelines = attached(registry, "", Timelines::default);
        let kinds = Arc::new([LOG_WRITE, APPLY, SNAPSHOT_INSTALL, other].map(|name| KindMetrics {
            name,
            timelines: timelines.clone(),
            operations: Operations::clone(&attached(registry, name, new_tracker)),
            in_progress: metrics.in_progress.member([name]),
            oldest_age: metrics.oldest_age.member([name]),
        }));
        let collector = add_weak_collector(registry, &kinds, |kinds| {
            for kind in kinds {
                let (count, age) = kind.read();
                kind.in_progress.set(count as f64);
                kind.oldest_age.set(age.as_secs_f64());
            }
        });
        Ok(NodeOperations { metrics, kinds, timelines, collector })
    }

    /// Returns the tracker of a registered kind. All nodes in one registry scope share it.
    pub fn tracker(&self, name: &str) -> &Operations {
        &self.kinds.iter().find(|kind| kind.name == name).expect("a registered kind").operations
    }

    /// Reports the operations of `timeline` for as long as it exists.
    pub fn watch(&self, timeline: &Arc<Timeline>) {
        let mut timelines = self.timelines.0.lock();
        timelines.retain(|timeline| timeline.strong_count() > 0);
        timelines.push(Arc::downgrade(timeline));
    }

    /// Returns the age of the oldest operation in progress whose kind is among `names`.
    pub fn oldest_age(&self, names: &[&str]) -> Duration {
        let kinds = self.kinds.iter().filter(|kind| names.contains(&kind.name));
        kinds.map(|kind| kind.read().1).max().unwrap_or_default()
    }

    pub fn is_any_in_progress(&self) -> bool {
        self.kinds.iter().any(|kind| kind.read().0 > 0)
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
