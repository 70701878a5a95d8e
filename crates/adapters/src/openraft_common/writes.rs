//! Counts and times client writes. The [`Timeline`] divides each write into stages.
//!
//! An application may never write through the wrapper of `Raft`. Its writes are called direct.
//! A leader then times each batch from its append until it is applied.

use super::state::ProbeState;
use crate::consensus::stages::Moment;
use crate::consensus::timeline::Timeline;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use tachometer_catalogue::raft::{Outcome, RaftMetrics};
use tachometer_engine::Stamp;

/// The value of `first_direct_index` while no direct writes are tracked.
const NOT_DIRECT: u64 = u64::MAX;

/// Which of a node's writes are direct.
#[derive(Debug)]
pub(crate) struct DirectWrites {
    /// The index from which on the entries are direct writes. Relaxed: only the log's task writes
    /// it, and the entries reach the state machine through a channel.
    first_index: AtomicU64,
    /// Whether a write has ever passed through the wrapper. Relaxed: a write reaches the hooks
    /// through openraft's channel, which makes the store visible to them.
    is_wrapped: AtomicBool,
    /// Whether the application may count direct writes itself. Relaxed: it is set at startup.
    is_counted_by_application: AtomicBool,
}

impl Default for DirectWrites {
    fn default() -> DirectWrites {
        DirectWrites {
            first_index: AtomicU64::new(NOT_DIRECT),
            is_wrapped: AtomicBool::new(false),
            is_counted_by_application: AtomicBool::new(false),
        }
    }
}

impl DirectWrites {
    pub fn leave_counting_to_the_application(&self) {
        set(&self.is_counted_by_application);
    }

    /// Returns `true` if this node appended the entry at `index` as a direct write.
    #[inline]
    pub fn contains(&self, index: u64) -> bool {
        index >= self.first_index.load(Ordering::Relaxed)
    }

    /// Called when the node has appended entries from `first_index` on.
    #[inline]
    pub fn on_appended(&self, first_index: u64, is_leader: bool) {
        let is_direct = is_leader && !self.is_wrapped.load(Ordering::Relaxed);
        if is_direct == (self.first_index.load(Ordering::Relaxed) == NOT_DIRECT) {
            let first_index = if is_direct { first_index } else { NOT_DIRECT };
            self.first_index.store(first_index, Ordering::Relaxed);
        }
    }

    /// Called when the `commands` of direct writes are applied.
    #[inline]
    pub fn on_applied(&self, commands: u64, metrics: &RaftMetrics) {
        if commands > 0 && !self.is_counted_by_application.load(Ordering::Relaxed) {
            metrics.proposals.at(Outcome::Ok).add(commands);
        }
    }
}

/// Sets `flag`, without writing to its cache line if it is already set.
#[inline]
fn set(flag: &AtomicBool) {
    if !flag.load(Ordering::Relaxed) {
        flag.store(true, Ordering::Relaxed);
    }
}

/// A client's write in progress. It is counted when it is dropped, so that a cancelled write counts
/// as an error.
pub(crate) struct ClientWrite<'a> {
    metrics: &'a RaftMetrics,
    timeline: &'a Timeline,
    /// The number of application commands in the write.
    commands: u64,
    proposed: Moment,
    /// The log index of the write, set when it succeeds.
    index: Option<u64>,
}

impl<'a> ClientWrite<'a> {
    #[inline]
    pub fn start<Id, K>(state: &'a ProbeState<Id, K>, commands: u64) -> Self {
        set(&state.direct_writes.is_wrapped);
        let timeline = &*state.timeline;
        let proposed = timeline.moment(Stamp::now());
        Self { metrics: &state.metrics, timeline, commands, proposed, index: None }
    }

    #[inline]
    pub fn succeeded(mut self, index: u64) {
        self.index = Some(index);
    }
}

impl Drop for ClientWrite<'_> {
    #[inline]
    fn drop(&mut self) {
        let outcome = if self.index.is_some() { Outcome::Ok } else { Outcome::Error };
        self.metrics.proposals.at(outcome).add(self.commands);
        self.timeline.on_write_ended(self.proposed, self.index, Stamp::now());
    }
}
