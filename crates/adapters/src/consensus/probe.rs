//! The public probe, and the collector that reads what its [`Node`] publishes.

use super::clients::{Reads, Writes};
use super::link::Link;
use super::member::Peer;
use super::node::Node;
use super::now;
use super::operations::READY;
use super::replica::{Liveness, Replica, Status};
use super::requests::Requests;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tachometer_catalogue::raft::RaftMetrics;
use tachometer_engine::adapter::add_weak_collector;
use tachometer_engine::{Collector, Error, Registry};
use tachometer_support::sync::Mutex;

/// How long a peer may leave a request unanswered before it counts as down, unless ticks decide.
const PEER_TIMEOUT: Duration = Duration::from_secs(3);

/// How long after an election the followers have to report their progress.
const ELECTION_GRACE: Duration = Duration::from_secs(1);

/// The value of `Words::committed` until a commit index is reported.
pub(super) const UNKNOWN: u64 = u64::MAX;

/// The metrics of one node of a consensus group. See the [module documentation](super).
///
/// A probe can be reused after its node restarts. Clones refer to the same metrics.
#[derive(Clone)]
#[must_use = "the probe records nothing until it starts a node"]
pub struct Probe {
    pub(super) shared: Arc<Shared>,
    pub(super) always_ticks: bool,
    /// The callback that runs [`Shared::collect`] before each metrics snapshot.
    collector: Collector,
}

/// What a node publishes with plain stores. All accesses are relaxed, because the values are
/// statistics that synchronize no other data.
#[derive(Default)]
#[repr(C)]
pub(super) struct Words {
    /// The index after the last entry of the log.
    pub log_end: AtomicU64,
    pub durable: AtomicU64,
    pub committed: AtomicU64,
    pub applied: AtomicU64,
    /// Whether the loop is in an append or an apply.
    pub is_blocked: AtomicBool,
    pub knows_progress: AtomicBool,
    /// Whether the application has declared the group idle.
    pub is_idle: AtomicBool,
    /// The end of the entries that have been in the log since the role last changed. A leader that
    /// appends no entry of its own need not commit those.
    pub inherited_end: AtomicU64,
    /// The number of nodes that have started, which changes under the lock of the [`State`]. A node may
    /// start before its predecessor is dropped, so this number tells it whether it is still the newest.
    pub starts: AtomicU64,
}

#[repr(C, align(64))]
pub(super) struct Shared {
    pub words: Words,
    pub replica: Replica<u64>,
    pub state: Mutex<State>,
}

/// What changes seldom.
#[derive(Default)]
pub(super) struct State {
    pub running: Option<Running>,
    /// The last term for which a leader change was counted.
    pub leader_term: Option<u64>,
    /// The index up to which commits are counted. Those from before the first start never are.
    pub counted_commit: Option<u64>,
}

pub(super) struct Running {
    pub id: u64,
    pub status: Status<u64>,
    /// Whether the node decides by its ticks which peers are down.
    pub counts_ticks: bool,
}

impl Shared {
    /// Sets the gauges from `state` and the node's words.
    pub fn update(&self, state: &mut State) {
        let Some(Running { id, status, counts_ticks }) = &mut state.running else { return };
        let (words, replica) = (&self.words, &self.replica);
        status.committed = Some(words.committed.load(Relaxed)).filter(|index| *index != UNKNOWN);
        status.last_index = words.log_end.load(Relaxed).saturating_sub(1);
        let has_own_entries = words.log_end.load(Relaxed) > words.inherited_end.load(Relaxed);
        status.waiting_at =
            status.committed.filter(|index| *index < status.last_index && has_own_entries);
        status.is_idle = words.is_idle.load(Relaxed)
            && replica.writes.get().is_none_or(|writes| writes.open().is_none());
        status.durable = words.durable.load(Relaxed);
        status.last_applied = words.applied.load(Relaxed);
        // Followers need not confirm anything until their leader has appended an entry.
        status.knows_progress = words.knows_progress.load(Relaxed) && has_own_entries;
        for (peer, matched) in status.replication.iter_mut().flatten() {
            let member = replica.members.get_or_register(&replica.metrics, peer);
            *matched = member.peer.get().map(|it| it.link.acknowledged()).filter(|it| *it > 0);
        }
        if let (Some(committed), Some(counted)) = (status.committed, &mut state.counted_commit) {
            replica.metrics.entries_committed.add(committed.saturating_sub(*counted));
            *counted = committed.max(*counted);
        }
        replica.members.for_each_peer(Peer::publish_traffic);
        let entries = status.last_index.saturating_sub(status.purged_index);
        replica.metrics.log_entries.set(entries as f64);
        let is_responsive = |link: &Link, silence| match counts_ticks {
            true => !link.is_late.load(Relaxed),
            false => silence <= PEER_TIMEOUT,
        };
        let liveness = Liveness { timeout: ELECTION_GRACE, is_responsive: &is_responsive };
        replica.update(id, status, liveness);
    }

    fn collect(&self) {
        let mut state = self.state.lock();
        if state.running.is_some() {
            self.update(&mut state);
            let silence = self.replica.timeline.presence.last_seen(now());
            let seconds = silence.map_or(f64::NAN, |silence| silence.as_secs_f64());
            self.replica.condition.metrics.loop_silence.set(seconds);
            let is_in_turn = self.replica.timeline.read_turn().0 > 0;
            self.replica.publish(is_in_turn || self.words.is_blocked.load(Relaxed));
        } else {
            self.replica.publish_links();
        }
        self.replica.timeline.recorder.publish_slowest();
    }
}

tachometer_engine::debug! { Probe { always_ticks } }

impl Probe {
    /// Creates a probe and registers its series in `registry`.
    ///
    /// If the process has several nodes, give each a [scope](Registry::scope), such as one with its
    /// group as a constant label.
    ///
    /// # Errors
    /// See [`RaftMetrics::register`].
    pub fn register(registry: &Registry) -> Result<Probe, Error> {
        let replica = Replica::register(registry, READY)?;
        let shared = Arc::new(Shared { words: Words::default(), replica, state: Mutex::default() });
        let collector = add_weak_collector(registry, &shared, Shared::collect);
        Ok(Probe { shared, always_ticks: false, collector })
    }

    /// Declares that the loop calls [`Node::tick`] at least every two seconds, unless it has called
    /// [`Node::idle`]. A loop that makes no call for 3 s is then stuck. Otherwise, it is stuck only if
    /// work waits for it.
    pub fn always_ticks(mut self) -> Probe {
        self.always_ticks = true;
        self
    }

    /// Returns the writer for the loop of the node `id`. The node counts as running until the writer
    /// is dropped, or the probe starts another node. Within 20 ms of that, its calls cease to count.
    ///
    /// If a panic drops the writer, the node counts as failed.
    pub fn start(&self, id: u64) -> Node {
        Node::start(self, id)
    }

    /// Returns a handle that reports how the application answers its clients.
    pub fn requests(&self) -> Requests {
        self.shared.replica.requests()
    }

    /// Returns a handle that reports the writes of clients. From this call on, only those are counted
    /// and timed, and [`Node::proposed`] times nothing.
    pub fn writes(&self) -> Writes {
        self.shared.replica.writes()
    }

    /// Returns a handle that reports linearizable reads.
    pub fn reads(&self) -> Reads {
        self.shared.replica.reads().clone()
    }

    /// Returns the metric handles, for events that have no call, such as snapshots taken.
    #[inline]
    pub fn metrics(&self) -> &RaftMetrics {
        &self.shared.replica.metrics
    }

    /// Unregisters the probe's series, for example when its group moves to another node. The series
    /// end as described for [`Registry::unregister`]. Register a new probe if the group returns.
    pub fn unregister(&self) {
        self.collector.unregister();
        self.shared.collect();
        self.shared.replica.unregister();
    }
}
