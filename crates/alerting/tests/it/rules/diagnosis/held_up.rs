//! Nodes that are held up by their own CPU, disk or loop, and so see trouble on their links.

use super::causes::{lose_requests, write};
use super::{Fleet, MS};
use tachometer::Gauge;
use tachometer::catalogue::raft::WriteStage;

/// Returns the series with this name of each process.
fn of_processes(fleet: &Fleet, name: &'static str) -> [Gauge; 3] {
    ["n1", "n2", "n3"].map(|instance| {
        let scope = fleet.registry.scope([("instance", instance)]).unwrap();
        scope.gauge(name, "Of a process.").unwrap()
    })
}

#[test]
#[ignore = "slow"]
fn slow_round_trips_are_blamed_on_an_end_that_waits_for_its_cpu() {
    // The seconds per second that each node waits, and the round trips to the nodes 2 and 3.
    for (waits, round_trips, expected) in [
        ([1.2, 1.2, 1.2], [0.4, 0.4], "- - cpu"),
        ([1.2, 1.2, 1.2], [0.15, 0.4], "- - cpu"),
        ([0.8, 0.2, 0.2], [0.4, 0.4], "1 n1 cpu"),
        ([0.2, 0.2, 0.8], [0.01, 0.4], "3 n3 cpu"),
        ([0.1, 0.1, 0.1], [0.4, 0.4], "1 n1 network"),
        // The same waits do not slow the other link down.
        ([0.4, 0.4, 0.4], [0.01, 0.4], "3 n3 network"),
    ] {
        let fleet = Fleet::new(3);
        let waited = of_processes(&fleet, "process_cpu_wait_seconds_total");
        fleet.run(25, [true; 2], |nodes| {
            for (index, node) in nodes.iter().enumerate() {
                waited[index].add(waits[index]);
                node.raft.log_append_duration.record(MS);
                node.raft.apply_duration.record(MS);
            }
            nodes[0].condition.follower_round_trip.at(["2"]).set(round_trips[0]);
            nodes[0].condition.follower_round_trip.at(["3"]).set(round_trips[1]);
            write(&nodes[0], &[(WriteStage::Replication, 700)]);
        });
        assert_eq!(fleet.diagnoses(), [expected], "{waits:?} {round_trips:?}");
    }
}

#[test]
fn waits_of_all_nodes_explain_their_pauses_but_not_a_silent_follower() {
    for (paused_share, expected) in [(0.2, "- - cpu"), (0.0, "3 n3 network")] {
        let fleet = Fleet::new(3);
        let waited = of_processes(&fleet, "process_cpu_wait_seconds_total");
        let paused = of_processes(&fleet, "process_paused_seconds_total");
        fleet.run(16, [true, false], |_| {
            waited.iter().for_each(|time| time.add(1.2));
            paused.iter().for_each(|time| time.add(paused_share));
        });
        assert_eq!(fleet.diagnoses(), [expected]);
    }
}

#[test]
#[ignore = "slow"]
fn a_slow_node_is_not_blamed_for_a_majority_that_is_down() {
    // Two nodes are a majority of three, but not of five.
    for (voters, expected) in [(3.0, "down"), (5.0, "cpu")] {
        let fleet = Fleet::new(1);
        for id in ["2", "3"] {
            let scope = fleet.registry.scope([("instance", format!("n{id}"))]).unwrap();
            let node = scope.scope([("node", id)]).unwrap();
            node.gauge("fleet_target_node", "About a target.").unwrap().set(1.0);
            for (name, value) in [("up", 0.0), ("failure", 1.0), ("age_seconds", 20.0)] {
                scope.gauge(&format!("fleet_target_{name}"), "About a target.").unwrap().set(value);
            }
        }
        let survivor = fleet.registry.scope([("instance", "n1")]).unwrap();
        let throttled =
            survivor.gauge("process_cgroup_cpu_throttled_seconds_total", "Waits.").unwrap();
        fleet.run(25, [false; 2], |nodes| {
            throttled.add(0.8);
            nodes[0].raft.cluster_size.set(voters);
            nodes[0].condition.serving.set(0.0);
            nodes[0].condition.quorum_absent.add(1.0);
        });
        let cause = fleet.rules.read(|rules| {
            let (.., page) = rules.alerts().find(|(_, name, _)| *name == "RaftNoQuorum").unwrap();
            page.annotations.get("diagnosis_cause").map(str::to_owned)
        });
        assert_eq!(cause.as_deref(), Some(expected), "{voters}: {}", fleet.sentences());
    }
}

#[test]
fn a_stuck_leader_that_hears_nobody_accuses_nobody() {
    let fleet = Fleet::new(3);
    fleet.run(12, [false; 2], |nodes| {
        nodes[0].operations.oldest_age.at(["log_write"]).add(1.0);
        nodes[0].condition.follower_silence.at(["2"]).add(1.0);
        nodes[0].condition.follower_silence.at(["3"]).add(1.0);
        nodes[2].condition.quorum_absent.add(1.0);
    });
    assert_eq!(fleet.diagnoses(), ["1 n1 disk"]);
}

#[test]
fn a_leader_blames_the_network_only_for_errors_that_outlast_its_own_stall() {
    let fleet = Fleet::new(3);
    let lose = |seconds| {
        fleet.run(seconds, [true; 2], |_| {
            (0..2).for_each(|follower| lose_requests(&fleet, follower))
        })
    };
    fleet.nodes[0].condition.loop_stalled.set(4.0);
    lose(20);
    fleet.nodes[0].condition.loop_stalled.set(0.0);
    lose(2);
    assert_eq!(fleet.diagnoses(), ["- - unknown"]);
    assert!(fleet.sentences().starts_with("Node 1 has just been held up"), "{}", fleet.sentences());
    lose(20);
    assert_eq!(fleet.diagnoses(), ["1 n1 network"]);
}

#[test]
#[ignore = "slow"]
fn stalls_of_all_disks_are_stated_between_them() {
    let fleet = Fleet::new(3);
    for second in 0..50 {
        fleet.run(1, [true; 2], |nodes| {
            let has_stall_ended = second % 20 == 2;
            for node in nodes {
                node.raft.log_append_duration.record_n(MS, 100);
                node.raft.log_append_duration.record_n(4_000 * MS, has_stall_ended.into());
            }
            let requests = &nodes[0].condition;
            requests.requests.at(["write", "ok"]).add(10);
            requests.requests.at(["write", "error"]).add(if has_stall_ended { 200 } else { 0 });
        });
    }
    assert_eq!(fleet.diagnoses(), ["- - unknown"]);
    let text = fleet.sentences();
    assert!(text.contains("stalled on all visible nodes, for up to 4."), "{text}");
}

#[test]
fn a_busy_machine_is_not_blamed_while_the_disks_of_the_followers_are_unseen() {
    let fleet = Fleet::new(3);
    let waited = of_processes(&fleet, "process_cpu_wait_seconds_total");
    fleet.run(25, [true; 2], |nodes| {
        waited.iter().for_each(|time| time.add(0.4));
        for (follower, id) in nodes[1..].iter().zip(["2", "3"]) {
            follower.raft.entries_committed.inc();
            nodes[0].condition.follower_round_trip.at([id]).set(0.4);
        }
    });
    assert_eq!(fleet.diagnoses(), ["- - unknown"]);
}

#[test]
#[ignore = "slow"]
fn pauses_that_follow_the_lead_are_no_election_storm() {
    for (paused_share, is_storm) in [(0.08, false), (0.0, true)] {
        let fleet = Fleet::new(3);
        let paused = of_processes(&fleet, "process_paused_seconds_total");
        fleet.run(60, [true; 2], |nodes| {
            paused.iter().for_each(|time| time.add(paused_share));
            nodes.iter().for_each(|node| node.raft.leader_changes.inc());
        });
        assert!(!fleet.diagnoses().is_empty());
        assert_eq!(fleet.diagnoses().contains(&"- - elections".to_owned()), is_storm);
    }
}

#[test]
#[ignore = "slow"]
fn an_apply_that_ends_a_sample_after_a_pause_is_not_slow() {
    for (paused_seconds, is_blamed) in [(8.0, false), (0.0, true)] {
        let fleet = Fleet::new(3);
        let paused = of_processes(&fleet, "process_paused_seconds_total");
        let run = |seconds| {
            fleet.run(seconds, [true; 2], |nodes| {
                nodes[0].raft.apply_duration.record(MS);
                write(&nodes[0], &[(WriteStage::Waiting, 700)]);
            })
        };
        run(70);
        paused[0].add(paused_seconds);
        run(5);
        fleet.nodes[0].raft.apply_duration.record(8_000 * MS);
        run(12);
        let expected = if is_blamed { "1 n1 state_machine" } else { "1 n1 paused" };
        assert_eq!(fleet.diagnoses(), [expected], "{}", fleet.sentences());
    }
}

#[test]
fn a_follower_that_started_with_its_leader_was_not_down() {
    for (leader_uptime, expected) in [(5.0, "3 n3 unknown"), (500.0, "3 n3 down")] {
        let fleet = Fleet::new(3);
        fleet.run(15, [true, false], |_| {});
        let starts = of_processes(&fleet, "process_start_time_seconds");
        starts[0].set(fleet.unix_seconds() - leader_uptime);
        starts[2].set(fleet.unix_seconds() - 5.0);
        fleet.run(2, [true, false], |_| {});
        assert_eq!(fleet.diagnoses(), [expected], "{}", fleet.sentences());
    }
}
