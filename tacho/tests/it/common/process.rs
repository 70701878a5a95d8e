//! Runs a command in the background, and collects the lines of its standard error.

use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex};

use rustix::process::{Pid, WaitOptions, waitpid};
use test_support::loopback::{wait, wait_for};

/// A child process, which receives SIGKILL on drop.
pub struct Process {
    child: Child,
    log: Arc<Mutex<Vec<String>>>,
    /// The number of lines that `find_line` has consumed.
    lines_read: usize,
}

impl Process {
    pub fn spawn(command: &mut Command) -> Self {
        let spawned = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn();
        let mut child = spawned.expect("the command runs");
        let errors = BufReader::new(child.stderr.take().expect("a pipe"));
        let log = Arc::new(Mutex::new(Vec::new()));
        let shared_log = Arc::clone(&log);
        std::thread::spawn(move || {
            for line in errors.lines().map_while(Result::ok) {
                shared_log.lock().expect("no panic").push(line);
            }
        });
        Self { child, log, lines_read: 0 }
    }

    /// Returns the lines that the process has written to standard error so far.
    pub fn log(&self) -> Vec<String> {
        self.log.lock().expect("no panic").clone()
    }

    /// Consumes lines until `parse` returns `Some`, and returns that value. `what` describes the
    /// line in the message of a timeout.
    pub fn find_line<T>(&mut self, what: &str, parse: impl Fn(&str) -> Option<T>) -> T {
        wait(|| {
            let log = self.log.lock().expect("no panic");
            for line in &log[self.lines_read..] {
                self.lines_read += 1;
                if let Some(found) = parse(line) {
                    return Ok(found);
                }
            }
            Err(format!("{what:?} is not in {log:#?}"))
        })
    }

    /// Consumes lines until one contains `text`, and returns that line.
    pub fn wait_for_line(&mut self, text: &str) -> String {
        self.find_line(text, |line| line.contains(text).then(|| line.to_owned()))
    }

    /// Consumes lines until one has a URL, and returns the address in it.
    pub fn wait_for_address(&mut self) -> SocketAddr {
        self.find_line("an address", |line| {
            let (_, url) = line.split_once("http://")?;
            let (authority, _) = url.split_once('/')?;
            authority.parse().ok()
        })
    }

    /// Sends a signal, such as `libc::SIGSTOP`.
    pub fn signal(&self, signal: libc::c_int) {
        test_support::process::signal(&self.child, signal);
    }

    /// Sends `libc::SIGSTOP`, and waits until all threads of the process have stopped.
    pub fn freeze(&self) {
        self.signal(libc::SIGSTOP);
        let child = Some(Pid::from_child(&self.child));
        let status = waitpid(child, WaitOptions::UNTRACED).expect("the child can be awaited");
        assert!(status.is_some_and(|(_, status)| status.stopped()), "{:#?}", self.log());
    }

    /// Sends a signal, and waits until the process has exited.
    pub fn stop_with(&mut self, signal: libc::c_int) -> ExitStatus {
        self.signal(signal);
        wait_for("the process to exit", || self.child.try_wait().expect("the child can be polled"))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
