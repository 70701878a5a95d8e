//! Faults that repeat, that no component reports, or that show only beside other nodes.

use super::{Fleet, MS, Node};
use std::time::Duration;
use tachometer::catalogue::process::StarvationMetrics;
use tachometer::catalogue::raft::{NodeState, Outcome, Rpc, RpcError, WriteStage};
use tachometer::rules::AlertState;

/// Records one write of the leader, with its milliseconds in each stage.
pub(super) fn write(leader: &Node, stages: &[(WriteStage, u64)]) {
    let total: u64 = stages.iter().map(|(_, millis)| millis * MS).sum();
    leader.operations.write_duration.record(Duration::from_nanos(total));
    leader.raft.entries_committed.inc();
    leader.raft.proposals.at(Outcome::Ok).inc();
    for (stage, millis) in stages {
        leader.operations.write_stages.at(*stage).add(millis * MS);
        leader.condition.slowest_write_stages.at(*stage).add(millis * MS);
    }
}

/// Lets a tenth of the leader's requests to a follower fail.
pub(super) fn lose_requests(fleet: &Fleet, follower: usize) {
    let requests = fleet.followers[follower].requests(Rpc::AppendEntries);
    requests.ok.add(27);
    (0..3).for_each(|_| requests.failed(RpcError::Timeout));
}

#[test]
#[ignore = "slow"]
fn a_crash_loop_is_not_a_network_problem_and_one_restart_fires_nothing() {
    for (restarts, expected) in [(1, &[][..]), (5, &["3 n3 restarts"])] {
        let fleet = Fleet::new(3);
        let start = fleet.about_n3("process_start_time_seconds", &[]);
        for restart in 0..=restarts {
            start.set(f64::from(restart));
            fleet.run(10, [true; 2], |nodes| {
                nodes[0].condition.serving_time.add(1_000 * MS);
                if restarts > 1 {
                    lose_requests(&fleet, 1);
                }
            });
        }
        assert_eq!(fleet.diagnoses(), expected);
        assert!(fleet.health.report().ok);
    }
}

#[test]
#[ignore = "slow"]
fn an_election_storm_blames_no_node_and_pages_if_clients_suffer() {
    // Links that keep dropping out between the samples leave only lost requests.
    for (served_ms, pages, lossy_links, expected) in [
        (700, true, 0, "- - elections"),
        (1_000, false, 0, "- - elections"),
        (700, true, 2, "- - unknown"),
    ] {
        let fleet = Fleet::new(3);
        for _ in 0..40 {
            fleet.run(1, [true; 2], |nodes| {
                nodes[0].condition.serving_time.add(served_ms * MS);
                nodes.iter().for_each(|node| node.raft.leader_changes.add(3));
                (0..lossy_links).for_each(|follower| lose_requests(&fleet, follower));
            });
            assert!(fleet.diagnoses().iter().all(|it| it == expected), "{}", fleet.sentences());
        }
        assert_eq!(fleet.diagnoses(), [expected]);
        assert!(fleet.sentences().starts_with("The group keeps holding elections"));
        assert_eq!(fleet.health.report().ok, !pages);
    }
}

#[test]
fn three_leader_changes_in_a_new_cluster_are_not_flapping() {
    for (changes, expected) in [(3, &[][..]), (4, &["RaftLeaderFlapping"])] {
        let fleet = Fleet::new(1);
        fleet.run(changes, [true; 2], |nodes| nodes[0].raft.leader_changes.inc());
        for _ in 0..20 {
            fleet.run(1, [true; 2], |_| {});
            assert_eq!(fleet.firing(), expected);
        }
    }
}

#[test]
fn the_network_is_blamed_only_if_the_followers_loop_runs() {
    for (silence, expected) in
        [(0.1, "3 n3 network"), (12.0, "3 n3 unknown"), (f64::NAN, "3 n3 unknown")]
    {
        let fleet = Fleet::new(3);
        fleet.run(12, [true, false], |nodes| nodes[2].condition.loop_silence.set(silence));
        assert_eq!(fleet.diagnoses(), [expected], "{silence}");
    }
}

#[test]
fn a_network_problem_says_only_what_was_timed_of_the_storage() {
    let fleet = Fleet::new(3);
    fleet.run(10, [true, false], |_| {});
    assert!(fleet.sentences().contains("it is running, but"), "{}", fleet.sentences());
    fleet.run(2, [true, false], |nodes| nodes[2].raft.log_append_duration.record(2 * MS));
    let expected = "its appends take 2.0 ms (without any untimed flush), but";
    assert!(fleet.sentences().contains(expected), "{}", fleet.sentences());
}

#[test]
fn one_cut_link_is_not_a_node_that_is_cut_off() {
    for (reaches_node_2, expected) in [(true, "- - network"), (false, "3 n3 network")] {
        let fleet = Fleet::new(3);
        let peer = fleet.nodes[2].raft.peer("2");
        fleet.run(12, [true, false], |nodes| {
            nodes[2].condition.quorum_absent.set(10.0);
            peer.requests(Rpc::Vote).ok.add(u8::from(reaches_node_2));
        });
        assert_eq!(fleet.diagnoses(), [expected]);
    }
}

#[test]
#[ignore = "slow"]
fn a_bad_link_is_the_followers_only_if_the_leader_has_a_good_one() {
    for (is_slow, other_responds, expected) in [
        (true, true, &["2 n2 network"][..]),
        (false, true, &["2 n2 network"]),
        (true, false, &["- - network", "3 n3 disk"]),
        (false, false, &["- - network", "3 n3 disk"]),
    ] {
        let fleet = Fleet::new(3);
        fleet.run(40, [true, other_responds], |nodes| {
            if is_slow {
                nodes[0].condition.follower_round_trip.at(["2"]).set(0.8);
            } else {
                lose_requests(&fleet, 0);
            }
            if !other_responds {
                nodes[2].operations.oldest_age.at(["log_write"]).set(13.0);
            }
        });
        let mut diagnoses = fleet.diagnoses();
        diagnoses.sort();
        assert_eq!(diagnoses, expected, "{}", fleet.sentences());
    }
}

#[test]
fn a_member_that_serves_another_membership_is_a_split_brain_whatever_its_term() {
    let fleet = Fleet::new(3);
    let rival = &fleet.nodes[2];
    fleet.nodes[0].raft.current_term.set(3.0);
    rival.condition.serving.set(1.0);
    rival.raft.cluster_size.set(1.0);
    for (term, seconds) in [(1.0, 18), (5.0, 1)] {
        fleet.run(seconds, [true, false], |_| rival.raft.current_term.set(term));
        assert_eq!(fleet.diagnoses(), ["3 n3 split_brain"]);
    }
    // A successor has the former leader in its membership.
    let former = rival.raft.peer("1");
    fleet.run(1, [true, false], |_| former.last_heartbeat.set(fleet.unix_seconds()));
    assert!(!fleet.sentences().contains("another membership"));
}

#[test]
#[ignore = "slow"]
fn a_learner_that_still_follows_a_dead_leader_does_not_vouch_for_it() {
    for (state, expected) in
        [(NodeState::Follower, "3 n3 unknown"), (NodeState::Learner, "3 n3 down")]
    {
        let fleet = Fleet::new(2);
        fleet.about_n3("fleet_target_node", &[("node", "3")]).set(1.0);
        fleet.about_n3("fleet_target_up", &[]).set(0.0);
        fleet.about_n3("fleet_target_failure", &[]).set(1.0);
        fleet.nodes[1].raft.current_leader.set(3.0);
        fleet.nodes[1].raft.node_state.at(["2"]).set(state.value());
        fleet.run(20, [true, false], |_| {});
        assert_eq!(fleet.diagnoses(), [expected]);
    }
}

#[test]
fn a_leader_whose_clock_is_off_accuses_only_the_follower_that_is_silent() {
    let fleet = Fleet::new(3);
    let start = fleet.unix_seconds();
    fleet.run(20, [false; 2], |_| {
        fleet.followers[0].last_heartbeat.set(fleet.unix_seconds() - 300.0);
        fleet.followers[1].last_heartbeat.set(start - 300.0);
    });
    assert_eq!(fleet.diagnoses(), ["3 n3 network"]);
}

#[test]
fn a_process_that_does_not_run_is_paused_unless_it_waits_for_a_cpu() {
    for (wait_ms, expected) in [(0, "3 n3 paused"), (900, "3 n3 cpu")] {
        let fleet = Fleet::new(3);
        let [paused, wait] = ["process_paused_seconds_total", "process_cpu_wait_seconds_total"]
            .map(|name| fleet.about_n3(name, &[]));
        fleet.run(20, [true, false], |_| {
            paused.add(0.15);
            wait.add(f64::from(wait_ms) / 1e3);
        });
        assert_eq!(fleet.diagnoses(), [expected]);
    }
}

#[test]
#[ignore = "slow"]
fn throttling_explains_a_stall_only_if_it_is_large_enough() {
    for (cpus, age, expected) in
        [(15.7, 4.0, "3 n3 disk"), (0.5, 4.0, "3 n3 cpu"), (0.5, 120.0, "3 n3 disk")]
    {
        let fleet = Fleet::new(3);
        let [used, throttled] =
            ["process_cpu_seconds_total", "process_cgroup_cpu_throttled_seconds_total"]
                .map(|name| fleet.about_n3(name, &[]));
        fleet.run(16, [true; 2], |_| {
            used.add(cpus);
            throttled.add(0.3);
        });
        fleet.run(1, [true; 2], |nodes| nodes[2].operations.oldest_age.at(["log_write"]).set(age));
        assert_eq!(fleet.diagnoses(), [expected], "{cpus} {age}");
    }
}

#[test]
#[ignore = "slow"]
fn short_pauses_page_only_if_the_clients_of_a_leader_wait_too_long() {
    // The paused node, the pauses in each second, the writes in each second, and whether that pages.
    for (node, pauses, writes, pages) in
        [("n1", 1, 5, true), ("n1", 2, 5, false), ("n1", 1, 0, false), ("n2", 1, 5, false)]
    {
        let fleet = Fleet::new(3);
        let scope = fleet.registry.scope([("instance", node)]).unwrap();
        let process = StarvationMetrics::register(&scope).unwrap();
        fleet.run(30, [true; 2], |nodes| {
            process.paused.add(400 * MS);
            process.pauses.add(pauses);
            nodes.iter().for_each(|node| node.raft.entries_committed.add(writes));
        });
        let expected = if pages { &["1 n1 paused"][..] } else { &[] };
        assert_eq!(fleet.diagnoses(), expected, "{node}, {pauses}, {writes}");
        assert_eq!(fleet.health.report().ok, !pages);
    }
}

/// Runs a leader whose links have these round trips. A commit takes two round trips to node 3.
fn run_with_round_trips(fleet: &Fleet, seconds: u32, millis: [u64; 2]) {
    fleet.run(seconds, [true; 2], |nodes| {
        for (follower, millis) in ["2", "3"].into_iter().zip(millis) {
            nodes[0].condition.follower_round_trip.at([follower]).set(millis as f64 / 1e3);
        }
        let wait = 2 * millis[1];
        write(&nodes[0], &[(WriteStage::Replication, wait)]);
        nodes[0].raft.commit_latency.record(wait * MS);
        nodes[0].condition.quorum_wait.at(["3"]).add(wait * MS);
    });
}

#[test]
#[ignore = "slow"]
fn a_follower_is_not_blamed_for_being_the_last_whose_link_recovers() {
    // The round trips to node 3 end below the limit in the first case, and above it in the second.
    for remaining in [25, 350] {
        let fleet = Fleet::new(3);
        run_with_round_trips(&fleet, 40, [350, 350]);
        for second in 0..12 {
            run_with_round_trips(&fleet, 1, [1, remaining]);
            let is_blamed = fleet.diagnoses().iter().any(|it| it.starts_with("3 n3"));
            assert!(!is_blamed, "{remaining} ms, {second} s: {}", fleet.sentences());
        }
        // A link that stays slow is the follower's.
        run_with_round_trips(&fleet, 8, [1, remaining]);
        assert_eq!(fleet.diagnoses(), ["3 n3 network"], "{remaining} ms");
    }
}

#[test]
#[ignore = "slow"]
fn a_follower_is_not_blamed_for_errors_while_the_other_link_is_still_slow() {
    let fleet = Fleet::new(3);
    run_with_round_trips(&fleet, 40, [150, 150]);
    for second in 0..20 {
        lose_requests(&fleet, 0);
        run_with_round_trips(&fleet, 1, [1, 150]);
        let is_blamed = fleet.diagnoses().iter().any(|it| it.starts_with("2 n2"));
        assert!(!is_blamed, "{second} s: {}", fleet.sentences());
        assert_ne!(fleet.diagnoses(), [""; 0], "{second} s");
    }
}

#[test]
#[ignore = "slow"]
fn a_follower_is_not_blamed_for_being_the_last_whose_errors_end() {
    // Each case has the seconds between samples, and the number of samples without blame.
    for (interval, samples) in [(1, 20), (15, 1)] {
        let fleet = Fleet::new(3);
        let sample = |lossy: &[usize]| {
            fleet.clock.advance(Duration::from_secs(interval - 1));
            lossy.iter().for_each(|&follower| lose_requests(&fleet, follower));
            fleet.followers.iter().for_each(|it| it.requests(Rpc::AppendEntries).ok.add(9));
            run_with_round_trips(&fleet, 1, [180, 180]);
        };
        (0..60).for_each(|_| sample(&[0, 1]));
        for _ in 0..samples {
            sample(&[1]);
            let is_blamed = fleet.diagnoses().iter().any(|it| it.starts_with("3 n3"));
            assert!(!is_blamed, "{interval} s: {}", fleet.sentences());
            assert_ne!(fleet.diagnoses(), [""; 0], "{interval} s");
        }
        // A link that keeps failing is the follower's.
        (0..samples).for_each(|_| sample(&[1]));
        assert_eq!(fleet.diagnoses(), ["3 n3 network"], "{interval} s");
    }
}

#[test]
#[ignore = "slow"]
fn a_follower_is_not_blamed_if_the_other_link_is_nearly_as_slow() {
    for millis in [[195, 205], [180, 350], [90, 220]] {
        let fleet = Fleet::new(3);
        run_with_round_trips(&fleet, 35, [1, 1]);
        for second in 0..40 {
            run_with_round_trips(&fleet, 1, millis);
            let is_blamed = fleet.diagnoses().iter().any(|it| it.starts_with("3 n3"));
            assert!(!is_blamed, "{millis:?}, {second} s: {}", fleet.sentences());
        }
        assert_eq!(fleet.diagnoses(), ["- - network"], "{millis:?}");
        // A link that is far slower is the follower's.
        run_with_round_trips(&fleet, 15, [millis[0], 900]);
        assert_eq!(fleet.diagnoses(), ["3 n3 network"], "{millis:?}");
    }
}

#[test]
#[ignore = "slow"]
fn the_last_link_to_recover_is_not_blamed_between_rare_samples() {
    let fleet = Fleet::new(3);
    let sample = |millis| {
        fleet.clock.advance(Duration::from_secs(14));
        run_with_round_trips(&fleet, 1, millis);
    };
    (0..20).for_each(|_| sample([350, 350]));
    sample([1, 350]);
    assert_eq!(fleet.diagnoses(), ["- - network"], "{}", fleet.sentences());
    sample([1, 350]);
    assert_eq!(fleet.diagnoses(), ["3 n3 network"], "{}", fleet.sentences());
}

#[test]
#[ignore = "slow"]
fn links_that_have_yet_to_recover_are_named_together() {
    let fleet = Fleet::new(5);
    fleet.nodes.iter().for_each(|node| node.raft.cluster_size.set(5.0));
    let run = |seconds, round_trips: [f64; 4]| {
        fleet.run(seconds, [true; 2], |nodes| {
            for (id, time) in ["2", "3", "4", "5"].into_iter().zip(round_trips) {
                nodes[0].raft.peer(id).last_heartbeat.set(fleet.unix_seconds());
                nodes[0].condition.follower_round_trip.at([id]).set(time);
            }
        });
    };
    run(40, [0.35; 4]);
    run(2, [0.001, 0.001, 0.35, 0.35]);
    assert_eq!(fleet.diagnoses(), ["- - network"]);
    assert!(fleet.sentences().contains("node 1 and nodes 4, 5 is"), "{}", fleet.sentences());
}

#[test]
#[ignore = "slow"]
fn one_slow_round_trip_to_another_follower_does_not_hide_a_slow_link() {
    for slow in [150, 350] {
        let fleet = Fleet::new(3);
        run_with_round_trips(&fleet, 35, [1, slow]);
        run_with_round_trips(&fleet, 1, [3_000, slow]);
        run_with_round_trips(&fleet, 1, [1, slow]);
        assert_eq!(fleet.diagnoses(), ["3 n3 network"], "{slow} ms");
    }
}

#[test]
fn one_append_does_not_make_a_node_slower_than_its_peers() {
    let fleet = Fleet::new(3);
    fleet.run(20, [true; 2], |_| lose_requests(&fleet, 1));
    fleet.run(1, [true; 2], |nodes| {
        for (node, micros) in nodes.iter().zip([5_000, 100, 100]) {
            node.raft.log_append_duration.record(micros * 1_000);
        }
        write(&nodes[0], &[(WriteStage::LogWrite, 5)]);
        lose_requests(&fleet, 1);
    });
    assert_eq!(fleet.diagnoses(), ["3 n3 network"]);
}

#[test]
#[ignore = "slow"]
fn slow_disks_on_all_nodes_are_one_row() {
    for (slow, expected) in [(2, &["1 n1 disk", "2 n2 disk"][..]), (3, &["- - disk"])] {
        let fleet = Fleet::new(3);
        fleet.run(20, [true; 2], |nodes| {
            nodes[..slow].iter().for_each(|node| node.raft.log_append_duration.record(300 * MS))
        });
        let mut diagnoses = fleet.diagnoses();
        diagnoses.sort();
        assert_eq!(diagnoses, expected);
    }
}

#[test]
#[ignore = "slow"]
fn a_disk_that_is_slower_than_its_peers_is_named_only_if_writes_wait_for_it() {
    // The appends of each node in microseconds, the follower that commits wait for, and the result.
    for (appends, awaited, expected) in [
        ([20_000, 500, 500], "2", &["1 n1 disk"][..]),
        ([500, 500, 20_000], "2", &[]),
        ([500, 500, 20_000], "3", &["3 n3 disk"]),
        ([20_000, 15_000, 10_000], "3", &[]),
        ([900, 100, 100], "2", &[]),
    ] {
        let fleet = Fleet::new(3);
        let own = appends[0];
        let quorum = appends[if awaited == "2" { 1 } else { 2 }];
        fleet.run(35, [true; 2], |nodes| {
            for (node, micros) in nodes.iter().zip(appends) {
                node.raft.log_append_duration.record(micros * 1_000);
            }
            nodes[0].operations.write_stages.at(WriteStage::LogWrite).add(own * 1_000);
            nodes[0].operations.write_stages.at(WriteStage::Replication).add(quorum * 1_000);
            nodes[0].raft.commit_latency.record((own + quorum) * 1_000);
            nodes[0].condition.quorum_wait.at([awaited]).add(quorum * 1_000);
        });
        assert_eq!(fleet.diagnoses(), expected, "{appends:?}, {awaited}");
        assert!(fleet.health.report().ok);
    }
}

#[test]
#[ignore = "slow"]
fn writes_that_queue_for_a_busy_leader_are_overload() {
    for (append_ms, expected) in [(1, "- - overload"), (150, "1 n1 disk")] {
        let fleet = Fleet::new(3);
        fleet.run(30, [true; 2], |nodes| {
            nodes[0].raft.log_append_duration.record(append_ms * MS);
            nodes[1..].iter().for_each(|node| node.raft.log_append_duration.record(MS));
            nodes.iter().for_each(|node| node.raft.apply_duration.record_n(MS, 900));
            (0..900).for_each(|_| {
                write(&nodes[0], &[(WriteStage::Waiting, 800), (WriteStage::Apply, 1)])
            });
        });
        assert_eq!(fleet.diagnoses(), [expected]);
        assert!(!fleet.health.report().ok);
    }
}

#[test]
fn the_advice_and_the_description_agree_with_the_sentence() {
    let fleet = Fleet::new(3);
    fleet.run(30, [true; 2], |nodes| {
        nodes[0].raft.log_append_duration.record(400 * MS);
        write(&nodes[0], &[(WriteStage::Apply, 400)]);
    });
    assert_eq!(fleet.firing(), ["RaftDiskSlow", "RaftWritesSlow"]);
    fleet.rules.read(|rules| {
        for (.., alert) in rules.alerts().filter(|(.., alert)| alert.state == AlertState::Firing) {
            assert!(
                alert.annotations.get("action").unwrap().starts_with("Check the disk of the log")
            );
            assert!(!alert.annotations.get("description").unwrap().contains("apply"));
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_process_that_answers_no_scrape_pages_only_while_it_leads() {
    for (leader, failure, pages) in [(3.0, 2.0, true), (3.0, 1.0, false), (1.0, 2.0, false)] {
        let fleet = Fleet::new(2);
        fleet.about_n3("fleet_target_node", &[("node", "3")]).set(1.0);
        fleet.about_n3("fleet_target_failure", &[]).set(failure);
        fleet.about_n3("fleet_target_stale", &[]).set(1.0);
        fleet.about_n3("fleet_target_redundant", &[]).set(1.0);
        fleet.run(8, [true; 2], |nodes| {
            nodes.iter().for_each(|node| node.raft.current_leader.set(leader));
            nodes[0].condition.serving.set((leader == 1.0).into());
        });
        assert_eq!(fleet.firing() == ["FleetTargetStale"], pages, "{leader}, {failure}");
    }
}

#[test]
#[ignore = "slow"]
fn the_end_of_a_long_stall_is_not_an_overload() {
    let fleet = Fleet::new(3);
    let age = || fleet.nodes[0].operations.oldest_age.at(["apply"]);
    fleet.run(60, [true; 2], |nodes| {
        age().add(1.0);
        nodes[0].raft.proposals.at(Outcome::Error).inc();
    });
    assert_eq!(fleet.diagnoses(), ["1 n1 state_machine"]);
    age().set(0.0);
    fleet.nodes[0].raft.apply_duration.record(60_000 * MS);
    for _ in 0..20 {
        fleet.run(1, [true; 2], |nodes| {
            nodes[0].raft.proposals.at(Outcome::Error).inc();
            nodes[0].raft.entries_committed.add(20);
            (0..200).for_each(|_| nodes[0].raft.apply_duration.record(MS / 10));
        });
        assert!(!fleet.sentences().contains("overloaded"), "{}", fleet.sentences());
    }
}

#[test]
fn a_state_machine_with_fast_applies_is_not_called_slow() {
    let fleet = Fleet::new(3);
    fleet.run(30, [true; 2], |nodes| {
        nodes.iter().for_each(|node| node.raft.apply_duration.record(MS));
        write(&nodes[0], &[(WriteStage::Apply, 400)]);
    });
    assert_eq!(fleet.diagnoses(), ["- - unknown"]);
}
