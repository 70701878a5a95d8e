//! The `tacho` command.

use std::process::ExitCode;

use clap::Parser;
use tacho::cli::Cli;
use tacho::{bench, command, terminal};

/// Counts allocations for `tacho bench`, at about a nanosecond each.
#[global_allocator]
static ALLOCATOR: bench::CountingAllocator = bench::CountingAllocator;

fn main() -> ExitCode {
    match command::run(&Cli::parse().command()) {
        Ok(code) => code,
        Err(error) => {
            terminal::log(format_args!("tacho: {}", terminal::describe(&error)));
            ExitCode::FAILURE
        }
    }
}
