//! The disk size limit, and full disks.

use crate::log::fixture::{Run, TempDir, builder, flush, points, seconds, segments};
use tachometer::limits::MIN_HISTORY_DISK_BYTES;
use tachometer::{Gauge, History, ManualClock, Registry};
use tachometer_engine::runtime::EngineExt as _;
use test_support::loopback::{WAIT_TIMEOUT, wait_until};
use test_support::process::{limit_file_size, run_isolated};
use test_support::random::Random;

#[test]
#[ignore = "slow"]
fn the_size_limit_holds_and_the_coarsest_tier_is_deleted_first() {
    let dir = TempDir::new();
    let registry = Registry::new();
    let clock = ManualClock::at(seconds(crate::log::fixture::START));
    let engine = test_support::manual_engine_with_clock(&registry, &clock);
    let metric = |index: usize| registry.metric("level", "Level.").label("at", index.to_string());
    let levels: Vec<Gauge> = (0..100).map(|index| metric(index).gauge().unwrap()).collect();
    let limit = MIN_HISTORY_DISK_BYTES;
    let history_builder = || {
        let builder = History::builder().directory(dir.log()).disk_bytes(limit);
        builder.tier(seconds(1), seconds(200)).tier(seconds(5), seconds(100_000))
    };
    let history = history_builder().start(&engine).unwrap();
    let mut random = Random::new(3);
    let bytes_on_disk =
        || segments(&dir.log()).iter().map(|segment| segment.1.len() as u64).sum::<u64>();
    for generation in 0..3_000 {
        for level in &levels {
            level.set(f64::from_bits(random.next() >> 2));
        }
        clock.advance(seconds(1));
        engine.refresh();
        if generation % 50 == 0 {
            flush(&history);
            assert!(bytes_on_disk() <= limit, "{} bytes", bytes_on_disk());
        }
    }
    flush(&history);
    let persistence = history.persistence().unwrap();
    assert!(persistence.deleted_segments > 0 && persistence.bytes <= limit, "{persistence:?}");
    assert_eq!(
        (persistence.bytes, persistence.segments),
        (bytes_on_disk(), segments(&dir.log()).len())
    );
    let problems = engine.handle().degradations();
    assert!(
        problems.iter().any(|problem| problem.what.contains("retention on disk")),
        "{problems:?}"
    );
    assert!(persistence.written_bytes > 4 * limit, "{persistence:?}");
    let before_restart = history.window("level", &[("at", "7")], seconds(60)).unwrap();
    let before_restart = before_restart.series().next().unwrap().points();
    drop((history, engine));
    let registry = Registry::new();
    let engine = test_support::manual_engine_with_clock(&registry, &clock);
    let history = history_builder().start(&engine).unwrap();
    let (from, to) = history.kept().unwrap();
    assert!(to - from < seconds(3_000), "the oldest steps are gone");
    let after_restart = history.window("level", &[("at", "7")], seconds(60)).unwrap();
    let after_restart = after_restart.series().next().unwrap().points();
    assert!(
        after_restart.len() >= 30 && before_restart.ends_with(&after_restart),
        "the newest points are retained: {after_restart:?}"
    );
}

#[test]
fn a_segment_without_a_readable_row_expires_with_the_segments_after_it() {
    let dir = TempDir::new();
    let run_for = |start: u64, steps: u64| {
        let mut run = Run::begin(start);
        let builder = History::builder().directory(dir.log()).tier(seconds(1), seconds(120));
        let history = builder.start(&run.engine).unwrap();
        run.steps(steps);
        flush(&history);
    };
    run_for(0, 1);
    // The process was killed while it wrote its first row.
    let (torn, bytes) = segments(&dir.log()).remove(0);
    std::fs::write(&torn, &bytes[..bytes.len() - 1]).unwrap();

    run_for(10, 600);
    assert!(!torn.exists());
    // Eight segments cover the span, and one more at each end reaches beyond it.
    assert!(segments(&dir.log()).len() <= 10);
}

#[test]
fn the_segments_of_removed_tiers_expire_each_at_its_own_time() {
    let dir = TempDir::new();
    let run_for = |start: u64, steps: u64, coarse_tiers: &[(u64, u64)]| {
        let mut run = Run::begin(start);
        let mut builder = History::builder().directory(dir.log()).tier(seconds(1), seconds(120));
        for &(step, span) in coarse_tiers {
            builder = builder.tier(seconds(step), seconds(span));
        }
        let history = builder.start(&run.engine).unwrap();
        run.steps(steps);
        flush(&history);
        segments(&dir.log())
    };
    let long_lived = run_for(0, 20, &[(10, 100_000)]);
    let all = run_for(30, 20, &[(5, 200)]);
    assert_eq!((long_lived.len() >= 2, all.len() > long_lived.len() + 1), (true, true));

    let left = run_for(60, 600, &[]);
    let kept: Vec<_> = all.iter().filter(|segment| left.contains(segment)).collect();
    assert!(kept.len() == 1 && long_lived.contains(kept[0]), "{} segments are kept", kept.len());
}

#[test]
fn a_row_larger_than_the_size_limit_is_reported() {
    let dir = TempDir::new();
    let registry = Registry::new();
    let engine = test_support::manual_engine(&registry);
    // The first row (stored snapshot) includes the labels of all series, about 300 KB.
    for index in 0..3_000 {
        let long = "x".repeat(100);
        let metric = registry.metric("level", "Level.").label("at", format!("{long}{index}"));
        metric.gauge().unwrap();
    }
    let history = builder(&dir.log()).disk_bytes(MIN_HISTORY_DISK_BYTES);
    let history = history.start(&engine).unwrap();
    engine.refresh();
    let error = history.flush(WAIT_TIMEOUT).unwrap_err().to_string();
    assert!(error.contains("disk_bytes") && error.contains("raise disk_bytes"), "{error}");
    assert_eq!(history.persistence().unwrap().dropped_rows, 1);
    assert_eq!(history.series(), 3_000, "the series are still in memory");
}

#[test]
fn the_history_survives_write_errors() {
    run_isolated(|| {
        let dir = TempDir::new();
        let mut run = Run::begin(0);
        let history = builder(&dir.log()).start(&run.engine).unwrap();
        run.steps(12);
        history.sync(WAIT_TIMEOUT).unwrap();
        let intact = segments(&dir.log());
        // Limit the size of files so that the next write fails after 7 bytes, within a row.
        limit_file_size(
            intact.iter().map(|segment| segment.1.len()).max().unwrap() as libc::rlim_t + 7,
        );
        run.steps(2);
        let error = history.flush(WAIT_TIMEOUT).unwrap_err().to_string();
        assert!(error.contains("cannot write to"), "{error}");
        limit_file_size(0);
        run.steps(5);
        let _ = history.flush(WAIT_TIMEOUT);
        // With a size limit of 0, all five new rows fail to be written.
        let status = history.persistence().unwrap();
        assert!(status.dropped_rows >= 5 && status.errors >= 1, "{status:?}");
        assert!(status.failing.is_some(), "{status:?}");
        assert_eq!(points(&history, "work_total").len(), 19, "rows are still stored in memory");
        let problems = run.engine.handle().degradations();
        assert!(
            problems.iter().any(|problem| problem.what.contains("cannot write to")),
            "{problems:?}"
        );
        limit_file_size(libc::RLIM_INFINITY);
        wait_until("a row that is written again", || {
            run.step();
            let _ = history.flush(WAIT_TIMEOUT);
            history.persistence().unwrap().failing.is_none()
        });
        run.steps(10);
        flush(&history);
        wait_until("the problem has ended", || {
            run.step();
            flush(&history);
            run.engine.handle().degradations().is_empty()
        });
        let before_restart = points(&history, "work_total");
        drop(history);
        let next_run = Run::begin(100_000);
        let history = builder(&dir.log()).start(&next_run.engine).unwrap();
        assert!(
            history.damage().is_empty(),
            "the partial row was truncated: {:?}",
            history.damage()
        );
        let retained_points = points(&history, "work_total");
        assert!(retained_points.len() < before_restart.len());
        // The rows before the failure may have a finer resolution on disk than they had in memory.
        for &(second, value) in &retained_points {
            assert_eq!(value, (second * (second + 1) / 2) as f64, "at second {second}");
        }
        assert_eq!(retained_points.last(), before_restart.last());
        let window = history.window("work_total", &[], seconds(3600)).unwrap();
        assert_eq!(
            window.increase().unwrap() as f64,
            before_restart.last().unwrap().1,
            "the increase spans the gap"
        );
    });
}

#[test]
fn a_segment_that_cannot_be_deleted_counts_until_it_is_gone() {
    let dir = TempDir::new();
    let mut run = Run::begin(0);
    let history = History::builder().directory(dir.log()).tier(seconds(1), seconds(10));
    let history = history.start(&run.engine).unwrap();
    run.steps(5);
    flush(&history);
    // Not even root can delete a directory as if it were a file.
    let (path, contents) = segments(&dir.log()).swap_remove(0);
    std::fs::remove_file(&path).unwrap();
    std::fs::create_dir(&path).unwrap();
    run.steps(30);
    let _ = history.flush(WAIT_TIMEOUT);
    let stuck = history.persistence().unwrap();

    std::fs::remove_dir(&path).unwrap();
    std::fs::write(&path, &contents).unwrap();
    let bytes_on_disk = || segments(&dir.log()).iter().map(|file| file.1.len() as u64).sum::<u64>();
    assert_eq!((stuck.bytes, stuck.errors), (bytes_on_disk(), 1));
    run.steps(5);
    history.sync(WAIT_TIMEOUT).unwrap();
    assert!(!path.exists(), "the deletion is tried again");
    assert_eq!(history.persistence().unwrap().bytes, bytes_on_disk());
}

#[test]
fn shutdown_fails_if_the_directory_was_deleted() {
    for is_deleted in [false, true] {
        let (dir, mut run) = (TempDir::new(), Run::begin(0));
        let history = builder(&dir.log()).start(&run.engine).unwrap();
        run.steps(3);
        flush(&history);
        if is_deleted {
            std::fs::remove_dir_all(dir.log()).unwrap();
        }
        assert_eq!(run.engine.shutdown(WAIT_TIMEOUT), !is_deleted);
    }
}

#[test]
fn shutdown_fails_if_series_did_not_fit() {
    let (dir, run) = (TempDir::new(), Run::begin(0));
    let _history = builder(&dir.log()).max_bytes(1 << 20).start(&run.engine).unwrap();
    for index in 0..20_000 {
        let metric = run.engine.registry().metric("jobs_total", "Jobs.");
        metric.label("at", index.to_string()).counter().unwrap().inc();
    }
    assert!(!run.engine.shutdown(WAIT_TIMEOUT));
}
