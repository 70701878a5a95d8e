//! Soak tests, which judge a system under load over a long time.
//!
//! `meter` counts the operations in snapshots, [`Soak`] adds them up in windows, and `judge` applies
//! the limits to those.

mod builder;
mod judge;
mod limits;
mod meter;
mod report;
mod selector;
mod tally;
mod thinned;
mod trend;
mod window;

pub use builder::SoakBuilder;
pub use report::SoakReport;
pub use window::SoakWindow;

use crate::{Labels, ProcessMemory};
use judge::Judge;
use limits::Limits;
use meter::{Follower, Meter};
use selector::Selector;
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::{Engine, Snapshot};
use tachometer_support::sync::Mutex;
use tally::Tally;

/// How often [`Soak::run`] takes a snapshot, unless the window is shorter.
const OBSERVATION_INTERVAL: Duration = Duration::from_secs(1);
/// The time between two observations that is never too long, so that a short window survives a busy machine.
const TOLERATED_GAP: Duration = Duration::from_secs(10);

/// Judges a system under load by its metrics and its memory.
///
/// - The limits on latency and errors hold for each window. The time after the last full window is
///   judged together with that window. Series that end or restart within a window count too.
/// - The test fails if no operation succeeds for the length of a window, or in the whole run.
/// - Memory is judged by its trend after the warm-up. Peaks, dips, a sawtooth, a single step and a
///   rise that ends in the first half of that time do not count as growth.
/// - A limit that cannot be checked does not pass.
///
/// [`Soak::run`] observes an engine in real time. This test has a manual clock instead:
///
/// ```
/// use std::time::Duration;
/// use tachometer::testing::{Collector, Soak};
/// let test = Collector::new();
/// let latency = test.registry().histogram("request_duration_seconds", "Requests.")?;
/// let mut soak = Soak::builder("request_duration_seconds", &[])
///     .max_p99(Duration::from_millis(20))
///     .max_memory_growth(0.2)
///     .start(&test.engine().refresh())?;
/// soak.follow(test.engine());
/// for _ in 0..600 {
///     latency.record_duration(Duration::from_millis(3)); // the system under test would do this
///     test.advance(Duration::from_secs(1));
///     soak.observe(&test.engine().refresh(), Some(64 << 20));
/// }
/// soak.report().assert_passed();
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Debug)]
pub struct Soak {
    limits: Limits,
    meter: Arc<Mutex<Meter>>,
    follower: Option<Arc<Follower>>,
    judge: Judge,
    /// The engine's time at the start of the test.
    started: Duration,
    /// The generation of the latest snapshot that was observed.
    generation: u64,
    /// The time of that snapshot. This and the next two times count from the start of the test.
    now: Duration,
    /// The start of the last full window, or of the test if there is none yet.
    previous_start: Duration,
    window_start: Duration,
    previous_window: Tally,
    window: Tally,
    /// The reason why a part of the test could not be observed.
    interruption: Option<&'static str>,
}

impl Soak {
    /// Returns a builder for a test of the operations whose latencies are in `histogram`. Each
    /// value in the series that `labels` select counts as one successful operation.
    pub fn builder(histogram: &str, labels: Labels<'_>) -> SoakBuilder {
        let latency = Selector::new(histogram, labels);
        SoakBuilder { latency, errors: None, limits: Limits::default() }
    }

    fn new(settings: SoakBuilder, snapshot: &Arc<Snapshot>) -> Soak {
        let SoakBuilder { latency, errors, limits } = settings;
        Soak {
            limits,
            meter: Arc::new(Mutex::new(Meter::new(latency, errors, snapshot))),
            follower: None,
            judge: Judge::new(limits),
            started: snapshot.elapsed(),
            generation: snapshot.generation(),
            now: Duration::ZERO,
            previous_start: Duration::ZERO,
            window_start: Duration::ZERO,
            previous_window: Tally::default(),
            window: Tally::default(),
            interruption: None,
        }
    }

    /// [Follows](Soak::follow) `engine`, and observes it and this process's memory every second for
    /// `duration` of real time. Returns the report so far. It returns early if the test
    /// [has failed](Soak::has_failed), the engine stops, or a limited latency has no unit of time.
    ///
    /// This blocks the calling thread, but never waits for the load, so it also returns if the load
    /// hangs. Call it again to continue the test, for example after injecting a fault.
    pub fn run(&mut self, engine: &Engine, duration: Duration) -> SoakReport {
        self.follow(engine);
        let interval = OBSERVATION_INTERVAL.min(self.limits.window);
        // Add up the intervals instead of reading a clock, so that a pause of the process cannot
        // use up the run.
        let mut remaining = duration;
        while !remaining.is_zero() && self.can_pass() {
            let step = interval.min(remaining);
            std::thread::sleep(step);
            remaining -= step;
            let resident_bytes = ProcessMemory::read().map(|memory| memory.resident_bytes);
            self.observe(&engine.refresh(), resident_bytes);
            if !engine.is_running() {
                self.interruption = Some("the engine has stopped");
            }
        }
        self.report()
    }

    fn can_pass(&self) -> bool {
        let lacks_unit = self.limits.p99.is_some() && self.meter.lock().has_unknown_unit();
        !self.has_failed() && !lacks_unit && self.interruption.is_none()
    }

    /// Counts the operations in every snapshot of `engine` from now on, also in those that are not
    /// passed to [`Soak::observe`].
    ///
    /// A series that is unregistered or expires has its final value in only one snapshot, which the
    /// engine may take on its own thread. Without this call, a test that may have missed such a
    /// value reports it as [unchecked](SoakReport::unchecked). It also misses a series that both
    /// begins and ends between two observations, and logs a warning if that may have happened.
    pub fn follow(&mut self, engine: &Engine) {
        if !self.follower.as_ref().is_some_and(|follower| follower.follows(engine)) {
            self.follower = Some(Follower::start(engine, self.meter.clone()));
        }
    }

    /// Adds the next snapshot of the engine, and the system's memory at that time.
    ///
    /// Use this instead of [`Soak::run`] with a manual clock, in asynchronous code, or to judge the
    /// memory of another process. Call it at regular intervals, several times per window: a stall
    /// is only seen between two snapshots without a success, so a gap of over two windows and
    /// 10 s does not pass. If series may end during the test, call [`Soak::follow`] first.
    pub fn observe(&mut self, snapshot: &Arc<Snapshot>, resident_bytes: Option<u64>) {
        if snapshot.generation() < self.generation || snapshot.elapsed() < self.started + self.now {
            self.interruption = Some("a snapshot was out of order, or from another engine");
            return;
        }
        self.generation = snapshot.generation();
        let before = std::mem::replace(&mut self.now, snapshot.elapsed() - self.started);
        if self.now - before > TOLERATED_GAP.max(self.limits.window.saturating_mul(2)) {
            self.interruption =
                Some("two observations were over two windows apart, which could hide a stall");
        }

        let mut meter = self.meter.lock();
        meter.add(snapshot);
        let mut step = meter.take();
        drop(meter);
        step.resident_bytes = resident_bytes;
        self.window.add(&step);
        self.judge.add_progress(self.now, step.succeeded > 0);
        if let Some(bytes) = resident_bytes {
            self.judge.add_memory(self.now, bytes);
        }

        if self.now - self.window_start >= self.limits.window {
            let window = self.window.to_window(self.window_start, self.now);
            self.judge.add_p99_bound(&window, self.window.p99().map(|p99| p99.at_most));
            self.judge.add_window(window);
            self.previous_window = std::mem::take(&mut self.window);
            self.previous_start = std::mem::replace(&mut self.window_start, self.now);
        }
    }

    /// Returns whether operations have stalled or a full window has exceeded a limit, so that the
    /// test can no longer pass. This ignores memory, because a rise may still level off.
    pub fn has_failed(&self) -> bool {
        self.judge.has_failed()
    }

    /// Returns the result that the test has if it ends with the latest snapshot.
    pub fn report(&self) -> SoakReport {
        let mut tally = self.previous_window.clone();
        tally.add(&self.window);
        let ending = tally.to_window(self.previous_start, self.now);
        let mut judge = self.judge.clone();
        judge.add_p99_bound(&ending, tally.p99().map(|p99| p99.at_most));
        let mut report = judge.finish(self.window.to_window(self.window_start, self.now), &ending);

        report.unchecked.extend(self.meter.lock().unchecked(&self.limits));
        if let Some(reason) = self.interruption {
            report.unchecked.push(format!("a part of the run was not checked: {reason}"));
        }
        report
    }
}
