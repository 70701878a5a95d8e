//! Runs a test in a process of its own, for tests that change or measure process-wide state.

use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

pub use tachometer_kernel::{process_time as cpu_time, thread_time};

/// The environment variable that is set in the child process of [`run_isolated`]. It has no
/// `TACHOMETER_` prefix, because tachometer reads such variables as configuration settings.
const CHILD_VARIABLE: &str = "TEST_SUPPORT_CHILD";
/// A child process that runs longer than this counts as hung. Some compute for minutes, and may get
/// only a fraction of a CPU beside other tests and builds.
const TIMEOUT: Duration = Duration::from_secs(20 * 60);

/// Returns a command that runs the calling test, and no other, in a new process.
pub fn current_test_command() -> Command {
    // The test harness names each test's thread after the test.
    let thread = std::thread::current();
    let mut command = Command::new(std::env::current_exe().expect("a test has a path"));
    command.arg(thread.name().expect("called on the test's own thread"));
    command.args(["--exact", "--include-ignored", "--nocapture", "--quiet", "--test-threads=1"]);
    command
}

/// Runs `body` in a process that runs no other test.
///
/// This starts the calling test again in a child process. There, the same call runs `body`.
///
/// # Panics
/// Panics if the process fails or hangs. The message includes its standard error.
pub fn run_isolated(body: impl FnOnce()) {
    isolated_stderr(body);
}

/// Like [`run_isolated`], but returns what the process wrote to standard error. In the child
/// process it returns `None`.
pub fn isolated_stderr(body: impl FnOnce()) -> Option<String> {
    run_isolated_with(current_test_command(), body)
}

/// Like [`isolated_stderr`], with a `command` that wraps or extends [`current_test_command`].
pub fn run_isolated_with(mut command: Command, body: impl FnOnce()) -> Option<String> {
    if std::env::var_os(CHILD_VARIABLE).is_some() {
        body();
        return None;
    }
    let mut process = command
        .env(CHILD_VARIABLE, "1")
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("a second process of this test");
    let mut stderr = process.stderr.take().expect("a pipe");
    let mut stdout = process.stdout.take().expect("a pipe");
    let stderr = std::thread::spawn(move || read_text(&mut stderr));
    let stdout = std::thread::spawn(move || read_text(&mut stdout));
    let deadline = Instant::now() + TIMEOUT + super::stress_duration();
    let status = loop {
        if let Some(status) = process.try_wait().expect("our own child") {
            break Some(status);
        }
        if Instant::now() > deadline {
            process.kill().expect("our own child");
            process.wait().expect("our own child");
            break None;
        }
        std::thread::sleep(Duration::from_millis(10));
    };
    let stderr = stderr.join().expect("reading does not panic");
    let stdout = stdout.join().expect("reading does not panic");
    let has_run_one_test = stdout.contains("1 passed");
    match status {
        Some(status) if status.success() && has_run_one_test => Some(stderr),
        Some(status) if status.success() => panic!("{command:?} ran no test:\n{stdout}"),
        Some(status) => panic!("the test's process ended with {status}:\n{stderr}"),
        None => panic!("the test's process hung:\n{stderr}"),
    }
}

/// Sends a signal, such as `libc::SIGINT`, to a child process that has not been waited for.
pub fn signal(child: &Child, signal: libc::c_int) {
    // SAFETY: `kill` takes no pointers.
    let result = unsafe { libc::kill(child.id() as libc::pid_t, signal) };
    assert_eq!(result, 0, "kill: {}", std::io::Error::last_os_error());
}

fn read_text(reader: &mut impl std::io::Read) -> String {
    let mut bytes = Vec::new();
    let _ = reader.read_to_end(&mut bytes);
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Limits the size of this process's files. A write beyond `bytes` then returns an error, instead
/// of ending the process with `SIGXFSZ`.
#[cfg(target_os = "linux")]
pub fn limit_file_size(bytes: libc::rlim_t) {
    // SAFETY: no handler is installed.
    unsafe { libc::signal(libc::SIGXFSZ, libc::SIG_IGN) };
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: `limit` is valid for writes.
    assert_eq!(unsafe { libc::getrlimit(libc::RLIMIT_FSIZE, &mut limit) }, 0);
    limit.rlim_cur = bytes.min(limit.rlim_max);
    // SAFETY: the call only reads `limit`.
    assert_eq!(unsafe { libc::setrlimit(libc::RLIMIT_FSIZE, &limit) }, 0);
}

/// Returns the resident memory of this process, in bytes. `/proc/self/statm` is not used, because
/// it can lag by hundreds of pages.
#[cfg(target_os = "linux")]
pub fn resident_bytes() -> u64 {
    let smaps = std::fs::read_to_string("/proc/self/smaps_rollup").expect("/proc is mounted");
    let line = smaps.lines().find_map(|line| line.strip_prefix("Rss:")).expect("a line `Rss:`");
    1_024 * line.trim().trim_end_matches(" kB").parse::<u64>().expect("a number")
}

/// Returns the virtual memory of this process, in bytes.
#[cfg(target_os = "linux")]
pub fn virtual_bytes() -> u64 {
    let statm = std::fs::read_to_string("/proc/self/statm").expect("/proc is mounted");
    let pages: u64 = statm.split(' ').next().and_then(|s| s.parse().ok()).expect("a number");
    // SAFETY: `sysconf` takes no pointers.
    pages * unsafe { libc::sysconf(libc::_SC_PAGESIZE) as u64 }
}

/// Makes each thread's storage (its *arena*) small, so that a test quickly reaches the process's
/// limit on series. Returns that limit for counters and gauges.
pub fn configure_small_arenas() -> usize {
    let bytes = tachometer::ProcessSettings::MIN_ARENA_BYTES + (8 << 20);
    tachometer::ProcessSettings::new()
        .arena_bytes(bytes)
        .apply()
        .expect("nothing was recorded yet");
    1 << 17
}

/// Returns the ID of the calling thread, for [`wait_until_blocked`].
#[cfg(target_os = "linux")]
pub fn thread_id() -> libc::pid_t {
    // SAFETY: takes no arguments and cannot fail.
    unsafe { libc::gettid() }
}

/// Waits until a thread of this process sleeps in the kernel, for example on a lock or a condition
/// variable.
#[cfg(target_os = "linux")]
pub fn wait_until_blocked(thread: libc::pid_t) {
    crate::loopback::wait_until("the thread to block", || {
        let stat = std::fs::read_to_string(format!("/proc/self/task/{thread}/stat"));
        // The thread's state follows its name, which is in parentheses. `S` means sleeping.
        stat.expect("the thread runs").contains(") S ")
    });
}
