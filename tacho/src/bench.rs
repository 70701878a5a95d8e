//! `tacho bench`: times each way of recording a value (a "path") against a baseline, which is the
//! least work that could do the same job.
//!
//! Each path is interleaved with its baseline, so that drift in the machine's speed affects both
//! equally. The report has both medians and their ratio. Only ratios are comparable between
//! machines.

use std::cell::RefCell;
use std::fmt;

use anyhow::{Context, bail};
use clap::{Args, Parser as _};
use serde::{Serialize, Serializer};

use crate::cli::Cli;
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

/// The results of a benchmark run.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    pub machine: Machine,
    pub build: Build,
    pub rounds: u32,
    #[serde(serialize_with = "serialize_with_met_flag")]
    pub rows: Vec<Row>,
}

/// Serializes each row with an extra key, `met`, which is whether the row is within its limit.
fn serialize_with_met_flag<S: Serializer>(rows: &[Row], serializer: S) -> Result<S::Ok, S::Error> {
    #[derive(Serialize)]
    struct RowWithMetFlag<'a> {
        #[serde(flatten)]
        row: &'a Row,
        met: bool,
    }
    serializer
        .collect_seq(rows.iter().map(|row| RowWithMetFlag { row, met: row.meets_its_limit() }))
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
            "{:<36}{:>14}{:>14}{:>9}{:>8}{:>7}  result  baseline",
            "path", "ns", "baseline ns", "ratio", "limit", "alloc"
        )?;
        for row in &self.rows {
            let allocations = row.allocations.map_or("—".to_owned(), |n| n.to_string());
            let result = if row.meets_its_limit() { "met" } else { "MISSED" };
            writeln!(
                f,
                "{:<36}{:>14.2}{:>14.2}{:>9.3}{:>8.2}{allocations:>7}  {result:<8}{}",
                row.path, row.ns, row.baseline_ns, row.ratio, row.limit, row.baseline
            )?;
        }
        let missed = self.rows.iter().filter(|row| !row.meets_its_limit()).count();
        writeln!(f, "{missed} of {} limits missed", self.rows.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missed_limit_is_shown_in_the_table_and_in_json() {
        let row = |path, ratio, limit| Row {
            path,
            ns: ratio,
            baseline: "b",
            baseline_ns: 1.0,
            ratio,
            limit,
            allocations: None,
        };
        let rows = vec![
            row("timer", 1.1, 1.2),
            row("timer_plain", 1.6, 1.3),
            row("raft_compare_no_probe", 0.9, 0.99),
        ];
        let report = Report { machine: Machine::current(), build: Build::CURRENT, rounds: 1, rows };

        let table = report.to_string();
        // Skip the machine, the build and the column names. The last line is the total.
        let missed: Vec<bool> = table.lines().skip(3).map(|line| line.contains("MISSED")).collect();
        assert_eq!(missed, [false, true, true, false], "{table}");
        assert!(table.ends_with("2 of 3 limits missed\n"), "{table}");

        let json = serde_json::to_value(&report).unwrap();
        let expected = serde_json::json!({
            "path": "timer_plain", "ns": 1.6, "baseline": "b", "baseline_ns": 1.0,
            "ratio": 1.6, "limit": 1.3, "allocations": null, "met": false,
        });
        assert_eq!(json["rows"][1], expected);
        assert_eq!(json["rows"][0]["met"], true);
    }
}
