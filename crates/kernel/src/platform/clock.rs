//! Clocks that the standard library does not offer.

use std::time::Duration;
#[cfg(all(windows, not(miri)))]
use windows_sys::Win32::{
    Foundation::{FILETIME, HANDLE},
    System::Threading as threading,
};

/// The CPU time of the calling thread, or zero if the system does not report it.
pub fn thread_time() -> Duration {
    #[cfg(all(unix, not(miri)))]
    return read(libc::CLOCK_THREAD_CPUTIME_ID).unwrap_or_default();
    #[cfg(all(windows, not(miri)))]
    // SAFETY: takes no arguments.
    return cpu_time(threading::GetThreadTimes, unsafe { threading::GetCurrentThread() });
    #[cfg(any(miri, not(any(unix, windows))))]
    Duration::ZERO
}

/// The CPU time of all threads of the process, or zero if the system does not report it.
pub fn process_time() -> Duration {
    #[cfg(all(unix, not(miri)))]
    return read(libc::CLOCK_PROCESS_CPUTIME_ID).unwrap_or_default();
    #[cfg(all(windows, not(miri)))]
    // SAFETY: takes no arguments.
    return cpu_time(threading::GetProcessTimes, unsafe { threading::GetCurrentProcess() });
    #[cfg(any(miri, not(any(unix, windows))))]
    Duration::ZERO
}

/// The signature of `GetThreadTimes` and `GetProcessTimes`. They write the creation time, the exit
/// time, the system CPU time and the user CPU time.
#[cfg(all(windows, not(miri)))]
type GetTimes = unsafe extern "system" fn(
    HANDLE,
    *mut FILETIME,
    *mut FILETIME,
    *mut FILETIME,
    *mut FILETIME,
) -> i32;

/// Returns the sum of the system and user CPU time that `get` reports for a thread or process.
#[cfg(all(windows, not(miri)))]
fn cpu_time(get: GetTimes, handle: HANDLE) -> Duration {
    let [mut start, mut end, mut system, mut user] = [FILETIME::default(); 4];
    // SAFETY: writes only to the four times, which stay zero if it fails.
    unsafe { get(handle, &mut start, &mut end, &mut system, &mut user) };
    let ticks =
        |time: FILETIME| u64::from(time.dwHighDateTime) << 32 | u64::from(time.dwLowDateTime);
    // A `FILETIME` counts in units of 100 ns.
    Duration::from_nanos((ticks(system) + ticks(user)) * 100)
}

/// Reads a clock that cannot be adjusted. On Linux it includes the time that the machine was
/// suspended.
///
/// The clock can jump backwards when the process is moved to another machine.
pub fn uptime() -> Duration {
    #[cfg(all(any(target_os = "linux", target_os = "android"), not(miri)))]
    if let Some(time) = read(libc::CLOCK_BOOTTIME) {
        return time;
    }
    monotonic()
}

/// The clock of `Instant`, as the time since an arbitrary moment. It neither allocates nor locks.
pub fn monotonic() -> Duration {
    #[cfg(all(unix, not(miri)))]
    return read(libc::CLOCK_MONOTONIC).unwrap_or_default();
    #[cfg(any(miri, not(unix)))]
    {
        use super::time::Instant;
        static START: std::sync::OnceLock<Instant> = std::sync::OnceLock::new();
        START.get_or_init(Instant::now).elapsed()
    }
}

/// Reads a POSIX clock. Returns `None` if the clock is not available.
#[cfg(all(unix, not(miri)))]
pub(super) fn read(clock: libc::clockid_t) -> Option<Duration> {
    // The simulator madsim replaces `clock_gettime` with a version that panics on CPU clocks, so do
    // not read them there. A negative ID is the CPU clock of a particular thread.
    let cpu_clocks = [libc::CLOCK_THREAD_CPUTIME_ID, libc::CLOCK_PROCESS_CPUTIME_ID];
    if cfg!(madsim) && (cpu_clocks.contains(&clock) || i64::from(clock) < 0) {
        return None;
    }
    // SAFETY: the structure is plain data, so all zeros is valid. A struct literal would not
    // compile on the 32-bit targets that give it private padding.
    let mut time: libc::timespec = unsafe { std::mem::zeroed() };
    // SAFETY: writes only to `time`.
    let succeeded = unsafe { libc::clock_gettime(clock, &mut time) } == 0;
    succeeded.then(|| Duration::new(time.tv_sec as u64, time.tv_nsec as u32))
}
