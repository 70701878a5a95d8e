//! Runs a demonstration in a new process of a test, because nothing makes `tacho` itself panic.

use std::path::{Path, PathBuf};
use std::process::Command;

use clap::Parser as _;
use tacho::cli::{self, Cli};
use tacho::system::System;
use tacho::{hotstuff, raft};
use tokio::signal::unix::{SignalKind, signal};

/// The signal that makes a thread panic, while the demonstration goes on.
pub const PANIC_IN_THREAD: libc::c_int = libc::SIGUSR1;
/// What the process prints once that thread has ended.
pub const THREAD_ENDED: &str = "the thread has ended";
/// The signal for a panic that unwinds the whole run.
pub const PANIC_IN_RUN: libc::c_int = libc::SIGUSR2;

const ARGUMENTS_VARIABLE: &str = "DEMONSTRATION_ARGUMENTS";
const SUMMARY_VARIABLE: &str = "DEMONSTRATION_SUMMARY";

/// Returns a command that does what `tacho ARGUMENTS --json > SUMMARY` does. `test` is the name of a
/// test that begins with [`become_demonstration_if_asked`].
pub fn command(test: &str, arguments: &str, summary: &Path) -> Command {
    let mut command = Command::new(std::env::current_exe().expect("a test has a path"));
    command.args([test, "--exact", "--include-ignored", "--nocapture"]);
    command.env(ARGUMENTS_VARIABLE, arguments).env(SUMMARY_VARIABLE, summary);
    // A backtrace takes seconds on a busy machine.
    command.env("RUST_BACKTRACE", "0");
    command
}

/// In a process from [`command`], runs the demonstration and does not return.
pub fn become_demonstration_if_asked() {
    let Ok(arguments) = std::env::var(ARGUMENTS_VARIABLE) else { return };
    match Cli::parse_from(format!("tacho {arguments}").split_whitespace()).command() {
        cli::Command::Raft(args) if args.groups > 1 => run::<raft::groups::Groups>(&args),
        cli::Command::Raft(args) => run::<raft::cluster::Cluster>(&args),
        cli::Command::HotStuff(args) => run::<hotstuff::cluster::Cluster>(&args),
        other => panic!("{other:?} is no demonstration"),
    }
    std::process::exit(0);
}

fn run<S: System>(args: &S::Args) {
    let summary = tacho::run::runtime(2).expect("a runtime").block_on(async {
        // `select!` drops the run before it enters a branch, so the panic is inside the future.
        tokio::select! {
            biased;
            () = panic_when_asked() => unreachable!("it ends with a panic"),
            result = tacho::run::run::<S>(args) => result.expect("the demonstration runs"),
        }
    });
    let path = PathBuf::from(std::env::var_os(SUMMARY_VARIABLE).expect("a path"));
    std::fs::write(path, serde_json::to_vec(&summary).expect("JSON")).expect("a file");
}

async fn panic_when_asked() {
    let listen = |number| signal(SignalKind::from_raw(number)).expect("a signal handler");
    let (mut in_thread, mut in_run) = (listen(PANIC_IN_THREAD), listen(PANIC_IN_RUN));
    loop {
        tokio::select! {
            _ = in_run.recv() => panic!("a bug"),
            _ = in_thread.recv() => {
                assert!(tokio::task::spawn_blocking(|| panic!("a bug")).await.is_err());
                eprintln!("{THREAD_ENDED}");
            }
        }
    }
}
