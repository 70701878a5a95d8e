//! `tacho diff`: shows what replacing one exporter with another would change for queries.
//!
//! `input` reads a file or a URL, and `scrape` parses it, unless `size` or `ending` refuses it.
//! `inventory` reduces it to the series that Prometheus would store. `metrics` compares two scrapes,
//! with the help of `labels`, `parts`, `renames` and `unmatched`, and `report` holds the result. A
//! test needs only [`Scrape::parse`] and [`compare`].

mod ending;
mod input;
mod inventory;
mod labels;
mod metrics;
mod parts;
mod renames;
mod report;
mod scrape;
mod size;
mod unmatched;

pub use metrics::compare;
pub use report::Report;
pub use scrape::Scrape;

use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use clap::Args;

use crate::access::{self, Credentials};
use crate::terminal::{self, escape};
use input::Input;

#[derive(Clone, Debug, Args)]
pub struct DiffArgs {
    /// The scrape before the change: a file, a URL, or `-` for standard input.
    pub old: PathBuf,

    /// The scrape after the change.
    pub new: PathBuf,

    /// Request timeout.
    #[arg(long, value_name = "DURATION", value_parser = access::duration)]
    #[arg(default_value = "30s", allow_hyphen_values = true)]
    pub timeout: Duration,

    #[command(flatten)]
    pub credentials: Credentials,
}

/// Prints the differences. As with `diff`, the exit code of an error is 2.
pub fn run(args: &DiffArgs) -> ExitCode {
    match print_differences(args) {
        Ok(report) => ExitCode::from(u8::from(report.is_breaking())),
        Err(error) => {
            terminal::log(format_args!("tacho: {}", terminal::describe(&error)));
            ExitCode::from(2)
        }
    }
}

fn print_differences(args: &DiffArgs) -> anyhow::Result<Report> {
    let stdin = Path::new(input::STDIN);
    ensure!(args.old != stdin || args.new != stdin, "only one scrape can be standard input");
    let read = |argument: &Path| {
        let input = Input::new(argument);
        let bytes = input.read(args.timeout, &args.credentials);
        let scrape = bytes.and_then(|bytes| Scrape::parse(&bytes));
        scrape.with_context(|| format!("cannot read {}", escape(&input.to_string())))
    };
    let [old, new] = in_parallel([args.old.as_path(), args.new.as_path()], read);
    let scrapes = (old?, new?);
    let report = compare(&scrapes.0, &scrapes.1);
    // The process is about to end, and freeing each label would take about as long as comparing it.
    std::mem::forget(scrapes);
    terminal::print(&report.to_string())?;
    Ok(report)
}

/// Calls `work` for the old and the new input at the same time.
fn in_parallel<T: Send, R: Send>([old, new]: [T; 2], work: impl Fn(T) -> R + Sync) -> [R; 2] {
    thread::scope(|scope| {
        let new = scope.spawn(|| work(new));
        [work(old), new.join().unwrap_or_else(|panic| resume_unwind(panic))]
    })
}
