//! Tracks the members (series) that the application has removed from a family.
//!
//! When a timer stops, its series may no longer exist. The timer recreates a series that has
//! expired, but not one that the application has removed.

use once_cell::race::OnceBox;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering, fence};

/// The number of removals that a family remembers. If more occur while a timer runs, the timer
/// may bring a removed series back, which then expires.
const RING_LEN: u32 = 1 << 10;
/// The hash that stands for a removal of all members.
pub(super) const ALL_MEMBERS: u64 = 0;

/// The explicit removals of one family, excluding expiry. Writers hold the family's mutex, and
/// readers take no lock.
#[derive(Debug, Default)]
pub(super) struct Removals {
    /// The number of removals, modulo 2³².
    count: AtomicU32,
    /// A ring buffer with the hashes of the most recently removed members. It is allocated when
    /// the first hash is stored.
    hashes: OnceBox<Box<[AtomicU64]>>,
}

impl Removals {
    /// Returns the number of removals. Relaxed: a stale count only makes more removals look recent.
    #[inline]
    pub(super) fn count(&self) -> u32 {
        self.count.load(Ordering::Relaxed)
    }

    /// Records the removal of the member with `hash`. Call this before removing the member from the
    /// table. If `keeps_hash` is `false`, the removal is only counted, so `includes` reports it
    /// for every hash.
    pub(super) fn push(&self, hash: u64, keeps_hash: bool) {
        let count = self.count();
        if keeps_hash {
            let ring = || Box::new((0..RING_LEN).map(|_| AtomicU64::new(ALL_MEMBERS)).collect());
            self.hashes.get_or_init(ring)[(count % RING_LEN) as usize]
                .store(hash, Ordering::Relaxed);
        }
        self.count.store(count.wrapping_add(1), Ordering::Release);
        // Orders the count before the removal from the table. A lookup that misses the member
        // acquires that removal, and therefore sees the new count.
        fence(Ordering::Release);
    }

    /// Whether the member with `hash` is among the latest removals since the count was `start_count`.
    pub(super) fn includes(&self, hash: u64, start_count: u32) -> bool {
        let removals_since = self.count.load(Ordering::Acquire).wrapping_sub(start_count);
        let matches = |offset: u32| {
            let index = (start_count.wrapping_add(offset) % RING_LEN) as usize;
            self.hashes.get().is_none_or(|ring| {
                [hash, ALL_MEMBERS].contains(&ring[index].load(Ordering::Relaxed))
            })
        };
        (0..removals_since.min(RING_LEN)).any(matches)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_removal_is_reported_until_the_ring_wraps() {
        let removals = Removals { count: AtomicU32::new(u32::MAX - 3), ..Removals::default() };
        let start_count = removals.count();
        removals.push(1, true);
        for count in 1..2 * RING_LEN {
            assert_eq!(removals.includes(1, start_count), count <= RING_LEN);
            assert!(!removals.includes(2, start_count));
            removals.push(3, true);
        }
        let start_count = removals.count();
        assert!(!removals.includes(3, start_count));
        removals.push(ALL_MEMBERS, true);
        assert!(removals.includes(2, start_count));
    }
}
