//! Repeatedly kills a process while it writes its artifact (the JSON report of a test run). The
//! file must always exist and parse.

use crate::TempDir;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;
use tachometer::JsonValue;
use tachometer::testing::artifact::{Artifact, Run, Status};
use tachometer::testing::{Collector, ProcessMemory};
use test_support::random::Random;

/// The environment variable that passes the artifact's path to the child process.
const PATH_VARIABLE: &str = "TACHOMETER_TEST_ARTIFACT";
/// How many child processes are started and killed.
const ROUNDS: u64 = 24;

/// Updates the artifact forever, and prints the number of each step once it is written.
fn write_forever(file: &Path) {
    let test = Collector::new();
    let steps = test.registry().counter("steps_total", "Steps.").unwrap();
    // Make the file several hundred kilobytes, so that a write takes a while.
    let metric = |at: usize| test.registry().metric("size", "Sizes.").label("at", at.to_string());
    let sizes: Vec<_> = (0..200).map(|at| metric(at).histogram().unwrap()).collect();
    let mut output = std::io::stdout().lock();
    let artifact = Artifact::builder("to be killed").seed(3).create(file).unwrap();
    // The leading newline ends any line that the test harness has begun.
    writeln!(output, "\nwritten 0").unwrap();
    for step in 1u64.. {
        steps.inc();
        for size in &sizes {
            size.record(step * 1_000);
        }
        artifact.event("step", step.to_string());
        artifact.memory(ProcessMemory::read().unwrap());
        artifact.metrics(test.total().snapshot());
        artifact.flush().unwrap();
        writeln!(output, "written {step}").unwrap();
        output.flush().unwrap();
    }
}

#[test]
fn artifact_parses_after_a_kill_at_any_moment() {
    // The child process runs this same test, with the variable set.
    if let Some(file) = std::env::var_os(PATH_VARIABLE) {
        return write_forever(Path::new(&file));
    }
    let dir = TempDir::new();
    let file = dir.file();
    let mut random = Random::new(17);
    for round in 0..ROUNDS {
        let mut child = test_support::process::current_test_command()
            .env(PATH_VARIABLE, &file)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        let mut written =
            lines.filter_map(|line| line.ok()?.strip_prefix("written ")?.parse().ok());
        let min_step = random.below(6);
        let mut last_written: u64 =
            written.by_ref().find(|step| *step >= min_step).expect("the child reports progress");
        // Kill the child at a random point in its next steps.
        std::thread::sleep(Duration::from_micros(random.below(8_000)));
        child.kill().unwrap();
        child.wait().unwrap();
        last_written = written.last().unwrap_or(0).max(last_written);

        let run = Run::read(&file).unwrap_or_else(|error| panic!("round {round}: {error}"));
        assert_eq!((run.status, run.error, run.seed), (Status::Running, None, Some(3)));
        let steps = run.events.len() as u64;
        assert!(
            steps >= last_written,
            "round {round}: {last_written} steps were written, {steps} were read"
        );
        // The last step's event may have been written before its memory reading was added.
        assert!(run.memory.len() as u64 + 1 >= steps);
        if let Some(metrics) = run.metrics {
            let family = |name: &str| metrics.families.iter().find(|f| f.name == name).unwrap();
            let JsonValue::Counter(counted) = family("steps_total").series[0].value else {
                panic!()
            };
            for series in &family("size").series {
                let JsonValue::Histogram(size) = &series.value else { panic!("{series:?}") };
                assert_eq!(size.count(), counted);
            }
            // The writer thread may have written the file after a step added its event, but before
            // the step added its metrics.
            assert!(counted == steps || counted + 1 == steps, "{counted} of {steps}");
        }
        let names = dir.names();
        assert!(names.iter().all(|name| name == "run.json" || name == "run.json.new"), "{names:?}");
    }
}
