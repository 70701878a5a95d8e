//! Runs a cluster as the workload of a soak test. The clients' operations and the injected faults
//! are derived from a random seed.
//!
//! The `raft` and `hotstuff` modules implement [`SoakCluster`] for their clusters.

use std::future::Future;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context;
use tachometer::testing::Values;
use tachometer::testing::artifact::Fact;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::args::SoakArgs;
use super::operations::Operations;
use super::schedule::Schedule;
use super::workload::{Settings, Workload};
use crate::load;
use crate::run::{self, task_result};
use crate::system::{RunContext, System, Tasks};

const DEFAULT_CLIENTS: u32 = 64;

/// The parts of a soak test that depend on the cluster.
pub trait SoakCluster: System {
    /// The name used by `--workload` and in the artifact (the file of the run's results).
    const NAME: &'static str;

    /// Returns the largest payload of an operation. A payload is a random number from 0 to this
    /// one, which the [`Writer`] uses as a key or a value.
    fn max_payload(settings: &Settings) -> u64;

    /// Settings to record in the artifact, in addition to clients and faults.
    fn facts(_: &SoakArgs) -> Vec<(&'static str, Fact)> {
        Vec::new()
    }

    /// Starts the cluster, recording into the registry of `settings`.
    fn start_for_soak(settings: &Settings) -> impl Future<Output = anyhow::Result<Self>>;

    /// Creates a client. Each client has a unique `number`.
    fn writer(&self, number: u32) -> impl Writer;

    /// Injects faults until the run ends. `seed` determines any random choices.
    fn inject_faults(
        self: Arc<Self>,
        seed: u64,
        mean_interval: Duration,
        context: RunContext,
    ) -> impl Future<Output = anyhow::Result<()>> + Send + 'static;
}

/// A client with one operation in flight at a time.
pub trait Writer: Send + 'static {
    /// Performs one operation and returns whether it succeeded.
    fn write(&mut self, payload: u64) -> impl Future<Output = bool> + Send;
}

/// A running cluster with its clients and fault injector.
#[derive(Debug)]
pub struct ClusterWorkload<S> {
    system: Arc<S>,
    stop: watch::Sender<bool>,
    clients: JoinSet<()>,
    faults: Tasks,
}

impl<S: SoakCluster> Workload for ClusterWorkload<S> {
    const NAME: &'static str = S::NAME;

    fn facts(args: &SoakArgs) -> Vec<(&'static str, Fact)> {
        let format_mean = |mean_interval| humantime::format_duration(mean_interval).to_string();
        let faults = args.faults.0.map_or("off".to_owned(), format_mean);
        let clients = args.clients.unwrap_or(DEFAULT_CLIENTS);
        let mut facts = vec![("clients", clients.into()), ("faults", faults.into())];
        facts.extend(S::facts(args));
        facts
    }

    async fn start(settings: &Settings) -> anyhow::Result<Self> {
        let system = Arc::new(S::start_for_soak(settings).await?);
        let (stop, stopped) = watch::channel(false);
        let mut clients = JoinSet::new();
        let count = settings.clients.unwrap_or(DEFAULT_CLIENTS);
        for number in 0..count {
            let payloads = Values::uniform(0, S::max_payload(settings))?;
            let schedule =
                Schedule::new(settings.seed, number.into(), count, settings.rate, payloads)?;
            let writer = system.writer(number);
            let operations = settings.operations.clone();
            clients.spawn(write_until(stopped.clone(), writer, schedule, operations));
        }
        let mut faults = Tasks::new();
        if let Some(mean_interval) = settings.mean_fault_interval {
            let context = RunContext { timeline: settings.timeline.clone(), stopped };
            faults.spawn(system.clone().inject_faults(settings.seed, mean_interval, context));
        }
        Ok(Self { system, stop, clients, faults })
    }

    async fn check(&mut self) -> anyhow::Result<()> {
        if let Some(result) = self.faults.try_join_next() {
            task_result(result)?;
        }
        if let Some(result) = self.clients.try_join_next() {
            result.context("a client panicked")?;
        }
        self.system.check().await
    }

    async fn stop(self) -> anyhow::Result<()> {
        // Sending only fails if all tasks have already exited.
        let _ = self.stop.send(true);
        load::join_or_abort(self.clients).await;
        run::shut_down(self.system, self.faults).await
    }
}

/// Performs the operations of `schedule` one at a time, until `stop` is set.
async fn write_until(
    mut stop: watch::Receiver<bool>,
    mut writer: impl Writer,
    mut schedule: Schedule,
    operations: Operations,
) {
    while !*stop.borrow_and_update() {
        let operation = schedule.next_operation();
        if let Some(due) = operation.due {
            tokio::select! {
                // A closed channel also means that the run has ended.
                _ = stop.changed() => return,
                () = tokio::time::sleep_until(due.into()) => {}
            }
        }
        // Measure from the scheduled start, if there is one, so that the latency includes the time
        // by which the operation started late.
        let started_at = operation.due.unwrap_or_else(Instant::now);
        if writer.write(operation.payload).await {
            operations.record_success(started_at.elapsed());
        } else {
            operations.record_failure();
        }
    }
}
