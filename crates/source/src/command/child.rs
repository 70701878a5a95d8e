//! Starts a child process with no blocked signals.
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

/// A running program, which leads its own process group.
pub(super) struct Child {
    pub(super) id: Pid,
    pub(super) stdout: Option<PipeReader>,
    pub(super) stderr: Option<PipeReader>,
}

impl Child {
    /// Starts the program at this absolute path, with an empty standard input.
    pub(super) fn spawn(program: &Path, arguments: &[OsString]) -> io::Result<Child> {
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
            // Group 0 makes the child the leader of a new process group.
            check(libc::posix_spawnattr_setpgroup(attributes, 0))?;
            let flags = libc::POSIX_SPAWN_SETSIGMASK
                | libc::POSIX_SPAWN_SETSIGDEF
                | libc::POSIX_SPAWN_SETPGROUP;
            check(libc::posix_spawnattr_setflags(attributes, flags as _))?;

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

    /// Returns `true` if the child has been reaped. If the application ignores `SIGCHLD`, the
    /// system reaps the child as soon as it exits.
    pub(super) fn is_reaped(&self) -> bool {
        self.peek().is_none()
    }

    /// Returns `true` if the child has exited, without reaping it.
    pub(super) fn has_exited(&self) -> bool {
        self.peek().is_none_or(|info| info.si_signo != 0)
    }

    /// Returns the child's state, which is all zeros while it runs, or `None` if it has been reaped.
    fn peek(&self) -> Option<libc::siginfo_t> {
        let id = self.id.as_raw_nonzero().get() as libc::id_t;
        let options = libc::WEXITED | libc::WNOHANG | libc::WNOWAIT;
        // `WNOWAIT` queries the child without reaping it. The call fails if the child is gone.
        // SAFETY: all zeros are a valid `siginfo_t`, and `info` is valid for writes.
        unsafe {
            let mut info: libc::siginfo_t = std::mem::zeroed();
            (libc::waitid(libc::P_PID, id, &mut info, options) == 0).then_some(info)
        }
    }

    /// Reaps the child if it has exited. Its ID must not be used after that.
    pub(super) fn try_wait(&mut self) -> io::Result<Option<ExitStatus>> {
        let exited = waitpid(Some(self.id), WaitOptions::NOHANG)?;
        Ok(exited.map(|(_, status)| ExitStatus::from_raw(status.as_raw())))
    }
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
