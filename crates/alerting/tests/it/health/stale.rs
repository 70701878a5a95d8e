//! Stale data is never healthy, and a wall-clock step does not make data stale.

use super::fixture::{Fixture, START, component_of, issue_texts, state_of};
use std::time::Duration;
use tachometer::health::HealthState::{Failing, Healthy, Warning};
use tachometer::rules::RuleObserver as _;
use tachometer::{Engine, Health, Registry};

const UP_RULES: &str =
    "groups: [{name: g, rules: [{alert: A, expr: up == 0, labels: {component: network}}]}]";

fn advance(fixture: &Fixture, seconds: u64) {
    fixture.clock.advance(Duration::from_secs(seconds));
}

#[test]
fn missing_snapshots_are_detected_when_a_report_is_requested() {
    let mut fixture = Fixture::new(UP_RULES).series("up", &[1.0; 30]);
    assert_eq!(fixture.step_until(2).status, Healthy);
    // A snapshot may be up to three intervals late. The last one is at second 2, so the next is due
    // at second 3 and may arrive until second 6.
    advance(&fixture, 4);
    assert_eq!(fixture.health.report().status, Healthy, "exactly three intervals late");
    advance(&fixture, 1);
    let report = fixture.health.report();
    assert_eq!((report.status, report.engine, report.ready), (Failing, "late", false));
    assert!(report.why.unwrap().contains("the latest snapshot is 5.000 s old"));
    assert_eq!(state_of(&fixture.health.report(), "metrics"), (Failing, 7));
    assert_eq!(state_of(&fixture.health.report(), "network"), (Healthy, 0), "the last known state");
    let issue = &component_of(&fixture.health.report(), "metrics").issues[0].clone();
    assert!(issue.what.starts_with("the data is stale: no snapshot"), "{issue:?}");
    assert_eq!(issue.since_ms / 1_000 - START, 2, "since the last snapshot");
    // Evaluating the rules over stale data does not restore health.
    fixture.evaluate();
    assert_eq!(fixture.health.status(), Failing);
    let report = fixture.step();
    assert_eq!((report.status, report.engine), (Healthy, "by hand"));
    assert_eq!(state_of(&report, "metrics"), (Healthy, 7));
}

#[test]
fn rules_that_are_no_longer_evaluated_are_failing() {
    let mut fixture = Fixture::new(UP_RULES).series("up", &[1.0; 90]);
    fixture.step_until(2);
    for _ in 0..4 {
        advance(&fixture, 1);
        fixture.engine.refresh();
    }
    assert_eq!(fixture.health.status(), Healthy);
    advance(&fixture, 1);
    fixture.engine.refresh();
    let report = fixture.health.report();
    assert_eq!((report.status, report.engine), (Failing, "by hand"));
    assert_eq!(
        issue_texts(&report, "metrics"),
        ["rules have not been evaluated for more than three intervals of 1s"]
    );
    assert_eq!(report.why.as_deref(), Some("metrics is failing; rules are no longer evaluated"));
    assert_eq!(fixture.step().status, Healthy);
}

#[test]
fn rules_that_are_behind_warn_until_an_evaluation_has_taken_a_minute() {
    for is_first in [true, false] {
        let health = Health::builder().rules_every(Duration::from_secs(1));
        let mut fixture = Fixture::with_builder(UP_RULES, health).series("up", &[1.0; 90]);
        if !is_first {
            fixture.step_until(2);
        }
        fixture.health.evaluation_began();
        for second in 1..=60 {
            advance(&fixture, 1);
            fixture.engine.refresh();
            let report = fixture.health.report();
            match second {
                5..60 => assert_eq!((report.status, report.ok), (Warning, true), "at {second}"),
                60 => assert_eq!((report.status, report.ok), (Failing, false)),
                _ => {}
            }
        }
        assert_eq!(fixture.step().status, Healthy);
    }
}

#[test]
fn rules_every_sets_the_expected_evaluation_interval() {
    let interval = Duration::from_secs(15);
    let mut fixture = Fixture::with_builder(UP_RULES, Health::builder().rules_every(interval))
        .series("up", &[1.0; 90]);
    fixture.engine.refresh();
    let report = fixture.health.report();
    assert_eq!((report.status, report.engine, report.ready), (Failing, "starting", false));
    assert_eq!(report.why.as_deref(), Some("rules have not been evaluated yet"));
    assert_eq!(fixture.step().status, Healthy);
    // An evaluation is due after 15 s, and may be late by three more intervals: 60 s in total.
    for _ in 0..60 {
        advance(&fixture, 1);
        fixture.engine.refresh();
        assert_eq!(fixture.health.status(), Healthy);
    }
    advance(&fixture, 1);
    fixture.engine.refresh();
    assert_eq!(fixture.health.status(), Failing);
}

#[test]
fn wall_clock_steps_do_not_affect_staleness() {
    let mut fixture = Fixture::new(UP_RULES).series("up", &[1.0; 30]);
    fixture.step_until(2);
    for wall in [START - 86_400, START + 86_400, START + 3] {
        fixture.clock.set_wall(Duration::from_secs(wall as u64));
        let report = fixture.health.report();
        assert_eq!(report.status, Healthy);
        let drift_ms = report.generated_at_ms - (START + 2) * 1_000;
        assert!((0..=1_000).contains(&drift_ms), "large steps are ignored: {drift_ms}");
        assert_eq!(report.rules.unwrap().age, Duration::ZERO);
    }
    assert_eq!(fixture.step().status, Healthy);
    // A step backwards does not hide elapsed time either.
    advance(&fixture, 5);
    fixture.clock.set_wall(Duration::from_secs(START as u64 + 3));
    assert_eq!(fixture.health.status(), Failing);
}

#[test]
fn stopped_engine_is_failing_even_after_it_is_dropped() {
    let mut fixture = Fixture::new(UP_RULES).series("up", &[1.0; 30]);
    assert_eq!(fixture.step_until(1).status, Healthy);
    fixture.engine.stop();
    let assert_stopped = |health: &Health| {
        let report = health.report();
        assert_eq!((report.status, report.engine, report.ready), (Failing, "stopped", false));
        assert_eq!(report.why.as_deref(), Some("the metrics engine of this process was stopped"));
        assert_eq!(component_of(&report, "metrics").state, Failing);
    };
    assert_stopped(&fixture.health);
    let Fixture { engine, health, .. } = fixture;
    drop(engine);
    assert_stopped(&health);
}

#[test]
fn status_is_failing_before_the_first_snapshot() {
    let fixture = Fixture::new(UP_RULES);
    let report = fixture.health.report();
    assert_eq!((report.status, report.engine, report.generation), (Failing, "starting", None));
    assert_eq!(report.why.as_deref(), Some("the first snapshot has not been taken yet"));
    fixture.engine.refresh();
    let report = fixture.health.report();
    assert_eq!((report.status, report.generation), (Healthy, Some(1)), "no rules are expected");
}

#[test]
fn starting_with_a_stopped_engine_fails() {
    let engine = Engine::builder().registry(&Registry::new()).start().unwrap();
    engine.stop();
    let error = Health::builder().start(&engine).unwrap_err().to_string();
    assert!(error.contains("start an engine first"), "{error}");
}
