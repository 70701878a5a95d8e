//! The aggregator thread's work between snapshots: it sleeps, and polls the threads' journals if
//! they could fill up.

use crate::budget::processor::{Work, Working};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tachometer_kernel::locks;
use tachometer_kernel::time::Instant;

const SHORTEST_POLL: Duration = Duration::from_millis(5);
const LONGEST_POLL: Duration = Duration::from_millis(100);
/// Journals are read about when they are this full.
const TARGET_FILL: f64 = 0.25;
/// They are read between snapshots if this much of a journal was written in the previous interval.
const BUSY_FILL: f64 = 0.75;

/// Wakes the aggregator's thread.
#[derive(Debug, Default)]
pub(super) struct Alarm {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    is_stopping: bool,
    /// Journals must be read between snapshots even while they are quiet.
    polls: bool,
}

impl Alarm {
    pub(super) fn stop(&self) {
        self.change(|state| state.is_stopping = true);
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        change(&mut self.lock());
        self.changed.notify_all();
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The aggregator's side of an [`Alarm`].
pub(super) struct Sleeper {
    alarm: Arc<Alarm>,
    /// The time between two reads of the journals.
    period: Duration,
    /// [`Cutter::journals_read`](tachometer_kernel::cut::Cutter::journals_read) when the previous sleep began.
    journals_read: f64,
    _watcher: Arc<dyn Fn() + Send + Sync>,
}

impl Sleeper {
    pub(super) fn new(alarm: Arc<Alarm>) -> Sleeper {
        let (watched, born) = (alarm.clone(), locks::forks());
        let watcher: Arc<dyn Fn() + Send + Sync> = Arc::new(move || {
            // In a forked child the thread does not exist, and may have left the mutex locked.
            if locks::forks() == born {
                watched.change(|state| state.polls = true);
            }
        });
        let mut slots = locks::setup();
        match slots.needs_polls() {
            true => watcher(),
            false => slots.watch_histograms(Arc::downgrade(&watcher)),
        }
        Sleeper { alarm, period: SHORTEST_POLL, journals_read: 0.0, _watcher: watcher }
    }

    /// Sleeps until `due`, or for ever if that is `None`. Returns `true` if the engine is stopping.
    pub(super) fn sleep_until(&mut self, due: Option<Instant>) -> bool {
        const LONG: Duration = Duration::from_secs(86_400);
        let before = std::mem::replace(&mut self.journals_read, locks::cutter().journals_read());
        let is_busy = self.journals_read - before >= BUSY_FILL;
        loop {
            let left = due.map_or(LONG, |due| due.saturating_duration_since(Instant::now()));
            let state = self.alarm.lock();
            if state.is_stopping || left.is_zero() {
                return state.is_stopping;
            }
            let polls = (state.polls || is_busy) && self.period < left;
            drop(self.alarm.changed.wait_timeout(state, if polls { self.period } else { left }));
            if polls {
                let _working = Working::begin(Work::Cuts);
                self.period = next_period(self.period, locks::cutter().poll());
            }
        }
    }
}

/// The time to the next read, if the fullest journal reached `fill` within `period`.
fn next_period(period: Duration, fill: f64) -> Duration {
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
