//! `--overhead`: measures the CPU time that metrics add to each operation.
//!
//! The throughput of two clusters can differ by far more than the cost of metrics, which limits the
//! precision of `--compare`. `--overhead` breaks down the CPU time of a single run instead. The
//! [profiler](crate::profiler) samples the time in hooks (the code that records metrics), and the
//! operating system reports the time of the engine's threads. A control run without metrics
//! calibrates the profiler.
//!
//! - The *calibration* is the cost of marking the hooks, of the checks in a disabled probe, and of
//!   two openraft calls that run inside hooks.
//! - The *floor* is the number of clock reads in the cluster's hooks, multiplied by the cost of a
//!   read in a tight loop. It excludes the reads that the openraft adapter makes per log entry.
//! - In the *demo's own timing*, the clients read the clock twice for each write, and record its
//!   latency. While the leader samples, they read it for only one command in 32, which stands for
//!   the others in its batch. More than 64 clients without a `--rate` read it about once per batch.
//!   With `--sampled-timing`, the run first waits two more seconds, until sampling has begun.

mod estimate;

use std::fmt;
use std::hint::black_box;
use std::num::NonZeroU32;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use serde::Serialize;
use tachometer::{Registry, Stamp};

pub use self::estimate::Cost;
use self::estimate::{BATCHES, Batch, Run};
use crate::compare::{Build, start_and_warm_up};
use crate::cpu_time::thread_time;
use crate::listen::Listen;
use crate::load::Load;
use crate::monitor::Monitor;
use crate::profiler::Profiler;
use crate::run::{StopReason, StopSignals};
use crate::summary::Setup;
use crate::system::{Descriptor, Flags, SampledLatency, System};
use crate::text::format_integer;
use crate::usage::CpuTime;
use crate::{alerts, settings};

/// The default duration of the instrumented run. The control run takes half as long.
const DEFAULT_DURATION: Duration = Duration::from_secs(30);

/// The time between starting the profiler and reading it. A thread reports its clock reads at its
/// next sample, so the reads that the measurement gains at its start make up for those that it
/// loses at its end.
const PROFILER_WARM_UP: Duration = Duration::from_millis(300);

/// The result of `--overhead`.
#[derive(Clone, Debug, Serialize)]
pub struct Overhead {
    #[serde(flatten)]
    pub setup: Setup,
    pub build: Build,
    /// The latencies that are timed for only a sample of operations.
    pub sampled: Vec<SampledLatency>,
    #[serde(flatten)]
    pub cost: Cost,
}

impl fmt::Display for Overhead {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { setup, build, sampled, cost } = self;
        let Descriptor { operation, operations, .. } = setup.descriptor;
        writeln!(f, "{setup}\n{build}")?;
        writeln!(f, "{} {operations}/s with metrics\n", format_integer(cost.per_second as u64))?;
        writeln!(f, "{:<40}{:>12}{:>12}", format!("CPU time per {operation}"), "ns", "share")?;
        let mut row = |name: &str, ns: f64| {
            writeln!(f, "  {name:<38}{ns:>12.1}{:>10.2} %", 100.0 * ns / cost.baseline_ns)
        };
        row("the process without metrics", cost.baseline_ns)?;
        row("hooks", cost.hooks_ns)?;
        if cost.adapter_ns != 0.0 {
            row("  the adapter", cost.adapter_ns)?;
            row("  the demo's own timing", cost.demo_ns)?;
        }
        row("engine threads", cost.engine_ns)?;
        row(&format!("floor: {:.2} clock reads", cost.clock_reads), cost.floor_ns)?;
        row("calibration, subtracted from hooks", cost.calibration_ns)?;
        let [overhead, from, to, core] =
            [cost.overhead, cost.interval.0, cost.interval.1, cost.core_share].map(|x| 100.0 * x);
        writeln!(
            f,
            "\nhooks and engine add {overhead:.2} % to the CPU time \
             (95 % confidence interval {from:.2} % to {to:.2} %), and use {core:.2} % of one core"
        )?;
        let samples = format_integer(cost.samples);
        let control = format_integer(cost.control_samples);
        writeln!(f, "profiler samples: {samples} with metrics, {control} in the control run")?;
        let sampled: Vec<_> = sampled.iter().map(SampledLatency::to_string).collect();
        writeln!(f, "latencies timed: {}", sampled.join("; "))
    }
}

/// Profiles a cluster with metrics, and then one without.
pub async fn measure<S: System>(args: &S::Args) -> anyhow::Result<Overhead> {
    let flags = args.run_args();
    let mut config = settings::load(flags.config.as_deref())?;
    let rules = alerts::configure_rules(&mut config, &flags.rules)?;
    let sample_every = config.recording.sample_every;
    let duration = flags.duration.unwrap_or(DEFAULT_DURATION);
    let mut session = Session::<S> { args, sample_every, signals: StopSignals::listen()? };

    // Scrapes are part of the measurement only if the user asks for a listener.
    let listen = flags.listen.clone().unwrap_or(Listen::Off);
    let monitor =
        Monitor::start_configured(&config, Some(listen), rules, S::DESCRIPTOR.built_in_rules)?;
    eprintln!("profiling the cluster with metrics for {duration:?}");
    let instrumented = session.run(Some(monitor.registry()), duration).await;
    monitor.finish(&[]);
    let instrumented = instrumented?;

    eprintln!("profiling a control cluster without metrics for {:?}", duration / 2);
    let control = session.run(None, duration / 2).await?;
    Ok(Overhead {
        setup: args.setup(),
        build: Build::CURRENT,
        sampled: args.sampled(S::sampled_latencies(sample_every)),
        cost: Cost::new(&instrumented, &control, clock_read_ns()),
    })
}

/// The state that the instrumented run and the control run share.
struct Session<'a, S: System> {
    args: &'a S::Args,
    sample_every: NonZeroU32,
    signals: StopSignals,
}

impl<S: System> Session<'_, S> {
    /// Starts a cluster, profiles it and stops it.
    async fn run(&mut self, metrics: Option<&Registry>, time: Duration) -> anyhow::Result<Run> {
        let (system, load) = start_and_warm_up::<S>(self.args, metrics, self.sample_every).await?;
        tokio::time::sleep(self.args.settling_time()).await;
        let run = self.profile(&load, time, metrics.is_some()).await;
        load.stop().await;
        let check_result = system.check().await;
        check_result.and(system.shutdown().await)?;
        run
    }

    /// Profiles the process for `time`, which is divided into equal batches.
    async fn profile(
        &mut self,
        load: &Load,
        time: Duration,
        has_engine: bool,
    ) -> anyhow::Result<Run> {
        let profiler = Profiler::start().context("cannot start the profiler; try --compare")?;
        tokio::time::sleep(PROFILER_WARM_UP).await;
        let mut run = Run([Batch::default(); BATCHES]);
        for batch in &mut run.0 {
            let cpu_before = CpuTime::now();
            let counts_before = profiler.counts();
            let start = Instant::now();
            let operations_before = load.totals().acknowledged;
            let end = self.signals.wait(Some(time / BATCHES as u32)).await;
            ensure!(end == StopReason::Elapsed, "interrupted before the measurement was complete");

            let cpu = CpuTime::now().since(cpu_before);
            let counts = profiler.counts().since(counts_before);
            let engine = if has_engine { cpu.engine } else { Some(Duration::ZERO) };
            let engine = engine.context("the system reports no CPU time of threads")?;
            // The profiler also samples busy polling, so samples are shares of the process's total
            // CPU time.
            let seconds_per_sample = cpu.process.as_secs_f64() / counts.samples.max(1) as f64;
            *batch = Batch {
                operations: (load.totals().acknowledged - operations_before) as f64,
                elapsed_seconds: start.elapsed().as_secs_f64(),
                cpu_seconds: cpu.without_polling().as_secs_f64(),
                hook_seconds: counts.hook_samples as f64 * seconds_per_sample,
                adapter_seconds: counts.adapter_samples as f64 * seconds_per_sample,
                engine_seconds: engine.as_secs_f64(),
                samples: counts.samples as f64,
                clock_reads: counts.clock_reads as f64,
            };
        }
        let operation = S::DESCRIPTOR.operation;
        ensure!(
            run.total(|batch| batch.operations) > 0.0 && run.total(|batch| batch.samples) > 0.0,
            "no {operation} was profiled in {time:?}; increase --for"
        );
        Ok(run)
    }
}

/// Measures the CPU time of one read of the engine's clock, in a tight loop.
fn clock_read_ns() -> f64 {
    const READS: u32 = 1_000_000;
    let start = thread_time();
    for _ in 0..READS {
        black_box(Stamp::now());
    }
    (thread_time() - start).as_nanos() as f64 / f64::from(READS)
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::cli::Cli;

    #[test]
    fn the_report_states_each_part_and_the_denominator() {
        let setup = Cli::parse_from(["tacho"]).raft.setup();
        let cost = estimate::tests::known_cost();
        let text = Overhead { setup, build: Build::CURRENT, sampled: Vec::new(), cost }.to_string();
        let expected = "\
CPU time per write                                ns       share
  the process without metrics                10000.0    100.00 %
  hooks                                         80.0      0.80 %
    the adapter                                 55.0      0.55 %
    the demo's own timing                       25.0      0.25 %
  engine threads                                20.0      0.20 %
  floor: 2.00 clock reads                       30.0      0.30 %
  calibration, subtracted from hooks            50.0      0.50 %

hooks and engine add 1.00 % to the CPU time (95 % confidence interval 1.00 % to 1.00 %), and use 0.50 % of one core
";
        assert!(text.contains(expected), "{text}");
    }
}
