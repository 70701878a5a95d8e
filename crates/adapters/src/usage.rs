//! Safe wrappers for the system calls `getrusage` and `clock_gettime`.

use std::mem::MaybeUninit;
use std::time::Duration;

/// CPU time, context switches and page faults of the process, including threads that have exited.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Usage {
    pub(crate) cpu_ns: f64,
    pub(crate) voluntary_switches: f64,
    pub(crate) involuntary_switches: f64,
    pub(crate) minor_faults: f64,
    pub(crate) major_faults: f64,
}

fn getrusage(who: libc::c_int) -> Option<libc::rusage> {
    let mut raw = MaybeUninit::<libc::rusage>::zeroed();
    // SAFETY: the pointer is to a local `rusage`, which the call fills or leaves unchanged.
    let succeeded = unsafe { libc::getrusage(who, raw.as_mut_ptr()) } == 0;
    // SAFETY: a `rusage` consists of integers, and all bytes were zeroed.
    succeeded.then(|| unsafe { raw.assume_init() })
}

/// Returns the resource usage of this process, or `None` if the system call fails.
pub(crate) fn usage() -> Option<Usage> {
    let raw = getrusage(libc::RUSAGE_SELF)?;
    let ns = |time: libc::timeval| time.tv_sec as u64 * 1_000_000_000 + time.tv_usec as u64 * 1_000;
    Some(Usage {
        cpu_ns: (ns(raw.ru_utime) + ns(raw.ru_stime)) as f64,
        voluntary_switches: raw.ru_nvcsw as f64,
        involuntary_switches: raw.ru_nivcsw as f64,
        minor_faults: raw.ru_minflt as f64,
        major_faults: raw.ru_majflt as f64,
    })
}

/// Returns the bytes that this process has read from and written to devices, as Linux counts them in
/// `/proc/self/io`: with those of the children that it has waited for.
pub(crate) fn disk_bytes() -> Option<[f64; 2]> {
    const BLOCK_BYTES: f64 = 512.0;
    let (own, children) = (getrusage(libc::RUSAGE_SELF)?, getrusage(libc::RUSAGE_CHILDREN)?);
    let read = own.ru_inblock as f64 + children.ru_inblock as f64;
    let written = own.ru_oublock as f64 + children.ru_oublock as f64;
    Some([read * BLOCK_BYTES, written * BLOCK_BYTES])
}

/// Reads a monotonic clock that, on Linux and macOS, also runs while the machine is suspended.
pub(crate) fn time_since_boot() -> Duration {
    #[cfg(target_os = "linux")]
    const CLOCK: libc::clockid_t = libc::CLOCK_BOOTTIME;
    #[cfg(not(target_os = "linux"))]
    const CLOCK: libc::clockid_t = libc::CLOCK_MONOTONIC;
    let mut raw = MaybeUninit::<libc::timespec>::zeroed();
    // SAFETY: the pointer is to a local `timespec`, which the call fills or leaves unchanged.
    unsafe { libc::clock_gettime(CLOCK, raw.as_mut_ptr()) };
    // SAFETY: a `timespec` consists of integers, and all bytes were zeroed.
    let raw = unsafe { raw.assume_init() };
    Duration::new(raw.tv_sec as u64, raw.tv_nsec as u32)
}
