//! The diagnosis without alerts, and with Prometheus's `up` in place of a fleet's series.

use super::{Fleet, MS};
use std::time::Duration;
use tachometer::Unregister as _;
use tachometer::query::Settings;
use tachometer_alerting::rules::status::{Survey, survey};

fn survey_at(fleet: &Fleet, seconds: f64, latency: Option<Duration>) -> Survey {
    survey(&fleet.history, (seconds * 1e3) as i64, &Settings::default(), latency).unwrap()
}

fn faults(survey: &Survey) -> Vec<String> {
    let diagnoses = survey.faults.iter().map(|fault| fault.diagnosis());
    diagnoses.map(|it| format!("{} {}", it.node.unwrap_or("-"), it.cause)).collect()
}

#[test]
fn a_past_fault_is_found_by_the_limits_of_the_expected_latency() {
    let fleet = Fleet::new(3);
    let append = |millis: u64| {
        fleet.run(20, [true; 2], |nodes| nodes[1].raft.log_append_duration.record(millis * MS));
        fleet.unix_seconds()
    };
    let [before, during, after] = [1, 200, 1].map(append);
    for time in [before, after] {
        let healthy = survey_at(&fleet, time, None);
        assert_eq!((healthy.replicas, healthy.faults.len(), healthy.doubts), (3, 0, vec![]));
    }
    let faulty = survey_at(&fleet, during, None);
    assert_eq!(faults(&faulty), ["2 disk"]);
    assert!(faulty.faults[0].evidence.iter().any(|line| line.contains("median append 2")));
    assert_eq!(faults(&survey_at(&fleet, during, Some(Duration::from_secs(1)))), [""; 0]);
    assert_eq!(faults(&survey_at(&fleet, before, Some(Duration::from_millis(1)))), ["2 disk"]);
}

#[test]
fn targets_that_are_not_up_are_down_only_if_they_fail_at_once() {
    for (dead, seconds, expected) in
        [(2.., 0.001, "3 down"), (2.., 10.0, "3 unknown"), (0.., 0.001, "- down")]
    {
        let fleet = Fleet::new(3);
        let mut gauges = Vec::new();
        for index in dead.take_while(|index| *index < 3) {
            fleet.nodes[index].raft.unregister();
            fleet.nodes[index].condition.unregister();
            let scope = fleet.registry.scope([("instance", format!("n{}", index + 1))]).unwrap();
            gauges.push(
                ["up", "scrape_duration_seconds"]
                    .map(|name| scope.gauge(name, "Of a target.").unwrap()),
            );
        }
        gauges.iter().for_each(|[_, duration]| duration.set(seconds));
        fleet.run(20, [true, false], |_| {});
        assert_eq!(faults(&survey_at(&fleet, fleet.unix_seconds(), None)), [expected]);
    }
}

#[test]
fn a_group_without_a_visible_leader_is_not_known_to_be_healthy() {
    let fleet = Fleet::new(3);
    fleet.run(5, [true; 2], |nodes| {
        nodes[0].raft.log_append_duration.record(MS);
        nodes[0].condition.serving.set(f64::NAN);
    });
    let survey = survey_at(&fleet, fleet.unix_seconds(), None);
    assert_eq!((survey.faults.len(), survey.doubts.len()), (0, 1));
}
