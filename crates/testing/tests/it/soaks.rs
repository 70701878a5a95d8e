//! Soak tests of a simulated service, on a manual clock.

use crate::{TempDir, panic_message};
use std::time::Duration;
use tachometer::testing::artifact::{Artifact, Fact, Run};
use tachometer::testing::{Collector, Soak, SoakBuilder, SoakReport, SoakWindow};
use tachometer::{Counter, FamilyOf, Histogram, Precision, Registry, Unit};
use tachometer_engine::external::{CollectedFamily, CollectedValue, Publisher};
use test_support::process::isolated_stderr;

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
    let expected = "\
the soak test passed
  window                         10s
  highest p99                 8.00ms
  p99 limit                     20ms
  highest error rate        0.0000 %
  error rate limit          1.0000 %
  warm-up                        0ns
  memory after warm-up     100.0 MiB
  memory growth              0.0 MiB
  memory growth limit        0.0 MiB";
    assert_eq!(report.to_string(), expected);

    let dir = TempDir::new();
    let artifact = Artifact::builder("soak").create(dir.file()).unwrap();
    assert!(Run::read_with_windows(dir.file()).unwrap().1.is_empty());
    artifact.windows(&report);
    artifact.pass().unwrap();
    let (run, stored) = Run::read_with_windows(dir.file()).unwrap();
    assert_eq!((run.name.as_str(), stored.as_slice()), ("soak", windows));
    assert_eq!(run.facts["soak_p99_limit"], Fact::Text("20ms".to_owned()));
    assert_eq!(run.facts["soak_memory_growth"], Fact::Text("0.0 MiB".to_owned()));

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

const MS: Duration = Duration::from_millis(1);

/// Observes 25 seconds, and calls `load` in each of them.
fn observe(test: &Collector, mut soak: Soak, mut load: impl FnMut(u64)) -> SoakReport {
    for second in 1..=25 {
        load(second);
        test.advance(1_000 * MS);
        soak.observe(&test.engine().refresh(), None);
    }
    soak.report()
}

fn start(test: &Collector, limits: SoakBuilder) -> Soak {
    limits.start(&test.engine().refresh()).unwrap()
}

fn start_p99(test: &Collector, histogram: &str) -> Soak {
    start(test, Soak::builder(histogram, &[]).max_p99(20 * MS))
}

#[track_caller]
fn assert_unchecked(report: &SoakReport, reason: &str) {
    let is_expected = matches!(report.unchecked(), [message] if message.contains(reason));
    assert!(is_expected && report.failures().is_empty(), "{report}");
}

/// Asserts the first window's percentile, and the verdict for a limit of 20 ms.
#[track_caller]
fn assert_p99(report: &SoakReport, expected: Duration) {
    let p99 = report.windows()[0].p99.unwrap();
    assert!(p99.abs_diff(expected) <= expected / 100, "{expected:?}: {report}");
    let counts = (report.failures().len(), report.unchecked().len());
    assert_eq!(counts, (usize::from(expected > 20 * MS), 0), "{report}");
}

#[test]
fn latency_is_read_in_the_unit_of_its_declaration_or_name() {
    let units = [
        ("latency", Unit::Nanoseconds, MS / 1_000_000),
        ("latency_seconds", Unit::Nanoseconds, MS / 1_000_000),
        ("latency_ns", Unit::None, MS / 1_000_000),
        ("latency_nanoseconds", Unit::None, MS / 1_000_000),
        ("latency_us", Unit::None, MS / 1_000),
        ("latency_microseconds", Unit::None, MS / 1_000),
        ("latency_ms", Unit::None, MS),
        ("latency_millis", Unit::None, MS),
        ("latency_secs", Unit::None, 1_000 * MS),
        ("latency_seconds", Unit::Seconds, 1_000 * MS),
        ("latency_minutes", Unit::None, 60_000 * MS),
    ];
    for (name, unit, length) in units {
        for latency in [4 * MS, 120_000 * MS] {
            let value = latency.div_duration_f64(length);
            for form in ["integers", "durations", "both", "floats"] {
                let is_unsupported = match form {
                    "floats" => unit == Unit::Nanoseconds,
                    "durations" => false,
                    _ => value < 1.0,
                };
                if is_unsupported {
                    continue;
                }
                let test = Collector::new();
                let metric = test.registry().metric(name, "Latency.").unit(unit);
                let report = if form == "floats" {
                    let histogram = metric.float_histogram(&[value / 2.0, value]).unwrap();
                    observe(&test, start_p99(&test, name), |_| histogram.record(value))
                } else {
                    let histogram = metric.histogram().unwrap();
                    observe(&test, start_p99(&test, name), |second| {
                        if form == "durations" || form == "both" && second > 5 {
                            histogram.record_duration(latency);
                        } else {
                            histogram.record(value.round() as u64);
                        }
                    })
                };
                assert_p99(&report, latency);
                assert_eq!(report.windows()[0].succeeded, 10, "{name}, {form}");
            }
        }
    }
}

#[test]
fn latency_without_a_unit_of_time_is_not_checked() {
    let units =
        [("latency", Unit::None), ("latency", Unit::Billionths), ("size_bytes", Unit::Bytes)];
    for (name, unit) in units {
        let test = Collector::new();
        let histogram = test.registry().metric(name, "Values.").unit(unit).histogram().unwrap();
        let report = observe(&test, start_p99(&test, name), |_| histogram.record(2_000));
        assert_unchecked(&report, "has no unit of time");
        assert_eq!(report.windows()[0].p99, None);

        // A run does not go on in vain.
        let mut soak = start(&test, Soak::builder(name, &[]).window(MS).max_p99(20 * MS));
        histogram.record(2_000);
        assert_unchecked(&soak.run(test.engine(), Duration::MAX), "has no unit of time");

        // Progress needs no unit.
        let soak = start(&test, Soak::builder(name, &[]));
        observe(&test, soak, |_| histogram.record(2_000)).assert_passed();
    }
}

#[test]
fn latency_outside_the_range_of_its_histogram_is_not_checked() {
    let test = Collector::new();
    let whole_seconds = test.registry().histogram(LATENCY, "Latency.").unwrap();
    let report = observe(&test, start_p99(&test, LATENCY), |_| whole_seconds.record(0));
    assert_unchecked(&report, "below one unit");

    // A polled histogram has only its bounds. Each operation takes 2 s.
    let poll = |bounds: &[f64]| {
        let test = Collector::new();
        let publisher = Publisher::new(test.registry());
        observe(&test, start_p99(&test, LATENCY), |count| {
            let bucket = |&bound: &f64| (bound, if bound < 2.0 { 0 } else { count });
            let buckets = bounds.iter().map(bucket).collect();
            let value = CollectedValue::Histogram { buckets, sum: 2.0 * count as f64, count };
            publisher.publish(&[polled(LATENCY, value)]);
        })
    };
    assert_unchecked(&poll(&[0.001, 0.01]), "above the last bound");
    assert_unchecked(&poll(&[]), "above the last bound");
    assert_p99(&poll(&[0.01, 1.0]), 1_000 * MS);
    assert_p99(&poll(&[0.01, 2.0]), 2_000 * MS);
}

fn polled(name: &str, value: CollectedValue) -> CollectedFamily {
    CollectedFamily { name: name.to_owned(), help: String::new(), series: vec![(vec![], value)] }
}

/// A node whose series end with its scope.
struct Node {
    scope: Registry,
    latency: Histogram,
    errors: Counter,
}

impl Node {
    fn start(test: &Collector, name: &str) -> Node {
        let scope = test.registry().scope([("node", name)]).unwrap();
        let latency = scope.histogram(LATENCY, "Latency.").unwrap();
        Node { latency, errors: scope.counter(ERRORS, "Errors.").unwrap(), scope }
    }

    fn fail(&self) {
        self.errors.add(5);
        self.latency.record_duration(1_000 * MS);
    }
}

#[test]
fn a_node_that_ends_within_a_window_is_counted() {
    for (is_replaced, is_followed) in [(false, false), (true, false), (false, true), (true, true)] {
        let test = Collector::new();
        let (healthy, mut faulty) = (Node::start(&test, "1"), Node::start(&test, "2"));
        let mut soak = start(&test, limits());
        if is_followed {
            soak.follow(test.engine());
        }
        let report = observe(&test, soak, |second| {
            healthy.latency.record_duration(MS);
            if second == 13 || second == 14 {
                faulty.fail();
            }
            if second == 14 {
                faulty.scope.unregister();
                if is_replaced {
                    faulty = Node::start(&test, "2");
                    faulty.latency.record_duration(MS);
                }
            }
            // The engine's own thread takes snapshots too.
            if is_followed {
                test.engine().refresh();
            }
        });
        let SoakWindow { succeeded, failed, p99, .. } = report.windows()[1];
        let expected = (12 + u64::from(is_replaced), 10, Some(1_000 * MS));
        assert_eq!((succeeded, failed, p99), expected, "{report}");
        assert_eq!((report.failures().len(), report.unchecked().len()), (2, 0), "{report}");
    }
}

#[test]
fn a_final_value_that_may_have_been_missed_does_not_pass() {
    let test = Collector::new();
    let (healthy, faulty) = (Node::start(&test, "1"), Node::start(&test, "2"));
    let report = observe(&test, start(&test, limits()), |second| {
        healthy.latency.record_duration(MS);
        if second == 14 {
            faulty.fail();
            faulty.scope.unregister();
        }
        test.engine().refresh();
    });
    assert_unchecked(&report, "ended from 13.0 s to 14.0 s");
}

#[test]
fn a_stall_does_not_pass_if_the_observer_has_stalled_too() {
    let mut service = Service::start(limits());
    service.serve(20, 10, 1);
    service.test.advance(Duration::from_secs(120));
    service.serve(20, 10, 1);
    assert_unchecked(&service.soak.report(), "over two windows apart");
}

#[test]
fn a_node_that_lives_between_two_runs_is_counted() {
    let test = Collector::new();
    let mut soak = start(&test, limits());
    let _ = soak.run(test.engine(), MS);
    let node = Node::start(&test, "1");
    node.fail();
    node.scope.unregister();
    test.engine().refresh();
    let report = soak.run(test.engine(), MS);
    assert_eq!((report.failures().len(), report.unchecked().len()), (2, 0), "{report}");
}

#[test]
fn errors_that_expire_or_are_reset_are_counted() {
    let test = Collector::new();
    let latency = test.registry().histogram(LATENCY, "Latency.").unwrap();
    let metric = test.registry().metric(ERRORS, "Errors.").expire_after(2_000 * MS);
    let errors: FamilyOf<Counter, [String; 1]> = metric.keys(["kind"]).family_of().unwrap();
    let report = observe(&test, start(&test, limits()), |second| {
        latency.record_duration(MS);
        if second == 11 {
            errors.at(["timeout"]).add(7);
        }
    });
    assert!(test.engine().refresh().counter(ERRORS).is_err(), "the series has expired");
    assert_eq!((report.windows()[1].failed, report.unchecked().len()), (7, 0), "{report}");

    // The process that is polled restarts, and then exceeds its earlier total.
    let publisher = Publisher::new(test.registry());
    let report = observe(&test, start(&test, limits().errors("polled_total", &[])), |second| {
        latency.record_duration(MS);
        let total = match second {
            ..12 => 0.0,
            12 => 5.0,
            13 => 1.0,
            _ => 6.0,
        };
        publisher.publish(&[polled("polled_total", CollectedValue::Counter(total))]);
    });
    assert_eq!((report.windows()[1].failed, report.unchecked().len()), (11, 0), "{report}");
}

#[test]
fn a_histogram_may_return_with_another_definition() {
    let test = Collector::new();
    let metric = || test.registry().metric(LATENCY, "Latency.");
    let mut latency = metric().unit(Unit::Seconds).histogram().unwrap();
    let report = observe(&test, start_p99(&test, LATENCY), |second| match second {
        ..3 => latency.record(2),
        3 => latency.unregister(),
        4 => {}
        5 => latency = metric().precision(Precision::Three).histogram().unwrap(),
        _ => latency.record_duration(MS),
    });
    assert_p99(&report, 2_000 * MS);
    assert_eq!(report.windows()[0].succeeded, 7);
}

#[test]
fn errors_without_a_series_of_their_own_are_not_checked() {
    let run = |label: &str, limit: usize| {
        let test = Collector::new();
        let latency = test.registry().histogram(LATENCY, "Latency.").unwrap();
        let metric = test.registry().metric("requests_total", "Requests.").limit(limit);
        let requests: FamilyOf<Counter, [String; 1]> = metric.keys(["result"]).family_of().unwrap();
        let soak = start(&test, limits().errors("requests_total", &[(label, "failed")]));
        observe(&test, soak, |_| {
            latency.record_duration(MS);
            requests.at(["ok"]).inc();
            requests.at(["redirected"]).inc();
        })
    };
    assert_unchecked(&run("result", 10), "adding zero");
    assert_unchecked(&run("outcome", 10), "none of its series has these labels");
    let report = run("result", 1);
    assert!(report.unchecked().concat().contains("went to its overflow series"), "{report}");
}

#[test]
fn a_run_passes_only_if_its_errors_have_a_series_and_stay_within_the_limit() {
    for selected in ["failed", "faild", "error", "500", "false", ""] {
        for failures in [0, 1] {
            let test = Collector::new();
            let latency = test.registry().histogram(LATENCY, "Latency.").unwrap();
            let metric = test.registry().metric("requests_total", "Requests.").keys(["result"]);
            let requests: FamilyOf<Counter, [String; 1]> = metric.family_of().unwrap();
            let soak = start(&test, limits().errors("requests_total", &[("result", selected)]));
            let report = observe(&test, soak, |_| {
                latency.record_duration(MS);
                requests.at(["ok"]).inc();
                requests.at(["failed"]).add(failures);
            });
            match (selected, failures) {
                ("failed", 0) => report.assert_passed(),
                ("failed", _) => assert!(!report.failures().is_empty(), "{report}"),
                _ => assert_unchecked(&report, "the error rate was not checked"),
            }
        }
    }
}

#[test]
fn a_series_that_may_have_lived_between_two_observations_is_logged_once() {
    let Some(log) = isolated_stderr(|| {
        // The second in which a node lives, and whether the test follows the engine.
        for (lives_in, follows) in [(None, false), (Some(3), true), (Some(7), false)] {
            let test = Collector::new();
            let lasting = Node::start(&test, "1");
            // The first duration changes the histogram's unit.
            lasting.latency.record_duration(MS);
            let mut soak = start(&test, limits());
            if follows {
                soak.follow(test.engine());
            }
            let mut added = Vec::new();
            let report = observe(&test, soak, |second| {
                lasting.latency.record_duration(MS);
                if second == 2 {
                    added.push(Node::start(&test, "2"));
                }
                if lives_in.is_some_and(|at| second == at || second == at + 10) {
                    let node = Node::start(&test, "3");
                    node.fail();
                    node.scope.unregister();
                }
                test.engine().refresh();
            });
            assert_eq!(report.failures().is_empty(), !follows, "{report}");
        }
    }) else {
        return;
    };
    assert_eq!(log.lines().count(), 1, "{log}");
    assert!(log.contains("from 6.0 s to 7.0 s") && log.contains("`Soak::follow`"), "{log}");
}

#[test]
fn a_stopped_or_replaced_engine_does_not_pass() {
    let mut service = Service::start(limits());
    service.serve(20, 10, 2);
    service.soak.observe(&Collector::new().engine().refresh(), None);
    assert_unchecked(&service.soak.report(), "from another engine");

    let mut service = Service::start(limits());
    service.serve(20, 10, 2);
    service.test.engine().stop();
    assert_unchecked(&service.soak.run(service.test.engine(), MS), "the engine has stopped");
}
