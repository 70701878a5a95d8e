//! Makes a process's disk slow, hung or full, when it is loaded with `LD_PRELOAD`.
//!
//! It replaces `fdatasync`. The fault of the files `NAME` and `NAME.*` is in the file `NAME.fault`,
//! which holds `hang`, `full`, or a delay in milliseconds.

#![cfg(target_os = "linux")]

use std::ffi::c_int;
use std::fs;
use std::thread::sleep;
use std::time::Duration;

fn fault_of(descriptor: c_int) -> Option<String> {
    let path = fs::read_link(format!("/proc/self/fd/{descriptor}")).ok()?;
    fs::read_to_string(path.with_extension("fault")).ok()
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
