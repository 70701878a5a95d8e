//! Checks that bound rules record and fire as they do with the general evaluator.

use super::{Fixture, GeneralSource, with_bindings};
use std::sync::Arc;
use std::time::Duration;
use tachometer::catalogue::raft::{RaftMetrics, Rpc, RpcError};
use tachometer::query::Answer;
use tachometer::rules::{RuleFile, RuleManager, RuleSettings};
use tachometer_query::bound::Inputs;

#[test]
#[ignore = "slow"]
fn the_shipped_rules_match_the_general_evaluator() {
    let mut fixture = Fixture::new(3);
    let file = RuleFile::of_bundles("raft.yml", &[RaftMetrics::declaration()]).unwrap();
    let source = Arc::new(GeneralSource(fixture.history.clone()));
    let managers = fixture.start_rules(&file, &RuleSettings::default(), source);
    let mut groups = [const { None }; 3];
    // The current fault of each Raft group: 0 is no leader, 1 leader changes, 2 slow commits, 3
    // follower lag, 4 RPC errors, and 5 stalled commits and heartbeats. 6 and 7 are healthy.
    let mut faults = [0; 3];
    let mut fired = std::collections::BTreeSet::new();
    for second in 1..=400 {
        let random = &mut fixture.random;
        for (index, (group, fault)) in groups.iter_mut().zip(&mut faults).enumerate() {
            if random.below(25) == 0 {
                *fault = random.below(8);
            }
            if group.is_none() && random.below(5) == 0 {
                let scope = fixture.registry.scope([("group", index.to_string())]).unwrap();
                let raft = RaftMetrics::register(&scope).unwrap();
                *group = Some((raft.peer("2"), raft, scope));
            }
            if let Some((_, _, scope)) = group.take_if(|_| random.below(120) == 0) {
                scope.unregister();
            }
            let Some((peer, raft, _)) = group else { continue };
            raft.running.set(1.0);
            raft.last_log_index.set(f64::from(second + 1));
            raft.current_leader.set(if *fault == 0 { -1.0 } else { 1.0 });
            raft.leader_changes.add(u64::from(*fault == 1));
            raft.commit_latency.record(random.below(1_000_000) << if *fault == 2 { 11 } else { 2 });
            peer.lag_seconds.set(if *fault == 3 { 4.0 } else { 0.0 });
            peer.requests(Rpc::AppendEntries).ok.inc();
            if *fault == 4 {
                peer.requests(Rpc::AppendEntries).failed(RpcError::Timeout);
            }
            if *fault != 5 {
                raft.commit_index.set(f64::from(second));
                peer.last_heartbeat.set(fixture.now_ms as f64 / 1e3);
            }
        }
        fixture.snapshot();
        managers.assert_same(second);
        managers
            .bound
            .read(|rules| fired.extend(rules.alerts().map(|(_, rule, _)| rule.to_owned())));
    }
    assert!(fired.len() >= 6, "{fired:?}");
}

#[test]
fn a_replaced_expression_is_bound_again() {
    let mut fixture = Fixture::new(0);
    for (name, value) in [("first", 1.0), ("second", 2.0)] {
        fixture.registry.gauge(name, "Test.").unwrap().set(value);
    }
    let file = |name: &str| {
        let text = format!("groups: [{{name: g, rules: [{{alert: A, expr: {name}}}]}}]");
        RuleFile::parse("rules.yml", &text).unwrap()
    };
    let manager = RuleManager::builder().start(&fixture.engine, &fixture.history).unwrap();
    for (name, value) in [("first", 1.0), ("second", 2.0)] {
        manager.replace([file(name)]);
        fixture.snapshot();
        assert_eq!(manager.read(|rules| rules.alerts().next().unwrap().2.value), value);
    }
}

/// Covers two ways in which a binding can become outdated. First, a recorded series moves to a new
/// position when another one expires. Second, a recorded series ends and restarts in the history
/// without any change to the history's set of stored series.
#[test]
#[ignore = "slow"]
fn rules_that_read_recorded_series_match_the_general_evaluator() {
    let mut fixture = Fixture::new(5);
    let text = "groups: [{name: g, rules: [\
        {record: 'level:positive', expr: level > 0}, \
        {alert: Low, expr: level <= 0}, \
        {record: 'jobs:rate', expr: 'rate(jobs_total[3s]) > 0'}, \
        {record: both, expr: 'level:positive + jobs:rate'}, \
        {record: earlier, expr: 'jobs:rate{b=\"x\"} offset 2s'}, \
        {record: lately, expr: 'sum_over_time(jobs:rate[5s])'}, \
        {record: partly_stored, expr: 'sum_over_time(level:positive[20s] offset 3s)'}, \
        {alert: Seen, expr: 'last_over_time(jobs:rate{a=\"2\"}[15s]) unless level:positive'}, \
        {record: alerts, expr: count by (a) (ALERTS)}, \
        {record: unnamed, expr: 'count({a=\"0\", __name__=~\".+:.+\"})'}]}]";
    let file = RuleFile::parse("rules.yml", text).unwrap();
    let settings =
        RuleSettings { recorded_retention: Duration::from_secs(8), ..RuleSettings::default() };
    let source = Arc::new(GeneralSource(fixture.history.clone()));
    let managers = fixture.start_rules(&file, &settings, source);
    let mut stored = ["level:positive", "ALERTS", "delta(jobs:rate[4s])"].map(with_bindings);
    let mut samples = [0; 3];
    for second in 1..=300 {
        fixture.work();
        fixture.snapshot();
        managers.assert_same(second);
        // `compare` cannot be used here. It disables the history's fast paths, but values that
        // were recorded since the last snapshot are only visible through those paths.
        let inputs = Inputs { source: &fixture.history, bind: &fixture.history, on_read: &|_| {} };
        for ((query, bindings), samples) in stored.iter_mut().zip(&mut samples) {
            let bound = bindings.instant(query, inputs, fixture.now_ms, &settings.query);
            let general = query.instant(&fixture.history, fixture.now_ms, &settings.query);
            assert_eq!(format!("{bound:?}"), format!("{general:?}"), "{query:?} at {second}");
            if let Ok(Answer::Vector(vector)) = bound {
                *samples += vector.len();
            }
        }
    }
    assert!(samples.iter().all(|samples| *samples > 100), "{samples:?}");
}
