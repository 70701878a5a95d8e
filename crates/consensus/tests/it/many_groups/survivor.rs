//! A leader whose followers are dead. If it is silenced, only the alert about its group can page.

use super::unavailable::{firing_seconds, rule_file};
use std::ops::Range;
use tachometer::query::{Answer, STALE, Settings};
use test_support::promql::memory::MemorySource;

const SECONDS: i64 = 500;
const INTERVAL: usize = 5;
/// The seconds in which the followers have no series.
const ABSENCE: Range<i64> = 100..400;

/// Returns the samples at `seconds` of three voters, whose leader does not serve during the `outage`.
fn voters(seconds: &[i64], outage: Range<i64>) -> MemorySource {
    let samples = |value: &dyn Fn(i64) -> f64| {
        Vec::from_iter(seconds.iter().map(|&second| (second * 1_000, value(second))))
    };
    let time_served = |second| (0..second).filter(|it| !outage.contains(it)).count() as f64;
    let in_sync = |second| if outage.contains(&second) { 1.0 } else { 3.0 };
    let mut source = MemorySource(Vec::new());
    for (name, on_leader, on_follower) in [
        ("raft_serving_seconds_total", samples(&time_served), 0.0),
        ("raft_member", samples(&|_| 1.0), 1.0),
        ("raft_current_term", samples(&|_| 1.0), 1.0),
        ("raft_cluster_size", samples(&|_| 3.0), 3.0),
        ("raft_isr_size", samples(&in_sync), 0.0),
    ] {
        // The alert replaces the label `component` with its own.
        let labels = |instance| [("__name__", name), ("instance", instance), ("component", "db")];
        let follower = samples(&|it| if ABSENCE.contains(&it) { STALE } else { on_follower });
        source = source.with(&labels("n1"), &on_leader);
        source = source.with(&labels("n2"), &follower).with(&labels("n3"), &follower);
    }
    source
}

/// Returns the seconds at which `RaftOftenUnavailable` fires.
fn pages(outage: Range<i64>) -> Vec<i64> {
    let seconds = Vec::from_iter((0..SECONDS).step_by(INTERVAL));
    firing_seconds(rule_file(), &seconds, &voters(&seconds, outage))
}

#[test]
fn the_page_about_the_group_lasts_until_half_of_a_minute_is_served_again() {
    let expected = (ABSENCE.start + 30..=ABSENCE.end + 35).step_by(INTERVAL);
    assert_eq!(pages(ABSENCE), Vec::from_iter(expected));
}

#[test]
fn followers_that_only_cannot_be_scraped_do_not_page() {
    assert_eq!(pages(0..0), [0; 0]);
}

/// Prometheus leaves `ALERTS` without an end when it stops, and its first rates after a restart are too low.
#[test]
fn a_page_from_before_a_restart_of_prometheus_does_not_begin_another() {
    let file = rule_file();
    let mut rules = file.groups().iter().flat_map(|group| group.rules());
    let query = rules.find(|rule| rule.name() == "raft:rarely_served:ratio1m").unwrap().query();
    let is_rarely_served = |fired_at: i64| {
        let alert = [
            ("__name__", "ALERTS"),
            ("alertname", "RaftOftenUnavailable"),
            ("alertstate", "firing"),
        ];
        let source = voters(&[430, 495, 500], 0..0)
            .with(&[("__name__", "raft:visibly_served:ratio1m")], &[(500_000, 0.1)])
            .with(&alert, &[(fired_at * 1_000, 1.0)]);
        match query.instant(&source, 500_000, &Settings::default()).unwrap() {
            Answer::Vector(samples) => !samples.is_empty(),
            other => panic!("{other:?}"),
        }
    };
    assert_eq!([430, 495].map(is_rarely_served), [false, true]);
}
