//! The aggregator thread's work between snapshots.
//!
//! Each recording thread appends histogram values to a ring buffer, its journal. If the journal
//! fills up, the thread switches to dense arrays of bucket counts. The aggregator sleeps between
//! snapshots, but wakes up to drain the journals while they are busy, so that the kernel can
//! choose when to switch. A thread that becomes busy rings a [`bell`].

use crate::budget::cpu::{CpuGuard, Work};
use std::sync::Arc;
use std::time::Duration;
use tachometer_kernel::time::Instant;
use tachometer_kernel::{bell, locks};
use tachometer_support::worker::Mailbox;

const SHORTEST_POLL: Duration = Duration::from_millis(5);
const LONGEST_POLL: Duration = Duration::from_millis(100);
/// The poll period adapts so that journals are read at about this fill ratio.
const TARGET_FILL: f64 = 0.25;
/// Polling ends if, in the longest period, all threads together wrote less than this fraction of one
/// journal's initial capacity.
const QUIET_FILL: f64 = 0.05;

/// The state of the mailbox that wakes the aggregator thread.
#[derive(Debug, Default)]
pub(super) struct WakeState {
    /// Whether journals must be read between snapshots even if they are not busy.
    must_poll: bool,
}

/// Puts the aggregator thread to sleep between snapshots, and polls the journals meanwhile.
pub(super) struct Sleeper {
    mailbox: Mailbox<WakeState>,
    /// The time between two reads of the journals.
    poll_period: Duration,
    /// The value of [`Cutter::journals_read`](tachometer_kernel::cut::Cutter::journals_read) after
    /// the last poll. It is the amount of data read, as a multiple of one journal's initial
    /// capacity.
    journals_read: f64,
    /// Whether a thread has rung the [`bell`], and the journals have not been quiet since.
    is_busy: bool,
    /// Whether the last poll answered the bell. The bell stays silent for the next sleep, which
    /// limits how often recording threads wake this one.
    has_answered: bool,
    /// Ends a sleep, without taking a lock.
    wake: Arc<dyn Fn() + Send + Sync>,
    /// A callback that sets [`WakeState::must_poll`]. It is stored here to keep it alive, because
    /// `tachometer_kernel`, which calls it, holds only a weak reference.
    _watcher: Arc<dyn Fn() + Send + Sync>,
}

impl Sleeper {
    pub(super) fn new(mailbox: Mailbox<WakeState>) -> Sleeper {
        let watcher_mailbox = mailbox.clone();
        let fork_generation = locks::forks();
        let watcher: Arc<dyn Fn() + Send + Sync> = Arc::new(move || {
            // Do nothing in a forked child. The aggregator thread does not exist there, and may
            // have left the mailbox locked.
            if locks::forks() == fork_generation {
                watcher_mailbox.update(|state| state.must_poll = true);
            }
        });
        // Poll from the start if the process has enough histograms to need it. Otherwise, the
        // watcher is called when the number of histograms reaches that point.
        let mut slots = locks::setup();
        if slots.needs_polls() {
            watcher();
        } else {
            slots.watch_histograms(Arc::downgrade(&watcher));
        }
        let woken_mailbox = mailbox.clone();
        Sleeper {
            mailbox,
            poll_period: SHORTEST_POLL,
            journals_read: 0.0,
            is_busy: false,
            has_answered: false,
            wake: Arc::new(move || woken_mailbox.wake()),
            _watcher: watcher,
        }
    }

    /// Sleeps until `deadline`, or for ever if that is `None`. Returns `true` if the engine is
    /// stopping.
    pub(super) fn sleep_until(&mut self, deadline: Option<Instant>) -> bool {
        // Without a deadline, the loop sleeps for a day at a time.
        const ONE_DAY: Duration = Duration::from_secs(86_400);
        bell::listen(&self.wake);
        loop {
            let remaining = deadline
                .map_or(ONE_DAY, |deadline| deadline.saturating_duration_since(Instant::now()));
            let state = self.mailbox.lock();
            if self.mailbox.is_stopping() || remaining.is_zero() {
                return self.mailbox.is_stopping();
            }
            let will_poll = (state.must_poll || self.is_busy) && self.poll_period < remaining;
            let timeout = if will_poll { self.poll_period } else { remaining };
            let is_called = || !self.has_answered && bell::has_rung();
            drop(if is_called() { state } else { self.mailbox.wait_timeout(state, timeout) });

            let is_called = is_called();
            if will_poll || is_called {
                self.poll();
            }
            if is_called {
                (self.poll_period, self.is_busy) = (SHORTEST_POLL, true);
            }
            if std::mem::replace(&mut self.has_answered, is_called) {
                bell::reset();
            }
        }
    }

    /// Reads the journals, and decides when to read them again.
    fn poll(&mut self) {
        let _cpu_guard = CpuGuard::begin(Work::Snapshots);
        let mut cutter = locks::cutter();
        let fill = cutter.poll();
        let read_before = std::mem::replace(&mut self.journals_read, cutter.journals_read());
        self.is_busy &=
            self.poll_period < LONGEST_POLL || self.journals_read - read_before >= QUIET_FILL;
        self.poll_period = next_period(self.poll_period, fill);
    }
}

/// Returns the next poll period, given that the fullest journal reached the ratio `fill` during
/// `period`.
fn next_period(period: Duration, fill: f64) -> Duration {
    // The period at most doubles, even if the journals were empty.
    period.mul_f64((TARGET_FILL / fill).min(2.0)).clamp(SHORTEST_POLL, LONGEST_POLL)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn journals_are_read_more_often_the_faster_they_fill() {
        let next = |millis, fill| next_period(Duration::from_millis(millis), fill).as_millis();
        assert_eq!([next(40, 0.0), next(40, 0.25), next(40, 0.5), next(40, 1.0)], [80, 40, 20, 10]);
        assert_eq!([next(80, 0.0), next(8, 1.0)], [100, 5]);
    }
}
