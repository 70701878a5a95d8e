//! Linearizable reads that are slow or fail, and the writes that fail with them.

use super::{Fleet, MS, Node};
use tachometer::catalogue::raft::Outcome;

fn slow_read(node: &Node, stage: &str) {
    node.condition.reads.at(["ok"]).inc();
    node.condition.read_duration.at(["ok"]).record(400 * MS);
    node.condition.read_stages.at([stage]).add(400 * MS);
}

/// Fails one read and one write, and lets `successes` of each succeed.
fn fail(node: &Node, successes: u64) {
    node.condition.reads.at(["error"]).inc();
    node.condition.read_duration.at(["error"]).record(400 * MS);
    node.condition.reads.at(["ok"]).add(successes);
    node.raft.proposals.at(Outcome::Error).inc();
    node.raft.proposals.at(Outcome::Ok).add(successes);
}

#[test]
#[ignore = "slow"]
fn errors_page_only_on_a_leader_that_has_not_been_replaced() {
    let all = ["RaftReadsFailing", "RaftWritesFailing"];
    for (failing, successes, serving, expected) in [
        (0, 5, [1.0, 0.0], &all[..]),
        (0, 5, [f64::NAN, 0.0], &all),
        (0, 5, [0.0, 0.0], &all),
        (0, 20, [1.0, 0.0], &[]),
        (0, 5, [f64::NAN, 1.0], &[]),
        (1, 0, [1.0, 0.0], &[]),
        (1, 0, [f64::NAN, 0.0], &[]),
    ] {
        let fleet = Fleet::new(3);
        fleet.run(25, [true; 2], |nodes| {
            nodes[0].condition.serving.set(serving[0]);
            nodes[1].condition.serving.set(serving[1]);
            fail(&nodes[failing], successes);
        });
        assert_eq!(fleet.firing(), expected, "{failing}, {successes}, {serving:?}");
        assert_eq!(fleet.health.report().ok, expected.is_empty());
        assert_eq!(fleet.diagnoses(), vec!["- - unknown"; expected.len().min(1)]);
    }
}

#[test]
fn one_lost_follower_does_not_explain_reads() {
    let fleet = Fleet::new(3);
    fleet.run(25, [true, false], |nodes| {
        slow_read(&nodes[0], "quorum");
        nodes[0].condition.reads.at(["error"]).inc();
    });
    assert_eq!(fleet.firing(), ["RaftFollowerSilent", "RaftReadsFailing", "RaftReadsSlow"]);
    assert_eq!(fleet.diagnoses(), ["- - unknown", "3 n3 network"]);
    let text = fleet.sentences();
    assert!(text.contains("Reads fail on node 1, and the evidence does not show why."), "{text}");
}

#[test]
#[ignore = "slow"]
fn slow_reads_are_explained_by_a_fault_that_they_must_wait_for() {
    // The node that reads, its stage, the nodes with slow applies, and the node that is blamed.
    for (reader, stage, slow, expected) in [
        (1, "apply", &[][..], None),
        (1, "apply", &[1], Some("1")),
        (1, "apply", &[2, 3], None),
        (1, "quorum", &[2], None),
        (1, "quorum", &[2, 3], Some("2")),
        (2, "quorum", &[1], Some("1")),
        (2, "quorum", &[3], None),
    ] {
        let fleet = Fleet::new(3);
        fleet.run(25, [true; 2], |nodes| {
            slow_read(&nodes[reader - 1], stage);
            slow.iter().for_each(|id: &usize| nodes[id - 1].raft.apply_duration.record(400 * MS));
        });
        assert!(!fleet.health.report().ok, "slow reads are critical");
        fleet.rules.read(|rules| {
            let (.., alert) = rules.alerts().find(|(_, name, _)| *name == "RaftReadsSlow").unwrap();
            let text = alert.annotations.get("diagnosis").unwrap();
            assert_eq!(alert.annotations.get("diagnosis_node"), expected, "{text}");
        });
    }
}
