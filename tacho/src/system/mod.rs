//! The interface that the `raft` and `hotstuff` commands use to start a cluster, inject faults,
//! show its state and stop it.
//!
//! [`run`](crate::run) and [`compare`](crate::compare) work with any [`System`].

use std::fmt;
use std::future::Future;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
pub use tacho_clusters::context::{RunContext, Tasks, Ticker};
use tachometer::Registry;
use tachometer::rules::RuleFile;

use crate::cli::RunArgs;
use crate::load::Target;
use crate::report::RowSpec;
use crate::summary::Setup;

mod hotstuff;
mod raft;

/// A consensus cluster that runs inside this process.
pub trait System: Target + Send + Sync + Sized + 'static {
    /// The flags of the system's command.
    type Args: Flags;

    /// The system's built-in rules, and the names and metrics that its output shows.
    const DESCRIPTOR: Descriptor;

    /// Starts the cluster, recording into `metrics` if given. For frequent kinds of operation, only
    /// one operation in every `sample_every` is timed.
    fn start(
        args: &Self::Args,
        metrics: Option<&Registry>,
        sample_every: NonZeroU32,
    ) -> impl Future<Output = anyhow::Result<Self>>;

    /// The latencies that are timed for only a sample of operations.
    fn sampled_latencies(sample_every: NonZeroU32) -> Vec<SampledLatency>;

    /// Starts the faults that the flags request.
    fn start_faults(self: &Arc<Self>, args: &Self::Args, context: &RunContext) -> Tasks;

    /// Pauses or resumes the recording of metrics.
    fn set_recording_paused(&self, is_paused: bool);

    /// Describes the cluster's state for the status line.
    fn cluster_state(&self) -> impl Future<Output = String>;

    /// Fails if a part of the cluster has stopped unexpectedly.
    fn check(&self) -> impl Future<Output = anyhow::Result<()>>;

    /// Stops the cluster and deletes its data.
    fn shutdown(self) -> impl Future<Output = anyhow::Result<()>>;
}

/// The flags of a command that runs a system.
pub trait Flags {
    /// Returns the flags that all systems share.
    fn run_args(&self) -> &RunArgs;

    /// Describes the run for the summary.
    fn setup(&self) -> Setup;

    /// Adjusts the result of [`System::sampled_latencies`] to these flags.
    fn sampled(&self, latencies: Vec<SampledLatency>) -> Vec<SampledLatency> {
        latencies
    }

    /// Returns for how long after the warm-up the cost of metrics still changes.
    fn settling_time(&self) -> Duration {
        Duration::ZERO
    }
}

/// A latency that is measured for only a sample of the operations.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct SampledLatency {
    /// The name of the latency, such as `log append`.
    pub latency: &'static str,
    /// One operation in this many is timed.
    pub one_in: NonZeroU32,
    /// The name of the latency's row in the summary, if it has a row.
    #[serde(skip)]
    pub row: Option<&'static str>,
}

impl fmt::Display for SampledLatency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} 1 in {}", self.latency, self.one_in)
    }
}

/// The names, metrics and rules that differ between systems.
#[derive(Clone, Copy, Debug)]
pub struct Descriptor {
    /// The plural name of a client operation, such as `writes`.
    pub operations: &'static str,
    /// The singular name, such as `write`.
    pub operation: &'static str,
    /// `--compare` reports the CPU cost of metrics for a load of this many operations per second.
    /// `None` if busy-polling threads make that figure meaningless.
    pub reference_rate: Option<f64>,
    /// The title of the latency in the status line.
    pub latency_title: &'static str,
    /// The name of the histogram that records that latency.
    pub latency_histogram: &'static str,
    /// The rows of the end-of-run summary, one per distribution.
    pub summary_rows: &'static [RowSpec],
    /// Returns the built-in rules.
    pub built_in_rules: fn() -> anyhow::Result<Vec<RuleFile>>,
}
