//! The schedule by which `--compare` measures clusters with and without metrics.
//!
//! A trial is a timed run of a cluster under load. Each round starts two fresh clusters, one after
//! the other, and alternates which goes first. The instrumented cluster runs four trials:
//! recording, paused, paused, recording, so that linear drift affects both modes equally. The
//! cluster with no probe (no instrumentation) also runs four trials, so that on average both
//! clusters have been running equally long when they are measured. The engine only runs while the
//! instrumented cluster does.

use std::num::NonZeroU32;
use std::time::{Duration, Instant};

use anyhow::bail;
use serde::Serialize;
use tachometer::Registry;
use tachometer::config::{Config, ProcessConfig};
use tachometer::rules::RuleFile;

use super::Round;
use super::trial::{self, Segment, Trial};
use crate::alerts;
use crate::cpu_time::process_time;
use crate::listen::Listen;
use crate::load::Load;
use crate::monitor::Monitor;
use crate::run::{StopReason, StopSignals};
use crate::settings;
use crate::system::{Flags, System};
use crate::text::format_integer;
use crate::usage::CpuTime;

const DEFAULT_ROUNDS: u32 = 40;
const DEFAULT_TRIAL_DURATION: Duration = Duration::from_secs(1);

/// How long a cluster runs between its first response and its first trial. This covers the engine's
/// first periodic snapshot, which allocates the history of every series.
const WARM_UP: Duration = Duration::from_millis(1_200);

/// The timeout for a cluster's first response.
const FIRST_RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// The polling interval while waiting for responses.
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// The delay before each trial, in which operations from the previous trial complete.
const SETTLE_TIME: Duration = Duration::from_millis(100);

/// The length of the segments into which a trial is split if the load has a fixed `--rate`.
///
/// The CPUs are mostly idle under such a load, and the CPU time per operation drifts by a tenth
/// within a second. Interleaving short segments of all trials makes the drift affect each trial
/// equally.
const SEGMENT_DURATION: Duration = Duration::from_millis(50);
/// The delay before each segment if the load is paced, that is, has a fixed `--rate`.
const PACED_SETTLE_TIME: Duration = Duration::from_millis(5);

/// The comparison fails after this many consecutive trials without a response.
const MAX_STALLS: u32 = 3;

/// The state of the instrumentation during a trial.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mode {
    Recording,
    Paused,
    NoProbe,
}

/// The trials of one cluster.
type Schedule = [Mode; 4];

const INSTRUMENTED: Schedule = [Mode::Recording, Mode::Paused, Mode::Paused, Mode::Recording];
const UNINSTRUMENTED: Schedule = [Mode::NoProbe; 4];

/// The number of trials in which no operation was acknowledged, for example because the cluster was
/// replacing its leader. A round with such a trial is repeated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct StallCounts {
    pub with_metrics: u32,
    #[serde(rename = "without_metrics")]
    pub paused: u32,
    pub no_probe: u32,
}

/// The completed rounds, for each baseline.
#[derive(Debug, Default)]
pub struct Rounds {
    pub paused: Vec<Round>,
    pub no_probe: Vec<Round>,
    pub stalled: StallCounts,
}

/// Runs the trials of a comparison.
pub struct TrialRunner<'a, S: System> {
    args: &'a S::Args,
    config: Config,
    /// The rules given with `--rules`, unless `config` has their paths.
    rules: Option<Vec<RuleFile>>,
    trial_duration: Duration,
    stalled: StallCounts,
    consecutive_stalls: u32,
    /// Shared by all trials, so that a signal between two trials is not lost.
    signals: StopSignals,
}

impl<'a, S: System> TrialRunner<'a, S> {
    pub fn new(args: &'a S::Args) -> anyhow::Result<Self> {
        let flags = args.run_args();
        let mut config = settings::load(flags.config.as_deref())?;
        let rules = alerts::configure_rules(&mut config, &flags.rules)?;
        Ok(Self {
            args,
            config,
            rules,
            trial_duration: flags.duration.unwrap_or(DEFAULT_TRIAL_DURATION),
            stalled: StallCounts::default(),
            consecutive_stalls: 0,
            signals: StopSignals::listen()?,
        })
    }

    /// The configured sampling interval: one operation in this many is timed.
    pub fn sample_every(&self) -> NonZeroU32 {
        self.config.recording.sample_every
    }

    /// Runs all rounds, or stops early if the process is interrupted.
    pub async fn run(mut self) -> anyhow::Result<Rounds> {
        let round_count = self.args.run_args().rounds.unwrap_or(DEFAULT_ROUNDS) as usize;
        let (mut paused, mut no_probe) = (Vec::new(), Vec::new());
        'rounds: while paused.len() < round_count {
            let mut order = [INSTRUMENTED, UNINSTRUMENTED];
            if paused.len() % 2 == 1 {
                order.reverse();
            }
            let stalled_before = self.stalled;
            let mut with_metrics = Vec::new();
            let mut with_paused_probe = Vec::new();
            let mut with_no_probe = Vec::new();
            for schedule in order {
                let Some(trials) = self.run_cluster(schedule).await? else { break 'rounds };
                for (mode, trial) in schedule.into_iter().zip(trials) {
                    self.report_trial(mode, &trial)?;
                    match mode {
                        Mode::Recording => with_metrics.push(trial),
                        // The engine's threads keep running while the probe is paused, so subtract
                        // their cost from this baseline.
                        Mode::Paused => {
                            with_paused_probe.push(trial.without_engine(self.is_paced()))
                        }
                        Mode::NoProbe => with_no_probe.push(trial),
                    }
                }
                if self.stalled != stalled_before {
                    eprintln!("the cluster stalled; repeating this round");
                    continue 'rounds;
                }
            }
            paused.push(trial::average_round(&with_metrics, &with_paused_probe));
            no_probe.push(trial::average_round(&with_metrics, &with_no_probe));
        }
        Ok(Rounds { paused, no_probe, stalled: self.stalled })
    }

    /// Starts a cluster, measures its trials and stops it. Returns `None` if interrupted.
    async fn run_cluster(&mut self, schedule: Schedule) -> anyhow::Result<Option<[Trial; 4]>> {
        let monitor = if schedule == INSTRUMENTED { Some(self.start_monitor()?) } else { None };
        let registry = monitor.as_ref().map(Monitor::registry);
        let (system, load) =
            start_and_warm_up::<S>(self.args, registry, self.sample_every()).await?;
        let trials = self.measure_trials(schedule, &system, &load).await;
        system.set_recording_paused(false);
        load.stop().await;
        let check_result = system.check().await;
        check_result.and(system.shutdown().await)?;
        if let Some(monitor) = monitor {
            monitor.finish(&[]);
        }
        Ok(trials)
    }

    async fn measure_trials(
        &mut self,
        schedule: Schedule,
        system: &S,
        load: &Load,
    ) -> Option<[Trial; 4]> {
        let paced_segments = self.trial_duration.div_duration_f64(SEGMENT_DURATION) as u32;
        let segments = if self.is_paced() { paced_segments.max(1) } else { 1 };
        let mut trials = schedule.map(|_| Vec::new());
        for _ in 0..segments {
            for (mode, trial) in schedule.into_iter().zip(&mut trials) {
                system.set_recording_paused(mode == Mode::Paused);
                self.wait_for_previous_trial(load).await;
                trial.push(self.measure(load, self.trial_duration / segments).await?);
            }
        }
        Some(trials.map(|segments| Trial::from_segments(&segments)))
    }

    /// Prints the throughput of a trial, or counts it as stalled.
    fn report_trial(&mut self, mode: Mode, trial: &Trial) -> anyhow::Result<()> {
        let (name, stalled) = match mode {
            Mode::Recording => ("with metrics", &mut self.stalled.with_metrics),
            Mode::Paused => ("paused metrics", &mut self.stalled.paused),
            Mode::NoProbe => ("no probe", &mut self.stalled.no_probe),
        };
        if mode == Mode::NoProbe && trial.engine_share.is_some() {
            eprintln!(
                "warning: engine threads were still running beside the cluster with no probe"
            );
        }
        if trial.per_second > 0.0 {
            self.consecutive_stalls = 0;
            let rate = format_integer(trial.per_second as u64);
            eprintln!("{name:>16}: {rate:>9} {}/s", S::DESCRIPTOR.operations);
            return Ok(());
        }
        *stalled += 1;
        self.consecutive_stalls += 1;
        if self.consecutive_stalls == MAX_STALLS {
            let operation = S::DESCRIPTOR.operation;
            let elapsed = self.trial_duration;
            bail!("no {operation} was acknowledged in {elapsed:?}; increase --for");
        }
        Ok(())
    }

    fn start_monitor(&mut self) -> anyhow::Result<Monitor> {
        // Scrapes are part of the measurement only if the user asks for a listener.
        let listen = self.args.run_args().listen.clone().unwrap_or(Listen::Off);
        let monitor = Monitor::start_configured(
            &self.config,
            Some(listen),
            self.rules.clone(),
            S::DESCRIPTOR.built_in_rules,
        )?;
        // Remove the process-wide settings from the next monitor's configuration. They are now in
        // effect, and applying them a second time is an error.
        self.config.process = ProcessConfig::default();
        Ok(monitor)
    }

    /// Returns whether the clients send at a fixed rate.
    fn is_paced(&self) -> bool {
        self.args.run_args().rate.is_some()
    }

    /// Waits for the previous trial's in-flight operations to finish.
    async fn wait_for_previous_trial(&self, load: &Load) {
        if self.is_paced() {
            return tokio::time::sleep(PACED_SETTLE_TIME).await;
        }
        tokio::time::sleep(SETTLE_TIME).await;
        wait_for_end_of_burst(load).await;
    }

    /// Measures `load` for `time`. Returns `None` if the process is interrupted first.
    async fn measure(&mut self, load: &Load, time: Duration) -> Option<Segment> {
        let mut cpu_before = CpuTime::now();
        let start = Instant::now();
        // Read the process's time last, so that it excludes the cost of reading the other clocks.
        cpu_before.process = process_time();
        let operations_before = load.totals().acknowledged;
        let stop_reason = self.signals.wait(Some(time)).await;
        if !self.is_paced() {
            wait_for_end_of_burst(load).await;
        }
        let operations = load.totals().acknowledged - operations_before;
        let elapsed = start.elapsed();
        let cpu_time = CpuTime::now().since(cpu_before);
        (stop_reason == StopReason::Elapsed).then_some(Segment { operations, elapsed, cpu_time })
    }
}

/// Starts a cluster and its load, and returns once they have warmed up.
pub(crate) async fn start_and_warm_up<S: System>(
    args: &S::Args,
    registry: Option<&Registry>,
    sample_every: NonZeroU32,
) -> anyhow::Result<(S, Load)> {
    let system = S::start(args, registry, sample_every).await?;
    let flags = args.run_args();
    let load = Load::start_with_rate(&system, flags.clients, flags.rate);
    let start = Instant::now();
    while load.totals().acknowledged == 0 && start.elapsed() < FIRST_RESPONSE_TIMEOUT {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    tokio::time::sleep(WARM_UP).await;
    Ok((system, load))
}

/// Waits until a burst of responses has begun and ended, or for at most 100 polls.
///
/// When a cluster commits a block of operations, it responds to many clients at once. A trial that
/// ended within such a burst would be skewed.
async fn wait_for_end_of_burst(load: &Load) {
    let mut previous_count = load.totals().acknowledged;
    let mut has_begun = false;
    for _ in 0..100 {
        tokio::time::sleep(POLL_INTERVAL).await;
        let count = load.totals().acknowledged;
        if has_begun && count == previous_count {
            break;
        }
        has_begun |= count != previous_count;
        previous_count = count;
    }
}
