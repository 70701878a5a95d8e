//! The diagnosis of a canary's page.

use super::{Fleet, MS, Node};
use tachometer::catalogue::canary::CanaryMetrics;
use tachometer::health::HealthState;
use tachometer::rules::AlertState;

/// Runs `fleet` while a canary with these `labels` fails. Returns the node and the cause on its page.
fn blame(fleet: &Fleet, labels: &[(&str, &str)], responds: [bool; 2], work: fn(&[Node])) -> String {
    let scope = fleet.registry.scope(labels.iter().copied()).unwrap();
    let canary = CanaryMetrics::register(&scope).unwrap();
    fleet.run(45, responds, |nodes| {
        canary.requests.at(["write", "error"]).add(2);
        work(nodes);
    });
    fleet.rules.read(|rules| {
        let (.., page) = rules.alerts().find(|(_, name, _)| *name == "CanaryUnserved").unwrap();
        assert_eq!(page.state, AlertState::Firing);
        let keys = ["diagnosis_node", "diagnosis_cause"];
        keys.map(|key| page.annotations.get(key).unwrap_or("-")).join(" ")
    })
}

fn slow_disk(nodes: &[Node]) {
    nodes[0].raft.log_append_duration.record(400 * MS);
}

#[test]
#[ignore = "slow"]
fn dead_listeners_are_not_blamed_on_a_fault_that_the_group_tolerates() {
    let fleet = Fleet::new(3);
    fleet.nodes.iter().for_each(|node| node.raft.leader_changes.inc());
    assert_eq!(blame(&fleet, &[], [true; 2], |_| {}), "- unknown");
    assert!(fleet.sentences().contains("now has a leader with a quorum"), "{}", fleet.sentences());

    let fleet = Fleet::new(3);
    assert_eq!(blame(&fleet, &[], [true, false], |_| {}), "- unknown");
    assert_eq!(fleet.diagnoses(), ["- - unknown", "3 n3 network"]);
}

#[test]
#[ignore = "slow"]
fn only_a_canary_with_the_labels_of_the_group_shares_its_diagnosis() {
    let fleet = Fleet::new(3);
    assert_eq!(blame(&fleet, &[("instance", "n2")], [true; 2], slow_disk), "1 disk");
    assert_eq!(fleet.diagnoses(), ["1 n1 disk"]);
    for label in ["cluster", "group"] {
        assert_eq!(blame(&Fleet::new(3), &[(label, "other")], [true; 2], slow_disk), "- -");
    }
}

#[test]
fn a_follower_that_sees_only_itself_does_not_take_the_blame() {
    let fleet = Fleet::new(1);
    fleet.nodes[0].condition.serving.set(0.0);
    fleet.nodes[0].raft.isr_size.set(0.0);
    fleet.nodes[0].raft.current_leader.set(2.0);
    assert_eq!(blame(&fleet, &[], [true; 2], slow_disk), "- -");
}

#[test]
#[ignore = "slow"]
fn the_clients_are_healthy_only_while_requests_are_counted() {
    let fleet = Fleet::new(3);
    let canary = CanaryMetrics::register(&fleet.registry).unwrap();
    for (seconds, requests, is_known) in [(20, 0, false), (20, 2, true), (80, 0, false)] {
        fleet.run(seconds, [true; 2], |_| canary.requests.at(["write", "ok"]).add(requests));
        let report = fleet.health.report();
        let clients = report.component("clients").unwrap();
        assert_eq!((clients.state, !clients.no_data), (HealthState::Healthy, is_known));
    }
}
