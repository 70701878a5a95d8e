//! A slot that can be taken back from the threads that use it, without a lock and without losing an
//! update.
//!
//! ```text
//!         revoke            end
//! live  ───────▶  revoked  ─────▶  ended
//!       ◀───────
//!         claim
//! ```
//!
//! A thread reads the lease inside its update. To expire a series, the aggregator (the thread that
//! makes snapshots) revokes the lease and makes a [cut](crate::cut). It ends the lease if that cut
//! is [settled](crate::cut::Cut::is_settled) and shows no change to the series.
//!
//! The cut *flips* to a new epoch after the revocation. An update that found the lease live cannot
//! have seen the flip, so the cut includes that update. Any other update finds the lease revoked.
//! Then either the update's `claim` or the aggregator's `end` succeeds, but not both.

use crate::record::InUpdate;
use crate::sync::weaken::{Site, is_weakened};
use crate::sync::{AtomicU32, Ordering};

// Each of these flags makes the lease's word greater than any slot, so that every fast path rejects
// the word.
const REVOKED: u32 = 1 << 24;
const ENDED: u32 = 1 << 25;

/// A series' slot, which the aggregator can revoke in order to expire the series.
#[derive(Debug)]
pub struct Lease(AtomicU32);

impl Lease {
    /// Creates a lease for `slot`.
    pub fn new(slot: u32) -> Self {
        Lease(AtomicU32::new(slot))
    }

    /// Returns the value to pass to a fast path: the slot if the lease is live, and otherwise a
    /// number greater than any slot. The argument proves that the thread is inside an update.
    #[inline(always)]
    pub fn peek(&self, _: &impl InUpdate) -> u32 {
        self.word()
    }

    /// Like [`Lease::peek`], for a fast path that is still entering its update. The caller must set
    /// its buffer's state before this call and check the gate after it; see the
    /// [protocol](crate#the-protocol).
    #[inline(always)]
    pub(crate) fn word(&self) -> u32 {
        // Acquire: pairs with the release in `renew`, so a thread that sees a new slot also sees
        // that the slot's memory is writable.
        self.0.load(Ordering::Acquire)
    }

    /// Returns the slot, or `None` if the lease has ended. A revoked lease becomes live again.
    #[inline]
    pub fn claim(&self) -> Option<u32> {
        let revive = |word| (word & (REVOKED | ENDED) == REVOKED).then_some(word & !REVOKED);
        let (Ok(word) | Err(word)) =
            self.0.fetch_update(Ordering::Acquire, Ordering::Acquire, revive);
        (word & ENDED == 0).then_some(word & !REVOKED)
    }

    /// Revokes the lease, as the first step of reclaiming the slot. The next flip publishes the
    /// revocation.
    pub fn revoke(&self) {
        if !is_weakened(Site::Lease) {
            self.0.fetch_or(REVOKED, Ordering::Relaxed);
        }
    }

    /// Ends the lease. Returns `false` if it was claimed since it was revoked.
    pub fn end(&self) -> bool {
        let end = |word| (word & REVOKED != 0 || is_weakened(Site::Lease)).then_some(word | ENDED);
        self.0.fetch_update(Ordering::Relaxed, Ordering::Relaxed, end).is_ok()
    }

    /// Makes the lease live, with the same slot or with a new one.
    pub fn renew(&self, slot: u32) {
        self.0.store(slot, Ordering::Release);
    }
}
