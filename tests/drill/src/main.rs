//! Runs a Raft cluster and its monitoring as real processes, injects seeded faults, and scores
//! what an operator is told. See README.md. It needs Linux.

mod clients;
mod cluster;
mod fault;
mod inject;
mod monitor;
mod operator;
mod plan;
mod process;
mod proxy;
mod record;
mod report;
mod routine;
mod run;
mod score;

use anyhow::{Context as _, ensure};
use clap::Parser;
use cluster::Addresses;
use plan::{Application, Kind, Plan};
use run::Recorder;
use score::Score;
use std::ops::Range;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Mutex;
use std::time::Instant;
use std::{env, thread};

/// Injects faults into a cluster of real processes, and scores what the monitoring reports.
#[derive(Debug, Parser)]
struct Args {
    /// Seeds and ranges of seeds, such as 3,7,100..200. A range excludes its end.
    #[arg(long, default_value = "0..39", value_delimiter = ',', value_parser = parse_seeds)]
    seeds: Vec<Range<u64>>,
    /// Run only the seeds of these kinds.
    #[arg(long, value_delimiter = ',')]
    kind: Vec<Kind>,
    /// Run only the seeds of these applications.
    #[arg(long, value_delimiter = ',')]
    application: Vec<Application>,
    /// Watch the nodes with Prometheus, Alertmanager and `tacho diagnose` instead of a fleet.
    #[arg(long)]
    prometheus: bool,
    /// Number of runs at a time.
    #[arg(long, default_value_t = 6, value_parser = clap::value_parser!(u16).range(1..=Addresses::SLOTS.into()))]
    jobs: u16,
    /// The example's binary [default: cluster-node, beside this program].
    #[arg(long)]
    node: Option<PathBuf>,
    /// The second application's binary [default: raft-node, beside this program].
    #[arg(long)]
    raft_node: Option<PathBuf>,
    /// The monitoring's binary [default: tacho, beside this program].
    #[arg(long)]
    tacho: Option<PathBuf>,
    /// Directory for the files of the runs. The default is in memory, so that the machine's own
    /// disk adds no faults.
    #[arg(long, default_value = "/dev/shm")]
    data: PathBuf,
    /// Print how each dashboard changes, and keep each run's logs and metrics.
    #[arg(long, short)]
    verbose: bool,
    /// Only print what each seed would do.
    #[arg(long)]
    list: bool,
}

fn parse_seeds(text: &str) -> anyhow::Result<Range<u64>> {
    match text.split_once("..") {
        Some((start, end)) => Ok(start.parse()?..end.parse()?),
        None => Ok(text.parse().map(|seed: u64| seed..seed.saturating_add(1))?),
    }
}

/// The programs that all runs use.
struct Setup {
    prometheus: bool,
    node: PathBuf,
    raft_node: PathBuf,
    tacho: PathBuf,
    preload: PathBuf,
}

impl Setup {
    fn find(args: &Args) -> anyhow::Result<Self> {
        let drill = env::current_exe()?;
        let find = |path: Option<PathBuf>, name: &str, package: &str| {
            let path = path.unwrap_or_else(|| drill.with_file_name(name));
            path.canonicalize().with_context(|| {
                format!("cannot find {}; run `cargo build -p {package}`", path.display())
            })
        };
        Ok(Self {
            node: find(args.node.clone(), "cluster-node", "cluster-node")?,
            raft_node: find(args.raft_node.clone(), "raft-node", "raft-node")?,
            prometheus: args.prometheus,
            tacho: find(args.tacho.clone(), "tacho", "tacho")?,
            preload: find(None, "libdrill_disk.so", "drill")?,
        })
    }
}

/// Runs one plan and prints its result. Returns `None` if the run could not be completed.
fn run_and_print(plan: &Plan, args: &Args, setup: &Setup, slot: u16) -> Option<Score> {
    let recorder = Recorder::new();
    let mut details = String::new();
    let prefix = format!("drill-{}-", plan.seed);
    let directory = tempfile::Builder::new().prefix(&prefix).tempdir_in(&args.data);
    let result = directory.context("cannot create a directory in --data").and_then(|directory| {
        let (addresses, path) = (Addresses { slot }, directory.path());
        let result = run::run(plan, setup, addresses, path, &recorder, args.verbose);
        if args.verbose {
            details = format!("{}    files: {}\n", recorder.timeline(), directory.keep().display());
        }
        result
    });
    let line = result.as_ref().map_or_else(|error| format!("ERROR {error:#}"), report::line);
    print!("{plan} | {line}\n{details}");
    result.ok()
}

fn main() -> ExitCode {
    let result = drill(&Args::parse()).inspect_err(|error| eprintln!("drill: {error:#}"));
    if result.is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn drill(args: &Args) -> anyhow::Result<()> {
    let plans = args.seeds.iter().cloned().flatten().map(Plan::new);
    let is_selected = |plan: &Plan| {
        (args.kind.is_empty() || args.kind.contains(&plan.kind))
            && (args.application.is_empty() || args.application.contains(&plan.application))
            && !(args.prometheus && plan.kind.needs_fleet())
    };
    let mut plans: Vec<Plan> = plans.filter(is_selected).collect();
    ensure!(!plans.is_empty(), "no seed is selected; pass a longer range to --seeds");
    if args.list {
        plans.iter().for_each(|plan| println!("{plan}"));
        return Ok(());
    }
    let setup = Setup::find(args)?;
    process::catch_interrupts();
    // A long run that started last would end long after the others.
    plans.sort_by_key(|plan| !plan.is_long);

    let (start, queue, scores) = (Instant::now(), Mutex::new(plans.iter()), Mutex::new(Vec::new()));
    let next = || queue.lock().unwrap().next().filter(|_| !process::is_interrupted());
    let work = |slot: u16| {
        // Starting all clusters at once would starve them.
        let _ = process::sleep(0.5 * f64::from(slot));
        while let Some(plan) = next() {
            let score = run_and_print(plan, args, &setup, slot);
            scores.lock().unwrap().extend(score.map(|score| (plan.kind, plan.application, score)));
        }
    };
    thread::scope(|scope| {
        for slot in (0..args.jobs).take(plans.len()) {
            scope.spawn(move || work(slot));
        }
    });

    let scores = scores.into_inner()?;
    println!("\n{}", report::table(&scores));
    let per_run = |who| process::cpu_seconds(who) / plans.len() as f64;
    println!(
        "{} runs in {} s. CPU time per run: {:.1} s in the nodes and the monitoring, {:.1} s in the drill.",
        plans.len(),
        start.elapsed().as_secs(),
        per_run(libc::RUSAGE_CHILDREN),
        per_run(libc::RUSAGE_SELF),
    );
    ensure!(scores.len() == plans.len(), "{} runs were not completed", plans.len() - scores.len());
    let missed = report::missed_targets(&scores, args.prometheus);
    ensure!(missed.is_empty(), "these checks missed their targets: {missed:?}");
    Ok(())
}
