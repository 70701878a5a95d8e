//! Tracks whether the aggregator thread is alive and on time. The engine updates the heartbeat, and
//! any thread can read it without locking.

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;
use tachometer_kernel::time::Instant;

/// The number of intervals that the aggregator can be late before it is considered unhealthy.
pub const LATE_INTERVALS: u32 = 3;

/// The aggregator may be later by this time for each full [`MANY_SERIES`]. Sorting and storing a million
/// new series takes seconds, for which a liveness probe must not end the process.
const GRACE: Duration = Duration::from_secs(1);
const MANY_SERIES: usize = 100_000;

/// The aggregator thread's heartbeat.
#[derive(Debug)]
pub(crate) struct Heartbeat {
    started: Instant,
    /// The time of the last [`beat`](Heartbeat::beat), in nanoseconds since `started`.
    last_beat_ns: AtomicU64,
    /// The number of series in the snapshot that is being taken, or was taken last.
    series: AtomicUsize,
    /// Whether the thread panicked.
    has_panicked: AtomicBool,
}

/// The status of an engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EngineStatus {
    /// The aggregator takes snapshots on time.
    Running,
    /// The engine has a manual clock and no thread.
    Manual,
    /// The next snapshot is overdue by this duration.
    Late(Duration),
    /// The aggregator thread panicked.
    Died,
    /// The engine was stopped, or this process is a forked child of the one that started it.
    Stopped,
}

impl EngineStatus {
    /// Returns a short name for the status.
    pub fn state(self) -> &'static str {
        match self {
            EngineStatus::Running => "running",
            EngineStatus::Manual => "by hand",
            EngineStatus::Late(_) => "late",
            EngineStatus::Died => "died",
            EngineStatus::Stopped => "stopped",
        }
    }

    /// Describes the problem, if there is one. `interval` is the engine's snapshot interval.
    pub fn problem(self, interval: Duration) -> Option<String> {
        match self {
            EngineStatus::Running | EngineStatus::Manual => None,
            EngineStatus::Late(delay) => {
                let (delay, interval) = (delay.as_secs_f64(), interval.as_secs_f64());
                Some(format!(
                    "the aggregator is {delay:.3} s late (its interval is {interval:.3} s): the \
                     machine may be short of CPU time"
                ))
            }
            EngineStatus::Died => {
                let why = "the aggregator thread panicked; see the panic message on standard error";
                Some(why.to_owned())
            }
            EngineStatus::Stopped => {
                Some("the metrics engine of this process was stopped".to_owned())
            }
        }
    }
}

/// A guard that records a panic of the aggregator thread.
#[derive(Debug)]
pub(crate) struct PanicGuard<'a>(&'a Heartbeat);

impl Heartbeat {
    pub(crate) fn new() -> Self {
        Heartbeat {
            started: Instant::now(),
            last_beat_ns: AtomicU64::new(0),
            series: AtomicUsize::new(0),
            has_panicked: AtomicBool::new(false),
        }
    }

    pub(crate) fn panic_guard(&self) -> PanicGuard<'_> {
        PanicGuard(self)
    }

    /// Records that the engine is making progress: a periodic snapshot has finished, or a bounded
    /// wait for a callback has ended.
    pub(crate) fn beat(&self) {
        // Relaxed: the value publishes no other data.
        self.last_beat_ns.store(self.started.elapsed().as_nanos() as u64, Ordering::Relaxed);
    }

    /// Records the size of the snapshot that is being taken.
    pub(crate) fn expect_series(&self, count: usize) {
        // Relaxed: the value publishes no other data.
        self.series.store(count, Ordering::Relaxed);
    }

    /// Returns whether the thread is running, late or dead, given the snapshot `interval`.
    pub(crate) fn status(&self, interval: Duration) -> EngineStatus {
        // Relaxed: no other data is read on the basis of these values.
        if self.has_panicked.load(Ordering::Relaxed) {
            return EngineStatus::Died;
        }
        let last_beat = Duration::from_nanos(self.last_beat_ns.load(Ordering::Relaxed));
        let overdue = self.started.elapsed().saturating_sub(last_beat).saturating_sub(interval);
        let grace = GRACE * (self.series.load(Ordering::Relaxed) / MANY_SERIES) as u32;
        if overdue > interval.saturating_mul(LATE_INTERVALS).saturating_add(grace) {
            return EngineStatus::Late(overdue);
        }
        EngineStatus::Running
    }
}

impl Drop for PanicGuard<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            // Relaxed: the flag publishes no other data.
            self.0.has_panicked.store(true, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_or_panicked_thread_is_detected() {
        let heartbeat = Heartbeat::new();
        let interval = Duration::from_secs(60);
        assert_eq!(heartbeat.status(interval), EngineStatus::Running);
        // A beat is due after one interval. After five intervals, it is four intervals overdue,
        // which exceeds `LATE_INTERVALS`.
        let short = Duration::from_millis(1);
        std::thread::sleep(5 * short);
        assert!(matches!(heartbeat.status(short), EngineStatus::Late(delay) if delay >= 4 * short));
        assert_eq!(heartbeat.status(Duration::MAX), EngineStatus::Running);
        heartbeat.expect_series(1_000 * MANY_SERIES);
        assert_eq!(heartbeat.status(short), EngineStatus::Running, "a large snapshot takes longer");
        std::thread::scope(|scope| scope.spawn(|| drop(heartbeat.panic_guard())).join()).unwrap();
        assert_eq!(
            heartbeat.status(interval),
            EngineStatus::Running,
            "a normal exit is not a panic"
        );
        let result = std::thread::scope(|scope| {
            let thread = scope.spawn(|| {
                let _guard = heartbeat.panic_guard();
                std::panic::resume_unwind(Box::new("on purpose"));
            });
            thread.join()
        });
        assert!(result.is_err());
        assert_eq!(heartbeat.status(interval), EngineStatus::Died);
    }
}
