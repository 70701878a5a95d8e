//! Tracks the operations that a Raft node has in progress, such as log writes. For each kind of
//! operation, gauges report the number in progress and the age of the oldest, which reveals stalls.
//!
//! The node's own tasks report their operations in its [`Timeline`]. An operation that can end on any
//! thread is tracked by [`Operations`].

use super::activity::InProgress;
use super::stages::WriteRecorder;
use super::timeline::Timeline;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tachometer_catalogue::raft::{RaftOperationMetrics, WriteStage};
use tachometer_engine::adapter::{add_weak_collector, attached};
use tachometer_engine::{Collector, Error, Gauge, Operations, Registry, Stages, Unregister as _};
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
/// The handling of a `Ready`, which is a batch of work from tikv's `raft`.
pub(crate) const READY: &str = "ready";

/// The metrics of a node's operations in progress, for `N` kinds of operation.
pub(crate) struct NodeOperations<const N: usize> {
    metrics: RaftOperationMetrics,
    kinds: Arc<[KindMetrics; N]>,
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
    /// Returns the part of `timeline` that holds this kind of operation.
    fn part_of<'a>(&self, timeline: &'a Timeline) -> Option<&'a InProgress> {
        match self.name {
            LOG_WRITE => Some(&timeline.log_writes),
            APPLY => Some(&timeline.applies),
            READY => Some(&timeline.readies),
            _ => None,
        }
    }

    /// Returns the number of operations in progress, and the age of the oldest.
    fn read(&self) -> (usize, Duration) {
        let timelines = self.timelines.0.lock();
        let parts =
            timelines.iter().filter_map(|weak| Some(self.part_of(&*weak.upgrade()?)?.read()));
        let tracked = (self.operations.count(), self.operations.oldest_age());
        parts.fold(tracked, |(count, age), (more, other)| (count + more, age.max(other)))
    }
}

impl<const N: usize> NodeOperations<N> {
    /// Registers the series for each kind of operation in `names`. Also returns a tracker for each
    /// kind, in the same order. All callers that use the same registry scope share the trackers.
    pub fn register(
        registry: &Registry,
        names: [&'static str; N],
    ) -> Result<(Self, [Operations; N]), Error> {
        let metrics =
            RaftOperationMetrics::register(&tachometer_engine::adapter::giving_way(registry))?;
        let new_tracker = || Operations::with_capacity(MAX_TIMED_OPERATIONS);
        let timelines = attached(registry, "", Timelines::default);
        let kinds = Arc::new(names.map(|name| KindMetrics {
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
        let trackers = kinds.each_ref().map(|kind| kind.operations.clone());
        Ok((NodeOperations { metrics, kinds, timelines, collector }, trackers))
    }

    /// Returns a recorder for the stages of the node's writes.
    pub fn write_stages(&self) -> Result<Stages<WriteStage>, Error> {
        Stages::new(&self.metrics.write_duration, &self.metrics.write_stages)
    }

    /// Returns a timeline whose operations are reported for as long as it exists.
    pub fn new_timeline(&self, recorder: Arc<WriteRecorder>) -> Arc<Timeline> {
        let timeline = Arc::new(Timeline::new(recorder));
        let mut timelines = self.timelines.0.lock();
        timelines.retain(|timeline| timeline.strong_count() > 0);
        timelines.push(Arc::downgrade(&timeline));
        timeline
    }

    /// Returns the age of the oldest operation in progress that a leader's writes wait for.
    pub fn longest_delay(&self) -> Duration {
        let kinds = self.kinds.iter().filter(|kind| [LOG_WRITE, APPLY, READY].contains(&kind.name));
        kinds.map(|kind| kind.read().1).max().unwrap_or_default()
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

#[cfg(test)]
mod tests {
    use super::*;
    use tachometer_catalogue::raft::RaftConditionMetrics;

    #[test]
    fn the_timelines_of_stopped_nodes_do_not_accumulate() {
        let registry = Registry::new();
        let (operations, _) = NodeOperations::register(&registry, [APPLY]).unwrap();
        let condition = RaftConditionMetrics::register(&registry).unwrap();
        let recorder = Arc::new(WriteRecorder::new(operations.write_stages().unwrap(), &condition));
        for _ in 0..10 {
            operations.new_timeline(recorder.clone());
        }
        assert_eq!(operations.timelines.0.lock().len(), 1);
    }
}
