//! The millisecond clock that decides when auto-flushing local metrics are flushed.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{LazyLock, Once};
use std::time::Duration;
use tachometer_engine::diagnostics::{Level, log_message};
use tachometer_engine::runtime::{HAS_THREADS, Instant, spawn_thread};
use tachometer_engine::standalone::Busy;

const UPDATE_INTERVAL: Duration = Duration::from_millis(200);

/// The highest result of [`now_millis`] so far.
static RECENT_MILLIS: AtomicU64 = AtomicU64::new(0);

/// Converts a duration to whole milliseconds.
#[inline]
pub fn duration_to_millis(dur: Duration) -> u64 {
    dur.as_millis().try_into().unwrap_or(u64::MAX)
}

/// Returns the milliseconds since the first call.
pub fn now_millis() -> u64 {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    let now = duration_to_millis(START.elapsed());
    RECENT_MILLIS.fetch_max(now, Ordering::Relaxed).max(now)
}

/// Returns the latest result of [`now_millis`]. On targets without threads, this reads the clock.
#[inline]
pub fn recent_millis() -> u64 {
    if HAS_THREADS { RECENT_MILLIS.load(Ordering::Relaxed) } else { now_millis() }
}

/// Starts a thread that keeps [`recent_millis`] up to date, unless that thread is already running.
pub fn ensure_updater() {
    static STARTED: Once = Once::new();
    if !HAS_THREADS {
        return;
    }
    let _no_fork = Busy::enter();
    STARTED.call_once(|| {
        let started = spawn_thread("time updater", || {
            loop {
                std::thread::sleep(UPDATE_INTERVAL);
                now_millis();
            }
        });
        if let Err(error) = started {
            let effect = "local metrics will not flush themselves";
            log_message(Level::Error, format_args!("cannot start a thread: {error}; {effect}"));
        }
    });
}
