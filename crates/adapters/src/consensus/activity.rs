//! What one task of a Raft node is doing. The task says so with plain stores, and any thread can
//! read it. Times are in ticks.
//!
//! All accesses are relaxed, because the values are statistics that synchronize no other data.

use super::{now, to_ns};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// A clock that runs only while a task is busy.
///
/// Its state is one word, so that a reader cannot see half of a change. The lowest bit is set while
/// the clock runs. The other bits hold its reading, minus the current time while it runs.
#[derive(Debug, Default)]
pub(crate) struct BusyClock(AtomicU64);

impl BusyClock {
    /// Starts the clock, unless it is running.
    #[inline]
    pub fn start(&self, now: u64) {
        let word = self.0.load(Relaxed);
        if word & 1 == 0 {
            self.0.store(word.wrapping_sub(now << 1) | 1, Relaxed);
        }
    }

    /// Stops the clock, if it is running. Only then is `now` called.
    #[inline]
    pub fn stop(&self, now: impl FnOnce() -> u64) {
        let word = self.0.load(Relaxed);
        if word & 1 == 1 {
            self.0.store(word.wrapping_add(now() << 1) & !1, Relaxed);
        }
    }

    /// Adds a time that is only known afterwards, unless the clock is running.
    #[inline]
    pub fn add(&self, from: u64, to: u64) {
        if self.0.load(Relaxed) & 1 == 0 {
            self.start(from);
            self.stop(|| to);
        }
    }

    /// Returns the ticks for which the clock has run.
    #[inline]
    pub fn read(&self, now: u64) -> u64 {
        let word = self.0.load(Relaxed);
        let running = if word & 1 == 1 { now } else { 0 };
        ((word as i64 >> 1) as u64).wrapping_add(running)
    }
}

/// The operations of one kind that a task has in progress.
#[derive(Debug, Default)]
pub(crate) struct InProgress {
    count: AtomicU64,
    /// The start of the oldest operation plus one. 0 if there is none.
    oldest: AtomicU64,
}

impl InProgress {
    #[inline]
    pub fn set(&self, count: usize, oldest: Option<u64>) {
        self.count.store(count as u64, Relaxed);
        self.oldest.store(oldest.map_or(0, |start| start.wrapping_add(1)), Relaxed);
    }

    /// Returns the number of operations, and the age of the oldest.
    pub fn read(&self) -> (usize, Duration) {
        // Read the clock first, so that an operation cannot seem older than it became.
        let now = now();
        let oldest = self.oldest.load(Relaxed).checked_sub(1).unwrap_or(now);
        (self.count.load(Relaxed) as usize, Duration::from_nanos(to_ns(now.saturating_sub(oldest))))
    }
}

/// Shows that a task is in a call, without a reading of the clock. The age of a call is counted from
/// when a reader first saw it.
#[derive(Debug, Default)]
pub(crate) struct Calls {
    /// Rises when a call begins or ends, and is odd in between.
    beat: AtomicU64,
    /// The readers' last `beat`, and when they first saw it.
    seen: [AtomicU64; 2],
}

impl Calls {
    #[inline(always)]
    pub fn begin(&self) {
        self.beat.store(self.beat.load(Relaxed) | 1, Relaxed);
    }

    #[inline(always)]
    pub fn end(&self) {
        self.beat.store(self.beat.load(Relaxed) + 1, Relaxed);
    }

    /// Returns the age of the call in progress, if there is one.
    pub fn read(&self) -> Option<Duration> {
        let (now, beat, [seen, seen_at]) = (now(), self.beat.load(Relaxed), &self.seen);
        if seen.swap(beat, Relaxed) != beat {
            seen_at.store(now, Relaxed);
        }
        let age = Duration::from_nanos(to_ns(now.saturating_sub(seen_at.load(Relaxed))));
        (beat & 1 == 1).then_some(age)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_clock_counts_overlapping_calls_once() {
        let (clock, at) = (BusyClock::default(), |ticks: u64| (1 << 61) + ticks);
        clock.stop(|| unreachable!("the clock is not running"));
        clock.start(at(10));
        clock.start(at(15));
        assert_eq!(clock.read(at(17)), 7);
        clock.stop(|| at(20));
        assert_eq!(clock.read(at(90)), 10);
        clock.start(at(100));
        assert_eq!(clock.read(at(105)), 15);
        clock.add(at(101), at(103));
        clock.stop(|| at(110));
        clock.add(at(120), at(123));
        assert_eq!(clock.read(at(130)), 23);
    }
}
