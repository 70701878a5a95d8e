//! Runs one case of a benchmark in a fresh process.
//!
//! An allocator keeps freed memory, and the engine keeps the per-thread storage (shards) of threads
//! that have ended. A case that runs after another one reuses that memory and appears to need less
//! than it does. So a benchmark that reports memory or page faults starts its own executable again
//! for each case.

use std::env;
use std::io;
use std::process::{Command, Stdio};

/// The environment variable that tells a child process which case to run.
const CASE_VARIABLE: &str = "BENCH_CASE";

/// The case that this process was started for, or `None` in the parent process.
pub fn case() -> Option<String> {
    env::var(CASE_VARIABLE).ok()
}

/// Runs `case` in a child process with the same arguments and the same standard output.
pub fn run(case: &str) -> io::Result<()> {
    spawn(case, Stdio::inherit()).map(drop)
}

/// Runs `case` in a child process with the same arguments, and returns what it printed.
pub fn output(case: &str) -> io::Result<String> {
    spawn(case, Stdio::piped())
}

fn spawn(case: &str, stdout: Stdio) -> io::Result<String> {
    let output = Command::new(env::current_exe()?)
        .args(env::args_os().skip(1))
        .env(CASE_VARIABLE, case)
        .stdout(stdout)
        .stderr(Stdio::inherit())
        .output()?;
    if !output.status.success() {
        return Err(io::Error::other(format!("case {case:?} failed: {}", output.status)));
    }
    String::from_utf8(output.stdout).map_err(io::Error::other)
}

/// The anonymous resident memory of this process. Pages of the executable are not counted.
///
/// # Panics
///
/// If `/proc/self/status` has no `RssAnon` line.
pub fn resident_bytes() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").expect("/proc is mounted");
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:"));
    let kib = line.and_then(|line| line.split_whitespace().next()?.parse::<u64>().ok());
    kib.expect("/proc/self/status has RssAnon") * 1024
}
