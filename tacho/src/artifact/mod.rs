//! `tacho artifact`: shows and compares the result files of runs, and archives history directories.

pub mod diff;
pub mod rows;
pub mod show;

use std::path::PathBuf;

use clap::Subcommand;
use tachometer::testing::artifact::Run;

use crate::open::archive::pack;

#[derive(Clone, Debug, Subcommand)]
pub enum ArtifactCommand {
    /// Show the results of a run.
    Show {
        /// The file that the run wrote with `--artifact`.
        file: PathBuf,
        /// List every window and series separately, including the engine's own metrics.
        #[arg(long)]
        all: bool,
    },
    /// Archive a history directory in one file for `tacho open`. The process can keep running.
    Pack {
        /// The history directory.
        directory: PathBuf,
        /// The archive to create.
        file: PathBuf,
    },
    /// Compare two runs: verdicts, settings, memory, rates and distributions.
    Diff {
        /// The artifact of the baseline run.
        before: PathBuf,
        /// The artifact of the run to compare with the baseline.
        after: PathBuf,
        /// List every series separately, including the engine's own metrics and unchanged values.
        #[arg(long)]
        all: bool,
    },
}

/// Runs a subcommand and returns its output.
pub fn run(command: &ArtifactCommand) -> anyhow::Result<String> {
    Ok(match command {
        ArtifactCommand::Pack { directory, file } => pack(directory, file)?,
        ArtifactCommand::Show { file, all } => {
            let (run, windows) = Run::read_with_windows(file)?;
            show::show(&run, &windows, *all)
        }
        ArtifactCommand::Diff { before, after, all } => {
            diff::diff(&Run::read(before)?, &Run::read(after)?, *all)
        }
    })
}
