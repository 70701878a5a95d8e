//! The flags of `tacho soak`.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::bail;
use clap::{Args, ValueEnum};
use tachometer::testing::SoakBuilder;

use super::faults;
use super::growth::Growth;
use super::operations;
use crate::hotstuff::fault;
use crate::raft::config::LogKind;
use crate::text::duration;

/// The length of a window, unless the rate is too low for it.
const DEFAULT_WINDOW: Duration = Duration::from_secs(10);

/// The shortest window. A run is observed once per second.
const MIN_WINDOW: Duration = Duration::from_secs(1);

/// The mean number of operations that must be due in a window. With random arrivals, one in 500
/// million windows is then empty by chance.
const MIN_OPERATIONS_PER_WINDOW: f64 = 20.0;

/// The longest time for which memory may grow freely.
const MAX_WARM_UP: Duration = Duration::from_secs(60);

/// The shortest run that is sure to have enough readings of memory after its warm-up.
const MIN_DURATION_FOR_MEMORY: Duration = Duration::from_secs(20);

/// The workload of a soak test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum WorkloadKind {
    /// A three-node Raft cluster. Faults stop the leader or isolate a follower.
    Raft,
    /// Four HotStuff replicas. One replica is repeatedly stopped for the `--faults` interval, and
    /// then runs for the same time.
    #[value(name = "hotstuff")]
    HotStuff,
    /// The metrics engine alone. Short-lived threads record values, and the results are verified.
    Record,
}

#[derive(Clone, Debug, Args)]
pub struct SoakArgs {
    /// How long to run, such as `30s`, `10m` or `1h`. Ctrl-C stops the run early.
    #[arg(long = "for", value_name = "DURATION", value_parser = duration, default_value = "1h")]
    #[arg(allow_hyphen_values = true)]
    pub duration: Duration,

    /// Random seed for the load and the faults. The same seed reproduces both [default: random,
    /// printed].
    #[arg(long, value_name = "N")]
    pub seed: Option<u64>,

    /// The workload to run.
    #[arg(long, value_enum, default_value = "raft")]
    pub workload: WorkloadKind,

    /// Number of concurrent clients [default: 64 for raft and hotstuff; 2 threads for record].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=10_000))]
    #[arg(allow_negative_numbers = true)]
    pub clients: Option<u32>,

    /// Total operations per second across all clients, with random arrival times. Latency is then
    /// measured from each operation's scheduled start [default: each client sends its next request
    /// as soon as it receives a response].
    #[arg(long, value_name = "PER SECOND", value_parser = rate, allow_negative_numbers = true)]
    pub rate: Option<f64>,

    /// Average interval between injected faults (at least 2s; at most 1m for hotstuff), or `off`.
    /// The record workload has no faults.
    #[arg(long, value_name = "DURATION", value_parser = fault_interval, default_value = "30s")]
    #[arg(allow_hyphen_values = true)]
    pub faults: FaultInterval,

    /// Where the nodes of the raft workload store their log.
    #[arg(long, value_enum, default_value = "disk")]
    pub log: LogKind,

    /// Parent directory for the temporary log directory [default: the system's temporary
    /// directory].
    #[arg(long, value_name = "FOLDER")]
    pub folder: Option<PathBuf>,

    /// The length of the windows in which errors and latency are judged. The run fails if no
    /// operation succeeds for this long [default: 10s, or the time for 20 operations at a lower
    /// rate].
    #[arg(long, value_name = "DURATION", value_parser = duration, allow_hyphen_values = true)]
    pub window: Option<Duration>,

    /// Fail if the trend of resident memory after warm-up rises by more than this, such as `20%` or
    /// `64MiB`.
    #[arg(long, value_name = "GROWTH", allow_hyphen_values = true)]
    pub max_memory_growth: Option<Growth>,

    /// Fail if the error rate of a window exceeds this, such as `0.1%` or `0.001`.
    #[arg(long, value_name = "SHARE", value_parser = share, allow_hyphen_values = true)]
    pub max_error_rate: Option<f64>,

    /// Fail if the 99th percentile latency of a window exceeds this, such as `20ms`.
    #[arg(long, value_name = "DURATION", value_parser = duration, allow_hyphen_values = true)]
    pub max_p99: Option<Duration>,

    /// Write the results to this file throughout the run. The file stays valid if the process is
    /// killed. See `tacho artifact`.
    #[arg(long, value_name = "FILE")]
    pub artifact: Option<PathBuf>,

    /// Print the report as JSON.
    #[arg(long)]
    pub json: bool,

    /// Number of worker threads for the nodes and clients.
    #[arg(long, value_name = "N", default_value_t = 2)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=256), allow_negative_numbers = true)]
    pub workers: u16,
}

/// The mean time between faults, or `None` for no faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FaultInterval(pub Option<Duration>);

// `--faults` is checked only against the Raft minimum (`faults::MIN_MEAN_INTERVAL`). Ensure that
// every accepted value also meets the HotStuff minimum (`fault::MIN_DURATION`).
const _: () = assert!(faults::MIN_MEAN_INTERVAL.as_secs() >= fault::MIN_DURATION.as_secs());

impl SoakArgs {
    /// Checks that the flags are compatible.
    ///
    /// # Errors
    ///
    /// Returns an error that names the conflicting flags and the reason.
    pub fn check(&self) -> anyhow::Result<()> {
        let is_hotstuff = self.workload == WorkloadKind::HotStuff;
        if is_hotstuff && self.faults.0.is_some_and(|mean| mean > fault::MAX_DURATION) {
            let longest = humantime::format_duration(fault::MAX_DURATION);
            bail!(
                "--faults must be {longest} or less for hotstuff, or the replica cannot catch up"
            );
        }
        if self.window() < self.shortest_window() {
            let shortest = humantime::format_duration(self.shortest_window());
            bail!("--window must be at least {shortest}, or it may have no operation by chance");
        }
        Ok(())
    }

    /// Returns a warning if the run is too short to check one of its limits.
    pub(super) fn warning(&self) -> Option<String> {
        (self.max_memory_growth.is_some() && self.duration < MIN_DURATION_FOR_MEMORY).then(|| {
            format!(
                "warning: --for {} is too short for --max-memory-growth, and a limit that cannot \
                 be checked fails the run; use at least {MIN_DURATION_FOR_MEMORY:?}",
                humantime::format_duration(self.duration)
            )
        })
    }

    /// Returns the length of a window.
    pub fn window(&self) -> Duration {
        self.window.unwrap_or(DEFAULT_WINDOW.max(self.shortest_window()))
    }

    fn shortest_window(&self) -> Duration {
        match self.rate {
            Some(rate) => Duration::from_secs_f64((MIN_OPERATIONS_PER_WINDOW / rate).ceil()),
            None => MIN_WINDOW,
        }
    }

    /// Returns the time for which memory may grow freely.
    pub fn warm_up(&self) -> Duration {
        MAX_WARM_UP.min(self.duration / 10)
    }

    /// Returns a soak test with the limits of these flags.
    pub fn limits(&self) -> SoakBuilder {
        let mut builder = operations::soak_builder().window(self.window()).warm_up(self.warm_up());
        if let Some(latency) = self.max_p99 {
            builder = builder.max_p99(latency);
        }
        if let Some(share) = self.max_error_rate {
            builder = builder.max_error_rate(share);
        }
        match self.max_memory_growth {
            Some(Growth::Share(share)) => builder.max_memory_growth(share),
            Some(Growth::Bytes(bytes)) => builder.max_memory_growth_bytes(bytes),
            None => builder,
        }
    }
}

fn fault_interval(text: &str) -> Result<FaultInterval, String> {
    if text == "off" {
        return Ok(FaultInterval(None));
    }
    let mean = duration(text).map_err(|error| format!("{error}, or `off`"))?;
    if mean < faults::MIN_MEAN_INTERVAL {
        let shortest = humantime::format_duration(faults::MIN_MEAN_INTERVAL);
        return Err(format!("must be at least {shortest}, or `off`"));
    }
    Ok(FaultInterval(Some(mean)))
}

fn rate(text: &str) -> Result<f64, String> {
    match text.parse() {
        Ok(rate) if (0.001..=1e7).contains(&rate) => Ok(rate),
        _ => Err("must be a number from 0.001 to 10000000".to_owned()),
    }
}

/// Parses a fraction from 0 to 1, or a percentage.
pub(super) fn share(text: &str) -> Result<f64, String> {
    let (digits, scale) = match text.strip_suffix('%') {
        Some(digits) => (digits.trim_end(), 100.0),
        None => (text, 1.0),
    };
    match digits.parse::<f64>() {
        Ok(number) if (0.0..=scale).contains(&number) => Ok(number / scale),
        _ => Err("use a value such as 0.1% or 0.001".to_owned()),
    }
}
