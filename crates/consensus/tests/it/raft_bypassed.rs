//! A loop of tikv's `raft` whose calls all bypass the wrapper, as if its node type derefs to `RawNode`.

use crate::consensus::Lab;
use crate::ready_loop::handle_ready;
use raft::storage::MemStorage;
use raft::{RawNode, StateRole};
use tachometer::facade::raft::{Probe, ProbedNode};
use test_support::run_isolated;

fn start(lab: &Lab) -> [ProbedNode<MemStorage>; 3] {
    let logger = slog::Logger::root(slog::Discard, slog::o!());
    [1, 2, 3].map(|id| {
        let scope = lab.registry.scope([("replica", id.to_string())]).unwrap();
        let storage = MemStorage::new_with_conf_state(([1, 2, 3], []));
        let node = RawNode::new(&raft::Config::new(id), storage, &logger).unwrap();
        Probe::register(&scope).unwrap().always_ticks().follow(node)
    })
}

/// Runs the `nodes` with ten writes a second. Messages to any other node are lost.
fn run_unseen(lab: &mut Lab, nodes: &mut [ProbedNode<MemStorage>], seconds: u32) {
    let mut messages = Vec::<raft::eraftpb::Message>::new();
    for _ in 0..10 * seconds {
        for node in &mut *nodes {
            let node: &mut RawNode<_> = node;
            let id = node.raft.id;
            node.tick();
            for message in messages.extract_if(.., |it| it.to == id) {
                node.step(message).unwrap();
            }
            if node.raft.state == StateRole::Leader {
                node.propose(Vec::new(), vec![1]).unwrap();
            }
            handle_ready!(node, messages);
        }
        lab.wait(100);
    }
}

#[test]
fn a_bypassed_wrapper_says_so_and_pages_only_for_an_outage() {
    run_isolated(|| {
        Lab::run(|lab| {
            let mut nodes = start(lab);
            RawNode::campaign(&mut nodes[0]).unwrap();
            run_unseen(lab, &mut nodes, 80);
            lab.assert_fired(&[]);
            assert!(lab.survey().unchecked.concat().contains("bypass the wrapper"));
            let committed = nodes[0].raft.raft_log.committed;
            RawNode::tick(&mut nodes[0]);
            let seen = lab.engine.refresh().gauge_with("raft_commit_index", &[("replica", "1")]);
            assert_eq!(seen, Ok(committed as f64));

            run_unseen(lab, &mut nodes[2..], 15);
            assert!(lab.fired.contains("RaftNoQuorum"), "{:?}", lab.fired);
        });
    });
}

#[test]
fn a_loop_that_never_starts_says_so_and_pages() {
    run_isolated(|| {
        Lab::run(|lab| {
            let _nodes = start(lab);
            lab.wait(20_000);
            lab.assert_fired(&["RaftNoLeader", "RaftNoQuorum"]);
            assert!(lab.survey().unchecked.concat().contains("is not driven"));
        });
    });
}

#[test]
fn peers_are_judged_from_the_first_tick_of_the_wrapper() {
    run_isolated(|| {
        Lab::run(|lab| {
            let mut nodes = start(lab);
            RawNode::campaign(&mut nodes[0]).unwrap();
            run_unseen(lab, &mut nodes, 2);
            for _ in 0..150 {
                for node in &mut nodes {
                    node.tick();
                }
                lab.wait(100);
            }
            let in_sync = lab.engine.refresh().gauge_with("raft_isr_size", &[("replica", "1")]);
            assert_eq!(in_sync, Ok(1.0));
            assert!(!lab.survey().unchecked.concat().contains("is not driven"));
        });
    });
}
