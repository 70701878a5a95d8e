//! A memory barrier that the system runs on all threads of the process.

/// Registers the process for [`run`]. This can sleep for milliseconds. A forked child inherits the registration.
pub(crate) fn register() -> bool {
    #[cfg(target_os = "linux")]
    return call(libc::MEMBARRIER_CMD_REGISTER_PRIVATE_EXPEDITED) && run();
    #[cfg(not(target_os = "linux"))]
    false
}

/// Makes every thread pass a full barrier. Returns `false` if the system refuses.
pub(crate) fn run() -> bool {
    #[cfg(target_os = "linux")]
    return call(libc::MEMBARRIER_CMD_PRIVATE_EXPEDITED);
    #[cfg(not(target_os = "linux"))]
    false
}

#[cfg(target_os = "linux")]
fn call(command: libc::c_int) -> bool {
    // SAFETY: `membarrier` takes no pointers.
    unsafe { libc::syscall(libc::SYS_membarrier, command, 0, 0) == 0 }
}
