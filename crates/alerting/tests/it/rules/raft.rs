//! Tests the rules of `RaftMetrics` on synthetic series with injected faults.

use super::oracle;
use tachometer::Registry;
use tachometer::catalogue::raft::{RaftConditionMetrics, RaftMetrics};
use tachometer::query::{Bucket, Distribution};
use tachometer::rules::{AlertState, RuleFile, RuleSettings, Rules};
use test_support::manual_engine;
use test_support::promql::memory::MemorySource;

/// The length of a run, in seconds.
const RUN_SECONDS: i64 = 600;
/// The seconds during which the fault is injected.
const FAULT_SECONDS: std::ops::Range<i64> = 200..300;

/// A node's values, as functions of the seconds since the start.
#[derive(Clone, Copy)]
struct Node {
    leader: fn(i64) -> f64,
    leader_changes: fn(i64) -> f64,
    lag_seconds: fn(i64) -> f64,
    lag_entries: fn(i64) -> f64,
    commit_index: fn(i64) -> f64,
    log_index: fn(i64) -> f64,
    errors: fn(i64) -> f64,
    latency: fn(i64) -> f64,
    is_sampled: fn(i64) -> bool,
}

const HEALTHY: Node = Node {
    leader: |_| 1.0,
    leader_changes: |_| 1.0,
    lag_seconds: |_| 0.01,
    lag_entries: |_| 20.0,
    commit_index: |t| 1_000.0 * t as f64,
    log_index: |t| 1_000.0 * t as f64 + 10.0,
    errors: |_| 3.0,
    latency: |_| 0.004,
    is_sampled: |_| true,
};

fn rule_file() -> RuleFile {
    RuleFile::of_bundles("raft.yml", &[RaftMetrics::declaration()]).unwrap()
}

fn series(node: &Node) -> MemorySource {
    let times = || (0..RUN_SECONDS).filter(|t| (node.is_sampled)(*t));
    let points =
        |value: fn(i64) -> f64| -> Vec<_> { times().map(|t| (t * 1_000, value(t))).collect() };
    let mut counts: Vec<Bucket> = Vec::new();
    let mut histograms = Vec::new();
    for t in times() {
        let upper = (node.latency)(t);
        match counts.iter_mut().find(|bucket| bucket.upper == upper) {
            Some(bucket) => bucket.count += 1_000.0,
            None => counts.push(Bucket { lower: upper * 0.99, upper, count: 1_000.0 }),
        }
        let count = counts.iter().map(|bucket| bucket.count).sum();
        histograms.push((t * 1_000, Distribution::new(count, count * 0.01, counts.clone())));
    }
    let name = |name| [("__name__", name), ("group", "orders")];
    let peer = |name, key, result| {
        [("__name__", name), ("group", "orders"), (key, "2"), ("result", result)]
    };
    MemorySource::default()
        .with(&name("raft_running"), &points(|_| 1.0))
        .with(&name("raft_current_leader"), &points(node.leader))
        .with(&name("raft_leader_changes_total"), &points(node.leader_changes))
        .with(&name("raft_commit_index"), &points(node.commit_index))
        .with(&name("raft_last_log_index"), &points(node.log_index))
        .with(&peer("raft_follower_lag_seconds", "follower", ""), &points(node.lag_seconds))
        .with(&peer("raft_follower_lag_entries", "follower", ""), &points(node.lag_entries))
        .with(&peer("raft_rpc_requests_total", "peer", "error"), &points(node.errors))
        .with(&peer("raft_rpc_requests_total", "peer", "ok"), &points(|t| 100.0 * t as f64))
        .with_histograms(&name("raft_commit_latency_seconds"), &histograms)
}

/// The rule, second and new state of each alert that fired or resolved.
fn incidents(node: &Node) -> Vec<(String, i64, AlertState)> {
    let memory = series(node);
    let mut rules = Rules::new([rule_file()], RuleSettings::default());
    let mut transitions = Vec::new();
    // Start at second 2, because a rate needs at least two samples.
    for second in 2..RUN_SECONDS {
        let evaluation = rules.evaluate(second * 1_000, &memory);
        assert_eq!(evaluation.failures, 0, "{:?}", rules.status().collect::<Vec<_>>());
        for change in evaluation.transitions {
            if let AlertState::Firing | AlertState::Resolved = change.to {
                assert!(!change.alert.annotations.iter().any(|(_, text)| text.contains("<error")));
                transitions.push((change.rule, second, change.to));
            }
        }
    }
    transitions
}

#[test]
fn a_healthy_node_has_no_alerts() {
    assert_eq!(incidents(&HEALTHY), []);
}

#[test]
#[ignore = "slow"]
fn each_fault_fires_only_its_own_alert_which_then_resolves() {
    // The alert, the faulty node, and the seconds at which the alert fires and resolves. Zero
    // means that the exact seconds are not checked.
    let faults: [(&str, Node, i64, i64); 8] = [
        (
            "RaftNoLeader",
            Node { leader: |t| if FAULT_SECONDS.contains(&t) { -1.0 } else { 1.0 }, ..HEALTHY },
            205,
            300,
        ),
        (
            "RaftLeaderFlapping",
            Node {
                leader_changes: |t| (t.clamp(FAULT_SECONDS.start, FAULT_SECONDS.end) / 10) as f64,
                ..HEALTHY
            },
            // The leader changes every ten seconds. The alert fires on the fourth change, and
            // resolves as the last changes leave the five-minute window.
            0,
            0,
        ),
        (
            "RaftFollowerLag",
            Node { lag_seconds: |t| if FAULT_SECONDS.contains(&t) { 4.0 } else { 0.1 }, ..HEALTHY },
            210,
            300,
        ),
        (
            "RaftFollowerLagEntries",
            Node {
                lag_entries: |t| if FAULT_SECONDS.contains(&t) { 20_000.0 } else { 5.0 },
                ..HEALTHY
            },
            210,
            300,
        ),
        (
            "RaftCommitLatencyHigh",
            Node { latency: |t| if FAULT_SECONDS.contains(&t) { 0.5 } else { 0.004 }, ..HEALTHY },
            0,
            0,
        ),
        (
            "RaftCommitsStalled",
            Node {
                commit_index: |t| {
                    1_000.0
                        * (if FAULT_SECONDS.contains(&t) { FAULT_SECONDS.start } else { t }) as f64
                },
                ..HEALTHY
            },
            // The index does not change for a 15 s range, and `for` adds 10 s.
            224,
            300,
        ),
        (
            "RaftRpcErrors",
            Node {
                errors: |t| 30.0 * t.clamp(FAULT_SECONDS.start, FAULT_SECONDS.end) as f64,
                ..HEALTHY
            },
            0,
            0,
        ),
        (
            "RaftDataStale",
            Node { is_sampled: |t| !FAULT_SECONDS.contains(&t), ..HEALTHY },
            210,
            300,
        ),
    ];
    for (name, node, fires, resolves) in faults {
        let transitions = incidents(&node);
        let changes: Vec<_> = transitions.iter().filter(|(rule, ..)| rule == name).collect();
        let [(_, fired, AlertState::Firing), (_, resolved, AlertState::Resolved)] =
            changes.as_slice()
        else {
            panic!("{name}: {transitions:?}");
        };
        if fires > 0 {
            assert_eq!((*fired, *resolved), (fires, resolves), "{name}");
        }
        assert!(
            FAULT_SECONDS.contains(fired) && *resolved >= FAULT_SECONDS.end,
            "{name}: {transitions:?}"
        );
        let others: Vec<_> = transitions.iter().filter(|(rule, ..)| rule != name).collect();
        assert!(others.is_empty(), "the fault for {name} also fired {others:?}");
    }
}

#[test]
fn a_node_without_series_is_detected() {
    let mut rules = Rules::new([rule_file()], RuleSettings::default());
    for second in 0..=10 {
        rules.evaluate(second * 1_000, &MemorySource::default());
    }
    let firing: Vec<_> = rules.alerts().map(|(_, rule, alert)| (rule, alert.state)).collect();
    assert_eq!(firing, [("RaftDataAbsent", AlertState::Firing)]);
}

#[test]
#[ignore = "needs promtool"]
fn promtool_accepts_the_rules() {
    assert_eq!(oracle::check(&rule_file().to_yaml()), Ok(()));
}

#[test]
fn the_catalogue_has_every_metric_that_the_rules_read() {
    let registry = Registry::new();
    let raft = RaftMetrics::register(&registry).unwrap();
    let _peer = raft.peer("2");
    let condition = RaftConditionMetrics::register(&registry).unwrap();
    condition.follower_silence.at(["2"]).set(0.0);
    let snapshot = manual_engine(&registry).refresh();
    let metric_names: Vec<_> =
        snapshot.series().map(|series| series.definition.name.to_owned()).collect();
    let file = rule_file();
    let mut count = 0;
    for rule in file.groups()[0].rules() {
        let words = rule
            .query()
            .text()
            .split(|c: char| !c.is_ascii_alphanumeric() && !matches!(c, '_' | ':'));
        for name in words.filter(|word| word.starts_with("raft_")) {
            let name = name.strip_suffix("_bucket").unwrap_or(name);
            assert!(
                metric_names.iter().any(|metric_name| metric_name == name),
                "{name} of {} is not in the catalogue",
                rule.name()
            );
            count += 1;
        }
    }
    assert!(count > 10);
}
