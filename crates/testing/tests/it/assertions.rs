//! Assertions pass when they should, and otherwise show the difference in their message.
//!
//! `Collector::cut` returns what was recorded since the previous call, so a call whose result is
//! unused discards the earlier updates.

use crate::panic_message;
use std::time::Duration;
use tachometer::testing::{Collector, Recorded, Values, Workload};
use tachometer::{Precision, Unit};

/// Returns a collector whose `commits_total` is 3 for node `n1` and 9 for node `n2`.
fn cluster() -> Collector {
    let test = Collector::new();
    for (node, increment) in [("n1", 3), ("n2", 9)] {
        let metric = test.registry().metric("commits_total", "Commits.").label("node", node);
        metric.counter().unwrap().add(increment);
    }
    test
}

#[test]
fn cut_returns_only_the_updates_to_its_collector_since_the_previous_cut() {
    let (test, unrelated) = (cluster(), cluster());
    let recorded = test.cut();
    recorded.assert_counter("commits_total", &[], 12);
    recorded.assert_counter("commits_total", &[("node", "n2")], 9);
    recorded.assert_only_changed(&[("commits_total", &[])]);
    let n2_commits = test.registry().metric("commits_total", "Commits.").label("node", "n2");
    n2_commits.counter().unwrap().add(5);
    let recorded = test.cut();
    recorded.assert_counter("commits_total", &[], 5);
    recorded.assert_only_changed(&[("commits_total", &[("node", "n2")])]);
    test.cut().assert_only_changed(&[]);
    test.total().assert_counter("commits_total", &[], 17);
    unrelated.total().assert_counter("commits_total", &[], 12);
}

#[test]
fn parallel_collectors_are_isolated() {
    let work = |number: u64| {
        let test = Collector::new();
        let counter = test.registry().counter("own_total", "Own.").unwrap();
        for round in 0..50 {
            counter.add(number + round);
            let recorded = test.cut();
            recorded.assert_counter("own_total", &[], number + round);
            assert!(recorded.snapshot().is_complete());
        }
    };
    std::thread::scope(|scope| {
        for number in 0..8 {
            scope.spawn(move || work(number));
        }
    });
}

#[test]
fn counter_mismatch_lists_every_series_of_the_metric() {
    let recorded = cluster().cut();
    let message = panic_message(|| recorded.assert_counter("commits_total", &[("node", "n1")], 5));
    let expected = "commits_total{node=\"n1\"} increased by 3, not by 5:\n  commits_total{node=\"n1\"} increased by 3\n  \
                    commits_total{node=\"n2\"} increased by 9";
    assert_eq!(message, expected);
}

#[test]
fn missing_series_suggests_the_closest_name() {
    let test = cluster();
    test.registry().gauge("queue_length", "Queue.").unwrap().set(4.0);
    let recorded = test.cut();
    let message = panic_message(|| recorded.assert_counter("comits_total", &[], 5));
    let prefix = "there is no comits_total: did you mean commits_total? Available series:\n  commits_total{node=\"n1\"} increased by 3 (counter)\n";
    assert!(message.starts_with(prefix), "{message}");
    assert!(message.ends_with("\n  queue_length is new, at 4 (gauge)"), "{message}");
    let message = panic_message(|| recorded.assert_counter("commits_total", &[("node", "n3")], 5));
    let prefix = "there is no commits_total{node=\"n3\"}: the metric exists, but none of its series has these labels. Available series:\n  commits_total{node=\"n1\"}";
    assert!(message.starts_with(prefix), "{message}");
    let message = panic_message(|| recorded.assert_gauge("commits_total", &[], 5.0));
    assert_eq!(message, "commits_total was requested as type gauge, but it is of type counter");
    let message = panic_message(|| recorded.assert_only_changed(&[("zzz", &[])]));
    assert!(
        message.starts_with("there is no zzz: no metric has a similar name. Available series:\n"),
        "{message}"
    );
    let message = panic_message(|| Collector::new().cut().assert_counter("a_total", &[], 1));
    assert_eq!(message, "there is no a_total: no metrics are registered");
    let many = Collector::new();
    for number in 0..100 {
        many.registry().counter(&format!("a{number}_total"), "Many.").unwrap();
    }
    let message = panic_message(|| many.cut().assert_counter("a_total", &[], 1));
    // The message has a heading, the first 24 series, and a line that counts the other 76.
    assert_eq!(message.lines().count(), 1 + tachometer::limits::MAX_TEST_LINES + 1);
    assert!(message.ends_with("\n  and 76 more"), "{message}");
}

#[test]
fn assert_only_changed_lists_unexpected_and_missing_changes() {
    let test = cluster();
    let retries = test.registry().counter("retries_total", "Retries.").unwrap();
    let size = test.registry().histogram("size", "Sizes.").unwrap();
    let level = test.registry().up_down_counter("level", "Level.").unwrap();
    test.cut();
    size.record(10);
    size.record(20);
    level.add(-4);
    let recorded = test.cut();
    let message =
        panic_message(|| recorded.assert_only_changed(&[("retries_total", &[]), ("level", &[])]));
    let expected = "these series changed unexpectedly:\n  size recorded 2 values with a sum of 30\nthese series were expected to change, but did not:\n  retries_total";
    assert_eq!(message, expected);
    recorded.assert_up_down_counter("level", &[], -4);
    let message = panic_message(|| recorded.assert_up_down_counter("level", &[], 4));
    assert_eq!(message, "level is -4, not 4:\n  level went from 0 to -4");
    retries.inc();
    let message = panic_message(|| test.cut().assert_only_changed(&[]));
    assert_eq!(message, "these series changed unexpectedly:\n  retries_total increased by 1");
}

#[test]
fn rates_and_ratios_use_the_collector_clock() {
    let test = Collector::new();
    let sent = test.registry().counter("sent_total", "Sent.").unwrap();
    let lost = test.registry().counter("lost_total", "Lost.").unwrap();
    let empty_cut = test.cut();
    let message = panic_message(|| empty_cut.assert_rate("sent_total", &[], 0.0..));
    assert!(
        message.starts_with("no time passed between the snapshots, so sent_total"),
        "{message}"
    );
    let ratio = |recorded: &Recorded, share: std::ops::RangeInclusive<f64>| {
        recorded.assert_ratio(("lost_total", &[]), ("sent_total", &[]), share);
    };
    let message = panic_message(|| ratio(&empty_cut, 0.0..=1.0));
    assert_eq!(
        message,
        "sent_total did not increase, so the share of lost_total (which increased by 0) is undefined"
    );
    sent.add(80);
    lost.add(2);
    test.advance(Duration::from_secs(4));
    let recorded = test.cut();
    recorded.assert_rate("sent_total", &[], 20.0..=20.0);
    ratio(&recorded, 0.02..=0.03);
    let message = panic_message(|| recorded.assert_rate("sent_total", &[], 30.0..));
    assert!(
        message.starts_with("sent_total increased by 20 per second (80 in 4s), not by 30.0..:\n"),
        "{message}"
    );
    let message = panic_message(|| ratio(&recorded, 0.0..=0.01));
    assert_eq!(
        message,
        "lost_total increased by 2, sent_total by 80: a share of 0.025, not 0.0..=0.01"
    );
}

#[test]
fn a_histogram_is_asserted_within_its_precision() {
    let test = Collector::new();
    let metric = test.registry().metric("wait_seconds", "Waited.").unit(Unit::Nanoseconds);
    let wait = metric.histogram().unwrap();
    wait.record(7);
    test.cut();
    for ms in 1..=1_000u64 {
        wait.record(ms * 1_000_000);
    }
    let recorded = test.cut();
    let found = recorded.assert_histogram("wait_seconds", &[]);
    let found = found.count(1_000).sum(500_500 * 1_000_000).max(1_000_000_000).min(1_000_000);
    let found = found.quantile(0.5, 500_000_000).quantile(0.99, 990_000_000);
    let found = found.quantile_in(0.999, ..1_010_000_000);
    // The bucket of 500 ms is 4.2 ms wide, so 505 ms is in a different one.
    let message = panic_message(|| drop(found.clone().quantile(0.5, 505_000_000)));
    assert!(
        message.starts_with("wait_seconds recorded 1000 values, sum 500500000000, min "),
        "{message}"
    );
    assert!(
        message.contains(": the quantile 0.5 is 50")
            && message.contains(", not 505000000 (whose bucket")
    );
    let message = panic_message(|| drop(found.clone().count(999)));
    assert!(message.ends_with("the count is 1000, not 999"), "{message}");
    let empty = test.cut().assert_histogram("wait_seconds", &[]);
    let message = panic_message(|| drop(empty.quantile(0.5, 1)));
    let expected = "wait_seconds recorded 0 values, sum 0: the quantile 0.5 is nothing, not 1 (whose bucket is 1 to 1)";
    assert_eq!(message, expected);
}

#[test]
fn a_known_workload_is_measured_within_the_precision_of_each_histogram() {
    let test = Collector::new();
    let distributions = [
        Values::log_normal(2e6, 1.5).unwrap(),
        Values::exponential(1e4).unwrap(),
        Values::uniform(0, 1 << 50).unwrap(),
        Values::fixed(1 << 50),
    ];
    for precision in [Precision::One, Precision::Two, Precision::Three] {
        for (number, values) in distributions.iter().enumerate() {
            let name = format!("known_{}", precision.figures());
            let metric = test.registry().metric(name.clone(), "Known.").precision(precision);
            let histogram = metric.label("number", number.to_string()).histogram().unwrap();
            let reference_workload = Workload::draw(11, values, 20_000);
            for value in reference_workload.values() {
                histogram.record(value);
            }
            let recorded = test.cut();
            let found = recorded.assert_histogram(&name, &[("number", &number.to_string())]);
            let accuracy = reference_workload.accuracy(found.snapshot());
            // The relative width of a bucket at each precision, rounded up.
            let bound = [0.0626, 0.0079, 0.001][usize::from(precision.figures()) - 1];
            assert!(accuracy.worst.is_some_and(|worst| worst.error <= bound), "{accuracy}");
            found.workload(&reference_workload);
        }
    }
    let reference_workload = Workload::new([1_000, 2_000, 3_000]);
    let sizes = test.registry().histogram("size", "Sizes.").unwrap();
    for size in [1_000, 2_500, 3_000] {
        sizes.record(size);
    }
    let message = panic_message(|| {
        drop(test.cut().assert_histogram("size", &[]).workload(&reference_workload))
    });
    assert!(
        message.starts_with(
            "size: does not match the recorded values: 3 of 3 values, sum 6500 of 6000"
        ),
        "{message}"
    );
    assert!(message.contains("\n  outside its bucket: quantile 0.5 is 25"), "{message}");
}

#[test]
fn failed_assertions_report_the_caller_location() {
    use std::sync::Mutex;
    static LOCATION: Mutex<Option<String>> = Mutex::new(None);
    test_support::run_isolated(|| {
        std::panic::set_hook(Box::new(|info| {
            *LOCATION.lock().unwrap() = info.location().map(|location| location.file().to_owned());
        }));
        let recorded = cluster().cut();
        let asserts: [Box<dyn Fn()>; 6] = [
            Box::new(|| recorded.assert_counter("commits_total", &[], 1)),
            Box::new(|| recorded.assert_only_changed(&[])),
            Box::new(|| recorded.assert_rate("commits_total", &[], 0.0..)),
            Box::new(|| drop(recorded.assert_histogram("commits_total", &[]))),
            Box::new(|| recorded.assert_gauge("x", &[], 0.0)),
            Box::new(|| recorded.assert_up_down_counter("x", &[], 0)),
        ];
        for assert in &asserts {
            panic_message(assert);
            let location = LOCATION.lock().unwrap().take().expect("the panic has a location");
            assert!(location.ends_with("assertions.rs"), "{location}");
        }
    });
}

#[test]
fn float_metrics_are_asserted_with_their_fractions() {
    let test = Collector::new();
    test.registry().metric("spent_total", "Spent.").float_counter().unwrap().add(0.5);
    test.registry().metric("size", "Sizes.").float_histogram(&[1.0]).unwrap().record(-0.25);
    test.advance(Duration::from_secs(2));
    let recorded = test.cut();
    recorded.assert_rate("spent_total", &[], 0.25..=0.25);
    recorded.assert_only_changed(&[("spent_total", &[]), ("size", &[])]);
    let size = recorded.assert_histogram("size", &[]).count(1);
    for (message, expected) in [
        (
            panic_message(|| recorded.assert_counter("spent_total", &[], 0)),
            "increased by 0.5, not by 0",
        ),
        (
            panic_message(|| recorded.assert_counter("spent_total", &[("a", "b")], 0)),
            "has these labels",
        ),
        (panic_message(|| recorded.assert_only_changed(&[])), "1 values with a sum of -0.25"),
        (panic_message(|| drop(size.quantile(0.5, 1_000_000_000))), "known only by their bucket"),
    ] {
        assert!(message.contains(expected), "{message}");
    }
    test.cut().assert_only_changed(&[]);
}

#[test]
fn floats_are_asserted_in_the_unit_that_they_were_recorded_in() {
    let test = Collector::new();
    let scores = test.registry().metric("score", "Scores.").float_histogram(&[1.0]).unwrap();
    scores.record_all(&[0.25, 0.1, 7.0]);
    let recorded = test.cut();
    let scores = || recorded.assert_histogram("score", &[]);
    scores().sum(7.35).min(0.1).quantile(0.5, 0.25).max(7.0);
    assert_eq!(scores().snapshot().quantile_exported(1.0), Some(7.0));
    let wrong = std::panic::AssertUnwindSafe(|| scores().quantile(0.5, 0.26));
    assert!(std::panic::catch_unwind(wrong).is_err());
}
