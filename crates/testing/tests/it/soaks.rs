//! Soak tests of a simulated service, on a manual clock.

use crate::{TempDir, panic_message};
use std::time::Duration;
use tachometer::testing::artifact::{Artifact, Run};
use tachometer::testing::{Collector, Soak, SoakBuilder};
use tachometer::{Counter, Histogram};

const LATENCY: &str = "request_duration_seconds";
const ERRORS: &str = "request_errors_total";
const MEMORY: u64 = 100 << 20;

fn limits() -> SoakBuilder {
    let builder = Soak::builder(LATENCY, &[]).errors(ERRORS, &[]);
    builder.max_p99(Duration::from_millis(20)).max_error_rate(0.01)
}

struct Service {
    test: Collector,
    latency: Histogram,
    errors: Counter,
    soak: Soak,
}

impl Service {
    fn start(limits: SoakBuilder) -> Service {
        let test = Collector::new();
        let latency = test.registry().histogram(LATENCY, "Latency.").unwrap();
        let errors = test.registry().counter(ERRORS, "Errors.").unwrap();
        // What happened before the start does not count.
        errors.add(1_000);
        test.advance(Duration::from_secs(100));
        let soak = limits.start(&test.engine().refresh()).unwrap();
        Service { test, latency, errors, soak }
    }

    fn serve(&mut self, seconds: u64, per_second: u64, latency_ms: u64) {
        for _ in 0..seconds {
            for _ in 0..per_second {
                self.latency.record_duration(Duration::from_millis(latency_ms));
            }
            self.test.advance(Duration::from_secs(1));
            self.soak.observe(&self.test.engine().refresh(), Some(MEMORY));
        }
    }
}

#[test]
fn a_healthy_service_passes_and_its_artifact_has_the_windows() {
    let mut service = Service::start(limits().warm_up(Duration::ZERO).max_memory_growth(0.0));
    service.serve(10, 100, 2);
    service.serve(13, 50, 8);
    let report = service.soak.report();
    report.assert_passed();
    let windows = report.windows();
    let counts: Vec<_> =
        windows.iter().map(|window| (window.end.as_secs(), window.succeeded)).collect();
    assert_eq!(counts, [(10, 1_000), (20, 500), (23, 150)]);
    assert_eq!(windows[1].p99.map(|p99| p99.as_millis()), Some(8));
    assert_eq!(windows[1].resident_bytes, Some(MEMORY));

    let dir = TempDir::new();
    let artifact = Artifact::builder("soak").create(dir.file()).unwrap();
    assert!(Run::read_with_windows(dir.file()).unwrap().1.is_empty());
    artifact.windows(&report);
    artifact.pass().unwrap();
    let (run, stored) = Run::read_with_windows(dir.file()).unwrap();
    assert_eq!((run.name.as_str(), stored.as_slice()), ("soak", windows));

    let text = std::fs::read_to_string(dir.file()).unwrap();
    std::fs::write(dir.file(), text.replace("\"end_ns\"", "\"end\"")).unwrap();
    let error = Run::read_with_windows(dir.file()).unwrap_err().to_string();
    assert!(error.contains("run.json, $.windows[0]"), "{error}");
}

#[test]
fn a_stall_fails_the_test_even_if_the_service_recovers() {
    let mut service = Service::start(limits());
    service.serve(25, 100, 2);
    service.serve(9, 0, 0);
    assert!(!service.soak.has_failed());
    service.serve(24, 0, 0);
    service.serve(2, 100, 2);
    // A test that has failed does not go on.
    let report = service.soak.run(service.test.engine(), Duration::MAX);
    assert_eq!(report.failures(), ["no operation succeeded from 25.0 s to 35.0 s"]);
    assert!(panic_message(|| report.assert_passed()).ends_with("from 25.0 s to 35.0 s"));
}

#[test]
fn one_slow_window_fails_although_the_whole_run_is_within_the_limit() {
    let mut service = Service::start(limits());
    service.serve(200, 10, 2);
    service.serve(1, 10, 50);
    service.serve(9, 10, 2);
    assert!(service.soak.has_failed());
    let report = service.soak.report();
    assert!(report.failures()[0].ends_with("from 200.0 s to 210.0 s; the limit is 20ms"));
}

#[test]
fn the_end_of_a_run_is_judged_with_the_last_full_window() {
    let mut service = Service::start(limits());
    service.serve(21, 100, 2);
    service.errors.add(5);
    service.serve(1, 0, 0);
    service.soak.report().assert_passed();
    service.errors.add(95);
    service.serve(1, 0, 0);
    let expected =
        "100 of 1200 operations failed from 10.0 s to 23.0 s, 8.3333 %; the limit is 1.0000 %";
    assert_eq!(service.soak.report().failures(), [expected]);
}

#[test]
fn a_run_without_operations_ends_and_fails() {
    let mut service = Service::start(limits());
    let report = service.soak.run(service.test.engine(), Duration::from_millis(1));
    assert!(report.failures()[0].starts_with("no operation succeeded"), "{report:?}");
}

#[test]
fn a_limit_that_cannot_be_checked_does_not_pass() {
    let mut service = Service::start(limits().errors("misspelt_total", &[]).max_memory_growth(0.2));
    service.serve(20, 10, 2);
    let report = service.soak.report();
    assert_eq!((report.failures().len(), report.unchecked().len()), (0, 2));
    let message = panic_message(|| report.assert_passed());
    assert!(message.contains("misspelt_total") && message.contains("warm-up of 60s"), "{message}");
}

#[test]
fn invalid_limits_are_rejected() {
    let test = Collector::new();
    for (builder, expected) in [
        (limits().window(Duration::ZERO), "setting window: it must be longer than zero"),
        (limits().max_error_rate(2.0), "2 is not between 0 and 1"),
        (limits().max_memory_growth(f64::NAN), "NaN is not a finite number"),
        (Soak::builder(LATENCY, &[]).max_error_rate(0.1), "name the counter"),
    ] {
        let error = builder.start(&test.engine().refresh()).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}
