//! A replica without a quorum whose leader has no series, so that only the counts can judge it.

use std::collections::BTreeSet;
use tachometer::catalogue;
use tachometer::rules::{AlertState, RuleFile, RuleSettings, Rules};
use test_support::promql::memory::MemorySource;

const SECONDS: i64 = 15;

/// Returns the alerts while node 1 lacks a quorum in its 90 shared groups, and in one with a plain probe.
fn alerts(served: f64, awaiting: f64, stopped: f64) -> Vec<String> {
    let counts = [
        ("raft_groups_expected", "n1", ("member", "1"), 90.0),
        ("raft_groups", "n1", ("condition", "no_quorum"), 90.0),
        ("raft_groups", "n1", ("condition", "unlisted"), 89.0),
        ("raft_groups", "n1", ("condition", "stopped"), stopped),
        ("raft_groups_promoted", "n1", ("promoted", "example"), 1.0),
        ("raft_groups_served", "n2", ("member", "1"), served),
        ("raft_groups_awaiting", "n2", ("follower", "1"), awaiting),
    ];
    let constant = |value| Vec::from_iter((0..SECONDS).map(|second| (second * 1_000, value)));
    let mut source = MemorySource(Vec::new());
    for (name, instance, key, value) in counts {
        let mut labels = vec![("group", "(other)"), ("remainder", "true")];
        labels.extend([("__name__", name), ("instance", instance), key]);
        source = source.with(&labels, &constant(value));
    }
    for group in ["example", "plain"] {
        for name in ["raft_quorum_absent_seconds", "raft_commit_index"] {
            let labels = [("__name__", name), ("instance", "n1"), ("group", group)];
            source = source.with(&labels, &constant(9.0));
        }
    }
    let file = RuleFile::of_bundles("raft.yml", &catalogue::declarations()[..4]).unwrap();
    let mut rules = Rules::new([file], RuleSettings::default());
    let mut fired = BTreeSet::new();
    for second in 0..SECONDS {
        assert_eq!(rules.evaluate(second * 1_000, &source).failures, 0);
        for (_, name, alert) in rules.alerts().filter(|it| it.2.state == AlertState::Firing) {
            fired.insert(format!("{name} {}", alert.labels.get("group").unwrap()));
        }
    }
    fired.into_iter().collect()
}

#[test]
fn the_counts_excuse_only_the_groups_that_they_include() {
    assert_eq!(alerts(90.0, 90.0, 0.0), ["RaftNoQuorum plain", "RaftNodeIsolated example"]);
}

#[test]
fn one_unserved_group_hides_behind_no_served_idle_or_stopped_ones() {
    let pages = ["RaftGroupsUnserved (other)", "RaftNoQuorum example", "RaftNoQuorum plain"];
    assert_eq!(alerts(89.0, 90.0, 0.0), pages);
    assert_eq!(alerts(90.0, 89.0, 0.0), pages);
    assert_eq!(alerts(90.0, 90.0, 1.0), pages[1..]);
}
