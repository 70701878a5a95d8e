//! The series of one member of a Raft group.

use super::locked;
use super::marks::Marks;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tachometer_catalogue::raft::{NodeState, PeerMetrics, RaftMetrics};
use tachometer_engine::{Gauge, Stamp};

/// A follower that lacks no more entries than this is in step.
const IN_STEP_ENTRIES: u64 = 1_000;

/// Answers closer to each other than this count as one heartbeat.
const HEARTBEAT_GRAIN_NS: u64 = 10_000_000;

pub(crate) struct Member {
    state: Gauge,
    leads: Gauge,
    follows: Gauge,
    /// Metrics of calls to the member; the node itself has none.
    pub peer: std::sync::OnceLock<Peer>,
}

pub(crate) struct Peer {
    pub metrics: PeerMetrics,
    /// When it last answered a call: the bits of a stamp, 0 if it never did.
    answered_at: AtomicU64,
    /// The last entry that it had at the last look, if this node led.
    matched: Mutex<Option<u64>>,
    /// The first entry that it lacked then, and the time of its append.
    lacking: Mutex<Option<(u64, Stamp)>>,
}

impl Member {
    pub fn new(metrics: &RaftMetrics, name: &str) -> Self {
        Self {
            state: metrics.node_state.member([name]),
            leads: metrics.leader_partitions.member([name]),
            follows: metrics.follower_partitions.member([name]),
            peer: std::sync::OnceLock::new(),
        }
    }

    /// The metrics of calls to the member, whose name is `name`.
    pub fn peer(&self, metrics: &RaftMetrics, name: &impl ToString) -> &Peer {
        self.peer.get_or_init(|| Peer {
            metrics: metrics.peer(&name.to_string()),
            answered_at: AtomicU64::new(0),
            matched: Mutex::default(),
            lacking: Mutex::default(),
        })
    }

    /// Sets the gauges of its state.
    pub fn show(&self, state: NodeState) {
        let is = |wanted| f64::from(u8::from(state == wanted));
        self.state.set(state.value());
        self.leads.set(is(NodeState::Leader));
        self.follows.set(is(NodeState::Follower));
    }
}

impl Peer {
    /// It answered a call that began at `started`.
    #[inline]
    pub fn answered(&self, started: Stamp) {
        // Relaxed, both: a statistic that publishes nothing else. Stored only now and then, since other processors read the same cache
        // line with every call.
        let last = self.answered_at.load(Ordering::Relaxed);
        if last == 0 || started.ns_since(Stamp::from_bits(last)) > HEARTBEAT_GRAIN_NS {
            self.answered_now();
        }
    }

    pub fn answered_now(&self) {
        // Relaxed: see `answered`.
        self.answered_at.store(Stamp::now().to_bits().max(1), Ordering::Relaxed);
    }

    /// Counts the entries that were replicated up to `matched`; `None` if this node does not lead, or does not know yet.
    fn matched(&self, matched: Option<u64>) {
        let before = std::mem::replace(&mut *locked(&self.matched), matched);
        if let (Some(before), Some(now)) = (before, matched) {
            self.metrics.entries_replicated.add(now.saturating_sub(before));
        }
    }

    /// The age of the first entry that it lacks, `first`. `appended_at` is the time of the oldest append from there on that the log still
    /// has; a time that was known for the same entry before the log was purged takes precedence.
    fn lag(&self, first: u64, appended_at: Option<Stamp>) -> Duration {
        let mut lacking = locked(&self.lacking);
        let known = lacking.filter(|known| known.0 == first).map(|known| known.1);
        *lacking = known.or(appended_at).map(|at| (first, at));
        lacking.map_or(Duration::ZERO, |(_, at)| Duration::from_nanos(at.elapsed_ns()))
    }

    /// Sets the gauges of its progress. `follower` is `None` on a node that does not lead, and `unix` is the current time.
    pub fn show(&self, follower: Option<&Follower>, unix: f64) {
        let metrics = &self.metrics;
        metrics.lag_entries.set(follower.map_or(0, |f| f.lag_entries) as f64);
        let lag = follower.map(|f| self.lag(f.first_missing, f.appended_at));
        metrics.lag_seconds.set(lag.unwrap_or_default().as_secs_f64());
        if follower.is_none() {
            // Another leader may replace the entry that it lacks.
            *locked(&self.lacking) = None;
        }
        let matched = follower.and_then(|f| f.matched);
        metrics.matched_index.set(matched.unwrap_or(0) as f64);
        self.matched(matched);
        let silent_for = follower.and_then(|_| self.silent_for());
        metrics.last_heartbeat.set(silent_for.map_or(0.0, |time| unix - time.as_secs_f64()));
    }

    /// How long ago it last answered, if it ever did.
    pub fn silent_for(&self) -> Option<Duration> {
        // Relaxed: see `answered`.
        let last = self.answered_at.load(Ordering::Relaxed);
        (last != 0).then(|| Duration::from_nanos(Stamp::from_bits(last).elapsed_ns()))
    }
}

/// What a leader knows of one follower.
pub(crate) struct Follower {
    /// `None` until it first answered this leader.
    pub matched: Option<u64>,
    pub lag_entries: u64,
    /// The first entry that it lacks or will lack.
    first_missing: u64,
    /// The time of its append, or of the oldest one after it in the log.
    appended_at: Option<Stamp>,
}

impl Follower {
    /// A follower that has confirmed `matched` and is assumed to have the entries up to `has`, of a log that ends at `last`.
    pub fn new(matched: Option<u64>, has: Option<u64>, last: u64, marks: &Marks) -> Follower {
        let lag_entries = last.saturating_sub(has.unwrap_or(0));
        let first_missing = has.map_or(0, |has| has + 1);
        let appended_at = (lag_entries > 0).then(|| marks.appended_at(first_missing)).flatten();
        Follower { matched, lag_entries, first_missing, appended_at }
    }

    pub fn is_in_step(&self) -> bool {
        self.lag_entries <= IN_STEP_ENTRIES
    }
}
