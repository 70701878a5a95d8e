//! Starts a child process with no blocked signals, and queries processes.
//!
//! Sources run on threads that block asynchronous signals, and `std::process::Command` passes the
//! thread's signal mask on to the child. Resetting the mask in `pre_exec` would make `Command` use
//! `fork`, which copies the page tables of the whole application for each poll. This module
//! therefore calls `posix_spawn` directly.

use rustix::process::{Pid, WaitOptions, waitpid};
use std::ffi::{CString, OsStr, OsString};
use std::io::{self, PipeReader};
use std::mem::MaybeUninit;
use std::os::fd::AsRawFd as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::ExitStatus;

/// The flag's value on Linux. Older versions of the `libc` crate lack it.
const POSIX_SPAWN_SETSID: libc::c_short = 0x80;

/// A running program, which leads its own process group.
pub(super) struct Child {
    pub(super) id: Pid,
    pub(super) stdout: Option<PipeReader>,
    pub(super) stderr: Option<PipeReader>,
}

impl Child {
    /// Starts the program at this absolute path, with an empty standard input. With
    /// `leads_session`, which is only for Linux, it also gets its own session.
    pub(super) fn spawn(
        program: &Path,
        arguments: &[OsString],
        leads_session: bool,
    ) -> io::Result<Child> {
        let arguments = [program.as_os_str()].into_iter().chain(arguments.iter().map(|arg| &**arg));
        let arguments = c_strings(arguments)?;
        let variables = c_strings(std::env::vars_os().map(|(mut name, value)| {
            name.extend([OsStr::new("="), &value]);
            name
        }))?;

        let (stdout, stdout_writer) = io::pipe()?;
        let (stderr, stderr_writer) = io::pipe()?;
        // If this process has closed a standard stream, a pipe can get descriptor 0, 1 or 2, and
        // redirecting that stream in the child would close the pipe. Replace the writers by clones,
        // because `try_clone` returns descriptors above 2.
        let stdout_writer = stdout_writer.try_clone()?;
        let stderr_writer = stderr_writer.try_clone()?;

        let (mut actions, mut attributes) = (MaybeUninit::uninit(), MaybeUninit::uninit());
        let (actions, attributes) = (actions.as_mut_ptr(), attributes.as_mut_ptr());
        let mut id = 0;
        // SAFETY: each structure is initialized before it is used, and is not moved. The strings
        // and both arrays are null-terminated, and outlive the call that reads them.
        unsafe {
            check(libc::posix_spawn_file_actions_init(actions))?;
            let _actions = DestroyGuard(actions, libc::posix_spawn_file_actions_destroy);
            let null = c"/dev/null".as_ptr();
            check(libc::posix_spawn_file_actions_addopen(actions, 0, null, libc::O_RDONLY, 0))?;
            check(libc::posix_spawn_file_actions_adddup2(actions, stdout_writer.as_raw_fd(), 1))?;
            check(libc::posix_spawn_file_actions_adddup2(actions, stderr_writer.as_raw_fd(), 2))?;

            check(libc::posix_spawnattr_init(attributes))?;
            let _attributes = DestroyGuard(attributes, libc::posix_spawnattr_destroy);
            let mut signals = std::mem::zeroed();
            libc::sigemptyset(&mut signals);
            check(libc::posix_spawnattr_setsigmask(attributes, &signals))?;
            // Rust programs ignore `SIGPIPE`, and a child would inherit that setting. Restore the
            // default action, which other programs expect.
            libc::sigaddset(&mut signals, libc::SIGPIPE);
            check(libc::posix_spawnattr_setsigdefault(attributes, &signals))?;
            let flags =
                (libc::POSIX_SPAWN_SETSIGMASK | libc::POSIX_SPAWN_SETSIGDEF) as libc::c_short;
            // A new session includes a new group. Before version 2.26, glibc refuses the flag.
            let has_session = leads_session
                && libc::posix_spawnattr_setflags(attributes, flags | POSIX_SPAWN_SETSID) == 0;
            if !has_session {
                // Group 0 makes the child the leader of a new process group.
                check(libc::posix_spawnattr_setpgroup(attributes, 0))?;
                let flags = flags | libc::POSIX_SPAWN_SETPGROUP as libc::c_short;
                check(libc::posix_spawnattr_setflags(attributes, flags))?;
            }

            let (argv, envp) = (pointers(&arguments), pointers(&variables));
            let file = arguments[0].as_ptr();
            check(libc::posix_spawn(
                &mut id,
                file,
                actions,
                attributes,
                argv.as_ptr(),
                envp.as_ptr(),
            ))?;
        }
        let id = Pid::from_raw(id).ok_or_else(|| io::Error::other("the process has no ID"))?;
        Ok(Child { id, stdout: Some(stdout), stderr: Some(stderr) })
    }

    /// Returns `true` until the child has exited. This does not reap it.
    pub(super) fn is_running(&self) -> bool {
        state_of(self.id) == State::Running
    }

    /// Reaps the child if it has exited. Its ID must not be used after that.
    pub(super) fn try_wait(&mut self) -> io::Result<Option<ExitStatus>> {
        let exited = waitpid(Some(self.id), WaitOptions::NOHANG)?;
        Ok(exited.map(|(_, status)| ExitStatus::from_raw(status.as_raw())))
    }
}

/// What a process ID refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    Running,
    /// A child that has exited, and keeps its ID until it is reaped.
    Exited,
    /// This includes a child that has been reaped. If the application ignores `SIGCHLD`, the system
    /// reaps a child as soon as it exits.
    NotOurChild,
}

/// Returns the state of a process, without reaping it.
pub(super) fn state_of(id: Pid) -> State {
    let id = id.as_raw_nonzero().get() as libc::id_t;
    let options = libc::WEXITED | libc::WNOHANG | libc::WNOWAIT;
    // SAFETY: all zeros are a valid `siginfo_t`, and `info` is valid for writes.
    unsafe {
        let mut info: libc::siginfo_t = std::mem::zeroed();
        match libc::waitid(libc::P_PID, id, &mut info, options) {
            0 if info.si_signo == 0 => State::Running,
            0 => State::Exited,
            _ => State::NotOurChild,
        }
    }
}

/// Returns the session of a process. Unlike `rustix`, this allows for the ID 0, which stands for a
/// session that began outside the container.
pub(super) fn session_of(id: Pid) -> Option<Pid> {
    // SAFETY: `getsid` takes no pointers.
    Pid::from_raw(unsafe { libc::getsid(id.as_raw_nonzero().get()) }.max(0))
}

/// Like [`session_of`], for the process group.
pub(super) fn group_of(id: Pid) -> Option<Pid> {
    // SAFETY: `getpgid` takes no pointers.
    Pid::from_raw(unsafe { libc::getpgid(id.as_raw_nonzero().get()) }.max(0))
}

/// When dropped, calls the destructor (the second field) of an initialized C structure (the first
/// field).
struct DestroyGuard<T>(*mut T, unsafe extern "C" fn(*mut T) -> libc::c_int);

impl<T> Drop for DestroyGuard<T> {
    fn drop(&mut self) {
        // SAFETY: `Child::spawn` creates one guard for each structure that it has initialized.
        unsafe { self.1(self.0) };
    }
}

/// Converts the return value of a `posix_spawn` function, which is 0 or an error number.
fn check(code: libc::c_int) -> io::Result<()> {
    if code == 0 { Ok(()) } else { Err(io::Error::from_raw_os_error(code)) }
}

fn c_strings(texts: impl Iterator<Item = impl AsRef<OsStr>>) -> io::Result<Vec<CString>> {
    texts.map(|text| Ok(CString::new(text.as_ref().as_bytes())?)).collect()
}

/// Returns a null-terminated array of pointers to `strings`.
fn pointers(strings: &[CString]) -> Vec<*mut libc::c_char> {
    strings.iter().map(|text| text.as_ptr().cast_mut()).chain([std::ptr::null_mut()]).collect()
}
