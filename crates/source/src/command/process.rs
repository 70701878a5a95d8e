//! Runs a program in its own process group, within a timeout and a limit on its output.

use super::CommandSource;
use super::child::{Child, State, session_of, state_of};
use super::descendants::stop_groups;
use super::kill_switch::Running;
use super::orphans::{Orphans, inherits_orphans};
use crate::limits::MAX_SOURCE_MESSAGE_BYTES;
use crate::{PollLimits, SourceError};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Signal, kill_process_group};
use std::io::{self, PipeReader, Read};
use std::os::fd::{AsFd as _, BorrowedFd};
use std::process::ExitStatus;
use std::time::{Duration, Instant};
use tachometer_net::client::sanitize_message;
use tachometer_net::secret::shown_program;

/// Runs a program, and returns its output.
pub(super) fn run(
    command: &mut CommandSource,
    limits: &PollLimits,
) -> Result<Vec<u8>, SourceError> {
    let watch = Watch::begin(limits.time)?;
    let mut child = spawn(command)?;
    let mut output = read_output(&mut child, limits.bytes, &watch);
    while output.is_ok() && child.is_running() {
        output = watch.check().and(output);
        std::thread::sleep(WAIT_INTERVAL);
    }
    // A source may leave work in the background, such as refreshing a cache for its next poll.
    let kill = if output.is_err() { Kill::Descendants } else { Kill::Nothing };
    let status = end(child, kill, &mut command.orphans);
    let (stdout, stderr_tail) = output?;
    check_status(status, &stderr_tail)?;
    Ok(stdout)
}

/// Runs a program until it exits, whether or not its output has ended, and searches that output
/// for `expected_text`.
pub(super) fn run_to_exit(
    command: &mut CommandSource,
    limit: Duration,
    expected_text: Option<&str>,
) -> Result<(), SourceError> {
    let watch = Watch::begin(limit)?;
    let mut child = spawn(command)?;
    let drained = drain_until_exit(&mut child, expected_text, &watch);
    // Otherwise the processes that each run leaves behind would pile up.
    let kill = if drained.is_err() { Kill::Descendants } else { Kill::Group };
    let status = end(child, kill, &mut command.orphans);
    let (lacks_text, stderr_tail) = drained?;
    check_status(status, &stderr_tail)?;
    if lacks_text {
        let reason = "the command exited with 0, but its standard output lacks `expected_text`";
        return Err(SourceError::failed(reason));
    }
    Ok(())
}

/// Decides when a run is cut short. It must be kept until the command has been reaped.
struct Watch {
    start: Instant,
    limit: Duration,
    running: Running,
}

impl Watch {
    fn begin(limit: Duration) -> Result<Watch, SourceError> {
        let watch = Watch { start: Instant::now(), limit, running: Running::begin() };
        watch.check()?;
        Ok(watch)
    }

    /// Returns the time after which to check again, or the reason why the run must end.
    fn check(&self) -> Result<Duration, SourceError> {
        if self.running.must_end() {
            return Err(SourceError::failed("the command was stopped with its monitor"));
        }
        let remaining = self.limit.saturating_sub(self.start.elapsed());
        if remaining.is_zero() {
            return Err(SourceError::TimedOut { limit: self.limit });
        }
        Ok(remaining.min(STOP_CHECK_INTERVAL))
    }
}

fn spawn(command: &CommandSource) -> Result<Child, SourceError> {
    Child::spawn(&command.program, &command.arguments, inherits_orphans()).map_err(|error| {
        let program = shown_program(&command.program);
        SourceError::Unreachable { reason: format!("{program} cannot be run: {error}") }
    })
}

/// What is killed at the end of a run.
#[derive(Clone, Copy)]
enum Kill {
    Nothing,
    /// The command's process group.
    Group,
    /// That group, and the groups that its processes have started.
    Descendants,
}

/// Reaps the child and what it has left to this process. With [`Kill::Nothing`], the child must
/// have exited.
fn end(mut child: Child, kill: Kill, orphans: &mut Orphans) -> io::Result<ExitStatus> {
    // Until the child is reaped, its ID, which is also that of its group, cannot be reused.
    if state_of(child.id) != State::NotOurChild {
        let killed_groups = match kill {
            Kill::Nothing => Vec::new(),
            Kill::Group => vec![child.id],
            Kill::Descendants => stop_groups(child.id),
        };
        let mut sessions = killed_groups.clone();
        sessions.retain(|&leader| session_of(leader) == Some(leader));
        // Children first: a stopped group whose parent dies is woken by the system.
        for &group in killed_groups.iter().rev() {
            let _ = kill_process_group(group, Signal::KILL);
        }
        // A process in uninterruptible sleep does not die at once, so the wait needs a limit.
        for _ in 0..MAX_EXIT_CHECKS {
            let was_running = child.is_running();
            orphans.reap(child.id, &sessions);
            if !was_running && !orphans.any_is_ending(&killed_groups) {
                break;
            }
            std::thread::sleep(WAIT_INTERVAL);
        }
    }
    child.try_wait()?.ok_or_else(|| {
        orphans.add_leader(child.id);
        io::ErrorKind::TimedOut.into()
    })
}

/// Returns an error unless the command has exited with 0.
fn check_status(status: io::Result<ExitStatus>, stderr_tail: &[u8]) -> Result<(), SourceError> {
    let status = status.map_err(|error| {
        SourceError::failed(format!(
            "the command's exit status cannot be read: {error}; the application must not ignore \
             SIGCHLD, or reap processes that it did not start"
        ))
    })?;
    if !status.success() {
        let stderr_tail = String::from_utf8_lossy(stderr_tail);
        let line = stderr_tail.lines().rfind(|line| !line.trim().is_empty());
        return Err(SourceError::Exited { status, last_line: line.map(sanitize_message) });
    }
    Ok(())
}

/// How many times to check whether a killed command has exited. After that, a later run reaps it.
const MAX_EXIT_CHECKS: usize = 1_000;
/// How often to check whether a command has exited.
const WAIT_INTERVAL: Duration = Duration::from_millis(1);
/// How often to check whether a command that prints nothing must be stopped.
const STOP_CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// The size of one read from a pipe.
const READ_BYTES: usize = 16 << 10;

/// The maximum number of reads after stdout has closed or the command has exited. This is
/// enough to drain a full pipe, which on Linux holds 64 KiB, or 1 MiB with the largest pages.
const MAX_TRAILING_READS: usize = 64;

/// Returns the command's whole stdout and the tail of its stderr.
fn read_output(
    child: &mut Child,
    max_bytes: usize,
    watch: &Watch,
) -> Result<(Vec<u8>, Vec<u8>), SourceError> {
    let (mut stdout, mut stderr) = (child.stdout.take(), child.stderr.take());
    let (mut output, mut stderr_tail) = (Vec::new(), Vec::new());
    let mut buffer = [0; READ_BYTES];
    // The output is complete once stdout closes. Drain what is already in stderr, but do not wait
    // for more: a background process could keep writing to stderr forever.
    let mut reads_left = MAX_TRAILING_READS;
    while stdout.is_some() || (stderr.is_some() && reads_left > 0) {
        let timeout = if stdout.is_some() { watch.check()? } else { Duration::ZERO };
        let pipes =
            [stdout.as_ref().map(|pipe| pipe.as_fd()), stderr.as_ref().map(|pipe| pipe.as_fd())];
        let [stdout_ready, stderr_ready] = wait_for_pipes(pipes, timeout);
        if stdout.is_none() {
            reads_left = if stderr_ready { reads_left - 1 } else { 0 };
        }
        if stdout_ready && let Some(pipe) = &mut stdout {
            match pipe.read(&mut buffer).map_err(read_error)? {
                0 => stdout = None,
                len if output.len() + len > max_bytes => {
                    return Err(SourceError::TooLarge { limit: max_bytes });
                }
                len => output.extend_from_slice(&buffer[..len]),
            }
        }
        if stderr_ready {
            read_stderr(&mut stderr, &mut stderr_tail)?;
        }
    }
    Ok((output, stderr_tail))
}

/// Reads both pipes until the child exits, so that it never blocks on them. Returns whether its
/// stdout lacks `expected_text`, and the tail of its stderr. Does not reap it.
fn drain_until_exit(
    child: &mut Child,
    expected_text: Option<&str>,
    watch: &Watch,
) -> Result<(bool, Vec<u8>), SourceError> {
    let (mut stdout, mut stderr) = (child.stdout.take(), child.stderr.take());
    let (mut stdout_tail, mut stderr_tail) = (Vec::new(), Vec::new());
    let mut missing_text = expected_text;
    let mut reads_left = MAX_TRAILING_READS;
    while reads_left > 0 {
        let has_exited = !child.is_running();
        let timeout = if has_exited { Duration::ZERO } else { watch.check()?.min(WAIT_INTERVAL) };
        let pipes =
            [stdout.as_ref().map(|pipe| pipe.as_fd()), stderr.as_ref().map(|pipe| pipe.as_fd())];
        let [stdout_ready, stderr_ready] = wait_for_pipes(pipes, timeout);
        if stdout_ready {
            read_once(&mut stdout, &mut stdout_tail)?;
            missing_text.take_if(|text| {
                stdout_tail.utf8_chunks().any(|chunk| chunk.valid().contains(*text))
            });
            // The text may begin in this read and end in the next.
            keep_last(&mut stdout_tail, missing_text.map_or(0, str::len));
        }
        if stderr_ready {
            read_stderr(&mut stderr, &mut stderr_tail)?;
        }
        if has_exited {
            reads_left = if stdout_ready || stderr_ready { reads_left - 1 } else { 0 };
        }
    }
    Ok((missing_text.is_some(), stderr_tail))
}

/// Reads once, and keeps only the end, because an error quotes only the last non-blank line.
fn read_stderr(pipe: &mut Option<PipeReader>, tail: &mut Vec<u8>) -> Result<(), SourceError> {
    read_once(pipe, tail)?;
    keep_last(tail, 2 * MAX_SOURCE_MESSAGE_BYTES);
    Ok(())
}

/// Appends one read from `pipe` to `bytes`, and closes the pipe at its end.
fn read_once(pipe: &mut Option<PipeReader>, bytes: &mut Vec<u8>) -> Result<(), SourceError> {
    let Some(reader) = pipe.as_mut() else { return Ok(()) };
    let mut buffer = [0; READ_BYTES];
    match reader.read(&mut buffer).map_err(read_error)? {
        0 => *pipe = None,
        len => bytes.extend_from_slice(&buffer[..len]),
    }
    Ok(())
}

fn keep_last(bytes: &mut Vec<u8>, count: usize) {
    bytes.drain(..bytes.len().saturating_sub(count));
}

fn read_error(error: io::Error) -> SourceError {
    SourceError::failed(format!("its output cannot be read: {error}"))
}

/// Waits until one of `pipes` is ready (readable or closed), and returns which pipes are ready.
/// Waits for at most `timeout`.
fn wait_for_pipes(pipes: [Option<BorrowedFd<'_>>; 2], timeout: Duration) -> [bool; 2] {
    let timeout = Timespec::try_from(timeout).expect("the timeout is short");
    let open = pipes.iter().flatten().map(|pipe| PollFd::from_borrowed_fd(*pipe, PollFlags::IN));
    let mut poll_fds: Vec<PollFd<'_>> = open.collect();
    let any_ready = poll(&mut poll_fds, Some(&timeout)).is_ok_and(|ready| ready > 0);
    let mut readiness = poll_fds.iter().map(|fd| any_ready && !fd.revents().is_empty());
    pipes.map(|pipe| pipe.is_some() && readiness.next() == Some(true))
}
