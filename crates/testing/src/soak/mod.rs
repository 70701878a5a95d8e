//! Soak tests, which judge a system under load over a long time.
//!
//! [`Soak`] turns snapshots into measurements, and `judge` applies the limits to them.

mod builder;
mod judge;
mod limits;
mod report;
mod selector;
mod thinned;
mod trend;
mod window;

pub use builder::SoakBuilder;
pub use report::SoakReport;
pub use window::SoakWindow;

use crate::{Labels, ProcessMemory};
use judge::Judge;
use limits::Limits;
use selector::Selector;
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::{Engine, Snapshot};

/// How often [`Soak::run`] takes a snapshot, unless the window is shorter.
const OBSERVATION_INTERVAL: Duration = Duration::from_secs(1);

/// Judges a system under load by its metrics and its memory.
///
/// - The limits on latency and errors hold for each window. The time after the last full window is
///   judged together with that window.
/// - The test fails if no operation succeeds for the length of a window, or in the whole run.
/// - Memory is judged by its trend after the warm-up. A sawtooth, a single step and a rise that
///   ends in the first half of that time do not count as growth.
///
/// ```no_run
/// use std::time::Duration;
/// use tachometer::testing::Soak;
/// # let engine = tachometer::Engine::builder().start()?;
/// // Other threads keep the system under load.
/// let mut soak = Soak::builder("request_duration_seconds", &[])
///     .max_p99(Duration::from_millis(20))
///     .max_memory_growth(0.2)
///     .start(&engine.refresh())?;
/// soak.run(&engine, Duration::from_secs(3_600)).assert_passed();
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Debug)]
pub struct Soak {
    settings: SoakBuilder,
    judge: Judge,
    /// The engine's time at the start of the test.
    started: Duration,
    /// The start of the last full window, or of the test if there is none yet.
    previous_start: Arc<Snapshot>,
    window_start: Arc<Snapshot>,
    latest: Arc<Snapshot>,
    /// The highest reading of memory since `window_start`.
    resident_bytes: Option<u64>,
}

impl Soak {
    /// Returns a builder for a test of the operations whose latencies are in `histogram`. Each
    /// value in the series that `labels` select counts as one successful operation.
    pub fn builder(histogram: &str, labels: Labels<'_>) -> SoakBuilder {
        let latency = Selector::new(histogram, labels);
        SoakBuilder { latency, errors: None, limits: Limits::default() }
    }

    fn new(settings: SoakBuilder, snapshot: &Arc<Snapshot>) -> Soak {
        Soak {
            judge: Judge::new(settings.limits),
            settings,
            started: snapshot.elapsed(),
            previous_start: snapshot.clone(),
            window_start: snapshot.clone(),
            latest: snapshot.clone(),
            resident_bytes: None,
        }
    }

    /// Observes `engine` and this process's memory every second, for `duration` of real time or
    /// until the test [has failed](Soak::has_failed). Returns the report so far.
    ///
    /// This blocks the calling thread, but never waits for the load, so it also returns if the load
    /// hangs. Call it again to continue the test, for example after injecting a fault.
    pub fn run(&mut self, engine: &Engine, duration: Duration) -> SoakReport {
        let interval = OBSERVATION_INTERVAL.min(self.settings.limits.window);
        // Add up the intervals instead of reading a clock, so that a pause of the process cannot
        // use up the run.
        let mut remaining = duration;
        while !remaining.is_zero() && !self.has_failed() {
            let step = interval.min(remaining);
            std::thread::sleep(step);
            remaining -= step;
            let resident_bytes = ProcessMemory::read().map(|memory| memory.resident_bytes);
            self.observe(&engine.refresh(), resident_bytes);
        }
        self.report()
    }

    /// Adds the next snapshot of the engine, and the system's memory at that time.
    ///
    /// Use this instead of [`Soak::run`] with a manual clock, in asynchronous code, or to judge the
    /// memory of another process. Call it at regular intervals, several times per window: a stall
    /// is only seen between two snapshots without a success.
    pub fn observe(&mut self, snapshot: &Arc<Snapshot>, resident_bytes: Option<u64>) {
        let previous = std::mem::replace(&mut self.latest, snapshot.clone());
        let step = self.measure_since(&previous);
        self.judge.add_progress(step.end, step.succeeded > 0);
        if let Some(bytes) = resident_bytes {
            self.judge.add_memory(step.end, bytes);
        }
        self.resident_bytes = self.resident_bytes.max(resident_bytes);

        let length = snapshot.elapsed().saturating_sub(self.window_start.elapsed());
        if length >= self.settings.limits.window {
            let window = self.measure_since(&self.window_start);
            self.judge.add_window(window);
            self.previous_start = std::mem::replace(&mut self.window_start, snapshot.clone());
            self.resident_bytes = None;
        }
    }

    /// Returns whether operations have stalled or a full window has exceeded a limit, so that the
    /// test can no longer pass. This ignores memory, because a rise may still level off.
    pub fn has_failed(&self) -> bool {
        self.judge.has_failed()
    }

    /// Returns the result that the test has if it ends with the latest snapshot.
    pub fn report(&self) -> SoakReport {
        let rest = self.measure_since(&self.window_start);
        let ending = self.measure_since(&self.previous_start);
        let mut report = self.judge.clone().finish(rest, &ending);

        let SoakBuilder { latency, errors, limits } = &self.settings;
        if let Err(error) = self.latest.histogram_with(&latency.name, &latency.labels()) {
            report.unchecked.push(format!("latency was not checked: {error}"));
        }
        if limits.error_rate.is_some()
            && let Some(errors) = errors
            && let Err(error) = self.latest.counter_with(&errors.name, &errors.labels())
        {
            report.unchecked.push(format!("the error rate was not checked: {error}"));
        }
        report
    }

    /// Measures the time from `earlier` to the latest snapshot. A missing series counts as empty,
    /// because it may be created by its first operation.
    fn measure_since(&self, earlier: &Snapshot) -> SoakWindow {
        let SoakBuilder { latency, errors, .. } = &self.settings;
        let delta = self.latest.since(earlier);
        let mut window = SoakWindow {
            start: earlier.elapsed().saturating_sub(self.started),
            end: self.latest.elapsed().saturating_sub(self.started),
            resident_bytes: self.resident_bytes,
            ..SoakWindow::default()
        };
        if let Ok(histogram) = delta.histogram_with(&latency.name, &latency.labels()) {
            window.succeeded = histogram.count();
            window.p99 = histogram.quantile_duration(0.99);
        }
        if let Some(errors) = errors {
            window.failed = delta.counter_with(&errors.name, &errors.labels()).unwrap_or(0);
        }
        window
    }
}
