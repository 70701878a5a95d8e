//! Replaces the clock of timers on one thread, for tests and simulations.
//!
//! A timer's fast path is unaffected. Only the fallback that reads the system clock checks for a
//! replacement.

use super::clock;
use super::engine_clock::{Clock as _, ManualClock, Moment, unix_now};
use std::cell::{Cell, RefCell};
use std::hash::{BuildHasher as _, DefaultHasher, Hasher as _, RandomState};
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tachometer_kernel::record::{Access, sampling_word};

/// Whether any thread has ever replaced its clock. Until then `CLOCKS` is not touched, because its
/// first use may allocate.
static WAS_EVER_INSTALLED: AtomicBool = AtomicBool::new(false);

thread_local! {
    /// This thread's installed clocks. The last one is in use.
    static CLOCKS: RefCell<Vec<Rc<InstalledClock>>> = const { RefCell::new(Vec::new()) };
}

struct InstalledClock {
    now: Box<dyn Fn() -> Moment>,
    /// The number of [samplers](crate::Sampler) that were created while this clock was in use. Each
    /// sampler's seed is derived from this count.
    samplers: Cell<u64>,
}

/// A guard that replaces the clock of the calling thread's timers until it is dropped.
///
/// It applies to timers, [stamps](crate::Stamp), [stages](crate::Stages),
/// [operations](crate::Operations), the adapters and the `prometheus` drop-in, but not to the
/// timestamps of snapshots. It is meant for simulated time, such as tokio's paused time.
///
/// ```
/// use std::{cell::Cell, rc::Rc, time::Duration};
/// use tachometer::{Registry, TimerClock};
/// let latency = Registry::new().histogram("latency", "Latency.")?;
/// let time = Rc::new(Cell::new(Duration::ZERO));
/// let _clock = TimerClock::install({
///     let time = time.clone();
///     move || time.get()
/// });
/// let timer = latency.start();
/// time.set(Duration::from_secs(3));
/// assert_eq!(timer.stop(), Duration::from_secs(3));
/// # Ok::<(), tachometer::Error>(())
/// ```
///
/// So that a simulation is repeatable, [sampled timers](crate::SampledTimer) time every call while
/// a clock is installed, and new [samplers](crate::Sampler) get the same seeds in every run.
///
/// A measurement must start and end on the same clock, so install the clock on every thread that
/// starts or ends the measurement. If a thread has several guards, the newest applies.
///
/// The first guard permanently switches the timers of the whole process from the CPU's counter to
/// the system's monotonic clock, which is slower to read. A timer that is running on any thread at
/// that moment measures a wrong duration.
#[must_use = "the clock is removed when the guard is dropped"]
pub struct TimerClock(Rc<InstalledClock>);

impl TimerClock {
    /// Makes the calling thread's timers read `now`, which returns the time since any fixed origin.
    ///
    /// If an adapter records a point in time, it treats that origin as the Unix epoch.
    pub fn install(now: impl Fn() -> Duration + 'static) -> TimerClock {
        TimerClock::with_wall_time(move || {
            let elapsed = now();
            Moment { unix: elapsed, elapsed }
        })
    }

    fn with_wall_time(now: impl Fn() -> Moment + 'static) -> TimerClock {
        clock::use_system_clock();
        reset_sampled_timers();
        // Relaxed: only this thread needs to see the store.
        WAS_EVER_INSTALLED.store(true, Ordering::Relaxed);
        let clock = Rc::new(InstalledClock { now: Box::new(now), samplers: Cell::new(0) });
        CLOCKS.with_borrow_mut(|clocks| clocks.push(clock.clone()));
        TimerClock(clock)
    }
}

impl Drop for TimerClock {
    fn drop(&mut self) {
        // `try_with` fails if this guard is stored in a thread-local that outlives `CLOCKS`.
        let _ = CLOCKS
            .try_with(|clocks| clocks.borrow_mut().retain(|clock| !Rc::ptr_eq(clock, &self.0)));
    }
}

crate::debug! { TimerClock {} }

impl ManualClock {
    /// Runs `body` with this clock as the calling thread's [`TimerClock`].
    ///
    /// ```
    /// use std::time::Duration;
    /// use tachometer::{ManualClock, Registry};
    /// let latency = Registry::new().histogram("latency", "Latency.")?;
    /// let clock = ManualClock::at(Duration::ZERO);
    /// clock.drive_timers(|| {
    ///     let timer = latency.start();
    ///     clock.advance(Duration::from_secs(3));
    ///     assert_eq!(timer.stop(), Duration::from_secs(3));
    /// });
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    pub fn drive_timers<T>(&self, body: impl FnOnce() -> T) -> T {
        let clock = self.clone();
        let _guard = TimerClock::with_wall_time(move || clock.now());
        body()
    }
}

/// Makes this thread's sampled timers time every call.
///
/// A sampled timer has a countdown of the calls to skip, and checks for an installed clock only
/// when the countdown is zero. This function therefore clears all countdowns.
fn reset_sampled_timers() {
    // The countdowns are in the thread's shard (its storage for recording), which `enter` claims if
    // necessary. If the shard were claimed only later, it could still hold the countdowns of a
    // thread that has exited.
    drop(Access::enter());
    for word in (0..).map_while(sampling_word) {
        // Relaxed: the word belongs to this thread. Checking before the store avoids writing to
        // memory pages that were never used.
        if word.load(Ordering::Relaxed) != 0 {
            word.store(0, Ordering::Relaxed);
        }
    }
}

/// Calls `f` with this thread's installed clock, if it has one.
#[inline]
fn with_installed<T>(f: impl FnOnce(&InstalledClock) -> T) -> Option<T> {
    // Relaxed: see `with_wall_time`.
    if !WAS_EVER_INSTALLED.load(Ordering::Relaxed) {
        return None;
    }
    // `CLOCKS` is already borrowed if the clock's function or the allocator starts a timer. That
    // timer reads the system clock instead of recursing.
    CLOCKS.try_with(|clocks| clocks.try_borrow_mut().ok()?.last().map(|clock| f(clock))).ok()?
}

/// Returns whether this thread has an installed clock.
pub(crate) fn is_installed() -> bool {
    with_installed(|_| ()).is_some()
}

/// Returns a random seed, which in a simulation is the same in every run.
pub(crate) fn sampler_seed() -> u64 {
    if let Some(number) = with_installed(|clock| clock.samplers.replace(clock.samplers.get() + 1)) {
        let mut hasher = DefaultHasher::new();
        hasher.write_u64(number);
        return hasher.finish();
    }
    // madsim implements `getentropy` with the simulation's seeded generator. `RandomState` is not
    // repeatable there, because it also depends on the number of hash maps that the thread has
    // created, including those of one-time setup.
    #[cfg(all(madsim, unix))]
    #[allow(unsafe_code)]
    {
        let mut seed = [0u8; 8];
        // SAFETY: writes only to `seed`.
        if unsafe { libc::getentropy(seed.as_mut_ptr().cast(), seed.len()) } == 0 {
            return u64::from_ne_bytes(seed);
        }
    }
    RandomState::new().build_hasher().finish()
}

/// Like `Instant`, but follows the thread's [`TimerClock`] if it has one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TimerInstant(pub(super) Duration);

impl TimerInstant {
    /// Returns the current time.
    #[inline]
    pub fn now() -> TimerInstant {
        let installed = with_installed(|clock| (clock.now)().elapsed);
        TimerInstant(installed.unwrap_or_else(tachometer_kernel::monotonic))
    }

    /// Returns the time since this instant, or zero if it is in the future.
    #[inline]
    pub fn elapsed(&self) -> Duration {
        TimerInstant::now().duration_since(*self)
    }

    /// Returns the time from `earlier` to this instant, or zero if `earlier` is later.
    #[inline]
    pub fn duration_since(&self, earlier: TimerInstant) -> Duration {
        self.0.saturating_sub(earlier.0)
    }
}

/// Returns the time since the Unix epoch, from this thread's [`TimerClock`] if it has one, and
/// otherwise from the system clock.
pub fn wall_time() -> Duration {
    with_installed(|clock| (clock.now)().unix).unwrap_or_else(unix_now)
}
