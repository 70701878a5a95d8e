//! A registry and an engine for one test.

use super::Recorded;
use super::waiting::Waited;
use crate::limits::TEST_CUT_TIMEOUT;
use std::fmt::Debug;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use tachometer_engine::{Engine, ManualClock, Registry, Snapshot};
use tachometer_support::sync::Mutex;

/// How long [`Collector::wait_until`] sleeps between snapshots.
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// A registry and an engine with a manual clock, for one test.
///
/// A collector sees only what was recorded through its own registry, so tests can run in parallel.
///
/// `static` handles register in [`Registry::global`], which all tests in the process share. Use
/// [`Collector::global`] for such handles. Code is easier to test if it takes a registry, or a
/// struct of handles created from a registry.
///
/// The clock moves only when you call [`Collector::advance`], so rates are exact. See [`Recorded`]
/// for the available assertions.
///
/// ```
/// use std::time::Duration;
/// use tachometer::testing::Collector;
/// let test = Collector::new();
/// let sent = test.registry().counter("sent_total", "Sent.")?;
/// for _ in 0..10 {
///     sent.add(50);
///     test.advance(Duration::from_secs(1));
/// }
/// test.cut().assert_rate("sent_total", &[], 50.0..=50.0);
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Debug)]
pub struct Collector {
    engine: Arc<Engine>,
    clock: ManualClock,
    /// The snapshot of the last call to [`Collector::cut`], or the one taken at creation.
    last_cut: Mutex<Arc<Snapshot>>,
}

/// Starts an engine with a manual clock.
fn manual_engine(registry: &Registry) -> (Arc<Engine>, ManualClock) {
    let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
    // A snapshot waits up to the cut timeout for updates in progress. Use a long timeout, so that a
    // stalled machine does not give the test an incomplete snapshot.
    let builder = Engine::builder().registry(registry).cut_timeout(TEST_CUT_TIMEOUT);
    let engine = builder.manual(&clock).start();
    let engine = engine.unwrap_or_else(|error| panic!("cannot create a collector: {error}"));
    (Arc::new(engine), clock)
}

impl Default for Collector {
    fn default() -> Self {
        Collector::new()
    }
}

impl Collector {
    /// Creates a collector whose clock starts at 2023-11-14 22:13:20 UTC.
    ///
    /// # Panics
    /// Panics if the process cannot reserve address space for the engine.
    pub fn new() -> Collector {
        let (engine, clock) = manual_engine(&Registry::new());
        Collector::with_engine(engine, clock)
    }

    /// Creates a collector for what `static` handles record from now on.
    ///
    /// These handles are shared by the whole process, so the collector also sees updates from tests
    /// that run in parallel. Assert lower bounds, or give each test its own handles. All global
    /// collectors share one clock.
    ///
    /// ```
    /// use tachometer::Counter;
    /// use tachometer::testing::Collector;
    /// static SENT: Counter = Counter::new("sent_total", "Sent.");
    /// let test = Collector::global();
    /// SENT.add(3);
    /// test.cut().assert_counter("sent_total", &[], 3);
    /// ```
    ///
    /// # Panics
    /// Panics if the program already runs an engine on [`Registry::global`]. Use that engine
    /// instead.
    pub fn global() -> Collector {
        static ENGINE: OnceLock<(Arc<Engine>, ManualClock)> = OnceLock::new();
        let (engine, clock) = ENGINE.get_or_init(|| manual_engine(Registry::global())).clone();
        Collector::with_engine(engine, clock)
    }

    fn with_engine(engine: Arc<Engine>, clock: ManualClock) -> Collector {
        let last_cut = Mutex::new(engine.refresh());
        Collector { engine, clock, last_cut }
    }

    /// Returns the registry to pass to the code under test.
    pub fn registry(&self) -> &Registry {
        self.engine.registry()
    }

    /// Returns the engine, for attaching a listener or a history, for example.
    pub fn engine(&self) -> &Engine {
        &self.engine
    }

    /// Returns the engine's clock.
    pub fn clock(&self) -> &ManualClock {
        &self.clock
    }

    /// Advances the clock without taking a snapshot.
    pub fn advance(&self, by: Duration) {
        self.clock.advance(by);
    }

    /// Takes a snapshot and returns what was recorded since the previous call to `cut`, or since
    /// the collector was created.
    ///
    /// The result includes every update that happened before this call.
    pub fn cut(&self) -> Recorded {
        // Lock before taking the snapshot, so that concurrent cuts stay in order.
        let mut last_cut = self.last_cut.lock();
        let now = self.engine.refresh();
        let earlier = std::mem::replace(&mut *last_cut, now.clone());
        Recorded::between(earlier, now)
    }

    /// Returns everything recorded in the collector's registry so far. This does not affect the
    /// next `cut`.
    pub fn total(&self) -> Recorded {
        Recorded::of(self.engine.refresh())
    }

    /// Waits until the value that `read` extracts from a snapshot satisfies `is_met`, and returns
    /// that value.
    ///
    /// Use this to wait for updates from other threads. It takes a snapshot every millisecond.
    /// `limit` is real time, and the collector's clock does not advance. `what` describes the
    /// condition in the failure message.
    ///
    /// ```
    /// use std::time::Duration;
    /// use tachometer::testing::Collector;
    /// let test = Collector::new();
    /// let done = test.registry().counter("done_total", "Done.")?;
    /// let worker = std::thread::spawn(move || (0..100).for_each(|_| done.inc()));
    /// let read = |now: &tachometer::Snapshot| now.counter("done_total").unwrap_or(0);
    /// test.wait_until(Duration::from_secs(30), "all is done", read, |done| *done == 100);
    /// # worker.join().unwrap();
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    ///
    /// # Panics
    /// Panics if the condition is not met within `limit`. The message shows the values seen while
    /// waiting.
    #[track_caller]
    pub fn wait_until<T: Debug>(
        &self,
        limit: Duration,
        what: &str,
        mut read: impl FnMut(&Snapshot) -> T,
        mut is_met: impl FnMut(&T) -> bool,
    ) -> T {
        let started = Instant::now();
        let mut waited = Waited::new(what, limit);
        loop {
            let value = read(&self.engine.refresh());
            if is_met(&value) {
                return value;
            }
            waited.add(started.elapsed(), &value);
            if started.elapsed() >= limit {
                panic!("{waited}");
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Advances the clock in steps until the value that `read` extracts from a snapshot satisfies
    /// `is_met`, and returns that value.
    ///
    /// Each iteration calls `drive` with the elapsed time, takes a snapshot, checks the condition
    /// and advances the clock by `step`. A `step` of zero is treated as one nanosecond. `limit` is
    /// measured on the collector's clock, so the wait does not sleep and is deterministic. `what`
    /// describes the condition in the failure message.
    ///
    /// # Panics
    /// Panics if the condition is not met within `limit`. The message shows the values seen while
    /// waiting.
    #[track_caller]
    pub fn advance_until<T: Debug>(
        &self,
        step: Duration,
        limit: Duration,
        what: &str,
        mut drive: impl FnMut(Duration),
        mut read: impl FnMut(&Snapshot) -> T,
        mut is_met: impl FnMut(&T) -> bool,
    ) -> T {
        let step = step.max(Duration::from_nanos(1));
        let mut elapsed = Duration::ZERO;
        let mut waited = Waited::new(what, limit);
        loop {
            drive(elapsed);
            let value = read(&self.engine.refresh());
            if is_met(&value) {
                return value;
            }
            waited.add(elapsed, &value);
            if elapsed >= limit {
                panic!("{waited}");
            }
            self.clock.advance(step);
            elapsed = elapsed.saturating_add(step);
        }
    }
}
