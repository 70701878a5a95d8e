//! The state that a `Probe` shares with its wrappers around an openraft node's network and storage:
//! metrics, members, elections, and positions in the log.

use super::NodeId;
use super::elections::Elections;
use super::flushes::Flushes;
use super::updater::GaugeUpdates;
use super::writes::DirectWrites;
use crate::consensus::NO_LEADER;
use crate::consensus::append_history::SharedHistory;
use crate::consensus::condition::Condition;
use crate::consensus::members::{Members, Roles, count_changes};
use crate::consensus::operations::{
    APPLY, LOG_WRITE, NodeOperations, SNAPSHOT_BUILD, SNAPSHOT_INSTALL,
};
use crate::consensus::stages::Moment;
use crate::consensus::timeline::Timeline;
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use tachometer_catalogue::raft::{RaftMetrics, SnapshotTrigger};
use tachometer_engine::adapter::{add_weak_collector, attached};
use tachometer_engine::{Collector, Error, Operations, Registry, Stamp, Unregister as _};
use tachometer_support::sync::Mutex;

/// The state of one probe. `K` is the application's implementation of `Contents`.
///
/// The hooks run with cold CPU caches, so the fields are ordered to minimize cache misses. The
/// read-only fields come first, and fit in one cache line if `Id` and `K` are one word each. The
/// fields that hooks write are on later cache lines, so that writes do not invalidate the first
/// line.
#[repr(C, align(64))]
pub(crate) struct ProbeState<Id, K> {
    is_paused: AtomicBool,
    /// Whether `contents` reports when entries were proposed.
    pub has_proposal_times: bool,
    /// Whether `contents` can know the sizes of entries.
    pub has_sizes: bool,
    pub timeline: Arc<Timeline>,
    pub flushes: Arc<Flushes>,
    pub node: Id,
    pub contents: K,
    pub elections: Elections<Id>,

    pub direct_writes: DirectWrites,
    pub members: Members<Id>,

    // Written for each entry.
    commit_index: AtomicU64,
    /// The highest `commit_index` so far, which does not fall when the node restarts.
    highest_commit_index: AtomicU64,
    pub append_history: SharedHistory,

    pub metrics: RaftMetrics,
    pub operations: NodeOperations<4>,
    pub condition: Condition,
    pub snapshot_installs: Operations,
    pub snapshot_builds: Operations,
    /// The roles in the last applied membership, and the log index of the latest membership whose
    /// changes were counted.
    applied_members: Mutex<(Roles<Id>, Option<u64>)>,
    /// Whether a node has started with this probe.
    has_started: AtomicBool,
    /// The index up to which this probe has counted committed entries. It starts at the last index
    /// that was in the log when the process started.
    last_counted_commit: AtomicU64,
    /// Shared by all probes in the scope, so that each committed entry is counted once.
    counted_commits: Arc<CountedCommits>,
    /// The reason that the application has given for the next Raft snapshot.
    pub next_snapshot_trigger: Mutex<Option<SnapshotTrigger>>,
    /// The last term in which the node was the leader.
    leadership: Mutex<Option<Leadership>>,
    /// Copies the metrics that the node reports into the gauges.
    pub gauge_updates: Arc<GaugeUpdates>,
    /// Runs `gauge_updates` before each metrics snapshot.
    pub collector: Collector,
}

impl<Id: NodeId, K> ProbeState<Id, K> {
    /// `flush_blocks_node` says whether this version of openraft waits for each append to be durable.
    pub fn register(
        registry: &Registry,
        node: Id,
        contents: K,
        has_proposal_times: bool,
        flush_blocks_node: bool,
    ) -> Result<Self, Error> {
        let metrics = RaftMetrics::register(registry)?;
        let (operations, [log_writes, _, snapshot_installs, snapshot_builds]) =
            NodeOperations::register(
                registry,
                [LOG_WRITE, APPLY, SNAPSHOT_INSTALL, SNAPSHOT_BUILD],
            )?;
        let condition = Condition::register(registry, operations.write_stages()?)?;
        condition.identify(&node);
        let timeline = operations.new_timeline(condition.writes.clone());
        let durations = metrics.log_append_duration.clone();
        let flushes = Flushes::new(flush_blocks_node, timeline.clone(), log_writes, durations);
        metrics.current_leader.set(NO_LEADER);
        let members = Members::default();
        // Register the series of this node itself.
        members.get_or_register(&metrics, &node);
        let gauge_updates = Arc::<GaugeUpdates>::default();
        Ok(Self {
            metrics,
            operations,
            timeline,
            flushes: Arc::new(flushes),
            condition,
            snapshot_installs,
            snapshot_builds,
            node,
            contents,
            has_proposal_times,
            has_sizes: true,
            elections: Elections::default(),
            members,
            append_history: SharedHistory::default(),
            direct_writes: DirectWrites::default(),
            has_started: AtomicBool::new(false),
            applied_members: Mutex::default(),
            commit_index: AtomicU64::new(0),
            highest_commit_index: AtomicU64::new(0),
            last_counted_commit: AtomicU64::new(0),
            // `attached` returns the one value of this type that the registry's scope stores.
            counted_commits: attached(registry, "", CountedCommits::default),
            next_snapshot_trigger: Mutex::default(),
            is_paused: AtomicBool::new(false),
            leadership: Mutex::default(),
            collector: add_weak_collector(registry, &gauge_updates, GaugeUpdates::update),
            gauge_updates,
        })
    }

    /// Updates the gauges a last time, and unregisters all series.
    pub fn unregister(&self) {
        self.gauge_updates.update();
        self.gauge_updates.stop(|| self.metrics.unregister());
        self.collector.unregister();
        self.operations.unregister();
        self.condition.unregister();
    }

    /// Returns the size that `bytes` computes, or 0 without calling it if sizes are unknown.
    #[inline]
    pub fn size(&self, bytes: impl FnOnce(&K) -> u64) -> u64 {
        if self.has_sizes { bytes(&self.contents) } else { 0 }
    }

    #[inline]
    pub fn is_paused(&self) -> bool {
        // Relaxed: the flag only decides what is recorded, and synchronizes no other data.
        self.is_paused.load(Ordering::Relaxed)
    }

    pub fn set_paused(&self, is_paused: bool) {
        if is_paused == self.is_paused() {
            return;
        }
        // Responses and commits are not timed during a pause. Restart both measurements, so that
        // the pause counts neither as waiting for a peer nor as commit latency.
        self.members.for_each_peer(|peer| peer.link.timer.on_response(Stamp::now()));
        self.timeline.forget_from(0);
        // Relaxed: see `is_paused`.
        self.is_paused.store(is_paused, Ordering::Relaxed);
    }

    /// Returns the index of the last entry that is known to be committed.
    pub fn commit_index(&self) -> u64 {
        // Relaxed: the index is a statistic that synchronizes no other data.
        self.commit_index.load(Ordering::Relaxed)
    }

    pub fn set_commit_index(&self, index: u64) {
        // Relaxed: see `commit_index`.
        self.commit_index.store(index, Ordering::Relaxed);
        let highest = self.highest_commit_index.load(Ordering::Relaxed);
        self.highest_commit_index.store(highest.max(index), Ordering::Relaxed);
    }

    /// Called when the node becomes the leader. It will also commit the entries that it has inherited.
    pub fn prepare_to_lead(&self) {
        if self.timeline.prepare_to_lead() {
            return;
        }
        let first = self.highest_commit_index.load(Ordering::Relaxed) + 1;
        let now = self.timeline.moment(Stamp::now());
        for (indexes, at) in self.append_history.lock().appends_from(first) {
            self.timeline.on_appended(indexes, None, Moment { at: at.to_bits(), ..now });
        }
    }

    /// Counts an append-entries request from `leader`.
    #[inline]
    pub fn on_append_received(&self, leader: &Id) {
        if *leader != self.node {
            self.elections.end_pre_vote();
            self.members.count_append_from(&self.metrics, leader);
        }
    }

    /// Called when a node starts with entries up to `index` in its log. On the probe's first start,
    /// these entries count neither as commits nor as changes of the membership: openraft reports
    /// them again, although most were committed earlier.
    pub fn exclude_existing_entries(&self, index: Option<u64>) {
        // Relaxed: nodes start one after the other, and see `count_committed`.
        if !self.has_started.swap(true, Ordering::Relaxed) {
            self.last_counted_commit.fetch_max(index.unwrap_or(0), Ordering::Relaxed);
            self.applied_members.lock().1 = index;
        }
    }

    /// Returns the index of the last entry counted as committed, shared by all probes that observe
    /// the node `identity`.
    pub fn shared_counted_index(&self, identity: usize) -> Arc<AtomicU64> {
        let mut nodes = self.counted_commits.0.lock();
        nodes.retain(|_, counted_index| counted_index.strong_count() > 0);
        let counted_index = nodes.get(&identity).and_then(Weak::upgrade).unwrap_or_default();
        nodes.insert(identity, Arc::downgrade(&counted_index));
        // Relaxed: see `count_committed`.
        counted_index
            .fetch_max(self.last_counted_commit.load(Ordering::Relaxed), Ordering::Relaxed);
        counted_index
    }

    /// Counts entries up to `index` as committed, skipping those that any probe has already
    /// counted. Skipping matters after a restart, when the node begins at a lower commit index and
    /// reports the same entries again. `shared_index` comes from `shared_counted_index`.
    pub fn count_committed(&self, index: u64, shared_index: &AtomicU64) {
        // Relaxed: the increment depends only on these two atomics, which guard no other data.
        let counted_by_this_probe = self.last_counted_commit.fetch_max(index, Ordering::Relaxed);
        let counted_by_any_probe = shared_index.fetch_max(index, Ordering::Relaxed);
        let already_counted = counted_by_this_probe.max(counted_by_any_probe);
        self.metrics.entries_committed.add(index.saturating_sub(already_counted));
    }

    /// Returns when and at which log index the node became the leader of `term`. The first call in
    /// a term records the current time and `last_index`, the last index of the log.
    pub fn get_or_start_leadership(&self, term: u64, last_index: u64) -> Leadership {
        let mut leadership = self.leadership.lock();
        leadership.take_if(|leadership| leadership.term != term);
        let start =
            || Leadership { term, last_index_at_election: last_index, elected_at: Stamp::now() };
        *leadership.get_or_insert_with(start)
    }

    /// Sets the membership with which the state machine started.
    pub fn set_initial_membership(&self, roles: Roles<Id>) {
        self.applied_members.lock().0 = roles;
    }

    /// Counts the changes in the membership applied at `index`, unless they were counted before a
    /// restart.
    pub fn on_membership_applied(&self, index: Option<u64>, roles: Roles<Id>) {
        let (applied_roles, counted_index) = &mut *self.applied_members.lock();
        if index > *counted_index {
            count_changes(&self.metrics, applied_roles, &roles);
            *counted_index = index;
        }
        *applied_roles = roles;
    }
}

/// For each running node, the index of the last entry that was counted as committed. The key is the
/// node's identity. All probes of one scope share this map.
#[derive(Default)]
struct CountedCommits(Mutex<HashMap<usize, Weak<AtomicU64>>>);

/// Returns the state if the probe is recording: it is neither off (`None`) nor paused.
#[inline]
pub(crate) fn state_if_recording<Id: NodeId, K>(
    state: &Option<Arc<ProbeState<Id, K>>>,
) -> Option<&Arc<ProbeState<Id, K>>> {
    state.as_ref().filter(|state| !state.is_paused())
}

/// A term in which the node leads.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Leadership {
    term: u64,
    /// The last index of the node's log when it was first observed as the leader.
    pub last_index_at_election: u64,
    pub elected_at: Stamp,
}

/// Converts a node's ID to the value of a gauge. An ID that is not a number becomes 0.
pub(crate) fn id_as_gauge_value(id: &impl ToString) -> f64 {
    id.to_string().parse().unwrap_or(0.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resuming_a_probe_that_is_not_paused_changes_nothing() {
        let registry = Registry::new();
        let state = ProbeState::<u64, ()>::register(&registry, 1, (), false, false).unwrap();
        let member = state.members.get_or_register(&state.metrics, &2);
        let peer = member.peer(&state.metrics, &2_u64);
        state.set_paused(false);
        assert!(!peer.link.timer.has_responded());
    }
}
