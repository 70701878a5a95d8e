//! The alerts that read what an event store states about its condition.

use std::time::Duration;
use tachometer::catalogue::event_store::{EventStoreConditionMetrics, EventStoreMetrics};
use tachometer::rules::{AlertState, RuleFile, RuleSettings, Rules};
use tachometer::{History, ManualClock, Registry};
use test_support::manual_engine_with_clock;

/// Runs a store for five minutes, and calls `record` with the second before each snapshot. Returns
/// the summaries of the alerts that fired, sorted.
fn fired(record: impl Fn(&EventStoreMetrics, &EventStoreConditionMetrics, f64)) -> Vec<String> {
    let registry = Registry::new();
    let store = EventStoreMetrics::register(&registry).unwrap();
    let condition = EventStoreConditionMetrics::register(&registry).unwrap();
    let start = Duration::from_secs(1_700_000_000);
    let clock = ManualClock::at(start);
    let engine = manual_engine_with_clock(&registry, &clock);
    let history = History::builder().start(&engine).unwrap();
    let file = RuleFile::of_bundles("store.yml", &[EventStoreMetrics::declaration()]).unwrap();
    let mut rules = Rules::new([file], RuleSettings::default());
    let mut summaries = Vec::new();
    for second in (5..=300_i64).step_by(5) {
        record(&store, &condition, second as f64);
        clock.advance(Duration::from_secs(5));
        engine.refresh();
        let evaluation = rules.evaluate(start.as_millis() as i64 + second * 1_000, &history);
        assert_eq!(evaluation.failures, 0);
        for change in evaluation.transitions {
            if change.to == AlertState::Firing {
                summaries.push(change.alert.annotations.get("summary").unwrap().to_owned());
            }
        }
    }
    summaries.sort();
    summaries
}

#[test]
fn a_projection_that_stops_or_falls_behind_is_named() {
    let summaries = fired(|_, condition, second| {
        condition.log_position.set(5_000.0 * second);
        let seconds_read = [
            ("current", second),
            ("batched", second - second % 30.0),
            ("slow", second / 2.0),
            ("stopped", second.min(60.0)),
        ];
        for (projection, read) in seconds_read {
            condition.projection_position.at([projection]).set(5_000.0 * read);
        }
    });
    let expected =
        ["slow", "stopped"].map(|name| format!("Projection {name} has stopped or is behind"));
    assert_eq!(summaries, expected);
}

#[test]
fn in_an_idle_store_only_a_projection_with_events_left_is_behind() {
    let summaries = fired(|_, condition, _| {
        condition.log_position.set(100.0);
        condition.projection_position.at(["done"]).set(100.0);
        condition.projection_position.at(["stuck"]).set(99.0);
    });
    assert_eq!(summaries, ["Projection stuck has stopped or is behind"]);
}

#[test]
fn a_log_that_starts_again_leaves_no_projection_behind() {
    let summaries = fired(|_, condition, second| {
        let position = if second < 100.0 { 1e6 + second } else { second };
        condition.log_position.set(position);
        condition.projection_position.at(["orders"]).set(position);
    });
    assert_eq!(summaries, [""; 0]);
}

#[test]
fn storage_is_judged_by_its_capacity() {
    let fired_at = |size: f64, capacity: f64| {
        fired(|store, condition, _| {
            store.storage_size.set(size);
            condition.storage_capacity.set(capacity);
        })
    };
    assert_eq!(fired_at(500e9, 0.0), [""; 0], "the capacity is unknown");
    assert_eq!(fired_at(500e9, 2e12), [""; 0]);
    assert_eq!(fired_at(0.9e9, 1e9), ["Storage is near its capacity"]);
}
