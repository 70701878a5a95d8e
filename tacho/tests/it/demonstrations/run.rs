//! Runs a demonstration that keeps a history, and ends it by a clean stop, a kill or a panic.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde_json::Value;
use tempfile::TempDir;
use test_support::loopback::wait_for;

use super::child::{self, PANIC_IN_RUN, PANIC_IN_THREAD, THREAD_ENDED};
use crate::common::command::tacho;
use crate::common::process::Process;
use crate::common::scrape::get_json;
use crate::diagnose::diagnose;

/// Each status line has this text, and one appears every second.
pub const STATUS_LINE: &str = "/s  ";
/// A panic did not end a process that has run for this long since.
const SECONDS_TO_OUTLIVE_PANIC: usize = 7;
/// The timeout for a fault to begin and be diagnosed, which takes over a minute for some.
const TIMEOUT: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// A running demonstration.
pub struct Run {
    process: Process,
    address: SocketAddr,
    folder: TempDir,
}

/// What a demonstration leaves behind.
pub struct Remains {
    folder: TempDir,
}

impl Run {
    /// Starts a demonstration. See [`child::command`].
    pub fn start(test: &str, arguments: &str) -> Run {
        let folder = tempfile::tempdir().expect("a folder");
        let arguments = format!("{arguments} --listen 127.0.0.1:0");
        let mut command = child::command(test, &arguments, &folder.path().join("summary.json"));
        command.env("TACHOMETER_HISTORY_DIRECTORY", folder.path().join("history"));
        let mut process = Process::spawn(&mut command);
        let address = process.wait_for_address();
        // The first status line follows the installation of the signal handlers.
        process.wait_for_line(STATUS_LINE);
        Run { process, address, folder }
    }

    fn count_lines(&self, text: &str) -> usize {
        self.process.log().iter().filter(|line| line.contains(text)).count()
    }

    /// Waits until the demonstration has printed `count` lines that contain `text`.
    pub fn wait_for_lines(&self, count: usize, text: &str) {
        self.wait_until(text, || self.count_lines(text) >= count);
    }

    /// Waits for `count` more status lines.
    fn wait_for_seconds(&self, count: usize) {
        self.wait_for_lines(self.count_lines(STATUS_LINE) + count, STATUS_LINE);
    }

    /// Returns whether the health report and `tacho diagnose` show `cause`, if there is one.
    fn shows(&self, cause: Option<&str>) -> bool {
        cause.is_none_or(|cause| {
            has_cause(&get_json(self.address, "/health")["diagnoses"], cause)
                && has_cause(&diagnose(&self.address.to_string()).1["faults"], cause)
        })
    }

    /// Waits until `cause` has been shown for so long that the history has it on disk.
    pub fn wait_for_diagnosis(&self, cause: Option<&str>) {
        self.wait_until(cause.unwrap_or_default(), || {
            if !self.shows(cause) {
                return false;
            }
            self.wait_for_seconds(2);
            self.shows(cause)
        });
    }

    fn wait_until(&self, what: &str, mut condition: impl FnMut() -> bool) {
        let deadline = Instant::now() + TIMEOUT;
        while !condition() {
            assert!(Instant::now() < deadline, "no {what:?} in {:#?}", self.process.log());
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Returns what a kill would leave now, and lets the process go on. A process that is frozen
    /// writes no more than one that is dead.
    pub fn remains_of_a_kill(&self) -> Remains {
        let remains = Remains { folder: tempfile::tempdir().expect("a folder") };
        self.process.freeze();
        copy_directory(&self.folder.path().join("history"), &remains.history());
        self.process.signal(libc::SIGCONT);
        remains
    }

    /// Returns what a panic would leave now with `panic = "abort"`, and lets the process go on.
    fn remains_of_a_panic(&self) -> Remains {
        // The panic hook waits only briefly for the disk, and a busy machine may need longer. Each
        // attempt has its own panic, because the process has outlived the previous one.
        wait_for("the panic in the history", || {
            let earlier = self.count_lines(THREAD_ENDED);
            self.process.signal(PANIC_IN_THREAD);
            self.wait_for_lines(earlier + 1, THREAD_ENDED);
            self.wait_for_seconds(1);
            let remains = self.remains_of_a_kill();
            (remains.diagnose()["endings"][0]["how"] == "panicked").then_some(remains)
        })
    }

    /// Returns the remains of a kill and of a panic, from a time at which the process shows `cause`.
    pub fn remains_during(&self, cause: Option<&str>) -> [Remains; 2] {
        let mut remains = None;
        // Most faults come and go, so one may end in between.
        self.wait_until("a lasting diagnosis", || {
            self.wait_for_diagnosis(cause);
            remains = Some([self.remains_of_a_kill(), self.remains_of_a_panic()]);
            let has_lasted = self.shows(cause);
            self.wait_for_seconds(SECONDS_TO_OUTLIVE_PANIC);
            has_lasted
        });
        remains.expect("the wait has ended")
    }

    /// Ends the process as Ctrl-C does.
    pub fn stop(mut self) -> Remains {
        assert!(self.process.stop_with(libc::SIGINT).success(), "{:#?}", self.process.log());
        Remains { folder: self.folder }
    }

    /// Ends the process with a panic that unwinds the whole run.
    pub fn panic(mut self) -> Remains {
        assert_eq!(self.process.stop_with(PANIC_IN_RUN).code(), Some(101));
        Remains { folder: self.folder }
    }
}

impl Remains {
    fn history(&self) -> PathBuf {
        self.folder.path().join("history")
    }

    /// Returns the summary that a clean stop prints.
    pub fn summary(&self) -> Value {
        let text = fs::read(self.folder.path().join("summary.json")).expect("a summary");
        serde_json::from_slice(&text).expect("JSON")
    }

    /// Returns the result of `tacho diagnose` for the history.
    pub fn diagnose(&self) -> Value {
        diagnose(&self.history().display().to_string()).1
    }

    /// Runs `tacho open` on the history.
    pub fn open(&self) -> (Process, SocketAddr) {
        let mut process = Process::spawn(tacho("open --listen 127.0.0.1:0").arg(self.history()));
        let address = process.wait_for_address();
        (process, address)
    }
}

/// Returns whether a list of diagnoses or faults has one with `cause`.
pub fn has_cause(diagnoses: &Value, cause: &str) -> bool {
    diagnoses.as_array().is_some_and(|all| all.iter().any(|one| one["cause"] == cause))
}

fn copy_directory(from: &Path, to: &Path) {
    fs::create_dir(to).expect("a folder");
    for entry in fs::read_dir(from).expect("a history") {
        let entry = entry.expect("an entry");
        if entry.path().is_dir() {
            copy_directory(&entry.path(), &to.join(entry.file_name()));
        } else {
            fs::copy(entry.path(), to.join(entry.file_name())).expect("a copy");
        }
    }
}
