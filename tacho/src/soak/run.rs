//! The main loop of a soak test, shared by all workloads.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use tachometer::testing::ProcessMemory;
use tachometer::testing::artifact::Artifact;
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
use crate::live::StatusPrinter;
use crate::run::{StopReason, wait_for_stop};
use crate::terminal;
use crate::text::rate;
use crate::timeline::Timeline;
use crate::{hotstuff, raft, report};

/// The interval between checks of the workload.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The interval between memory readings and limit checks, and the maximum interval between progress
/// lines when standard error is not a terminal.
const MINUTE: Duration = Duration::from_secs(60);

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
    terminal::note_line(format_args!("soak of {}, seed {seed}", W::NAME));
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

fn artifact_builder<W: Workload>(
    args: &SoakArgs,
    seed: u64,
) -> tachometer::testing::artifact::ArtifactBuilder {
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
        faults: args.faults.0,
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
        let last = self.engine.stop();
        self.report_events();
        let results = self.results(&last);
        let (end, mut errors) = match watch_result {
            Ok((end, violations)) => (Some(end), violations),
            Err(error) => (None, vec![format!("{error:#}")]),
        };
        errors.extend(stop_result.err().map(|error| format!("{error:#}")));
        if errors.is_empty() {
            errors.extend(self.limits.violations(&results));
        }
        if results.succeeded == 0 {
            errors.push(format!("no operation succeeded in {duration:.1?}"));
        }
        if let Some(panics @ 1..) = self.artifact.as_ref().map(Artifact::panics) {
            errors.push(format!("{panics} threads panicked; their messages are in the artifact"));
        }
        let status = match end {
            _ if !errors.is_empty() => Verdict::Failed(errors.clone()),
            Some(StopReason::Interrupted) => Verdict::Stopped,
            _ => Verdict::Passed,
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
            latency: report::distribution(&last, "latency", LATENCY, &[]),
            memory: self.memory,
            events: self.timeline.events_from(0),
            events_not_kept: self.timeline.dropped(),
        };
        if let Some(artifact) = self.artifact {
            end_artifact(artifact, &report, &last)?;
        }
        Ok(report)
    }

    /// Monitors the run until it ends. Returns how it ended and the exceeded limits, or an error if
    /// the workload failed.
    async fn watch<W: Workload>(
        &mut self,
        workload: &mut W,
    ) -> anyhow::Result<(StopReason, Vec<String>)> {
        let total_duration = self.args.duration;
        let printer = StatusPrinter::stderr();
        let line_interval = MINUTE.min(total_duration / 10).max(CHECK_INTERVAL);
        let warm_up = MINUTE.min(total_duration / 10);
        let end = wait_for_stop(Some(total_duration));
        tokio::pin!(end);
        let mut ticks = tokio::time::interval(CHECK_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        self.read_memory();
        let mut previous = self.engine.snapshot();
        let mut next_limit_check = MINUTE;
        let mut next_line = Duration::ZERO;
        let result = loop {
            tokio::select! {
                ended = &mut end => break ended.map(|end| (end, Vec::new())),
                _ = ticks.tick() => {}
            }
            if let Err(error) = workload.check().await {
                break Err(error);
            }
            let (now, elapsed) = (self.engine.snapshot(), self.timeline.elapsed());
            if self.baseline_memory.is_none() && elapsed >= warm_up {
                self.baseline_memory = self.read_memory();
            }
            if let Some(artifact) = &self.artifact {
                artifact.metrics(&now);
            }
            let events = self.report_events();
            if printer.overwrites() || elapsed >= next_line || !events.is_empty() {
                let line = progress::line(&progress(&previous, &now, elapsed, total_duration));
                printer.show_line(&events, &line);
                next_line = elapsed + line_interval;
                // The next line shows the changes since `now`. The engine has its own timer, so
                // there may be no newer snapshot by then.
                previous = now.clone();
            }
            if elapsed >= next_limit_check {
                next_limit_check += MINUTE;
                self.read_memory();
                let violations = self.limits.violations(&self.results(&now));
                if !violations.is_empty() {
                    // The stop reason does not matter here, because a violation fails the run.
                    break Ok((StopReason::Elapsed, violations));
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
            let mut number = 0;
            self.memory.retain(|_| {
                number += 1;
                number % 2 == 1
            });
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
    now: &Snapshot,
    elapsed: Duration,
    total_duration: Duration,
) -> Progress {
    let since = now.since(previous);
    let latency = since.histogram(LATENCY).ok();
    let (succeeded_before, totals) = (results(previous).succeeded, results(now));
    Progress {
        elapsed,
        total_duration,
        per_second: rate(totals.succeeded.saturating_sub(succeeded_before), since.span()),
        p99: latency.and_then(|latency| latency.quantile_duration(0.99)),
        failed: totals.failed,
        resident: ProcessMemory::read().map(|memory| memory.resident_bytes),
    }
}

/// Writes the last snapshot, the totals and the verdict to the artifact.
fn end_artifact(artifact: Artifact, report: &Report, last: &Arc<Snapshot>) -> anyhow::Result<()> {
    artifact.metrics(last);
    artifact.fact("operations", report.operations as f64);
    artifact.fact("succeeded", report.succeeded as f64);
    artifact.fact("failed", report.failed as f64);
    artifact.fact("succeeded_per_second", report.per_second);
    match &report.status {
        Verdict::Passed => artifact.pass()?,
        Verdict::Stopped => artifact.stop()?,
        Verdict::Failed(_) => artifact.fail(report.error().unwrap_or_default())?,
    }
    Ok(())
}
