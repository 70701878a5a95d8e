//! Accounts for the time of a consensus loop, so that its own stalls are not charged to its peers.
//!
//! - The loop is *blocked* from the start of an append or an apply until that ends, or until the
//!   loop handles an event, which shows that the work is on another thread.
//! - It is *delayed* while anything but its log holds it up: a long apply, a pause of the process,
//!   or a gap that its ticks do not explain. The stages of a write leave that time out of its
//!   replication.
//! - A *stall* is a block or a delay of [`STALL_NS`] or more. Round trips leave it out.
//!
//! This module neither reads the clock nor records anything. It needs no call for each operation,
//! because a [check](LoopTime::check) accounts for all the time since the previous reading.

use crate::primitives::watchdog::Watchdog;
use crate::time::{Instant, MS, RunningTime, STALL_NS, Span};
use std::ops::Range;

/// How often a busy loop tells its watchdog that it runs, and accounts for its delays.
const CHECK_MS: u64 = 20;

/// The longest interval between a loop's ticks that is expected. It is also assumed before the
/// first tick. A stalled loop counts as running for two intervals and two `CHECK_MS`, and a peer's
/// silence grows for a second without requests. The sum must stay below the 3 s after which a peer
/// counts as down.
const MAX_TICK_MS: u64 = 960;

/// The period of the loop's timer is trusted once this many intervals between ticks have been seen.
const MIN_TICKS: u64 = 8;

/// An apply counts as having blocked the loop only if the loop handled no event for this long. In a
/// shorter time, the loop may just have been idle while another thread applied.
const MIN_INLINE_APPLY_MS: u64 = 20;

/// The work that blocks the loop.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Blocker {
    None,
    Log,
    Apply,
    LogOrApply,
}

#[repr(C)]
pub(super) struct LoopTime {
    /// The last reading of the clock.
    now: Instant,
    checked_at: Instant,
    check_interval: Span,
    /// The total time for which the loop has not run: the clock minus the running time.
    absence: Span,
    blocker: Blocker,
    /// Whether the loop has looked for messages since `last_stall`.
    has_polled: bool,
    blocked_since: Instant,
    /// How much of the append or apply that now blocks the loop `check` has already counted as a
    /// delay, so that it is not counted twice.
    counted_delay: Span,
    millisecond: Span,
    /// The start and the end of the loop's last stall. An untimed request has [`Instant::ZERO`] as
    /// its start. The initial value ends after that, so that such a request always seems to overlap
    /// a stall, and is never taken for a round trip.
    last_stall: Range<Instant>,
    ticks: Ticks,
}

/// What the ticks so far show about the loop's timer.
struct Ticks {
    count: u64,
    first_at: Instant,
    last_at: Instant,
    /// The usual time between two ticks. It rises when the loop is slow in every turn, so that such
    /// a loop still counts as running, and notices a silent peer.
    interval: Span,
    /// The estimated period of the loop's timer: the lowest that the mean interval between ticks
    /// has been. It does not rise, so slow turns count as delays of the loop, and not as part of
    /// round trips. It is zero before the first tick, when any gap may be a stall.
    period: Span,
}

impl LoopTime {
    pub fn new(now: Instant, millisecond: Span) -> LoopTime {
        let interval = millisecond * MAX_TICK_MS;
        LoopTime {
            now,
            checked_at: now,
            check_interval: millisecond * CHECK_MS,
            absence: Span::ZERO,
            blocker: Blocker::None,
            has_polled: true,
            blocked_since: now,
            counted_delay: Span::ZERO,
            millisecond,
            last_stall: Instant(1)..Instant(1),
            ticks: Ticks { count: 0, first_at: now, last_at: now, interval, period: Span::ZERO },
        }
    }

    #[inline(always)]
    pub fn now(&self) -> Instant {
        self.now
    }

    #[inline(always)]
    pub fn running(&self, at: Instant) -> RunningTime {
        RunningTime(at.0.wrapping_sub(self.absence.0))
    }

    #[inline(always)]
    pub fn is_check_due(&self, now: Instant) -> bool {
        !now.is_within(self.check_interval, self.checked_at)
    }

    /// Moves on to `now` without counting the elapsed time as a delay.
    #[inline(always)]
    pub fn advance(&mut self, now: Instant) {
        self.now = now;
    }

    /// Moves on to `now`, and feeds the `watchdog`. The process was `paused` for a part of that
    /// time.
    #[inline]
    pub fn check(&mut self, now: Instant, paused: Span, watchdog: &Watchdog) {
        let (gap, period) = (now - self.now, self.ticks.period.min(self.ticks.interval));
        // The loop is late if the watchdog is overdue, or if the gap exceeds two periods of its
        // timer. The second test catches a loop that is slow in every turn, for which the
        // watchdog's allowance has grown with the recent ticks.
        let is_late =
            watchdog.overdue(now) > Span::ZERO || gap > (period + self.check_interval) * 2;
        watchdog.on_seen(now, (self.ticks.interval + self.check_interval) * 2);
        (self.now, self.checked_at) = (now, now);
        self.absence = Span(now.0 - watchdog.running(now).0);
        let delay = if is_late { gap.saturating_sub(period).max(paused) } else { paused };
        if delay > Span::ZERO && self.blocker != Blocker::Log {
            self.counted_delay += delay;
            watchdog.add_delay(delay);
            self.on_busy_since(now - delay);
        }
    }

    #[inline(always)]
    pub fn ticks(&self) -> u64 {
        self.ticks.count
    }

    /// Returns the time between two ticks, as far as it is known.
    #[cfg(feature = "raft-base")]
    pub fn tick_length(&self) -> Span {
        // Cap the result, because the period includes any time for which the loop was idle.
        const LONGEST_MS: u64 = 2_000;
        let Ticks { count, interval, period, .. } = self.ticks;
        if count > MIN_TICKS { period.min(self.millisecond * LONGEST_MS) } else { interval }
    }

    #[inline]
    pub fn on_tick(&mut self) {
        let (ticks, now) = (&mut self.ticks, self.now);
        // Limit how much one late tick can raise the interval, so that it does not hide the next.
        let longest =
            (ticks.interval * 2 + self.check_interval).min(self.millisecond * MAX_TICK_MS);
        ticks.interval = (ticks.interval * 3 + (now - ticks.last_at).min(longest)) / 4;
        if ticks.count == 0 {
            (ticks.first_at, ticks.period) = (now, Span::MAX);
        } else if ticks.count >= MIN_TICKS {
            ticks.period = ticks.period.min((now - ticks.first_at) / ticks.count);
        }
        (ticks.count, ticks.last_at) = (ticks.count + 1, now);
    }

    #[inline(always)]
    pub fn blocker(&self) -> Blocker {
        self.blocker
    }

    #[inline(always)]
    pub fn blocked_since(&self) -> Instant {
        self.blocked_since
    }

    #[inline(always)]
    pub fn block(&mut self, blocker: Blocker, now: Instant) {
        (self.blocker, self.blocked_since, self.counted_delay) = (blocker, now, Span::ZERO);
    }

    #[inline(always)]
    pub fn unblock(&mut self) {
        self.blocker = Blocker::None;
    }

    /// Counts the time for which the current apply has blocked the loop as a delay of the loop. A
    /// short time is ignored, because the loop may just have been idle while another thread
    /// applied.
    #[inline(always)]
    pub fn count_block_as_delay(&mut self, watchdog: &Watchdog) {
        let blocked = self.now - self.blocked_since;
        if blocked >= self.millisecond * MIN_INLINE_APPLY_MS {
            watchdog.add_delay(blocked.saturating_sub(self.counted_delay));
            self.on_busy_since(self.blocked_since);
        }
    }

    /// Called when the loop handles a message, a tick or a proposal.
    #[inline(always)]
    pub fn on_polled(&mut self) {
        self.has_polled = true;
    }

    /// Records a stall if responses have had to wait for the loop from `start` until now, and that
    /// was long enough. Two stalls are joined if the loop has not looked for messages between them.
    #[inline]
    pub fn on_busy_since(&mut self, start: Instant) {
        if self.now - start >= self.millisecond * (STALL_NS / MS) {
            let continues = !std::mem::take(&mut self.has_polled);
            self.last_stall =
                if continues { self.last_stall.start.min(start) } else { start }..self.now;
        }
    }

    #[inline(always)]
    pub fn has_stalled_since(&self, start: Instant) -> bool {
        start < self.last_stall.end
    }

    /// Returns the time since `start`, without the last stall.
    pub fn unstalled_since(&self, start: Instant) -> Span {
        (self.now - start).saturating_sub(self.last_stall.end - self.last_stall.start.max(start))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A loop whose clock counts milliseconds.
    struct Loop {
        time: LoopTime,
        watchdog: Watchdog,
    }

    impl Loop {
        /// Returns a loop that has ticked every 100 ms, and its time.
        fn ticking() -> (Loop, Instant) {
            let mut it = Loop {
                time: LoopTime::new(Instant(1_000), Span(1)),
                watchdog: Watchdog::default(),
            };
            (0..50).for_each(|_| it.tick_after(100));
            (it, Instant(6_000))
        }

        fn wait(&mut self, millis: u64) {
            self.time.check(self.time.now() + Span(millis), Span::ZERO, &self.watchdog);
        }

        fn tick_after(&mut self, millis: u64) {
            self.wait(millis);
            self.time.on_polled();
            self.time.on_tick();
        }

        /// Returns the delay after the first tick, and the round trip and the running time since
        /// `start`.
        fn totals(&self, start: Instant) -> [u64; 3] {
            let now = self.time.now();
            [
                self.watchdog.delay(now).0 - 100,
                self.time.unstalled_since(start).0,
                self.time.running(now).0 - start.0,
            ]
        }
    }

    #[test]
    fn a_gap_is_a_delay_only_if_two_ticks_do_not_explain_it() {
        for (gap, expected) in
            [(240, [0, 240, 240]), (241, [141, 100, 240]), (5_000, [4_900, 100, 240])]
        {
            let (mut it, start) = Loop::ticking();
            it.wait(gap);
            assert_eq!(it.totals(start), expected);
        }
    }

    #[test]
    fn a_pause_is_a_delay_even_between_two_ticks() {
        let (mut it, start) = Loop::ticking();
        it.time.check(start + Span(150), Span(120), &it.watchdog);
        assert_eq!(it.totals(start), [120, 30, 150]);
    }

    #[test]
    fn a_slow_log_is_a_stall_but_no_delay() {
        let (mut it, start) = Loop::ticking();
        it.time.block(Blocker::Log, start);
        it.wait(1_000);
        it.time.on_busy_since(start);
        assert_eq!(it.totals(start), [0, 0, 240]);
    }

    #[test]
    fn an_apply_is_counted_once_unless_it_is_short() {
        for (apply, expected) in [(19, [0, 19, 19]), (20, [20, 20, 20]), (1_000, [1_000, 0, 240])] {
            let (mut it, start) = Loop::ticking();
            it.time.block(Blocker::Apply, start);
            it.wait(apply);
            it.time.count_block_as_delay(&it.watchdog);
            assert_eq!(it.totals(start), expected);
        }
    }

    #[test]
    fn a_poll_separates_two_stalls() {
        for (polls, round_trip) in [(false, 0), (true, 60)] {
            let (mut it, start) = Loop::ticking();
            it.wait(60);
            it.time.on_busy_since(start);
            if polls {
                it.time.on_polled();
            }
            it.wait(70);
            it.time.on_busy_since(start + Span(60));
            assert_eq!(it.time.unstalled_since(start), Span(round_trip));
        }
    }

    #[test]
    fn a_loop_that_is_slow_in_every_turn_runs_but_does_not_slow_its_peers() {
        let (mut it, _) = Loop::ticking();
        (0..20).for_each(|_| it.tick_after(800));
        let (start, running) = (it.time.now(), it.time.running(it.time.now()));
        it.tick_after(800);
        assert_eq!(it.time.running(it.time.now()) - running, Span(800));
        assert_eq!(it.time.unstalled_since(start), Span(100));
    }
}
