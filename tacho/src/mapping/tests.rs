//! Checks the mapping on a scripted cluster, and checks its expansion against recorded rules.

use tachometer::rules::{RuleSettings, Rules};
use test_support::promql::memory::MemorySource;

use super::*;

mod arrival;
mod late;
mod paging;
mod recordings;
mod windows;

const START_MS: i64 = 1_700_000_000_000;
/// The seconds after the start at which the leader `a` removes `d`, at which `c` stops responding,
/// at which the loop of `a` gets stuck, and at which `b` loses its leader.
const REMOVED: i64 = 30;
const SILENT: i64 = 60;
const STUCK: i64 = 195;
const LEADERLESS: i64 = 225;
/// The second at which the database exceeds its quota, for one scrape.
const FULL: i64 = 15;
const END: i64 = 255;

/// The metrics of the members `a` and `b`, scraped every 15 s. The rates are those of etcd 3.4.
fn cluster() -> MemorySource {
    let mut source = MemorySource::default();
    let mut add = |instance: &str, name: &str, label: (&str, &str), value: &dyn Fn(i64) -> i64| {
        let sample = |second| (START_MS + second * 1_000, value(second) as f64);
        let samples: Vec<_> = (0..=END).step_by(15).map(sample).collect();
        let labels = [("__name__", name), ("instance", instance), label];
        let labels: Vec<_> = labels.into_iter().filter(|(name, _)| !name.is_empty()).collect();
        source = std::mem::take(&mut source).with(&labels, &samples);
    };
    let none = ("", "");
    for id in ["a", "b"] {
        add(id, "etcd_server_id", ("server_id", id), &|_| 1);
        add(id, "etcd_server_is_leader", none, &|_| (id == "a").into());
        add(id, "etcd_server_has_leader", none, &|at| (id == "a" || at < LEADERLESS).into());
        add(id, "etcd_server_leader_changes_seen_total", none, &|at| 1 + at / 100);
        add(id, "etcd_server_proposals_committed_total", none, &|at| at * 7);
        add(id, "etcd_network_peer_received_bytes_total", ("From", "0"), &|at| 72 * at);
        add(id, "etcd_server_quota_backend_bytes", none, &|_| 100);
        add(id, "etcd_mvcc_db_total_size_in_bytes", none, &|at| if at == FULL { 101 } else { 50 });
        add(id, "process_start_time_seconds", none, &|_| START_MS / 1_000 - 1_000);
    }
    let [sent, received] =
        ["sent", "received"].map(|way| format!("etcd_network_peer_{way}_bytes_total"));
    for (peer, responds, is_member) in
        [("b", STUCK, END), ("c", SILENT, END), ("d", REMOVED, REMOVED)]
    {
        let bytes = |at: i64| 36 * at + 300 * at.min(STUCK);
        add("a", &sent, ("To", peer), &|at| bytes(at.min(is_member)));
        add("a", &received, ("From", peer), &|at| 300 * at.min(responds));
    }
    add("b", &sent, ("To", "a"), &|at| 36 * at + 300 * at.min(STUCK));
    add("b", &sent, ("To", "c"), &|at| 36 * at);
    add("native", "raft_commit_index", none, &|at| at);
    source
}

/// Leaves the evaluation to the caller, which then selects series.
struct Selecting<'a>(&'a Mapped);
impl Source for Selecting<'_> {
    forward_source!(self => self.0; select);
}

fn evaluate(source: &dyn Source, query: &str, second: i64) -> Vec<(Labels, f64)> {
    let (parsed, time_ms) = (Query::parse(query).expect(query), START_MS + second * 1_000);
    let answer = parsed.instant(source, time_ms, &Settings::default()).expect(query);
    let Answer::Vector(samples) = answer else { panic!("{query}: {answer:?}") };
    let floats = samples.into_iter().map(|one| (one.labels, one.value.as_float().unwrap()));
    let mut floats: Vec<_> = floats.collect();
    floats.sort_by(|a, b| a.0.cmp(&b.0));
    floats
}

#[test]
fn mapped_series_follow_the_cluster() {
    let mapped = Mapped::new(Arc::new(cluster()));
    for (query, second, expected) in [
        // The age of the last scrape is no silence, and a removed member is no follower.
        ("raft_follower_silence_seconds", SILENT + 14, &[0.0, 0.0][..]),
        ("raft_follower_silence_seconds", SILENT + 44, &[0.0, 30.0]),
        // A silence does not end when it outlasts the range.
        ("raft_follower_silence_seconds > bool 100", STUCK, &[0.0, 1.0]),
        ("raft_serving", FULL, &[0.0, 0.0]),
        // A stuck leader must not accuse its followers.
        ("raft_serving", STUCK, &[1.0, 0.0]),
        ("raft_serving == bool 1", STUCK + 15, &[0.0, 0.0]),
        ("raft_serving", STUCK + 30, &[0.0, 0.0]),
        ("raft_isr_size", SILENT, &[3.0, 0.0]),
        ("raft_isr_size", SILENT + 15, &[2.0, 0.0]),
        ("raft_follower_silence_seconds", STUCK + 15, &[]),
        // One scrape during an election says nothing about its length.
        ("raft_quorum_absent_seconds", LEADERLESS + 14, &[0.0, 1.0]),
        ("raft_quorum_absent_seconds", LEADERLESS + 15, &[0.0, 16.0]),
        ("raft_node_state{instance='b'}", SILENT, &[1.0, 3.0, 3.0]),
        ("raft_node_state{node='d'}", END + 30, &[]),
        ("raft_leader_changes_total", SILENT, &[0.0, 0.0]),
        // A series that is only renamed keeps its samples.
        ("time() - timestamp(raft_node_info)", SILENT + 14, &[14.0, 14.0]),
        ("count_over_time(raft_node_info{node='a'}[50s])", SILENT, &[4.0]),
        ("rate(raft_commit_index[1m])", SILENT + 1, &[7.0, 7.0, 1.0]),
    ] {
        for source in [&mapped as &dyn Source, &Selecting(&mapped)] {
            let actual = evaluate(source, &format!("round({query}, 0.5)"), second);
            let values: Vec<_> = actual.iter().map(|(_, value)| *value).collect();
            assert_eq!(values, expected, "{query} at {second}: {actual:?}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn expanded_rules_give_the_results_of_recorded_rules() {
    let source = Arc::new(cluster());
    let mapped = Mapped::new(source.clone());
    let mut queries = Vec::from_iter(rules().map(|rule| rule.name().to_owned()));
    queries.extend(
        [
            // The expansion of this exceeds the limits of a query.
            &["raft_serving"; 12].join(" + "),
            "raft_node_info{node='a'}",
            "raft_node_info{node!='.', instance=~'a|x', job=''}",
            "raft_node_state{node!~'[ab]'} offset 20s",
            "raft_follower_silence_seconds offset 16s",
            "last_over_time(raft_node_info{node='b'}[1m])",
            "max_over_time(raft_quorum_absent_seconds[20s] offset 5s)",
            "min_over_time((raft_serving == 1)[30s:10s])",
            "changes(raft_leader_changes_total[1m])",
            "absent_over_time(raft_node_info[1m])",
            "absent_over_time(raft_node_info{node='x'}[1m])",
            "sum(raft_commit_index) - count(raft_member and raft_running)",
        ]
        .map(str::to_owned),
    );
    let mut recorded = Rules::new([FILE.clone()], RuleSettings::default());
    for second in 0..=END {
        recorded.evaluate(START_MS + second * 1_000, &*source);
        for query in queries.iter().filter(|_| second % 62 == 0 && second > 0) {
            let expected = evaluate(&recorded.source(&*source), query, second);
            assert_eq!(evaluate(&mapped, query, second), expected, "{query} at {second}");
            let selected = evaluate(&Selecting(&mapped), query, second);
            assert_eq!(selected, expected, "{query} at {second}, selected");
        }
    }
}

#[test]
fn a_recorded_step_that_lags_does_not_prolong_a_condition() {
    let lagging = |name: &str, second: i64| {
        let labels = [("__name__", name), ("instance", "a")];
        let source = cluster().with(&labels, &[(START_MS + second * 1_000, 1.0)]);
        Mapped::new(Arc::new(source))
    };
    let mapped = Mapped::new(Arc::new(cluster()));
    for (step, query, second) in [
        ("etcd:refusing_writes", "raft_failure_cause", FULL + 15),
        ("etcd:refusing_writes", "raft_serving", FULL + 15),
        ("etcd:active_leader", "raft_follower_silence_seconds", STUCK + 15),
    ] {
        let expected = evaluate(&mapped, query, second);
        assert_eq!(evaluate(&lagging(step, second), query, second), expected, "{query}");
    }
}

#[test]
fn rules_can_be_expanded() {
    for rule in rules() {
        assert!(!rule.is_alert() && rule.labels().next().is_none(), "{}", rule.name());
        assert!(!rule.query().text().contains("time()"), "{}", rule.name());
    }
}
