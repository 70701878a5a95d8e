//! Requests that suffer outside Raft, and what is missing to see them.

use super::{Fleet, MS};
use tachometer::catalogue::canary::CanaryMetrics;

#[test]
#[ignore = "slow"]
fn a_tolerated_fault_does_not_explain_the_requests_of_the_application() {
    for (errors, duration, expected) in
        [(2, MS, "fails up to 50 % of"), (0, 2_000 * MS, "takes 2.0 s or more for some of")]
    {
        let fleet = Fleet::new(3);
        fleet.run(40, [true, false], |nodes| {
            nodes[1].condition.requests.at(["write", "ok"]).add(2);
            nodes[1].condition.requests.at(["write", "error"]).add(errors);
            nodes[1].condition.request_duration.at(["write"]).record(duration);
        });
        assert_eq!(fleet.firing(), ["RaftClientsUnserved", "RaftFollowerSilent"]);
        assert_eq!(fleet.diagnoses(), ["- - unknown", "3 n3 network"]);
        let text = fleet.sentences();
        assert!(text.contains(&format!("{expected} its writes or reads on node 2,")), "{text}");
    }
}

#[test]
fn what_cannot_be_checked_is_listed_without_a_warning() {
    let unchecked = |fleet: &Fleet| {
        fleet.run(10, [true; 2], |_| {});
        let report = fleet.health.report();
        assert_eq!(report.status.as_str(), "healthy");
        let hints = ["not all voters", "Probe::requests", "raft_serving"];
        hints.map(|hint| report.unchecked.iter().any(|text| text.contains(hint)))
    };
    assert_eq!(unchecked(&Fleet::new(2)), [true, true, false]);
    let fleet = Fleet::new(3);
    for node in &fleet.nodes {
        assert_eq!(unchecked(&fleet), [false, true, false]);
        node.condition.requests_overdue.at(["write"]).set(0.0);
    }
    assert_eq!(unchecked(&fleet), [false; 3]);
    fleet.nodes[0].condition.serving.set(f64::NAN);
    assert_eq!(unchecked(&fleet), [false, false, true]);

    // A node that has stopped may have dropped its requests.
    let fleet = Fleet::new(3);
    fleet.nodes[..2].iter().for_each(|node| node.condition.requests_overdue.at(["write"]).set(0.0));
    fleet.nodes[2].raft.running.set(0.0);
    assert_eq!(unchecked(&fleet), [false; 3]);
}

#[test]
fn each_missing_input_of_the_page_is_listed() {
    let fleet = Fleet::new(3);
    let missing = || {
        fleet.run(10, [true; 2], |_| {});
        let unchecked = fleet.health.report().unchecked.concat();
        let metrics =
            ["raft_requests_total", "raft_request_duration_seconds", "raft_requests_overdue"];
        metrics.map(|metric| unchecked.contains(&format!("has no {metric} ")))
    };
    let [first, second] = [0, 1].map(|node| &fleet.nodes[node].condition);
    first.requests_overdue.at(["write"]).set(0.0);
    assert_eq!(missing(), [true, true, false]);
    first.requests.at(["write", "error"]).add(0);
    first.request_duration.at(["write"]).record(MS);
    assert_eq!(missing(), [false; 3]);
    second.requests.at(["write", "error"]).add(0);
    assert_eq!(missing(), [false, true, true]);
}

#[test]
#[ignore = "slow"]
fn requests_that_cease_or_are_only_redirected_are_listed_unless_there_is_a_canary() {
    let fleet = Fleet::new(3);
    let listed = |seconds, result| {
        fleet.run(seconds, [true; 2], |nodes| {
            nodes[0].condition.requests.at(["write", result]).add(10)
        });
        let unchecked = fleet.health.report().unchecked.concat();
        ["have ceased", "are redirected"].map(|words| unchecked.contains(words))
    };
    assert_eq!(listed(20, "ok"), [false, false]);
    assert_eq!(listed(70, "redirected"), [true, true]);
    assert_eq!(listed(10, "ignored"), [true, false]);
    let canary = CanaryMetrics::register(&fleet.registry).unwrap();
    canary.requests.at(["put", "ok"]).inc();
    assert_eq!(listed(10, "ignored"), [false, false]);
}

#[test]
fn a_node_that_starts_long_after_its_process_has_no_network_problem() {
    let fleet = Fleet::new(3);
    fleet.about_n3("process_start_time_seconds", &[]).set(fleet.unix_seconds() - 100.0);
    fleet.run(20, [true, false], |nodes| nodes[2].raft.running.set(0.0));
    fleet.run(2, [true, false], |nodes| nodes[2].raft.running.set(1.0));
    assert_eq!(fleet.diagnoses(), ["3 n3 down"]);
    fleet.run(12, [true, false], |_| {});
    assert_eq!(fleet.diagnoses(), ["3 n3 network"]);
}

#[test]
fn a_lost_leader_does_not_explain_the_errors_that_go_on_under_its_successor() {
    let fleet = Fleet::new(3);
    fleet.nodes.iter().for_each(|node| node.raft.leader_changes.inc());
    fleet.run(40, [true, false], |nodes| {
        nodes[0].condition.requests.at(["write", "ok"]).add(3);
        nodes[0].condition.requests.at(["write", "error"]).inc();
    });
    assert_eq!(fleet.diagnoses(), ["- - unknown", "3 n3 network"]);
}

#[test]
#[ignore = "slow"]
fn a_flood_of_requests_is_not_blamed_on_the_log_writes_that_share_its_executor() {
    for (arrivals, expected) in [(2.0, "1 n1 disk"), (20.0, "- - unknown")] {
        let fleet = Fleet::new(3);
        fleet.run(60, [true; 2], |nodes| {
            nodes.iter().for_each(|node| node.condition.requests.at(["write", "ok"]).add(2));
        });
        fleet.run(15, [true; 2], |nodes| {
            nodes[0].operations.oldest_age.at(["log_write"]).set(4.0);
            for node in nodes {
                node.condition.requests_overdue.at(["write"]).add(arrivals);
            }
        });
        assert_eq!(fleet.diagnoses(), [expected]);
    }
}

#[test]
fn a_page_that_outlasts_its_errors_does_not_deny_the_progress_of_a_steady_group() {
    let fleet = Fleet::new(3);
    for (seconds, errors) in [(30, 2), (18, 0)] {
        fleet.run(seconds, [true; 2], |nodes| {
            nodes[0].condition.requests.at(["write", "ok"]).add(2);
            nodes[0].condition.requests.at(["write", "error"]).add(errors);
        });
    }
    let text = fleet.sentences();
    assert!(text.contains("Requests have lately failed or been late"), "{text}");
}

#[test]
#[ignore = "slow"]
fn a_page_that_outlasts_its_errors_is_not_blamed_on_a_stopped_follower() {
    let fleet = Fleet::new(3);
    fleet.nodes[2].raft.running.set(0.0);
    for (seconds, errors) in [(40, 2), (20, 0)] {
        fleet.run(seconds, [true, false], |nodes| {
            nodes[0].condition.requests.at(["write", "ok"]).add(2);
            nodes[0].condition.requests.at(["write", "error"]).add(errors);
        });
        let mut diagnoses = fleet.diagnoses();
        diagnoses.sort();
        assert_eq!(diagnoses, ["- - unknown", "3 n3 down"]);
    }
}
