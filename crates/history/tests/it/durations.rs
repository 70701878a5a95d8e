//! The history of a histogram whose unit changes from seconds to nanoseconds when it first records
//! a duration.

use std::time::Duration;
use tachometer::query::{Answer, Query, Sample, Settings};
use tachometer::{History, ManualClock, Registry};
use test_support::loopback::WAIT_TIMEOUT;
use test_support::manual_engine_with_clock;

/// Records the integer 3 (seconds) before each of the first `integer_snapshots` snapshots, and then
/// a duration of 250 ms before each of eight more.
///
/// Returns the count of a window over all snapshots, the window's sum in seconds, and the
/// histogram's latest sum according to PromQL.
fn totals_after_integers(integer_snapshots: u64) -> (u64, f64, f64) {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(1_700_000_000)));
    let engine = manual_engine_with_clock(&registry, &clock);
    let history = History::builder().start(&engine).unwrap();
    let wait = registry.histogram("wait_seconds", "Wait.").unwrap();
    let next_snapshot = || {
        clock.advance(Duration::from_secs(1));
        engine.refresh();
    };
    next_snapshot();
    for _ in 0..integer_snapshots {
        wait.record(3);
        next_snapshot();
    }
    for _ in 0..8 {
        wait.record_duration(Duration::from_millis(250));
        next_snapshot();
    }
    let window = history.window("wait_seconds", &[], Duration::from_secs(60)).unwrap();
    let query = Query::parse("histogram_sum(wait_seconds)").unwrap();
    let result = query
        .instant(
            &history,
            tachometer_history::rules::latest_snapshot_ms(&history).unwrap(),
            &Settings::default(),
        )
        .unwrap();
    let Answer::Vector(samples) = &result else { panic!("{result:?}") };
    let [sample] = &samples[..] else { panic!("{result:?}") };
    let Sample::Float(latest) = sample.value else { panic!("{result:?}") };
    (window.count().unwrap(), window.sum().unwrap() as f64 / 1e9, latest)
}

#[test]
fn durations_are_stored_with_their_fractions() {
    assert_eq!(totals_after_integers(0), (8, 2.0, 2.0));
}

#[test]
fn earlier_integers_are_not_counted_twice() {
    assert_eq!(totals_after_integers(4), (4 + 8, 12.0 + 2.0, 12.0 + 2.0));
}

#[test]
fn stored_durations_keep_their_length_after_a_restart() {
    let folder = test_support::http::tools::folder("history-durations");
    let quarter = Duration::from_millis(250);
    for (start_seconds, should_record) in [(1_700_000_000, true), (1_700_000_020, false)] {
        let (registry, clock) =
            (Registry::new(), ManualClock::at(Duration::from_secs(start_seconds)));
        let engine = manual_engine_with_clock(&registry, &clock);
        let names = ["wait_seconds", "wait_ms"];
        let waits = names.map(|name| registry.histogram(name, "Wait.").unwrap());
        let history = History::builder().directory(&folder).start(&engine).unwrap();
        history.loaded(WAIT_TIMEOUT).unwrap();
        for _ in 0..10 {
            for wait in waits.iter().filter(|_| should_record) {
                wait.record_duration(quarter);
            }
            clock.advance(Duration::from_secs(1));
            engine.refresh();
        }
        // Only the first process records: ten times 250 ms, in the unit of each metric's name.
        for (name, sum) in names.into_iter().zip([2.5, 2_500.0]) {
            let window = history.window(name, &[], Duration::from_secs(60)).unwrap();
            let merged = window.histogram().unwrap();
            assert_eq!(
                (merged.count(), merged.sum_exported()),
                (10, sum),
                "{name} at {start_seconds}"
            );
            let median = merged.quantile_duration(0.5).unwrap();
            assert!(
                median.abs_diff(quarter) < quarter / 100,
                "{name} at {start_seconds}: {median:?}"
            );
        }
        history.sync(WAIT_TIMEOUT).unwrap();
    }
}
