//! A clock that stands still while its one writer is overdue, such as the loop of a consensus node.
//!
//! The writer shows its presence regularly, and each time promises to be back within an allowance. The
//! clock reads `min(now - away, limit)`.
//!
//! # Correctness
//!
//! No reader counts an absence. The writer stores `away` before it releases a higher `limit`. A reader
//! that acquires an old limit gets at most that limit, which precedes the absence. One that acquires
//! the new limit also sees the new `away`, which includes the absence.

use crate::sync::weaken::{Site, order};
use crate::sync::{AtomicU64, Ordering};

/// See the [module documentation](self). All times are in the unit of the caller's clock.
#[derive(Debug)]
pub struct RunningClock {
    /// The time for which the writer was overdue.
    away: AtomicU64,
    /// The reading at which the writer is due.
    limit: AtomicU64,
}

impl Default for RunningClock {
    fn default() -> RunningClock {
        RunningClock { away: AtomicU64::new(0), limit: AtomicU64::new(u64::MAX) }
    }
}

impl RunningClock {
    /// Returns the reading at `now`, and by how much the writer is overdue.
    #[inline(always)]
    pub fn read(&self, now: u64) -> (u64, u64) {
        // Acquire: pairs with the release in `extend`, which orders the relaxed load of `away`.
        let limit = self.limit.load(Ordering::Acquire);
        let unlimited = now.saturating_sub(self.away.load(Ordering::Relaxed));
        (unlimited.min(limit), unlimited.saturating_sub(limit))
    }

    /// Called by the writer, which will call again within `allowance`.
    pub fn extend(&self, now: u64, allowance: u64) {
        let (reading, _) = self.read(now);
        // Relaxed: the release below publishes it to the acquire in `read`.
        self.away.store(now - reading, Ordering::Relaxed);
        let release = order(Site::RunningLimit, Ordering::Release);
        self.limit.store(reading.saturating_add(allowance), release);
    }
}

#[cfg(all(test, not(tachometer_loom)))]
mod tests {
    use super::*;

    #[test]
    fn a_reader_never_counts_an_absence() {
        const ABSENCES: u64 = if cfg!(miri) { 100 } else { 1_000_000 };
        let (clock, time) = (RunningClock::default(), AtomicU64::new(0));
        clock.extend(0, 10);
        std::thread::scope(|scope| {
            // The writer promises to be back after 10 units, and takes 1,000.
            scope.spawn(|| {
                for number in 1..=ABSENCES {
                    time.store(1_000 * number, Ordering::Release);
                    clock.extend(1_000 * number, 10);
                }
            });
            let mut absences = 0;
            while absences < ABSENCES {
                let (reading, _) = clock.read(time.load(Ordering::Acquire));
                absences = time.load(Ordering::Acquire) / 1_000;
                assert!(reading <= 10 * absences, "{reading} after {absences} absences");
            }
        });
        assert_eq!(clock.read(1_000 * ABSENCES), (10 * ABSENCES, 0));
    }
}
