//! `tacho soak` and `tacho artifact` as a user runs them. A soak is a long-running load test, and
//! an artifact is the file to which it writes its results.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Output, Stdio};

use crate::common::command::{interrupt, output, tacho};
use serde_json::Value;
use tachometer::JsonValue;
use tachometer::testing::artifact::{Fact, Run, Status};

/// A window so long that a busy machine cannot make a run look stalled.
const WINDOW: &str = "--window 1h";

/// Runs a short soak of the engine itself, and returns its result, report and standard error.
fn soak_record_workload(line: &str, file: &Path) -> (Output, Value, String) {
    let line =
        format!("soak --for 2s --workload record --rate 400 {WINDOW} --json {line} --artifact");
    let (output, out, err) = output(tacho(&line).arg(file));
    let report = serde_json::from_str(&out).unwrap_or_else(|error| panic!("{error}: {out}{err}"));
    (output, report, err)
}

fn run_artifact_command(line: &str, files: &[&Path]) -> String {
    let (output, out, err) = output(tacho(&format!("artifact {line}")).args(files));
    assert!(output.status.success(), "{err}");
    out
}

#[test]
fn passed_and_failed_soaks_leave_artifacts_that_can_be_compared() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("run.json");
    let (output, report, err) = soak_record_workload("--seed 7 --max-p99 1h", &file);
    assert!(output.status.success(), "{err}");
    assert!(err.starts_with("soak of record, seed 7\n") && err.contains(" left  "), "{err}");
    assert_eq!((&report["status"], &report["seed"]), (&"passed".into(), &7.into()));
    assert_eq!(report["figures"]["p99 limit"], "3600s");
    let number = |value: &Value| value.as_f64().expect("a number");
    let succeeded = number(&report["succeeded"]);
    // The run should do 400 operations per second for two seconds. The bounds are loose, because a
    // busy machine may do fewer operations, or run for longer.
    assert!((50.0..500.0 * number(&report["seconds"])).contains(&succeeded), "{report}");
    let latency = &report["latency"];
    assert_eq!(number(&latency["count"]), succeeded);
    assert!(0.0 < number(&latency["p50"]) && number(&latency["p50"]) <= number(&latency["p99"]));
    let memory = report["memory"].as_array().expect("readings");
    assert!(memory.len() >= 3, "at the start, after warm-up and at the end: {report}");
    for reading in memory {
        assert!(number(&reading["resident_bytes"]) > 1e6 && number(&reading["threads"]) >= 3.0);
        assert!(number(&reading["virtual_bytes"]) > number(&reading["resident_bytes"]));
    }

    let (run, windows) = Run::read_with_windows(&file).expect("an artifact");
    assert_eq!(windows.len(), 1);
    assert_eq!(report["windows"][0]["succeeded"], windows[0].succeeded);
    assert!(windows[0].p99.is_some() && windows[0].resident_bytes.is_some(), "{windows:?}");
    assert_eq!((run.status, run.seed, &*run.name), (Status::Passed, Some(7), "soak record"));
    assert_eq!(run.facts["succeeded"], Fact::Number(succeeded));
    assert_eq!((&run.facts["clients"], run.facts.get("log")), (&Fact::Number(2.0), None));
    assert_eq!((run.memory.len(), run.panics, run.failed_writes), (memory.len(), 0, 0));
    let metrics = run.metrics.as_ref().expect("metrics");
    let family =
        |name: &str| metrics.families.iter().find(|item| item.name == name).expect("a family");
    let JsonValue::Histogram(found) = &family("soak_operation_duration_seconds").series[0].value
    else {
        panic!("{metrics:?}")
    };
    assert_eq!(found.count() as f64, succeeded, "the artifact has the last snapshot");

    let text = run_artifact_command("show", &[&file]);
    assert!(text.starts_with("soak record: passed\n"), "{text}");
    for part in [
        "seed                        7\n",
        "soak_operation_duration_seconds",
        "soak_p99_limit              3600s\n",
        "\nwindows ",
        "resident",
        "soak_first_of_pair_total",
    ] {
        assert!(text.contains(part), "{part} in {text}");
    }
    assert!(!text.contains("tachometer_generations_total"));
    assert!(run_artifact_command("show --all", &[&file]).contains("tachometer_generations_total"));

    let other = folder.path().join("other.json");
    check_exceeded_limit_fails_the_run(&other);
    let diff = run_artifact_command("diff", &[&file, &other]);
    assert!(
        diff.contains("        passed\n") && diff.contains("        failed: the 99th percentile"),
        "{diff}"
    );
    let line = |name: &str| {
        let found = diff.lines().find(|line| line.trim_start().starts_with(name));
        found.unwrap_or_else(|| panic!("{name} in {diff}")).to_owned()
    };
    let seed = line("seed");
    assert!(seed.contains(" 7 ") && seed.ends_with(" 8"), "{seed}");
    assert!(line("soak_operation_duration_seconds, count").contains('%'), "{diff}");
    assert!([" µs", " ms", " s "].iter().any(|unit| line("p99.9").contains(unit)), "{diff}");
    assert!(line("resident, last").contains("MiB"), "{diff}");
    let same = run_artifact_command("diff", &[&file, &file]);
    assert!(same.contains('=') && !same.contains(" % "), "{same}");
}

/// Runs a soak with seed 8 that exceeds a limit, and leaves its artifact in `file`.
fn check_exceeded_limit_fails_the_run(file: &Path) {
    let (output, report, err) =
        soak_record_workload("--max-p99 1ns --max-error-rate 0.1% --seed 8", file);
    assert_eq!(report["status"], "failed");
    assert_eq!(output.status.code(), Some(1));
    let error = report["errors"][0].as_str().expect("an error");
    assert!(
        error.starts_with("the 99th percentile of latency is ")
            && error.ends_with("the limit is 1ns")
    );
    assert!(err.contains("tacho: the soak failed: the 99th percentile"), "{err}");
    let run = Run::read(file).expect("an artifact");
    assert_eq!((run.status, run.error.as_deref()), (Status::Failed, Some(error)));
}

#[test]
fn a_run_that_is_too_short_for_its_memory_limit_fails() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("run.json");
    let (output, report, err) = soak_record_workload("--max-memory-growth 20%", &file);
    assert_eq!((output.status.code(), &report["status"]), (Some(1), &"failed".into()), "{err}");
    assert!(err.contains("the soak failed: memory growth was not checked"), "{err}");
    assert!(err.lines().next().is_some_and(|first| first.contains("is too short")), "{err}");
    assert_eq!(Run::read(&file).expect("an artifact").status, Status::Failed);
}

#[test]
fn invalid_input_is_rejected_at_startup() {
    let lines = [
        ("soak --for 0s", "must not be zero"),
        ("soak --max-memory-growth much", "use a value such as 20% or 64MiB"),
        ("soak --max-error-rate 2", "use a value such as 0.1% or 0.001"),
        ("soak --faults 1ms", "must be at least 2s, or `off`"),
        ("soak --faults -3s", "expected a duration"),
        ("soak --faults 200years", "longer than 100 years"),
        ("soak --rate 0", "must be a number from 0.001"),
        ("soak --workload sleep", "[possible values: raft, hotstuff, record]"),
    ];
    for (line, part) in lines {
        let (output, _, err) = output(&mut tacho(line));
        assert_eq!(output.status.code(), Some(2), "{line}");
        assert!(err.contains(part), "{line}: {err}");
    }
    let folder = tempfile::tempdir().expect("a folder");
    let missing = folder.path().join("nowhere/run.json");
    let (output, _, err) =
        output(tacho("soak --for 1h --workload record --artifact").arg(&missing));
    assert_eq!(output.status.code(), Some(1));
    assert!(err.contains("nowhere/run.json") && err.contains("create it first"), "{err}");
    let file = folder.path().join("broken.json");
    std::fs::write(&file, "{\"format\":\"tachometer-artifact\",").expect("the file is written");
    for (command, files) in [("artifact show", vec![&file]), ("artifact diff", vec![&file, &file])]
    {
        let (output, _, err) = self::output(tacho(command).args(files));
        assert_eq!(output.status.code(), Some(1), "{command}");
        assert!(err.contains("broken.json, line 1 column 32: EOF while parsing"), "{err}");
    }
}

/// Returns whether the artifact has counted at least one operation.
fn has_operations(file: &Path) -> bool {
    let metrics = Run::read(file).ok().and_then(|run| run.metrics);
    let families = metrics.map(|metrics| metrics.families).unwrap_or_default();
    let mut counted = families
        .iter()
        .filter(|item| item.name == "soak_operations_total")
        .flat_map(|item| &item.series);
    counted.any(|series| matches!(series.value, JsonValue::Counter(1..)))
}

/// Starts a soak and waits until its artifact shows operations.
fn start_soak(line: &str, file: &Path) -> Child {
    let mut command = tacho(&format!("{line} {WINDOW}"));
    command.arg("--artifact").arg(file).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("the command runs");
    let errors = child.stderr.take().expect("a pipe");
    // Drain the pipe, so that the run never blocks on it.
    std::thread::spawn(move || BufReader::new(errors).lines().for_each(drop));
    test_support::loopback::wait_until("the first operations", || has_operations(file));
    child
}

#[test]
fn an_interrupt_ends_a_soak_cleanly() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("run.json");
    let child = start_soak("soak --for 1h --workload record --rate 100", &file);
    assert_eq!(Run::read(&file).expect("an artifact").status, Status::Running);
    interrupt(&child);
    let output = child.wait_with_output().expect("the process exits");
    assert!(output.status.success(), "{output:?}");
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(text.contains(": stopped early\n") && text.contains("succeeded"), "{text}");
    assert_eq!(Run::read(&file).expect("an artifact").status, Status::Stopped);
}

#[test]
fn a_kill_leaves_an_artifact_that_can_be_shown() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("run.json");
    let mut child = start_soak("soak --for 1h --workload record --rate 100", &file);
    child.kill().expect("our own child");
    child.wait().expect("our own child");
    let text = run_artifact_command("show", &[&file]);
    assert!(text.starts_with("soak record: running (still running, or killed)\n"), "{text}");
    assert!(text.contains("soak_operations_total"), "{text}");
}

/// Runs a soak of a cluster with the flags in `line`, and asserts that the report and the artifact
/// have the same events. Returns the report and the names of the events.
fn soak_cluster(line: &str, file: &Path) -> (Value, Vec<String>) {
    let line = format!("soak --seed 8 {WINDOW} --json {line} --artifact");
    let (output, out, err) = output(tacho(&line).arg(file));
    assert!(output.status.success(), "{err}");
    let report: Value = serde_json::from_str(&out).expect("JSON");
    assert_eq!(report["status"], "passed", "{out}");
    let events = report["events"].as_array().expect("events").iter();
    let names: Vec<_> =
        events.filter_map(|item| item["event"].as_str().map(str::to_owned)).collect();
    let run = Run::read(file).expect("an artifact");
    assert_eq!(run.facts["faults"], Fact::Text("2s".to_owned()));
    let in_artifact: Vec<_> = run.events.iter().map(|event| event.name.clone()).collect();
    assert_eq!(in_artifact, names, "the artifact has the same events");
    (report, names)
}

#[test]
#[ignore = "slow"]
fn a_raft_cluster_is_soaked_with_the_faults_of_a_seed() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("run.json");
    // With seed 8, the leader is killed after 1.3 s, and a follower is isolated after 3.7 s.
    let line = "--for 5s --clients 8 --log memory --rate 300 --faults 2s";
    let (report, names) = soak_cluster(line, &file);
    assert_eq!(report["workload"], "raft");
    assert!(report["succeeded"].as_u64() > Some(100), "{report}");
    let is_fault = |name: &String| ["leader_killed", "follower_isolated"].contains(&&**name);
    assert!(names.iter().any(is_fault), "{report}");
    assert!(run_artifact_command("show", &[&file]).contains("raft_commit_latency_seconds"));
}

#[test]
#[ignore = "slow"]
fn a_hotstuff_cluster_is_soaked_while_a_replica_is_stopped() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("run.json");
    let line = "--workload hotstuff --for 5s --clients 4 --rate 50 --faults 2s";
    let (report, names) = soak_cluster(line, &file);
    assert_eq!(report["workload"], "hotstuff");
    assert!(report["succeeded"].as_u64() > Some(0), "{report}");
    assert!(names.contains(&"replica_stopped".to_owned()), "{report}");
    assert!(
        run_artifact_command("show", &[&file]).contains("hotstuff_block_commit_duration_seconds")
    );
}
