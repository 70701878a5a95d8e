//! The main loop of a soak test, shared by all workloads.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use tachometer::testing::ProcessMemory;
use tachometer::testing::artifact::{Artifact, ArtifactBuilder};
use tachometer::{Engine, Registry, Snapshot};
use tokio::time::MissedTickBehavior;

use super::args::{SoakArgs, WorkloadKind};
use super::cluster::ClusterWorkload;
use super::limits::{Limits, Results};
use super::operations::{LATENCY, Operations, results};
use super::progress::{self, Progress};
use super::record::RecordWorkload;
use super::report::{MemoryReading, Report, Verdict};
use super::workload::{Settings, Workload};
use crate::run::{StopReason, wait_for_stop};
use crate::status_line::StatusPrinter;
use crate::terminal;
use crate::text::rate;
use crate::timeline::Timeline;
use crate::{hotstuff, raft, report};

/// The interval between checks of the workload.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The interval between memory readings and limit checks.
const LIMIT_CHECK_INTERVAL: Duration = Duration::from_secs(60);

/// The maximum interval between progress lines when standard error is not a terminal.
const MAX_LINE_INTERVAL: Duration = Duration::from_secs(60);

/// The maximum time before the baseline for memory growth is read.
const MAX_WARM_UP: Duration = Duration::from_secs(60);

/// The maximum number of memory readings kept for the report.
const MAX_MEMORY_READINGS: usize = 2_000;

/// Runs a soak test. An exceeded limit appears in the report, not as an error.
pub async fn run(args: &SoakArgs) -> anyhow::Result<Report> {
    args.check()?;
    match args.workload {
        WorkloadKind::Raft => soak::<ClusterWorkload<raft::cluster::Cluster>>(args).await,
        WorkloadKind::HotStuff => soak::<ClusterWorkload<hotstuff::cluster::Cluster>>(args).await,
        WorkloadKind::Record => soak::<RecordWorkload>(args).await,
    }
}

/// The state of a soak test, apart from its workload.
struct Soak<'a> {
    args: &'a SoakArgs,
    seed: u64,
    engine: Arc<Engine>,
    timeline: Arc<Timeline>,
    /// The file to which the results are written during the run, if `--artifact` was given.
    artifact: Option<Artifact>,
    limits: Limits,
    memory: Vec<MemoryReading>,
    /// Resident memory after warm-up, in bytes.
    baseline_memory: Option<u64>,
    /// The number of timeline events already reported.
    reported_events: usize,
}

async fn soak<W: Workload>(args: &SoakArgs) -> anyhow::Result<Report> {
    let seed = args.seed.unwrap_or_else(random_seed);
    terminal::log_line(format_args!("soak of {}, seed {seed}", W::NAME));
    // Create the artifact first, so that an unwritable file is reported before anything starts.
    let artifact = match &args.artifact {
        Some(file) => Some(artifact_builder::<W>(args, seed).create(file)?),
        None => None,
    };
    let (settings, workload) = match start_workload::<W>(args, seed).await {
        Ok(started) => started,
        Err(error) => {
            if let Some(artifact) = artifact {
                artifact.fail(format!("{error:#}"))?;
            }
            return Err(error);
        }
    };
    let Settings { engine, timeline, .. } = settings;
    let soak = Soak {
        args,
        seed,
        engine,
        timeline,
        artifact,
        limits: args.limits(),
        memory: Vec::new(),
        baseline_memory: None,
        reported_events: 0,
    };
    soak.run_workload(workload).await
}

/// Picks a seed for a run without `--seed`.
fn random_seed() -> u64 {
    use std::hash::{BuildHasher as _, RandomState};
    // Keep it short enough to retype.
    RandomState::new().hash_one(std::process::id()) % 1_000_000_000
}

fn artifact_builder<W: Workload>(args: &SoakArgs, seed: u64) -> ArtifactBuilder {
    let mut builder = Artifact::builder(format!("soak {}", W::NAME)).seed(seed).watch_process();
    builder = builder.fact("for", humantime::format_duration(args.duration).to_string());
    builder = builder.fact("workers", u32::from(args.workers));
    for (name, fact) in W::facts(args) {
        builder = builder.fact(name, fact);
    }
    if let Some(rate) = args.rate {
        builder = builder.fact("rate", rate);
    }
    builder.fact("version", env!("CARGO_PKG_VERSION"))
}

async fn start_workload<W: Workload>(args: &SoakArgs, seed: u64) -> anyhow::Result<(Settings, W)> {
    let registry = Registry::new();
    let engine = Engine::builder().registry(&registry).label("workload", W::NAME);
    let engine = Arc::new(engine.start().context("cannot start the engine")?);
    let settings = Settings {
        seed,
        clients: args.clients,
        rate: args.rate,
        mean_fault_interval: args.faults.0,
        log: args.log,
        folder: args.folder.clone(),
        operations: Operations::register(&registry)?,
        engine,
        timeline: Arc::new(Timeline::begin()),
    };
    let workload = W::start(&settings).await?;
    Ok((settings, workload))
}

impl Soak<'_> {
    async fn run_workload<W: Workload>(mut self, mut workload: W) -> anyhow::Result<Report> {
        let watch_result = self.watch(&mut workload).await;
        let duration = self.timeline.elapsed();
        // Read the memory usage first, because stopping the workload frees some memory.
        self.read_memory();
        let stop_result = workload.stop().await;
        let last_snapshot = self.engine.stop();
        self.report_events();
        let results = self.results(&last_snapshot);

        let was_interrupted = matches!(watch_result, Ok(StopReason::Interrupted));
        let mut errors = watch_result.err().unwrap_or_default();
        if let Err(error) = stop_result {
            errors.push(format!("{error:#}"));
        }
        if errors.is_empty() {
            errors = self.limits.violations(&results);
        }
        if results.succeeded == 0 {
            errors.push(format!("no operation succeeded in {duration:.1?}"));
        }
        if let Some(panics @ 1..) = self.artifact.as_ref().map(Artifact::panics) {
            errors.push(format!("{panics} threads panicked; their messages are in the artifact"));
        }
        let status = if !errors.is_empty() {
            Verdict::Failed
        } else if was_interrupted {
            Verdict::Stopped
        } else {
            Verdict::Passed
        };

        let per_second = rate(results.succeeded, duration);
        let report = Report {
            workload: W::NAME,
            seed: self.seed,
            status,
            errors,
            duration,
            operations: results.succeeded + results.failed,
            succeeded: results.succeeded,
            failed: results.failed,
            per_second,
            latency: report::distribution(&last_snapshot, "latency", LATENCY, &[]),
            memory: self.memory,
            events: self.timeline.events_from(0),
            dropped_events: self.timeline.dropped(),
        };
        if let Some(artifact) = self.artifact {
            end_artifact(artifact, &report, &last_snapshot)?;
        }
        Ok(report)
    }

    /// Monitors the run until it ends. If the workload fails or exceeds a limit, returns one
    /// message for each problem.
    async fn watch<W: Workload>(&mut self, workload: &mut W) -> Result<StopReason, Vec<String>> {
        let total_duration = self.args.duration;
        let printer = StatusPrinter::stderr();
        let line_interval = (total_duration / 10).clamp(CHECK_INTERVAL, MAX_LINE_INTERVAL);
        let warm_up = MAX_WARM_UP.min(total_duration / 10);
        let end = wait_for_stop(Some(total_duration));
        tokio::pin!(end);
        let mut ticks = tokio::time::interval(CHECK_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        self.read_memory();
        let mut previous = self.engine.snapshot();
        let mut next_limit_check = LIMIT_CHECK_INTERVAL;
        let mut next_line = Duration::ZERO;

        let result = loop {
            tokio::select! {
                result = &mut end => break result.map_err(|error| vec![format!("{error:#}")]),
                _ = ticks.tick() => {}
            }
            if let Err(error) = workload.check().await {
                break Err(vec![format!("{error:#}")]);
            }

            let snapshot = self.engine.snapshot();
            let elapsed = self.timeline.elapsed();
            if self.baseline_memory.is_none() && elapsed >= warm_up {
                self.baseline_memory = self.read_memory();
            }
            if let Some(artifact) = &self.artifact {
                artifact.metrics(&snapshot);
            }
            let events = self.report_events();
            if printer.overwrites() || elapsed >= next_line || !events.is_empty() {
                let line = progress::line(&progress(&previous, &snapshot, elapsed, total_duration));
                printer.show(&events, &line);
                next_line = elapsed + line_interval;
                previous = snapshot.clone();
            }
            if elapsed >= next_limit_check {
                next_limit_check += LIMIT_CHECK_INTERVAL;
                self.read_memory();
                let violations = self.limits.violations(&self.results(&snapshot));
                if !violations.is_empty() {
                    break Err(violations);
                }
            }
        };
        printer.finish();
        result
    }

    /// Returns the results so far.
    fn results(&self, snapshot: &Snapshot) -> Results {
        let resident_bytes = self.memory.last().map(|reading| reading.resident_bytes);
        Results { memory: self.baseline_memory.zip(resident_bytes), ..results(snapshot) }
    }

    /// Records a memory reading and returns the resident bytes.
    fn read_memory(&mut self) -> Option<u64> {
        let memory = ProcessMemory::read()?;
        if self.memory.len() == MAX_MEMORY_READINGS {
            // Drop every second reading, which halves the resolution.
            self.memory = self.memory.iter().step_by(2).copied().collect();
        }
        self.memory.push(MemoryReading::new(self.timeline.elapsed(), memory));
        if let Some(artifact) = &self.artifact {
            artifact.memory(memory);
        }
        Some(memory.resident_bytes)
    }

    /// Returns the events since the last call, and adds them to the artifact.
    fn report_events(&mut self) -> Vec<crate::timeline::TimedEvent> {
        let events = self.timeline.events_from(self.reported_events);
        self.reported_events += events.len();
        if let Some(artifact) = &self.artifact {
            for entry in &events {
                artifact.event(entry.event.name(), entry.event.to_string());
            }
        }
        events
    }
}

/// Computes the values of a progress line. The rate and latency cover the time since `previous`.
fn progress(
    previous: &Snapshot,
    snapshot: &Snapshot,
    elapsed: Duration,
    total_duration: Duration,
) -> Progress {
    let delta = snapshot.since(previous);
    let latency = delta.histogram(LATENCY).ok();
    let succeeded_before = results(previous).succeeded;
    let totals = results(snapshot);
    Progress {
        elapsed,
        total_duration,
        per_second: rate(totals.succeeded.saturating_sub(succeeded_before), delta.span()),
        p99: latency.and_then(|latency| latency.quantile_duration(0.99)),
        failed: totals.failed,
        resident_bytes: ProcessMemory::read().map(|memory| memory.resident_bytes),
    }
}

/// Writes the last snapshot, the totals and the verdict to the artifact.
fn end_artifact(
    artifact: Artifact,
    report: &Report,
    last_snapshot: &Arc<Snapshot>,
) -> anyhow::Result<()> {
    artifact.metrics(last_snapshot);
    artifact.fact("operations", report.operations as f64);
    artifact.fact("succeeded", report.succeeded as f64);
    artifact.fact("failed", report.failed as f64);
    artifact.fact("succeeded_per_second", report.per_second);
    match &report.status {
        Verdict::Passed => artifact.pass()?,
        Verdict::Stopped => artifact.stop()?,
        Verdict::Failed => artifact.fail(report.error_message())?,
    }
    Ok(())
}
