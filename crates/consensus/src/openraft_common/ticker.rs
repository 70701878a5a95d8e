//! A task that shows whether an openraft node's executor runs.
//!
//! openraft's own ticks cannot be observed. While the executor is blocked, responses wait for the node,
//! and that time must not be charged to its peers. The task notices a stall only once it is due, so the
//! rest of its sleep is still charged. It therefore sleeps less while that can add up to an alert.

use super::core_monitor::CoreMonitor;
use crate::primitives::watchdog::Expectation;
use crate::time::{Span, now};
use crate::timeline::Timeline;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::Duration;

/// How long the task sleeps on a leader that has appended or stalled within [`IDLE_PERIOD`], and otherwise.
const BUSY_PERIOD: Duration = Duration::from_millis(100);
const IDLE_PERIOD: Duration = Duration::from_secs(1);

/// The lateness that a timer can have.
const TOLERANCE: Duration = Duration::from_millis(20);

/// Runs until the node's log is dropped.
pub(crate) struct Ticker {
    pub(super) timeline: Arc<Timeline>,
    pub(super) core_monitor: Arc<CoreMonitor>,
    /// The log owns this, and sets it when the node appends as the leader. Relaxed: it only decides how
    /// long the task sleeps.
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
            // The core waits for the state machine only if their queue is full, which cannot be seen.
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
