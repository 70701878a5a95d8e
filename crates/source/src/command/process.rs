//! Runs a program in its own process group, within a timeout and a limit on its output.

use crate::{PollLimits, SourceError};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, Signal, kill_process_group};
use std::ffi::OsString;
use std::io::Read;
use std::os::fd::{AsFd as _, BorrowedFd};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use tachometer_limits::MAX_SOURCE_MESSAGE_BYTES;
use tachometer_net::client::shown;

/// Runs a program, and returns its output.
pub(super) fn run(
    program: &Path,
    arguments: &[OsString],
    limits: &PollLimits,
) -> Result<Vec<u8>, SourceError> {
    let end = Instant::now().checked_add(limits.time);
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::null()).stdout(Stdio::piped());
    let mut child = command.stderr(Stdio::piped()).process_group(0).spawn().map_err(|error| {
        let program = program.display();
        SourceError::Unreachable { reason: format!("{program} cannot be run: {error}") }
    })?;
    let (out, said) = match read(&mut child, limits, end) {
        Ok(read) => read,
        Err(error) => {
            finish_off(&mut child);
            return Err(error);
        }
    };
    let Some(status) = wait(&mut child, end) else {
        finish_off(&mut child);
        return Err(SourceError::TimedOut { limit: limits.time });
    };
    if !status.success() {
        let said = String::from_utf8_lossy(&said);
        let line = said.lines().rfind(|line| !line.trim().is_empty());
        let line = line.map_or(String::new(), |line| format!(": {}", shown(line)));
        return Err(SourceError::failed(format!("the command ended with {status}{line}")));
    }
    Ok(out)
}

/// Kills a command that has not been waited for, with all of its group.
fn finish_off(child: &mut Child) {
    // Not waited for yet, so its number is still its own, and that of the group that it leads.
    let _ = kill_process_group(Pid::from_child(child), Signal::KILL);
    // It is dead, or cannot be killed yet: whatever it waits for, it is not waited for here for ever.
    let _ = wait(child, Instant::now().checked_add(GRACE));
}

/// How long a command that was killed is waited for.
const GRACE: Duration = Duration::from_secs(1);
/// How long a look at whether a command has ended is put off.
const PAUSE: Duration = Duration::from_millis(1);

/// Reads of the error output behind the end of the output: more than a pipe holds.
const MOST_READS: usize = 16;

/// All that a command prints, and the end of what it says on its error output.
fn read(
    child: &mut Child,
    limits: &PollLimits,
    end: Option<Instant>,
) -> Result<(Vec<u8>, Vec<u8>), SourceError> {
    let failed =
        |error: std::io::Error| SourceError::failed(format!("its output cannot be read: {error}"));
    let (mut out, mut errors) = (child.stdout.take(), child.stderr.take());
    let (mut page, mut said) = (Vec::new(), Vec::new());
    let mut buffer = [0; 16 << 10];
    // A program that has closed its output has said all. What is on its error output by then is read; more is not waited for,
    // and what it left running may talk for ever.
    let mut looks = MOST_READS;
    while out.is_some() || (errors.is_some() && looks > 0) {
        let left = match (&out, end) {
            (None, _) => Duration::ZERO,
            (Some(_), None) => Duration::MAX,
            (Some(_), Some(end)) => end.saturating_duration_since(Instant::now()),
        };
        if out.is_some() && left.is_zero() {
            return Err(SourceError::TimedOut { limit: limits.time });
        }
        let pipes =
            [out.as_ref().map(|pipe| pipe.as_fd()), errors.as_ref().map(|pipe| pipe.as_fd())];
        let [from_out, from_errors] = ready(pipes, left);
        if out.is_none() {
            looks = if from_errors { looks - 1 } else { 0 };
        }
        if from_out && let Some(pipe) = &mut out {
            match pipe.read(&mut buffer).map_err(failed)? {
                0 => out = None,
                some if page.len() + some > limits.bytes => {
                    return Err(SourceError::TooLarge { limit: limits.bytes });
                }
                some => page.extend_from_slice(&buffer[..some]),
            }
        }
        if from_errors && let Some(pipe) = &mut errors {
            match pipe.read(&mut buffer).map_err(failed)? {
                0 => errors = None,
                some => said.extend_from_slice(&buffer[..some]),
            }
            said.drain(..said.len().saturating_sub(2 * MAX_SOURCE_MESSAGE_BYTES));
        }
    }
    Ok((page, said))
}

/// Which of the pipes have something to read, or have ended. It waits for one, at most for `limit` and a minute.
fn ready(pipes: [Option<BorrowedFd<'_>>; 2], limit: Duration) -> [bool; 2] {
    let limit = Timespec::try_from(limit.min(Duration::from_secs(60))).expect("a minute fits");
    let open = pipes.iter().flatten().map(|pipe| PollFd::from_borrowed_fd(*pipe, PollFlags::IN));
    let mut polled: Vec<PollFd<'_>> = open.collect();
    let is_any = poll(&mut polled, Some(&limit)).is_ok_and(|ready| ready > 0);
    let mut polled = polled.iter().map(|one| is_any && !one.revents().is_empty());
    pipes.map(|pipe| pipe.is_some() && polled.next() == Some(true))
}

/// Waits for its end; `None` if that does not come in time.
fn wait(child: &mut Child, end: Option<Instant>) -> Option<std::process::ExitStatus> {
    loop {
        if let Ok(Some(status)) = child.try_wait() {
            return Some(status);
        }
        if end.is_some_and(|end| Instant::now() >= end) {
            return None;
        }
        std::thread::sleep(PAUSE);
    }
}
