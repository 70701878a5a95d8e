//! The subcommands and flags of `tacho`, and the parsers of their values.

use std::num::NonZeroU32;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Parser, Subcommand};

use crate::artifact::ArtifactCommand;
use crate::bench::BenchArgs;
use crate::diagnose::DiagnoseArgs;
use crate::diff::DiffArgs;
use crate::fleet::FleetArgs;
use crate::generate::GenerateCommand;
use crate::hotstuff::fault;
use crate::listen::Listen;
use crate::open::OpenArgs;
use crate::query::QueryArgs;
use crate::raft::config::LogKind;
use crate::raft::stalls::Stall;
use crate::raft::{groups, isolation, kills};
use crate::slowest::SlowestArgs;
use crate::soak::SoakArgs;
use crate::text::duration;
use crate::top::TopArgs;

/// Run a Raft cluster under load and monitor it with tachometer.
#[derive(Debug, Parser)]
#[command(name = "tacho", version, args_conflicts_with_subcommands = true)]
// Only `tacho raft --help` lists the flags of the default command, so that this help fits a screen.
#[command(mut_args = |arg| arg.hide(true))]
#[command(override_usage = "tacho [COMMAND] [OPTIONS]  (`tacho help COMMAND` lists the options)")]
#[command(help_template = "{about}\n{usage-heading} {usage}\n\n{all-args}")]
pub struct Cli {
    #[command(subcommand)]
    pub command: Option<Command>,
    /// Without a subcommand, `tacho` accepts the flags of `tacho raft`.
    #[command(flatten)]
    pub raft: RaftArgs,
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run a three-node Raft cluster under load (the default).
    Raft(RaftArgs),
    /// Run four HotStuff replicas under load.
    #[command(name = "hotstuff")]
    HotStuff(HotStuffArgs),
    /// Check that each update takes under 100 ns and does not allocate.
    ///
    /// Also times snapshots, scrapes and a Raft cluster, and compares each with a baseline. The
    /// results do not affect the exit code.
    Bench(BenchArgs),
    /// Query a running process with PromQL.
    Query(QueryArgs),
    /// Name the faulty nodes of Raft clusters.
    ///
    /// Reads a Prometheus server, a running process or a history directory. Exits with 0 if the
    /// clusters are healthy, 1 if there is a fault, and 2 if it cannot tell.
    Diagnose(DiagnoseArgs),
    /// List the slowest operations of a running process, stage by stage.
    Slowest(SlowestArgs),
    /// Show a running process's health, alerts and charts in the terminal.
    Top(TopArgs),
    /// Serve the dashboard and query API from a history directory.
    ///
    /// The process that wrote it may be running, hung or stopped.
    Open(OpenArgs),
    /// Run a long, seeded workload and fail if it exceeds the given limits.
    Soak(SoakArgs),
    /// Show or compare run artifacts, or archive a history directory.
    #[command(subcommand)]
    Artifact(ArtifactCommand),
    /// Generate Grafana dashboards and Prometheus files from the bundles.
    #[command(subcommand)]
    Generate(GenerateCommand),
    /// Scrape several processes and monitor them together.
    ///
    /// Serves their combined history, queries, alerts and dashboards.
    Fleet(FleetArgs),
    /// List the series that differ between two scrapes.
    ///
    /// Values are ignored. Exits with 0 if nothing is gone or changed, 1 if something is, and 2 if
    /// a scrape cannot be read. Credentials are sent to both URLs.
    Diff(DiffArgs),
    /// Validate a configuration file, or print an example.
    #[command(subcommand)]
    Config(ConfigCommand),
}

#[derive(Clone, Debug, Subcommand)]
pub enum ConfigCommand {
    /// Validate a configuration file, including the secrets and files it refers to, and summarize
    /// its effect.
    Check {
        /// The configuration file.
        file: PathBuf,
    },
    /// Print an example configuration that documents every key and its default.
    Example,
}

/// The default rate with `--stall`. Without a rate, clients send nothing during a stall, so too few
/// of their writes are late for an alert.
const STALL_RATE: NonZeroU32 = NonZeroU32::new(200).unwrap();

impl Cli {
    /// The command to run.
    pub fn command(self) -> Command {
        let mut command = self.command.unwrap_or(Command::Raft(self.raft));
        if let Command::Raft(args) = &mut command
            && args.stall.is_some()
            && args.groups == 1
        {
            args.run.rate.get_or_insert(STALL_RATE);
        }
        command
    }
}

/// The flags of a command that runs a cluster under load.
#[derive(Clone, Debug, Args)]
pub struct RunArgs {
    /// Number of concurrent clients.
    #[arg(long, value_name = "N", default_value_t = 64, value_parser = clients)]
    #[arg(allow_negative_numbers = true)]
    pub clients: usize,

    /// Total operations per second across all clients [default: each client sends its next request
    /// as soon as it receives a response].
    #[arg(long, value_name = "N", value_parser = rate, allow_negative_numbers = true)]
    pub rate: Option<NonZeroU32>,

    /// How long to run, such as `30s` or `2m`. With --compare, the duration of each trial [default:
    /// until Ctrl-C; 1s with --compare; 30s with --overhead].
    #[arg(long = "for", value_name = "DURATION", value_parser = duration, allow_hyphen_values = true)]
    pub duration: Option<Duration>,

    /// Address to serve metrics on, or `off`. TLS, credentials and limits come from the
    /// configuration [default: the configured address, or 127.0.0.1:9464].
    #[arg(long, value_name = "ADDRESS:PORT")]
    pub listen: Option<Listen>,

    /// Configuration file for the engine, listener, push targets and sampling; see `tacho config
    /// example`. Environment variables override its keys.
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,

    /// Prometheus rule file to evaluate every second beside the built-in rules, or `off` for no
    /// rules at all. Can be repeated [default: the configured files].
    #[arg(long, value_name = "FILE")]
    pub rules: Vec<PathBuf>,

    /// Do not record or serve metrics.
    #[arg(long)]
    pub no_metrics: bool,

    /// Measure the cost of metrics against two baselines: a cluster with no probe, and the same
    /// cluster with its probe paused. Metrics are only served if --listen is given.
    #[arg(long, conflicts_with = "no_metrics")]
    pub compare: bool,

    /// Number of rounds for --compare. Each round runs eight trials: two with metrics, two with the
    /// probe paused and four with no probe [default: 40].
    #[arg(long, value_name = "N", requires = "compare")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=500), allow_negative_numbers = true)]
    pub rounds: Option<u32>,

    /// Measure the CPU time that the hooks and the engine add to each operation, by profiling one
    /// run. A control run without metrics follows, and takes half as long. Metrics are only served
    /// if --listen is given. Requires Linux.
    #[arg(long, conflicts_with_all = ["no_metrics", "compare", "rate"])]
    pub overhead: bool,

    /// Print the summary as JSON.
    #[arg(long)]
    pub json: bool,

    /// Number of worker threads for the clients and the Raft nodes.
    #[arg(long, value_name = "N", default_value_t = 2)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=256), allow_negative_numbers = true)]
    pub workers: u16,
}

#[derive(Clone, Debug, Args)]
pub struct RaftArgs {
    #[command(flatten)]
    pub run: RunArgs,

    /// Number of Raft groups, each with a replica on all three nodes. With more than one, a group
    /// is removed and another is created every two seconds, and faults affect a node's replicas in
    /// all groups.
    #[arg(long, value_name = "N", default_value_t = 1, conflicts_with_all = ["compare", "overhead"])]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=groups::MAX_GROUPS), allow_negative_numbers = true)]
    pub groups: u64,

    /// Let the groups of a node share their series. Only pinned groups and a few troubled ones have
    /// their own.
    #[arg(long, conflicts_with_all = ["no_metrics", "compare", "overhead"])]
    pub shared_series: bool,

    /// Where the nodes store the Raft log.
    #[arg(long, value_enum, default_value = "disk")]
    pub log: LogKind,

    /// Parent directory for the temporary log directory [default: the system's temporary
    /// directory].
    #[arg(long, value_name = "FOLDER")]
    pub folder: Option<PathBuf>,

    /// Stop the leader at this interval (at least 2s) and restart it one second later.
    #[arg(long, value_name = "DURATION", value_parser = kill_interval, allow_hyphen_values = true)]
    #[arg(conflicts_with_all = ["compare", "overhead"])]
    pub kill_leader_every: Option<Duration>,

    /// Repeatedly isolate a follower from its peers for this duration (at least 1s), then reconnect
    /// it for the same duration [default duration: 20s].
    #[arg(long, value_name = "DURATION", num_args = 0..=1, default_missing_value = "20s")]
    #[arg(value_parser = isolation_duration, conflicts_with_all = ["compare", "overhead"])]
    pub isolate_follower: Option<Duration>,

    /// Estimate ordinary latencies from a sample while the cluster is busy and healthy, which costs less.
    /// Counts stay exact, and no stall is missed.
    #[arg(long, conflicts_with = "no_metrics")]
    pub sampled_timing: bool,

    /// Delay each append request to one follower. Requests time out after one heartbeat interval
    /// [default duration: 60ms].
    #[arg(long, value_name = "DURATION", num_args = 0..=1, default_missing_value = "60ms")]
    #[arg(value_parser = duration, conflicts_with_all = ["compare", "overhead"])]
    pub slow_follower: Option<Duration>,

    /// Stall the leader's log or state machine for 300ms every three seconds. With several groups,
    /// only the first one stalls. With one group, --rate defaults to 200.
    #[arg(long, value_enum, value_name = "WHAT", conflicts_with_all = ["compare", "overhead"])]
    pub stall: Option<Stall>,

    /// Take a Raft snapshot on every node at this interval, in addition to those triggered by log
    /// size.
    #[arg(long, value_name = "DURATION", value_parser = duration, allow_hyphen_values = true)]
    #[arg(conflicts_with_all = ["compare", "overhead"])]
    pub snapshot_every: Option<Duration>,
}

#[derive(Clone, Debug, Args)]
pub struct HotStuffArgs {
    #[command(flatten)]
    pub run: RunArgs,

    /// Repeatedly stop one replica for this duration (2s to 1m), then run it for the same duration.
    /// The other replicas keep committing [default duration: 10s].
    #[arg(long, value_name = "DURATION", num_args = 0..=1, default_missing_value = "10s")]
    #[arg(value_parser = fault_duration, conflicts_with_all = ["compare", "overhead"])]
    pub stop_replica: Option<Duration>,

    /// Like --stop-replica, but disconnect the replica from the network and keep it running
    /// [default duration: 10s].
    #[arg(long, value_name = "DURATION", num_args = 0..=1, default_missing_value = "10s")]
    #[arg(value_parser = fault_duration, conflicts_with_all = ["compare", "overhead", "stop_replica"])]
    pub isolate_replica: Option<Duration>,

    /// Make a replica vote for blocks that were never proposed and fill its own blocks with
    /// duplicate transactions. The fault alternates on and off for this duration (2s to 1m)
    /// [default duration: 10s].
    #[arg(long, value_name = "DURATION", num_args = 0..=1, default_missing_value = "10s")]
    #[arg(value_parser = fault_duration, conflicts_with_all = ["compare", "overhead"])]
    pub byzantine_replica: Option<Duration>,

    /// Simulate a nearly full disk on one replica, which pages after a minute. The fault begins at
    /// once, and alternates on and off for this duration [default duration: 90s].
    #[arg(long, value_name = "DURATION", num_args = 0..=1, default_missing_value = "90s")]
    #[arg(value_parser = duration, conflicts_with_all = ["compare", "overhead"])]
    pub crowd_storage: Option<Duration>,

    /// Drop a quorum-critical replica's outgoing messages, so that no block commits. The fault
    /// alternates on and off for this duration (2s to 1m) [default duration: 30s].
    #[arg(long, value_name = "DURATION", num_args = 0..=1, default_missing_value = "30s")]
    #[arg(value_parser = fault_duration, conflicts_with_all = ["compare", "overhead", "stop_replica", "isolate_replica"])]
    pub halt_commits: Option<Duration>,

    /// Delay all messages between replicas enough for views to time out. The fault alternates on
    /// and off for this duration (2s to 1m) [default duration: 45s].
    #[arg(long, value_name = "DURATION", num_args = 0..=1, default_missing_value = "45s")]
    #[arg(value_parser = fault_duration, conflicts_with_all = ["compare", "overhead"])]
    pub slow_network: Option<Duration>,
}

/// The limit for `--clients`. Additional clients would only queue behind each other.
const MAX_CLIENTS: usize = 100_000;

fn clients(text: &str) -> Result<usize, String> {
    match text.parse() {
        Ok(clients @ 1..=MAX_CLIENTS) => Ok(clients),
        _ => Err(format!("must be a whole number from 1 to {MAX_CLIENTS}")),
    }
}

/// The limit for `--rate`. The clients' timer is too coarse for a higher rate.
const MAX_RATE: u32 = 10_000_000;

fn rate(text: &str) -> Result<NonZeroU32, String> {
    let number = text.parse().ok().filter(|number: &NonZeroU32| number.get() <= MAX_RATE);
    number.ok_or_else(|| format!("must be a whole number from 1 to {MAX_RATE}"))
}

fn kill_interval(text: &str) -> Result<Duration, String> {
    let interval = duration(text)?;
    if interval < kills::MIN_INTERVAL {
        let shortest = humantime::format_duration(kills::MIN_INTERVAL);
        return Err(format!("must be at least {shortest} to allow for an election and a restart"));
    }
    Ok(interval)
}

fn isolation_duration(text: &str) -> Result<Duration, String> {
    let value = duration(text)?;
    if value < isolation::MIN_DURATION {
        let shortest = humantime::format_duration(isolation::MIN_DURATION);
        return Err(format!("isolation must last at least {shortest}"));
    }
    Ok(value)
}

fn fault_duration(text: &str) -> Result<Duration, String> {
    let value = duration(text)?;
    if !(fault::MIN_DURATION..=fault::MAX_DURATION).contains(&value) {
        let min = humantime::format_duration(fault::MIN_DURATION);
        let max = humantime::format_duration(fault::MAX_DURATION);
        return Err(format!("the fault must last from {min} to {max}"));
    }
    Ok(value)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    /// Parses a command line that must either select `tacho raft` or be invalid.
    fn raft(line: &str) -> Result<RaftArgs, clap::Error> {
        let cli = Cli::try_parse_from(line.split_whitespace())?;
        match cli.command() {
            Command::Raft(args) => Ok(args),
            other => panic!("{line} is {other:?}"),
        }
    }

    #[test]
    fn command_definition_is_valid() {
        <Cli as CommandFactory>::command().debug_assert();
    }

    #[test]
    fn raft_is_the_default_command_and_takes_the_same_flags() {
        for line in ["tacho --clients 7 --for 90s", "tacho raft --clients 7 --for 90s"] {
            let args = raft(line).unwrap();
            assert_eq!((args.run.clients, args.run.duration), (7, Some(Duration::from_secs(90))));
            assert_eq!((args.log, args.run.rounds), (LogKind::Disk, None));
        }
    }

    #[test]
    fn hotstuff_accepts_common_and_specific_flags() {
        let line = "tacho hotstuff --clients 7 --for 9s --stop-replica --byzantine-replica 4s --slow-network";
        let Command::HotStuff(args) = Cli::parse_from(line.split_whitespace()).command() else {
            panic!("{line} is another command");
        };
        assert_eq!((args.run.clients, args.run.duration), (7, Some(Duration::from_secs(9))));
        assert_eq!(args.stop_replica, Some(Duration::from_secs(10)));
        assert_eq!(args.byzantine_replica, Some(Duration::from_secs(4)));
        assert_eq!((args.slow_network, args.crowd_storage), (Some(Duration::from_secs(45)), None));
    }

    #[test]
    fn invalid_flags_are_rejected() {
        let lines = [
            "tacho --clients 0",
            "tacho --for 0s",
            "tacho --for soon",
            "tacho --for -5s",
            "tacho --kill-leader-every 500000000000years",
            "tacho --kill-leader-every 1s",
            "tacho --isolate-follower 10ms",
            "tacho --compare --isolate-follower",
            "tacho --listen nowhere",
            "tacho --compare --no-metrics",
            "tacho --overhead --compare",
            "tacho --overhead --no-metrics",
            "tacho --overhead --rate 100",
            "tacho --overhead --groups 5",
            "tacho hotstuff --overhead --halt-commits",
            "tacho --rounds 2",
            "tacho --compare --rounds 0",
            "tacho --workers 0",
            "tacho --groups 0",
            "tacho --groups -3",
            "tacho --groups 10001",
            "tacho --groups 5 --compare",
            "tacho hotstuff --stop-replica 1s",
            "tacho hotstuff --stop-replica 2h",
            "tacho hotstuff --stop-replica --isolate-replica",
            "tacho hotstuff --compare --stop-replica",
            "tacho hotstuff --kill-leader-every 5s",
        ];
        for line in lines {
            let error = raft(line).expect_err(line);
            // 2 is clap's exit code for a usage error.
            assert_eq!(error.exit_code(), 2, "{line}");
        }
    }
}
