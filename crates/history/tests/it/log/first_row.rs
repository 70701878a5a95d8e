//! The increments in a history's first row still count after the history is loaded from disk.

use crate::log::fixture::{START, TempDir, flush, seconds};
use std::ops::RangeInclusive;
use tachometer::query::{Answer, Query, Sample, Settings};
use tachometer::{History, ManualClock, Registry};
use test_support::manual_engine_with_clock;

/// The number of updates before a process's first snapshot. Extrapolation cannot recover them,
/// because each later snapshot has only one.
const BURST: u64 = 1_000;

/// Runs a process that starts in second `start`, and takes a snapshot in each of `snapshots`.
fn run_process(dir: &TempDir, start: u64, snapshots: RangeInclusive<u64>) -> History {
    let (registry, clock) = (Registry::new(), ManualClock::at(seconds(START + start)));
    let engine = manual_engine_with_clock(&registry, &clock);
    let history = History::builder().directory(dir.log()).start(&engine).unwrap();
    let work = registry.counter("work_total", "Work.").unwrap();
    let sizes = registry.histogram("size", "Sizes.").unwrap();
    clock.advance(seconds(snapshots.start() - start));
    for (index, _) in snapshots.enumerate() {
        for _ in 0..if index == 0 { BURST } else { 1 } {
            work.inc();
            sizes.record(7);
        }
        engine.refresh();
        clock.advance(seconds(1));
        // Keep the log's queue from overflowing.
        if index % 100 == 0 {
            flush(&history);
        }
    }
    flush(&history);
    history
}

fn open(dir: &TempDir) -> History {
    History::builder().directory(dir.log()).open().unwrap()
}

/// Checks the increase of both metrics in the five minutes up to `second`.
#[track_caller]
fn assert_increase(history: &History, second: u64, expected: f64) {
    let time_ms = (START + second) as i64 * 1_000;
    for text in [
        "increase(work_total[5m])",
        "rate(work_total[5m]) * 300",
        "increase(size_count[5m])",
        "histogram_count(increase(size[5m]))",
    ] {
        let result = Query::parse(text).unwrap().instant(history, time_ms, &Settings::default());
        let Ok(Answer::Vector(found)) = &result else { panic!("{text}: {result:?}") };
        let Sample::Float(actual) = found[0].value else { panic!("{text}: {result:?}") };
        assert!((actual - expected).abs() < 1e-6, "{text}: {actual}, expected {expected}");
    }
}

/// The time of a row (stored snapshot) in the 15-second tier, in seconds since `START`. That tier
/// stores the last snapshot of each step.
const COARSE_ROW: u64 = (START + 180).next_multiple_of(15) - 1 - START;

#[test]
fn the_finest_tier_counts_the_first_increments() {
    // With 0, the first snapshot has the same time as the engine's start.
    for first in [0, 1, 7] {
        let dir = TempDir::new();
        let live = run_process(&dir, 0, first..=first + 20);
        for history in [live, open(&dir)] {
            assert_increase(&history, first, BURST as f64);
            assert_increase(&history, first + 20, (BURST + 20) as f64);
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_coarse_tier_counts_the_first_increments() {
    let check = |history: History| {
        let updates = (BURST + COARSE_ROW - 1) as f64;
        assert_increase(&history, COARSE_ROW, updates);
        // Between rows, PromQL extrapolates the mean rate since the counter was zero.
        assert_increase(&history, COARSE_ROW + 3, updates + 3.0 * updates / COARSE_ROW as f64);
    };
    let dir = TempDir::new();
    check(run_process(&dir, 0, 1..=3_600));
    check(open(&dir));
    check(run_process(&dir, 3_610, 3_611..=3_612));
}

#[test]
#[ignore = "slow"]
fn a_restart_before_the_first_coarse_row_keeps_the_first_increments() {
    let dir = TempDir::new();
    drop(run_process(&dir, 0, 1..=1));
    let live = run_process(&dir, 2, 3..=3_600);
    for history in [live, open(&dir)] {
        assert_increase(&history, COARSE_ROW, (2 * BURST + COARSE_ROW - 3) as f64);
    }
}
