//! Child processes that do not outlive the drill, and waits that an interrupt ends.

use anyhow::{Context as _, bail, ensure};
use std::fs::{self, File};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use std::{io, mem, ptr, thread};

static INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// Makes SIGINT and SIGTERM fail all waits, so that each run cleans up.
pub fn catch_interrupts() {
    extern "C" fn note(_: libc::c_int) {
        INTERRUPTED.store(true, Ordering::Relaxed);
    }
    for signal in [libc::SIGINT, libc::SIGTERM] {
        // SAFETY: The handler only stores to an atomic.
        unsafe { libc::signal(signal, note as *const () as libc::sighandler_t) };
    }
}

pub fn is_interrupted() -> bool {
    INTERRUPTED.load(Ordering::Relaxed)
}

/// Returns the time on a monotonic clock that all processes share.
pub fn uptime() -> Duration {
    // SAFETY: `timespec` consists of integers, and the pointer to it is valid during the call.
    let time = unsafe {
        let mut time: libc::timespec = mem::zeroed();
        libc::clock_gettime(libc::CLOCK_MONOTONIC, &mut time);
        time
    };
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

pub fn sleep(seconds: f64) -> anyhow::Result<()> {
    let end = Instant::now() + Duration::from_secs_f64(seconds);
    while let Some(left) = end.checked_duration_since(Instant::now()) {
        ensure!(!is_interrupted(), "interrupted");
        thread::sleep(left.min(Duration::from_millis(500)));
    }
    Ok(())
}

/// Waits for up to a minute until `is_done`.
pub fn wait_until(what: &str, mut is_done: impl FnMut() -> bool) -> anyhow::Result<()> {
    let start = Instant::now();
    while !is_done() {
        ensure!(start.elapsed().as_secs() < 60, "timed out waiting until {what}");
        sleep(0.2)?;
    }
    Ok(())
}

/// The CPU seconds of `RUSAGE_SELF` or `RUSAGE_CHILDREN`.
pub fn cpu_seconds(who: libc::c_int) -> f64 {
    // SAFETY: `rusage` consists of integers, and the pointer to it is valid during the call.
    let usage = unsafe {
        let mut usage: libc::rusage = mem::zeroed();
        libc::getrusage(who, &mut usage);
        usage
    };
    [usage.ru_utime, usage.ru_stime].iter().map(|t| t.tv_sec as f64 + t.tv_usec as f64 / 1e6).sum()
}

/// A child that gets SIGKILL when this is dropped, or when the thread that started it ends.
pub struct Process(Child);

impl Process {
    /// Starts `command`, and appends its output to `log`.
    pub fn start(command: &mut Command, log: &Path) -> anyhow::Result<Self> {
        let log = File::options().create(true).append(true).open(log)?;
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        // SAFETY: These are plain system calls, which are safe between `fork` and `exec`.
        unsafe {
            std::os::unix::process::CommandExt::pre_exec(command, || {
                // Linux can share the CPUs between sessions. In one session, the nodes of all runs
                // together would get no more than one busy process beside them.
                libc::setsid();
                #[cfg(target_os = "linux")]
                libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL);
                Ok(())
            })
        };
        let child = command.spawn();
        Ok(Self(child.with_context(|| format!("starting {}", command.get_program().display()))?))
    }

    pub fn has_exited(&mut self) -> bool {
        !matches!(self.0.try_wait(), Ok(None))
    }

    pub fn signal(&self, signal: libc::c_int) {
        // SAFETY: This call takes no pointer.
        unsafe { libc::kill(self.0.id() as libc::pid_t, signal) };
    }

    /// Gives this process a low priority, and confines it to one CPU with a busy process,
    /// which is returned. Other processes compete with that one as equals.
    pub fn starve(&self, nice: libc::c_int, log: &Path) -> anyhow::Result<Self> {
        let spinner = Self::start(Command::new("sh").args(["-c", "while :; do :; done"]), log)?;
        spinner.schedule(true, 0)?;
        self.schedule(true, nice)?;
        Ok(spinner)
    }

    /// Returns the seconds for which the threads have waited for a CPU.
    pub fn waited(&self) -> anyhow::Result<f64> {
        let waited = |task: fs::DirEntry| {
            let statistics = fs::read_to_string(task.path().join("schedstat")).ok()?;
            statistics.split(' ').nth(1)?.parse::<f64>().ok()
        };
        let tasks = fs::read_dir(format!("/proc/{}/task", self.0.id()))?.flatten();
        Ok(tasks.filter_map(waited).sum::<f64>() / 1e9)
    }

    pub fn stop_starving(&self) -> anyhow::Result<()> {
        self.schedule(false, 0)
    }

    /// Sets the niceness of all threads, and lets them use the drill's last CPU or all of them.
    #[cfg(target_os = "linux")]
    fn schedule(&self, is_confined: bool, nice: libc::c_int) -> anyhow::Result<()> {
        let size = size_of::<libc::cpu_set_t>();
        // SAFETY: The set consists of integers, and has `size` bytes. The indices are within it.
        let cpus = unsafe {
            let mut cpus: libc::cpu_set_t = mem::zeroed();
            libc::sched_getaffinity(0, size, &mut cpus);
            let last = (0..8 * size).rfind(|cpu| libc::CPU_ISSET(*cpu, &cpus));
            if let Some(last) = last.filter(|_| is_confined) {
                libc::CPU_ZERO(&mut cpus);
                libc::CPU_SET(last, &mut cpus);
            }
            cpus
        };
        let directory = Path::new("/proc").join(self.0.id().to_string());
        for task in fs::read_dir(directory.join("task"))? {
            let thread: libc::pid_t = task?.file_name().to_string_lossy().parse()?;
            // These fail for a thread that has ended, and only root may lower the niceness again.
            // SAFETY: The set has `size` bytes.
            unsafe {
                libc::sched_setaffinity(thread, size, &cpus);
                libc::setpriority(libc::PRIO_PROCESS, thread as libc::id_t, nice);
            }
        }
        // If Linux shares the CPUs between sessions, it is the session's niceness that counts.
        let session = directory.join("autogroup");
        if session.exists() {
            wait_until("the niceness is set", || fs::write(&session, nice.to_string()).is_ok())?;
        }
        Ok(())
    }

    #[cfg(not(target_os = "linux"))]
    fn schedule(&self, _: bool, _: libc::c_int) -> anyhow::Result<()> {
        bail!("only Linux can confine a process to one CPU")
    }

    /// Stops the thread called `name` while `meanwhile` runs. The other threads continue.
    #[cfg(target_os = "linux")]
    pub fn with_thread_stopped(
        &self,
        name: &str,
        meanwhile: impl FnOnce() -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let has_name = |task: &fs::DirEntry| {
            fs::read_to_string(task.path().join("comm")).is_ok_and(|comm| comm.trim() == name)
        };
        let task = fs::read_dir(format!("/proc/{}/task", self.0.id()))?.flatten().find(has_name);
        let task = task.with_context(|| format!("the process has no thread called {name}"))?;
        let thread: libc::pid_t = task.file_name().to_string_lossy().parse()?;
        let trace = |request| {
            let null = ptr::null_mut::<libc::c_void>();
            // SAFETY: None of the requests below reads or writes this process's memory.
            if unsafe { libc::ptrace(request, thread, null, null) } != 0 {
                bail!("cannot trace the thread {name}: {}", io::Error::last_os_error());
            }
            Ok(())
        };
        trace(libc::PTRACE_SEIZE)?;
        trace(libc::PTRACE_INTERRUPT)?;
        // SAFETY: The pointer for the status may be null.
        unsafe { libc::waitpid(thread, ptr::null_mut(), libc::__WALL) };
        let result = meanwhile();
        if let Err(error) = trace(libc::PTRACE_DETACH) {
            // The thread has died. Its process cannot be reaped until its tracer has waited for it.
            // SAFETY: As above.
            unsafe { libc::waitpid(thread, ptr::null_mut(), libc::__WALL) };
            return Err(error);
        }
        result
    }

    #[cfg(not(target_os = "linux"))]
    pub fn with_thread_stopped(
        &self,
        _: &str,
        _: impl FnOnce() -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        bail!("only Linux can stop a single thread")
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Both fail only if the child has already been reaped.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
