//! Dispatches a subcommand and prints its result.

use std::fmt::Display;
use std::process::ExitCode;

use anyhow::{anyhow, bail};
use serde::Serialize;
use tachometer::config::{Config, EXAMPLE};

use crate::cli::{Command, ConfigCommand};
use crate::soak::report::Verdict;
use crate::soak::{self, SoakArgs};
use crate::system::{Flags as _, System};
use crate::{
    artifact, bench, compare, diagnose, diff, fleet, generate, hotstuff, open, overhead, query,
    raft, run, slowest, terminal, top,
};

/// Runs one subcommand, and returns the exit code of the process.
pub fn run(command: &Command) -> anyhow::Result<ExitCode> {
    let result = match command {
        Command::Raft(args) if args.groups > 1 => run_system::<raft::groups::Groups>(args),
        Command::Raft(args) => run_system::<raft::cluster::Cluster>(args),
        Command::HotStuff(args) => run_system::<hotstuff::cluster::Cluster>(args),
        Command::Bench(args) => print(&bench::run(args)?, args.json),
        Command::Query(args) => terminal::print(&query::run(args)?),
        Command::Diagnose(args) => return Ok(diagnose::run(args)),
        Command::Diff(args) => return Ok(diff::run(args)),
        Command::Slowest(args) => terminal::print(&slowest::run(args)?),
        Command::Generate(command) => terminal::print(&generate::run(command)?),
        Command::Fleet(args) => fleet::run(args),
        Command::Top(args) => top::run(args),
        Command::Open(args) => open::run(args),
        Command::Soak(args) => soak(args),
        Command::Artifact(command) => terminal::print(&artifact::run(command)?),
        Command::Config(ConfigCommand::Example) => terminal::print(EXAMPLE),
        Command::Config(ConfigCommand::Check { file }) => {
            let description = Config::check_file_and_programs(file)
                .map_err(|error| anyhow!("{}", query::annotate_file_errors(&error.to_string())))?;
            terminal::print(&format!("{} is valid\n{description}", file.display()))
        }
    };
    result.map(|()| ExitCode::SUCCESS)
}

/// Runs a soak test and prints its report. Returns an error if the test failed.
fn soak(args: &SoakArgs) -> anyhow::Result<()> {
    let report = soak::run(args)?;
    print(&report, args.json)?;
    match &report.status {
        Verdict::Failed => bail!("the soak failed: {}", report.error_message()),
        Verdict::Passed | Verdict::Stopped => Ok(()),
    }
}

/// Runs a [`System`] (a Raft or HotStuff cluster) under load, or measures the cost of its metrics.
fn run_system<S: System>(args: &S::Args) -> anyhow::Result<()> {
    let flags = args.run_args();
    let runtime = run::runtime(flags.workers)?;
    if flags.compare {
        print(&run::block_on(&runtime, compare::compare::<S>(args))?, flags.json)
    } else if flags.overhead {
        print(&run::block_on(&runtime, overhead::measure::<S>(args))?, flags.json)
    } else {
        print(&run::block_on(&runtime, run::run::<S>(args))?, flags.json)
    }
}

/// Prints `result` as JSON if `json` is set, and otherwise as text.
fn print(result: &(impl Display + Serialize), json: bool) -> anyhow::Result<()> {
    let text = if json { serde_json::to_string_pretty(result)? + "\n" } else { result.to_string() };
    terminal::print(&text)
}
