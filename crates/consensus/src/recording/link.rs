//! Measures how long a leader has waited for one follower, how fast that follower responds, and how
//! long commits wait for it.
//!
//! A follower's *silence* is the leader's [running time](crate::primitives::watchdog) since the
//! last response. An idle leader waits for nothing, so a [`SilenceClock`] stops the silence from
//! growing soon after the last request.

use crate::primitives::tally::{Least, Tally};
use crate::series::LinkSeries;
use crate::time::{Instant, MS, RunningTime, Span};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tachometer_engine::Stamp;
use tachometer_engine::adapter::probe::{Published, SilenceClock};
use tachometer_engine::adapter::{CounterOutlet, prefetch};
use tachometer_support::sync::Mutex;

/// For how long a follower's silence keeps growing after the leader's last request. An idle leader
/// waits for nothing, so the silence then stands still. The value is TiKV's tick interval, which is
/// longer than that of most applications.
pub(crate) const GRACE: Duration = Duration::from_secs(1);

/// How long a round trip stays exported if no other is measured.
const ROUND_TRIP_VALIDITY_NS: u64 = 5_000 * MS;

/// Shorter waits for a quorum are not charged to a follower, which keeps that work off the path of
/// ordinary commits.
pub(crate) const MIN_QUORUM_WAIT_NS: u64 = 5 * MS;

/// The link from a leader to one follower.
///
/// The flags are relaxed, because none of them publishes other data.
#[repr(C, align(64))]
pub(crate) struct Link {
    silence: SilenceClock,
    pub is_voter: AtomicBool,
    /// Whether the follower has not responded for too many ticks, if the node counts those.
    pub is_late: AtomicBool,
    /// The fastest round trip since the series were last set.
    fastest_ns: Least,
    /// The highest index that the follower has acknowledged to this leader, and when it did.
    acked_index: Published,
    acked_at: Published,
    /// The sent and succeeded [`Traffic`] that is not in the counters yet. This is used if several
    /// tasks count it.
    pub tallies: [Tally; 3],
    /// The totals of each kind of [`Traffic`]. This is used if a single task counts it all.
    traffic: [Published; 4],
    /// The counter of each kind of [`Traffic`].
    pub counters: [CounterOutlet; 4],
    /// The part of `traffic` that is in the counters.
    counted: Mutex<[u64; 4]>,
    /// The time that commits have waited for the follower since the series were last set.
    quorum_wait_ns: Tally,
    /// When the exported round trip was measured.
    measured_at: Mutex<Stamp>,
}

/// What is counted about append-entries requests. The variants are read in this order, effects
/// before their causes, so that a snapshot has no success without its request.
#[derive(Clone, Copy)]
pub(crate) enum Traffic {
    Succeeded,
    SentBytes,
    Sent,
    Received,
}

impl Link {
    pub fn new(running: RunningTime) -> Link {
        Link {
            silence: SilenceClock::new(running.0, Span::of(GRACE).0),
            is_voter: AtomicBool::new(false),
            is_late: AtomicBool::new(true),
            fastest_ns: Least::default(),
            acked_index: Published::default(),
            acked_at: Published::default(),
            quorum_wait_ns: Tally::default(),
            traffic: Default::default(),
            tallies: Default::default(),
            counters: Default::default(),
            counted: Mutex::default(),
            measured_at: Mutex::new(Stamp::now()),
        }
    }

    /// Called when the node becomes the leader.
    pub fn restart(&self, running: RunningTime) {
        self.silence.restart(running.0);
        self.acked_index.set(0);
    }

    #[inline]
    pub fn on_response(&self, running: RunningTime) {
        self.silence.on_response(running.0);
    }

    #[inline]
    pub fn on_request(&self, running: RunningTime) {
        self.silence.on_request(running.0);
    }

    pub fn on_failure(&self, running: RunningTime) {
        self.silence.on_failure(running.0);
    }

    pub fn on_cancelled(&self, running: RunningTime) {
        self.silence.on_cancelled(running.0);
    }

    /// Returns `true` if the follower has responded since the node became the leader.
    pub fn has_responded(&self) -> bool {
        self.silence.has_responded()
    }

    pub fn silence(&self, running: RunningTime) -> Duration {
        self.silent_for(running).duration()
    }

    #[inline]
    pub fn silent_for(&self, running: RunningTime) -> Span {
        Span(self.silence.read(running.0))
    }

    /// Prefetches the silence and the traffic.
    #[inline]
    pub fn prefetch(&self) {
        prefetch::value(&self.silence);
        prefetch::value(&self.traffic);
    }

    #[inline(always)]
    pub fn count(&self, kind: Traffic, amount: u64) {
        self.traffic[kind as usize].add(amount);
    }

    pub fn total(&self, kind: Traffic) -> u64 {
        self.traffic[kind as usize].get()
    }

    #[inline]
    pub fn traffic(&self) -> [u64; 4] {
        std::array::from_fn(|kind| self.traffic[kind].get())
    }

    /// Raises the counters to these `totals` of the traffic, unless a later reading has already
    /// raised them further.
    #[inline]
    pub fn publish_traffic(&self, totals: [u64; 4]) {
        let mut counted = self.counted.lock();
        for ((counter, counted), total) in self.counters.iter().zip(&mut *counted).zip(totals) {
            if total > *counted {
                counter.add(total - *counted);
                *counted = total;
            }
        }
    }

    /// Returns the total that has been added to the counter.
    pub fn counted(&self, kind: Traffic) -> u64 {
        self.counted.lock()[kind as usize]
    }

    #[inline]
    pub fn on_round_trip(&self, duration_ns: u64) {
        self.fastest_ns.offer(duration_ns);
    }

    /// Returns the highest index that the follower has acknowledged, or 0.
    #[inline]
    pub fn acknowledged(&self) -> u64 {
        self.acked_index.get()
    }

    /// Called when the follower confirms that it has the entries up to `index`.
    #[inline]
    pub fn on_acknowledged(&self, index: u64, now: impl FnOnce() -> Instant) {
        if index > self.acknowledged() {
            self.acked_at.set(now().0);
            self.acked_index.set(index);
        }
    }

    /// Sets the follower's `series`. `silence` is `None` unless this node is its leader.
    pub fn publish(&self, series: Option<&LinkSeries>, silence: Option<Duration>) {
        let fastest_ns = self.fastest_ns.take();
        let Some(series) = series else { return };
        series.silence.set(silence.unwrap_or_default().as_secs_f64());
        if let waited_ns @ 1.. = self.quorum_wait_ns.take() {
            series.quorum_wait.add(waited_ns);
        }
        if silence.is_some()
            && let Some(fastest_ns) = fastest_ns
        {
            series.round_trip.set(fastest_ns as f64 / 1e9);
            *self.measured_at.lock() = Stamp::now();
        } else if silence.is_none() || self.measured_at.lock().elapsed_ns() > ROUND_TRIP_VALIDITY_NS
        {
            series.round_trip.set(0.0);
        }
    }
}

/// The time for which the commit of `index` waited for nothing but its followers.
pub(crate) struct QuorumWait {
    pub index: u64,
    pub since: Instant,
    pub duration_ns: u64,
}

/// Charges `wait` to the follower whose acknowledgement completed the quorum.
#[inline]
pub(crate) fn charge_quorum_wait<'a>(
    links: impl Iterator<Item = &'a Link> + Clone,
    QuorumWait { index, since, duration_ns }: QuorumWait,
) {
    let voters = links.filter(|link| link.is_voter.load(Relaxed));
    let acked_at =
        move |link: &Link| (link.acknowledged() >= index).then(|| Instant(link.acked_at.get()));
    let (mut count, mut acked, mut last) = (0_usize, 0, None);
    for link in voters.clone() {
        count += 1;
        if let Some(at) = acked_at(link) {
            acked += 1;
            if last.is_none_or(|(latest, _)| latest <= at) {
                last = Some((at, link));
            }
        }
    }
    let needed = count.div_ceil(2);
    if acked > needed {
        let times = voters.filter_map(move |link| Some((acked_at(link)?, link)));
        let was_needed = |at| times.clone().filter(|(other, _)| *other < at).count() < needed;
        last = times.clone().filter(|(at, _)| was_needed(*at)).max_by_key(|(at, _)| *at);
    }
    let Some((at, link)) = last else { return };
    // Charge only the time until the acknowledgement. The commit can be much later, if the leader
    // itself was busy.
    let waited_ns = (at - since).ns();
    if waited_ns >= MIN_QUORUM_WAIT_NS {
        link.quorum_wait_ns.add(waited_ns.min(duration_ns));
    }
}
