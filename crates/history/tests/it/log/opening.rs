//! The history's behaviour while its directory is loading or cannot be opened.

use crate::log::fixture::{Run, START, TempDir, builder, points, seconds, segments};
use std::path::PathBuf;
use std::sync::LazyLock;
use std::time::Duration;
use tachometer::limits::MAX_HISTORY_QUEUE_ROWS;
use tachometer::query::{Labels, METRIC_NAME, Matcher, Sample, Source as _};
use tachometer::{Counter, History};
use test_support::loopback::{WAIT_TIMEOUT, wait_until};
use test_support::mounts::with_mount_namespace;

/// Writes a log (a history on disk). The log is large enough to still be loading when a new
/// process takes its first snapshots.
fn write_large_log(dir: &TempDir) {
    // Recording takes far longer than copying, so all tests share one recording.
    static SEGMENTS: LazyLock<Vec<(PathBuf, Vec<u8>)>> = LazyLock::new(record_large_log);
    std::fs::create_dir(dir.log()).unwrap();
    for (path, bytes) in &*SEGMENTS {
        std::fs::write(dir.log().join(path.file_name().unwrap()), bytes).unwrap();
    }
}

/// Records 500 counters for 3,000 seconds, and returns the paths and contents of the log's files.
/// The counter with the label `at="n"` increases by `n + 1` per second.
fn record_large_log() -> Vec<(PathBuf, Vec<u8>)> {
    let dir = TempDir::new();
    let run = Run::begin(0);
    let metric =
        |at: usize| run.engine.registry().metric("many_total", "M.").label("at", at.to_string());
    let many: Vec<Counter> = (0..500).map(|at| metric(at).counter().unwrap()).collect();
    let history = builder(&dir.log()).start(&run.engine).unwrap();
    for _ in 0..3_000 {
        for (counter, amount) in many.iter().zip(1..) {
            counter.add(amount);
        }
        run.clock.advance(seconds(1));
        run.engine.refresh();
    }
    history.sync(WAIT_TIMEOUT).unwrap();
    // Dropping the history first keeps the engine's final snapshot out of the log.
    drop(history);
    segments(&dir.log())
}

/// Starts a run (a simulated process) whose history is loading a large log.
fn start_loading(dir: &TempDir) -> (Run, History) {
    write_large_log(dir);
    let run = Run::begin(4_000);
    let history = builder(&dir.log()).start(&run.engine).unwrap();
    (run, history)
}

#[test]
#[ignore = "slow"]
fn startup_does_not_wait_for_loading_and_loaded_rows_come_first() {
    let dir = TempDir::new();
    write_large_log(&dir);
    let mut run = Run::begin(4_000);
    let history = builder(&dir.log()).start(&run.engine).unwrap();
    run.step();
    history.loaded(WAIT_TIMEOUT).unwrap();
    run.steps(9);
    assert_eq!(history.kept(), Some((seconds(START + 4), seconds(START + 4_010))));
    let work = history.window("work_total", &[], seconds(5_000)).unwrap();
    // The ten steps of this run add 1 + 2 + ... + 10.
    assert_eq!(work.increase(), Ok(55));
    let many = history.window("many_total", &[("at", "7")], seconds(5_000)).unwrap();
    assert_eq!(many.increase(), Ok(3_000 * 8));
    let new_seconds = |history: &History| {
        let times = points(history, "level").into_iter().map(|point| point.0);
        times.filter(|second| *second > 3_000).collect::<Vec<_>>()
    };
    assert_eq!(new_seconds(&history), (4_001..=4_010).collect::<Vec<_>>());
    history.sync(WAIT_TIMEOUT).unwrap();
    // The new rows are also on disk, in the same order.
    drop((history, run));
    let run = Run::begin(5_000);
    let history = builder(&dir.log()).start(&run.engine).unwrap();
    assert!(history.damage().is_empty(), "{:?}", history.damage());
    assert_eq!(new_seconds(&history), (4_001..=4_010).collect::<Vec<_>>());
    drop((history, run));

    // Neither the start nor a snapshot waits for loading. Loading may finish first by chance, so
    // retry until the history is still loading after a snapshot.
    let mut start_second = 5_000;
    test_support::loopback::wait_until("a snapshot while the history is loading", || {
        start_second += 10;
        let mut run = Run::begin(start_second);
        let history = builder(&dir.log()).start(&run.engine).unwrap();
        run.step();
        history.loaded(std::time::Duration::ZERO).is_err()
    });
}

#[test]
#[ignore = "slow"]
fn snapshots_taken_during_loading_are_written_at_shutdown() {
    let dir = TempDir::new();
    let (mut run, history) = start_loading(&dir);
    run.steps(5);
    drop((history, run));
    let run = Run::begin(5_000);
    let history = builder(&dir.log()).start(&run.engine).unwrap();
    let loaded_points = points(&history, "level").into_iter().filter(|point| point.0 > 3_000);
    assert_eq!(loaded_points.count(), 5);
}

#[test]
#[ignore = "slow"]
fn no_rows_are_dropped_when_a_manual_clock_takes_snapshots_faster_than_the_disk() {
    let dir = TempDir::new();
    let (mut run, history) = start_loading(&dir);
    let steps = 20 * MAX_HISTORY_QUEUE_ROWS as u64;
    run.steps(steps);
    history.flush(WAIT_TIMEOUT).unwrap();
    let persistence = history.persistence().unwrap();
    assert_eq!(persistence.dropped_rows, 0);
    assert!(persistence.written_rows >= steps, "{persistence:?}");
}

#[test]
#[ignore = "slow"]
fn rule_results_recorded_during_loading_are_kept() {
    let dir = TempDir::new();
    let (mut run, history) = start_loading(&dir);
    run.step();
    let labels = Labels::new([(METRIC_NAME, "kept")]);
    tachometer_history::rules::record(&history, &[(labels, 0, Sample::Float(7.0))]);
    run.steps(2);
    history.loaded(WAIT_TIMEOUT).unwrap();
    run.step();
    // The result was computed from the snapshot of second 4,001, and first appears in the next one.
    let stored_points = points(&history, "kept");
    assert_eq!(stored_points, [(4_002, 7.0), (4_003, 7.0), (4_004, 7.0)]);
}

#[test]
#[ignore = "slow"]
fn with_a_manual_clock_even_the_query_api_waits_for_loading() {
    let dir = TempDir::new();
    let (mut run, history) = start_loading(&dir);
    run.step();
    let count_series = || {
        let matchers = [Matcher::new("at", tachometer::query::MatchOp::Equal, "7").unwrap()];
        history.select(&matchers, 0, i64::MAX).unwrap().len()
    };
    let request = tachometer_query::Request::new(Default::default(), usize::MAX, None);
    let _entered = tachometer_query::current::enter(&request.clone().context());
    assert_eq!(request.without_waiting(count_series), (1, false));
}

#[test]
fn a_copy_without_the_lock_file_opens_and_is_then_locked() {
    let dir = TempDir::new();
    let mut run = Run::begin(0);
    let history = builder(&dir.log()).start(&run.engine).unwrap();
    run.steps(20);
    history.sync(WAIT_TIMEOUT).unwrap();
    let copy = dir.0.join("copy");
    std::fs::create_dir(&copy).unwrap();
    for (path, bytes) in segments(&dir.log()) {
        std::fs::write(copy.join(path.file_name().unwrap()), bytes).unwrap();
    }
    let other = Run::begin(100);
    let opened = builder(&copy).start(&other.engine).unwrap();
    assert_eq!(points(&opened, "level"), points(&history, "level"));
    let third = Run::begin(100);
    let refused = builder(&copy).start(&third.engine).unwrap_err().to_string();
    assert!(refused.contains("keeps its history there"), "{refused}");
}

/// The warning that a history must log exactly once if it cannot open its directory at startup.
const WARNING: &str = "the history continues in memory, and is written to disk again";

#[test]
#[ignore = "needs permission to create user namespaces"]
fn a_disk_that_is_full_at_startup_is_used_once_it_has_space() {
    let output = with_mount_namespace(|mount| {
        let dir = TempDir::new();
        mount(&["-t", "tmpfs", "-o", "size=1m,nr_inodes=32", "none", dir.0.to_str().unwrap()]);
        // Fill the disk by using up its inodes.
        let filler = |at: usize| dir.0.join(at.to_string());
        let filler_count = (0..).find(|at| std::fs::write(filler(*at), "").is_err()).unwrap();
        let mut run = Run::begin(0);
        let history = builder(&dir.log()).start(&run.engine).unwrap();
        run.steps(10);
        assert_eq!(points(&history, "work_total").len(), 10);
        let error = history.sync(WAIT_TIMEOUT).unwrap_err().to_string();
        assert!(error.contains("free some space"), "{error}");
        assert!(history.persistence().unwrap().dropped_rows >= 10);
        for at in 0..filler_count {
            std::fs::remove_file(filler(at)).unwrap();
        }
        history.sync(WAIT_TIMEOUT).unwrap();
        run.steps(10);
        history.sync(WAIT_TIMEOUT).unwrap();
        assert_eq!(history.persistence().unwrap().failing, None);
        drop((history, run));
        let run = Run::begin(100);
        let history = builder(&dir.log()).start(&run.engine).unwrap();
        let loaded_points: Vec<_> =
            points(&history, "level").into_iter().map(|point| point.0).collect();
        assert_eq!(loaded_points, (11..=20).collect::<Vec<_>>());
    });
    assert!(output.is_none_or(|output| output.matches(WARNING).count() == 1));
}

#[test]
#[ignore = "needs permission to create user namespaces"]
fn a_read_only_disk_is_loaded_and_written_to_once_writable() {
    let output = with_mount_namespace(|mount| {
        let dir = TempDir::new();
        let disk = dir.0.to_str().unwrap();
        mount(&["-t", "tmpfs", "-o", "size=1m", "none", disk]);
        let mut run = Run::begin(0);
        let history = builder(&dir.log()).start(&run.engine).unwrap();
        run.steps(10);
        drop((history, run));
        mount(&["-o", "remount,ro", disk]);
        let mut run = Run::begin(100);
        let history = builder(&dir.log()).start(&run.engine).unwrap();
        run.steps(10);
        assert_eq!(points(&history, "work_total").len(), 20);
        let _ = history.sync(WAIT_TIMEOUT);
        assert!(history.persistence().unwrap().failing.is_some());
        // A new directory cannot be created.
        let mut other_run = Run::begin(100);
        let other_history = builder(&dir.0.join("other")).start(&other_run.engine).unwrap();
        other_run.step();
        assert_eq!(points(&other_history, "work_total").len(), 1);
        mount(&["-o", "remount,rw", disk]);
        wait_until("the disk is written to", || {
            run.step();
            other_run.step();
            [&history, &other_history]
                .iter()
                .all(|history| history.sync(Duration::from_secs(1)).is_ok())
        });
    });
    assert!(output.is_none_or(|output| output.matches(WARNING).count() == 1));
}
