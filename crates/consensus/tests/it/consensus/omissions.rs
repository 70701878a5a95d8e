//! A call that is left out makes the cause of a fault unknown, and does not hide the fault.

use super::Lab;
use tachometer::catalogue::raft::Rpc;
use tachometer::facade::consensus::{Node, Probe, Role};
use test_support::run_isolated;

/// Starts the nodes 1 to 3, of which the first leads.
fn start_three(lab: &Lab) -> [(Probe, Node); 3] {
    [1, 2, 3].map(|id| {
        let scope = lab.registry.scope([("replica", id.to_string())]).unwrap();
        let probe = Probe::register(&scope).unwrap();
        let mut node = probe.start(id);
        node.set_members(&[&[1, 2, 3]], &[]);
        node.set_role(1, if id == 1 { Role::Leader } else { Role::Follower(1) });
        (probe, node)
    })
}

#[test]
#[ignore = "slow"]
fn slow_responses_are_blamed_on_the_network_only_if_the_storage_is_seen() {
    run_isolated(|| {
        for (appends, applies) in [(true, true), (false, true), (true, false)] {
            Lab::run(|lab| {
                let mut nodes = start_three(lab).map(|(_, node)| node);
                for index in 1..=80 {
                    let [fast, slow] = [3, 2].map(|it| nodes[0].sent(it, Rpc::AppendEntries, 1));
                    nodes[0].answered(3, Some(fast));
                    for node in &mut nodes {
                        if appends {
                            node.append_began(index..index + 1, 1);
                            node.append_ended();
                        }
                        node.committed(index);
                        if applies {
                            node.apply_began(index..index + 1);
                            node.apply_ended(index);
                        }
                    }
                    for _ in 0..4 {
                        lab.wait(100);
                        nodes.iter_mut().for_each(Node::tick);
                    }
                    nodes[0].answered(2, Some(slow));
                }
                let expected = if appends && applies { "2 network" } else { "2 unknown" };
                assert_eq!(Vec::from_iter(&lab.diagnoses), [expected]);
            });
        }
    });
}

#[test]
fn the_followers_of_a_new_leader_with_an_unknown_log_stay_in_sync() {
    run_isolated(|| {
        Lab::run(|lab| {
            let probe = Probe::register(&lab.registry).unwrap();
            let mut node = probe.start(1);
            node.set_members(&[&[1, 2, 3]], &[]);
            node.set_role(1, Role::Leader);
            node.matched(2, 5);
            node.matched(3, 5);
            node.set_role(2, Role::Leader);
            (0..50).for_each(|_| lab.beat(&mut node, &[2, 3]));
            assert_eq!(lab.gauge("raft_isr_size"), 3.0);
        });
    });
}

#[test]
fn a_dead_leader_that_never_ticked_does_not_hide_the_outage() {
    run_isolated(|| {
        for has_write in [false, true] {
            Lab::run(|lab| {
                let [(leader, _node), (_, mut follower), _] = start_three(lab);
                follower.set_role(2, Role::Candidate);
                let _write = has_write.then(|| leader.writes().start());
                lab.wait(20_000);
                assert!(lab.fired.contains("RaftNoQuorum"), "{:?}", lab.fired);
                assert_eq!(lab.fired.contains("RaftWritesFailing"), has_write);
                assert!(!lab.fired.contains("RaftLoopStalled"));
            });
        }
    });
}

#[test]
fn a_stuck_leader_without_known_members_pages() {
    run_isolated(|| {
        Lab::run(|lab| {
            let mut node = Probe::register(&lab.registry).unwrap().always_ticks().start(1);
            node.set_role(1, Role::Leader);
            node.tick();
            lab.wait(20_000);
            lab.assert_fired(&["RaftLoopStalled", "RaftWritesFailing"]);
        });
    });
}

#[test]
fn the_time_of_a_write_without_appends_counts_as_waiting() {
    run_isolated(|| {
        Lab::run(|lab| {
            let probe = Probe::register(&lab.registry).unwrap();
            let (_node, write) = (lab.leader(&probe), probe.writes().start());
            lab.wait(400);
            write.succeeded(1);
            assert_eq!(lab.stages(), [400, 0, 0, 0, 0]);
        });
    });
}
