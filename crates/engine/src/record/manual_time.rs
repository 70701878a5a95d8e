//! Lets a [`ManualClock`] replace the clock of timers on one thread.
//!
//! A timer's fast path is unaffected. Only the fallback that reads the system clock checks for a
//! replacement.

use super::clock;
use crate::aggregate::time::unix_now;
use crate::{Clock as _, ManualClock, Moment};
use std::cell::RefCell;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Whether any thread has ever replaced its clock. Until then `CLOCK` is not touched, because its
/// first use may allocate.
static IS_USED: AtomicBool = AtomicBool::new(false);

thread_local!(static CLOCK: RefCell<Option<ManualClock>> = const { RefCell::new(None) });

impl ManualClock {
    /// Runs `body` with this clock as the calling thread's clock for timers,
    /// [stamps](crate::Stamp), [operations](crate::Operations) and the Raft adapters. It is meant
    /// for tests and simulations.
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
    ///
    /// A measurement must start and end on the same clock, so call this on each thread that takes
    /// part in one.
    ///
    /// The first call permanently switches the timers of the whole process from the processor's
    /// counter to the system's monotonic clock, which is slower to read. A timer that is running on
    /// any thread at that moment measures a wrong duration.
    pub fn drive_timers<T>(&self, body: impl FnOnce() -> T) -> T {
        struct Restore(Option<ManualClock>);
        impl Drop for Restore {
            fn drop(&mut self) {
                CLOCK.set(self.0.take());
            }
        }
        clock::use_system_clock();
        // Relaxed: only this thread depends on seeing it.
        IS_USED.store(true, Ordering::Relaxed);
        let _restore = Restore(CLOCK.replace(Some(self.clone())));
        body()
    }
}

/// Returns the time of the clock that drives this thread's timers, if one does.
pub(super) fn now() -> Option<Moment> {
    // Relaxed: see `drive_timers`.
    if !IS_USED.load(Ordering::Relaxed) {
        return None;
    }
    CLOCK.try_with(|clock| clock.borrow().as_ref().map(ManualClock::now)).ok()?
}

/// Returns the time since the Unix epoch, by the clock that [drives](ManualClock::drive_timers)
/// this thread's timers or else by the system's.
pub fn wall_time() -> Duration {
    now().map_or_else(unix_now, |now| now.unix)
}
