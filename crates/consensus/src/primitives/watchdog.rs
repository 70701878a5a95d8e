//! Whether a node's loop runs. A node cannot see responses while it does not run, so that time is
//! not charged to its peers.
//!
//! One task feeds the watchdog regularly, and each time promises to be back within an allowance.
//! The *running time* is a clock that stands still once that promise is overdue.

use crate::time::{Instant, MS, RunningTime, Span};
use std::time::Duration;
use tachometer_adapters::probes::paused_within_last;
use tachometer_engine::adapter::RunningClock;
use tachometer_engine::adapter::probe::Published;

/// The shortest pause that the collector of process metrics measures.
const SHORTEST_PAUSE_NS: u64 = 100 * MS;

/// Whether a loop is expected to tick, which decides whether its silence means that it is stuck.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Expectation {
    /// A silence means nothing, because no task feeds the watchdog.
    None,
    /// The loop has never ticked, so it may be idle or waiting for its peers.
    NoTicks,
    /// The loop ticks, but may stop doing so while it is idle.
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
pub(crate) struct Watchdog {
    clock: RunningClock,
    /// The time for which something other than the log is known to have held up the loop.
    delay: Published,
    seen_at: Published,
    /// The [`Expectation`]. It is set after `seen_at`, and read before it.
    expectation: Published,
}

impl Watchdog {
    /// Converts `now` to the running time, a clock that stands still while the loop is overdue.
    #[inline]
    pub fn running(&self, now: Instant) -> RunningTime {
        RunningTime(self.clock.read(now.0).0)
    }

    /// Returns by how much the task that feeds the watchdog has missed its deadline at `now`.
    #[inline]
    pub fn overdue(&self, now: Instant) -> Span {
        Span(self.clock.read(now.0).1)
    }

    /// Returns for how long the loop has been held up in all, including an absence in progress.
    #[inline]
    pub fn delay(&self, now: Instant) -> Span {
        Span(self.delay.get()) + self.overdue(now)
    }

    #[inline]
    pub fn add_delay(&self, delay: Span) {
        self.delay.add(delay.0);
    }

    /// Feeds the watchdog: the loop's task runs `now`, and promises to call again within
    /// `allowance`.
    pub fn on_seen(&self, now: Instant, allowance: Span) {
        self.clock.extend(now.0, allowance.0);
        self.seen_at.set(now.0);
    }

    #[inline]
    pub fn expect(&self, expectation: Expectation) {
        self.expectation.set(expectation as u64);
    }

    /// Called when the task ends.
    pub fn on_stopped(&self, now: Instant) {
        self.expect(Expectation::None);
        self.on_seen(now, Span::MAX);
    }

    #[inline]
    pub fn seen_at(&self) -> Instant {
        Instant(self.seen_at.get())
    }

    fn expectation(&self) -> Expectation {
        use Expectation::{MayIdle, NoTicks, Ticks};
        let stored = self.expectation.get();
        [NoTicks, MayIdle, Ticks]
            .into_iter()
            .find(|it| *it as u64 == stored)
            .unwrap_or(Expectation::None)
    }

    /// Returns the time since the task was last seen, or `None` if the loop has never ticked.
    pub fn last_seen(&self, now: Instant) -> Option<Duration> {
        let has_ticked = matches!(self.expectation(), Expectation::MayIdle | Expectation::Ticks);
        has_ticked.then(|| (now - Instant(self.seen_at.get())).duration())
    }

    /// Returns the time since the task was last seen, without the pauses of the process.
    pub fn silence(&self, now: Instant) -> Option<Silence> {
        let expectation = self.expectation();
        // Subtract the pauses of the whole process, which do not mean that the loop has stopped.
        let unseen = now - Instant(self.seen_at.get());
        let duration = (unseen - paused(unseen)).duration();
        (expectation != Expectation::None).then_some(Silence { duration, expectation })
    }
}

/// Returns for how much of the last `span` this process did not run. Only the collector of process
/// metrics measures that.
pub(crate) fn paused(span: Span) -> Span {
    match span.ns() {
        ns if ns >= SHORTEST_PAUSE_NS => {
            Span::of(Duration::from_nanos(paused_within_last(ns))).min(span)
        }
        _ => Span::ZERO,
    }
}
