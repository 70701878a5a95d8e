//! Handovers, restarts and idle groups fire no alert, in whichever order the loop reports them.

use super::Lab;
use std::time::Duration;
use tachometer::catalogue::raft::{Rpc, RpcError};
use tachometer::facade::consensus::{Node, Probe, Role};
use test_support::run_isolated;

/// Runs `scenario` with a node that has just started, and asserts that no alert fires.
fn assert_quiet(scenario: fn(&mut Lab, &Probe, &mut Node)) {
    run_isolated(|| {
        Lab::run(|lab| {
            let probe = Probe::register(&lab.registry).unwrap();
            scenario(lab, &probe, &mut probe.start(1));
            lab.assert_fired(&[]);
        });
    });
}

fn beat_for(lab: &mut Lab, node: &mut Node, seconds: u32) {
    (0..10 * seconds).for_each(|_| lab.beat(node, &[2, 3]));
}

fn lead(node: &mut Node, term: u64) {
    node.set_members(&[&[1, 2, 3]], &[]);
    node.set_role(term, Role::Leader);
}

#[test]
fn a_handover_without_known_members() {
    assert_quiet(|lab, _, node| {
        node.set_role(1, Role::Leader);
        beat_for(lab, node, 70);
        node.set_role(2, Role::Follower(2));
        beat_for(lab, node, 70);
    });
}

#[test]
fn a_handover_by_a_sole_voter_that_has_just_added_its_peers() {
    assert_quiet(|lab, _, node| {
        node.set_members(&[&[1]], &[]);
        node.set_role(1, Role::Leader);
        beat_for(lab, node, 70);
        node.set_members(&[&[1, 2, 3]], &[]);
        beat_for(lab, node, 3);
        node.set_role(2, Role::Follower(2));
        beat_for(lab, node, 70);
    });
}

#[test]
fn a_sole_voter_that_takes_long_to_replay_its_log() {
    assert_quiet(|lab, probe, node| {
        node.set_members(&[&[1]], &[]);
        node.set_role(1, Role::Leader);
        beat_for(lab, node, 5);
        *node = probe.start(1);
        lab.wait(25_000);
        node.set_role(0, Role::Leaderless);
        lab.wait(10_000);
        lab.assert_fired(&[]);
        lab.wait(10_000);
        assert!(lab.fired.remove("RaftLogsLost"), "only now is it known to be empty");
    });
}

#[test]
fn a_failed_request_of_a_loop_that_reports_no_responses() {
    assert_quiet(|lab, _, node| {
        lead(node, 1);
        node.failed(2, Rpc::AppendEntries, RpcError::Timeout);
        (0..200).for_each(|_| lab.beat(node, &[]));
    });
}

#[test]
fn a_leader_that_has_not_committed_the_entries_of_its_predecessor() {
    assert_quiet(|lab, _, node| {
        node.set_log(1..6, 5);
        node.committed(0);
        lead(node, 2);
        beat_for(lab, node, 30);
        assert_eq!(lab.gauge("raft_serving"), 1.0);
        node.idle();
        lab.wait(30_000);
    });
}

#[test]
fn a_leader_whose_proposals_of_an_earlier_term_were_dropped() {
    assert_quiet(|lab, _, node| {
        lead(node, 1);
        node.committed(0);
        node.proposed(1..10, Duration::ZERO);
        node.committed(3);
        node.set_role(2, Role::Follower(2));
        assert_eq!(lab.gauge("raft_last_log_index"), 3.0);
        node.set_role(3, Role::Leader);
        node.proposed(4..5, Duration::ZERO);
        node.committed(4);
        beat_for(lab, node, 30);
        assert_eq!(lab.gauge("raft_last_log_index"), 4.0);
    });
}

#[test]
fn a_leader_that_is_elected_again_and_has_no_new_entries() {
    assert_quiet(|lab, _, node| {
        lead(node, 1);
        (1..=5).for_each(|index| lab.replicate(node, index, [1, 1, 1]));
        lab.wait(1_000);
        let labels = [("follower", "2")];
        let snapshot = lab.engine.refresh();
        assert_eq!(snapshot.counter_with("raft_follower_entries_replicated_total", &labels), Ok(5));
        node.set_role(2, Role::Candidate);
        node.set_role(2, Role::Leader);
        beat_for(lab, node, 30);
    });
}

#[test]
fn proposals_that_are_reported_after_their_append() {
    assert_quiet(|lab, _, node| {
        lead(node, 1);
        for index in 1..=40 {
            node.append_began(index..index + 1, 1);
            lab.wait(1);
            node.append_ended();
            node.proposed(index..index + 1, Duration::ZERO);
            node.committed(index);
            beat_for(lab, node, 1);
        }
        let snapshot = lab.engine.refresh();
        assert_eq!(snapshot.histogram("raft_commit_latency_seconds").unwrap().sum(), 40_000_000);
    });
}

#[test]
fn an_idle_node_needs_a_leader_only_once_it_has_work() {
    run_isolated(|| {
        for ticks in [true, false] {
            Lab::run(|lab| {
                let probe = Probe::register(&lab.registry).unwrap();
                let mut node = probe.start(1);
                node.set_log(1..6, 5);
                node.committed(0);
                node.set_members(&[&[1, 2, 3]], &[]);
                node.set_role(1, Role::Leaderless);
                node.idle();
                lab.wait(40_000);
                lab.assert_fired(&[]);
                let _write = (!ticks).then(|| probe.writes().start());
                for _ in 0..80 {
                    ticks.then(|| node.tick());
                    lab.wait(100);
                }
                lab.assert_fired(&["RaftNoLeader", "RaftNoQuorum"]);
            });
        }
    });
}
