//! The interface between a soak test and its workload.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tachometer::testing::artifact::Fact;
use tachometer::{Engine, Registry};

use super::args::SoakArgs;
use super::operations::Operations;
use crate::raft::config::LogKind;
use crate::timeline::Timeline;

/// The settings that a workload starts with.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The seed for the load and the faults, which each use a separate
    /// [`Random::stream`](tachometer::testing::Random::stream).
    pub seed: u64,
    /// The number of concurrent clients, or `None` for the workload's default.
    pub clients: Option<u32>,
    /// Total operations per second, or `None` to send each one as soon as the last completes.
    pub rate: Option<f64>,
    /// The mean time between faults, or `None` for no faults.
    pub mean_fault_interval: Option<Duration>,
    /// Where the nodes of the Raft workload store their log.
    pub log: LogKind,
    /// The parent of temporary directories, or `None` for the system's default.
    pub folder: Option<PathBuf>,
    /// The engine that measures the run, with a private registry.
    pub engine: Arc<Engine>,
    /// The metrics in which the workload records every operation.
    pub operations: Operations,
    /// The log of events, such as faults and elections.
    pub timeline: Arc<Timeline>,
}

impl Settings {
    /// Returns the registry for the workload's additional metrics.
    pub fn registry(&self) -> &Registry {
        self.engine.registry()
    }
}

/// A load that runs until it is stopped, and records each operation in [`Settings::operations`].
#[allow(async_fn_in_trait, reason = "used in this package alone, on one task")]
pub trait Workload: Sized + 'static {
    /// The name used by `--workload` and in the artifact (the file of the run's results).
    const NAME: &'static str;

    /// The run fails if [`Workload::start`] takes longer than this.
    const START_TIMEOUT: Duration = Duration::from_secs(30);

    /// The run fails if [`Workload::stop`] takes longer than this.
    const STOP_TIMEOUT: Duration = Duration::from_secs(20);

    /// Settings to record in the artifact.
    fn facts(args: &SoakArgs) -> Vec<(&'static str, Fact)>;

    /// Starts the load.
    async fn start(settings: &Settings) -> anyhow::Result<Self>;

    /// Checks that the workload is still working. This is called every second. An error fails the
    /// whole run, so individual failed operations must not be reported here.
    async fn check(&mut self) -> anyhow::Result<()>;

    /// Stops within a few seconds, after which nothing is recorded. Returns an error if a final
    /// check fails.
    async fn stop(self) -> anyhow::Result<()>;
}
