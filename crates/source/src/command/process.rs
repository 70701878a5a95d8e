//! Runs a program in its own process group, within a timeout and a limit on its output.

use super::child::Child;
use crate::{PollLimits, SourceError};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Signal, kill_process_group};
use std::ffi::OsString;
use std::io::Read;
use std::os::fd::{AsFd as _, BorrowedFd};
use std::path::Path;
use std::process::ExitStatus;
use std::time::{Duration, Instant};
use tachometer_net::client::sanitize_message;
use tachometer_support::limits::MAX_SOURCE_MESSAGE_BYTES;

/// Runs a program, and returns its output.
pub(super) fn run(
    program: &Path,
    arguments: &[OsString],
    limits: &PollLimits,
) -> Result<Vec<u8>, SourceError> {
    let deadline = Instant::now().checked_add(limits.time);
    let mut child = Child::spawn(program, arguments).map_err(|error| {
        let program = program.display();
        SourceError::Unreachable { reason: format!("{program} cannot be run: {error}") }
    })?;
    let output = read_output(&mut child, limits, deadline);
    let (stdout, stderr_tail) = output.inspect_err(|_| kill_group(&mut child))?;
    let status = wait_for_exit(&mut child, deadline).map_err(|error| {
        SourceError::failed(format!(
            "the command's exit status cannot be read: {error}; the application must not ignore \
             SIGCHLD, or reap processes that it did not start"
        ))
    })?;
    let Some(status) = status else {
        kill_group(&mut child);
        return Err(SourceError::TimedOut { limit: limits.time });
    };
    if !status.success() {
        let stderr_tail = String::from_utf8_lossy(&stderr_tail);
        let line = stderr_tail.lines().rfind(|line| !line.trim().is_empty());
        let line = line.map_or(String::new(), |line| format!(": {}", sanitize_message(line)));
        return Err(SourceError::failed(format!("the command ended with {status}{line}")));
    }
    Ok(stdout)
}

/// Kills the child's process group, unless the child has already been reaped.
fn kill_group(child: &mut Child) {
    if child.is_reaped() {
        return;
    }
    // The child has not been reaped, so its ID, which is also the group's, cannot have been reused.
    let _ = kill_process_group(child.id, Signal::KILL);
    // A process in uninterruptible sleep does not die at once, so the wait needs a timeout.
    let _ = wait_for_exit(child, Instant::now().checked_add(KILL_TIMEOUT));
}

/// How long to wait for a killed command to exit.
const KILL_TIMEOUT: Duration = Duration::from_secs(1);
/// How often to check whether a command has exited.
const WAIT_INTERVAL: Duration = Duration::from_millis(1);

/// The maximum number of reads of stderr after stdout has closed. At 16 KiB per read, this is
/// enough to drain a full pipe, which holds 64 KiB by default on Linux.
const MAX_TRAILING_READS: usize = 16;

/// Returns the command's whole stdout and the tail of its stderr.
fn read_output(
    child: &mut Child,
    limits: &PollLimits,
    deadline: Option<Instant>,
) -> Result<(Vec<u8>, Vec<u8>), SourceError> {
    let read_error =
        |error: std::io::Error| SourceError::failed(format!("its output cannot be read: {error}"));
    let (mut stdout, mut stderr) = (child.stdout.take(), child.stderr.take());
    let (mut output, mut stderr_tail) = (Vec::new(), Vec::new());
    let mut buffer = [0; 16 << 10];
    // The output is complete once stdout closes. Drain what is already in stderr, but do not wait
    // for more: a background process could keep writing to stderr forever.
    let mut reads_left = MAX_TRAILING_READS;
    while stdout.is_some() || (stderr.is_some() && reads_left > 0) {
        let timeout = match (&stdout, deadline) {
            (None, _) => Duration::ZERO,
            (Some(_), None) => Duration::MAX,
            (Some(_), Some(deadline)) => deadline.saturating_duration_since(Instant::now()),
        };
        if stdout.is_some() && timeout.is_zero() {
            return Err(SourceError::TimedOut { limit: limits.time });
        }
        let pipes =
            [stdout.as_ref().map(|pipe| pipe.as_fd()), stderr.as_ref().map(|pipe| pipe.as_fd())];
        let [stdout_ready, stderr_ready] = wait_for_pipes(pipes, timeout);
        if stdout.is_none() {
            reads_left = if stderr_ready { reads_left - 1 } else { 0 };
        }
        if stdout_ready && let Some(pipe) = &mut stdout {
            match pipe.read(&mut buffer).map_err(read_error)? {
                0 => stdout = None,
                len if output.len() + len > limits.bytes => {
                    return Err(SourceError::TooLarge { limit: limits.bytes });
                }
                len => output.extend_from_slice(&buffer[..len]),
            }
        }
        if stderr_ready && let Some(pipe) = &mut stderr {
            match pipe.read(&mut buffer).map_err(read_error)? {
                0 => stderr = None,
                len => stderr_tail.extend_from_slice(&buffer[..len]),
            }
            // Keep only the end of stderr, because an error quotes only the last non-blank line.
            stderr_tail.drain(..stderr_tail.len().saturating_sub(2 * MAX_SOURCE_MESSAGE_BYTES));
        }
    }
    Ok((output, stderr_tail))
}

/// Waits until one of `pipes` is ready (readable or closed), and returns which pipes are ready.
/// Waits for at most `timeout` or one minute, whichever is shorter.
fn wait_for_pipes(pipes: [Option<BorrowedFd<'_>>; 2], timeout: Duration) -> [bool; 2] {
    let timeout = Timespec::try_from(timeout.min(Duration::from_secs(60))).expect("a minute fits");
    let open = pipes.iter().flatten().map(|pipe| PollFd::from_borrowed_fd(*pipe, PollFlags::IN));
    let mut poll_fds: Vec<PollFd<'_>> = open.collect();
    let any_ready = poll(&mut poll_fds, Some(&timeout)).is_ok_and(|ready| ready > 0);
    let mut readiness = poll_fds.iter().map(|fd| any_ready && !fd.revents().is_empty());
    pipes.map(|pipe| pipe.is_some() && readiness.next() == Some(true))
}

/// Waits for the child to exit. Returns `None` if the deadline passes first, and an error if the
/// child was reaped elsewhere.
fn wait_for_exit(
    child: &mut Child,
    deadline: Option<Instant>,
) -> std::io::Result<Option<ExitStatus>> {
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok(Some(status));
        }
        if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
            return Ok(None);
        }
        std::thread::sleep(WAIT_INTERVAL);
    }
}
