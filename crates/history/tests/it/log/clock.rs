//! After a clock jump, a suspension of the machine or a restart with a different clock, the history
//! retains its rows (stored snapshots), and its latest row is at the current time.
//!
//! The `n`th step of a [`Run`] adds `n` to the counter, so `n` steps add `n * (n + 1) / 2`: 6 for
//! 3 steps, 55 for 10 and 210 for 20.

use crate::log::fixture::{Run, START, TempDir, builder, points, seconds};
use tachometer::History;
use test_support::loopback::WAIT_TIMEOUT;

const TWO_DAYS: u64 = 2 * 86_400;

/// The counter's increase over the last `span` seconds.
fn increase_over(history: &History, span: u64) -> u64 {
    history.window("work_total", &[], seconds(span)).unwrap().increase().unwrap()
}

#[test]
#[ignore = "slow"]
fn rows_survive_a_long_gap() {
    let dir = TempDir::new();
    let mut run = Run::begin(0);
    let history = builder(&dir.log()).start(&run.engine).unwrap();
    run.steps(3_300);
    let retained_range = history.kept().unwrap();
    assert_eq!(
        retained_range,
        (seconds(START + 4), seconds(START + 3_300)),
        "the oldest row ends the first step"
    );
    // The wall clock and the monotonic clock both advance, as when the machine is suspended.
    run.clock.advance(seconds(TWO_DAYS));
    run.steps(100);
    history.sync(WAIT_TIMEOUT).unwrap();
    assert_eq!(
        history.kept().unwrap(),
        (retained_range.0, retained_range.1 + seconds(TWO_DAYS + 100))
    );
    assert_eq!(increase_over(&history, 2 * TWO_DAYS), 3_400 * 3_401 / 2);
    drop((history, run));
    let run = Run::begin(2 * TWO_DAYS);
    let history = builder(&dir.log()).start(&run.engine).unwrap();
    assert_eq!(history.kept().unwrap().0, retained_range.0);
    assert_eq!(increase_over(&history, 3 * TWO_DAYS), 3_400 * 3_401 / 2);
}

#[test]
#[ignore = "slow"]
fn rows_from_before_a_gap_expire_once_enough_new_rows_are_recorded() {
    let dir = TempDir::new();
    let mut run = Run::begin(0);
    let history = builder(&dir.log()).start(&run.engine).unwrap();
    run.steps(1_300);
    run.clock.advance(seconds(TWO_DAYS));
    run.steps(5_000);
    history.sync(WAIT_TIMEOUT).unwrap();
    let oldest = history.kept().unwrap().0.as_secs();
    assert!(oldest > START + TWO_DAYS, "the log keeps an hour plus a block of twenty minutes");
    assert!(history.persistence().unwrap().deleted_segments > 0);
}

#[test]
fn rows_with_future_timestamps_are_kept_and_do_not_hide_new_rows() {
    let dir = TempDir::new();
    let run_process = |second: u64, steps: u64| {
        let mut run = Run::begin(second);
        let history = builder(&dir.log()).start(&run.engine).unwrap();
        run.steps(steps);
        (history, run)
    };
    drop(run_process(0, 50));
    // This process's clock is ahead.
    drop(run_process(TWO_DAYS, 3));
    // The expected points of the gauge in `seconds`, for a process that started at `start`.
    let levels = |seconds: std::ops::RangeInclusive<u64>, start: u64| {
        seconds.map(move |second| (second, 10.0 * (second - start) as f64))
    };
    let (history, run) = run_process(100, 20);
    // The three rows from the future are shifted back, so that they end where this process starts.
    let expected: Vec<_> =
        levels(1..=50, 0).chain(levels(98..=100, 97)).chain(levels(101..=120, 100)).collect();
    assert_eq!(points(&history, "level"), expected);
    assert_eq!(history.kept(), Some((seconds(START + 1), seconds(START + 120))));
    assert_eq!(increase_over(&history, 20), 210);
    assert_eq!(increase_over(&history, 1_000), 50 * 51 / 2 + 6 + 210);
    drop((history, run));
    // The next process sees the same rows, and so does a process whose clock is later than all of
    // the stored times.
    let (history, run) = run_process(130, 10);
    assert!(history.damage().is_empty());
    assert_eq!(increase_over(&history, 10), 55);
    assert_eq!(increase_over(&history, 1_000), 50 * 51 / 2 + 6 + 210 + 55);
    drop((history, run));
    let (history, _run) = run_process(2 * TWO_DAYS, 10);
    assert_eq!(history.kept().unwrap().1, seconds(START + 2 * TWO_DAYS + 10));
    assert_eq!(increase_over(&history, 3 * TWO_DAYS), 50 * 51 / 2 + 6 + 210 + 55 + 55);
}

#[test]
fn correcting_the_clock_loses_no_rows() {
    let dir = TempDir::new();
    let mut first_run = Run::begin(4_000);
    let history = builder(&dir.log()).start(&first_run.engine).unwrap();
    first_run.steps(50);
    drop((history, first_run));
    // Ten seconds later, a process starts with a clock that is an hour behind. The first run's rows
    // appear just before that start, until the clock is corrected after ten seconds.
    let mut run = Run::begin(460);
    let history = builder(&dir.log()).start(&run.engine).unwrap();
    run.steps(10);
    assert_eq!(history.kept(), Some((seconds(START + 411), seconds(START + 470))));
    run.clock.set_wall(seconds(START + 4_070));
    run.steps(400);
    assert_eq!(history.kept(), Some((seconds(START + 4_004), seconds(START + 4_470))));
}
