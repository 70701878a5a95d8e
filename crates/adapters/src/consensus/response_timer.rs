//! Measures how long a leader has waited for a response from one follower.
//!
//! The waiting time is the time since the last response, minus the periods in which the leader sent
//! no requests. A leader sends no requests while its group is idle, or while the leader hangs.
//!
//! To exclude those periods, the adapter reports each sign that the leader is still sending: a tick
//! of its Raft timer, or a failed call. If there is no such sign for [`IDLE_TIMEOUT`], the waiting
//! time stops growing. A request without a timeout can hang without ever failing, so the waiting
//! time also grows for as long as such a request is open. A pause of the leader's process never counts.

use super::running_ns;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tachometer_engine::Stamp;

/// How long the waiting time keeps growing after a response, a tick or a failed call. The value
/// equals TiKV's tick interval, which is longer than the tick interval of most applications.
const IDLE_TIMEOUT: Duration = Duration::from_secs(1);

/// The value of `requested_at` while no request is open.
const NO_REQUEST: u64 = u64::MAX;

/// The waiting time for one follower.
///
/// All accesses are relaxed, because the fields are statistics that synchronize no other data. A
/// reading that overlaps an update can be off by [`IDLE_TIMEOUT`].
pub(crate) struct ResponseTimer {
    /// The time at which `waited_ns` was last updated, as the bits of a [`Stamp`].
    counted_at: AtomicU64,
    /// The waiting time from the last response until `counted_at`.
    waited_ns: AtomicU64,
    /// The send time of the first request after the last response or failure, as the bits of a
    /// [`Stamp`]. [`NO_REQUEST`] if no request is open.
    requested_at: AtomicU64,
    has_responded: AtomicBool,
}

impl ResponseTimer {
    pub fn new() -> ResponseTimer {
        ResponseTimer {
            counted_at: AtomicU64::new(Stamp::now().to_bits()),
            waited_ns: AtomicU64::new(0),
            requested_at: AtomicU64::new(NO_REQUEST),
            has_responded: AtomicBool::new(false),
        }
    }

    /// Called when the node becomes the leader.
    pub fn restart(&self) {
        self.reset(false, Stamp::now());
    }

    /// Called when the follower responds.
    #[inline]
    pub fn on_response(&self, now: Stamp) {
        self.reset(true, now);
    }

    /// Called when the leader sends a request that may remain open without ever failing. Does
    /// nothing if an earlier request is still open.
    #[inline]
    pub fn on_request_sent(&self, sent_at: Stamp) {
        if self.requested_at.load(Relaxed) == NO_REQUEST {
            self.requested_at.store(sent_at.to_bits(), Relaxed);
        }
    }

    /// Called when a request ends or is cancelled.
    #[inline]
    pub fn close_request(&self) {
        self.requested_at.store(NO_REQUEST, Relaxed);
    }

    /// Called at each tick of the leader's Raft timer. Ticks make the leader send heartbeats.
    pub fn on_tick(&self) {
        self.add_waiting_time(IDLE_TIMEOUT);
    }

    /// Called when a call fails. The time between two failures counts in full, however long the
    /// leader backs off.
    pub fn on_call_failed(&self) {
        // The leader may have been idle before the first failure, so that time is capped.
        let is_first_failure = self.waited_ns.load(Relaxed) == 0;
        let limit = if is_first_failure { self.max_uncounted_wait() } else { Duration::MAX };
        self.add_waiting_time(limit);
        self.close_request();
    }

    /// Returns `true` if the follower has responded since the node became the leader.
    #[inline]
    pub fn has_responded(&self) -> bool {
        self.has_responded.load(Relaxed)
    }

    /// Returns how long the leader has waited for a response.
    pub fn duration(&self) -> Duration {
        let uncounted = Duration::from_nanos(running_ns(self.counted_at(), Stamp::now()));
        Duration::from_nanos(self.waited_ns.load(Relaxed))
            + uncounted.min(self.max_uncounted_wait())
    }

    /// Returns the maximum time since `counted_at` that may count as waiting.
    fn max_uncounted_wait(&self) -> Duration {
        match self.requested_at.load(Relaxed) {
            NO_REQUEST => IDLE_TIMEOUT,
            bits => IDLE_TIMEOUT
                .max(Duration::from_nanos(running_ns(Stamp::from_bits(bits), Stamp::now()))),
        }
    }

    #[inline]
    fn counted_at(&self) -> Stamp {
        Stamp::from_bits(self.counted_at.load(Relaxed))
    }

    /// Adds the time since `counted_at`, capped at `limit`, to the waiting time.
    fn add_waiting_time(&self, limit: Duration) {
        let now = Stamp::now();
        let last_counted_at = Stamp::from_bits(self.counted_at.swap(now.to_bits(), Relaxed));
        let waited = Duration::from_nanos(running_ns(last_counted_at, now)).min(limit);
        self.waited_ns.fetch_add(waited.as_nanos() as u64, Relaxed);
    }

    #[inline]
    fn reset(&self, has_responded: bool, now: Stamp) {
        self.close_request();
        self.waited_ns.store(0, Relaxed);
        self.counted_at.store(now.to_bits(), Relaxed);
        self.has_responded.store(has_responded, Relaxed);
    }
}
