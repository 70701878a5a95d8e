//! Rules that are adapted to series with fewer than one sample per second.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;
use tachometer::catalogue::{self, raft::RaftMetrics};
use tachometer::rules::{AlertState, RuleFile, RuleSettings, Rules};
use test_support::promql::memory::MemorySource;

/// Adapts a rule to an interval of `seconds`. Returns its expression, and its `for` and
/// `keep_firing_for` in seconds.
fn adapt_rule(rule: &str, seconds: u64) -> (String, u64, u64) {
    let text = format!("groups: [{{name: g, rules: [{{alert: A, {rule}}}]}}]");
    let file = RuleFile::parse("f", &text).unwrap().sampled_every(Duration::from_secs(seconds));
    let rule = &file.groups()[0].rules()[0];
    (rule.query().text().to_owned(), rule.hold().as_secs(), rule.keep_firing().as_secs())
}

#[test]
fn ranges_ages_and_delays_grow_with_the_interval() {
    for (before, after) in [
        ("rate(a[15s]) > 10", "rate(a[2m]) > 10"),
        ("rate(a[1m]) and a offset 1m", "rate(a[2m]) and a offset 2m"),
        ("rate(a[5m])  and a offset 8s", "rate(a[5m])  and a offset 8s"),
        ("max_over_time(sum(rate(a[4s]))[1m:5s])", "max_over_time(sum(rate(a[2m]))[2m:5s])"),
        ("(time() - timestamp(a)) > 10", "(time() - timestamp(a)) > 90"),
        ("time() - a >= 3600", "time() - a >= 3600"),
        ("timestamp(a) - a > 8", "timestamp(a) - a > 8"),
    ] {
        assert_eq!(adapt_rule(&format!("expr: '{before}'"), 30), (after.to_owned(), 0, 0));
        assert_eq!(adapt_rule(&format!("expr: '{before}'"), 1).0, before);
    }
    // At an interval of 30 s, `for` becomes at least 45 s and `keep_firing_for` at least 120 s. A
    // `for` that exceeded the rule's original range grows with that range, to 120 s.
    let delays = "for: 5s, keep_firing_for: 5s";
    assert_eq!(adapt_rule(&format!("expr: a, {delays}"), 30), ("a".to_owned(), 45, 120));
    assert_eq!(adapt_rule(&format!("expr: timestamp(a) - a > 8, {delays}"), 30).1, 5);
    assert_eq!(adapt_rule("expr: 'rate(a[15s]) > 1', for: 30s", 30).1, 120);
    assert_eq!(adapt_rule("expr: 'rate(a[15s]) > 1', for: 10s", 30).1, 45);
}

#[test]
fn shipped_rules_stay_valid_and_are_adapted_only_once() {
    let file = RuleFile::of_bundles("all.yml", &catalogue::declarations()).unwrap();
    for interval in [Duration::from_millis(1_001), Duration::from_secs(30), Duration::MAX] {
        let adapted = file.clone().sampled_every(interval);
        let yaml = adapted.to_yaml();
        assert_eq!(RuleFile::parse("all.yml", &yaml).unwrap().to_yaml(), yaml);
        assert_eq!(adapted.sampled_every(interval).to_yaml(), yaml);
    }
}

/// Returns the alerts that fire in ten minutes of a busy Raft node that is sampled every `interval`
/// seconds until `end`.
fn fired_alerts(file: RuleFile, interval: i64, end: i64) -> BTreeSet<String> {
    let series = |value: &dyn Fn(i64) -> f64| -> Vec<_> {
        (0..=end / interval).map(|nth| (nth * interval * 1_000, value(nth))).collect()
    };
    let source = MemorySource::default()
        .with(&[("__name__", "raft_commit_index")], &series(&|nth| 100.0 * nth as f64))
        .with(&[("__name__", "raft_last_log_index")], &series(&|nth| 100.0 * nth as f64 + 1.0))
        .with(&[("__name__", "raft_running")], &series(&|_| 1.0))
        // One sample falls within an election.
        .with(
            &[("__name__", "raft_current_leader")],
            &series(&|nth| if nth == 3 { -1.0 } else { 1.0 }),
        );
    let mut rules = Rules::new([file], RuleSettings::default());
    // Each sample arrives just after the evaluation at its time.
    let changes =
        (1..600).flat_map(|second| rules.evaluate(second * 1_000 - 1, &source).transitions);
    changes.filter(|change| change.to == AlertState::Firing).map(|change| change.rule).collect()
}

#[test]
#[ignore = "slow"]
fn a_healthy_node_fires_nothing_at_any_interval_and_a_silent_one_is_stale() {
    let file = RuleFile::of_bundles("raft.yml", &[RaftMetrics::declaration()]).unwrap();
    assert!(fired_alerts(file.clone(), 30, 600).contains("RaftDataStale"), "without adaptation");
    for interval in [5, 10, 15, 30, 60] {
        let file = file.clone().sampled_every(Duration::from_secs(interval as u64));
        assert_eq!(
            fired_alerts(file.clone(), interval, 600),
            BTreeSet::new(),
            "every {interval} s"
        );
        assert!(fired_alerts(file, interval, 300).contains("RaftDataStale"), "every {interval} s");
    }
}

/// Returns the alerts that fire if commits are slow and RPCs fail during the seconds `fault`.
fn fired_by_fault(interval: i64, fault: Range<i64>) -> BTreeSet<String> {
    // The number of faulty seconds up to `second`.
    let bad = |second: i64| (second.clamp(fault.start, fault.end) - fault.start) as f64;
    let series = |value: &dyn Fn(i64) -> f64| -> Vec<_> {
        let seconds = (0..=900).step_by(interval as usize);
        seconds.map(|second| (second * 1_000, 100.0 * value(second))).collect()
    };
    let all = series(&|second| second as f64);
    let good = series(&|second| second as f64 - bad(second));
    let bucket = |le| [("__name__", "raft_commit_latency_seconds_bucket"), ("le", le)];
    let requests =
        |result| [("__name__", "raft_rpc_requests_total"), ("peer", "2"), ("result", result)];
    let source = MemorySource::default()
        .with(&[("__name__", "raft_commit_index")], &all)
        .with(&bucket("0.01"), &good)
        .with(&bucket("5"), &all)
        .with(&bucket("+Inf"), &all)
        .with(&requests("ok"), &good)
        .with(&requests("error"), &series(&bad));
    let file = RuleFile::of_bundles("raft.yml", &[RaftMetrics::declaration()]).unwrap();
    let file = file.sampled_every(Duration::from_secs(interval as u64));
    let mut rules = Rules::new([file], RuleSettings::default());
    let seconds = (280..900).step_by(2);
    let changes = seconds.flat_map(|second| rules.evaluate(second * 1_000, &source).transitions);
    changes.filter(|change| change.to == AlertState::Firing).map(|change| change.rule).collect()
}

#[test]
#[ignore = "slow"]
fn only_a_lasting_fault_fires_alerts_whatever_the_interval() {
    let both = BTreeSet::from(["RaftCommitLatencyHigh", "RaftRpcErrors"].map(str::to_owned));
    for interval in [1, 5, 10, 30, 60] {
        assert_eq!(fired_by_fault(interval, 300..305), BTreeSet::new(), "every {interval} s");
        assert_eq!(fired_by_fault(interval, 300..700), both, "every {interval} s");
    }
}
