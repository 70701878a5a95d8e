//! What the commands `raft` and `hotstuff` have in common: a cluster that is started, loaded, disturbed, shown, and stopped.
//!
//! [`run`](crate::run) and [`compare`](crate::compare) do that with any [`System`].

use std::fmt;
use std::future::Future;
use std::num::NonZeroU32;
use std::sync::Arc;

use serde::Serialize;
pub use tacho_clusters::course::{Beats, Course, Tasks};
use tachometer::Registry;
use tachometer::rules::RuleFile;

use crate::cli::RunArgs;
use crate::load::Target;
use crate::report::Row;
use crate::summary::Setup;

mod hotstuff;
mod raft;

/// A cluster in this process.
pub trait System: Target + Send + Sync + Sized + 'static {
    /// Its command's flags.
    type Args: Flags;

    /// How it is spoken of.
    const WORDS: Words;

    /// Starts it, measured into `metrics` if that is given. Of what is too much to time each, one in `sample_every` is.
    fn start(
        args: &Self::Args,
        metrics: Option<&Registry>,
        sample_every: NonZeroU32,
    ) -> impl Future<Output = anyhow::Result<Self>>;

    /// The latencies that are timed for only a sample of operations.
    fn sampled(sample_every: NonZeroU32) -> Vec<Sampled>;

    /// Starts what the flags ask to be done to it while it runs.
    fn disturb(self: &Arc<Self>, args: &Self::Args, course: &Course) -> Tasks;

    /// Has it record nothing from now on, or go on recording.
    fn pause(&self, is_paused: bool);

    /// How it stands, as the last part of a line.
    fn standing(&self) -> impl Future<Output = String>;

    /// An error if a part of it that should run has stopped by itself.
    fn check(&self) -> impl Future<Output = anyhow::Result<()>>;

    /// Stops it and removes what it stored.
    fn shutdown(self) -> impl Future<Output = anyhow::Result<()>>;
}

/// The flags of a command that runs a system.
pub trait Flags {
    fn run(&self) -> &RunArgs;

    /// What is run, as the summary tells it.
    fn setup(&self) -> Setup;
}

/// A latency that is timed for one operation in `one_in`.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Sampled {
    pub latency: &'static str,
    pub one_in: NonZeroU32,
}

impl fmt::Display for Sampled {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} 1 in {}", self.latency, self.one_in)
    }
}

/// How a system is spoken of.
#[derive(Clone, Copy, Debug)]
pub struct Words {
    /// What clients do: `writes`.
    pub operations: &'static str,
    /// One of them: `write`.
    pub operation: &'static str,
    /// Operations a second for which a comparison tells the processor time of metrics; `None` where processor time does not tell
    /// it, because threads never rest.
    pub stated_rate: Option<f64>,
    /// The latency that the line shows, and the histogram that has it.
    pub latency: (&'static str, &'static str),
    /// The distributions of the summary.
    pub rows: &'static [Row],
    /// The rules that come with tachometer.
    pub rules: fn() -> anyhow::Result<Vec<RuleFile>>,
}
