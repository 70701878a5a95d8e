//! A single-slot mailbox through which the engine passes its newest snapshot to the thread that
//! evaluates rules. Posting never waits for an evaluation.

use crate::rules::limits::RULE_OVERDUE_INTERVALS;
use std::time::{Duration, Instant};
use tachometer_engine::resources::{Throttle, Work};
use tachometer_support::sync::{Condvar, Mutex};

#[derive(Debug)]
pub(super) struct Mailbox {
    inner: Mutex<Inner>,
    changed: Condvar,
    /// The engine's interval between snapshots.
    interval: Duration,
    /// The CPU budget, which can delay the evaluation of the newest snapshot.
    pub(super) throttle: Throttle,
}

#[derive(Debug, Default)]
struct Inner {
    /// The snapshot that is waiting for the rule thread: its generation (sequence number), and its
    /// time in milliseconds since the Unix epoch.
    snapshot: Option<(u64, i64)>,
    /// When to evaluate rules if no snapshot arrives. `None` if that time would overflow.
    overdue_at: Option<Instant>,
    /// Whether the engine is about to stop. The next evaluation may then be the last, so the CPU
    /// budget does not delay it.
    is_engine_stopping: bool,
    /// Whether the rule thread must exit.
    is_stopping: bool,
    /// Whether the thread is evaluating the last message.
    is_busy: bool,
}

/// The next task of the rule thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Message {
    /// The generation and time of a snapshot to evaluate.
    Snapshot(u64, i64),
    /// No snapshot has arrived for too long.
    Overdue,
    Stop,
}

impl Mailbox {
    pub(super) fn new(interval: Duration) -> Mailbox {
        let inner = Inner { overdue_at: overdue_deadline(interval), ..Inner::default() };
        let throttle = Throttle::new(Work::Rules);
        Mailbox { inner: Mutex::new(inner), changed: Condvar::new(), interval, throttle }
    }

    /// Posts a snapshot. Returns `true` if it replaced one that had not been taken.
    pub(super) fn post(&self, generation: u64, time_ms: i64) -> bool {
        self.throttle.record_due();
        let mut inner = self.inner.lock();
        if inner.is_stopping {
            // The thread may already have ended.
            return false;
        }
        inner.overdue_at = overdue_deadline(self.interval);
        let has_skipped = inner.snapshot.replace((generation, time_ms)).is_some();
        // Unlock first, because the woken thread needs the lock.
        drop(inner);
        self.changed.notify_all();
        has_skipped
    }

    /// Signals the rule thread to exit. Returns `false` if it is already stopping.
    pub(super) fn stop(&self) -> bool {
        let was_stopping = std::mem::replace(&mut self.inner.lock().is_stopping, true);
        self.changed.notify_all();
        !was_stopping
    }

    /// Signals that the engine is about to stop.
    pub(super) fn mark_engine_stopping(&self) {
        self.inner.lock().is_engine_stopping = true;
        self.changed.notify_all();
    }

    pub(super) fn is_engine_stopping(&self) -> bool {
        self.inner.lock().is_engine_stopping
    }

    /// Waits until the thread has evaluated the latest snapshot, or until `timeout` elapses.
    /// Returns `false` in the second case.
    pub(super) fn wait_until_idle(&self, timeout: Duration) -> bool {
        let has_work = |inner: &mut Inner| inner.is_busy || inner.snapshot.is_some();
        !has_work(&mut self.changed.wait_timeout_while(self.inner.lock(), timeout, has_work))
    }

    pub(super) fn is_stopping(&self) -> bool {
        self.inner.lock().is_stopping
    }

    /// Waits until a snapshot arrives or is overdue, or the thread must stop.
    pub(super) fn receive(&self) -> Message {
        // The timeout if there is no deadline. The loop waits again when it expires.
        const MAX_WAIT: Duration = Duration::from_secs(86_400);
        let mut inner = self.inner.lock();
        inner.is_busy = false;
        self.changed.notify_all();
        loop {
            // The final snapshot is evaluated without delay.
            let is_urgent = inner.is_engine_stopping || inner.is_stopping;
            let budget_delay =
                if is_urgent { Duration::ZERO } else { self.throttle.time_until_next_run() };
            if budget_delay.is_zero()
                && let Some((generation, time_ms)) = inner.snapshot.take()
            {
                inner.is_busy = true;
                return Message::Snapshot(generation, time_ms);
            }
            if inner.is_stopping {
                return Message::Stop;
            }
            let now = Instant::now();
            let remaining = match inner.snapshot {
                Some(_) => budget_delay,
                None => inner.overdue_at.map_or(MAX_WAIT, |at| at.saturating_duration_since(now)),
            };
            if remaining.is_zero() {
                inner.overdue_at = now.checked_add(self.interval);
                inner.is_busy = true;
                return Message::Overdue;
            }
            inner = self.changed.wait_timeout(inner, remaining);
        }
    }
}

fn overdue_deadline(interval: Duration) -> Option<Instant> {
    interval.checked_mul(RULE_OVERDUE_INTERVALS).and_then(|span| Instant::now().checked_add(span))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_latest_snapshot_wins_and_a_missing_one_becomes_overdue() {
        let mailbox = Mailbox::new(Duration::MAX);
        assert!(!mailbox.post(1, 10) && mailbox.post(2, 20));
        assert_eq!(mailbox.receive(), Message::Snapshot(2, 20));
        assert!(!mailbox.post(3, 30), "the previous snapshot was received");
        assert!(mailbox.stop() && !mailbox.stop() && mailbox.is_stopping());
        assert_eq!(
            [mailbox.receive(), mailbox.receive()],
            [Message::Snapshot(3, 30), Message::Stop]
        );
        let mailbox = Mailbox::new(Duration::from_millis(1));
        let started = Instant::now();
        assert_eq!([mailbox.receive(), mailbox.receive()], [Message::Overdue; 2]);
        assert!(
            started.elapsed() >= Duration::from_millis(4),
            "the first wait is three intervals, and the second is one"
        );
    }
}
