//! The state that a `Probe` shares with its wrappers around an openraft node's network and storage:
//! metrics, members, elections, and positions in the log.

use super::NodeId;
use super::core_monitor::CoreMonitor;
use super::direct_writes::DirectWrites;
use super::flushes::Flushes;
use super::indexes::Indexes;
use super::ticker::Ticker;
use super::updater::GaugeUpdates;
use super::votes::{Vote, Votes};
use crate::consensus::Reads;
use crate::primitives::own_entries::OwnEntries;
use crate::recording::member::Member;
use crate::replica::Replica;
use crate::replica::members::{Roles, count_changes};
use crate::replica::operations::{LOG_WRITE, SNAPSHOT_BUILD};
use crate::series::id_as_gauge_value;

use crate::recording::link::Traffic;
use crate::timeline::Timeline;
use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use tachometer_catalogue::raft::SnapshotTrigger;
use tachometer_engine::{Collector, Error, Registry};
use tachometer_support::sync::Mutex;

/// A cached leader and its series. Without `AssertUnwindSafe`, the probes would be unwind safe only
/// if `Id` is.
type KnownLeader<Id> = AssertUnwindSafe<OnceLock<(Id, Weak<Member>)>>;

/// What is known about the nodes that have used a probe.
#[derive(Default)]
pub(crate) struct Incarnations {
    /// The number of nodes that have started.
    pub started: u64,
    /// Whether a task of the newest node has panicked.
    pub has_panicked: bool,
    pub is_unregistered: bool,
}

impl Incarnations {
    /// Returns whether a node has started with the probe's wrapper of its log.
    #[cfg(feature = "openraft-0-10")]
    pub fn has_wrapped_log(&self) -> bool {
        self.started > 0
    }
}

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
    /// Whether the application reports its reads. Relaxed, like `is_paused`.
    pub has_reads: AtomicBool,
    pub flushes: Arc<Flushes>,

    pub node: Id,
    pub contents: K,
    pub votes: Votes,

    pub direct_writes: DirectWrites,
    pub own_entries: OwnEntries,
    /// A cache of the first leaders that this node has heard from. Looking up any other takes
    /// several cache misses.
    leaders: [KnownLeader<Id>; 6],

    // This comes after the fields that are only read, because the hooks write it for each entry.
    pub replica: Replica<Id>,

    /// Spawns a task on the node's executor. Set once the probe follows a node.
    pub spawn_ticker: OnceLock<fn(Ticker)>,
    /// The flag with which the newest log wrapper tells its ticker task that the node is busy. It
    /// is kept here until that task is spawned.
    pub next_ticker: Mutex<Option<Weak<AtomicBool>>>,
    /// The roles in the last applied membership, and the log index of the latest membership whose
    /// changes were counted.
    applied_members: Mutex<(Roles<Id>, Option<u64>)>,
    pub incarnations: Mutex<Incarnations>,
    /// Whether a node has started with this probe.
    has_started: AtomicBool,
    /// The reason that the application has given for the next Raft snapshot.
    pub next_snapshot_trigger: Mutex<Option<SnapshotTrigger>>,
    /// Copies the metrics that the node reports into the gauges.
    pub gauge_updates: Arc<GaugeUpdates>,
    pub core_monitor: Arc<CoreMonitor>,
    pub indexes: Arc<Indexes>,

    /// The five collectors: for the operations in progress, the slowest write, `gauge_updates`,
    /// `core_monitor`, and the amendment of `indexes`.
    collectors: [Option<Collector>; 5],
}

impl<Id: NodeId, K> ProbeState<Id, K> {
    /// `flush_blocks_node` says whether this version of openraft waits for each append to be
    /// durable.
    pub fn register(
        registry: &Registry,
        node: Id,
        contents: K,
        has_proposal_times: bool,
        flush_blocks_node: bool,
    ) -> Result<Self, Error> {
        let is_polled = true;
        let replica = Replica::register(registry, SNAPSHOT_BUILD, is_polled)?;
        replica.identify(&node);
        let (registration, timeline) = (&replica.registration, replica.timeline.clone());
        let log_writes = replica.operations.tracker(LOG_WRITE).clone();
        let gauge_updates = Arc::<GaugeUpdates>::default();
        let core_monitor = Arc::new(CoreMonitor::new(timeline.clone()));
        let indexes = Arc::new(Indexes::new(registration, timeline.clone()));
        let collectors = [
            replica.operations.add_collector(registration),
            // The slowest write has a collector of its own, because a write can end after its node
            // has stopped and the updater is gone.
            registration.add_collector(&timeline, Timeline::publish_slowest),
            registration.add_collector(&gauge_updates, GaugeUpdates::update),
            registration.add_collector(&core_monitor, CoreMonitor::publish),
            registration.add_amending_collector(&indexes, Indexes::is_live, Indexes::amend),
        ];
        Ok(Self {
            replica,
            flushes: Arc::new(Flushes::new(flush_blocks_node, timeline, log_writes)),
            spawn_ticker: OnceLock::new(),
            next_ticker: Mutex::default(),
            node,
            contents,
            has_proposal_times,
            has_reads: AtomicBool::new(false),
            votes: Votes::default(),
            leaders: Default::default(),

            direct_writes: DirectWrites::default(),
            own_entries: OwnEntries::default(),
            incarnations: Mutex::default(),
            has_started: AtomicBool::new(false),
            applied_members: Mutex::default(),
            next_snapshot_trigger: Mutex::default(),
            is_paused: AtomicBool::new(false),
            collectors,
            indexes,
            core_monitor,
            gauge_updates,
        })
    }

    /// Updates the gauges a last time, and unregisters all series.
    pub fn unregister(&self) {
        self.incarnations.lock().is_unregistered = true;
        for collector in self.collectors.iter().flatten() {
            collector.unregister();
        }
        self.gauge_updates.update();
        self.replica.timeline.publish_slowest();
        self.core_monitor.stop();
        // Unregister the replica after `stop` has returned, and not in its closure. The closure
        // runs under the lock of `gauge_updates`, for which a scan of the node's groups may be
        // waiting. That would deadlock, because unregistering waits for the scan.
        self.gauge_updates.stop(|| ());
        self.replica.unregister();
        self.indexes.freeze();
    }

    /// Returns the size that `bytes` computes, or 0 without calling it if sizes are unknown.
    #[inline]
    pub fn size(&self, bytes: impl FnOnce(&K) -> u64) -> u64 {
        if self.replica.has_sizes { bytes(&self.contents) } else { 0 }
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
        // Reset each peer's silence. Responses are not seen during a pause, and that time must not
        // count as waiting for the peer.
        self.replica.members.for_each_peer(|peer| peer.link.on_response(self.replica.running()));
        // Relaxed: see `is_paused`.
        self.is_paused.store(is_paused, Ordering::Relaxed);
    }

    /// Returns the handle for the reads that pass through the wrapper, if those are recorded.
    pub fn wrapped_reads(&self) -> &Reads {
        let is_off = self.is_paused() || self.has_reads.load(Ordering::Relaxed);
        if is_off { Reads::off() } else { self.replica.reads() }
    }

    /// Counts an append-entries request from `leader`.
    #[inline]
    pub fn on_append_received(&self, leader: &Id) {
        if *leader != self.node {
            self.votes.end_pre_vote();
            let is_tallied = self.replica.timeline.sampling.is_enabled();
            match self
                .leaders
                .iter()
                .find_map(|it| it.get().filter(|it| it.0 == *leader)?.1.upgrade())
            {
                Some(member) if is_tallied => member.received.add(1),
                Some(member) => member.as_peer().link.counters[Traffic::Received as usize].inc(),
                None => self.on_other_leader(leader),
            }
        }
    }

    #[cold]
    fn on_other_leader(&self, leader: &Id) {
        let member = self.replica.members.peer(leader).unwrap_or_else(|| self.replica.peer(leader));
        member.as_peer().link.counters[Traffic::Received as usize].inc();
        if let Some(free) = self.leaders.iter().find(|it| it.get().is_none()) {
            self.replica.timeline.peers.add(&member);
            _ = free.set((leader.clone(), Arc::downgrade(&member)));
        }
    }

    /// Called when a node starts with entries up to `index` in its log. On the probe's first start,
    /// these entries count neither as commits nor as changes of the membership: openraft reports
    /// them again, although most were committed earlier.
    pub fn exclude_existing_entries(&self, index: Option<u64>) {
        // Relaxed: nodes start one after the other.
        if !self.has_started.swap(true, Ordering::Relaxed) {
            self.indexes.count_commits_after(index.unwrap_or(0));
            self.applied_members.lock().1 = index;
        }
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
            count_changes(&self.replica.series().raft, applied_roles, &roles);
            *counted_index = index;
        }
        *applied_roles = roles;
    }
}

impl<Id: NodeId, K> ProbeState<Id, K> {
    /// Called at startup with the last saved vote, because a former leader can resume leading
    /// without a new vote.
    pub fn on_vote_restored(&self, vote: Vote<Id>) {
        self.replica.discard_campaign();
        if vote.is_committed {
            self.replica.restore_term(vote.term, vote.candidate.clone());
            self.on_vote_saved(vote);
        }
    }

    /// Stops expecting the cancelled writes to be applied, once the node is a follower and has
    /// applied all entries that it appended for clients. Any that are still outstanding were lost
    /// or refused.
    #[inline]
    pub fn forget_lost_writes(&self) {
        if self.votes.is_following() && self.own_entries.are_applied() {
            self.direct_writes.forget_cancelled();
        }
    }

    /// Called before a vote is saved. A write that arrives from now on may wait until the node
    /// leads.
    pub fn on_saving_vote(&self) {
        self.forget_lost_writes();
        self.votes.on_saving();
    }

    /// Called when a vote is durable.
    pub fn on_vote_saved(&self, Vote { term, candidate, is_committed }: Vote<Id>) {
        let (replica, is_for_this_node) = (&self.replica, candidate.as_ref() == Some(&self.node));
        self.votes.on_saved(is_for_this_node, is_committed);
        if let Some(leader) = candidate.filter(|_| is_committed) {
            let series = replica.series();
            series.raft.current_term.set(term as f64);
            series.raft.current_leader.set(id_as_gauge_value(&leader.to_string()));
            if replica.on_leader(term, &leader, is_for_this_node) {
                self.own_entries.on_elected();
            }
        } else if !is_for_this_node {
            replica.on_leaderless();
        } else if replica.on_candidate(term) {
            // A candidate starts with its own vote.
            replica.on_vote_granted(term);
        }
    }
}

impl<Id, K> ProbeState<Id, K> {
    /// Spawns the task that shows whether the node's executor runs, unless the current log already
    /// has one. Must be called on the node's task. Returns `false` if the probe follows no node
    /// yet.
    #[cold]
    pub fn start_ticker(&self) -> bool {
        let Some(spawn) = self.spawn_ticker.get() else { return false };
        let is_busy = self.next_ticker.lock().take();
        if let Some(is_busy) = is_busy {
            let (timeline, core_monitor) =
                (self.replica.timeline.clone(), self.core_monitor.clone());
            spawn(Ticker { timeline, core_monitor, is_busy });
        }
        true
    }
}

/// Returns the state if the probe is recording: it is neither off (`None`) nor paused.
#[inline]
pub(crate) fn state_if_recording<Id: NodeId, K>(
    state: &Option<Arc<ProbeState<Id, K>>>,
) -> Option<&Arc<ProbeState<Id, K>>> {
    state.as_ref().filter(|state| !state.is_paused())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resuming_a_probe_that_is_not_paused_changes_nothing() {
        let registry = Registry::new();
        let state = ProbeState::<u64, ()>::register(&registry, 1, (), false, false).unwrap();
        let member = state.replica.peer(&2);
        state.set_paused(false);
        assert!(!member.as_peer().link.has_responded());
    }
}
