//! The hooks of tikv's `raft` on the path of a write: they neither lock nor allocate.

use crate::ready_loop::writer;
use raft::RawNode;
use raft::storage::MemStorage;
use tachometer::Registry;
use tachometer::facade::raft::Probe;
use tachometer_support::sync::locks_taken;
use test_support::counting::allocations;
use test_support::manual_engine;

const WRITES: u64 = 1_000;

/// Returns the allocations and the locks of [`WRITES`] writes, after ten others.
fn cost_of_writes(mut write: impl FnMut()) -> (u64, u64) {
    (0..10).for_each(|_| write());
    let locks_before = locks_taken();
    let allocations = allocations(|| (0..WRITES).for_each(|_| write()));
    (allocations, locks_taken() - locks_before)
}

#[test]
#[cfg_attr(not(debug_assertions), ignore = "locks are counted only in debug builds")]
fn a_write_takes_no_lock_and_allocates_only_what_raft_does() {
    let registry = Registry::new();
    let probed = cost_of_writes(writer!(|node: RawNode<MemStorage>| {
        let scope = registry.scope([("replica", &*node.raft.id.to_string())]).unwrap();
        Probe::register(&scope).unwrap().follow(node)
    }));
    let (allocations, _) = cost_of_writes(writer!(|node| node));
    assert_eq!(probed, (allocations, 0));

    let locks_before = locks_taken();
    let snapshot = manual_engine(&registry).refresh();
    assert!(locks_taken() > locks_before, "locks are not counted");
    let count = |name| snapshot.histogram_with(name, &[("replica", "1")]).unwrap().count();
    assert_eq!(count("raft_write_duration_seconds"), WRITES + 10);
    // The leader's empty entry is appended and applied too.
    assert_eq!(count("raft_log_append_duration_seconds"), WRITES + 11);
    assert_eq!(count("raft_apply_duration_seconds"), WRITES + 11);
}
