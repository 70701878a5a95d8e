//! Runs a Raft cluster and its monitoring as real processes, injects seeded faults, and scores
//! what an operator is told. See README.md. It needs Linux.

mod canary;
mod clients;
mod cluster;
mod fault;
mod generated;
mod inject;
mod journal;
mod monitor;
mod operator;
mod plan;
mod process;
mod proxy;
mod record;
mod recording;
mod replay;
mod report;
mod routine;
mod run;
mod score;
mod wrong_causes;

use anyhow::{Context as _, ensure};
use clap::{Parser, Subcommand};
use cluster::Addresses;
use plan::{Application, Kind, Plan, Title};
use report::Run;
use run::Recorder;
use score::Score;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Mutex;
use std::time::Instant;
use std::{env, fs, thread};
use tacho::fleet::FleetArgs;

/// Injects faults into a cluster of real processes, and scores what the monitoring reports.
#[derive(Debug, Parser)]
#[command(disable_help_subcommand = true)]
struct Args {
    #[command(subcommand)]
    child: Option<Child>,
    /// Seeds and ranges of seeds, such as 3,7,100..200. A range excludes its end.
    #[arg(long, default_value = "0..39", value_delimiter = ',', value_parser = parse_seeds)]
    seeds: Vec<Range<u64>>,
    /// Let each seed generate a combination of faults, instead of selecting a kind.
    #[arg(long, conflicts_with_all = ["kind", "prometheus", "replay", "smoke"])]
    generated: bool,
    /// Let the nodes use sampled timing, which takes effect from a --rate of about 500 on.
    #[arg(long, conflicts_with = "replay")]
    sampled_timing: bool,
    /// Send this many writes per second, instead of the number that the seed selects.
    #[arg(long, conflicts_with = "replay", value_parser = clap::value_parser!(u32).range(1..))]
    rate: Option<u32>,
    /// Run with or without a canary, instead of letting the seed choose.
    #[arg(long, conflicts_with = "replay")]
    canary: Option<bool>,
    /// Run only the seeds of these kinds.
    #[arg(long, value_delimiter = ',')]
    kind: Vec<Kind>,
    /// Run only the seeds of these applications.
    #[arg(long, value_delimiter = ',')]
    application: Vec<Application>,
    /// Watch the nodes with Prometheus, Alertmanager and `tacho diagnose` instead of a fleet.
    #[arg(long)]
    prometheus: bool,
    /// Keep the inputs of each run in this directory, for --replay.
    #[arg(long, value_name = "DIR", conflicts_with_all = ["prometheus", "tacho"])]
    record: Option<PathBuf>,
    /// Score these recordings, or those in these directories, instead of running clusters.
    #[arg(long, value_name = "PATH", num_args = 1..)]
    #[arg(conflicts_with_all = ["seeds", "kind", "application", "prometheus", "record", "smoke"])]
    #[arg(conflicts_with_all = ["node", "raft_node", "tacho", "data", "list"])]
    replay: Vec<PathBuf>,
    /// Require every check to pass in every run, whatever its target and wrong-causes.txt say.
    #[arg(long)]
    strict: bool,
    /// Make only the checks that a busy machine cannot fail, and run only the kinds that allow it.
    #[arg(long, conflicts_with_all = ["prometheus", "record"])]
    smoke: bool,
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

/// The processes that the drill starts from its own program.
#[derive(Debug, Subcommand)]
enum Child {
    #[command(hide = true)]
    Fleet {
        #[command(flatten)]
        args: Box<FleetArgs>,
        #[arg(long)]
        journal_in: PathBuf,
    },
    #[command(hide = true)]
    ReplayOne { path: PathBuf },
}

fn parse_seeds(text: &str) -> anyhow::Result<Range<u64>> {
    match text.split_once("..") {
        Some((start, end)) => Ok(start.parse()?..end.parse()?),
        None => Ok(text.parse().map(|seed: u64| seed..seed.saturating_add(1))?),
    }
}

/// The mode and the programs of all live runs.
struct Setup {
    sampled_timing: bool,
    smoke: bool,
    record: Option<PathBuf>,
    prometheus: bool,
    node: PathBuf,
    raft_node: PathBuf,
    tacho: PathBuf,
    preload: PathBuf,
}

impl Setup {
    fn find(args: &Args) -> anyhow::Result<Self> {
        let drill = env::current_exe()?;
        let find = |path: Option<PathBuf>, name: &str| {
            let path = path.unwrap_or_else(|| drill.with_file_name(name));
            path.canonicalize().with_context(|| {
                format!("cannot find {}; `./check drill` builds it", path.display())
            })
        };
        let tacho = if args.record.is_some() { Some(drill.clone()) } else { args.tacho.clone() };
        Ok(Self {
            sampled_timing: args.sampled_timing,
            smoke: args.smoke,
            record: args.record.clone(),
            node: find(args.node.clone(), "cluster-node")?,
            raft_node: find(args.raft_node.clone(), "raft-node")?,
            prometheus: args.prometheus,
            tacho: find(tacho, "tacho")?,
            preload: find(None, "examples/libdrill_disk.so")?,
        })
    }
}

/// Runs one plan and prints its result. Returns `None` if the run could not be completed.
fn run_and_print(plan: &Plan, args: &Args, setup: &Setup, slot: u16) -> Option<Run> {
    let recorder = Recorder::new();
    let mut details = String::new();
    let prefix = format!("drill-{}-", plan.seed);
    let directory = tempfile::Builder::new().prefix(&prefix).tempdir_in(&args.data);
    let result = directory.context("cannot create a directory in --data").and_then(|directory| {
        let (addresses, path) = (Addresses::new(slot), directory.path());
        let result = run::run(plan, setup, addresses, path, &recorder, args.verbose);
        if args.verbose {
            let timeline = recorder.record().timeline();
            details = format!("{timeline}    files: {}\n", directory.keep().display());
        }
        result
    });
    match result {
        Ok(score) => Some(conclude(plan.title(), score, &details, args)),
        Err(error) => {
            print!("{plan} | ERROR {error:#}\n{details}");
            None
        }
    }
}

/// The same for a recording.
fn replay_and_print(path: &Path, args: &Args) -> Option<Run> {
    let print_error = |error: &anyhow::Error| println!("{} | ERROR {error:#}", path.display());
    let replay::Outcome { title, score, timeline } =
        replay::in_child(path).inspect_err(print_error).ok()?;
    let details = if args.verbose { timeline.as_str() } else { "" };
    Some(conclude(title, score, details, args))
}

/// Excuses the wrong cause of a listed seed, and prints the run's line.
fn conclude(title: Title, mut score: Score, details: &str, args: &Args) -> Run {
    if !args.strict && !args.smoke && wrong_causes::is_listed(&title) {
        wrong_causes::excuse(&mut score);
    }
    print!("{} | {}\n{details}", title.plan, report::line(&score));
    (title.kind, title.application, score)
}

fn main() -> ExitCode {
    let result = drill(&Args::parse()).inspect_err(|error| eprintln!("drill: {error:#}"));
    if result.is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn drill(args: &Args) -> anyhow::Result<()> {
    match &args.child {
        Some(Child::Fleet { args, journal_in }) => journal::run_fleet(args, journal_in),
        Some(Child::ReplayOne { path }) => replay::print_outcome(path),
        None if args.replay.is_empty() => run_live(args),
        None => score_all(args, &replay::find(&args.replay)?, 0.0, |path, _| {
            replay_and_print(path, args)
        }),
    }
}

fn run_live(args: &Args) -> anyhow::Result<()> {
    let plan = if args.generated { Plan::generate } else { Plan::new };
    let plans = args.seeds.iter().cloned().flatten().map(plan);
    let is_selected = |plan: &Plan| {
        (args.kind.is_empty() || args.kind.contains(&plan.kind))
            && (args.application.is_empty() || args.application.contains(&plan.application))
            && !(args.prometheus && plan.kind.needs_fleet())
            && !(args.record.is_some() && plan.stalls_fleet())
            && (!args.smoke || plan.kind.suits_smoke())
    };
    let mut plans: Vec<Plan> = plans.filter(is_selected).collect();
    if let Some(is_wanted) = args.canary {
        plans = plans.into_iter().map(|plan| plan.with_canary(is_wanted)).collect();
    }
    if let Some(rate) = args.rate {
        plans
            .iter_mut()
            .for_each(|plan| (plan.writes_per_second, plan.clients) = (rate, rate.min(8)));
    }
    ensure!(!plans.is_empty(), "no seed is selected; pass a longer range to --seeds");
    if args.list {
        plans.iter().for_each(|plan| println!("{plan}"));
        return Ok(());
    }
    let setup = Setup::find(args)?;
    if let Some(directory) = &args.record {
        fs::create_dir_all(directory)
            .with_context(|| format!("cannot create {}", directory.display()))?;
    }
    process::catch_interrupts();
    // A long run that started last would end long after the others.
    let is_long =
        |plan: &Plan| plan.is_long || plan.scenario.as_ref().is_some_and(|it| it.seconds() > 110.0);
    plans.sort_by_key(|plan| !is_long(plan));
    // Starting all clusters at once would starve them.
    score_all(args, &plans, 0.5, |plan, slot| run_and_print(plan, args, &setup, slot))
}

/// Calls `run` with each plan or recording and the number of its job, and judges the scores. The
/// jobs start `stagger` seconds apart.
fn score_all<T: Sync>(
    args: &Args,
    plans: &[T],
    stagger: f64,
    run: impl Fn(&T, u16) -> Option<Run> + Sync,
) -> anyhow::Result<()> {
    let (start, queue, scores) = (Instant::now(), Mutex::new(plans.iter()), Mutex::new(Vec::new()));
    let next = || queue.lock().unwrap().next().filter(|_| !process::is_interrupted());
    let work = |slot: u16| {
        let _ = process::sleep(stagger * f64::from(slot));
        while let Some(plan) = next() {
            let score = run(plan, slot);
            scores.lock().unwrap().extend(score);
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
    report::judge(&scores, args.prometheus, args.strict || args.smoke)
}
