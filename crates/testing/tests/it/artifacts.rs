//! An artifact (the JSON report of a test run) can be read back unchanged, records how the run
//! ended, and reports write errors.

use crate::TempDir;
use std::path::Path;
use std::time::Duration;
use tachometer::testing::artifact::{Artifact, Fact, Run, Status};
use tachometer::testing::{Collector, ProcessMemory};
use tachometer::{JsonValue, ManualClock};
use test_support::forked::{ChildExit, run_forked};
use test_support::loopback::{WAIT_TIMEOUT, wait_until};
use test_support::mounts::with_mount_namespace;
use test_support::process::{limit_file_size, run_isolated};

const START: Duration = Duration::from_secs(1_700_000_000);

fn seconds(number: u64) -> Duration {
    Duration::from_secs(number)
}

#[test]
fn everything_added_to_an_artifact_is_read_back() {
    let (dir, test) = (TempDir::new(), Collector::new());
    let clock = ManualClock::at(START);
    let size = test.registry().histogram("size", "Sizes.").unwrap();
    for value in 0..10_000 {
        size.record(value * value);
    }
    let builder =
        Artifact::builder("a \"run\"\n").seed(u64::MAX).run_id("r-1").clock(clock.clone());
    let artifact = builder.fact("clients", 3).fact("log", "memory").create(dir.file()).unwrap();
    let initial = Run::read(dir.file()).unwrap();
    assert_eq!((initial.status, initial.error, initial.metrics), (Status::Running, None, None));
    clock.advance(seconds(5));
    artifact.event("killed", "node 2\u{7}");
    let memory = ProcessMemory { resident_bytes: u64::MAX, virtual_bytes: 2, threads: 3 };
    artifact.memory(memory);
    artifact.fact("operations", 1.5);
    artifact.fact("steady", true);
    let total = test.total();
    artifact.metrics(total.snapshot());
    clock.advance(seconds(2));
    assert_eq!(
        (artifact.elapsed(), artifact.panics(), artifact.path()),
        (seconds(7), 0, &*dir.file())
    );
    artifact.pass().unwrap();

    let run = Run::read(dir.file()).unwrap();
    assert_eq!((&*run.name, &*run.run_id, run.seed), ("a \"run\"\n", "r-1", Some(u64::MAX)));
    assert_eq!((run.status, run.error, run.panics), (Status::Passed, None, 0));
    assert_eq!((run.started, run.written, run.duration), (START, START + seconds(7), seconds(7)));
    let facts: Vec<(&str, &Fact)> = run.facts.iter().map(|(name, fact)| (&**name, fact)).collect();
    let expected = [
        ("clients", &Fact::Number(3.0)),
        ("log", &Fact::Text("memory".into())),
        ("operations", &Fact::Number(1.5)),
        ("steady", &Fact::Flag(true)),
    ];
    assert_eq!(facts, expected);
    assert_eq!((run.memory.len(), run.memory[0].at, run.memory[0].memory), (1, seconds(5), memory));
    assert_eq!(
        (run.events.len(), run.events[0].at, &*run.events[0].text),
        (1, seconds(5), "node 2\u{7}")
    );
    let metrics = run.metrics.expect("the metrics were set");
    let JsonValue::Histogram(read) = &metrics.families[0].series[0].value else {
        panic!("{metrics:?}")
    };
    assert_eq!(read, &*total.snapshot().histogram("size").unwrap(), "the histogram is lossless");
    assert_eq!(dir.names(), ["run.json"], "no temporary file remains");
}

#[test]
fn additions_are_written_without_a_flush() {
    let dir = TempDir::new();
    let artifact = Artifact::builder("run").create(dir.file()).unwrap();
    for number in 0..3 {
        artifact.event("step", number.to_string());
        // No further change follows, so the writer must write this event without waiting for
        // another.
        wait_until("the event is in the file", || {
            Run::read(dir.file()).unwrap().events.len() == number + 1
        });
    }
    artifact.event("last", "");
    artifact.flush().unwrap();
    assert_eq!(Run::read(dir.file()).unwrap().events.len(), 4);
    artifact.stop().unwrap();
    assert_eq!(Run::read(dir.file()).unwrap().status, Status::Stopped);
}

#[test]
fn status_reflects_how_the_run_ended() {
    let dir = TempDir::new();
    let outcome_of = |end: &dyn Fn(Artifact)| {
        end(Artifact::builder("run").create(dir.file()).unwrap());
        let run = Run::read(dir.file()).unwrap();
        (run.status, run.error.unwrap_or_default())
    };
    assert_eq!(outcome_of(&|run| run.pass().unwrap()), (Status::Passed, String::new()));
    let failed = outcome_of(&|run| run.fail("p99 of 30 ms is above 20 ms").unwrap());
    assert_eq!(failed, (Status::Failed, "p99 of 30 ms is above 20 ms".into()));
    let dropped = (Status::Failed, "the artifact was dropped without a verdict".into());
    assert_eq!(outcome_of(&drop), dropped);
}

#[test]
fn panics_are_written_before_unwinding() {
    run_isolated(|| {
        let dir = TempDir::new();
        let file = dir.file();
        // Calls `body` and then `pass`. Returns whether `body` panicked, and the report.
        let run = |builder: tachometer::testing::artifact::ArtifactBuilder, body: fn(&Artifact)| {
            let artifact = builder.create(&file).unwrap();
            let caught = std::panic::catch_unwind(std::panic::AssertUnwindSafe(move || {
                body(&artifact);
                artifact.pass().unwrap();
            }));
            (caught.is_err(), Run::read(&file).unwrap())
        };
        let builder = || Artifact::builder("run");
        let (panicked, read) = run(builder(), |_| panic!("42 is not {}", 43));
        assert!(panicked && read.status == Status::Failed && read.panics == 1);
        let error = read.error.unwrap();
        assert!(
            error.starts_with("42 is not 43 (thread ") && error.contains("artifacts.rs"),
            "{error}"
        );
        assert_eq!((&*read.events[0].name, &read.events[0].text), ("panic", &error));

        // The file records the panic before unwinding, so an abort would lose nothing.
        struct CheckOnDrop<'a>(&'a Path);
        impl Drop for CheckOnDrop<'_> {
            fn drop(&mut self) {
                let read = Run::read(self.0).unwrap();
                assert_eq!((read.status, read.panics), (Status::Failed, 1));
            }
        }
        let (panicked, _) = run(builder(), |artifact| {
            let _guard = CheckOnDrop(artifact.path());
            panic!("now");
        });
        assert!(panicked);

        fn panic_on_worker(_: &Artifact) {
            let thread = std::thread::Builder::new().name("worker".into());
            let ended = thread.spawn(|| panic!("worker failed")).unwrap().join();
            assert!(ended.is_err());
        }
        let (panicked, read) = run(builder(), panic_on_worker);
        assert!(!panicked && read.status == Status::Passed);
        assert_eq!(
            (read.panics, read.events.len()),
            (0, 0),
            "panics on other threads are ignored by default"
        );
        let (_, read) = run(builder().watch_process(), panic_on_worker);
        assert_eq!((read.status, read.panics), (Status::Passed, 1));
        assert!(
            read.events[0].text.starts_with("worker failed (thread worker, at "),
            "{:?}",
            read.events
        );
    });
}

#[test]
fn create_fails_for_an_unusable_path() {
    let dir = TempDir::new();
    let create_error = |path: &Path| Artifact::builder("run").create(path).unwrap_err().to_string();
    let missing = create_error(&dir.0.join("nowhere/run.json"));
    assert!(
        missing.contains("nowhere/run.json") && missing.contains("create it first"),
        "{missing}"
    );
    let directory = create_error(&dir.0);
    assert!(directory.contains("is not a regular file; choose another"), "{directory}");
    std::fs::write(dir.file(), "my thesis").unwrap();
    let unrelated = create_error(&dir.file());
    assert!(unrelated.contains("is not a run artifact"), "{unrelated}");
    assert_eq!(std::fs::read(dir.file()).unwrap(), b"my thesis", "the file is unchanged");
    std::fs::write(dir.file(), "").unwrap();
    Artifact::builder("run").create(dir.file()).unwrap().pass().unwrap();
    // The artifact of an earlier run is replaced.
    Artifact::builder("next").create(dir.file()).unwrap().pass().unwrap();
    assert_eq!(Run::read(dir.file()).unwrap().name, "next");
}

#[test]
fn failed_write_is_reported_and_keeps_the_previous_file() {
    run_isolated(|| {
        let dir = TempDir::new();
        // `limit_file_size` sets the process's maximum file size, in bytes.
        limit_file_size(100);
        let error = Artifact::builder("run").create(dir.file()).unwrap_err().to_string();
        assert!(
            error.contains("cannot write the artifact") && error.contains("ulimit -f"),
            "{error}"
        );
        limit_file_size(libc::RLIM_INFINITY);
        let artifact = Artifact::builder("run").create(dir.file()).unwrap();
        artifact.event("before", "");
        artifact.flush().unwrap();
        limit_file_size(std::fs::metadata(dir.file()).unwrap().len());
        artifact.event("meanwhile", "exceeds the size limit");
        assert!(artifact.flush().is_err() && artifact.last_error().is_some());
        let run = Run::read(dir.file()).unwrap();
        assert_eq!(
            (run.status, run.events.len()),
            (Status::Running, 1),
            "the previous file is intact"
        );
        limit_file_size(libc::RLIM_INFINITY);
        wait_until("the write to be retried", || artifact.last_error().is_none());
        let run = Run::read(dir.file()).unwrap();
        assert!(run.events.len() == 2 && run.failed_writes >= 1, "{run:?}");
        limit_file_size(10);
        assert!(artifact.pass().is_err(), "`pass` fails if the status cannot be written");
        limit_file_size(libc::RLIM_INFINITY);
        assert_eq!(Run::read(dir.file()).unwrap().status, Status::Running);
    });
}

#[test]
#[ignore = "needs permission to create user namespaces"]
fn artifact_is_written_once_a_read_only_disk_becomes_writable() {
    let log = with_mount_namespace(|mount| {
        let dir = TempDir::new();
        let disk = dir.0.to_str().unwrap();
        mount(&["-t", "tmpfs", "-o", "size=1m,ro", "none", disk]);
        let artifact = Artifact::builder("run").create(dir.file()).unwrap();
        artifact.event("meanwhile", "");
        assert!(artifact.last_error().is_some() && !dir.file().exists());
        mount(&["-o", "remount,rw", disk]);
        wait_until("the write to be retried", || artifact.last_error().is_none());
        artifact.pass().unwrap();
        let run = Run::read(dir.file()).unwrap();
        assert_eq!((run.status, run.events.len()), (Status::Passed, 1));
    });
    // Exactly two messages are logged: the failure and the recovery.
    assert!(log.is_none_or(|log| log.matches("tachometer: the artifact").count() == 2));
}

#[test]
fn concurrent_runs_never_corrupt_a_shared_file() {
    let dir = TempDir::new();
    Artifact::builder("first").create(dir.file()).unwrap().pass().unwrap();
    std::thread::scope(|scope| {
        for number in 0..4 {
            let file = dir.file();
            scope.spawn(move || {
                for round in 0..40 {
                    // Only one run can write at a time. The other runs get an error.
                    let Ok(artifact) = Artifact::builder(number.to_string()).create(&file) else {
                        continue;
                    };
                    artifact.event("round", "x".repeat(round * 20));
                    let _ = artifact.pass();
                }
            });
        }
        let started = std::time::Instant::now();
        let mut reads = 0;
        while reads < 200 && started.elapsed() < WAIT_TIMEOUT {
            Run::read(dir.file()).unwrap();
            reads += 1;
        }
        assert_eq!(reads, 200);
    });
}

#[test]
fn format_version_2_is_written_only_if_there_are_float_metrics() {
    let (dir, test) = (TempDir::new(), Collector::new());
    let write = || {
        let artifact = Artifact::builder("run").create(dir.file()).unwrap();
        artifact.metrics(test.total().snapshot());
        artifact.pass().unwrap();
        std::fs::read_to_string(dir.file()).unwrap()
    };
    test.registry().counter("b_total", "").unwrap();
    // The version appears twice: once for the artifact, and once for the metrics inside it.
    assert_eq!(write().matches("\"version\":1,").count(), 2);
    test.registry().metric("a_total", "").float_counter().unwrap().add(0.5);
    assert_eq!(write().matches("\"version\":2,").count(), 2);
    let metrics = Run::read(dir.file()).unwrap().metrics.unwrap();
    assert_eq!(metrics.families[0].series[0].value, JsonValue::FloatCounter(0.5));
}

#[test]
fn a_forked_child_does_not_overwrite_the_file_of_its_parent() {
    run_isolated(|| {
        let dir = TempDir::new();
        let mut artifact = Some(Artifact::builder("parent").create(dir.file()).unwrap());
        let status = || Run::read(dir.file()).unwrap().status;
        assert_eq!(run_forked(|| drop(artifact.take())), ChildExit::Returned);
        assert_eq!(status(), Status::Running, "after a drop in the child");
        assert_eq!(run_forked(|| panic!("only the child fails")), ChildExit::Panicked);
        assert_eq!(status(), Status::Running, "after a panic in the child");
        artifact.unwrap().pass().unwrap();
        assert_eq!(status(), Status::Passed);
    });
}
