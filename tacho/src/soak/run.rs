//! Observes the workload of a soak test and reports on it. Every wait for the workload has a
//! timeout, so a run ends with a report even if the workload hangs.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow};
use tachometer::testing::artifact::{Artifact, ArtifactBuilder};
use tachometer::testing::{ProcessMemory, Soak};
use tachometer::{Engine, Registry, Snapshot};

use super::allocator;
use super::args::{SoakArgs, WorkloadKind};
use super::cluster::ClusterWorkload;
use super::operations::{LATENCY, Operations, totals};
use super::progress;
use super::record::RecordWorkload;
use super::report::{MemoryReading, Report, Verdict};
use super::runner::Runner;
use super::windows::Window;
use super::workload::{Settings, Workload};
use crate::run::{StopReason, StopSignals, block_on, sleep_excluding_pauses};
use crate::status_line::StatusPrinter;
use crate::terminal;
use crate::text::rate;
use crate::timeline::{TimedEvent, Timeline};
use crate::{hotstuff, raft, report};

/// The interval between observations of the run.
const OBSERVATION_INTERVAL: Duration = Duration::from_secs(1);

/// The interval between the memory readings that the report lists.
const MEMORY_INTERVAL: Duration = Duration::from_secs(60);

/// The maximum interval between progress lines when standard error is not a terminal.
const MAX_LINE_INTERVAL: Duration = Duration::from_secs(60);

/// The maximum number of memory readings kept for the report.
const MAX_MEMORY_READINGS: usize = 2_000;

/// The run fails if the last write of the artifact takes longer than this.
const ARTIFACT_TIMEOUT: Duration = Duration::from_secs(20);

/// Runs a soak test. A failure of the workload or an exceeded limit appears in the report, not as
/// an error.
pub fn run(args: &SoakArgs) -> anyhow::Result<Report> {
    args.check()?;
    if let Some(warning) = args.warning() {
        terminal::log_line(warning);
    }
    allocator::return_large_blocks();
    match args.workload {
        WorkloadKind::Raft => run_workload::<ClusterWorkload<raft::cluster::Cluster>>(args),
        WorkloadKind::HotStuff => run_workload::<ClusterWorkload<hotstuff::cluster::Cluster>>(args),
        WorkloadKind::Record => run_workload::<RecordWorkload>(args),
    }
}

fn run_workload<W: Workload>(args: &SoakArgs) -> anyhow::Result<Report> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.context("cannot start a runtime")?;
    let result = block_on(&runtime, soak::<W>(args));
    // Dropping the runtime would wait for a write of the artifact that hangs.
    runtime.shutdown_background();
    result
}

async fn soak<W: Workload>(args: &SoakArgs) -> anyhow::Result<Report> {
    let seed = args.seed.unwrap_or_else(random_seed);
    terminal::log_line(format_args!("soak of {}, seed {seed}", W::NAME));
    // Create the artifact first, so that an unwritable file is reported before anything starts.
    let artifact = match &args.artifact {
        Some(file) => Some(artifact_builder::<W>(args, seed).create(file)?),
        None => None,
    };
    let mut signals = StopSignals::listen()?;
    let settings = settings::<W>(args, seed)?;
    let (engine, timeline) = (settings.engine.clone(), settings.timeline.clone());
    let before_start = engine.refresh();
    let mut runner = Runner::spawn::<W>(settings, args.workers)?;
    let start = wait_for_start::<W>(&mut runner, &mut signals).await;
    // The time that a successful start takes must not count as a stall.
    let first_snapshot = if start.is_continue() { engine.refresh() } else { before_start };
    let soak = args.limits().start(&first_snapshot)?;
    let mut observer = Observer {
        args,
        seed,
        engine,
        timeline,
        artifact,
        soak,
        memory: Vec::new(),
        reported_events: 0,
    };
    let watch_result = match start {
        ControlFlow::Continue(()) => Ok(observer.watch(&runner, &mut signals).await),
        ControlFlow::Break(result) => result,
    };
    Ok(observer.finish::<W>(runner, watch_result).await)
}

/// Waits for the workload to start. If the run ends first, breaks with the reason, which is `None`
/// for a failure that the runner reports.
async fn wait_for_start<W: Workload>(
    runner: &mut Runner,
    signals: &mut StopSignals,
) -> ControlFlow<anyhow::Result<Option<StopReason>>> {
    tokio::select! {
        has_started = runner.wait_for_start() => {
            if has_started { ControlFlow::Continue(()) } else { ControlFlow::Break(Ok(None)) }
        }
        reason = signals.wait(Some(W::START_TIMEOUT)) => {
            if reason == StopReason::Elapsed {
                let error = anyhow!("the workload did not start within {:?}", W::START_TIMEOUT);
                return ControlFlow::Break(Err(error));
            }
            ControlFlow::Break(Ok(Some(reason)))
        }
    }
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
    builder = builder.fact("window", humantime::format_duration(args.window()).to_string());
    builder = builder.fact("workers", u32::from(args.workers));
    for (name, fact) in W::facts(args) {
        builder = builder.fact(name, fact);
    }
    if let Some(rate) = args.rate {
        builder = builder.fact("rate", rate);
    }
    builder.fact("version", env!("CARGO_PKG_VERSION"))
}

fn settings<W: Workload>(args: &SoakArgs, seed: u64) -> anyhow::Result<Settings> {
    let registry = Registry::new();
    let engine = Engine::builder().registry(&registry).label("workload", W::NAME);
    let engine = Arc::new(engine.start().context("cannot start the engine")?);
    Ok(Settings {
        seed,
        clients: args.clients,
        rate: args.rate,
        mean_fault_interval: args.faults.0,
        log: args.log,
        folder: args.folder.clone(),
        operations: Operations::register(&registry)?,
        engine,
        timeline: Arc::new(Timeline::begin()),
    })
}

/// The state of a soak test, apart from its workload.
struct Observer<'a> {
    args: &'a SoakArgs,
    seed: u64,
    engine: Arc<Engine>,
    timeline: Arc<Timeline>,
    /// The file to which the results are written during the run, if `--artifact` was given.
    artifact: Option<Artifact>,
    soak: Soak,
    memory: Vec<MemoryReading>,
    /// The number of timeline events already reported.
    reported_events: usize,
}

impl Observer<'_> {
    /// Observes the workload until the run ends. Returns `None` if a failure ends the run, which
    /// the runner or the soak test then reports.
    async fn watch(&mut self, runner: &Runner, signals: &mut StopSignals) -> Option<StopReason> {
        let total_duration = self.args.duration;
        let printer = StatusPrinter::stderr();
        let line_interval = (total_duration / 10).clamp(OBSERVATION_INTERVAL, MAX_LINE_INTERVAL);
        let end = signals.wait(Some(total_duration));
        tokio::pin!(end);
        self.read_memory();
        let mut previous = self.engine.snapshot();
        let mut next_reading = self.args.warm_up();
        let mut next_line = Duration::ZERO;

        let reason = loop {
            // The workload gets a full interval even if the process is paused, so that the pause
            // does not look like a stall.
            tokio::select! {
                biased;
                () = sleep_excluding_pauses(OBSERVATION_INTERVAL) => {}
                reason = &mut end => break Some(reason),
            }
            let snapshot = self.observe();
            let elapsed = self.timeline.elapsed();
            if elapsed >= next_reading {
                next_reading = elapsed + MEMORY_INTERVAL;
                self.read_memory();
            }
            let events = self.report_events();
            if printer.overwrites() || elapsed >= next_line || !events.is_empty() {
                let progress = progress::measure(&previous, &snapshot, elapsed, total_duration);
                printer.show(&events, &progress::line(&progress));
                next_line = elapsed + line_interval;
                previous = snapshot;
            }
            if self.soak.has_failed() || runner.has_failed() {
                break None;
            }
        };
        printer.finish();
        reason
    }

    /// Stops the workload, and completes the report and the artifact.
    async fn finish<W: Workload>(
        mut self,
        runner: Runner,
        watch_result: anyhow::Result<Option<StopReason>>,
    ) -> Report {
        // Judge the run first, because stopping the workload ends its progress and frees memory.
        let duration = self.timeline.elapsed();
        self.observe();
        self.read_memory();
        let judged = self.soak.report();

        let was_interrupted = matches!(watch_result, Ok(Some(StopReason::Interrupted)));
        let mut errors = Vec::new();
        if let Err(error) = watch_result {
            errors.push(format!("{error:#}"));
        }
        errors.extend(runner.stop(W::STOP_TIMEOUT).await);
        errors.extend_from_slice(judged.failures());
        if let Some(panics @ 1..) = self.artifact.as_ref().map(Artifact::panics) {
            errors.push(format!("{panics} threads panicked; their messages are in the artifact"));
        }
        let mut warnings = judged.unchecked().to_vec();
        if errors.is_empty() && !was_interrupted {
            // A limit that was not checked must not pass.
            errors.append(&mut warnings);
        }
        let status = if !errors.is_empty() {
            Verdict::Failed
        } else if was_interrupted {
            Verdict::Stopped
        } else {
            Verdict::Passed
        };

        let last_snapshot = self.engine.stop();
        self.report_events();
        let totals = totals(&last_snapshot);
        let mut report = Report {
            workload: W::NAME,
            seed: self.seed,
            status,
            errors,
            warnings,
            figures: judged.figures().to_vec(),
            memory_growth_bytes: judged.memory_growth_bytes(),
            duration,
            operations: totals.succeeded + totals.failed,
            succeeded: totals.succeeded,
            failed: totals.failed,
            per_second: rate(totals.succeeded, duration),
            latency: report::distribution(&last_snapshot, "latency", LATENCY, &[]),
            windows: judged.windows().iter().map(Window::new).collect(),
            memory: self.memory,
            events: self.timeline.events_from(0),
            dropped_events: self.timeline.dropped(),
        };
        if let Some(artifact) = self.artifact
            && let Err(error) = end_artifact_in_time(artifact, report.clone(), last_snapshot).await
        {
            report.status = Verdict::Failed;
            report.errors.push(format!("{error:#}"));
        }
        report
    }

    /// Takes a snapshot, and passes it to the soak test and the artifact.
    fn observe(&mut self) -> Arc<Snapshot> {
        let snapshot = self.engine.refresh();
        self.soak.observe(&snapshot, ProcessMemory::read().map(|memory| memory.resident_bytes));
        if let Some(artifact) = &self.artifact {
            artifact.metrics(&snapshot);
            artifact.windows(&self.soak.report());
        }
        snapshot
    }

    /// Adds a memory reading to the report and the artifact.
    fn read_memory(&mut self) {
        let Some(memory) = ProcessMemory::read() else { return };
        if self.memory.len() == MAX_MEMORY_READINGS {
            // Drop every second reading, which halves the resolution.
            self.memory = self.memory.iter().step_by(2).copied().collect();
        }
        self.memory.push(MemoryReading::new(self.timeline.elapsed(), memory));
        if let Some(artifact) = &self.artifact {
            artifact.memory(memory);
        }
    }

    /// Returns the events since the last call, and adds them to the artifact.
    fn report_events(&mut self) -> Vec<TimedEvent> {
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

/// Calls [`end_artifact`] on another thread, because the artifact may be on a disk that hangs.
async fn end_artifact_in_time(
    artifact: Artifact,
    report: Report,
    last_snapshot: Arc<Snapshot>,
) -> anyhow::Result<()> {
    let path = artifact.path().to_owned();
    let task = tokio::task::spawn_blocking(move || end_artifact(artifact, &report, &last_snapshot));
    tokio::select! {
        result = task => result.context("cannot write the artifact")?,
        () = sleep_excluding_pauses(ARTIFACT_TIMEOUT) => {
            Err(anyhow!("cannot write the artifact {} within {ARTIFACT_TIMEOUT:?}", path.display()))
        }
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

#[cfg(test)]
mod tests {
    use clap::Parser;
    use tachometer::testing::artifact::Fact;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        args: SoakArgs,
    }

    /// A workload that does nothing, and blocks its thread forever when it starts or stops.
    struct Hanging<const STARTS: bool>;

    fn hang() -> anyhow::Result<()> {
        loop {
            std::thread::park();
        }
    }

    impl<const STARTS: bool> Workload for Hanging<STARTS> {
        const NAME: &'static str = "hanging";
        const START_TIMEOUT: Duration = Duration::from_millis(if STARTS { 3_600_000 } else { 10 });
        const STOP_TIMEOUT: Duration = Duration::from_millis(10);

        fn facts(_: &SoakArgs) -> Vec<(&'static str, Fact)> {
            Vec::new()
        }

        async fn start(_: &Settings) -> anyhow::Result<Self> {
            if !STARTS {
                hang()?;
            }
            Ok(Self)
        }

        async fn check(&mut self) -> anyhow::Result<()> {
            Ok(())
        }

        async fn stop(self) -> anyhow::Result<()> {
            hang()
        }
    }

    #[test]
    fn a_workload_that_hangs_ends_with_a_failed_report() {
        let args = Line::parse_from(["soak", "--for", "1h", "--window", "1s"]).args;
        let report = run_workload::<Hanging<true>>(&args).unwrap();
        assert_eq!((&report.status, report.errors.len()), (&Verdict::Failed, 2), "{report}");
        assert!(report.errors[0].starts_with("the workload did not stop within 10ms"), "{report}");
        assert!(report.errors[1].starts_with("no operation succeeded from 0.0 s"), "{report}");

        let report = run_workload::<Hanging<false>>(&args).unwrap();
        assert_eq!(report.status, Verdict::Failed);
        assert_eq!(report.errors[0], "the workload did not start within 10ms");
    }

    #[test]
    fn the_window_is_long_enough_for_the_rate() {
        let args = |line: &str| Line::parse_from(line.split(' ')).args;
        assert_eq!(args("soak --rate 100").window(), Duration::from_secs(10));
        assert_eq!(args("soak --rate 0.5").window(), Duration::from_secs(40));
        let error = run(&args("soak --rate 0.5 --window 30s")).unwrap_err().to_string();
        assert!(error.starts_with("--window must be at least 40s"), "{error}");
    }
}
