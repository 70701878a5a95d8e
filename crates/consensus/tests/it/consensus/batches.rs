//! Each entry counts in the size of one batch, on the node that appended it as the leader.

use std::ops::Range;
use tachometer::Registry;
use tachometer::facade::consensus::{Node, Probe, Role};
use test_support::manual_engine;

/// Runs `test` on nodes 1 and 2, and returns the entries that each has counted in its batches. At
/// first node 1 leads, and both have the entries 1 to 5.
fn counted(test: fn(&mut Node, &mut Node)) -> [u128; 2] {
    let registry = Registry::new();
    let [mut first, mut second] = [(1, Role::Leader), (2, Role::Follower(1))].map(|(id, role)| {
        let scope = registry.scope([("replica", id.to_string())]).unwrap();
        let mut node = Probe::register(&scope).unwrap().start(id);
        node.set_role(1, role);
        append(&mut node, 1..6);
        node
    });
    test(&mut first, &mut second);
    let snapshot = manual_engine(&registry).refresh();
    ["1", "2"].map(|id| {
        snapshot.histogram_with("raft_commit_batch_entries", &[("replica", id)]).unwrap().sum()
    })
}

fn append(node: &mut Node, indexes: Range<u64>) {
    node.append_began(indexes, 0);
    node.append_ended();
}

fn apply(node: &mut Node, indexes: Range<u64>) {
    let last = indexes.end - 1;
    node.committed(last);
    node.apply_began(indexes);
    node.apply_ended(last);
}

#[test]
fn a_new_leader_does_not_count_again_what_the_old_one_has_applied() {
    let counts = counted(|old, new| {
        apply(old, 1..6);
        new.set_role(2, Role::Leader);
        append(new, 6..7);
        apply(new, 1..7);
    });
    assert_eq!(counts, [5, 1]);
}

#[test]
fn a_deposed_leader_counts_its_entries_that_were_not_replaced() {
    let counts = counted(|old, _| {
        old.set_role(2, Role::Follower(3));
        append(old, 4..8);
        apply(old, 1..8);
    });
    assert_eq!(counts, [3, 0]);
}

#[test]
fn a_leader_that_is_elected_again_counts_the_entries_of_both_terms() {
    let counts = counted(|node, _| {
        node.set_role(2, Role::Follower(3));
        append(node, 6..8);
        node.set_role(3, Role::Leader);
        append(node, 8..9);
        apply(node, 1..9);
    });
    assert_eq!(counts, [6, 0]);
}

#[test]
fn entries_that_a_snapshot_has_replaced_are_not_counted() {
    let counts = counted(|old, _| {
        old.set_role(2, Role::Follower(3));
        old.install_began(3..6, 0);
        old.append_ended();
        apply(old, 3..6);
    });
    assert_eq!(counts, [0, 0]);
}
