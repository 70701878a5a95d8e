//! Clocks that the standard library does not offer.

use std::time::Duration;

/// The CPU time of the calling thread, or zero if the system does not report it.
pub fn thread_time() -> Duration {
    #[cfg(unix)]
    return read(libc::CLOCK_THREAD_CPUTIME_ID).unwrap_or_default();
    #[cfg(not(unix))]
    Duration::ZERO
}

/// A clock that nobody can set. On Linux it includes the time that the machine was suspended.
///
/// It can go back when the process is moved to another machine.
pub fn uptime() -> Duration {
    #[cfg(any(target_os = "linux", target_os = "android"))]
    if let Some(time) = read(libc::CLOCK_BOOTTIME) {
        return time;
    }
    monotonic()
}

/// The clock of `Instant`, as the time since an arbitrary moment. It neither allocates nor locks.
pub fn monotonic() -> Duration {
    #[cfg(unix)]
    return read(libc::CLOCK_MONOTONIC).unwrap_or_default();
    #[cfg(not(unix))]
    {
        static START: std::sync::OnceLock<std::time::Instant> = std::sync::OnceLock::new();
        START.get_or_init(std::time::Instant::now).elapsed()
    }
}

#[cfg(unix)]
pub(super) fn read(clock: libc::clockid_t) -> Option<Duration> {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: writes only to `time`.
    let is_known = unsafe { libc::clock_gettime(clock, &mut time) } == 0;
    is_known.then(|| Duration::new(time.tv_sec as u64, time.tv_nsec as u32))
}
