//! Kills a writing process repeatedly, and checks that all flushed rows (stored snapshots) survive
//! with the right values. A *generation* is the number of a snapshot within its run, from 1.

use crate::log::fixture::{START, TempDir, flush, seconds};
use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use tachometer::history::HistoryBuilder;
use tachometer::{Gauge, History, ManualClock, Registry};
use test_support::manual_engine_with_clock;
use test_support::random::Random;

/// Environment variables that pass the history directory and the run number to the child process.
const DIRECTORY: &str = "TACHOMETER_TEST_KILLED_IN";
const RUN_NUMBER: &str = "TACHOMETER_TEST_KILLED_LIFE";
/// The seconds between the starts of consecutive runs.
const RUN_SPACING: u64 = 100_000;
const RUNS: u64 = 12;
/// Enough gauges for rows of about 20 KB, so that a kill can interrupt a write.
const GAUGES: usize = 1_500;

/// A builder whose tiers and disk limit are large enough to keep every row of every run.
fn history_builder(directory: &Path) -> HistoryBuilder {
    let span = seconds(2 * RUNS * RUN_SPACING);
    let builder = History::builder().directory(directory);
    builder.tier(seconds(1), span).tier(seconds(60), span + seconds(1)).disk_bytes(4 << 30)
}

/// The expected value of a gauge in a snapshot. The factors are arbitrary primes.
fn level(gauge: usize, generation: u64) -> f64 {
    (generation * 7_919 + gauge as u64 * 104_729) as f64
}

/// Appends snapshots forever, and prints the latest generation after each flush.
fn append_forever(directory: &Path, run: u64) {
    let registry = Registry::new();
    let work = registry.counter("work_total", "Work.").unwrap();
    let size = registry.histogram("size", "Size.").unwrap();
    let metric = |index: usize| registry.metric("level", "Level.").label("at", index.to_string());
    let levels: Vec<Gauge> = (0..GAUGES).map(|index| metric(index).gauge().unwrap()).collect();
    let clock = ManualClock::at(seconds(START + run * RUN_SPACING));
    let engine = manual_engine_with_clock(&registry, &clock);
    let history = history_builder(directory).start(&engine).unwrap();
    let mut output = std::io::stdout().lock();
    let mut random = Random::new(run);
    for generation in 1.. {
        work.add(generation);
        size.record(generation);
        for (index, level_gauge) in levels.iter().enumerate() {
            level_gauge.set(level(index, generation));
        }
        clock.advance(seconds(1));
        engine.refresh();
        if random.below(4) == 0 {
            flush(&history);
            writeln!(output, "written {generation}").unwrap();
            output.flush().unwrap();
        }
    }
}

/// Starts a child process, and kills it after it has flushed at least `min_flushed` snapshots.
/// Returns the last generation that the child reported as flushed.
fn run_and_kill(directory: &Path, run: u64, min_flushed: u64, random: &mut Random) -> u64 {
    let mut child = test_support::process::current_test_command()
        .env(DIRECTORY, directory)
        .env(RUN_NUMBER, run.to_string())
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let mut written = lines.filter_map(|line| line.ok()?.strip_prefix("written ")?.parse().ok());
    let mut last: u64 = written.by_ref().find(|generation| *generation >= min_flushed).unwrap_or(0);
    assert!(last >= min_flushed, "run {run} exited before it was killed");
    // Kill the child at a random point in its work.
    std::thread::sleep(Duration::from_micros(random.below(20_000)));
    child.kill().unwrap();
    child.wait().unwrap();
    // Read the remaining reports.
    last = written.last().unwrap_or(0).max(last);
    last
}

#[test]
#[ignore = "slow"]
fn flushed_rows_survive_a_kill_at_any_moment() {
    // The child process runs this same test, with these variables set.
    if let (Some(directory), Ok(run)) = (std::env::var_os(DIRECTORY), std::env::var(RUN_NUMBER)) {
        return append_forever(&PathBuf::from(directory), run.parse().unwrap());
    }
    let dir = TempDir::new();
    let directory = dir.log();
    let mut random = Random::new(11);
    // The number of rows that each run left on disk.
    let mut rows_by_run: BTreeMap<u64, u64> = BTreeMap::new();
    for run in 0..RUNS {
        let min_flushed = 1 + random.below(60);
        let written = run_and_kill(&directory, run, min_flushed, &mut random);
        // This engine takes no snapshots, so it adds no rows.
        let registry = Registry::new();
        let engine = manual_engine_with_clock(&registry, &ManualClock::at(seconds(START)));
        let history = history_builder(&directory).start(&engine).unwrap();
        let window = |name: &str, labels: &[(&str, &str)]| {
            history.between(name, labels, Duration::ZERO, seconds(2 * START)).unwrap()
        };
        let work = window("work_total", &[]);
        let mut found: BTreeMap<u64, u64> = BTreeMap::new();
        for (time, value) in work.series().next().unwrap().points() {
            let since = time.as_secs() - START;
            let (run, generation) = (since / RUN_SPACING, since % RUN_SPACING);
            if let Some(value) = value {
                assert_eq!(value, (generation * (generation + 1) / 2) as f64, "at {since}");
                let last = found.insert(run, generation).unwrap_or(0);
                assert_eq!(generation, last + 1, "no row of run {run} is missing");
            }
        }
        let loaded = found[&run];
        assert!(
            loaded >= written,
            "run {run}: {written} snapshots were flushed, {loaded} were loaded"
        );
        rows_by_run.insert(run, loaded);
        assert_eq!(found, rows_by_run, "earlier runs are unchanged");
        let total: u64 = rows_by_run.values().map(|last| last * (last + 1) / 2).sum();
        assert_eq!(work.increase().unwrap(), total);
        assert_eq!(window("size", &[]).count().unwrap(), rows_by_run.values().sum::<u64>());
        assert_eq!(window("size", &[]).sum().unwrap(), u128::from(total));
        let gauge = random.below(GAUGES as u64) as usize;
        let levels = window("level", &[("at", &gauge.to_string())]);
        for (time, value) in levels.series().next().unwrap().points() {
            let generation = (time.as_secs() - START) % RUN_SPACING;
            assert!(value.is_none_or(|value| value == level(gauge, generation)), "{gauge}");
        }
        // Only the row being written in each tier can be damaged.
        assert!(history.damage().len() <= 2, "{:?}", history.damage());
        for damage in history.damage() {
            assert!(damage.reason.contains("ends in the middle"), "{damage}");
        }
    }
}
