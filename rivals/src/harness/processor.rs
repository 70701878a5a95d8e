//! Pins threads to cores and counts preemptions.
//!
//! A busy scheduler may put two threads on one core. They then do not contend at all, which would
//! hide the cost of a shared atomic. So each thread of a multi-threaded workload is pinned to its
//! own core. A single thread is not pinned, so that it can move away from other work.

#[cfg(target_os = "linux")]
mod system {
    use std::mem::{MaybeUninit, size_of};

    /// Pins the calling thread to the `index`th core that it may use. Returns `false` if there is
    /// no such core, or if a system call fails.
    pub fn pin_to(index: usize) -> bool {
        // SAFETY: a `cpu_set_t` is an array of integers, for which zero is valid.
        let mut allowed: libc::cpu_set_t = unsafe { MaybeUninit::zeroed().assume_init() };
        // SAFETY: the kernel writes at most the given size into `allowed`, which has that size.
        if unsafe { libc::sched_getaffinity(0, size_of::<libc::cpu_set_t>(), &mut allowed) } != 0 {
            return false;
        }
        let cores = 0..libc::CPU_SETSIZE as usize;
        // SAFETY: `core` is below CPU_SETSIZE, the number of bits in the set.
        let mut cores = cores.filter(|&core| unsafe { libc::CPU_ISSET(core, &allowed) });
        let Some(core) = cores.nth(index) else {
            return false;
        };
        // SAFETY: zero is valid for a `cpu_set_t`, as for `allowed`.
        let mut single_core: libc::cpu_set_t = unsafe { MaybeUninit::zeroed().assume_init() };
        // SAFETY: `core` is below CPU_SETSIZE, and the kernel reads at most the given size from
        // `single_core`.
        unsafe {
            libc::CPU_SET(core, &mut single_core);
            libc::sched_setaffinity(0, size_of::<libc::cpu_set_t>(), &single_core) == 0
        }
    }

    /// Returns the number of times that the calling thread has been preempted.
    pub fn preemptions() -> u64 {
        let mut usage = MaybeUninit::<libc::rusage>::zeroed();
        // SAFETY: the kernel fills in the structure. If the call fails, it stays zeroed, which is
        // valid.
        let usage = unsafe {
            libc::getrusage(libc::RUSAGE_THREAD, usage.as_mut_ptr());
            usage.assume_init()
        };
        // The number of involuntary context switches.
        usage.ru_nivcsw as u64
    }
}

#[cfg(not(target_os = "linux"))]
mod system {
    /// Does nothing, because pinning is only implemented for Linux.
    pub fn pin_to(_index: usize) -> bool {
        false
    }

    /// Returns 0, because counting is only implemented for Linux.
    pub fn preemptions() -> u64 {
        0
    }
}

pub use system::{pin_to, preemptions};
