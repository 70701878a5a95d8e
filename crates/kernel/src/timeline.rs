//! Keeps the time of timers continuous when the CPU's counter fails.
//!
//! Stamps and spans are stored in ticks of the counter, so neither their origin nor their unit may
//! change. Each comparison of the counter with the system's monotonic clock therefore notes the
//! counter's *lead* over that clock. When the counter fails, the last good lead is frozen, and the
//! time is the system clock plus that lead, converted to ticks.
//!
//! ```text
//! unchecked ── first comparison ──▶ trusted ── the lead jumps ────────────▶ failed, for good
//!                                           └─ the system drops the counter ─┘
//! ```
//!
//! The lead and the state share one word, so any thread can compare, and none waits for another.
//!
//! # Correctness
//!
//! *A frozen lead is a good one, and never changes.* Only a lead that has passed a comparison is
//! stored, by a compare-and-swap from a value that has not failed.
//!
//! *A sound counter does not fail.* The tolerance must cover the time since the lead was measured. A
//! comparison stores its lead before it releases its time, and acquires the time before it loads the
//! lead. So the time is never newer than the lead, and an older one only widens the tolerance.

use crate::sync::AtomicU64;
use crate::sync::Ordering::{Acquire, Relaxed, Release};
use crate::sync::weaken::{Site, order};

/// The lead may change by the time since the last comparison divided by this, because a time daemon
/// can slew the system clock. chrony does so by up to a twelfth.
const SLEW_DIVISOR: u64 = 8;
/// The lead may also change by this much, which covers the error of a reading.
const TOLERANCE_NS: u64 = 10_000_000;

/// The bits of the lead that hold the state: one of the next two values, or a [`Failure`].
const STATE: u64 = 0b11;
const UNCHECKED: u64 = 0;
const TRUSTED: u64 = 1;

/// Why timers have stopped using the counter.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Failure {
    /// It has jumped or was reset, as it can when a machine is suspended or migrates.
    Jumped = 2,
    /// The operating system has found it unstable.
    Dropped = 3,
}

/// A simultaneous reading of both clocks.
#[derive(Clone, Copy, Debug)]
pub struct Reading {
    /// The CPU's counter, in ticks.
    pub counter: u64,
    /// The system's monotonic clock.
    pub system_ns: u64,
}

/// The relation of the two clocks.
#[derive(Debug, Default)]
pub struct Timeline {
    /// Nanoseconds per tick, times 2³². It is set once, because the lead depends on it.
    rate: AtomicU64,
    /// The counter minus the system clock in nanoseconds, with the [`STATE`] in its lowest bits.
    lead: AtomicU64,
    /// The system clock at the last comparison.
    compared_at_ns: AtomicU64,
}

impl Timeline {
    /// Creates a timeline without a rate, for a `static`.
    #[cfg(not(tachometer_loom))]
    pub const fn new() -> Timeline {
        let (rate, lead) = (AtomicU64::new(0), AtomicU64::new(UNCHECKED));
        Timeline { rate, lead, compared_at_ns: AtomicU64::new(0) }
    }

    /// Sets the rate, unless it is set already. This must precede any comparison.
    pub fn set_rate(&self, rate: u64) {
        let _ = self.rate.compare_exchange(0, rate, Relaxed, Relaxed);
    }

    /// Nanoseconds per tick, times 2³², or zero before it is set.
    pub fn rate(&self) -> u64 {
        self.rate.load(Relaxed)
    }

    /// Compares the clocks, and returns the counter if it can still be trusted.
    pub fn compare(&self, read: impl FnOnce() -> Reading) -> Option<u64> {
        let (compared_at_ns, last) = (self.compared_at_ns.load(Acquire), self.lead.load(Relaxed));
        if last & STATE > TRUSTED {
            return None;
        }
        let Reading { counter, system_ns } = read();
        let counter_ns = ((u128::from(counter) * u128::from(self.rate())) >> 32) as u64;
        let lead = counter_ns.wrapping_sub(system_ns) & !STATE | TRUSTED;
        let allowed_ns = TOLERANCE_NS + system_ns.saturating_sub(compared_at_ns) / SLEW_DIVISOR;
        if last != UNCHECKED && (lead.wrapping_sub(last) as i64).unsigned_abs() > allowed_ns {
            self.fail(Failure::Jumped);
            return None;
        }
        // This fails if another thread has compared the clocks meanwhile, or has frozen the lead.
        if self.lead.compare_exchange(last, lead, Relaxed, Relaxed).is_ok() {
            self.compared_at_ns.store(system_ns, order(Site::ComparedAt, Release));
        }
        Some(counter)
    }

    /// Freezes the lead of the last comparison, unless the counter has failed before.
    pub fn fail(&self, failure: Failure) {
        let freeze = |lead| (lead & STATE == TRUSTED).then_some(lead & !STATE | failure as u64);
        let _ = self.lead.fetch_update(Relaxed, Relaxed, freeze);
    }

    /// Why the counter has failed, if it has.
    pub fn failure(&self) -> Option<Failure> {
        let state = self.lead.load(Relaxed) & STATE;
        [Failure::Jumped, Failure::Dropped].into_iter().find(|failure| *failure as u64 == state)
    }

    /// Returns what a sound counter would show when the system clock shows `system_ns`.
    pub fn ticks_at(&self, system_ns: u64) -> u64 {
        let counter_ns = system_ns.wrapping_add(self.lead.load(Relaxed));
        ((u128::from(counter_ns) << 32) / u128::from(self.rate().max(1))) as u64
    }
}

#[cfg(all(test, not(tachometer_loom)))]
mod tests {
    use super::*;

    const SECOND_NS: u64 = 1_000_000_000;

    /// A machine that has run for a day, and whose counter has run for longer.
    struct Machine {
        timeline: Timeline,
        now: Reading,
        ticks_per_second: u64,
    }

    impl Machine {
        fn new(ticks_per_second: u64) -> Machine {
            let timeline = Timeline::new();
            timeline.set_rate((SECOND_NS << 32) / ticks_per_second);
            let now =
                Reading { counter: 100_000 * ticks_per_second, system_ns: 86_400 * SECOND_NS };
            Machine { timeline, now, ticks_per_second }
        }

        fn stamp_after(&mut self, seconds: u64) -> u64 {
            self.now.counter = self.now.counter.wrapping_add(seconds * self.ticks_per_second);
            self.now.system_ns += seconds * SECOND_NS;
            let counter = self.timeline.compare(|| self.now);
            counter.unwrap_or_else(|| self.timeline.ticks_at(self.now.system_ns))
        }

        /// Returns the span between two stamps, to the nearest microsecond.
        fn micros(&self, start: u64, end: u64) -> u64 {
            ((end - start) as f64 * 1e6 / self.ticks_per_second as f64).round() as u64
        }
    }

    #[test]
    fn spans_are_right_across_a_jump_or_a_reset() {
        for ticks_per_second in [24_000_000, 1_000_000_000, 3_000_000_000] {
            let seconds = |seconds: u64| seconds * ticks_per_second;
            for counter in [0, seconds(99_999), seconds(100_001), seconds(900_000), u64::MAX - 5] {
                let mut machine = Machine::new(ticks_per_second);
                let before = machine.stamp_after(0);
                machine.now.counter = counter;
                let first = machine.stamp_after(2);
                machine.now.counter = 17;
                let later = machine.stamp_after(60);
                assert_eq!(machine.timeline.failure(), Some(Failure::Jumped));
                assert_eq!(machine.micros(before, first), 2_000_000, "{counter}");
                assert_eq!(machine.micros(first, later), 60_000_000, "{counter}");
            }
        }
    }

    #[test]
    fn a_span_includes_a_suspend_only_if_slewing_could_explain_it() {
        // The system clock stands still during a suspend, and the counter may go on.
        for (suspended, recorded) in [(9, 89), (11, 80)] {
            let mut machine = Machine::new(3_000_000_000);
            let before = machine.stamp_after(0);
            machine.now.counter += suspended * machine.ticks_per_second;
            let after = machine.stamp_after(80);
            assert_eq!(machine.micros(before, after), recorded * 1_000_000);
        }
    }

    #[test]
    fn a_dropped_counter_is_not_read_again() {
        let mut machine = Machine::new(3_000_000_000);
        let before = machine.stamp_after(0);
        machine.timeline.fail(Failure::Dropped);
        assert_eq!(machine.timeline.compare(|| unreachable!()), None);
        machine.timeline.fail(Failure::Jumped);
        assert_eq!(machine.timeline.failure(), Some(Failure::Dropped));
        let after = machine.stamp_after(5);
        assert_eq!(machine.micros(before, after), 5_000_000);
    }

    #[test]
    fn a_slewed_system_clock_is_no_failure_and_leaves_no_gap() {
        let mut machine = Machine::new(3_000_000_000);
        let mut last = machine.stamp_after(0);
        for seconds in [1, 1, 3_600, 1, 0] {
            machine.now.system_ns += seconds * SECOND_NS / 12;
            last = machine.stamp_after(seconds);
        }
        assert_eq!((machine.timeline.failure(), last), (None, machine.now.counter));
        machine.timeline.fail(Failure::Dropped);
        let after = machine.stamp_after(1);
        assert_eq!(machine.micros(last, after), 1_000_000);
    }

    #[test]
    fn threads_that_compare_at_once_find_no_failure_in_a_slewed_clock() {
        const COMPARISONS: u64 = if cfg!(miri) { 100 } else { 200_000 };
        let (timeline, seconds) = (Timeline::new(), AtomicU64::new(0));
        timeline.set_rate(1 << 32);
        // Each reading is a second later, and the counter gains a twelfth.
        let read = || {
            let system_ns = SECOND_NS * seconds.fetch_add(1, Relaxed);
            Reading { counter: system_ns + system_ns / 12, system_ns }
        };
        std::thread::scope(|scope| {
            for _ in 0..2 {
                scope.spawn(|| (0..COMPARISONS).all(|_| timeline.compare(read).is_some()));
            }
        });
        assert_eq!((timeline.failure(), seconds.load(Relaxed)), (None, 2 * COMPARISONS));
    }
}
