//! The clock that times a step, the choice of CPUs, and the resource usage that Linux reports.

/// Reads the time-stamp counter after all earlier loads and stores have completed.
#[cfg(target_arch = "x86_64")]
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
pub fn ticks() -> u64 {
    use std::sync::LazyLock;
    use std::sync::atomic::{Ordering, fence};
    use std::time::Instant;
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    // SeqCst: completes the step's stores before the clock is read.
    fence(Ordering::SeqCst);
    START.elapsed().as_nanos() as u64
}

/// Confines the calling thread, and the threads that it starts later, to one CPU.
pub fn pin(cpu: usize) {
    // SAFETY: an empty set is all zeros, and the call only reads the set.
    let result = unsafe {
        let mut set = std::mem::zeroed();
        libc::CPU_SET(cpu, &mut set);
        libc::sched_setaffinity(0, size_of::<libc::cpu_set_t>(), &set)
    };
    assert_eq!(result, 0, "this benchmark needs CPU {cpu}: {}", std::io::Error::last_os_error());
}

/// Resources used so far.
pub struct Usage {
    pub cpu_seconds: f64,
    /// Minor page faults only.
    pub page_faults: f64,
}

impl Usage {
    pub fn of_process() -> Self {
        Self::of(libc::RUSAGE_SELF)
    }

    pub fn of_thread() -> Self {
        Self::of(libc::RUSAGE_THREAD)
    }

    fn of(scope: libc::c_int) -> Self {
        // SAFETY: `rusage` consists of integers, for which zero is valid.
        let mut usage: libc::rusage = unsafe { std::mem::zeroed() };
        // SAFETY: the pointer is valid for writing one `rusage`.
        assert_eq!(unsafe { libc::getrusage(scope, &raw mut usage) }, 0);
        let seconds = |time: libc::timeval| time.tv_sec as f64 + time.tv_usec as f64 * 1e-6;
        Self {
            cpu_seconds: seconds(usage.ru_utime) + seconds(usage.ru_stime),
            page_faults: usage.ru_minflt as f64,
        }
    }
}

/// The function-call and TLB interrupts that a CPU has received. Only x86 has these rows.
pub fn interrupts(cpu: usize) -> f64 {
    let table = std::fs::read_to_string("/proc/interrupts").unwrap();
    let rows = table.lines().map(|line| Vec::from_iter(line.split_whitespace()));
    let rows = rows.filter(|row| matches!(row[..], ["CAL:" | "TLB:", ..]));
    rows.map(|row| row[1 + cpu].parse::<f64>().unwrap()).sum()
}
