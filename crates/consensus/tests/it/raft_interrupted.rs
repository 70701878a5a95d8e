//! Nodes of tikv's `raft` that restart, or whose loop stops.

use crate::raft::Group;
use raft::eraftpb::{ConfChange, ConfChangeType};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tachometer::TimerClock;
use test_support::run_isolated;

#[test]
fn a_leader_whose_loop_has_stopped_does_not_claim_to_serve() {
    run_isolated(|| {
        let seconds = Arc::new(AtomicU64::new(1));
        let now = seconds.clone();
        let _clock = TimerClock::install(move || Duration::from_secs(now.load(Relaxed)));
        let mut group = Group::new();
        seconds.fetch_add(3, Relaxed);
        assert_eq!(group.gauge("1", "serving", &[]), 1.0);
        seconds.fetch_add(1, Relaxed);
        assert!(group.gauge("1", "serving", &[]).is_nan());
        assert_eq!(group.gauge("2", "serving", &[]), 0.0);

        // A proposal that the loop does not handle shows as an uncommitted entry.
        group.propose(1, 1);
        let indexes = ["last_log_index", "commit_index"].map(|name| group.gauge("1", name, &[]));
        assert_eq!(indexes, [12.0, 11.0]);

        group.run(1);
        assert_eq!(group.gauge("1", "serving", &[]), 1.0);
    });
}

#[test]
fn a_restarted_node_counts_nothing_twice() {
    let mut group = Group::new();
    let mut change = ConfChange { node_id: 4, ..ConfChange::default() };
    change.set_change_type(ConfChangeType::AddLearnerNode);
    group.node(1).propose_conf_change(Vec::new(), change).unwrap();
    group.run(2);
    let counts = |group: &Group, id| {
        let names = ["entries_committed", "config_changes", "leader_changes", "proposals"];
        names.map(|name| group.counter(id, name, &[]))
    };
    assert_eq!([counts(&group, "1"), counts(&group, "2")], [[12, 1, 1, 11], [12, 1, 1, 0]]);

    // A node replays its whole log, whether its predecessor is dropped before or after it starts.
    for is_dropped_first in [true, false] {
        if is_dropped_first {
            group.cluster.nodes.remove(&2);
        }
        group.cluster.start(2).unwrap();
        group.run(3);
        assert_eq!(group.gauge("2", "last_applied", &[]), 12.0);
        assert_eq!(counts(&group, "2"), [12, 1, 1, 0], "{is_dropped_first}");
    }

    // The former leader wins the next election, and appends an empty entry.
    group.cluster.start(1).unwrap();
    group.run(1);
    group.node(1).campaign().unwrap();
    group.run(3);
    group.propose(1, 2);
    group.run(3);
    assert_eq!([counts(&group, "1"), counts(&group, "2")], [[15, 1, 2, 13], [15, 1, 2, 0]]);
    assert_eq!(group.counter("1", "elections", &[("result", "won")]), 2);
    assert_eq!(group.histogram_count("1", "commit_latency_seconds"), 15);
}
