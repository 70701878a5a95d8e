//! An engine's time source: the system clock, or a manual clock in tests. The `steady` module
//! filters out wall clock jumps for both.

pub use tachometer_model::Moment;

use super::steady::{Reading, SteadyClock};
use once_cell::race::OnceBox;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tachometer_kernel::time::{Instant, wall_clock};
use tachometer_kernel::uptime;

/// A source of time for the engine.
pub trait Clock: Send + Sync + fmt::Debug {
    /// Returns the current time.
    fn now(&self) -> Moment;

    /// Returns only the monotonic time, which is faster to read.
    fn elapsed(&self) -> Duration {
        self.now().elapsed
    }
}

/// Returns the process-wide clock that all engines on system time share.
fn process_clock() -> &'static SteadyClock {
    // `OnceBox` never blocks, so a forked child cannot hang on it.
    static CLOCK: OnceBox<SteadyClock> = OnceBox::new();
    CLOCK.get_or_init(|| Box::new(SteadyClock::new(read_system())))
}

/// Reads the wall clock and the uptime as close together as possible.
fn read_system() -> Reading {
    let read = || {
        let before = uptime();
        let wall = wall_clock();
        let after = uptime();
        (after.saturating_sub(before), Reading { wall_ns: nanos(wall), uptime_ns: nanos(after) })
    };
    let (elapsed, reading) = read();
    // Retry if the thread was preempted between the reads.
    if elapsed < Duration::from_millis(1) { reading } else { read().1 }
}

/// Returns the time since the Unix epoch, as seen by engines that use the system clocks.
pub fn unix_now() -> Duration {
    // Under madsim, each simulation has its own clocks. Bypass the process-wide `SteadyClock`,
    // which would compare readings from different simulations.
    Duration::from_nanos(if cfg!(madsim) {
        read_system().wall_ns
    } else {
        process_clock().time(read_system)
    })
}

/// The system's wall clock and monotonic clock.
#[derive(Clone, Copy, Debug)]
pub struct SystemClock(Instant);

impl SystemClock {
    /// Creates a clock whose monotonic time starts now.
    #[allow(clippy::new_without_default, reason = "each clock has its own origin")]
    pub fn new() -> Self {
        SystemClock(Instant::now())
    }
}

impl Clock for SystemClock {
    fn now(&self) -> Moment {
        Moment { unix: unix_now(), elapsed: self.elapsed() }
    }

    fn elapsed(&self) -> Duration {
        self.0.elapsed()
    }
}

/// A clock that changes only when it is advanced. Clones share the same time.
///
/// ```
/// use std::time::Duration;
/// use tachometer::{Clock, ManualClock};
/// let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
/// clock.advance(Duration::from_secs(15));
/// assert_eq!(clock.now().unix, Duration::from_secs(1_700_000_015));
/// assert_eq!(clock.now().elapsed, Duration::from_secs(15));
/// ```
#[derive(Clone, Debug)]
pub struct ManualClock {
    /// The wall time minus the monotonic time.
    wall_offset_ns: Arc<AtomicU64>,
    elapsed_ns: Arc<AtomicU64>,
}

impl ManualClock {
    /// Creates a clock set to `unix`, the time since the Unix epoch.
    pub fn at(unix: Duration) -> Self {
        ManualClock {
            wall_offset_ns: Arc::new(AtomicU64::new(nanos(unix))),
            elapsed_ns: Arc::default(),
        }
    }

    /// Sets only the wall clock, forwards or backwards, as an operator or NTP might. Supports times
    /// up to the year 2554.
    pub fn set_wall(&self, unix: Duration) {
        // Relaxed: as in `advance`.
        let elapsed = self.elapsed_ns.load(Ordering::Relaxed);
        self.wall_offset_ns.store(nanos(unix).wrapping_sub(elapsed), Ordering::Relaxed);
    }

    /// Moves the clock forward.
    pub fn advance(&self, by: Duration) {
        // Relaxed: callers that need ordering with the engine synchronize by other means.
        self.elapsed_ns.fetch_add(by.as_nanos() as u64, Ordering::Relaxed);
    }

    fn read(&self) -> Reading {
        let Moment { unix, elapsed } = self.now();
        Reading { wall_ns: nanos(unix), uptime_ns: nanos(elapsed) }
    }
}

impl Clock for ManualClock {
    fn now(&self) -> Moment {
        // Relaxed: as in `advance`.
        let elapsed = self.elapsed_ns.load(Ordering::Relaxed);
        let unix = elapsed.wrapping_add(self.wall_offset_ns.load(Ordering::Relaxed));
        Moment { unix: Duration::from_nanos(unix), elapsed: Duration::from_nanos(elapsed) }
    }
}

/// The clock that an engine uses.
#[derive(Debug)]
pub(crate) enum EngineClock {
    System(SystemClock),
    /// A manual clock, and the filter that removes the jumps of its wall time.
    Manual(ManualClock, SteadyClock),
}

impl EngineClock {
    pub(crate) fn new(manual: Option<ManualClock>) -> EngineClock {
        match manual {
            None => EngineClock::System(SystemClock::new()),
            Some(clock) => {
                let steady_clock = SteadyClock::new(clock.read());
                EngineClock::Manual(clock, steady_clock)
            }
        }
    }

    /// Returns the number of wall clock jumps, and how many seconds the wall clock is ahead of the
    /// engine's time.
    pub(crate) fn jumps(&self) -> (u64, f64) {
        let (jumps, offset_ns) = match self {
            EngineClock::System(_) => process_clock().jumps(),
            EngineClock::Manual(_, steady_clock) => steady_clock.jumps(),
        };
        (jumps, offset_ns as f64 / 1e9)
    }
}

impl Clock for EngineClock {
    fn now(&self) -> Moment {
        match self {
            EngineClock::System(clock) => clock.now(),
            EngineClock::Manual(clock, steady_clock) => {
                let unix = Duration::from_nanos(steady_clock.time(|| clock.read()));
                Moment { unix, ..clock.now() }
            }
        }
    }
}

fn nanos(span: Duration) -> u64 {
    u64::try_from(span.as_nanos()).unwrap_or(u64::MAX)
}
