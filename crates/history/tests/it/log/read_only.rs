//! Opens a history's directory read-only, while the process that writes to it is running, dead or
//! panicking. Reading must not affect the writer or its files.

use crate::log::fixture::{Run, TempDir, builder, flush, points, seconds, segments};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tachometer::query::{Query, Settings};
use tachometer::{Engine, Error, History, Registry};
use test_support::loopback::wait_until;

fn open(directory: &Path) -> History {
    History::builder().directory(directory).open().unwrap()
}

fn work_increase(history: &History) -> u64 {
    history.window("work_total", &[], seconds(3600)).unwrap().increase().unwrap()
}

#[test]
fn a_running_process_can_be_read_without_changing_its_files() {
    let (dir, mut run) = (TempDir::new(), Run::begin(0));
    let history = History::builder().directory(dir.log()).start(&run.engine).unwrap();
    for _ in 0..300 {
        run.step();
    }
    flush(&history);
    let files_before = segments(&dir.log());
    let reader = open(&dir.log());
    assert_eq!(segments(&dir.log()), files_before);
    let end = |history: &History| history.kept().map(|kept| kept.1);
    assert_eq!((work_increase(&reader), end(&reader)), (work_increase(&history), end(&history)));
    assert_eq!((reader.series(), reader.damage().len()), (history.series(), 0));
    // Queries at the last snapshot return the same results as in the writing process.
    let now = history.kept().unwrap().1.as_millis() as i64;
    for text in ["level", "rate(work_total[1m])", "histogram_quantile(0.5, increase(size[200s]))"] {
        let query = Query::parse(text).unwrap();
        let evaluate =
            |history: &History| query.instant(history, now, &Settings::default()).unwrap();
        assert_eq!(
            format!("{:?}", evaluate(&reader)),
            format!("{:?}", evaluate(&history)),
            "{text}"
        );
    }
    // The writer continues, but the opened history does not change.
    run.step();
    flush(&history);
    // Step 301 adds 301 to the counter.
    assert_eq!(work_increase(&reader) + 301, work_increase(&history));
    assert_eq!(work_increase(&open(&dir.log())), work_increase(&history));
}

#[test]
fn a_record_truncated_by_a_kill_is_not_reported_as_damage() {
    let (dir, mut run) = (TempDir::new(), Run::begin(0));
    let history = builder(&dir.log()).start(&run.engine).unwrap();
    for _ in 0..18 {
        run.step();
    }
    drop(history);
    // Truncate the last row of each tier.
    let cut = |(path, bytes): (PathBuf, Vec<u8>)| (path, bytes[..bytes.len() - 3].to_vec());
    let torn: Vec<_> = segments(&dir.log()).into_iter().map(cut).collect();
    for (path, bytes) in &torn {
        std::fs::write(path, bytes).unwrap();
    }
    let reader = open(&dir.log());
    // Step `n` adds `n` to the counter, and the row of step 18 is lost.
    assert_eq!((work_increase(&reader), reader.damage().len()), ((1..18).sum(), 0));
    assert_eq!(segments(&dir.log()), torn, "the files are unchanged");
}

#[test]
fn an_unrelated_file_is_skipped_and_reported_as_not_a_segment() {
    let (dir, mut run) = (TempDir::new(), Run::begin(0));
    let history = builder(&dir.log()).start(&run.engine).unwrap();
    run.steps(3);
    drop(history);
    std::fs::write(dir.log().join("000000000999-1000ms.history"), "#!/bin/sh\n").unwrap();
    let reader = open(&dir.log());
    let [damage] = reader.damage() else { panic!("{:?}", reader.damage()) };
    assert!(damage.reason.contains("not a history segment"), "{damage}");
    // The whole file of 10 bytes is skipped, and the three steps add 1 + 2 + 3.
    assert_eq!((damage.offset, damage.bytes, work_increase(&reader)), (0, 10, 6));
}

#[test]
fn a_directory_without_a_history_is_refused() {
    let dir = TempDir::new();
    let open_error = |path: &Path| match History::builder().directory(path).open() {
        Err(error) => error.to_string(),
        Ok(_) => panic!("{} was opened", path.display()),
    };
    assert!(open_error(&dir.0).contains("contains no history"));
    assert!(open_error(&dir.log()).contains("read the history in"), "{}", open_error(&dir.log()));
    assert!(!dir.log().exists());
    assert!(matches!(History::builder().open(), Err(Error::InvalidSetting { .. })));
}

#[test]
fn a_panic_writes_the_updates_since_the_last_snapshot() {
    let (dir, registry) = (TempDir::new(), Registry::new());
    let jobs = registry.counter("work_total", "Work.").unwrap();
    // The next regular snapshot is an hour away.
    let engine = Engine::builder().registry(&registry).interval(Duration::from_secs(3600));
    let engine = engine.start().unwrap();
    let history = History::builder().directory(dir.log()).start(&engine).unwrap();
    engine.refresh();
    flush(&history);
    let worker = std::thread::spawn(move || {
        jobs.add(7);
        panic!("this panic is part of the test");
    });
    assert!(worker.join().is_err());
    // The panic hook waits only briefly for the write.
    wait_until("the last snapshot on disk", || work_increase(&open(&dir.log())) == 7);
}

#[test]
fn an_opened_history_keeps_its_memory_limit() {
    let dir = TempDir::new();
    let mut run = Run::begin(0);
    // Histograms with many populated buckets take a lot of memory.
    for at in 0..40 {
        let wide = run.engine.registry().metric("wide", "W.").label("at", at.to_string());
        let wide = wide.histogram().unwrap();
        for power in 0..40 {
            wide.record(1_u64 << power);
        }
    }
    let history = builder(&dir.log()).start(&run.engine).unwrap();
    run.steps(20);
    drop(history);
    let read_only = History::builder().directory(dir.log()).max_bytes(128 << 10).open().unwrap();
    assert!(read_only.bytes() <= 128 << 10, "{} bytes", read_only.bytes());
    assert_eq!(points(&read_only, "level").last(), Some(&(20, 200.0)));
}
