//! Exports of `RaftMetrics` in which only the worst Raft groups are *selected* to have their own
//! series, and the others are combined into a *remainder*. The tests cover the default ranking of
//! groups, and the alerts that come with `RaftMetrics`.

use super::{Process, REMAINDER, Scrape, groups};
use std::collections::BTreeSet;
use std::process::Command;
use std::time::Duration;
use tachometer::catalogue::raft::{RaftMetrics, Rpc};
use tachometer::rules::{RuleFile, RuleManager};
use tachometer::{History, Worst};
use test_support::http::tools::folder;

/// The time between scrapes, in seconds.
const INTERVAL: u64 = 5;
/// The duration of the simulation, in seconds.
const RUN_SECONDS: u64 = 180;
/// The second at which the faults begin.
const FAULT_SECOND: u64 = 60;
const GROUPS: u64 = 12;
/// The group that loses its leader. Its commits are fast, so only an alert can get it selected.
const LEADERLESS: u64 = 7;
/// The group that commits slowly, but too rarely to affect the 99th percentile of all groups.
const SLOW: u64 = 8;
/// The group that is stopped, so that it has no leader and no alert.
const STOPPED: u64 = 9;

/// Returns the alerting and recording rules that come with `RaftMetrics`.
fn shipped_rules() -> RuleFile {
    RuleFile::of_bundles("raft.yml", &[RaftMetrics::declaration()]).unwrap()
}

/// Simulates a node that belongs to every group, and returns a scrape for every interval from time
/// zero. The node leads the even groups, and each group changes its leader once. Before the faults
/// begin, groups 0, 1 and 2 have the slowest commits.
fn simulate_scrapes(worst: Worst) -> Vec<Scrape> {
    let process = Process::start_at(worst, Duration::ZERO);
    let history = History::builder().start(&process.engine).unwrap();
    let rules = RuleManager::builder().file(shipped_rules());
    let _rules = rules.start(&process.engine, &history).unwrap();
    let register = |group| RaftMetrics::register(&process.group(group)).unwrap();
    let all: Vec<_> = (0..GROUPS).map(register).map(|raft| (raft.peer("2"), raft)).collect();
    let mut scrapes = Vec::new();
    for second in 0..=RUN_SECONDS {
        for (group, (peer, raft)) in (0..).zip(&all) {
            let has_leader = group != STOPPED && (group != LEADERLESS || second < FAULT_SECOND);
            raft.running.set(f64::from(group != STOPPED));
            raft.current_leader.set(if has_leader { 1.0 } else { -1.0 });
            raft.cluster_size.set(3.0);
            raft.log_bytes.set(100.0);
            raft.leader_changes.add(u64::from(second == 10 + 5 * group));
            if !has_leader {
                continue;
            }
            let index = (1_000 * group + second) as f64;
            raft.commit_index.set(index);
            raft.last_log_index.set(index + 1.0);
            let (millis, count) = match group {
                SLOW => (if second < FAULT_SECOND { 1 } else { 600 }, 1),
                0..3 => (30 - 10 * group, 50),
                _ => (1, 50),
            };
            for _ in 0..count {
                raft.commit_latency.record(millis * 1_000_000);
            }
            if group % 2 == 0 {
                peer.last_heartbeat.set(second as f64);
                peer.lag_seconds.set(0.25 + group as f64 / 64.0);
                peer.requests(Rpc::AppendEntries).ok.inc();
            }
        }
        if second % INTERVAL == 0 {
            scrapes.push(process.scrape_after(0));
        } else {
            process.engine.refresh();
        }
        process.clock.advance(Duration::from_secs(1));
    }
    scrapes
}

/// Returns the groups that have their own series in `scrape`.
fn selected_groups(scrape: &Scrape) -> Vec<u64> {
    groups(scrape, "raft_running").iter().map(|group| group.parse().unwrap()).collect()
}

#[test]
#[ignore = "slow"]
fn groups_with_an_alert_come_first_and_then_those_with_slow_commits() {
    let scrapes = simulate_scrapes(Worst::new("group", 3));
    let before_faults = &scrapes[(FAULT_SECOND / INTERVAL) as usize - 1];
    let last = scrapes.last().unwrap();
    assert_eq!(
        [selected_groups(before_faults), selected_groups(last)],
        [[0, 1, 2], [0, LEADERLESS, SLOW]]
    );
    // The remainder has the sum of the other nine groups' log sizes, and their largest lag, which
    // is that of group 10.
    assert_eq!(last[&format!("raft_log_bytes{REMAINDER}")], 900.0);
    let remainder_lag = REMAINDER.replace('{', r#"raft_follower_lag_seconds{follower="2","#);
    assert_eq!(last[&remainder_lag], 0.25 + 10.0 / 64.0);

    let scrapes = simulate_scrapes(Worst::new("group", 3).alerts_first(false));
    assert_eq!(selected_groups(scrapes.last().unwrap()), [0, 1, SLOW]);
}

#[test]
fn an_alert_that_is_at_least_critical_ranks_above_a_warning() {
    for (severity, expected_group) in [("critical", 1), ("page", 1), ("Error", 1), ("warning", 0)] {
        let process = Process::start(Worst::new("group", 1));
        let history = History::builder().start(&process.engine).unwrap();
        let text = format!(
            "groups: [{{name: g, rules: [\
             {{alert: A, expr: raft_log_bytes == 0, labels: {{severity: warning}}}}, \
             {{alert: B, expr: raft_log_bytes == 1, labels: {{severity: {severity}}}}}]}}]"
        );
        let rules = RuleManager::builder().file(RuleFile::parse("rules.yml", &text).unwrap());
        let _rules = rules.start(&process.engine, &history).unwrap();
        let [slow, fast] =
            [0u64, 1].map(|group| RaftMetrics::register(&process.group(group)).unwrap());
        fast.log_bytes.set(1.0);
        let mut scrape = Scrape::new();
        for _ in 0..30 {
            slow.commit_latency.record(100_000_000);
            fast.commit_latency.record(1_000_000);
            scrape = process.scrape_after(5);
        }
        assert_eq!(selected_groups(&scrape), [expected_group], "{severity}");
    }
}

#[test]
fn resolved_alerts_do_not_hide_a_group_that_is_failing() {
    let process = Process::start(Worst::new("group", 2));
    let history = History::builder().start(&process.engine).unwrap();
    let rules = RuleManager::builder().file(shipped_rules());
    let _rules = rules.start(&process.engine, &history).unwrap();
    let register = |group: u64| RaftMetrics::register(&process.group(group)).unwrap();
    let all: Vec<_> = (0..4).map(register).collect();
    let mut scrape = Scrape::new();
    for second in 0..45 {
        for (group, raft) in all.iter().enumerate() {
            // All groups lose their leader and recover. Then the last group loses its leader
            // permanently.
            let has_leader = !(5..20).contains(&second) && (group < 3 || second < 30);
            raft.running.set(1.0);
            raft.current_leader.set(if has_leader { 1.0 } else { -1.0 });
            if has_leader {
                raft.commit_latency.record(1_000_000);
            }
        }
        scrape = process.scrape_after(1);
    }
    assert_eq!(selected_groups(&scrape), [0, 3]);
}

#[test]
#[ignore = "needs promtool"]
fn prometheus_fires_the_shipped_alerts_for_the_failing_groups_only() {
    let scrapes = simulate_scrapes(Worst::new("group", 3));
    let mut test = format!(
        "rule_files: [raft.yml]\nevaluation_interval: {INTERVAL}s\n\
         tests:\n- interval: {INTERVAL}s\n  input_series:\n"
    );
    for series in scrapes.iter().flat_map(Scrape::keys).collect::<BTreeSet<_>>() {
        let value = |scrape: &Scrape| scrape.get(series).map_or("stale".to_owned(), f64::to_string);
        let values = scrapes.iter().map(value).collect::<Vec<_>>().join(" ");
        test += &format!("  - {{series: '{series}', values: '{values}'}}\n");
    }
    test += &format!(
        r#"  promql_expr_test:
  - expr: count by (alertname, group) (max_over_time(ALERTS{{alertstate="firing"}}[1h]))
    eval_time: {RUN_SECONDS}s
    exp_samples:
    - {{labels: '{{alertname="RaftNoLeader", group="{LEADERLESS}"}}', value: 1}}
    - {{labels: '{{alertname="RaftCommitsStalled", group="{LEADERLESS}"}}', value: 1}}
    - {{labels: '{{alertname="RaftCommitLatencyHigh", group="{SLOW}"}}', value: 1}}
  - expr: sum(raft:leader_changes:increase5m{{remainder="true"}}) > bool 3.5
    eval_time: {RUN_SECONDS}s
    exp_samples: [{{labels: '{{}}', value: 1}}]
"#
    );
    let directory = folder("worst-alerts");
    let rules = shipped_rules().sampled_every(Duration::from_secs(INTERVAL));
    std::fs::write(directory.join("raft.yml"), rules.to_yaml()).unwrap();
    std::fs::write(directory.join("test.yml"), test).unwrap();
    let mut promtool = Command::new("promtool");
    let output =
        promtool.args(["test", "rules", "test.yml"]).current_dir(directory).output().unwrap();
    let text = [output.stdout, output.stderr].concat();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&text));
}
