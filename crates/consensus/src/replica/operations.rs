//! Tracks the operations that a Raft node has in progress, such as log writes. For each kind of
//! operation, gauges report the number in progress and the age of the oldest, which reveals stalls.
//!
//! The node's own tasks report their operations in its [`Timeline`]. An operation that can end on
//! any thread is tracked by [`Operations`].

use super::registration::Registration;
use crate::series::OPERATION_KINDS;
use crate::series::summary::Ages;
use crate::timeline::Timeline;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use tachometer_engine::{Collector, Operations};
use tachometer_support::sync::Mutex;

/// The number of simultaneous operations of one kind that need no further allocation.
const CAPACITY: u16 = 32;

/// The count and the oldest age for a kind of operation of which none is in progress.
const NOTHING: (usize, Duration) = (0, Duration::ZERO);

// The label values for the kinds of operation.
pub(crate) const LOG_WRITE: &str = "log_write";
pub(crate) const APPLY: &str = "apply";
pub(crate) const SNAPSHOT_INSTALL: &str = "snapshot_install";
pub(crate) const SNAPSHOT_BUILD: &str = "snapshot_build";
/// A turn of a node's loop, such as the handling of a `Ready` of tikv's `raft`.
pub(crate) const READY: &str = "ready";

/// The metrics of a node's operations in progress.
pub(crate) struct NodeOperations {
    kinds: Arc<Kinds>,
}

/// The operations of all nodes that record into one registry scope.
#[derive(Default)]
struct Scope {
    timelines: Mutex<Vec<Weak<Timeline>>>,
    /// The tracker of each kind, once it is used.
    trackers: [OnceLock<Operations>; OPERATION_KINDS],
}

#[repr(C)]
struct Kinds {
    scope: Arc<Scope>,
    /// Whether all gauges are zero. Relaxed: the collector's calls do not overlap.
    are_zero: AtomicBool,
    names: [&'static str; OPERATION_KINDS],
    timeline: Arc<Timeline>,
}

impl Kinds {
    /// Returns the number of operations in progress and the age of the oldest, for each kind.
    fn read(&self) -> [(usize, Duration); OPERATION_KINDS] {
        let mut all = [NOTHING; OPERATION_KINDS];
        for (sum, tracker) in all.iter_mut().zip(&self.scope.trackers) {
            *sum = tracker.get().map_or(NOTHING, |it| (it.count(), it.oldest_age()));
        }
        for timeline in self.scope.timelines.lock().iter().filter_map(Weak::upgrade) {
            let turn = if self.names[OPERATION_KINDS - 1] == READY {
                timeline.read_turn()
            } else {
                NOTHING
            };
            let parts = [
                (0, timeline.log_writes.read()),
                (0, timeline.flush.read()),
                (1, timeline.applies.read()),
                (OPERATION_KINDS - 1, turn),
            ];
            for (kind, (count, age)) in parts {
                all[kind] = (all[kind].0 + count, all[kind].1.max(age));
            }
        }
        all
    }

    fn publish(&self) {
        let all = self.read();
        let are_zero = all == [NOTHING; OPERATION_KINDS];
        // Skip the update only if nothing else can have changed the gauges. Another node in the
        // scope may have set them, and a promoted group gets new ones.
        let is_only_writer =
            || self.scope.timelines.lock().len() == 1 && self.timeline.binding.handovers() == 0;
        let is_unchanged = are_zero && self.are_zero.load(Relaxed);
        if is_unchanged && is_only_writer() {
            return;
        }
        self.are_zero.store(are_zero, Relaxed);
        let series = self.timeline.series();
        for ([in_progress, oldest_age], (count, age)) in
            series.in_progress(self.names).iter().zip(all)
        {
            in_progress.set(count as f64);
            oldest_age.set(age.as_secs_f64());
        }
    }
}

impl NodeOperations {
    /// Registers the series for the kinds of operation that every node has, and for the kind
    /// `other`.
    pub fn register(
        registration: &Registration,
        timeline: &Arc<Timeline>,
        other: &'static str,
    ) -> Self {
        let names = [LOG_WRITE, APPLY, SNAPSHOT_INSTALL, other];
        registration.series.in_progress(names);
        let kinds = Arc::new(Kinds {
            scope: registration.common(),
            are_zero: AtomicBool::new(false),
            names,
            timeline: timeline.clone(),
        });
        let operations = NodeOperations { kinds };
        operations.watch(timeline);
        operations
    }

    /// Returns the tracker of a registered kind. All nodes in one registry scope share it.
    pub fn tracker(&self, name: &str) -> &Operations {
        let kind = self.kinds.names.iter().position(|it| *it == name).expect("a registered kind");
        self.kinds.scope.trackers[kind].get_or_init(|| Operations::with_capacity(CAPACITY))
    }

    /// Reports the operations of `timeline` for as long as it exists.
    fn watch(&self, timeline: &Arc<Timeline>) {
        let mut timelines = self.kinds.scope.timelines.lock();
        timelines.retain(|timeline| timeline.strong_count() > 0);
        timelines.push(Arc::downgrade(timeline));
        if timelines.len() > 1 {
            timelines
                .iter()
                .filter_map(Weak::upgrade)
                .for_each(|it| it.is_shared.store(true, Relaxed));
        }
    }

    /// Sets the gauges.
    pub fn publish(&self) {
        self.kinds.publish();
    }

    /// Sets the gauges before each metrics snapshot, for a node whose own collector does not.
    pub fn add_collector(&self, registration: &Registration) -> Option<Collector> {
        registration.add_collector(&self.kinds, Kinds::publish)
    }

    pub fn were_none_published(&self) -> bool {
        self.kinds.are_zero.load(Relaxed)
    }

    pub(crate) fn oldest_ages(&self) -> Ages {
        let [log_write, apply, snapshot, other] =
            self.kinds.read().map(|(count, age)| if count > 0 { age } else { Duration::ZERO });
        if self.kinds.names[OPERATION_KINDS - 1] == READY {
            Ages { log_write, apply, snapshot, turn: other }
        } else {
            Ages { log_write, apply, snapshot: snapshot.max(other), turn: Duration::ZERO }
        }
    }

    pub fn is_any_in_progress(&self) -> bool {
        self.kinds.read().iter().any(|(count, _)| *count > 0)
    }

    /// Resets the gauges, so that their final values do not report a removed node as stuck.
    pub fn reset(&self) {
        for gauge in self.kinds.timeline.series().in_progress(self.kinds.names).iter().flatten() {
            gauge.set(0.0);
        }
    }
}
