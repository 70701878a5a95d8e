//! The schedule of a comparison.
//!
//! Each round starts two fresh clusters, one after the other, and alternates which goes first. The
//! instrumented cluster runs four legs: recording, paused, paused, recording, so that linear drift
//! affects both sides equally. The cluster with no probe runs four legs on the same schedule, so
//! that it is measured at the same average age. The engine only exists alongside the first.

use std::num::NonZeroU32;
use std::time::{Duration, Instant};

use anyhow::bail;
use serde::Serialize;
use tachometer::Registry;
use tachometer::config::{Config, ProcessConfig};
use tachometer::rules::RuleFile;

use super::Round;
use super::leg::{self, Leg, Piece};
use crate::alerts;
use crate::cpu_time::process_time;
use crate::listen::Listen;
use crate::load::Load;
use crate::monitor::Monitor;
use crate::run::{End, Requests};
use crate::settings;
use crate::system::{Flags, System};
use crate::text::grouped;
use crate::usage::CpuTime;

/// The default number of rounds and duration of a leg.
const ROUNDS: u32 = 40;
const DURATION: Duration = Duration::from_secs(1);

/// How long a cluster runs between its first response and its first leg. This covers the engine's
/// first periodic snapshot, which allocates the history of every series.
const WARM_UP: Duration = Duration::from_millis(1_200);

/// The timeout for that first response.
const FIRST_RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// The polling interval while waiting for responses.
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// The delay before each leg, in which operations from the previous leg complete.
const SETTLE_TIME: Duration = Duration::from_millis(100);

/// Under a paced load the CPUs are mostly idle, and CPU time per operation drifts by a tenth within
/// a second. The legs are then interleaved in pieces of this length, each after a shorter delay.
const PIECE: Duration = Duration::from_millis(50);
const PACED_SETTLE_TIME: Duration = Duration::from_millis(5);

/// The comparison fails after this many consecutive legs without a response.
const MAX_STALLS: u32 = 3;

/// The state of the instrumentation during a leg.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mode {
    Recording,
    Paused,
    NoProbe,
}

/// The legs of one cluster.
type Schedule = [Mode; 4];

const INSTRUMENTED: Schedule = [Mode::Recording, Mode::Paused, Mode::Paused, Mode::Recording];
const UNINSTRUMENTED: Schedule = [Mode::NoProbe; 4];

/// The number of legs in which no operation was acknowledged, for example during a view change.
/// Their rounds are repeated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Stalled {
    pub with_metrics: u32,
    /// With the probe paused.
    pub without_metrics: u32,
    pub no_probe: u32,
}

/// The completed rounds, for each baseline.
#[derive(Debug, Default)]
pub struct Rounds {
    pub paused: Vec<Round>,
    pub no_probe: Vec<Round>,
    pub stalled: Stalled,
}

/// Runs the legs of a comparison.
pub struct Legs<'a, S: System> {
    args: &'a S::Args,
    config: Config,
    rules: Option<Vec<RuleFile>>,
    duration: Duration,
    stalled: Stalled,
    consecutive_stalls: u32,
    /// Shared by all legs, so that a signal between two legs is not lost.
    requests: Requests,
}

impl<'a, S: System> Legs<'a, S> {
    pub fn new(args: &'a S::Args) -> anyhow::Result<Self> {
        let flags = args.run();
        Ok(Self {
            args,
            config: settings::load(flags.config.as_deref())?,
            rules: alerts::rule_files(&flags.rules)?,
            duration: flags.duration.unwrap_or(DURATION),
            stalled: Stalled::default(),
            consecutive_stalls: 0,
            requests: Requests::listen()?,
        })
    }

    /// The configured sampling rate.
    pub fn sample_every(&self) -> NonZeroU32 {
        self.config.recording.sample_every
    }

    /// Runs all rounds, or stops early if the process is interrupted.
    pub async fn run(mut self) -> anyhow::Result<Rounds> {
        let wanted = self.args.run().rounds.unwrap_or(ROUNDS) as usize;
        let (mut paused, mut no_probe) = (Vec::new(), Vec::new());
        'rounds: while paused.len() < wanted {
            let mut order = [INSTRUMENTED, UNINSTRUMENTED];
            order.rotate_left(paused.len() % 2);
            let (stalled_before, mut legs) = (self.stalled, Vec::new());
            for schedule in order {
                let Some(measured) = self.run_cluster(schedule).await? else { break 'rounds };
                for (mode, leg) in schedule.into_iter().zip(measured) {
                    self.report(mode, &leg)?;
                    legs.push((mode, leg));
                }
                if self.stalled != stalled_before {
                    eprintln!("the cluster stalled; repeating this round");
                    continue 'rounds;
                }
            }
            let of = |wanted| legs.iter().filter(move |(mode, _)| *mode == wanted).map(|leg| leg.1);
            let with: Vec<_> = of(Mode::Recording).collect();
            // The engine's threads keep running while the probe is paused.
            let without: Vec<_> =
                of(Mode::Paused).map(|leg| leg.without_engine(self.is_paced())).collect();
            paused.push(leg::round(&with, &without));
            no_probe.push(leg::round(&with, &of(Mode::NoProbe).collect::<Vec<_>>()));
        }
        Ok(Rounds { paused, no_probe, stalled: self.stalled })
    }

    /// Starts a cluster, measures its legs and stops it. Returns `None` if interrupted.
    async fn run_cluster(&mut self, schedule: Schedule) -> anyhow::Result<Option<[Leg; 4]>> {
        let monitor = (schedule == INSTRUMENTED).then(|| self.monitor()).transpose()?;
        let registry = monitor.as_ref().map(Monitor::registry);
        let (system, load) = start_warm::<S>(self.args, registry, self.sample_every()).await?;
        let legs = self.measure_legs(schedule, &system, &load).await;
        system.pause(false);
        load.stop().await;
        let healthy = system.check().await;
        healthy.and(system.shutdown().await)?;
        if let Some(monitor) = monitor {
            monitor.finish(&[]);
        }
        Ok(legs)
    }

    async fn measure_legs(
        &mut self,
        schedule: Schedule,
        system: &S,
        load: &Load,
    ) -> Option<[Leg; 4]> {
        let pieces =
            if self.is_paced() { self.duration.div_duration_f64(PIECE) as u32 } else { 1 }.max(1);
        let mut legs = schedule.map(|_| Vec::new());
        for _ in 0..pieces {
            for (mode, leg) in schedule.into_iter().zip(&mut legs) {
                system.pause(mode == Mode::Paused);
                self.settle(load).await;
                leg.push(self.measure(load, self.duration / pieces).await?);
            }
        }
        Some(legs.map(|pieces| Leg::of(&pieces)))
    }

    /// Prints the throughput of a leg, or counts it as stalled.
    fn report(&mut self, mode: Mode, leg: &Leg) -> anyhow::Result<()> {
        let (name, stalled) = match mode {
            Mode::Recording => ("with metrics", &mut self.stalled.with_metrics),
            Mode::Paused => ("paused metrics", &mut self.stalled.without_metrics),
            Mode::NoProbe => ("no probe", &mut self.stalled.no_probe),
        };
        if mode == Mode::NoProbe && leg.engine_share.is_some() {
            eprintln!(
                "warning: engine threads were still running beside the cluster with no probe"
            );
        }
        if leg.per_second > 0.0 {
            self.consecutive_stalls = 0;
            let rate = grouped(leg.per_second as u64);
            eprintln!("{name:>16}: {rate:>9} {}/s", S::WORDS.operations);
            return Ok(());
        }
        *stalled += 1;
        self.consecutive_stalls += 1;
        if self.consecutive_stalls == MAX_STALLS {
            let (operation, took) = (S::WORDS.operation, self.duration);
            bail!("no {operation} was acknowledged in {took:?}; increase --for");
        }
        Ok(())
    }

    fn monitor(&mut self) -> anyhow::Result<Monitor> {
        // Scrapes are part of the measurement only if the user asks for a listener.
        let listen = self.args.run().listen.clone().unwrap_or(Listen::Off);
        let monitor =
            Monitor::configured(&self.config, Some(listen), self.rules.clone(), S::WORDS.rules)?;
        // Process-wide settings stay in effect, and applying them a second time is an error.
        self.config.process = ProcessConfig::default();
        Ok(monitor)
    }

    /// Returns whether the clients send at a fixed rate.
    fn is_paced(&self) -> bool {
        self.args.run().rate.is_some()
    }

    /// Waits for the previous leg's in-flight operations to finish.
    async fn settle(&self, load: &Load) {
        if self.is_paced() {
            return tokio::time::sleep(PACED_SETTLE_TIME).await;
        }
        tokio::time::sleep(SETTLE_TIME).await;
        wait_for_end_of_burst(load).await;
    }

    /// Measures `load` for `time`. Returns `None` if the process is interrupted first.
    async fn measure(&mut self, load: &Load, time: Duration) -> Option<Piece> {
        let (mut before, began) = (CpuTime::so_far(), Instant::now());
        // Read this again, to exclude the cost of reading the other clocks.
        before.process = process_time();
        let done_before = load.totals().acknowledged;
        let end = self.requests.ended(Some(time)).await;
        if !self.is_paced() {
            wait_for_end_of_burst(load).await;
        }
        let done = load.totals().acknowledged - done_before;
        let (took, used) = (began.elapsed(), CpuTime::so_far().since(before));
        (end == End::Over).then_some(Piece { done, took, used })
    }
}

/// Starts a cluster and its load, and returns once they have warmed up.
pub(crate) async fn start_warm<S: System>(
    args: &S::Args,
    registry: Option<&Registry>,
    sample_every: NonZeroU32,
) -> anyhow::Result<(S, Load)> {
    let system = S::start(args, registry, sample_every).await?;
    let flags = args.run();
    let load = Load::paced(&system, flags.clients, flags.rate);
    let began = Instant::now();
    while load.totals().acknowledged == 0 && began.elapsed() < FIRST_RESPONSE_TIMEOUT {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    tokio::time::sleep(WARM_UP).await;
    Ok((system, load))
}

/// Waits for the end of a burst of responses. A block acknowledges many clients at once, so a leg
/// that ended within a burst would be skewed. Gives up soon if responses are continuous.
async fn wait_for_end_of_burst(load: &Load) {
    let (mut last, mut has_begun) = (load.totals().acknowledged, false);
    for _ in 0..100 {
        tokio::time::sleep(POLL_INTERVAL).await;
        let now = load.totals().acknowledged;
        if has_begun && now == last {
            break;
        }
        has_begun |= now != last;
        last = now;
    }
}
