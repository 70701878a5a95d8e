//! Measures the time for which the process did not run.
//!
//! A thread does nothing but wake up every [`TICK`]. If it is more than [`TOLERANCE`] late, the
//! process was paused since the time at which the thread was due. The pause may have begun up to
//! one tick earlier. The aggregator's lateness cannot serve instead, because a snapshot also waits
//! for the application's threads and callbacks.
//!
//! After a pause, a scrape can run before the thread does. A reader therefore makes the same check
//! as the thread, under the same lock, and whichever comes first counts the pause.

use crate::usage::time_since_boot;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tachometer_engine::adapter::keep_while_running;
use tachometer_engine::diagnostics::{Level, log_message};
use tachometer_engine::{Registry, WeakRegistry};
use tachometer_support::worker::{Mailbox, Worker};

const TICK: Duration = Duration::from_millis(100);
/// The lateness that ordinary scheduling can cause.
const TOLERANCE: Duration = Duration::from_millis(100);

/// Watches for pauses while a registry has an engine.
pub(crate) struct Pauses {
    registry: WeakRegistry,
    /// The registry owns the watcher, and drops it when the engine stops.
    watcher: Weak<Watcher>,
    has_warned: bool,
}

impl Pauses {
    pub(crate) fn new(registry: &Registry) -> Pauses {
        Pauses { registry: registry.downgrade(), watcher: Weak::new(), has_warned: false }
    }

    /// Returns the time paused since the previous call. Starts the thread if it is not running, as
    /// in a forked child.
    pub(crate) fn take(&mut self) -> Duration {
        let Some(watcher) = self.watcher.upgrade().filter(|watcher| !watcher.0.is_forked()) else {
            self.start();
            return Duration::ZERO;
        };
        let mut ticks = watcher.0.mailbox().lock();
        ticks.check(time_since_boot());
        std::mem::take(&mut ticks.paused)
    }

    fn start(&mut self) {
        let Some(registry) = self.registry.upgrade() else { return };
        let run = |mailbox: &Mailbox<Ticks>| {
            let mut ticks = mailbox.lock();
            while !mailbox.is_stopping() {
                ticks.check(time_since_boot());
                ticks = mailbox.wait_timeout(ticks, TICK);
            }
        };
        let ticks = Ticks { due: time_since_boot() + TICK, paused: Duration::ZERO };
        match Worker::spawn("tachometer-pause", "measure pauses", Mailbox::new(ticks), run) {
            Ok(worker) => {
                let watcher = Arc::new(Watcher(worker));
                self.watcher = Arc::downgrade(&watcher);
                keep_while_running(&registry, watcher);
            }
            Err(_) if self.has_warned => {}
            Err(error) => {
                self.has_warned = true;
                let message =
                    format!("pauses are not measured, for lack of a thread: {}", error.cause);
                log_message(Level::Warn, message);
            }
        }
    }
}

/// Stops the thread when dropped.
struct Watcher(Worker<Ticks>);

impl Drop for Watcher {
    fn drop(&mut self) {
        self.0.stop();
    }
}

struct Ticks {
    /// The time by which a running process makes the next check.
    due: Duration,
    /// The time paused that no reader has taken yet.
    paused: Duration,
}

impl Ticks {
    fn check(&mut self, now: Duration) {
        let late = now.saturating_sub(self.due);
        if late > TOLERANCE {
            self.paused += late;
        }
        self.due = now + TICK;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_counts_once_and_a_small_delay_does_not_count() {
        let mut ticks = Ticks { due: TICK, paused: Duration::ZERO };
        let paused_at = |millis| {
            ticks.check(Duration::from_millis(millis));
            ticks.paused.as_millis()
        };
        assert_eq!(
            [100, 290, 300, 5_400, 5_401, 5_501].map(paused_at),
            [0, 0, 0, 5_000, 5_000, 5_000]
        );
    }
}
