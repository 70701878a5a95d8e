//! Shows whether any number of open requests make progress, without a list of them.

use crate::sync::weaken::{Site, is_weakened};
use crate::sync::{AtomicU64, Ordering::Relaxed};

/// Requests that begin and end on any thread.
///
/// # Correctness
///
/// Each claim is about one word, which publishes nothing else, so all accesses are relaxed.
///
/// - **The counts are exact, and belong together**, because each change is one addition to `counts`. A
///   request's end happens after its beginning, so the low half never borrows from the high one.
/// - **`since` never outlasts its request.** A request stores its arrival only when it begins, and its
///   end stores zero, later in the word's modification order.
/// - **A request that begins after the last end is noticed.** Its load sees that end's zero, and it stores
///   its arrival, or it sees the arrival of another open request.
#[derive(Debug, Default)]
pub struct Waiting {
    /// The low half counts the open requests, and the high half those that have succeeded.
    counts: AtomicU64,
    /// The arrival of a request during whose wait none has ended, or 0.
    since: AtomicU64,
}

impl Waiting {
    /// Opens a request.
    #[inline(always)]
    pub fn begin(&self, now: u64) {
        if is_weakened(Site::WaitingCount) {
            self.counts.store(self.counts.load(Relaxed) + 1, Relaxed);
        } else {
            self.counts.fetch_add(1, Relaxed);
        }
        if self.since.load(Relaxed) == 0 {
            self.since.store(now, Relaxed);
        }
    }

    /// Ends an open request.
    #[inline(always)]
    pub fn end(&self, has_succeeded: bool) {
        self.counts.fetch_add((u64::from(has_succeeded) << 32).wrapping_sub(1), Relaxed);
        self.forget_arrivals();
    }

    /// Leaves the requests that are open now out of [`Waiting::since`].
    #[inline(always)]
    pub fn forget_arrivals(&self) {
        self.since.store(0, Relaxed);
    }

    /// Returns the number of open requests, and that of successes modulo 2³².
    pub fn counts(&self) -> (u32, u32) {
        let counts = self.counts.load(Relaxed);
        (counts as u32, (counts >> 32) as u32)
    }

    /// Returns since when a request has waited while none ended. A request that is never ended
    /// therefore counts only until the next one is.
    pub fn since(&self) -> Option<u64> {
        Some(self.since.load(Relaxed)).filter(|since| *since != 0)
    }
}
