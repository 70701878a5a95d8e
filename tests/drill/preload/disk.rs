//! Makes a process's disk slow, hung or full, and its wall clock wrong, when it is loaded
//! with `LD_PRELOAD`.
//!
//! It replaces `fdatasync`. The fault of the files `NAME` and `NAME.*` is in the file `NAME.fault`,
//! which holds `hang`, `full`, or a delay in milliseconds.
//!
//! It also replaces `clock_gettime`, to add `DRILL_CLOCK_OFFSET` seconds to the wall clock.

#![cfg(target_os = "linux")]

use std::ffi::c_int;
use std::sync::OnceLock;
use std::thread::sleep;
use std::time::Duration;
use std::{env, fs, mem};

fn fault_of(descriptor: c_int) -> Option<String> {
    let path = fs::read_link(format!("/proc/self/fd/{descriptor}")).ok()?;
    fs::read_to_string(path.with_extension("fault")).ok()
}

/// # Safety
///
/// `time` must be valid for writes.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn clock_gettime(clock: libc::clockid_t, time: *mut libc::timespec) -> c_int {
    type Function = unsafe extern "C" fn(libc::clockid_t, *mut libc::timespec) -> c_int;
    static REAL: OnceLock<(Function, libc::time_t)> = OnceLock::new();
    let (real, offset) = REAL.get_or_init(|| {
        // SAFETY: The C library has this function, with this signature.
        let real = unsafe {
            let symbol = libc::dlsym(libc::RTLD_NEXT, c"clock_gettime".as_ptr());
            mem::transmute::<*mut libc::c_void, Function>(symbol)
        };
        (real, env::var("DRILL_CLOCK_OFFSET").ok().and_then(|s| s.parse().ok()).unwrap_or(0))
    });
    // SAFETY: The caller guarantees that `time` is valid, and a successful call has filled it.
    unsafe {
        let result = real(clock, time);
        if result == 0 && matches!(clock, libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE) {
            (*time).tv_sec += offset;
        }
        result
    }
}

#[unsafe(no_mangle)]
pub extern "C" fn fdatasync(descriptor: c_int) -> c_int {
    while let Some(fault) = fault_of(descriptor) {
        match fault.as_str() {
            "hang" => sleep(Duration::from_millis(500)),
            "full" => {
                // SAFETY: The pointer is to this thread's `errno`.
                unsafe { *libc::__errno_location() = libc::ENOSPC };
                return -1;
            }
            delay => {
                sleep(Duration::from_millis(delay.parse().unwrap_or_default()));
                break;
            }
        }
    }
    // SAFETY: This system call takes no pointer.
    unsafe { libc::syscall(libc::SYS_fdatasync, descriptor) as c_int }
}
