//! Makes a counter follow a total that a *source* keeps, also after that source has reset.
//!
//! A total below the highest one so far is either a reset, or a reading that another thread has
//! overtaken. Taking the second for the first would count the whole total twice, so a reset needs
//! two signs:
//!
//! - The total has *fallen*: it is over a tenth too low. An overtaken reading is usually close.
//! - Before any total has reached the highest one again, a total arrives that was *read later*
//!   than the fallen one was reported. So it was not overtaken.
//!
//! Likewise, a total from before a reset can arrive after it, and would be counted again. So after
//! a reset, only the totals that were read later count.
//!
//! A total was read later than a [`Moment`] if its thread has reported another since then, or if
//! [`MAX_DELAY`] has passed.
//!
//! Only a counter whose total has fallen has a [`Source`]. For any other, the count is the highest
//! total so far.

use super::read::current_total;
use crate::logging::warn_once;
use crate::registry::pruning::Pruning;
use crate::registry::{Registration, SlotGuard};
use crate::time::timer_clock::TimerInstant;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tachometer_kernel::locks::forks;
use tachometer_kernel::sync::fork_lock::ForkLock;
use tachometer_kernel::sync::reentrancy::{Busy, BusyMutexGuard};
use tachometer_support::map::{Map, new_map};

/// Without this lock, two threads could both add the same difference to a counter.
static SOURCES: ForkLock<Sources> = ForkLock::new(Sources::new());

/// Bit `slot % 64` is set if the counter in `slot` may have a [`Source`]. Relaxed: it is written
/// under the lock, and a call that misses a concurrent change only leaves its total to the next.
static HAS_SOURCE: AtomicU64 = AtomicU64::new(0);

/// The longest time that is expected between the reading of a total and its report.
const MAX_DELAY: Duration = Duration::from_secs(10);

/// The number of threads that a [`Moment`] remembers.
const MAX_WITNESSES: usize = 1_024;

#[derive(Debug)]
struct Sources {
    by_slot: Map<u32, Source>,
    pruning: Pruning<0>,
}

/// What is known about the source of one counter.
#[derive(Debug)]
struct Source {
    /// The owner of the counter's slot, or `None` for a `static`, whose slot is never reused.
    owner: Option<Weak<Registration>>,
    /// The value of [`forks`] in this process. A forked child counts from zero.
    forks: u64,
    /// The count at the last reset.
    base: u64,
    /// The first fallen total since a total last reached the highest one.
    fall: Option<Moment>,
    /// The fall that turned out to be the last reset.
    reset: Option<Moment>,
}

/// The report of a total.
#[derive(Debug)]
struct Moment {
    time: TimerInstant,
    /// The threads that have reported since then.
    witnesses: Vec<usize>,
}

impl Moment {
    /// Notes that `thread` reports a total. Returns `true` if it has read that after this moment.
    fn precedes_reading(&mut self, thread: usize, now: TimerInstant) -> bool {
        if now.duration_since(self.time) >= MAX_DELAY || self.witnesses.contains(&thread) {
            return true;
        }
        self.witnesses.truncate(MAX_WITNESSES - 1);
        self.witnesses.push(thread);
        false
    }
}

/// Implements [`Counter::advance_to`](crate::Counter::advance_to) for the counter in `slot`.
/// `try_add` adds the difference to that counter. If it returns `false` instead, so does this
/// function.
#[inline]
pub(crate) fn advance(
    slot: u32,
    guard: Option<&SlotGuard>,
    total: u64,
    try_add: impl FnOnce(u64) -> bool,
) -> bool {
    /// The number of times that a counter was raised. It is written under the lock.
    static RAISES: AtomicU64 = AtomicU64::new(0);

    // Acquire: pairs with the store below, so that `count` includes each of these raises.
    let raises = RAISES.load(Ordering::Acquire);
    let mut count = current_total(slot);
    if total <= count && !needs_source(slot, total, count) {
        return true;
    }
    if let Some(guard) = guard.filter(|guard| guard.is_overflow_series()) {
        warn_of_overflow(guard);
        return true;
    }
    // An installed clock is the application's code, which must not run under the lock.
    let now = needs_source(slot, total, count).then(TimerInstant::now);
    let Some(mut sources) = SOURCES.try_lock().or_else(wait_for_sources) else { return true };
    // Relaxed: the lock orders this load after each store.
    let latest_raises = RAISES.load(Ordering::Relaxed);
    if latest_raises != raises {
        count = current_total(slot);
    }
    let is_added = try_add(match now {
        Some(now) => sources.of(slot, guard).increase(total, count, thread_id(), now),
        // Another thread has overtaken this one, so the total is left to the next call.
        None if needs_source(slot, total, count) => 0,
        None => total.saturating_sub(count),
    });
    RAISES.store(latest_raises + 1, Ordering::Release);
    is_added
}

/// Returns `None` if the thread is inside the engine. It may then hold the lock itself, as when an
/// allocator records while a source is created. The next total makes up for the skipped one.
#[cold]
fn wait_for_sources() -> Option<BusyMutexGuard<'static, Sources>> {
    Busy::begin().map(|_busy| SOURCES.lock())
}

#[inline]
fn needs_source(slot: u32, total: u64, count: u64) -> bool {
    HAS_SOURCE.load(Ordering::Relaxed) & bit_of(slot) != 0 || has_fallen(total, count)
}

#[inline]
fn bit_of(slot: u32) -> u64 {
    1 << (slot % u64::BITS)
}

#[inline]
fn has_fallen(total: u64, highest: u64) -> bool {
    total < highest && highest - total > highest / 10
}

/// Returns a number that no other running thread has. Unlike `std::thread::current`, this also
/// works while the thread exits.
fn thread_id() -> usize {
    thread_local!(static MARK: u8 = const { 0 });
    MARK.with(|mark| std::ptr::from_ref(mark).addr())
}

#[cold]
fn warn_of_overflow(guard: &SlotGuard) {
    static HAS_WARNED: AtomicBool = AtomicBool::new(false);
    warn_once(
        &HAS_WARNED,
        format_args!(
            "the family {:?} is full, so the totals that `advance_to` is given for further label \
             values are dropped; raise the family's limit",
            guard.definition().name
        ),
    );
}

impl Sources {
    const fn new() -> Sources {
        Sources { by_slot: new_map(), pruning: Pruning::new() }
    }

    /// Returns the source of the counter in `slot`, and creates it if necessary.
    #[cold]
    fn of(&mut self, slot: u32, guard: Option<&SlotGuard>) -> &mut Source {
        self.pruning.run_if_due(self.by_slot.len(), || {
            self.by_slot.retain(|_, it| it.is_current());
            self.by_slot.shrink_to_fit();
            self.by_slot.len()
        });
        HAS_SOURCE.fetch_or(bit_of(slot), Ordering::Relaxed);
        let create = || {
            let owner = guard.and_then(|guard| guard.owner_of(slot as usize)).map(Arc::downgrade);
            Source { owner, forks: forks(), base: 0, fall: None, reset: None }
        };
        let source = self.by_slot.entry(slot).or_insert_with(create);
        if !source.is_current() {
            *source = create();
        }
        source
    }
}

impl Source {
    /// Whether the slot still holds the counter that this was created for.
    fn is_current(&self) -> bool {
        self.forks == forks() && self.owner.as_ref().is_none_or(|owner| owner.strong_count() > 0)
    }

    /// Returns what to add to the counter, which is at `count`, when `thread` reports `total`.
    fn increase(&mut self, total: u64, count: u64, thread: usize, now: TimerInstant) -> u64 {
        if self.reset.as_mut().is_some_and(|reset| !reset.precedes_reading(thread, now)) {
            return 0;
        }
        let highest = count.wrapping_sub(self.base);
        if total >= highest {
            self.fall = None;
            return total - highest;
        }
        if has_fallen(total, highest) {
            self.fall.get_or_insert(Moment { time: now, witnesses: Vec::new() });
        }
        if !self.fall.as_mut().is_some_and(|fall| fall.precedes_reading(thread, now)) {
            return 0;
        }
        self.reset = self.fall.take();
        self.base = count;
        total
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Counter, Engine, FamilyOf, ManualClock, Registry};
    use std::sync::Barrier;
    use std::time::Duration;

    #[test]
    fn a_fall_is_a_reset_once_a_thread_repeats_it() {
        let increases = |readings: &[(usize, u64)]| {
            let mut source = Source { owner: None, forks: 0, base: 0, fall: None, reset: None };
            let (mut count, now) = (1_000, TimerInstant::now());
            for &(thread, total) in readings {
                count += source.increase(total, count, thread, now);
            }
            count - 1_000
        };
        assert_eq!(increases(&[(0, 5), (1, 6), (2, 7), (0, 1_001), (1, 8)]), 1);
        assert_eq!(increases(&[(0, 5), (1, 6), (0, 7), (1, 9)]), 9);
        // A total that was read after the fall cannot have been overtaken, however close it is.
        assert_eq!(increases(&[(0, 5), (0, 999)]), 999);
        assert_eq!(increases(&[(0, 5), (1, 999), (1, 1_002), (0, 999)]), 2);
        assert_eq!(increases(&[(0, 5), (0, 1_000), (0, 999), (0, 998)]), 0);
        // Threads 1 and 2 have read their totals before the reset.
        assert_eq!(increases(&[(0, 5), (0, 6), (1, 1_000), (2, 500), (0, 7), (1, 8)]), 8);
        // Any number of threads can have been overtaken at once.
        let overtaken = Vec::from_iter((0..2 * MAX_WITNESSES).map(|thread| (thread, 5)));
        assert_eq!(increases(&overtaken), 0);
    }

    #[test]
    fn a_reset_shows_although_each_total_comes_from_another_thread() {
        let clock = ManualClock::at(Duration::ZERO);
        let mut source = Source { owner: None, forks: 0, base: 0, fall: None, reset: None };
        let mut count = 1_000;
        for thread in 1..=4 {
            clock.advance(MAX_DELAY / 2);
            let now = clock.drive_timers(TimerInstant::now);
            count += source.increase(10 * thread as u64, count, thread, now);
        }
        assert_eq!(count, 1_040);
    }

    #[test]
    fn a_total_that_is_overtaken_by_a_removal_starts_a_new_series() {
        let registry = Registry::new();
        let clock = ManualClock::at(Duration::ZERO);
        let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
        let reads: FamilyOf<Counter, [String; 1]> =
            registry.metric("reads_total", "Reads.").keys(["disk"]).family_of().unwrap();
        let exported = || engine.refresh().counter("reads_total").ok();
        let barrier = Barrier::new(2);
        let final_value = std::thread::scope(|threads| {
            // The lock holds the call up between its lookup and its update.
            threads.spawn(|| {
                let _advancing = SOURCES.lock();
                barrier.wait();
                barrier.wait();
            });
            barrier.wait();
            threads.spawn(|| reads.at(["a"]).advance_to(5));
            while !reads.remove(["a"]) {
                std::thread::yield_now();
            }
            let final_value = exported();
            barrier.wait();
            final_value
        });
        assert_eq!((final_value, exported()), (Some(0), Some(5)));
    }
}
