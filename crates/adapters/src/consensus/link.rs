//! Measures how fast one follower responds to its leader, and how long commits wait for it.

use super::response_timer::ResponseTimer;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use tachometer_catalogue::raft::RaftConditionMetrics;
use tachometer_engine::{Counter, Gauge, Stamp};
use tachometer_support::sync::Mutex;

/// How long a round trip stays exported if no other is measured.
const ROUND_TRIP_VALIDITY_NS: u64 = 5_000_000_000;

/// The value of `fastest_ns` if no round trip has been measured.
const NONE: u64 = u64::MAX;

/// The link from a leader to one follower.
///
/// All accesses are relaxed, because the fields are statistics that synchronize no other data. Those
/// that a response updates share a cache line.
#[repr(C, align(64))]
pub(crate) struct Link {
    /// How long the leader has waited for a response.
    pub timer: ResponseTimer,
    /// The fastest round trip since the series were last set.
    fastest_ns: AtomicU64,
    /// The highest index that the follower has acknowledged to this leader.
    acked_index: AtomicU64,
    /// When `acked_index` last advanced, as the bits of a [`Stamp`].
    acked_at: AtomicU64,
    /// The time that commits have waited for the follower since the series were last set.
    quorum_wait_ns: AtomicU64,
    series: Mutex<Option<Series>>,
}

struct Series {
    round_trip: Gauge,
    measured_at: Stamp,
    quorum_wait: Counter,
}

impl Link {
    pub fn new() -> Link {
        let (acked_index, acked_at, quorum_wait_ns, series) = Default::default();
        let (timer, fastest_ns) = (ResponseTimer::new(), AtomicU64::new(NONE));
        Link { timer, fastest_ns, acked_index, acked_at, quorum_wait_ns, series }
    }

    /// Called when the node becomes the leader.
    pub fn restart(&self) {
        self.timer.restart();
        self.acked_index.store(0, Relaxed);
    }

    #[inline]
    pub fn on_round_trip(&self, duration_ns: u64) {
        if duration_ns < self.fastest_ns.load(Relaxed) {
            self.fastest_ns.store(duration_ns, Relaxed);
        }
    }

    /// Called when the follower confirms that it has the entries up to `index`.
    #[inline]
    pub fn on_acknowledged(&self, index: u64, now: Stamp) {
        if index > self.acked_index.load(Relaxed) {
            self.acked_at.store(now.to_bits(), Relaxed);
            self.acked_index.store(index, Relaxed);
        }
    }

    /// Returns when the follower last acknowledged new entries, if it has the entry at `index`.
    pub fn acknowledged_at(&self, index: u64) -> Option<Stamp> {
        (self.acked_index.load(Relaxed) >= index)
            .then(|| Stamp::from_bits(self.acked_at.load(Relaxed)))
    }

    pub fn add_quorum_wait(&self, duration_ns: u64) {
        self.quorum_wait_ns.fetch_add(duration_ns, Relaxed);
    }

    /// Sets the series of the follower `name`. They are registered once this node leads it.
    pub fn publish(&self, metrics: &RaftConditionMetrics, name: &str, is_our_follower: bool) {
        let fastest_ns = self.fastest_ns.swap(NONE, Relaxed);
        let mut series = self.series.lock();
        if series.is_none() && !is_our_follower {
            return;
        }
        let series = series.get_or_insert_with(|| Series {
            round_trip: metrics.follower_round_trip.member([name]),
            measured_at: Stamp::now(),
            quorum_wait: metrics.quorum_wait.member([name]),
        });
        series.quorum_wait.add(self.quorum_wait_ns.swap(0, Relaxed));
        if is_our_follower && fastest_ns != NONE {
            series.round_trip.set(fastest_ns as f64 / 1e9);
            series.measured_at = Stamp::now();
        } else if !is_our_follower || series.measured_at.elapsed_ns() > ROUND_TRIP_VALIDITY_NS {
            series.round_trip.set(0.0);
        }
    }
}
