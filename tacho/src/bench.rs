//! `tacho bench`: every recording path against its hardware baseline, in one run.
//!
//! Path and baseline take turns, round by round, so that a machine whose speed drifts hits both alike; what is printed is
//! the median of each and the ratio of the medians. Compare ratios between machines, never nanoseconds.

use std::cell::RefCell;
use std::fmt;
use std::time::Duration;

use anyhow::{Context, bail};
use clap::Args;
use serde::Serialize;

use crate::cli::RaftArgs;
use crate::compare::{self, Build, Comparison, Cost};
use crate::raft::cluster::Cluster;
use crate::run;
pub use tacho_bench::{CountingAllocator, Machine, Row};
use tacho_bench::{cut, median, paths, text};

#[derive(Clone, Debug, Args)]
pub struct BenchArgs {
    /// Number of rounds. Each path is interleaved with its baseline, and medians are reported.
    #[arg(long, value_name = "N", default_value_t = 15)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub rounds: u32,

    /// Run only the benchmarks whose name contains this text.
    #[arg(long, value_name = "TEXT", default_value = "")]
    pub only: String,

    /// Print JSON instead of a table.
    #[arg(long)]
    pub json: bool,
}

/// What a run measured.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    pub machine: Machine,
    pub build: Build,
    pub rounds: u32,
    pub rows: Vec<Row>,
}

/// Runs all benches that `args` asks for.
pub fn run(args: &BenchArgs) -> anyhow::Result<Report> {
    let mut rows = Vec::new();
    let known = RefCell::new(Vec::new());
    let wanted = |name: &str| {
        known.borrow_mut().push(name.to_owned());
        name.contains(&args.only)
    };
    // First: what the others leave behind (shards, series) would be read by each of the cluster's
    // cuts.
    let is_raft_wanted = wanted("raft_compare") | wanted("raft_compare_no_probe");
    let raft = if is_raft_wanted { Some(raft(args.rounds)?) } else { None };
    paths::run(args.rounds, &wanted, &mut rows);
    cut::run(args.rounds, &wanted, &mut rows).context("the cut cannot be measured")?;
    text::run(args.rounds, &wanted, &mut rows).context("the page cannot be measured")?;
    rows.extend(raft.into_iter().flatten().filter(|row| row.path.contains(&args.only)));
    if rows.is_empty() {
        bail!("no path's name contains {:?}; there are {}", args.only, known.take().join(", "));
    }
    Ok(Report { machine: Machine::here(), build: Build::CURRENT, rounds: args.rounds, rows })
}

/// Compares the in-memory cluster under 256 clients with both baselines. These ratios are of
/// throughput, so higher is better.
fn raft(rounds: u32) -> anyhow::Result<[Row; 2]> {
    let args = RaftArgs::comparison(256, rounds, Duration::from_secs(1));
    let runtime = run::runtime(args.run.workers)?;
    let Comparison { paused, no_probe, .. } =
        runtime.block_on(compare::compare::<Cluster>(&args))?;
    let row = |path, baseline, cost: Cost| {
        let ns = |rate: fn(&compare::Round) -> f64| {
            median(cost.rounds.iter().map(|round| 1e9 / rate(round)).collect())
        };
        Row {
            path,
            ns: ns(|round| round.with_metrics),
            baseline,
            baseline_ns: ns(|round| round.without_metrics),
            ratio: cost.median_ratio,
            limit: 0.99,
            allocations: None,
        }
    };
    Ok([
        row("raft_compare", "the cluster with its probe paused; ratio of throughputs", paused),
        row("raft_compare_no_probe", "a cluster with no probe; ratio of throughputs", no_probe),
    ])
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}\n{}", self.machine, self.build)?;
        writeln!(
            f,
            "{:<30}{:>14}{:>14}{:>8}{:>8}{:>7}  baseline",
            "path", "ns", "baseline ns", "ratio", "limit", "alloc"
        )?;
        for row in &self.rows {
            let allocations = row.allocations.map_or("—".to_owned(), |n| n.to_string());
            let met = if row.meets_its_limit() { ' ' } else { '!' };
            writeln!(
                f,
                "{:<30}{:>14.2}{:>14.2}{:>8.3}{:>8.2}{allocations:>7}{met} {}",
                row.path, row.ns, row.baseline_ns, row.ratio, row.limit, row.baseline
            )?;
        }
        Ok(())
    }
}
