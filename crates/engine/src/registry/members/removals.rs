//! Remembers which members the application has removed, so that a timer can tell a removed series from an expired one.

use once_cell::race::OnceBox;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering, fence};

/// The number of removals that a family remembers. A timer that outlasts more takes its expired series for a removed one.
const REMEMBERED: u32 = 1 << 10;
/// The entry for a removal of all members.
pub(super) const ALL: u64 = 0;

/// The removals of one family. Expiry does not count. Writers hold the family's mutex, and readers take no lock.
#[derive(Debug, Default)]
pub(super) struct Removals {
    /// Their number, modulo 2³².
    count: AtomicU32,
    /// The hashes of the latest members, in a ring. Only a family that needs it has one.
    hashes: OnceBox<Box<[AtomicU64]>>,
}

impl Removals {
    /// Relaxed: a stale count only makes more removals look recent.
    #[inline]
    pub(super) fn count(&self) -> u32 {
        self.count.load(Ordering::Relaxed)
    }

    /// Counts the removal of the member with `hash`, before it is taken out of the table.
    pub(super) fn push(&self, hash: u64, keeps_hash: bool) {
        let count = self.count();
        if keeps_hash {
            let ring = || Box::new((0..REMEMBERED).map(|_| AtomicU64::new(ALL)).collect());
            // Release: a reader that sees an overwritten entry also sees the count that outdates it.
            self.hashes.get_or_init(ring)[(count % REMEMBERED) as usize]
                .store(hash, Ordering::Release);
        }
        self.count.store(count.wrapping_add(1), Ordering::Release);
        // A lookup that misses the member has acquired its removal, and then sees the count.
        fence(Ordering::Release);
    }

    /// Whether the member with `hash` may have been removed since the count was `since`.
    pub(super) fn may_include(&self, hash: u64, since: u32) -> bool {
        let added = || self.count.load(Ordering::Acquire).wrapping_sub(since);
        let matches = |offset: u32| {
            let at = (since.wrapping_add(offset) % REMEMBERED) as usize;
            self.hashes
                .get()
                .is_none_or(|ring| [hash, ALL].contains(&ring[at].load(Ordering::Acquire)))
        };
        (0..added().min(REMEMBERED)).any(matches) || added() >= REMEMBERED
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_removal_is_never_forgotten() {
        let removals = Removals { count: AtomicU32::new(u32::MAX - 3), ..Removals::default() };
        let since = removals.count();
        removals.push(1, true);
        for count in 1..2 * REMEMBERED {
            assert!(removals.may_include(1, since));
            assert_eq!(removals.may_include(2, since), count >= REMEMBERED);
            removals.push(3, true);
        }
        let since = removals.count();
        assert!(!removals.may_include(3, since));
        removals.push(ALL, true);
        assert!(removals.may_include(2, since));
    }
}
