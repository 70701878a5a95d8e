//! Overloads, and the faults that look like one.

use super::causes::{lose_requests, write};
use super::{Fleet, MS};
use std::time::Duration;
use tachometer::catalogue::raft::{Outcome, WriteStage};

#[test]
fn writes_that_queue_behind_a_stall_are_no_overload() {
    // The longest append and apply, and how many writes are fast for ten that wait.
    for (append, apply, fast, expected) in
        [(1, 300, 0, "1 n1 state_machine"), (300, 1, 90, "1 n1 disk"), (1, 1, 90, "- - unknown")]
    {
        let fleet = Fleet::new(1);
        fleet.run(23, [true; 2], |nodes| {
            let raft = &nodes[0].raft;
            for (durations, longest) in
                [(&raft.log_append_duration, append), (&raft.apply_duration, apply)]
            {
                durations.record_n(MS / 10, 1_000);
                durations.record(longest * MS);
            }
            raft.commit_latency.record(MS);
            nodes[0].operations.write_duration.record_n(Duration::from_millis(1), fast);
            (0..10).for_each(|_| write(&nodes[0], &[(WriteStage::Waiting, 300)]));
        });
        assert_eq!(fleet.diagnoses(), [expected]);
    }
}

#[test]
#[ignore = "slow"]
fn slow_batches_are_an_overload_if_only_the_load_has_changed() {
    // The earlier entries per second and their milliseconds, and the nodes that then take 5 ms for each of 200.
    for (entries, millis, slow, expected) in [
        (20, 5, 3, "- - overload"),
        (200, 1, 3, "- - state_machine"),
        (0, 0, 3, "- - unknown"),
        (20, 5, 1, "1 n1 state_machine"),
    ] {
        let fleet = Fleet::new(3);
        fleet.run(10, [true; 2], |nodes| {
            for node in nodes {
                node.raft.apply_duration.record_n(entries / 5 * millis * MS, 5);
                node.raft.last_applied.add(entries as f64);
            }
        });
        fleet.run(18, [true; 2], |nodes| {
            for (index, node) in nodes.iter().enumerate() {
                node.raft.apply_duration.record(if index < slow { 1_000 * MS } else { 200 * MS });
                node.raft.last_applied.add(200.0);
            }
        });
        assert_eq!(fleet.diagnoses(), [expected]);
        fleet.run(1, [true; 2], |nodes| nodes[0].operations.oldest_age.at(["apply"]).set(4.0));
        assert_eq!(fleet.diagnoses(), [expected], "in a long batch");
    }
}

#[test]
#[ignore = "slow"]
fn an_overload_does_not_hide_a_node_that_hangs_or_is_cut_off() {
    for (has_ended, is_cut_off, expected) in [
        (true, false, &["3 n3 state_machine"][..]),
        (false, false, &["- - overload", "3 n3 state_machine"]),
        (false, true, &["- - overload", "3 n3 network"]),
    ] {
        let apply = |nodes: &[super::Node], entries: u64| {
            for node in nodes {
                node.raft.apply_duration.record(entries * 5 * MS);
                node.raft.last_applied.add(entries as f64);
            }
        };
        let (fleet, entries) = (Fleet::new(3), if has_ended { 20 } else { 200 });
        fleet.run(10, [true; 2], |nodes| apply(nodes, 20));
        fleet.run(40, [true; 2], |nodes| apply(nodes, 200));
        fleet.run(20, [true; 2], |nodes| apply(nodes, entries));
        fleet.run(25, [true, !is_cut_off], |nodes| {
            apply(&nodes[..2], entries);
            if is_cut_off {
                nodes[2].condition.quorum_absent.add(1.0);
            } else {
                nodes[2].operations.oldest_age.at(["apply"]).add(1.0);
            }
        });
        let mut diagnoses = fleet.diagnoses();
        diagnoses.sort();
        assert_eq!(diagnoses, expected, "{}", fleet.sentences());
    }
}

#[test]
#[ignore = "slow"]
fn an_overload_explains_the_elections_and_the_lost_requests_that_it_causes() {
    // The appends of 1 ms, the changes of leader and the fast writes in each second.
    for (appends, changes, successes, expected) in [
        (900, 1, 0, "- - overload"),
        (900, 0, 0, "- - overload"),
        (20, 1, 0, "- - unknown"),
        (900, 1, 50, "- - unknown"),
    ] {
        let fleet = Fleet::new(3);
        fleet.run(18, [true; 2], |nodes| {
            for node in nodes {
                node.raft.log_append_duration.record_n(MS, appends);
                node.raft.apply_duration.record(MS);
                node.raft.entries_committed.add(appends);
                node.raft.leader_changes.add(changes);
            }
            nodes[0].condition.serving.set(0.0);
            nodes[0].raft.proposals.at(Outcome::Error).add(2_000);
            (0..successes).for_each(|_| write(&nodes[0], &[(WriteStage::LogWrite, 1)]));
            (0..2).for_each(|follower| lose_requests(&fleet, follower));
        });
        assert_eq!(fleet.diagnoses(), [expected], "{appends} {changes} {successes}");
    }
}

#[test]
#[ignore = "slow"]
fn an_uneven_overload_is_not_a_slow_state_machine() {
    // Each node's batches per second, and the milliseconds per entry, which were 2 at a tenth of the load.
    for (batches, millis, expected) in [
        ([1, 4, 4], 2, "- - overload"),
        ([4, 4, 1], 2, "- - overload"),
        ([1, 1, 1], 4, "- - unknown"),
    ] {
        let fleet = Fleet::new(3);
        fleet.run(20, [true; 2], |nodes| {
            for node in nodes {
                node.raft.apply_duration.record_n(2 * MS, 20);
                node.raft.last_applied.add(20.0);
            }
        });
        fleet.run(18, [true; 2], |nodes| {
            for (node, count) in nodes.iter().zip(batches) {
                node.raft.apply_duration.record_n(200 * millis * MS / count, count);
                node.raft.last_applied.add(200.0);
            }
        });
        assert_eq!(fleet.diagnoses(), [expected], "{batches:?} {millis}");
    }
}

#[test]
#[ignore = "slow"]
fn entries_that_hold_many_writes_are_judged_by_the_time_per_write() {
    // The writes per second that succeed and fail while two entries fill each second.
    for (served, failed, expected) in [
        (500, 0, "a write still takes only 2.0 ms to apply, but the load has risen to 500 writes"),
        (0, 500, "does not show whether it is overloaded"),
        (20, 0, "All 3 nodes have problems in their state machines. For example, node 1 (n1) has"),
        (0, 60, "All 3 nodes have problems in their state machines"),
    ] {
        let fleet = Fleet::new(3);
        let run = |entries: u64, millis: u64, served: u64, failed: u64| {
            fleet.run(20, [true; 2], |nodes| {
                for node in nodes {
                    node.raft.apply_duration.record_n(millis * MS, entries);
                    node.raft.last_applied.add(entries as f64);
                }
                nodes[0].raft.proposals.at(Outcome::Ok).add(entries);
                nodes[0].condition.requests.at(["write", "ok"]).add(served);
                nodes[0].condition.requests.at(["write", "error"]).add(failed);
            });
        };
        run(20, 2, 20, 0);
        run(2, 500, served, failed);
        assert!(fleet.sentences().contains(expected), "{served} {failed}: {}", fleet.sentences());
        assert_eq!(fleet.diagnoses().len(), 1);
    }
}
