//! A task that shows whether an openraft node's executor runs.
//!
//! openraft's own ticks cannot be observed. While the executor is blocked, responses wait for the
//! node, and that time must not be charged to its peers. The task notices a stall only when its own
//! timer is due, so the part of a stall before that is still charged to them. The task therefore
//! sleeps less on a busy leader, where such errors could add up to an alert.

use super::core_monitor::CoreMonitor;
use crate::primitives::watchdog::Expectation;
use crate::time::{Span, now};
use crate::timeline::Timeline;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::Duration;

/// How long the task sleeps on a leader that has appended or stalled within [`IDLE_PERIOD`].
/// Otherwise it sleeps for that period.
const BUSY_PERIOD: Duration = Duration::from_millis(100);
const IDLE_PERIOD: Duration = Duration::from_secs(1);

/// How late the task's timer may fire without that counting as a stall.
const TOLERANCE: Duration = Duration::from_millis(20);

/// A task that wakes regularly on the node's executor, and so shows when that is stalled. It runs
/// until the node's log is dropped.
pub(crate) struct Ticker {
    pub(super) timeline: Arc<Timeline>,
    pub(super) core_monitor: Arc<CoreMonitor>,
    /// Whether the node has appended as the leader since the task last woke. The log's wrapper owns
    /// and sets the flag. Relaxed: it only decides how long the task sleeps.
    pub(super) is_busy: Weak<AtomicBool>,
}

impl Ticker {
    pub async fn run<S: Future>(self, sleep: fn(Duration) -> S) {
        let (watchdog, mut quiet) = (&self.timeline.watchdog, Duration::ZERO);
        while let Some(is_busy) = self.is_busy.upgrade().map(|flag| flag.swap(false, Relaxed)) {
            let now = now();
            let overdue = watchdog.overdue(now);
            let has_stalled = overdue > Span::ZERO && self.timeline.has_led();
            quiet = if is_busy || has_stalled { Duration::ZERO } else { quiet + BUSY_PERIOD };
            let period = if quiet < IDLE_PERIOD { BUSY_PERIOD } else { IDLE_PERIOD };
            watchdog.on_seen(now, Span::of(period + TOLERANCE));
            watchdog.add_delay(overdue);
            watchdog.expect(Expectation::Ticks);
            self.core_monitor.poll();
            // The core counts as unblocked only if no append, apply or call is in progress. An
            // apply blocks it only if the state machine's queue is full, but that cannot be seen.
            let Timeline { log_writes, applies, calls, .. } = &*self.timeline;
            if log_writes.read().0 + applies.read().0 == 0 && calls.read().is_none() {
                self.core_monitor.on_unblocked();
            }
            sleep(period).await;
        }
    }
}

impl Drop for Ticker {
    fn drop(&mut self) {
        self.timeline.watchdog.on_stopped(now());
    }
}
