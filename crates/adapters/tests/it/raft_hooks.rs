//! The hooks of tikv's `raft` on the path of a write: they neither lock nor allocate.

use raft::eraftpb::Message;
use raft::storage::MemStorage;
use raft::{Config, RawNode};
use std::collections::VecDeque;
use tachometer::Registry;
use tachometer::facade::raft::Probe;
use tachometer_support::sync::locks_taken;
use test_support::counting::allocations;
use test_support::manual_engine;

const WRITES: u64 = 1_000;

/// Makes writes in a group of three nodes, each wrapped by `$wrap`. Returns the allocations and the
/// locks of all but the first ten.
macro_rules! cost_of_writes {
    ($wrap:expr) => {{
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let mut nodes = [1, 2, 3].map(|id| {
            let storage = MemStorage::new_with_conf_state(([1, 2, 3], []));
            $wrap(RawNode::new(&Config::new(id), storage, &logger).unwrap())
        });
        nodes[0].campaign().unwrap();
        let mut messages = VecDeque::<Message>::with_capacity(100);
        let mut write = |has_proposal: bool| {
            if has_proposal {
                nodes[0].propose(Vec::new(), vec![1]).unwrap();
            }
            while let Some(node) = nodes.iter_mut().find(|node| node.has_ready()) {
                let mut ready = node.ready();
                node.store().wl().append(ready.entries()).unwrap();
                messages.extend(ready.take_messages());
                messages.extend(ready.take_persisted_messages());
                messages.extend(node.advance(ready).take_messages());
                node.advance_apply();
                while let Some(message) = messages.pop_front() {
                    nodes[message.to as usize - 1].step(message).unwrap();
                }
            }
        };
        (0..=10).for_each(|round| write(round > 0));
        let locks_before = locks_taken();
        let allocations = allocations(|| (0..WRITES).for_each(|_| write(true)));
        (allocations, locks_taken() - locks_before)
    }};
}

#[test]
#[cfg_attr(not(debug_assertions), ignore = "locks are counted only in debug builds")]
fn a_write_takes_no_lock_and_allocates_only_what_raft_does() {
    let registry = Registry::new();
    let probed = cost_of_writes!(|node: RawNode<MemStorage>| {
        let scope = registry.scope([("replica", &*node.raft.id.to_string())]).unwrap();
        Probe::register(&scope).unwrap().follow(node)
    });
    let (allocations, _) = cost_of_writes!(|node| node);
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
