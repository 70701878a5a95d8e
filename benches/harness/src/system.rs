//! The clock that times one step of a workload, the resource usage that Linux reports, and its
//! choice of a thread's CPU.

/// Reads the time-stamp counter after all earlier loads and stores have completed.
#[cfg(target_arch = "x86_64")]
#[inline]
pub fn ticks() -> u64 {
    use std::arch::x86_64::{_mm_lfence, _mm_mfence, _rdtsc};
    // SAFETY: every x86-64 CPU has these instructions.
    unsafe {
        _mm_mfence();
        _mm_lfence();
        let now = _rdtsc();
        _mm_lfence();
        now
    }
}

/// Reads the monotonic clock after a full fence. One tick is a nanosecond.
#[cfg(not(target_arch = "x86_64"))]
#[inline]
pub fn ticks() -> u64 {
    use std::sync::LazyLock;
    use std::sync::atomic::{Ordering, fence};
    use std::time::Instant;
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    // SeqCst: completes the step's stores before the clock is read.
    fence(Ordering::SeqCst);
    START.elapsed().as_nanos() as u64
}

/// Resources used so far.
#[derive(Debug)]
pub struct Usage {
    /// User and system time.
    pub cpu_seconds: f64,
    /// Minor page faults only.
    pub page_faults: u64,
    /// The peak of the whole process.
    pub peak_resident_kib: u64,
}

impl Usage {
    /// Returns the usage of all threads.
    pub fn of_process() -> Self {
        Self::of(libc::RUSAGE_SELF)
    }

    /// Returns the usage of the calling thread.
    pub fn of_thread() -> Self {
        Self::of(libc::RUSAGE_THREAD)
    }

    fn of(scope: libc::c_int) -> Self {
        // SAFETY: `rusage` consists of integers, for which zero is valid.
        let mut usage: libc::rusage = unsafe { std::mem::zeroed() };
        // SAFETY: the pointer is valid for writing one `rusage`.
        let result = unsafe { libc::getrusage(scope, &raw mut usage) };
        assert_eq!(result, 0, "getrusage: {}", std::io::Error::last_os_error());
        let seconds = |time: libc::timeval| time.tv_sec as f64 + time.tv_usec as f64 * 1e-6;
        Self {
            cpu_seconds: seconds(usage.ru_utime) + seconds(usage.ru_stime),
            page_faults: usage.ru_minflt as u64,
            peak_resident_kib: usage.ru_maxrss as u64,
        }
    }
}

/// Returns an amount of memory from `/proc/self/status` in bytes, such as that of the field `VmRSS`.
///
/// # Panics
///
/// If there is no such field.
pub fn status_bytes(field: &str) -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").expect("/proc is mounted");
    let line = status.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
    let kib = line.and_then(|line| line.split_whitespace().next()?.parse::<u64>().ok());
    kib.expect("/proc/self/status has the field") * 1024
}

/// Returns the resident memory of this process, without the pages of its executable.
pub fn resident_bytes() -> u64 {
    status_bytes("RssAnon")
}

/// Pins the calling thread to the `index`th CPU that it may use, if there are that many.
pub(crate) fn pin_to(index: usize) {
    // SAFETY: a `cpu_set_t` is an array of integers, for which zero is valid.
    let mut set: libc::cpu_set_t = unsafe { std::mem::zeroed() };
    // SAFETY: the kernel writes at most the given size. After a failure, the set stays empty.
    unsafe { libc::sched_getaffinity(0, size_of_val(&set), &raw mut set) };
    // SAFETY: `cpu` is below the number of bits in the set.
    let is_allowed = |&cpu: &usize| unsafe { libc::CPU_ISSET(cpu, &set) };
    if let Some(cpu) = (0..libc::CPU_SETSIZE as usize).filter(is_allowed).nth(index) {
        // SAFETY: `cpu` is below the number of bits, and the kernel reads at most the given size.
        unsafe {
            libc::CPU_ZERO(&mut set);
            libc::CPU_SET(cpu, &mut set);
            libc::sched_setaffinity(0, size_of_val(&set), &raw const set);
        }
    }
}
