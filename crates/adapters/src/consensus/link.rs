//! Measures how long a leader has waited for one follower, how fast that follower responds, and how
//! long commits wait for it.
//!
//! A follower's *silence* is the leader's [running time](super::presence) since the last response.
//! An idle leader sends no requests and so waits for nothing. The silence therefore grows only while a
//! request is open, between two failed requests, and for [`IDLE_NS`] after the last of either.

use super::timeline::{MIN_QUORUM_WAIT_NS, QuorumWait};
use super::{MS, to_ns, to_ticks};
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tachometer_catalogue::raft::RaftConditionMetrics;
use tachometer_engine::{Counter, Gauge, Stamp};
use tachometer_support::sync::Mutex;

/// The value equals TiKV's tick interval, which is longer than that of most applications.
const IDLE_NS: u64 = 1_000 * MS;

/// How long a round trip stays exported if no other is measured.
const ROUND_TRIP_VALIDITY_NS: u64 = 5_000 * MS;

/// The value of `fastest_ns` if no round trip has been measured.
const NONE: u64 = u64::MAX;

// The bits of `Link::state`.
/// The follower has responded since the node became the leader.
const RESPONDED: u8 = 1;
/// A request waits for its response.
const OPEN: u8 = 2;
/// A request has failed since the last response.
const FAILED: u8 = 4;

/// The link from a leader to one follower.
///
/// All accesses are relaxed, because the fields are statistics that synchronize no other data. A
/// reading that overlaps an update can be off by [`IDLE_NS`]. The fields that a response updates share
/// a cache line.
#[repr(C, align(64))]
pub(crate) struct Link {
    /// The running time from which the silence is counted.
    silent_since: AtomicU64,
    /// The running time at which the last request ended.
    ended_at: AtomicU64,
    state: AtomicU8,
    pub is_voter: AtomicBool,
    /// Whether the follower has not responded for too many ticks, if the node counts those.
    pub is_late: AtomicBool,
    /// The fastest round trip since the series were last set.
    fastest_ns: AtomicU64,
    /// The highest index that the follower has acknowledged to this leader, and when it did.
    acked_index: AtomicU64,
    acked_at: AtomicU64,
    /// The time that commits have waited for the follower since the series were last set.
    quorum_wait_ns: AtomicU64,
    /// The totals of each kind of [`Traffic`], if one task counts them all.
    pub traffic: [AtomicU64; 4],
    series: Mutex<Option<Series>>,
}

/// What is counted about append-entries requests.
#[derive(Clone, Copy)]
pub(crate) enum Traffic {
    Sent,
    SentBytes,
    Succeeded,
    Received,
}

struct Series {
    silence: Gauge,
    round_trip: Gauge,
    measured_at: Stamp,
    quorum_wait: Counter,
}

impl Link {
    pub fn new(running: u64) -> Link {
        Link {
            silent_since: AtomicU64::new(running),
            ended_at: AtomicU64::new(running),
            state: AtomicU8::new(0),
            is_voter: AtomicBool::new(false),
            is_late: AtomicBool::new(true),
            fastest_ns: AtomicU64::new(NONE),
            acked_index: AtomicU64::new(0),
            acked_at: AtomicU64::new(0),
            quorum_wait_ns: AtomicU64::new(0),
            traffic: Default::default(),
            series: Mutex::default(),
        }
    }

    /// Called when the node becomes the leader.
    pub fn restart(&self, running: u64) {
        self.on_response(running);
        self.state.store(0, Relaxed);
        self.acked_index.store(0, Relaxed);
    }

    #[inline]
    pub fn on_response(&self, running: u64) {
        self.silent_since.store(running, Relaxed);
        self.ended_at.store(running, Relaxed);
        self.state.store(RESPONDED, Relaxed);
    }

    /// Called when the leader sends a request that may remain open without ever failing.
    #[inline]
    pub fn on_request(&self, running: u64) {
        let state = self.state.load(Relaxed);
        if state & OPEN == 0 {
            self.end_idleness(state, running);
            self.state.store(state | OPEN, Relaxed);
        }
    }

    /// Called when a request fails. The time between two failures counts in full, however long the
    /// leader backs off.
    pub fn on_failure(&self, running: u64) {
        let state = self.state.load(Relaxed);
        self.end_idleness(state, running);
        self.ended_at.store(running, Relaxed);
        self.state.store(state & RESPONDED | FAILED, Relaxed);
    }

    /// Called when the open requests are cancelled.
    pub fn on_cancelled(&self, running: u64) {
        if self.state.fetch_and(!OPEN, Relaxed) & OPEN != 0 {
            self.ended_at.store(running, Relaxed);
        }
    }

    /// Leaves the time for which the leader had nothing to send out of the silence.
    #[inline]
    fn end_idleness(&self, state: u8, running: u64) {
        let idle = running.saturating_sub(self.ended_at.load(Relaxed));
        if state & (OPEN | FAILED) == 0 && to_ns(idle) > IDLE_NS {
            self.silent_since.fetch_add(idle.saturating_sub(to_ticks(IDLE_NS)), Relaxed);
        }
    }

    /// Returns `true` if the follower has responded since the node became the leader.
    pub fn has_responded(&self) -> bool {
        self.state.load(Relaxed) & RESPONDED != 0
    }

    pub fn silence(&self, running: u64) -> Duration {
        let is_open = self.state.load(Relaxed) & OPEN != 0;
        let idle_from = self.ended_at.load(Relaxed).saturating_add(to_ticks(IDLE_NS));
        let until = if is_open { running } else { running.min(idle_from) };
        Duration::from_nanos(to_ns(until.saturating_sub(self.silent_since.load(Relaxed))))
    }

    #[inline(always)]
    pub fn count(&self, kind: Traffic, amount: u64) {
        let total = &self.traffic[kind as usize];
        total.store(total.load(Relaxed).wrapping_add(amount), Relaxed);
    }

    #[inline]
    pub fn on_round_trip(&self, duration_ns: u64) {
        if duration_ns < self.fastest_ns.load(Relaxed) {
            self.fastest_ns.store(duration_ns, Relaxed);
        }
    }

    /// Returns the highest index that the follower has acknowledged, or 0.
    #[inline]
    pub fn acknowledged(&self) -> u64 {
        self.acked_index.load(Relaxed)
    }

    /// Called when the follower confirms that it has the entries up to `index`.
    #[inline]
    pub fn on_acknowledged(&self, index: u64, now: impl FnOnce() -> u64) {
        if index > self.acknowledged() {
            self.acked_at.store(now(), Relaxed);
            self.acked_index.store(index, Relaxed);
        }
    }

    /// Sets the series of the follower `name`, which has a `silence` if this node leads it. The series
    /// are registered once it does.
    pub fn publish(&self, metrics: &RaftConditionMetrics, name: &str, silence: Option<Duration>) {
        let fastest_ns = self.fastest_ns.swap(NONE, Relaxed);
        let mut series = self.series.lock();
        if series.is_none() && silence.is_none() {
            return;
        }
        let series = series.get_or_insert_with(|| Series {
            silence: metrics.follower_silence.member([name]),
            round_trip: metrics.follower_round_trip.member([name]),
            measured_at: Stamp::now(),
            quorum_wait: metrics.quorum_wait.member([name]),
        });
        series.silence.set(silence.unwrap_or_default().as_secs_f64());
        series.quorum_wait.add(self.quorum_wait_ns.swap(0, Relaxed));
        if silence.is_some() && fastest_ns != NONE {
            series.round_trip.set(fastest_ns as f64 / 1e9);
            series.measured_at = Stamp::now();
        } else if silence.is_none() || series.measured_at.elapsed_ns() > ROUND_TRIP_VALIDITY_NS {
            series.round_trip.set(0.0);
        }
    }
}

/// Charges `wait` to the follower whose acknowledgement completed the quorum.
#[inline]
pub(crate) fn charge_quorum_wait<'a>(
    links: impl Iterator<Item = &'a Link> + Clone,
    QuorumWait { index, since, duration_ns }: QuorumWait,
) {
    let voters = links.filter(|link| link.is_voter.load(Relaxed));
    let acked_at =
        |link: &Link| (link.acknowledged() >= index).then(|| link.acked_at.load(Relaxed));
    let (needed, mut last) = (voters.clone().count().div_ceil(2), None);
    for link in voters.clone() {
        let Some(at) = acked_at(link).filter(|at| last.is_none_or(|(last, _)| *at >= last)) else {
            continue;
        };
        if voters.clone().filter_map(acked_at).filter(|other| *other < at).count() < needed {
            last = Some((at, link));
        }
    }
    let Some((at, link)) = last else { return };
    // The commit can be much later than the acknowledgement, if the leader itself was busy.
    let waited_ns = to_ns(at.saturating_sub(since));
    if waited_ns >= MIN_QUORUM_WAIT_NS {
        link.quorum_wait_ns.fetch_add(waited_ns.min(duration_ns), Relaxed);
    }
}
