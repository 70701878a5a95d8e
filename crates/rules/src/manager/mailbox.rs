//! A mailbox of one slot: the aggregator puts the newest generation, the rule thread takes it. Putting never waits
//! for an evaluation.

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tachometer_engine::resources::{Pace, Work};
use tachometer_limits::RULE_OVERDUE_INTERVALS;

/// See the module.
#[derive(Debug)]
pub(super) struct Mailbox {
    inner: Mutex<Inner>,
    bell: Condvar,
    interval: Duration,
    /// Within a budget of processor time the newest generation may have to wait.
    pub(super) pace: Pace,
}

#[derive(Debug)]
struct Inner {
    /// Number and time of the latest generation that was not taken yet.
    due: Option<(u64, i64)>,
    /// When rules are evaluated without one; `None`: further away than the clock can tell.
    overdue_at: Option<Instant>,
    stopping: bool,
}

/// What the rule thread does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Word {
    /// A generation, and its time.
    Generation(u64, i64),
    /// None came for too long.
    Overdue,
    Stop,
}

impl Mailbox {
    pub(super) fn new(interval: Duration) -> Mailbox {
        let inner = Inner { due: None, overdue_at: overdue(interval), stopping: false };
        let pace = Pace::new(Work::Rules);
        Mailbox { inner: Mutex::new(inner), bell: Condvar::new(), interval, pace }
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Puts a generation; whether it replaced one that was not taken.
    pub(super) fn leave(&self, generation: u64, time_ms: i64) -> bool {
        self.pace.want();
        let mut inner = self.lock();
        inner.overdue_at = overdue(self.interval);
        let skipped = inner.due.replace((generation, time_ms)).is_some();
        // The thread that wakes needs the lock.
        drop(inner);
        self.bell.notify_all();
        skipped
    }

    /// Asks the thread to end; `false` if that was done before.
    pub(super) fn stop(&self) -> bool {
        let before = std::mem::replace(&mut self.lock().stopping, true);
        self.bell.notify_all();
        !before
    }

    /// The generation that was not taken yet.
    pub(super) fn take_due(&self) -> Option<(u64, i64)> {
        self.lock().due.take()
    }

    pub(super) fn is_stopping(&self) -> bool {
        self.lock().stopping
    }

    /// Waits for the next generation, or for none to come for too long.
    pub(super) fn take(&self) -> Word {
        const LONG: Duration = Duration::from_secs(86_400);
        let mut inner = self.lock();
        loop {
            // The last generation, too, and at once.
            let wait = if inner.stopping { Duration::ZERO } else { self.pace.wait() };
            if let Some((generation, time_ms)) = inner.due.take_if(|_| wait.is_zero()) {
                return Word::Generation(generation, time_ms);
            }
            if inner.stopping {
                return Word::Stop;
            }
            let now = Instant::now();
            let left = match inner.due {
                Some(_) => wait,
                None => inner.overdue_at.map_or(LONG, |at| at.saturating_duration_since(now)),
            };
            if left.is_zero() {
                inner.overdue_at = now.checked_add(self.interval);
                return Word::Overdue;
            }
            inner = self.bell.wait_timeout(inner, left).unwrap_or_else(PoisonError::into_inner).0;
        }
    }
}

fn overdue(interval: Duration) -> Option<Instant> {
    interval.checked_mul(RULE_OVERDUE_INTERVALS).and_then(|span| Instant::now().checked_add(span))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_latest_word_counts_and_silence_is_noticed() {
        let mailbox = Mailbox::new(Duration::MAX);
        assert!(!mailbox.leave(1, 10) && mailbox.leave(2, 20));
        assert_eq!(mailbox.take(), Word::Generation(2, 20));
        assert!(!mailbox.leave(3, 30), "the last one was taken");
        assert!(mailbox.stop() && !mailbox.stop() && mailbox.is_stopping());
        assert_eq!([mailbox.take(), mailbox.take()], [Word::Generation(3, 30), Word::Stop]);
        let mailbox = Mailbox::new(Duration::from_millis(1));
        let began = Instant::now();
        assert_eq!([mailbox.take(), mailbox.take()], [Word::Overdue; 2]);
        assert!(began.elapsed() >= Duration::from_millis(4), "three intervals, and one");
    }
}
