//! Runs code in a forked child, which reports through its exit status.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, Instant};

/// The time after which a child counts as hung. It is long, so that a slow machine fails no test.
const TIMEOUT: Duration = Duration::from_secs(60);

/// How a child ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChildExit {
    /// `body` returned.
    Returned,
    /// `body` panicked. The message is on standard error.
    Panicked,
    /// The child was killed by a signal, or ended in another way. Holds the status from `waitpid`.
    Other(i32),
    /// The child timed out and was killed.
    Hung,
}

/// Runs `body` in a forked child, and returns how the child ended. Only the parent returns from
/// this function.
pub fn run_forked(body: impl FnOnce()) -> ChildExit {
    // SAFETY: the child only runs `body` and calls `_exit`. glibc keeps its own locks usable after
    // a fork, and the engine's locks are what these tests check.
    let pid = unsafe { libc::fork() };
    assert!(pid >= 0, "fork: {}", std::io::Error::last_os_error());
    if pid == 0 {
        let code = if catch_unwind(AssertUnwindSafe(body)).is_ok() { 0 } else { 1 };
        // SAFETY: ends the child without running the parent's exit handlers.
        unsafe { libc::_exit(code) };
    }
    wait_for_child(pid)
}

fn wait_for_child(pid: libc::pid_t) -> ChildExit {
    let deadline = Instant::now() + TIMEOUT;
    let mut status = 0;
    loop {
        // SAFETY: `pid` is our child, and `status` is valid for writes.
        match unsafe { libc::waitpid(pid, &mut status, libc::WNOHANG) } {
            0 if Instant::now() < deadline => std::thread::sleep(Duration::from_micros(200)),
            0 => {
                // SAFETY: our own child, which has not been waited for.
                unsafe { libc::kill(pid, libc::SIGKILL) };
                // SAFETY: as above.
                unsafe { libc::waitpid(pid, &mut status, 0) };
                return ChildExit::Hung;
            }
            _ if libc::WIFEXITED(status) && libc::WEXITSTATUS(status) == 0 => {
                return ChildExit::Returned;
            }
            _ if libc::WIFEXITED(status) && libc::WEXITSTATUS(status) == 1 => {
                return ChildExit::Panicked;
            }
            _ => return ChildExit::Other(status),
        }
    }
}
