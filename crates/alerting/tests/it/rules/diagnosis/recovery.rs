//! Alerts outlast their faults, and a leader's series can be older than those of a node that is back.

use super::causes::lose_requests;
use super::{Fleet, MS, Node};
use tachometer::Gauge;
use tachometer::catalogue::raft::{RaftConditionMetrics, RaftMetrics, Rpc, RpcError};
use tachometer::query::Settings;
use tachometer_diagnosis::survey;

/// Gives each node's process a start time, and restarts them all a few seconds later.
fn restart_all(fleet: &Fleet) {
    let start = |node| {
        let scope = fleet.registry.scope([("instance", node)]).unwrap();
        scope.gauge("process_start_time_seconds", "The start.").unwrap()
    };
    let starts = ["n1", "n2", "n3"].map(start);
    fleet.run(3, [true; 2], |_| {});
    starts.iter().for_each(|start| start.set(fleet.unix_seconds()));
}

#[test]
#[ignore = "slow"]
fn the_errors_that_a_stopped_loop_has_caused_are_not_a_network_problem() {
    let signs: [fn(&Node) -> Gauge; 3] = [
        |node| node.condition.loop_stalled.clone(),
        |node| node.condition.loop_silence.clone(),
        |node| node.operations.oldest_age.member(["log_write"]),
    ];
    for sign in signs {
        let fleet = Fleet::new(3);
        let sign = sign(&fleet.nodes[2]);
        sign.set(30.0);
        fleet.run(30, [true, false], |_| lose_requests(&fleet, 1));
        sign.set(0.0);
        fleet.run(5, [true; 2], |_| lose_requests(&fleet, 1));
        assert_eq!(fleet.diagnoses(), ["3 n3 unknown"]);

        fleet.run(20, [true; 2], |_| lose_requests(&fleet, 1));
        assert_eq!(fleet.diagnoses(), ["3 n3 network"]);
    }
}

/// The leader's errors are those since an earlier sample, which may be from before the node was ready.
#[test]
fn the_errors_from_before_a_node_was_ready_are_not_a_network_problem() {
    let fleet = Fleet::new(3);
    let requests = fleet.followers[1].requests(Rpc::AppendEntries);
    let fail = || (0..10).for_each(|_| requests.failed(RpcError::Timeout));
    fleet.run(30, [true, false], |_| fail());
    fleet.about_n3("process_start_time_seconds", &[]).set(fleet.unix_seconds());
    fleet.run(9, [true, false], |_| fail());
    fleet.run(2, [true; 2], |_| requests.ok.add(10));
    assert_eq!(fleet.diagnoses(), ["3 n3 down"]);

    fleet.run(10, [true; 2], |_| lose_requests(&fleet, 1));
    assert_eq!(fleet.diagnoses(), ["3 n3 network"]);
}

#[test]
fn a_group_that_was_idle_had_no_stopped_loop() {
    for (silence_of_n3, expected) in [(60.0, "3 n3 network"), (70.0, "3 n3 unknown")] {
        let fleet = Fleet::new(3);
        fleet.run(2, [true; 2], |nodes| {
            nodes.iter().for_each(|node| node.condition.loop_silence.set(60.0));
            nodes[2].condition.loop_silence.set(silence_of_n3);
        });
        fleet.run(12, [true, false], |nodes| {
            nodes.iter().for_each(|node| node.condition.loop_silence.set(0.1));
        });
        assert_eq!(fleet.diagnoses(), [expected]);
    }
}

/// Takes the nodes out of their group, and leaves them in `term`.
fn leave(nodes: &[Node], term: f64) {
    for node in nodes {
        node.raft.current_term.set(term);
        node.raft.last_log_index.set(term.min(1.0));
        node.raft.current_leader.set(-1.0);
        [&node.condition.member, &node.condition.serving, &node.raft.isr_size]
            .into_iter()
            .for_each(|gauge| gauge.set(0.0));
    }
}

#[test]
#[ignore = "slow"]
fn a_group_without_its_logs_pages_until_it_has_a_member_again() {
    let fleet = Fleet::new(3);
    leave(&fleet.nodes, 0.0);
    for seconds in [20, 100, 1_300] {
        fleet.run(seconds, [true; 2], |_| {});
        assert!(fleet.firing().contains(&"RaftLogsLost".to_owned()), "{seconds}");
        assert!(!fleet.health.report().ok);
    }
    assert!(fleet.sentences().starts_with("The nodes have started without their logs"));
    assert_eq!(fleet.diagnoses(), ["- - unknown"]);
    fleet.run(2, [true; 2], |nodes| nodes[0].condition.member.set(1.0));
    assert_eq!(fleet.firing(), [""; 0]);
}

#[test]
fn an_empty_node_does_not_page_while_the_others_replay_their_logs() {
    // Until then, the probe has no term, and an openraft node does not run.
    for (term, running) in [(f64::NAN, 1.0), (0.0, 0.0)] {
        let fleet = Fleet::new(3);
        leave(&fleet.nodes, 0.0);
        for node in &fleet.nodes[1..] {
            node.raft.current_term.set(term);
            node.raft.running.set(running);
        }
        fleet.run(40, [true; 2], |_| {});
        assert!(!fleet.firing().contains(&"RaftLogsLost".to_owned()), "{term}");
        assert!(!fleet.sentences().contains("without their logs"), "{term}");
    }
}

#[test]
#[ignore = "slow"]
fn nodes_that_are_replaced_or_removed_have_not_lost_the_logs_of_their_group() {
    // A wiped node that sees only itself, one that is seen beside members, and removed nodes.
    for (visible, staying, term) in [(1, 0, 0.0), (3, 2, 0.0), (3, 0, 7.0)] {
        let fleet = Fleet::new(visible);
        leave(&fleet.nodes[staying..], term);
        fleet.run(25, [true; 2], |_| {});
        assert_eq!(fleet.firing(), [""; 0], "{visible} {staying} {term}");
    }
}

#[test]
#[ignore = "slow"]
fn a_process_that_returns_from_a_long_pause_has_no_network_problem() {
    // The first scrape may get the snapshot from before the pause.
    for (paused_seconds, expected) in [(0.0, "3 n3 unknown"), (180.0, "3 n3 paused")] {
        let fleet = Fleet::new(3);
        let paused = fleet.about_n3("process_paused_seconds_total", &[]);
        let failed = fleet.about_n3("fleet_target_failed_scrapes", &[]);
        fleet.run(2, [true; 2], |_| {});
        paused.unregister();
        failed.set(30.0);
        fleet.run(180, [true, false], |_| {});
        failed.set(0.0);
        fleet.about_n3("process_paused_seconds_total", &[]).set(paused_seconds);
        fleet.run(1, [true, false], |_| {});
        assert_eq!(fleet.diagnoses(), [expected]);
    }
}

#[test]
fn a_crash_loop_is_named_while_the_node_has_not_started_yet() {
    for has_series in [true, false] {
        let fleet = Fleet::new(if has_series { 3 } else { 2 });
        fleet.about_n3("fleet_target_node", &[("node", "3")]).set(1.0);
        let start = fleet.about_n3("process_start_time_seconds", &[]);
        fleet.nodes.iter().skip(2).for_each(|node| node.raft.running.set(0.0));
        for restart in 0..4 {
            start.set(f64::from(restart));
            fleet.run(5, [true, false], |_| {});
        }
        assert_eq!(fleet.diagnoses(), ["3 n3 restarts"], "{has_series}");
    }
}

#[test]
fn a_group_that_is_being_removed_does_not_make_its_nodes_down() {
    let fleet = Fleet::new(3);
    let mut peers = Vec::new();
    for id in ["1", "2", "3"] {
        let scope =
            fleet.registry.scope([("instance", &*format!("n{id}")), ("group", "old")]).unwrap();
        RaftConditionMetrics::register(&scope).unwrap().node_info.at([id]).set(1.0);
        let raft = RaftMetrics::register(&scope).unwrap();
        // The term tells this group from one that has never started.
        raft.current_term.set(1.0);
        raft.running.set(0.0);
        peers.push(raft.peer("3"));
    }
    fleet.run(30, [true, false], |_| {
        peers[0].requests(Rpc::AppendEntries).failed(RpcError::Timeout)
    });
    assert!(fleet.firing().contains(&"RaftRpcErrors".to_owned()));
    assert_eq!(fleet.diagnoses(), ["3 n3 network"]);
    let now_ms = (fleet.unix_seconds() * 1e3) as i64;
    let found = survey(&fleet.history, now_ms, &Settings::default(), None, &[]).unwrap();
    let causes = found.faults.iter().map(|fault| fault.diagnosis().cause);
    assert_eq!(Vec::from_iter(causes), ["network"]);
}

#[test]
fn nodes_that_have_all_just_started_are_not_said_to_be_down() {
    let fleet = Fleet::new(3);
    restart_all(&fleet);
    fleet.run(20, [true; 2], |_| lose_requests(&fleet, 1));
    assert!(
        fleet.sentences().starts_with("All 3 nodes have just recovered."),
        "{}",
        fleet.sentences()
    );
}

#[test]
#[ignore = "slow"]
fn leaders_that_are_stopped_within_their_processes_are_no_election_storm() {
    for (stops, expected) in [(8, "- - restarts"), (1, "- - elections")] {
        let fleet = Fleet::new(3);
        for round in 0..8 {
            let running = &fleet.nodes[round % 3].raft.running;
            fleet.run(1, [true; 2], |_| running.set((round >= stops).into()));
            running.set(1.0);
            fleet.nodes.iter().for_each(|node| node.raft.leader_changes.inc());
            fleet.run(4, [true; 2], |_| {});
        }
        assert_eq!(fleet.diagnoses(), [expected]);
    }
}

#[test]
fn an_election_storm_after_a_restart_is_one_row() {
    let fleet = Fleet::new(3);
    restart_all(&fleet);
    fleet.run(25, [true; 2], |nodes| {
        nodes[0].condition.serving_time.add(700 * MS);
        nodes.iter().for_each(|node| node.raft.leader_changes.inc());
        nodes[0].condition.read_duration.at(["ok"]).record(900 * MS);
        lose_requests(&fleet, 1);
    });
    for alert in ["RaftRpcErrors", "RaftReadsSlow"] {
        assert!(fleet.firing().iter().any(|name| name == alert), "{alert}");
    }
    assert_eq!(fleet.diagnoses(), ["- - unknown"]);
    assert!(fleet.sentences().starts_with("The group keeps holding elections"));
}

#[test]
fn a_fleet_that_starts_during_an_outage_names_the_targets_that_it_has_never_scraped() {
    let fleet = Fleet::new(1);
    let failure = |instance| {
        let scope = fleet.registry.scope([("instance", instance)]).unwrap();
        scope.gauge("fleet_target_failure", "About a target.").unwrap()
    };
    let [n2, n3, web] = ["n2", "n3", "web"].map(failure);
    n2.set(1.0);
    fleet.nodes[0].condition.serving.set(0.0);
    fleet.nodes[0].condition.quorum_absent.set(20.0);
    for (of_n3, of_web, expected, text) in [
        (1.0, 0.0, "- - down", "refuse connections (n2, n3)"),
        (3.0, 0.0, "- - unknown", "cannot be scraped (n2, n3)"),
        (1.0, 1.0, "- - unknown", "refuse connections (n2, n3, web)"),
    ] {
        n3.set(of_n3);
        web.set(of_web);
        fleet.run(5, [false; 2], |_| {});
        assert_eq!(fleet.diagnoses(), [expected]);
        assert!(fleet.sentences().contains(text), "{}", fleet.sentences());
    }
}
