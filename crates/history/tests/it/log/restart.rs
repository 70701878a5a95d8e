//! The history continues across a restart of the process, with a gap for the downtime.
//!
//! A `Run` simulates one process, and takes one snapshot per step. A *row* is a stored snapshot.

use crate::log::fixture::{Run, START, TempDir, builder, flush, points, seconds, segments};
use std::collections::BTreeMap;
use std::time::Duration;
use tachometer::{Counter, FamilyOf, Gauge, Histogram, History, ManualClock, Registry};
use test_support::loopback::WAIT_TIMEOUT;
use test_support::manual_engine_with_clock;

/// The counter's total increase over runs with these numbers of steps. Step `n` adds `n`.
fn total(step_counts: impl IntoIterator<Item = u64>) -> u64 {
    step_counts.into_iter().map(|count| count * (count + 1) / 2).sum()
}

#[test]
fn counts_before_and_after_a_restart_add_up() {
    let dir = TempDir::new();
    let mut old_run = Run::begin(0);
    let history = builder(&dir.log()).start(&old_run.engine).unwrap();
    assert_eq!(history.persistence().unwrap().replayed_rows, 0);
    old_run.steps(47);
    let stored = (points(&history, "work_total"), points(&history, "level"));
    drop((history, old_run));
    // A minute later.
    let mut new_run = Run::begin(107);
    let history = builder(&dir.log()).start(&new_run.engine).unwrap();
    assert!(history.damage().is_empty(), "{:?}", history.damage());
    // 47 rows of the finest tier, and nine completed steps of the coarse one.
    assert_eq!(history.persistence().unwrap().replayed_rows, 47 + 9);
    assert_eq!((points(&history, "work_total"), points(&history, "level")), stored);
    assert_eq!(history.kept(), Some((seconds(START + 1), seconds(START + 47))));
    new_run.steps(33);
    let window = history.window("work_total", &[], seconds(3600)).unwrap();
    assert_eq!(window.increase().unwrap(), total([47, 33]));
    assert_eq!(window.longest_gap(), seconds(61));
    let sizes = history.window("size", &[], seconds(3600)).unwrap();
    assert_eq!(sizes.count().unwrap(), total([47, 33]));
    let squares = |count: u64| (1..=count).map(|at| u128::from(at * at)).sum::<u128>();
    assert_eq!(sizes.sum().unwrap(), squares(47) + squares(33));
    // Windows that span the restart are exact.
    let within = |from: u64, to: u64| {
        let window = history.between("work_total", &[], seconds(START + from), seconds(START + to));
        let sizes = history.between("size", &[], seconds(START + from), seconds(START + to));
        (window.unwrap().increase().unwrap(), sizes.unwrap().count().unwrap())
    };
    for (from, to) in [(1, 47), (20, 50), (40, 108), (47, 108), (50, 108), (30, 140), (106, 130)] {
        // The increases in the first run (seconds 1 to 47) and in the second (from second 108).
        let first = (from + 1..=to.min(47)).sum::<u64>();
        let second =
            (1..=to.saturating_sub(107)).skip(from.saturating_sub(107) as usize).sum::<u64>();
        assert_eq!(within(from, to), (first + second, first + second), "{from} to {to}");
    }
    let stored: Vec<_> = points(&history, "level").into_iter().map(|point| point.0).collect();
    let expected: Vec<_> = (1..=47).chain(108..=140).collect();
    assert_eq!(stored, expected);
}

#[test]
fn the_coarse_tier_includes_the_last_partial_step_of_each_run() {
    let dir = TempDir::new();
    let (mut runs, mut counted) = (Vec::new(), 0);
    for run in 0..40 {
        let mut process = Run::begin(1000 * run);
        let history = builder(&dir.log()).start(&process.engine).unwrap();
        // 13 seconds do not fill a whole number of the coarse tier's steps of 5 seconds.
        process.steps(13);
        runs.push(13);
        let window = history.window("work_total", &[], seconds(60_000)).unwrap();
        // Runs start 1,000 seconds apart, so the last 2,900 seconds contain three runs.
        let expected = total(runs.iter().rev().take(3).copied());
        let recent_window = history.window("work_total", &[], seconds(2_900)).unwrap();
        assert_eq!(recent_window.increase().unwrap(), expected, "run {run}");
        counted = window.increase().unwrap();
    }
    assert_eq!(counted, total(runs), "downtime does not age rows");
}

#[test]
fn rows_stay_ordered_if_the_clock_is_set_back_between_runs() {
    let dir = TempDir::new();
    let mut old_run = Run::begin(1_000);
    let history = builder(&dir.log()).start(&old_run.engine).unwrap();
    old_run.steps(10);
    drop((history, old_run));
    let mut new_run = Run::begin(500);
    let history = builder(&dir.log()).start(&new_run.engine).unwrap();
    new_run.steps(10);
    let levels = history.window("level", &[], seconds(3600)).unwrap();
    let times: Vec<_> = levels.series().next().unwrap().points().iter().map(|p| p.0).collect();
    assert!(times.is_sorted() && times.len() == 20, "{times:?}");
    // The first run's ten rows are shifted back, so that they end just before the second run's.
    assert_eq!((times[19], times[10] - times[9]), (seconds(START + 510), seconds(1)));
    assert_eq!(times[19] - times[10], seconds(9));
    let window = history.window("work_total", &[], seconds(3600)).unwrap();
    assert_eq!(window.increase().unwrap(), total([10, 10]));
}

#[test]
fn a_second_history_of_the_same_registry_does_not_count_updates_twice() {
    let dir = TempDir::new();
    let mut run = Run::begin(0);
    let history = builder(&dir.log()).start(&run.engine).unwrap();
    run.steps(10);
    drop(history);
    run.steps(5); // No history stores these.
    let history = builder(&dir.log()).start(&run.engine).unwrap();
    run.steps(5);
    let window = history.window("work_total", &[], seconds(3600)).unwrap();
    assert_eq!(window.increase().unwrap(), (1..=10).sum::<u64>() + (16..=20).sum::<u64>());
    let sizes = history.window("size", &[], seconds(3600)).unwrap();
    assert_eq!(sizes.count().unwrap(), (1..=10).sum::<u64>() + (16..=20).sum::<u64>());
}

#[test]
fn series_end_with_their_process() {
    let dir = TempDir::new();
    let run = |name: &str, second: u64, directory| {
        let registry = Registry::new();
        let counter = registry.metric(name, "Work.").label("node", "größe \"1\"\n").counter();
        let clock = tachometer::ManualClock::at(seconds(START + second));
        let engine = test_support::manual_engine_with_clock(&registry, &clock);
        let history = builder(directory).start(&engine).unwrap();
        for _ in 0..10 {
            counter.as_ref().unwrap().inc();
            clock.advance(seconds(1));
            engine.refresh();
        }
        flush(&history);
        (history, engine, counter)
    };
    let directory = dir.log();
    drop(run("a_total", 0, &directory));
    drop(run("b_total", 100, &directory));
    let (history, _engine, _counter) = run("a_total", 200, &directory);
    let labels = [("node", "größe \"1\"\n")];
    let points = |name: &str| {
        let window = history.window(name, &labels, seconds(3600)).unwrap();
        let series = window.series().next().unwrap();
        assert_eq!(series.definition().help, "Work.");
        let points = series.points();
        points.iter().map(|p| (p.0.as_secs() - START, p.1)).collect::<Vec<_>>()
    };
    // The points of a run that starts at `from`, followed by an end marker at `end`, if any.
    let expected = |from: u64, end: Option<u64>| {
        let present = (1..=10).map(move |at| (from + at, Some(at as f64)));
        present.chain(end.map(|end| (end, None))).collect::<Vec<_>>()
    };
    assert_eq!(
        points("b_total"),
        expected(100, Some(201)),
        "the series ends where the next process begins"
    );
    let both_runs = [expected(0, Some(101)), expected(200, None)].concat();
    assert_eq!(points("a_total"), both_runs);
    assert_eq!(history.series(), 2);
}

#[test]
fn changed_tiers_load_only_their_matching_segments() {
    let dir = TempDir::new();
    let mut old_run = Run::begin(0);
    let history = builder(&dir.log()).start(&old_run.engine).unwrap();
    old_run.steps(60);
    drop((history, old_run));
    // The files of the finest tier are loaded even though its step has changed. The files of the
    // 5 s tier are not loaded, because a 7 s tier replaces it.
    let tiers = || {
        let builder = History::builder().directory(dir.log());
        builder.tier(Duration::from_millis(500), seconds(140)).tier(seconds(7), seconds(3600))
    };
    let mut new_run = Run::begin(100);
    let history = tiers().start(&new_run.engine).unwrap();
    assert_eq!(history.persistence().unwrap().replayed_rows, 60);
    new_run.steps(10);
    let window = history.window("work_total", &[], seconds(3600)).unwrap();
    assert_eq!(window.increase().unwrap(), total([60, 10]));
    drop((history, new_run));
    let new_run = Run::begin(200);
    let history = builder(&dir.log()).start(&new_run.engine).unwrap();
    // The original tiers load the 70 snapshots of both runs, and the first run's 13 steps of 5 s.
    // The last of those is derived now, because the second run did not have that tier.
    assert_eq!(history.persistence().unwrap().replayed_rows, 70 + 13);
    assert!(history.damage().is_empty(), "{:?}", history.damage());
}

#[test]
fn the_log_records_its_own_metrics() {
    let dir = TempDir::new();
    let registry = Registry::new();
    let engine = test_support::manual_engine_with_own_metrics(&registry);
    let history = builder(&dir.log()).start(&engine).unwrap();
    engine.refresh();
    history.sync(WAIT_TIMEOUT).unwrap();
    engine.refresh(); // The history updates its metrics after each snapshot.
    let snapshot = engine.refresh();
    let persistence = history.persistence().unwrap();
    let bytes: u64 = segments(&dir.log()).iter().map(|segment| segment.1.len() as u64).sum();
    flush(&history);
    assert!(persistence.written_rows >= 1 && persistence.failing.is_none(), "{persistence:?}");
    assert_eq!((persistence.dropped_rows, persistence.errors), (0, 0));
    // A segment's header alone takes 53 bytes.
    assert!(snapshot.gauge("tachometer_history_log_bytes").unwrap() > 53.0);
    assert!(snapshot.gauge("tachometer_history_log_segments").unwrap() >= 1.0);
    let written = snapshot.counter("tachometer_history_log_written_bytes_total").unwrap();
    assert!(written > 53 && written <= bytes, "{written} of {bytes}");
    for suffix in ["dropped_rows_total", "deleted_segments_total", "errors_total"] {
        assert_eq!(
            snapshot.counter(&format!("tachometer_history_log_{suffix}")).unwrap(),
            0,
            "{suffix}"
        );
    }
    for suffix in ["damaged_segments", "damaged_bytes"] {
        assert_eq!(
            snapshot.gauge(&format!("tachometer_history_log_{suffix}")).unwrap(),
            0.0,
            "{suffix}"
        );
    }
    assert!(snapshot.gauge("tachometer_history_log_replay_seconds").is_ok());
}

/// The loader collects a histogram's increases in a buffer. The buffer is emptied when it is full,
/// and at the end of each block of 240 rows. This test covers both cases.
#[test]
fn a_busy_histogram_is_loaded_as_it_was_recorded() {
    let dir = TempDir::new();
    let mut run = Run::begin(0);
    let builder = || History::builder().directory(dir.log()).tier(seconds(1), seconds(3600));
    let history = builder().start(&run.engine).unwrap();
    let values = |second: u64| (0..second % 7 * 10).map(move |at| second * at * at % 100_003);
    for second in 1..=500 {
        for value in values(second) {
            run.size.record(value);
        }
        run.step();
    }
    flush(&history);
    let read_only = builder().open().unwrap();
    for (from, to) in (1..500).step_by(13).flat_map(|from| [(from, from + 1), (from, 500)]) {
        let [recorded, loaded] = [&history, &read_only].map(|history| {
            let window = history.between("size", &[], seconds(START + from), seconds(START + to));
            window.unwrap().histogram().unwrap()
        });
        // Step `n` itself adds `n * n` to the sum.
        let sum: u64 = (from + 1..=to).map(|at| at * at + values(at).sum::<u64>()).sum();
        assert_eq!(loaded.sum(), u128::from(sum), "{from} to {to}");
        assert!(loaded.buckets().eq(recorded.buckets()), "{from} to {to}");
    }
}

/// The loader collects the changes of adjacent series in a shared buffer. The buffer is emptied
/// when it is full, at the end of each block of 240 rows, and when one of the series ends or
/// restarts. This test covers all three cases.
#[test]
fn many_series_are_loaded_as_they_were_recorded() {
    let folder = TempDir::new();
    let (registry, clock) = (Registry::new(), ManualClock::at(seconds(START)));
    let engine = manual_engine_with_clock(&registry, &clock);
    let metric = |name: &str, at: u64| registry.metric(name, "Test.").label("at", at.to_string());
    let levels: Vec<Gauge> = (0..150).map(|at| metric("level", at).gauge().unwrap()).collect();
    let sizes: Vec<Histogram> = (0..6).map(|at| metric("size", at).histogram().unwrap()).collect();
    let expiring = registry.metric("work_total", "Test.").expire_after(seconds(5));
    let work: FamilyOf<Counter, [String; 1]> = expiring.keys(["key"]).family_of().unwrap();
    let builder = || History::builder().directory(folder.log()).tier(seconds(1), seconds(1600));
    let history = builder().start(&engine).unwrap();
    for second in 1..=300 {
        for (level, at) in levels.iter().zip(0..) {
            // The first 130 gauges change in every row, and the others at increasing intervals.
            let period = if at < 130 { 1 } else { (at - 129) * 13 };
            level.set((second / period * (at + 7) % 1_009) as f64 / 4.0);
        }
        for (size, at) in sizes.iter().zip(0_u64..) {
            // Vary the distances between buckets and the counts, so that some are encoded in one
            // byte and some in several.
            for more in 0..second % 5 {
                size.record_n(1_000 + second + (more << (3 * at)), 1 + (second + more) * at % 140);
            }
        }
        if second % 41 < 3 {
            work.at(["a"]).add(second);
        }
        clock.advance(seconds(1));
        engine.refresh();
    }
    flush(&history);
    let read_only = builder().open().unwrap();
    let windows = |name: &str, from: u64, to: u64| {
        let (from, to) = (seconds(START + from), seconds(START + to));
        [&history, &read_only].map(|history| history.between(name, &[], from, to).unwrap())
    };
    for (name, count) in [("level", 150), ("work_total", 1)] {
        let [recorded, loaded] = windows(name, 0, 300).map(|window| {
            let all = window.series().map(|series| (series.labels().to_vec(), series.points()));
            all.collect::<BTreeMap<_, _>>()
        });
        assert_eq!(recorded.len(), count);
        assert_eq!(loaded, recorded, "{name}");
    }
    for (from, to) in (1..300).step_by(7).flat_map(|from| [(from, from + 1), (from, 300)]) {
        let [recorded, loaded] = windows("size", from, to).map(|all| all.histogram().unwrap());
        assert_eq!(loaded.sum(), recorded.sum(), "{from} to {to}");
        assert!(loaded.buckets().eq(recorded.buckets()), "{from} to {to}");
    }
}
