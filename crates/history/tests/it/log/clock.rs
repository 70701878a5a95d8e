//! Clocks that jump, machines that sleep, and processes that begin with another clock: what was kept stays, and now is now.

use crate::log::stand::{Folder, Life, START, builder, points, seconds};
use tachometer::History;
use test_support::loopback::PATIENCE;

const DAYS: u64 = 2 * 86_400;

/// What the last `span` seconds counted.
fn counted(history: &History, span: u64) -> u64 {
    history.window("work_total", &[], seconds(span)).unwrap().increase().unwrap()
}

#[test]
fn what_was_kept_is_there_after_a_long_gap() {
    let folder = Folder::new();
    let mut life = Life::begin(0);
    let history = builder(&folder.log()).start(&life.engine).unwrap();
    life.steps(3_300);
    let kept = history.kept().unwrap();
    assert_eq!(kept, (seconds(START + 4), seconds(START + 3_300)), "from the first step on");
    // Both clocks go on: the machine sleeps.
    life.clock.advance(seconds(DAYS));
    life.steps(100);
    history.sync(PATIENCE).unwrap();
    assert_eq!(history.kept().unwrap(), (kept.0, kept.1 + seconds(DAYS + 100)));
    assert_eq!(counted(&history, 2 * DAYS), 3_400 * 3_401 / 2);
    drop((history, life));
    let life = Life::begin(2 * DAYS);
    let history = builder(&folder.log()).start(&life.engine).unwrap();
    assert_eq!(history.kept().unwrap().0, kept.0);
    assert_eq!(counted(&history, 3 * DAYS), 3_400 * 3_401 / 2);
}

#[test]
fn rows_age_by_what_was_recorded_since() {
    let folder = Folder::new();
    let mut life = Life::begin(0);
    let history = builder(&folder.log()).start(&life.engine).unwrap();
    life.steps(1_300);
    life.clock.advance(seconds(DAYS));
    life.steps(5_000);
    history.sync(PATIENCE).unwrap();
    let oldest = history.kept().unwrap().0.as_secs();
    assert!(oldest > START + DAYS, "an hour, and a block of twenty minutes");
    assert!(history.persistence().unwrap().deleted_segments > 0);
}

#[test]
fn rows_in_the_future_of_a_process_neither_hide_now_nor_vanish() {
    let folder = Folder::new();
    let life = |second: u64, steps: u64| {
        let mut life = Life::begin(second);
        let history = builder(&folder.log()).start(&life.engine).unwrap();
        life.steps(steps);
        (history, life)
    };
    drop(life(0, 50));
    // With a clock that is ahead.
    drop(life(DAYS, 3));
    let at = |seconds: std::ops::RangeInclusive<u64>, first: u64| {
        seconds.map(move |second| (second, 10.0 * (second - first) as f64))
    };
    let (history, _life) = life(100, 20);
    let known: Vec<_> = at(1..=50, 0).chain(at(98..=100, 97)).chain(at(101..=120, 100)).collect();
    assert_eq!(points(&history, "level"), known);
    assert_eq!(history.kept(), Some((seconds(START + 1), seconds(START + 120))));
    assert_eq!(counted(&history, 20), 210);
    assert_eq!(counted(&history, 1_000), 50 * 51 / 2 + 6 + 210);
    drop((history, _life));
    // The next one finds the same, and so does one whose clock has passed them all.
    let (history, _life) = life(130, 10);
    assert!(history.damage().is_empty());
    assert_eq!(counted(&history, 10), 55);
    assert_eq!(counted(&history, 1_000), 50 * 51 / 2 + 6 + 210 + 55);
    drop((history, _life));
    let (history, _life) = life(2 * DAYS, 10);
    assert_eq!(history.kept().unwrap().1, seconds(START + 2 * DAYS + 10));
    assert_eq!(counted(&history, 3 * DAYS), 50 * 51 / 2 + 6 + 210 + 55 + 55);
}

#[test]
fn a_clock_that_is_mended_later_costs_nothing() {
    let folder = Folder::new();
    let mut before = Life::begin(4_000);
    let history = builder(&folder.log()).start(&before.engine).unwrap();
    before.steps(50);
    drop((history, before));
    // Ten seconds later a process begins whose clock is an hour behind, and mended after ten seconds.
    let mut life = Life::begin(460);
    let history = builder(&folder.log()).start(&life.engine).unwrap();
    life.steps(10);
    assert_eq!(history.kept(), Some((seconds(START + 411), seconds(START + 470))));
    life.clock.set_wall(seconds(START + 4_070));
    life.steps(400);
    assert_eq!(history.kept(), Some((seconds(START + 4_004), seconds(START + 4_470))));
}
