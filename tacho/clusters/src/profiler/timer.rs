//! Per-thread CPU timers that deliver `SIGPROF`.
//!
//! A single process-wide timer would lose samples whenever its signal is still pending, such as
//! during another thread's `fsync`.

use std::{fs, io, mem, ptr};

/// Linux checks CPU timers at scheduler ticks. With a period this short, every tick that finds the
/// thread running sends a signal.
const PERIOD: libc::timespec = {
    // SAFETY: zero is valid for all fields, including the padding that some targets have.
    let mut period: libc::timespec = unsafe { mem::zeroed() };
    period.tv_nsec = 1_000;
    period
};

/// A timer that is deleted when dropped.
#[derive(Debug)]
pub struct Timer(libc::timer_t);

/// Installs `handler`, which must be async-signal-safe, and starts a timer for each thread.
///
/// The handler is never removed, because a signal may still be pending after its timer is deleted.
pub fn start_on_all_threads(handler: extern "C" fn(libc::c_int)) -> io::Result<Vec<Timer>> {
    // SAFETY: zero is valid for all fields, and means an empty signal mask.
    let mut action: libc::sigaction = unsafe { mem::zeroed() };
    action.sa_sigaction = handler as libc::sighandler_t;
    action.sa_flags = libc::SA_RESTART;
    // SAFETY: `action` is initialized, and the handler has the signature that its flags imply.
    check(unsafe { libc::sigaction(libc::SIGPROF, &action, ptr::null_mut()) })?;

    let mut timers = Vec::new();
    for thread in fs::read_dir("/proc/self/task")? {
        let thread = thread?;
        let id = thread.file_name().to_string_lossy().parse().map_err(io::Error::other)?;
        match Timer::start(id) {
            Ok(timer) => timers.push(timer),
            // The thread has exited since it was listed.
            Err(_) if !thread.path().exists() => {}
            Err(error) => return Err(error),
        }
    }
    Ok(timers)
}

impl Timer {
    fn start(thread: libc::pid_t) -> io::Result<Self> {
        // Compute the ID of the thread's CPU clock, as `pthread_getcpuclockid` does. Linux encodes
        // it as the inverted thread ID, followed by three bits for the type of clock. The type 6 is
        // `CPUCLOCK_PERTHREAD_MASK | CPUCLOCK_SCHED`.
        let clock = (!thread << 3) | 6;
        // SAFETY: zero is valid for all fields.
        let mut event: libc::sigevent = unsafe { mem::zeroed() };
        event.sigev_notify = libc::SIGEV_THREAD_ID;
        event.sigev_notify_thread_id = thread;
        event.sigev_signo = libc::SIGPROF;
        let mut id = ptr::null_mut();
        // SAFETY: both pointers are valid for the duration of the call.
        check(unsafe { libc::timer_create(clock, &mut event, &mut id) })?;
        let timer = Self(id);
        let schedule = libc::itimerspec { it_interval: PERIOD, it_value: PERIOD };
        // SAFETY: the timer exists. The last argument, an output for the previous schedule, is
        // allowed to be null.
        check(unsafe { libc::timer_settime(timer.0, 0, &schedule, ptr::null_mut()) })?;
        Ok(timer)
    }
}

impl Drop for Timer {
    fn drop(&mut self) {
        // SAFETY: `start` created the timer, and it is deleted only here.
        unsafe { libc::timer_delete(self.0) };
    }
}

fn check(result: libc::c_int) -> io::Result<()> {
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}
