//! Measures the time for which the process did not run.
//!
//! A thread does nothing but wake up every [`TICK`]. If it is more than [`TOLERANCE`] late, the
//! process was paused. The aggregator's lateness cannot serve instead, because a snapshot also waits
//! for the application's threads and callbacks.
//!
//! A pause began at some time in the tick before the thread was due, so it is counted from the middle
//! of that tick. That is right on average only if the pauses do not keep step with the ticks, as
//! periodic ones would. Each pause therefore shifts the ticks by another fraction of their length.
//!
//! After a pause, a scrape can run before the thread does. A reader therefore makes the same check
//! as the thread, under the same lock, and whichever comes first counts the pause.
//!
//! The Raft hooks must not lock, so each check also publishes its result for [`within_last`].

use crate::usage::time_since_boot;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock, Weak};
use std::time::Duration;
use tachometer_engine::adapter::{Ring, keep_while_running};
use tachometer_engine::diagnostics::{Level, log_message};
use tachometer_engine::{Registry, WeakRegistry};
use tachometer_support::worker::{Mailbox, Worker};

const TICK: Duration = Duration::from_millis(100);
/// The lateness that ordinary scheduling can cause.
const TOLERANCE: Duration = Duration::from_millis(100);
/// The fractional parts of the multiples of this number, the golden ratio, are spread evenly.
const PHASE_STEP: f64 = 0.618_033_988_749_895;

/// The time of the last check in nanoseconds since boot, or 0 while no thread watches.
static CHECKED_AT: AtomicU64 = AtomicU64::new(0);
/// The times of the checks before and after each recent pause.
static RECENT: LazyLock<Ring<2>> = LazyLock::new(|| Ring::new(16));

/// Returns how many of the last `ns` nanoseconds the recent pauses may have taken, including one that
/// the thread has not noticed yet. Returns 0 if pauses are not measured.
#[cfg(feature = "probes")]
pub fn within_last(ns: u64) -> u64 {
    // Acquire: a check initializes `RECENT`, and publishes the pause that it has found.
    let checked_at = CHECKED_AT.load(Ordering::Acquire);
    if checked_at == 0 {
        return 0;
    }
    let now = time_since_boot().as_nanos() as u64;
    let is_overdue = now.saturating_sub(checked_at) > (TICK + TOLERANCE).as_nanos() as u64;
    let (mut paused, mut until) = (0, now);
    for [start, end] in is_overdue.then_some([checked_at, now]).into_iter().chain(RECENT.newest()) {
        // The watchers of several registries each report the same pause.
        paused += end.min(until).saturating_sub(start.max(now.saturating_sub(ns)));
        until = until.min(start);
    }
    paused
}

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

    /// Returns the number of pauses since the previous call, and their time. Starts the thread if it
    /// is not running, as in a forked child.
    pub(crate) fn take(&mut self) -> (u64, Duration) {
        let Some(watcher) = self.watcher.upgrade().filter(|watcher| !watcher.0.is_forked()) else {
            self.start();
            return (0, Duration::ZERO);
        };
        let mut ticks = watcher.0.mailbox().lock();
        ticks.check_now();
        (std::mem::take(&mut ticks.count), std::mem::take(&mut ticks.paused))
    }

    fn start(&mut self) {
        let Some(registry) = self.registry.upgrade() else { return };
        let run = |mailbox: &Mailbox<Ticks>| {
            let mut ticks = mailbox.lock();
            while !mailbox.is_stopping() {
                let sleep = ticks.check_now();
                ticks = mailbox.wait_timeout(ticks, sleep);
            }
        };
        let ticks = Ticks::new(time_since_boot());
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
        CHECKED_AT.store(0, Ordering::Relaxed);
    }
}

struct Ticks {
    /// The time by which a running process makes the next check.
    due: Duration,
    /// The pauses that no reader has taken yet, and their time.
    count: u64,
    paused: Duration,
    /// The fraction of a tick after which the next check was due after the last pause.
    phase: f64,
}

impl Ticks {
    fn new(now: Duration) -> Ticks {
        Ticks { due: now + TICK, count: 0, paused: Duration::ZERO, phase: 0.0 }
    }

    /// Returns the time until the next check is due.
    fn check_now(&mut self) -> Duration {
        let (recent, now) = (&*RECENT, time_since_boot());
        if now.saturating_sub(self.due) > TOLERANCE {
            recent.push([self.due - TICK, now].map(|time| time.as_nanos() as u64));
        }
        CHECKED_AT.store(now.as_nanos() as u64, Ordering::Release);
        self.check(now);
        self.due - now
    }

    fn check(&mut self, now: Duration) {
        let Some(late) = now.checked_sub(self.due) else { return };
        self.due = now + TICK;
        if late > TOLERANCE {
            self.count += 1;
            self.paused += late + TICK / 2;
            self.phase = (self.phase + PHASE_STEP).fract();
            self.due = now + TICK.mul_f64(self.phase);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_counts_once_and_a_small_delay_does_not_count() {
        let mut ticks = Ticks::new(Duration::ZERO);
        let paused_at = |millis| {
            ticks.check(Duration::from_millis(millis));
            ticks.paused.as_millis()
        };
        assert_eq!(
            [100, 290, 300, 5_390, 5_391, 5_491].map(paused_at),
            [0, 0, 0, 5_050, 5_050, 5_050]
        );
    }

    #[test]
    fn periodic_pauses_are_measured_without_bias_or_more_checks() {
        const PAUSES: u64 = 60;
        let cases = [(700, 300), (701, 300), (750, 250), (799, 201), (50, 450), (4_000, 1_000)];
        for ((running, stopped), is_scraped) in
            cases.into_iter().flat_map(|it| [(it, false), (it, true)])
        {
            let (mut ticks, mut wakes) = (Ticks::new(Duration::ZERO), 0);
            let period = running + stopped;
            for millis in (0..=PAUSES * period).filter(|millis| millis % period < running) {
                let now = Duration::from_millis(millis);
                wakes += u64::from(now >= ticks.due);
                if now >= ticks.due || is_scraped && millis % period == running - 1 {
                    ticks.check(now);
                }
            }
            assert_eq!(ticks.count, PAUSES);
            let mean = ticks.paused.as_millis() as u64 / PAUSES;
            assert!(mean.abs_diff(stopped) <= 3, "{stopped} ms after {running} ms: {mean} ms");
            assert!(wakes <= PAUSES * period / TICK.as_millis() as u64);
        }
    }
}
