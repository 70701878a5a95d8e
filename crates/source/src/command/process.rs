//! Runs a program in its own process group, within a timeout and a limit on its output.

use super::child::Child;
use crate::{PollLimits, SourceError};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Signal, kill_process_group};
use std::ffi::OsString;
use std::io::{PipeReader, Read};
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
    let mut child = spawn(program, arguments)?;
    let output = read_output(&mut child, limits, deadline);
    let (stdout, stderr_tail) = output.inspect_err(|_| kill_group(&mut child))?;
    check_exit(&mut child, limits.time, deadline, &stderr_tail)?;
    Ok(stdout)
}

/// Runs a program until it exits, whether or not its output has ended, and discards that output.
pub(super) fn run_to_exit(
    program: &Path,
    arguments: &[OsString],
    limit: Duration,
) -> Result<(), SourceError> {
    let deadline = Instant::now().checked_add(limit);
    let mut child = spawn(program, arguments)?;
    let drained = drain_until_exit(&mut child, limit, deadline);
    let stderr_tail = drained.inspect_err(|_| kill_group(&mut child))?;
    // Otherwise the processes that each run leaves behind would pile up. See `kill_group`.
    if !child.is_reaped() {
        let _ = kill_process_group(child.id, Signal::KILL);
    }
    check_exit(&mut child, limit, deadline, &stderr_tail)
}

fn spawn(program: &Path, arguments: &[OsString]) -> Result<Child, SourceError> {
    Child::spawn(program, arguments).map_err(|error| {
        let program = program.display();
        SourceError::Unreachable { reason: format!("{program} cannot be run: {error}") }
    })
}

/// Reaps the child. Returns an error unless it exits with 0 by the deadline.
fn check_exit(
    child: &mut Child,
    limit: Duration,
    deadline: Option<Instant>,
    stderr_tail: &[u8],
) -> Result<(), SourceError> {
    let status = wait_for_exit(child, deadline).map_err(|error| {
        SourceError::failed(format!(
            "the command's exit status cannot be read: {error}; the application must not ignore \
             SIGCHLD, or reap processes that it did not start"
        ))
    })?;
    let Some(status) = status else {
        kill_group(child);
        return Err(SourceError::TimedOut { limit });
    };
    if !status.success() {
        let stderr_tail = String::from_utf8_lossy(stderr_tail);
        let line = stderr_tail.lines().rfind(|line| !line.trim().is_empty());
        let line = line.map_or(String::new(), |line| format!(": {}", sanitize_message(line)));
        return Err(SourceError::failed(format!("the command ended with {status}{line}")));
    }
    Ok(())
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

/// The size of one read from a pipe.
const READ_BYTES: usize = 16 << 10;

/// The maximum number of reads of stderr after stdout has closed or the command has exited. This is
/// enough to drain a full pipe, which holds 64 KiB by default on Linux.
const MAX_TRAILING_READS: usize = 16;

/// Returns the command's whole stdout and the tail of its stderr.
fn read_output(
    child: &mut Child,
    limits: &PollLimits,
    deadline: Option<Instant>,
) -> Result<(Vec<u8>, Vec<u8>), SourceError> {
    let (mut stdout, mut stderr) = (child.stdout.take(), child.stderr.take());
    let (mut output, mut stderr_tail) = (Vec::new(), Vec::new());
    let mut buffer = [0; READ_BYTES];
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
        if stderr_ready {
            read_tail(&mut stderr, &mut stderr_tail)?;
        }
    }
    Ok((output, stderr_tail))
}

/// Reads both pipes until the child exits, so that it never blocks on them. Returns the tail of its
/// stderr, and does not reap it.
fn drain_until_exit(
    child: &mut Child,
    limit: Duration,
    deadline: Option<Instant>,
) -> Result<Vec<u8>, SourceError> {
    let (mut stdout, mut stderr) = (child.stdout.take(), child.stderr.take());
    let (mut stdout_tail, mut stderr_tail) = (Vec::new(), Vec::new());
    let mut reads_left = MAX_TRAILING_READS;
    while reads_left > 0 {
        let has_exited = child.has_exited();
        if !has_exited && deadline.is_some_and(|deadline| Instant::now() >= deadline) {
            return Err(SourceError::TimedOut { limit });
        }
        let timeout = if has_exited { Duration::ZERO } else { WAIT_INTERVAL };
        let pipes =
            [stdout.as_ref().map(|pipe| pipe.as_fd()), stderr.as_ref().map(|pipe| pipe.as_fd())];
        let [stdout_ready, stderr_ready] = wait_for_pipes(pipes, timeout);
        if stdout_ready {
            read_tail(&mut stdout, &mut stdout_tail)?;
        }
        if stderr_ready {
            read_tail(&mut stderr, &mut stderr_tail)?;
        }
        if has_exited {
            reads_left = if stderr_ready { reads_left - 1 } else { 0 };
        }
    }
    Ok(stderr_tail)
}

/// Reads once from `pipe` into `tail`, and closes the pipe at its end.
fn read_tail(pipe: &mut Option<PipeReader>, tail: &mut Vec<u8>) -> Result<(), SourceError> {
    let Some(reader) = pipe.as_mut() else { return Ok(()) };
    let mut buffer = [0; READ_BYTES];
    match reader.read(&mut buffer).map_err(read_error)? {
        0 => *pipe = None,
        len => tail.extend_from_slice(&buffer[..len]),
    }
    // Keep only the end, because an error quotes only the last non-blank line.
    tail.drain(..tail.len().saturating_sub(2 * MAX_SOURCE_MESSAGE_BYTES));
    Ok(())
}

fn read_error(error: std::io::Error) -> SourceError {
    SourceError::failed(format!("its output cannot be read: {error}"))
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
