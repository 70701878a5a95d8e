//! `tacho bench`: times each way of recording a value (a "path") against a baseline, which is the
//! least work that could do the same job. It checks that each update takes less than
//! [`UPDATE_LIMIT_NS`] and does not allocate.
//!
//! Each path is interleaved with its baseline, so that drift in the machine's speed affects both
//! equally. The report has both medians and their ratio. The ratios have no limits.

use std::cell::RefCell;
use std::fmt;

use anyhow::{Context, bail};
use clap::{Args, Parser as _};
use serde::{Serialize, Serializer};

use crate::cli::Cli;
use crate::compare::{self, Build, Comparison, Cost};
use crate::raft::cluster::Cluster;
use crate::{run, terminal};
pub use tacho_bench::{CountingAllocator, Machine, Row};
use tacho_bench::{UPDATE_LIMIT_NS, Work, cut, median, paths, text};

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

/// The results of a benchmark run.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    pub machine: Machine,
    pub build: Build,
    pub rounds: u32,
    #[serde(serialize_with = "serialize_with_limits")]
    pub rows: Vec<Row>,
}

/// Serializes each row with its limit and whether it is met.
fn serialize_with_limits<S: Serializer>(rows: &[Row], serializer: S) -> Result<S::Ok, S::Error> {
    #[derive(Serialize)]
    struct RowWithLimit<'a> {
        #[serde(flatten)]
        row: &'a Row,
        /// The worst acceptable ratio. Programs expect a number, even if any ratio is acceptable.
        limit: f64,
        met: bool,
    }
    serializer.collect_seq(rows.iter().map(|row| {
        let limit = match row.work {
            Work::Update => UPDATE_LIMIT_NS / row.baseline_ns,
            Work::Read => f64::MAX,
            Work::RaftWrite => 0.0,
        };
        RowWithLimit { row, limit, met: row.is_within_limits().unwrap_or(true) }
    }))
}

/// Runs the benchmarks that `args` selects.
pub fn run(args: &BenchArgs) -> anyhow::Result<Report> {
    let mut rows = Vec::new();
    let all_names = RefCell::new(Vec::new());
    let is_selected = |name: &str| {
        all_names.borrow_mut().push(name.to_owned());
        name.contains(&args.only)
    };
    // Run the Raft comparison first. Otherwise its snapshots would also read the series and the
    // per-thread storage that the other benchmarks leave behind.
    //
    // `|` does not short-circuit, so `is_selected` adds both names to `all_names`.
    let is_raft_selected = is_selected("raft_compare") | is_selected("raft_compare_no_probe");
    let raft_rows = if is_raft_selected { Some(compare_raft(args.rounds)?) } else { None };
    paths::run(args.rounds, &is_selected, &mut rows);
    cut::run(args.rounds, &is_selected, &mut rows).context("cannot measure snapshots")?;
    text::run(args.rounds, &is_selected, &mut rows).context("cannot measure scrapes")?;
    rows.extend(raft_rows.into_iter().flatten().filter(|row| row.path.contains(&args.only)));
    if rows.is_empty() {
        bail!(
            "no benchmark name contains {:?}; the benchmarks are {}",
            args.only,
            all_names.take().join(", ")
        );
    }
    Ok(Report { machine: Machine::current(), build: Build::CURRENT, rounds: args.rounds, rows })
}

/// Runs `--compare` on an in-memory Raft cluster with 256 clients. Returns one row per baseline:
/// the same cluster with its probe (its instrumentation) paused, and a cluster with no probe. The
/// ratios compare throughput, so higher is better.
fn compare_raft(rounds: u32) -> anyhow::Result<[Row; 2]> {
    let command = "tacho --compare --clients 256 --for 1s --log memory --listen off --workers 2";
    let mut args = Cli::try_parse_from(command.split(' '))?.raft;
    args.run.rounds = Some(rounds);
    terminal::log_line(format_args!(
        "raft_compare: measuring a Raft cluster's throughput with metrics, with its probe paused \
         and with no probe, in {rounds} rounds. Each line below is one trial, and the \
         table has the medians."
    ));
    let runtime = run::runtime(args.run.workers)?;
    let Comparison { paused, no_probe, .. } =
        run::block_on(&runtime, compare::compare::<Cluster>(&args))?;
    let row = |path, baseline, cost: Cost| {
        let ns = |rate: fn(&compare::Round) -> f64| {
            median(cost.rounds.iter().map(|round| 1e9 / rate(round)).collect())
        };
        Row {
            path,
            work: Work::RaftWrite,
            ns: ns(|round| round.with_metrics),
            baseline,
            baseline_ns: ns(|round| round.without_metrics),
            ratio: cost.median_ratio,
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
            "{:<36}{:>14}{:>7}  result{:>14}{:>9}  baseline",
            "path", "ns", "alloc", "baseline ns", "ratio"
        )?;
        for row in &self.rows {
            let allocations = row.allocations.map_or("—".to_owned(), |n| n.to_string());
            let result =
                row.is_within_limits().map_or("—", |is_met| if is_met { "met" } else { "MISSED" });
            writeln!(
                f,
                "{:<36}{:>14.2}{allocations:>7}  {result:<6}{:>14.2}{:>9.3}  {}",
                row.path, row.ns, row.baseline_ns, row.ratio, row.baseline
            )?;
        }
        let results = || self.rows.iter().filter_map(Row::is_within_limits);
        let (met, total) = (results().filter(|is_met| *is_met).count(), results().count());
        if total > 0 {
            writeln!(
                f,
                "{met} of {total} updates take under {UPDATE_LIMIT_NS} ns and do not allocate"
            )?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_update_that_is_slow_or_allocates_is_missed() {
        let row = |work, ns, allocations| Row {
            path: "p",
            work,
            ns,
            baseline: "b",
            baseline_ns: 2.0,
            ratio: ns / 2.0,
            allocations,
        };
        let rows = vec![
            row(Work::Update, 99.0, Some(0)),
            row(Work::Update, 100.0, Some(0)),
            row(Work::Update, 1.0, Some(1)),
            row(Work::Read, 1e6, Some(420)),
            row(Work::RaftWrite, 1.0, None),
        ];
        let report = Report { machine: Machine::current(), build: Build::CURRENT, rounds: 1, rows };

        let table = report.to_string();
        // Skip the machine, the build and the column names.
        let results = table.lines().skip(3).filter_map(|line| line.split_whitespace().nth(3));
        assert!(results.take(5).eq(["met", "MISSED", "MISSED", "—", "—"]), "{table}");
        assert!(
            table.ends_with("1 of 3 updates take under 100 ns and do not allocate\n"),
            "{table}"
        );

        let json = serde_json::to_value(&report).unwrap();
        let expected = serde_json::json!({
            "path": "p", "ns": 100.0, "baseline": "b", "baseline_ns": 2.0,
            "ratio": 50.0, "limit": 50.0, "allocations": 0, "met": false,
        });
        assert_eq!(json["rows"][1], expected);
        let rows = json["rows"].as_array().unwrap();
        assert!(rows.iter().map(|row| row["met"] == true).eq([true, false, false, true, true]));
        assert!(rows.iter().all(|row| row["limit"].is_f64()), "{json}");
    }
}
