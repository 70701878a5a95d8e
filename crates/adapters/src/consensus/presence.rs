//! Whether a node's loop runs. A node cannot see responses while it does not run, so that time is
//! not charged to its peers.
//!
//! One task shows its presence regularly, and each time promises to be back within an allowance. The
//! *running time* is a clock in ticks that stands still once that promise is overdue.
//!
//! The other words are statistics that synchronize no other data, so their accesses are relaxed.

use super::{MS, to_ns, to_ticks};
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tachometer_engine::adapter::RunningClock;

/// What it means if the loop is silent.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Expectation {
    /// Nothing, because no task shows its presence.
    None,
    /// It has never ticked, so it may be idle or wait for its peers.
    NoTicks,
    /// It may be idle.
    MayIdle,
    Ticks,
}

/// The time for which a loop has not run.
#[derive(Clone, Copy)]
pub(crate) struct Silence {
    pub duration: Duration,
    pub expectation: Expectation,
}

#[derive(Debug, Default)]
#[repr(C)]
pub(crate) struct Presence {
    clock: RunningClock,
    /// The time for which something other than the log is known to have held up the loop.
    held: AtomicU64,
    seen_at: AtomicU64,
    expectation: AtomicU8,
}

impl Presence {
    /// Returns the running time at `now`.
    #[inline]
    pub fn running(&self, now: u64) -> u64 {
        self.clock.read(now).0
    }

    /// Returns by how much the task is late at `now`.
    #[inline]
    pub fn overdue(&self, now: u64) -> u64 {
        self.clock.read(now).1
    }

    /// Returns for how long the loop has been held up in all, including an absence in progress.
    #[inline]
    pub fn held(&self, now: u64) -> u64 {
        self.held.load(Relaxed).wrapping_add(self.overdue(now))
    }

    pub fn add_held(&self, ticks: u64) {
        self.held.store(self.held.load(Relaxed).wrapping_add(ticks), Relaxed);
    }

    /// Called by the task, which will call again within `allowance`.
    pub fn on_seen(&self, now: u64, allowance: u64) {
        self.clock.extend(now, allowance);
        self.seen_at.store(now, Relaxed);
    }

    #[inline]
    pub fn expect(&self, expectation: Expectation) {
        self.expectation.store(expectation as u8, Relaxed);
    }

    /// Called when the task ends.
    pub fn on_stopped(&self, now: u64) {
        self.expect(Expectation::None);
        self.on_seen(now, u64::MAX);
    }

    fn expectation(&self) -> Expectation {
        use Expectation::{MayIdle, NoTicks, Ticks};
        let stored = self.expectation.load(Relaxed);
        [NoTicks, MayIdle, Ticks]
            .into_iter()
            .find(|it| *it as u8 == stored)
            .unwrap_or(Expectation::None)
    }

    /// Returns the time since the task was last seen, or `None` if the loop has never ticked.
    pub fn last_seen(&self, now: u64) -> Option<Duration> {
        let ticks = now.saturating_sub(self.seen_at.load(Relaxed));
        let has_ticked = matches!(self.expectation(), Expectation::MayIdle | Expectation::Ticks);
        has_ticked.then(|| Duration::from_nanos(to_ns(ticks)))
    }

    /// Returns the time since the task was last seen, without the pauses of the process.
    pub fn silence(&self, now: u64) -> Option<Silence> {
        let expectation = self.expectation();
        // A loop has not stopped just because its whole process was paused.
        let ticks = now.saturating_sub(self.seen_at.load(Relaxed));
        let duration = Duration::from_nanos(to_ns(ticks - paused(ticks)));
        (expectation != Expectation::None).then_some(Silence { duration, expectation })
    }
}

/// Returns for how many of the last `ticks` this process did not run. Only the collector of process
/// metrics measures that, for pauses of 100 ms or more.
pub(crate) fn paused(ticks: u64) -> u64 {
    #[cfg(not(all(feature = "process", unix)))]
    let within_last = |_| 0;
    #[cfg(all(feature = "process", unix))]
    let within_last = crate::pauses::within_last;
    match to_ns(ticks) {
        ns if ns >= 100 * MS => {
            Some(within_last(ns)).filter(|ns| *ns > 0).map_or(0, to_ticks).min(ticks)
        }
        _ => 0,
    }
}
