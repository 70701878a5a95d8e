//! Exports the last index and the commit index of an openraft node, and counts its commits.
//!
//! The node reports its indexes together, but only between two rounds of its loop. The hooks of its
//! log see the last index and the commit index earlier, and publish them before they record
//! anything that depends on them. The two are upper bounds of the other indexes and of the counts,
//! so a metrics snapshot is consistent if it has their newest values. They are therefore read again
//! after the snapshot has collected all series, and [correct](Amendments) it.

use crate::replica::registration::Registration;
use crate::timeline::Timeline;
use std::collections::HashMap;
use std::sync::{Arc, Weak};
use tachometer_engine::adapter::Amendments;
use tachometer_support::sync::Mutex;

/// The index up to which any probe has counted the commits of one running node.
pub(crate) type CountedIndex = Arc<Mutex<u64>>;

/// The [`CountedIndex`] of each running node in a scope, by its identity.
#[derive(Default)]
struct CountedIndexes(Mutex<HashMap<usize, Weak<Mutex<u64>>>>);

pub(crate) struct Indexes {
    /// Holds the last log index and the commit index, in a cache line that the log's hooks write
    /// anyway.
    timeline: Arc<Timeline>,

    state: Mutex<State>,
    nodes: Arc<CountedIndexes>,
}

#[derive(Default)]
struct State {
    /// The index up to which this probe has counted commits. It keeps them from being counted twice
    /// when a restarted node reports them again.
    counted: u64,
    /// The highest commit index before the last start of a node.
    earlier_committed: u64,
    /// The indexes that the node last reported, or `None` while the gauges are not updated.
    reported: Option<Reported>,
}

/// What a running node has last reported.
pub(crate) struct Reported {
    pub last: u64,
    pub committed: u64,
    pub counted: CountedIndex,
}

impl Indexes {
    pub fn new(registration: &Registration, timeline: Arc<Timeline>) -> Indexes {
        Indexes { timeline, state: Mutex::default(), nodes: registration.common() }
    }

    /// Called when a node starts, which may have lost the log of its predecessor.
    pub fn on_started(&self, last: u64) {
        self.restore_committed(self.timeline.commit_index.get().min(last));
        self.timeline.last_index.set(last);
    }

    /// Sets the commit index of a node that starts, which may be below that of its predecessor.
    pub fn restore_committed(&self, index: u64) {
        raise(&mut self.state.lock().earlier_committed, self.timeline.commit_index.get());
        self.timeline.commit_index.set(index);
    }

    /// Returns the highest commit index so far. Unlike the commit index, this does not fall when
    /// the node restarts.
    pub fn highest_committed(&self) -> u64 {
        self.state.lock().earlier_committed.max(self.timeline.commit_index.get())
    }

    /// Leaves the entries up to `index` out of the count of commits.
    pub fn count_commits_after(&self, index: u64) {
        raise(&mut self.state.lock().counted, index);
    }

    /// Returns the index up to which the commits of the node `identity` are counted. All probes of
    /// that node share it, so that they count each commit once.
    pub fn counted_index(&self, identity: usize) -> CountedIndex {
        // Drop the reference to the former node's index first. An identity is an address, which the
        // next node may reuse.
        self.freeze();
        let counted = self.state.lock().counted;
        let mut nodes = self.nodes.0.lock();
        nodes.retain(|_, index| index.strong_count() > 0);
        let index = nodes.get(&identity).and_then(Weak::upgrade).unwrap_or_default();
        nodes.insert(identity, Arc::downgrade(&index));
        raise(&mut index.lock(), counted);
        index
    }

    /// Sets the series, and returns the commit index.
    pub fn publish(&self, reported: Reported) -> u64 {
        let state = &mut *self.state.lock();
        self.export(state.reported.insert(reported), &mut state.counted)
    }

    /// Leaves the series as they are until the next [`Indexes::publish`].
    pub fn freeze(&self) {
        self.state.lock().reported = None;
    }

    pub fn is_live(&self) -> bool {
        self.state.lock().reported.is_some()
    }

    pub fn amend(&self, amendments: &mut Amendments) {
        let State { counted, reported: Some(reported), .. } = &mut *self.state.lock() else {
            return;
        };
        self.export(reported, counted);
        let series = self.timeline.series();
        amendments.counter(&series.raft.entries_committed);
        amendments.gauge(&series.raft.commit_index);
        amendments.gauge(&series.raft.last_log_index);
    }

    fn export(&self, reported: &Reported, counted: &mut u64) -> u64 {
        let committed = self.timeline.commit_index.get().max(reported.committed);
        let series = self.timeline.series();
        // Take the highest of the indexes as the log's end. Installing a Raft snapshot, or
        // appending while the probe is paused, extends the log without the hooks seeing it.
        series
            .raft
            .last_log_index
            .set(self.timeline.last_index.get().max(reported.last).max(committed) as f64);
        series.raft.commit_index.set(committed as f64);
        let new = raise(counted, committed).min(raise(&mut reported.counted.lock(), committed));
        series.raft.entries_committed.add(new);
        committed
    }
}

/// Raises `index` to at least `least`, and returns by how much.
fn raise(index: &mut u64, least: u64) -> u64 {
    let increase = least.saturating_sub(*index);
    *index += increase;
    increase
}
