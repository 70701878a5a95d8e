//! Loops that have stopped, or that append and apply in one turn.

use super::{Fleet, MS, Node};
use std::time::Duration;
use tachometer::catalogue::raft::WriteStage;

const UNDECIDED: &str = "does not show whether its disk or its state machine is slow";

fn turn(node: &Node, millis: u64) {
    node.operations.in_progress.at(["ready"]).set(0.0);
    node.condition.append_or_apply.inc();
    node.condition.append_or_apply_time.add(millis * MS);
}

#[test]
fn a_stopped_loop_is_named_instead_of_the_operations_that_it_cannot_finish() {
    for operation in ["log_write", "apply"] {
        let fleet = Fleet::new(3);
        fleet.run(12, [true; 2], |nodes| {
            nodes[0].condition.loop_stalled.set(4.0);
            nodes[0].condition.serving.set(0.0);
            nodes[0].operations.oldest_age.at([operation]).set(5.0);
        });
        let alerts = ["RaftLoopStalled", "RaftOperationStalled", "RaftWritesFailing"];
        assert_eq!(fleet.firing(), alerts);
        assert_eq!(fleet.diagnoses(), ["1 n1 stuck_loop"]);
        assert!(fleet.sentences().contains("has a stopped loop: it has not run for 4.0 s"));
    }
}

#[test]
fn the_stopped_loop_of_a_follower_is_a_warning_and_not_a_network_problem() {
    let fleet = Fleet::new(3);
    fleet.run(1, [true, false], |nodes| nodes[2].condition.loop_stalled.set(3.0));
    assert_eq!(fleet.firing(), [""; 0]);
    fleet.run(11, [true, false], |nodes| nodes[2].condition.loop_stalled.set(12.0));
    assert_eq!(fleet.firing(), ["RaftFollowerSilent", "RaftLoopStalled"]);
    assert_eq!(fleet.diagnoses(), ["3 n3 stuck_loop"]);
    assert!(fleet.health.report().ok);
}

#[test]
fn a_stalled_turn_rules_out_neither_the_disk_nor_the_state_machine() {
    let fleet = Fleet::new(3);
    fleet.run(1, [true; 2], |nodes| nodes[1].operations.oldest_age.at(["ready"]).set(4.0));
    assert_eq!(fleet.diagnoses(), ["2 n2 unknown"]);
    assert!(fleet.sentences().contains("whether on its disk, in its state machine or elsewhere"));
}

#[test]
#[ignore = "slow"]
fn slow_turns_blame_neither_the_disk_nor_the_state_machine_unless_a_histogram_does() {
    for (append, apply, cause) in
        [(1, 1, "unknown"), (300, 1, "disk"), (1, 300, "state_machine"), (300, 400, "disk")]
    {
        let fleet = Fleet::new(3);
        fleet.run(20, [true; 2], |nodes| {
            turn(&nodes[1], 300);
            nodes[1].raft.log_append_duration.record(append * MS);
            nodes[1].raft.apply_duration.record(apply * MS);
        });
        assert!(fleet.firing().contains(&"RaftTurnsSlow".to_owned()));
        assert_eq!(fleet.diagnoses(), [format!("2 n2 {cause}")]);
        let text = fleet.sentences();
        let has_advice = text.contains(UNDECIDED) && text.contains("ProbedNode::appending");
        assert_eq!(has_advice, cause == "unknown", "{text}");
        assert!(fleet.health.report().ok);
    }
}

#[test]
fn a_node_that_does_not_count_its_slow_turns_has_them_in_both_histograms() {
    let fleet = Fleet::new(3);
    fleet.nodes[1].condition.append_or_apply.unregister();
    fleet.run(20, [true; 2], |nodes| {
        nodes[1].operations.in_progress.at(["ready"]).set(0.0);
        nodes[1].raft.log_append_duration.record(300 * MS);
        nodes[1].raft.apply_duration.record(400 * MS);
    });
    assert_eq!(fleet.diagnoses(), ["2 n2 unknown"]);
    assert!(fleet.sentences().contains(UNDECIDED));
}

#[test]
fn one_slow_turn_fires_nothing_and_does_not_hide_a_network_fault() {
    let fleet = Fleet::new(3);
    fleet.run(20, [true; 2], |nodes| turn(&nodes[1], 60));
    turn(&fleet.nodes[2], 300);
    fleet.run(10, [true, false], |_| {});
    assert_eq!(fleet.diagnoses(), ["3 n3 network"]);
    fleet.run(10, [true, false], |_| {});
    assert_eq!(fleet.firing(), ["RaftFollowerSilent"]);
}

#[test]
#[ignore = "slow"]
fn rare_slow_turns_of_the_leader_explain_its_slow_writes_in_any_stage() {
    for stage in [WriteStage::LogWrite, WriteStage::Apply, WriteStage::Replication] {
        let fleet = Fleet::new(3);
        for _ in 0..6 {
            turn(&fleet.nodes[0], 300);
            fleet.nodes[0].operations.write_duration.record(Duration::from_millis(300));
            fleet.nodes[0].condition.slowest_write_stages.at(stage).add(300 * MS);
            fleet.run(5, [true; 2], |_| {});
        }
        assert_eq!(fleet.firing(), ["RaftTurnsSlow", "RaftWritesSlow"]);
        assert_eq!(fleet.diagnoses(), ["1 n1 unknown"], "{stage:?}");
    }
}
