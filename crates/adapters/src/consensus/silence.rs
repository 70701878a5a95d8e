//! Measures how long a leader has waited for a response from one follower.
//!
//! The waiting time is the time since the last response, minus periods in which the leader sent no
//! requests, because its group was idle or the leader itself hung. Each tick of the leader and each
//! failed call is a report that the leader is still waiting. Of the time after the last report, at
//! most [`GRACE`] counts. If requests have no timeout, the adapter also reports open requests,
//! whose whole duration counts.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tachometer_engine::Stamp;

/// How much of the time after a response, a tick or a failed call counts as waiting. The value
/// equals TiKV's tick interval, which is longer than the tick interval of most applications.
const GRACE: Duration = Duration::from_secs(1);

/// Responses closer to each other than this count as one.
const RESOLUTION_NS: u64 = 10_000_000;

/// The value of `requested_at` while no request is open.
const NO_REQUEST: u64 = u64::MAX;

/// The waiting time for one follower. All accesses are relaxed: these are statistics that publish
/// nothing else. A reading that overlaps an update can be off by [`GRACE`].
pub(crate) struct Silence {
    /// The time at which `waited_ns` was last updated, as the bits of a [`Stamp`].
    counted_at: AtomicU64,
    /// The waiting time from the last response until `counted_at`.
    waited_ns: AtomicU64,
    /// When the first open request since the last response or failure was sent, as the bits of a
    /// [`Stamp`], or [`NO_REQUEST`].
    requested_at: AtomicU64,
    has_answered: AtomicBool,
}

impl Silence {
    pub fn new() -> Silence {
        Silence {
            counted_at: AtomicU64::new(Stamp::now().to_bits()),
            waited_ns: AtomicU64::new(0),
            requested_at: AtomicU64::new(NO_REQUEST),
            has_answered: AtomicBool::new(false),
        }
    }

    /// Called when the node becomes the leader.
    pub fn restart(&self) {
        self.reset(false);
    }

    /// Called when the follower responds.
    pub fn answered(&self) {
        self.reset(true);
    }

    /// Like [`Silence::answered`], for a call that began at `started`. On a busy leader, this
    /// usually avoids the clock read and the stores.
    #[inline]
    pub fn answered_call(&self, started: Stamp) {
        let is_already_reset = self.has_answered() && self.waited_ns.load(Relaxed) == 0;
        if !is_already_reset || started.ns_since(self.counted_at()) > RESOLUTION_NS {
            self.answered();
        } else {
            self.close_request();
        }
    }

    /// Called when a request is sent that may remain open without ever failing.
    pub fn requested(&self, at: Stamp) {
        let _ = self.requested_at.compare_exchange(NO_REQUEST, at.to_bits(), Relaxed, Relaxed);
    }

    /// Called when a request ends or is cancelled.
    #[inline]
    pub fn close_request(&self) {
        if self.requested_at.load(Relaxed) != NO_REQUEST {
            self.requested_at.store(NO_REQUEST, Relaxed);
        }
    }

    /// Called when the leader ticks, which makes it send heartbeats.
    pub fn ticked(&self) {
        self.add_waiting_time(GRACE);
    }

    /// Called when a call fails. The time between two failures counts in full, however long the
    /// leader backs off.
    pub fn call_failed(&self) {
        let is_first = self.waited_ns.load(Relaxed) == 0;
        self.add_waiting_time(if is_first { self.max_uncounted_wait() } else { Duration::MAX });
        self.close_request();
    }

    /// Returns `true` if the follower has responded since the node became the leader.
    #[inline]
    pub fn has_answered(&self) -> bool {
        self.has_answered.load(Relaxed)
    }

    /// Returns how long the leader has waited for a response.
    pub fn duration(&self) -> Duration {
        let recent = Duration::from_nanos(self.counted_at().elapsed_ns());
        Duration::from_nanos(self.waited_ns.load(Relaxed)) + recent.min(self.max_uncounted_wait())
    }

    /// Returns how much of the time since the last report counts as waiting.
    fn max_uncounted_wait(&self) -> Duration {
        match self.requested_at.load(Relaxed) {
            NO_REQUEST => GRACE,
            bits => GRACE.max(Duration::from_nanos(Stamp::from_bits(bits).elapsed_ns())),
        }
    }

    #[inline]
    fn counted_at(&self) -> Stamp {
        Stamp::from_bits(self.counted_at.load(Relaxed))
    }

    fn add_waiting_time(&self, at_most: Duration) {
        let now = Stamp::now();
        let before = Stamp::from_bits(self.counted_at.swap(now.to_bits(), Relaxed));
        let waited = Duration::from_nanos(now.ns_since(before)).min(at_most);
        self.waited_ns.fetch_add(waited.as_nanos() as u64, Relaxed);
    }

    fn reset(&self, has_answered: bool) {
        self.close_request();
        self.waited_ns.store(0, Relaxed);
        self.counted_at.store(Stamp::now().to_bits(), Relaxed);
        self.has_answered.store(has_answered, Relaxed);
    }
}
